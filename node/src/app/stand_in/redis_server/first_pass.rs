//! The first of two passes over the files of Redis. It builds most keys without commands, before
//! the engine starts. The [second](super::loader) sends all else as commands.
//!
//! **Invariant: this pass only takes a value or leaves it.** The second one judges what is left.

use std::io;

use driftless::backup::{Contents, Input, Place, Target, Wanted, is_stream};
use driftless::indexes::Index;
use driftless::system::clock;
use driftless_core::bytes::Malformed;
use driftless_core::ids::{KEYSPACES, Key, Keyspace};
use driftless_core::offline::FirstKeys;
use driftless_core::rdb::{Chunk, Form, HashField, Sink, Source};
use driftless_core::time::WallTime;

use crate::app::data::replay::{self, Postponed};
use crate::app::data::values::sparse::saves_memory;

/// A value with a larger string or element is left to the commands, which have the limits for that.
const MAX_BYTES: usize = 512 << 10;
/// The memory of the keys is measured after this many bytes of them.
const MEASURE_EVERY: usize = 256 << 10;

/// What the first pass has done.
#[derive(Debug, Default)]
pub(super) struct Taken {
    /// The number of values that it has seen, and the numbers of those that it has left.
    seen: u64,
    left: Vec<u64>,
    /// The expiry times that it has put off, if the files are an AOF.
    pub(super) postponed: Option<Postponed>,
    /// The contents of the file, if that needs no second pass.
    pub(super) all: Option<Contents>,
}

impl Taken {
    /// Whether it has taken the value with this number, from 0.
    pub(super) fn has(&self, number: u64) -> bool {
        number < self.seen && self.left.binary_search(&number).is_err()
    }
}

/// Adds the values of the files to `keys`, which may take `max` bytes of memory.
pub(super) fn read(
    input: &mut Input,
    keys: &mut FirstKeys,
    max: u64,
    progress: &dyn Fn(u64),
) -> io::Result<Taken> {
    let mut pass = Pass {
        keys,
        max,
        now: clock::wall().0,
        taken: Taken::default(),
        keyspace: 0,
        value: Value::Missing,
        unmeasured: 0,
        aof_files: 0,
        has_rest: false,
        has_stopped: false,
    };
    match input.load(&mut pass, progress) {
        Ok(contents) => {
            let is_all = !pass.has_rest && pass.taken.left.is_empty();
            pass.taken.all = is_all.then_some(contents);
        }
        Err(_) if pass.has_stopped => (),
        Err(error) => return Err(error),
    }
    pass.check_memory()?;
    Ok(pass.taken)
}

struct Pass<'a> {
    keys: &'a mut FirstKeys,
    max: u64,
    now: u64,
    taken: Taken,
    keyspace: u64,
    value: Value,
    unmeasured: usize,
    aof_files: usize,
    /// Whether the files have anything but values.
    has_rest: bool,
    has_stopped: bool,
}

/// How far the current value is.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Value {
    Missing,
    Taken,
    Left,
}

impl Pass<'_> {
    /// Ends the reading, and leaves the rest of the files to the second pass.
    fn stop(&mut self) -> io::Result<()> {
        self.has_stopped = true;
        Err(io::Error::other("the first pass has stopped"))
    }

    /// The time that a key or a field gets. `None` if it has expired.
    fn deadline(&mut self, at: u64, is_of_field: bool) -> Option<u64> {
        let at = at.cast_signed().max(1);
        match &mut self.taken.postponed {
            Some(postponed) => Some(postponed.postpone(at, is_of_field).cast_unsigned()),
            None => Some(at.cast_unsigned()).filter(|at| *at > self.now),
        }
    }

    fn check_memory(&mut self) -> io::Result<()> {
        self.unmeasured = 0;
        if self.keys.memory() as u64 <= self.max {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "OOM: its keys take more than the {} MB that this process has for them: give it more \
             memory",
            self.max >> 20
        )))
    }

    fn leave(&mut self) {
        self.taken.left.push(self.taken.seen - 1);
    }
}

impl Target for Pass<'_> {
    fn command(&mut self, _: Place, words: &[&[u8]]) -> io::Result<()> {
        let selected = replay::selected(words);
        self.keyspace = selected.unwrap_or(self.keyspace);
        self.has_rest |= selected.is_none();
        if self.keyspace < KEYSPACES.into() { Ok(()) } else { self.stop() }
    }

    fn wants(&mut self, name: &[u8], form: Form, expires_at: Option<u64>) -> Wanted {
        self.taken.seen += 1;
        if is_stream(form) || name.len() > MAX_BYTES {
            self.leave();
            return Wanted::Nothing;
        }
        let expires_at = match expires_at.map(|at| self.deadline(at, false)) {
            Some(None) => return Wanted::Nothing,
            deadline => deadline.flatten().map(WallTime),
        };
        self.keys.begin(Key { keyspace: Keyspace(self.keyspace as u8), name }, expires_at);
        self.unmeasured += name.len();
        self.value = Value::Missing;
        Wanted::Bodies
    }

    fn body(&mut self, form: Form, body: &[u8]) -> io::Result<()> {
        if self.value == Value::Left {
            return Ok(());
        }
        let is_taken = body.len() <= MAX_BYTES && Source::new(body).value(form, self).is_ok();
        self.value = if is_taken { Value::Taken } else { Value::Left };
        self.unmeasured += body.len();
        if self.unmeasured < MEASURE_EVERY { Ok(()) } else { self.check_memory() }
    }

    fn end_value(&mut self) {
        if self.value == Value::Taken { self.keys.end() } else { self.leave() }
    }

    /// Only the first file of an AOF has values.
    fn begin_aof(&mut self, file: Option<&str>) -> io::Result<()> {
        self.taken.postponed.get_or_insert_default();
        self.has_rest = true;
        self.aof_files += usize::from(file.is_some());
        if self.aof_files > 1 { self.stop() } else { Ok(()) }
    }

    fn wrong_line(&mut self, _: Place, _: &str) -> io::Result<()> {
        self.stop()
    }

    fn skipped_key(&mut self, _: &[u8], _: &str) -> io::Result<()> {
        self.stop()
    }

    fn indexes(&mut self, _: Place, all: &[Index]) -> io::Result<()> {
        self.has_rest |= !all.is_empty();
        Ok(())
    }
}

/// An error leaves the value to the second pass.
impl Sink for Pass<'_> {
    type Error = Malformed;

    fn take(&mut self, mut chunk: Chunk<'_>) -> Result<(), Malformed> {
        match &mut chunk {
            // The commands make a sparse bitmap of it.
            Chunk::String(string) if saves_memory(string) => return Err(Malformed),
            Chunk::Field(HashField { expires_at: Some(at), .. }) => {
                let Some(deadline) = self.deadline(*at, true) else { return Ok(()) };
                *at = deadline;
            }
            _ => (),
        }
        self.keys.add(chunk);
        Ok(())
    }

    fn allow(&mut self, bytes: usize) -> Result<(), Malformed> {
        self.unmeasured += bytes;
        if bytes <= MAX_BYTES { Ok(()) } else { Err(Malformed) }
    }
}
