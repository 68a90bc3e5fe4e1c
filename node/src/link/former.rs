//! Remembers the addresses and names of members, beyond their removal and beyond restarts. A wiped
//! founder may still have one of them as its only peer.
//!
//! The file `members` has a node's number and one address or name on each line. It is only a hint,
//! so it is never synced, and a start does without it.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use driftless_core::NodeId;
use driftless_core::ring::{Ring, State};
use tokio::time::sleep;

use super::Links;
use super::discovery::lock;
use crate::disk::private_draft;
use crate::net;
use crate::settings::Settings;

const FILE: &str = "members";
/// Time between two looks for changes.
const LOOK_EVERY: Duration = Duration::from_millis(500);

type Names = BTreeMap<String, NodeId>;

#[derive(Debug)]
pub(super) struct Former {
    directory: PathBuf,
    /// The peers of this node. They keep their entries when a member moves.
    peers: Vec<String>,
    names: Mutex<Names>,
}

impl Former {
    pub(super) fn new(settings: &Settings) -> Self {
        let directory = settings.own.data_dir.clone();
        let names = parse(&std::fs::read_to_string(directory.join(FILE)).unwrap_or_default());
        Self { directory, peers: settings.own.peers.clone(), names: Mutex::new(names) }
    }

    /// A member has answered to this name or address.
    pub(super) fn note_peer(&self, name: String, node: NodeId) {
        lock(&self.names).insert(name, node);
    }

    pub(super) fn node_at(&self, address: SocketAddr) -> Option<NodeId> {
        lock(&self.names).get(&address.to_string()).copied()
    }

    /// Those of some peers that were last known as members which the ring has removed.
    pub(super) fn removed(&self, peers: &[String], ring: &Ring) -> Vec<String> {
        let names = lock(&self.names);
        let is_out = |node: &NodeId| matches!(ring.member(*node), Some((_, State::Out)));
        peers.iter().filter(|peer| names.get(*peer).is_some_and(is_out)).cloned().collect()
    }

    /// Takes the present addresses of members, in place of their earlier ones.
    fn update(&self, addresses: &BTreeMap<NodeId, SocketAddr>) -> Names {
        let mut names = lock(&self.names);
        names.retain(|name, node| self.peers.contains(name) || !addresses.contains_key(node));
        names.extend(addresses.iter().map(|(node, address)| (address.to_string(), *node)));
        names.clone()
    }
}

impl Links {
    /// Keeps the file up to date. Call it once the directory is claimed.
    pub(super) async fn remember_members(self: Arc<Self>) {
        let mut stored = Names::new();
        let mut addresses = self.addresses.clone();
        // A lone node has nothing to remember, and no reason to wake up.
        while addresses.wait_for(|known| !known.is_empty()).await.is_ok() {
            let known = addresses.borrow().clone();
            let names = self.former.update(&known);
            if names != stored {
                // A disk that hangs must not stop gossip, which runs on this thread.
                let directory = self.former.directory.clone();
                let text = text_of(&names);
                let write = async move { write(&directory, &text) };
                let Ok(writing) = net::run_on_thread(FILE.to_owned(), write) else { return };
                if let Ok(Err(error)) = writing.await {
                    tracing::debug!(%error, "cannot store the addresses of members");
                }
                stored = names;
            }
            sleep(LOOK_EVERY).await;
        }
    }
}

fn write(directory: &Path, text: &str) -> io::Result<()> {
    let draft = directory.join(FILE).with_extension("new");
    private_draft(&draft)?.write_all(text.as_bytes())?;
    std::fs::rename(draft, directory.join(FILE))
}

fn text_of(names: &Names) -> String {
    names.iter().map(|(name, node)| format!("{} {name}\n", node.0)).collect::<Vec<_>>().concat()
}

fn parse(text: &str) -> Names {
    let pairs = text.lines().filter_map(|line| line.split_once(' '));
    pairs.filter_map(|(node, name)| Some((name.to_owned(), NodeId(node.parse().ok()?)))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::Flags;

    #[test]
    fn a_member_keeps_its_last_address_and_its_name_among_the_peers() {
        let peers = Some(vec!["seed:1".to_owned()]);
        let data_dir = Some("nowhere".into());
        let flags = Flags { peers, data_dir, total_nodes: Some(2), ..Flags::default() };
        let former = Former::new(&Settings::check(&flags).unwrap());
        let at = |port: u16| SocketAddr::from(([127, 0, 0, 1], port));
        former.note_peer("seed:1".to_owned(), NodeId(2));
        former.update(&[(NodeId(2), at(1)), (NodeId(3), at(3))].into());
        let names = former.update(&[(NodeId(2), at(2))].into());
        assert_eq!(text_of(&names), "2 127.0.0.1:2\n3 127.0.0.1:3\n2 seed:1\n");
        assert_eq!(parse(&text_of(&names)), names);
    }
}
