//! `driftless config`: settings without a node.

mod redis;

use std::io::{self, IsTerminal as _, Write as _};
use std::ops::RangeInclusive;
use std::path::Path;

use driftless::NodeError;
use driftless::settings::{Flags, ROWS, Row, Settings};
use driftless::tls::Tls;

/// Checks the settings of a file as a node would, and prints every setting with its value.
pub(crate) fn check(file: &Path) -> Result<(), NodeError> {
    let flags = Flags { config: Some(file.to_owned()), ..Flags::default() };
    let flags = flags.with_file()?.with_address_of_name()?.with_recipe()?.with_first_port()?;
    print(&Settings::check(&flags)?)
}

/// Checks settings as a node would, and prints each with its value.
pub(crate) fn print(settings: &Settings) -> Result<(), NodeError> {
    Tls::new(settings)?;
    settings.sentinel_at()?;
    for warning in settings.check_effects()? {
        eprintln!("driftless: {warning}");
    }
    say!("{}", settings.describe());
    Ok(())
}

/// Prints the settings that stand for a `redis.conf`, and warns of what they lack.
pub(crate) fn translate(file: &Path) -> Result<(), crate::app::Failure> {
    let translation = redis::translate(file)?;
    writeln!(io::stdout(), "{}", translation.to_toml())?;
    // The output usually goes to a file, where nobody may see its comments.
    for remark in translation.left_out().filter(|_| !io::stdout().is_terminal()) {
        eprintln!("driftless: leaves out {remark}");
    }
    if let Err(error) = translation.check() {
        eprintln!("driftless: a node does not start with these settings yet: {error}");
    }
    Ok(())
}

/// Reads the first argument of `serve`, where `redis-server` takes its file.
pub(crate) fn node_number(text: &str) -> Result<u32, &'static str> {
    text.parse().map_err(|_| {
        "this is no node number. Pass settings with --config FILE; `driftless config translate` \
         makes that file from a redis.conf"
    })
}

/// Prints the table of all settings. The key in a file is the name of the flag without dashes.
pub(crate) fn list() {
    say!("| flag | variable | default | range | meaning |\n|-|-|-|-|-|");
    for row in ROWS.iter() {
        say!("{}", line(row));
    }
}

fn line(row: &Row) -> String {
    let Row { name, variable, help, .. } = row;
    let default = if row.default.is_empty() { "none" } else { &row.default };
    let range = row.range.as_ref().map_or_default(span);
    format!("| `--{name}` | `{variable}` | {default} | {range} | {help} |")
}

fn span(range: &RangeInclusive<u64>) -> String {
    match (range.start(), range.end()) {
        (min, &u64::MAX) => format!("from {min}"),
        (min, max) => format!("{min} to {max}"),
    }
}

#[cfg(test)]
mod tests {
    use driftless::settings::find;

    use super::*;

    #[test]
    fn the_table_describes_each_setting() {
        let cases = [
            (
                "max-clients",
                "| `--max-clients` | `DRIFTLESS_MAX_CLIENTS` | 10000 | 1 to 2147483647 |",
            ),
            ("password", "| `--password` | `DRIFTLESS_PASSWORD` | none |  | Password of"),
            (
                "client-output-bytes",
                "| `--client-output-bytes` | `DRIFTLESS_CLIENT_OUTPUT_BYTES` | 268435456 | from 1048576 |",
            ),
        ];
        for (name, begins) in cases {
            let line = line(find(name));
            assert!(line.starts_with(begins), "{line}");
        }
    }
}
