//! Parses the text of a scenario. An error names its line.

use driftless_core::headroom::Policy;
use driftless_core::time::Span;
use driftless_core::{Liveness, PartitionId};

use super::dialog::step;
use super::faults::damage;
use super::state::State;
use super::syntax::{Action, Expectation, Line, Side, Target};
use super::{Error, settings};
use crate::hardware::network::{Links, MAX_NODES, NetworkSettings};
use crate::hardware::queue::{MS, SECOND, Time};
use crate::machines::damage::Files;
use crate::settings::Value as _;
use crate::world::{self, Absence, NodeFault, Remedy, Stock, Stop, World};

pub(super) type Parsed<T> = Result<T, String>;

/// The longest wait for an expectation, unless the scenario sets another one.
const TIMEOUT: Time = 10 * SECOND;

/// Parses a whole scenario.
pub(super) fn parse(text: &str) -> Result<Vec<Line>, Error> {
    let mut lines = Vec::new();
    let mut names = Vec::new();
    let mut settings = Vec::new();
    let mut open = Vec::new();
    let mut numbered = (1..).zip(text.lines()).peekable();
    while let Some((number, whole)) = numbered.next() {
        let text = whole.split('#').next().unwrap_or_default().trim();
        let error = |what: &str| Error { line: number, what: what.into() };
        let name = text.split([' ', ':']).next().unwrap_or_default().to_owned();
        if open.contains(&name) {
            let mut text = whole.trim().to_owned();
            while let Some((_, more)) = numbered.next_if(|(_, it)| it.starts_with("    ")) {
                text.extend([" ", more.trim()]);
            }
            let (step, within) = step::parse(&text[name.len()..]).map_err(|what| error(&what))?;
            let action = Action::Dialog { name, step, within };
            lines.push(Line { number, text, at: None, action });
            continue;
        }
        let mut parser = Parser { words: tokens(text), at: 0, names: &names };
        let (at, action) = match (parser.peek(), lines.len()) {
            (None, _) => continue,
            (Some("cluster"), 0) | (Some("set" | "workload"), 1) => {
                settings.extend(parser.words.drain(1..));
                lines.clear();
                (None, settings::cluster(&settings))
            }
            (_, 0) => return Err(error("a scenario must begin with `cluster`")),
            (Some("cluster"), _) => return Err(error("`cluster` may appear only once")),
            (Some("set" | "workload"), _) => return Err(error("settings must follow `cluster`")),
            _ => (parser.moment().map_err(|what| error(&what))?, parser.line(text)),
        };
        let action = action.map_err(|what| error(&what))?;
        if let Action::Name { name, .. } = &action {
            names.push(name.clone());
        } else if let Action::Open { names, .. } = &action {
            open.extend_from_slice(names);
        }
        lines.push(Line { number, text: text.to_string(), at, action });
    }
    let Some(Line { number, action: Action::Cluster { options, .. }, .. }) = lines.first() else {
        return Err(Error { line: 1, what: "the scenario is empty".into() });
    };
    settings::check(options).map_err(|what| Error { line: *number, what })?;
    Ok(lines)
}

/// Splits a line into words, with `|` as a word of its own.
fn tokens(text: &str) -> Vec<String> {
    text.replace('|', " | ").split_whitespace().map(ToString::to_string).collect()
}

pub(super) struct Parser<'n> {
    pub(super) words: Vec<String>,
    at: usize,
    names: &'n [String],
}

impl Parser<'_> {
    /// The moment of a line that begins with `at`.
    fn moment(&mut self) -> Parsed<Option<Time>> {
        if self.optional("at") { span(&self.word()?).map(Some) } else { Ok(None) }
    }

    fn line(mut self, text: &str) -> Parsed<Action> {
        let verb = self.word()?;
        let lasts = self.words[self.at..].iter().nth_back(1).is_some_and(|word| word == "for");
        let action = match verb.as_str() {
            "client" | "send" => return self.command(text, verb == "client"),
            "cluster-mode" => Action::ClusterMode { client: self.word()? },
            "repeat" => return self.repeat(text),
            "open" => self.open()?,
            "fill" => self.fill()?,
            "delete" => {
                let client = self.word()?;
                let count = number(&self.word()?)?;
                self.expect("keys")?;
                Action::Delete { client, count }
            }
            "name" => {
                let name = self.word()?;
                self.expect("=")?;
                Action::Name { name, target: self.target()? }
            }
            "partition" => Action::Partition(self.sides()?),
            "expect" => self.expectation()?,
            "heal" => Action::Apply(world::Action::Heal),
            "run" => Action::Run(span(&self.word()?)?),
            "background-faults" => on_world(World::let_background_faults_in),
            "drawn-faults" => on_world(World::let_faults_in),
            "end" => Action::Run(0),
            "finish" => Action::Finish,
            "slow-disks" => {
                let sync = span(&self.word()?)?;
                on_world(move |world| world.slow_down_disks(sync))
            }
            "upgrade" => Action::Apply(world::Action::Upgrade),
            "export" => self.export()?,
            "rush" => Action::OnNodes(self.targets()?, NodeFault::Rush),
            "visit" => self.visit()?,
            "catch-up" => self.catch_up()?,
            "fill-disk" => self.fill_disk()?,
            "judge-acks" => on_world(World::judge_acknowledgements),
            "watch-disks" => on_world(World::watch_disks),
            "allow-forks" => on_world(World::allow_forks),
            "judge-histories" => on_world(World::judge_histories),
            "read-after-wait" => on_world(World::read_after_wait),
            "limit-disk" => {
                let target = self.target()?;
                let bytes = number(&self.word()?)?;
                on_node(target, move |world, node| world.limit_disk(node, bytes))
            }
            "limit-disks" => {
                number(&self.word()?).map(|it| on_world(move |world| world.limit_disks(it)))?
            }
            _ if lasts => {
                self.words = tokens(&text.replace(',', " , "));
                self.lasting_fault(&verb)?
            }
            _ => self.fault(&verb)?,
        };
        self.end()?;
        Ok(action)
    }

    /// Lines about links, processes, clocks and disks.
    fn fault(&mut self, verb: &str) -> Parsed<Action> {
        Ok(match verb {
            "cut" => self.on_link("->", |world, (from, to)| world.cut(Links::one(from, to)))?,
            "hold" => self.on_link("->", |world, (from, to)| world.hold(Links::one(from, to)))?,
            "echo" => {
                let from = self.target()?;
                let to = self.arrow("->")?;
                let kind = if self.optional("only") { Some(self.word()?) } else { None };
                Action::Echo { from, to, kind }
            }
            "bridge" => on_node(self.target()?, World::cut_bridge),
            "flap" => {
                let a = self.target()?;
                let b = self.arrow("<->")?;
                let span = span(&self.word()?)?;
                Action::OnLink(a, b, Box::new(move |it, (a, b)| it.flap(Links::both(a, b), span)))
            }
            "slow" => on_node(self.target()?, |world, node| {
                world.slow_down(Links::of(node, world.options.nodes));
            }),
            "reset" => self.on_link("<->", |world, (a, b)| world.break_connection(a, b))?,
            "refuse" => self.on_link("->", |world, (a, b)| world.refuse_connection(a, b))?,
            "loss" => set_network(percent(&self.word()?)?, |it| &mut it.loss),
            "latency" => set_network(span(&self.word()?)?, |it| &mut it.latency),
            "duplication" => set_network(percent(&self.word()?)?, |it| &mut it.duplication),
            "reordering" => set_network(bool::read(&self.word()?)?, |it| &mut it.reordering),
            "lose" => self.word().map(|kind| on_world(move |world| world.lose_kind(&kind)))?,
            "crash" => on_each(self.targets()?, |world, node| world.stop(node, Stop::Killed)),
            "power-cut" => on_each(self.targets()?, |world, node| world.stop(node, Stop::PowerCut)),
            "start" | "restart" => on_each(self.targets()?, applying(NodeFault::Start)),
            "accept-loss" => on_each(self.targets()?, World::start_accepting_loss),
            "pause" => on_each([self.target()?], World::pause),
            "resume" => on_each([self.target()?], World::resume),
            "graceful-restart" => Action::OnNodes(vec![self.target()?], NodeFault::GracefulRestart),
            "new-address" => Action::OnNodes(self.targets()?, NodeFault::NewAddress),
            "move" => Action::OnNodes(self.targets()?, NodeFault::Move),
            "foreign-datagram" => Action::OnNodes(self.targets()?, NodeFault::ForeignDatagram),
            "corrupt-memory" => on_each([self.target()?], applying(NodeFault::CorruptMemory)),
            "limit-memory" => {
                let target = self.target()?;
                let bytes = number(&self.word()?)?;
                let policy = self.word().map_or(Ok(Policy::NoEviction), |it| Policy::read(&it))?;
                on_each([target], move |world, node| world.limit_memory(node, bytes, policy))
            }
            "clock" => self.clock()?,
            "drift" => {
                let target = self.target()?;
                let ppm = drift(&self.word()?)?;
                on_node(target, move |world, node| world.drift(node, ppm))
            }
            "disk" => self.disk()?,
            other => return Err(format!("unknown action `{other}`")),
        })
    }

    fn on_link(&mut self, arrow: &str, effect: fn(&mut World, (usize, usize))) -> Parsed<Action> {
        Ok(Action::OnLink(self.target()?, self.arrow(arrow)?, Box::new(effect)))
    }

    fn command(mut self, text: &str, waits: bool) -> Parsed<Action> {
        let words = self.take_command(text)?;
        let client = self.word()?;
        let at = if self.optional("at") { Some(self.target()?) } else { None };
        self.end()?;
        Ok(if waits {
            Action::Ask { client, at, words }
        } else {
            Action::Send { client, at, words }
        })
    }

    fn repeat(mut self, text: &str) -> Parsed<Action> {
        let words = self.take_command(text)?;
        let client = self.word()?;
        let count = number(&self.word()?)?;
        self.expect("times")?;
        self.expect("every")?;
        let every = span(&self.word()?)?;
        let within = if self.optional("within") { span(&self.word()?)? } else { TIMEOUT };
        self.end()?;
        Ok(Action::Repeat { client, count, every, within, words })
    }

    /// The words behind the colon. Only those before it remain to be parsed.
    fn take_command(&mut self, text: &str) -> Parsed<Vec<String>> {
        let (head, command) = text.split_once(':').ok_or("expected `:` before the command")?;
        self.words = tokens(head);
        command_words(command)
    }

    fn open(&mut self) -> Parsed<Action> {
        let mut names = vec![self.word()?];
        while !self.optional("at") {
            names.push(self.word()?);
        }
        let at = self.target()?;
        Ok(Action::Open { names, at, in_cluster_mode: self.optional("cluster-mode") })
    }

    fn fill(&mut self) -> Parsed<Action> {
        let client = self.word()?;
        let count = number(&self.word()?)?;
        self.expect("keys")?;
        self.expect("of")?;
        let bytes = number(&self.word()?)? as usize;
        self.expect("bytes")?;
        let at_once = self.optional("at");
        if at_once {
            self.expect("once")?;
        }
        Ok(Action::Fill { client, count, bytes, at_once })
    }

    fn fill_disk(&mut self) -> Parsed<Action> {
        let target = self.target()?;
        self.expect("until")?;
        let remedy = match self.word()?.as_str() {
            "space" => Remedy::Space,
            "deletes" => Remedy::Deletes,
            other => return Err(format!("expected space or deletes, not `{other}`")),
        };
        Ok(on_node(target, move |world, node| world.fill_disk(node, remedy)))
    }

    fn catch_up(&mut self) -> Parsed<Action> {
        let target = self.target()?;
        self.expect("after")?;
        let absence = match self.word()?.as_str() {
            "short-absence" => Absence::Short,
            "long-absence" => Absence::Long,
            "wipe" => Absence::Wipe,
            other => {
                return Err(format!("expected short-absence, long-absence or wipe, not `{other}`"));
            }
        };
        Ok(on_node(target, move |world, node| world.catch_up(node, absence)))
    }

    fn sides(&mut self) -> Parsed<Vec<Side>> {
        let mut sides = vec![self.side()?];
        while self.optional("|") {
            sides.push(self.side()?);
        }
        if sides.len() < 2 {
            return Err("a partition needs at least two sides: `n1 | n2 n3`".into());
        }
        Ok(sides)
    }

    fn clock(&mut self) -> Parsed<Action> {
        let target = self.target()?;
        let word = self.word()?;
        Ok(match word.as_str() {
            "freeze" => on_node(target, |world, node| world.freeze_clock(node, true)),
            "thaw" => on_node(target, |world, node| world.freeze_clock(node, false)),
            "off" => Action::OnNodes(vec![target], self.clock_error()?),
            other => {
                let wrong = format!("expected +5s, -5s, freeze or thaw instead of `{other}`");
                let milliseconds = step(other)?.ok_or(wrong)?;
                on_node(target, move |world, node| world.step_clock(node, milliseconds))
            }
        })
    }

    fn disk(&mut self) -> Parsed<Action> {
        let target = self.target()?;
        let fault = match self.word()?.as_str() {
            name if let Some(how) = damage(name) => {
                return Ok(Action::Damage { target, how, files: self.files() });
            }
            "stall" => NodeFault::StallDisk(span(&self.word()?)?),
            "bad-read" => return Ok(on_node(target, World::spoil_next_read)),
            "copy" => NodeFault::CopyDisk,
            "sync-error" => NodeFault::SyncError,
            "no-space" => NodeFault::NoSpace,
            other => return Err(format!("unknown disk action `{other}`")),
        };
        Ok(Action::OnNodes(vec![target], fault))
    }

    fn expectation(&mut self) -> Parsed<Action> {
        let word = self.word()?;
        let what = match word.as_str() {
            "converged" => Expectation::Converged,
            "copies" => Expectation::Copies(number(&self.word()?)? as usize),
            "leader" => {
                let partition = self.partition().unwrap_or(1);
                let target = if self.optional("is") {
                    let other = self.optional("not");
                    Some((self.target()?, !other))
                } else {
                    None
                };
                Expectation::Leader { partition, target }
            }
            "reached" => Expectation::Reached(State::named(&self.word()?)?),
            "seen" | "unseen" => {
                let text = self.until_within();
                Expectation::Seen { text, seen: word == "seen" }
            }
            client if self.peek() == Some("says") => {
                self.at += 1;
                // With nothing after it, `exactly` is the expected reply itself.
                let text = self.until_within();
                let exact = text.strip_prefix("exactly ");
                let reply = exact.unwrap_or(&text).to_owned();
                Expectation::Says { client: client.to_string(), reply, is_exact: exact.is_some() }
            }
            client if self.peek() == Some("waits") => {
                self.at += 1;
                Expectation::Waits(client.to_string())
            }
            _ if self.peek() == Some("keeps") => {
                self.at -= 1;
                let target = self.target()?;
                self.at += 1;
                let bytes = number(&self.word()?)?;
                self.expect("free")?;
                Expectation::KeepsFree { target, bytes }
            }
            _ if self.peek() == Some("has") => {
                self.at -= 1;
                let target = if self.optional("each") { None } else { Some(self.target()?) };
                self.at += 1;
                let count = number(&self.word()?)?;
                let stock = stock(&self.word()?)?;
                Expectation::Has { target, count, stock }
            }
            _ => {
                self.at -= 1;
                let target = self.target()?;
                self.expect("sees")?;
                let other = self.target()?;
                Expectation::Sees { target, other, liveness: liveness(&self.word()?)? }
            }
        };
        let within = if self.optional("within") { span(&self.word()?)? } else { TIMEOUT };
        Ok(Action::Expect { what, within })
    }

    fn until_within(&mut self) -> String {
        let mut text: Vec<&str> = Vec::new();
        while self.at < self.words.len() && self.words[self.at] != "within" {
            text.push(&self.words[self.at]);
            self.at += 1;
        }
        text.join(" ")
    }

    pub(super) fn target(&mut self) -> Parsed<Target> {
        let word = self.word()?;
        if let Some(node) = word.strip_prefix('n').and_then(|digits| digits.parse::<usize>().ok()) {
            let node = node.checked_sub(1).ok_or("nodes count from n1")?;
            return Ok(Target::Node(node));
        }
        match word.as_str() {
            "leader" => Ok(Target::Leader(self.partition().unwrap_or(1))),
            "follower" => Ok(Target::Follower),
            "last-follower" => Ok(Target::LastFollower),
            name if self.names.iter().any(|known| known == name) => Ok(Target::Named(word)),
            other => Err(format!("`{other}` is not a node")),
        }
    }

    pub(super) fn targets(&mut self) -> Parsed<Vec<Target>> {
        if self.optional("all") {
            return Ok((0..MAX_NODES).map(Target::Node).collect());
        }
        let mut targets = vec![self.target()?];
        while self.at < self.words.len() {
            targets.push(self.target()?);
        }
        Ok(targets)
    }

    fn arrow(&mut self, arrow: &str) -> Parsed<Target> {
        self.expect(arrow)?;
        self.target()
    }

    /// The end of `disk n1 rot p2` or `disk n1 rot log`.
    fn files(&mut self) -> Files {
        if self.optional("log") {
            return Files::Segments;
        }
        self.partition().map_or(Files::Any, |id| Files::Snapshots(PartitionId(id)))
    }

    fn partition(&mut self) -> Option<u32> {
        let partition = self.peek()?.strip_prefix('p')?.parse().ok()?;
        self.at += 1;
        Some(partition)
    }

    pub(super) fn peek(&self) -> Option<&str> {
        self.words.get(self.at).map(String::as_str)
    }

    pub(super) fn word(&mut self) -> Parsed<String> {
        let word = self.words.get(self.at).ok_or("the line ends too early")?;
        self.at += 1;
        Ok(word.clone())
    }

    pub(super) fn optional(&mut self, word: &str) -> bool {
        let there = self.peek() == Some(word);
        self.at += usize::from(there);
        there
    }

    pub(super) fn expect(&mut self, word: &str) -> Parsed<()> {
        if self.optional(word) {
            return Ok(());
        }
        let found = self.peek().unwrap_or("the end of the line");
        Err(format!("expected `{word}` instead of `{found}`"))
    }

    fn end(&self) -> Parsed<()> {
        self.peek().map_or(Ok(()), |word| Err(format!("unexpected `{word}` at the end")))
    }
}

fn on_world(effect: impl Fn(&mut World) + 'static) -> Action {
    Action::OnWorld(Box::new(effect))
}

fn on_node(target: Target, effect: impl Fn(&mut World, usize) + 'static) -> Action {
    Action::OnNode(target, Box::new(effect))
}

fn on_each(all: impl Into<Vec<Target>>, effect: impl Fn(&mut World, usize) + 'static) -> Action {
    Action::OnProcesses(all.into(), Box::new(effect))
}

fn applying(fault: NodeFault) -> impl Fn(&mut World, usize) {
    move |world, node| world.apply(&world::Action::Node(node, fault))
}

fn set_network<T: Copy + 'static>(value: T, field: fn(&mut NetworkSettings) -> &mut T) -> Action {
    on_world(move |world| *field(world.network_settings()) = value)
}

/// The words of a command. Double quotes keep words together, but stay within a word, as in JSON.
pub(super) fn command_words(command: &str) -> Parsed<Vec<String>> {
    let mut words = Vec::new();
    let mut rest = command.trim_start();
    while !rest.is_empty() {
        let after = if let Some(quoted) = rest.strip_prefix('"') {
            let (word, after) = quoted.split_once('"').unwrap_or((quoted, ""));
            words.push(word.to_owned());
            after
        } else {
            let (word, after) = rest.split_once(char::is_whitespace).unwrap_or((rest, ""));
            words.push(repeated(word));
            after
        };
        rest = after.trim_start();
    }
    if words.is_empty() { Err("expected a command after `:`".into()) } else { Ok(words) }
}

/// A word of a command: `x*5000` stands for 5,000 times x.
fn repeated(word: &str) -> String {
    let count = word.strip_prefix("x*").and_then(|count| count.parse().ok());
    count.map_or_else(|| word.to_owned(), |count| "x".repeat(count))
}

pub(super) fn number(word: &str) -> Parsed<u64> {
    word.parse().map_err(|_| format!("`{word}` is not a number"))
}

fn percent(word: &str) -> Parsed<u64> {
    let digits = word.strip_suffix('%').ok_or_else(|| format!("`{word}` is not a percentage"))?;
    let percent = number(digits)?;
    if percent > 100 { Err("a percentage is at most 100".into()) } else { Ok(percent * 100) }
}

pub(super) fn span(word: &str) -> Parsed<Time> {
    Span::read(word).map(|span| span.0)
}

/// The milliseconds of a duration with a sign; nothing if it has no sign.
pub(super) fn step(word: &str) -> Parsed<Option<i64>> {
    let Some(rest) = word.strip_prefix(['+', '-']) else { return Ok(None) };
    let milliseconds = (span(rest)? / MS) as i64;
    Ok(Some(if word.starts_with('-') { -milliseconds } else { milliseconds }))
}

pub(super) fn drift(word: &str) -> Parsed<i64> {
    let digits = word.strip_suffix("ppm").ok_or("a drift must end in ppm")?;
    let ppm = digits.parse().map_err(|_| format!("`{word}` is not a drift"))?;
    if ppm <= -1_000_000 { Err("a clock cannot run backwards".into()) } else { Ok(ppm) }
}

fn stock(word: &str) -> Parsed<Stock> {
    match word {
        "replicas" => Ok(Stock::Replicas),
        "keys" => Ok(Stock::Keys),
        "tombstones" => Ok(Stock::Tombstones),
        other => Err(format!("expected replicas, keys or tombstones instead of `{other}`")),
    }
}

fn liveness(word: &str) -> Parsed<Liveness> {
    match word {
        "alive" => Ok(Liveness::Alive),
        "suspect" => Ok(Liveness::Suspect),
        "dead" => Ok(Liveness::Dead),
        "left" => Ok(Liveness::Left),
        other => Err(format!("expected alive, suspect, dead or left instead of `{other}`")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_name_the_line_and_the_mistake() {
        let check = |text: &str, line: usize, what: &str| {
            let error = parse(text).err().expect(text);
            assert_eq!((error.line, error.what.as_str()), (line, what), "{text}");
        };
        check("", 1, "the scenario is empty");
        check("# only this\n\nheal", 3, "a scenario must begin with `cluster`");
        check("cluster nodes=3\ncluster", 2, "`cluster` may appear only once");
        check("cluster nodes=9", 1, "a cluster has 1 to 8 nodes");
        check("cluster nodes", 1, "`nodes` is not name=value");
        check("cluster size=3", 1, "unknown setting `size`");
        check("cluster eventual=0,8-5", 1, "`8-5` is not a range of keyspaces from 0 to 15");
        check(
            "cluster\nexpect n1 has 2 cats",
            2,
            "expected replicas, keys or tombstones instead of `cats`",
        );
        check("cluster\nheal\nset lease=1s", 3, "settings must follow `cluster`");
        check("cluster\nworkload size=3", 2, "unknown setting `size`");
        check("cluster\nat 1s", 2, "the line ends too early");
        check("cluster\nresume n1 for 1s", 2, "`resume` takes no `for`");
        check("cluster\ncut n1 -> for 1s", 2, "the line ends too early");
        check("cluster\nvisit n1 to read x", 2, "`x` is not a key from s0 to s255");
        check("cluster\nrun 6", 2, "`6` is not a duration such as 250ms or 6s");
        check("cluster\ncrash x1", 2, "`x1` is not a node");
        check("cluster\ncrash n0", 2, "nodes count from n1");
        check("cluster\npartition n1 n2", 2, "a partition needs at least two sides: `n1 | n2 n3`");
        check("cluster\ncut n1 n2", 2, "expected `->` instead of `n2`");
        check("cluster\nheal all", 2, "unexpected `all` at the end");
        check("cluster\nclient c1 SET a 1", 2, "expected `:` before the command");
        check("cluster\nopen a at n1\na sings", 3, "unknown action `sings` of a connection");
        check("cluster\ndance n1", 2, "unknown action `dance`");
        check("cluster\ndisk n1 melt", 2, "unknown disk action `melt`");
        check("cluster\nclock n1 5s", 2, "expected +5s, -5s, freeze or thaw instead of `5s`");
        check(
            "cluster\nexpect n1 sees n2 ill",
            2,
            "expected alive, suspect, dead or left instead of `ill`",
        );
    }

    #[test]
    fn names_are_known_from_their_line_on() {
        assert!(parse("cluster\nname old = leader p1\ncrash old").is_ok());
        assert!(parse("cluster\ncrash old\nname old = leader").is_err());
    }

    #[test]
    fn commands_keep_their_words_and_settings_their_units() {
        let lines =
            parse("cluster nodes=5 patience=500ms\nclient c1 at n2: SET a |b|").expect("it parses");
        let Action::Cluster { options, .. } = &lines[0].action else { panic!() };
        assert_eq!((options.nodes, options.factor), (5, 3));
        assert_eq!(options.timing.request_timeout, Span::millis(500));
        let Action::Ask { client, at, words } = &lines[1].action else { panic!() };
        assert_eq!((client.as_str(), at), ("c1", &Some(Target::Node(1))));
        assert_eq!(words, &["SET", "a", "|b|"]);
    }
}
