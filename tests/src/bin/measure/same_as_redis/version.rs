//! The commands of the installed Redis. Versions differ in commands, options and numbers of
//! arguments.

use std::collections::{BTreeMap, BTreeSet};

use driftless_core::command::every;
use driftless_core::command::spec::{Argument, Spec};
use driftless_core::resp::{Value, decode};

use crate::Failure;
use crate::same_as_redis::commands::Command;
use crate::same_as_redis::meant::{AVOIDED, left_out};
use crate::same_as_redis::replies::is_random;
use crate::same_as_redis::servers::Both;

/// The commands to compare.
#[derive(Debug, Default)]
pub(super) struct Known {
    /// The commands that both servers have, and whose replies can be compared.
    pub(super) specs: Vec<&'static Spec>,
    /// The number of their arguments in Redis, as in [`Spec::arity`].
    arities: BTreeMap<&'static str, i64>,
    /// Commands that Redis lacks.
    missing: BTreeSet<&'static str>,
    /// Options that Redis lacks: the name of the command, and the word of the option.
    lacking: BTreeSet<(&'static str, &'static str)>,
}

impl Known {
    /// Asks Redis. Prints what is not compared.
    pub(super) fn ask(both: &mut Both) -> Result<Self, Failure> {
        let mut known = Self::default();
        let mut others: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
        others.extend(AVOIDED.map(|(what, why)| (why, BTreeSet::from([what.to_owned()]))));
        for spec in every().filter(|spec| spec.subcommands().is_empty()) {
            let mut ask = |what: &str| {
                let words = ["COMMAND", what, spec.name].map(|word| word.as_bytes().to_vec());
                both.ask(&[words.to_vec()]).map(|replies| replies[0][0].clone())
            };
            let Some(arity) = arity_in(&ask("INFO")?) else {
                known.missing.insert(spec.name);
                others.entry("this Redis lacks them").or_default().insert(spec.name.to_owned());
                continue;
            };
            if left_out(spec).is_none() || spec.may_wait_for_entries() {
                let docs = ask("DOCS")?;
                let docs = String::from_utf8_lossy(&docs);
                for word in options_of(spec.docs.arguments) {
                    if !docs.contains(&format!("\r\n{word}\r\n")) {
                        known.lacking.insert((spec.name, word));
                        let option = format!("{} with {word}", spec.name);
                        others.entry("this Redis lacks them").or_default().insert(option);
                    }
                }
            }
            // These have series of their own.
            if spec.docs.group == "stream" && (is_random(spec) || spec.may_wait_for_entries()) {
                continue;
            }
            if let Some(why) = left_out(spec) {
                others.entry(why).or_default().insert(spec.name.to_owned());
                continue;
            }
            if is_random(spec) {
                others.entry("they are random").or_default().insert(spec.name.to_owned());
                continue;
            }
            known.specs.push(spec);
            known.arities.insert(spec.name, arity);
        }
        for (why, names) in others {
            let names: Vec<String> = names.into_iter().collect();
            println!("not compared, because {why}: {}", names.join(", "));
        }
        Ok(known)
    }

    /// Whether Redis has an option of a command.
    pub(super) fn has(&self, spec: &Spec, option: &Argument) -> bool {
        !option.token.is_some_and(|word| self.lacking.contains(&(spec.name, word)))
    }

    /// Whether a command is compared, and Redis has all its options.
    pub(super) fn knows(&self, command: &Command) -> bool {
        self.arities.contains_key(command.spec.name) && !self.lacks(command)
    }

    /// Whether Redis lacks a command, or one of its options.
    pub(super) fn lacks(&self, command: &Command) -> bool {
        let lacks = |(name, option): &(&str, &str)| {
            *name == command.spec.name && command.words.iter().any(|word| word == option.as_bytes())
        };
        self.missing.contains(command.spec.name) || self.lacking.iter().any(lacks)
    }

    /// Whether both servers accept this number of arguments, or neither does.
    pub(super) fn agrees(&self, spec: &Spec, count: usize) -> bool {
        let fits = |arity: i64| {
            let count = count as u64;
            if arity < 0 { count >= arity.unsigned_abs() } else { count == arity.unsigned_abs() }
        };
        self.arities.get(spec.name).is_none_or(|&arity| fits(arity) == fits(spec.arity.into()))
    }
}

/// The number of arguments in the reply of `COMMAND INFO`, unless Redis lacks the command.
fn arity_in(reply: &[u8]) -> Option<i64> {
    let (Value::Array(mut rows), _) = decode(reply).ok()?? else { return None };
    let Value::Array(mut row) = rows.next()? else { return None };
    let Value::Integer(arity) = row.nth(1)? else { return None };
    Some(arity)
}

/// The words of all options among some arguments.
fn options_of(arguments: &'static [Argument]) -> Vec<&'static str> {
    let of = |argument: &'static Argument| {
        argument.token.into_iter().chain(options_of(argument.arguments))
    };
    arguments.iter().flat_map(of).collect()
}
