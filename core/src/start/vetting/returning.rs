//! Stops a node whose data directory no longer stands for a member of its cluster.
//!
//! * A founder that began alone may have lost its directory, or have a copy from before the cluster
//!   grew. Neither shows that other nodes exist. But those keep calling its address, so a node that
//!   would serve alone listens for them first.
//! * A node that an operator has removed joins again only with `rejoin`, or an empty directory.

use super::base::Base;
use crate::ring::State;
use crate::start::greeting::{Greeting, RingFacts};
use crate::start::reasons::Refusal;

/// What a node has learnt about the past of its data directory.
#[derive(Debug)]
pub(super) struct Returning {
    /// A member of a cluster that has grown from this node. It counts once the ring here is read.
    caller: Option<Greeting>,
    /// Whether the directory has belonged to a member.
    was_member: bool,
    may_rejoin: bool,
}

impl Returning {
    pub(super) fn new(was_used: bool) -> Self {
        Self { caller: None, was_member: was_used, may_rejoin: false }
    }

    /// Fails if a handshake shows that this node wrongly takes itself for the whole cluster.
    pub(super) fn check_caller(&mut self, theirs: &Greeting, base: &Base) -> Result<(), Refusal> {
        let settings = &base.config.settings;
        let has_grown =
            theirs.is_serving && theirs.node != base.config.node && theirs.ring.last_node > 1;
        let is_former = if base.is_stranger(theirs) {
            theirs.ring.has_first && theirs.origin < base.claim.origin
        } else {
            theirs.ring.is_founded() && theirs.settings == *settings
        };
        let has_name = theirs.settings.has_name_of(settings);
        if !(has_grown && is_former && has_name && base.is_alone(base.facts.ring)) {
            return Ok(());
        }
        self.caller = Some(theirs.clone());
        if base.is_read() { self.check_alone(base.facts.ring, base) } else { Ok(()) }
    }

    pub(super) fn check_alone(&self, ring: RingFacts, base: &Base) -> Result<(), Refusal> {
        match self.caller.as_ref().filter(|_| base.is_alone(ring)) {
            Some(caller) if base.is_stranger(caller) => Err(Refusal::FoundedAgain(caller.address)),
            Some(caller) => Err(Refusal::OutdatedCopy(caller.address)),
            None => Ok(()),
        }
    }

    pub(super) fn allow_rejoin(&mut self) {
        self.may_rejoin = true;
    }

    pub(super) fn check_member(&mut self, state: Option<State>) -> Result<(), Refusal> {
        match state {
            Some(State::Out) if self.was_member && !self.may_rejoin => {
                return Err(Refusal::Removed);
            }
            Some(State::Out) | None => (),
            Some(_) => self.was_member = true,
        }
        Ok(())
    }
}
