//! Spreads the logs of stopped nodes over another number of engines, as a node does at its start.
//! The checkers of a restart then judge the new logs.

use std::convert::Infallible;

use driftless_core::wal::{RegroupError, Regrouping};
use driftless_core::{DiskOp, EngineId};

use crate::hardware::disk::Disk;
use crate::machines::Context;
use crate::machines::node::Thread;
use crate::pool::Pool;
use crate::trace::{Kind, Party, tell};

impl Context<'_> {
    /// Gives all nodes new threads and disks. Returns false, and changes none, if one refuses.
    pub(crate) fn spread_logs(&mut self, engines: u8) -> bool {
        let nodes = self.machines.nodes.len();
        let new = |node| self.new_disks(node, engines).map_err(|error| (node, error));
        let all = match (0..nodes).map(new).collect::<Result<Vec<_>, _>>() {
            Ok(all) => all,
            Err((node, error)) => {
                self.judge_refusal(node, &error);
                return false;
            }
        };
        for (machine, disks) in self.machines.nodes.iter_mut().zip(all) {
            let thread = |disk| Thread { disk, ..Thread::new(nodes) };
            machine.threads = disks.into_iter().map(thread).collect();
            machine.first_boot = machine.boot + 1;
        }
        self.machines.engines = engines;
        self.machines.ready.clear();
        self.machines.queue.retain(|event| !event.is_of_engine());
        true
    }

    fn new_disks(&mut self, node: usize, engines: u8) -> Result<Vec<Disk>, RegroupError> {
        let mut logs =
            Regrouping::new(&self.machines.engine_config(node, 0, self.options), engines);
        let machine = &mut self.machines.nodes[node];
        let pool = &mut self.machines.pool;
        assert!(!machine.up, "a running node holds the lock of its directory");
        let mut new = vec![Disk::without_history(); engines.into()];
        if machine.threads.iter().all(|thread| thread.disk.listing().is_empty()) {
            return Ok(new);
        }
        for (engine, Thread { disk, .. }) in (0..).map(EngineId).zip(&mut machine.threads) {
            disk.open();
            logs.begin_engine(engine, &disk.written_listing());
            logs.note_synced_end(disk.synced_end);
            while let Some(file) = logs.wants() {
                logs.feed_chunk(&disk.sync_and_read(pool, file), true)?;
                write(&mut logs, &mut new, pool);
            }
            logs.end_engine()?;
        }
        for (file, from, to) in logs.finish() {
            let bytes = machine.threads[usize::from(from.0)].disk.read(file).bytes.to_vec();
            new[usize::from(to.0)].write(file, 0, bytes, 0);
        }
        write(&mut logs, &mut new, pool);
        for disk in &mut new {
            disk.process_gone(pool);
        }
        Ok(new)
    }

    /// Only damage, or an engine whose log has not begun, is a reason to refuse.
    fn judge_refusal(&mut self, node: usize, error: &RegroupError) {
        tell!(self, Party::node(node), Kind::Harm, "refuses another number of engines");
        let mut disks = self.machines.nodes[node].threads.iter().map(|thread| &thread.disk);
        if !disks.any(|disk| disk.was_damaged() || !disk.was_synced()) {
            let what = format!("node {} refuses another number of engines: {error:?}", node + 1);
            self.report_violation("Recovery", what);
        }
    }
}

fn write(logs: &mut Regrouping, disks: &mut [Disk], pool: &mut Pool) {
    let Ok(()) = logs.write(|engine, batch| {
        let disk = &mut disks[usize::from(engine.0)];
        for (op, bytes) in batch.steps() {
            match *op {
                DiskOp::Write { file, offset, .. } => disk.write(file, offset, pool.copy(bytes), 0),
                DiskOp::Sync { file, .. } => disk.synced(pool, file),
                DiskOp::Remove { file } => disk.remove(pool, file),
                DiskOp::Report { .. } => {}
            }
        }
        Ok::<(), Infallible>(())
    });
}
