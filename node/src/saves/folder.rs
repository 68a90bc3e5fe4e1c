//! The files of one node in a folder of backups. Other nodes and clusters may share the folder.

use std::io;

use driftless_core::WallTime;

use super::shelf::{Shelf, Stored};
use crate::calendar;

const ENDING: &str = ".resp.gz";
/// The form of a time in a name.
const TIME: &str = "00000000T000000.000Z";
const DATE_BYTES: usize = 8;

/// A folder, and the beginning of the names of this node's files.
#[derive(Debug)]
pub(super) struct Folder {
    pub(super) shelf: Shelf,
    prefix: String,
}

impl Folder {
    /// The files of a node of the ring with this id. A cluster that is founded anew has another id,
    /// so it never removes the backups of the one before.
    pub(super) fn new(shelf: Shelf, cluster: &str, ring: u64, node: u32) -> Self {
        let cluster = cluster.replace(|it: char| !it.is_ascii_alphanumeric() && it != '-', "_");
        Self { shelf, prefix: format!("{cluster}-{:08x}-node{node}-", ring as u32) }
    }

    /// Removes the drafts that a crash has left.
    pub(super) fn remove_drafts(&self) -> io::Result<()> {
        self.shelf.remove_drafts(&self.prefix, is_time_and_ending)
    }

    /// The name of the latest backup that was begun and never finished.
    pub(super) fn last_draft(&self) -> io::Result<Option<String>> {
        let names = self.shelf.drafts(&self.prefix)?.into_iter();
        Ok(names.filter(|name| self.is_own(name)).max())
    }

    /// The name for a backup of this time. Names sort as their times do.
    pub(super) fn name_at(&self, time: WallTime) -> String {
        format!("{}{}{ENDING}", self.prefix, utc(time))
    }

    /// The backups of this node, the oldest first.
    pub(super) fn backups(&self) -> io::Result<Vec<Stored>> {
        let mut files = self.shelf.list(&self.prefix)?;
        files.retain(|file| self.is_own(&file.name));
        files.sort_unstable_by(|one, other| one.name.cmp(&other.name));
        Ok(files)
    }

    /// Removes all backups but the newest `keep`, and the first one of each of the last `days` days
    /// that have any. `latest` stays, whatever the clock said.
    pub(super) fn prune(&self, keep: usize, days: usize, latest: &str) -> io::Result<()> {
        let names: Vec<_> = self.backups()?.into_iter().map(|file| file.name).collect();
        let date = ..self.prefix.len() + DATE_BYTES;
        let by_day = names.chunk_by(|one, other| one[date] == other[date]);
        let daily: Vec<_> = by_day.rev().take(days).map(|day| &day[0]).collect();
        let older = names.iter().rev().filter(|name| *name != latest).skip(keep - 1);
        older.filter(|name| !daily.contains(name)).try_for_each(|name| self.shelf.remove(name))
    }

    fn is_own(&self, name: &str) -> bool {
        name.strip_prefix(&self.prefix).is_some_and(is_time_and_ending)
    }
}

/// Whether a text is what the name of a backup has behind its prefix.
fn is_time_and_ending(text: &str) -> bool {
    let is_time = |time: &str| time.replace(|it: char| it.is_ascii_digit(), "0") == TIME;
    text.strip_suffix(ENDING).is_some_and(is_time)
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
