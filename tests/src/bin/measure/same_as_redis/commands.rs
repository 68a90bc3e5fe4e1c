//! Random commands, made from the arguments in the command table. Some are wrong on purpose.

use std::fmt;
use std::iter::once;

use driftless_core::command::lookup;
use driftless_core::command::spec::{Argument, Spec};
use driftless_core::rdb::{self, HashField};
use driftless_core::rng::Rng;

use crate::same_as_redis::encoded::{DIGESTS, ENCODINGS};
use crate::same_as_redis::scripts;
use crate::same_as_redis::version::Known;

/// A command and its row in the table.
#[derive(Clone, Debug)]
pub(super) struct Command {
    pub(super) spec: &'static Spec,
    pub(super) words: Vec<Vec<u8>>,
}

impl Command {
    /// The command with these words.
    pub(super) fn of(words: &[&str]) -> Self {
        let spec = lookup(words[0].as_bytes()).expect("it is a command");
        Self { spec, words: words.iter().map(|word| word.as_bytes().to_vec()).collect() }
    }

    /// Whether Redis leaves the order of this SORT open. Redis compares elements with equal weights
    /// only if the weights are numbers, and a pattern without a star does not sort.
    fn sorts_equal_weights(&self) -> bool {
        let is = |word: &Vec<u8>, name: &str| word.eq_ignore_ascii_case(name.as_bytes());
        let mut patterns = self.words.windows(2).filter(|pair| is(&pair[0], "BY"));
        let alpha = self.words.iter().any(|word| is(word, "ALPHA"));
        self.spec.name.starts_with("sort") && patterns.any(|pair| alpha || !pair[1].contains(&b'*'))
    }

    /// Whether this command makes a key expire at once.
    pub(super) fn lets_a_key_end(&self) -> bool {
        matches!(&self.words[..], [name, _, time] if name == b"PEXPIRE" && time == b"1")
    }
}

/// Few keys, so that many commands use the same one.
pub(super) const KEYS: [&str; 5] = ["a", "b", "c", "d", "e"];
/// No value has an `x`, because only Redis accepts 0x25 as a number.
const VALUES: [&str; 14] = [
    "0",
    "1",
    "7",
    "-3",
    "10",
    "3.5",
    "-0.25",
    "1e2",
    "",
    "y",
    "word",
    "9223372036854775807",
    "a longer value, which no compact form of a small one can hold",
    "\r\n\"\0",
];
/// All but one have few binary digits, so that both servers compute exact sums.
const DOUBLES: [&str; 9] = ["0", "1", "2", "-1", "1.5", "0.1", "300", "-7.25", "1000000"];
const PATTERNS: [&str; 5] = ["*", "?", "[a-c]", "y*", "[^a]"];
/// These replace any argument. No number here may be a short time to live.
const WRONG: [&str; 10] =
    ["", "-1", "0", "y", "+5", "01", "1.5y", " 1", "9223372036854775808", "nan"];
const OPTIONS: [&str; 10] =
    ["NX", "XX", "GET", "EX", "GT", "LT", "COUNT", "WITHSCORES", "KEEPTTL", "NONSENSE"];

/// Makes commands.
pub(super) struct Maker<'a> {
    pub(super) rng: Rng,
    pub(super) known: &'a Known,
}

impl Maker<'_> {
    /// The next commands: `count`, or a few more to end a transaction.
    pub(super) fn commands(&mut self, count: usize) -> Vec<Command> {
        let mut commands = Vec::with_capacity(count);
        while commands.len() < count {
            match self.rng.up_to(400) {
                0 => commands.push(Command::of(&["PEXPIRE", self.one_of(&KEYS), "1"])),
                1..=10 => self.transaction(&mut commands),
                11..=14 => self.on_a_field(&mut commands),
                399 | 400 => self.on_streams(&mut commands),
                397 | 398 => self.on_encoded_values(&mut commands),
                394..=396 => {
                    let key = self.one_of(&KEYS);
                    let value = self.one_of(&VALUES);
                    commands.extend(scripts::series(key, value, &mut self.rng));
                }
                360..394 => {
                    let command = self.command(&["multi", "watch"]);
                    commands.push(scripts::within_script(command, &mut self.rng));
                }
                _ => commands.push(self.command(&["multi", "watch"])),
            }
        }
        // A series has empty strings or sorts numbers, but not both: see `AVOIDED`.
        let avoided = self.one_of(&[Command::may_store_empty_string, Command::sorts_numbers]);
        commands.retain(|command| !avoided(command));
        commands
    }

    /// Changes the deadline of a field that exists. Random arguments hardly ever name one together
    /// with a time that has passed, so the events of that would never be compared.
    fn on_a_field(&mut self, commands: &mut Vec<Command>) {
        let key = self.one_of(&KEYS);
        let field = self.one_of(&VALUES);
        let name = self.one_of(&["HEXPIRE", "HPEXPIRE", "HEXPIREAT", "HPEXPIREAT"]);
        let time = self.one_of(&["0", "4000000000"]);
        let command = Command::of(&[name, key, time, "FIELDS", "1", field]);
        if self.known.specs.iter().any(|spec| spec.id == command.spec.id) {
            commands.extend([Command::of(&["DEL", key]), Command::of(&["HSET", key, field, "1"])]);
            commands.push(command);
        }
    }

    fn transaction(&mut self, commands: &mut Vec<Command>) {
        if self.rng.chance(1, 2) {
            let keys = [self.one_of(&KEYS), self.one_of(&KEYS)];
            commands.push(Command::of(&["WATCH", keys[0], keys[1]]));
            let others = 0..self.rng.up_to(3);
            let others = others.map(|_| self.command(&["multi", "watch", "ltrim"]));
            commands.extend(others.filter(|command| command.spec.docs.group != "stream"));
        }
        commands.push(Command::of(&["MULTI"]));
        let queued = 0..self.rng.up_to(6);
        commands.extend(queued.map(|_| self.command(&["exec", "discard"])));
        let end = if self.rng.chance(1, 10) { "DISCARD" } else { "EXEC" };
        commands.push(Command::of(&[end]));
    }

    /// A random command, except these.
    fn command(&mut self, but: &[&str]) -> Command {
        loop {
            let command = self.any_command();
            let agreed =
                self.known.agrees(command.spec, command.words.len()) && !command.is_avoided();
            if agreed && !command.sorts_equal_weights() && !but.contains(&command.spec.name) {
                return command;
            }
        }
    }

    fn any_command(&mut self) -> Command {
        let spec = loop {
            let spec = self.one_of(&self.known.specs);
            // Commands without key arguments are rare.
            if !spec.keys.is_empty() || self.rng.chance(1, 10) {
                break spec;
            }
        };
        let mut command = Command { spec, words: Vec::new() };
        command.words.extend(spec.name.split('|').map(|word| self.in_any_case(word)));
        if let Some(of) = spec.name.strip_prefix("command|") {
            let other = self.command(&[]);
            if of == "info" {
                command.words.push(other.spec.name.into());
            } else {
                command.words.extend(other.words);
            }
            return command;
        }
        // Several arguments of a command depend on one count.
        let count = self.rng.between(1, 3);
        self.arguments(spec.docs.arguments, count, &mut command);
        if self.rng.chance(1, 8) {
            self.spoil(&mut command.words);
        }
        command
    }

    pub(super) fn one_of<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.rng.up_to(all.len() as u64 - 1) as usize]
    }

    fn in_any_case(&mut self, word: &str) -> Vec<u8> {
        let lower = self.rng.chance(1, 4);
        if lower { word.to_lowercase().into_bytes() } else { word.to_uppercase().into_bytes() }
    }

    fn arguments(&mut self, all: &[Argument], count: u64, command: &mut Command) {
        for argument in all {
            if argument.optional && !self.rng.chance(1, 3)
                || !self.known.has(command.spec, argument)
            {
                continue;
            }
            let times = if argument.multiple { count } else { 1 };
            let every = self.rng.chance(1, 4);
            for time in 0..times {
                if let Some(token) = argument.token
                    && (time == 0 || every)
                {
                    command.words.push(self.in_any_case(token));
                }
                self.argument(argument, count, command);
            }
        }
    }

    fn argument(&mut self, argument: &Argument, count: u64, command: &mut Command) {
        let word = match argument.kind {
            "pure-token" => return,
            "oneof" => {
                let one = self.one_of(argument.arguments);
                return self.arguments(&[Argument { optional: false, ..one }], count, command);
            }
            "block" => return self.arguments(argument.arguments, count, command),
            _ if argument.name == "serialized-value" => return command.words.push(self.payload()),
            _ if argument.name == "ttl" => self.one_of(&["0", "0", "-1", "4000000000000"]).into(),
            _ if argument.name == "encoding" => self.one_of(&ENCODINGS).to_owned(),
            _ if argument.name == "bit" => self.rng.up_to(1).to_string(),
            _ if argument.name.ends_with("-digest") => self.one_of(&DIGESTS).to_owned(),
            "key" => self.one_of(&KEYS).to_owned(),
            "double" => self.one_of(&DOUBLES).to_owned(),
            "pattern" => self.one_of(&PATTERNS).to_owned(),
            "integer" | "unix-time" => self.integer(argument.name, count).to_string(),
            _ => self.one_of(&VALUES).to_owned(),
        };
        command.words.push(word.into_bytes());
    }

    /// A payload of RESTORE with one of the values.
    fn payload(&mut self) -> Vec<u8> {
        let value = self.one_of(&VALUES).as_bytes();
        let mut payload = Vec::new();
        rdb::put_payload(&mut payload, |out| match self.rng.up_to(4) {
            0 => rdb::put_text(out, value.len(), once(value)),
            1 => rdb::put_list(out, 1, once(value)),
            2 => rdb::put_set(out, 1, once(value)),
            3 => rdb::put_sorted_set(out, 1, once((value, 1.5))),
            _ => rdb::put_hash(out, || once(HashField { name: value, value, expires_at: None })),
        });
        payload
    }

    /// A number that fits the argument's name.
    fn integer(&mut self, name: &str, count: u64) -> i64 {
        let unit = if name.contains("milliseconds") { 1000 } else { 1 };
        let max = if name.starts_with("num") {
            return count.cast_signed();
        } else if name == "cursor" && self.rng.chance(3, 4) {
            return 0;
        } else if name.contains("seconds") {
            // The times are distant, so that no key expires during the comparison. They also differ
            // by more than the time between two commands.
            let min = if name.contains("unix") { 3_000_000_000 } else { 100_000 };
            return if self.rng.chance(1, 10) {
                -1
            } else {
                unit * self.rng.between(min, 4_000_000_000).cast_signed()
            };
        } else if name.ends_with("db") || name == "index" {
            2
        } else {
            12
        };
        self.rng.up_to(max).cast_signed() - i64::from(self.rng.chance(1, 4)) * 5
    }

    /// Makes one mistake.
    pub(super) fn spoil(&mut self, words: &mut Vec<Vec<u8>>) {
        let at = self.rng.up_to(words.len() as u64 - 1) as usize;
        // The name of the command stays.
        match if at == 0 { 0 } else { self.rng.up_to(3) } {
            0 => words.push(self.one_of(&OPTIONS).into()),
            1 => drop(words.remove(at)),
            2 => words.insert(at, words[at].clone()),
            _ => words[at] = self.one_of(&WRONG).into(),
        }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, word) in self.words.iter().enumerate() {
            let space = if at == 0 { "" } else { " " };
            let plain = !word.is_empty() && word.iter().all(u8::is_ascii_graphic);
            let quote = if plain { "" } else { "\"" };
            write!(f, "{space}{quote}{}{quote}", word.escape_ascii())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use driftless_core::command::every;
    use driftless_core::rng::Seed;

    use super::*;

    #[test]
    fn most_commands_have_a_fitting_number_of_arguments() {
        for spec in every().filter(|spec| !spec.keys.is_empty()) {
            let rng = Rng::new(Seed::from_number(1), 0);
            let mut known = Known::default();
            known.specs.push(spec);
            let mut maker = Maker { rng, known: &known };
            let names = spec.name.split('|').count();
            let mut fits = 0;
            for _ in 0..100 {
                let command = maker.command(&[]);
                assert!(command.words.len() >= names);
                fits += usize::from(spec.accepts(command.words.len()));
            }
            assert!(fits > 50, "{}: {fits}", spec.name);
        }
    }
}
