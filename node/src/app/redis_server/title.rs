//! What `ps` shows of the server. Redis overwrites its arguments, so other users of the machine
//! cannot read a password there. This program starts itself again instead, and moves the arguments
//! into a variable, which only its own user can read.

use std::ffi::OsString;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;
use std::{env, fs, io};

/// The arguments from the first secret on, as JSON.
const HIDDEN: &str = "DRIFTLESS_HIDDEN_ARGUMENTS";
/// The directives that may have a password among their values.
const SECRETS: [&str; 6] = [
    "masterauth",
    "primaryauth",
    "requirepass",
    "tls-client-key-file-pass",
    "tls-key-file-pass",
    "user",
];

/// All arguments of the server. If `ps` shows a secret among them, this replaces the process.
pub(super) fn hide_secrets(words: &[OsString]) -> io::Result<Vec<OsString>> {
    keep_name();
    if let Some(hidden) = env::var_os(HIDDEN) {
        let hidden: Vec<OsString> = serde_json::from_slice(hidden.as_bytes())?;
        return Ok([words, &hidden].concat());
    }
    let Some(first) = words.iter().position(is_secret) else { return Ok(words.to_vec()) };
    let hidden = &words[first..];
    let all: Vec<_> = env::args_os().collect();
    let shown = &all[..all.len() - hidden.len()];
    Err(again(shown)?.env(HIDDEN, serde_json::to_string(hidden)?).exec())
}

/// A command that starts this program with these arguments. The first is its name.
pub(super) fn again(words: &[OsString]) -> io::Result<Command> {
    let mut command = Command::new(env::current_exe()?);
    command.arg0(&words[0]).args(&words[1..]);
    Ok(command)
}

/// A flag may have its values in the same word.
fn is_secret(word: &OsString) -> bool {
    let word = word.to_string_lossy();
    let name = word.strip_prefix("--").and_then(|flag| flag.split_ascii_whitespace().next());
    name.is_some_and(|name| SECRETS.iter().any(|secret| secret.eq_ignore_ascii_case(name)))
}

/// After [`again`], the process has the name of the file that a link leads to. Scripts look for
/// that of the link, as in `pgrep redis-server`.
fn keep_name() {
    let program = env::args_os().next().unwrap_or_default();
    if let Some(name) = Path::new(&program).file_name() {
        // Only Linux has this file.
        _ = fs::write("/proc/self/comm", name.as_bytes());
    }
}
