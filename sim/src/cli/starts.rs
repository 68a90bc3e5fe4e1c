//! `driftless-sim starts`.

use std::io::{self, Write as _};
use std::ops::Range;
use std::process::ExitCode;

use driftless_sim::starts;

use crate::cli::swarm::seed_range;
use crate::say;

#[derive(clap::Args, Debug)]
pub(crate) struct Starts {
    /// The seeds, such as 0..1000.
    #[arg(long, value_parser = seed_range, default_value = "0..10000")]
    seeds: Range<u64>,
    /// Prints what has happened in each seed, in virtual milliseconds.
    #[arg(long)]
    trace: bool,
    /// Plays all seeds, also after a violation.
    #[arg(long)]
    keep_going: bool,
}

impl Starts {
    pub(crate) fn run(self) -> ExitCode {
        let mut failed = 0;
        for seed in self.seeds.clone() {
            let outcome = starts::play(seed);
            if self.trace {
                say!("{}", outcome.trace.join("\n"));
            }
            let Some(finding) = outcome.failed else { continue };
            say!("VIOLATION {}: {}", finding.checker, finding.what);
            say!("{}", starts::reproduce(seed));
            if !self.keep_going {
                return ExitCode::FAILURE;
            }
            failed += 1;
        }
        if failed > 0 {
            say!("{} seeds, {failed} with a violation", self.seeds.count());
            return ExitCode::FAILURE;
        }
        say!("{} seeds, no violation", self.seeds.count());
        ExitCode::SUCCESS
    }
}
