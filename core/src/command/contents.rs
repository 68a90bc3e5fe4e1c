//! The contents of a store in the forms that a backup has: those of Redis, with Unix times.

use alloc::vec::Vec;

use crate::command::dump::{Skew, put_payload};
use crate::command::scripts::texts::Shelf;
use crate::command::users::kept_users;
use crate::ids::{KEYSPACES, Key, Keyspace};
use crate::store::{Catalog, EVENTS, EVENTS_SETTING, Store};
use crate::time::WallTime;

/// A key of a backup.
#[derive(Clone, Copy, Debug)]
pub struct Dumped<'a> {
    /// Its keyspace and name.
    pub key: Key<'a>,
    /// Its value, as DUMP returns it.
    pub payload: &'a [u8],
    /// Its deadline, in milliseconds since the Unix epoch.
    pub expires_at: Option<u64>,
}

/// Something that belongs to the whole cluster. The first partition has all of these.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shared<'a> {
    /// A name, and the rules as they are stored.
    User(&'a [u8], &'a [u8]),
    /// The code of FUNCTION LOAD.
    Library(&'a [u8]),
    /// The text of SCRIPT LOAD. Texts that EVAL has left are only a cache.
    Script(&'a [u8]),
    /// The name and the value of CONFIG SET.
    Setting(&'a str, &'a [u8]),
}

/// Visits the keys that have not ended at `now`, up to the first error. The time of the log is
/// `skew` milliseconds ahead of Unix time.
pub fn each_key<E>(
    store: &Store,
    now: WallTime,
    skew: i64,
    mut visit: impl FnMut(Dumped<'_>) -> Result<(), E>,
) -> Result<(), E> {
    let skew = Skew(skew);
    let mut payload = Vec::new();
    let mut outcome = Ok(());
    for keyspace in (0..KEYSPACES).map(Keyspace) {
        store.scan(keyspace, 0, usize::MAX, &mut |name, value| {
            if outcome.is_ok() && value.ends_at().is_none_or(|at| at > now) {
                payload.clear();
                put_payload(value, (now, skew), |_| true, &mut payload);
                let expires_at = value.expires_at.map(|at| skew.unix_time(at));
                outcome =
                    visit(Dumped { key: Key { keyspace, name }, payload: &payload, expires_at });
            }
        });
    }
    outcome
}

/// Visits the users, libraries, scripts and settings, up to the first error.
pub fn each_shared<E>(
    store: &Store,
    mut visit: impl FnMut(Shared<'_>) -> Result<(), E>,
) -> Result<(), E> {
    for (name, rules) in kept_users(store) {
        visit(Shared::User(&name, &rules))?;
    }
    for shelf in [Shelf::Library, Shelf::Loaded] {
        for text in shelf.names(store).iter().filter_map(|name| shelf.get(name, store)) {
            let text = &text.to_vec();
            visit(if shelf == Shelf::Library {
                Shared::Library(text)
            } else {
                Shared::Script(text)
            })?;
        }
    }
    let events = store.get(EVENTS_SETTING).and_then(|value| value.text().ok());
    events.map_or(Ok(()), |text| visit(Shared::Setting(EVENTS, &text.to_vec())))
}

/// Visits the arguments of FT.CREATE for each search index, from its name on, up to the first
/// error. Each partition has all of them.
pub fn each_index<E>(
    store: &Store,
    mut visit: impl FnMut(&[&[u8]]) -> Result<(), E>,
) -> Result<(), E> {
    Catalog::of(store).0.iter().try_for_each(|stored| visit(&stored.words().collect::<Vec<_>>()))
}
