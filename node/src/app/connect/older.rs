//! What `serve` and the `cluster` commands do about the data of the first release. It has format 1,
//! and its cluster lay directly in `data`.

use std::path::{Path, PathBuf};

use driftless::disk::{self, CLUSTER_FILE, Owner, directories_in};
use driftless::settings::{Flags, Membership};
use driftless::{NodeError, offline};

use super::local_cluster::LocalCluster;
use crate::app::process::Failure;

/// The default folder of a cluster, and that of the first release.
pub(crate) const USUAL: &str = "data/cluster";
const FORMER: &str = "data";

/// The folder that `--data-dir` means: by default, that of the first release if only it has a
/// cluster.
pub(crate) fn folder(given: &Path) -> PathBuf {
    let has_cluster = |folder: &str| Path::new(folder).join(CLUSTER_FILE).exists();
    let is_former = given == Path::new(USUAL) && !has_cluster(USUAL) && has_cluster(FORMER);
    if is_former { FORMER.into() } else { given.to_owned() }
}

/// Names the data above `dir` that its cluster will not serve. `is_new`: it is founded now.
pub(crate) fn mention_others(dir: &Path, is_new: bool) {
    let Some(above) = dir.parent() else { return };
    let others = directories_in(above);
    let has_older = others.iter().any(|path| Owner::in_format_1(path).is_some());
    if has_older || (is_new && above.join(CLUSTER_FILE).exists()) {
        let dir = dir.display();
        let above = above.display();
        let this = if is_new { "founds an empty cluster" } else { "starts the cluster" };
        eprintln!(
            "{this} in {dir}, but {above} holds an older one: start that with `driftless cluster \
             start --data-dir {above}`, or read its keys with `driftless export {above}`"
        );
    }
}

/// The nodes of format 1 that `serve` has left in a folder: their number, and the first one.
pub(crate) fn nodes_in(dir: &Path) -> Option<(u32, Owner)> {
    let owners = (1..).map_while(|node| Owner::in_format_1(&dir.join(format!("node{node}"))));
    let owners: Vec<Owner> = owners.collect();
    Some((owners.len() as u32, owners.into_iter().next()?))
}

/// Like [`disk::recall`], after a migration if one is due. A mere `check` changes no file.
/// The number of engines may differ from that of the directory.
pub(crate) fn recall(flags: &Flags, check: bool) -> Result<Option<(Flags, Membership)>, NodeError> {
    let path = flags.data_dir();
    if !check {
        offline::migrate(&path, flags, &mut |text| eprintln!("{text}"))?;
    } else if Owner::in_format_1(&path).is_some() {
        return Ok(None);
    }
    let kept = disk::recall(&Flags { engines: None, ..flags.clone() })?;
    let with_engines = |kept: Flags| Flags { engines: flags.engines.or(kept.engines), ..kept };
    Ok(kept.map(|(kept, membership)| (with_engines(kept), membership)))
}

/// Migrates the directories of format 1, if the cluster has any.
pub(crate) fn migrate(cluster: &LocalCluster) -> Result<(), Failure> {
    let flags = Flags { total_nodes: Some(cluster.founders), ..Flags::default() };
    for node in &cluster.nodes {
        offline::migrate(&node.data_dir, &flags, &mut |text| eprintln!("{text}"))?;
    }
    Ok(())
}
