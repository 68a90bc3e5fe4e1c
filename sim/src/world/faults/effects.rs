//! Effects of faults that last for a while, and how they end.

use driftless_core::Epoch;

use crate::hardware::network::Links;
use crate::hardware::queue::{MS, Time};
use crate::machines::event::SimEvent;
use crate::machines::links::DropKind;
use crate::machines::rngs::Concern;
use crate::world::World;
use crate::world::process::Stop;

/// What faults have left behind.
#[derive(Debug, Default)]
pub(crate) struct Effects {
    pub(super) active: Vec<ActiveEffect>,
    last_effect: u32,
    /// The node whose disks were copied last.
    pub(crate) copied: Option<usize>,
}

/// An effect that lasts.
#[derive(Debug)]
pub(super) struct ActiveEffect {
    pub(super) id: u32,
    pub(super) effect: Effect,
}

/// The kinds of lasting effects.
#[derive(Clone, Debug)]
pub(crate) enum Effect {
    /// Links carry nothing.
    Cut(Links),
    /// Links hold their messages.
    Hold(Links),
    /// Links have little bandwidth.
    Slow(Links),
    /// Links carry no datagrams.
    NoDatagrams(Links),
    /// Links fail and recover repeatedly until this time.
    Flap(Links, bool, Time),
    /// Messages of one kind are lost.
    DropKind,
    /// A process is paused, or its machine is suspended.
    Paused(usize),
    /// Each turn takes long.
    SlowCpu(usize),
    /// Syncs take long.
    SlowDisk(usize),
    /// Syncs take a fixed time, at least.
    SlowSyncs(usize),
    /// A wall clock stands still.
    Frozen(usize),
    /// A monotonic clock has another rate than its usual one, which is given here.
    Drifting(usize, i64),
    /// A node is shutting down gracefully, and stops at this time at the latest.
    Retiring(usize, Time),
    /// A node runs without its volume, which has left under this ring.
    Unmounted(usize, Epoch),
}

impl Effects {
    /// The real disk of a node never returns, if it is unmounted.
    pub(in crate::world) fn forget_volume(&mut self, node: usize) {
        self.active.retain(|it| !matches!(it.effect, Effect::Unmounted(own, _) if own == node));
    }
}

impl World {
    /// Begins an effect that ends, or changes, after `span`.
    pub(in crate::world) fn begin(&mut self, effect: Effect, span: Time) {
        self.effects.last_effect += 1;
        let id = self.effects.last_effect;
        self.effects.active.push(ActiveEffect { id, effect });
        self.machines.queue.push(self.machines.now + span, SimEvent::Effect { id });
        self.apply_links();
    }

    /// An effect ends or changes.
    pub(in crate::world) fn effect_due(&mut self, id: u32) {
        let Some(at) = self.effects.active.iter().position(|active| active.id == id) else {
            return;
        };
        let effect = self.effects.active.remove(at).effect;
        match effect {
            Effect::Cut(_) | Effect::Slow(_) | Effect::NoDatagrams(_) => self.apply_links(),
            Effect::Hold(links) => {
                self.apply_links();
                let mut released = links;
                released.remove(self.machines.network.held);
                context!(self).release(released);
            }
            Effect::Flap(links, on, until) if self.machines.now < until => {
                let from = links.iter().next().map_or(0, |(from, _)| from);
                let span = self.machines.streams.of(Concern::Flaps(from)).between(5, 400) * MS;
                self.begin(Effect::Flap(links, !on, until), span);
            }
            Effect::Retiring(node, until) => self.retiring(node, until),
            Effect::Unmounted(node, epoch) => {
                if !self.mount(node, epoch) {
                    self.begin(effect, 300 * MS);
                }
            }
            other => {
                self.undo(&other);
                self.apply_links();
            }
        }
    }

    /// Ends all effects at once.
    pub(in crate::world) fn end_effects(&mut self) {
        for active in std::mem::take(&mut self.effects.active) {
            self.undo(&active.effect);
        }
        self.apply_links();
        context!(self).release(Links(u64::MAX));
    }

    /// Drops the messages of one kind, such as `AskRing`.
    pub(crate) fn lose_kind(&mut self, kind: &str) {
        self.machines.drop_kind = DropKind::Named(kind.to_owned());
    }

    /// Ends all effects on links.
    pub(crate) fn heal_links(&mut self) {
        self.machines.drop_kind = DropKind::Off;
        self.effects.active.retain(|active| {
            !matches!(
                active.effect,
                Effect::Cut(_)
                    | Effect::Hold(_)
                    | Effect::Slow(_)
                    | Effect::NoDatagrams(_)
                    | Effect::Flap(..)
            )
        });
        self.apply_links();
        context!(self).release(Links(u64::MAX));
    }

    fn undo(&mut self, effect: &Effect) {
        match *effect {
            Effect::DropKind => self.machines.drop_kind = DropKind::Off,
            Effect::Paused(node) => self.resume(node),
            Effect::SlowCpu(node) => self.machines.nodes[node].turn_cost = self.options.turn_cost,
            Effect::SlowDisk(node) => self.machines.nodes[node].disk_faults.slowness = 1,
            Effect::SlowSyncs(node) => self.machines.nodes[node].disk_faults.shortest_sync = 0,
            Effect::Frozen(node) => {
                let now = self.machines.now;
                self.machines.nodes[node].clock.thaw(now);
            }
            Effect::Drifting(node, usual) => self.drift(node, usual),
            Effect::Unmounted(node, epoch) => _ = self.mount(node, epoch),
            Effect::Cut(_)
            | Effect::Hold(_)
            | Effect::Slow(_)
            | Effect::NoDatagrams(_)
            | Effect::Flap(..)
            | Effect::Retiring(..) => {}
        }
    }

    /// Derives the state of all links from the current effects.
    fn apply_links(&mut self) {
        let mut cut = Links::NONE;
        let mut held = Links::NONE;
        let mut slow = Links::NONE;
        let mut without_datagrams = Links::NONE;
        for active in &self.effects.active {
            match active.effect {
                Effect::Cut(links) | Effect::Flap(links, true, _) => cut.add(links),
                Effect::Hold(links) => held.add(links),
                Effect::Slow(links) => slow.add(links),
                Effect::NoDatagrams(links) => without_datagrams.add(links),
                _ => {}
            }
        }
        self.machines.network.cut = cut;
        self.machines.network.held = held;
        self.machines.network.slow = slow;
        self.machines.network.without_datagrams = without_datagrams;
    }

    fn retiring(&mut self, node: usize, until: Time) {
        if !self.machines.nodes[node].up || !self.machines.nodes[node].retiring {
            return;
        }
        let leads = self.partitions().any(|partition| self.leader(partition) == Some(node));
        if leads && self.machines.now < until {
            self.begin(Effect::Retiring(node, until), 10 * MS);
        } else {
            self.stop(node, Stop::Killed);
            self.machines.nodes[node].sync_disks(&mut self.machines.pool);
            self.machines.start_in(node, 100 * MS);
        }
    }
}
