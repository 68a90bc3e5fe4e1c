//! An engine's view of the same engine of other nodes: which ones it hears. Heartbeats update it
//! and all partitions read it, so an idle partition needs no timer.
//!
//! If the link between two nodes is broken, a third node that both reach is their relay. For
//! partitions, a node heard through a relay is heard.

mod boots;
mod contact;
mod disk_allowance;
mod disks;
mod drafts;
mod headrooms;
mod large_calls;
mod order;
mod stored_boots;
mod under_way;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::bytes::put_u32;
use crate::config::Timing;
use crate::headroom::Serial;
use crate::ids::{Boot, Epoch, NodeId};
use crate::ring::Level;
use crate::time::{Instant, Now, Span, WallTime};

pub(crate) use boots::{BootsReport, HeardBoots, Missed, OwnBoots};
use contact::Contact;
pub(crate) use disk_allowance::DiskAllowance;
use disks::PeerDisk;
pub(crate) use disks::{DiskReport, SnapshotStage};
use headrooms::Headrooms;
pub(crate) use large_calls::LargeCall;
use order::NewestHeartbeat;
pub(crate) use stored_boots::notes_old_copy;

/// One other node.
#[derive(Clone, Debug)]
pub(crate) struct Peer {
    pub(crate) node: NodeId,
    pub(crate) contact: Contact,
    /// The latest boot of the node that this process has heard.
    pub(crate) boot: Boot,
    /// When this process first heard that boot.
    pub(crate) boot_heard_at: Instant,
    pub(crate) boots: HeardBoots,
    pub(crate) newest: NewestHeartbeat,
    /// The epoch of its ring.
    pub(crate) epoch: Epoch,
    /// When a message from it last arrived.
    pub(crate) heard: Option<Instant>,
    /// Heard within an election timeout.
    pub(crate) alive: bool,
    /// Reports that its disk does not answer.
    pub(crate) stalled: bool,
    pub(crate) disk: PeerDisk,
    /// Reports that it hears this node; assumed at first.
    pub(crate) hears: bool,
    /// Reports that it builds a search index, so it would keep queries waiting as a leader.
    pub(crate) builds_index: bool,
    /// Reports that one of its leaders loads a search index.
    pub(crate) loads_index: bool,
    /// Reports that messages of scripts or transactions would be lost with it.
    pub(crate) owes_messages: bool,
    /// Reports that the cluster has users.
    pub(crate) users: bool,
    /// The node may be gone, because its connection was lost: its next silence counts sooner.
    pub(crate) doubted: bool,
    /// Its port has refused a connection, and it was not heard since.
    crashed: bool,
    /// When it last appeared, fell silent, restarted, or changed a report above.
    pub(crate) changed_at: Instant,
    /// Its wall clock in the last heartbeat, minus the monotonic clock here at that time, in
    /// nanoseconds.
    clock: Option<i64>,
    /// Since when all its heartbeats have shown too early a time.
    lags_since: Option<Instant>,
    /// Messages in channels for its subscribers, sent or not, and their number in the last
    /// heartbeat.
    pub(crate) published: u64,
    pub(crate) published_told: u64,
    /// Bytes of those that have met a swamped link, since one has met a free link.
    pub(crate) published_late: usize,
    /// Its newest report of room.
    pub(crate) last_headroom: Serial,
    /// The number of the last message in a channel that came from its present boot.
    pub(crate) received: u64,
    /// The last of them that was meant for an earlier process of this node.
    pub(crate) before_start: u64,
    /// Bytes that wait to be sent to it, by the driver's last report.
    pub(crate) unsent: usize,
    /// When a message from it last arrived without a relay.
    pub(crate) linked_at: Instant,
    /// Heard without a relay lately; assumed until there was time to hear it.
    pub(crate) near: bool,
    /// Reports that it hears this node without a relay; assumed at first.
    pub(crate) hears_directly: bool,
    /// The nodes to which it reports no working link, each a u32.
    unlinked: Vec<u8>,
    /// The relay for messages to it while the link is broken.
    relay: Option<NodeId>,
    /// The relay of its latest messages, as last reported in an event.
    heard_through: Option<NodeId>,
}

impl Peer {
    /// A heartbeat of this boot names its last message in a channel. Returns whether one is lost.
    pub(crate) fn note_published(&mut self, boot: Boot, last: u64) -> bool {
        if boot > self.boot {
            self.received = 0;
            self.before_start = if self.boot == Boot(0) { last } else { 0 };
        }
        let is_missing = last > self.received;
        self.received = self.received.max(last);
        is_missing
    }

    /// Whether messages arrive in both directions without a relay, as far as is known.
    fn linked(&self) -> bool {
        self.near && self.hears_directly
    }
}

/// The changes after a message from a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Heard {
    /// It was silent before.
    pub(crate) again: bool,
    /// The message came through another relay than before, or through none.
    pub(crate) rerouted: bool,
}

/// The other nodes that this engine was ever in contact with.
#[derive(Debug, Default)]
pub(crate) struct Peers {
    nodes: Vec<Peer>,
    /// By node: its place in the list, or a place beyond the end.
    places: Vec<u32>,
    /// The known clocks of all nodes, sorted.
    clocks: Vec<i64>,
    /// When this engine began. No message has waited for it since before then.
    begun_at: Instant,
    /// This node's disk does not answer.
    pub(crate) stalled: bool,
    /// What this engine tells others about its disk.
    pub(crate) disk: DiskReport,
    pub(crate) own_boots: OwnBoots,
    /// The boots of the nodes that only earlier processes have met.
    recalled_boots: BTreeMap<NodeId, HeardBoots>,
    /// Whether the log has all that is known of boots.
    pub(crate) has_stored_boots: bool,
    /// This node knows of users of the cluster.
    pub(crate) has_users: bool,
    /// A leader here loads a search index. Another node has just reported the same.
    pub(crate) loads_index: bool,
    pub(crate) has_new_load: bool,
    /// Messages of scripts or transactions would be lost with this engine.
    pub(crate) owes_messages: bool,
    /// Some node acknowledges entries before they are synced, or has done so. Then a leader may
    /// lack committed entries, whatever this node does.
    pub(crate) some_skip_syncs: bool,
    /// A node has appeared, restarted or fallen silent, or hears this one again or no longer.
    pub(crate) has_new_reach: bool,
    /// A link broke or works again, here or elsewhere, so the relays have to be chosen again.
    links_changed: bool,
    /// Whether any node has a relay.
    relayed: bool,
    /// The nodes without a working link, each a u32, as heartbeats report them.
    unlinked: Vec<u8>,
    /// Whether the cluster is too large for heartbeats between all nodes.
    pub(crate) large: bool,
    /// By node. `None`: the gossip has not told of it yet.
    up_by_gossip: Vec<Option<bool>>,
    /// The levels that nodes have announced, in the order of the nodes.
    levels: Vec<(NodeId, Level)>,
    /// See [`Peers::hasten`].
    urgent: Vec<NodeId>,
    /// How full this node and the others are.
    pub(crate) headrooms: Headrooms,
}

impl Peers {
    /// Begins with these neighbours.
    pub(crate) fn new(nodes: impl Iterator<Item = NodeId>, now: Instant) -> Self {
        let mut peers = Self { begun_at: now, ..Self::default() };
        nodes.for_each(|node| peers.add(node, Contact::of_neighbour(now), now));
        peers
    }

    /// Adds a node that was not heard yet.
    fn add(&mut self, node: NodeId, contact: Contact, now: Instant) {
        let silent = Peer {
            node,
            contact,
            epoch: Epoch(0),
            boot: Boot(0),
            boots: self.recalled_boots.remove(&node).unwrap_or_default(),
            newest: NewestHeartbeat::default(),
            heard: None,
            alive: false,
            stalled: false,
            disk: PeerDisk::default(),
            hears: true,
            builds_index: false,
            loads_index: false,
            owes_messages: false,
            users: false,
            doubted: false,
            crashed: false,
            boot_heard_at: now,
            changed_at: now,
            clock: None,
            lags_since: None,
            published: 0,
            published_told: 0,
            published_late: 0,
            last_headroom: Serial::default(),
            received: 0,
            before_start: 0,
            unsent: 0,
            linked_at: now,
            near: true,
            hears_directly: true,
            unlinked: Vec::new(),
            relay: None,
            heard_through: None,
        };
        let at = node.0 as usize;
        self.places.resize(self.places.len().max(at + 1), u32::MAX);
        self.places[at] = self.nodes.len() as u32;
        self.nodes.push(silent);
    }

    /// For how long this engine has run.
    pub(crate) fn uptime(&self, now: Instant) -> Span {
        now.since(self.begun_at)
    }

    pub(crate) fn peers(&self) -> &[Peer] {
        &self.nodes
    }

    pub(crate) fn peers_mut(&mut self) -> &mut [Peer] {
        &mut self.nodes
    }

    pub(crate) fn peer(&self, node: NodeId) -> Option<&Peer> {
        self.nodes.get(*self.places.get(node.0 as usize)? as usize)
    }

    pub(crate) fn peer_mut(&mut self, node: NodeId) -> Option<&mut Peer> {
        self.nodes.get_mut(*self.places.get(node.0 as usize)? as usize)
    }

    /// Heard within an election timeout.
    pub(crate) fn alive(&self, node: NodeId) -> bool {
        self.peer(node).is_some_and(|peer| peer.alive)
    }

    /// Heard, and messages need no relay.
    pub(crate) fn linked(&self, node: NodeId) -> bool {
        self.peer(node).is_some_and(|peer| peer.alive && peer.linked())
    }

    /// The port of a node has refused a connection. Returns whether it seems to have crashed just
    /// now. A node behind a relay does not: its link was known to be broken.
    pub(crate) fn note_refusal(&mut self, node: NodeId) -> bool {
        let Some(peer) = self.peer_mut(node).filter(|peer| peer.alive && peer.near) else {
            return false;
        };
        // If it is only the link, a relay soon proves that.
        peer.crashed = true;
        peer.near = false;
        self.links_changed = true;
        true
    }

    /// Whether a node counts as gone because its port has refused a connection.
    pub(crate) fn has_crashed(&self, node: NodeId) -> bool {
        self.peer(node).is_some_and(|peer| peer.crashed)
    }

    /// A node was silent for too long, or has crashed.
    pub(crate) fn lose(&mut self, node: NodeId, now: Instant) {
        self.has_new_reach = true;
        let peer = self.peer_mut(node).expect("a node is met before it is heard");
        peer.alive = false;
        peer.changed_at = now;
        peer.lags_since = None;
        // After the end of a contact, silence says nothing about the node.
        if peer.contact.is_open() {
            self.headrooms.forget(node);
        }
        self.set_asked(node, false, now);
    }

    /// Whether the time in a heartbeat is that of its sender's clock. A late heartbeat looks like a
    /// clock that is behind, but a backlog arrives at once. So an earlier time than expected counts
    /// only after heartbeats have shown it for an election timeout.
    pub(crate) fn believes(
        &mut self,
        node: NodeId,
        wall: WallTime,
        now: Now,
        timing: &Timing,
    ) -> bool {
        /// Well below the 50 ms from which a leader shifts Unix times.
        const LATE_MS: u64 = 20;
        let lag = |expected: WallTime| expected.0.saturating_sub(wall.0);
        let may_be_late = match self.wall_of(node, now.mono) {
            Some(known) => lag(known) >= LATE_MS,
            // A node that starts with a wrong clock has to learn that at once.
            None => (LATE_MS..now.mono.since(self.begun_at).as_millis()).contains(&lag(now.wall)),
        };
        let peer = self.peer_mut(node).expect("a node is met before it is heard");
        peer.lags_since = may_be_late.then(|| peer.lags_since.unwrap_or(now.mono));
        peer.lags_since.is_none_or(|since| now.mono.since(since) >= timing.election_timeout)
    }

    /// This process was paused, so all heartbeats are late, whatever the clocks of their senders.
    #[cold]
    pub(crate) fn forget_lags(&mut self) {
        self.nodes.iter_mut().for_each(|peer| peer.lags_since = None);
    }

    /// Takes the time of another node's wall clock.
    pub(crate) fn clock(&mut self, node: NodeId, wall: WallTime, now: Instant) {
        if let Some(peer) = self.peer_mut(node) {
            let clock = ahead(wall, now);
            if let Some(before) = peer.clock.replace(clock) {
                self.clocks.remove(self.clocks.partition_point(|other| *other < before));
            }
            self.clocks.insert(self.clocks.partition_point(|other| *other < clock), clock);
        }
    }

    /// The time that the wall clock of a node has reached by `at`, at least.
    pub(crate) fn wall_of(&self, node: NodeId, at: Instant) -> Option<WallTime> {
        let nanoseconds = self.peer(node)?.clock?.saturating_add_unsigned(at.0);
        Some(WallTime(Span(nanoseconds.try_into().ok()?).as_millis()))
    }

    /// The latest time to believe at `now`: the median of all known clocks, plus `error_ms`. The
    /// clock of this node is one of them.
    pub(crate) fn latest_wall(&self, now: Now, error_ms: u64) -> WallTime {
        // The median is this node's clock, or one of the two around the middle of the others. Of
        // two clocks in the middle, the earlier one counts.
        let others = &self.clocks;
        let middle = others.len() / 2;
        let mut median = ahead(now.wall, now.mono);
        if let Some(&above) = others.get(middle) {
            median = median.min(above);
        }
        if let Some(&below) = middle.checked_sub(1).and_then(|below| others.get(below)) {
            median = median.max(below);
        }
        let nanoseconds = u64::try_from(median.saturating_add_unsigned(now.mono.0)).unwrap_or(0);
        WallTime(Span(nanoseconds).as_millis().saturating_add(error_ms))
    }

    /// Milliseconds by which a clock that shows `time` is ahead of the median, in tenths of a
    /// second. So it is 0 while clocks agree, and a Unix time reads back unchanged. The `last`
    /// result stays while it is nearly the closest, so that jitter does not toggle it.
    pub(crate) fn skew(&self, time: WallTime, now: Now, last: Option<i64>) -> i64 {
        const STEP_MS: i64 = 100;
        const KEPT_WITHIN_MS: u64 = 60;
        let ahead = time.ahead_of(self.latest_wall(now, 0));
        let closest = (ahead + STEP_MS / 2).div_euclid(STEP_MS) * STEP_MS;
        last.filter(|last| last.abs_diff(ahead) <= KEPT_WITHIN_MS).unwrap_or(closest)
    }

    /// Heard, and reports that it hears this node.
    pub(crate) fn connected(&self, node: NodeId) -> bool {
        self.peer(node).is_some_and(|peer| peer.alive && peer.hears)
    }

    /// Whether nothing about a node has changed for `span`.
    pub(crate) fn steady(&self, node: NodeId, now: Instant, span: Span) -> bool {
        self.peer(node).is_some_and(|peer| now.since(peer.changed_at) >= span)
    }

    /// A message has arrived from a node, perhaps through a relay.
    pub(crate) fn hear(&mut self, node: NodeId, relay: Option<NodeId>, now: Instant) -> Heard {
        let peer = self.peer_mut(node).expect("a node is met before it is heard");
        peer.heard = Some(now);
        let again = !core::mem::replace(&mut peer.alive, true);
        if again {
            peer.changed_at = now;
            peer.crashed = false;
        }
        let mut repaired = false;
        if relay.is_none() {
            peer.linked_at = now;
            repaired = !core::mem::replace(&mut peer.near, true);
        }
        // A relayed message may arrive late, after the link works again. Then the link counts.
        let through = relay.filter(|_| !peer.near);
        let rerouted = core::mem::replace(&mut peer.heard_through, through) != through;
        self.links_changed |= again || repaired;
        self.has_new_reach |= again;
        Heard { again, rerouted }
    }

    /// Takes a node's report of its links.
    pub(crate) fn note_links(&mut self, from: NodeId, hears_directly: bool, unlinked: &[u8]) {
        let Some(peer) = self.peer_mut(from) else { return };
        if (peer.hears_directly, peer.unlinked.as_slice()) != (hears_directly, unlinked) {
            peer.hears_directly = hears_directly;
            peer.unlinked.clear();
            peer.unlinked.extend_from_slice(unlinked);
            self.links_changed = true;
        }
    }

    /// The nodes without a working link, as [`Self::note_links`] takes them.
    pub(crate) fn unlinked(&self) -> &[u8] {
        &self.unlinked
    }

    /// Treats links that were silent for `timeout` as broken.
    pub(crate) fn break_silent_links(&mut self, now: Instant, timeout: Span) {
        for peer in self.nodes.iter_mut().filter(|peer| peer.near) {
            if now.since(peer.linked_at) >= timeout {
                peer.near = false;
                self.links_changed = true;
            }
        }
    }

    /// Whether links have changed since relays were last chosen.
    pub(crate) fn links_changed(&self) -> bool {
        self.links_changed
    }

    /// Chooses relays. Returns the nodes that have another relay now.
    #[cold]
    pub(crate) fn choose_relays(&mut self) -> Vec<NodeId> {
        let mut rerouted = Vec::new();
        self.links_changed = false;
        self.unlinked.clear();
        let linked =
            self.nodes.iter().filter(|peer| peer.contact.is_open() && self.linked(peer.node));
        let linked: Vec<NodeId> = linked.map(|peer| peer.node).collect();
        for at in 0..self.nodes.len() {
            let peer = &self.nodes[at];
            let broken = peer.contact.is_open() && !peer.linked();
            let relay = if broken { self.relay_to(peer, &linked) } else { None };
            if broken {
                put_u32(&mut self.unlinked, peer.node.0);
            }
            if relay != peer.relay {
                self.nodes[at].relay = relay;
                rerouted.extend(relay.map(|_| self.nodes[at].node));
            }
        }
        self.relayed = self.nodes.iter().any(|peer| peer.relay.is_some());
        rerouted
    }

    /// One of the `linked` nodes that reaches `to`; the present relay if it still does.
    fn relay_to(&self, to: &Peer, linked: &[NodeId]) -> Option<NodeId> {
        let target = to.node.0.to_le_bytes();
        let reaches = |node: &NodeId| {
            self.peer(*node).is_some_and(|peer| !peer.unlinked.as_chunks().0.contains(&target))
        };
        let present = to.relay.filter(|relay| linked.contains(relay));
        present.into_iter().chain(linked.iter().copied()).find(reaches)
    }

    /// The nodes behind a relay, each with its relay.
    pub(crate) fn relays(&self) -> impl Iterator<Item = (NodeId, NodeId)> {
        let peers = if self.relayed { self.nodes.as_slice() } else { &[] };
        peers.iter().filter_map(|peer| Some((peer.node, peer.relay?)))
    }

    /// The first receiver of messages to a node: its relay or the node itself.
    pub(crate) fn way_to(&self, node: NodeId) -> NodeId {
        self.peer(node).and_then(|peer| peer.relay).unwrap_or(node)
    }

    /// Bytes that wait to be sent on the way to a node.
    pub(crate) fn unsent(&self, node: NodeId) -> usize {
        self.peer(self.way_to(node)).map_or(0, |peer| peer.unsent)
    }

    /// The level of the protocol that a node speaks, if the gossip knows the node.
    pub(crate) fn level(&self, node: NodeId) -> Option<Level> {
        let place = self.levels.binary_search_by_key(&node, |(node, _)| *node).ok()?;
        Some(self.levels[place].1)
    }

    pub(crate) fn set_levels(&mut self, levels: &[(NodeId, Level)]) {
        self.levels = levels.to_vec();
        self.levels.sort_unstable();
    }
}

/// How far a wall clock is ahead of a monotonic one, in nanoseconds. Times after the year 2262 are
/// capped.
fn ahead(wall: WallTime, mono: Instant) -> i64 {
    let wall = i64::try_from(wall.0.saturating_mul(Span::millis(1).0)).unwrap_or(i64::MAX);
    wall.saturating_sub_unsigned(mono.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Now = Now { mono: Instant(5_000_000_000), wall: WallTime(1_000_000) };

    /// The latest believable time at `NOW`, if other clocks are ahead by these milliseconds.
    fn latest(others: &[i64]) -> u64 {
        let mut peers = Peers::new((2..).map(NodeId).take(others.len()), NOW.mono);
        for (node, ahead) in (2..).map(NodeId).zip(others) {
            // The clock was reported a second ago.
            let wall = WallTime((NOW.wall.0 - 1_000).strict_add_signed(*ahead));
            peers.clock(node, wall, Instant(NOW.mono.0 - 1_000_000_000));
        }
        peers.latest_wall(NOW, 0).0
    }

    #[test]
    fn the_median_of_all_clocks_is_believed() {
        let table: [(&[i64], i64); 9] = [
            (&[], 0),
            (&[90], 0),
            (&[-90], -90),
            (&[10, 90], 10),
            (&[-10, 90], 0),
            (&[-10, -90], -10),
            (&[10, 20, 30], 10),
            (&[-10, 20, 30], 0),
            (&[40, -10, 30, -20], 0),
        ];
        for (others, median) in table {
            let believed = NOW.wall.0.strict_add_signed(median);
            assert_eq!(latest(others), believed, "{others:?}");
        }
    }

    #[test]
    fn an_early_time_counts_once_heartbeats_have_kept_to_it() {
        let node = NodeId(2);
        let timing = Timing::default();
        let mut peers = Peers::new([node].into_iter(), Instant(0));
        let mut hear = |after: Span, lag: u64| {
            let wall = WallTime(NOW.wall.0 + after.as_millis());
            let now = Now { mono: NOW.mono.plus(after), wall };
            peers.believes(node, WallTime(wall.0 - lag), now, &timing)
        };
        assert!(hear(Span(0), 60_000), "this node has not run for that long");
        assert!(!hear(Span(0), 3_000) && !hear(Span(0), 2_000) && hear(Span(0), 0), "a backlog");
        assert!(!hear(Span(0), 60) && hear(Span(0), 5), "a busy machine");
        assert!(!hear(Span(1), 3_000) && !hear(timing.election_timeout, 3_000));
        assert!(hear(Span(timing.election_timeout.0 + 1), 3_000));
    }

    #[test]
    fn a_relay_has_working_links_with_both_ends() {
        let two = NodeId(2);
        let three = NodeId(3);
        let four = NodeId(4);
        let mut peers = Peers::new((2..=4).map(NodeId), NOW.mono);
        let later = NOW.mono.plus(Span::millis(300));
        for node in [three, four] {
            peers.hear(node, None, later);
        }
        peers.break_silent_links(later, Span::millis(300));
        peers.note_links(three, true, &two.0.to_le_bytes());
        assert_eq!(peers.choose_relays(), [two], "nothing came from it");
        assert_eq!(peers.way_to(two), four, "the other one does not reach it either");
        peers.note_links(four, false, &[]);
        assert_eq!(peers.choose_relays(), [four], "it does not hear this node");
        assert_eq!((peers.way_to(two), peers.way_to(four)), (two, three));
        assert!(peers.hear(two, Some(four), later).again && !peers.linked(two));
        assert!(peers.hear(two, None, later).rerouted && peers.linked(two));
        assert_eq!(peers.choose_relays(), [], "it is reached again");
        assert_eq!((peers.way_to(two), peers.unlinked()), (two, &four.0.to_le_bytes()[..]));
    }

    #[test]
    fn a_wrong_clock_does_not_move_the_median() {
        let mut peers = Peers::new((2..=3).map(NodeId), NOW.mono);
        peers.clock(NodeId(2), WallTime(u64::MAX), NOW.mono);
        peers.clock(NodeId(3), WallTime(0), NOW.mono);
        assert_eq!(peers.latest_wall(NOW, 7), WallTime(NOW.wall.0 + 7));
    }

    #[test]
    fn the_last_report_of_a_clock_counts() {
        let mut peers = Peers::new((2..=3).map(NodeId), NOW.mono);
        for wall in [50, 70] {
            peers.clock(NodeId(2), WallTime(NOW.wall.0 + wall), NOW.mono);
            peers.clock(NodeId(3), WallTime(NOW.wall.0 + wall), NOW.mono);
            assert_eq!(peers.latest_wall(NOW, 0), WallTime(NOW.wall.0 + wall));
        }
    }
}
