//! The planted bugs of eventual keyspaces.

use driftless_core::config::Bug;

use super::{CONVERGED, LINEARIZABLE, Planted, planted};
use crate::check::eventual::as_in_redis::NAME as REDIS;
use crate::check::eventual::expiry_is_informed::NAME as INFORMED;
use crate::check::eventual::handed_over::NAME as HANDED;
use crate::check::eventual::last_write_wins::NAME as LAST;
use crate::check::eventual::merge_is_complete::NAME as MERGE;
use crate::check::eventual::no_false_miss::NAME as MISS;
use crate::check::eventual::no_resurrection::NAME as BACK;
use crate::check::eventual::nothing_lost::NAME as LOST;
use crate::check::eventual::one_type::NAME as TYPE;
use crate::check::eventual::sums::NAME as SUMS;
use crate::check::rings::UNNOTICED;

pub(super) const EVENTUAL: &[Planted] = &[
    planted(Bug::ActorIsNodeNumber, &[LOST], "a writer that loses the end of its log"),
    planted(Bug::ActorOutlivesRestart, &[LOST], "a power cut after a batch has left"),
    planted(Bug::MissingIsNew, &[BACK], "a batch that arrives again after a removal"),
    planted(Bug::RemovalForgotten, &[BACK], "a removal during a comparison"),
    planted(Bug::RemovedByName, &[LOST], "an element that is added and removed on two nodes"),
    planted(Bug::BatchClosesGap, &[LOST], "a lost batch"),
    planted(Bug::TimeFromClockAlone, &[REDIS, LAST], "writes of one key while clocks differ"),
    planted(Bug::NoTombstones, &[LAST], "any DEL"),
    planted(Bug::SlotsOfOneActorAddUp, &[SUMS], "a lost batch between two increments"),
    planted(Bug::TypesMix, &[TYPE], "two nodes that create one key with different types"),
    planted(
        Bug::DigestIgnored,
        &[CONVERGED],
        "a tombstone that is swept before a replica meets it",
    ),
    planted(Bug::MissingIsRemoved, &[LOST], "a comparison of replicas that both have news"),
    planted(Bug::SeenTakenAtStart, &[LOST], "any comparison that brings a record"),
    planted(Bug::SeenTakenFromEnd, &[LOST, MERGE, CONVERGED], "a lost batch during a comparison"),
    planted(Bug::OldPieceTaken, &[LOST, MERGE], "a piece that is held until the next comparison"),
    planted(Bug::SourceRestartIgnored, &[LOST, MERGE], "a source that loses records in a restart"),
    planted(Bug::LateBatchTaken, &[MERGE], "a batch that is held until a comparison runs"),
    planted(Bug::RepairPausesForDisk, &[UNNOTICED], "a replica that a move calls back"),
    planted(Bug::SweptUnsettled, &[INFORMED], "a key that ends while a replica is cut off"),
    planted(Bug::SweptUnseen, &[LAST], "a key that ends after more than the grace period"),
    planted(Bug::LeavesAtOnce, &[HANDED], "a move during writes"),
    planted(Bug::ReceiptBeforeSync, &[HANDED], "a stand-in, and a slow disk in the target"),
    planted(Bug::ReceiptBySeen, &[HANDED], "a leaver that has met a swept tombstone"),
    planted(Bug::ReceiptOutlivesWrite, &[HANDED], "a stand-in that writes after a receipt"),
    planted(Bug::SalvageKeepsSeen, &[LOST], "damage to the disk of a node without others"),
    planted(Bug::TakenWriteRepeated, &[SUMS], "a lost answer to a forwarded increment"),
    planted(Bug::FillingReplicaAnswers, &[MISS], "reads at a new or wiped replica"),
    planted(Bug::KindBeforeClosed, &[LINEARIZABLE], "a write while the kind changes"),
];
