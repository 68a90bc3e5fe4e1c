//! Tells the user of a debug build, such as that of the profile `quick`, not to measure it.

use std::io::{IsTerminal as _, stderr};

/// `None` in an optimized build.
pub(crate) const NOTICE: Option<&str> = if cfg!(debug_assertions) {
    Some("this is a slow debug build, and not for measurements: build with --release for those")
} else {
    None
};

/// Puts the notice into the log of a node.
pub(crate) fn log() {
    if let Some(notice) = NOTICE {
        tracing::info!("{notice}");
    }
}

/// Shows the notice on a terminal. Scripts get the same output from every build.
pub(crate) fn tell_person() {
    if let Some(notice) = NOTICE.filter(|_| stderr().is_terminal()) {
        eprintln!("driftless: {notice}");
    }
}
