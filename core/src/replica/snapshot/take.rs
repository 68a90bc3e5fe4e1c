//! Takes in snapshots from a leader.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::Taking;
use crate::bytes::Malformed;
use crate::config::planted;
use crate::context::Context;
use crate::event::Event;
use crate::ids::{Index, NodeId, Term};
use crate::message::{self, InstallSnapshot, InstallSnapshotReply, Message};
use crate::replica::Replica;
use crate::replica::freshness::Freshness;
use crate::replica::state::Snapshot;

impl Replica {
    /// Takes a chunk of a snapshot from a leader.
    pub(crate) fn on_chunk(
        &mut self,
        from: NodeId,
        chunk: &InstallSnapshot<'_>,
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        if !self.raft.follows(from, chunk.term, &mut context.raft()) {
            self.raft.tell_term(from, &mut context.raft());
            return Ok(());
        }
        if chunk.number == 0 && !self.takes(from, chunk) {
            // A repeated snapshot may be older than the last one made here, and the log between
            // them is gone.
            let newest = context.wal.snapshot_index(self.id).max(self.snapshot.newest);
            if chunk.force && newest > chunk.index {
                if planted!(true, context.config.bug, OldKeysRefusedSilently => false) {
                    self.reply(from, (chunk.term, chunk.run), 0, true, context);
                }
                return Ok(());
            }
            self.begin_taking(from, chunk, context);
        }
        if !self.takes(from, chunk) {
            if chunk.number > 0 {
                // This process lacks the earlier chunks, so the leader has to begin again.
                self.reply(from, (chunk.term, chunk.run), 0, false, context);
            }
            return Ok(());
        }
        // A deposed leader first applies what is committed, because its clients need the replies.
        let owes_replies =
            !self.waiters.is_empty() && self.applied < self.raft.commit() && !self.is_corrupt();
        let taking = self.snapshot.taking.as_mut().expect("it takes this snapshot");
        taking.heard_at = context.now.mono;
        if self.memory.portion.lacks_snapshot_room || chunk.done && owes_replies {
            // The leader sends the chunk again, and later a new snapshot, which may be smaller.
            return Ok(());
        }
        if chunk.number > taking.next {
            taking.keep(chunk, context.config.limits.snapshot_bytes);
        } else if chunk.number == taking.next && !taking.complete {
            self.add_chunk(chunk.bytes, chunk.done, context)?;
            while let Some((bytes, done)) = self.snapshot.taking.as_mut().and_then(Taking::kept) {
                self.add_chunk(&bytes, done, context)?;
            }
        }
        if let Some(taking) = &mut self.snapshot.taking {
            taking.owes = true;
        }
        self.tell_taken(context);
        Ok(())
    }

    /// Adds the next chunk of the snapshot on its way in.
    fn add_chunk(
        &mut self,
        bytes: &[u8],
        done: bool,
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        let taking = self.snapshot.taking.as_mut().expect("it takes a snapshot");
        taking.snapshot.add(taking.next, bytes)?;
        if done && !taking.snapshot.store.is_loaded() {
            return Err(Malformed);
        }
        taking.next += 1;
        taking.complete = done;
        let (force, index, index_term) = (taking.force, taking.index, taking.index_term);
        context.wal.snapshot_chunk(self.id, bytes, &mut context.out.disk);
        if done {
            // Newer entries may have arrived meanwhile. The snapshot must not void them.
            let news = self.raft.snapshot_is_news(index, index_term, context.config.bug);
            let late = !force && !news;
            if planted!(late, context.config.bug, SnapshotVoidsNewer => false) {
                self.snapshot.taking = None;
                context.wal.abort_snapshot(self.id, &mut context.out.disk);
                return Ok(());
            }
            if !force {
                let floor = self.raft.next_vote_floor(context.config.bug);
                context.wal.raise_vote_floor(self.id, floor);
            }
            self.raft.installing = !force;
            context.wal.end_snapshot(self.id, !force, &mut context.out.disk);
        }
        Ok(())
    }

    /// Asks the sender of a snapshot for the next chunk, once the disk has room for it.
    pub(super) fn tell_taken(&mut self, context: &mut Context<'_>) {
        let Some(taking) = self.snapshot.taking.as_mut().filter(|taking| taking.owes) else {
            return;
        };
        if taking.complete || context.wal.snapshot_has_room(self.id) {
            taking.owes = false;
            let (from, snapshot, next) = (taking.from, (taking.term, taking.run), taking.next);
            self.reply(from, snapshot, next, false, context);
        }
    }

    fn reply(
        &self,
        to: NodeId,
        (term, run): (Term, u32),
        wanted: u32,
        refused: bool,
        context: &mut Context<'_>,
    ) {
        let reply = InstallSnapshotReply { partition: self.id, term, run, wanted, refused };
        message::send(&mut context.out.sends, to.0, &Message::InstallSnapshotReply(reply));
    }

    /// Whether a chunk belongs to the snapshot on its way in.
    fn takes(&self, from: NodeId, chunk: &InstallSnapshot<'_>) -> bool {
        self.snapshot.taking.as_ref().is_some_and(|taking| {
            (taking.from, taking.term, taking.run) == (from, chunk.term, chunk.run)
        })
    }

    fn begin_taking(
        &mut self,
        from: NodeId,
        chunk: &InstallSnapshot<'_>,
        context: &mut Context<'_>,
    ) {
        let busy = self.snapshot.taking.as_ref().is_some_and(|taking| taking.complete);
        let held = self.raft.log.term(chunk.index) == Some(chunk.index_term);
        let news = if chunk.force {
            held
        } else {
            self.raft.snapshot_is_news(chunk.index, chunk.index_term, context.config.bug)
        };
        if busy || !news {
            return;
        }
        let own = self.snapshot.making.take().is_some_and(|making| making.to.is_none());
        let partial = self.snapshot.taking.take().is_some();
        if own || partial {
            context.wal.abort_snapshot(self.id, &mut context.out.disk);
        }
        self.store.abort_snapshot();
        // A snapshot on disk of the same index may hold the wrong keys.
        context.wal.begin_snapshot(self.id, chunk.index, chunk.index_term, chunk.force);
        let config = self.raft.config().clone();
        self.snapshot.taking = Some(Taking {
            from,
            term: chunk.term,
            run: chunk.run,
            index: chunk.index,
            index_term: chunk.index_term,
            force: chunk.force,
            next: 0,
            owes: false,
            snapshot: Snapshot::empty(context.config, config),
            complete: false,
            heard_at: context.now.mono,
            ahead: BTreeMap::new(),
        });
    }

    /// Drops a snapshot on its way in if its term is over, if entries have made it superfluous, or
    /// if no more of it comes.
    pub(super) fn drop_stale_taking(&mut self, context: &mut Context<'_>) {
        let term = self.raft.term();
        let commit = self.raft.commit();
        let (overruled, bug) = (self.raft.overruled(), context.config.bug);
        let stale = |taking: &mut Taking| {
            let superfluous = commit >= taking.index && !taking.force && !overruled;
            let superfluous = planted!(superfluous, bug, SnapshotDropsNewer => false);
            let silent = taking.until(context.config) <= context.now.mono;
            !taking.complete && (taking.term != term || superfluous || silent)
        };
        if self.snapshot.taking.take_if(stale).is_some() {
            context.wal.abort_snapshot(self.id, &mut context.out.disk);
        }
    }

    /// A snapshot is on disk and named in the log. Installs it if it came from a leader.
    pub(crate) fn snapshot_durable(&mut self, index: Index, context: &mut Context<'_>) {
        let ready = self.snapshot.taking.take_if(|taking| taking.complete && taking.index == index);
        let Some(taking) = ready else {
            context.out.events.push(Event::SnapshotMade { partition: self.id, index });
            if self.loss.take().is_some() {
                // The snapshot holds all remaining data, so the next start finds no damage.
                context.wal.repaired(self.id);
            }
            return;
        };
        let overruled = self.raft.overruled();
        self.raft.installing = false;
        let Taking { mut snapshot, force, index_term: term, .. } = taking;
        let right = snapshot.has_right_keys();
        let Snapshot { store, answers, config, stamp, .. } = snapshot;
        if force {
            if self.raft.log.term(index) != Some(term) || index > self.raft.commit() {
                return;
            }
            self.lose_waiters(index, context);
        } else {
            if !overruled && !self.raft.snapshot_is_news(index, term, context.config.bug) {
                return;
            }
            self.lose_waiters(index, context);
            // In an idle partition, no entry follows that would tell the later waiters.
            self.drop_waiters(index, term, context);
            self.raft.installed(index, term, config, &context.raft());
        }
        self.snapshot.newest = index;
        let is_read =
            planted!(self.store.has_shadows(), context.config.bug, SnapshotEndsBackup => false);
        if is_read && !force {
            self.snapshot.replaced = self.take_shadowed().map(Box::new);
        }
        self.store.replace(store);
        self.remember_changes(planted!(index, context.config.bug, ChangesJumped => Index(0)));
        self.answers = answers;
        self.applied = index;
        self.freshness = Freshness::default();
        self.applying.drop_parts();
        self.keys_replaced(index, right, context);
        self.applied_stamp = stamp;
        self.log_clock.replace(self.last_stamp(), context.now.mono);
        context.out.events.push(Event::SnapshotInstalled { partition: self.id, index });
    }

    /// Drops an incomplete snapshot, because its sender is gone.
    pub(crate) fn sender_gone(&mut self, node: NodeId, context: &mut Context<'_>) {
        let partial = self
            .snapshot
            .taking
            .take_if(|taking| taking.from == node && !taking.complete)
            .is_some();
        if partial {
            context.wal.abort_snapshot(self.id, &mut context.out.disk);
        }
    }
}

impl Taking {
    /// Keeps a chunk that has overtaken others, up to a limit in bytes.
    fn keep(&mut self, chunk: &InstallSnapshot<'_>, most: usize) {
        let kept: usize = self.ahead.values().map(|(bytes, _)| bytes.len()).sum();
        if kept < most {
            self.ahead.insert(chunk.number, (chunk.bytes.to_vec(), chunk.done));
        }
    }

    /// The next chunk, if it came too early.
    fn kept(&mut self) -> Option<(Vec<u8>, bool)> {
        self.ahead.remove(&self.next)
    }
}
