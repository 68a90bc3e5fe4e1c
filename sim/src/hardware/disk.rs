//! A simulated disk. A power cut loses or tears unsynced writes, sector by sector, and faults
//! damage synced ones. A page cache in front of it outlives the process. After a failed sync it
//! still shows the lost bytes.

mod page_cache;
mod retained;

use std::collections::VecDeque;
use std::ops::Range;

use driftless_core::config::SyncedEnd;
use driftless_core::rng::Rng;
use driftless_core::{FileContent, FileId};

use crate::pool::Pool;
use retained::Retained;

/// Unit in which a disk writes or loses bytes.
const SECTOR: usize = 512;
/// The most removed files that a power cut may bring back, because the directory was not synced.
const REMEMBERED: usize = 3;
/// Initial capacity of a segment, in bytes: most do not exceed it.
const USUAL: usize = 16 << 10;
/// The number of newest writes to a file that a misdirected write may choose from.
const PLACED: usize = 32;

/// The files of one engine.
#[derive(Clone, Debug, Default)]
pub(crate) struct Disk {
    files: Vec<File>,
    removed: Vec<File>,
    /// Durable files as of the last copy.
    copied: Vec<(FileId, Vec<u8>)>,
    /// The end that is stored beside the log, now and in the copy. A real disk may keep an earlier
    /// one, which claims less.
    pub(crate) synced_end: Option<SyncedEnd>,
    copied_end: Option<SyncedEnd>,
    /// Whether it has the file `accepted-loss`, and no damage that this file does not list.
    pub(crate) has_accepted_loss: bool,
    /// Whether durable bytes were changed, other than by appending, since the last call of
    /// [`Disk::has_changed`].
    changed: bool,
    /// Whether a fault has ever damaged or replaced durable bytes.
    was_damaged: bool,
    retained: Retained,
}

/// One file: its durable bytes, and its writes that are still in memory.
#[derive(Clone, Debug)]
struct File {
    id: FileId,
    durable: Vec<u8>,
    /// Whether the directory entry is durable.
    named: bool,
    pending: VecDeque<Pending>,
    /// The bytes in the page cache, if they differ from the durable ones. Some of it will never be
    /// written.
    cached: Option<Vec<u8>>,
    /// Offset and length of the newest durable writes.
    placed: VecDeque<(usize, usize)>,
    /// Durable length as of the last sync, without padding.
    synced: usize,
    /// The value of `synced` at the last write. The next write records it.
    known: usize,
    /// Below this offset, recovery can tell damage from a torn tail. A durable write has recorded
    /// that the log was synced up to here.
    provable: usize,
    /// A latent read error: recovery cannot read it.
    unreadable: bool,
    /// The offset and true bytes of an unreadable part. There are zeros in its place.
    hidden: Option<(usize, Vec<u8>)>,
}

#[derive(Clone, Debug)]
struct Pending {
    offset: u64,
    bytes: Vec<u8>,
    /// The synced length that this write records.
    known_synced: usize,
    /// Whether it consists of zeros ahead of the log.
    is_padding: bool,
}

/// How a disk damages acknowledged bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Damage {
    /// Some bits flip.
    Rot,
    /// An acknowledged write never reached the disk: there are zeros in its place.
    LostWrite,
    /// A write went to another offset of the same file.
    Misdirected,
    /// The file cannot be read.
    Unreadable,
    /// A sector of the file cannot be read, or nothing from there on.
    UnreadablePart,
    /// The file is an old copy: its later part is missing. The newest segment may have zeros there,
    /// or be missing as a whole.
    OldCopy,
    /// Some bits flip in the file of the ring, and in another file of that engine.
    RotWithRing,
    /// All files are gone.
    Wiped,
    /// All files are as they were at the last copy.
    PutBack,
    /// The same, and the files that were there become the copy: a volume is mounted or unmounted.
    Swapped,
}

impl Damage {
    /// All kinds of damage to one file.
    pub(crate) const ALL: [Self; 6] = [
        Self::Rot,
        Self::LostWrite,
        Self::Misdirected,
        Self::Unreadable,
        Self::UnreadablePart,
        Self::OldCopy,
    ];
    /// All kinds of loss of a whole disk.
    pub(crate) const WHOLE: [Self; 3] = [Self::Wiped, Self::PutBack, Self::Swapped];

    /// The name in scenarios and traces.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Rot => "rot",
            Self::LostWrite => "lost-write",
            Self::Misdirected => "misdirected",
            Self::Unreadable => "unreadable",
            Self::UnreadablePart => "unreadable-part",
            Self::OldCopy => "old-copy",
            Self::RotWithRing => "rot-with-ring",
            Self::Wiped => "wiped",
            Self::PutBack => "put-back",
            Self::Swapped => "swapped",
        }
    }
}

/// The effect of a power cut on unsynced writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cut {
    /// All of them are lost.
    Clean,
    /// Each sector is kept, lost or torn, in any order.
    Torn,
}

impl Disk {
    /// The synced length that the next write to a file records.
    pub(crate) fn known_synced(&mut self, id: FileId) -> usize {
        let file = self.files.iter_mut().rfind(|file| file.id == id);
        file.map_or(0, |file| std::mem::replace(&mut file.known, file.synced))
    }

    /// Takes a write, which is not durable yet. For `known_synced`, see [`Disk::known_synced`].
    pub(crate) fn write(&mut self, id: FileId, offset: u64, bytes: Vec<u8>, known_synced: usize) {
        let write = Pending { offset, bytes, known_synced, is_padding: false };
        self.file_or_new(id).pending.push_back(write);
    }

    /// Takes zeros ahead of the log. A power cut tears them like any other write.
    pub(crate) fn pad(&mut self, id: FileId, zeros: Range<u64>) {
        let offset = zeros.start;
        let bytes = vec![0; (zeros.end - zeros.start) as usize];
        let write = Pending { offset, bytes, known_synced: 0, is_padding: true };
        self.file_or_new(id).pending.push_back(write);
    }

    /// Completes a sync of all writes to a file.
    pub(crate) fn synced(&mut self, pool: &mut Pool, id: FileId) {
        self.sync_first(self.unsynced_writes(id), pool, id);
    }

    pub(crate) fn unsynced_writes(&self, id: FileId) -> usize {
        self.files.iter().rfind(|file| file.id == id).map_or(0, |file| file.pending.len())
    }

    /// Completes a sync that began when the file had this many unsynced writes.
    pub(crate) fn sync_first(&mut self, writes: usize, pool: &mut Pool, id: FileId) {
        let file = self.file_or_new(id);
        for write in file.pending.drain(..writes.min(file.pending.len())) {
            put(&mut file.durable, write.offset as usize, &write.bytes);
            if write.is_padding {
                continue;
            }
            file.synced = file.synced.max(write.offset as usize + write.bytes.len());
            if file.placed.len() == PLACED {
                file.placed.pop_front();
            }
            file.placed.push_back((write.offset as usize, write.bytes.len()));
            file.provable = file.provable.max(write.known_synced);
            pool.give(write.bytes);
        }
        if !file.named {
            // The first sync of a file syncs its directory too, which makes earlier removals
            // durable.
            file.named = true;
            self.removed.clear();
        }
    }

    /// Deletes a file. A power cut may bring it back.
    pub(crate) fn remove(&mut self, pool: &mut Pool, id: FileId) {
        let Some(at) = self.files.iter().position(|file| file.id == id) else { return };
        let mut file = self.files.remove(at);
        self.retained.keep(&file);
        for write in file.pending.drain(..) {
            pool.give(write.bytes);
        }
        if file.named && self.removed.len() < REMEMBERED {
            self.removed.push(file);
        }
    }

    /// Makes all written bytes durable, as a clean stop does. A kill leaves the disk as it is.
    pub(crate) fn process_gone(&mut self, pool: &mut Pool) {
        for file in &mut self.files {
            file.write_back(pool);
            file.named = true;
        }
        self.removed.clear();
    }

    /// Power is lost. Returns the number of torn sectors.
    pub(crate) fn power_cut(&mut self, pool: &mut Pool, how: Cut, rng: &mut Rng) -> u64 {
        let mut torn = 0;
        for file in &mut self.files {
            self.changed |= how == Cut::Torn && !file.pending.is_empty();
            torn += file.lose_pending(pool, how, rng);
            file.cached = None;
        }
        self.files.retain(|file| file.named || (how == Cut::Torn && rng.chance(1, 2)));
        for file in self.removed.drain(..) {
            let back = how == Cut::Torn && rng.chance(1, 2);
            if back && !self.files.iter().any(|other| other.id == file.id) {
                self.files.push(file);
            }
        }
        for file in &mut self.files {
            file.named = true;
        }
        torn
    }

    /// A device error: only part of the unsynced bytes is on disk. The page cache shows all of them
    /// and marks them as written (Rebello and others, ATC 2020).
    pub(crate) fn failed(&mut self, pool: &mut Pool, rng: &mut Rng) {
        self.changed = true;
        for file in self.files.iter_mut().filter(|file| !file.pending.is_empty()) {
            file.cached = Some(file.written());
            file.lose_pending(pool, Cut::Torn, rng);
        }
    }

    /// The process cuts off its unsynced writes after a device error.
    pub(crate) fn cut_unsynced(&mut self, pool: &mut Pool, rng: &mut Rng) {
        for file in &mut self.files {
            file.lose_pending(pool, Cut::Clean, rng);
        }
    }

    /// A process opens the disk. It syncs the directory, and drops the page cache.
    pub(crate) fn open(&mut self) {
        self.removed.clear();
        for file in &mut self.files {
            file.named = true;
            file.cached = None;
        }
    }

    /// Removes everything.
    pub(crate) fn wipe(&mut self) {
        self.changed = true;
        self.was_damaged = true;
        self.retained = Retained::default();
        self.synced_end = None;
        self.has_accepted_loss = false;
        self.files.clear();
        self.removed.clear();
    }

    /// Copies the files, for [`Disk::put_back`].
    pub(crate) fn copy(&mut self) {
        let durable = self.files.iter().filter(|file| file.named);
        self.copied = durable.map(|file| (file.id, file.durable.clone())).collect();
        self.copied_end = self.synced_end;
    }

    /// Replaces all files by the copy.
    pub(crate) fn put_back(&mut self) {
        self.wipe();
        self.synced_end = self.copied_end;
        for (id, durable) in self.copied.clone() {
            let synced = durable.len();
            let provable = durable.len();
            self.files.push(File { durable, named: true, synced, provable, ..File::new(id) });
        }
    }

    /// Exchanges the durable files with the copy.
    pub(crate) fn swap(&mut self) {
        let earlier = std::mem::take(&mut self.copied);
        let earlier_end = self.copied_end;
        self.copy();
        let present = std::mem::replace(&mut self.copied, earlier);
        let present_end = std::mem::replace(&mut self.copied_end, earlier_end);
        self.put_back();
        self.copied = present;
        self.copied_end = present_end;
    }

    /// Damages one of the wanted files, at a place where recovery can tell damage from a torn tail.
    /// Returns the file and offset; `None` if there is no such place.
    pub(crate) fn damage_one_of(
        &mut self,
        how: Damage,
        rng: &mut Rng,
        is_wanted: impl Fn(FileId) -> bool,
    ) -> Option<(FileId, u64)> {
        self.has_accepted_loss = false;
        if how == Damage::OldCopy
            && let Some((newest, end)) = self.synced_end.map(SyncedEnd::place)
            && is_wanted(newest)
            && rng.chance(1, 2)
        {
            return self.lose_end(newest, end, rng).map(|at| (newest, at));
        }
        // A segment's end is certain only if a later segment certainly exists.
        let sure = self.files.iter().filter(|file| file.provable > 0);
        let newest = sure.filter_map(|file| segment(file.id)).max();
        let can = |file: &File| {
            let last = segment(file.id).is_some_and(|number| Some(number) >= newest);
            let whole = matches!(how, Damage::Unreadable | Damage::OldCopy);
            is_wanted(file.id)
                && file.reach(how) >= 64
                && !(whole && last)
                && !file.unreadable
                && file.hidden.is_none()
        };
        let count = self.files.iter().filter(|file| can(file)).count() as u64;
        if count == 0 {
            return None;
        }
        let chosen = rng.up_to(count - 1) as usize;
        let file = self.files.iter_mut().filter(|file| can(file)).nth(chosen)?;
        self.changed = true;
        self.was_damaged = true;
        let at = file.damage(how, rng);
        Some((file.id, at as u64))
    }

    /// Names and sizes of all files, in order.
    pub(crate) fn listing(&self) -> Vec<(FileId, u64)> {
        let mut listing: Vec<_> =
            self.files.iter().map(|file| (file.id, file.seen().len() as u64)).collect();
        listing.sort_unstable();
        listing
    }

    /// The content of a file, as recovery reads it.
    pub(crate) fn read(&self, id: FileId) -> FileContent<'_> {
        let file = self.files.iter().find(|file| file.id == id && !file.unreadable);
        let hidden = file.and_then(|file| file.hidden.as_ref());
        let mut content = FileContent::from(file.map(File::seen));
        content.unreadable =
            hidden.map(|(at, bytes)| (at + bytes.len()) as u64).or(content.unreadable);
        content
    }

    /// Names and sizes of the files that a clean power cut would leave now.
    pub(crate) fn durable_listing(&self) -> Vec<(FileId, u64)> {
        let mut listing: Vec<_> = self
            .files
            .iter()
            .filter(|file| file.named)
            .map(|file| (file.id, file.durable.len() as u64))
            .collect();
        listing.sort_unstable();
        listing
    }

    /// The bytes of a file that a clean power cut would leave now.
    pub(crate) fn durable(&self, id: FileId) -> Option<&[u8]> {
        let file = self.files.iter().find(|file| file.id == id)?;
        (!file.unreadable).then_some(file.durable.as_slice())
    }

    /// Whether durable bytes were changed, other than by appending, since the last call.
    pub(crate) fn has_changed(&mut self) -> bool {
        std::mem::take(&mut self.changed)
    }

    pub(crate) fn was_damaged(&self) -> bool {
        self.was_damaged
    }

    /// Whether an engine has completed a sync of any of its files.
    pub(crate) fn was_synced(&self) -> bool {
        self.files.iter().any(|file| !file.placed.is_empty())
    }

    /// An operator has replaced the unreadable files.
    pub(crate) fn readable_again(&mut self) {
        for file in &mut self.files {
            file.unreadable = false;
            if let Some((at, bytes)) = file.hidden.take() {
                put(&mut file.durable, at, &bytes);
                self.changed = true;
            }
        }
    }

    /// Loses a segment from some offset below `end` on. Returns that offset.
    fn lose_end(&mut self, id: FileId, end: u64, rng: &mut Rng) -> Option<u64> {
        let place = self.files.iter().position(|file| file.id == id)?;
        let file = &mut self.files[place];
        let last = file.durable.iter().take(end as usize).rposition(|byte| *byte != 0)?;
        // Mostly only the last few records.
        let max = if rng.chance(3, 4) { last.min(SECTOR) } else { last };
        let at = last - rng.up_to(max as u64) as usize;
        self.changed = true;
        self.was_damaged = true;
        file.cached = None;
        match rng.up_to(4) {
            0 => {
                self.files.remove(place);
                return Some(0);
            }
            1 | 2 => file.durable[at..].fill(0),
            _ => file.durable.truncate(at),
        }
        Some(at as u64)
    }

    fn file_or_new(&mut self, id: FileId) -> &mut File {
        // Most writes go to the newest file.
        let at = self.files.iter().rposition(|file| file.id == id).unwrap_or_else(|| {
            self.files.push(File::new(id));
            self.files.len() - 1
        });
        &mut self.files[at]
    }
}

impl File {
    fn new(id: FileId) -> Self {
        Self {
            id,
            durable: Vec::with_capacity(if segment(id).is_some() { USUAL } else { 0 }),
            named: false,
            pending: VecDeque::new(),
            cached: None,
            placed: VecDeque::with_capacity(PLACED),
            synced: 0,
            known: 0,
            provable: 0,
            unreadable: false,
            hidden: None,
        }
    }

    /// The bytes that a process reads.
    fn seen(&self) -> &[u8] {
        self.cached.as_ref().unwrap_or(&self.durable)
    }

    /// Loses unsynced writes, in whole or in part. Returns the number of torn sectors.
    fn lose_pending(&mut self, pool: &mut Pool, how: Cut, rng: &mut Rng) -> u64 {
        let mut torn = 0;
        while !self.pending.is_empty() {
            let at = rng.up_to(self.pending.len() as u64 - 1) as usize;
            let write = self.pending.swap_remove_back(at).expect("it is in range");
            if how == Cut::Torn {
                torn += tear(&mut self.durable, &write, rng);
            }
            pool.give(write.bytes);
        }
        self.synced = self.durable.len();
        torn
    }

    /// Length of the part that may be damaged. Beyond it, only a read error is certainly no torn
    /// tail.
    fn reach(&self, how: Damage) -> usize {
        let by_proof = segment(self.id).is_some() && how != Damage::UnreadablePart;
        let length = if by_proof { self.provable } else { self.synced };
        length.min(self.durable.len())
    }

    fn damage(&mut self, how: Damage, rng: &mut Rng) -> usize {
        let reach = self.reach(how);
        if how == Damage::Misdirected
            && rng.chance(1, 2)
            && let Some(at) = self.misplace(reach, rng)
        {
            return at;
        }
        let at = self.somewhere(reach, rng);
        let sector = at - at % SECTOR;
        let end = (sector + SECTOR).min(reach);
        match how {
            Damage::Rot | Damage::RotWithRing => {
                for _ in 0..=rng.up_to(3) {
                    let byte = rng.between(sector as u64, end as u64 - 1) as usize;
                    self.durable[byte] ^= 1 << rng.up_to(7);
                }
            }
            Damage::LostWrite => self.durable[sector..end].fill(0),
            Damage::Misdirected => {
                let from = rng.up_to((reach - (end - sector)) as u64) as usize;
                self.durable.copy_within(from..from + (end - sector), sector);
            }
            Damage::Unreadable => self.unreadable = true,
            Damage::UnreadablePart => {
                let end = if rng.chance(1, 2) { end } else { self.durable.len() };
                self.hidden = Some((sector, self.durable[sector..end].to_vec()));
                self.durable[sector..end].fill(0);
            }
            Damage::OldCopy => self.durable.truncate(at),
            Damage::Wiped | Damage::PutBack | Damage::Swapped => {
                unreachable!("these damage whole disks")
            }
        }
        at
    }

    /// A byte below `reach`, in a sector that is not all zeros: damage there would change nothing.
    fn somewhere(&self, reach: usize, rng: &mut Rng) -> usize {
        let sectors = || self.durable[..reach].chunks(SECTOR).enumerate();
        let filled = || sectors().filter(|(_, bytes)| bytes.iter().any(|byte| *byte != 0));
        let last = (filled().count() as u64).saturating_sub(1);
        let chosen = filled().nth(rng.up_to(last) as usize);
        let (number, bytes) = chosen.unwrap_or((0, &self.durable[..reach.min(SECTOR)]));
        number * SECTOR + rng.up_to(bytes.len() as u64 - 1) as usize
    }

    /// Copies a whole write over a later one of the same length, if there is such a pair.
    fn misplace(&mut self, reach: usize, rng: &mut Rng) -> Option<usize> {
        let mut twins = Vec::new();
        for (place, &(to, length)) in self.placed.iter().enumerate() {
            let earlier = self.placed.iter().take(place);
            let same = earlier.filter(|&&(from, other)| from < to && other == length);
            twins
                .extend(same.filter(|_| to + length <= reach).map(|&(from, _)| (from, to, length)));
        }
        let last = (twins.len() as u64).checked_sub(1)?;
        let (from, to, length) = twins[rng.up_to(last) as usize];
        self.durable.copy_within(from..from + length, to);
        Some(to)
    }
}

/// Keeps or loses each sector of a write, or fills it with noise from some byte on. Returns the
/// number of torn sectors.
fn tear(durable: &mut Vec<u8>, write: &Pending, rng: &mut Rng) -> u64 {
    let mut torn = 0;
    let mut done = 0;
    while done < write.bytes.len() {
        let here = write.offset as usize + done;
        let length = (SECTOR - here % SECTOR).min(write.bytes.len() - done);
        let sector = &write.bytes[done..done + length];
        match rng.up_to(3) {
            0 | 1 => put(durable, here, sector),
            2 => {
                put(durable, here, sector);
                let from = rng.up_to(length as u64 - 1) as usize;
                for byte in &mut durable[here + from..here + length] {
                    *byte = rng.bits() as u8;
                }
                torn += 1;
            }
            _ => {}
        }
        done += length;
    }
    torn
}

fn put(file: &mut Vec<u8>, offset: usize, bytes: &[u8]) {
    let end = offset + bytes.len();
    if end > file.capacity() {
        // Each step of growth copies the file, so the steps are large.
        file.reserve(3 * end);
    }
    if file.len() == offset {
        file.extend_from_slice(bytes);
        return;
    }
    if file.len() < end {
        file.resize(end, 0);
    }
    file[offset..end].copy_from_slice(bytes);
}

fn segment(id: FileId) -> Option<u64> {
    match id {
        FileId::Segment(number) => Some(number),
        FileId::Snapshot { .. } => None,
    }
}

#[cfg(test)]
mod tests;
