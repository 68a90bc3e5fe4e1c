//! Passes the replies of a turn to the connections.

use std::io;

use driftless_core::{Buffers, ClientId, Engine};

use super::Clients;
use crate::engine::backlog::Backlog;
use crate::engine::connection::{Connection, State};
use crate::log::Eviction;
use crate::memory::Messages;

/// A client keeps no larger buffer for replies.
const KEEP_REPLY_BYTES: usize = 4 << 10;
/// The larger ones serve all clients, and together have the size of this many spare buffers.
const SPARE_BUFFERS: usize = 4;

impl Clients {
    /// Sends answers, and messages in channels. `messages` are those of the other engines, if any.
    #[inline]
    pub(in crate::engine) fn send_replies(
        &mut self,
        replies: &mut Buffers,
        engine: &Engine,
        messages: Option<&Messages>,
    ) {
        let mut search = None;
        replies.drain_shared(|id, own, mut parts| {
            if let Some(messages) = messages {
                let search = search.get_or_insert_with(|| messages.search());
                for part in &mut parts {
                    search.replace(&mut part.bytes);
                }
            }
            let length = own.len() + parts.iter().map(|part| part.bytes.len()).sum::<usize>();
            self.reply(id, length, engine, |connection| connection.send_shared(own, parts));
            self.note_buffers(id);
        });
        replies.drain_sharing(KEEP_REPLY_BYTES, |id, bytes| {
            if self.open.get(id as usize).is_some_and(|client| client.replay.is_some()) {
                self.drop_replies(id, bytes);
            }
            self.reply(id, bytes.len(), engine, |connection| connection.send_buffer(bytes));
        });
        replies.trim_spare(SPARE_BUFFERS * engine.accounts().budget().spare_buffer());
    }

    /// Sends `length` bytes to one client.
    #[inline]
    fn reply(
        &mut self,
        id: u32,
        length: usize,
        engine: &Engine,
        send: impl FnOnce(&mut Connection) -> io::Result<()>,
    ) {
        let standing = || engine.standing(ClientId(id));
        let Some(client) = self.open.get_mut(id as usize) else { return };
        let Some(connection) = &mut client.connection else { return };
        let limit = self.limits.output_bytes;
        if connection.unsent_len() > 0
            && Backlog::of(connection, standing(), limit).overflows_with_messages()
        {
            return self.evict(id, Eviction::UnreadMessages);
        }
        self.sent += length as u64;
        if send(connection).is_err() {
            return self.hang_up(id, State::Unwritable);
        }
        if connection.unsent_len() == 0 {
            self.resume |= client.halted;
            return;
        }
        if connection.unsent_len() > limit {
            return self.evict(id, Eviction::UnreadReplies);
        }
        client.standing = standing();
        // The client may be waiting until the node takes the rest of its pipeline.
        connection.ready().notify();
        self.stalls_due.get_or_insert_default();
    }
}
