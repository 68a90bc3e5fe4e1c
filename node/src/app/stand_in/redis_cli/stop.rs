//! Why a command or the program ends early.

use std::io::{self, ErrorKind};

#[derive(Debug)]
pub(super) enum Stop {
    /// The line for the standard error. The exit code is 1.
    Failed(String),
    /// The same, but the cause has been printed.
    Reported,
    /// The reader of the output is gone, as with `head`. That is no failure.
    Unread,
}

impl Stop {
    pub(super) fn failed(message: &str) -> Self {
        Self::Failed(message.to_owned())
    }

    pub(super) fn broken_connection(error: &io::Error) -> Self {
        Self::Failed(format!("Error: {}", reason(error)))
    }

    pub(super) fn unreadable_input(error: &io::Error) -> Self {
        Self::Failed(format!("Error reading from stdin: {}", reason(error)))
    }
}

/// An error in the words of the C library, without the additions of Rust.
pub(super) fn reason(error: &io::Error) -> String {
    match error.kind() {
        ErrorKind::UnexpectedEof => "Server closed the connection".to_owned(),
        ErrorKind::TimedOut => "Connection timed out".to_owned(),
        _ => {
            let text = error.to_string();
            let text = text.trim_start_matches("failed to lookup address information: ");
            text.split_once(" (os error ").map_or(text, |(words, _)| words).to_owned()
        }
    }
}
