//! Tells clients of planned changes, if they have sent `CLIENT MAINT_NOTIFICATIONS ON`.
//!
//! Clients in cluster mode get `SMIGRATING` when this node gives slots up, and `SMIGRATED` once it
//! knows their new leaders. Other clients get `MOVING` with another address, when a drained node
//! stops.
//!
//! **Invariant: with notices on, `MOVED` for a key comes only after an `SMIGRATED` for its slot.**
//!
//! A client can miss a notice while it reconnects, or read the slots at a node that is behind. So
//! a command at the wrong node is forwarded, and its connection gets a notice of its own. `MOVED`
//! is for clients that ignore it: some ask for notices, but know only `MOVING`.
//!
//! Notices are [withheld](crate::command::connection::Withheld) from some libraries, and `MOVING`
//! by a setting.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::hint::cold_path;

use crate::command::connection::Connection;
use crate::context::Context;
use crate::engine::clients::route::router::Router;
use crate::ids::{ClientId, EngineId, NodeId, PartitionId};
use crate::message::Memo;
use crate::peers::Peers;
use crate::resp::Reply;
use crate::ring::State;
use crate::session::Sessions;
use crate::time::{Instant, Span};

/// The least time between two `SMIGRATED`. Clients reconnect after each.
const PAUSE: Span = Span::millis(1_000);
/// A client in cluster mode that sends nothing for this long has found the new leaders.
const SILENCE: Span = Span::millis(1_000);
/// Seconds for which clients should use the address in `MOVING`.
const MOVING_SECONDS: u64 = 30;

/// The notices of one engine.
#[derive(Debug, Default)]
pub(in crate::engine) struct Notices {
    /// Partitions that this node has led until lately, each with its next leader if known.
    given_up: BTreeMap<PartitionId, Option<NodeId>>,
    /// Whether clients have got `SMIGRATING` for them.
    announced: bool,
    quiet_until: Instant,
    last_number: u64,
    /// Whether clients have got `MOVING`.
    moving: bool,
    /// The engines of this node whose clients have left since.
    deserted: BTreeSet<EngineId>,
}

impl Notices {
    /// At each heartbeat.
    pub(in crate::engine::clients) fn tick(&mut self, context: &mut Context<'_>) {
        if self.moving && !has_leaving(context.sessions, context.now.mono) {
            self.release_engines(context);
        }
    }

    /// Tells the other engines that they need not wait for the clients here.
    fn release_engines(&mut self, context: &mut Context<'_>) {
        let own = context.config.engine;
        if self.deserted.insert(own) {
            for engine in (0..context.config.engines).map(EngineId).filter(|it| *it != own) {
                context.send_memo(engine, Memo::ClientsLeft);
            }
        }
    }

    pub(in crate::engine::clients) fn note_clients_left(&mut self, engine: EngineId) {
        self.deserted.insert(engine);
    }

    /// Whether this node is drained and stops, and clients of one of its engines still need it.
    pub(in crate::engine) fn awaits_clients(
        &self,
        sessions: &Sessions,
        engines: u8,
        now: Instant,
    ) -> bool {
        let awaits_engines = engines > 1 && self.deserted.len() < usize::from(engines);
        self.moving && (awaits_engines || has_leaving(sessions, now))
    }

    /// A partition has another leader. `was_here`: this node has led it.
    pub(in crate::engine::clients) fn note(
        &mut self,
        id: PartitionId,
        was_here: bool,
        leader: Option<NodeId>,
    ) {
        if id != PartitionId::RING && (was_here || self.given_up.contains_key(&id)) {
            let next = self.given_up.entry(id).or_default();
            *next = leader.or(*next);
        }
    }

    /// A number that no other notice has, of any node: clients drop repeated ones.
    fn next_number(&mut self, context: &Context<'_>) -> u64 {
        self.last_number = (self.last_number + 1).max(context.now.wall.0 % (1 << 40));
        u64::from(context.config.node.0) << 40 | self.last_number
    }
}

/// An `SMIGRATED`.
struct Migrated {
    number: u64,
    /// The address of this node, as CLUSTER shows it.
    source: String,
    /// The addresses of the leaders, each with its slots.
    moved: Vec<(String, String)>,
}

impl Migrated {
    fn put(&self, reply: &mut Reply<'_>) {
        reply.push(3);
        reply.bulk(b"SMIGRATED");
        reply.count(self.number);
        reply.array(self.moved.len());
        for (destination, slots) in &self.moved {
            reply.array(3);
            for text in [&self.source, destination, slots] {
                reply.bulk(text.as_bytes());
            }
        }
    }
}

impl Router {
    /// Tells clients in cluster mode of the slots that this node has given up.
    pub(in crate::engine) fn send_notices(&mut self, context: &mut Context<'_>) {
        let notices = &mut self.notices;
        if notices.given_up.is_empty() || context.now.mono < notices.quiet_until {
            return;
        }
        cold_path();
        notices.given_up.retain(|id, _| context.partitioning.has(*id));
        if notices.given_up.is_empty() {
            return;
        }
        // A subscriber is served where it is. redis-py would reconnect, and miss messages.
        let in_cluster_mode =
            |it: &Connection| it.wants_notices() && it.in_cluster_mode && !it.is_subscriber();
        if !core::mem::replace(&mut notices.announced, true) {
            let number = notices.next_number(context);
            let slots = slots_of(notices.given_up.keys().copied(), context);
            context.sessions.push(&mut context.out.replies, in_cluster_mode, |_, reply| {
                reply.push(3);
                reply.bulk(b"SMIGRATING");
                reply.count(number);
                reply.bulk(slots.as_bytes());
            });
        }
        let mut by_leader: BTreeMap<NodeId, BTreeSet<PartitionId>> = BTreeMap::new();
        for (id, leader) in notices.given_up.extract_if(.., |_, leader| leader.is_some()) {
            by_leader.entry(leader.expect("it is known")).or_default().insert(id);
        }
        if by_leader.is_empty() {
            return;
        }
        notices.announced = false;
        notices.quiet_until = context.now.mono.plus(PAUSE);
        let notice = self.migrated(by_leader, context);
        let put = |_: &Connection, reply: &mut Reply<'_>| notice.put(reply);
        context.sessions.push(&mut context.out.replies, in_cluster_mode, put);
    }

    /// A client that wants notices sends a command for a partition. Tells it of the leader, if
    /// that is another node. Returns whether it has ignored that before, and may get `MOVED`.
    pub(in crate::engine::clients) fn notify_or_redirect(
        &mut self,
        client: ClientId,
        id: PartitionId,
        context: &mut Context<'_>,
    ) -> bool {
        let now = context.now.mono;
        // The preferred leader will lead soon, and `CLUSTER SLOTS` may name it already.
        let preferred = context.ring.row(id).target[0] == context.config.node;
        if preferred || now < self.notices.quiet_until || self.notices.given_up.contains_key(&id) {
            return false;
        }
        let Some(leader) = self.elsewhere(self.leader(id), context).map(|it| it.node) else {
            return false;
        };
        cold_path();
        let connection = &mut context.sessions.client_mut(client).expect("it asks").connection;
        match connection.notified {
            Some((of, at)) if of == id => return now.since(at) >= PAUSE,
            // Another notice would replace this one before the client could get `MOVED` for it.
            Some((_, at)) if now.since(at.plus(PAUSE)) < PAUSE => return false,
            _ => connection.notified = Some((id, now)),
        }
        let notice = self.migrated(BTreeMap::from([(leader, BTreeSet::from([id]))]), context);
        let state = context.sessions.client_mut(client).expect("it asks");
        state.push(client, &mut context.out.replies, |_, reply| notice.put(reply));
        false
    }

    /// The notice that some partitions have other leaders.
    fn migrated(
        &mut self,
        by_leader: BTreeMap<NodeId, BTreeSet<PartitionId>>,
        context: &Context<'_>,
    ) -> Migrated {
        let number = self.notices.next_number(context);
        let name = |node| self.address(node).map(|it| format!("{}:{}", it.host, it.port));
        let moved =
            |(node, ids): (_, BTreeSet<_>)| Some((name(node)?, slots_of(ids.into_iter(), context)));
        let moved = by_leader.into_iter().filter_map(moved).collect();
        Migrated { number, source: name(context.config.node).unwrap_or_default(), moved }
    }

    /// This node stops. If it is drained, it will not return: sends its clients to other nodes.
    pub(in crate::engine) fn send_clients_away(&mut self, context: &mut Context<'_>) {
        let state = |node| context.ring.member(node).map(|(_, state)| *state);
        let linked = |node| context.peers.seems(node, context.now.mono, Peers::linked);
        let stays = |node| state(node) == Some(State::In) && linked(node);
        let others: Vec<_> = self.addresses.iter().filter(|it| stays(it.node)).collect();
        if state(context.config.node) != Some(State::Draining) || others.is_empty() {
            // Another engine may have a newer ring.
            return self.notices.release_engines(context);
        }
        // All connections of a pool have to get the same address, whichever engine they are at.
        let other = others[context.config.node.0 as usize % others.len()];
        let address = format!("{}:{}", other.host, other.clients);
        let number = self.notices.next_number(context);
        self.notices.moving = true;
        context.sessions.push(&mut context.out.replies, is_sent_away, |_, reply| {
            reply.push(4);
            reply.bulk(b"MOVING");
            reply.count(number);
            reply.count(MOVING_SECONDS);
            reply.bulk(address.as_bytes());
        });
    }
}

/// Whether a client still needs a drained node. One in cluster mode learns of a move only when it
/// uses the slot, so it needs the node until it falls silent.
fn has_leaving(sessions: &Sessions, now: Instant) -> bool {
    let is_busy = |it: &Connection| it.in_cluster_mode && now.since(it.last_used) < SILENCE;
    sessions.iter().any(|(_, it)| is_busy(&it.connection) || is_sent_away(&it.connection))
}

/// Whether a client gets `MOVING`.
fn is_sent_away(connection: &Connection) -> bool {
    connection.wants_notices() && !connection.withheld.moving
}

/// The slots of some partitions, such as `0-1023,2048-3071`.
fn slots_of(ids: impl Iterator<Item = PartitionId>, context: &Context<'_>) -> String {
    let ranges = ids.map(|id| context.partitioning.slots_of(id));
    ranges.map(|(first, last)| format!("{first}-{last}")).collect::<Vec<_>>().join(",")
}
