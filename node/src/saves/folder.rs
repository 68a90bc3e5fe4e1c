//! The files of one node in a folder of backups. Other nodes and clusters may share the folder.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use driftless_core::WallTime;

use crate::calendar;
use crate::status::BackupFile;

const ENDING: &str = ".resp.gz";
/// The form of a time in a name.
const TIME: &str = "00000000T000000.000Z";
const DATE_BYTES: usize = 8;

/// A folder, and the beginning of the names of this node's files.
#[derive(Debug)]
pub(super) struct Folder {
    path: PathBuf,
    prefix: String,
}

impl Folder {
    /// The files of a node of the ring with this id. A cluster that is founded anew has another id,
    /// so it never removes the backups of the one before.
    pub(super) fn new(path: &Path, cluster: &str, ring: u64, node: u32) -> Self {
        let cluster = cluster.replace(|it: char| !it.is_ascii_alphanumeric() && it != '-', "_");
        Self { path: path.to_owned(), prefix: format!("{cluster}-{:08x}-node{node}-", ring as u32) }
    }

    /// Removes the drafts that a crash has left.
    pub(super) fn remove_drafts(&self) -> io::Result<()> {
        let is_draft =
            |end: &str| end.starts_with(ENDING) && end.rsplit('.').next() == Some("part");
        self.names(is_draft)?.iter().try_for_each(|name| fs::remove_file(self.path.join(name)))
    }

    /// The name for a backup of this time. Names sort as their times do.
    pub(super) fn name_at(&self, time: WallTime) -> String {
        format!("{}{}{ENDING}", self.prefix, utc(time))
    }

    /// The newest backup, and when it was complete.
    pub(super) fn newest(&self) -> io::Result<Option<(BackupFile, WallTime)>> {
        let Some(name) = self.names(|end| end == ENDING)?.pop() else { return Ok(None) };
        let file = fs::metadata(self.path.join(&name))?;
        let at = WallTime(file.mtime().unsigned_abs() * 1_000);
        Ok(Some((BackupFile { name, bytes: file.len(), keys: None }, at)))
    }

    /// Removes all backups but the newest `keep`, and the first one of each of the last `days` days
    /// that have any. `latest` stays, whatever the clock said.
    pub(super) fn prune(&self, (keep, days): (usize, usize), latest: &str) -> io::Result<()> {
        let names = self.names(|end| end == ENDING)?;
        let date = ..self.prefix.len() + DATE_BYTES;
        let by_day = names.chunk_by(|one, other| one[date] == other[date]);
        let daily: Vec<_> = by_day.rev().take(days).map(|day| &day[0]).collect();
        let older = names.iter().rev().filter(|name| *name != latest).skip(keep - 1);
        let mut surplus = older.filter(|name| !daily.contains(name));
        surplus.try_for_each(|name| fs::remove_file(self.path.join(name)))
    }

    /// The files of this node that have a wanted text behind their time, the oldest first.
    fn names(&self, is_wanted: impl Fn(&str) -> bool) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.path)? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            let rest =
                name.strip_prefix(&self.prefix).and_then(|it| it.split_at_checked(TIME.len()));
            if rest.is_some_and(|(time, end)| is_time(time) && is_wanted(end)) {
                names.push(name);
            }
        }
        names.sort_unstable();
        Ok(names)
    }
}

fn is_time(text: &str) -> bool {
    text.replace(|it: char| it.is_ascii_digit(), "0") == TIME
}

/// A time in the basic format of ISO 8601.
fn utc(time: WallTime) -> String {
    calendar::show(time).replace(['-', ':'], "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_those_of_the_calendar() {
        assert_eq!(utc(WallTime(0)), "19700101T000000.000Z");
        assert_eq!(utc(WallTime(1_709_251_199_999)), "20240229T235959.999Z");
        assert_eq!(utc(WallTime(1_735_689_600_000)), "20250101T000000.000Z");
    }
}
