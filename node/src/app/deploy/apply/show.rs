//! Shows the plan to the operator. No line has a secret.

use std::fs;
use std::path::Path;

use driftless_core::ring::Level;

use super::decide::Decision;
use super::facts::Facts;
use super::step::{Step, Tuning};
use crate::app::deploy::init::folder::{Access, Change, Folder};
use crate::app::deploy::init::plan::{self, Plan};
use crate::app::process::Failure;
use crate::app::process::output::without_controls;

pub(super) fn remarks(remarks: &[String]) {
    for remark in remarks {
        say!("Note: {}.", without_controls(remark));
    }
}

pub(super) fn plan(decision: &Decision, folder: &Folder) -> Result<(), Failure> {
    say!("The plan:");
    for (at, step) in decision.steps.iter().enumerate() {
        say!("{:>4}. {step}", at + 1);
        let details = match step {
            Step::WriteFolder => folder_changes(folder)?,
            Step::Install(installation) => installation.changes.clone(),
            Step::Tune { settings, .. } => {
                let line =
                    |Tuning { setting, from, to }: &Tuning| format!("{setting}: {from} -> {to}");
                settings.iter().map(line).collect()
            }
            _ => Vec::new(),
        };
        for line in details {
            say!("        {}", without_controls(&line));
        }
    }
    for cost in &decision.costs {
        say!("Cost: {} (--allow {}).", without_controls(&cost.what), cost.harm);
    }
    waits(decision);
    Ok(())
}

pub(super) fn waits(decision: &Decision) {
    for wait in &decision.waits {
        say!("Left for later: {}.", without_controls(wait));
    }
}

/// The last words of a run. It fails if anything is left for a later one.
pub(super) fn end(
    verdict: &str,
    file: &Path,
    (plan, facts): (&Plan, &Facts),
    decision: &Decision,
) -> Result<(), Failure> {
    if let Some(first) = decision.waits.first() {
        return Err(format!(
            "all that is safe is done, but {first}. Mend that, and run this again"
        )
        .into());
    }
    let resting = plan.nodes().iter().filter(|it| it.maintenance).map(|it| it.host.name());
    let resting = resting.collect::<Vec<_>>().join(",");
    if resting.is_empty() {
        say!("{verdict}: the machines match {}.", file.display());
    } else {
        say!("{verdict}, apart from {resting}. End the maintenance with --take-in {resting}.");
    }
    if facts.cluster.as_ref().is_ok_and(|it| it.level < u64::from(Level::SPOKEN.0)) {
        say!(
            "Once you no longer want to go back to an older version, run `driftless ring upgrade`."
        );
    }
    Ok(())
}

/// Describes what the next commit does, with each line that an edited file would lose.
pub(super) fn folder_changes(folder: &Folder) -> Result<Vec<String>, Failure> {
    let mut lines = Vec::new();
    if folder.has_numbers() {
        lines.push(
            "the newest versions get the plain names, and all others move to archive/".into(),
        );
    }
    let newest = folder.path(plan::FILE);
    let plain = folder.root().join(plan::FILE);
    let modified = |path: &Path| fs::metadata(path).and_then(|it| it.modified()).ok();
    if modified(&plain) > modified(&newest) {
        let [plain, newest] = [&plain, &newest].map(|it| it.display());
        lines.push(format!("{newest} counts: your later edit of {plain} has no effect"));
    }
    let changes = folder.changes()?;
    let names: Vec<_> = changes.iter().map(|it| it.name).collect();
    if !names.is_empty() {
        lines.push(format!("new: {}", names.join(", ")));
    }
    for change in &changes {
        let lost = lost_lines(change).into_iter();
        lines.extend(lost.map(|line| format!("{} loses: {line}", change.name)));
    }
    Ok(lines)
}

fn lost_lines(Change { name, text, access, edited }: &Change<'_>) -> Vec<String> {
    let is_ours = [plan::FILE, "install.sh", "origin"].iter().any(|it| name.ends_with(it));
    let Some(edited) = edited.as_ref().filter(|_| !is_ours && !text.starts_with("-----")) else {
        return Vec::new();
    };
    let is_lost = |line: &&str| !line.starts_with('#') && text.lines().all(|it| it.trim() != *line);
    let shown = |line: &str| match line.find(['=', ':']) {
        _ if *access == Access::Anybody => line.to_owned(),
        Some(end) => format!("{}...", &line[..=end]),
        None => "...".to_owned(),
    };
    let mut lost: Vec<_> = edited.lines().map(str::trim).filter(is_lost).map(shown).collect();
    lost.retain(|line| !line.is_empty());
    lost.dedup();
    lost
}
