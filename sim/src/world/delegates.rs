//! The methods of the world that one of its parts carries out.

use driftless_core::PartitionId;
use driftless_core::headroom::Policy;

use crate::connections::Clients;
use crate::hardware::disk::Damage;
use crate::hardware::network::Links;
use crate::hardware::queue::Time;
use crate::machines::damage::Files;
use crate::nemesis::action::Action;
use crate::world::World;

impl World {
    /// Lends the connections.
    pub(crate) fn clients(&mut self) -> Clients<'_> {
        clients!(self)
    }

    /// The client with this name in a scenario, added if it is new.
    pub fn named_client(&mut self, name: &str) -> usize {
        clients!(self).named_client(name)
    }

    /// The node that a client is connected to.
    pub fn connection(&self, client: usize) -> Option<usize> {
        self.connections.connection(client)
    }

    /// Whether a client waits for a reply.
    pub(crate) fn waits(&self, client: usize) -> bool {
        self.connections.waits(client)
    }

    /// Takes the last reply to a client.
    pub(crate) fn take_reply(&mut self, client: usize) -> Option<String> {
        self.connections.take_reply(client)
    }

    /// From its next connection on, a client of a scenario uses cluster mode.
    pub(crate) fn in_cluster_mode(&mut self, client: usize) {
        self.connections.in_cluster_mode(client);
    }

    /// Damages a disk of a node whose process does not run.
    pub(crate) fn damage_disk(&mut self, node: usize, how: Damage) {
        self.damage_files(node, how, Files::Any);
    }

    /// The same, among some of its files.
    pub(crate) fn damage_files(&mut self, node: usize, how: Damage, files: Files) {
        context!(self).damage_disk(node, how, files);
    }

    /// Copies all that is sent on some links for a while, whether it arrives or not.
    pub(crate) fn copy_messages(&mut self, links: Links, span: Time) {
        self.nemesis.echoes.copy_messages(links, span, &mut context!(self));
    }

    /// Delivers the copies of a link in their order, or only those of one kind. Returns whether
    /// there were any.
    pub(crate) fn echo_copies(&mut self, link: (usize, usize), kind: Option<&str>) -> bool {
        self.nemesis.echoes.echo_copies(link, kind, &mut context!(self))
    }

    /// Changes the rate of a clock, and schedules wake-ups again by the new rate.
    pub(crate) fn drift(&mut self, node: usize, ppm: i64) {
        context!(self).drift(node, ppm);
    }

    /// The actions of the nemesis so far, with their times.
    pub(crate) fn emitted(&self) -> &[(Time, Action)] {
        self.nemesis.emitted()
    }

    /// All nodes get a policy, and one gets a limit.
    pub(crate) fn limit_memory(&mut self, node: usize, memory: u64, policy: Policy) {
        self.nemesis.limit_memory(node, memory, policy, &mut context!(self));
    }

    /// The node that leads a partition: with the highest term, if there are several. Nodes count
    /// from 0.
    pub fn leader(&self, partition: PartitionId) -> Option<usize> {
        self.machines.leader(partition)
    }

    /// The partitions that serve the keys.
    pub fn partitions(&self) -> impl Iterator<Item = PartitionId> + use<> {
        self.machines.partitions()
    }

    /// Reports a violation that the simulation itself found.
    #[cold]
    pub(crate) fn report_violation(&mut self, checker: &'static str, what: String) {
        context!(self).report_violation(checker, what);
    }

    pub(crate) fn show_no_reply(&mut self, client: usize) {
        clients!(self).show_no_reply(client);
    }

    /// Gives a process the right settings from its next start on.
    pub(crate) fn restore_settings(&mut self, node: usize) {
        self.machines.restore_settings(node);
    }

    /// Pauses a process.
    pub fn pause(&mut self, node: usize) {
        context!(self).pause(node);
    }

    /// Resumes a process.
    pub fn resume(&mut self, node: usize) {
        context!(self).resume(node);
    }

    /// Begins a graceful shutdown: a node transfers its leaderships and leaves the cluster.
    pub(crate) fn retire(&mut self, node: usize) {
        context!(self).retire(node);
    }

    /// Whether a node's process runs.
    pub(crate) fn is_up(&self, node: usize) -> bool {
        self.machines.is_up(node)
    }
}
