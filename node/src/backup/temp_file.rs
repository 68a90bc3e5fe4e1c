//! A file that appears whole or not at all.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::fd::AsFd as _;
use std::path::{Path, PathBuf};

use crate::disk::private_draft;

/// A file under a name of its own, beside the place where it belongs. Dropping it removes the file.
#[derive(Debug)]
pub(super) struct TempFile {
    name: PathBuf,
    path: PathBuf,
}

impl TempFile {
    /// Opens the file for `path`. The standard output (`-`), a pipe and a device have no temporary
    /// file, because no file may take their place.
    pub(super) fn create(path: &Path) -> io::Result<(File, Option<Self>)> {
        if path.as_os_str() == "-" {
            return Ok((io::stdout().as_fd().try_clone_to_owned()?.into(), None));
        }
        let path = match fs::metadata(path) {
            Ok(old) if old.is_file() => fs::canonicalize(path)?,
            Ok(_) => return Ok((OpenOptions::new().write(true).open(path)?, None)),
            Err(_) => path.to_owned(),
        };
        let mut name = path.clone().into_os_string();
        name.push(format!(".{}.part", std::process::id()));
        let name = PathBuf::from(name);
        Ok((private_draft(&name)?, Some(Self { name, path })))
    }

    /// The folder of the file.
    pub(super) fn folder(&self) -> &Path {
        self.path.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new("."))
    }

    /// Syncs the file, and gives it its name.
    pub(super) fn publish(self, file: &File) -> io::Result<()> {
        file.sync_all()?;
        fs::rename(&self.name, &self.path)?;
        File::open(self.folder())?.sync_all()
    }
}

impl Drop for TempFile {
    fn drop(&mut self) {
        // A published temporary file has no file under this name.
        let _ = fs::remove_file(&self.name);
    }
}
