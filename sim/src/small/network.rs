//! Messages on their way, and what the adversary does to them.

use std::collections::VecDeque;

use super::adversary::{Action, Pick, Verdict, World, always, maybe};
use super::trace::note;

/// A link that holds more messages loses the oldest.
const MAX_ON_LINK: usize = 32;

#[derive(Clone, Debug)]
pub(super) struct Message {
    pub(super) from: usize,
    pub(super) to: usize,
    /// The true time, in nanoseconds.
    pub(super) sent_at: u64,
    pub(super) bytes: Vec<u8>,
}

#[derive(Clone, Debug, Default)]
struct Link {
    messages: VecDeque<Message>,
    /// Its messages wait.
    is_cut: bool,
}

#[derive(Debug)]
pub(super) struct Network {
    nodes: usize,
    links: Vec<Link>,
    /// Messages that arrive only if the adversary releases them, however late.
    held: Vec<Message>,
    describe: fn(&[u8]) -> String,
}

pub(super) const fn actions<W: World>() -> [Action<W>; 8] {
    [
        always(100, deliver),
        maybe(5, overtake),
        maybe(3, hold_back),
        maybe(3, repeat),
        always(3, release),
        maybe(5, lose),
        maybe(2, cut),
        always(2, mend),
    ]
}

impl Network {
    pub(super) fn new(nodes: usize, describe: fn(&[u8]) -> String) -> Self {
        Self { nodes, links: vec![Link::default(); nodes * nodes], held: Vec::new(), describe }
    }

    pub(super) fn send(&mut self, message: Message) {
        let link = &mut self.links[message.from * self.nodes + message.to];
        if link.messages.len() == MAX_ON_LINK {
            link.messages.pop_front();
        }
        link.messages.push_back(message);
    }

    /// The next message of any link that works.
    pub(super) fn next(&mut self) -> Option<Message> {
        self.links.iter_mut().filter(|link| !link.is_cut).find_map(|it| it.messages.pop_front())
    }

    /// A process has ended. No message for it reaches the next one.
    pub(super) fn forget(&mut self, node: usize) {
        for from in 0..self.nodes {
            self.links[from * self.nodes + node].messages.clear();
        }
        self.held.retain(|message| message.to != node);
    }

    pub(super) fn is_cut(&self, from: usize, to: usize) -> bool {
        self.links[from * self.nodes + to].is_cut
    }

    pub(super) fn cut(&mut self, from: usize, to: usize) {
        self.links[from * self.nodes + to].is_cut = true;
    }

    pub(super) fn cut_off(&mut self, node: usize) {
        for other in 0..self.nodes {
            self.cut(node, other);
            self.cut(other, node);
        }
    }

    pub(super) fn heal(&mut self) {
        for link in &mut self.links {
            link.is_cut = false;
        }
    }

    /// Takes the first message of the picked link, or of the next one that works and has any.
    fn take(&mut self, pick: Pick, may_overtake: bool) -> Option<Message> {
        let works = |at: usize| !self.links[at].is_cut && !self.links[at].messages.is_empty();
        let link = pick.node_that(self.links.len(), works)?;
        let messages = &mut self.links[link].messages;
        messages.remove(if may_overtake { pick.number as usize % messages.len() } else { 0 })
    }

    pub(super) fn tell(&self, Message { from, to, bytes, .. }: &Message, fate: &str) {
        note!("n{} -> n{} {fate}: {}", from + 1, to + 1, (self.describe)(bytes));
    }
}

fn arrive<W: World>(world: &mut W, message: Option<Message>, fate: &str) -> Verdict {
    let Some(message) = message else { return Ok(()) };
    world.network().tell(&message, fate);
    world.receive(&message)
}

fn deliver<W: World>(world: &mut W, pick: Pick) -> Verdict {
    let message = world.network().take(pick, false);
    arrive(world, message, "arrives")
}

fn overtake<W: World>(world: &mut W, pick: Pick) -> Verdict {
    let message = world.network().take(pick, true);
    arrive(world, message, "arrives")
}

fn hold_back<W: World>(world: &mut W, pick: Pick) -> Verdict {
    let network = world.network();
    if let Some(message) = network.take(pick, false) {
        network.tell(&message, "is held back");
        network.held.push(message);
    }
    Ok(())
}

fn repeat<W: World>(world: &mut W, pick: Pick) -> Verdict {
    let message = world.network().take(pick, false);
    world.network().held.extend(message.clone());
    arrive(world, message, "arrives, and a copy is held back")
}

fn release<W: World>(world: &mut W, pick: Pick) -> Verdict {
    let held = &mut world.network().held;
    let message = (!held.is_empty()).then(|| held.remove(pick.number as usize % held.len()));
    arrive(world, message, "arrives late")
}

fn lose<W: World>(world: &mut W, pick: Pick) -> Verdict {
    let network = world.network();
    if let Some(message) = network.take(pick, true) {
        network.tell(&message, "is lost");
    }
    Ok(())
}

/// Cuts one direction of one link, or all links of a node.
fn cut<W: World>(world: &mut W, pick: Pick) -> Verdict {
    let network = world.network();
    let node = pick.node(network.nodes);
    if pick.one_of(&[true, false]) {
        note!("n{} -> n{} is cut", node + 1, pick.other(network.nodes) + 1);
        network.cut(node, pick.other(network.nodes));
        return Ok(());
    }
    note!("n{} is cut off", node + 1);
    network.cut_off(node);
    Ok(())
}

/// Mends all links. The messages that have waited in them are lost, or arrive late.
fn mend<W: World>(world: &mut W, pick: Pick) -> Verdict {
    let network = world.network();
    if !network.links.iter().any(|link| link.is_cut) {
        return Ok(());
    }
    let are_lost = pick.one_of(&[true, false]);
    note!("the links work again{}", if are_lost { ", but have lost their messages" } else { "" });
    for link in network.links.iter_mut().filter(|link| link.is_cut && are_lost) {
        link.messages.clear();
    }
    network.heal();
    Ok(())
}
