//! Writes the recording of a process: one file for each engine, and one for the membership machine.
//!
//! A thread of its own does the writing, so a turn never waits for it. The recording ends when it
//! reaches its limit, or when its disk is full, fails or lags. The node goes on.

use std::fs::{DirBuilder, File};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use driftless_core::{EngineId, NodeId};
use driftless_recording::{EXTENSION, Recorder, Sink, first_line, frame};

use crate::disk::{create_directory, private_file};
use crate::error::NodeError;
use crate::settings::Settings;
use crate::system::usage::volume;

/// Bytes that may wait for the disk: half a second at 1 Gbit/s.
const WAITING_BYTES: u64 = 64 << 20;
/// A recording leaves this much of its volume free, because the log may be on the same one.
const SPARE_BYTES: u64 = 256 << 20;
/// How long the start and the end of a node wait for the disk of the recording.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The recording of this process. Dropping it waits for the blocks that were handed over.
#[derive(Debug)]
pub(crate) struct Recording(Option<Queue>);

impl Recording {
    /// Makes a new folder, if the settings ask for a recording.
    pub(crate) fn start(settings: &Settings) -> Result<Self, NodeError> {
        let Some(parent) = &settings.own.record else { return Ok(Self(None)) };
        let folder = match new_folder(parent, settings.node) {
            Ok(folder) => folder,
            // Earlier recordings may have filled the disk. That must not prevent a restart.
            Err(error)
                if matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) =>
            {
                log_end(parent, &format!("cannot write the recording: {error}"));
                return Ok(Self(None));
            }
            Err(error) => {
                let problem = format!("cannot create a folder in {}: {error}", parent.display());
                return Err(NodeError::setting("record", problem));
            }
        };
        let limit = settings.own.record_bytes.0;
        let queue = Queue::start(folder.clone(), limit);
        let queue = queue.map_err(NodeError::system("starting a thread"))?;
        tracing::warn!(
            folder = %folder.display(),
            limit,
            "records all its inputs: the files hold values and passwords, and only this user may read them"
        );
        Ok(Self(Some(queue)))
    }

    /// The recorder of an engine.
    pub(crate) fn of_engine(&self, engine: EngineId) -> Recorder {
        self.recorder(&format!("engine{}", engine.0))
    }

    /// The recorder of the membership machine.
    pub(crate) fn of_membership(&self) -> Recorder {
        self.recorder("membership")
    }

    fn recorder(&self, name: &str) -> Recorder {
        let Some(queue) = &self.0 else { return Recorder::default() };
        let path = queue.state.folder.join(name).with_extension(EXTENSION);
        match private_file().create_new(true).open(path) {
            Ok(file) => Recorder::new(Box::new(Stream::new(queue.clone(), file))),
            Err(error) => {
                queue.state.end(&format!("cannot write the recording: {error}"));
                Recorder::default()
            }
        }
    }
}

impl Drop for Recording {
    fn drop(&mut self) {
        if let Some(queue) = &self.0 {
            queue.state.wait_until_below(1);
        }
    }
}

fn log_end(folder: &Path, why: &str) {
    tracing::warn!(folder = %folder.display(), "stops recording, and goes on serving: {why}");
}

/// Makes the folder of the next run of a node.
fn new_folder(parent: &Path, node: NodeId) -> io::Result<PathBuf> {
    create_directory(parent)?;
    let prefix = format!("node{}-run", node.0);
    let runs = parent.read_dir()?.filter_map(|entry| {
        entry.ok()?.file_name().to_str()?.strip_prefix(&prefix)?.parse::<u32>().ok()
    });
    let run = runs.max().map_or(1, |last| u64::from(last) + 1);
    let folder = parent.join(format!("{prefix}{run}"));
    DirBuilder::new().mode(0o700).create(&folder)?;
    Ok(folder)
}

/// The way to the writing thread.
#[derive(Clone, Debug)]
struct Queue {
    state: Arc<State>,
    blocks: mpsc::Sender<Block>,
}

#[derive(Debug)]
struct State {
    folder: PathBuf,
    limit: u64,
    /// Bytes that were handed over, and those of them that are not written yet.
    taken: AtomicU64,
    waiting: AtomicU64,
    ended: AtomicBool,
}

#[derive(Debug)]
struct Block {
    file: Arc<File>,
    number: u64,
    bytes: Vec<u8>,
}

impl Queue {
    /// Starts the thread. It ends with the last copy of the queue.
    fn start(folder: PathBuf, limit: u64) -> io::Result<Self> {
        let state = Arc::new(State {
            folder,
            limit,
            taken: AtomicU64::default(),
            waiting: AtomicU64::default(),
            ended: AtomicBool::default(),
        });
        let (blocks, queued) = mpsc::channel();
        let shared = state.clone();
        std::thread::Builder::new().name("recording".into()).spawn(move || shared.write(queued))?;
        Ok(Self { state, blocks })
    }
}

impl State {
    /// Ends the recording, and says so the first time.
    fn end(&self, why: &str) {
        if !self.ended.swap(true, Ordering::Relaxed) {
            log_end(&self.folder, why);
        }
    }

    /// Waits, within [`TIMEOUT`], until fewer than `bytes` wait for the disk.
    fn wait_until_below(&self, bytes: u64) {
        let begun = Instant::now();
        while self.waiting.load(Ordering::Relaxed) >= bytes && begun.elapsed() < TIMEOUT {
            std::thread::park_timeout(Duration::from_millis(1));
        }
    }

    /// Writes blocks until one fails. Bytes behind a part of a block would look like damage.
    fn write(&self, blocks: mpsc::Receiver<Block>) {
        let mut has_failed = false;
        for block in blocks {
            if !has_failed && let Err(error) = self.write_block(&block) {
                has_failed = true;
                self.end(&format!("cannot write the recording: {error}"));
            }
            self.waiting.fetch_sub(block.size(), Ordering::Release);
        }
    }

    fn write_block(&self, block: &Block) -> io::Result<()> {
        if volume(&self.folder).is_some_and(|it| it.free < SPARE_BYTES + block.size()) {
            return Err(io::Error::other("its volume would have less than 256 MB free"));
        }
        let mut file = &*block.file;
        if block.number == 0 {
            file.write_all(first_line().as_bytes())?;
        }
        file.write_all(&frame(block.number, &block.bytes))?;
        file.write_all(&block.bytes)
    }
}

impl Block {
    /// Its bytes in the file.
    fn size(&self) -> u64 {
        let line = if self.number == 0 { first_line().len() } else { 0 };
        (line + frame(0, &[]).len() + self.bytes.len()) as u64
    }
}

/// One file of the recording.
#[derive(Debug)]
struct Stream {
    queue: Queue,
    file: Arc<File>,
    blocks: u64,
}

impl Stream {
    fn new(queue: Queue, file: File) -> Self {
        Self { queue, file: Arc::new(file), blocks: 0 }
    }
}

impl Sink for Stream {
    fn take(&mut self, bytes: Vec<u8>, may_wait: bool) -> bool {
        let state = &self.queue.state;
        let block = Block { file: self.file.clone(), number: self.blocks, bytes };
        if may_wait {
            // Other engines recover meanwhile, and need room too.
            state.wait_until_below(WAITING_BYTES / 4);
        }
        if state.taken.fetch_add(block.size(), Ordering::Relaxed) + block.size() > state.limit {
            state.end("the recording has reached record-bytes");
        } else if state.waiting.load(Ordering::Relaxed) >= WAITING_BYTES {
            state.end("the disk of the recording does not keep up");
        }
        if state.ended.load(Ordering::Relaxed) {
            return false;
        }
        self.blocks += 1;
        state.waiting.fetch_add(block.size(), Ordering::Relaxed);
        self.queue.blocks.send(block).is_ok()
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use std::os::fd::OwnedFd;

    use driftless_recording::Blocks;

    use crate::recording::*;

    /// A stream into a pipe, which takes little until someone reads it.
    fn piped() -> (Stream, io::PipeReader) {
        let (reader, writer) = io::pipe().unwrap();
        let queue = Queue::start(PathBuf::new(), u64::MAX).unwrap();
        (Stream::new(queue, OwnedFd::from(writer).into()), reader)
    }

    #[test]
    fn a_disk_that_lags_ends_the_recording_after_a_whole_block() {
        let (mut stream, reader) = piped();
        let taken = (0..100).take_while(|_| stream.take(vec![7; 4 << 20], false)).count();
        assert_eq!(taken, 16);
        drop(stream);
        let mut blocks = Blocks::open(io::BufReader::new(reader)).unwrap();
        let mut block = vec![];
        let read = (0..100).take_while(|_| blocks.read(&mut block).unwrap()).count();
        assert_eq!((read, blocks.torn()), (taken, 0));
    }

    #[test]
    fn a_disk_that_fails_ends_the_recording() {
        let (mut stream, reader) = piped();
        drop(reader);
        assert!(stream.take(vec![7], false));
        while stream.queue.state.waiting.load(Ordering::Acquire) > 0 {
            std::thread::yield_now();
        }
        assert!(!stream.take(vec![7], false));
    }
}
