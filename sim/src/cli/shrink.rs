//! The subcommand `shrink`.

use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;

use driftless_sim::planted;
use driftless_sim::shrink::{EVENTS, Shrunk, shrink};

use crate::Changes;

/// The arguments of `shrink`.
#[derive(clap::Args, Debug)]
pub(crate) struct Shrink {
    /// The seed that fails.
    #[arg(long)]
    seed: u64,
    #[command(flatten)]
    changes: Changes,
    /// Writes the scenario to this file, instead of the standard output.
    #[arg(long)]
    out: Option<PathBuf>,
    /// Tries no more candidates after this number of simulation events.
    #[arg(long, default_value_t = EVENTS)]
    events: u64,
}

impl Shrink {
    pub(crate) fn run(&self) -> Result<ExitCode, String> {
        let seed = self.seed;
        let options = self.changes.world(seed);
        let Shrunk { text, finding, runs, is_cut_short } =
            shrink(&options, self.events).map_err(|what| format!("seed {seed}: {what}"))?;
        let with = planted::chosen().map(|name| format!(" with `--bug {name}`"));
        let what = finding.what.replace('\n', " ");
        let text = format!("# This scenario fails{}:\n# {what}\n{text}", with.unwrap_or_default());
        match &self.out {
            Some(file) => std::fs::write(file, &text)
                .map_err(|error| format!("{}: {error}", file.display()))?,
            None => _ = write!(io::stdout(), "{text}"),
        }
        eprintln!("seed {seed} shrinks to {} lines in {runs} runs", text.lines().count());
        if is_cut_short {
            eprintln!(
                "the budget ran out: more than `--events {}` may shrink it further",
                self.events
            );
        }
        Ok(ExitCode::SUCCESS)
    }
}
