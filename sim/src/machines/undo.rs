//! Undoes a flush in copies of the disks, with the steps of `driftless restore --last-flush`.

use driftless_core::offline::{Content, FlushHistory, Keys, WhichFlush};
use driftless_core::placement::KeyspaceSet;
use driftless_core::ring::Ring;
use driftless_core::{FileId, Keyspace};

use crate::check::as_modelled::keys_in;
use crate::check::as_modelled::undos::{Share, Undo};
use crate::check::model::database::indexes::INDEXED;
use crate::generate::KEYSPACES;
use crate::machines::Context;
use crate::machines::export::{Source, survey};

impl Context<'_> {
    /// Undoes the last flush of each keyspace of the model, by the files of some nodes.
    pub(crate) fn undo_flushes(&mut self, nodes: &[usize], is_settled: bool) -> Vec<Undo> {
        let files: Vec<_> = nodes.iter().map(|node| self.copy_files(*node)).collect();
        let rings = files.iter().filter_map(|engines| survey(engines).ring);
        let ring = rings.max_by_key(Ring::epoch);
        let ring = ring.as_ref().unwrap_or(self.machines.rings.first());
        let engines: Vec<_> = files.iter().flatten().collect();
        let knows_all = is_settled && engines.iter().all(|it| it.disk.has_whole_history());
        let stays = |id, node| {
            let mut rings = self.machines.rings.all().filter(|it| it.has(id));
            rings.all(|it| it.row(id).target.contains(node))
        };
        let has_moved = |id: &_| !ring.row(*id).target.iter().any(|node| stays(*id, node));
        let undo = |keyspace| {
            let moved = ring.partitioning().each_partition().filter(has_moved).collect();
            Undo { keyspace, shares: undo(&engines, ring, keyspace), knows_all, moved }
        };
        // A run without a workload is a scenario, whose clients may define indexes.
        let workload = &self.options.workload;
        let indexed = (workload.search || workload.clients == 0).then_some(INDEXED);
        let undos: Vec<_> = KEYSPACES.into_iter().chain(indexed).map(undo).collect();
        for undo in &undos {
            self.trace.note(self.machines.now, format_args!("{undo}"));
        }
        undos
    }
}

fn undo(engines: &[&Source], ring: &Ring, keyspace: u8) -> Result<Vec<Share>, String> {
    let fetch = &mut |at: usize, file: FileId, take: &mut dyn FnMut(&[u8])| {
        take(&engines[at].disk.read_any(file).bytes);
    };
    let mut history = FlushHistory::new(WhichFlush::Last, KeyspaceSet(0).with(Keyspace(keyspace)));
    for Source { config, disk } in engines {
        history.add_source(config.clone(), &disk.all_files(), ring, fetch);
    }
    let undo = history.choose(ring).map_err(|why| format!("{why:?}"))?;
    let built = (0..engines.len()).flat_map(|source| history.build(source, &undo, fetch));
    let share = |(partition, keys): (_, Keys)| {
        let rescue = undo.rescues.iter().find(|it| it.partition == partition);
        let rescue = rescue.expect("it was built from one");
        let Content::Consensus(store, _) = &keys.content else { unreachable!("it has a log") };
        if !keys.is_sound {
            return Err(format!("unsound keys in p{}", partition.0));
        }
        let keys = keys_in(store, 0);
        Ok(Share { partition, entries: rescue.entries(), term: rescue.term(), keys })
    };
    built.map(share).collect()
}
