//! The rare states that a scenario can expect to reach: those that the swarm counts.

use super::parse::Parsed;
use crate::coverage::Situation;
use crate::coverage::excuse::Excuse;
use crate::coverage::rare::Rare;
use crate::coverage::tally::Tally;
use crate::world::World;

#[derive(Clone, Copy, Debug)]
pub(super) enum State {
    Situation(Situation),
    Rare(Rare),
    Excused(Excuse),
}

impl State {
    pub(super) fn named(name: &str) -> Parsed<Self> {
        let situation = Situation::ALL.into_iter().find(|it| format!("{it:?}") == name);
        let rare = Rare::ALL.into_iter().find(|it| format!("{it:?}") == name);
        let excuse = Excuse::ALL.into_iter().find(|it| format!("{it:?}") == name);
        let state = situation.map(Self::Situation).or(rare.map(Self::Rare));
        let state = state.or(excuse.map(Self::Excused));
        state.ok_or_else(|| format!("unknown state `{name}`"))
    }

    pub(super) fn was_reached(self, world: &World) -> bool {
        match self {
            Self::Situation(situation) => world.counts.coverage.count(situation) > 0,
            Self::Rare(rare) => Tally::of_run().rare[rare as usize] > 0,
            Self::Excused(excuse) => Tally::of_run().excuses[excuse as usize] > 0,
        }
    }
}
