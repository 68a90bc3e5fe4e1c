//! Reads the keys of a cluster from the directories of its stopped nodes, or from copies of those
//! of running ones.

mod copies;
mod engines;
mod migration;
mod switch;
mod until;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use driftless_core::config::EngineConfig;
use driftless_core::offline::{self, Choice, Format, Keys, Reading, Survey, Verdict, Wanted};
use driftless_core::ring::Ring;
use driftless_core::{EngineId, FileContent, FileId, NodeId, PartitionId};

pub use copies::{Copies, Remote};
pub use engines::set_engines;
pub use migration::migrate;

use crate::disk::{
    IDENTITY, LogFolder, Owner, Stopped, directories_in, doubtful_in, engine_folder, is_damage,
    with_advice,
};
use crate::engine::explain;
use crate::error::NodeError;
use crate::node::{first_ring, placement};
use crate::settings::{Flags, Settings, Shared};

/// Bytes of a snapshot that are read at a time.
const CHUNK_BYTES: usize = 1 << 20;

/// Takes a sentence for the operator.
pub type Tell<'a> = &'a mut dyn FnMut(&str);

/// The directories of one cluster, and the best copy of each partition in them.
#[derive(Debug)]
pub struct Sources {
    directories: Vec<Stopped>,
    surveys: Vec<Survey>,
    /// The newest ring in them, or else the first one of their cluster.
    ring: Ring,
    choices: Vec<Choice>,
    /// Present if the ring and the choices are those of an earlier time.
    past: Option<until::Past>,
}

impl Sources {
    /// Surveys data directories, and folders that hold some.
    pub fn open(paths: &[PathBuf], tell: Tell<'_>) -> Result<Self, NodeError> {
        let mut directories: BTreeMap<PathBuf, Stopped> = BTreeMap::new();
        for given in paths {
            let unreadable = |error| problem(given, with_advice(&error));
            let found = if given.join(IDENTITY).try_exists().map_err(unreadable)? {
                vec![given.clone()]
            } else {
                doubtful_in(given).map_err(unreadable)?.iter().for_each(|doubt| tell(doubt));
                directories_in(given)
            };
            if found.is_empty() {
                return Err(problem(
                    given,
                    format!("neither it nor its folders have a {IDENTITY}"),
                ));
            }
            for path in found {
                switch::refuse_unfinished(&path)?;
                let real = path.canonicalize().map_err(|error| problem(&path, error.to_string()));
                directories.insert(real?, Stopped::open(&path)?);
            }
        }
        Self::survey(directories.into_values().collect(), false, tell)
    }

    /// `is_everyone`: see [`offline::choose_in_format_1`].
    fn survey(
        directories: Vec<Stopped>,
        is_everyone: bool,
        tell: Tell<'_>,
    ) -> Result<Self, NodeError> {
        refuse_strangers(&directories, |one, other| {
            are_strangers(&directories[one].owner, &directories[other].owner)
        })?;
        let surveys = directories.iter().map(|directory| survey(directory, tell));
        let surveys = surveys.collect::<Result<Vec<_>, _>>()?;
        refuse_strangers(&directories, |one, other| surveys[one].contradicts(&surveys[other]))?;

        let owner = &directories.first().expect("there is a directory").owner;
        let settings = Settings::check_founded(&Flags::from(owner.shared.clone()))?;
        let newest = surveys.iter().filter_map(|it| it.ring.as_ref()).max_by_key(|it| it.epoch());
        let first = || first_ring(&settings, &placement(&settings.shared));
        let ring = newest.cloned().unwrap_or_else(first);
        let named = by_node(&directories, &surveys);
        let choices = match owner.format {
            Format::First => offline::choose_in_format_1(ring.partitioning(), &named, is_everyone),
            Format::Current => offline::choose(&ring, &named),
        };
        Ok(Self { directories, surveys, ring, choices, past: None })
    }

    /// The ring that says which partitions serve the keys.
    pub fn ring(&self) -> &Ring {
        &self.ring
    }

    /// The format of the directories.
    pub fn format(&self) -> Format {
        self.directories[0].owner.format
    }

    /// One choice for each partition that serves keys.
    pub fn choices(&self) -> &[Choice] {
        &self.choices
    }

    /// A sentence on what a partition may lack, if anything.
    pub fn note(&self, Choice { partition, verdict, .. }: &Choice) -> Option<String> {
        let lack = match verdict {
            Verdict::Complete => return None,
            Verdict::MayLackWrites(nodes) => {
                format!("may lack writes, without an intact copy of {}", listed(nodes))
            }
            Verdict::OtherHistory(nodes) => format!(
                "has another history at {}, whose writes are left out: export those directories \
                 by themselves",
                listed(nodes)
            ),
            Verdict::Damaged { entries, chunks } => format!(
                "is damaged: {entries} entries of its log and {chunks} parts of its snapshot \
                 cannot be read"
            ),
            Verdict::Missing(nodes) => format!("is missing, without a copy of {}", listed(nodes)),
        };
        Some(format!("{} {lack}", self.name(*partition)))
    }

    /// See [`Keys::finish_batch`].
    pub fn finish_batch(&self, id: PartitionId, keys: &mut Keys) -> bool {
        keys.finish_batch(id, &self.ring, &by_node(&self.directories, &self.surveys))
    }

    /// A partition with the keys that it holds, for people.
    pub fn name(&self, id: PartitionId) -> String {
        let partitioning = self.ring.partitioning_of(id);
        let (first, last) = partitioning.slots_of(id);
        let more = match id {
            _ if self.ring.is_eventual(id) => " of the eventual keyspaces",
            _ if id == partitioning.first() => ", and the users",
            _ => "",
        };
        format!("partition {} (slots {first}-{last}{more})", id.0)
    }

    /// Builds the keys of each partition that has a copy, one engine of one directory at a time.
    pub fn each_partition<E: From<NodeError>>(
        &self,
        mut each: impl FnMut(&Choice, Keys) -> Result<(), E>,
    ) -> Result<(), E> {
        if let Some(past) = &self.past {
            return self.each_past_partition(past, each);
        }
        // Eventual partitions with copies in later directories.
        let mut merging: BTreeMap<PartitionId, Keys> = BTreeMap::new();
        let engines_of = |at: usize| self.directories[at].owner.shared.engines;
        let logs_of = |at| (0..engines_of(at)).map(move |engine| (EngineId(engine), at));
        let mut logs: Vec<_> = (0..self.directories.len()).flat_map(logs_of).collect();
        // Engine by engine, fewer partitions wait for their other copies.
        if logs.iter().all(|(_, at)| engines_of(*at) == engines_of(0)) {
            logs.sort_unstable();
        }
        for (engine, source) in logs {
            let engines = engines_of(source);
            let is_here = |choice: &&Choice| {
                choice.partition.engine(engines) == engine && choice.sources.contains(&source)
            };
            let here: Vec<&Choice> = self.choices.iter().filter(is_here).collect();
            if here.is_empty() {
                continue;
            }
            let directory = &self.directories[source];
            let copies = &self.surveys[source].copies;
            let ids = here.iter().map(|choice| choice.partition);
            let salvage = ids.clone().any(|id| copies[&id].damaged || copies[&id].has_gaps());
            let (eventual, consensus) = ids.partition(|id| self.ring.is_eventual(*id));
            let (again, mut built) =
                read(directory, engine, Wanted { consensus, eventual, salvage })?;
            for choice in here {
                let id = choice.partition;
                let is_same = again.copies.get(&id).is_some_and(|it| it.last == copies[&id].last);
                let unsteady = "its files have read differently the second time: check the disk";
                let keys = built.remove(&id).filter(|_| is_same);
                let mut keys = keys.ok_or_else(|| problem(&directory.path, unsteady))?;
                if let Some(earlier) = merging.remove(&id) {
                    keys.merge(&earlier);
                }
                if choice.sources.last() == Some(&source) {
                    each(choice, keys)?;
                } else {
                    merging.insert(id, keys);
                }
            }
        }
        Ok(())
    }
}

fn by_node<'a>(directories: &[Stopped], surveys: &'a [Survey]) -> Vec<(NodeId, &'a Survey)> {
    directories.iter().map(|directory| directory.owner.node).zip(surveys).collect()
}

/// Whether the owners of two directories are of different clusters.
fn are_strangers(one: &Owner, other: &Owner) -> bool {
    let cluster = |it: &Owner| (it.format, it.membership.origin, it.membership.hash_secret);
    // Format 1 has no id of its cluster, so each node may have only one directory.
    let is_twin = one.node == other.node && one.instance != other.instance;
    cluster(one) != cluster(other)
        || one.shared != (Shared { engines: one.shared.engines, ..other.shared.clone() })
        || (one.format == Format::First && is_twin)
}

fn refuse_strangers(
    directories: &[Stopped],
    differ: impl Fn(usize, usize) -> bool,
) -> Result<(), NodeError> {
    let mut pairs = (0..directories.len()).flat_map(|one| (0..one).map(move |other| (one, other)));
    pairs.find(|(one, other)| differ(*one, *other)).map_or(Ok(()), |(one, other)| {
        let other = directories[other].path.display();
        Err(problem(&directories[one].path, format!("it is of another cluster than {other}")))
    })
}

/// Surveys all engines of a directory, around its damage if it has any.
fn survey(directory: &Stopped, tell: Tell<'_>) -> Result<Survey, NodeError> {
    let mut all = Survey::default();
    let path = directory.path.display();
    tell(&format!("reads {path}, of node {}", directory.owner.node.0));
    for engine in (0..directory.owner.shared.engines).map(EngineId) {
        let (mut survey, _) = read(directory, engine, Wanted::default())?;
        if survey.has_damage() {
            (survey, _) = read(directory, engine, Wanted { salvage: true, ..Wanted::default() })?;
        }
        for file in &survey.damaged_files {
            let name = directory.file_name(*file);
            tell(&format!("{path}/engine-{}/{name} is damaged or missing", engine.0));
        }
        all.add(survey);
    }
    Ok(all)
}

/// Reads the files of an engine once.
fn read(
    directory: &Stopped,
    engine: EngineId,
    wanted: Wanted,
) -> Result<(Survey, BTreeMap<PartitionId, Keys>), NodeError> {
    let Stopped { path, owner, .. } = directory;
    let unreadable = |name: &str, error| {
        problem(
            path,
            format!("cannot read {}{name}: {}", engine_folder(engine), with_advice(&error)),
        )
    };
    let listing = directory.list(engine).map_err(|error| unreadable("", error))?;
    let synced_end = directory.synced_end(engine).map_err(|error| unreadable("/synced", error))?;
    let config = engine_config(owner, engine);
    let mut reading =
        Reading::new(config, owner.format, &listing, wanted).with_synced_end(synced_end);
    let mut from = 0;
    while let Some(file) = reading.wants() {
        let max = if matches!(file, FileId::Segment(_)) { usize::MAX } else { CHUNK_BYTES };
        let (chunk, is_last) =
            match directory.read_chunk((LogFolder::Engine(engine), file), from, max) {
                Ok(read) => read,
                Err(error) if is_damage(&error) || error.kind() == io::ErrorKind::NotFound => {
                    (FileContent::from(None), true)
                }
                Err(error) => {
                    return Err(unreadable(&format!("/{}", directory.file_name(file)), error));
                }
            };
        from = if is_last { 0 } else { from + chunk.bytes.len() as u64 };
        reading.feed_chunk(&chunk, is_last).map_err(|error| problem(path, explain(&error)))?;
    }
    Ok(reading.finish())
}

fn engine_config(owner: &Owner, engine: EngineId) -> EngineConfig {
    EngineConfig {
        engine,
        engines: owner.shared.engines,
        secret: owner.membership.hash_secret.unwrap_or_else(|| owner.shared.secret()),
        ..EngineConfig::new(owner.shared.cluster_id(), owner.node)
    }
}

fn listed(nodes: &[NodeId]) -> String {
    let numbers: Vec<_> = nodes.iter().map(|node| node.0.to_string()).collect();
    match numbers.as_slice() {
        [] => "the other nodes".to_owned(),
        [one] => format!("node {one}"),
        _ => format!("nodes {}", numbers.join(", ")),
    }
}

fn problem(path: &Path, problem: impl Into<String>) -> NodeError {
    NodeError::Directory { path: path.to_owned(), problem: problem.into() }
}
