//! Which lives of a node may have made promises that no log shows.
//!
//! A life on an empty disk votes only after a repair, and each repair leaves an entry in the logs
//! of other voters. Such a life is a *substitute*. Any other life is *trusted*: it may have voted
//! and acknowledged without a trace here. A disk that has missed only substitutes may still have
//! all promises of its node: see `raft::returning`.
//!
//! An engine [stores](super::stored_lives) what it knows of lives, so a restart hides no old copy.

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_u8, put_u64};
use crate::ids::Life;

/// The lives of its node that a disk has missed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Missed {
    /// Only substitutes, as far as is known.
    Substitutes,
    /// The disk is an old copy.
    TrustedLife,
}

/// What a heartbeat says about lives.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LivesReport {
    /// The life of the sender is a substitute.
    pub(crate) is_substitute: bool,
    /// The life that this one follows: the last one on its disk, or the one that it has risen
    /// above.
    pub(crate) follows: Life,
    /// The latest life of the receiver that the sender has heard is trusted.
    pub(crate) is_latest_trusted: bool,
    /// The life that it has heard before that one, or 0.
    pub(crate) before: Life,
    /// The last trusted one before the latest, or 0.
    pub(crate) trusted_before: Life,
}

/// What an engine has heard of the lives of another node, in this process or an earlier one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct HeardLives {
    latest: Life,
    is_latest_trusted: bool,
    before: Life,
    trusted_before: Life,
    substitutes: Option<Substitutes>,
}

/// The last substitutes of a node. Each has followed the one before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Substitutes {
    /// The life that the first one has followed.
    after: Life,
    /// Whether this process has heard that life.
    has_heard_earlier: bool,
    /// The first substitute. It may have run on the real disk, which was empty at the join.
    first: Life,
}

impl HeardLives {
    /// The latest life of the node, or 0.
    pub(crate) fn latest(&self) -> Life {
        self.latest
    }

    /// Takes a heartbeat of the life `heard`, which is the latest one or a new one. Without a ring,
    /// release 0.7 sends no report at first. It has an empty disk, so its life is a substitute.
    pub(crate) fn note(&mut self, heard: Life, report: Option<LivesReport>, has_ring: bool) {
        let latest = core::mem::replace(&mut self.latest, heard);
        let is_substitute = report.map_or(!has_ring, |report| report.is_substitute);
        if heard == latest {
            // A late heartbeat makes no life a substitute again.
            if !is_substitute && !self.is_latest_trusted {
                self.is_latest_trusted = true;
                self.substitutes = None;
            }
            return;
        }
        if let Some(LivesReport { follows, .. }) = report.filter(|_| is_substitute) {
            let has_heard_earlier = follows == latest && latest != Life(0);
            let continues = self.substitutes.is_some() && !self.is_latest_trusted;
            if !(continues && has_heard_earlier) {
                self.substitutes =
                    Some(Substitutes { after: follows, has_heard_earlier, first: heard });
            }
        }
        if self.is_latest_trusted {
            self.trusted_before = latest;
        }
        self.before = latest;
        self.is_latest_trusted = !is_substitute;
    }

    /// Whether substitutes have followed the life `previous` directly. Otherwise a trusted life may
    /// have gone unheard. `needs_earlier`: this process must have run since before they began.
    pub(crate) fn had_substitutes_after(&self, previous: Life, needs_earlier: bool) -> bool {
        self.substitutes.is_some_and(|substitutes| {
            let Substitutes { after, has_heard_earlier, first } = substitutes;
            let has_run_since = has_heard_earlier || first == previous;
            (after == previous || after.number() < previous.number())
                && (has_run_since || !needs_earlier)
        })
    }

    pub(super) fn put(&self, buffer: &mut Vec<u8>) {
        put_u64(buffer, self.latest.0);
        put_u8(buffer, self.is_latest_trusted.into());
        put_u64(buffer, self.before.0);
        put_u64(buffer, self.trusted_before.0);
        put_u8(buffer, self.substitutes.is_some().into());
        put_u64(buffer, self.substitutes.map_or(0, |it| it.after.0));
    }

    pub(super) fn take(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let latest = Life(reader.u64()?);
        let is_latest_trusted = reader.u8()? != 0;
        let before = Life(reader.u64()?);
        let trusted_before = Life(reader.u64()?);
        let had_substitutes = reader.u8()? != 0;
        let after = Life(reader.u64()?);
        // This process has heard none of these lives.
        let substitutes = Substitutes { after, has_heard_earlier: false, first: Life(0) };
        let substitutes = had_substitutes.then_some(substitutes);
        Ok(Self { latest, is_latest_trusted, before, trusted_before, substitutes })
    }
}

/// The lives of this engine.
#[derive(Debug, Default)]
pub(crate) struct OwnLives {
    /// The last life on the disk when this process started, or 0.
    previous: Life,
    /// The latest lives on the disk when this process started, oldest first.
    earlier: Vec<Life>,
    /// The disk has missed a trusted life, and some replica is not repaired yet.
    pub(super) is_old_copy: bool,
    /// As in [`LivesReport`].
    follows: Life,
    /// The lives of this process that have ended.
    ended: Vec<Life>,
    missed: Option<Missed>,
    is_substitute: bool,
}

impl OwnLives {
    /// `is_substitute`: the engine starts without a replica that may vote.
    pub(crate) fn new(previous: Life, is_substitute: bool) -> Self {
        let earlier = [previous].into();
        Self { previous, earlier, follows: previous, is_substitute, ..Self::default() }
    }

    /// Takes the lives that the log lists.
    pub(super) fn recall(&mut self, lives: &[Life]) {
        self.earlier = lives.to_vec();
    }

    pub(crate) fn is_old_copy(&self) -> bool {
        self.is_old_copy
    }

    /// No replica can take part without a repair, so the next life is a substitute.
    pub(crate) fn distrust(&mut self) {
        self.is_substitute = true;
    }

    pub(crate) fn previous(&self) -> Life {
        self.previous
    }

    /// A replica takes part without a repair.
    pub(crate) fn trust(&mut self) {
        self.is_substitute = false;
    }

    /// The report for a node.
    pub(crate) fn report(&self, heard: &HeardLives) -> LivesReport {
        LivesReport {
            is_substitute: self.is_substitute,
            follows: self.follows,
            is_latest_trusted: heard.is_latest_trusted,
            before: heard.before,
            trusted_before: heard.trusted_before,
        }
    }

    /// Takes a heartbeat that names the life `latest` of this node. Returns what the disk has
    /// missed, if the life `own` has to end for that.
    pub(crate) fn judge(
        &mut self,
        own: Life,
        latest: Life,
        report: Option<LivesReport>,
    ) -> Option<Missed> {
        let is_outlived = latest != own && latest.number() >= own.number();
        // The number of `own` is that of a segment, so it may lie far above the missed lives.
        let oldest = self.earlier.first().copied().unwrap_or(self.previous);
        let lacks = |life: Life| {
            let mut own_lives = self.earlier.iter().chain(&self.ended).chain([&Life(0), &own]);
            life.number() >= oldest.number() && own_lives.all(|it| *it != life)
        };
        let lacks_any = report.is_some_and(|report| lacks(latest) || lacks(report.before));
        let lacks_trusted = match report {
            Some(report) => {
                lacks(report.trusted_before) || report.is_latest_trusted && lacks(latest)
            }
            None => lacks(latest),
        };
        let is_news = match self.missed {
            None => lacks_any,
            Some(Missed::Substitutes) => lacks_trusted,
            Some(Missed::TrustedLife) => false,
        };
        let is_old_copy = lacks_trusted || self.missed == Some(Missed::TrustedLife);
        let missed = if is_old_copy { Missed::TrustedLife } else { Missed::Substitutes };
        (is_outlived || is_news).then_some(missed)
    }

    /// The replicas here have learnt what the disk has missed.
    pub(crate) fn note_missed(&mut self, missed: Missed) {
        self.missed = Some(missed);
        self.is_old_copy |= missed == Missed::TrustedLife;
    }

    /// This process ends a life, and begins one `above` that of another disk.
    pub(crate) fn note_end(&mut self, life: Life, above: Life) {
        self.ended.push(life);
        self.follows = above;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A life that another node has heard.
    #[derive(Clone, Copy, Debug)]
    enum Heard {
        /// On the disk that is judged.
        Own(u64),
        Trusted(u64),
        Substitute(u64),
        /// A substitute that follows this life on the judged disk, whichever was heard before.
        Following {
            number: u64,
            own: u64,
        },
    }
    use Heard::{Following, Own, Substitute, Trusted};

    const fn own(number: u64) -> Life {
        Life::new(number, 9)
    }

    /// The latest of these lives, and what a node knows that has heard them.
    fn hear(lives: &[Heard]) -> (Life, HeardLives) {
        let mut heard = HeardLives::default();
        let mut latest = Life(0);
        for &life in lives {
            let report = LivesReport {
                is_substitute: matches!(life, Substitute(_) | Following { .. }),
                follows: if let Following { own: it, .. } = life { own(it) } else { latest },
                ..LivesReport::default()
            };
            let life = match life {
                Own(number) => own(number),
                Trusted(number) | Substitute(number) | Following { number, .. } => {
                    Life::new(number, 7)
                }
            };
            heard.note(life, Some(report), true);
            latest = life;
        }
        (latest, heard)
    }

    fn judge(lives: &mut OwnLives, present: u64, heard: &[Heard]) -> Option<Missed> {
        let (latest, heard) = hear(heard);
        lives.judge(own(present), latest, Some(OwnLives::default().report(&heard)))
    }

    #[test]
    fn a_disk_learns_what_it_has_missed_however_many_segments_it_has() {
        let table: [(&[Heard], Option<Missed>); 8] = [
            (&[], None),
            (&[Trusted(4), Own(5)], None),
            (&[Own(5), Substitute(6)], Some(Missed::Substitutes)),
            (&[Own(5), Substitute(6), Substitute(7)], Some(Missed::Substitutes)),
            (&[Own(5), Trusted(6)], Some(Missed::TrustedLife)),
            (&[Trusted(6), Substitute(7)], Some(Missed::TrustedLife)),
            (&[Substitute(6), Trusted(6)], Some(Missed::TrustedLife)),
            (&[Trusted(6), Substitute(6)], Some(Missed::TrustedLife)),
        ];
        for (heard, missed) in table {
            for present in [6, 21] {
                let lives = &mut OwnLives::new(own(5), false);
                assert_eq!(judge(lives, present, heard), missed, "life {present}: {heard:?}");
            }
        }
        let lives = &mut OwnLives::new(own(5), false);
        assert_eq!(judge(lives, 21, &[Own(5), Own(21)]), None);
        assert_eq!(judge(lives, 21, &[Substitute(6), Own(21)]), Some(Missed::Substitutes));
    }

    #[test]
    fn a_disk_that_has_returned_may_still_turn_out_to_be_an_old_copy() {
        let lives = &mut OwnLives::new(own(5), false);
        lives.note_missed(Missed::Substitutes);
        lives.note_end(own(6), Life::new(7, 7));
        assert_eq!(judge(lives, 8, &[Own(5), Substitute(7), Own(8)]), None);
        assert_eq!(judge(lives, 8, &[Own(6), Own(8)]), None);
        let heard = [Trusted(6), Substitute(7), Own(8)];
        assert_eq!(judge(lives, 8, &heard), Some(Missed::TrustedLife));
        lives.note_missed(Missed::TrustedLife);
        assert_eq!(judge(lives, 8, &heard), None);
    }

    #[test]
    fn without_a_report_only_the_present_life_is_compared() {
        let lives = &mut OwnLives::new(own(5), false);
        let latest = Life::new(6, 7);
        assert_eq!(lives.judge(own(6), latest, None), Some(Missed::TrustedLife));
        assert_eq!(lives.judge(own(7), latest, None), None);
    }

    #[test]
    fn a_gap_before_the_substitutes_may_hide_a_trusted_life() {
        // Whether they follow life 5, and whether the process has run since then.
        let table: [(&[Heard], [bool; 2]); 8] = [
            (&[Own(5)], [false, false]),
            (&[Own(5), Substitute(6), Substitute(7), Own(8)], [true, true]),
            // Segments of the log use up numbers.
            (&[Own(5), Substitute(6), Substitute(9), Own(21)], [true, true]),
            (&[Following { number: 6, own: 5 }, Own(7)], [true, false]),
            (&[Own(5), Following { number: 7, own: 6 }], [false, false]),
            (&[Own(5), Substitute(6), Following { number: 7, own: 6 }], [false, false]),
            (&[Own(5), Substitute(6), Trusted(6)], [false, false]),
            (&[Own(5), Substitute(6), Trusted(7), Substitute(8)], [false, false]),
        ];
        for (lives, expected) in table {
            let (_, heard) = hear(lives);
            let found = [false, true].map(|earlier| heard.had_substitutes_after(own(5), earlier));
            assert_eq!(found, expected, "{lives:?}");
        }
    }
}
