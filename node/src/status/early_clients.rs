//! Notices the clients that close their connections before the node knows its users.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

use tokio::sync::watch;

use super::lock;
use crate::net::{self, Stream};
use crate::system::DisconnectQueue;

/// Later connections are not watched, so that a long timeout takes no more memory.
const MAX_WATCHED: usize = 1 << 20;

/// The connections of a node that does not know its users yet.
#[derive(Debug)]
pub(crate) struct EarlyClients {
    watched: Mutex<Option<Watched>>,
    is_over: watch::Sender<bool>,
}

#[derive(Debug)]
struct Watched {
    queue: DisconnectQueue,
    /// By their keys in the queue.
    clients: Vec<EarlyClient>,
}

/// Whether a client has stopped sending while it was watched.
#[derive(Clone, Debug, Default)]
pub(crate) struct EarlyClient(Arc<AtomicBool>);

impl Default for EarlyClients {
    fn default() -> Self {
        Self { watched: Mutex::new(None), is_over: watch::Sender::new(true) }
    }
}

impl EarlyClients {
    /// Watches new connections, until [`Self::end`].
    pub(crate) fn begin(&self) {
        if let Some(queue) = DisconnectQueue::new() {
            *lock(&self.watched) = Some(Watched { queue, clients: Vec::new() });
            self.is_over.send_replace(false);
        }
    }

    /// Notes a new connection.
    pub(crate) fn watch(&self, stream: &Stream, client: &EarlyClient) {
        let mut watched = lock(&self.watched);
        if let Some(watched) = watched.as_mut().filter(|it| it.clients.len() < MAX_WATCHED) {
            net::watch_disconnect(&watched.queue, stream.socket(), watched.clients.len() as u64);
            watched.clients.push(client.clone());
        }
    }

    pub(crate) fn is_over(&self) -> bool {
        *self.is_over.borrow()
    }

    /// Waits for the end, and returns whether the client has closed before it.
    pub(crate) async fn has_given_up(&self, client: &EarlyClient) -> bool {
        if !self.is_over() {
            _ = self.is_over.subscribe().wait_for(|is_over| *is_over).await;
        }
        client.0.load(Ordering::Relaxed)
    }

    pub(crate) fn end(&self) {
        if let Some(Watched { mut queue, clients }) = lock(&self.watched).take() {
            for key in queue.take() {
                clients[key as usize].0.store(true, Ordering::Relaxed);
            }
        }
        self.is_over.send_replace(true);
    }
}
