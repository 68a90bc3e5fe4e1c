//! WATCH, and the state of a key that EXEC compares.

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_u8, put_u64};
use crate::command::run::{Done, View};
use crate::ids::Key;
use crate::resp::{Args, Reply};
use crate::store::{Store, Version};
use crate::time::WallTime;

/// What WATCH has seen of a key.
#[derive(Clone, Copy, Debug)]
pub(super) enum Watched {
    /// `version u64`. It is 0 for a missing key in a store that does not trace removals.
    Version(Version),
    /// `0 u64 | version u64`: the key was missing after this write to its partition.
    MissingAfter(Version),
}

impl Watched {
    /// Whether the key has not changed since. A key that has ended counts as missing.
    pub(super) fn holds(self, key: Key<'_>, store: &Store, now: WallTime) -> bool {
        let value = store.get(key).filter(|value| value.ends_at().is_none_or(|at| at > now));
        match self {
            Self::Version(version) => version == value.map_or(Version(0), |it| it.version),
            Self::MissingAfter(since) => value.is_none() && !store.is_written_after(key, since),
        }
    }

    pub(super) fn put(self, bytes: &mut Vec<u8>) {
        let (Self::Version(version) | Self::MissingAfter(version)) = self;
        if matches!(self, Self::MissingAfter(_)) {
            put_u64(bytes, 0);
        }
        put_u64(bytes, version.0);
    }

    pub(super) fn take(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        Ok(match reader.u64()? {
            0 if !reader.is_empty() => Self::MissingAfter(Version(reader.u64()?)),
            version => Self::Version(Version(version)),
        })
    }
}

/// WATCH key [key ...]. The session gets the keys with their versions, and the client gets OK.
pub(super) fn watch<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let missing = if view.store.traces_removals() {
        Watched::MissingAfter(view.store.changes().last())
    } else {
        Watched::Version(Version(0))
    };
    let mut seen = Vec::new();
    let mut state = Vec::new();
    for name in args.iter().skip(1) {
        seen.push(view.peek(name)?.map_or(missing, |value| Watched::Version(value.version)));
    }
    reply.array(2 * (args.len() - 1));
    for (watched, name) in seen.into_iter().zip(args.iter().skip(1)) {
        state.clear();
        put_u8(&mut state, view.keyspace.0);
        watched.put(&mut state);
        reply.bulk(&state);
        reply.bulk(name);
    }
    Ok(())
}
