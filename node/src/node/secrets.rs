//! Checks the secrets of a node against its cluster, and stores what it learns about them.

use std::convert::Infallible;

use tokio::sync::watch;

use super::Node;
use crate::disk::Disks;
use crate::error::NodeError;
use crate::link::{Addresses, Links};
use crate::settings::{Membership, Settings};

/// Refuses a start without a secret, if the other nodes demand one.
pub(super) fn check(settings: &Settings) -> Result<(), NodeError> {
    let Settings { own, shared, membership, .. } = settings;
    let has_others = shared.total_nodes > 1 || membership.joined;
    let has_secret = own.cluster_secret.is_some() || own.password.is_some();
    if membership.demands_proofs && has_others && !has_secret {
        let problem = "the nodes of this cluster prove a secret: set it, or the password if that \
                       is the secret";
        return Err(NodeError::setting("cluster-secret", problem));
    }
    Ok(())
}

/// Stores the secret of the hashes that [`NodeError::FoundedApart`] names. Returns the error with
/// which the node ends. The engines must have stopped.
pub(super) fn follow_founder(error: NodeError, links: &Links, disks: &mut impl Disks) -> NodeError {
    let NodeError::FoundedApart { hash_secret, .. } = error else { return error };
    if links.has_begun() {
        // Its own founding has succeeded since the verdict. Another secret would not fit that ring.
        return error;
    }
    // The next start must not found that cluster again before its members call.
    let members = links.members_with(hash_secret);
    let mut stored = disks.change_membership(&|membership| {
        membership.hash_secret = hash_secret;
        membership.joined |= !members.is_empty();
        // Release 0.1 has founded that cluster, which may never have switched to proofs.
        membership.demands_proofs &= hash_secret.is_some();
    });
    if !members.is_empty() {
        stored = stored.and_then(|()| disks.keep_addresses(&members));
    }
    stored.map_or_else(NodeError::system("writing to the data directory"), |()| error)
}

impl Node {
    /// All that a running node does with its own address, and with those of the others.
    pub(super) async fn follow_members(
        &self,
        disks: &mut impl Disks,
        addresses: watch::Receiver<Addresses>,
    ) -> Infallible {
        tokio::select! {
            biased;
            never = self.try_certificates(addresses.clone()) => never,
            never = self.follow_own_address(addresses.clone()) => never,
            never = self.keep_membership(disks, addresses) => never,
        }
    }

    /// Tries reloaded certificates with the other members.
    async fn try_certificates(&self, addresses: watch::Receiver<Addresses>) -> Infallible {
        let is_other = |node| node != self.settings.node && !self.status.is_gone(node);
        let others = || {
            let known = addresses.borrow().clone();
            known
                .iter()
                .map(|(node, at)| (*node, *at))
                .filter(|(node, _)| is_other(*node))
                .collect()
        };
        self.tls.try_reloads(others, &self.status).await
    }

    /// Stores the addresses of other nodes, and the switch to proofs once it is due.
    async fn keep_membership(
        &self,
        disks: &mut impl Disks,
        addresses: watch::Receiver<Addresses>,
    ) -> Infallible {
        tokio::select! {
            biased;
            () = self.links.await_switch() => (),
            never = self.keep_news(disks, addresses.clone()) => match never {},
        }
        let switch = |membership: &mut Membership| membership.demands_proofs = true;
        if let Err(error) = disks.change_membership(&switch) {
            tracing::warn!(%error, "cannot store the switch to proofs: the next start repeats it");
        }
        self.links.demand_proofs();
        self.keep_news(disks, addresses).await
    }
}
