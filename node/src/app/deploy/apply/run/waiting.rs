//! Waits for as long as there is progress, and tells the operator what for.

use std::thread::sleep;
use std::time::{Duration, Instant};

use crate::app::process::Failure;
use crate::app::process::output::without_controls;

const PAUSE: Duration = Duration::from_millis(200);
/// A shorter wait is not worth a line.
const TELL_EVERY: Duration = Duration::from_secs(5);

/// Why an attempt has no result.
#[derive(Debug)]
pub(super) enum Pending {
    /// A new reason counts as progress.
    Waits(String),
    Failed(String),
}

/// Repeats an attempt until it succeeds, fails, or has had the same reason for `timeout`.
pub(super) fn patiently<T>(
    timeout: Duration,
    mut attempt: impl FnMut() -> Result<T, Pending>,
) -> Result<T, Failure> {
    let mut reason = String::new();
    let mut changed_at = Instant::now();
    let mut told = String::new();
    let mut told_at = Instant::now();
    loop {
        match attempt() {
            Ok(outcome) => return Ok(outcome),
            Err(Pending::Failed(problem)) => return Err(problem.into()),
            Err(Pending::Waits(now)) if now != reason => {
                reason = now;
                changed_at = Instant::now();
            }
            Err(Pending::Waits(_)) if changed_at.elapsed() >= timeout => {
                return Err(format!("no progress for {} s: {reason}", timeout.as_secs()).into());
            }
            Err(Pending::Waits(_)) => (),
        }
        if told != reason && told_at.elapsed() >= TELL_EVERY {
            say!("      {}", without_controls(&reason));
            told.clone_from(&reason);
            told_at = Instant::now();
        }
        sleep(PAUSE);
    }
}
