//! Exports copies of the disks with the steps of `driftless export`, as if all nodes were killed at
//! this moment. The run itself goes on undisturbed.

use std::collections::BTreeMap;

use driftless_core::config::EngineConfig;
use driftless_core::offline::{
    self, Choice, Content, Format, History, Keys, Reading, Survey, Verdict, Wanted,
};
use driftless_core::ring::Ring;
use driftless_core::{FileId, Index, NodeId, PartitionId, Term, WallTime};

use crate::check::Moment;
use crate::check::export_fits::{Export, NAME, Part, digest_of_keys};
use crate::hardware::clock::EPOCH_MS;
use crate::hardware::disk::Disk;
use crate::hardware::queue::{MS, Time};
use crate::machines::Context;
use crate::machines::tracing::id_of;

/// The files of one engine.
pub(super) struct Source {
    pub(super) config: EngineConfig,
    pub(super) disk: Disk,
}

/// The files of some nodes, and the best copy of each partition in them.
struct Sources<'a> {
    /// By node and engine.
    nodes: &'a [Vec<Source>],
    surveys: &'a [(NodeId, &'a Survey)],
    ring: Ring,
    choices: Vec<Choice>,
}

impl Context<'_> {
    /// Exports the files of some nodes, one bit each, and passes the result to the checkers.
    pub(crate) fn export(&mut self, chosen: u8, ago: Option<Time>) {
        let now = self.machines.now;
        let all = 0..self.machines.nodes.len();
        let given = all.clone().filter(|node| chosen >> node & 1 == 1);
        let nodes: Vec<_> = given.clone().map(|node| self.copy_files(node)).collect();
        let surveys: Vec<_> = nodes.iter().map(|engines| survey(engines)).collect();
        let surveys: &Vec<_> = &given.map(id_of).zip(&surveys).collect();
        let ring = surveys.iter().filter_map(|it| it.1.ring.as_ref()).max_by_key(|it| it.epoch());
        let ring = ring.unwrap_or(self.machines.rings.first()).clone();
        let choices = offline::choose(&ring, surveys);
        let sources = Sources { nodes: &nodes, surveys, ring, choices };
        let mut disks = nodes.iter().flatten().map(|source| &source.disk);
        let until = ago.map(|ago| Moment(now.saturating_sub(ago)));
        let parts = until.map_or_else(|| sources.present(), |until| sources.past(until));
        let shown: Vec<_> = parts.iter().map(ToString::to_string).collect();
        self.trace.note(now, format_args!("the export has [{}]", shown.join(", ")));
        self.checkers.exported(Export {
            at: Moment(now),
            until,
            parts,
            decisions: surveys
                .iter()
                .filter_map(|it| it.1.copies.get(&PartitionId::RING))
                .map(|it| it.last)
                .max(),
            has_all_files: nodes.len() == all.len() && disks.all(Disk::has_whole_history),
            has_hidden_loss: self.machines.nodes.iter().any(|machine| machine.has_hidden_loss),
            stepped_ms: self.machines.nodes.iter().map(|machine| machine.clock.stepped_ms()).sum(),
        });
        if until.is_none() {
            self.check_eventual_export(&sources);
        }
    }

    pub(super) fn copy_files(&mut self, node: usize) -> Vec<Source> {
        let copy = |thread| {
            let config = self.machines.engine_config(node, thread, self.options);
            let mut disk = self.machines.nodes[node].threads[thread].disk.clone();
            disk.process_gone(&mut self.machines.pool);
            Source { config, disk }
        };
        (0..self.options.engines.into()).map(copy).collect()
    }

    fn check_eventual_export(&mut self, sources: &Sources<'_>) {
        let given: Vec<_> = sources.surveys.iter().map(|(node, _)| *node).collect();
        for (choice, keys) in sources.build(true) {
            let Content::Eventual(records) = &keys.content else { continue };
            let nodes = (choice.verdict != Verdict::Complete).then_some(given.as_slice());
            if let Err(what) = self.findings.eventual.exported(choice.partition, records, nodes) {
                self.report_violation(NAME, what);
            }
        }
    }
}

impl Sources<'_> {
    /// The consensus partitions at the ends of their logs.
    fn present(&self) -> Vec<Part> {
        let part = |(Choice { partition, sources, verdict }, keys): (&Choice, Keys)| {
            let last = self.surveys[sources[0]].1.copies[partition].last;
            self.finish(&self.ring, (*partition, last), verdict.clone(), keys)
        };
        self.build(false).into_iter().map(part).collect()
    }

    /// The consensus partitions at an earlier moment; none if that is out of reach.
    fn past(&self, until: Moment) -> Vec<Part> {
        let engines: Vec<_> = self.nodes.iter().flatten().collect();
        let fetch = &mut |at: usize, file: FileId, take: &mut dyn FnMut(&[u8])| {
            take(&engines[at].disk.read_any(file).bytes);
        };
        let mut history = History::new(WallTime(EPOCH_MS + until.0 / MS));
        for Source { config, disk } in &engines {
            history.add_source(config.clone(), &disk.all_files(), &self.ring, fetch);
        }
        let Ok((ring, cuts)) = history.choose(&self.ring, fetch) else { return Vec::new() };
        let built = (0..engines.len()).flat_map(|source| history.build(source, &cuts, fetch));
        let part = |(id, keys)| {
            let cut = cuts.iter().find(|cut| cut.partition == id).expect("it was built from one");
            self.finish(&ring, (id, history.last_of(cut)), cut.verdict(&self.choices), keys)
        };
        built.map(part).collect()
    }

    fn finish(
        &self,
        ring: &Ring,
        (id, last): (PartitionId, (Term, Index)),
        verdict: Verdict,
        mut keys: Keys,
    ) -> Part {
        let is_whole = keys.finish_batch(id, ring, self.surveys);
        let Content::Consensus(store, _) = &keys.content else { unreachable!("it has a log") };
        let digest = keys.is_sound.then(|| digest_of_keys(store));
        Part { id, last, verdict, is_whole, digest }
    }

    /// The keys of the eventual partitions or of the others, as far as they have copies.
    fn build(&self, of_eventual: bool) -> Vec<(&Choice, Keys)> {
        let choices =
            self.choices.iter().filter(|it| self.ring.is_eventual(it.partition) == of_eventual);
        let mut built: BTreeMap<PartitionId, Keys> = BTreeMap::new();
        let engines = self.nodes.iter().enumerate();
        for (at, source) in engines.flat_map(|(at, own)| own.iter().map(move |it| (at, it))) {
            let config = &source.config;
            let copies = &self.surveys[at].1.copies;
            let ids = choices.clone().filter(|it| it.sources.contains(&at)).map(|it| it.partition);
            let ids = ids.filter(|id| id.engine(config.engines) == config.engine);
            if ids.clone().next().is_none() {
                continue;
            }
            let salvage = ids.clone().any(|id| copies[&id].damaged || copies[&id].has_gaps());
            let (eventual, consensus) = ids.partition(|_| of_eventual);
            let (again, all) = source.read(Wanted { consensus, eventual, salvage });
            for (id, mut keys) in all {
                assert_eq!(again.copies[&id].last, copies[&id].last, "files read the same twice");
                built.remove(&id).inspect(|earlier| keys.merge(earlier));
                built.insert(id, keys);
            }
        }
        let with_copies = choices.filter(|it| !it.sources.is_empty());
        with_copies.map(|it| (it, built.remove(&it.partition).expect("it was read"))).collect()
    }
}

impl Source {
    fn read(&self, wanted: Wanted) -> (Survey, BTreeMap<PartitionId, Keys>) {
        let listing = self.disk.listing();
        let mut reading = Reading::new(self.config.clone(), Format::Current, &listing, wanted)
            .with_synced_end(self.disk.synced_end);
        while let Some(file) = reading.wants() {
            reading.feed_chunk(&self.disk.read(file), true).expect("an export reads any own log");
        }
        reading.finish()
    }
}

/// Surveys all engines of a node, around their damage if they have any.
pub(super) fn survey(engines: &[Source]) -> Survey {
    let mut all = Survey::default();
    for source in engines {
        let (plain, _) = source.read(Wanted::default());
        let salvaged = || source.read(Wanted { salvage: true, ..Wanted::default() }).0;
        all.add(if plain.has_damage() { salvaged() } else { plain });
    }
    all
}
