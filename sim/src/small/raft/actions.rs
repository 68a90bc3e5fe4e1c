//! What the adversary may do to replicas of Raft.

use driftless_core::Index;
use driftless_core::raft_harness::Node;

use super::{RaftWorld, id, pairs};
use crate::hardware::queue::MS;
use crate::small::adversary::{Action, Pick, Verdict, always, maybe};
use crate::small::trace::{note, quietly};

pub(super) const ALL: &[Action<RaftWorld>] = &[
    always(30, RaftWorld::sync),
    maybe(10, RaftWorld::begin_sync),
    always(5, RaftWorld::end_sync),
    always(10, RaftWorld::time_out),
    maybe(3, RaftWorld::wait),
    always(10, RaftWorld::write),
    maybe(3, RaftWorld::read),
    maybe(2, RaftWorld::heartbeats),
    always(4, RaftWorld::usurp),
    maybe(3, RaftWorld::suspect),
    maybe(2, RaftWorld::reset_link),
    maybe(2, RaftWorld::crash),
    always(4, RaftWorld::start),
    maybe(2, RaftWorld::lose_disk),
    maybe(2, RaftWorld::transfer),
    maybe(1, RaftWorld::resign),
    maybe(2, RaftWorld::compact),
    maybe(1, RaftWorld::retarget),
    always(6, RaftWorld::reconfigure),
    maybe(1, RaftWorld::calm),
];

impl RaftWorld {
    fn pick(&self, pick: Pick, suits: impl Fn(&Node) -> bool) -> Option<usize> {
        pick.node_that(self.nodes.len(), |at| suits(&self.nodes[at]))
    }

    fn sync(&mut self, pick: Pick) -> Verdict {
        let Some(at) = self.pick(pick, |it| it.is_up() && it.is_dirty()) else { return Ok(()) };
        note!("n{} syncs", at + 1);
        self.nodes[at].begin_sync();
        self.turn(at, Node::end_sync)
    }

    fn begin_sync(&mut self, pick: Pick) -> Verdict {
        let Some(at) = self.pick(pick, |it| it.is_up() && it.is_dirty()) else { return Ok(()) };
        note!("n{} begins a sync", at + 1);
        self.nodes[at].begin_sync();
        Ok(())
    }

    fn end_sync(&mut self, pick: Pick) -> Verdict {
        let Some(at) = self.pick(pick, |it| it.is_up() && it.is_dirty()) else { return Ok(()) };
        note!("n{} ends its sync", at + 1);
        self.turn(at, Node::end_sync)
    }

    /// The other nodes notice their own timeouts later, as if they were paused.
    fn time_out(&mut self, pick: Pick) -> Verdict {
        let at = pick.node(self.nodes.len());
        let Some(span) = self.time_to_deadline(at) else { return Ok(()) };
        note!("n{} has a timeout after {} ms", at + 1, span / MS);
        self.pass_time(span);
        self.turn(at, Node::tick)
    }

    fn wait(&mut self, pick: Pick) -> Verdict {
        let millis = pick.one_of(&[1, 10, 40, 200]);
        note!("{millis} ms pass");
        self.pass_time(millis * MS);
        Ok(())
    }

    fn write(&mut self, pick: Pick) -> Verdict {
        self.pick(pick, Node::takes_writes).map_or(Ok(()), |at| self.propose(at))
    }

    fn read(&mut self, pick: Pick) -> Verdict {
        let Some(at) = self.pick(pick, Node::leads) else { return Ok(()) };
        note!("n{} gets a read", at + 1);
        self.promises.note_read(at, &self.nodes[at]);
        self.turn(at, Node::read)
    }

    fn heartbeats(&mut self, _: Pick) -> Verdict {
        note!("heartbeats tell the truth");
        self.exchange_heartbeats()
    }

    /// One node or all stop hearing a node, or take it for crashed.
    fn suspect(&mut self, pick: Pick) -> Verdict {
        let count = self.nodes.len();
        let suspect = pick.node(count);
        let [by_all, is_refused] = pick.one_of(&[[false, false], [true, false], [true, true]]);
        for at in (0..count).filter(|at| *at != suspect && (by_all || *at == pick.other(count))) {
            let belief = if is_refused { "crashed" } else { "silent" };
            note!("n{} takes n{} for {belief}", at + 1, suspect + 1);
            self.turn(at, |it| {
                if is_refused { it.hear_refusal(id(suspect)) } else { it.hear(id(suspect), false) }
            })?;
        }
        Ok(())
    }

    /// A node campaigns among some others, behind the back of the rest. Its election may go well.
    fn usurp(&mut self, pick: Pick) -> Verdict {
        let Some(at) = self.pick(pick, |it| it.is_up() && !it.leads()) else { return Ok(()) };
        let count = self.nodes.len();
        let leader = self.nodes[at].leader().map(|it| it.0 as usize - 1);
        let outsider = leader.filter(|_| pick.number & 3 != 0).unwrap_or(pick.other(count));
        let second = (count == 5).then(|| pick.other(count));
        let is_inside = |node| node == at || node != outsider && Some(node) != second;
        let insiders: Vec<_> = (1..=count).filter(|it| is_inside(it - 1)).collect();
        note!("n{} campaigns among {insiders:?}, and the others are cut off", at + 1);
        self.network.heal();
        for (node, other) in pairs(count).filter(|(node, _)| is_inside(*node)) {
            if !is_inside(other) {
                self.network.cut(node, other);
                self.network.cut(other, node);
            }
            quietly(|| self.turn(node, |it| it.hear(id(other), is_inside(other))))?;
        }
        for node in (0..count).filter(|node| is_inside(*node)) {
            quietly(|| self.turn(node, Node::lose_leader))?;
        }
        self.pass_time(self.time_to_deadline(at).unwrap_or(0));
        self.turn(at, Node::tick)?;
        for _ in 0..(pick.number >> 2) % 32 {
            self.deliver_or_sync()?;
        }
        Ok(())
    }

    fn reset_link(&mut self, pick: Pick) -> Verdict {
        let Some(at) = self.pick(pick, Node::leads) else { return Ok(()) };
        let other = pick.other(self.nodes.len());
        note!("n{} connects to n{} again", at + 1, other + 1);
        self.turn(at, |it| it.reset_link(id(other)))
    }

    fn crash(&mut self, pick: Pick) -> Verdict {
        let Some(at) = self.pick(pick, Node::is_up) else { return Ok(()) };
        let kept = pick.one_of(&[0, 0, 1, 2, 100]);
        note!("n{} crashes, and keeps up to {kept} unsynced writes", at + 1);
        self.nodes[at].crash(kept);
        Ok(())
    }

    fn start(&mut self, pick: Pick) -> Verdict {
        self.pick(pick, |it| !it.is_up()).map_or(Ok(()), |at| self.restart(at))
    }

    /// One disk at a time loses its last entries, or everything. The voters then stay as they are,
    /// because an empty disk would have to learn them from the ring.
    fn lose_disk(&mut self, pick: Pick) -> Verdict {
        let at = pick.node(self.nodes.len());
        let mut others = self.nodes.iter().enumerate().filter(|(other, _)| *other != at);
        let has_begun = self.promises.commit() > Index(0);
        if !has_begun || self.targets.len() > 1 || others.any(|(_, it)| it.has_damaged_disk()) {
            return Ok(());
        }
        self.has_lost_disk = true;
        let node = &mut self.nodes[at];
        node.crash(0);
        if let Some(lost) = pick.one_of(&[None, Some(0), Some(2)]) {
            let last = Index(node.commit().0.saturating_sub(lost));
            note!("n{} crashes, and loses its entries after {}", at + 1, last.0);
            node.lose_after(last, true);
        } else {
            note!("n{} crashes, and loses its disk", at + 1);
            node.wipe();
        }
        Ok(())
    }

    fn transfer(&mut self, pick: Pick) -> Verdict {
        let Some(at) = self.pick(pick, Node::leads) else { return Ok(()) };
        let to = pick.one_of(&[None, Some(id(pick.other(self.nodes.len())))]);
        note!("n{} hands over to {to:?}", at + 1);
        self.turn(at, |it| it.transfer(to))
    }

    fn resign(&mut self, pick: Pick) -> Verdict {
        let Some(at) = self.pick(pick, Node::leads) else { return Ok(()) };
        note!("n{} resigns", at + 1);
        self.turn(at, Node::resign)
    }

    fn compact(&mut self, pick: Pick) -> Verdict {
        let Some(at) = self.pick(pick, |it| it.is_up() && !it.is_dirty()) else { return Ok(()) };
        note!("n{} drops its committed entries", at + 1);
        self.nodes[at].compact();
        Ok(())
    }

    fn retarget(&mut self, pick: Pick) -> Verdict {
        let is_chosen = |at: &usize| pick.number >> at & 1 == 1;
        let target: Vec<_> = (0..self.nodes.len()).filter(is_chosen).map(id).collect();
        if !target.is_empty() && !self.has_lost_disk {
            note!("the target of epoch {} is {target:?}", self.targets.len());
            self.targets.push(target);
        }
        Ok(())
    }

    /// The ring of a leader may be one epoch behind.
    fn reconfigure(&mut self, pick: Pick) -> Verdict {
        let Some(at) = self.pick(pick, Node::leads) else { return Ok(()) };
        let epoch = (self.targets.len() - 1).saturating_sub(pick.one_of(&[0, 0, 0, 1]));
        if epoch == 0 {
            return Ok(());
        }
        note!("n{} steps towards the target of epoch {epoch}", at + 1);
        self.step_towards(at, epoch)
    }

    /// Some steps in a row go well, which chance alone would rarely bring about.
    fn calm(&mut self, _: Pick) -> Verdict {
        note!("all messages on working links arrive, and all syncs end");
        quietly(|| self.settle())
    }
}
