//! `driftless follow`: connects to the source as a replica, and applies its writes to the target.
//!
//! **Invariant: the target holds the snapshot of each shard and its stream up to the checkpoint,
//! every write once.**
//!
//! 1. Keys change only in a transaction that also sets the checkpoint, and that watches the
//!    checkpoint it builds on. Of all transactions that build on one checkpoint, at most one is
//!    applied, whichever process sent it and however late it arrives.
//! 2. No checkpoint is written twice, so after a lost reply it shows what happened.
//! 3. A flush or a change of functions fits into no transaction. It runs while the checkpoint
//!    stands right before it, in a form that can be repeated.
//! 4. A shard has no position while its snapshot loads. A restart deletes its keys and reloads.
//! 5. Only the source expires or evicts keys: TTLs are [postponed](crate::app::replay) until the
//!    cutover, and the target must not evict.
//!
//! For each shard, a [`feed`] thread receives into a [`spool`] on disk, so that the source need
//! not buffer for a slow target. One thread [applies](applier) all spools to the [`target`].

mod applier;
mod feed;
mod spool;
mod target;
mod write;

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

use super::Server;
use super::checkpoint::{Checkpoint, KEY};
use super::source::{Source, SourceFlags};
use crate::app::Failure;
use crate::app::replay::Postponed;
use applier::Applier;
use spool::Spool;
use target::Target;

/// Pause while no shard has anything new.
const IDLE: Duration = Duration::from_millis(5);
/// Time between two looks at the checkpoint, and between two lines of progress.
const VERIFY_EVERY: Duration = Duration::from_millis(500);
const REPORT_EVERY: Duration = Duration::from_secs(5);
/// Seconds for which the checkpoint outlasts the cutover, so that the follower learns of it.
const LINGER_S: &str = "10";

const RESYNC: &str = "`driftless follow --resync` deletes the copied keys and starts over";

/// The source and the target.
#[derive(Debug, clap::Args)]
pub(crate) struct Follow {
    /// Show this help
    #[arg(long, action = clap::ArgAction::Help)]
    help: Option<bool>,
    /// The server to follow, or any node of its cluster: host:port, or a redis:// or rediss:// URI
    #[arg(required_unless_present = "finish")]
    source: Option<String>,
    /// Cut over: wait for the last write of the source, stop the follower, and let keys expire
    #[arg(long)]
    finish: bool,
    /// Delete the keys of an unfinished migration, and copy everything again
    #[arg(long, conflicts_with = "finish")]
    resync: bool,
    /// Directory for the snapshot and for writes that wait [default: that for temporary files]
    #[arg(long, value_name = "DIR", conflicts_with = "finish")]
    spool_dir: Option<PathBuf>,
    #[command(flatten)]
    flags: SourceFlags,
    #[command(flatten)]
    target: Server,
}

/// Follows until the cutover, or until a write cannot be applied.
pub(crate) fn run(wanted: &Follow) -> Result<(), Failure> {
    let source =
        wanted.source.as_ref().map(|it| Source::discover(it, &wanted.flags)).transpose()?;
    let mut target = Target::open(&wanted.target)?;
    let Some(source) = source.as_ref().filter(|_| !wanted.finish) else {
        return finish(&mut target, source.as_ref());
    };
    target.check_settings()?;
    let mut appliers = begin(wanted, source, &mut target)?;
    let Err(error) = follow(&mut appliers, &mut target);
    if !target.is_cut_over() {
        return Err(error.into());
    }
    say!("The cutover has begun, so the follower stops.");
    Ok(())
}

/// Takes the target over, and starts to receive.
fn begin(wanted: &Follow, source: &Source, target: &mut Target) -> Result<Vec<Applier>, Failure> {
    let shards = source.shards.iter().map(|shard| (shard.slots.clone(), None)).collect();
    let fresh = Checkpoint { source: source.address.clone(), shards, ..Checkpoint::default() };
    let is_resumed = target.take_over(|old| {
        if old.is_finished {
            Err("the cutover has begun: if it was interrupted, run --finish again".to_owned())
        } else if wanted.resync {
            Ok(fresh.clone())
        } else if let Some(failure) = &old.failure {
            Err(format!("{failure}; {RESYNC}"))
        } else if old.shards.iter().map(|it| &it.0).ne(fresh.shards.iter().map(|it| &it.0)) {
            Err(format!("the shards of the source have changed; {RESYNC}"))
        } else {
            Ok(old.clone())
        }
    })?;
    if !is_resumed {
        target.begin(fresh)?;
    }
    let folder = wanted.spool_dir.clone().unwrap_or_else(std::env::temp_dir);
    let mut appliers = Vec::new();
    for (at, shard) in source.shards.iter().cloned().enumerate() {
        let spool = Arc::new(Spool::new(&folder)?);
        let position = target.checkpoint().shards[at].1.clone();
        appliers.push(Applier::new(source, at, position.clone(), Arc::clone(&spool), is_resumed));
        spawn(move || feed::run(&shard, position, &spool));
    }
    Ok(appliers)
}

fn follow(appliers: &mut [Applier], target: &mut Target) -> io::Result<std::convert::Infallible> {
    let (mut verified, mut reported) = (Instant::now(), None::<Instant>);
    let mut shown = vec![String::new(); appliers.len()];
    loop {
        let mut is_busy = false;
        for applier in &mut *appliers {
            is_busy |= applier.step(target)?;
        }
        if verified.elapsed() >= VERIFY_EVERY {
            verified = Instant::now();
            target.verify()?;
        }
        if reported.is_none_or(|at| at.elapsed() >= REPORT_EVERY) {
            for (applier, shown) in appliers.iter().zip(&mut shown) {
                if let Some(line) = applier.progress().filter(|line| line != shown) {
                    say!("{line}");
                    (*shown, reported) = (line, Some(Instant::now()));
                }
            }
        }
        if !is_busy {
            sleep(IDLE);
        }
    }
}

/// The cutover. It can be repeated if it is interrupted.
fn finish(target: &mut Target, source: Option<&Source>) -> Result<(), Failure> {
    let is_current = source
        .map_or(Ok(true), |source| target.retry(|it| Checkpoint::await_source(it, source)))?;
    let was_following = target.take_over(|old| {
        if let Some(failure) = &old.failure {
            Err(format!("{failure}; {RESYNC}"))
        } else if old.shards.iter().any(|shard| shard.1.is_none()) {
            Err("the snapshot of the source is not loaded yet".to_owned())
        } else if is_current || old.is_finished {
            Ok(Checkpoint { is_finished: true, ..old.clone() })
        } else {
            Err("the target lacks writes of the source, and is not catching up: start the \
                 follower, or run --finish without a source to do without them"
                .to_owned())
        }
    })?;
    if !was_following {
        return Err("the target has no migration in progress".into());
    }
    target.retry(|connection| {
        Postponed::ALL.restore(connection)?;
        connection.ask_all([&["SELECT", "0"][..], &["EXPIRE", KEY, LINGER_S]])
    })?;
    say!("The migration is finished: clients can switch to the target.");
    Ok(())
}
