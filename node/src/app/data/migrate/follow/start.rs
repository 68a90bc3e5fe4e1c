//! The start of a follower.
//!
//! **Invariant: the target changes only once the source has agreed to be followed.** So a start
//! that is refused leaves the checkpoint, and a follower that runs, as they are.

use std::io;

use super::applier::Applier;
use super::marker::Marker;
use super::scan::Scanner;
use super::target::Target;
use super::{Copier, Follow, RESYNC, indexes, receiver};
use crate::app::data::migrate::checkpoint::Checkpoint;
use crate::app::data::migrate::source::Source;

/// What a copier finds in the target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Beginning {
    Empty,
    /// An unfinished migration, which it continues.
    Resumed,
    /// Keys that the operator has given up.
    Resynced,
}

pub(super) struct Start<'a> {
    wanted: &'a Follow,
    source: &'a Source,
    beginning: Beginning,
    /// What the target had when the follower started.
    old: Option<Checkpoint>,
    marker: Marker,
}

impl<'a> Start<'a> {
    /// Checks the target.
    pub(super) fn new(
        wanted: &'a Follow,
        source: &'a Source,
        target: &mut Target,
    ) -> io::Result<Self> {
        target.check_settings()?;
        let old = target.look()?;
        let marker = Marker::read(target)?;
        let beginning = match old {
            None => target.check_empty().map(|()| Beginning::Empty)?,
            Some(_) if wanted.resync => Beginning::Resynced,
            Some(_) => Beginning::Resumed,
        };
        let start = Self { wanted, source, beginning, old, marker };
        start.plan(start.old.as_ref(), start.wants_scan()).map_err(io::Error::other)?;
        Ok(start)
    }

    /// Takes the target over, and starts to copy. Without `PSYNC`, a new migration scans.
    pub(super) fn copiers(&self, target: &mut Target) -> io::Result<Vec<Box<dyn Copier>>> {
        if self.wants_scan() {
            return self.scanners(target);
        }
        let refusal = match self.appliers(target) {
            Err(error) if receiver::is_refusal(&error) => error,
            outcome => return outcome,
        };
        if self.beginning == Beginning::Resumed {
            let cure = "allow +psync and +replconf, or start over by SCAN with --resync";
            return Err(io::Error::other(format!("{refusal}: {cure}")));
        }
        let scanners = self.scanners(target).map_err(|error| {
            io::Error::other(format!("{refusal}, and following by SCAN fails too: {error}"))
        })?;
        say!("Note: {refusal}");
        Ok(scanners)
    }

    /// Whether `--finish` has run since the follower started.
    pub(super) fn is_overtaken_by(&self, found: &Checkpoint) -> bool {
        found.is_finished && self.old.as_ref().is_none_or(|old| old.stamp != found.stamp)
    }

    fn wants_scan(&self) -> bool {
        self.wanted.scan || self.resumed(self.old.as_ref()).is_some_and(|old| old.is_scan)
    }

    fn resumed<'c>(&self, old: Option<&'c Checkpoint>) -> Option<&'c Checkpoint> {
        old.filter(|_| self.beginning == Beginning::Resumed)
    }

    /// The checkpoint to begin with, or why the follower cannot.
    fn plan(&self, old: Option<&Checkpoint>, is_scan: bool) -> Result<Checkpoint, String> {
        let is_late = |old: &Checkpoint| old.is_complete || self.is_overtaken_by(old);
        if old.is_some_and(is_late) {
            return Err("the cutover has begun: if it was interrupted, run --finish again".into());
        }
        let Some(old) = self.resumed(old) else { return Ok(Checkpoint::new(self.source, is_scan)) };
        old.check_shards(self.source).map_err(|why| format!("{why}; {RESYNC}"))?;
        if is_scan && old.is_scan {
            // A scan mends whatever an earlier run has left.
            let source = self.source.address.clone();
            Ok(Checkpoint { source, failure: None, is_finished: false, ..old.clone() })
        } else if is_scan || old.is_scan {
            Err(format!("--scan differs from how this migration began; {RESYNC}"))
        } else if old.is_finished {
            Err(format!("the cutover has begun: run --finish again; {RESYNC}"))
        } else {
            old.failure.as_ref().map_or(Ok(old.clone()), |why| Err(format!("{why}; {RESYNC}")))
        }
    }

    fn appliers(&self, target: &mut Target) -> io::Result<Vec<Box<dyn Copier>>> {
        let folder = self.wanted.spool_dir.clone().unwrap_or_else(std::env::temp_dir);
        let start = |at, from: Option<&Checkpoint>| {
            let position = self.resumed(from).and_then(|it| it.resumable(at).cloned());
            Applier::start(self.source, at, position, self.beginning, &folder)
        };
        let appliers = (0..self.source.shards.len()).map(|at| start(at, self.old.as_ref()));
        let mut appliers = appliers.collect::<io::Result<Vec<_>>>()?;
        appliers.iter_mut().try_for_each(|applier| applier.await_source(target))?;
        self.claim(target, false)?;
        let taken = Some(target.checkpoint());
        for (at, applier) in appliers.iter_mut().enumerate() {
            // Another follower may have been at work until now.
            if target.checkpoint().resumable(at) != applier.first_position() {
                *applier = start(at, taken)?;
            }
            applier.adopt_stale_keys(target.checkpoint());
        }
        receiver::announce(self.source);
        Ok(appliers.into_iter().map(|it| Box::new(it) as _).collect())
    }

    fn scanners(&self, target: &mut Target) -> io::Result<Vec<Box<dyn Copier>>> {
        let start = |at| Scanner::start(self.source, at, self.beginning, target);
        let scanners = (0..self.source.shards.len()).map(start).collect::<io::Result<Vec<_>>>()?;
        self.source.shards.iter().try_for_each(|shard| indexes::check_shard(shard, target))?;
        self.claim(target, true)?;
        if self.wanted.spool_dir.is_some() {
            eprintln!("Warning: --spool-dir is not used, because a scan needs no files");
        }
        say!("Follows by SCAN and notifications. The target is read-only until --finish.");
        Ok(scanners.into_iter().map(|it| Box::new(it) as _).collect())
    }

    /// Marks the migration, and fences off any other follower.
    fn claim(&self, target: &mut Target, is_scan: bool) -> io::Result<()> {
        self.mark(target, is_scan)?;
        if self.old.is_none() {
            return target.begin(Checkpoint::new(self.source, is_scan));
        }
        target.take_over(|old| self.plan(Some(old), is_scan))
    }

    /// A migration stays read-only if the flag is forgotten at a restart.
    fn mark(&self, target: &mut Target, is_scan: bool) -> io::Result<()> {
        let is_read_only = self.wanted.read_only || is_scan || self.marker == Marker::ReadOnly;
        let wanted = if is_read_only { Marker::ReadOnly } else { Marker::Open };
        let is_resumed = self.beginning == Beginning::Resumed;
        let steps: &[Marker] = match self.marker {
            found if is_resumed && found == wanted => &[],
            Marker::None | Marker::Written if is_resumed && is_read_only => {
                let doubt = "other clients may have written to the target already";
                return Err(io::Error::other(format!("{doubt}; {RESYNC}")));
            }
            Marker::None if is_resumed => &[Marker::Open, Marker::Written],
            Marker::Written if is_resumed => &[],
            Marker::Open if is_resumed => &[wanted],
            Marker::Open | Marker::Written => &[Marker::None, wanted],
            Marker::None | Marker::ReadOnly => &[wanted],
        };
        match steps.iter().try_for_each(|marker| marker.set(target)) {
            Err(error) if is_read_only => {
                Err(io::Error::other(format!("cannot make the target read-only: {error}")))
            }
            Err(error) => {
                target.keeps_marker = false;
                eprintln!(
                    "Warning: {error}; so the target has no guard, and `driftless status` cannot \
                     show this migration. Let no other client write there: a flush or a new \
                     snapshot of the source would delete its keys"
                );
                Ok(())
            }
            Ok(()) if is_read_only => Marker::check_only_copies(target, "it should be read-only"),
            Ok(()) => Ok(()),
        }
    }
}
