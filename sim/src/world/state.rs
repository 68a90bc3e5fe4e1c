//! The state of the whole world as records of the trace, and the keys behind a violation.

use driftless_core::{Engine, EventualView, FileId, PartitionId, ReplicaView, Role};

use crate::check::names::RECOVERED_STAYS;
use crate::check::{liveness, state_equal, users_known};
use crate::hardware::clock::EPOCH_MS;
use crate::hardware::queue::{MS, Time};
use crate::machines::tracing::id_of;
use crate::run::catch;
use crate::trace::{Comparison, Keys, Kind, Party, Record, Trace};
use crate::world::World;

/// The most keys of a replica in a dump.
const MAX_KEYS: usize = 200;
/// The checkers that know only digests of the keys.
const BY_DIGEST: [&str; 6] = [
    state_equal::NAME,
    state_equal::RECOVERY,
    liveness::CONVERGED,
    liveness::LIVENESS,
    users_known::NAME,
    RECOVERED_STAYS,
];

impl World {
    /// Dumps the state for each wanted time before `next`. Nothing happens until then.
    #[cold]
    pub(super) fn dump_before(&mut self, next: Time) {
        while self.violation().is_none()
            && let Some(at) = self.trace.take_dump_before(next)
        {
            self.dump(at);
        }
    }

    /// Completes the trace of a run that has ended, and takes it.
    pub(crate) fn finish_trace(&mut self, failure: Option<&str>) -> Trace {
        if self.trace.is_detailed() {
            let end = self.violation().map_or(self.machines.now, |violation| violation.at.0);
            for message in self.machines.messages.iter().chain(&self.machines.held) {
                let from = id_of(message.from.into());
                let to = id_of(message.to.into());
                self.trace.in_flight(from, to, &message.bytes);
            }
            if let Some(what) = failure {
                self.trace.tell(end, Party::Cluster, Kind::Violation, format_args!("{what}"));
            }
            // An engine that has panicked may be in any state, and panic again.
            if self.trace.take_dump_before(Time::MAX).is_some() {
                _ = catch(|| self.dump(end));
            }
        }
        std::mem::take(&mut self.trace)
    }

    /// The keys that differ, as an addition to the text of a violation that is about digests.
    /// `again` plays the same run once more, with the trace that it gets.
    pub(crate) fn differing_keys(
        &self,
        again: impl FnOnce(Trace) -> Option<Self>,
    ) -> Option<String> {
        self.violation().filter(|violation| BY_DIGEST.contains(&violation.checker))?;
        let engines =
            (0..self.machines.nodes.len()).flat_map(|node| self.machines.engines_at(node));
        let indexes = engines.flat_map(views).map(|view| (view.partition, view.applied));
        let mut trace = Trace::new(self.trace.enabled());
        trace.comparison = Some(Comparison::at(indexes));
        again(trace)?.trace.comparison?.found().map(|keys| format!("; {keys}"))
    }

    /// Shows all replicas to the comparison of the trace.
    #[cold]
    pub(super) fn compare_replicas(&mut self) {
        let Some(mut comparison) = self.trace.comparison.take() else { return };
        for node in 0..self.machines.nodes.len() {
            self.machines
                .engines_at(node)
                .flat_map(views)
                .for_each(|it| comparison.look(id_of(node), &it));
        }
        self.trace.comparison = Some(comparison);
    }

    fn dump(&mut self, at: Time) {
        let mut records = Vec::new();
        let mut add = |party, partition, peer, text| {
            records.push(Record { at, party, kind: Kind::State, partition, peer, text });
        };
        for node in 0..self.machines.nodes.len() {
            let party = Party::node(node);
            self.machine_lines(node, at).into_iter().for_each(|text| add(party, None, None, text));
            for engine in self.machines.engines_at(node) {
                let eventual = engine.eventual_views().map(|view| eventual_lines(&view));
                for (id, lines) in views(engine).map(|view| replica_lines(&view)).chain(eventual) {
                    for line in lines {
                        add(party, Some(id), None, format!("p{} {line}", id.0));
                    }
                }
            }
        }
        for (number, client) in self.connections.clients.iter().enumerate() {
            for (node, since, partition, command) in client.open_commands() {
                let waited = at.saturating_sub(since) / MS;
                let text = format!("has waited {waited} ms at n{} for {command}", node + 1);
                add(Party::client(number), partition, Some(Party::node(node)), text);
            }
        }
        for record in records {
            self.trace.add(record);
        }
    }

    /// The process, the clocks, the links and the disks of a node.
    fn machine_lines(&self, node: usize, at: Time) -> Vec<String> {
        let machine = &self.machines.nodes[node];
        let process = match (machine.up, machine.paused) {
            (false, _) => "down",
            (true, true) => "paused",
            (true, false) => "up",
        };
        let wall = machine.clock.read(at.max(self.machines.now)).wall.0;
        let error = wall as i64 - (EPOCH_MS + at.max(self.machines.now) / MS) as i64;
        let mut lines = vec![
            format!("process {process}, start {}", machine.boot),
            format!("clock {wall}, off by {error} ms, drifts by {} ppm", machine.clock.ppm()),
        ];
        lines.extend(self.machines.conditions(node, &self.options));
        for (engine, thread) in machine.threads.iter().enumerate() {
            let file = |(id, bytes)| {
                let durable = thread.disk.durable(id).map_or(0, <[u8]>::len);
                format!("{} ({durable} of {bytes} bytes durable)", name_of(id))
            };
            let files: Vec<_> = thread.disk.listing().into_iter().map(file).collect();
            let damaged = if machine.damaged { ", damaged" } else { "" };
            lines.push(format!("disk of engine {engine}{damaged}: {}", files.join(", ")));
        }
        lines
    }

    /// Adds the commit index of each partition to the trace, where it leads.
    #[cold]
    pub(super) fn trace_commits(&mut self, node: usize, thread: usize) {
        let Some(engine) = &self.machines.nodes[node].threads[thread].engine else { return };
        for partition in engine.partitions() {
            let Some(view) = engine.view(partition) else { continue };
            self.turns
                .last_commits
                .resize(self.turns.last_commits.len().max(partition.0 as usize + 1), 0);
            let last = &mut self.turns.last_commits[partition.0 as usize];
            if view.role == Role::Leader && partition.0 > 0 && view.commit.0 > *last {
                *last = view.commit.0;
                let text = format!("p{} commits {last}", partition.0);
                let at = self.machines.now;
                let party = Party::node(node);
                let partition = Some(partition);
                self.trace.add(Record {
                    at,
                    party,
                    kind: Kind::Commit,
                    partition,
                    peer: None,
                    text,
                });
            }
        }
    }
}

fn name_of(file: FileId) -> String {
    match file {
        FileId::Segment(number) => format!("segment {number}"),
        FileId::Snapshot { partition, index, .. } => {
            format!("snapshot of p{} up to {}", partition.0, index.0)
        }
    }
}

fn views(engine: &Engine) -> impl Iterator<Item = ReplicaView<'_>> {
    engine.partitions().filter_map(|partition| engine.view(partition))
}

fn replica_lines(view: &ReplicaView<'_>) -> (PartitionId, Vec<String>) {
    let ReplicaView { role, term, before, last, durable, commit, applied, .. } = *view;
    let leader = view.leader.map_or("none".into(), |node| format!("n{}", node.0));
    let voters: Vec<_> = view.config.voters.iter().map(|node| node.0).collect();
    let flags = flags([(view.damaged, "damaged"), (view.corrupt, "corrupt")]);
    let head = format!(
        "{} in term {}, leader {leader}, voters {voters:?}, log ({}, {}], durable {}, commit {}, \
         applied {}{flags}",
        format!("{role:?}").to_lowercase(),
        term.0,
        before.0,
        last.0,
        durable.0,
        commit.0,
        applied.0,
    );
    (view.partition, with_keys(&head, &Keys::of(view.store())))
}

fn eventual_lines(view: &EventualView<'_>) -> (PartitionId, Vec<String>) {
    let flags = flags([(view.filled, "filled"), (view.leaving, "leaving")]);
    let last = view.last.0;
    let durable = view.durable.0;
    let records = view.crdt.len();
    let head = format!("eventual, log up to {last}, durable {durable}, {records} records{flags}");
    (view.partition, with_keys(&head, &Keys::of(view.crdt.view())))
}

fn flags(all: [(bool, &str); 2]) -> String {
    all.into_iter().filter(|(is_set, _)| *is_set).flat_map(|(_, name)| [", ", name]).collect()
}

fn with_keys(head: &str, keys: &Keys) -> Vec<String> {
    let count = keys.lines().len();
    let mut lines = vec![format!("{head}, {count} keys")];
    lines.extend(keys.lines().take(MAX_KEYS).map(|line| format!("key {line}")));
    if count > MAX_KEYS {
        lines.push(format!("has {} more keys", count - MAX_KEYS));
    }
    lines
}
