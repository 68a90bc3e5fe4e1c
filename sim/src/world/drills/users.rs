//! A user gets random rules. A model of Redis's ACL says which logins and commands then succeed.

use std::collections::{BTreeMap, BTreeSet};

use driftless_core::{Engine, Keyspace};

use super::Outcome;
use super::conversation::{Conversation, Line};
use crate::queue::SECOND;
use crate::world::World;

/// A command and its categories. Behind the name, `R` stands for a key that it reads, `W` for one
/// that it writes, `K` for one of which it needs neither, and `C` for a channel.
const PROBES: [(&str, &str); 10] = [
    ("get R", "read string fast"),
    ("strlen K", "read string fast"),
    ("set W v", "write string slow"),
    ("set RW v get", "write string slow"),
    ("getdel RW", "write string fast"),
    ("del W W", "keyspace write slow"),
    ("copy R W replace", "keyspace write slow"),
    ("publish C m", "pubsub fast"),
    ("client|id", "connection slow"),
    ("client|getname", "connection slow"),
];

const OF_COMMANDS: [&str; 16] = [
    "@all",
    "@read",
    "@write",
    "@string",
    "@fast",
    "@slow",
    "@keyspace",
    "@pubsub",
    "@connection",
    "get",
    "set",
    "del",
    "copy",
    "publish",
    "client",
    "client|id",
];
const OF_KEYS: [&str; 12] = [
    "~{d}a*",
    "~{d}b1",
    "%R~{d}a*",
    "%W~{d}a*",
    "%R~{d}*",
    "%W~{d}b*",
    "%RW~{d}b*",
    "resetkeys",
    "&{d}a*",
    "&{d}b1",
    "resetchannels",
    "%R~{d}b1",
];
const OF_LOGINS: [&str; 9] =
    ["on", "on", "off", ">p0", ">p1", ">p1", "nopass", "resetpass", "clearselectors"];
const NAMES: [&str; 4] = ["{d}a1", "{d}a2", "{d}b1", "{d}b2"];

/// The rules of a user or of a selector.
#[derive(Debug, Default)]
struct Rights {
    /// The places in [`PROBES`].
    commands: BTreeSet<usize>,
    /// By pattern: the letters of its rights.
    patterns: BTreeMap<String, BTreeSet<char>>,
}

#[derive(Debug, Default)]
struct User {
    is_on: bool,
    needs_no_password: bool,
    passwords: BTreeSet<String>,
    root: Rights,
    selectors: Vec<Rights>,
}

pub(super) fn drill(talk: &mut Conversation<'_>) -> Outcome {
    let place = talk.any_place();
    let (admin, line, mut user) = (talk.open(place), talk.open(place), User::default());
    let first = ["on", "nopass", "+@all", "~{d}a*"].map(String::from);
    user.change(talk, admin, &first)?;
    talk.expect(line, "AUTH drilled any", "+OK")?;
    for _ in 0..10 {
        let rules: Vec<_> = (0..talk.chance.between(1, 3)).map(|_| any_rule(talk)).collect();
        user.change(talk, admin, &rules)?;
        (0..4).try_for_each(|_| user.probe(talk, admin, line))?;
        let (other, password) = (talk.open(place), talk.pick(&["p0", "p1"]));
        let is_right = user.needs_no_password || user.passwords.contains(password);
        let answer = if user.is_on && is_right { "+OK" } else { "-WRONGPASS..." };
        talk.expect(other, &format!("AUTH drilled {password}"), answer)
            .map_err(|what| format!("{what} for {user:?}"))?;
        talk.close(other);
    }
    Ok(())
}

/// Waits until the engine of a connection has the users of the leader. It has a second for that.
fn await_users(talk: &mut Conversation<'_>, line: Line) -> Outcome {
    let ((node, thread), most) = (talk.place_of(line), 5 * SECOND / 4 + 8 * talk.hop());
    let has_them = |world: &World| {
        let keeper = world.machines.partitioning().first();
        let leader = world.leader(keeper).and_then(|leader| world.machines.view(leader, keeper));
        let known = world.machines.nodes[node].threads[thread]
            .engine
            .as_ref()
            .and_then(Engine::users_known);
        leader
            .zip(known)
            .is_some_and(|(it, known)| it.store().digest_of(Keyspace::USERS) == known.1)
    };
    let has_come = talk.world.run_while(talk.world.machines.now + most, has_them);
    has_come.then_some(()).ok_or(format!("node {} goes by old users for a second", node + 1))
}

fn any_rule(talk: &mut Conversation<'_>) -> String {
    let of_rights = |talk: &mut Conversation<'_>| match talk.pick(&["+", "+", "-", "", "", ""]) {
        "" => talk.pick(&OF_KEYS).to_owned(),
        sign => format!("{sign}{}", talk.pick(&OF_COMMANDS)),
    };
    match talk.chance.up_to(9) {
        0..3 => talk.pick(&OF_LOGINS).into(),
        3 => format!("({})", [(); 3].map(|()| of_rights(talk)).join(" ")),
        _ => of_rights(talk),
    }
}

impl User {
    fn change(&mut self, talk: &mut Conversation<'_>, admin: Line, rules: &[String]) -> Outcome {
        for rule in rules {
            match rule.as_str() {
                "on" | "off" => self.is_on = rule == "on",
                "nopass" | "resetpass" => {
                    (self.needs_no_password, self.passwords) = (rule == "nopass", BTreeSet::new());
                }
                "clearselectors" => self.selectors.clear(),
                _ if let Some(password) = rule.strip_prefix('>') => {
                    self.needs_no_password = false;
                    self.passwords.insert(password.into());
                }
                _ if let Some(rules) = rule.strip_prefix('(') => {
                    let mut selector = Rights::default();
                    rules.trim_end_matches(')').split(' ').for_each(|rule| selector.apply(rule));
                    self.selectors.push(selector);
                }
                _ => self.root.apply(rule),
            }
        }
        talk.expect(admin, &format!("ACL SETUSER drilled {}", rules.join(" ")), "+OK")?;
        await_users(talk, admin)
    }

    /// Tries a command: with ACL DRYRUN, and as the user.
    fn probe(&self, talk: &mut Conversation<'_>, admin: Line, line: Line) -> Outcome {
        let at = talk.chance.up_to(PROBES.len() as u64 - 1) as usize;
        let (mut words, mut needs) = (Vec::new(), Vec::new());
        for word in PROBES[at].0.split([' ', '|']) {
            let name = word.starts_with(char::is_uppercase).then(|| talk.pick(&NAMES));
            needs.extend(name.map(|name| (word, name)));
            words.push(name.unwrap_or(word));
        }
        let command = words.join(" ");
        let all = || [&self.root].into_iter().chain(&self.selectors);
        let may = all().any(|rights| rights.allow(at, &needs));
        let dry = talk.ask(admin, &format!("ACL DRYRUN drilled {command}"))?;
        let got = talk.ask(line, &command)?;
        let knows_command = all().any(|rights| rights.commands.contains(&at));
        let reason = match (knows_command, words[0]) {
            (false, _) => "command",
            (true, "publish") => "channel",
            (true, _) => "key",
        };
        let is_refused =
            got.fits(&format!("-NOPERM...{reason}")) && dry.fits(&format!("...{reason}"));
        if !(if may { dry.fits("+OK") && !got.fits("-NOPERM...") } else { is_refused }) {
            return Err(format!("`{command}` gets {got}, and {dry} in a dry run, for {self:?}"));
        }
        let entry = format!("[[count, :..., reason, {reason}, ...username, drilled, ...");
        if may { Ok(()) } else { talk.expect(admin, "ACL LOG 1", &entry) }
    }
}

impl Rights {
    fn apply(&mut self, rule: &str) {
        let (letters, pattern) = match rule.split_at(1) {
            (sign @ ("+" | "-"), name) => return self.name_commands(sign == "+", name),
            ("&", pattern) => ("C", pattern),
            ("~", pattern) => ("KRW", pattern),
            ("%", rest) => rest.split_once('~').expect("a pattern follows"),
            _ => {
                let stays = |letter: &char| (*letter == 'C') == (rule == "resetkeys");
                return self.patterns.values_mut().for_each(|letters| letters.retain(stays));
            }
        };
        let own = self.patterns.entry(pattern.into()).or_default();
        own.extend(letters.chars().chain((letters != "C").then_some('K')));
    }

    fn name_commands(&mut self, allows: bool, name: &str) {
        for (at, (probe, categories)) in PROBES.into_iter().enumerate() {
            let own = probe.split(' ').next().unwrap_or_default();
            let is_named = match name.strip_prefix('@') {
                Some(category) => category == "all" || categories.contains(category),
                None => own == name || own.split('|').next() == Some(name),
            };
            if is_named && allows {
                self.commands.insert(at);
            } else if is_named {
                self.commands.remove(&at);
            }
        }
    }

    /// One pattern must give all the rights that a name needs.
    fn allow(&self, probe: usize, needs: &[(&str, &str)]) -> bool {
        let has = |&(needed, name): &(&str, &str)| {
            self.patterns.iter().any(|(pattern, letters)| {
                let matches = name.starts_with(pattern.trim_end_matches('*'));
                matches && needed.chars().all(|letter| letters.contains(&letter))
            })
        };
        self.commands.contains(&probe) && needs.iter().all(has)
    }
}
