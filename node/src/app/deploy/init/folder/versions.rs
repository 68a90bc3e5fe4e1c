//! The numbered versions of files that earlier releases have written, such as `haproxy.2.cfg`.

use std::fs;
use std::path::{Path, PathBuf};

use super::disk::{Archive, about, folders_in, names_in};

/// The files that `init` may have written more than once, in the folder or in that of a machine.
const VERSIONED: [&str; 11] = [
    "application.env",
    "ca.key",
    "ca.pem",
    "connection.toml",
    "driftless.env",
    "driftless.service",
    "haproxy.cfg",
    "init.toml",
    "node.key",
    "node.pem",
    "prometheus.yaml",
];

/// A file whose newest version has a number.
#[derive(Debug)]
pub(super) struct Numbered {
    first: PathBuf,
    /// In rising order.
    versions: Vec<u32>,
}

impl Numbered {
    pub(super) fn plain(&self) -> &Path {
        &self.first
    }

    pub(super) fn newest(&self) -> PathBuf {
        with_version(&self.first, self.versions.last().copied().unwrap_or(1))
    }

    /// The highest number holds the newest text at every moment, so an interruption does no harm.
    pub(super) fn make_plain(&self, archive: &Archive) -> Result<(), String> {
        for version in &self.versions[..self.versions.len() - 1] {
            archive.take(&with_version(&self.first, *version))?;
        }
        let newest = self.newest();
        archive.copy(&newest)?;
        fs::rename(&newest, &self.first).map_err(about(&newest))
    }
}

pub(super) fn numbered_files(root: &Path) -> Result<Vec<Numbered>, String> {
    let inner = folders_in(root)?.into_iter().map(|name| root.join(name));
    let mut files = Vec::new();
    for folder in inner.chain([root.to_owned()]) {
        for first in VERSIONED.map(|name| folder.join(name)) {
            let versions = versions_of(&first)?;
            if versions.last() > Some(&1) {
                files.push(Numbered { first, versions });
            }
        }
    }
    Ok(files)
}

fn with_version(first: &Path, version: u32) -> PathBuf {
    match first.extension().filter(|_| version > 1) {
        Some(extension) => first.with_extension(format!("{version}.{}", extension.display())),
        None => first.to_owned(),
    }
}

/// The versions that exist, in rising order. Some may have been deleted.
fn versions_of(first: &Path) -> Result<Vec<u32>, String> {
    let version_of = |name: String| {
        let version = name.rsplit('.').nth(1).and_then(|it| it.parse().ok()).unwrap_or(1);
        (with_version(first, version).file_name()? == name.as_str()).then_some(version)
    };
    let names = names_in(first.parent().expect("a file lies in the folder"))?;
    let mut versions: Vec<_> = names.into_iter().filter_map(version_of).collect();
    versions.sort_unstable();
    Ok(versions)
}
