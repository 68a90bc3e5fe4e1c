//! The level that the rules of a user need.
//!
//! Each replica applies the rules of ACL SETUSER, and refuses all of them if one names a command
//! that it does not know. So the name of a command needs a level even if the command needs none.

use alloc::vec::Vec;

use crate::command::access::absent::is_of_json_or_search;
use crate::command::access::{Commands, PIN, category_named, join_selectors};
use crate::command::spec::Spec;
use crate::command::table;
use crate::resp::Args;
use crate::ring::Level;

/// Commands of the first release, of which only some options need the level of their row.
const OLDER_THAN_ROW: [&str; 3] = ["client|tracking", "ring|set", "set"];

/// The other commands and containers of release 0.2, beside those whose row has a level.
const OF_RELEASE_0_2: [&str; 16] = [
    "backup",
    "client|caching",
    "cluster|myshardid",
    "cluster|replicas",
    "cluster|slaves",
    "function",
    "latency",
    "lolwut",
    "memory|doctor",
    "memory|purge",
    "module",
    "script",
    "sentinel",
    "slowlog",
    "xgroup",
    "xinfo",
];

/// The commands of release 0.5 that need no level themselves.
const OF_RELEASE_0_5: [&str; 4] = [
    "sentinel|ckquorum",
    "sentinel|get-primary-addr-by-name",
    "sentinel|primaries",
    "sentinel|primary",
];

/// The level at which all nodes know each command that an ACL SETUSER names.
pub(crate) fn level_of_rules(args: &Args<'_>) -> Level {
    let words: Vec<&[u8]> = args.iter().skip(3).collect();
    let rules = join_selectors(&words).unwrap_or_default();
    let levels = rules.iter().filter_map(|rule| match &rule[..] {
        [b'(', selector @ .., b')'] => {
            selector.split(u8::is_ascii_whitespace).filter_map(level_of_rule).max()
        }
        rule => level_of_rule(rule),
    });
    levels.max().unwrap_or(Level::FIRST)
}

fn level_of_rule(rule: &[u8]) -> Option<Level> {
    if rule.starts_with(PIN.as_bytes()) {
        return Some(Level::RELEASE_0_5);
    }
    let rule = str::from_utf8(rule).ok()?.to_ascii_lowercase();
    let Some(name) = rule.strip_prefix(['+', '-']) else {
        return (rule == "alldbs").then_some(Level::RELEASE_0_3);
    };
    if is_of_json_or_search(name) {
        return Some(Level::RELEASE_0_3);
    }
    if name == "@all" || name.strip_prefix('@').and_then(category_named).is_some() {
        return None;
    }
    match table::every().find(|spec| spec.name == name) {
        Some(spec) => Some(level_of_name(spec)),
        // It has a first argument, or only Redis has its command.
        None => Commands::none().apply(&rule).ok().map(|()| {
            let command = name.split_once('|').and_then(|(it, _)| table::lookup(it.as_bytes()));
            command.map_or(Level::FIRST, level_of_name).max(Level::RELEASE_0_3)
        }),
    }
}

fn level_of_name(spec: &Spec) -> Level {
    let container = spec.name.split_once('|').map_or(spec.name, |(container, _)| container);
    if OLDER_THAN_ROW.contains(&spec.name) {
        Level::FIRST
    } else if OF_RELEASE_0_5.contains(&spec.name) {
        Level::RELEASE_0_5
    } else if OF_RELEASE_0_2.iter().any(|name| [spec.name, container].contains(name)) {
        spec.level.max(Level::BACKUPS)
    } else {
        spec.level
    }
}
