//! Under the name of a program of Redis or Valkey, this program takes its place.

use std::ffi::{OsStr, OsString};
use std::path::Path;

/// The arguments of the process, with the subcommand that the name of the program stands for.
pub(crate) fn arguments() -> Vec<OsString> {
    let mut words = super::title::arguments();
    if let Some(subcommand) = words.first().and_then(|program| subcommand_of(program)) {
        words.insert(1, subcommand.into());
    }
    words
}

fn subcommand_of(program: &OsStr) -> Option<&'static str> {
    match Path::new(program).file_name()?.to_str()? {
        "redis-server" | "valkey-server" => Some("redis-server"),
        "redis-cli" | "valkey-cli" => Some("redis-cli"),
        _ => None,
    }
}
