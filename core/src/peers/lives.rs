//! Which lives of a node may have made promises that no log shows.
//!
//! A life on an empty disk votes only after a repair, and each repair leaves an entry in the logs
//! of other voters. Such a life is a *substitute*. Any other life is *trusted*: it may have voted
//! and acknowledged without a trace here. A disk that has missed only substitutes may still have
//! all promises of its node: see `raft::returning`.

use alloc::vec::Vec;

use crate::ids::Life;

/// The lives of its node that a disk has missed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Missed {
    /// Only substitutes, as far as is known.
    Substitutes,
    /// The disk is an old copy.
    TrustedLife,
}

/// What a heartbeat says about lives, from the level of release 0.7 on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LivesReport {
    /// The life of the sender is a substitute.
    pub(crate) is_substitute: bool,
    /// What the sender knows of the lives of the receiver.
    pub(crate) known: KnownLives,
}

/// What an engine knows of the lives of another node, besides the number of the latest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct KnownLives {
    /// Whether the latest life is trusted.
    pub(crate) is_latest_trusted: bool,
    /// The last trusted life before it, or 0.
    pub(crate) trusted_before: Life,
}

impl KnownLives {
    /// The life `latest` has a successor.
    pub(crate) fn note_restart(&mut self, latest: Life) {
        if core::mem::take(&mut self.is_latest_trusted) {
            self.trusted_before = latest;
        }
    }

    /// Takes a heartbeat of the latest life. A late one makes no life a substitute again.
    pub(crate) fn note(&mut self, report: Option<LivesReport>) {
        self.is_latest_trusted |= !report.is_some_and(|report| report.is_substitute);
    }
}

/// The lives of this engine.
#[derive(Debug, Default)]
pub(crate) struct OwnLives {
    is_substitute: bool,
    /// Another node has sent a report. So the cluster has the level, which an empty disk does not
    /// know yet.
    has_heard_report: bool,
    /// While the disk seems to have missed only substitutes: the lives of this process that have
    /// ended since, the first one first.
    since_return: Vec<Life>,
}

impl OwnLives {
    /// `is_substitute`: the engine starts without a replica that may vote.
    pub(crate) fn new(is_substitute: bool) -> Self {
        Self { is_substitute, ..Self::default() }
    }

    /// A replica takes part without a repair.
    pub(crate) fn trust(&mut self) {
        self.is_substitute = false;
    }

    /// The report for a node; `None` if it may not understand one.
    pub(crate) fn report(&self, known: KnownLives, has_level: bool) -> Option<LivesReport> {
        let report = LivesReport { is_substitute: self.is_substitute, known };
        (has_level || self.has_heard_report).then_some(report)
    }

    /// Takes a heartbeat that names the life `latest` of this node. Returns whether its sender
    /// knows a trusted life that this disk lacks.
    pub(crate) fn lacks_trusted_life(
        &mut self,
        own: Life,
        latest: Life,
        report: Option<LivesReport>,
    ) -> bool {
        self.has_heard_report |= report.is_some();
        let first = self.since_return.first().copied().unwrap_or(own);
        let lacks = |life: Life| {
            let is_own = life == own || self.since_return.contains(&life);
            !is_own && life.number() >= first.number()
        };
        let Some(LivesReport { known, .. }) = report else { return lacks(latest) };
        lacks(known.trusted_before) || known.is_latest_trusted && lacks(latest)
    }

    /// Whether replicas may have resumed, or may still resume, without a repair.
    pub(crate) fn has_returned(&self) -> bool {
        !self.since_return.is_empty()
    }

    /// A life ends because other nodes know later ones, all of them substitutes.
    pub(crate) fn note_return(&mut self, ended: Life) {
        self.since_return.push(ended);
    }

    /// The disk lacks a trusted life after all.
    pub(crate) fn note_old_copy(&mut self) {
        self.since_return.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn life(number: u64) -> Life {
        Life::new(number, 7)
    }

    /// A life of the disk that returns.
    const fn own(number: u64) -> Life {
        Life::new(number, 9)
    }

    /// The report of a node that has heard these lives, each a substitute or not.
    fn report_after(lives: &[(Life, bool)]) -> LivesReport {
        let mut known = KnownLives::default();
        let mut latest = Life(0);
        for &(life, is_substitute) in lives {
            if life != latest {
                known.note_restart(latest);
            }
            latest = life;
            known.note(Some(LivesReport { is_substitute, ..LivesReport::default() }));
        }
        LivesReport { is_substitute: false, known }
    }

    #[test]
    fn only_a_trusted_life_outdates_a_disk() {
        let table: [(&[(Life, bool)], bool); 6] = [
            (&[(life(5), false), (life(6), true)], false),
            (&[(life(5), false), (life(6), true), (life(7), true)], false),
            (&[(life(5), false), (life(6), false)], true),
            (&[(life(6), false), (life(7), true)], true),
            (&[(life(6), true), (life(6), false)], true),
            (&[(life(6), false), (life(6), true)], true),
        ];
        for (heard, lacks) in table {
            let latest = heard[heard.len() - 1].0;
            let report = Some(report_after(heard));
            let found = OwnLives::default().lacks_trusted_life(own(6), latest, report);
            assert_eq!(found, lacks, "{heard:?}");
        }
    }

    #[test]
    fn a_disk_that_has_risen_is_still_judged_by_its_first_life() {
        let mut lives = OwnLives::default();
        lives.note_return(own(6));
        let mut lacks = |heard: &[(Life, bool)]| {
            lives.lacks_trusted_life(own(8), own(8), Some(report_after(heard)))
        };
        assert!(!lacks(&[(life(5), false), (life(7), true), (own(8), false)]));
        assert!(!lacks(&[(own(6), false), (own(8), false)]));
        assert!(lacks(&[(life(6), false), (life(7), true), (own(8), false)]));
    }

    #[test]
    fn without_a_report_every_life_is_trusted() {
        assert!(OwnLives::default().lacks_trusted_life(own(6), life(6), None));
        assert!(!OwnLives::default().lacks_trusted_life(own(6), life(5), None));
    }
}
