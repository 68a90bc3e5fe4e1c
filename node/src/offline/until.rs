//! The keys of an earlier time, from the files that stopped nodes have retained.

use driftless_core::offline::{Choice, Cut, Format, History, Keys, OutOfReach};
use driftless_core::{EngineId, FileId, WallTime};

use super::{PIECE_BYTES, Sources, Tell, engine_config, problem};
use crate::calendar::show;
use crate::clock;
use crate::disk::Stopped;
use crate::error::NodeError;

/// The logs of all engines, and the places at which they pass a time.
#[derive(Debug)]
pub(super) struct Past {
    history: History,
    cuts: Vec<Cut>,
}

impl Sources {
    /// Goes back to the consensus partitions as they were at a time.
    pub fn until(self, time: WallTime, tell: Tell<'_>) -> Result<Self, String> {
        self.go_back(time, clock::wall(), "these directories", tell)
    }

    /// `now` is the time of the nodes, as far as it is known. Errors call the sources `these`.
    pub(super) fn go_back(
        self,
        time: WallTime,
        now: WallTime,
        these: &str,
        tell: Tell<'_>,
    ) -> Result<Self, String> {
        if self.format() == Format::First {
            return Err("directories of format 1 have no history".to_owned());
        }
        let history = self.history(time, tell).map_err(|error| error.to_string())?;
        let (wanted, latest) = (show(time), show(history.latest()));
        if time > history.latest().max(now) {
            return Err(format!("{wanted} is in the future: the logs end at {latest}"));
        }
        let chosen =
            history.choose(&self.ring, &mut |at, file, take| _ = self.fetch(at, file, take));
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
            tell("leaves out the eventual keyspaces, which have no history");
        }
        let choices = cuts.iter().map(|cut| self.judge(cut)).collect();
        Ok(Self { ring, choices, past: Some(Past { history, cuts }), ..self })
    }

    /// See [`Sources::each_partition`].
    pub(super) fn each_past_partition<E>(
        &self,
        Past { history, cuts }: &Past,
        mut each: impl FnMut(&Choice, Keys) -> Result<(), E>,
    ) -> Result<(), E> {
        for source in 0..self.engines().count() {
            // A file that cannot be read again makes the keys unsound.
            let built =
                history.build(source, cuts, &mut |at, file, take| _ = self.fetch(at, file, take));
            for (id, keys) in built {
                let choice = self.choices.iter().find(|choice| choice.partition == id);
                each(choice.expect("each cut has a choice"), keys)?;
            }
        }
        Ok(())
    }

    fn history(&self, time: WallTime, tell: Tell<'_>) -> Result<History, NodeError> {
        let mut history = History::new(time);
        for (directory, engine) in self.engines() {
            let unlisted = |error| problem(&directory.path, format!("cannot list it: {error}"));
            let mut files = directory.list(engine).map_err(unlisted)?;
            files.extend(directory.list_retained(engine).map_err(unlisted)?);
            let files = files.into_iter().map(|(file, _)| file).collect();
            let config = engine_config(&directory.owner, engine);
            history.add_source(config, &files, &self.ring, &mut |at, file, take| {
                self.fetch(at, file, take).unwrap_or_else(|error| tell(&error.to_string()));
            });
        }
        Ok(history)
    }

    fn judge(&self, cut: &Cut) -> Choice {
        let verdict = cut.verdict(&self.choices);
        let (own, _) = self.engines().nth(cut.source).expect("the source was added");
        let directory = self.directories.iter().take_while(|it| it.path != own.path).count();
        Choice { partition: cut.partition, sources: vec![directory], verdict }
    }

    /// The sources of the history.
    fn engines(&self) -> impl Iterator<Item = (&Stopped, EngineId)> {
        let all = self.directories.iter();
        all.flat_map(|it| (0..it.owner.shared.engines).map(move |engine| (it, EngineId(engine))))
    }

    fn fetch(
        &self,
        source: usize,
        file: FileId,
        take: &mut dyn FnMut(&[u8]),
    ) -> Result<(), NodeError> {
        let (directory, engine) = self.engines().nth(source).expect("the source was added");
        let most = if matches!(file, FileId::Segment(_)) { usize::MAX } else { PIECE_BYTES };
        let name = directory.file_name(file);
        let unread = |error| problem(&directory.path, format!("cannot read {name}: {error}"));
        let mut from = 0;
        loop {
            let (piece, is_last) =
                directory.read_piece((engine, file), from, most).map_err(unread)?;
            take(&piece.bytes);
            if is_last {
                return Ok(());
            }
            from += piece.bytes.len() as u64;
        }
    }
}
