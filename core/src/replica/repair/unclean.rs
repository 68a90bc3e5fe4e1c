//! A replica's part in an unclean election: it knows the ring and the files, which `raft` does not.

use crate::context::Context;
use crate::event::Event;
use crate::replica::base::Base;
use crate::replica::recover::Loss;
use crate::ring::{NodeRole, State};

impl Base {
    /// Looks whether the partition needs an unclean election.
    #[cold]
    pub(in crate::replica) fn campaign_unclean(&mut self, context: &mut Context<'_>) {
        let ring = context.ring;
        let row = ring.row(self.id);
        let is_sure = context.begun && row.has(context.config.node) && is_ring_sure(context);
        self.raft.campaign_unclean(ring, is_sure, &mut context.raft());
    }

    /// Takes the events of recovery, which show whether files of this replica are damaged.
    pub(crate) fn note_damaged_files(&mut self, events: &[Event]) {
        self.raft.has_damaged_files = events.iter().any(|event| event.may_damage(self.id));
    }

    /// This replica has won an unclean election, and has added no entry yet.
    pub(in crate::replica) fn report_loss(&self, loss: Option<Loss>, context: &mut Context<'_>) {
        assert!(self.raft.leads() && self.raft.term().is_unclean(), "all replicas have agreed");
        let partition = self.id;
        let last = self.raft.log.last();
        let written = self.last_stamp().wall();
        context.out.events.push(Event::LeadsUnclean { partition, last, written });
        context.out.events.extend(loss.map(|loss| loss.event(partition)));
    }
}

/// Whether all nodes that store keys run, and none is known to have a later ring. By an old ring, a
/// partition may seem lost while it lives on other nodes.
fn is_ring_sure(context: &Context<'_>) -> bool {
    let ring = context.ring;
    let config = context.config;
    let mut stores = ring.members().iter().filter(|(member, state)| {
        member.role != NodeRole::Gateway && matches!(state, State::In | State::Draining)
    });
    let all_run = stores.all(|(it, _)| it.node == config.node || context.seems_fit(it.node));
    let is_newest = context.peers.peers().iter().all(|it| !it.alive || it.epoch <= ring.epoch());
    all_run && is_newest
}
