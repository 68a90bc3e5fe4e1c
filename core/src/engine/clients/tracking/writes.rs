//! Lets clients read their own writes, although they cache keys.
//!
//! The poller may bring a change a moment after the reply to its write. A client that reads from
//! its cache right then would miss its own write. So a write through this engine also invalidates
//! the keys that it names, together with its reply, whether or not it has changed them.
//!
//! A flush invalidates all keys as it starts, so that this comes before its reply. Clients that
//! read again meanwhile get another invalidation with that answer.

use alloc::vec::Vec;

use crate::context::Context;
use crate::ids::{ClientId, PartitionId};

/// The open writes of an engine's clients that name tracked keys.
#[derive(Debug, Default)]
pub(super) struct OpenWrites(Vec<OpenWrite>);

/// What a write may change of the keys that clients have cached.
#[derive(Debug)]
pub(super) enum Written {
    Key { partition: PartitionId, name: Vec<u8> },
    All,
}

/// A flush, or a tracked key in a write.
#[derive(Debug)]
pub(super) struct OpenWrite {
    pub(super) client: ClientId,
    /// The number of its connection, and that of the command.
    connection: u64,
    command: u64,
    pub(super) written: Written,
}

impl OpenWrites {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The last command of a client may change tracked keys.
    pub(super) fn add(&mut self, client: ClientId, written: Written, context: &Context<'_>) {
        if let Some(state) = context.sessions.client(client) {
            let connection = state.connection.id;
            let command = state.last_command();
            self.0.push(OpenWrite { client, connection, command, written });
        }
    }

    /// Takes the writes that are answered, and forgets those whose client is gone.
    pub(super) fn take_replied(&mut self, context: &Context<'_>) -> Vec<OpenWrite> {
        let client = |write: &OpenWrite| {
            context.sessions.client(write.client).filter(|it| it.connection.id == write.connection)
        };
        self.0.retain(|write| client(write).is_some());
        self.0
            .extract_if(.., |write| client(write).is_some_and(|it| it.has_replied(write.command)))
            .collect()
    }
}
