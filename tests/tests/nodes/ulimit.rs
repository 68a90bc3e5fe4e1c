//! Programs that run under a limit of the system.

use std::path::{Path, PathBuf};

use driftless_tests::ulimit::write_script;

/// Writes a script of this name that runs a program under `limit`, the arguments of `ulimit`.
pub(crate) fn script(program: &Path, limit: &str, name: &str) -> PathBuf {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    write_script(program, limit, &path).expect("the script is written");
    path
}
