//! Whether there may be users of the cluster, as far as the disk knows.

use crate::bytes::Reader;
use crate::command;
use crate::entry::{self, Kind};
use crate::ids::{Index, Keyspace};
use crate::replica::base::Base;

impl Base {
    /// Whether there are users in what this replica has applied, or may be in the rest of its log.
    pub(crate) fn may_have_users(&self) -> bool {
        let logged = |index: Index| {
            let (_, bytes) = self.raft.log.entry(index)?;
            let entry = entry::decode(bytes).ok()?;
            if matches!(entry.kind, Kind::Part | Kind::Rest) {
                // The content of a large batch is unknown before all its parts are here.
                return Some(true);
            }
            if entry.kind != Kind::Batch {
                return None;
            }
            let mut reader = Reader::new(entry.body);
            let operations = || entry::take_operation(&mut reader).ok().flatten();
            Some(core::iter::from_fn(operations).any(|it| command::writes_users(it.bytes)))
        };
        let rest = (self.applied().next().0..=self.raft.log.last().0).map(Index);
        self.store.digest_of(Keyspace::USERS) != 0
            || rest.into_iter().any(|index| logged(index).unwrap_or_default())
    }
}
