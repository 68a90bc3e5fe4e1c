//! The folders of a data directory that hold a log.

use std::path::{Path, PathBuf};
use std::{fs, io};

use driftless_core::EngineId;

use super::stopped::engine_folder;

/// The folder of retained files within that of a log.
pub(super) const RETAINED: &str = "retained";

/// A folder with the segments and snapshots of one log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LogFolder {
    Engine(EngineId),
    /// That of an engine from before a change of their number. It holds only history.
    Former(u32),
}

impl LogFolder {
    /// The folders of some engines, and then the former ones in a data directory.
    pub(crate) fn all(path: &Path, engines: u8) -> impl Iterator<Item = Self> + use<> {
        (0..engines).map(|it| Self::Engine(EngineId(it))).chain(Self::former_in(path))
    }

    /// Those that a data directory has, which need not exist.
    pub(super) fn found_in(path: &Path) -> io::Result<Vec<Self>> {
        let entries = match fs::read_dir(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };
        let parse = |entry: fs::DirEntry| Self::parse(entry.file_name().to_str()?);
        let all = entries.filter_map(|entry| entry.map(parse).transpose());
        let mut all = all.collect::<io::Result<Vec<_>>>()?;
        all.sort_unstable();
        Ok(all)
    }

    /// The former ones. Whoever asks has listed the directory before, and reported any error.
    pub(crate) fn former_in(path: &Path) -> Vec<Self> {
        let mut all = Self::found_in(path).unwrap_or_default();
        all.retain(|log| matches!(log, Self::Former(_)));
        all
    }

    fn parse(name: &str) -> Option<Self> {
        let engine = name.strip_prefix("engine-").and_then(|number| number.parse().ok());
        engine.map(EngineId).map(Self::Engine).or_else(|| Self::parse_former(name))
    }

    pub(crate) fn parse_former(name: &str) -> Option<Self> {
        name.strip_prefix("former-")?.parse().ok().map(Self::Former)
    }

    pub(crate) fn name(self) -> String {
        match self {
            Self::Engine(engine) => engine_folder(engine),
            Self::Former(number) => format!("former-{number}"),
        }
    }

    /// Its path in a data directory, and that of its retained files.
    pub(crate) fn paths(self, path: &Path) -> [PathBuf; 2] {
        let own = path.join(self.name());
        let retained = own.join(RETAINED);
        [own, retained]
    }
}
