//! The unbroken parts of the logs in the files of an engine.
//!
//! A replica's log has gaps where it took a snapshot from its leader, or where a file is gone. The
//! files also hold entries that were replaced. A term and an index name one entry, so the first
//! index of each term is enough to pick the right ones.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec;
use alloc::vec::Vec;

use super::Fetch;
use crate::config::EngineConfig;
use crate::ids::{Index, PartitionId, Term};
use crate::outputs::FileId;
use crate::replica::recover::offline::Replay;
use crate::wal::{Logged, LoggedEntry, NamedSnapshot, each_logged};

/// Consecutive entries of one partition.
#[derive(Debug)]
pub(super) struct Stretch {
    pub(super) partition: PartitionId,
    /// The entry before its first one, then the first of each later term.
    terms: Vec<(Term, Index)>,
    pub(super) last: (Term, Index),
    /// The entries up to here are known to be committed.
    pub(super) committed: Index,
    /// The highest index in each segment that has any of its entries.
    segments: BTreeMap<u64, Index>,
    /// The snapshots that it continues, oldest first.
    snapshots: Vec<NamedSnapshot>,
}

impl Stretch {
    fn after(partition: PartitionId, last: (Term, Index)) -> Self {
        let (segments, snapshots) = Default::default();
        Self { partition, terms: vec![last], last, committed: Index(0), segments, snapshots }
    }

    /// The states from which a replay can begin, oldest first. `None` is the empty partition.
    pub(super) fn bases(&self) -> impl DoubleEndedIterator<Item = Option<NamedSnapshot>> {
        let empty = (self.terms[0].1 == Index(0)).then_some(None);
        empty.into_iter().chain(self.snapshots.iter().copied().map(Some))
    }

    /// Those that have no entry after this one, newest first.
    pub(super) fn bases_up_to(&self, last: Index) -> impl Iterator<Item = Option<NamedSnapshot>> {
        self.bases().rev().filter(move |it| it.is_none_or(|it| it.last().1 <= last))
    }

    /// A cursor over all its entries.
    pub(super) fn whole<T>(&self, state: T) -> Cursor<'_, T> {
        Cursor { stretch: self, at: self.terms[0].1, end: self.last.1, state }
    }

    /// Whether it shows that an entry of an older log was replaced.
    pub(super) fn contradicts(&self, (term, index): (Term, Index)) -> bool {
        self.last.1 < index || self.term_at(index).is_some_and(|own| own != term)
    }

    pub(super) fn term_at(&self, index: Index) -> Option<Term> {
        let own = self.terms.iter().rfind(|(_, first)| *first <= index);
        own.filter(|_| index <= self.last.1).map(|(term, _)| *term)
    }

    pub(super) fn has(&self, (term, index): (Term, Index)) -> bool {
        self.term_at(index) == Some(term)
    }

    fn append(&mut self, segment: u64, entry: LoggedEntry<'_>) {
        let LoggedEntry { term, index, committed, .. } = entry;
        if !self.has((term, index)) {
            self.terms.retain(|(_, first)| *first < index);
            if self.terms.last().expect("the entry continues the stretch").0 != term {
                self.terms.push((term, index));
            }
            self.last = (term, index);
        }
        self.committed = self.committed.min(self.last.1).max(committed.min(index));
        let highest = self.segments.entry(segment).or_insert(index);
        *highest = index.max(*highest);
    }
}

/// Finds the stretches of the wanted partitions in the files of a source.
pub(super) fn find(
    (source, files): (usize, &BTreeSet<FileId>),
    is_wanted: impl Fn(PartitionId) -> bool,
    fetch: Fetch<'_>,
) -> Vec<Stretch> {
    let mut found: BTreeMap<PartitionId, Vec<Stretch>> = BTreeMap::new();
    let mut snapshots = BTreeMap::new();
    for &file in files {
        let FileId::Segment(number) = file else { continue };
        let mut visit = |id, logged: Logged<'_>| match logged {
            _ if !is_wanted(id) => {}
            Logged::Snapshot(named) => _ = snapshots.insert(named.file(), (id, named)),
            Logged::Entry(entry, previous) => {
                let own = found.entry(id).or_default();
                let before = (previous, entry.index.previous());
                // The log may go on before an early segment that a power cut has made void.
                match own.iter().rposition(|stretch| stretch.has(before)) {
                    Some(at) => own[at..].rotate_left(1),
                    None => own.push(Stretch::after(id, before)),
                }
                own.last_mut().expect("there is one now").append(number, entry);
            }
        };
        fetch(source, file, &mut |bytes| each_logged((number, bytes), &mut visit));
    }
    for (file, (id, named)) in snapshots {
        let own = found.entry(id).or_default();
        let last = named.last();
        if !own.iter().any(|stretch| stretch.has(last)) {
            own.push(Stretch::after(id, last));
        }
        for stretch in own.iter_mut().filter(|stretch| stretch.has(last)) {
            stretch.committed = stretch.committed.max(last.1);
            stretch.snapshots.extend(files.contains(&file).then_some(named));
        }
    }
    found.into_values().flatten().collect()
}

/// The last index and the keys of a base, unless it is damaged.
pub(super) fn load(
    source: usize,
    config: &EngineConfig,
    base: Option<NamedSnapshot>,
    fetch: Fetch<'_>,
) -> Option<(Index, Replay)> {
    let mut replay = Replay::new(config);
    let Some(snapshot) = base else { return Some((Index(0), replay)) };
    let mut number = 0;
    let mut is_sound = true;
    let add = |chunk: &[u8]| {
        is_sound = is_sound && replay.add_chunk(number, chunk).is_ok();
        number += 1;
    };
    let is_intact = snapshot.read(|feed| fetch(source, snapshot.file(), feed), add);
    (is_intact && is_sound && replay.has_right_keys()).then_some((snapshot.last().1, replay))
}

/// A place in a stretch, and the state that its entries have led to.
pub(super) struct Cursor<'a, T> {
    pub(super) stretch: &'a Stretch,
    pub(super) at: Index,
    pub(super) end: Index,
    pub(super) state: T,
}

/// Moves cursors to their ends, and reads each segment at most once. They are sorted by partition.
pub(super) fn walk<T>(
    source: usize,
    cursors: &mut [Cursor<'_, T>],
    fetch: Fetch<'_>,
    mut visit: impl FnMut(&mut T, LoggedEntry<'_>),
) {
    assert!(cursors.is_sorted_by_key(|it| it.stretch.partition), "they are searched by partition");
    let segments = cursors.iter().flat_map(|it| it.stretch.segments.keys().copied());
    for number in segments.collect::<BTreeSet<u64>>() {
        let needs = |it: &Cursor<'_, T>| {
            it.at < it.end && it.stretch.segments.get(&number).is_some_and(|last| *last > it.at)
        };
        if !cursors.iter().any(needs) {
            continue;
        }
        let mut offer = |id, logged: Logged<'_>| {
            let Logged::Entry(entry, _) = logged else { return };
            let first = cursors.partition_point(|it| it.stretch.partition < id);
            for it in cursors[first..].iter_mut().take_while(|it| it.stretch.partition == id) {
                let is_next = it.at < it.end && entry.index == it.at.next();
                if is_next && it.stretch.has((entry.term, entry.index)) {
                    it.at = entry.index;
                    visit(&mut it.state, entry);
                }
            }
        };
        let file = FileId::Segment(number);
        fetch(source, file, &mut |bytes| each_logged((number, bytes), &mut offer));
    }
}
