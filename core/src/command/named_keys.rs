//! The keys that a collected transaction names.

use alloc::vec::Vec;

use crate::command::long::keys_of;
use crate::command::transaction::{Collected, Transaction};
use crate::ids::Key;
use crate::resp::ArgsBuffer;

impl Collected {
    /// Shows the watched keys and those of the commands. Scripts may use further ones.
    pub(crate) fn with_named_keys(&self, look: impl FnOnce(&[Key<'_>])) {
        let bytes = self.clone().finish();
        let mut buffer = ArgsBuffer::default();
        let parsed = buffer.decode(&bytes).and_then(|args| Transaction::parse(&args));
        let Transaction { watched, commands, .. } = parsed.expect("it was encoded here");
        let used = commands.iter().flat_map(|it| keys_of(it.spec, &it.args, it.keyspace));
        look(&watched.iter().map(|(key, _)| *key).chain(used).collect::<Vec<_>>());
    }
}
