//! `driftless-sim replay` with the recordings of real nodes.

use std::io::{self, Write as _};
use std::path::PathBuf;
use std::process::ExitCode;

use driftless_sim::hardware::queue::MS;
use driftless_sim::recording::{self, Replayed, Stop};

use crate::cli::view::View;
use crate::say;

/// Replays recordings. Fails with 1 after a difference, and with 2 if a file cannot be read.
pub(crate) fn recordings(paths: &[PathBuf], view: &View) -> Result<ExitCode, String> {
    let mut trace = view.trace(true);
    let report = recording::replay(paths, &mut trace, view.window())?;
    view.print(&trace, true);
    say!("time 0 is {} ms after 1970", report.start_ms);
    let mut differences = Vec::new();
    let mut errors = Vec::new();
    for Replayed { path, turns, hash, torn, stop, .. } in &report.files {
        let path = path.display();
        match stop {
            None => {
                let tail = (*torn > 0).then(|| format!(", before a torn tail of {torn} bytes"));
                let tail = tail.unwrap_or_default();
                say!("{path}: {turns} turns replay to the same hash {hash:016x}{tail}");
            }
            Some(Stop::Unreadable(error)) => {
                errors.push(format!("{path}: {error}; the {turns} turns before it replay alike"));
            }
            Some(Stop::Differs { at, what, details }) => {
                differences.push((at, path, what, details));
            }
        }
    }
    differences.sort_by_key(|(at, ..)| **at);
    for (place, (at, path, what, details)) in differences.iter().enumerate() {
        let which = if place == 0 { "FIRST" } else { "FURTHER" };
        say!("{which} DIFFERENCE at {} ms in {path}: {what}", **at / MS);
        for line in *details {
            say!("  {line}");
        }
    }
    let names: Vec<_> = paths.iter().map(|path| path.display().to_string()).collect();
    view.make_page_private()?;
    view.draw(&trace, &names.join(" "), &report.settings)?;
    if !errors.is_empty() {
        return Err(errors.join("\n"));
    }
    Ok(if differences.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
