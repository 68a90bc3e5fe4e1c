//! The keys of an earlier time, from the files that stopped nodes have retained.

use std::collections::BTreeSet;

use driftless_core::config::EngineConfig;
use driftless_core::offline::{
    Choice, Cut, Fetch, FlushHistory, Format, History, Keys, NoUndo, OutOfReach, Undo, Verdict,
    WhichFlush,
};
use driftless_core::placement::KeyspaceSet;
use driftless_core::{EngineId, FileId, PartitionId, WallTime};

use super::{CHUNK_BYTES, Sources, Tell, engine_config, problem};
use crate::calendar::show;
use crate::disk::LogFolder;
use crate::error::NodeError;
use crate::system::clock;

const NO_EVENTUAL: &str = "leaves out the eventual keyspaces, which have no history";

/// The logs of all engines, and the places at which their replays end.
#[derive(Debug)]
pub(super) struct Past {
    logs: Vec<Log>,
    end: End,
}

/// A source of the history.
#[derive(Clone, Copy, Debug)]
struct Log {
    /// The place of its data directory.
    directory: usize,
    folder: LogFolder,
}

#[derive(Debug)]
enum End {
    Time(History, Vec<Cut>),
    Flush(FlushHistory, Box<Undo>),
}

impl Log {
    fn choice(self, partition: PartitionId, verdict: Verdict) -> Choice {
        Choice { partition, sources: vec![self.directory], verdict }
    }
}

impl Sources {
    /// Goes back to the consensus partitions as they were at a time.
    pub fn until(self, time: WallTime, tell: Tell<'_>) -> Result<Self, String> {
        self.go_back((time, KeyspaceSet::ALL), clock::wall(), "these directories", tell)
    }

    /// The flush whose keys these are. Other keyspaces than its own are of no particular time.
    pub fn undo(&self) -> Option<&Undo> {
        match &self.past.as_ref()?.end {
            End::Flush(_, undo) => Some(undo),
            End::Time(..) => None,
        }
    }

    /// A sentence on the writes from before the wanted time that are left out, if there are any.
    pub fn omission(&self) -> Option<&'static str> {
        let End::Time(_, cuts) = &self.past.as_ref()?.end else { return None };
        cuts.iter().any(Cut::omits_writes).then_some(if cuts.iter().any(|it| it.avoids_flush) {
            "the writes between a flush and that time are left out"
        } else {
            "the last writes before that time are left out, because clocks differed"
        })
    }

    /// `now` is the time of the nodes, as far as it is known. Errors call the sources `these`.
    pub(super) fn go_back(
        self,
        (time, keyspaces): (WallTime, KeyspaceSet),
        now: WallTime,
        these: &str,
        tell: Tell<'_>,
    ) -> Result<Self, String> {
        if self.format() == Format::First {
            return Err("directories of format 1 have no history".to_owned());
        }
        let mut history = History::of_keyspaces(time, keyspaces);
        let logs = self.read_logs(tell, |config, files, fetch| {
            history.add_source(config, files, &self.ring, fetch);
        })?;
        let wanted = show(time);
        let latest = show(history.latest());
        if time > history.latest().max(now) {
            return Err(format!("{wanted} is in the future: the logs end at {latest}"));
        }
        let chosen =
            history.choose(&self.ring, &mut |at, file, take| _ = self.fetch(logs[at], file, take));
        let (ring, cuts) =
            chosen.map_err(|OutOfReach { partition, earliest, .. }| match earliest {
                Some(earliest) => format!(
                    "{wanted} is out of reach: {these} cover {} to {}",
                    show(earliest),
                    show(history.latest().max(earliest))
                ),
                None => format!(
                    "{wanted} is out of reach: {these} have no history of partition {}",
                    partition.0
                ),
            })?;
        if time > history.latest() {
            tell(&format!("the logs end at {latest}"));
        }
        if cuts.iter().any(|cut| cut.avoids_flush) {
            tell(&format!("stops before a flush in the last second up to {wanted}"));
        }
        if !ring.eventual_keyspaces().is_empty() {
            tell(NO_EVENTUAL);
        }
        let choice = |cut: &Cut| logs[cut.source].choice(cut.partition, cut.verdict(&self.choices));
        let choices = cuts.iter().map(choice).collect();
        Ok(Self { ring, choices, past: Some(Past { logs, end: End::Time(history, cuts) }), ..self })
    }

    /// Goes back to the keys that a flush has removed from some keyspaces.
    pub(super) fn before_flush(
        self,
        (which, keyspaces): (WhichFlush, KeyspaceSet),
        these: &str,
        tell: Tell<'_>,
    ) -> Result<Self, String> {
        let mut history = FlushHistory::new(which, keyspaces);
        let logs = self.read_logs(tell, |config, files, fetch| {
            history.add_source(config, files, &self.ring, fetch);
        })?;
        let undo = history.choose(&self.ring).map_err(|error| match error {
            NoUndo::OutOfReach { at, partition: PartitionId(id), .. } => format!(
                "the flush at {} is out of reach: {these} lack the keys that partition {id} had",
                show(at)
            ),
            NoUndo::NotFound => {
                format!("{these} have no such flush: there was none, or it is out of reach")
            }
        })?;
        if !undo.ring.eventual_keyspaces().among(undo.keyspaces).is_empty() {
            tell(NO_EVENTUAL);
        }
        let rescues = undo.rescues.iter();
        let choices = rescues.map(|it| logs[it.source].choice(it.partition, Verdict::Complete));
        let choices = choices.collect();
        let ring = undo.ring.clone();
        let past = Past { logs, end: End::Flush(history, undo.into()) };
        Ok(Self { ring, choices, past: Some(past), ..self })
    }

    /// See [`Sources::each_partition`].
    pub(super) fn each_past_partition<E>(
        &self,
        Past { logs, end }: &Past,
        mut each: impl FnMut(&Choice, Keys) -> Result<(), E>,
    ) -> Result<(), E> {
        for source in 0..logs.len() {
            // A file that cannot be read again makes the keys unsound.
            let fetch: Fetch<'_> = &mut |at, file, take| _ = self.fetch(logs[at], file, take);
            let built = match end {
                End::Time(history, cuts) => history.build(source, cuts, fetch),
                End::Flush(history, undo) => history.build(source, undo, fetch),
            };
            for (id, keys) in built {
                let choice = self.choices.iter().find(|choice| choice.partition == id);
                each(choice.expect("each cut has a choice"), keys)?;
            }
        }
        Ok(())
    }

    /// Passes on each log as the next source of a history.
    fn read_logs(
        &self,
        tell: Tell<'_>,
        mut add: impl FnMut(EngineConfig, &BTreeSet<FileId>, Fetch<'_>),
    ) -> Result<Vec<Log>, String> {
        let mut logs = Vec::new();
        for (directory, stopped) in self.directories.iter().enumerate() {
            for folder in LogFolder::all(&stopped.path, stopped.owner.shared.engines) {
                let unlisted = |error| problem(&stopped.path, format!("cannot list it: {error}"));
                let files = stopped.list_history(folder).map_err(|it| unlisted(it).to_string())?;
                logs.push(Log { directory, folder });
                // A replay is the same on each engine.
                add(engine_config(&stopped.owner, EngineId(0)), &files, &mut |at, file, take| {
                    self.fetch(logs[at], file, take).unwrap_or_else(|it| tell(&it.to_string()));
                });
            }
        }
        Ok(logs)
    }

    fn fetch(&self, log: Log, file: FileId, take: &mut dyn FnMut(&[u8])) -> Result<(), NodeError> {
        let directory = &self.directories[log.directory];
        let max = if matches!(file, FileId::Segment(_)) { usize::MAX } else { CHUNK_BYTES };
        let name = directory.file_name(file);
        let unread = |error| problem(&directory.path, format!("cannot read {name}: {error}"));
        let mut from = 0;
        loop {
            let (chunk, is_last) =
                directory.read_chunk((log.folder, file), from, max).map_err(unread)?;
            take(&chunk.bytes);
            if is_last {
                return Ok(());
            }
            from += chunk.bytes.len() as u64;
        }
    }
}
