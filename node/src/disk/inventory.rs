//! The files that the folder of a running engine must have.
//!
//! Names, sizes and a few bytes identify them. Inode numbers would not: some file systems change
//! them, and a file that is overwritten keeps its own.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

use driftless_core::FileId;

use super::live::names_in;
use super::names::file_name;
use super::past::is_ring;

/// A record or a chunk begins with its length and checksum, within this many bytes.
const SAMPLE_BYTES: usize = 16;

/// What has happened to a file. The later one is the worse.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Fate {
    /// It was deleted, moved or emptied.
    Lost,
    /// Its name has other bytes, which may be all that somebody has of them.
    Replaced,
}

/// The files of one engine. The writers tell it of a file after they have created or written it,
/// and before they remove it. So a check beside them never asks for more than is there.
#[derive(Debug)]
pub(super) struct Inventory {
    folder: PathBuf,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    files: BTreeMap<FileId, Known>,
    last_generation: u64,
}

#[derive(Clone, Copy, Debug)]
struct Known {
    /// Tells apart the contents that one name has had.
    generation: u64,
    length: u64,
    /// The last write, and the last one before the previous check. The engine's next write gives
    /// an emptied file its length back, so only the earlier sample shows that.
    latest: Option<Sample>,
    earlier: Option<Sample>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Sample {
    offset: u64,
    bytes: [u8; SAMPLE_BYTES],
}

impl Inventory {
    /// Begins with the files that the folder has, and their sizes.
    pub(super) fn new(folder: PathBuf, listing: &[(FileId, u64)]) -> Self {
        let this = Self { folder, state: Mutex::default() };
        for &(file, length) in listing {
            this.note_content(file, length);
        }
        this
    }

    pub(super) fn has(&self, file: FileId) -> bool {
        self.lock().files.contains_key(&file)
    }

    pub(super) fn has_ring(&self) -> bool {
        self.lock().files.keys().copied().any(is_ring)
    }

    /// A file is new, or is about to be overwritten or cut. It keeps at least `length` bytes.
    pub(super) fn note_content(&self, file: FileId, length: u64) {
        let mut state = self.lock();
        state.last_generation += 1;
        let known =
            Known { generation: state.last_generation, length, latest: None, earlier: None };
        state.files.insert(file, known);
    }

    /// A file was written up to `end`, beginning with `head` at `offset`.
    pub(super) fn note_write(&self, file: FileId, offset: u64, head: Head, end: u64) {
        if let Some(known) = self.lock().files.get_mut(&file) {
            known.length = known.length.max(end);
            known.latest = head.0.map(|bytes| Sample { offset, bytes }).or(known.latest);
        }
    }

    /// A file is about to be removed.
    pub(super) fn forget(&self, file: FileId) {
        self.lock().files.remove(&file);
    }

    /// Checks a name before it is opened for writing or removed. That of a new file must be free.
    /// The newest segment shows whether the folder is still this engine's: an older copy of it has
    /// some of the same files, and lacks the new ones too.
    pub(super) fn check_one(&self, file: FileId) -> Option<(Fate, FileId)> {
        let (known, newest) = {
            let files = &self.lock().files;
            (files.get(&file).copied(), newest_segment(files).map(|it| (it, files[&it])))
        };
        let own = match known {
            Some(known) => self.check(file, &known, true),
            None => self.path(file).exists().then_some((Fate::Replaced, file)),
        };
        own.max(newest.and_then(|(newest, known)| self.check(newest, &known, true)))
    }

    /// Checks all files. Returns the one with the worst fate.
    pub(super) fn check_all(&self) -> Option<(Fate, FileId)> {
        let files = {
            let mut state = self.lock();
            let files = state.files.clone();
            state.files.values_mut().for_each(|known| known.earlier = known.latest);
            files
        };
        // The size of the newest segment says little, because of the zeros ahead of the log.
        let newest = newest_segment(&files);
        let found = files.iter().filter_map(|(&file, known)| {
            self.check(file, known, known.latest != known.earlier || Some(file) == newest)
        });
        found.max()
    }

    /// A segment or snapshot in the folder that is none of these. No removal may be under way.
    pub(super) fn stranger(&self) -> io::Result<Option<FileId>> {
        let names = names_in(&self.folder)?;
        let state = self.lock();
        Ok(names.into_iter().find(|file| !state.files.contains_key(file)))
    }

    /// Checks a file beside its writer, which may remove it meanwhile. `reads`: also its samples.
    fn check(&self, file: FileId, known: &Known, reads: bool) -> Option<(Fate, FileId)> {
        let fate = self.compare(file, known, reads)?;
        let now = self.lock().files.get(&file).map(|it| it.generation);
        (now == Some(known.generation)).then_some((fate, file))
    }

    /// An error that says nothing about the bytes gives `None`. Writes report it.
    fn compare(&self, file: FileId, known: &Known, reads: bool) -> Option<Fate> {
        let path = self.path(file);
        let length = match fs::metadata(&path) {
            Ok(facts) => facts.len(),
            Err(error) => return is_gone(&error).then_some(Fate::Lost),
        };
        let read = |offset| {
            let mut bytes = [0; SAMPLE_BYTES];
            File::open(&path).ok()?.read_exact_at(&mut bytes, offset).ok().map(|()| bytes)
        };
        let differs = |sample: &Sample| read(sample.offset).is_some_and(|it| it != sample.bytes);
        let samples = [known.earlier, known.latest];
        let is_intact = length >= known.length && !(reads && samples.iter().flatten().any(differs));
        if is_intact {
            return None;
        }
        let is_emptied = length == 0 || read(0) == Some([0; SAMPLE_BYTES]);
        Some(if is_emptied { Fate::Lost } else { Fate::Replaced })
    }

    fn path(&self, file: FileId) -> PathBuf {
        self.folder.join(file_name(file))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn newest_segment(files: &BTreeMap<FileId, Known>) -> Option<FileId> {
    files.keys().copied().rfind(|file| matches!(file, FileId::Segment(_)))
}

/// The first bytes of a write. Zeros are no sample, because later records replace them.
#[derive(Clone, Copy, Debug)]
pub(super) struct Head(Option<[u8; SAMPLE_BYTES]>);

impl Head {
    pub(super) fn of(bytes: &[u8]) -> Self {
        Self(bytes.first_chunk().copied().filter(|head| *head != [0; SAMPLE_BYTES]))
    }
}

pub(super) fn is_gone(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    type Slip<'a> = &'a dyn Fn(&Path);

    const LOG: FileId = FileId::Segment(1);

    /// Writes 32 equal bytes as the engine does: through a handle, whatever has the name by now.
    fn write(inventory: &Inventory, open: &File, offset: u64, byte: u8) {
        open.write_all_at(&[byte; 32], offset).unwrap();
        inventory.note_write(LOG, offset, Head::of(&[byte; 32]), offset + 32);
    }

    #[test]
    fn each_slip_has_its_fate_also_if_writes_go_on() {
        let older_copy = [[1; 32], [0; 32], [0; 32]].concat();
        let slips: [(Slip<'_>, _); 6] = [
            (&|_| (), None),
            (&|path| fs::remove_file(path).unwrap(), Some(Fate::Lost)),
            (&|path| fs::write(path, b"").unwrap(), Some(Fate::Lost)),
            (&|path| fs::write(path, [1; 32]).unwrap(), Some(Fate::Replaced)),
            (&|path| fs::write(path, &older_copy).unwrap(), Some(Fate::Replaced)),
            (&|path| fs::write(path, [9; 200]).unwrap(), Some(Fate::Replaced)),
        ];
        let folder = std::env::temp_dir().join(format!("driftless-fates-{}", std::process::id()));
        fs::create_dir_all(&folder).unwrap();
        for (number, (slip, fate)) in slips.into_iter().enumerate() {
            for goes_on in [false, true] {
                let inventory = Inventory::new(folder.clone(), &[(LOG, 0)]);
                let open = File::create(inventory.path(LOG)).unwrap();
                for (offset, byte) in [(0, 1), (32, 2), (64, 0)] {
                    write(&inventory, &open, offset, byte);
                }
                assert_eq!(inventory.check_all(), None);
                slip(&inventory.path(LOG));
                if goes_on {
                    write(&inventory, &open, 64, 3);
                }
                let expected = fate.map(|it| (it, LOG));
                assert_eq!(inventory.check_one(FileId::Segment(2)), expected, "slip {number}");
                assert_eq!(inventory.check_all(), expected, "slip {number}");
            }
        }
        fs::remove_dir_all(&folder).unwrap();
    }
}
