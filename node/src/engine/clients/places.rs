//! The places of an engine for clients, and what becomes of a client that finds none.

use std::sync::Arc;

use driftless_core::EngineId;

use super::{Clients, NewClient};
use crate::admission::{Admission, Counted, Limit, REFUSAL, SPARE_PLACES, Tally};
use crate::engine::connection::Connection;
use crate::engine::stream::Stream;
use crate::inbox::{Inbox, Note, Token};
use crate::net::{self, Claimant, Prelude};

/// Redis clients and the sessions of the other listeners count separately. So a node that is full
/// of the former still answers over HTTP.
#[derive(Debug)]
pub(in crate::engine) struct Places {
    admission: Arc<Admission>,
    sockets: Tally,
    sessions: Tally,
}

impl Places {
    pub(in crate::engine) fn new(admission: Arc<Admission>, engine: EngineId) -> Self {
        Self { sockets: admission.sockets(engine), sessions: Tally::default(), admission }
    }

    /// Takes one of `max` places, unless the client needs none.
    pub(super) fn take(&self, client: &NewClient, max: usize) -> Result<Option<Counted>, Limit> {
        let take = |tally: &Tally, max: usize| {
            if tally.count() < max { Ok(Some(tally.add())) } else { Err(Limit::MaxClients) }
        };
        let has_spare_place = client.prelude.as_ref().is_some_and(|it| it.has_spare_place);
        match &client.stream {
            Stream::Socket(_) if has_spare_place => Ok(None),
            Stream::Socket(stream) if !net::may_keep(Claimant::Client, stream.socket()) => {
                Err(Limit::OpenFiles)
            }
            Stream::Socket(_) => take(&self.sockets, max),
            Stream::Local { addresses: Some(_), .. } => take(&self.sessions, max + SPARE_PLACES),
            // The node's own work, such as a backup.
            Stream::Local { addresses: None, .. } => Ok(None),
        }
    }
}

impl Clients {
    /// Refuses a client, unless it turns out to be a probe. A probe returns through the inbox.
    #[cold]
    pub(super) fn turn_away(&self, client: NewClient, limit: Limit, inbox: &Arc<Inbox>) {
        let NewClient { stream, in_cluster_mode, prelude, .. } = client;
        let admission = self.places.admission.clone();
        let is_unread = prelude.is_none_or(|it| it.replied.is_empty() && it.unread.is_empty());
        let socket = stream.socket().filter(|_| is_unread);
        let look = socket.and_then(|socket| admission.try_look(limit, socket));
        match (stream, look) {
            (Stream::Socket(mut stream), Some(look)) => {
                let inbox = inbox.clone();
                net::spawn(async move {
                    let _look = look;
                    let Some(place) = admission.spare_place(&mut stream).await else {
                        return admission.refuse(stream, limit).await;
                    };
                    let Ok(mut stream) = net::detach(stream) else { return };
                    let prelude = Prelude { has_spare_place: true, ..Prelude::default() };
                    stream.prelude = Some(Box::new(prelude));
                    inbox.push(Note::Client { stream, place, in_cluster_mode });
                });
            }
            (stream, _) => {
                admission.note_refusal(&stream.addresses().0, limit);
                let unused = Token::Client(self.open.vacant_key() as u32);
                let mut connection = Connection::new(stream, inbox.ready_queue().waker(unused));
                let _ = connection.send(REFUSAL);
                connection.close();
            }
        }
    }
}
