//! The first writes after a start. The ring on disk may lack a migration that began while the node
//! was down, so they wait for the ring that the other nodes have.
//!
//! The wait has a limit, because partitions must serve without the ring's majority.

use crate::context::Context;
use crate::engine::clients::admit::migration::changes_data;
use crate::engine::clients::admit::{Offered, Verdict, wait_if};
use crate::engine::partitions::Partitions;
use crate::engine::users::Users;
use crate::ids::{Boot, Epoch};
use crate::time::Instant;

/// Whether an engine may still follow a ring that others had replaced before its start.
#[derive(Debug, Default)]
pub(in crate::engine::clients) struct Returning {
    is_over: bool,
    /// When a leader had first confirmed the users, which shows that the cluster is within reach.
    since: Option<Instant>,
    /// The newest ring of the others, once enough of them were heard. Later ones do not count.
    wanted: Option<Epoch>,
}

impl Returning {
    #[inline(always)]
    pub(super) fn check(
        &mut self,
        command: &Offered<'_>,
        users: &Users,
        partitions: &Partitions,
        context: &Context<'_>,
    ) -> Verdict {
        // No migration copies keys into an eventual keyspace.
        if !self.review(users, context) || command.eventual.is_some() {
            return Ok(());
        }
        let Offered { client, spec, args, .. } = *command;
        let connection = &context.sessions.client(client).expect("it has just asked").connection;
        wait_if(changes_data((spec, args), connection, partitions, context))
    }

    /// Notices the end of the return. Returns whether writes have to wait.
    #[inline(always)]
    pub(in crate::engine::clients) fn review(
        &mut self,
        users: &Users,
        context: &Context<'_>,
    ) -> bool {
        if self.is_over || users.known().is_none() {
            return false;
        }
        self.is_over = self.has_ring_or_gives_up(context);
        !self.is_over
    }

    #[cold]
    fn has_ring_or_gives_up(&mut self, context: &Context<'_>) -> bool {
        let now = context.now.mono;
        let timing = &context.config.timing;
        let waited = now.since(*self.since.get_or_insert(now));
        // Each engine has links of its own, and another one may have brought the users.
        if waited < timing.election_timeout && !has_heard_majority(context) {
            return false;
        }
        let alive = context.peers.peers().iter().filter(|peer| peer.alive);
        let newest = alive.map(|peer| peer.epoch).max().unwrap_or(Epoch(0));
        let wanted = newest.min(*self.wanted.get_or_insert(newest));
        context.ring.epoch() >= wanted || waited >= timing.request_timeout
    }
}

/// Whether heartbeats have come from most members with which this node keeps in contact.
fn has_heard_majority(Context { ring, peers, .. }: &Context<'_>) -> bool {
    let others = || ring.nodes().filter_map(|it| peers.peer(it)).filter(|it| it.contact.neighbour);
    2 * others().filter(|peer| peer.boot == Boot(0)).count() <= others().count()
}
