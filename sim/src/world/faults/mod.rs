//! The effects of the actions of the nemesis, and the faults that run the loop themselves.

pub(super) mod accepted_loss;
mod apply;
mod damage;
pub(super) mod effects;
mod engines;
pub(super) mod lasting;
pub(super) mod late_volumes;
pub(super) mod long_split;
pub(super) mod lost_majority;
pub(super) mod restored_disk;
mod unmounted;

use crate::machines::{Context, Machines};
use crate::nemesis::action::Action;
use crate::nemesis::{Nemesis, Target};
use crate::options::Options;
use crate::world::World;

impl Target for World {
    fn options(&self) -> &Options {
        &self.options
    }

    fn machines(&self) -> &Machines {
        &self.machines
    }

    fn parts(&mut self) -> (&mut Nemesis, Context<'_>) {
        (&mut self.nemesis, context!(self))
    }

    fn apply(&mut self, action: &Action) {
        World::apply(self, action);
    }

    fn may_damage(&self) -> bool {
        self.options.unfair || self.machines.may_damage(&self.options, &self.checkers)
    }

    fn can_do_without(&mut self, node: usize) -> bool {
        World::can_do_without(self, node)
    }

    fn client_count(&self) -> usize {
        self.connections.clients.len()
    }
}
