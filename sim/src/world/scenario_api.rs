//! Methods for scenarios, besides those that faults use too.

use driftless_core::{Keyspace, Liveness, NodeId};

use super::faults::effects::Effect;
use super::{Action, World};
use crate::check::{Call, Kind};
use crate::network::{Links, NetworkSettings};
use crate::queue::{MS, Time};

/// Until the scenario ends the effect.
const FOR_GOOD: Time = Time::MAX / 4;

impl World {
    /// Cuts links until the network is healed.
    pub fn cut(&mut self, links: Links) {
        self.begin(Effect::Cut(links), FOR_GOOD);
    }

    /// Cuts the cluster into two sides that share only one node.
    pub fn cut_bridge(&mut self, middle: usize) {
        let links = self.bridge(middle);
        self.cut(links);
    }

    /// Lets links fail and recover repeatedly for some time.
    pub fn flap(&mut self, links: Links, span: Time) {
        self.begin(Effect::Flap(links, true, self.now + span), 200 * MS);
    }

    /// Lets links hold their messages until the network is healed.
    pub fn hold(&mut self, links: Links) {
        self.begin(Effect::Hold(links), FOR_GOOD);
    }

    /// Gives links little bandwidth until the network is healed.
    pub fn slow_down(&mut self, links: Links) {
        self.begin(Effect::Slow(links), FOR_GOOD);
    }

    /// Breaks the connection between two nodes.
    pub fn break_connection(&mut self, a: usize, b: usize) {
        if a != b {
            self.reset(a, b);
        }
    }

    /// How all links behave.
    pub fn network_settings(&mut self) -> &mut NetworkSettings {
        &mut self.network.settings
    }

    /// Corrupts a key in the memory of a node.
    pub fn corrupt_memory(&mut self, node: usize) {
        if self.rings.newest().eventual_keyspaces().has(Keyspace(0)) {
            self.corrupt_record(node);
        } else {
            self.corrupt_key(node);
        }
    }

    /// Moves a wall clock.
    pub fn step_clock(&mut self, node: usize, milliseconds: i64) {
        self.nodes[node].clock.step(milliseconds);
    }

    /// Freezes a wall clock, or lets it go on.
    pub fn freeze_clock(&mut self, node: usize, frozen: bool) {
        let (clock, now) = (&mut self.nodes[node].clock, self.now);
        if frozen { clock.freeze(now) } else { clock.thaw(now) }
    }

    /// Copies the durable files of a node.
    pub fn copy_disk(&mut self, node: usize) {
        self.nodes[node].threads.iter_mut().for_each(|thread| thread.disk.copy());
        self.copied = Some(node);
    }

    /// Lets no sync of a node return for a while.
    pub fn stall_disk(&mut self, node: usize, span: Time) {
        self.nodes[node].disk_faults.stalled_until = self.now + span;
    }

    /// Fails the next sync of a node, or its next write for lack of space.
    pub fn fail_disk(&mut self, node: usize, no_space: bool) {
        let faults = &mut self.nodes[node].disk_faults;
        if no_space { faults.fail_write = true } else { faults.fail_sync = true }
    }

    /// Whether a node's process runs.
    pub fn is_up(&self, node: usize) -> bool {
        self.nodes[node].up
    }

    /// The state of another node in the view of a node.
    pub fn opinion(&self, node: usize, other: usize) -> Option<Liveness> {
        let machine = self.nodes[node].gossip.machine.as_ref()?;
        let id = NodeId(other as u32 + 1);
        machine.members().find(|member| member.node == id).map(|member| member.liveness)
    }

    /// Notes a command of a generated client as an action, if shrinking wants that and a scenario
    /// can state its words.
    pub(super) fn note_generated(&mut self, client: usize, parts: &[&[u8]]) {
        let (node, _) = self.place_of(client);
        let is_plain = |byte: &u8| (b' '..=b'~').contains(byte) && !b"#\"".contains(byte);
        if let Some(generated) = &mut self.generated
            && self.clients[client].name().is_none()
            && parts.iter().all(|part| part.iter().all(is_plain))
        {
            let words = parts.iter().map(|part| String::from_utf8_lossy(part).into()).collect();
            let client = format!("c{}", client + 1);
            generated.push((self.now, Action::Send { client, node, words }));
        }
    }

    /// The last answer to a client since its last command.
    pub fn last_answer(&self, client: usize) -> Option<String> {
        self.clients[client].last_answer.clone()
    }
}

/// A command of a scenario as an operation of the history, if the history knows its kind.
pub(super) fn single<'a>(parts: &[&'a [u8]]) -> Option<Call<'a>> {
    let name = parts.first()?.to_ascii_uppercase();
    let key = *parts.get(1)?;
    let second = || parts.get(2).copied();
    let number = |at: usize| std::str::from_utf8(parts.get(at)?).ok()?.parse::<i64>().ok();
    let known = |kind, argument, number| Some(Call { kind, key, argument, number });
    match (name.as_slice(), parts.len()) {
        (b"GET", 2) => known(Kind::Get, &[], 0),
        (b"SET", 3) => known(Kind::Set, second()?, 0),
        (b"SET", 5) if parts[3].eq_ignore_ascii_case(b"PX") => {
            known(Kind::SetExpiring, second()?, number(4)?)
        }
        (b"SET", 6) if [parts[3], parts[4]] == [&b"NX"[..], b"PX"] => {
            known(Kind::Lock, second()?, number(5)?)
        }
        (b"PEXPIRE", 3) => known(Kind::Expire, &[], number(2)?),
        (b"DEL", 2) => known(Kind::Delete, &[], 0),
        (b"SETNX", 3) => known(Kind::SetIfAbsent, second()?, 0),
        (b"GETSET", 3) => known(Kind::GetSet, second()?, 0),
        (b"INCR", 2) => known(Kind::Increment, &[], 1),
        (b"INCRBY", 3) => known(Kind::Increment, &[], number(2)?),
        (b"APPEND", 3) => known(Kind::Append, second()?, 0),
        _ => None,
    }
}
