//! What a restore goes back to: a time, or the place of a flush in the logs.

use std::path::PathBuf;

use driftless::calendar::show;
use driftless::offline::{Copies, Sources, Tell};
use driftless::status::overview::FlushFacts;
use driftless::status::overview::undo::UndoRecord;
use driftless_core::offline::{Undo, WhichFlush};
use driftless_core::placement::KeyspaceSet;
use driftless_core::ring::Ring;
use driftless_core::{Keyspace, WallTime};

/// A flush that is logged this long after the last listed one is another one, such as a script's.
const SAME_FLUSH_MS: u64 = 5_000;

#[derive(Clone, Copy, Debug)]
pub(super) struct Goal<'a> {
    /// `None` stands for the last flush.
    until: Option<WallTime>,
    keyspaces: KeyspaceSet,
    /// The flush that `driftless status` lists for it. It lists none of a node that is down.
    pub(super) sent: Option<&'a FlushFacts>,
    now: WallTime,
}

impl<'a> Goal<'a> {
    /// `flushes`: those that the nodes have received, oldest first.
    pub(super) fn new(
        until: Option<WallTime>,
        keyspace: Option<u8>,
        flushes: &'a [FlushFacts],
        now: WallTime,
    ) -> Result<Self, String> {
        if let Some(until) = until.filter(|until| *until > now) {
            return Err(format!("{} is in the future: it is {}", show(until), show(now)));
        }
        let keyspaces = only(keyspace);
        let sent = flushes.iter().rfind(|it| {
            until.is_none_or(|until| until.0 == it.at_ms)
                && !only(keyspace_of(it)).among(keyspaces).is_empty()
        });
        Ok(Self { until, keyspaces, sent, now })
    }

    /// The flags for a flush before the last one, which is at `last`. It may have taken most keys.
    pub(super) fn flush_before(&self, last: WallTime, all: &[FlushFacts]) -> Option<String> {
        let own = self.sent.filter(|_| self.until.is_none())?;
        let is_apart = |it: &&FlushFacts| {
            let is_repetition = keyspace_of(it) == keyspace_of(own)
                && last.ahead_of(WallTime(it.at_ms)) < WhichFlush::BURST_MS;
            it.at_ms < own.at_ms
                && !is_repetition
                && it.undone_ms.is_none()
                && !only(keyspace_of(it)).among(self.keyspaces).is_empty()
        };
        let earlier = all.iter().rfind(is_apart)?;
        let keyspace = keyspace_of(earlier).map_or_default(|it| format!(" -n {it}"));
        Some(format!("--until {}{keyspace}", show(WallTime(earlier.at_ms))))
    }

    /// The keyspaces that the user asks for.
    pub(super) fn keyspaces(&self) -> KeyspaceSet {
        self.keyspaces
    }

    /// The record of a run that has begun at `begun`, once it has undone this flush.
    pub(super) fn record(&self, undo: &Undo, begun: WallTime) -> UndoRecord {
        let sent = self.sent.filter(|it| {
            undo.at.0 <= it.at_ms + SAME_FLUSH_MS
                && it.keyspaces().among(self.keyspaces) == undo.keyspaces
        });
        // The logs tell only which of the wanted keyspaces the flush has emptied.
        let logged = (self.keyspaces == KeyspaceSet::ALL).then_some(undo.keyspaces);
        UndoRecord {
            at_ms: begun.0,
            logged_ms: undo.at.0,
            sent_ms: sent.map(|it| it.at_ms),
            flushed: sent.map(FlushFacts::keyspaces).or(logged).map(|it| it.0),
            restored: undo.keyspaces.0,
        }
    }

    /// No copies yet, in an empty folder.
    pub(super) fn copies(&self, folder: PathBuf) -> Copies {
        let time = self.until.or(self.sent.map(|it| WallTime(it.at_ms))).unwrap_or(self.now);
        let copies = Copies::new(folder, time).of_keyspaces(self.keyspaces);
        if self.until.is_none() || self.sent.is_some() { copies.leaving_headroom() } else { copies }
    }

    /// The present ring, and the old keys.
    pub(super) fn open(&self, copies: &Copies, tell: Tell<'_>) -> Result<(Ring, Sources), String> {
        let Some(until) = self.until else { return self.open_last_flush(copies, tell) };
        let Some(sent) = self.sent else { return copies.open(self.now, tell) };
        let undone = match keyspace_of(sent) {
            Some(own) if self.keyspaces != only(Some(own)) => {
                Err(format!("pass -n {own} to undo just this FLUSHDB"))
            }
            _ => copies.open_flush(WhichFlush::SentAt(until), tell),
        };
        undone.or_else(|why| {
            let opened = copies.open(self.now, tell)?;
            tell(&format!("Warning: writes between that time and its flush are left out: {why}"));
            Ok(opened)
        })
    }

    fn open_last_flush(&self, copies: &Copies, tell: Tell<'_>) -> Result<(Ring, Sources), String> {
        let (ring, sources) = copies.open_flush(WhichFlush::Last, tell)?;
        let found = sources.undo().expect("they are those of a flush").at;
        match self.sent.map(|it| WallTime(it.at_ms)) {
            Some(sent) if sent.ahead_of(found) > WhichFlush::LONGEST_WAY_MS => Err(format!(
                "the flush at {} has failed or is out of reach: the last one in the files of the \
                 nodes is at {}, which --until can undo",
                show(sent),
                show(found)
            )),
            _ => Ok((ring, sources)),
        }
    }
}

/// The keyspace of a FLUSHDB.
pub(super) fn keyspace_of(flush: &FlushFacts) -> Option<u8> {
    (flush.command == "FLUSHDB").then_some(flush.keyspace)
}

fn only(keyspace: Option<u8>) -> KeyspaceSet {
    keyspace.map_or(KeyspaceSet::ALL, |it| KeyspaceSet::default().with(Keyspace(it)))
}
