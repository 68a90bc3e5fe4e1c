//! The commands that a user may run: a bit for each, and the rules that set the bits.

use alloc::borrow::ToOwned as _;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use crate::command::access::absent::{is_of_json_or_search, is_of_redis};
use crate::command::key_range::KEYRANGE;
use crate::command::spec::{Spec, category};
use crate::command::table::{self, CommandId};

const UNKNOWN: &str = "Unknown command or category name in ACL";
const SCAN: CommandId = CommandId::named("scan");
const WORDS: usize = CommandId::MAX / 64;

/// A set of commands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commands {
    allowed: [u64; WORDS],
    /// Commands that are allowed with a certain first argument, which is in lower case.
    first_arguments: BTreeSet<(CommandId, Vec<u8>)>,
    /// Commands of JSON and search that are denied with a certain first argument.
    denied_arguments: BTreeSet<(CommandId, Vec<u8>)>,
    /// The rules, in order, at most one a name: `+@read`, `-get`. The first is for `@all`.
    rules: Vec<String>,
}

impl Commands {
    /// No command.
    pub(super) fn none() -> Self {
        Self {
            allowed: [0; WORDS],
            first_arguments: BTreeSet::new(),
            denied_arguments: BTreeSet::new(),
            rules: alloc::vec!["-@all".to_owned()],
        }
    }

    /// All commands, also those of later versions.
    pub(super) fn all() -> Self {
        Self {
            allowed: [u64::MAX; WORDS],
            first_arguments: BTreeSet::new(),
            denied_arguments: BTreeSet::new(),
            rules: alloc::vec!["+@all".to_owned()],
        }
    }

    /// Whether the only rule is `+@all`.
    pub(super) fn is_all(&self) -> bool {
        self.rules == ["+@all"]
    }

    /// Whether it has a command.
    pub(super) fn has(&self, spec: &Spec) -> bool {
        let at = spec.id.at();
        self.allowed[at / 64] >> (at % 64) & 1 == 1
    }

    /// Whether a rule such as `+select|1` allows a command.
    pub(super) fn has_first_argument(&self, spec: &Spec, given: Option<&[u8]>) -> bool {
        is_listed(&self.first_arguments, spec, given)
    }

    /// Whether a rule such as `-ft.search|books` denies a command.
    pub(super) fn denies_first_argument(&self, spec: &Spec, given: Option<&[u8]>) -> bool {
        is_listed(&self.denied_arguments, spec, given)
    }

    /// The rules, in order.
    pub fn rules(&self) -> impl Iterator<Item = &str> {
        self.rules.iter().map(String::as_str)
    }

    /// Takes one more rule: a sign, and the name of a command, `container|subcommand`,
    /// `command|first-argument` or `@category`.
    pub(super) fn apply(&mut self, rule: &str) -> Result<(), &'static str> {
        let rule = rule.to_ascii_lowercase();
        let (sign, name) = rule.split_at_checked(1).ok_or(UNKNOWN)?;
        let allow = sign == "+";
        if name == "@all" {
            *self = if allow { Self::all() } else { Self::none() };
            return Ok(());
        }
        match self.set_named(name, allow) {
            Err(UNKNOWN) if is_of_redis(name) => {}
            Err(_) if is_of_json_or_search(name) => {}
            result => result?,
        }
        // The last rule for a name replaces earlier ones. A rule for a container replaces those for
        // its subcommands.
        let within = alloc::format!("{name}|");
        self.rules.retain(|old| old[1..] != *name && !old[1..].starts_with(&within));
        self.rules.push(rule);
        Ok(())
    }

    fn set_named(&mut self, name: &str, allow: bool) -> Result<(), &'static str> {
        if let Some(category) = name.strip_prefix('@') {
            let bit = category_named(category).ok_or(UNKNOWN)?;
            for spec in table::every().filter(|spec| spec.all_categories() & bit != 0) {
                self.set(spec.id, allow);
            }
        } else if let Some((command, first)) = name.split_once('|') {
            let spec = table::lookup(command.as_bytes()).ok_or(UNKNOWN)?;
            if first.contains('|') {
                return Err("Allowing first-arg of a subcommand is not supported");
            } else if first.is_empty() {
                return Err("Syntax error");
            } else if allow && spec.subcommands().is_empty() {
                let allowed = (spec.id, first.into());
                self.denied_arguments.remove(&allowed);
                self.first_arguments.insert(allowed);
            } else if is_of_json_or_search(command) && spec.subcommands().is_empty() {
                // Stored users may have such a rule, so it cannot be refused.
                let denied = (spec.id, first.into());
                self.first_arguments.remove(&denied);
                self.denied_arguments.insert(denied);
            } else {
                self.set(table::subcommand(spec, first.as_bytes()).ok_or(UNKNOWN)?.id, allow);
            }
        } else {
            let spec = table::lookup(name.as_bytes()).ok_or(UNKNOWN)?;
            for one in core::iter::once(spec).chain(spec.subcommands()) {
                self.set(one.id, allow);
            }
            // KEYRANGE shows the same names, and stored rules may be older than that command.
            if spec.id == SCAN {
                self.set(KEYRANGE, allow);
            }
        }
        Ok(())
    }

    fn set(&mut self, id: CommandId, allow: bool) {
        self.first_arguments.retain(|(command, _)| *command != id);
        self.denied_arguments.retain(|(command, _)| *command != id);
        let word = id.at() / 64;
        let bit = 1 << (id.at() % 64);
        if allow {
            self.allowed[word] |= bit;
        } else {
            self.allowed[word] &= !bit;
        }
    }
}

/// `None` stands for any argument.
fn is_listed(listed: &BTreeSet<(CommandId, Vec<u8>)>, spec: &Spec, given: Option<&[u8]>) -> bool {
    let is_given = |first: &[u8]| given.is_none_or(|it| it.eq_ignore_ascii_case(first));
    listed.iter().any(|(id, first)| *id == spec.id && is_given(first))
}

/// The bit of a category, by its name without the `@`.
pub(crate) fn category_named(name: &str) -> Option<u32> {
    let at = category::NAMES.iter().position(|known| known[1..] == *name)?;
    Some(1 << at)
}
