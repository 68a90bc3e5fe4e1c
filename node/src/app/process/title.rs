//! What `ps` shows of this program. Redis overwrites its arguments, so other users of the machine
//! cannot read a password there. This program starts itself again instead, and moves each secret
//! into a variable, which only its own user can read.

use std::ffi::{OsStr, OsString};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;
use std::{env, fs, io};

/// Stands in place of a hidden argument.
const MASK: &str = "***";
/// The ends of the names of flags and directives whose value is a secret.
const SECRET_ENDS: [&str; 5] = ["auth", "pass", "password", "secret", "token"];
/// The words of commands and directives after which any word may be a password.
const BEFORE_SECRETS: [&str; 7] =
    ["--user", "auth", "auth2", "masterauth", "primaryauth", "requirepass", "setuser"];

/// All arguments of the process, with the hidden ones.
pub(crate) fn arguments() -> Vec<OsString> {
    let reveal = |(at, word): (usize, OsString)| {
        env::var_os(variable(at)).filter(|_| word == MASK).unwrap_or(word)
    };
    env::args_os().enumerate().map(reveal).collect()
}

/// Replaces this process if `ps` shows a secret among its arguments.
pub(crate) fn hide_secrets() -> io::Result<()> {
    keep_name();
    let words = arguments();
    let is_shown = |(word, is_secret): (OsString, bool)| is_secret && word != MASK;
    if env::args_os().zip(secrets_in(&words)).any(is_shown) {
        return Err(again(&words)?.exec());
    }
    Ok(())
}

/// A command that starts this program with these arguments, and hides their secrets. The first is
/// its name.
pub(crate) fn again(words: &[OsString]) -> io::Result<Command> {
    let mut command = Command::new(env::current_exe()?);
    command.arg0(&words[0]);
    for (at, (word, is_secret)) in words.iter().zip(secrets_in(words)).enumerate().skip(1) {
        if is_secret {
            command.arg(MASK).env(variable(at), word);
        } else {
            command.arg(word).env_remove(variable(at));
        }
    }
    Ok(command)
}

fn variable(at: usize) -> String {
    format!("HIDDEN_DRIFTLESS_ARGUMENT_{at}")
}

/// For each argument, whether it may hold a secret. Hiding too much does no harm.
fn secrets_in(words: &[OsString]) -> Vec<bool> {
    let mut secrets = vec![false; words.len()];
    for (at, word) in words.iter().enumerate().skip(1) {
        let word = word.to_string_lossy().to_ascii_lowercase();
        // A flag or a command may have its values in the same word.
        let parts: Vec<_> = word.split(['=', ' ', '\t']).collect();
        let has_values = parts.len() > 1;
        let is_flag = |name: &&str| name.starts_with("--") && is_name_of_secret(name);
        let has_short_flag = word.starts_with('-') && !word.starts_with("--") && word.contains('a');
        if parts.iter().any(|part| BEFORE_SECRETS.contains(part)) {
            secrets[at + usize::from(!has_values)..].fill(true);
        }
        secrets[at] |= has_values && parts.iter().any(is_flag);
        secrets[at] |= has_short_flag && word != "-a";
        secrets[at] |= has_login(&word);
        if let Some(value) = secrets.get_mut(at + 1) {
            *value |= !has_values && is_flag(&parts[0]);
            *value |= has_short_flag && word.ends_with('a');
        }
    }
    secrets
}

fn is_name_of_secret(name: &str) -> bool {
    SECRET_ENDS.iter().any(|end| name.ends_with(end))
}

/// Whether a word may be an address with a login.
fn has_login(word: &str) -> bool {
    word.rsplit_once('@').is_some_and(|(before, _)| before.contains(':'))
}

/// After [`again`], the process has the name of the file that a link leads to. Scripts look for
/// that of the link, as in `pgrep redis-server`.
fn keep_name() {
    let program = env::args_os().next().unwrap_or_default();
    if let Some(name) = Path::new(&program).file_name().map(OsStr::as_encoded_bytes) {
        // Only Linux has this file.
        _ = fs::write("/proc/self/comm", name);
    }
}
