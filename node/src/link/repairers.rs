//! Holds the start of a node that lacks files, until the other nodes can replace them.
//!
//! An engine that begins gives up the lost part of its log for good, and deletes what depends on
//! it. So files that an operator has only moved away would be useless once they are back.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::sleep;

use super::{Hello, Links, lookup};

/// Pause before the peers are asked again.
const ASK_EVERY: Duration = Duration::from_millis(250);

impl Links {
    /// Returns once enough members serve to repair this node. `kept`: addresses beside those of
    /// the peers. Calls `waits` once, if they do not serve at the first attempt.
    pub(crate) async fn await_repairers(&self, kept: &[SocketAddr], waits: impl FnOnce()) {
        let peers = self.vetting.peers();
        if peers.is_empty() && kept.is_empty() {
            // The members will call, but there is nobody to ask.
            return;
        }
        let mut waits = Some(waits);
        while !self.has_repairers(peers, kept).await {
            waits.take().into_iter().for_each(|waits| waits());
            sleep(ASK_EVERY).await;
        }
    }

    async fn has_repairers(&self, peers: &[String], kept: &[SocketAddr]) -> bool {
        let names = peers.iter().map(|peer| lookup::resolve_all(peer, self.connect_timeout));
        let found = join_all(names).await.into_iter().flatten();
        let addresses: BTreeSet<SocketAddr> = found.chain(kept.iter().copied()).collect();
        let answers = join_all(addresses.iter().map(|address| self.ask(*address))).await;
        let silent = answers.iter().filter(|answer| answer.is_none()).count();
        let is_other = |it: &&Hello| it.node != self.node && !self.is_stranger(it);
        let others: Vec<&Hello> = answers.iter().flatten().filter(is_other).collect();
        let known = silent + others.iter().map(|it| it.node).collect::<BTreeSet<_>>().len();
        let members = others.iter().filter(|it| it.serving && it.ring.epoch > 0);
        let serving: BTreeSet<_> = members.clone().map(|it| it.node).collect();
        // A repair takes both other replicas of three. One peer may be all that this node knows.
        let needed = if members.clone().any(|it| it.ring.factor >= 3) { 2 } else { 1 };
        serving.len() >= known.clamp(1, needed)
    }
}
