//! Copies the data directories of running nodes, so that their history can be read elsewhere.
//!
//! A copy is what a crash of its node could have left, so it reads like any stopped directory.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder};
use std::io::{self, Read};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use driftless_core::offline::WhichFlush;
use driftless_core::placement::KeyspaceSet;
use driftless_core::ring::Ring;
use driftless_core::{FileId, NodeId, WallTime};

use super::{Sources, Tell};
use crate::disk::live::{Listed, Listing};
use crate::disk::{
    IDENTITY, LogFolder, Stopped, directories_in, file_name, parse_name, private_draft,
};
use crate::system::usage::volume;

/// Allows for the clocks of nodes to differ from those of the leaders.
const MARGIN_MS: u64 = 60_000;
/// Attempts to copy a node that removes its files meanwhile.
const ATTEMPTS: usize = 5;
/// What errors call the copies.
const THESE: &str = "the files of the nodes";

/// A running node.
pub trait Remote {
    /// Lists its files.
    fn list(&mut self) -> io::Result<Listing>;
    /// Opens a file. `None` if the node no longer has it.
    fn open(&mut self, file: &Listed) -> io::Result<Option<Box<dyn Read + '_>>>;
    /// Learns how many bytes are about to be read.
    fn expect(&mut self, bytes: u64);
}

/// A folder with the copies of some nodes.
#[derive(Debug)]
pub struct Copies {
    folder: PathBuf,
    time: WallTime,
    keyspaces: KeyspaceSet,
    leaves_headroom: bool,
    /// Whether to leave out the retained files that the time does not seem to need.
    is_sparing: bool,
    has_spared: bool,
}

impl Copies {
    /// No copies yet, in an empty folder. They will serve to go back to `time`.
    pub fn new(folder: PathBuf, time: WallTime) -> Self {
        let keyspaces = KeyspaceSet::ALL;
        Self {
            folder,
            time,
            keyspaces,
            leaves_headroom: false,
            is_sparing: true,
            has_spared: false,
        }
    }

    /// The same if only some keyspaces matter.
    #[must_use]
    pub fn of_keyspaces(self, keyspaces: KeyspaceSet) -> Self {
        Self { keyspaces, ..self }
    }

    /// Lets a copy fail unless as much space stays free as its retained files take. With less, a
    /// node on the same volume would delete them.
    #[must_use]
    pub fn leaving_headroom(self) -> Self {
        Self { leaves_headroom: true, ..self }
    }

    /// Copies a node, or completes its copy. After an error, the node has no copy.
    pub fn add(&mut self, node: NodeId, remote: &mut impl Remote) -> io::Result<()> {
        let path = self.folder.join(format!("node{}", node.0));
        self.copy(&path, remote).inspect_err(|_| _ = fs::remove_dir_all(&path))
    }

    /// Lets [`Copies::add`] copy all files from now on. Returns whether it had left any out: the
    /// clock of a node may have given them wrong dates.
    pub fn stop_sparing(&mut self) -> bool {
        std::mem::take(&mut self.is_sparing) && self.has_spared
    }

    /// The newest ring, and the consensus partitions as they were at the time.
    pub fn open(&self, now: WallTime, tell: Tell<'_>) -> Result<(Ring, Sources), String> {
        let sources = self.survey()?;
        Ok((sources.ring.clone(), sources.go_back((self.time, self.keyspaces), now, THESE, tell)?))
    }

    /// The newest ring, and the keys that a flush has removed: see [`Sources::undo`].
    pub fn open_flush(&self, which: WhichFlush, tell: Tell<'_>) -> Result<(Ring, Sources), String> {
        let sources = self.survey()?;
        Ok((sources.ring.clone(), sources.before_flush((which, self.keyspaces), THESE, tell)?))
    }

    fn survey(&self) -> Result<Sources, String> {
        let directories = directories_in(&self.folder);
        if directories.is_empty() {
            return Err("no node has given its files".to_owned());
        }
        let directories = directories.iter().map(|path| Stopped::open(path));
        // Damage that matters shows in the choices.
        directories
            .collect::<Result<_, _>>()
            .and_then(|directories| Sources::survey(directories, false, &mut |_| ()))
            .map_err(|error| error.to_string())
    }

    /// All files arrive as retained ones. Those in use take their place once all are there.
    fn copy(&mut self, path: &Path, remote: &mut impl Remote) -> io::Result<()> {
        for _ in 0..ATTEMPTS {
            let Listing { identity, mut files, former } = remote.list()?;
            files.extend(former);
            if self.is_sparing {
                let all = files.len();
                files = needed(files, self.time);
                self.has_spared |= files.len() < all;
            }
            retain_all(path)?;
            if fetch(path, &files, self.headroom_for(&files), remote)? {
                for file in files.iter().filter(|it| it.removed_at_ms.is_none()) {
                    let [in_use, retained] = places(path, file)?;
                    fs::rename(retained, in_use)?;
                }
                return fs::write(path.join(IDENTITY), identity);
            }
        }
        Err(io::Error::other("it removes its files faster than they can be copied"))
    }

    /// The bytes that a copy of these files may still write.
    fn headroom_for(&self, files: &[Listed]) -> u64 {
        let retained = files.iter().filter(|it| it.removed_at_ms.is_some()).map(|it| it.bytes);
        let volume = volume(&self.folder).filter(|_| self.leaves_headroom);
        volume.map_or(u64::MAX, |it| it.free.saturating_sub(retained.sum()))
    }
}

/// The files that were in use around a time, all later segments, and the files in use now.
fn needed(mut files: Vec<Listed>, WallTime(time): WallTime) -> Vec<Listed> {
    files.sort_by_key(|file| file.removed_at_ms.unwrap_or(u64::MAX));
    // When the previous snapshot of each partition was replaced.
    let mut replaced = BTreeMap::new();
    files.retain(|file| {
        let Some(removed) = file.removed_at_ms else { return true };
        let created = match parse_name(&file.name) {
            Some(FileId::Snapshot { partition, .. }) => {
                replaced.insert((file.folder(), partition), removed)
            }
            _ => None,
        };
        removed + MARGIN_MS >= time && created.is_none_or(|at| at <= time + MARGIN_MS)
    });
    files
}

/// Fetches the files that a copy lacks. Returns false if one in use is gone.
fn fetch(
    path: &Path,
    files: &[Listed],
    headroom: u64,
    remote: &mut impl Remote,
) -> io::Result<bool> {
    let mut lacking = Vec::new();
    for file in files {
        let [_, place] = places(path, file)?;
        if !place.metadata().is_ok_and(|it| it.len() == file.bytes) {
            lacking.push((file, place));
        }
    }
    let bytes: u64 = lacking.iter().map(|(file, _)| file.bytes).sum();
    if bytes > headroom {
        let text = format!("it needs at least {} MB more", (bytes - headroom).div_ceil(1_000_000));
        return Err(io::Error::new(io::ErrorKind::StorageFull, text));
    }
    remote.expect(bytes);
    for (file, place) in lacking {
        let Some(bytes) = remote.open(file)? else {
            if file.removed_at_ms.is_none() {
                return Ok(false);
            }
            continue;
        };
        // A copy need not outlast a crash, so nothing is synced.
        let folder = place.parent().expect("it is in a folder");
        DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
        if io::copy(&mut bytes.take(file.bytes), &mut private_draft(&place)?)? < file.bytes {
            let text = format!("it has sent only a part of {}", file.name);
            return Err(io::Error::new(io::ErrorKind::UnexpectedEof, text));
        }
    }
    Ok(true)
}

/// Moves the files of an earlier copy to the retained ones.
fn retain_all(path: &Path) -> io::Result<()> {
    for [in_use, retained] in LogFolder::all(path, u8::MAX).map(|log| log.paths(path)) {
        for entry in fs::read_dir(in_use).into_iter().flatten() {
            let entry = entry?;
            if entry.path() != retained {
                fs::rename(entry.path(), retained.join(entry.file_name()))?;
            }
        }
    }
    Ok(())
}

/// The path of a file in a copy while it is in use, and once it is retained.
fn places(path: &Path, file: &Listed) -> io::Result<[PathBuf; 2]> {
    let unknown = || io::Error::other(format!("it lists the unknown file {:?}", file.name));
    let name = file_name(parse_name(&file.name).ok_or_else(unknown)?);
    Ok(file.folder().paths(path).map(|folder| folder.join(&name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listed(name: &str, removed_at_min: Option<u64>) -> Listed {
        let removed_at_ms = removed_at_min.map(|minutes| minutes * 60_000);
        Listed { engine: 0, former: None, name: name.to_owned(), bytes: 2, removed_at_ms }
    }

    #[test]
    fn only_the_files_for_the_time_are_needed() {
        let files = [
            ("segment-1.log", Some(5), false),
            ("snapshot-1-10.snap", Some(6), false),
            ("snapshot-1-20.snap", Some(10), true),
            ("snapshot-1-30.snap", Some(20), true),
            ("segment-2.log", Some(25), true),
            ("snapshot-1-40.snap", Some(30), false),
            ("snapshot-2-40.snap", Some(31), true),
            ("snapshot-1-50.snap", None, true),
        ];
        let all = files.iter().map(|(name, removed, _)| listed(name, *removed)).collect();
        let kept: Vec<_> = needed(all, WallTime(600_000)).into_iter().map(|it| it.name).collect();
        assert_eq!(kept, files.iter().filter(|it| it.2).map(|it| it.0).collect::<Vec<_>>());
    }

    /// Lists one snapshot after the other, and has only the last one. Its segment has grown since.
    struct Compacting(Vec<&'static str>);

    impl Remote for Compacting {
        fn list(&mut self) -> io::Result<Listing> {
            let files = vec![listed("segment-1.log", None), listed(self.0.remove(0), None)];
            Ok(Listing { identity: String::new(), files, former: Vec::new() })
        }

        fn open(&mut self, file: &Listed) -> io::Result<Option<Box<dyn Read + '_>>> {
            let exists = self.0.is_empty() || file.name == "segment-1.log";
            Ok(exists.then(|| Box::new(&b"abc"[..]) as _))
        }

        fn expect(&mut self, _bytes: u64) {}
    }

    #[test]
    fn a_copy_has_the_files_and_sizes_of_one_listing() {
        let folder = std::env::temp_dir().join(format!("driftless-copies-{}", std::process::id()));
        let mut copies = Copies::new(folder.clone(), WallTime(0));
        let mut add = |node, names: &[_]| copies.add(NodeId(node), &mut Compacting(names.to_vec()));
        add(1, &["snapshot-1-1.snap", "snapshot-1-2.snap"]).unwrap();
        let refusal = add(2, &["../node.toml"]).unwrap_err().to_string();
        let read = |name| fs::read(folder.join("node1/engine-0").join(name)).ok();
        let files = ["segment-1.log", "snapshot-1-1.snap", "snapshot-1-2.snap"].map(read);
        let nodes = directories_in(&folder).len();
        fs::remove_dir_all(&folder).unwrap();
        assert_eq!(files, [Some(b"ab".to_vec()), None, Some(b"ab".to_vec())]);
        assert_eq!((nodes, &*refusal), (1, "it lists the unknown file \"../node.toml\""));
    }
}
