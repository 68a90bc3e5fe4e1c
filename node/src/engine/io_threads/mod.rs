//! Threads that read, decrypt and write for the clients of engines.
//!
//! An I/O thread only moves bytes. The connection stays with its engine, which parses the commands
//! and takes every decision about the client, as it does without threads.
//!
//! ```text
//!            I/O thread                       engine
//! client ◄──► `Socket` ◄──► `Mailbox` ◄──► `Relay` ◄──► `Connection`
//! ```
//!
//! Each side marks the mailboxes that it has filled, and wakes the other side once for the whole
//! batch. Neither makes a system call while it holds a mailbox, or polls while it has no work.
//!
//! **Invariant: beyond 4 KB in each direction, the memory budget knows all bytes between a socket
//! and its engine.** Received bytes have a claim on the share for input. Unsent ones count as
//! memory of their client until the socket has taken them.

mod mailbox;
mod pace;
mod relay;
mod socket;
#[cfg(all(test, not(madsim)))]
mod tests;
mod thread;

use std::future::Future;
use std::io;
use std::sync::Arc;

use tokio::sync::mpsc;

pub(super) use pace::Pace;
pub(super) use relay::Relay;

use crate::inbox::{Inbox, ReadyQueue, ReadyWaker};
use crate::memory::Claim;
use crate::net;
use mailbox::Shared;
use thread::{Arrival, Thread};

/// The I/O threads of a node, as one engine uses them. They end with the last copy of this.
#[derive(Clone, Debug, Default)]
pub(crate) struct IoThreads {
    handles: Vec<Handle>,
    /// The thread that gets the next client.
    next: usize,
}

#[derive(Clone, Debug)]
struct Handle {
    arrivals: mpsc::UnboundedSender<Arrival>,
    ready: Arc<ReadyQueue>,
}

impl IoThreads {
    /// Adds a thread for these engines, and returns the task that it has to run.
    pub(crate) fn add(&mut self, engines: &[Arc<Inbox>]) -> impl Future<Output = ()> + use<> {
        // The limit of open files bounds this channel.
        let (arrivals, arriving) = mpsc::unbounded_channel();
        let ready = Arc::default();
        self.handles.push(Handle { arrivals, ready: Arc::clone(&ready) });
        Thread::new(arriving, ready, engines.to_vec()).run()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.handles.is_empty()
    }

    /// Gives a socket to the next thread, which reports its news to `engine`.
    pub(super) fn adopt(
        &mut self,
        stream: net::Stream,
        engine: Arc<ReadyWaker>,
        input: Claim,
    ) -> io::Result<Relay> {
        let shared = Arc::new(Shared::new(engine, input));
        let relay = Relay::new(shared.clone(), stream.addresses());
        let arrival = Arrival { stream: net::detach(stream)?, shared };
        self.handles[self.next].arrivals.send(arrival).map_err(|_| io::ErrorKind::BrokenPipe)?;
        self.next = (self.next + 1) % self.handles.len();
        Ok(relay)
    }

    /// Ends a batch: wakes the threads for which relays have left work.
    #[inline]
    pub(super) fn wake(&self) {
        for handle in &self.handles {
            handle.ready.wake();
        }
    }
}
