//! The subcommands `shrink` and `refresh-planted`.

use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use driftless_sim::check::planted::Planted;
use driftless_sim::planted::record::Record;
use driftless_sim::planted::refresh::{Effort, refresh};
use driftless_sim::planted::select;
use driftless_sim::shrink::{EVENTS, Shrunk, shrink};

use crate::{Changes, bug_named, say, threads};

/// The arguments of `shrink`.
#[derive(clap::Args, Debug)]
pub(crate) struct Shrink {
    /// The seed that fails.
    #[arg(long)]
    seed: u64,
    #[command(flatten)]
    changes: Changes,
    /// Plays it with this planted bug. The scenario then passes without the bug.
    #[arg(long)]
    bug: Option<String>,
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
        let mut options = self.changes.world(self.seed);
        if let Some(name) = &self.bug {
            options.bug = bug_named(name)?;
        }
        let Shrunk { text, finding, runs, is_cut_short } =
            shrink(&options, self.events).map_err(|what| format!("seed {seed}: {what}"))?;
        let with = self.bug.as_ref().map(|name| format!(" with `--bug {name}`"));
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

/// The arguments of `refresh-planted`.
#[derive(clap::Args, Debug)]
pub(crate) struct Refresh {
    /// Only these bugs, separated by commas.
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// The most seeds to play for each bug. Seeds that lack what the bug needs do not count.
    #[arg(long, default_value_t = 20_000, value_parser = clap::value_parser!(u64).range(..=1 << 32))]
    seeds: u64,
    /// The seed at which each hunt begins.
    #[arg(long, default_value_t = 0)]
    from: u64,
    /// The simulation events for shrinking each seed.
    #[arg(long, default_value_t = EVENTS)]
    events: u64,
    /// Threads; by default one for each processor.
    #[arg(long)]
    jobs: Option<usize>,
    /// The root of the repository.
    #[arg(long, default_value = ".")]
    root: PathBuf,
}

impl Refresh {
    /// The record is written after each bug, so an interrupted refresh keeps what it has found.
    pub(crate) fn run(&self) -> Result<ExitCode, String> {
        let named = self.only.iter().map(|name| one_bug(name)).collect::<Result<Vec<_>, _>>()?;
        let mut bugs = if named.is_empty() { select(None) } else { named };
        bugs.retain(|planted| planted.scenario.is_none());
        let old = Record::read(&self.root)?;
        let new = Mutex::new(old.clone());
        let next = AtomicUsize::new(0);
        let work = || {
            let mut missed = 0;
            while let Some(planted) = bugs.get(next.fetch_add(1, Ordering::Relaxed)) {
                missed += usize::from(!self.keep_or_replace(planted, &old, &new)?);
            }
            Ok(missed)
        };
        let missed = std::thread::scope(|scope| {
            let workers: Vec<_> = (0..threads(self.jobs)).map(|_| scope.spawn(work)).collect();
            let results = workers.into_iter().map(|it| it.join().expect("runs catch their panics"));
            results.sum::<Result<usize, String>>()
        })?;
        say!("{} of {} bugs have an entry that works", bugs.len() - missed, bugs.len());
        Ok(if missed == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }

    /// Returns whether the bug has an entry that works afterwards.
    fn keep_or_replace(
        &self,
        planted: &Planted,
        old: &Record,
        new: &Mutex<Record>,
    ) -> Result<bool, String> {
        let Some(why) = old.why_outdated(planted.bug) else { return Ok(true) };
        let name = format!("{:?}", planted.bug);
        let effort = Effort { first_seed: self.from, seeds: self.seeds, events: self.events };
        let Some(entry) = refresh(old, planted, effort)? else {
            say!("{name:<27} NOT FOUND in {} seeds, and {why}", self.seeds);
            return Ok(false);
        };
        let is_expected = planted.finders.contains(&entry.checker.as_str());
        say!("{name:<27} {entry}{}", if is_expected { "" } else { "  (an unexpected checker)" });
        let mut new = new.lock().expect("no thread panics while it writes");
        new.entries.insert(planted.bug, entry);
        new.write().map(|()| true)
    }
}

fn one_bug(name: &str) -> Result<Planted, String> {
    select(Some(name)).pop().ok_or_else(|| format!("unknown bug `{name}`"))
}
