//! Bootstrap: how a replica with an empty disk tells a new partition from a lost disk.
//!
//! It may have voted and acknowledged entries before the disk was lost, so it counts as damaged. In
//! an existing partition, a leader repairs it like any other. A new partition has no leader, and
//! gets none unless some replicas take part. So a blank replica asks the others. It takes part once
//! **all** of them have replied that they are blank as well.
//!
//! Invariant: a replica votes for candidates and acknowledges to leaders, and those have their own
//! term on disk before. If all others are blank after this process began, this replica has
//! forgotten nothing that matters. A majority is not enough: the silent replica may be the
//! candidate that got a forgotten vote. The first term needs the pre-votes of all, so it shows that
//! all take part. From then on, a majority is enough to lead and to repair a replica.

use alloc::vec::Vec;

use crate::config::EngineConfig;
use crate::ids::{Index, NodeId, Term};
use crate::message::{self, Message};
use crate::raft::{Context, Journal, Raft};
use crate::time::Instant;

/// The replies that a blank replica has got.
#[derive(Debug, Default)]
pub(crate) struct Bootstrap {
    /// The others that are blank.
    blank: Vec<NodeId>,
    asked_at: Option<Instant>,
}

impl Raft {
    /// Whether the disk shows neither entries nor promises.
    pub(crate) fn is_blank(&self) -> bool {
        self.term == Term(0) && self.log.last() == Index(0)
    }

    /// Whether this replica does not know yet if the partition is new.
    pub(crate) fn is_unborn(&self) -> bool {
        self.may_be_new && self.damaged && self.is_blank() && !self.following.repair_asked
    }

    /// When to ask the others again.
    pub(super) fn bootstrap_due(&self, config: &EngineConfig) -> Option<Instant> {
        let asked_at = self.bootstrap.asked_at.filter(|_| self.is_unborn())?;
        Some(asked_at.plus(config.timing.resend_every))
    }

    /// Asks the others that have not answered, or `only` one of them, whether they are blank too.
    pub(crate) fn ask_if_blank<J: Journal>(
        &mut self,
        only: Option<NodeId>,
        context: &mut Context<'_, J>,
    ) {
        if !self.is_unborn() {
            return;
        }
        self.bootstrap.asked_at = Some(context.now);
        let partition = self.partition;
        for node in self.config().members() {
            let meant = only.is_none_or(|only| only == node);
            if meant && node != self.me && !self.bootstrap.blank.contains(&node) {
                message::send(context.sends, node.0, &Message::Blank { partition, ask: true });
            }
        }
        self.begin_if_all_blank(context);
    }

    /// Another replica reports that it is blank.
    pub(crate) fn on_blank<J: Journal>(
        &mut self,
        from: NodeId,
        ask: bool,
        context: &mut Context<'_, J>,
    ) {
        if !self.is_blank() || !self.may_be_new {
            // A leader will repair it.
            return;
        }
        if ask {
            let partition = self.partition;
            let ask = false;
            message::send(context.sends, from.0, &Message::Blank { partition, ask });
        }
        if !self.is_unborn() {
            return;
        }
        if !self.bootstrap.blank.contains(&from) {
            self.bootstrap.blank.push(from);
        }
        self.begin_if_all_blank(context);
    }

    fn begin_if_all_blank<J: Journal>(&mut self, context: &mut Context<'_, J>) {
        let members = self.config().members();
        let blank = |node: &NodeId| *node == self.me || self.bootstrap.blank.contains(node);
        if members.iter().all(blank) {
            self.following.repair_asked = true;
            context.journal.repaired(self.partition);
        }
    }
}
