//! Carries out the lines of a scenario.

use std::collections::BTreeMap;

use driftless_core::PartitionId;

use super::Error;
use super::dialog::Dialogs;
use super::syntax::{Action, Arrow, Expectation, Line, Side, Target};
use crate::check::Moment;
use crate::hardware::disk::Damage;
use crate::hardware::network::Links;
use crate::hardware::queue::{MS, SECOND, Time};
use crate::machines::damage::Files;
use crate::options::Options;
use crate::trace::{Kind, Party, Trace};
use crate::workload::padded;
use crate::world::{self, Stock, World};

/// The longest wait for the reply to a `client` line. After it the scenario goes on.
const REPLY_WAIT: Time = SECOND;
/// The longest time until each partition has a leader.
const START: Time = 20 * SECOND;

/// The keys of one command, where a line writes many at once.
const AT_ONCE: usize = 1_000;

type Failed = Option<String>;

/// Plays a scenario. `prepare` gets its cluster before that starts. Returns the first violation,
/// or else the expectation that was not met: a violation stops the cluster, and so causes those.
pub(super) fn play(
    lines: &[Line],
    world: &mut Option<World>,
    prepare: impl FnOnce(&mut World),
) -> Result<Failed, Error> {
    let Action::Cluster { options, has_timeline } = &lines[0].action else {
        unreachable!("a scenario begins with `cluster`")
    };
    let new = if *has_timeline { World::new } else { World::with_shared_streams };
    let world = world.insert(new(Options::clone(options)));
    prepare(world);
    let reads_trace =
        |line: &Line| matches!(line.action, Action::Expect { what: Expectation::Seen { .. }, .. });
    if !world.trace.enabled() && lines.iter().any(reads_trace) {
        world.trace = Trace::new(true);
    }
    let unmet = play_lines(lines, world, *has_timeline)?;
    Ok(world.violation().map(ToString::to_string).or(unmet))
}

fn play_lines(lines: &[Line], world: &mut World, has_timeline: bool) -> Result<Failed, Error> {
    let mut names = BTreeMap::new();
    let mut dialogs = Dialogs::default();
    world.start_all();
    if !has_timeline && !await_leaders(world) {
        return Ok(Some(format!("line {}: a partition has no leader", lines[0].number)));
    }
    for line in &lines[1..] {
        let error = |what| Error { line: line.number, what };
        // Lines of one moment are carried out together, before the other events of that moment.
        if let Some(at) = line.at.filter(|at| *at > world.now()) {
            world.run_until(at);
        }
        if world.violation().is_some() {
            return Ok(None);
        }
        world.trace.tell(world.now(), Party::Cluster, Kind::Script, format_args!("{}", line.text));
        if line.at.is_none() && line.action.is_part_of_story() {
            world.trace.transcript.happens(&line.text);
        }
        let mut runner = Runner { world, names: &mut names, dialogs: &mut dialogs };
        let failed = runner.act(line).map_err(error)?;
        if let Some(what) = failed {
            return Ok(Some(unmet(line, &what)));
        }
        if world.violation().is_some() {
            return Ok(None);
        }
    }
    let has_finished = lines.iter().any(|line| matches!(line.action, Action::Finish));
    if !has_finished && !world.findings.allows_forks {
        world.checkers.at_end(Moment(world.now()));
        world.check_serial_orders();
        world.judge_undos();
    }
    Ok(None)
}

fn describe_reply(reply: Option<String>) -> String {
    reply.map_or("the client has no answer".into(), |it| format!("the answer is `{it}`"))
}

fn unmet(line: &Line, what: &str) -> String {
    format!("line {}: `{}`: {what}", line.number, line.text)
}

/// Commands of one name, with these arguments.
fn named<'a>(name: &str, arguments: impl Iterator<Item = &'a [String]>) -> Vec<Vec<String>> {
    arguments.map(|arguments| [&[name.to_owned()], arguments].concat()).collect()
}

/// Waits until each partition has a leader, or its filled replicas.
fn await_leaders(world: &mut World) -> bool {
    let factor = world.options.factor;
    let led = |world: &World| world.partitions().all(|partition| world.leader(partition).is_some());
    let filled = |world: &World| world.fewest_copies().is_none_or(|it| it >= factor);
    let there = world.run_while(START, |world| led(world) && filled(world));
    world.run_until(world.now() + 100 * MS);
    there
}

/// A simulated cluster, and the names that a scenario gave to its nodes.
struct Runner<'w> {
    world: &'w mut World,
    names: &'w mut BTreeMap<String, usize>,
    dialogs: &'w mut Dialogs,
}

impl Runner<'_> {
    /// Carries out a line. `Err`: the line names something that does not exist.
    fn act(&mut self, line: &Line) -> Result<Failed, String> {
        let action = &line.action;
        match action {
            Action::Cluster { .. } => {}
            Action::OnLinks { arrows, fault, span } => {
                let links = self.arrows(arrows)?;
                self.world.apply(&world::Action::Links(links, *fault, *span));
            }
            Action::OnNodes(targets, fault) => {
                for node in self.nodes(targets)? {
                    self.world.apply(&world::Action::Node(node, *fault));
                }
            }
            Action::Export(targets, ago) => {
                let nodes = self.nodes(targets)?.iter().fold(0, |all, node| all | 1 << node);
                self.world.apply(&world::Action::Export(nodes, *ago));
            }
            Action::Apply(action) => self.world.apply(action),
            Action::OnWorld(effect) => effect(self.world),
            Action::OnNode(target, effect) => {
                let node = self.node(target)?;
                effect(self.world, node);
            }
            Action::OnLink(from, to, effect) => {
                let link = (self.node(from)?, self.node(to)?);
                effect(self.world, link);
            }
            Action::OnProcesses(targets, effect) => self.each(targets, effect)?,
            Action::Finish => self.world.finish(),
            Action::Ask { client, at, words } => self.ask(client, at.as_ref(), words, true)?,
            Action::Send { client, at, words } => self.ask(client, at.as_ref(), words, false)?,
            Action::Open { names, at, in_cluster_mode } => {
                self.open(names, at, *in_cluster_mode)?;
            }
            Action::Dialog { name, step, within } => {
                let wrong = self.dialogs.play(self.world, name, step, *within);
                return Ok(wrong.map(|(checker, what)| {
                    self.world.report_violation(checker, unmet(line, &what));
                    what
                }));
            }
            Action::ClusterMode { client } => {
                let client = self.world.named_client(client);
                self.world.in_cluster_mode(client);
            }
            Action::Fill { .. } | Action::Delete { .. } | Action::Repeat { .. } => {
                return self.many_commands(action);
            }
            Action::Name { name, target } => {
                let node = self.node(target)?;
                self.names.insert(name.clone(), node);
                self.note(&format!("{name} is n{}", node + 1));
            }
            Action::Run(span) => self.world.run_until(self.world.now() + span),
            Action::Expect { what, within } => return self.expect(what, *within),
            Action::Damage { target, how, files } => self.damage(target, *how, *files)?,
            Action::Partition(_) | Action::CopyMessages(..) | Action::Echo { .. } => {
                self.links(action)?;
            }
        }
        Ok(None)
    }

    fn links(&mut self, action: &Action) -> Result<(), String> {
        match action {
            Action::Partition(sides) => {
                let links = self.sides(sides)?;
                self.world.cut(links);
            }
            Action::CopyMessages(arrows, span) => {
                let links = self.arrows(arrows)?;
                self.world.copy_messages(links, *span);
            }
            Action::Echo { from, to, kind } => {
                let link = (self.node(from)?, self.node(to)?);
                if !self.world.echo_copies(link, kind.as_deref()) {
                    return Err("no such message of this link was copied".into());
                }
            }

            _ => unreachable!("only actions on links come here"),
        }
        Ok(())
    }

    fn damage(&mut self, target: &Target, how: Damage, files: Files) -> Result<(), String> {
        let node = self.node(target)?;
        if self.world.is_up(node) {
            return Err(format!("n{} runs, but disks are read only at a start", node + 1));
        }
        self.world.damage_files(node, how, files);
        Ok(())
    }

    fn each(&mut self, targets: &[Target], act: impl Fn(&mut World, usize)) -> Result<(), String> {
        for node in self.nodes(targets)? {
            act(self.world, node);
        }
        self.world.run_until(self.world.now() + 1);
        Ok(())
    }

    fn nodes(&mut self, targets: &[Target]) -> Result<Vec<usize>, String> {
        let mut nodes = Vec::new();
        for target in targets {
            match target {
                // `all` covers the highest number of nodes, and there may be fewer.
                Target::Node(node) if *node >= self.world.options.nodes && targets.len() > 1 => {}
                target => nodes.push(self.node(target)?),
            }
        }
        Ok(nodes)
    }

    fn arrows(&mut self, arrows: &[Arrow]) -> Result<Links, String> {
        let mut links = Links::NONE;
        for Arrow { from, to, both } in arrows {
            let senders = self.side(from, to)?;
            let receivers = self.side(to, from)?;
            let pairs =
                senders.iter().flat_map(|from| receivers.iter().map(move |to| (*from, *to)));
            for (from, to) in pairs.filter(|(from, to)| from != to) {
                links.add(if *both { Links::both(from, to) } else { Links::one(from, to) });
            }
        }
        Ok(links)
    }

    /// The nodes at one end of an arrow.
    fn side(&mut self, side: &Side, other: &Side) -> Result<Vec<usize>, String> {
        let others = match (side, other) {
            (Side::Nodes(targets), _) => return self.nodes(targets),
            (Side::Rest, Side::Nodes(targets)) => self.nodes(targets)?,
            (Side::Rest, Side::Rest) => Vec::new(),
        };
        Ok((0..self.world.options.nodes).filter(|node| !others.contains(node)).collect())
    }

    fn open(&mut self, names: &[String], at: &Target, in_cluster_mode: bool) -> Result<(), String> {
        let node = self.node(at)?;
        if !self.world.is_up(node) {
            return Err(format!("n{} does not run", node + 1));
        }
        for (name, engine) in names.iter().zip((0..self.world.options.engines.into()).cycle()) {
            self.dialogs.open(self.world, name, (node, engine), in_cluster_mode);
        }
        Ok(())
    }

    fn ask(
        &mut self,
        name: &str,
        at: Option<&Target>,
        words: &[String],
        waits: bool,
    ) -> Result<(), String> {
        let client = self.world.named_client(name);
        let node = match at {
            Some(target) => self.node(target)?,
            None => self.world.connection(client).unwrap_or(self.any_up()?),
        };
        if !self.world.connect(client, node) {
            self.note(&format!("n{} refuses the connection", node + 1));
            return Ok(());
        }
        self.world.take_reply(client);
        let words: Vec<_> = words.iter().map(String::as_str).collect();
        self.world.send_line(client, name, &words);
        if waits {
            let until = self.world.now() + REPLY_WAIT;
            self.world.run_while(until, |world| !world.waits(client));
            self.world.show_no_reply(client);
        }
        Ok(())
    }

    fn many_commands(&mut self, action: &Action) -> Result<Failed, String> {
        let key = |number: u64| format!("fill{number}");
        let pair = |number: u64, bytes: usize| [key(number), padded(number, bytes)];
        let (client, commands, pace) = match action {
            Action::Fill { client, count, bytes, at_once } => {
                let words: Vec<_> = (0..*count).flat_map(|number| pair(number, *bytes)).collect();
                let (name, keys) = if *at_once { ("MSET", AT_ONCE) } else { ("SET", 1) };
                (client, named(name, words.chunks(2 * keys)), None)
            }
            Action::Delete { client, count } => {
                let words: Vec<_> = (0..*count).map(key).collect();
                (client, named("DEL", words.chunks(AT_ONCE)), None)
            }
            Action::Repeat { client, count, every, within, words } => {
                let numbered = |number: u64| {
                    words.iter().map(|word| word.replace('$', &number.to_string())).collect()
                };
                (client, (0..*count).map(numbered).collect(), Some((*every, *within)))
            }
            _ => unreachable!("only actions with many commands come here"),
        };
        let client = self.world.named_client(client);
        let node = self.world.connection(client).unwrap_or(self.any_up()?);
        if !self.world.connect(client, node) {
            return Ok(Some("no node accepts the connection".into()));
        }
        self.world.trace.set_quiet(true);
        let failed = commands.iter().find_map(|words| self.one_of_many(client, words, pace));
        self.world.trace.set_quiet(false);
        Ok(failed)
    }

    /// Sends a command and waits for its reply. `pace`: the time until the next command, and the
    /// time within which this one has to succeed.
    fn one_of_many(
        &mut self,
        client: usize,
        words: &[String],
        pace: Option<(Time, Time)>,
    ) -> Failed {
        let sent = self.world.now();
        let (every, within) = pace.unwrap_or((0, 10 * SECOND));
        self.world.take_reply(client);
        self.world.send_words(client, &words.iter().map(String::as_str).collect::<Vec<_>>());
        if !self.world.run_while(sent + within, |world| !world.waits(client)) {
            return Some(format!("{} was not answered", words[0]));
        }
        let reply = self.world.last_reply(client);
        if pace.is_some() && reply.as_ref().is_none_or(|reply| reply.starts_with('-')) {
            return Some(format!("the answer to {} is {reply:?}", words[0]));
        }
        self.world.run_until(sent + every);
        None
    }

    fn sides(&mut self, sides: &[Side]) -> Result<Links, String> {
        let nodes = self.world.options.nodes;
        let mut place = vec![None; nodes];
        for (at, side) in sides.iter().enumerate() {
            if let Side::Nodes(nodes) = side {
                for target in nodes {
                    place[self.node(target)?] = Some(at);
                }
            }
        }
        let rest = sides.iter().position(|side| *side == Side::Rest);
        let mut links = Links::NONE;
        for from in 0..nodes {
            for to in 0..nodes {
                let a = place[from].or(rest);
                let b = place[to].or(rest);
                if a.is_none() || b.is_none() {
                    return Err("a partition must put each node on a side".into());
                }
                if a != b {
                    links.add(Links::one(from, to));
                }
            }
        }
        Ok(links)
    }

    fn expect(&mut self, what: &Expectation, within: Time) -> Result<Failed, String> {
        let until = self.world.now() + within;
        Ok(match what {
            Expectation::Converged => {
                self.world.run_while(until, |world| world.unsettled().is_none());
                let unsettled = self.world.unsettled();
                if unsettled.is_none() {
                    self.world.check_eventual();
                }
                unsettled
            }
            Expectation::Has { target, count, stock } => {
                self.await_stock(target.as_ref(), (*count, *stock), until)?
            }
            Expectation::KeepsFree { target, bytes } => {
                let node = self.node(target)?;
                let has_less = self.world.run_while(until, |world| world.free_disk(node) < *bytes);
                has_less.then(|| format!("n{} has {} free", node + 1, self.world.free_disk(node)))
            }
            Expectation::Copies(count) => {
                let there =
                    self.world.run_while(until, |world| world.fewest_copies() >= Some(*count));
                (!there).then(|| format!("a partition has {:?}", self.world.fewest_copies()))
            }
            Expectation::Leader { partition, target } => {
                let wanted = match target {
                    Some((target, is)) => Some((self.node(target)?, *is)),
                    None => None,
                };
                let partition = PartitionId(*partition);
                let fits = |world: &World| {
                    let leader = world.leader(partition);
                    leader.is_some() && wanted.is_none_or(|(node, is)| (leader == Some(node)) == is)
                };
                let there = self.world.run_while(until, fits);
                let leader = self.world.leader(partition).map(|node| node + 1);
                (!there).then(|| format!("the leader is {leader:?}"))
            }
            Expectation::Says { client, reply, is_exact } => {
                let client = self.world.named_client(client);
                self.world.run_while(until, |world| !world.waits(client));
                let got = self.world.last_reply(client);
                let fits = got.as_deref().is_some_and(|got| {
                    if *is_exact { got == reply } else { got.starts_with(reply.as_str()) }
                });
                (!fits).then(|| describe_reply(got))
            }
            Expectation::Waits(client) => {
                let client = self.world.named_client(client);
                let got = self.world.last_reply(client);
                (!self.world.waits(client)).then(|| describe_reply(got))
            }
            Expectation::Sees { target, other, liveness } => {
                let target = self.node(target)?;
                let other = self.node(other)?;
                let fits = |world: &World| world.opinion(target, other) == Some(*liveness);
                let there = self.world.run_while(until, fits);
                (!there).then(|| format!("its view is {:?}", self.world.opinion(target, other)))
            }
            Expectation::Reached(state) => {
                let there = self.world.run_while(until, |world| state.was_reached(world));
                (!there).then(|| "the run has missed that state".to_string())
            }
            Expectation::Seen { text, seen } => {
                let has = |world: &World| world.trace.has_line_with(text);
                if *seen {
                    self.world.run_while(until, has);
                }
                (has(self.world) != *seen).then(|| "the trace does not match".to_string())
            }
        })
    }

    fn await_stock(
        &mut self,
        target: Option<&Target>,
        (count, stock): (u64, Stock),
        until: Time,
    ) -> Result<Failed, String> {
        let chosen = target.map(|target| self.node(target)).transpose()?;
        let other = |world: &World| {
            let counts = |node: &usize| chosen.map_or(world.is_up(*node), |chosen| chosen == *node);
            let mut nodes = (0..world.options.nodes).filter(counts);
            nodes.find(|node| !world.is_up(*node) || world.stock(*node, stock) != count)
        };
        self.world.run_while(until, |world| other(world).is_none());
        Ok(other(self.world)
            .map(|node| format!("n{} has {}", node + 1, self.world.stock(node, stock))))
    }

    fn node(&mut self, target: &Target) -> Result<usize, String> {
        let leader = |partition: u32| self.world.leader(PartitionId(partition));
        let mut others = (0..self.world.options.nodes).filter(|&node| leader(1) != Some(node));
        let found = match target {
            Target::Node(node) => (*node < self.world.options.nodes).then_some(*node),
            Target::Leader(partition) => leader(*partition),
            Target::Follower => others.next(),
            Target::LastFollower => others.next_back(),
            Target::Named(name) => self.names.get(name).copied(),
        };
        found.ok_or_else(|| match target {
            Target::Node(node) => format!("no such node: n{}", node + 1),
            Target::Leader(partition) => format!("no such node: leader p{partition}"),
            Target::Follower => "no such node: follower".to_owned(),
            Target::LastFollower => "no such node: last-follower".to_owned(),
            Target::Named(name) => format!("no such node: {name}"),
        })
    }

    fn any_up(&self) -> Result<usize, String> {
        let mut nodes = 0..self.world.options.nodes;
        nodes.find(|&node| self.world.is_up(node)).ok_or_else(|| "no node runs".to_string())
    }

    fn note(&mut self, what: &str) {
        let now = self.world.now();
        self.world.trace.note(now, format_args!("{what}"));
    }
}
