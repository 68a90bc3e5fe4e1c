//! The adversary draws the steps of a seed without looking at the world. A step that does not suit
//! the state does nothing. So any part of a run is a run too, and a failure shrinks easily.

use driftless_core::rng::{Rng, Seed};

use super::network::{self, Message, Network};
use super::trace::note;
use crate::check::names::ASSERTION;
use crate::run::{Finding, catch};

/// The random streams of a seed.
const SETTINGS: u64 = 0;
const STEPS: u64 = 1;

/// Whether all promises still hold.
pub(super) type Verdict = Result<(), Finding>;

/// Some nodes, and the promises that they have to keep.
pub(super) trait World: Sized + 'static {
    /// The number of steps before the faults heal.
    const STEPS: usize;
    /// What the adversary may do, besides what it does to [messages](network::actions).
    const ACTIONS: &'static [Action<Self>];

    /// Draws the settings, and starts the nodes.
    fn new(rng: &mut Rng) -> Result<Self, Finding>;
    fn network(&mut self) -> &mut Network;
    fn receive(&mut self, message: &Message) -> Verdict;
    /// Ends all faults, and demands progress.
    fn heal(&mut self) -> Verdict;
}

pub(super) struct Action<W> {
    weight: u64,
    /// Half of the seeds do without it. So the others reach states that it would destroy.
    is_optional: bool,
    act: fn(&mut W, Pick) -> Verdict,
}

/// The random arguments of an action.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pick {
    node: u16,
    other: u16,
    pub(super) number: u32,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Step {
    action: usize,
    pick: Pick,
}

/// An action of every seed.
pub(super) const fn always<W>(weight: u64, act: fn(&mut W, Pick) -> Verdict) -> Action<W> {
    Action { weight, is_optional: false, act }
}

/// An action of half of the seeds.
pub(super) const fn maybe<W>(weight: u64, act: fn(&mut W, Pick) -> Verdict) -> Action<W> {
    Action { weight, is_optional: true, act }
}

/// Fails with the name of a promise unless it `holds`.
pub(super) fn demand(holds: bool, promise: &str, what: impl FnOnce() -> String) -> Verdict {
    if holds { Ok(()) } else { Err(Finding { checker: promise.into(), what: what() }) }
}

/// One of some values, for a setting.
pub(super) fn one_of<T: Copy>(rng: &mut Rng, values: &[T]) -> T {
    values[rng.up_to(values.len() as u64 - 1) as usize]
}

impl Pick {
    /// One of `count` nodes.
    pub(super) fn node(self, count: usize) -> usize {
        usize::from(self.node) % count
    }

    /// Another one, if there are several.
    pub(super) fn other(self, count: usize) -> usize {
        (self.node(count) + 1 + usize::from(self.other) % (count - 1).max(1)) % count
    }

    /// The first node from the picked one on that `suits`.
    pub(super) fn node_that(self, count: usize, suits: impl Fn(usize) -> bool) -> Option<usize> {
        let first = self.node(count);
        (first..count).chain(0..first).find(|node| suits(*node))
    }

    pub(super) fn one_of<T: Copy>(self, values: &[T]) -> T {
        values[self.number as usize % values.len()]
    }
}

pub(super) fn draw<W: World>(seed: u64) -> Vec<Step> {
    let rng = &mut Rng::new(Seed::from_number(seed), STEPS);
    let mut lots = Vec::new();
    for (place, action) in network::actions::<W>().iter().chain(W::ACTIONS).enumerate() {
        let factor = one_of(rng, if action.is_optional { &[0, 0, 1, 4] } else { &[1, 2] });
        lots.extend((0..factor * action.weight).map(|_| place));
    }
    let step = |_| {
        let bits = rng.bits();
        let number = (bits >> 32) as u32;
        let pick = Pick { node: bits as u16, other: (bits >> 16) as u16, number };
        Step { action: one_of(rng, &lots), pick }
    };
    (0..W::STEPS).map(step).collect()
}

/// An assertion of the core counts as a broken promise too.
pub(super) fn play<W: World>(seed: u64, steps: &[Step]) -> Verdict {
    let run = || {
        let mut world = W::new(&mut Rng::new(Seed::from_number(seed), SETTINGS))?;
        let common = network::actions::<W>();
        let actions: Vec<_> = common.iter().chain(W::ACTIONS).collect();
        for step in steps {
            (actions[step.action].act)(&mut world, step.pick)?;
        }
        note!("the faults heal");
        world.network().heal();
        world.heal()
    };
    catch(run).unwrap_or_else(|what| Err(Finding { checker: ASSERTION.into(), what }))
}
