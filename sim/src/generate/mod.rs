//! Makes up commands from the command table of the core and a grammar of their arguments.
//!
//! The table gives the rows, the type of their keys, and what may stand in a transaction or a
//! script. Keys are few, so commands build on each other, and some meet a key of another type.

pub(crate) mod body;
pub mod grammar;
pub(crate) mod script;
mod words;

use std::collections::BTreeMap;

use driftless_core::command::spec::flag;
use driftless_core::command::{self, Merging, Spec};
use driftless_core::resp::ArgsBuffer;
use driftless_core::rng::Rng;

use crate::check::model::database::{self, Bytes};
use crate::draw::pick;
use body::{BODIES, Body, Ending, Shebang};
use grammar::{GRAMMAR, Row, Sender};
pub(crate) use words::ballast;
use words::{Heard, Words};

/// The keyspaces of these commands. The grammar names them too.
pub(crate) const KEYSPACES: [u8; 2] = [5, 6];

/// The groups of commands for each type of key, as `COMMAND DOCS` names them.
const TYPES: [&str; 9] =
    ["string", "bitmap", "hyperloglog", "hash", "list", "set", "sorted-set", "geo", "stream"];

/// The group of the commands on documents. Only [`Generator::add_documents`] adds it.
const DOCUMENTS: &str = "json";

/// Words that are wrong in most places. None is a keyspace, or a timeout without end.
const WRONG: [&str; 6] = ["x", "", "-1", "1.5", "nan", "9223372036854775807"];

/// A command: its name and its arguments.
pub type Command = Vec<Bytes>;

/// Commands that a client sends at once.
#[derive(Debug, Default)]
pub(crate) struct Burst {
    /// The commands.
    pub(crate) commands: Vec<Command>,
    /// Whether the connection is of no more use afterwards.
    pub(crate) is_last: bool,
}

/// The source of the commands of one run.
#[derive(Debug)]
pub struct Generator {
    /// The types of this run. With few of them, their values get a long history.
    types: Vec<&'static str>,
    /// The rows of those types, the rows for all types, and the rows without keys. Each is here as
    /// often as its weight says.
    rows: [Vec<&'static Row>; 3],
    /// The most elements that one command adds.
    many: u64,
    /// The scripts of this run. They are few, so that engines and partitions get to know them.
    bodies: Vec<&'static Body>,
    /// The rule for commands that wake blocked clients.
    feeding: Option<&'static str>,
    /// Whether keys often have different hash tags, also in transactions.
    pub(crate) crosses: bool,
    /// Whether the cluster may run commands on documents by the rules of release 0.7.
    pub(crate) meets_0_7: bool,
    /// Whether it has the rules that end with `_going_on`, and resumes a scan after a fault.
    pub(crate) goes_on: bool,
    heard: Heard,
    /// By name in the grammar: the words that stand for it in turn.
    fixed: BTreeMap<&'static str, Vec<Bytes>>,
    /// The count of every repetition, if it is not drawn.
    repeats: Option<u64>,
}

impl Generator {
    /// A generator of the rows that `admits` accepts.
    pub fn new(rng: &mut Rng, admits: impl Fn(&Spec) -> bool) -> Self {
        let types: Vec<_> = (0..rng.between(1, 4)).map(|_| pick(rng, &TYPES)).collect();
        Self::of(types, rng, admits)
    }

    /// A generator for [`Self::on_keys`] in an eventual keyspace. Some of its options are refused.
    pub(crate) fn of_eventual(rng: &mut Rng, meets_0_7: bool) -> Self {
        let mut types = vec!["string", "hash", "hash", "set", "sorted-set"];
        types.extend(rng.chance(1, 3).then(|| pick(rng, &["bitmap", "geo"])));
        let merges = |spec: &Spec| !matches!(spec.merging, Merging::Refused(_));
        // Release 0.7 looks for the key of DEBUG OBJECT in a consensus partition.
        let has_key = |spec: &Spec| !(spec.keys.is_empty() || meets_0_7 && spec.has(flag::ADMIN));
        Self::of(types, rng, |spec| has_key(spec) && merges(spec))
    }

    fn of(types: Vec<&'static str>, rng: &mut Rng, admits: impl Fn(&Spec) -> bool) -> Self {
        let mut rows = [Vec::new(), Vec::new(), Vec::new()];
        for row in GRAMMAR.rows.values() {
            let Spec { name, docs, .. } = *row.spec;
            let class = match row.sender {
                Sender::Wraps | Sender::Others | Sender::Internal | Sender::Node => continue,
                _ if !admits(row.spec) || docs.group == DOCUMENTS => continue,
                _ if !database::knows(name) => 2,
                _ if !TYPES.contains(&docs.group) => 1,
                _ if types.contains(&docs.group) => 0,
                _ => continue,
            };
            rows[class].extend(std::iter::repeat_n(row, row.weight));
        }
        let many = pick(rng, &[3, 12, 40, 160]);
        let bodies = vec![&BODIES[0]];
        Self {
            types,
            rows,
            many,
            bodies,
            feeding: None,
            heard: Heard::default(),
            crosses: false,
            meets_0_7: false,
            goes_on: false,
            fixed: BTreeMap::new(),
            repeats: None,
        }
    }

    /// Lets these words stand in turn for a name in the grammar, such as `value`.
    #[must_use]
    pub fn with_words(mut self, name: &'static str, words: Vec<Vec<u8>>) -> Self {
        assert!(!words.is_empty(), "a name stands for a word");
        self.fixed.insert(name, words);
        self
    }

    /// Gives every repetition in the grammar this count.
    #[must_use]
    pub fn with_repeats(self, count: u64) -> Self {
        Self { repeats: Some(count), ..self }
    }

    /// Adds documents. They get about as many keys and commands as all other types together.
    pub(crate) fn add_documents(&mut self, admits: impl Fn(&Spec) -> bool) {
        let rows = GRAMMAR.rows.values();
        let rows = rows.filter(|row| row.spec.docs.group == DOCUMENTS && admits(row.spec));
        let rows = rows.flat_map(|row| std::iter::repeat_n(row, row.weight));
        let (keyless, rows): (Vec<_>, Vec<_>) = rows.partition(|row| row.spec.keys.is_empty());
        self.rows[2].extend(keyless);
        self.rows[0].extend(rows.repeat(self.rows[0].len().div_ceil(rows.len())));
        self.types.extend([DOCUMENTS].repeat(self.types.len()));
    }

    fn has_documents(&self) -> bool {
        self.types.contains(&DOCUMENTS)
    }

    /// Adds scripts with other ways to call and to end. If `may_loop`, one runs into its limit.
    pub(crate) fn add_bodies(&mut self, rng: &mut Rng, may_loop: bool) {
        for at in 0..8 {
            let fits = |body: &&Body| match body.ending() {
                _ if at % 3 != 2 && body.shebang == Shebang::NoWrites => false,
                Ending::Never => at == 0 && may_loop,
                Ending::AllReplies | Ending::LastReply => (1..4).contains(&at),
                Ending::With(_) => at >= 4 || at == 0 && !may_loop,
            };
            self.bodies.push(pick(rng, &BODIES.iter().filter(fits).collect::<Vec<_>>()));
        }
    }

    /// Adds commands that feed queues of one type. Returns the rule for commands that wait there.
    pub(crate) fn add_queues(&mut self, rng: &mut Rng) -> &'static str {
        let rules = [
            ("feeding_list", "awaiting_list"),
            ("feeding_zset", "awaiting_zset"),
            ("feeding_stream", "awaiting_stream"),
        ];
        let (feeding, awaiting) = pick(rng, &rules);
        self.feeding = Some(feeding);
        awaiting
    }

    /// A command that feeds a queue: alone, in a transaction, or in a script.
    pub(crate) fn feed(&self, rng: &mut Rng, unix_millis: u64) -> Vec<Command> {
        let Some(rule) = self.feeding else { return Vec::new() };
        let command = self.of_rule(rule, rng, unix_millis);
        match rng.up_to(3) {
            0 => vec![vec!["MULTI".into()], command, vec!["EXEC".into()]],
            1 => vec![script::wrap("EVAL", pick(rng, &self.bodies), b"{a}", &[command])],
            _ => vec![command],
        }
    }

    /// The words that a rule of the grammar makes.
    pub(crate) fn of_rule(&self, rule: &str, rng: &mut Rng, unix_millis: u64) -> Command {
        Words::new(self, rng, unix_millis).rule(rule)
    }

    /// The next commands of a client. `unix_millis` is the present time.
    pub(crate) fn burst(&self, rng: &mut Rng, unix_millis: u64) -> Burst {
        let mut words = Words::new(self, rng, unix_millis);
        let mut burst = Burst::default();
        for _ in 0..words.rng.between(1, 4) {
            match words.rng.up_to(19) {
                0..8 => burst.commands.push(words.on_keys()),
                8..13 => words.transaction(&mut burst.commands),
                13..16 => burst.commands.push(words.script()),
                _ => {
                    let row = pick(words.rng, &self.rows[2]);
                    burst.commands.push(words.command(row));
                    if row.sender == Sender::Last {
                        return Burst { is_last: true, ..burst };
                    }
                }
            }
        }
        if words.rng.chance(1, 5) {
            // It has to see the writes before it, although it names none of their keys.
            burst.commands.push(vec!["DBSIZE".into()]);
        }
        burst
    }

    /// Learns from a reply, so that later commands can name its ids, cursors and payloads.
    pub(crate) fn hear(&mut self, command: &Command, reply: &[u8]) {
        let is_fault = [&b"-TRYAGAIN"[..], b"-CLUSTERDOWN"].iter().any(|it| reply.starts_with(it));
        if !self.goes_on || !is_fault {
            self.heard.add(command, reply);
        }
    }

    /// One command of a row that has arguments in the grammar.
    pub fn of_row(&self, row: &'static Row, rng: &mut Rng, unix_millis: u64) -> Command {
        Words::new(self, rng, unix_millis).command(row)
    }

    /// One command on keys, without a transaction or a script around it.
    pub(crate) fn on_keys(&self, rng: &mut Rng, unix_millis: u64) -> Command {
        Words::new(self, rng, unix_millis).on_keys()
    }
}

impl Words<'_> {
    fn on_keys(&mut self) -> Command {
        if let Some(rule) = self.generator.feeding
            && self.rng.chance(1, 30)
        {
            return self.rule(rule);
        }
        if self.rng.chance(1, 3)
            && let Some(next) = self.generator.heard.next_of_scan()
            && self.rng.chance(1, 2)
        {
            return next;
        }
        let class = usize::from(self.rng.chance(1, 4));
        let row = pick(self.rng, &self.generator.rows[class]);
        let empties = row.spec.has(flag::WRITE) && row.spec.keys.is_empty();
        if empties && self.rng.chance(2, 3) {
            return self.on_keys();
        }
        let mut command = self.command(row);
        if self.rng.chance(1, 12) {
            self.spoil(&mut command, 1 + usize::from(row.spec.name.contains('|')));
        }
        if self.generator.meets_0_7 && row.spec.docs.group == DOCUMENTS {
            avoid_revised_rules(&mut command);
        }
        command
    }

    /// Makes a mistake in the arguments from `first` on.
    fn spoil(&mut self, command: &mut Command, first: usize) {
        let wrong = pick(self.rng, &WRONG).into();
        let at = self.rng.between(first as u64, command.len() as u64) as usize;
        match (self.rng.up_to(4), command.get(at).cloned()) {
            (_, None) => command.push(wrong),
            (0, _) => command.truncate(at),
            (1, _) => _ = command.remove(at),
            (2, Some(word)) => command.insert(at, word),
            _ => command[at] = wrong,
        }
    }

    /// A command that has its keys in one partition and a right number of arguments, nearly always.
    /// One that has not would spoil a whole transaction.
    fn joining(&mut self) -> Command {
        loop {
            let command = self.on_keys();
            let spec = spec_of(&command);
            if spec.is_some_and(|spec| spec.has(flag::NO_MULTI)) {
                continue;
            }
            let joins = spec.is_some_and(|spec| !spec.keys.is_empty());
            if joins || self.rng.chance(1, 6) {
                return command;
            }
        }
    }

    fn transaction(&mut self, commands: &mut Vec<Command>) {
        self.may_stray = self.rng.chance(1, if self.generator.crosses { 2 } else { 20 });
        if self.rng.chance(1, 5) {
            let key = self.key("generic");
            let [watch, delete] = ["WATCH", "DEL"].map(|name| vec![name.into(), key.clone()]);
            if self.rng.chance(1, 4) {
                // The key is missing at both ends, and exists in between.
                let create = vec!["INCR".into(), key];
                commands.extend([delete.clone(), watch, create, delete]);
            } else {
                commands.push(watch);
            }
            commands.extend(self.rng.chance(1, 2).then(|| self.on_keys()));
        }
        commands.push(vec!["MULTI".into()]);
        for _ in 0..self.rng.up_to(16) {
            commands.push(match self.rng.up_to(39) {
                0 => self.script(),
                1 => vec!["ECHO".into(), "queued".into()],
                _ => self.joining(),
            });
        }
        commands.push(vec![if self.rng.chance(1, 30) { "DISCARD" } else { "EXEC" }.into()]);
    }

    fn script(&mut self) -> Command {
        let mut calls: Vec<_> = (0..self.rng.between(1, 4)).map(|_| self.joining()).collect();
        if self.rng.chance(1, 10)
            && let Some(row) = self.generator.rows[2].iter().find(|it| it.spec.name == "publish")
        {
            calls.insert(0, self.command(row));
        }
        let name = pick(self.rng, &["EVAL", "EVAL", "EVALSHA", "FCALL"]);
        let name = format!("{name}{}", if self.rng.chance(1, 6) { "_RO" } else { "" });
        script::wrap(&name, pick(self.rng, &self.generator.bodies), &self.key("generic"), &calls)
    }
}

/// Takes from a command on documents what release 0.7 treats otherwise: a `+`, and an index that
/// may lie before the start of an array. The model has only the current rules.
fn avoid_revised_rules(command: &mut Command) {
    for word in &mut command[1..] {
        let mut kept = Bytes::new();
        for &byte in &*word {
            let is_of_index = |start: &[u8]| matches!(start, [] | [.., b'[' | b',' | b' ']);
            match (byte, &kept[..]) {
                (b'+', _) => {}
                (b'0'..=b'9', [start @ .., b'-', b'1']) if is_of_index(start) => {}
                (b'2'..=b'9', [start @ .., b'-']) if is_of_index(start) => kept.push(b'1'),
                _ => kept.push(byte),
            }
        }
        *word = kept;
    }
}

/// The row of a command, unless its name or the number of its arguments is wrong.
pub fn spec_of(command: &[impl AsRef<[u8]>]) -> Option<&'static Spec> {
    let words: Vec<&[u8]> = command.iter().map(AsRef::as_ref).collect();
    command::resolve(&ArgsBuffer::default().compose(&mut Vec::new(), &words)).ok()
}

#[cfg(test)]
mod tests {
    use driftless_core::command::{Scope, may_join};
    use driftless_core::rng::Seed;

    use super::*;

    #[test]
    fn each_row_of_the_command_table_has_a_grammar() {
        let is_container = |spec: &&Spec| !spec.subcommands().is_empty() && !spec.accepts(1);
        let rows = command::every().filter(|spec| !is_container(spec)).map(|spec| spec.name);
        let missing: Vec<_> = rows.filter(|name| !GRAMMAR.rows.contains_key(name)).collect();
        assert!(missing.is_empty(), "add {missing:?} to src/generate/commands.grammar");
    }

    #[test]
    fn the_model_has_each_command_on_keys() {
        for Row { spec, sender, .. } in GRAMMAR.rows.values() {
            let is_on_keys = may_join(spec) && !matches!(sender, Sender::Wraps | Sender::Internal);
            assert_eq!(database::knows(spec.name), is_on_keys, "{}", spec.name);
        }
    }

    #[test]
    fn only_commands_of_a_connection_are_left_to_the_node() {
        for row in GRAMMAR.rows.values().filter(|row| row.sender == Sender::Node) {
            assert_eq!(row.spec.scope, Scope::Connection, "{}", row.spec.name);
        }
    }

    #[test]
    fn the_grammar_agrees_with_the_table_on_arity_and_keys() {
        let rng = &mut Rng::new(Seed::from_number(1), 0);
        let generator = Generator::new(rng, |_| true);
        let is_sent = |row: &&Row| matches!(row.sender, Sender::Any | Sender::Fails | Sender::Last);
        for row in GRAMMAR.rows.values().filter(is_sent).cycle().take(10_000) {
            let command = Words::new(&generator, rng, 0).command(row);
            assert_eq!(spec_of(&command).map(|spec| spec.name), Some(row.spec.name), "{command:?}");
            let words: Vec<&[u8]> = command.iter().map(Vec::as_slice).collect();
            let mut buffer = ArgsBuffer::default();
            let mut bytes = Vec::new();
            let args = buffer.compose(&mut bytes, &words);
            let keys: Vec<_> = row.spec.keys_in(&args).map(|(at, _)| at).collect();
            let is_key = |at: &usize| matches!(words[*at], [b'{', _, b'}', _, b'0'..=b'9']);
            assert_eq!(
                keys,
                (0..words.len()).filter(is_key).collect::<Vec<_>>(),
                "{}",
                row.spec.name
            );
        }
    }
}
