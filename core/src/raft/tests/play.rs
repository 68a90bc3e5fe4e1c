//! Plays a story line by line. `stories/README.md` describes the lines.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use alloc::{format, vec};

use super::safety::Safety;
use crate::config::{EngineConfig, Fsync};
use crate::ids::{ClusterId, Epoch, Index, NodeId};
use crate::raft::Raft;
use crate::raft::harness::{Node, Sent, show};
use crate::time::{Instant, Span};

/// A link from one node to another.
type Link = (NodeId, NodeId);
type Played = Result<(), String>;

/// Turns after which nodes that still have something to do never come to rest.
const MAX_TURNS: usize = 10_000;

/// Plays a story; returns what happened, or with it the reason why the story fails.
pub(super) fn play(story: &str) -> Result<String, String> {
    let mut cluster = Cluster::default();
    for (at, text) in story.lines().enumerate() {
        let text = text.split('#').next().unwrap_or_default().trim();
        let words: Vec<&str> = text.split_whitespace().collect();
        if words.is_empty() {
            continue;
        }
        cluster.trace.push(text.into());
        if let Err(why) = cluster.play(&words) {
            let trace = cluster.trace.join("\n");
            return Err(format!("{trace}\nline {}: `{text}`: {why}", at + 1));
        }
        cluster.show_changes();
    }
    Ok(cluster.trace.join("\n"))
}

/// All nodes and the links between them.
#[derive(Default)]
struct Cluster {
    nodes: Vec<Node>,
    /// Messages on their way.
    links: BTreeMap<Link, Vec<Vec<u8>>>,
    /// Messages that are late.
    held: BTreeMap<Link, Vec<Vec<u8>>>,
    cut: BTreeSet<Link>,
    safety: Safety,
    /// The lines of the story, each with what followed from it.
    trace: Vec<String>,
    /// Messages are not shown.
    quiet: bool,
    /// The state of each node as shown last.
    shown: Vec<Vec<String>>,
}

impl Cluster {
    fn play(&mut self, words: &[&str]) -> Played {
        match *words {
            ["cluster", ref settings @ ..] => self.begin(settings),
            ["expect", node, "not", ref words @ ..] => self.expect(node, words, false),
            ["expect", node, ref words @ ..] => self.expect(node, words, true),
            ["deliver", ref links @ ..] => each(links, link, |link| self.deliver(link)),
            ["drop", ref links @ ..] => each(links, link, |link| {
                self.links.remove(&link);
                Ok(())
            }),
            ["hold", ref links @ ..] => each(links, link, |link| {
                let late = self.links.remove(&link).unwrap_or_default();
                self.held.entry(link).or_default().extend(late);
                Ok(())
            }),
            ["copy", ref links @ ..] => each(links, link, |link| {
                let late = self.links.get(&link).cloned().unwrap_or_default();
                self.held.entry(link).or_default().extend(late);
                Ok(())
            }),
            ["release", ref links @ ..] => each(links, link, |link| {
                let late = self.held.remove(&link).unwrap_or_default();
                self.links.entry(link).or_default().extend(late);
                Ok(())
            }),
            ["cut", ref links @ ..] => each(links, link, |link| self.cut(link)),
            ["heal"] => self.heal(),
            ["sync", node, "begins"] => {
                self.node(id(node)?)?.begin_sync();
                Ok(())
            }
            ["sync", node, "ends"] => self.turn(id(node)?, Node::end_sync),
            ["sync", ref nodes @ ..] => each(nodes, id, |node| self.sync(node)),
            ["settle", ref nodes @ ..] => self.settle(nodes),
            ["tick", time] => {
                let nodes: Vec<NodeId> = self.ids().collect();
                nodes.into_iter().try_for_each(|node| self.tick(node, span(time)?))
            }
            ["tick", node, time] => self.tick(id(node)?, span(time)?),
            [verb, node, ref rest @ ..] => self.act(verb, id(node)?, rest),
            _ => Err("no such line".into()),
        }
    }

    /// Lines about one node.
    fn act(&mut self, verb: &str, node: NodeId, rest: &[&str]) -> Played {
        match (verb, rest) {
            ("campaign", []) => self.turn(node, |it| {
                it.turn(|raft, context| {
                    // The wait for other votes is over, although the clock of a story stands still.
                    raft.electing.voted_at = None;
                    raft.campaign(context);
                })
            }),
            ("propose", [text]) => self.turn(node, |it| it.propose(text.as_bytes())),
            ("read", []) => self.turn(node, Node::read),
            ("transfer", []) => self.turn(node, |it| it.transfer(None)),
            ("transfer", ["to", other]) => {
                let other = id(other)?;
                self.turn(node, |it| it.transfer(Some(other)))
            }
            ("move", ["to", nodes, "at", epoch]) => {
                let target: Vec<NodeId> = nodes.split(',').map(id).collect::<Result<_, _>>()?;
                let epoch = Epoch(number(epoch)?);
                self.turn(node, |it| it.step_towards(&target, epoch))
            }
            ("compact", []) => {
                self.node(node)?.compact();
                Ok(())
            }
            ("crash", []) => self.crash(node),
            ("restart", []) => self.restart(node),
            ("recreate", []) => self.turn(node, Node::recreate),
            ("wipe", []) => self.damage(node, Node::wipe),
            ("damage", ["after", index]) => {
                let index = number(index)?;
                self.damage(node, |it| it.lose_after(Index(index), true))
            }
            ("lose", ["after", index]) => {
                let index = number(index)?;
                self.damage(node, |it| it.lose_after(Index(index), false))
            }
            _ => Err("no such line".into()),
        }
    }

    /// Starts the nodes, and elects a leader if the story names one.
    fn begin(&mut self, settings: &[&str]) -> Played {
        let mut count = 3;
        let mut leader = None;
        let mut leases = vec![Span(0)];
        let mut fsync = Fsync::Always;
        let mut append_bytes = 256 << 10;
        for setting in settings {
            match setting.split_once('=').ok_or("a setting is name=value")? {
                ("nodes", value) => count = number(value)? as u32,
                ("leader", value) => leader = Some(id(value)?),
                ("lease", value) => {
                    leases = value.split(',').map(span).collect::<Result<_, _>>()?;
                }
                ("fsync", "never") => fsync = Fsync::Never,
                ("append_bytes", value) => append_bytes = number(value)? as usize,
                _ => return Err(format!("no such setting: {setting}")),
            }
        }
        self.safety.forgetful = fsync == Fsync::Never;
        let voters: Vec<NodeId> = (1..=count).map(NodeId).collect();
        for (at, node) in voters.iter().enumerate() {
            let mut config = EngineConfig::new(ClusterId(1), *node);
            config.fsync = fsync;
            config.limits.append_bytes = append_bytes;
            config.timing.lease = *leases.get(at).unwrap_or(&leases[0]);
            self.nodes.push(Node::new(config, &voters, 0));
        }
        self.shown = vec![Vec::new(); self.nodes.len()];
        self.quiet = true;
        voters.iter().try_for_each(|node| self.restart(*node))?;
        if let Some(leader) = leader {
            self.settle(&[])?;
            self.turn(leader, |it| it.turn(Raft::campaign))?;
            self.settle(&[])?;
            // No earlier leader has a lease, but only time shows it.
            let longest = leases.iter().max().copied().unwrap_or_default();
            let wait = Span(longest.0 + longest.0 / 100);
            voters.iter().try_for_each(|node| self.tick(*node, wait))?;
            self.settle(&[])?;
        }
        self.quiet = false;
        Ok(())
    }

    fn expect(&mut self, node: &str, words: &[&str], expected: bool) -> Played {
        let state = show::state(self.node_or_down(id(node)?)?);
        for word in words {
            if state.iter().any(|holds| holds == word) != expected {
                return Err(format!("{node} is {}", state.join(" ")));
            }
        }
        Ok(())
    }

    /// Lets a node do something, and takes the messages that it sends.
    fn turn(&mut self, node: NodeId, act: impl FnOnce(&mut Node) -> Sent) -> Played {
        let sent = act(self.node(node)?);
        for (to, frame) in sent {
            let link = (node, to);
            let lost = self.cut.contains(&link) || !self.node_or_down(to)?.up;
            if !self.quiet {
                let text = show::message(&frame);
                let lost = if lost { " (lost)" } else { "" };
                self.trace.push(format!("  {}->{} {text}{lost}", node.0, to.0));
            }
            if !lost {
                self.links.entry(link).or_default().push(frame);
            }
        }
        self.safety.check(&self.nodes[node.0 as usize - 1])
    }

    fn deliver(&mut self, link: Link) -> Played {
        let (from, to) = link;
        for frame in self.links.remove(&link).unwrap_or_default() {
            self.turn(to, |it| it.receive(from, &frame))?;
        }
        Ok(())
    }

    fn sync(&mut self, node: NodeId) -> Played {
        self.node(node)?.begin_sync();
        self.turn(node, Node::end_sync)
    }

    /// Delivers and syncs until nothing is left to do among these nodes; all, if none is named.
    fn settle(&mut self, nodes: &[&str]) -> Played {
        let named: Vec<NodeId> = nodes.iter().map(|node| id(node)).collect::<Result<_, _>>()?;
        let among = |node: &NodeId| named.is_empty() || named.contains(node);
        let quiet = core::mem::replace(&mut self.quiet, true);
        for _ in 0..MAX_TURNS {
            let dirty = self.nodes.iter().find(|it| it.up && it.is_dirty() && among(&it.id));
            let waiting = self.links.keys().find(|(from, to)| among(from) && among(to));
            if let Some(node) = dirty.map(|it| it.id) {
                self.sync(node)?;
            } else if let Some(link) = waiting.copied() {
                self.deliver(link)?;
            } else {
                self.quiet = quiet;
                return Ok(());
            }
        }
        Err("these nodes never come to rest".into())
    }

    /// Time passes for one node.
    fn tick(&mut self, node: NodeId, time: Span) -> Played {
        let until = self.node_or_down(node)?.now.plus(time);
        for _ in 0..MAX_TURNS {
            let it = self.node_or_down(node)?;
            let Some(at) = it.deadline().filter(|at| it.up && *at <= until) else {
                it.now = it.now.max(until);
                return Ok(());
            };
            it.now = it.now.max(Instant(at.0 - 1));
            self.turn(node, Node::tick)?;
        }
        Err("this node never comes to rest".into())
    }

    /// The receiver of a link does not hear its sender any more, and knows it.
    fn cut(&mut self, link: Link) -> Played {
        self.links.remove(&link);
        self.cut.insert(link);
        self.turn(link.1, |it| it.hear(link.0, false))
    }

    fn heal(&mut self) -> Played {
        for (from, to) in core::mem::take(&mut self.cut) {
            if self.node_or_down(from)?.up && self.node_or_down(to)?.up {
                self.turn(to, |it| it.hear(from, true))?;
            }
        }
        Ok(())
    }

    /// A process ends. Messages to it are lost, and so are writes that were not synced.
    fn crash(&mut self, node: NodeId) -> Played {
        self.node(node)?.crash(0);
        self.links.retain(|(_, to), _| *to != node);
        self.others(node)
            .into_iter()
            .try_for_each(|other| self.turn(other, |it| it.hear(node, false)))
    }

    fn restart(&mut self, node: NodeId) -> Played {
        let others = self.others(node);
        let is_heard = |other: &NodeId| !self.cut.contains(&(*other, node));
        let heard: Vec<NodeId> = others.iter().copied().filter(is_heard).collect();
        self.node_or_down(node)?.up = true;
        self.turn(node, |it| it.start(&heard))?;
        for other in others {
            if !self.cut.contains(&(node, other)) {
                self.turn(other, |it| it.hear(node, true))?;
            }
        }
        Ok(())
    }

    /// Does something to the disk of a node that is down.
    fn damage(&mut self, node: NodeId, act: impl FnOnce(&mut Node)) -> Played {
        let it = self.node_or_down(node)?;
        if it.up {
            return Err("only the disk of a node that is down can be damaged".into());
        }
        act(it);
        Ok(())
    }

    fn ids(&self) -> impl Iterator<Item = NodeId> + use<> {
        (1..=self.nodes.len() as u32).map(NodeId)
    }

    /// The other nodes that are up.
    fn others(&self, node: NodeId) -> Vec<NodeId> {
        self.nodes.iter().filter(|it| it.up && it.id != node).map(|it| it.id).collect()
    }

    fn node(&mut self, node: NodeId) -> Result<&mut Node, String> {
        let it = self.node_or_down(node)?;
        if it.up { Ok(it) } else { Err(format!("{} is down", node.0)) }
    }

    fn node_or_down(&mut self, node: NodeId) -> Result<&mut Node, String> {
        self.nodes.iter_mut().find(|it| it.id == node).ok_or_else(|| format!("no node {}", node.0))
    }

    fn show_changes(&mut self) {
        for (it, shown) in self.nodes.iter().zip(&mut self.shown) {
            let state = show::state(it);
            if state != *shown {
                self.trace.push(format!("  {}: {}", it.id.0, state.join(" ")));
                *shown = state;
            }
        }
    }
}

fn each<T>(
    words: &[&str],
    parse: impl Fn(&str) -> Result<T, String>,
    mut act: impl FnMut(T) -> Played,
) -> Played {
    words.iter().try_for_each(|word| act(parse(word)?))
}

fn id(word: &str) -> Result<NodeId, String> {
    Ok(NodeId(number(word)? as u32))
}

fn link(word: &str) -> Result<Link, String> {
    let (from, to) = word.split_once("->").ok_or_else(|| format!("`{word}` is no link"))?;
    Ok((id(from)?, id(to)?))
}

fn number(word: &str) -> Result<u64, String> {
    word.parse().map_err(|_| format!("`{word}` is no number"))
}

fn span(word: &str) -> Result<Span, String> {
    let (digits, unit) = word.split_at(word.find(char::is_alphabetic).unwrap_or(word.len()));
    match unit {
        "ms" => Ok(Span::millis(number(digits)?)),
        "us" => Ok(Span(number(digits)? * 1_000)),
        _ => Err(format!("`{word}` is neither ms nor us")),
    }
}
