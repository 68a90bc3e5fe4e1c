//! Repeats the greetings that a client has sent to the lobby: see [`Prelude`].

use std::collections::VecDeque;

use driftless_core::resp::Extent;
use driftless_core::{ClientId, Standing};
use driftless_recording::RecordedTurn;

use super::Clients;
use crate::engine::requests::{Halt, request_all};
use crate::net::Prelude;

/// The greetings of a client that the engine has yet to answer. Its other commands wait for that.
#[derive(Debug)]
pub(super) struct Replay {
    /// The unused bytes of the connection begin with this many bytes of greetings.
    untaken: usize,
    /// See [`Prelude::is_needed`].
    is_needed: VecDeque<bool>,
    /// The start of the next reply.
    replied: Vec<u8>,
}

impl Clients {
    /// Lets a new client begin with its prelude.
    pub(super) fn begin_with(&mut self, id: u32, prelude: Prelude) {
        let Prelude { replied, is_needed, unread, .. } = prelude;
        let client = &mut self.open[id as usize];
        let connection = client.connection.as_mut().expect("it has just connected");
        self.received += (replied.len() + unread.len()) as u64;
        connection.put_ahead(&unread);
        if !replied.is_empty() {
            let replay = Replay { untaken: replied.len(), is_needed, replied: Vec::new() };
            connection.unused = replied;
            client.replay = Some(Box::new(replay));
            client.halted = true;
            self.halted.push(id);
        }
    }

    /// Offers the greetings of a client to the engine, and nothing else.
    #[cold]
    pub(super) fn feed_greetings(&mut self, turn: &mut RecordedTurn<'_>, id: u32) {
        let client = &mut self.open[id as usize];
        let replay = client.replay.as_mut().expect("the caller has looked");
        let connection = client.connection.as_mut().expect("the caller has looked");
        if replay.untaken > 0 {
            let bytes = &connection.unused[..replay.untaken];
            let max = self.limits.command_bytes;
            let (used, _) = request_all(turn, ClientId(id), bytes, &mut self.args, max);
            replay.untaken -= used;
            connection.used(used);
        }
        self.halt(turn, id, &Halt::Busy(0));
    }

    /// Drops the replies to greetings. Any later bytes stay in `replies`.
    #[cold]
    pub(super) fn drop_replies(&mut self, id: u32, replies: &mut Vec<u8>) {
        let client = &mut self.open[id as usize];
        let replay = client.replay.as_mut().expect("the caller has looked");
        replay.replied.append(replies);
        if client.closing {
            return;
        }
        while let Some(&is_needed) = replay.is_needed.front() {
            let Ok(Some(length)) = Extent::default().advance(&replay.replied) else { return };
            if is_needed && replay.replied.starts_with(b"-") {
                if let Some(connection) = &mut client.connection {
                    // The end of the connection tells the client enough.
                    let _ = connection.send(&replay.replied[..length]);
                }
                // The replay never ends, so no other command runs.
                client.is_refused = true;
                return self.close(id, Standing::Stranger);
            }
            replay.replied.drain(..length);
            replay.is_needed.pop_front();
        }
        replies.append(&mut replay.replied);
        client.replay = None;
        self.resume = true;
    }
}
