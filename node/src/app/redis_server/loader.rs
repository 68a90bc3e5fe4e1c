//! Loads the files of Redis into an empty node, before any client is admitted. The first command
//! that fails ends the load, unless it creates a search index.

use std::cell::Cell;
use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;
use std::time::Instant;

use driftless::backup::{Contents, Input, Place, Target};
use driftless::indexes::Index;
use driftless::standalone::Running;

use super::config::Config;
use super::host::connect;
use super::redis_files::Source;
use crate::app::cli::load::admission::Admission;
use crate::app::cli::load::large::LargeKeys;
use crate::app::indexes;
use crate::app::migrate::is_transient;
use crate::app::replay::{self, Words, borrowed, owned};
use crate::app::resp::{Answer, Connection};

/// Bytes of commands that are sent together.
const BATCH_BYTES: usize = 1 << 20;
/// The bytes of a key that an error shows.
const SHOWN_BYTES: usize = 100;

/// The error names the file, and the key or the place.
pub(super) fn load(source: &Source, config: &Config, node: &dyn Running) -> io::Result<()> {
    let (Source::Dump(path) | Source::Aof(path)) = source;
    let begun = Instant::now();
    tracing::info!("loads {}", path.display());
    let loaded = open(source).and_then(|input| {
        let mut connection = connect(node)?;
        let limits = lift_limits(config, node.derived_maxmemory(), &mut connection)?;
        let contents = send(input, &mut connection, node)?;
        check(&contents, config)?;
        restore_limits(&limits, &mut connection)
    });
    loaded.map_err(|error| io::Error::other(format!("cannot load {}: {error}", path.display())))?;
    tracing::info!(seconds = begun.elapsed().as_secs_f64(), "has loaded {}", path.display());
    Ok(())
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

/// Redis loads all keys whatever `maxmemory` is, and evicts only afterwards. The node has room
/// for `most` bytes.
fn lift_limits<'a>(config: &'a Config, most: u64, node: &mut Connection) -> io::Result<Limits<'a>> {
    let bytes = config.given("maxmemory").and_then(|it| it.parse().ok()).unwrap_or(0);
    if bytes > 0 {
        let lifted = bytes.max(most).to_string();
        node.ask(&["CONFIG", "SET", "maxmemory", &lifted])?;
    }
    node.ask(&["CONFIG", "SET", "maxmemory-policy", "noeviction"])?;
    Ok(Limits { bytes, policy: config.given("maxmemory-policy").unwrap_or("noeviction") })
}

fn restore_limits(&Limits { bytes, policy }: &Limits<'_>, node: &mut Connection) -> io::Result<()> {
    let memory = node.info("memory")?;
    let used = memory.get("driftless_memory_counted").and_then(|it| it.parse::<u64>().ok());
    if let Some(used) = used.filter(|used| bytes > 0 && *used > bytes) {
        tracing::warn!(used, maxmemory = bytes, policy, "the loaded keys exceed maxmemory");
    }
    let bytes = bytes.to_string();
    node.ask(&["CONFIG", "SET", "maxmemory", &bytes, "maxmemory-policy", policy]).map(drop)
}

fn send(mut input: Input, connection: &mut Connection, node: &dyn Running) -> io::Result<Contents> {
    let all_bytes = input.bytes().unwrap_or(0);
    let read_bytes = Cell::new(0);
    let admission = Admission::new(0, Some(replay::request_limit(connection)?));
    let mut loader =
        Loader { connection, admission, large: LargeKeys::new(0), batch: Vec::new(), bytes: 0 };
    let contents = input.load(&mut loader, &|bytes| {
        read_bytes.set(read_bytes.get() + bytes);
        node.note_progress(read_bytes.get(), all_bytes);
    })?;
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
    large: LargeKeys,
    batch: Vec<(Place, Words)>,
    /// Those of the batch.
    bytes: usize,
}

impl Loader<'_> {
    fn flush(&mut self) -> io::Result<()> {
        let mut sent = self.batch.iter();
        self.connection.call_each(self.batch.iter().map(|(_, words)| words), |answer| {
            let (place, words) = sent.next().expect("each command has one answer");
            let Answer::Error(problem) = answer else { return Ok(()) };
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
        for words in self.large.take(&borrowed(&words), |_| true).unwrap_or_else(|| vec![words]) {
            self.bytes += words.iter().map(|word| size_of_val(word) + word.len()).sum::<usize>();
            self.batch.push((place, words));
        }
        if self.bytes >= BATCH_BYTES { self.flush() } else { Ok(()) }
    }

    fn indexes(&mut self, _: Place, all: &[Index]) -> io::Result<()> {
        self.flush()?;
        for index in all {
            let Err(error) = indexes::create(self.connection, index) else { continue };
            if is_transient(&error) {
                return Err(io::Error::other(format!("{}: {error}", index.title())));
            }
            // Another start would get the same refusal, and the keys are usable without the index.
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
