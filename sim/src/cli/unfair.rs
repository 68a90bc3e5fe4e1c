//! `driftless-sim unfair-disks`.

use std::io::{self, Write as _};
use std::ops::Range;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};

use driftless_sim::{planted, unfair};

use crate::cli::swarm::seed_range;
use crate::{say, threads};

#[derive(clap::Args, Debug)]
pub(crate) struct UnfairDisks {
    /// The seeds, such as 0..1000.
    #[arg(long, value_parser = seed_range, default_value = "0..1000")]
    seeds: Range<u64>,
    /// Prints their scenarios, for `replay`, and plays nothing.
    #[arg(long)]
    print: bool,
    /// Threads; by default one for each processor.
    #[arg(long)]
    jobs: Option<usize>,
}

impl UnfairDisks {
    pub(crate) fn run(self) -> ExitCode {
        if self.print {
            self.seeds.for_each(|seed| say!("{}", unfair::story(seed)));
            return ExitCode::SUCCESS;
        }
        let next = AtomicU64::new(self.seeds.start);
        let failed = AtomicU64::new(0);
        let play = || {
            let seeds = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
            for seed in seeds.take_while(|seed| self.seeds.contains(seed)) {
                if let Some(finding) = unfair::play(seed) {
                    failed.fetch_add(1, Ordering::Relaxed);
                    let again =
                        planted::command(&format!("unfair-disks --seeds {seed}..{}", seed + 1));
                    say!("VIOLATION in seed {seed}: {}\n{again}", finding.what);
                }
            }
        };
        std::thread::scope(|scope| (0..threads(self.jobs)).for_each(|_| _ = scope.spawn(play)));
        let failed = failed.into_inner();
        say!("{} stories, {failed} with a violation", self.seeds.count());
        if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
    }
}
