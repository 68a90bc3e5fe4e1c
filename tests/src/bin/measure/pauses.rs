//! `measure pauses`: whether pauses of this machine count as processor time. No node takes part.
//!
//! The host of a virtual machine may stop it for milliseconds, for example while all its cores and
//! its disk are busy. The guest may count that as processor time of the running thread.

use std::fs::{self, File};
use std::hint::black_box;
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use driftless::usage::thread_time;

use crate::Failure;
use crate::big_key::MOST_TURN;
use crate::table::Table;

/// Steps of one computation. It takes far less than the limit of a turn.
const STEPS: u64 = 100_000;
/// Megabytes that are written between two syncs.
const MEGABYTES: u64 = 64;

#[derive(clap::Args, Debug)]
pub(crate) struct Pauses {
    /// Duration of the measurement
    #[arg(long, default_value_t = 60)]
    seconds: u64,
}

pub(crate) fn run(arguments: &Pauses) -> Result<(), Failure> {
    println!("processor time of one computation, repeated on each core while a file is written");
    let table = Table::new(
        &["thread", "times ..", "median ..", "longest .", "above limit"],
        arguments.seconds,
    );
    let end = Instant::now() + Duration::from_secs(arguments.seconds);
    let cores = thread::available_parallelism()?.get();
    let path = std::env::temp_dir().join(format!("driftless-pauses-{}", std::process::id()));
    let (threads, written) = thread::scope(|scope| {
        let threads: Vec<_> = (0..cores).map(|_| scope.spawn(|| compute_until(end))).collect();
        let writer = scope.spawn(|| write_until(end, &path));
        table.wait(arguments.seconds);
        let threads = threads.into_iter().map(|it| it.join().expect("arithmetic does not panic"));
        (threads.collect::<Vec<_>>(), writer.join().expect("the writer does not panic"))
    });
    written.and(fs::remove_file(&path)).map_err(|error| format!("{}: {error}", path.display()))?;
    let mut all_above = 0;
    for (number, times) in threads.iter().enumerate() {
        let above = times.iter().filter(|time| **time > MOST_TURN).count();
        let text = |at: usize| format!("{:.2} ms", times[at].as_secs_f64() * 1e3);
        let [median, longest] = [times.len() / 2, times.len() - 1].map(text);
        table.row(&[
            number.to_string(),
            times.len().to_string(),
            median,
            longest,
            above.to_string(),
        ]);
        all_above += above;
    }
    if all_above > 0 {
        return Err(
            format!("pauses of this machine exceed the limit of a turn, {MOST_TURN:?}").into()
        );
    }
    Ok(())
}

/// Repeats a computation that touches no memory. Returns its processor times, sorted.
fn compute_until(end: Instant) -> Vec<Duration> {
    let mut times = Vec::new();
    while times.is_empty() || Instant::now() < end {
        let begun = thread_time();
        (0..STEPS).fold(1_u64, |number, step| black_box(number.wrapping_mul(step) ^ step));
        times.push(thread_time().saturating_sub(begun));
    }
    times.sort_unstable();
    times
}

/// Writes and syncs a file again and again, as a node does with snapshots.
fn write_until(end: Instant, path: &Path) -> io::Result<()> {
    let megabyte = vec![b'x'; 1 << 20];
    loop {
        let file = File::create(path)?;
        (0..MEGABYTES).try_for_each(|at| file.write_all_at(&megabyte, at << 20))?;
        file.sync_data()?;
        if Instant::now() >= end {
            return Ok(());
        }
    }
}
