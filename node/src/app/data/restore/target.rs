//! The cluster as a restore writes to it.

use std::cell::Cell;
use std::io;
use std::time::Instant;

use driftless::backup::each_part;
use driftless_core::WallTime;
use driftless_core::rdb::Form;

use super::plan::OldKey;
use super::tally::{Fate, Outcome};
use crate::app::connect::http::Access;
use crate::app::connect::resp::{Connection, Reply, unexpected};
use crate::app::data::progress::Progress;
use crate::app::data::replay::{borrowed, number, owned};
use crate::app::data::values::Session;
use crate::app::data::values::large::{Emit, Large, Mode};
use crate::app::data::values::small::{self, SHARED_BYTES, Small};
use crate::app::data::values::sparse::{Bitmaps, saves_memory};

pub(super) struct Target<'a> {
    session: Session<'a>,
    /// The time of the cluster at some instant.
    clock: (WallTime, Instant),
}

impl<'a> Target<'a> {
    pub(super) fn connect(access: Access<'a>, addresses: Vec<(&'a str, u16)>) -> io::Result<Self> {
        let mut session = Session::new(access, addresses);
        let time = driftless::reply::value::elements(session.persist(0, |it| it.ask(&["TIME"]))?);
        let part = |at: usize| number::<u64>(time.as_ref()?.get(at)?);
        let (seconds, micros) = part(0).zip(part(1)).ok_or_else(unexpected)?;
        Ok(Self { session, clock: (WallTime(seconds * 1_000 + micros / 1_000), Instant::now()) })
    }

    /// The time by which keys expire. The clock of this machine may differ.
    pub(super) fn now(&self) -> WallTime {
        WallTime(self.clock.0.0 + self.clock.1.elapsed().as_millis() as u64)
    }

    /// Repeats a step in a keyspace until it succeeds, or a node refuses it for good.
    pub(super) fn persist<T>(
        &mut self,
        keyspace: u8,
        step: impl FnMut(&mut Connection) -> io::Result<T>,
    ) -> io::Result<T> {
        self.session.persist(keyspace.into(), step)
    }

    /// Whether each of some keys of one keyspace exists.
    pub(super) fn exist(&mut self, keys: &[OldKey]) -> io::Result<Vec<bool>> {
        let Some(first) = keys.first() else { return Ok(Vec::new()) };
        let commands = || keys.iter().map(|key| [b"EXISTS", &key.name[..]]);
        let counts = self.persist(first.keyspace, |connection| connection.ask_all(commands()))?;
        Ok(counts.iter().map(|count| *count != Reply::Integer(0)).collect())
    }

    /// Creates some keys of one keyspace with a RESTORE each. Returns an outcome for each.
    pub(super) fn restore_small(
        &mut self,
        keys: &[OldKey],
        replaces: bool,
        progress: &Progress,
    ) -> io::Result<Vec<Outcome>> {
        let Some(first) = keys.first() else { return Ok(Vec::new()) };
        let value = |OldKey { name, payload, expires_at, .. }: &OldKey| {
            let deadline = expires_at.unwrap_or(0).to_string();
            let mut words = owned(&[b"RESTORE", name, deadline.as_bytes(), payload, b"ABSTTL"]);
            words.extend(replaces.then(|| b"REPLACE".to_vec()));
            Small { name: name.clone(), commands: vec![words] }
        };
        let values: Vec<_> = keys.iter().map(value).collect();
        let mut settled = |at: usize, _: &Result<(), String>| progress.advance(keys[at].bytes());
        let keyspace = first.keyspace.into();
        let outcomes = small::write(&mut self.session, keyspace, &values, true, &mut settled)?;
        let outcomes = outcomes.into_iter().map(|outcome| match outcome {
            Ok(()) => Fate::Restored.into(),
            Err(error) if small::is_busy(&error) => Fate::Exists.into(),
            Err(error) => Outcome::failed(error),
        });
        Ok(outcomes.collect())
    }

    /// Creates a key that [`is_large`].
    pub(super) fn restore_large(
        &mut self,
        key: &OldKey,
        replaces: bool,
        progress: &Progress,
    ) -> io::Result<Outcome> {
        // The parts of a key may have more bytes than its payload, and may be sent twice.
        let unreported = Cell::new(key.bytes());
        let commands = |name: &[u8], emit: &mut Emit<'_>| {
            let mut bitmaps = Bitmaps::default();
            each_part(name, &key.payload, |part| {
                let bytes: u64 = part.iter().map(|word| word.len() as u64).sum();
                let bytes = bytes.min(unreported.get());
                unreported.update(|rest| rest - bytes);
                progress.advance(bytes);
                match bitmaps.take(part, || true) {
                    Some(sparse) => sparse.iter().try_for_each(|words| emit(&borrowed(words))),
                    None => emit(part),
                }
            })
        };
        let large = Large {
            keyspace: key.keyspace.into(),
            name: &key.name,
            expires_at: key.expires_at,
            commands: &commands,
        };
        let mode = if replaces { Mode::Replace } else { Mode::Create };
        let outcome = large.write(&mut self.session, mode)?;
        progress.advance(unreported.get());
        Ok(match outcome {
            Ok(true) => Fate::Restored.into(),
            Ok(false) => Fate::Exists.into(),
            Err(error) => Outcome::failed(error),
        })
    }
}

/// Whether a key is too large for one command, or is a bitmap that RESTORE would not keep sparse.
pub(super) fn is_large(key: &OldKey) -> bool {
    let is_string = key.payload.first() == Some(&Form::String.byte());
    key.bytes() > SHARED_BYTES as u64 || is_string && saves_memory(&key.payload)
}
