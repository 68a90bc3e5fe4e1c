//! Migrates all directories of a cluster from format 1. Each gets a draft with snapshots of the
//! best copies, as if its node had founded a new cluster with these keys.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use driftless_core::config::Server;
use driftless_core::offline::{Choice, Content, Installation, Keys, nodes_in_format_1};
use driftless_core::placement::Placement;
use driftless_core::{EngineId, NodeId};

use super::{Sources, Tell, by_node, listed, problem, switch};
use crate::disk::{Directory, Disk as _, Owner, Stopped, directories_in, engine_folder};
use crate::error::NodeError;
use crate::link::first_membership;
use crate::node::{engine_config, placement};
use crate::settings::{Flags, Settings};

/// The file of a draft that lists the old files. They must not change before the switch.
const ORIGIN: &str = "origin";

/// Migrates the directory at `path` and those of the other founders beside it, if it has format 1.
/// Completes a migration that was interrupted. `flags`: those of its node.
pub fn migrate(path: &Path, flags: &Flags, tell: Tell<'_>) -> Result<(), NodeError> {
    if Owner::in_format_1(path).is_none() && !switch::is_unfinished(path) {
        return Ok(());
    }
    let failed = |error: io::Error| problem(path, format!("cannot migrate it: {error}"));
    let path = &path.canonicalize().map_err(failed)?;
    let folder = path.parent().unwrap_or(path);
    // The nodes may all start at once. One migrates, and the others wait here.
    let turn = File::open(folder).map_err(failed)?;
    turn.lock().map_err(failed)?;
    let Some(owner) = Owner::in_format_1(path) else {
        return if switch::is_unfinished(path) {
            finish(vec![Stopped::open(path)?])
        } else {
            Ok(())
        };
    };
    if is_committed(path, folder) {
        let directory = Stopped::open(path)?;
        let origin = fs::read_to_string(switch::draft_of(path).join(ORIGIN)).map_err(failed)?;
        if origin != origin_of(&directory).map_err(failed)? {
            return Err(by_hand(path, "its old node has run again after the others were migrated"));
        }
        return finish(vec![directory]);
    }
    let nodes = flags.founders().unwrap_or(1);
    let mut sources = Sources::survey(family(path, &owner, nodes)?, nodes > 1, tell)?;
    let named = nodes_in_format_1(&by_node(&sources.directories, &sources.surveys));
    if let Some(NodeId(max)) = named.last().filter(|max| max.0 > nodes) {
        return Err(by_hand(path, &format!("its cluster has a node {max}: set total-nodes")));
    }
    if let Some(note) = sources.choices.iter().find_map(|choice| sources.note(choice)) {
        return Err(by_hand(path, &note));
    }
    let settings = new_settings(&sources, flags)?;
    // The digests of the snapshots depend on the secret of the new cluster.
    sources.directories.iter_mut().for_each(|it| it.owner.membership = settings.membership);
    if let Err(error) = write_drafts(&sources, settings) {
        // The drafts may have filled the disk. The next start removes what stays.
        sources.directories.iter().for_each(|directory| _ = switch::discard(&directory.path));
        return Err(error);
    }
    finish(sources.directories)?;
    tell(&format!(
        "has migrated {} from format 1: each data directory keeps its old files in {}, which you \
         may delete",
        listed(&(1..=nodes).map(NodeId).collect::<Vec<_>>()),
        switch::KEPT
    ));
    Ok(())
}

/// Whether another directory has switched to the cluster that the draft of this one belongs to.
fn is_committed(path: &Path, folder: &Path) -> bool {
    let secret = |path: &Path| Owner::read(path).ok()??.membership.hash_secret;
    let drawn = secret(&switch::draft_of(path));
    drawn.is_some() && directories_in(folder).iter().any(|other| secret(other) == drawn)
}

/// The directories of nodes 1 to `nodes`, which are `path` and others beside it.
fn family(path: &Path, owner: &Owner, nodes: u32) -> Result<Vec<Stopped>, NodeError> {
    if owner.node.0 > nodes {
        return Err(by_hand(path, &format!("it is of node {}: set total-nodes", owner.node.0)));
    }
    let beside = directories_in(path.parent().unwrap_or(path));
    let find = |node: NodeId| -> Result<PathBuf, NodeError> {
        let is_of_node = |other: &&PathBuf| {
            Owner::in_format_1(other).is_some_and(|it| it.node == node && it.shared == owner.shared)
        };
        let mut found: Vec<&PathBuf> = beside.iter().filter(is_of_node).collect();
        if found.len() > 1 {
            found.retain(|other| stem(other) == stem(path));
        }
        match found[..] {
            _ if node == owner.node => Ok(path.to_owned()),
            [only] => Ok(only.clone()),
            _ => {
                let why = format!("it needs exactly one directory of node {} beside it", node.0);
                Err(by_hand(path, &why))
            }
        }
    };
    (1..=nodes).map(|node| Stopped::open(&find(NodeId(node))?)).collect()
}

/// A path without its digits: `node1` and `node2` have the same, and `node2.old` has another.
fn stem(path: &Path) -> String {
    path.to_string_lossy().replace(|letter: char| letter.is_ascii_digit(), "")
}

/// The error that says how to go on without a migration.
fn by_hand(path: &Path, why: &str) -> NodeError {
    let text = format!(
        "it has format 1 and cannot be migrated here, because {why}. Otherwise copy the \
         directories of all nodes to one machine and run `driftless export {} OTHER_DIR... \
         --output backup.resp`. Then start the nodes with empty directories, and run `driftless \
         cli --load backup.resp`",
        path.display()
    );
    problem(path, text)
}

/// The files of a directory with their sizes, as text.
fn origin_of(directory: &Stopped) -> io::Result<String> {
    let mut lines = Vec::new();
    for engine in 0..directory.owner.shared.engines {
        for (file, size) in directory.list(EngineId(engine))? {
            lines.push(format!("{engine} {} {size}\n", directory.file_name(file)));
        }
    }
    lines.sort();
    Ok(lines.concat())
}

/// The settings with which the nodes found their cluster anew. Format 1 has not kept the zones.
fn new_settings(sources: &Sources, flags: &Flags) -> Result<Settings, NodeError> {
    let Sources { directories, surveys, choices, .. } = sources;
    let copies =
        |it: &Choice| surveys.iter().filter(|of| of.copies.contains_key(&it.partition)).count();
    let settings = Settings::check(&Flags {
        total_nodes: Some(directories.len() as u32),
        replication_factor: choices.iter().map(copies).max().map(|max| max as u32),
        zones: flags.zones.clone(),
        ..Flags::from(directories[0].owner.shared.clone())
    })?;
    Ok(Settings { membership: first_membership(&settings, false)?, ..settings })
}

/// Writes and syncs the drafts of all directories.
fn write_drafts(sources: &Sources, mut settings: Settings) -> Result<(), NodeError> {
    let Sources { directories, surveys, .. } = sources;
    let placement = placement(&settings.shared);
    let mut drafts = Vec::new();
    for directory in directories {
        settings.node = directory.owner.node;
        let draft = StagedLogs::begin(directory, &settings, &placement);
        drafts.push(draft.map_err(cannot_write(&directory.path))?);
    }
    sources.each_partition(|choice, keys| {
        let id = choice.partition;
        let Keys { content: Content::Consensus(mut store, stamp), is_sound: true } = keys else {
            let why = format!("{} has data that makes no sense", sources.name(id));
            return Err(by_hand(&directories[choice.sources[0]].path, &why));
        };
        let voters = placement.replicas(id);
        let last = surveys[choice.sources[0]].copies[&id].last;
        for at in voters.iter().map(|node| node.0 as usize - 1) {
            let (log, disk) = &mut drafts[at].0[usize::from(id.engine(settings.shared.engines).0)];
            let added =
                log.add((id, voters), (&mut *store, stamp), last, &mut |it| disk.perform(it));
            added.map_err(cannot_write(&directories[at].path))?;
        }
        Ok(())
    })?;
    let mut all = drafts.iter_mut().zip(directories);
    all.try_for_each(|(draft, directory)| draft.sync().map_err(cannot_write(&directory.path)))
}

/// The new log of each engine of a node.
struct StagedLogs(Vec<(Installation, Directory)>);

impl StagedLogs {
    fn begin(old: &Stopped, settings: &Settings, placement: &Placement) -> io::Result<Self> {
        switch::discard(&old.path)?;
        let path = switch::draft_of(&old.path);
        let mut engines = Vec::new();
        for engine in (0..settings.shared.engines).map(EngineId) {
            let mut disk = Directory::open(&path.join(engine_folder(engine)))?;
            let config = engine_config(settings, &Server::default(), engine);
            let peers = placement.factor() > 1;
            let log = Installation::begin(&config, peers, &mut |batch| disk.perform(batch))?;
            engines.push((log, disk));
        }
        fs::write(path.join(ORIGIN), origin_of(old)?)?;
        File::open(path.join(ORIGIN))?.sync_all()?;
        Owner::write_new(settings, old.owner.instance, &path)?;
        Ok(Self(engines))
    }

    fn sync(&mut self) -> io::Result<()> {
        self.0.iter_mut().try_for_each(|(_, disk)| disk.sync_all())
    }
}

/// Switches directories to their drafts.
fn finish(directories: Vec<Stopped>) -> Result<(), NodeError> {
    for Stopped { path, .. } in directories.iter().filter(|it| !switch::is_unfinished(&it.path)) {
        switch::commit(path).map_err(cannot_write(path))?;
    }
    for directory in directories {
        let path = directory.path.clone();
        switch::exchange(&path, directory.owner.shared.engines).map_err(cannot_write(&path))?;
        // Its node starts as soon as the draft is gone, and needs the lock.
        drop(directory);
        switch::discard(&path).map_err(cannot_write(&path))?;
    }
    Ok(())
}

fn cannot_write(path: &Path) -> impl Fn(io::Error) -> NodeError {
    move |error| {
        let text = format!("cannot migrate it from format 1: {error}");
        problem(path, format!("{text}. No key is lost: mend that, and start again"))
    }
}
