//! The planted bugs of errors, fairness and restraint.

use driftless_core::config::Bug;

use super::{LINEARIZABLE, LIVENESS, PROMISE, Planted, REPLY, planted};
use crate::check::{
    appended_once, error_fits, evicts_by_policy, one_moment, restraint, waiter_first,
};

pub(super) const PROMISES: &[Planted] = &[
    planted(Bug::TransactionRepeated, &[appended_once::NAME], "journals, and a lost answer"),
    planted(
        Bug::AttemptsEndWithReplica,
        &[LINEARIZABLE, one_moment::NAME],
        "an echo of a command, at a node that has deleted its replica",
    ),
    planted(Bug::RefusalOutlivesLife, &[LINEARIZABLE], "an echo of a write, after a restart"),
    planted(Bug::TermBeforeUncleanVote, &[PROMISE], "a power cut in an unclean election"),
    planted(Bug::PartialLooksRefused, &[REPLY, LINEARIZABLE], "MSET, and a partition that fails"),
    planted(Bug::GivesUpEarly, &[error_fits::NAME], "any election while clients write"),
    planted(Bug::PermanentKeyEvicted, &[evicts_by_policy::NAME], "a `volatile` policy"),
    planted(Bug::NewestWaiterFirst, &[waiter_first::IN_ORDER], "workers on lists"),
    planted(Bug::NoPreVote, &[restraint::LEADER_STAYS, LIVENESS], "a follower that loses one link"),
    planted(
        Bug::SilentThirdReplaced,
        &[restraint::NOTHING_MOVES],
        "five nodes, two of them silent",
    ),
];
