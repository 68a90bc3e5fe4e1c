//! `driftless follow --finish`: the cutover. It can be repeated if it is interrupted.
//!
//! **Invariant: with a source, it succeeds only if no client wrote there from before the last
//! copied write until all keys of the target were final.** The target stays as it is until the
//! source has been quiet for a while, and stays read-only until the end. A write that comes after
//! the follower has stopped fails this cutover, and the next one repairs the copy by a scan.
//!
//! If the source hides its counters, only its keys can show a write: a second scan must find
//! nothing to repair. A deletion looks like an eviction, so the verdict says if it excused any.

use std::io;
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::marker::Marker;
use super::target::Target;
use super::{RESYNC, indexes, scan, stale};
use crate::app::data::migrate::activity::Activity;
use crate::app::data::migrate::checkpoint::{Checkpoint, KEY};
use crate::app::data::migrate::shard::Shard;
use crate::app::data::migrate::source::Source;
use crate::app::data::replay::Postponed;

/// The source must take no write for at least this long.
const QUIET: Duration = Duration::from_secs(2);
/// Seconds for which the checkpoint outlasts the cutover, so that the follower learns of it.
const LINGER_S: &str = "10";

const STILL_WRITTEN: &str = "it still takes writes: stop its writers, and run --finish again";
const NOT_BEGUN: &str = "the follower has not copied its first keys yet: wait for it, or start it \
                         again. To give up, stop it, and run `driftless ring set migration none`";
const WITHOUT: &str = "run --finish without a source to do without them";

/// Returns false if the target lacks a write or an index of the source. The cutover is done all
/// the same.
pub(super) fn run(target: &mut Target, source: Option<&Source>) -> io::Result<bool> {
    let Some(old) = target.look()? else {
        return Err(io::Error::other(match Marker::read(target)? {
            Marker::None => "the target has no migration in progress",
            _ => NOT_BEGUN,
        }));
    };
    let mut evicted = String::new();
    match source {
        _ if old.is_complete => (),
        Some(source) => {
            with_source(target, source, &old)?;
            evicted = old.evictions.remark(&source.shards, "during the migration")?;
            mark_complete(target)?;
        }
        None => {
            check(&old).map_err(io::Error::other)?;
            check_copied(&old)?;
            seal(target, None)?;
            // The follower has been at work until now.
            check_copied(target.checkpoint())?;
            restore_ttls(target)?;
            if old.is_scan || old.is_finished {
                scan::delete_temporaries(target)?;
            }
            mark_complete(target)?;
            eprintln!(
                "Warning: without a source, nothing shows that the target has its last writes"
            );
        }
    }
    if Marker::read(target)? != Marker::None {
        Marker::None.set(target)?;
    }
    target.retry(|it| it.ask_all([&["SELECT", "0"][..], &["EXPIRE", KEY, LINGER_S]]))?;
    let mut losses = indexes::losses(target)?;
    losses.extend(target.checkpoint().skipped.summary());
    losses.extend(stale::loss(target.checkpoint()));
    say!("The migration is finished: clients can switch to the target.{evicted}");
    for loss in &losses {
        eprintln!("Error: the copy is incomplete: {loss}");
    }
    Ok(losses.is_empty())
}

fn with_source(target: &mut Target, source: &Source, old: &Checkpoint) -> io::Result<()> {
    check(old).and_then(|()| old.check_shards(source)).map_err(io::Error::other)?;
    let begun = Instant::now();
    let before = activity(source)?;
    if before.iter().any(Activity::is_hidden) {
        return without_counters(target, source);
    }
    sleep(QUIET);
    check_quiet(source, &before)?;
    if !old.is_scan && !old.is_finished {
        await_follower(target, source)?;
        check_quiet(source, &before)?;
        seal(target, Some(&before))?;
        restore_ttls(target)?;
    } else if old.is_scan || has_missed_writes(source, old)? {
        repair(target, source)?;
    } else {
        restore_ttls(target)?;
    }
    check_quiet(source, &before)?;
    say!("The source has taken no write for {} s.", begun.elapsed().as_secs());
    Ok(())
}

fn without_counters(target: &mut Target, source: &Source) -> io::Result<()> {
    say!("Note: the source does not show whether clients write, so all keys are compared twice.");
    let repair = repair(target, source)?;
    sleep(QUIET);
    let vanished = match repair.run_again(source, target)? {
        scan::Verdict::Written(shard) => return Err(shard.blame(&io::Error::other(STILL_WRITTEN))),
        scan::Verdict::Quiet { vanished } => vanished,
    };
    source.check_fresh()?;
    if vanished == 0 {
        say!("The second comparison has found no new write.");
    } else {
        eprintln!(
            "Warning: keys that left the source between the comparisons: {vanished}. Eviction or \
             expiry can explain that, but so can a client that still deletes keys"
        );
    }
    Ok(())
}

/// Stops the follower, and makes both sides equal.
fn repair(target: &mut Target, source: &Source) -> io::Result<scan::Repair> {
    let mut repair = scan::Repair::prepare(source, target)?;
    seal(target, None)?;
    restore_ttls(target)?;
    repair.run(source, target).map(|()| repair)
}

/// Why a checkpoint cannot be finished.
fn check(checkpoint: &Checkpoint) -> Result<(), String> {
    if let Some(failure) = &checkpoint.failure {
        return Err(format!("{failure}; {RESYNC}"));
    }
    if checkpoint.shards.iter().any(|shard| shard.1.is_none()) {
        return Err("the keys of the source are not all copied yet".to_owned());
    }
    Ok(())
}

/// Fails if the target lacks keys that only the source could supply.
fn check_copied(checkpoint: &Checkpoint) -> io::Result<()> {
    let names: Vec<_> = checkpoint.uncopied.values().flatten().map(String::as_str).collect();
    if names.is_empty() {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "large keys that kept changing were never copied, first {}: run --finish with the source. \
         To do without them, stop the follower, run `driftless ring set migration none`, and \
         delete the keys that begin with {KEY}",
        names.join(", ")
    )))
}

fn activity(source: &Source) -> io::Result<Vec<Activity>> {
    source.shards.iter().map(Activity::of).collect()
}

/// A shard that has taken a write since it had some counters.
fn written_shard<'s>(source: &'s Source, before: &[Activity]) -> io::Result<Option<&'s Shard>> {
    for (shard, before) in source.shards.iter().zip(before) {
        if !before.is_same(&Activity::of(shard)?) {
            return Ok(Some(shard));
        }
    }
    Ok(None)
}

fn check_quiet(source: &Source, before: &[Activity]) -> io::Result<()> {
    written_shard(source, before)?
        .map_or(Ok(()), |it| Err(it.blame(&io::Error::other(STILL_WRITTEN))))
}

/// Whether the source has taken a write since an earlier cutover stopped the follower.
fn has_missed_writes(source: &Source, sealed: &Checkpoint) -> io::Result<bool> {
    let Some(at_seal) = &sealed.activity else {
        return Err(io::Error::other("this cutover began without a source: leave it out"));
    };
    Ok(written_shard(source, at_seal)?.is_some())
}

fn await_follower(target: &mut Target, source: &Source) -> io::Result<()> {
    if target.retry(|connection| Checkpoint::await_source(connection, source))? {
        return Ok(());
    }
    let followed = &target.checkpoint().source;
    let given = &source.address;
    if followed != given {
        return Err(io::Error::other(format!(
            "the target follows {followed}, and lacks the writes of {given}: check the address, and \
             that the follower runs"
        )));
    }
    Err(io::Error::other(format!(
        "the target lacks writes of the source, and is not catching up: start the follower, or \
         {WITHOUT}"
    )))
}

/// Stops the follower.
fn seal(target: &mut Target, activity: Option<&[Activity]>) -> io::Result<()> {
    target.take_over(|old| {
        let activity = activity.map(<[_]>::to_vec).or_else(|| old.activity.clone());
        check(old).map(|()| Checkpoint { is_finished: true, activity, ..old.clone() })
    })
}

/// A scan has copied the true ones.
fn restore_ttls(target: &mut Target) -> io::Result<()> {
    if target.checkpoint().is_scan {
        return Ok(());
    }
    target.retry(|connection| Postponed::ALL.restore(connection))
}

/// From here on, clients may write, so a repeated cutover must not touch any key.
fn mark_complete(target: &mut Target) -> io::Result<()> {
    target.take_over(|old| {
        let complete = old.is_finished.then(|| Checkpoint { is_complete: true, ..old.clone() });
        complete.ok_or_else(|| "a follower has taken over the target again".to_owned())
    })
}
