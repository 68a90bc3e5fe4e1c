//! `driftless follow --finish`: the cutover. It can be repeated if it is interrupted.
//!
//! **Invariant: with a source, it succeeds only if no client wrote there from before the last
//! copied write until all keys of the target were final.** The target stays as it is until the
//! source has been quiet for a while, and stays read-only until the end.

use std::io;
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::RESYNC;
use super::marker::Marker;
use super::scan;
use super::target::Target;
use crate::app::migrate::activity::Activity;
use crate::app::migrate::checkpoint::{Checkpoint, KEY};
use crate::app::migrate::source::Source;
use crate::app::replay::Postponed;

/// The source must take no write for at least this long.
const QUIET: Duration = Duration::from_secs(2);
/// Seconds for which the checkpoint outlasts the cutover, so that the follower learns of it.
const LINGER_S: &str = "10";

const WITHOUT: &str = "run --finish without a source to do without them";

pub(super) fn run(target: &mut Target, source: Option<&Source>) -> io::Result<()> {
    let Some(old) = target.look()? else {
        let hint = match Marker::read(target)? {
            Marker::None => "",
            _ => ", although it is marked: `driftless ring set migration none` removes the mark",
        };
        return Err(io::Error::other(format!("the target has no migration in progress{hint}")));
    };
    match source {
        _ if old.is_complete => (),
        Some(source) => with_source(target, source, &old)?,
        None => {
            check(&old).map_err(io::Error::other)?;
            seal(target, None)?;
            complete(target)?;
            eprintln!(
                "Warning: without a source, nothing shows that the target has its last writes"
            );
        }
    }
    if Marker::read(target)? != Marker::None {
        Marker::None.set(target)?;
    }
    target.retry(|it| it.ask_all([&["SELECT", "0"][..], &["EXPIRE", KEY, LINGER_S]]))?;
    if let Some(skipped) = target.checkpoint().skipped.summary() {
        eprintln!("Warning: {skipped}");
    }
    say!("The migration is finished: clients can switch to the target.");
    Ok(())
}

fn with_source(target: &mut Target, source: &Source, old: &Checkpoint) -> io::Result<()> {
    check(old).and_then(|()| old.check_shards(source)).map_err(io::Error::other)?;
    let (begun, before) = (Instant::now(), activity(source)?);
    sleep(QUIET);
    let still_writes = "stop its writers, and run --finish again";
    check_quiet(source, &before, still_writes)?;
    let too_late = if old.is_scan {
        let repair = scan::Repair::prepare(source, target)?;
        seal(target, None)?;
        repair.run(target)?;
        still_writes.to_owned()
    } else {
        let too_late = format!("the target lacks the latest writes: {WITHOUT}; {RESYNC}");
        if !old.is_finished {
            await_follower(target, source)?;
            check_quiet(source, &before, still_writes)?;
            seal(target, Some(&before))?;
        } else if let Some(at_seal) = &old.activity {
            check_quiet(source, at_seal, &too_late)?;
        } else {
            return Err(io::Error::other("this cutover began without a source: leave it out"));
        }
        restore_ttls(target)?;
        too_late
    };
    check_quiet(source, &before, &too_late)?;
    mark_complete(target)?;
    say!("The source has taken no write for {} s.", begun.elapsed().as_secs());
    Ok(())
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

fn activity(source: &Source) -> io::Result<Vec<Activity>> {
    source.shards.iter().map(Activity::of).collect()
}

fn check_quiet(source: &Source, before: &[Activity], cure: &str) -> io::Result<()> {
    for (shard, before) in source.shards.iter().zip(before) {
        if !before.is_same(&Activity::of(shard)?) {
            return Err(shard.blame(&io::Error::other(format!("it still takes writes: {cure}"))));
        }
    }
    Ok(())
}

fn await_follower(target: &mut Target, source: &Source) -> io::Result<()> {
    if target.retry(|connection| Checkpoint::await_source(connection, source))? {
        return Ok(());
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

fn complete(target: &mut Target) -> io::Result<()> {
    if !target.checkpoint().is_scan {
        restore_ttls(target)?;
    }
    mark_complete(target)
}

fn restore_ttls(target: &mut Target) -> io::Result<()> {
    target.retry(|connection| Postponed::ALL.restore(connection))
}

/// From here on, clients may write, so a repeated cutover must not touch any key.
fn mark_complete(target: &mut Target) -> io::Result<()> {
    target.take_over(|old| {
        let complete = old.is_finished.then(|| Checkpoint { is_complete: true, ..old.clone() });
        complete.ok_or_else(|| "a follower has taken over the target again".to_owned())
    })
}
