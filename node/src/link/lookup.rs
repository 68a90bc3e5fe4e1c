//! DNS names of peers. They are resolved at the start and then regularly, since machines return
//! with other addresses.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::net::lookup_host;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::Discovered;
use super::Links;
use crate::net;

/// How long a start waits for a lookup.
const START_WAITS: Duration = Duration::from_secs(1);
/// The first attempts to resolve the name of a peer, and the pause between them.
const RESOLVE_TRIES: u32 = 10;
const RESOLVE_PAUSE: Duration = Duration::from_millis(500);
/// Time between two lookups of a name.
const LOOKUP_EVERY: Duration = Duration::from_secs(5);

/// Resolves the address of a peer. A name may be unknown while all machines start, so this tries
/// repeatedly.
async fn resolve(peer: &str) -> Option<SocketAddr> {
    if let Ok(address) = peer.parse() {
        return Some(address);
    }
    for _ in 0..RESOLVE_TRIES {
        if let Ok(mut found) = lookup_host(peer).await
            && let Some(address) = found.next()
        {
            return Some(address);
        }
        sleep(RESOLVE_PAUSE).await;
    }
    None
}

/// One attempt, for a node that starts. The name of a dead peer may be gone, and its server may
/// hang. Neither holds the node up for longer than a silent address would.
pub(crate) async fn resolve_once(peer: &str) -> Option<SocketAddr> {
    resolve_all(peer, START_WAITS).await.first().copied()
}

/// All addresses of a peer, or none if the lookup fails or takes longer than `limit`.
pub(super) async fn resolve_all(peer: &str, limit: Duration) -> Vec<SocketAddr> {
    if let Ok(address) = peer.parse() {
        return vec![address];
    }
    let Ok(Ok(found)) = timeout(limit, lookup_host(peer)).await else { return Vec::new() };
    found.collect()
}

impl Links {
    /// Resolves all names regularly, and contacts the nodes at new addresses. Sends their node
    /// addresses to `tell`. Peers that are given by address need no lookup.
    #[expect(clippy::needless_pass_by_value, reason = "the signature is released")]
    pub(crate) fn keep_looking_up(
        self: &Arc<Self>,
        peers: &[String],
        tell: mpsc::Sender<SocketAddr>,
    ) {
        // A name whose lookups hang holds up no other.
        for name in peers.iter().filter(|peer| peer.parse::<SocketAddr>().is_err()) {
            net::spawn(self.clone().follow_name(name.clone(), tell.clone()));
        }
    }

    async fn follow_name(self: Arc<Self>, name: String, tell: mpsc::Sender<SocketAddr>) {
        let mut known = BTreeSet::new();
        // Its machine may be starting too, so the first attempts come sooner.
        resolve(&name).await;
        while !tell.is_closed() {
            // If a lookup fails, the name keeps its addresses.
            if let Ok(addresses) = lookup_host(name.as_str()).await {
                let new = update(&mut known, addresses.collect());
                let Discovered { silent, found, .. } = self.discover(&new).await;
                if let Some(node) = new.iter().find_map(|at| self.former.node_at(*at)) {
                    self.former.note_peer(name.clone(), node);
                }
                for address in found {
                    // The receiver is gone once the node stops.
                    let _ = tell.send(address).await;
                }
                // A node that did not answer is contacted again after the next lookup.
                known.retain(|address| !silent.contains(address));
            }
            sleep(LOOKUP_EVERY).await;
        }
    }
}

/// Stores the current addresses of a name, and returns the new ones among them.
fn update(known: &mut BTreeSet<SocketAddr>, now: BTreeSet<SocketAddr>) -> Vec<SocketAddr> {
    let new = now.difference(known).copied().collect();
    *known = now;
    new
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_new_addresses_of_a_name_are_returned() {
        let at = |port: u16| SocketAddr::from(([127, 0, 0, 1], port));
        let known = &mut BTreeSet::new();
        assert_eq!(update(known, [at(1)].into()), [at(1)]);
        assert_eq!(update(known, [at(1)].into()), []);
        assert_eq!(update(known, [at(1), at(2)].into()), [at(2)]);
        assert_eq!(update(known, [at(2)].into()), []);
        assert_eq!(update(known, [at(1)].into()), [at(1)]);
    }
}
