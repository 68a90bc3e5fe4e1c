//! Replays the recordings of real nodes, and merges them into one trace by their wall clocks.

mod tracer;

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::File;
use std::io::{self, BufReader};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use driftless_recording::{Difference, EXTENSION, Played, Player, ReadError};

use crate::hardware::queue::{MS, Time};
use crate::trace::{Kind, Party, Process, Trace};
use tracer::Tracer;

/// A folder of recordings has a folder for each run, and that has the files.
const DEPTH: usize = 2;

/// What has become of one file: of an engine, or of a membership machine.
#[derive(Debug)]
pub struct Replayed {
    /// The file.
    pub path: PathBuf,
    /// The turns that were played.
    pub turns: u64,
    /// The hash of their outputs.
    pub hash: u64,
    /// Bytes of a last block that the process did not finish.
    pub torn: u64,
    /// Why the replay ended before the file did.
    pub stop: Option<Stop>,
}

/// Why a replay ends early.
#[derive(Debug)]
pub enum Stop {
    /// The rest of the file cannot be read.
    Unreadable(ReadError),
    /// The last turn did not do what it had done in the node.
    Differs {
        /// The time of the turn in the trace.
        at: Time,
        /// The difference, in one line.
        what: String,
        /// The inputs of the turn, and its outputs in the replay.
        details: Vec<String>,
    },
}

/// The outcome of [`replay`].
#[derive(Debug)]
pub struct Report {
    /// All files, by their paths.
    pub files: Vec<Replayed>,
    /// The wall clock at the start of the trace, in milliseconds since 1970.
    pub start_ms: u64,
    /// The settings that the first recorded engine has started with.
    pub settings: Vec<(String, String)>,
}

/// Whether a path is meant as a recording, and not as a scenario.
pub fn is_recording(path: &Path) -> bool {
    path.is_dir() || path.extension().is_some_and(|it| it == EXTENSION)
}

/// Replays all recordings at these paths. A detailed trace gets its details only within `window`.
pub fn replay(
    paths: &[PathBuf],
    trace: &mut Trace,
    window: RangeInclusive<Time>,
) -> Result<Report, String> {
    let mut streams = open(paths)?;
    let mut due = BinaryHeap::new();
    for (place, stream) in streams.iter_mut().enumerate() {
        due.extend(stream.next_time().map(|time| Reverse((time, place))));
    }
    let start = due.peek().map_or(0, |Reverse((time, _))| *time);
    let players = || streams.iter().filter_map(|stream| stream.player.as_ref());
    let settings = players().map(Player::settings).find(|it| !it.is_empty());
    let settings = settings.unwrap_or_default().to_vec();
    let mut tracer = Tracer::new(trace, players().map(Player::node).collect(), window);
    while let Some(Reverse((time, place))) = due.pop() {
        let at = time.saturating_sub(start);
        while let Some(moment) = tracer.trace.take_dump_before(at) {
            let running = streams.iter().filter_map(|it| it.player.as_ref());
            running.for_each(|player| tracer.dump(moment, player));
        }
        let node = Party::Node(streams[place].player.as_ref().expect("it is due").node());
        if !streams[place].has_begun && !run_of(&streams, place).any(|it| it.has_begun) {
            tracer.trace.tell(at, node, Kind::Process(Process::Up), format_args!("starts"));
        }
        let stream = &mut streams[place];
        stream.step(at, place, &mut tracer);
        if let Some(next) = stream.next_time() {
            due.push(Reverse((next.max(time), place)));
            continue;
        }
        let player = stream.player.take().expect("it was due");
        if tracer.trace.wants_dump() {
            tracer.dump(at, &player);
        }
        if run_of(&streams, place).all(|it| it.player.is_none()) {
            let ends = format_args!("is at the end of its recording");
            tracer.trace.tell(at, node, Kind::Process(Process::Down), ends);
        }
    }
    tracer.finish();
    let files = streams.into_iter().map(|stream| stream.replayed).collect();
    Ok(Report { files, start_ms: start / MS, settings })
}

/// A file, and its player until that has ended.
struct Stream {
    replayed: Replayed,
    player: Option<Player<BufReader<File>>>,
    has_begun: bool,
}

/// The files of the same process.
fn run_of(streams: &[Stream], place: usize) -> impl Iterator<Item = &Stream> {
    let folder = streams[place].replayed.path.parent();
    streams.iter().filter(move |it| it.replayed.path.parent() == folder)
}

impl Stream {
    fn next_time(&mut self) -> Option<u64> {
        let player = self.player.as_mut().filter(|_| self.replayed.stop.is_none())?;
        let time = player.next_time().unwrap_or_else(|error| {
            self.replayed.stop = Some(Stop::Unreadable(error));
            None
        });
        self.replayed.torn = player.torn();
        time.map(|time| time.0)
    }

    fn step(&mut self, at: Time, place: usize, tracer: &mut Tracer<'_>) {
        let player = self.player.as_mut().expect("it is due");
        let node = player.node();
        let engine = player.engine();
        let turn = player.turns() + 1;
        self.has_begun = true;
        match player.step() {
            Err(error) => self.replayed.stop = Some(Stop::Unreadable(error)),
            Ok(played) => {
                tracer.turn(at, node, place, &played);
                if let Played { difference: Some(difference), .. } = &played {
                    let part = engine.map_or("membership".into(), |id| format!("engine {}", id.0));
                    let what = format!("n{} {part}, turn {turn}: {}", node.0, describe(difference));
                    tracer.trace.tell(
                        at,
                        Party::Node(node),
                        Kind::Violation,
                        format_args!("{what}"),
                    );
                    let details = tracer::details(&played);
                    self.replayed.stop = Some(Stop::Differs { at, what, details });
                }
            }
        }
        self.replayed.turns = player.turns();
        self.replayed.hash = player.hash();
    }
}

fn describe(difference: &Difference) -> String {
    match difference {
        Difference::Outputs(kinds) => format!("the replay differs in its {}", kinds.join(", ")),
        Difference::Panic(text) => format!("the core panics: {text}"),
        Difference::Refused(error) => format!("recovery refuses the disk: {error:?}"),
        Difference::Unfinished => "the node ended within this turn, but the replay does not".into(),
    }
}

fn open(paths: &[PathBuf]) -> Result<Vec<Stream>, String> {
    let mut files = Vec::new();
    for path in paths {
        let before = files.len();
        find(path, DEPTH, &mut files).map_err(|error| format!("{}: {error}", path.display()))?;
        if files.len() == before {
            return Err(format!("{}: it has no file *.{EXTENSION}", path.display()));
        }
    }
    files.sort();
    files.dedup();
    let open = |path: PathBuf| {
        let file = File::open(&path).map_err(ReadError::Io);
        let player = file.and_then(|file| Player::open(BufReader::new(file)));
        let player = player.map_err(|error| format!("{}: {error}", path.display()))?;
        let replayed = Replayed { path, turns: 0, hash: 0, torn: 0, stop: None };
        Ok(Stream { replayed, player, has_begun: false })
    };
    files.into_iter().map(open).collect()
}

fn find(path: &Path, depth: usize, files: &mut Vec<PathBuf>) -> io::Result<()> {
    if !path.is_dir() {
        files.extend(is_recording(path).then(|| path.to_owned()));
    } else if depth > 0 {
        for entry in path.read_dir()? {
            find(&entry?.path(), depth - 1, files)?;
        }
    }
    Ok(())
}
