//! What each slip does to a node, how it is undone, and what the node has to say about it.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use super::files::{self, Contents, Files, unless_gone};
use super::site::Site;
use super::{When, machine};

/// The file that fills a volume.
const FILLER: &str = "filler";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Harm {
    /// The files get these permissions.
    Mode(Files, u32),
    Delete(Files),
    Empty(Files),
    /// An earlier copy takes the place of the directory.
    OlderCopy,
    Unmount,
    FillDisk,
    /// The machine lacks the address of the node.
    NoNetwork,
    /// The name of the node does not resolve.
    NoDns,
}

impl Harm {
    /// Whether the node lacks files, rather than the right or the means to use them.
    pub(super) fn loses_files(self) -> bool {
        matches!(self, Self::Delete(_) | Self::Empty(_) | Self::Unmount)
    }

    pub(super) fn leaves_nothing(self) -> bool {
        matches!(self, Self::Delete(Files::Directory | Files::Contents) | Self::Unmount)
    }

    /// Whether one line of `words` has the cause and the next step.
    pub(super) fn is_explained(self, when: When, words: &str) -> bool {
        let pairs: &[[&str; 2]] = match (self, when) {
            (Self::Mode(..), _) => &[["Permission denied", "chown"]],
            (Self::FillDisk, _) => {
                &[["No space left", "free space"], ["disk is full", "add space"]]
            }
            (Self::NoNetwork, _) => &[["cannot listen", "network"]],
            (Self::NoDns, _) => &[["cannot resolve", "set advertise"]],
            (Self::OlderCopy, _) => &[["was replaced", "rescued"]],
            (Self::Unmount, When::Running) => &[["was unmounted", "mount that volume"]],
            (_, When::Running) => &[["was deleted or emptied", "start it again"]],
            _ if self.leaves_nothing() => {
                &[["found", "driftless found"], ["lost", "--accept-loss"]]
            }
            _ => &[["missing", "--accept-loss"]],
        };
        words.lines().any(|line| pairs.iter().any(|pair| pair.iter().all(|it| line.contains(it))))
    }

    /// Harms one node.
    pub(super) fn apply(self, site: &Site, at: usize) -> io::Result<Done> {
        let directory = site.cluster.data_dir(at);
        let mut done = Done { harm: self, at, paths: Vec::new(), contents: Contents::new() };
        match self {
            Self::Mode(files, mode) => {
                done.contents = files::read_all(std::slice::from_ref(&directory))?;
                done.paths = files.within(&directory)?;
                done.each(|path| fs::set_permissions(path, Permissions::from_mode(mode)))?;
            }
            Self::Delete(files) | Self::Empty(files) => {
                done.paths = files.within(&directory)?;
                done.contents = files::read_all(&done.paths)?;
                let empty = |path: &Path| File::options().write(true).open(path)?.set_len(0);
                if self == Self::Empty(files) {
                    done.each(empty)?;
                } else {
                    done.each(files::remove)?;
                }
            }
            Self::OlderCopy => {
                let copy = older_copy(&directory);
                let own = directory.with_extension("own");
                fs::rename(&directory, &own)?;
                fs::rename(copy, &directory)?;
                done.paths = Files::Engines.within(&directory)?;
                done.contents = files::read_all(&done.paths)?;
                files::remove(&own)?;
            }
            Self::Unmount => machine::unmount(&directory)?,
            Self::FillDisk => {
                let mut filler = File::create(directory.join(FILLER))?;
                let error = io::copy(&mut io::repeat(1), &mut filler).expect_err("it has no end");
                assert_eq!(error.kind(), io::ErrorKind::StorageFull, "{error}");
            }
            Self::NoNetwork => machine::set_address(at, false)?,
            Self::NoDns => machine::set_name(at, false)?,
        }
        Ok(done)
    }
}

/// Where the copy for [`Harm::OlderCopy`] waits.
pub(super) fn older_copy(directory: &Path) -> PathBuf {
    directory.with_extension("older")
}

/// A harm that one node has suffered.
#[derive(Debug)]
pub(super) struct Done {
    harm: Harm,
    at: usize,
    paths: Vec<PathBuf>,
    /// The bytes that were taken, or that the node must leave as they are.
    contents: Contents,
}

impl Done {
    /// Undoes it while no node runs. What was deleted under a running node is gone for good.
    pub(super) fn undo(&self, site: &Site, when: When) -> Result<(), String> {
        let undone = self.undo_in(&site.cluster.data_dir(self.at), when);
        undone.map_err(|error| format!("node {}: {error}", self.at + 1))
    }

    fn undo_in(&self, directory: &Path, when: When) -> io::Result<()> {
        match (self.harm, when) {
            (Harm::Mode(..), _) => {
                self.each(|path| fs::set_permissions(path, Permissions::from_mode(0o700)))?;
                if when == When::Stopped {
                    self.check_unchanged(&[directory.to_owned()])
                } else {
                    Ok(())
                }
            }
            (Harm::Delete(_) | Harm::Empty(_), When::Running) => Ok(()),
            (Harm::Delete(_) | Harm::Empty(_), When::Stopped) => {
                if self.harm.leaves_nothing() {
                    files::remove(directory)?;
                }
                files::write_all(&self.contents, Path::to_owned)
            }
            (Harm::OlderCopy, _) => {
                self.check_unchanged(&self.paths)?;
                let rescued = directory.with_extension("rescued");
                if unless_gone(fs::rename(directory.join("rescued"), &rescued))?.is_some() {
                    files::remove(directory)?;
                    fs::rename(rescued, directory)?;
                }
                Ok(())
            }
            (Harm::Unmount, _) => machine::mount(directory),
            (Harm::FillDisk, _) => fs::remove_file(directory.join(FILLER)),
            (Harm::NoNetwork, _) => machine::set_address(self.at, true),
            (Harm::NoDns, _) => machine::set_name(self.at, true),
        }
    }

    fn check_unchanged(&self, paths: &[PathBuf]) -> io::Result<()> {
        let now = files::read_all(paths)?;
        let mut names = now.keys().chain(self.contents.keys());
        match names.find(|path| now.get(*path) != self.contents.get(*path)) {
            Some(path) => Err(io::Error::other(format!("it has changed {}", path.display()))),
            None => Ok(()),
        }
    }

    /// A running node may have removed some of the files.
    fn each(&self, act: impl Fn(&Path) -> io::Result<()>) -> io::Result<()> {
        self.paths.iter().try_for_each(|path| unless_gone(act(path)).map(drop))
    }
}
