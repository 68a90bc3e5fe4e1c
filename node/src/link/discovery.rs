//! Discovery of other nodes, before and while this node serves. It finds wrong settings and
//! duplicate node numbers before they do harm.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use driftless_core::start::Vetting;
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::admit::NO_NUMBER;
use super::greeting::greeting_of;
use super::{Hello, HelloError, Links};
use crate::net;

/// Attempts to reach a process that uses this node's number.
const DUPLICATE_TRIES: u32 = 10;

/// The outcome of [`Links::discover`].
#[derive(Debug)]
pub(crate) struct Discovered {
    /// The addresses that did not answer.
    pub(crate) silent: Vec<SocketAddr>,
    /// The node addresses of the others.
    pub(crate) found: Vec<SocketAddr>,
    /// A node whose release cannot share a cluster with this one.
    pub(crate) too_old: Option<SocketAddr>,
}

impl Links {
    /// Asks the nodes at these addresses for their settings, and for the last known address of this
    /// node. `peers` may name any of their listeners.
    pub(crate) async fn discover(self: &Arc<Self>, peers: &[SocketAddr]) -> Discovered {
        let mut probed = BTreeSet::from([self.advertised()]);
        let mut next: BTreeSet<_> = peers.iter().copied().collect();
        let mut silent = Vec::new();
        let mut found = Vec::new();
        let mut too_old = None;
        while !next.is_empty() {
            let fresh: Vec<_> =
                std::mem::take(&mut next).into_iter().filter(|at| probed.insert(*at)).collect();
            let probes = fresh.into_iter().map(|address| {
                let links = self.clone();
                net::spawn(async move { (address, links.probe(address).await) })
            });
            // All requests are sent before the first reply is awaited.
            for reply in probes.collect::<Vec<_>>() {
                match reply.await {
                    // The expected node may return to that address.
                    Ok((address, Ok(theirs))) if !self.shares_identity(&theirs) => {
                        silent.push(address);
                    }
                    Ok((address, Ok(theirs))) => {
                        self.former.note_peer(address.to_string(), theirs.node);
                        next.extend(theirs.heard_at);
                        found.push(theirs.address);
                    }
                    Ok((address, Err(HelloError::Unproven))) if !self.is_serving() => {
                        tracing::error!(
                            %address,
                            "a peer has another password or cluster-secret: to change it node by \
                             node, also set accepted-secret to the old one"
                        );
                        silent.push(address);
                    }
                    Ok((address, Err(HelloError::TooOld))) => {
                        too_old = Some(address);
                        silent.push(address);
                    }
                    Ok((address, Err(_))) => silent.push(address),
                    Err(_) => (),
                }
            }
        }
        self.vet(Vetting::compare_settings);
        Discovered { silent, found, too_old }
    }

    /// Repeats the discovery until all silent peers have answered. Sends their node addresses to
    /// `tell`.
    pub(crate) fn keep_probing(
        self: &Arc<Self>,
        mut silent: Vec<SocketAddr>,
        tell: mpsc::Sender<SocketAddr>,
    ) {
        let links = self.clone();
        net::spawn(async move {
            while !silent.is_empty() {
                sleep(links.reconnect).await;
                let Discovered { silent: still, found, .. } = links.discover(&silent).await;
                silent = still;
                for address in found {
                    // The receiver is gone once the node stops.
                    let _ = tell.send(address).await;
                }
            }
        });
    }

    /// Contacts another process that uses this node's number, so that one of both ends.
    pub(crate) fn probe_duplicate(self: &Arc<Self>, address: SocketAddr) {
        let links = self.clone();
        net::spawn(async move {
            for _ in 0..DUPLICATE_TRIES {
                if links.probe(address).await.is_ok() {
                    return;
                }
                sleep(links.reconnect).await;
            }
        });
    }

    /// The node address of a member of this cluster, if one answers at any of its listeners. The
    /// question has no effect on either node.
    pub(crate) async fn identify(&self, address: SocketAddr) -> Option<SocketAddr> {
        let theirs = self.ask(address).await?;
        // Gossip would admit any process that listens at this address.
        let is_admitted = self.shares_identity(&theirs) || !self.screen().may_be_closed();
        let fits = is_admitted && !self.is_stranger(&theirs) && theirs.shared == self.shared;
        fits.then_some(theirs.address)
    }

    /// Asks a node about its cluster, as a new node does.
    async fn ask(&self, address: SocketAddr) -> Option<Hello> {
        let question = Hello { node: NO_NUMBER, hash_secret: None, ..self.hello(None, None) };
        let asked = self.guard.dial(&self.tls, (address, None), question, self.connect_timeout);
        Some(asked.await.ok()?.1.hello)
    }

    pub(super) async fn probe(&self, address: SocketAddr) -> Result<Hello, HelloError> {
        let outcome = self.handshake(address, None, None).await;
        let greeting = outcome.as_ref().ok().map(|(_, theirs)| greeting_of(&theirs.hello));
        self.vet(|it| it.dialed(address, greeting.as_ref()));
        let (_, theirs) = outcome?;
        self.check_peer(&theirs);
        Ok(theirs.hello)
    }
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
