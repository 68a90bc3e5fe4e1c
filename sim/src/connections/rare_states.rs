//! Counts rare states by what clients and drivers see: requests, replies and events.

use driftless_core::command::spec::{category, flag};
use driftless_core::command::{Scope, Spec};
use driftless_core::resp::{Value, decode};
use driftless_core::ring::Level;
use driftless_core::store::Type;
use driftless_core::{Event, Key};

use crate::connections::Clients;
use crate::connections::client::{Client, role};
use crate::coverage::rare::{NodeState, Rare, Request};
use crate::machines::tracing::id_of;

/// The errors that show a rare state: the kind of request, and a part of the text.
const ERRORS: &[(Request, &str, Rare)] = &[
    (Request::Script, "NOSCRIPT", Rare::ScriptMissing),
    (Request::Script, "OOM", Rare::ScriptAtFullNode),
    (Request::Script, "keys of another partition", Rare::ScriptLeavesPartition),
    (Request::Script, "ACL failure in script", Rare::ScriptDenied),
    (Request::Stream, "OOM", Rare::StreamAtFullNode),
    (Request::Backup, "does not answer in time", Rare::BackupTimedOut),
    (Request::Backup, "could not hold its writes", Rare::BackupTimedOut),
    (Request::Backup, "has lost its copy", Rare::BackupCopyLost),
    (Request::Backup, "has no memory", Rare::BackupOutOfMemory),
    (Request::Eventual, "No majority", Rare::EventualWithoutMajority),
    (Request::Eventual, "NOREPLICAS", Rare::EventualWithoutReplicas),
    (Request::Eventual, "OOM", Rare::EventualAtFullNode),
];

impl Clients<'_> {
    /// A client sends a command.
    pub(super) fn note_request(&mut self, client: usize, spec: Option<&Spec>) {
        let client = &self.connections[client];
        if self.machines.faulty
            && client.connected_to(self.machines.nodes[client.node].boot)
            && let Some(kind) = kind_of(client, spec)
            && let Some(state) = self.machines.trouble(client.node)
        {
            self.counts.coverage.count_request(kind, state);
        }
    }

    /// A reply or a push message leaves a node.
    pub(crate) fn note_reply(&self, client: usize, reply: &[u8]) {
        let client = &self.connections[client];
        let spec = client.pending.front().and_then(|pending| pending.sent.spec);
        if let Some(keys) = reply.strip_prefix(b">2\r\n$10\r\ninvalidate\r\n") {
            Rare::FlushInvalidated.count_if(keys.starts_with(b"_"));
            Rare::InvalidatedBeforeReply.count_if(spec.is_some());
            Rare::InvalidatedInTrouble.count_if(self.machines.trouble(client.node).is_some());
            Rare::InvalidatedInResharding
                .count_if(self.machines.rings.newest().reshard().is_some());
        } else if reply.starts_with(b"-") {
            let kind = kind_of(client, spec);
            let text = String::from_utf8_lossy(reply);
            for (of, part, state) in ERRORS {
                state.count_if(kind == Some(*of) && text.contains(part));
            }
        } else if let Some(spec) = spec {
            self.note_success(spec, reply);
        }
    }

    fn note_success(&self, spec: &Spec, reply: &[u8]) {
        let ring = self.machines.rings.newest();
        let has_items = |at| {
            let Ok(Some((Value::Array(mut parts), _))) = decode(reply) else { return false };
            let Some(Value::Array(mut items)) = parts.nth(at) else { return false };
            items.next().is_some()
        };
        match spec.name {
            "xautoclaim" => {
                Rare::PendingEntryClaimed.count_if(has_items(1));
                Rare::PendingEntryDeleted.count_if(has_items(2));
            }
            "xreadgroup" => {
                Rare::DeliveredInResharding.count_if(ring.reshard().is_some() && has_items(0));
            }
            "backup|next" => {
                Rare::BackupInResharding.count_if(ring.reshard().is_some());
                Rare::BackupInMove.count_if(ring.rows().any(|(_, row)| row.is_moving()));
            }
            "json.set" => {
                Rare::DocumentInResharding.count_if(ring.reshard().is_some());
            }
            _ => {}
        }
    }

    /// A key is evicted.
    pub(super) fn note_eviction(&self, key: Key<'_>) {
        let ring = self.machines.rings.newest();
        let home = ring.partitioning().home_of(key);
        let leader = self.machines.leader(home).and_then(|node| self.machines.view(node, home));
        Rare::EvictedInSnapshot.count_if(leader.is_some_and(|it| it.sends_snapshot_to().is_some()));
        Rare::EvictedInRepair.count_if(leader.is_some_and(|it| it.damaged_followers().count() > 0));
        let value = leader.as_ref().and_then(|it| it.store().get(key));
        Rare::DocumentEvicted
            .count_if(value.is_some_and(|it| it.content.value_type() == Type::Json));
        Rare::EvictedAtOlderLevel.count_if(ring.level() < Level::SPOKEN);
    }

    /// An engine reports an event.
    pub(crate) fn note_event(&mut self, node: usize, event: &Event) {
        let ring = self.machines.rings.newest();
        let is_older = self.machines.releases.level_of(id_of(node)) < Level::SPOKEN;
        let moves = |id| ring.rows().any(|(it, row)| it == id && row.is_moving());
        match *event {
            Event::Leading { .. } => Rare::OlderNodeLeads.count_if(is_older),
            Event::SnapshotInstalled { .. } => Rare::OlderNodeGetsSnapshot.count_if(is_older),
            Event::Mismatch { .. } => Rare::OlderNodeRepaired.count_if(is_older),
            Event::StandsIn { partition } => Rare::StandInDuringMove.count_if(moves(partition)),
            Event::Swept { partition, .. } => Rare::SweptDuringMove.count_if(moves(partition)),
            Event::Corrupt { partition } => {
                Rare::EventualCorruptionFound.count_if(ring.is_eventual(partition))
            }
            _ => false,
        };
        let state = match event {
            Event::SteppedDown { .. } => NodeState::StepsDown,
            Event::SnapshotInstalled { .. } => NodeState::GetsSnapshot,
            Event::ReplicaDeleted { .. } | Event::HandedOver { .. } => NodeState::LosesReplica,
            _ => return,
        };
        for client in self.connections.clients.iter().filter(|client| client.node == node) {
            for kind in client.pending.iter().filter_map(|it| kind_of(client, it.sent.spec)) {
                self.counts.coverage.count_request(kind, state);
            }
        }
    }
}

/// The kind of a request. Most commands that only concern the connection have none.
fn kind_of(client: &Client, spec: Option<&Spec>) -> Option<Request> {
    let spec = spec?;
    let family = spec.name.split('|').next()?;
    Some(match (family, spec.scope) {
        ("backup", _) => Request::Backup,
        ("auth", _) | (_, Scope::ReadUsers | Scope::WriteUsers) => Request::Acl,
        (_, Scope::WriteRing) => Request::Operator,
        (_, Scope::Wait) => Request::Wait,
        (_, Scope::Connection) => return None,
        _ if client.has(role::EVENTUAL) => Request::Eventual,
        _ if client.has(role::CACHES) => Request::Tracking,
        ("exec" | "watch", _) => Request::Transaction,
        ("scan" | "hscan" | "sscan" | "zscan" | "keys", _) => Request::Scan,
        (_, Scope::Changes) => Request::Changes,
        _ if spec.categories & category::SCRIPTING != 0 => Request::Script,
        _ if spec.categories & category::STREAM != 0 => Request::Stream,
        _ if spec.has(flag::BLOCKING) => Request::Blocking,
        _ if spec.has(flag::PUBSUB) => Request::PubSub,
        _ if spec.has(flag::WRITE) => Request::Write,
        _ => Request::Read,
    })
}
