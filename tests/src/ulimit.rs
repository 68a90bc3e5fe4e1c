//! Programs that run under a limit of the system.

use std::io;
use std::path::Path;
use std::process::Command;

/// Writes a script that runs a program under `limit`, the arguments of `ulimit`.
pub fn write_script(program: &Path, limit: &str, script: &Path) -> io::Result<()> {
    let program = std::path::absolute(program)?;
    let text = format!(
        "#!/bin/sh\nulimit -c 0 && ulimit {limit} && exec '{}' \"$@\"\n",
        program.display()
    );
    // A file that is open for writing cannot be run, and a process that another thread starts would
    // inherit it from this one.
    let mut write = Command::new("sh");
    write.args(["-c", r#"printf %s "$1" >"$0" && chmod +x "$0""#]).arg(script).arg(text);
    let is_written = write.status()?.success();
    is_written
        .then_some(())
        .ok_or_else(|| io::Error::other(format!("cannot write {}", script.display())))
}
