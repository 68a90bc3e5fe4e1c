//! Makes a change of the users, the settings or the pause hold on all nodes, with no log or leader.
//!
//! After each change, an engine sends its whole state to the other engines of its node, and to the
//! same engine of the nodes that it hears, until they answer. A reply has their state too. So the
//! same exchange brings a change to all nodes, and all changes to a node that has been away.
//!
//! **Invariant: when the reply to a change leaves, each node has the change, or has been silent for
//! so long that it knows of its absence.** Then it [catches up](super::admit::catching_up) first.
//!
//! **Invariant: an engine confirms a pause only once the writes that it has admitted before have
//! their replies**, or after the request timeout. So no key changes behind the reply to CLIENT
//! PAUSE.
//!
//! * `values`: the settings and pauses, and how those of two engines merge.

mod values;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::num::NonZeroU64;

use crate::bytes::Malformed;
use crate::command::connection::Effect;
use crate::config::Timing;
use crate::context::Context;
use crate::context::read_queue::Way;
use crate::engine::clients::Clients;
use crate::engine::users::Users;
use crate::eventual::is_founded;
use crate::ids::{Boot, ClientId, EngineId, NodeId};
use crate::message::{self, Exchange, Message, Ticket, Update, UserList};
use crate::peers::Peer;
use crate::ring::Level;
use crate::session::Parked;
use crate::time::{Instant, Span};

use values::Values;

/// The longest wait for a silent node, unless the timeouts of elections were raised.
const SILENCE: Span = Span::millis(1_000);

/// What an engine shares with all others, and how far they have confirmed it.
#[derive(Debug, Default)]
pub(in crate::engine) struct Everywhere {
    values: Values,
    links: BTreeMap<Way, Link>,
    /// Numbers the changes here, and the other reasons to ask.
    serial: u64,
    /// The number and the time of the last change.
    changed: (u64, Instant),
    /// The replies that wait for other engines, oldest first.
    replies: Vec<HeldReply>,
    /// The writes that were open when the pause began, and still are.
    last_writes: Vec<Ticket>,
    /// Whether anything has happened since the links were last reviewed.
    is_due: bool,
}

/// The exchange with one other engine.
#[derive(Debug, Default)]
struct Link {
    boot: Boot,
    is_connected: bool,
    /// Whether the contact was lost, and is not back yet.
    is_broken: bool,
    /// The numbers at which the contact last came back, that need a reply besides those of
    /// changes, that were last sent, and that were last answered.
    resumed: u64,
    wanted: u64,
    asked: u64,
    confirmed: u64,
    /// Its question that has no reply yet.
    owed: Option<Exchange>,
    /// Whether it has shown older users.
    lacks_users: bool,
    /// [`Update::heard`] of its last message.
    heard: Vec<u8>,
}

#[derive(Debug)]
struct HeldReply {
    ticket: Ticket,
    bytes: Vec<u8>,
    serial: u64,
    since: Instant,
}

/// Whether nodes exchange their changes. Release 0.7.0 does not.
pub(in crate::engine) fn is_enabled(context: &Context<'_>) -> bool {
    context.ring.level() >= Level::RELEASE_0_8
}

/// The same, or the founding may still bring the level for it.
pub(in crate::engine::clients) fn may_be_enabled(context: &Context<'_>) -> bool {
    is_enabled(context) || !is_founded(context.ring)
}

/// The time after which a silent node has noticed the silence, or heard of it.
fn silence(timing: &Timing) -> Span {
    SILENCE.max(Span(timing.election_timeout.0 + 3 * timing.heartbeat_every.0))
}

impl Everywhere {
    /// Parks a command that has changed something, until its change holds everywhere.
    pub(in crate::engine::clients) fn hold(
        &mut self,
        ticket: Ticket,
        reply: &[u8],
        context: &mut Context<'_>,
    ) {
        self.note_change(context.now.mono);
        if may_be_enabled(context) {
            context.need_all();
        }
        let (serial, since) = self.changed;
        let held = HeldReply { ticket, bytes: reply.to_vec(), serial, since };
        if self.is_awaited(&held, context) {
            context.sessions.park(ticket, Parked::Everywhere);
            self.replies.push(held);
        } else {
            context.reply_bytes(ticket, reply);
        }
    }

    /// A setting has changed at this node alone.
    pub(in crate::engine::clients) fn replace(&mut self, name: &str) {
        self.values.replace(name);
    }

    pub(in crate::engine::clients) fn client_gone(&mut self, client: ClientId) {
        self.replies.retain(|held| held.ticket.client != client);
    }

    /// Whether this engine has had all that a node knew when their contact began.
    pub(in crate::engine::clients) fn is_current_with(&self, node: NodeId) -> bool {
        self.links
            .get(&Way::Node(node))
            .is_some_and(|it| it.is_connected && it.confirmed >= it.resumed)
    }

    /// At each heartbeat: a question without a reply may be lost.
    pub(in crate::engine::clients) fn tick(&mut self) {
        for (_, link) in self.links.iter_mut().filter(|(way, _)| matches!(way, Way::Node(_))) {
            link.asked = 0;
        }
        self.is_due = true;
    }

    /// When the oldest reply has waited long enough for silent nodes.
    pub(in crate::engine) fn wake(&self, now: Instant, timing: &Timing) -> Option<Instant> {
        self.replies.iter().map(|held| held.since.plus(silence(timing))).find(|at| *at > now)
    }

    fn note_change(&mut self, now: Instant) {
        self.serial += 1;
        self.changed = (self.serial, now);
        self.is_due = true;
    }

    fn has_confirmed(&self, way: Way, serial: u64) -> bool {
        self.links.get(&way).is_some_and(|link| link.confirmed >= serial)
    }

    fn receive(
        &mut self,
        from: Way,
        update: &Update<'_>,
        (users, is_sure): (&mut Users, bool),
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        let order = users.merge(update.keeper, &update.users, context)?;
        self.values.merge(update.values, (short_digest(users), is_sure), context.now.mono)?;
        self.is_due = true;
        let link = self.links.entry(from).or_default();
        link.heard = update.heard.to_vec();
        link.lacks_users = order.is_gt();
        if link.lacks_users {
            self.serial += 1;
            link.wanted = self.serial;
        }
        // With older users, this engine only shows them. Then the other one sends its own.
        if order.is_lt() {
            link.owed.get_or_insert_default();
            return Ok(());
        }
        link.owed = Some(update.asks).filter(|it| it.serial > 0).max(link.owed);
        if update.replies.boot == context.boot || matches!(from, Way::Engine(_)) {
            link.confirmed = link.confirmed.max(update.replies.serial.min(self.serial));
        }
        Ok(())
    }

    /// Follows the contact with a node: a new run of it, a loss, or a return.
    fn review_contact(&mut self, peer: &Peer, has_state: bool) {
        let link = self.links.entry(Way::Node(peer.node)).or_default();
        if link.boot != peer.boot {
            self.serial += 1;
            let is_first = link.boot == Boot(0);
            link.boot = peer.boot;
            link.wanted = self.serial;
            if is_first {
                // This engine has just started, and cannot know whether the cluster has any state.
                link.resumed = self.serial;
            } else if !has_state {
                // It sends its own state unasked. So a cluster without any needs no message.
                link.confirmed = self.serial;
                link.is_broken = false;
            }
        }
        let was_connected = link.is_connected;
        link.is_connected = peer.alive && peer.hears && peer.boot != Boot(0);
        link.is_broken |= was_connected && !link.is_connected;
        if link.is_connected && core::mem::take(&mut link.is_broken) {
            self.serial += 1;
            link.resumed = self.serial;
            link.wanted = self.serial;
        }
    }

    /// Asks an engine for a confirmation, and answers its question, as far as that is due.
    fn send(&mut self, to: Way, may_reply: bool, users: &Users, context: &mut Context<'_>) {
        let link = self.links.entry(to).or_default();
        let wanted = link.wanted.max(self.changed.0);
        let is_open = link.confirmed < wanted;
        let replies = link.owed.take_if(|_| may_reply);
        if replies.is_none() && !(is_open && link.asked < wanted) {
            return;
        }
        link.asked = wanted;
        let rules = core::mem::take(&mut link.lacks_users).then(|| users.encode());
        let values = self.values.encode(context.now.mono);
        let heard = context.peers.peers().iter().filter(|peer| is_heard(peer, context));
        let heard: Vec<u8> = heard.flat_map(|peer| peer.node.0.to_le_bytes()).collect();
        let length = rules.as_ref().map_or(0, Vec::len) + values.len() + heard.len();
        let (keeper, list) = users.version();
        let asks = is_open.then_some(Exchange { boot: context.boot, serial: wanted });
        let update = Message::Everywhere(Update {
            asks: asks.unwrap_or_default(),
            replies: replies.unwrap_or_default(),
            keeper,
            users: UserList { users: rules.as_deref(), ..list },
            values: &values,
            heard: &heard,
        });
        match to {
            Way::Node(node) => context.send_any_length(node, &update, length),
            Way::Engine(it) => message::send(&mut context.out.handoffs, it.0.into(), &update),
            Way::Here => unreachable!("an engine has no link to itself"),
        }
    }

    /// Sends what is due, and the replies that wait for nobody any more.
    #[cold]
    fn review(&mut self, users: &Users, context: &mut Context<'_>) {
        self.review_last_writes(context);
        let is_quiet = self.last_writes.is_empty();
        siblings(context).for_each(|way| self.send(way, is_quiet, users, context));
        if is_enabled(context) {
            let has_state =
                !self.values.is_empty() || users.accounts.restricted() || !self.replies.is_empty();
            // A reply speaks for the whole node.
            let (serial, changed_at) = self.changed;
            let waited = context.now.mono.since(changed_at);
            let is_shared =
                siblings(context).all(|way| serial == 0 || self.has_confirmed(way, serial));
            let may_send = is_shared || waited >= silence(&context.config.timing);
            let may_reply = is_quiet && (is_shared || waited >= wait_for_siblings(context));
            for at in 0..context.peers.peers().len() {
                let peer = &context.peers.peers()[at];
                self.review_contact(peer, has_state);
                if may_send && context.begun && peer.alive && peer.boot != Boot(0) {
                    self.send(Way::Node(peer.node), may_reply, users, context);
                }
            }
        }
        for held in core::mem::take(&mut self.replies) {
            if self.is_awaited(&held, context) {
                self.replies.push(held);
            } else {
                context.sessions.resume(held.ticket, Parked::Everywhere);
                context.reply_bytes(held.ticket, &held.bytes);
                context.sessions.urgent = true;
            }
        }
    }

    /// Forgets the writes that have their replies, or that wait for this exchange themselves.
    fn review_last_writes(&mut self, context: &Context<'_>) {
        let now = context.now.mono;
        let sessions = &*context.sessions;
        let is_patient = now.since(self.changed.1) < context.config.timing.request_timeout;
        self.last_writes.retain(|write| {
            let client = sessions.client(write.client).filter(|_| sessions.is_open(*write));
            let is_open = client.is_some_and(|it| {
                !it.has_replied(write.sequence) && it.parked() != Some(Parked::Everywhere)
            });
            is_open && is_patient && sessions.pause.lasts(now)
        });
    }

    /// Whether an engine may still run commands without the change of a reply.
    fn is_awaited(&self, held: &HeldReply, context: &Context<'_>) -> bool {
        let timing = &context.config.timing;
        let waited = context.now.mono.since(held.since);
        let is_recent = waited < silence(timing);
        let is_heard_elsewhere = |node: NodeId| {
            let mut replied = self.links.values().filter(|link| link.confirmed >= held.serial);
            replied.any(|link| link.heard.as_chunks().0.contains(&node.0.to_le_bytes()))
        };
        let may_run = |peer: &Peer| {
            is_heard(peer, context)
                || context.seems_alive(peer.node)
                || is_heard_elsewhere(peer.node)
        };
        let awaits = |peer: &Peer| {
            let is_in_reach = context.peers.connected(peer.node) && waited < timing.request_timeout;
            !self.has_confirmed(Way::Node(peer.node), held.serial)
                && (is_in_reach || is_recent && may_run(peer))
        };
        let is_shared = siblings(context).all(|way| self.has_confirmed(way, held.serial));
        !self.last_writes.is_empty()
            || !is_shared && waited < wait_for_siblings(context)
            || may_be_enabled(context) && context.peers.peers().iter().any(awaits)
    }
}

fn short_digest(users: &Users) -> NonZeroU64 {
    NonZeroU64::MIN | users.version().1.digest as u64
}

/// The other engines of this node.
fn siblings(context: &Context<'_>) -> impl Iterator<Item = Way> + use<> {
    let own = context.config.engine;
    (0..context.config.engines).map(EngineId).filter(move |it| *it != own).map(Way::Engine)
}

/// How long those engines have for a confirmation. That of a pause waits for their writes.
fn wait_for_siblings(context: &Context<'_>) -> Span {
    let timing = &context.config.timing;
    let is_paused = context.sessions.pause.lasts(context.now.mono);
    if is_paused { timing.request_timeout.max(silence(timing)) } else { silence(timing) }
}

/// Whether a node may not know yet that it is absent. One that was never heard gets that long too.
fn is_heard(peer: &Peer, context: &Context<'_>) -> bool {
    let has_crashed = context.peers.has_crashed(peer.node);
    let max = if has_crashed { SILENCE } else { silence(&context.config.timing) };
    context.now.mono.since(peer.heard.unwrap_or(peer.changed_at)) < max
}

impl Clients {
    /// Carries out CONFIG SET, CLIENT PAUSE or CLIENT UNPAUSE on all nodes, and then replies.
    pub(in crate::engine::clients) fn change_everywhere(
        &mut self,
        effect: &Effect,
        ticket: Ticket,
        reply: &[u8],
        context: &mut Context<'_>,
    ) {
        let proviso = (!self.is_sure_of_users(context)).then(|| short_digest(&self.users));
        self.everywhere.values.record(effect, proviso, context);
        self.apply_values(context);
        self.everywhere.hold(ticket, reply, context);
    }

    /// Takes the state of another engine.
    pub(in crate::engine) fn on_update(
        &mut self,
        from: Way,
        update: &Update<'_>,
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        let is_sure = matches!(from, Way::Node(_)) && self.is_sure_of_users(context);
        let received = self.everywhere.receive(from, update, (&mut self.users, is_sure), context);
        if self.everywhere.values.has_news() {
            self.everywhere.note_change(context.now.mono);
            self.apply_values(context);
        }
        received
    }

    /// The process was paused, so each node may know of later changes.
    pub(in crate::engine) fn note_absence(&mut self) {
        self.everywhere.links.values_mut().for_each(|link| link.is_broken |= link.is_connected);
        self.everywhere.is_due = true;
        self.checks.catching_up.doubt_all();
    }

    /// At the end of a turn: passes changes on, and notes which partitions have to wait.
    #[inline]
    pub(in crate::engine) fn spread_changes(&mut self, context: &mut Context<'_>) {
        let everywhere = &mut self.everywhere;
        if core::mem::take(&mut self.users.has_changed) {
            everywhere.note_change(context.now.mono);
        }
        let has_news = core::mem::take(&mut context.peers.has_new_reach);
        let waits = !everywhere.replies.is_empty() || !everywhere.last_writes.is_empty();
        if core::mem::take(&mut everywhere.is_due) || has_news || waits {
            everywhere.review(&self.users, context);
            self.checks.catching_up.review(everywhere, &self.router, context);
        }
    }

    /// Whether no user can have lost a right unknown to this engine.
    fn is_sure_of_users(&self, context: &Context<'_>) -> bool {
        !self.users.accounts.restricted() || !self.checks.catching_up.may_lack_users(context)
    }

    fn apply_values(&mut self, context: &mut Context<'_>) {
        let before = context.sessions.pause.until;
        let settings = self.everywhere.values.take_news(context);
        if context.sessions.pause.until > before {
            self.everywhere.last_writes = context.sessions.open_writes();
        }
        for (name, text) in settings {
            // A later release may have other settings.
            if let Some(changes) = self.settings.check(&name, &text) {
                context.out.settings.extend(changes.named_for_all_nodes());
                self.apply_settings(&changes, context);
            }
        }
    }
}
