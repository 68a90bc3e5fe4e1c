//! The users of `requirepass`, `user` and `aclfile`.
//!
//! **Invariant: after each start, the users are those of the line.** The node stores users with its
//! keys, so one that the line no longer has would otherwise keep its rights.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use driftless::backup::{Place, User};
use driftless::unicode;
use driftless_core::command::access::{self, DEFAULT, acl_line};

use super::config::Config;
use crate::app::connect::resp::{Connection, Reply, unexpected};
use crate::app::data::load::rules;
use crate::app::stand_in::redis_conf::Directive;

/// The rules that give `default` its first state back.
const AS_AT_FIRST: [&str; 6] = ["reset", "on", "settingspass", "~*", "&*", "+@all"];

#[derive(Debug)]
pub(super) struct Users {
    /// `requirepass`, unless the line defines `default` itself.
    pub(super) password: Option<String>,
    /// The name of each user, followed by its rules.
    defined: Vec<Vec<String>>,
}

impl Users {
    pub(super) fn of(config: &Config) -> Result<Self, String> {
        let lines = match config.optional("aclfile") {
            Some(_) if !config.users.is_empty() => {
                return Err("aclfile: users come from it or from `user` lines, not both".to_owned());
            }
            Some(path) => read_file(path)?,
            None => config.users.clone(),
        };
        let channels = config.text("acl-pubsub-default");
        let mut names = BTreeSet::new();
        let mut defined = Vec::new();
        for Directive { place, values, .. } in &lines {
            let (name, rules) = values.split_first().expect("the line has a name");
            let wrong = |problem: &str| format!("{place}: user {name:?}: {problem}");
            if !names.insert(name.as_str()) {
                return Err(wrong("it is defined twice"));
            }
            let mut words = vec![name.clone()];
            for rule in ["reset"].into_iter().chain(rules.iter().map(String::as_str)) {
                match rule.to_ascii_lowercase().as_str() {
                    "reset" => words.extend([rule, channels].map(str::to_owned)),
                    // Valkey writes this for a user without limits on databases.
                    "alldbs" => (),
                    own if own.starts_with("settingspass") => return Err(wrong("syntax error")),
                    _ => words.push(rule.to_owned()),
                }
            }
            check(&words).map_err(|problem| wrong(&problem))?;
            defined.push(words);
        }
        let password = config.optional("requirepass").filter(|_| !names.contains("default"));
        Ok(Self { password: password.map(str::to_owned), defined })
    }

    /// Whether `default` lacks the flag `nopass`, which is what protected mode asks.
    pub(super) fn has_password(&self) -> bool {
        let Some(default) = self.rules_of_default() else { return self.password.is_some() };
        let is_about_passwords = |rule: &&String| {
            let is_named = |name: &&str| rule.eq_ignore_ascii_case(name);
            rule.starts_with(['>', '#']) || ["nopass", "resetpass", "reset"].iter().any(is_named)
        };
        !default
            .iter()
            .rfind(is_about_passwords)
            .is_some_and(|it| it.eq_ignore_ascii_case("nopass"))
    }

    /// Whether `default` is off, or may lack a command.
    pub(super) fn restricts_default(&self) -> bool {
        let Some(rules) = self.rules_of_default() else { return false };
        let mut is_on = false;
        let mut has_all = false;
        for rule in rules {
            match rule.to_ascii_lowercase().as_str() {
                "on" => is_on = true,
                "off" => is_on = false,
                "+@all" | "allcommands" => has_all = true,
                "nocommands" => has_all = false,
                "reset" => {
                    is_on = false;
                    has_all = false;
                }
                // The rules of a selector may be several words, and are not those of the user.
                other if other.starts_with('(') => return true,
                other => has_all &= !other.starts_with('-'),
            }
        }
        !(is_on && has_all)
    }

    fn rules_of_default(&self) -> Option<&[String]> {
        self.defined.iter().find(|user| user[0] == "default").map(|user| &user[1..])
    }

    /// Replaces the stored users. No client is admitted yet.
    pub(super) fn apply(&self, node: &mut Connection) -> io::Result<()> {
        let Reply::Array(stored) = node.ask(&["ACL", "LIST"])? else { return Err(unexpected()) };
        for line in stored {
            let Reply::Bulk(line) = line else { return Err(unexpected()) };
            let name = line.split(|byte| *byte == b' ').nth(1).ok_or_else(unexpected)?;
            let is_defined = self.defined.iter().any(|user| user[0].as_bytes() == name);
            if is_defined || line == acl_line(DEFAULT, &access::User::everybody()) {
                continue;
            }
            tracing::info!("forgets the user {} of the last run", name.escape_ascii());
            if name == DEFAULT {
                node.ask(&[&["ACL", "SETUSER", "default"][..], &AS_AT_FIRST].concat())?;
            } else {
                node.ask(&[b"ACL", &b"DELUSER"[..], name])?;
            }
        }
        for user in &self.defined {
            let words = ["ACL", "SETUSER"].into_iter().chain(user.iter().map(String::as_str));
            let applied = node.ask(&words.collect::<Vec<_>>());
            applied.map_err(|error| io::Error::other(format!("user {:?}: {error}", user[0])))?;
        }
        Ok(())
    }
}

/// An ACL file has no quotes, so a password may hold them.
fn read_file(path: &str) -> Result<Vec<Directive>, String> {
    let text = unicode::read_file(Path::new(path)).map_err(|it| format!("aclfile {path}: {it}"))?;
    let mut lines = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        let place = format!("{path}, line {number}");
        let mut words = line.split_ascii_whitespace().map(str::to_owned);
        let Some(name) = words.next().filter(|word| !word.starts_with('#')) else { continue };
        let values: Vec<_> = words.collect();
        if name != "user" || values.is_empty() {
            return Err(format!("{place}: each line begins with `user` and a name"));
        }
        lines.push(Directive { place, name, values });
    }
    Ok(lines)
}

/// Finds a wrong rule before any file or socket is touched.
fn check(words: &[String]) -> Result<(), String> {
    let rules = words[1..].iter().map(|rule| rule.as_bytes().to_vec()).collect();
    rules::check_user(&User { place: Place::Line(1), name: words[0].as_bytes().to_vec(), rules })
}
