//! Spreads the numbers of subscribers, so that each engine knows the audience of the cluster.
//!
//! An engine tells the other engines of its node about its clients, and the same engine of other
//! nodes about its node. Reports to nodes have numbers, and each heartbeat repeats the last number.
//! A node that has missed a report asks for all counts.
//!
//! **Invariant: the counts of another node are those that it had at one of its reports.** They are
//! dropped when it falls silent or restarts.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::command::{Party, Update};
use crate::context::Context;
use crate::context::read_queue::is_swamped;
use crate::ids::{Boot, EngineId, NodeId};
use crate::message::{self, AudienceReport, Memo, Message};

/// The reports that an engine has sent and taken.
#[derive(Debug, Default)]
pub(in crate::engine) struct AudienceReports {
    /// The number of its own last report.
    sent: u64,
    taken: BTreeMap<NodeId, Taken>,
}

/// The last report of a node that counts here.
#[derive(Debug)]
struct Taken {
    boot: Boot,
    number: u64,
    /// Whether the node was asked since the last heartbeat.
    is_asked: bool,
}

impl AudienceReports {
    /// Reports the changes of this turn.
    #[inline]
    pub(in crate::engine) fn send_changes(&mut self, context: &mut Context<'_>) {
        if let Some(update) = context.sessions.channels.audience.news_for_engines() {
            let config = context.config;
            for to in (0..config.engines).map(EngineId).filter(|to| *to != config.engine) {
                context.send_memo(to, Memo::Audience(&update));
            }
        }
        if let Some(update) = context.sessions.channels.audience.news_for_nodes() {
            self.sent += 1;
            self.send_to_all(self.sent - 1, &update, context);
        }
    }

    /// At each heartbeat.
    pub(in crate::engine::clients) fn tick(&mut self, context: &mut Context<'_>) {
        self.taken.retain(|&node, taken| {
            taken.is_asked = false;
            let stays =
                context.peers.peer(node).is_some_and(|it| it.alive && it.boot == taken.boot);
            if !stays {
                context.sessions.channels.audience.forget(Party::Node(node));
            }
            stays
        });
        if self.sent > 0 {
            self.send_to_all(self.sent, Update::NOTHING, context);
        }
    }

    /// Takes the report of another node.
    pub(in crate::engine) fn take(
        &mut self,
        from: NodeId,
        AudienceReport { boot, after, number, update }: AudienceReport<'_>,
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        let update = Update::decode(update)?;
        let taken = self.taken.entry(from).or_insert(Taken { boot, number: 0, is_asked: false });
        if boot != taken.boot || number <= taken.number {
            return Ok(());
        }
        if update.is_whole || after == taken.number {
            taken.number = number;
            context.sessions.channels.audience.take(Party::Node(from), update);
        } else if !core::mem::replace(&mut taken.is_asked, true) {
            message::send(&mut context.out.sends, from.0, &Message::AskAudience);
        }
        Ok(())
    }

    /// Sends all counts to a node that has missed a report.
    pub(in crate::engine) fn reply(&mut self, to: NodeId, context: &mut Context<'_>) {
        // The counts must be those of the last report.
        self.send_changes(context);
        if !is_swamped(to, context) {
            let update = &context.sessions.channels.audience.all_local();
            let report = AudienceReport { boot: context.boot, after: 0, number: self.sent, update };
            context.send_in_order(to, &Message::Audience(report), update.len());
        }
    }

    fn send_to_all(&self, after: u64, update: &[u8], context: &mut Context<'_>) {
        let ring = context.ring;
        if !context.begun {
            return;
        }
        if context.sessions.channels.audience.has_local() {
            ring.nodes().for_each(|node| context.need(node));
        }
        let report = AudienceReport { boot: context.boot, after, number: self.sent, update };
        let peers = context.peers.peers().iter().filter(|it| it.alive && it.contact.is_open());
        for node in peers.map(|peer| peer.node).collect::<Vec<_>>() {
            if ring.member(node).is_some() && !is_swamped(node, context) {
                context.send_in_order(node, &Message::Audience(report), update.len());
            }
        }
    }
}

/// Takes the changes of another engine of this node.
pub(in crate::engine::clients) fn take_memo(
    from: EngineId,
    update: &[u8],
    context: &mut Context<'_>,
) {
    let update = Update::decode(update).expect("engines of one node agree");
    context.sessions.channels.audience.take(Party::Engine(from), update);
}
