//! Follows a source that forbids `PSYNC`, by `SCAN`, `DUMP` and keyspace notifications.
//!
//! **Invariant: a key that differs is named by a notification that waits, or lies ahead of a pass
//! that began after the subscription, or was changed without a notification.** Flushes, `SWAPDB`
//! and `XREADGROUP` send none, so the cutover ends with a [`Repair`].
//!
//! A notification is taken before its key is read, and one thread reads and writes. So an older
//! value never replaces a newer one. Whole values travel, so keys get their true TTLs.

mod mirror;
mod notifications;

use std::io;
use std::sync::Arc;
use std::time::Instant;

use super::Copier;
use super::start::Beginning;
use super::target::Target;
use crate::app::cli::progress::{Progress, Unit};
use crate::app::migrate::source::Source;
use crate::app::migrate::{RETRY, is_transient};
use mirror::{Mirror, Pass, Purpose};
use notifications::Notifications;

/// Keeps the copy of one shard up to date.
pub(super) struct Scanner {
    mirror: Mirror,
    notifications: Arc<Notifications>,
    /// The number of gaps in the notifications when the latest pass began.
    gaps: u64,
    pass: Option<Pass>,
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
        Ok(Self { mirror, notifications, gaps: 0, pass: Some(Pass::new(purpose)), outage: None })
    }

    fn work(&mut self, target: &mut Target) -> io::Result<bool> {
        let (gaps, changed) = self.notifications.take()?;
        if std::mem::replace(&mut self.gaps, gaps) != gaps {
            say!("{}: scans again, because it has missed notifications", self.mirror.address());
            self.mirror.disconnect();
            self.pass = Some(Pass::new(Purpose::Update));
        }
        let is_busy = changed.is_some() || self.pass.is_some();
        if let Some((keyspace, keys)) = changed
            && let Err(error) = self.mirror.copy(keyspace, &keys, target)
        {
            self.notifications.put_back(keyspace, keys);
            return Err(error);
        }
        if let Some(pass) = &mut self.pass
            && !self.mirror.advance(pass, target)?
        {
            say!("{}: has scanned {} keys", self.mirror.address(), pass.scanned());
            self.pass = None;
        }
        Ok(is_busy)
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
        let (address, copied) = (self.mirror.address(), self.mirror.written());
        let scanning = if self.pass.is_some() { ", scanning" } else { "" };
        let waiting = self.notifications.waiting();
        Some(format!("{address}: {copied} keys copied, {waiting} changed keys wait{scanning}"))
    }
}

/// Compares all keys both ways, and repairs those that differ.
pub(super) struct Repair(Vec<Mirror>);

impl Repair {
    /// Checks that this is the source of the copy. It does not change the target.
    pub(super) fn prepare(source: &Source, target: &mut Target) -> io::Result<Self> {
        super::marker::Marker::check_only_copies(target, "the cutover has to repair the copy")?;
        let mirrors = (0..source.shards.len()).map(|at| Mirror::open(source, at, true, target));
        mirrors.collect::<io::Result<_>>().map(Self)
    }

    pub(super) fn run(self, target: &mut Target) -> io::Result<()> {
        let progress = Progress::new("comparing", Unit::Keys, "the servers");
        let (mut keys, mut repaired) = (0, 0);
        for mut mirror in self.0 {
            let mut pass = Pass::new(Purpose::Verify);
            let mut shown = 0;
            while mirror.advance(&mut pass, target)? {
                progress.advance(pass.scanned() - std::mem::replace(&mut shown, pass.scanned()));
            }
            (keys, repaired) = (keys + pass.scanned(), repaired + mirror.written());
        }
        progress.end();
        say!("Both sides are equal. Keys: {keys}. Repaired: {repaired}.");
        Ok(())
    }
}
