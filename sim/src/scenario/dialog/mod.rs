//! Dialogs: connections whose replies and messages the scenario states itself. They bypass the
//! history and the model, so they can use any command and any state of a connection.

mod pattern;
pub(super) mod step;

use std::collections::{BTreeMap, BTreeSet};

use driftless_core::resp::decode;

use crate::check::Moment;
use crate::check::as_documented::{AS_DOCUMENTED, PROMPT};
use crate::hardware::queue::{MS, SECOND, Time};
use crate::trace::{Kind, Party};
use crate::world::World;
use step::Step;

/// The longest wait for a reply or a message.
const TIMEOUT: Time = 4 * SECOND;
/// How long nothing must arrive: many round trips and syncs with the default settings.
const SILENCE: Time = 20 * MS;
/// With 8 choices, fewer than 4 different replies have a probability below one in 10^11.
const TRIES: usize = 32;
const MIN_DIFFERENT: usize = 4;
/// The draws for each possible reply. Half more or less is five standard deviations away.
const DRAWS: usize = 100;
/// The variable with the cursor of the scan that is under way.
const CURSOR: &str = "$cursor";
/// A scan that takes more steps is caught in a loop.
const MAX_STEPS: usize = 1_000;

/// The connections and variables of a scenario.
#[derive(Debug, Default)]
pub(super) struct Dialogs {
    clients: BTreeMap<String, usize>,
    variables: BTreeMap<String, String>,
    /// The names that the scan has returned so far.
    scanned: BTreeSet<String>,
}

impl Dialogs {
    /// Connects a new client to an engine of a node.
    pub(super) fn open(
        &mut self,
        world: &mut World,
        name: &str,
        place: (usize, usize),
        in_cluster_mode: bool,
    ) {
        let client = world.clients().add_unchecked(place, in_cluster_mode);
        world.trace.name_client(client as u32, name);
        self.clients.insert(name.into(), client);
    }

    /// Plays a step. Returns the checker that objects, and why.
    pub(super) fn play(
        &mut self,
        world: &mut World,
        name: &str,
        step: &Step,
        within: Option<Time>,
    ) -> Option<(&'static str, String)> {
        let client = self.clients[name];
        let begun = world.now();
        let Self { variables, scanned, .. } = self;
        let mut dialog = Dialog { world, client, began: Moment(begun), variables, scanned };
        if let Err(what) = dialog.play(step) {
            return Some((AS_DOCUMENTED, what));
        }
        let took = world.now() - begun;
        (took > within?).then(|| (PROMPT, format!("it takes {} us", took / 1_000)))
    }
}

struct Dialog<'w> {
    world: &'w mut World,
    client: usize,
    began: Moment,
    variables: &'w mut BTreeMap<String, String>,
    scanned: &'w mut BTreeSet<String>,
}

impl Dialog<'_> {
    fn play(&mut self, step: &Step) -> Result<(), String> {
        let client = self.client;
        let now = self.world.now();
        match step {
            Step::Send(words) => self.send(words, false),
            Step::SendReported(words) => self.send(words, true),
            Step::Ask(words, pattern) => {
                self.send(words, false);
                self.expect(pattern, pattern.starts_with('>'))?;
            }
            Step::Varies(commands) => self.vary(commands)?,
            Step::Draws(commands, count) => self.draw(commands, *count)?,
            Step::Scans(commands, None) => {
                if self.scan_step(commands)? {
                    return Err("its scan has ended".into());
                }
            }
            Step::Scans(commands, Some(count)) => self.finish_scan(commands, *count)?,
            Step::Gets(pattern) => self.expect(pattern, true)?,
            Step::GetsNothing => {
                self.world.run_until(now + SILENCE);
                return self.take(true).map_or(Ok(()), |got| Err(unwanted(&got)));
            }
            Step::IsClosed => {
                if !self.world.run_while(now + TIMEOUT, |it| it.connection(client).is_none()) {
                    return Err("it stays open".into());
                }
            }
            Step::HangsUp => self.world.clients().disconnect_client(client),
            Step::Report(report) => self.world.clients().report(client, report.clone()),
        }
        Ok(())
    }

    fn send(&mut self, words: &[String], is_reported: bool) {
        let words: Vec<_> = words.iter().map(|word| self.fill(word)).collect();
        let words: Vec<_> = words.iter().map(String::as_bytes).collect();
        self.world.clients().send_unchecked(self.client, &words, is_reported);
    }

    /// Replaces the variables. In reverse order, `$ab` comes before `$a`.
    fn fill(&self, text: &str) -> String {
        self.variables.iter().rfold(text.into(), |text, (name, value)| text.replace(name, value))
    }

    fn expect(&mut self, pattern: &str, with_pushes: bool) -> Result<(), String> {
        let got = self.next(with_pushes)?;
        let pattern = self.fill(pattern);
        if let (Some(name), Some(number)) = (pattern.strip_prefix(":$"), got.strip_prefix(':')) {
            self.variables.insert(format!("${name}"), number.into());
        } else if !pattern::fits(&got, &pattern) {
            return Err(unwanted(&got));
        }
        Ok(())
    }

    fn vary(&mut self, commands: &[Vec<String>]) -> Result<(), String> {
        let mut replies = BTreeSet::new();
        for _ in 0..TRIES {
            replies.insert(self.last_reply(commands)?);
            if replies.len() == MIN_DIFFERENT {
                return Ok(());
            }
        }
        Err(format!("it gets only {replies:?} in {TRIES} tries"))
    }

    fn draw(&mut self, commands: &[Vec<String>], count: usize) -> Result<(), String> {
        let mut times = BTreeMap::new();
        for _ in 0..count * DRAWS {
            *times.entry(self.last_reply(commands)?).or_insert(0_usize) += 1;
        }
        let is_even = times.values().all(|times| times.abs_diff(DRAWS) < DRAWS / 2);
        if is_even && times.len() == count { Ok(()) } else { Err(format!("it gets {times:?}")) }
    }

    fn finish_scan(&mut self, commands: &[Vec<String>], count: usize) -> Result<(), String> {
        for _ in 0..MAX_STEPS {
            if self.scan_step(commands)? {
                let found = std::mem::take(self.scanned).len();
                return if found == count {
                    Ok(())
                } else {
                    Err(format!("it finds {found} names"))
                };
            }
        }
        Err("its scan does not end".into())
    }

    /// Returns whether the scan has ended.
    fn scan_step(&mut self, commands: &[Vec<String>]) -> Result<bool, String> {
        self.variables.entry(CURSOR.into()).or_insert_with(|| "0".into());
        self.began = Moment(self.world.now());
        let got = self.last_reply(commands)?;
        let (cursor, names) = got.split_once(", [").ok_or_else(|| unwanted(&got))?;
        let cursor = cursor.trim_start_matches('[');
        let names = names.trim_end_matches(']').split_terminator(", ");
        self.scanned.extend(names.map(String::from));
        self.variables.insert(CURSOR.into(), cursor.into());
        Ok(cursor == "0")
    }

    /// Sends commands one at a time.
    fn last_reply(&mut self, commands: &[Vec<String>]) -> Result<String, String> {
        let mut last = String::new();
        for words in commands {
            self.send(words, false);
            last = self.next(false)?;
        }
        Ok(last)
    }

    /// Lets time pass until a value has arrived, and no longer.
    fn next(&mut self, with_pushes: bool) -> Result<String, String> {
        let mut until = self.world.now();
        let max = self.world.now() + TIMEOUT;
        while until < max && self.world.violation().is_none() {
            self.world.run_until(until);
            if let Some(got) = self.take(with_pushes) {
                return Ok(got);
            }
            self.world.connection(self.client).ok_or("it is closed")?;
            until = self.world.machines.queue.next_at().map_or(max, |at| at + 1);
        }
        Err("it gets nothing".into())
    }

    /// Takes the first value that has arrived. Pushes that are not wanted stay where they are.
    fn take(&mut self, with_pushes: bool) -> Option<String> {
        let inbox = self.world.connections[self.client].inbox.as_mut()?;
        let mut at = 0;
        let (text, length) = loop {
            let (value, length) = decode(&inbox[at..]).expect("nodes send valid RESP")?;
            if with_pushes || inbox[at] != b'>' {
                break (pattern::text_of(value), length);
            }
            at += length;
        };
        let reply: Vec<u8> = inbox.drain(at..at + length).collect();
        self.world.clients().check_cursors(&reply, false);
        let now = self.world.now();
        let party = Party::client(self.client);
        self.world.trace.tell(now, party, Kind::Routine, format_args!("gets {text:?}"));
        Some(text)
    }
}

fn unwanted(got: &str) -> String {
    format!("it gets {}", got.replace('\n', "\\n").replace('\r', "\\r"))
}

#[cfg(test)]
mod tests {
    use crate::scenario::replay;

    #[test]
    fn each_expectation_can_fail() {
        for (lines, checker, what) in [
            ("a: ECHO #1\n    -> #2", "AsDocumented", "line 3: `a: ECHO #1 -> #2`: it gets #1"),
            ("a: INCR n -> :$n\na: INCR n -> :$n", "AsDocumented", "it gets :2"),
            ("a: PING\na gets nothing", "AsDocumented", "it gets +PONG"),
            ("a gets ...", "AsDocumented", "it gets nothing"),
            ("a is closed", "AsDocumented", "it stays open"),
            ("a varies: PING", "AsDocumented", "in 32 tries"),
            ("a draws 2: PING", "AsDocumented", "it gets {\"+PONG\": 200}"),
            ("a scans: SCAN $cursor", "AsDocumented", "its scan has ended"),
            ("a scans 1: SCAN $cursor", "AsDocumented", "it finds 0 names"),
            ("a within 1us: SET k 1 -> +OK", "Prompt", "it takes"),
        ] {
            let report = replay(&format!("cluster nodes=1\nopen a at n1\n{lines}"));
            let failed = report.expect("it parses").failed.unwrap_or_default();
            assert!(failed.starts_with(checker) && failed.contains(what), "{lines}: {failed}");
        }
    }
}
