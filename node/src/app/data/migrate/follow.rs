//! `driftless follow`: copies the keys of the source to the target, and keeps applying its writes.
//!
//! **Invariant: the target holds the snapshot of each shard and its stream up to the checkpoint,
//! every write once. The exception is the [`stale`] keys, which the checkpoint lists.**
//!
//! 1. Keys change only in a transaction that also sets the checkpoint, and that watches the
//!    checkpoint it builds on. Of all transactions that build on one checkpoint, at most one is
//!    applied, whichever process sent it and however late it arrives.
//! 2. No checkpoint is written twice, so after a lost reply it shows what happened.
//! 3. A flush or a change of functions fits into no transaction. It runs while the checkpoint
//!    stands right before it, in a form that can be repeated.
//! 4. A shard has no position while its snapshot loads. A restart deletes its keys and reloads.
//! 5. Only the source expires or evicts keys: TTLs are [postponed](crate::app::data::replay) until
//!    the cutover, and the target must not evict.
//! 6. Without `--resync`, a flush or a snapshot deletes keys only while the [`marker`] shows that
//!    no other client has written. The exception is a target that cannot keep a marker.
//!
//! For each shard, a [`receiver`] thread receives into a [`spool`] on disk, so that the source need
//! not buffer for a slow target. One thread [applies](applier) all spools to the [`target`]. A
//! source without a stream is followed by [`scan`], through the same transactions.

mod applier;
mod copies;
mod finish;
mod indexes;
mod marker;
mod nodes;
mod receiver;
mod scan;
mod spool;
mod stale;
mod start;
mod target;
mod write;

use std::convert::Infallible;
use std::io;
use std::path::PathBuf;
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::choose_target;
use super::shard::Shard;
use super::source::{Source, SourceFlags};
use crate::app::connect::naming::ClusterFlags;
use crate::app::data::export::INCOMPLETE;
use crate::app::data::indexes::Skips;
use crate::app::process::Failure;
use marker::Marker;
use start::Start;
use target::Target;

/// Pause while no shard has anything new.
const IDLE: Duration = Duration::from_millis(5);
/// Time between two looks at the checkpoint, and between two lines of progress.
const VERIFY_EVERY: Duration = Duration::from_millis(500);
const REPORT_EVERY: Duration = Duration::from_secs(5);

const RESYNC: &str = "`driftless follow --resync` deletes all keys of the target and starts over";

/// The source and the target.
#[derive(Debug, clap::Args)]
pub(crate) struct Follow {
    /// Show this help
    #[arg(long, action = clap::ArgAction::Help)]
    help: Option<bool>,
    /// The server to follow, any node of its cluster, or a Sentinel: host:port, or a redis:// or
    /// rediss:// URI
    #[arg(required_unless_present = "finish")]
    source: Option<String>,
    /// Let the target answer other writers with READONLY until --finish
    #[arg(long, conflicts_with = "finish")]
    read_only: bool,
    /// Follow by SCAN and keyspace notifications, which implies --read-only [default: only if the
    /// source refuses PSYNC]
    #[arg(long, conflicts_with_all = ["finish", "spool_dir"])]
    scan: bool,
    /// Cut over: check that the source takes no more writes, stop the follower, let keys expire,
    /// and let clients write
    #[arg(long)]
    finish: bool,
    /// Delete all keys of an unfinished migration, also those of other clients, and copy again
    #[arg(long, conflicts_with = "finish")]
    resync: bool,
    /// Directory for the snapshot and for writes that wait [default: that for temporary files]
    #[arg(long, value_name = "DIR", conflicts_with = "finish")]
    spool_dir: Option<PathBuf>,
    #[command(flatten)]
    flags: SourceFlags,
    #[command(flatten)]
    skips: Skips,
    #[command(flatten)]
    target: ClusterFlags,
}

/// Brings the changes of one shard to the target.
trait Copier {
    /// Does a little work. Returns whether there was any.
    fn step(&mut self, target: &mut Target) -> io::Result<bool>;

    /// A line for the operator.
    fn progress(&self) -> Option<String>;
}

/// Follows until the cutover, or until a write cannot be applied. A cutover that has left something
/// out ends the process with [`INCOMPLETE`].
pub(crate) fn run(wanted: &Follow) -> Result<(), Failure> {
    let server = choose_target(&wanted.target)?;
    if wanted.source.is_none() && wanted.flags.has_tls_flag() {
        eprintln!("Warning: the TLS flags of the source are not used, because no source is given");
    }
    let source =
        wanted.source.as_ref().map(|it| Source::discover(it, &wanted.flags)).transpose()?;
    let target = &mut Target::open(&server, wanted.skips.clone())?;
    let Some(source) = source.as_ref().filter(|_| !wanted.finish) else {
        if !finish::run(target, source.as_ref())? {
            std::process::exit(INCOMPLETE.into());
        }
        return Ok(());
    };
    let start = Start::new(wanted, source, target)?;
    let Err(error) = start.copiers(target).and_then(|mut copiers| {
        source.shards.iter().for_each(Shard::watch);
        follow(&mut copiers, target)
    });
    match target.look() {
        Ok(Some(found)) if start.is_overtaken_by(&found) => {
            say!("The cutover has begun, so the follower stops.");
            return Ok(());
        }
        // Nothing was copied, so no migration remains.
        Ok(None) if target.has_begun() && Marker::read(target)? != Marker::None => {
            Marker::None.set(target)?;
        }
        _ => (),
    }
    Err(error.into())
}

fn follow(copiers: &mut [Box<dyn Copier>], target: &mut Target) -> io::Result<Infallible> {
    let mut verified = Instant::now();
    let mut reported = None::<Instant>;
    let mut shown = vec![String::new(); copiers.len()];
    let mut has_warned = false;
    loop {
        let mut is_busy = false;
        for copier in &mut *copiers {
            is_busy |= copier.step(target)?;
        }
        if verified.elapsed() >= VERIFY_EVERY {
            verified = Instant::now();
            target.verify()?;
            if !has_warned && Marker::read(target)? == Marker::Written {
                has_warned = true;
                eprintln!(
                    "Warning: other clients may have written to the target. The source overwrites \
                     their keys if it has keys of the same names; --read-only prevents that"
                );
            }
        }
        if reported.is_none_or(|at| at.elapsed() >= REPORT_EVERY) {
            for (copier, shown) in copiers.iter().zip(&mut shown) {
                if let Some(line) = copier.progress().filter(|line| line != shown) {
                    say!("{line}");
                    *shown = line;
                    reported = Some(Instant::now());
                }
            }
        }
        if !is_busy {
            sleep(IDLE);
        }
    }
}
