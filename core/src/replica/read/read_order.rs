//! Keeps the reads of a connection in order when their leader is lost.
//!
//! A read that waits for a write may be passed by a later read of another key. Under one leader
//! that does not show: each read finds what the log had when it arrived. The next leader would give
//! the earlier read a newer state.
//!
//! **Invariant: a read is not repeated once a later read of its client has seen the partition.**
//! So the reply to the later read stays with the leader or the outbox until the earlier one has its
//! own, and both can be repeated. That delays nothing, because the client gets them in order.

use alloc::collections::BTreeMap;

use crate::command::spec::flag;
use crate::command::{Scope, Spec};
use crate::context::{Caller, Origin, writes};
use crate::ids::{ClientId, EngineId};
use crate::session::ENGINE;

/// The reply to a read that cannot be repeated, because a later one has an older state.
pub(in crate::replica) const PASSED: &str =
    "TRYAGAIN The leader was lost before it answered, and a later read went ahead: read it again";

type Client = (Option<EngineId>, ClientId);
/// The generation of a connection, and the number of its command.
type Place = (u32, u64);

/// The latest of some reads, for each client.
#[derive(Debug, Default)]
pub(in crate::replica) struct LatestReads(BTreeMap<Client, Place>);

impl LatestReads {
    /// Adds a command, if it is a read of this node's client. Returns whether that client has
    /// another one here.
    pub(in crate::replica) fn add(&mut self, origin: Origin, spec: &Spec) -> bool {
        let Some((client, place)) = place_of(origin, spec) else { return false };
        let latest = self.0.entry(client).or_insert(place);
        let before = core::mem::replace(latest, place.max(*latest));
        before.0 == place.0 && before.1 != place.1
    }

    /// Whether a command is a read, and its client has a later one here.
    pub(in crate::replica) fn has_later(&self, origin: Origin, spec: &Spec) -> bool {
        place_of(origin, spec).is_some_and(|(client, place)| {
            self.0.get(&client).is_some_and(|latest| latest.0 == place.0 && latest.1 > place.1)
        })
    }

    /// Whether a command is a read, and its client has one here.
    pub(super) fn has_any(&self, origin: Origin, spec: &Spec) -> bool {
        place_of(origin, spec).is_some_and(|(client, place)| {
            self.0.get(&client).is_some_and(|latest| latest.0 == place.0)
        })
    }

    pub(in crate::replica) fn clear(&mut self) {
        self.0.clear();
    }
}

/// The client of a command, if that is a read whose order matters.
pub(in crate::replica) fn reader(origin: Origin, spec: &Spec) -> Option<Caller> {
    place_of(origin, spec).and(origin.client())
}

fn place_of(origin: Origin, spec: &Spec) -> Option<(Client, Place)> {
    let (engine, ticket) = match origin {
        Origin::Client(ticket) => (None, ticket),
        Origin::Engine(engine, ticket) => (Some(engine), ticket),
        Origin::None | Origin::Peer { .. } => return None,
    };
    let reads_keys = !writes(spec) && !spec.has(flag::PUBSUB) && spec.scope != Scope::Changes;
    let place = (ticket.generation, ticket.sequence);
    (reads_keys && ticket.client != ENGINE).then_some(((engine, ticket.client), place))
}
