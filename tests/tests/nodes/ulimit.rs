//! Programs that run under a limit of the system.

use std::path::{Path, PathBuf};
use std::process::Command;

/// Writes a script of this name that runs a program under `limit`, the arguments of `ulimit`.
pub(crate) fn script(program: &Path, limit: &str, name: &str) -> PathBuf {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let program = program.display();
    let text = format!("#!/bin/sh\nulimit -c 0 && ulimit {limit} && exec '{program}' \"$@\"\n");
    // A file that is open for writing cannot be run, and a process that another test starts would
    // inherit it from this one.
    let mut write = Command::new("sh");
    write.args(["-c", r#"printf %s "$1" >"$0" && chmod +x "$0""#]).arg(&path).arg(text);
    assert!(write.status().expect("there is a shell").success(), "the script is written");
    path
}
