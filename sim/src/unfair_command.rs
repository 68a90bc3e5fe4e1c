//! `driftless-sim unfair-disks`.

use std::io::{self, Write as _};
use std::ops::Range;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};

use driftless_sim::unfair;

use crate::swarm_command::seed_range;
use crate::{bug_named, say, threads};

#[derive(clap::Args, Debug)]
pub(crate) struct UnfairDisks {
    /// The seeds, such as 0..1000.
    #[arg(long, value_parser = seed_range, default_value = "0..1000")]
    seeds: Range<u64>,
    /// Plays them with this planted bug.
    #[arg(long)]
    bug: Option<String>,
    /// Prints their scenarios, for `replay`, and plays nothing.
    #[arg(long)]
    print: bool,
    /// Threads; by default one for each processor.
    #[arg(long)]
    jobs: Option<usize>,
}

impl UnfairDisks {
    pub(crate) fn run(self) -> Result<ExitCode, String> {
        if self.print {
            self.seeds.for_each(|seed| say!("{}", unfair::story(seed)));
            return Ok(ExitCode::SUCCESS);
        }
        let plant = || self.bug.as_deref().map(bug_named).transpose();
        plant()?;
        let next = AtomicU64::new(self.seeds.start);
        let failed = AtomicU64::new(0);
        let play = || {
            plant().expect("the name was checked");
            let seeds = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
            for seed in seeds.take_while(|seed| self.seeds.contains(seed)) {
                if let Some(finding) = unfair::play(seed) {
                    failed.fetch_add(1, Ordering::Relaxed);
                    say!("VIOLATION in seed {seed}: {}\n{}", finding.what, self.reproduce(seed));
                }
            }
        };
        std::thread::scope(|scope| (0..threads(self.jobs)).for_each(|_| _ = scope.spawn(play)));
        let failed = failed.into_inner();
        say!("{} stories, {failed} with a violation", self.seeds.count());
        Ok(if failed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }

    fn reproduce(&self, seed: u64) -> String {
        let bug = self.bug.as_ref().map(|name| format!(" --bug {name}")).unwrap_or_default();
        format!(
            "cargo run --release -p driftless-sim -- unfair-disks --seeds {seed}..{}{bug}",
            seed + 1
        )
    }
}
