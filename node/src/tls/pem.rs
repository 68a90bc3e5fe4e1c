//! The places of certificates and keys.

use std::path::{Path, PathBuf};
use std::{fmt, io};

use crate::unicode;

/// Text in PEM: a file of its own, or a part of another file. It is shown as the path of that file.
#[derive(Clone, PartialEq, Eq)]
pub struct Pem {
    path: PathBuf,
    text: Option<String>,
}

impl Pem {
    /// A file, which is read at each use.
    pub fn file(path: &Path) -> Self {
        Self { path: path.to_owned(), text: None }
    }

    /// Text that stands in the file at `path`.
    pub fn within(path: &Path, text: String) -> Self {
        Self { path: path.to_owned(), text: Some(text) }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// The remarks of a file may have any encoding.
    pub(super) fn read(&self) -> io::Result<Vec<u8>> {
        match &self.text {
            Some(text) => Ok(text.clone().into_bytes()),
            None => unicode::read_bytes(std::fs::File::open(&self.path)?),
        }
    }
}

impl fmt::Debug for Pem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pem").field("path", &self.path).finish_non_exhaustive()
    }
}
