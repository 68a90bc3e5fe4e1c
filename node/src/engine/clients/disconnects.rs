//! Tells an engine of blocked clients that have hung up, without waiting for their I/O threads.
//!
//! Threads report in any order. A push could overtake the earlier disconnect of the client that
//! waits for it, and the element would be lost. So the engine asks the system, once in each turn.

use crate::net;
use crate::system::DisconnectQueue;

/// Watches the sockets of one engine.
#[derive(Debug)]
pub(super) struct Disconnects {
    queue: DisconnectQueue,
    /// How many clients have had each id. A socket can outlive its client.
    generations: Vec<u32>,
}

impl Disconnects {
    /// `None` if the system refuses a queue.
    pub(super) fn new() -> Option<Self> {
        Some(Self { queue: DisconnectQueue::new()?, generations: Vec::new() })
    }

    /// Gives an id to a new client.
    pub(super) fn open(&mut self, id: u32, socket: Option<&net::TcpStream>) {
        self.generations.resize(self.generations.len().max(id as usize + 1), 0);
        let generation = &mut self.generations[id as usize];
        *generation = generation.wrapping_add(1);
        if let Some(socket) = socket {
            net::watch_disconnect(
                &self.queue,
                socket,
                u64::from(*generation) << 32 | u64::from(id),
            );
        }
    }

    /// The clients that have stopped sending since the last call.
    pub(super) fn take(&mut self) -> impl Iterator<Item = u32> {
        let generations = &self.generations;
        self.queue.take().into_iter().filter_map(move |key| {
            let generation = (key >> 32) as u32;
            let id = key as u32;
            (generations[id as usize] == generation).then_some(id)
        })
    }
}
