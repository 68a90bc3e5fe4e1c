//! Keys that change in memory without a write. The core must detect them, stop serving them, and
//! repair them.

use driftless_core::store::Text;
use driftless_core::{Engine, Key, Keyspace, PartitionId, ReplicaView};

use crate::machines::rngs::Concern;
use crate::machines::{Context, Machines};

/// First letter of the keys that may be corrupted.
pub(crate) const CORRUPTIBLE: char = 'w';

/// The keys that were corrupted in a run.
#[derive(Debug, Default)]
pub(crate) struct Corruption {
    corrupted: Vec<CorruptedKey>,
}

/// A key that was corrupted in the memory of a replica.
#[derive(Debug)]
struct CorruptedKey {
    partition: PartitionId,
    name: Vec<u8>,
    /// Its wrong value.
    wrong: Vec<u8>,
    /// The first wrong byte. It tells most values apart without a look at all bytes.
    differs_at: usize,
    /// Nodes that have detected it.
    found: Vec<usize>,
}

impl CorruptedKey {
    fn is_in(&self, view: &ReplicaView<'_>) -> bool {
        let Some(text) = text_of(view, &self.name) else { return false };
        let wrong = Text::from(&self.wrong[..]);
        let at = self.differs_at;
        let end = self.differs_at + 1;
        text.range(at, end).eq(wrong.range(at, end)) && text == wrong
    }
}

impl Corruption {
    pub(crate) fn is_empty(&self) -> bool {
        self.corrupted.is_empty()
    }

    /// Corrupts a key in a replica of a node, unless another one is still wrong. Each key is
    /// corrupted once.
    pub(crate) fn corrupt_key(&mut self, node: usize, context: &mut Context<'_>) {
        let rng = context.machines.streams.of(Concern::Process(node));
        let partition =
            PartitionId(1 + rng.up_to(u64::from(context.options.partitions) - 1) as u32);
        let pick = rng.bits() as usize;
        if context.options.factor == 1
            || !context.machines.has_spare_copies(context.options)
            || self.still_corrupted(context.machines).is_some()
        {
            return;
        }
        let thread = context.machines.engine_of(partition);
        let Some(engine) = context.machines.nodes[node].threads[thread].engine.as_mut() else {
            return;
        };
        let Some(view) = engine.view(partition) else { return };
        let mut names = Vec::new();
        view.store().scan(Keyspace(0), 0, usize::MAX, &mut |name, _| {
            let known = self.corrupted.iter().any(|corrupted| corrupted.name == name);
            if name.starts_with(&[CORRUPTIBLE as u8]) && !known {
                names.push(name.to_vec());
            }
        });
        if names.is_empty() {
            return;
        }
        let name = names.swap_remove(pick % names.len());
        let value = |engine: &Engine| {
            let view = engine.view(partition).expect("it was there a moment ago");
            text_of(&view, &name).map_or_else(Vec::new, Text::to_vec)
        };
        let right = value(engine);
        let key = Key { keyspace: Keyspace(0), name: &name };
        // A snapshot may share the memory of that key just now.
        if !engine.spoil(partition, key, false) {
            return;
        }
        let wrong = value(engine);
        let differs_at = right.iter().zip(&wrong).take_while(|(one, other)| one == other).count();
        context.counts.corrupted += 1;
        context.checkers.corrupted(partition);
        self.corrupted.push(CorruptedKey { partition, name, wrong, differs_at, found: Vec::new() });
    }

    /// A replica has detected that its keys are wrong.
    pub(crate) fn corruption_found(&mut self, node: usize, partition: PartitionId) {
        let corrupted =
            self.corrupted.iter_mut().filter(|corrupted| corrupted.partition == partition);
        corrupted.for_each(|corrupted| corrupted.found.push(node));
    }

    /// No replica has the right keys any more, so the wrong ones stay.
    pub(crate) fn corruption_kept(&mut self, partition: PartitionId) {
        // The key is still remembered: corrupting it a second time would restore the right value.
        for corrupted in
            self.corrupted.iter_mut().filter(|corrupted| corrupted.partition == partition)
        {
            corrupted.wrong.clear();
        }
    }

    /// Whether a replica serves a key that it has found to be wrong.
    pub(crate) fn serves_corrupted(
        &self,
        node: usize,
        thread: usize,
        machines: &Machines,
    ) -> Option<String> {
        if self.corrupted.is_empty() {
            return None;
        }
        let engine = machines.nodes[node].threads[thread].engine.as_ref()?;
        let found = self.corrupted.iter().filter(|corrupted| corrupted.found.contains(&node));
        let served = found.into_iter().find(|corrupted| {
            engine
                .view(corrupted.partition)
                .is_some_and(|view| view.serves && corrupted.is_in(&view))
        })?;
        let name = String::from_utf8_lossy(&served.name);
        Some(format!("node {} serves {name}, which it has found to be wrong", node + 1))
    }

    /// Whether a node of the core has all keys of a partition, and none of them is wrong. From such
    /// a replica all others can be repaired.
    pub(crate) fn has_right_copy(&self, partition: PartitionId, machines: &Machines) -> bool {
        let thread = machines.engine_of(partition);
        let view =
            |node: usize| machines.nodes[node].threads[thread].engine.as_ref()?.view(partition);
        let views = || machines.core().filter_map(view);
        let wrong: Vec<_> =
            self.corrupted.iter().filter(|corrupted| corrupted.partition == partition).collect();
        let is_wrong = |view: &ReplicaView<'_>| wrong.iter().any(|corrupted| corrupted.is_in(view));
        let commit = views().map(|view| view.commit).max();
        !views().any(|view| is_wrong(&view))
            || views().any(|view| !is_wrong(&view) && Some(view.last) >= commit)
    }

    /// A key that is still wrong at a node of the healed core.
    pub(crate) fn still_corrupted(&self, machines: &Machines) -> Option<String> {
        self.corrupted.iter().find_map(|corrupted| {
            let thread = machines.engine_of(corrupted.partition);
            let wrong = |node: &usize| {
                let engine = machines.nodes[*node].threads[thread].engine.as_ref();
                let view = engine.and_then(|engine| engine.view(corrupted.partition));
                !machines.nodes[*node].abandoned && view.is_some_and(|view| corrupted.is_in(&view))
            };
            let node = (0..machines.nodes.len()).find(wrong)?;
            let name = String::from_utf8_lossy(&corrupted.name);
            Some(format!("node {} still has a wrong value of {name}", node + 1))
        })
    }
}

/// Corrupts the record of the eventual key `w`, if a node has it. The checkers know the right
/// value, and compare it once the replicas have converged.
pub(crate) fn corrupt_record(node: usize, context: &mut Context<'_>) {
    let key = Key { keyspace: Keyspace(0), name: &[CORRUPTIBLE as u8] };
    let partition =
        context.machines.rings.newest().partitioning_for(key.keyspace).partition_of(key.name);
    let thread = context.machines.engine_of(partition);
    if let Some(engine) = &mut context.machines.nodes[node].threads[thread].engine {
        context.counts.corrupted += u64::from(engine.spoil(partition, key, false));
    }
}

/// The string that a replica has at a key.
fn text_of<'v>(view: &ReplicaView<'v>, name: &[u8]) -> Option<Text<'v>> {
    view.store().get(Key { keyspace: Keyspace(0), name })?.text().ok()
}
