//! `driftless-sim small`.

use std::io::{self, Write as _};
use std::num::NonZeroUsize;
use std::ops::Range;
use std::process::ExitCode;

use cpu_time::ProcessTime;
use driftless_sim::planted;
use driftless_sim::small::{Failure, SmallWorld};

use crate::cli::swarm::seed_range;
use crate::{say, threads};

#[derive(clap::Args, Debug)]
pub(crate) struct Small {
    /// The world.
    world: SmallWorld,
    /// The seeds, such as 0..1000.
    #[arg(long, value_parser = seed_range, default_value = "0..10000")]
    seeds: Range<u64>,
    /// Prints the steps of the first seed, also if it passes.
    #[arg(long, conflicts_with = "brief")]
    trace: bool,
    /// Prints a failure without its steps, and so does not shrink it.
    #[arg(long)]
    brief: bool,
    /// Threads; by default one for each processor.
    #[arg(long)]
    jobs: Option<NonZeroUsize>,
}

impl Small {
    pub(crate) fn run(self) -> ExitCode {
        let Self { world, seeds, .. } = &self;
        let begun = ProcessTime::now();
        let failure = world.search(seeds.clone(), threads(self.jobs.map(usize::from)));
        let seconds = begun.elapsed().as_secs_f64();
        let Some(Failure { seed, finding, .. }) = failure else {
            if self.trace {
                say!("{}", world.story(seeds.start));
            }
            say!("{} seeds, no violation, {seconds:.1} CPU s", seeds.end - seeds.start);
            if planted::chosen().is_some() {
                say!("this world may not run the code of that bug, or may need more seeds");
            }
            return ExitCode::SUCCESS;
        };
        if self.brief {
            say!("VIOLATION {}: {}", finding.checker, finding.what);
        } else {
            say!("{}", world.story(seed));
        }
        say!("found after {seconds:.1} CPU s:\n{}", world.reproduce(seed));
        ExitCode::FAILURE
    }
}
