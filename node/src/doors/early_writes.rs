//! Holds the writes of HTTP and lines until the node knows the users, and refuses those whose client
//! has closed meanwhile. That client has given up, and may have sent its write elsewhere.
//!
//! An engine does the same for Redis clients. But it sees no socket of these doors.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::context::Context;
use super::hang_up::HangUp;
use crate::local_client::CommandError;
use crate::net::{self, Stream};
use crate::settings::Settings;
use crate::system::DisconnectQueue;

const LOOK_EVERY: Duration = Duration::from_millis(20);
/// Engines wait this much longer than the patience, for the users that another node has stored.
const BEYOND_PATIENCE: Duration = Duration::from_secs(1);
/// Later connections are not watched, so that a long patience takes no more memory.
const MOST_WATCHED: usize = 1 << 20;

/// The connections of a node that does not know its users yet.
#[derive(Debug)]
pub(crate) struct EarlyWrites {
    watched: Mutex<Option<Watched>>,
    is_over: watch::Sender<bool>,
}

#[derive(Debug)]
struct Watched {
    queue: DisconnectQueue,
    /// By their keys in the queue.
    clients: Vec<HangUp>,
}

impl Default for EarlyWrites {
    fn default() -> Self {
        Self { watched: Mutex::new(None), is_over: watch::Sender::new(true) }
    }
}

impl EarlyWrites {
    /// Begins to hold writes, until [`release`] ends that.
    pub(crate) fn hold(&self, settings: &Settings) {
        // A lone node knows its users in a moment, and `echo SET a 1 | nc` has to work there.
        let has_cluster = settings.shared.total_nodes > 1 || settings.membership.joined;
        if let Some(queue) = DisconnectQueue::new().filter(|_| has_cluster) {
            *self.watched() = Some(Watched { queue, clients: Vec::new() });
            self.is_over.send_replace(false);
        }
    }

    /// Notes a new connection.
    pub(super) fn watch(&self, stream: &Stream, hang_up: &HangUp) {
        let mut watched = self.watched();
        if let Some(watched) = watched.as_mut().filter(|it| it.clients.len() < MOST_WATCHED) {
            net::watch_disconnect(&watched.queue, stream.socket(), watched.clients.len() as u64);
            watched.clients.push(hang_up.clone());
        }
    }

    /// Waits until a write of this client may run.
    pub(super) async fn admit(&self, client: &HangUp) -> Result<(), CommandError> {
        if !*self.is_over.borrow() {
            _ = self.is_over.subscribe().wait_for(|is_over| *is_over).await;
        }
        if client.has_given_up() {
            let why =
                "LOADING The client has closed its connection before this node could serve it";
            return Err(CommandError::Unavailable(why.to_owned()));
        }
        Ok(())
    }

    fn end(&self) {
        if let Some(Watched { mut queue, clients }) = self.watched().take() {
            queue.take().into_iter().for_each(|key| clients[key as usize].give_up());
        }
        self.is_over.send_replace(true);
    }

    fn watched(&self) -> MutexGuard<'_, Option<Watched>> {
        self.watched.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Lets the held writes go on once the engines know the users, or have stopped waiting for them.
pub(super) async fn release(context: Arc<Context>) {
    let status = &context.status;
    let patience = Duration::from_millis(context.settings.own.patience_ms);
    let until = Instant::now() + patience + BEYOND_PATIENCE;
    while !*status.early_writes.is_over.borrow() {
        context.local_clients.refresh_status().await;
        let knows_users = status.engines().iter().all(|it| it.knows_users);
        if knows_users || status.has_eventual_doors() || Instant::now() >= until {
            return status.early_writes.end();
        }
        sleep(LOOK_EVERY).await;
    }
}
