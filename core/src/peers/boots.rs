//! Which boots of a node may have made promises that no log shows.
//!
//! A boot on an empty disk votes only after a repair, and each repair leaves an entry in the logs
//! of other voters. Such a boot is a *substitute*. Any other boot is *trusted*: it may have voted
//! and acknowledged without a trace here. A disk that has missed only substitutes may still have
//! all promises of its node: see `raft::returning`.
//!
//! An engine [stores](super::stored_lives) what it knows of boots, so a restart hides no old copy.

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_u8, put_u64};
use crate::ids::Boot;

/// The boots of its node that a disk has missed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Missed {
    /// Only substitutes, as far as is known.
    Substitutes,
    /// The disk is an old copy.
    TrustedBoot,
}

/// What a heartbeat says about boots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct BootsReport {
    /// The boot of the sender is a substitute.
    pub(crate) is_substitute: bool,
    /// The boot that this one follows: the last one on its disk, or the one that it has risen
    /// above.
    pub(crate) follows: Boot,
    /// The latest boot of the receiver that the sender has heard is trusted.
    pub(crate) is_latest_trusted: bool,
    /// The boot that it has heard before that one, or 0.
    pub(crate) before: Boot,
    /// The last trusted one before the latest, or 0.
    pub(crate) trusted_before: Boot,
}

/// What an engine has heard of the boots of another node, in this process or an earlier one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct HeardBoots {
    latest: Boot,
    is_latest_trusted: bool,
    before: Boot,
    trusted_before: Boot,
    substitutes: Option<Substitutes>,
}

/// The last substitutes of a node. Each has followed the one before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Substitutes {
    /// The boot that the first one has followed.
    after: Boot,
    /// Whether this process has heard that boot.
    has_heard_earlier: bool,
    /// The first substitute. It may have run on the real disk, which was empty at the join.
    first: Boot,
}

impl HeardBoots {
    /// The latest boot of the node, or 0.
    pub(crate) fn latest(&self) -> Boot {
        self.latest
    }

    /// Takes a heartbeat of the boot `heard`, which is the latest one or a new one. Without a ring,
    /// release 0.7 sends no report at first. It has an empty disk, so its boot is a substitute.
    pub(crate) fn note(&mut self, heard: Boot, report: Option<BootsReport>, has_ring: bool) {
        let latest = core::mem::replace(&mut self.latest, heard);
        let is_substitute = report.map_or(!has_ring, |report| report.is_substitute);
        if heard == latest {
            // A late heartbeat makes no boot a substitute again.
            if !is_substitute && !self.is_latest_trusted {
                self.is_latest_trusted = true;
                self.substitutes = None;
            }
            return;
        }
        if let Some(BootsReport { follows, .. }) = report.filter(|_| is_substitute) {
            let has_heard_earlier = follows == latest && latest != Boot(0);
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

    /// Whether substitutes have followed the boot `previous` directly. Otherwise a trusted boot may
    /// have gone unheard. `needs_earlier`: this process must have run since before they began.
    pub(crate) fn had_substitutes_after(&self, previous: Boot, needs_earlier: bool) -> bool {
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
        let latest = Boot(reader.u64()?);
        let is_latest_trusted = reader.u8()? != 0;
        let before = Boot(reader.u64()?);
        let trusted_before = Boot(reader.u64()?);
        let had_substitutes = reader.u8()? != 0;
        let after = Boot(reader.u64()?);
        // This process has heard none of these boots.
        let substitutes = Substitutes { after, has_heard_earlier: false, first: Boot(0) };
        let substitutes = had_substitutes.then_some(substitutes);
        Ok(Self { latest, is_latest_trusted, before, trusted_before, substitutes })
    }
}

/// The boots of this engine.
#[derive(Debug, Default)]
pub(crate) struct OwnBoots {
    /// The last boot on the disk when this process started, or 0.
    previous: Boot,
    /// The latest boots on the disk when this process started, oldest first.
    earlier: Vec<Boot>,
    /// The disk has missed a trusted boot, and some replica is not repaired yet.
    pub(super) is_old_copy: bool,
    /// As in [`BootsReport`].
    follows: Boot,
    /// The boots of this process that have ended.
    ended: Vec<Boot>,
    missed: Option<Missed>,
    is_substitute: bool,
}

impl OwnBoots {
    /// `is_substitute`: the engine starts without a replica that may vote.
    pub(crate) fn new(previous: Boot, is_substitute: bool) -> Self {
        let earlier = [previous].into();
        Self { previous, earlier, follows: previous, is_substitute, ..Self::default() }
    }

    /// Takes the boots that the log lists.
    pub(super) fn recall(&mut self, boots: &[Boot]) {
        self.earlier = boots.to_vec();
    }

    pub(crate) fn is_old_copy(&self) -> bool {
        self.is_old_copy
    }

    /// No replica can take part without a repair, so the next boot is a substitute.
    pub(crate) fn distrust(&mut self) {
        self.is_substitute = true;
    }

    pub(crate) fn previous(&self) -> Boot {
        self.previous
    }

    /// A replica takes part without a repair.
    pub(crate) fn trust(&mut self) {
        self.is_substitute = false;
    }

    /// The report for a node.
    pub(crate) fn report(&self, heard: &HeardBoots) -> BootsReport {
        BootsReport {
            is_substitute: self.is_substitute,
            follows: self.follows,
            is_latest_trusted: heard.is_latest_trusted,
            before: heard.before,
            trusted_before: heard.trusted_before,
        }
    }

    /// Takes a heartbeat that names the boot `latest` of this node. Returns what the disk has
    /// missed, if the boot `own` has to end for that.
    pub(crate) fn judge(
        &mut self,
        own: Boot,
        latest: Boot,
        report: Option<BootsReport>,
    ) -> Option<Missed> {
        let is_outlived = latest != own && latest.number() >= own.number();
        // The number of `own` is that of a segment, so it may lie far above the missed boots.
        let oldest = self.earlier.first().copied().unwrap_or(self.previous);
        let lacks = |boot: Boot| {
            let mut own_boots = self.earlier.iter().chain(&self.ended).chain([&Boot(0), &own]);
            boot.number() >= oldest.number() && own_boots.all(|it| *it != boot)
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
            Some(Missed::TrustedBoot) => false,
        };
        let is_old_copy = lacks_trusted || self.missed == Some(Missed::TrustedBoot);
        let missed = if is_old_copy { Missed::TrustedBoot } else { Missed::Substitutes };
        (is_outlived || is_news).then_some(missed)
    }

    /// The replicas here have learnt what the disk has missed.
    pub(crate) fn note_missed(&mut self, missed: Missed) {
        self.missed = Some(missed);
        self.is_old_copy |= missed == Missed::TrustedBoot;
    }

    /// This process ends a boot, and begins one `above` that of another disk.
    pub(crate) fn note_end(&mut self, boot: Boot, above: Boot) {
        self.ended.push(boot);
        self.follows = above;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A boot that another node has heard.
    #[derive(Clone, Copy, Debug)]
    enum Heard {
        /// On the disk that is judged.
        Own(u64),
        Trusted(u64),
        Substitute(u64),
        /// A substitute that follows this boot on the judged disk, whichever was heard before.
        Following {
            number: u64,
            own: u64,
        },
    }
    use Heard::{Following, Own, Substitute, Trusted};

    const fn own(number: u64) -> Boot {
        Boot::new(number, 9)
    }

    /// The latest of these boots, and what a node knows that has heard them.
    fn hear(boots: &[Heard]) -> (Boot, HeardBoots) {
        let mut heard = HeardBoots::default();
        let mut latest = Boot(0);
        for &boot in boots {
            let report = BootsReport {
                is_substitute: matches!(boot, Substitute(_) | Following { .. }),
                follows: if let Following { own: it, .. } = boot { own(it) } else { latest },
                ..BootsReport::default()
            };
            let boot = match boot {
                Own(number) => own(number),
                Trusted(number) | Substitute(number) | Following { number, .. } => {
                    Boot::new(number, 7)
                }
            };
            heard.note(boot, Some(report), true);
            latest = boot;
        }
        (latest, heard)
    }

    fn judge(boots: &mut OwnBoots, present: u64, heard: &[Heard]) -> Option<Missed> {
        let (latest, heard) = hear(heard);
        boots.judge(own(present), latest, Some(OwnBoots::default().report(&heard)))
    }

    #[test]
    fn a_disk_learns_what_it_has_missed_however_many_segments_it_has() {
        let table: [(&[Heard], Option<Missed>); 8] = [
            (&[], None),
            (&[Trusted(4), Own(5)], None),
            (&[Own(5), Substitute(6)], Some(Missed::Substitutes)),
            (&[Own(5), Substitute(6), Substitute(7)], Some(Missed::Substitutes)),
            (&[Own(5), Trusted(6)], Some(Missed::TrustedBoot)),
            (&[Trusted(6), Substitute(7)], Some(Missed::TrustedBoot)),
            (&[Substitute(6), Trusted(6)], Some(Missed::TrustedBoot)),
            (&[Trusted(6), Substitute(6)], Some(Missed::TrustedBoot)),
        ];
        for (heard, missed) in table {
            for present in [6, 21] {
                let boots = &mut OwnBoots::new(own(5), false);
                assert_eq!(judge(boots, present, heard), missed, "life {present}: {heard:?}");
            }
        }
        let boots = &mut OwnBoots::new(own(5), false);
        assert_eq!(judge(boots, 21, &[Own(5), Own(21)]), None);
        assert_eq!(judge(boots, 21, &[Substitute(6), Own(21)]), Some(Missed::Substitutes));
    }

    #[test]
    fn a_disk_that_has_returned_may_still_turn_out_to_be_an_old_copy() {
        let boots = &mut OwnBoots::new(own(5), false);
        boots.note_missed(Missed::Substitutes);
        boots.note_end(own(6), Boot::new(7, 7));
        assert_eq!(judge(boots, 8, &[Own(5), Substitute(7), Own(8)]), None);
        assert_eq!(judge(boots, 8, &[Own(6), Own(8)]), None);
        let heard = [Trusted(6), Substitute(7), Own(8)];
        assert_eq!(judge(boots, 8, &heard), Some(Missed::TrustedBoot));
        boots.note_missed(Missed::TrustedBoot);
        assert_eq!(judge(boots, 8, &heard), None);
    }

    #[test]
    fn without_a_report_only_the_present_boot_is_compared() {
        let boots = &mut OwnBoots::new(own(5), false);
        let latest = Boot::new(6, 7);
        assert_eq!(boots.judge(own(6), latest, None), Some(Missed::TrustedBoot));
        assert_eq!(boots.judge(own(7), latest, None), None);
    }

    #[test]
    fn a_gap_before_the_substitutes_may_hide_a_trusted_boot() {
        // Whether they follow boot 5, and whether the process has run since then.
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
        for (boots, expected) in table {
            let (_, heard) = hear(boots);
            let found = [false, true].map(|earlier| heard.had_substitutes_after(own(5), earlier));
            assert_eq!(found, expected, "{boots:?}");
        }
    }
}
