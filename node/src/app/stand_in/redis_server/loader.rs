//! Loads the files of Redis into a new node, before any client is admitted. All that the
//! [first pass](first_pass) has left is sent as commands. The first command that fails ends the
//! load, unless it creates a search index that the line skips.

use std::cell::Cell;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::time::Instant;

use driftless::backup::{Contents, Input, Place, Target, Wanted};
use driftless::indexes::Index;
use driftless::standalone::Running;
use driftless_core::headroom::Occupancy;
use driftless_core::offline::FirstKeys;
use driftless_core::rdb::Form;

use super::config::Config;
use super::first_pass::{self, Taken};
use super::host::connect;
use super::redis_files::Source;
use crate::app::connect::resp::{Connection, Reply, Words};
use crate::app::data::indexes;
use crate::app::data::load::admission::Admission;
use crate::app::data::migrate::is_transient;
use crate::app::data::replay::{self, borrowed, owned};
use crate::app::data::values::sparse::Bitmaps;

/// Bytes of commands that are sent together.
const BATCH_BYTES: usize = 1 << 20;
/// The bytes of a key that an error shows.
const SHOWN_BYTES: usize = 100;

/// A load that has begun. Its errors name the file, and the key or the place.
#[derive(Debug)]
pub(super) struct Load {
    path: PathBuf,
    input: Input,
    begun: Instant,
    taken: Taken,
}

impl Load {
    pub(super) fn begin(source: &Source) -> io::Result<Self> {
        let (Source::Dump(path) | Source::Aof(path)) = source;
        tracing::info!("loads {}", path.display());
        let input = open(source).map_err(cannot_load(path))?;
        Ok(Self { path: path.clone(), input, begun: Instant::now(), taken: Taken::default() })
    }

    /// The first pass, whose keys may take `max` bytes.
    pub(super) fn build(
        &mut self,
        keys: &mut FirstKeys,
        max: u64,
        progress: &dyn Fn(u64, u64),
    ) -> io::Result<()> {
        let progress = adding_up(&self.input, progress);
        let taken = first_pass::read(&mut self.input, keys, max, &progress);
        self.taken = taken.map_err(cannot_load(&self.path))?;
        Ok(())
    }

    /// Sends the rest to a node that has the keys of the first pass, and has evicted none.
    pub(super) fn finish(self, config: &Config, node: &dyn Running) -> io::Result<()> {
        let Self { path, input, begun, mut taken } = self;
        let loaded = connect(node).and_then(|mut connection| {
            let limits = lift_limits(config, node.derived_maxmemory(), &mut connection)?;
            let contents = match taken.all.take() {
                Some(contents) => contents,
                None => send(input, taken, config, &mut connection, node)?,
            };
            check(&contents, config)?;
            restore_limits(&limits, &mut connection)
        });
        loaded.map_err(cannot_load(&path))?;
        tracing::info!(seconds = begun.elapsed().as_secs_f64(), "has loaded {}", path.display());
        Ok(())
    }
}

/// The `maxmemory` of the line, or 0.
pub(super) fn maxmemory(config: &Config) -> u64 {
    config.given("maxmemory").and_then(|it| it.parse().ok()).unwrap_or(0)
}

fn cannot_load(path: &Path) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::other(format!("cannot load {}: {error}", path.display()))
}

/// Takes the bytes of each read, and tells `progress` their sum and the bytes of the input.
fn adding_up<'a>(input: &Input, progress: &'a dyn Fn(u64, u64)) -> impl Fn(u64) + use<'a> {
    let all_bytes = input.bytes().unwrap_or(0);
    let read_bytes = Cell::new(0);
    move |bytes| {
        read_bytes.update(|sum| sum + bytes);
        progress(read_bytes.get(), all_bytes);
    }
}

fn open(source: &Source) -> io::Result<Input> {
    match source {
        Source::Aof(path) => Input::open(path).map(Input::into_aof),
        Source::Dump(path) if is_rdb(path)? => Input::of_file(File::open(path)?),
        Source::Dump(_) => Err(io::Error::other("it is no RDB file")),
    }
}

/// The reader also takes an empty file, or text, which Redis would refuse.
fn is_rdb(path: &Path) -> io::Result<bool> {
    let mut head = Vec::new();
    File::open(path)?.take(6).read_to_end(&mut head)?;
    Ok(head.starts_with(b"REDIS") || head == b"VALKEY")
}

/// `maxmemory` and `maxmemory-policy` of the line.
struct Limits<'a> {
    bytes: u64,
    policy: &'a str,
}

/// Redis loads all keys whatever `maxmemory` is, and evicts only afterwards. The node has started
/// without a policy, and has room for `max` bytes.
fn lift_limits<'a>(config: &'a Config, max: u64, node: &mut Connection) -> io::Result<Limits<'a>> {
    let bytes = maxmemory(config);
    if bytes > 0 {
        let lifted = bytes.max(max).to_string();
        node.ask(&["CONFIG", "SET", "maxmemory", &lifted])?;
    }
    Ok(Limits { bytes, policy: config.given("maxmemory-policy").unwrap_or("noeviction") })
}

fn restore_limits(&Limits { bytes, policy }: &Limits<'_>, node: &mut Connection) -> io::Result<()> {
    let memory = node.info("memory")?;
    let used = memory.get("driftless_memory_counted").and_then(|it| it.parse::<u64>().ok());
    let needed = used.map_or(0, Occupancy::limit_that_keeps);
    if bytes > 0 && needed > bytes {
        let why =
            "maxmemory is too low for the loaded keys, so some may be evicted, or writes refused";
        tracing::warn!(needed, maxmemory = bytes, policy, "{why}");
    }
    let bytes = bytes.to_string();
    node.ask(&["CONFIG", "SET", "maxmemory", &bytes, "maxmemory-policy", policy]).map(drop)
}

fn send(
    mut input: Input,
    taken: Taken,
    config: &Config,
    connection: &mut Connection,
    node: &dyn Running,
) -> io::Result<Contents> {
    let mut admission = Admission::new(0, Some(replay::request_limit(connection)?));
    admission.postponed = taken.postponed;
    let skipped = config.optional("skip-index").into_iter().flat_map(|names| names.split(','));
    admission.skips.names = skipped.map(str::to_owned).collect();
    let bitmaps = Bitmaps::default();
    let mut loader =
        Loader { connection, admission, bitmaps, taken, values: 0, batch: Vec::new(), bytes: 0 };
    let progress = |read_bytes, all_bytes| node.note_progress(read_bytes, all_bytes);
    let progress = adding_up(&input, &progress);
    let contents = input.load(&mut loader, &progress)?;
    loader.flush()?;
    if let Some(postponed) = loader.admission.postponed.filter(|it| it.has_any()) {
        postponed.restore(loader.connection)?;
    }
    Ok(contents)
}

/// Logs what the reader has left out, or fails where Redis would.
fn check(contents: &Contents, config: &Config) -> io::Result<()> {
    for warning in &contents.warnings {
        if warning.starts_with("the AOF is cut") && !config.is_on("aof-load-truncated") {
            let way_out = "start with `aof-load-truncated yes` to accept that";
            return Err(io::Error::other(format!("{warning}: {way_out}")));
        }
        tracing::warn!("{warning}");
    }
    // Modules write records of their own even if no client has used them.
    for kind in contents.skipped.keys() {
        tracing::warn!("leaves out {kind}, which are no keys");
    }
    Ok(())
}

struct Loader<'a> {
    connection: &'a mut Connection,
    admission: Admission,
    bitmaps: Bitmaps,
    taken: Taken,
    /// The number of values that the files have had so far.
    values: u64,
    batch: Vec<(Place, Words)>,
    /// Those of the batch.
    bytes: usize,
}

impl Loader<'_> {
    fn flush(&mut self) -> io::Result<()> {
        let mut sent = self.batch.iter();
        self.connection.call_each(self.batch.iter().map(|(_, words)| words), |reply| {
            let (place, words) = sent.next().expect("each command has one answer");
            let Reply::Error(problem) = reply else { return Ok(()) };
            let key = words.get(1).map_or(&[][..], |key| &key[..key.len().min(SHOWN_BYTES)]);
            Err(io::Error::other(format!("{place}, \"{}\": {problem}", key.escape_ascii())))
        })?;
        self.batch.clear();
        self.bytes = 0;
        Ok(())
    }
}

impl Target for Loader<'_> {
    fn command(&mut self, place: Place, words: &[&[u8]]) -> io::Result<()> {
        let words = self.admission.admit(place, words)?.unwrap_or_else(|| owned(words));
        if words.is_empty() {
            return Ok(());
        }
        for words in self.bitmaps.take(&borrowed(&words), || true).unwrap_or_else(|| vec![words]) {
            self.bytes += words.iter().map(|word| size_of_val(word) + word.len()).sum::<usize>();
            self.batch.push((place, words));
        }
        if self.bytes >= BATCH_BYTES { self.flush() } else { Ok(()) }
    }

    fn wants(&mut self, _: &[u8], _: Form, _: Option<u64>) -> Wanted {
        self.values += 1;
        if self.taken.has(self.values - 1) { Wanted::Nothing } else { Wanted::Commands }
    }

    fn check_indexes(&mut self, indexes: &[Index]) -> io::Result<()> {
        self.admission.check_indexes(indexes)
    }

    fn indexes(&mut self, _: Place, all: &[Index]) -> io::Result<()> {
        self.flush()?;
        for index in all {
            let Err(error) = indexes::create(self.connection, index) else { continue };
            if is_transient(&error) {
                return Err(io::Error::other(format!("{}: {error}", index.title())));
            }
            self.check_indexes(&[Index::left_out(&index.name, &error.to_string())])?;
            tracing::warn!("leaves out {}: {error}", index.title());
        }
        Ok(())
    }

    fn wrong_line(&mut self, place: Place, problem: &str) -> io::Result<()> {
        Err(io::Error::other(format!("{place}: {problem}")))
    }

    fn begin_aof(&mut self, file: Option<&str>) -> io::Result<()> {
        self.flush()?;
        self.admission.begin_aof(file)
    }

    fn skipped_key(&mut self, name: &[u8], kind: &str) -> io::Result<()> {
        Err(io::Error::other(format!(
            "the key \"{}\": {kind} are not supported. Delete such keys in Redis, or load the \
             others with `driftless cli --load` into a server with another dir",
            name.escape_ascii()
        )))
    }
}
