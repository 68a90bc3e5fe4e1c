//! Secrets in files, as Docker mounts them: `NAME_FILE` gives the variable `NAME` its value.

use std::env;
use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::path::Path;

use driftless::settings::ROWS;
use driftless::unicode;
use rustix::process::geteuid;

use super::title;

/// The variables with secrets that are no settings of a node.
const OTHERS: [&str; 4] = [
    "AWS_ACCESS_KEY_ID",
    "AWS_SECRET_ACCESS_KEY",
    "DRIFTLESS_SOURCE_PASSWORD",
    "DRIFTLESS_SOURCE_SENTINEL_PASSWORD",
];

/// If a variable names such a file, replaces this process by one that has the secret instead. So
/// all commands and libraries find it where they always do.
pub(crate) fn take() -> Result<(), String> {
    let secrets = read(|name| env::var_os(name))?;
    if secrets.is_empty() {
        return Ok(());
    }
    let failure = title::again(&title::arguments()).map(|mut command| {
        for (name, secret) in secrets {
            command.env_remove(format!("{name}_FILE")).env(name, secret);
        }
        command.exec()
    });
    Err(format!("cannot start again with its secrets: {}", failure.unwrap_or_else(|error| error)))
}

/// The variables that get their values from files. `variable` looks one up.
pub(crate) fn read(
    variable: impl Fn(&str) -> Option<OsString>,
) -> Result<Vec<(String, String)>, String> {
    let given = |name: &str| variable(name).filter(|value| !value.is_empty());
    let mut secrets = Vec::new();
    for name in ROWS.iter().filter(|row| row.secret).map(|row| row.variable).chain(OTHERS) {
        let Some(path) = given(&format!("{name}_FILE")) else { continue };
        if given(name).is_some() {
            return Err(format!("both {name} and {name}_FILE are set: remove one"));
        }
        let secret = secret_in(Path::new(&path))
            .map_err(|problem| format!("{name}_FILE: {}: {problem}", path.display()))?;
        secrets.push((name.to_owned(), secret));
    }
    Ok(secrets)
}

/// The only line of a file, without its end.
pub(crate) fn secret_in(path: &Path) -> Result<String, String> {
    let text = unicode::read_file(path)
        .map_err(|error| format!("uid {} cannot read it: {error}", geteuid().as_raw()))?;
    let lines: Vec<_> = text.split(['\r', '\n']).filter(|it| !it.trim().is_empty()).collect();
    match lines[..] {
        [] => Err("it is empty".to_owned()),
        // Other programs that read the file may keep such a space, or drop it.
        [line] if line != line.trim() => Err("remove the space around the secret".to_owned()),
        [line] if !line.contains('\0') => Ok(line.to_owned()),
        _ => Err("it must be one line of text".to_owned()),
    }
}
