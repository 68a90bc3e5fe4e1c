//! Follows a source that forbids `PSYNC`, by `SCAN`, `DUMP` and keyspace notifications.
//!
//! **Invariant: a key that differs is named by a notification, waits in the [`pacer`], lies ahead
//! of a pass that began after the subscription, or was changed without a notification.** Flushes,
//! `SWAPDB` and `XREADGROUP` send none, so the cutover ends with a [`Repair`].
//!
//! A notification is taken before its key is read, and one thread reads and writes. So an older
//! value never replaces a newer one. Whole values travel, so keys get their true TTLs.

mod backlog;
mod mirror;
mod notifications;
mod pacer;
mod replacement;

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::Copier;
use super::start::Beginning;
use super::target::Target;
use crate::app::data::migrate::evictions::Evictions;
use crate::app::data::migrate::shard::Shard;
use crate::app::data::migrate::source::Source;
use crate::app::data::migrate::{RETRY, is_transient};
use crate::app::data::progress::{Progress, Unit};
use mirror::{Mirror, Pass, Purpose};
use notifications::Notifications;
pub(super) use replacement::delete_temporaries;

/// Keeps the copy of one shard up to date.
pub(super) struct Scanner {
    mirror: Mirror,
    notifications: Arc<Notifications>,
    /// The number of gaps in the notifications when the latest pass began.
    gaps: u64,
    pass: Option<Pass>,
    /// The time that the pass gets before the next changes, so that those cannot hold it up.
    owed: Duration,
    /// After an error of the source: when to try again, and its text.
    outage: Option<(Instant, String)>,
}

impl Scanner {
    /// Checks that the shard can be followed, and subscribes. It does not change the target.
    pub(super) fn start(
        source: &Source,
        at: usize,
        beginning: Beginning,
        target: &mut Target,
    ) -> io::Result<Self> {
        let notifications = Notifications::subscribe(&source.shards[at])?;
        let is_loaded = beginning == Beginning::Resumed;
        let mirror = Mirror::open(source, at, is_loaded, target)?;
        let purpose = if beginning == Beginning::Empty { Purpose::Fill } else { Purpose::Update };
        let pass = Some(Pass::new(purpose));
        Ok(Self { mirror, notifications, gaps: 0, pass, owed: Duration::ZERO, outage: None })
    }

    fn work(&mut self, target: &mut Target) -> io::Result<bool> {
        let begun = Instant::now();
        let Some(pass) = self.pass.as_mut().filter(|_| !self.owed.is_zero()) else {
            let is_busy = self.copy_changes(target)?;
            // The pass gets at least one step.
            self.owed = (begun.elapsed() / 2).max(Duration::from_nanos(1));
            return Ok(is_busy || self.pass.is_some());
        };
        if !self.mirror.advance(pass, target)? {
            say!("{}: has scanned {} keys", self.mirror.address(), pass.scanned());
            self.pass = None;
        }
        self.owed = self.owed.saturating_sub(begun.elapsed());
        Ok(true)
    }

    /// Returns whether there were any.
    fn copy_changes(&mut self, target: &mut Target) -> io::Result<bool> {
        // During an outage, changes stay with the notifications, whose memory has a limit.
        self.mirror.reconnect(target)?;
        let (gaps, changed) = self.notifications.take()?;
        if std::mem::replace(&mut self.gaps, gaps) != gaps {
            say!("{}: scans again, because it has missed notifications", self.mirror.address());
            self.mirror.disconnect();
            self.pass = Some(Pass::new(Purpose::Update));
        }
        if let Some((keyspace, keys)) = changed {
            self.mirror.note_changes(keyspace, keys);
        }
        self.mirror.copy_due(target)
    }
}

impl Copier for Scanner {
    fn step(&mut self, target: &mut Target) -> io::Result<bool> {
        if self.outage.as_ref().is_some_and(|(until, _)| Instant::now() < *until) {
            return Ok(false);
        }
        let shown = self.outage.take().map(|(_, text)| text);
        match self.work(target) {
            Err(error) if is_transient(&error) => {
                let text = error.to_string();
                if shown.as_ref() != Some(&text) {
                    eprintln!("Warning: {text}; reconnecting");
                }
                self.outage = Some((Instant::now() + RETRY, text));
                Ok(false)
            }
            outcome => outcome,
        }
    }

    fn progress(&self) -> Option<String> {
        let address = self.mirror.address();
        let copied = self.mirror.written();
        let scanning = if self.pass.is_some() { ", scanning" } else { "" };
        let waiting = self.notifications.waiting() + self.mirror.waiting();
        Some(format!("{address}: {copied} keys copied, {waiting} changed keys wait{scanning}"))
    }
}

/// Compares all keys both ways, and repairs those that differ.
pub(super) struct Repair {
    mirrors: Vec<Mirror>,
    /// The first comparison of each shard.
    first: Vec<Comparison>,
}

/// What a second comparison has found.
pub(super) enum Verdict<'s> {
    /// A shard with differences that neither expiry nor eviction explains.
    Written(&'s Shard),
    /// No difference, except for this many keys that may have expired or been evicted.
    Quiet { vanished: u64 },
}

/// A pass over a shard, and the shard's evictions at its start and at its end.
struct Comparison {
    pass: Pass,
    before: Evictions,
    after: Evictions,
}

impl Comparison {
    /// The evictions that a later comparison can find: those since this one, and those during it
    /// that it has not repaired itself.
    fn unrepaired_evictions(&self, later: &Self) -> u64 {
        let missed = self.before.until(&self.after).saturating_sub(self.pass.vanished());
        missed + self.after.until(&later.after)
    }
}

impl Repair {
    /// Checks that this is the source of the copy. It does not change the target.
    pub(super) fn prepare(source: &Source, target: &mut Target) -> io::Result<Self> {
        super::marker::Marker::check_only_copies(target, "the cutover has to repair the copy")?;
        target.learn_request_limit()?;
        let mirrors = (0..source.shards.len()).map(|at| Mirror::open(source, at, true, target));
        Ok(Self { mirrors: mirrors.collect::<io::Result<_>>()?, first: Vec::new() })
    }

    pub(super) fn run(&mut self, source: &Source, target: &mut Target) -> io::Result<()> {
        self.first = self.compare(source, target)?;
        let keys: u64 = self.first.iter().map(|it| it.pass.scanned()).sum();
        let repaired: u64 = self.mirrors.iter().map(Mirror::written).sum();
        let evicted = source.evictions.remark(&source.shards, "meanwhile")?;
        say!("Both sides are equal. Keys: {keys}. Repaired: {repaired}.{evicted}");
        Ok(())
    }

    pub(super) fn run_again<'s>(
        mut self,
        source: &'s Source,
        target: &mut Target,
    ) -> io::Result<Verdict<'s>> {
        let second = self.compare(source, target)?;
        assert_eq!(self.first.len(), second.len(), "each shard was compared before");
        for ((first, second), shard) in self.first.iter().zip(&second).zip(&source.shards) {
            if second.pass.has_found_writes(first.unrepaired_evictions(second)) {
                return Ok(Verdict::Written(shard));
            }
        }
        Ok(Verdict::Quiet { vanished: second.iter().map(|it| it.pass.vanished()).sum() })
    }

    fn compare(&mut self, source: &Source, target: &mut Target) -> io::Result<Vec<Comparison>> {
        let progress = Progress::new("comparing", Unit::Keys, "the servers");
        let mut comparisons = Vec::new();
        for (mirror, shard) in self.mirrors.iter_mut().zip(&source.shards) {
            let evictions = || Evictions::of(std::slice::from_ref(shard));
            let before = evictions()?;
            let mut pass = Pass::new(Purpose::Verify);
            let mut shown = 0;
            while mirror.advance(&mut pass, target)? {
                progress.advance(pass.scanned() - std::mem::replace(&mut shown, pass.scanned()));
            }
            comparisons.push(Comparison { pass, before, after: evictions()? });
        }
        progress.end();
        Ok(comparisons)
    }
}
