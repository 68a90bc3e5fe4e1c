//! The directives of one start, checked against their table.

use std::collections::BTreeMap;

use driftless_core::headroom::parse_bytes;

use super::directives::{self, Form, Row, Use};
use super::modules::Module;
use crate::app::stand_in::redis_conf::{Directive, split};

/// CONFIG GET shows no secret, and the node's own value where that may differ from the line.
const NOT_SHOWN: [&str; 9] = [
    "appendfsync",
    "databases",
    "masterauth",
    "maxmemory-clients",
    "primaryauth",
    "proto-max-bulk-len",
    "requirepass",
    "tls-client-key-file-pass",
    "tls-key-file-pass",
];

/// The classes of keyspace events that Redis 8 has added, and that the node does not have.
const MISSING_EVENTS: [char; 7] = ['o', 'c', 'a', 'S', 'T', 'I', 'V'];

/// The last value of each directive, and all users.
#[derive(Debug, Default)]
pub(super) struct Config {
    given: BTreeMap<&'static str, (&'static Row, String)>,
    pub(super) users: Vec<Directive>,
    /// The bundled modules that the line loads.
    modules: Vec<Module>,
    /// Where the node takes the nearest value that it has.
    warnings: Vec<String>,
}

impl Config {
    /// The error names the first wrong directive and its place, but no value: it may be a secret.
    pub(super) fn check(directives: &[Directive]) -> Result<Self, String> {
        let mut config = Self::default();
        for directive in directives {
            let Directive { place, name, .. } = directive;
            let name = shown(name);
            config.take(directive).map_err(|problem| format!("{place}: {name}: {problem}"))?;
        }
        Ok(config)
    }

    /// The value of a directive of the kind [`Use::Own`], or its default.
    pub(super) fn text(&self, name: &str) -> &str {
        self.given(name).unwrap_or_else(|| match directives::find(name) {
            Some((_, Row { usage: Use::Own(default), .. })) => default,
            _ => unreachable!("{name} has a default"),
        })
    }

    pub(super) fn given(&self, name: &str) -> Option<&str> {
        self.given.get(name).map(|(_, value)| value.as_str())
    }

    /// The same, unless it is empty.
    pub(super) fn optional(&self, name: &str) -> Option<&str> {
        Some(self.text(name)).filter(|value| !value.is_empty())
    }

    pub(super) fn is_on(&self, name: &str) -> bool {
        self.text(name) == "yes"
    }

    pub(super) fn number<T: TryFrom<i64>>(&self, name: &str) -> T {
        let number = self.text(name).parse().ok().and_then(|it: i64| it.try_into().ok());
        number.expect("the table has its bounds")
    }

    /// Whether Redis would store writes without being asked.
    pub(super) fn is_durable(&self) -> bool {
        self.is_on("appendonly") || self.optional("save").is_some()
    }

    /// The value that the line gives to a setting of the node.
    pub(super) fn setting(&self, name: &str) -> Option<&str> {
        let is_meant = |row: &Row| matches!(row.usage, Use::Setting(setting) if setting == name);
        self.given.values().find(|(row, _)| is_meant(row)).map(|(_, value)| value.as_str())
    }

    /// The values for CONFIG GET that no setting of the node has.
    pub(super) fn shown(&self) -> Vec<(&'static str, String)> {
        let value = |(name, row): (&'static str, &Row)| match row.usage {
            _ if NOT_SHOWN.contains(&name)
                || matches!(name, "user" | "loadmodule" | "skip-index") =>
            {
                None
            }
            Use::Own(_) => Some((name, self.text(name).to_owned())),
            Use::Idle(_) if name.ends_with('*') => None,
            Use::Idle(_) => Some((name, self.given(name)?.to_owned())),
            Use::Setting(_) | Use::Refused { .. } => None,
        };
        directives::all().filter_map(value).collect()
    }

    /// Logs one line for each directive without meaning.
    pub(super) fn log_idle(&self) {
        for (name, (row, _)) in &self.given {
            if let Use::Idle(reason) = row.usage {
                tracing::info!("ignores {name}: {reason}");
            }
        }
        self.modules.iter().for_each(Module::log);
        for warning in &self.warnings {
            tracing::warn!("{warning}");
        }
        let reason = "ignores databases: there are always 16";
        match self.number::<u32>("databases") {
            ..16 => tracing::info!("{reason}"),
            16 => (),
            17.. => tracing::warn!("{reason}"),
        }
    }

    fn take(&mut self, directive: &Directive) -> Result<(), String> {
        let (name, row) =
            directives::find(&directive.name).ok_or(match directive.name.as_str() {
                "include" => "wrong number of arguments",
                _ => {
                    "bad directive: Driftless knows none of this name in Redis, Valkey or their \
                      bundled modules"
                }
            })?;
        let value = value_of(row.form, &directive.values);
        if let Use::Refused { but, way_out } = row.usage
            && !value.as_ref().is_ok_and(|it| but.iter().any(|ok| ok.eq_ignore_ascii_case(it)))
        {
            return Err(format!("Driftless does not support this: {way_out}"));
        }
        let mut value = value?;
        match name {
            "user" => self.users.push(directive.clone()),
            "loadmodule" => self.load_module(directive)?,
            "maxmemory-policy" if value.ends_with("-lrm") => {
                value = value.replace("-lrm", "-lru");
                self.warnings.push(format!("evicts by {value}, so a read also keeps a key"));
            }
            "notify-keyspace-events" if value.contains(MISSING_EVENTS) => {
                let missing: String = value.matches(MISSING_EVENTS).collect();
                self.warnings.push(format!("sends no keyspace events of the classes {missing}"));
                value = value.replace(MISSING_EVENTS, "");
            }
            "save" => value = self.with_earlier_rules(&value)?,
            "skip-index" => value.extend(self.given(name).map(|earlier| format!(",{earlier}"))),
            "dbfilename" if value.is_empty() => (),
            "dbfilename" | "appendfilename" | "appenddirname" if !is_file_name(&value) => {
                return Err("it takes the name of a file, and no path".to_owned());
            }
            _ => (),
        }
        self.given.insert(name, (row, value));
        Ok(())
    }

    /// The arguments of a module count as the directives that they stand for.
    fn load_module(&mut self, Directive { place, values, .. }: &Directive) -> Result<(), String> {
        let words = if let [all] = &values[..] { split(all.as_bytes())? } else { values.clone() };
        let (path, arguments) = words.split_first().ok_or("it takes the path of a module")?;
        let module = Module::at(path)?;
        for (argument, name, value) in module.directives(arguments)? {
            let directive = Directive { place: place.clone(), name, values: vec![value] };
            self.take(&directive).map_err(|problem| format!("{argument}: {problem}"))?;
        }
        self.modules.push(module);
        Ok(())
    }

    /// The rules of `save` add up, and an empty one removes them all.
    fn with_earlier_rules(&self, rules: &str) -> Result<String, &'static str> {
        let words: Vec<_> = rules.split_whitespace().collect();
        let is_rule = |pair: &[&str]| match pair {
            [seconds, changes] => {
                seconds.parse::<u64>().is_ok_and(|it| it > 0) && changes.parse::<u64>().is_ok()
            }
            _ => false,
        };
        if !words.chunks(2).all(is_rule) {
            return Err("invalid save parameters: it takes pairs of seconds and changes, or \"\"");
        }
        let earlier = self.given("save").filter(|_| !words.is_empty()).unwrap_or_default();
        Ok(earlier.split_whitespace().chain(words).collect::<Vec<_>>().join(" "))
    }
}

/// A name up to its first foreign character. A value may stand behind that, as in `requirepass=x`.
fn shown(name: &str) -> String {
    let is_foreign = |it: char| !it.is_ascii_alphanumeric() && !"-_.".contains(it);
    let start = name.split_inclusive(is_foreign).next().unwrap_or_default();
    format!("{}{}", start.escape_debug(), if start == name { "" } else { "..." })
}

fn is_file_name(name: &str) -> bool {
    !matches!(name, "" | "." | "..") && !name.contains(['/', '\\'])
}

/// The value as CONFIG GET shows it.
fn value_of(form: Form, values: &[String]) -> Result<String, String> {
    match (form, values) {
        (Form::Words, [all]) => Ok(split(all.as_bytes())?.join(" ")),
        (Form::Words, [_, ..]) => Ok(values.join(" ")),
        (Form::Text, [value]) => Ok(value.clone()),
        (Form::Bytes, [value]) => {
            Ok(parse_bytes(value).ok_or("it takes a memory value, such as 100mb")?.to_string())
        }
        (Form::Number(min, max), [value]) => match value.parse::<i64>() {
            Ok(number) if (min..=max).contains(&number) => Ok(number.to_string()),
            Ok(_) => Err(format!("it takes a number from {min} to {max}")),
            Err(_) => Err("it takes a whole number".to_owned()),
        },
        (Form::Choice(words), [value]) => {
            let word = words.iter().find(|word| word.eq_ignore_ascii_case(value));
            word.map(|it| (*it).to_owned()).ok_or(format!("it takes one of: {}", words.join(", ")))
        }
        (_, []) => Err("wrong number of arguments: its value is missing".to_owned()),
        (_, [first, ..]) if first.starts_with("--") => {
            Err("wrong number of arguments: its value is missing, so it has taken the next flag"
                .to_owned())
        }
        (_, [_, second, ..]) if second.starts_with('#') => {
            Err("wrong number of arguments: it takes one value, and no comment behind it"
                .to_owned())
        }
        (_, _) => Err("wrong number of arguments: it takes one value".to_owned()),
    }
}
