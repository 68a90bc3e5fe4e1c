//! Recovers the log after a restart, and distinguishes a torn tail from damage.

mod damage;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::task::Poll;

use super::load::{self, Loader, NoLoader, SnapshotLoad};
use super::record::{FIRST_VERSION, Header, Hole, Position, Record, Tail, VERSION};
use super::replay::{Known, PartitionReplay};
use super::scan::{self, Content, Item, Scanned, Scans};
use super::writer::Wal;
use super::{Beginning, FileContent, Identity, Outline, Recovered, WalError};
use crate::config::SyncedEnd;
use crate::event::Event;
use crate::ids::{Boot, NodeId, PartitionId, Term};
use crate::outputs::FileId;

/// Recovers the log from its files. The caller feeds them in the order of [`WalRecovery::wants`].
/// Recovery holds one segment at a time.
#[derive(Debug)]
pub struct WalRecovery {
    identity: Identity,
    version: u16,
    segment_bytes: u64,
    mode: Mode,
    /// Whether to recover everything readable, even after gaps.
    salvage: bool,
    /// What the driver has stored beside the log.
    pub(crate) synced_end: Option<SyncedEnd>,
    /// Segments on disk and their sizes, oldest first.
    segments: Vec<(u64, u64)>,
    /// Those that the last header no longer lists. They may have been kept for a follower.
    leftovers: Vec<FileId>,
    snapshots: BTreeSet<FileId>,
    /// The number of segments, from the oldest, that the search for the last header has not read
    /// yet.
    unsearched: usize,
    /// The segment with the last header, and the one that it follows.
    last_header: (u64, u64),
    /// The holes that the last header lists.
    listed_holes: Vec<Hole>,
    /// The ends of segments: those that the last header lists, then those found.
    ends: BTreeMap<u64, u64>,
    /// The number of segments fed after that search.
    fed: usize,
    /// Snapshots to read, the next one last. Filled once all segments are fed.
    to_read: Vec<SnapshotLoad>,
    /// The term of the ring's snapshot. Known once all segments are fed.
    ring_term: Option<Term>,
    /// The partitions with entries behind a gap. Known once all segments are fed.
    with_gaps: BTreeSet<PartitionId>,
    /// Whether there is new damage. Known once all snapshots are read.
    new_damage: Option<bool>,
    /// Scanned segments whose end is not known yet, oldest first.
    unreplayed: Vec<Scanned>,
    /// Replayed segments, oldest first.
    replayed: Vec<u64>,
    found_holes: Vec<Hole>,
    partitions: BTreeMap<PartitionId, PartitionReplay>,
    /// The scans of replayed segments; at first, those of an earlier recovery.
    scans: Scans,
    /// The chunks so far of a file that is needed whole.
    chunks: FileContent<'static>,
    /// The state of the log as a whole.
    known: Known,
    tail: Tail,
    events: Vec<Event>,
}

/// How much to recover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    /// Only terms and votes.
    HardStates,
    /// Everything but the bytes of entries.
    Outlines,
    All,
}

impl WalRecovery {
    /// Starts a recovery from a directory with these files and sizes in bytes.
    pub fn new(identity: Identity, segment_bytes: u64, listing: &[(FileId, u64)]) -> Self {
        let mut segments = Vec::new();
        let mut snapshots = BTreeSet::new();
        for &(file, size) in listing {
            match file {
                FileId::Segment(number) => segments.push((number, size)),
                FileId::Snapshot { .. } => {
                    snapshots.insert(file);
                }
            }
        }
        segments.sort_unstable();
        Self {
            identity,
            version: VERSION,
            segment_bytes,
            mode: Mode::All,
            salvage: false,
            synced_end: None,
            unsearched: segments.len(),
            last_header: (0, 0),
            listed_holes: Vec::new(),
            ends: BTreeMap::new(),
            segments,
            leftovers: Vec::new(),
            snapshots,
            fed: 0,
            to_read: Vec::new(),
            ring_term: None,
            with_gaps: BTreeSet::new(),
            new_damage: None,
            unreplayed: Vec::new(),
            replayed: Vec::new(),
            found_holes: Vec::new(),
            partitions: BTreeMap::new(),
            scans: Scans::default(),
            chunks: FileContent::default(),
            known: Known::default(),
            tail: Tail::default(),
            events: Vec::new(),
        }
    }

    /// Recovers only terms and votes, for [`WalRecovery::hard_states`]. `earlier` comes from an
    /// earlier recovery of the same log, which may only have grown since.
    #[must_use]
    pub fn hard_states_only(self, earlier: Scans) -> Self {
        Self { mode: Mode::HardStates, scans: earlier, ..self }
    }

    /// Recovers everything but the bytes of entries, for [`WalRecovery::outlines`]. `earlier` is as
    /// for [`WalRecovery::hard_states_only`].
    #[must_use]
    pub fn outlines_only(self, earlier: Scans) -> Self {
        Self { mode: Mode::Outlines, scans: earlier, ..self }
    }

    /// Also recovers what follows unreadable parts: see [`super::RecoveredPartition::beyond`].
    #[must_use]
    pub(crate) fn salvaging(self) -> Self {
        Self { salvage: true, ..self }
    }

    /// Salvages nothing of a partition. Call it as soon as [`Self::ring_chunk`] is ready.
    pub(crate) fn spare(&mut self, partition: PartitionId) {
        let Some(replay) = self.partitions.get_mut(&partition) else { return };
        replay.is_spared = true;
        if self.new_damage.is_some() {
            replay.choose_entries(false);
        }
    }

    /// Reads a log of format 1. No engine can go on with it.
    pub(crate) fn of_format_1(self) -> Self {
        Self { version: FIRST_VERSION, ..self }
    }

    /// The next file to feed, if any. A segment is read up to three times: to find the last header,
    /// which describes all older segments, then for its records, and then for its entries.
    pub fn wants(&self) -> Option<FileId> {
        if let Some(newest) = self.unsearched.checked_sub(1) {
            return Some(FileId::Segment(self.segments[newest].0));
        }
        if let Some(&(number, _)) = self.segments.get(self.fed) {
            return Some(FileId::Segment(number));
        }
        if let Some(snapshot) = self.to_read.last() {
            return Some(snapshot.file.file_id(snapshot.partition));
        }
        self.new_damage?;
        self.partitions
            .values()
            .filter_map(PartitionReplay::next_segment)
            .min()
            .map(FileId::Segment)
    }

    /// Takes the content of the file that [`WalRecovery::wants`] returned.
    #[expect(clippy::needless_pass_by_value, reason = "the caller has no further use for it")]
    pub fn feed(&mut self, file: FileContent<'_>) -> Result<(), WalError> {
        self.feed_chunk(&file, true, &mut NoLoader)
    }

    /// Takes the next chunk of that file. What `loader` takes is missing from [`Recovered`].
    pub(crate) fn feed_chunk(
        &mut self,
        chunk: &FileContent<'_>,
        is_last: bool,
        loader: &mut dyn Loader,
    ) -> Result<(), WalError> {
        if let Some(snapshot) = self.to_read.last_mut() {
            snapshot.feed(&chunk.bytes, is_last, loader);
        }
        if !is_last || self.chunks != FileContent::default() {
            // Only salvage needs a whole snapshot, and only a damaged one.
            if self.to_read.last().is_none_or(|snapshot| snapshot.is_whole) {
                self.chunks.append(chunk);
            }
            let file = is_last.then(|| core::mem::take(&mut self.chunks));
            return file.map_or(Ok(()), |file| self.end_file(&file, loader));
        }
        self.end_file(chunk, loader)
    }

    fn end_file(
        &mut self,
        file: &FileContent<'_>,
        loader: &mut dyn Loader,
    ) -> Result<(), WalError> {
        let wanted = self.wants().expect("a file is wanted");
        if let Some(newest) = self.unsearched.checked_sub(1) {
            return self.search_header(newest, file);
        } else if self.fed < self.segments.len() {
            self.feed_segment(file)?;
            if self.fed == self.segments.len() {
                self.replay_last();
                self.choose_snapshots();
            }
        } else if let Some(snapshot) = self.to_read.pop() {
            let salvage = self.salvage.then_some(&*file.bytes);
            let replay = self.partition(snapshot.partition);
            let salvage = salvage.filter(|_| !replay.is_spared);
            let again = (salvage.is_some() && !snapshot.is_whole).then(|| snapshot.again());
            match (snapshot.end(replay, salvage.filter(|_| again.is_none()), loader), again) {
                (Ok(()), _) => {}
                (Err(_), Some(again)) => self.to_read.push(again),
                (Err(offset), None) => self.events.push(Event::Damaged { file: wanted, offset }),
            }
        } else if let FileId::Segment(number) = wanted {
            let segment = (number, &*file.bytes);
            let mut all = self.partitions.iter_mut();
            let same = all.all(|(id, replay)| load::entries((*id, replay), segment, loader));
            return if same { Ok(()) } else { Err(WalError::Unsteady(wanted)) };
        }
        if self.mode == Mode::All && self.wants().is_none() {
            self.new_damage = Some(self.apply_damage());
            self.partitions.values_mut().for_each(|replay| replay.choose_entries(self.salvage));
        }
        Ok(())
    }

    /// Whether a [`Loader`] may take partitions.
    pub(crate) fn may_load(&self) -> bool {
        self.mode == Mode::All
    }

    /// Once the ring's snapshot has had its turn: its first chunk, if that is readable.
    pub(crate) fn ring_chunk(&self) -> Poll<Option<&[u8]>> {
        let ring = PartitionId::RING_COPY;
        if self.fed < self.segments.len()
            || self.to_read.last().is_some_and(|it| it.partition == ring)
        {
            return Poll::Pending;
        }
        let chunks = self.partitions.get(&ring).and_then(|replay| replay.chunks.as_ref());
        Poll::Ready(chunks.and_then(|chunks| chunks.first()).map(Vec::as_slice))
    }

    /// The term in the record of the ring's snapshot, even if that file is unreadable.
    pub(crate) fn ring_term(&self) -> Option<Term> {
        self.ring_term
    }

    /// The partitions that have records.
    pub(crate) fn partitions(&self) -> impl Iterator<Item = PartitionId> {
        self.partitions.keys().copied()
    }

    /// The partitions that have entries behind a gap.
    pub(crate) fn with_gaps(&self) -> &BTreeSet<PartitionId> {
        &self.with_gaps
    }

    /// The last term and vote of each partition in the log.
    pub fn hard_states(self) -> (BTreeMap<PartitionId, (Term, Option<NodeId>)>, Scans) {
        assert!(self.wants().is_none(), "all wanted files were fed");
        let Self { partitions, mut scans, replayed, .. } = self;
        scans.retain(&replayed);
        (partitions.into_iter().map(|(id, replay)| (id, replay.hard_state)).collect(), scans)
    }

    /// The state of each partition in the log, without the bytes of entries.
    pub fn outlines(mut self) -> (BTreeMap<PartitionId, Outline>, Scans) {
        self.apply_damage();
        let partitions = self.partitions.into_iter().map(|(id, replay)| (id, replay.outline()));
        (partitions.collect(), self.scans)
    }

    /// Ends recovery. Returns the recovered state, and the log, which continues in a new segment.
    ///
    /// Call [`Wal::flush`] at once: it requests a sync, after which the log reports
    /// [`super::Durable::Begun`]. Only then is the recovered state certainly durable, and unused
    /// files are removed.
    pub fn finish(mut self, begin: Beginning) -> (Recovered, Wal) {
        assert_eq!(self.mode, Mode::All, "an engine needs the whole log");
        assert!(self.wants().is_none(), "all wanted files were fed");
        let new_damage = self.new_damage.unwrap_or_else(|| self.apply_damage());
        let may_be_lost = begin.peers && self.known.boot == Boot(0);
        let mut unused_files = core::mem::take(&mut self.leftovers);
        if !new_damage {
            // After new damage, snapshots without a record stay: damage may have destroyed the
            // record.
            unused_files.extend(self.orphans());
        }
        let number = self.next_number();
        let mut wal = Wal::empty(self.identity, self.segment_bytes);
        wal.fsync = begin.fsync;
        wal.sync_every = begin.sync_every;
        wal.damaged = self.known.damaged || new_damage || may_be_lost;
        let mut recovered =
            Recovered { partitions: BTreeMap::new(), events: self.events, damaged: wal.damaged };
        for (partition, replay) in self.partitions {
            let (log, state) = replay.resume();
            wal.partitions.insert(partition, log);
            recovered.partitions.insert(partition, state);
        }
        let oldest = self.known.oldest;
        for &(segment, _) in &self.segments {
            if segment >= oldest && self.replayed.contains(&segment) {
                let end = self.ends[&segment];
                wal.segments.push_back((segment, end));
                wal.bytes += end;
            } else {
                unused_files.push(FileId::Segment(segment));
            }
        }
        // Removed later: until the new segment is durable, another recovery may need them.
        wal.unused_files = unused_files;
        wal.holes = self.known.holes;
        wal.oldest = oldest;
        // They may have been read from a cache: only a sync makes them durable.
        for Tail { segment, end, .. } in self.known.unsynced.into_iter().chain([self.tail]) {
            if end > 0 && wal.segments.iter().any(|needed| needed.0 == segment) {
                wal.syncs.full_segments.push_back(Position { segment, offset: end });
            }
        }
        let last = self.known.boot;
        let boot = Boot::new(number, begin.salt);
        wal.previous_boot = last;
        wal.boots = self.known.boots;
        // Below the level of release 0.8 there is no list, and after damage it may have a gap.
        if wal.boots.own.last() != Some(&last) {
            wal.boots.own = [last].into();
        }
        wal.begin_boot(number, boot, self.tail);
        wal.trim_due = true;
        (recovered, wal)
    }

    /// Searches a segment for the last valid header.
    fn search_header(&mut self, newest: usize, file: &FileContent<'_>) -> Result<(), WalError> {
        self.unsearched = newest;
        let number = self.segments[newest].0;
        if let Some(header) = scan::first_header(number, &file.bytes)? {
            // A header at the start of a segment is valid whatever follows, so the search ends.
            header.check(self.version, self.identity)?;
            self.use_header(number, header);
            return Ok(());
        }
        let scanned = self.scan(newest, file)?;
        if scanned.may_be_valid()
            && let Some(header) = scanned.header()
        {
            self.use_header(number, header.clone());
        }
        Ok(())
    }

    /// Uses the last valid header.
    fn use_header(&mut self, segment: u64, header: Header) {
        self.unsearched = 0;
        self.last_header = (segment, header.previous.segment);
        // A torn tail may void the trim behind `oldest`. The list shrinks only after a durable one.
        let listed = header.ends.iter().map(|(number, _)| *number);
        let needed = listed.fold(header.oldest.min(header.previous.segment), u64::min);
        let old = self.segments.extract_if(.., |(number, _)| *number < needed);
        self.leftovers = old.map(|(number, _)| FileId::Segment(number)).collect();
        self.listed_holes = header.holes;
        self.ends = header.ends.into_iter().collect();
    }

    fn scan(&mut self, at: usize, file: &FileContent<'_>) -> Result<Scanned, WalError> {
        let (number, size) = self.segments[at];
        let nothing = file.unreadable.is_some() && file.bytes.is_empty() && size > 0;
        let all_counts = self.listed_holes.iter().all(|hole| hole.segment != number);
        let mut scanned = match self.scans.take(number, &file.bytes).filter(|_| all_counts) {
            _ if nothing => Scanned::unreadable(number),
            Some(earlier) => earlier.read_on(&file.bytes, &self.listed_holes)?,
            None => Scanned::new(number, &file.bytes, &self.listed_holes)?,
        };
        if let Some(end) = self.synced_end.filter(|end| end.segment == number) {
            scanned.was_synced_until(end.offset);
        }
        if let Some(end) = file.unreadable {
            scanned.is_unreadable_until(end);
        }
        scanned.header().map_or(Ok(()), |header| header.check(self.version, self.identity))?;
        Ok(scanned)
    }

    fn feed_segment(&mut self, file: &FileContent<'_>) -> Result<(), WalError> {
        let scanned = self.scan(self.fed, file)?;
        self.fed += 1;
        if let Some(header) = scanned.header() {
            if header.is_early && self.is_void(&scanned) {
                return Ok(());
            }
            self.replay_before(header.previous);
        }
        self.unreplayed.push(scanned);
        Ok(())
    }

    /// Whether an early segment is part of a torn tail. A later header has the decision.
    fn is_void(&self, early: &Scanned) -> bool {
        let (last, before_last) = self.last_header;
        if early.number == last {
            return self.unreplayed.last().is_some_and(|before| early.follows_torn_tail(before));
        }
        early.number != before_last && !self.ends.contains_key(&early.number)
    }

    /// Replays the segments before a header, which records where the log ended.
    fn replay_before(&mut self, previous: Tail) {
        let mut found = previous.segment == 0 || self.fed == 1;
        // A torn segment in between may have had the same `previous`.
        found |= self.replayed.contains(&previous.segment);
        for scanned in core::mem::take(&mut self.unreplayed) {
            if scanned.number > previous.segment {
                // It was empty or torn when the next segment was begun.
                continue;
            }
            if scanned.number == previous.segment {
                found = true;
                if previous.chain != 0 && scanned.tail(previous.end).chain != previous.chain {
                    let segment = previous.segment;
                    let to = previous.end;
                    self.found_holes.push(Hole { segment, from: to - to.min(1), to });
                }
                self.replay_segment(scanned, previous.end);
            } else {
                let end = self.end_of(&scanned).0;
                self.replay_segment(scanned, end);
            }
        }
        if !found {
            self.found_holes.push(Hole { segment: previous.segment, from: 0, to: u64::MAX });
        }
    }

    /// Replays the segments after the last header.
    fn replay_last(&mut self) {
        while self.unreplayed.last().is_some_and(|last| !last.may_be_valid()) {
            let last = self.unreplayed.pop().expect("there is a last segment");
            self.events.push(Event::TornTail { file: FileId::Segment(last.number), offset: 0 });
        }
        for scanned in core::mem::take(&mut self.unreplayed) {
            let (end, torn) = self.end_of(&scanned);
            if torn {
                let file = FileId::Segment(scanned.number);
                self.events.push(Event::TornTail { file, offset: end });
            }
            self.replay_segment(scanned, end);
        }
    }

    /// The end of the valid part of a segment without a later header, and whether a torn tail
    /// follows.
    fn end_of(&self, scanned: &Scanned) -> (u64, bool) {
        self.ends.get(&scanned.number).map_or_else(|| scanned.end(), |end| (*end, false))
    }

    /// Replays the records of a segment before `end`.
    fn replay_segment(&mut self, scanned: Scanned, end: u64) {
        self.tail = scanned.tail(end);
        self.replayed.push(scanned.number);
        self.ends.insert(scanned.number, end);
        self.found_holes.extend(scanned.holes(end));
        for item in &scanned.items {
            match *item {
                Item::Record { from, end: to, content, .. } if to <= end => match content {
                    Content::Nothing => {}
                    Content::Entry(_) if self.mode == Mode::HardStates => {}
                    Content::Entry(head) => {
                        let position = Position { segment: scanned.number, offset: from };
                        self.partition(head.partition).append(position, head, to - from);
                    }
                    Content::Other(at) => self.apply(&scanned.others[at as usize]),
                },
                Item::Record { .. } | Item::Hole { .. } => {}
            }
        }
        if self.mode != Mode::All {
            self.scans.insert(scanned);
        }
    }

    fn apply(&mut self, record: &Record<'_>) {
        match *record {
            Record::Header(ref header) => self.apply_header(header),
            Record::Partition(state) => {
                let replay = self.partition(state.partition);
                replay.damaged = state.damaged;
                replay.hard_state = (state.term, state.vote);
                replay.snapshot = state.snapshot;
                replay.discard_before(state.valid_from);
            }
            Record::HardState { partition, term, vote } => {
                self.partition(partition).hard_state = (term, vote);
            }
            Record::Snapshot { partition, valid_from, snapshot } => {
                let replay = self.partition(partition);
                replay.snapshot = Some(snapshot);
                replay.discard_before(valid_from);
            }
            Record::Repaired(partition) => self.partition(partition).damaged = false,
            Record::Boots(ref boots) => self.known.boots.clone_from(boots),
            Record::Commit(partition, entry) => self.partition(partition).commit = entry,
            Record::Trim(oldest) => self.known.oldest = self.known.oldest.max(oldest),
            Record::Entry { .. } | Record::Mark(_) | Record::Gap(_) => {
                unreachable!("`others` has no such records")
            }
        }
    }

    fn apply_header(&mut self, header: &Header) {
        self.known.holes.clone_from(&header.holes);
        self.known.oldest = self.known.oldest.max(header.oldest);
        self.known.damaged = header.damaged;
        self.known.boot = header.boot;
        self.known.unsynced = header.is_early.then_some(header.previous);
    }

    fn partition(&mut self, partition: PartitionId) -> &mut PartitionReplay {
        let damaged = self.known.damaged;
        self.partitions.entry(partition).or_insert_with(|| PartitionReplay::new(damaged))
    }

    fn choose_snapshots(&mut self) {
        if self.mode == Mode::HardStates {
            return;
        }
        let ring = self.partitions.get(&PartitionId::RING_COPY).and_then(|it| it.snapshot);
        self.ring_term = ring.map(|file| file.term);
        for (&partition, replay) in self.partitions.iter().rev() {
            self.with_gaps.extend(replay.has_gap().then_some(partition));
            let Some(snapshot) = replay.snapshot else { continue };
            let file = snapshot.file_id(partition);
            // Salvage also reads a missing snapshot, as one without readable chunks.
            if self.salvage || self.snapshots.contains(&file) {
                self.to_read.push(SnapshotLoad::new(partition, snapshot));
            } else {
                self.events.push(Event::Damaged { file, offset: 0 });
            }
        }
        // The ring comes first, because it says what the other partitions are.
        self.to_read.sort_by_key(|snapshot| snapshot.partition == PartitionId::RING_COPY);
    }

    fn next_number(&self) -> u64 {
        let listed = self.segments.last().map_or(0, |segment| segment.0);
        let synced = self.synced_end.map_or(0, |end| end.segment);
        listed.max(synced).max(self.known.oldest).max(self.known.boot.number()) + 1
    }
}
