//! **`ExportFits`**: an export has the keys that running replicas had at one entry of each log.
//! Unless it warns, it has each write that was committed by its time, and each transaction whole. A
//! point-in-time export has no later write, within the errors and steps that clocks have had, and
//! no flush of its last second.
//!
//! A log may end with entries that are committed later, so the verdict comes at the end.
//!
//! Finds: `ExportDropsPieces`, `UntilSplitsTransactions`, `UntilIncludesFlush`.

mod batches;
mod past;

use std::collections::BTreeMap;
use std::fmt;

use driftless_core::offline::Verdict;
use driftless_core::store::Store;
use driftless_core::{Index, Keyspace, PartitionId, Term};

use super::{Checkers, Moment};
use crate::coverage::excuse::Excuse;
use crate::coverage::rare::Rare;
use batches::shares;
pub(super) use past::Past;
use past::{Entry, Step};

/// The name in violations.
pub(crate) const NAME: &str = "ExportFits";

/// An export stops before a flush that is this close to its time.
const FLUSH_MS: u64 = 1_000;
/// A log does not follow the steps of a wall clock, and notes them once they add up to this.
const UNNOTED_MS: u64 = 1_000;
/// Clocks and logs round their times.
const ROUNDING_MS: u64 = 5;

/// The consensus partitions of an export, and what the simulator knows about its files.
#[derive(Debug)]
pub(crate) struct Export {
    pub(crate) at: Moment,
    pub(crate) until: Option<Moment>,
    pub(crate) parts: Vec<Part>,
    /// The last entry of partition 0 in the files.
    pub(crate) decisions: Option<(Term, Index)>,
    /// Whether it had each file that any node has written, without damage.
    pub(crate) has_all_files: bool,
    /// Whether a disk has lost acknowledged bytes without a trace.
    pub(crate) has_hidden_loss: bool,
    /// The sum of the steps of all wall clocks until then.
    pub(crate) stepped_ms: u64,
}

/// One partition of an export.
#[derive(Debug)]
pub(crate) struct Part {
    pub(crate) id: PartitionId,
    pub(crate) last: (Term, Index),
    pub(crate) verdict: Verdict,
    /// False if it warns that a write set of a transaction may be missing.
    pub(crate) is_whole: bool,
    /// See [`digest_of_keys`]. `None` if it calls its keys unsound.
    pub(crate) digest: Option<u128>,
}

impl Part {
    fn entries(&self) -> usize {
        self.last.1.0 as usize
    }
}

impl fmt::Display for Part {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let note = match self.verdict {
            Verdict::Complete if self.is_whole => "complete",
            Verdict::Complete | Verdict::MayLackWrites(_) => "may lack writes",
            Verdict::OtherHistory(_) => "has another history",
            Verdict::Damaged { .. } | Verdict::Missing(_) => "damaged",
        };
        write!(out, "p{} up to {} ({note})", self.id.0, self.last.1.0)
    }
}

/// The digest of all that a backup holds: without locks and other notes of the log.
pub(crate) fn digest_of_keys(store: &Store) -> u128 {
    let hidden = [Keyspace::IMPORTS, Keyspace::SEAL].map(|keyspace| store.digest_of(keyspace));
    hidden.into_iter().fold(store.digest(), u128::wrapping_sub)
}

/// The history, and the exports that wait for their verdicts.
#[derive(Debug, Default)]
pub(super) struct ExportFits {
    pub(super) past: Past,
    /// Each with the error of clocks until then.
    waiting: Vec<(Export, u64)>,
}

impl Checkers {
    /// Files have been exported.
    pub(crate) fn exported(&mut self, export: Export) {
        // A snapshot may hold a key that faulty memory has changed.
        let is_corrupted = |id| self.cluster.partition(id).is_some_and(|it| it.corrupted);
        for part in export.parts.iter().filter(|it| it.digest.is_none()) {
            if !is_corrupted(part.id) && !matches!(part.verdict, Verdict::Damaged { .. }) {
                self.found.report(NAME, || format!("an export calls intact keys unsound; {part}"));
            }
        }
        self.exports.waiting.push((export, self.exports.past.clock_error_ms));
    }

    pub(super) fn judge_exports(&mut self) {
        let ExportFits { past, waiting } = &mut self.exports;
        let mut steps = BTreeMap::new();
        for (export, error_ms) in waiting.drain(..) {
            for id in export.parts.iter().map(|it| it.id).chain([PartitionId::RING]) {
                steps.entry(id).or_insert_with(|| past.steps(id));
            }
            let founded = self.setup.replicas.len();
            let judge = Judge { export: &export, past, steps: &steps, founded };
            if let Err(what) = judge.all(error_ms) {
                let at = export.at.0 / 1_000;
                self.found.report(NAME, || format!("{what}, in the export at {at} us"));
            }
        }
    }
}

struct Judge<'a> {
    export: &'a Export,
    past: &'a Past,
    steps: &'a BTreeMap<PartitionId, Vec<Vec<Step>>>,
    /// The number of partitions in the first ring, without partition 0.
    founded: usize,
}

impl Judge<'_> {
    fn all(&self, error_ms: u64) -> Result<(), String> {
        self.export.parts.iter().try_for_each(|part| self.has_right_keys(part))?;
        self.fits_time(error_ms).or_else(|_| {
            // The error of a clock may be both in a stamp and in the offset that its log has noted.
            let offset_error_ms = error_ms.max(self.export.stepped_ms.min(UNNOTED_MS));
            self.fits_time(error_ms + offset_error_ms + self.past.lost_time_ms(self.export.at))?;
            Excuse::LogTimeLagged.count();
            Ok(())
        })
    }

    fn fits_time(&self, error_ms: u64) -> Result<(), String> {
        let [from, to] = self.span(error_ms);
        self.export.parts.iter().try_for_each(|part| self.has_no_later_write(part, to))?;
        self.export.parts.iter().try_for_each(|part| self.has_no_recent_flush(part, to))?;
        let lacks = self.export.parts.iter().try_for_each(|part| self.is_complete(part, from));
        let lacks = lacks.and_then(|()| self.has_whole_batches(from)).and(self.reaches(from));
        lacks.or_else(|what| {
            Excuse::LossWithoutTrace.count_if(self.export.has_hidden_loss).then_some(()).ok_or(what)
        })
    }

    /// It must have all that was committed before the first moment, and nothing after the second.
    fn span(&self, error_ms: u64) -> [Moment; 2] {
        let Some(until) = self.export.until else { return [self.export.at; 2] };
        let error_ms = error_ms + ROUNDING_MS;
        let from = until.minus_ms(error_ms);
        let to = until.plus_ms(error_ms);
        let entries = self.export.parts.iter().flat_map(|part| self.entries(part.id));
        let flushes = entries.filter(|it| it.1.contains(&Step::Flush)).map(|it| it.0.proposed);
        [flushes.filter(|at| at.plus_ms(FLUSH_MS) >= from).fold(from, Moment::min), to]
    }

    fn entries(&self, id: PartitionId) -> impl Iterator<Item = (&Entry, &Vec<Step>)> {
        self.past.log(id).iter().zip(&self.steps[&id])
    }

    /// The entries that apply operations, with their places.
    fn writes(&self, id: PartitionId) -> impl Iterator<Item = (usize, &Entry)> {
        let all = self.entries(id).enumerate();
        all.filter(|(_, (_, steps))| !steps.is_empty()).map(|(at, (entry, _))| (at, entry))
    }

    fn has_right_keys(&self, part: &Part) -> Result<(), String> {
        if matches!(part.verdict, Verdict::Damaged { .. }) || part.digest.is_none() {
            return Ok(());
        }
        let Some(right) = self.digest_after(part) else {
            Excuse::ExportedStateUnseen.count();
            return Ok(());
        };
        if part.digest == Some(right) {
            self.export.until.map_or(Rare::ExportCompared, |_| Rare::PastExportCompared).count();
            return Ok(());
        }
        let shares = shares(self.past.log(part.id), &self.steps[&part.id]);
        let may_write = |writes| writes || self.has_void_decisions();
        let has_write_set = shares.values().any(|it| it.is_open_in(part) && may_write(it.writes));
        let what = || format!("an export has other keys than the replicas had; {part}");
        Rare::ExportAppliedWriteSet.count_if(has_write_set).then_some(()).ok_or_else(what)
    }

    /// The keys after the last entry of an export. Entries without operations change none.
    fn digest_after(&self, part: &Part) -> Option<u128> {
        if part.entries() > 0 {
            self.past.entry(part.id, part.last)?;
        }
        let log = self.past.log(part.id);
        let steps = &self.steps[&part.id];
        let known =
            (0..part.entries()).rfind(|at| log[*at].digest.is_some() || !steps[*at].is_empty());
        known.map_or(Some(0), |at| log[at].digest)
    }

    fn has_no_later_write(&self, part: &Part, to: Moment) -> Result<(), String> {
        let count = self.past.entry(part.id, part.last).map_or(0, |_| part.entries());
        let later = self.writes(part.id).find(|(at, it)| *at < count && it.proposed > to);
        later.map_or(Ok(()), |(_, entry)| {
            let at = entry.proposed.0 / 1_000;
            Err(format!("an export has a later write; {part} has one of {at} us"))
        })
    }

    fn has_no_recent_flush(&self, part: &Part, to: Moment) -> Result<(), String> {
        if self.export.until.is_none() || self.past.entry(part.id, part.last).is_none() {
            return Ok(());
        }
        let log = self.past.log(part.id);
        let steps = &self.steps[&part.id];
        let is_plain = |own: &[Step]| !own.iter().any(|it| matches!(it, Step::Finish(..)));
        let plain = (0..part.entries()).filter(|at| is_plain(&steps[*at]));
        let plain = plain.filter(|at| steps[*at].contains(&Step::Flush));
        let across = shares(log, steps).into_values();
        let across = across.filter(|it| it.flushes && it.is_in(part, log) == Some(true));
        let mut begun = plain.chain(across.map(|it| it.locked)).map(|at| log[at].proposed);
        begun.find(|at| at.plus_ms(FLUSH_MS) > to).map_or(Ok(()), |at| {
            Err(format!("an export has a recent flush; {part} has one of {} us", at.0 / 1_000))
        })
    }

    /// Whether the files end with entries of partition 0 that were replaced later.
    fn has_void_decisions(&self) -> bool {
        self.export.decisions.is_some_and(|it| self.past.entry(PartitionId::RING, it).is_none())
    }

    fn is_complete(&self, part: &Part, from: Moment) -> Result<(), String> {
        let log = self.past.log(part.id);
        if part.verdict != Verdict::Complete {
            let is_needless = self.export.has_all_files && self.export.until.is_none();
            let what = || format!("an export of all intact files warns; {part}");
            return if is_needless && log.first().is_some_and(|it| it.committed < from) {
                Err(what())
            } else {
                Ok(())
            };
        }
        let mut due = self.writes(part.id).filter(|(_, it)| it.committed < from);
        if let Some((_, entry)) =
            due.find(|(at, it)| *at >= part.entries() || it.term > part.last.0)
        {
            let at = entry.committed.0 / 1_000;
            return Err(format!("an export lacks a write; {part} misses a commit of {at} us"));
        }
        if self.past.switches.iter().any(|(at, first)| *at < from && part.id < *first) {
            return Err(format!("an export has a partition that was replaced; {part}"));
        }
        Ok(())
    }

    fn has_whole_batches(&self, from: Moment) -> Result<(), String> {
        let mut known = BTreeMap::new();
        let decided = self.entries(PartitionId::RING).filter(|it| it.0.committed < from);
        for step in decided.flat_map(|(_, steps)| steps) {
            if let Step::Keep(batch) = step {
                known.insert(*batch, (true, PartitionId::RING));
            }
        }
        let is_sure = |it: &&Part| {
            it.verdict == Verdict::Complete
                && it.is_whole
                && self.past.entry(it.id, it.last).is_some()
        };
        for part in self.export.parts.iter().filter(is_sure) {
            let log = self.past.log(part.id);
            for (batch, share) in shares(log, &self.steps[&part.id]) {
                let Some(has) = share.is_in(part, log) else { continue };
                let (right, other) = *known.entry(batch).or_insert((has, part.id));
                if has != right {
                    let verb = if has { "has" } else { "lacks" };
                    let other = other.0;
                    return Err(format!(
                        "an export splits a transaction; {part} {verb} {batch:?}, unlike p{other}"
                    ));
                }
            }
        }
        Ok(())
    }

    /// With all files, each time is within reach at which all logs had begun.
    fn reaches(&self, from: Moment) -> Result<(), String> {
        let Export { parts, has_all_files, .. } = self.export;
        if parts.is_empty() && *has_all_files && self.past.have_begun(self.founded, from) {
            return Err("an export finds its time out of reach; it has all files".into());
        }
        Ok(())
    }
}
