//! Methods for scenarios, besides those that faults use too.

use driftless_core::{Keyspace, Liveness, NodeId};

use crate::check::OperationId;
use crate::connections::client::Tag;
use crate::hardware::network::{Links, NetworkSettings};
use crate::hardware::queue::{MS, Time};
use crate::machines::memory_corruption::corrupt_record;
use crate::world::World;
use crate::world::faults::effects::Effect;

/// Until the scenario ends the effect.
const FOR_GOOD: Time = Time::MAX / 4;

impl World {
    /// Judges the transactions across partitions of a scenario that does not settle.
    pub(crate) fn check_serial_orders(&mut self) {
        for family in 0..self.connections.serializable.families() {
            clients!(self).check_serial_order(family);
        }
    }

    /// All settings of the core as the last engine has them now, with one line for each field.
    pub fn core_settings(&self) -> String {
        let Self { options, machines, .. } = self;
        let node = options.nodes - 1;
        let thread = usize::from(options.engines) - 1;
        let engine = self.config_to_run(node, thread);
        let gossip = &options.gossip;
        let ring = machines.rings.newest().settings();
        format!("{engine:#?}\n{gossip:#?}\n{ring:#?}")
    }

    /// Cuts links until the network is healed.
    pub fn cut(&mut self, links: Links) {
        self.begin(Effect::Cut(links), FOR_GOOD);
    }

    /// Cuts the cluster into two sides that share only one node.
    pub(crate) fn cut_bridge(&mut self, middle: usize) {
        self.cut(self.machines.bridge(middle));
    }

    /// Lets links fail and recover repeatedly for some time.
    pub(crate) fn flap(&mut self, links: Links, span: Time) {
        self.begin(Effect::Flap(links, true, self.machines.now + span), 200 * MS);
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
    pub(crate) fn break_connection(&mut self, a: usize, b: usize) {
        if a != b {
            self.machines.reset(a, b);
        }
    }

    /// Lets a node find the port of another one closed.
    pub(crate) fn refuse_connection(&mut self, from: usize, to: usize) {
        if from != to {
            self.machines.refuse(from, to);
        }
    }

    /// How all links behave.
    pub(crate) fn network_settings(&mut self) -> &mut NetworkSettings {
        &mut self.machines.network.settings
    }

    /// Corrupts a key in the memory of a node.
    pub(crate) fn corrupt_memory(&mut self, node: usize) {
        if self.machines.rings.newest().eventual_keyspaces().has(Keyspace(0)) {
            corrupt_record(node, &mut context!(self));
        } else {
            self.corruption.corrupt_key(node, &mut context!(self));
        }
    }

    /// Moves a wall clock.
    pub(crate) fn step_clock(&mut self, node: usize, milliseconds: i64) {
        self.machines.nodes[node].clock.step(milliseconds);
    }

    /// Freezes a wall clock, or lets it go on.
    pub(crate) fn freeze_clock(&mut self, node: usize, frozen: bool) {
        let clock = &mut self.machines.nodes[node].clock;
        let now = self.machines.now;
        if frozen { clock.freeze(now) } else { clock.thaw(now) }
    }

    /// Copies the durable files of a node.
    pub(crate) fn copy_disk(&mut self, node: usize) {
        self.machines.nodes[node].threads.iter_mut().for_each(|thread| thread.disk.copy());
        self.effects.copied = Some(node);
        self.effects.forget_volume(node);
        self.findings.disks.iter_mut().for_each(|disks| disks.copied(node));
    }

    /// Lets no sync of a node return for a while.
    pub(crate) fn stall_disk(&mut self, node: usize, span: Time) {
        self.machines.nodes[node].disk_faults.stalled_until = self.machines.now + span;
    }

    /// Fails the next sync of a node, or its next write for lack of space.
    pub(crate) fn fail_disk(&mut self, node: usize, no_space: bool) {
        let faults = &mut self.machines.nodes[node].disk_faults;
        if no_space { faults.fail_write = true } else { faults.fail_sync = true }
    }

    /// Lets the next read of each engine of a node return wrong bits.
    pub(crate) fn spoil_next_read(&mut self, node: usize) {
        self.machines.nodes[node].threads.iter_mut().for_each(|it| it.reader.fails_next = true);
    }

    /// Gives the disks of all nodes this many bytes.
    pub(crate) fn limit_disks(&mut self, bytes: u64) {
        self.nemesis.disk = Some(bytes);
    }

    /// Gives the disk of one node this many bytes.
    pub(crate) fn limit_disk(&mut self, node: usize, bytes: u64) {
        self.nemesis.own_disks.insert(node, bytes);
    }

    /// The bytes of a node's disk that its files leave free.
    pub(crate) fn free_disk(&self, node: usize) -> u64 {
        let disk = self.nemesis.own_disks.get(&node).copied().or(self.nemesis.disk);
        let threads = self.machines.nodes[node].threads.iter();
        let files: u64 = threads.map(|thread| thread.disk.recorded_bytes()).sum();
        disk.unwrap_or(u64::MAX).saturating_sub(files)
    }

    /// The state of another node in the view of a node.
    pub(crate) fn opinion(&self, node: usize, other: usize) -> Option<Liveness> {
        let machine = self.machines.nodes[node].gossip.machine.as_ref()?;
        let id = NodeId(other as u32 + 1);
        machine.members().find(|member| member.node == id).map(|member| member.liveness)
    }

    /// The last reply to a client since its last command.
    pub fn last_reply(&self, client: usize) -> Option<String> {
        self.connections[client].last_reply.clone()
    }

    /// Connects a client to a node, and disconnects it from another one. Returns whether the node
    /// is up.
    pub fn connect(&mut self, client: usize, node: usize) -> bool {
        if self.connection(client) != Some(node) && clients!(self).open(client, node) {
            self.workloads.connected(client, &mut clients!(self));
        }
        self.connection(client) == Some(node)
    }

    /// Sends the command of a `client` or `send` line, and adds it to the transcript.
    pub(crate) fn send_line(&mut self, client: usize, name: &str, words: &[&str]) {
        self.send_words(client, words);
        let pending = self.connections[client].pending.back_mut().expect("it was just sent");
        pending.place = Some(self.trace.transcript.sent(name, &pending.text));
    }

    /// Sends a command of a scenario. The history records it if it knows its kind.
    pub fn send_words(&mut self, client: usize, words: &[&str]) {
        let parts: Vec<_> = words.iter().map(|word| word.as_bytes()).collect();
        match words[0].to_ascii_uppercase().as_str() {
            "READONLY" => self.connections[client].read_only = true,
            "READWRITE" => self.connections[client].read_only = false,
            "SUBSCRIBE" | "PSUBSCRIBE" | "SSUBSCRIBE" => self.connections[client].listens = true,
            "SELECT" if let Some(Ok(number)) = words.get(1).map(|word| word.parse()) => {
                self.connections[client].keyspace = Keyspace(number);
            }
            _ => (),
        }
        // Eventual keys have no linearization.
        let keyspace = self.connections[client].keyspace;
        let is_eventual = self.machines.rings.newest().eventual_keyspaces().has(keyspace);
        let operations = if is_eventual {
            (OperationId(0), 0)
        } else {
            clients!(self).operations_of(client, words)
        };
        let shown = |word: &&str| match word.len() {
            0..=1_000 => (*word).to_owned(),
            bytes => format!("({bytes} bytes)"),
        };
        let text: Vec<String> = words.iter().map(shown).collect();
        clients!(self).send_command(client, &parts, operations, text.join(" "));
        let tag: Box<dyn Tag> =
            match self.workloads.backups.on_bank_reply(client, words, &mut clients!(self)) {
                Some(tag) => Box::new(tag),
                None => Box::new(self.workloads.queues.on_stream_reply(words)),
            };
        self.connections[client].pending.back_mut().expect("it was just sent").tag = tag;
    }
}
