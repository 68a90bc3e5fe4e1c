//! The events of engines and membership machines, as records of the trace.

use driftless_core::{Boot, Event, NodeId, PartitionId, Role};

use super::{Kind, Party, Record};
use crate::hardware::queue::Time;

/// The record of an event of a node.
pub(super) fn record(at: Time, node: NodeId, event: &Event) -> Record {
    let partition = partition_of(event);
    let peer = peer_of(event);
    let kind = kind_of(event);
    let text = describe(event);
    Record { at, party: Party::Node(node), kind, partition, peer, text }
}

/// Whether an event gets a record. The world tells of feeds itself, and of the commands of clients.
pub(super) fn is_traced(event: &Event) -> bool {
    !matches!(
        event,
        Event::LogSending { .. }
            | Event::FeedLacksDisk { .. }
            | Event::ReadFailed { .. }
            | Event::Rise(_)
            | Event::Flush(_)
            | Event::ClientEvicted { .. }
            | Event::PasswordOverridden
    )
}

fn kind_of(event: &Event) -> Kind {
    match event {
        Event::Campaigning { .. } => Kind::Role(Some(Role::Candidate)),
        Event::Leading { .. } => Kind::Role(Some(Role::Leader)),
        Event::Following { .. } => Kind::Role(Some(Role::Follower)),
        Event::SteppedDown { .. } | Event::ReplicaDeleted { .. } => Kind::Role(None),
        Event::Member { .. }
        | Event::DatagramMalformed { .. }
        | Event::DuplicateNode { .. }
        | Event::ForeignCluster => Kind::Gossip,
        _ if is_routine(event) => Kind::Routine,
        _ => Kind::Engine,
    }
}

fn partition_of(event: &Event) -> Option<PartitionId> {
    match *event {
        Event::Campaigning { partition, .. }
        | Event::Leading { partition, .. }
        | Event::Following { partition, .. }
        | Event::SteppedDown { partition, .. }
        | Event::Truncated { partition, .. }
        | Event::Overruled { partition, .. }
        | Event::TwoHistories { partition, .. }
        | Event::GivenUp { partition, .. }
        | Event::SetsAside { partition }
        | Event::Born { partition }
        | Event::Repaired { partition, .. }
        | Event::ReplicaCreated { partition }
        | Event::ReplicaDeleted { partition }
        | Event::Reconfigured { partition, .. }
        | Event::SnapshotMade { partition, .. }
        | Event::SnapshotInstalled { partition, .. }
        | Event::SnapshotSending { partition, .. }
        | Event::Diverged { partition, .. }
        | Event::LossAccepted { partition, .. }
        | Event::LeadsUnclean { partition, .. }
        | Event::Contradicted { partition, .. }
        | Event::Corrupt { partition }
        | Event::CorruptionKept { partition }
        | Event::Filled { partition }
        | Event::StandsIn { partition }
        | Event::HandedOver { partition }
        | Event::Merged { partition, .. }
        | Event::Mismatch { partition, .. }
        | Event::Swept { partition, .. }
        | Event::ElementLost { partition } => Some(partition),
        _ => None,
    }
}

fn peer_of(event: &Event) -> Option<Party> {
    match *event {
        Event::Following { leader: node, .. }
        | Event::Overruled { leader: node, .. }
        | Event::Forgot { told_by: node, .. }
        | Event::SnapshotSending { to: node, .. }
        | Event::PeerMalformed { from: node }
        | Event::MessagesLost { from: node }
        | Event::Diverged { node, .. }
        | Event::Contradicted { node, .. }
        | Event::Merged { node, .. }
        | Event::Mismatch { node, .. }
        | Event::PeerRestarted { node }
        | Event::PeerSilent { node, .. }
        | Event::PeerRelayed { node, .. }
        | Event::Member { node, .. }
        | Event::DuplicateNode { node } => Some(Party::Node(node)),
        Event::ReplyLost { client } | Event::LoginFailed { client } => {
            Some(Party::Client(client.0))
        }
        _ => None,
    }
}

/// An event as a line of a trace.
fn describe(event: &Event) -> String {
    match *event {
        Event::Campaigning { partition: p, term } => {
            format!("p{} campaigns in term {}", p.0, term.0)
        }
        Event::Leading { partition, term } => format!("p{} leads term {}", partition.0, term.0),
        Event::Following { partition, term, leader } => {
            format!("p{} follows n{} in term {}", partition.0, leader.0, term.0)
        }
        Event::SteppedDown { partition, term, why } => {
            format!("p{} steps down in term {}: {why:?}", partition.0, term.0)
        }
        Event::Truncated { partition: p, from } => {
            format!("p{} drops entries from {}", p.0, from.0)
        }
        Event::Overruled { partition, leader, commit } => {
            format!("p{} is overruled by n{} below {}", partition.0, leader.0, commit.0)
        }
        Event::TwoHistories { partition, node } => {
            format!("p{} stops: n{} has another history", partition.0, node.0)
        }
        Event::GivenUp { partition, commit } => {
            format!("p{} is given up with {} entries", partition.0, commit.0)
        }
        Event::SetsAside { partition } => format!("p{} sets the files aside", partition.0),
        Event::TornTail { file, offset } => format!("torn tail: {file:?} at {offset}"),
        Event::Damaged { file, offset } => format!("damage: {file:?} at {offset}"),
        Event::RingChanged { epoch } => format!("has the ring of epoch {}", epoch.0),
        Event::ReplicaCreated { partition } => format!("p{} is created", partition.0),
        Event::ReplicaDeleted { partition } => format!("p{} is deleted", partition.0),
        Event::Reconfigured { partition, step } => format!("p{} moves: {step:?}", partition.0),
        Event::Born { partition } => format!("p{} is new", partition.0),
        Event::Forgot { told_by, boot, known } => describe_forgotten(boot, known, told_by),
        Event::Outlived { boot, later } => describe_outlived(boot, later),
        Event::Repaired { partition: p, index } => format!("p{} repaired up to {}", p.0, index.0),
        Event::SnapshotMade { partition: p, index } => {
            format!("p{} snapshot up to {}", p.0, index.0)
        }
        Event::SnapshotInstalled { partition, index } => {
            format!("p{} installed a snapshot up to {}", partition.0, index.0)
        }
        Event::SnapshotSending { partition, to, index } => {
            format!("p{} sends n{} a snapshot up to {}", partition.0, to.0, index.0)
        }
        Event::Diverged { partition, node, index } => {
            format!("p{} differs from n{} at {}", partition.0, node.0, index.0)
        }
        Event::LossAccepted { partition, entries, chunks } => {
            format!("p{} continues without {entries} entries and {chunks} chunks", partition.0)
        }
        Event::Contradicted { partition, node, index } => {
            format!("p{}: n{} has committed other entries from {} on", partition.0, node.0, index.0)
        }
        Event::Corrupt { partition } => format!("p{} finds wrong keys", partition.0),
        Event::CorruptionKept { partition } => format!("p{} keeps wrong keys", partition.0),
        Event::ClockAhead { ahead: true, .. } => "uses the clocks of other nodes".into(),
        Event::ClockAhead { ahead: false, .. } => "uses its own clock again".into(),
        Event::DiskStalled { stalled } => describe_stall(stalled).into(),
        Event::DiskFailed => "disk failed".into(),
        Event::PeerMalformed { from } => format!("malformed bytes from n{}", from.0),
        Event::PeerRestarted { node } => format!("sees n{} restarted", node.0),
        Event::PeerSilent { node, silent: true } => format!("hears no heartbeats of n{}", node.0),
        Event::PeerSilent { node, silent: false } => format!("hears n{} again", node.0),
        Event::PeerRelayed { node, relay } => describe_relay(node, relay),
        Event::MessagesLost { from } => format!("has lost messages of n{}", from.0),
        Event::ReplyLost { client } => format!("cannot answer client {}", client.0),
        Event::ElementLost { partition } => format!("p{} may have lost an element", partition.0),
        Event::UsersChanged { as_of } => format!("applies the users as of {}", as_of.0),
        Event::LoginFailed { client } => format!("login of client {} failed", client.0),
        Event::Member { node, liveness, .. } => format!("sees n{} as {liveness:?}", node.0),
        Event::DatagramMalformed { .. } => "drops a malformed datagram".into(),
        Event::DuplicateNode { node } => format!("finds another process with id n{}", node.0),
        Event::ForeignCluster => "refuses a datagram of another cluster".into(),
        _ => describe_further(event),
    }
}

fn describe_further(event: &Event) -> String {
    match *event {
        Event::LeadsUnclean { partition, last, .. } => {
            format!("p{} accepts the loss of all after {}", partition.0, last.0)
        }
        Event::Full { lacks } => lacks.map_or("has room".into(), |it| format!("is out of {it}")),
        Event::Filled { partition } => format!("p{} is filled", partition.0),
        Event::StandsIn { partition } => format!("p{} stands in", partition.0),
        Event::HandedOver { partition } => format!("p{} is handed over", partition.0),
        Event::Merged { partition, node, .. } => {
            format!("p{} merges the summary of n{}", partition.0, node.0)
        }
        Event::Mismatch { partition: p, node, added, removed, .. } => {
            format!("p{} differs from n{}: adds {added} records, removes {removed}", p.0, node.0)
        }
        Event::Swept { partition, early: false, .. } => format!("p{} sweeps", partition.0),
        Event::Swept { partition, early: true, .. } => format!("p{} sweeps early", partition.0),
        _ => unreachable!("{event:?} concerns no eventual replica"),
    }
}

fn describe_stall(stalled: bool) -> &'static str {
    if stalled { "disk stalls" } else { "disk answers again" }
}

fn describe_forgotten(boot: Boot, known: Boot, told_by: NodeId) -> String {
    let boot = boot.number();
    let known = known.number();
    let node = told_by.0;
    format!("life {boot} has forgotten life {known} that n{node} knows")
}

fn describe_outlived(boot: Boot, later: Boot) -> String {
    format!("life {} finds writes of life {}", boot.number(), later.number())
}

fn describe_relay(node: NodeId, relay: Option<NodeId>) -> String {
    match relay {
        Some(relay) => format!("hears n{} through n{}", node.0, relay.0),
        None => format!("hears n{} directly again", node.0),
    }
}

fn is_routine(event: &Event) -> bool {
    matches!(event, Event::RingChanged { .. } | Event::Merged { .. } | Event::Swept { .. })
}
