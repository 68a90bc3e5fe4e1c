//! The settings that say how much history and how many backups a node keeps.
//!
//! **Invariant: only a value that is given deletes either.** The data directory remembers these
//! settings, because a start that forgets one would fall back to a default that keeps less.

use std::fs;
use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::claim::replace;
use super::with_advice;
use crate::error::NodeError;
use crate::settings::{Flags, Own, find};

pub(super) const KEEPING: &str = "keeping.toml";

/// Those of the settings that differ from their defaults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Keeping {
    /// 0 is stored only if it has turned off `flush-retention-s` too.
    retention_s: Option<u32>,
    flush_retention_s: Option<u32>,
    backup_keep: Option<u32>,
    backup_keep_daily: Option<u32>,
}

impl Keeping {
    /// The names of the settings. A node that starts without one of them keeps its last value.
    pub const NAMES: [&str; 4] =
        ["retention-s", "flush-retention-s", "backup-keep", "backup-keep-daily"];

    /// What the last start in a data directory has used.
    pub fn read(path: &Path) -> Result<Self, NodeError> {
        let problem = |why: &str| NodeError::Directory {
            path: path.to_owned(),
            problem: format!("cannot read {KEEPING}: {why}"),
        };
        match fs::read_to_string(path.join(KEEPING)) {
            Ok(text) => toml::from_str(&text).map_err(|error| problem(error.message())),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(problem(&with_advice(&error))),
        }
    }

    /// Gives these values to the settings that are not given.
    pub fn complete(self, flags: &mut Flags) {
        flags.backup_keep = flags.backup_keep.or(self.backup_keep);
        flags.backup_keep_daily = flags.backup_keep_daily.or(self.backup_keep_daily);
        let after_flush = self.flush_retention_s.filter(|_| flags.retention_s != Some(0));
        flags.flush_retention_s = flags.flush_retention_s.or(after_flush);
        flags.retention_s = flags.retention_s.or(self.retention_s);
    }

    /// The names and values of the settings.
    pub fn listed(self) -> impl Iterator<Item = (&'static str, u32)> {
        let values =
            [self.retention_s, self.flush_retention_s, self.backup_keep, self.backup_keep_daily];
        Self::NAMES.into_iter().zip(values).filter_map(|(name, value)| Some((name, value?)))
    }

    pub(crate) fn of(own: &Own) -> Self {
        let chosen = |name, value: u32| (value.to_string() != find(name).default).then_some(value);
        let keeps_none = own.retention_s == 0 && own.flush_retention_s == 0;
        Self {
            retention_s: if keeps_none { Some(0) } else { chosen("retention-s", own.retention_s) },
            flush_retention_s: chosen("flush-retention-s", own.flush_retention_s)
                .filter(|_| !keeps_none),
            backup_keep: chosen("backup-keep", own.backup_keep),
            backup_keep_daily: chosen("backup-keep-daily", own.backup_keep_daily),
        }
    }

    pub(super) fn write(self, path: &Path) -> io::Result<()> {
        if Self::read(path).is_ok_and(|stored| stored == self) {
            return Ok(());
        }
        replace(path, KEEPING, &toml::to_string(&self).map_err(io::Error::other)?)
    }
}
