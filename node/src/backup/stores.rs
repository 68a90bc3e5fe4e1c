//! Adds the contents of a partition's store to a backup.

use std::io;

use driftless_core::WallTime;
use driftless_core::command::contents::{Shared, each_part, each_shared};
use driftless_core::store::Store;

use crate::backup::Writer;
use crate::indexes::Index;

impl Writer {
    /// Adds the keys that have not ended at `now`, the time of their log. That time is `skew`
    /// milliseconds ahead of Unix time.
    pub fn put_keys(&mut self, store: &Store, now: WallTime, skew: i64) -> io::Result<()> {
        each_part(store, now, skew, |part| self.part(part))
            .map_err(|fault| fault.or("a large value is damaged"))
    }

    /// Adds the users, functions, scripts, settings and indexes. The first partition has them all.
    pub(crate) fn put_shared(&mut self, store: &Store) -> io::Result<()> {
        self.put_users(store)?;
        self.put_common(store)
    }

    /// Adds the users. Only the first partition has them.
    #[doc(hidden)]
    pub fn put_users(&mut self, store: &Store) -> io::Result<()> {
        each_shared(store, |shared| match shared {
            Shared::User(name, rules) => self.user(name, rules),
            Shared::Library(_) | Shared::Script(_) | Shared::Setting(..) => Ok(()),
        })
    }

    /// Adds the functions, scripts, settings and indexes. Each consensus partition has them.
    #[doc(hidden)]
    pub fn put_common(&mut self, store: &Store) -> io::Result<()> {
        each_shared(store, |shared| match shared {
            Shared::User(..) => Ok(()),
            Shared::Library(code) => self.library(code),
            Shared::Script(text) => self.script(text),
            Shared::Setting(name, value) => self.setting(name, value),
        })?;
        Index::all_in(store).iter().try_for_each(|index| self.index(index))
    }
}
