//! `driftless-sim starts`.

use std::io::{self, Write as _};
use std::ops::Range;
use std::process::ExitCode;

use driftless_sim::starts;

use crate::swarm_command::seed_range;
use crate::{bug_named, say};

#[derive(clap::Args, Debug)]
pub(crate) struct Starts {
    /// The seeds, such as 0..1000.
    #[arg(long, value_parser = seed_range, default_value = "0..10000")]
    seeds: Range<u64>,
    /// Plays them with this planted bug.
    #[arg(long)]
    bug: Option<String>,
    /// Prints what has happened in each seed, in virtual milliseconds.
    #[arg(long)]
    trace: bool,
}

impl Starts {
    pub(crate) fn run(self) -> Result<ExitCode, String> {
        self.bug.as_deref().map(bug_named).transpose()?;
        for seed in self.seeds.clone() {
            let outcome = starts::play(seed);
            if self.trace {
                say!("{}", outcome.trace.join("\n"));
            }
            if let Some(finding) = outcome.failed {
                let bug = self.bug.map(|name| format!(" --bug {name}")).unwrap_or_default();
                say!("VIOLATION {}: {}", finding.checker, finding.what);
                say!("{}{bug}", starts::reproduce(seed));
                return Ok(ExitCode::FAILURE);
            }
        }
        say!("{} seeds, no violation", self.seeds.count());
        Ok(ExitCode::SUCCESS)
    }
}
