//! What a data directory remembers of passwords. It holds only slow hashes.

use std::path::Path;
use std::{fs, io};

use serde::{Deserialize, Serialize};

use crate::disk::{LOGINS, replace};
use crate::passwords::Needs;

/// The record of a directory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Logins {
    /// The hash of the setting `password` at the last start that had one.
    pub(crate) setting: Option<String>,
    /// It decides on new nodes while no leader can be asked for the users.
    pub(crate) administrator_needs: Needs,
}

impl Logins {
    /// The record in a directory. The node can write it again, so a damaged one counts as none.
    pub(crate) fn read(path: &Path) -> Option<Self> {
        toml::from_str(&fs::read_to_string(path.join(LOGINS)).ok()?).ok()
    }

    pub(crate) fn write(&self, path: &Path) -> io::Result<()> {
        replace(path, LOGINS, &toml::to_string(self).map_err(io::Error::other)?)
    }
}
