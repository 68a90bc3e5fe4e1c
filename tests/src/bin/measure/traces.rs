//! `measure traces`: plays the scenarios of this checkout in its simulator, and in that of another
//! commit. A change that should alter nothing leaves each trace as it was, and also the hash of all
//! inputs and outputs at its end.

use std::path::{Path, PathBuf};
use std::process::Command;

use driftless_tests::cargo::{self, root};

use crate::{Failure, upgrade};

#[derive(clap::Args, Debug)]
pub(crate) struct Traces {
    /// The other commit; it is built from the git history of this checkout
    #[arg(long, default_value = "HEAD")]
    commit: String,
    /// A `driftless-sim` of the other commit that is already built
    #[arg(long, value_name = "FILE", conflicts_with = "commit")]
    program: Option<PathBuf>,
    /// Plays only the scenarios whose names contain this text
    #[arg(long, default_value = "", hide_default_value = true)]
    only: String,
}

const SIMULATOR: &str = "driftless-sim";

pub(crate) fn run(arguments: &Traces) -> Result<(), Failure> {
    let theirs = match &arguments.program {
        Some(program) => program.clone(),
        None => upgrade::build(SIMULATOR, &arguments.commit, true)?,
    };
    let ours = cargo::build(SIMULATOR);
    let scenarios = scenarios(&arguments.only)?;
    let mut different = 0;
    for scenario in &scenarios {
        let before = replay(&theirs, scenario)?;
        let after = replay(&ours, scenario)?;
        if let Some(difference) = first_difference(&before, &after) {
            println!("{} {difference}", scenario.display());
            different += 1;
        }
    }
    if different > 0 {
        return Err(format!("{different} of {} traces differ", scenarios.len()).into());
    }
    println!("all {} traces are the same", scenarios.len());
    Ok(())
}

/// The paths of the scenarios from the root of the checkout, in order.
fn scenarios(only: &str) -> Result<Vec<PathBuf>, Failure> {
    let mut paths = driftless_tests::source::scenarios();
    paths.retain(|path| path.file_stem().is_some_and(|it| it.to_string_lossy().contains(only)));
    if paths.is_empty() {
        Err(format!("no scenario has `{only}` in its name").into())
    } else {
        Ok(paths)
    }
}

/// All that a simulator prints for a scenario, also if it fails or cannot parse it.
fn replay(program: &Path, scenario: &Path) -> Result<String, Failure> {
    let output = Command::new(program).arg("replay").arg(root().join(scenario)).output();
    let output = output.map_err(|error| format!("{}: {error}", program.display()))?;
    // Only newer simulators say that a scenario has passed.
    let errors = if output.status.success() { Vec::new() } else { output.stderr };
    Ok(String::from_utf8_lossy(&[output.stdout, errors].concat()).into_owned())
}

fn first_difference(before: &str, after: &str) -> Option<String> {
    let [before, after] = [before, after].map(|trace| trace.lines().chain(["(the end)"]));
    let (number, (before, after)) = (1..).zip(before.zip(after)).find(|(_, (a, b))| a != b)?;
    Some(format!("differs in line {number}:\n- {before}\n+ {after}"))
}
