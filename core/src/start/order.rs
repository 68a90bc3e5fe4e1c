//! The order of an operator to found a cluster.
//!
//! It only lifts the ban of [`Founding::Explicit`](super::Founding::Explicit). The founders then
//! agree on a secret as they do without one, so two orders cannot contradict each other.
//!
//! **Invariant: it permits a founding only after a round in which every founder has answered, and
//! only if no node has shown a past since it began.**

use alloc::collections::BTreeMap;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::net::SocketAddr;

use super::greeting::Directory;
use super::question::{Form, Heard, Question, Replies, Target};
use super::reasons::{Refusal, Wait};
use crate::ids::NodeId;
use crate::time::{Instant, Span};

/// The time in which all nodes have to answer. Scripts may have started them just before.
const REPLIES_WITHIN: Span = Span::millis(10_000);
/// The time in which permitted founders have to found. It allows for slow disks.
const FOUNDS_WITHIN: Span = Span::millis(60_000);

/// The outcome of a round of questions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    /// Ask again after a pause.
    Waits(Wait),
    /// Every founder has the ring of one cluster.
    Founded {
        /// The number of founders.
        founders: u32,
        /// Whether the cluster has existed before this order.
        has_existed: bool,
    },
    /// The order ends. A later one goes on where it has stopped.
    Fails(Refusal),
}

/// The machine of `driftless found`. It is driven as [`Search`](super::Search) is.
#[derive(Debug)]
pub struct Order {
    addresses: Vec<String>,
    deadline: Instant,
    /// The founders that the next round permits to found.
    to_permit: Vec<SocketAddr>,
    has_permitted: bool,
    /// The first node that has shown a past.
    past: Option<SocketAddr>,
}

impl Order {
    /// An order for the nodes at these names or addresses, which must include all founders.
    pub fn new(addresses: Vec<String>, now: Instant) -> Self {
        let deadline = now.plus(REPLIES_WITHIN);
        Self { addresses, deadline, to_permit: Vec::new(), has_permitted: false, past: None }
    }

    /// The questions of the next round.
    pub fn questions(&self) -> Vec<Question> {
        let inquire = |it: &String| Question { to: Target::Peer(it.clone()), form: Form::Inquiry };
        let permit = |at: &SocketAddr| Question { to: Target::Node(*at), form: Form::Permit };
        self.addresses.iter().map(inquire).chain(self.to_permit.iter().map(permit)).collect()
    }

    /// Takes the replies to all questions of a round.
    pub fn decide(&mut self, replies: &[Replies], now: Instant) -> Progress {
        self.to_permit.clear();
        match self.judge(replies, now) {
            Ok(Progress::Waits(wait)) if now >= self.deadline => {
                self.to_permit.clear();
                Progress::Fails(Refusal::GaveUp(wait))
            }
            Ok(progress) => progress,
            Err(refusal) => Progress::Fails(refusal),
        }
    }

    fn judge(&mut self, replies: &[Replies], now: Instant) -> Result<Progress, Refusal> {
        if let Some(at) = replies.iter().find_map(Replies::wrong_secret) {
            return Err(Refusal::WrongSecret(at));
        }
        let inquiries: Vec<_> = replies.iter().filter(|it| it.peer().is_some()).collect();
        assert_eq!(inquiries.len(), self.addresses.len(), "each address has an answer");
        let heard: Vec<_> = inquiries.iter().flat_map(|it| it.heard()).collect();
        let past = heard.iter().find(|it| it.greeting.shows_past());
        self.past = self.past.or(past.map(|it| it.at));

        let silent = inquiries.iter().filter(|it| it.is_silent());
        let silent: Vec<_> = silent.filter_map(|it| it.peer().cloned()).collect();
        if !silent.is_empty() {
            return Ok(Progress::Waits(Wait::Silent(silent)));
        }
        check_numbers(&heard)?;
        let founders = match founders(&heard) {
            Ok(founders) => founders,
            // One name may stand for several founders, of which one is about to start.
            Err(unnamed) => return Ok(Progress::Waits(Wait::Unnamed(unnamed))),
        };
        if let Some(past) = self.past {
            return Ok(self.await_ring(&founders, &heard, past));
        }
        check_settings(&founders)?;
        let caller = heard.iter().find_map(|it| it.greeting.statement.as_ref()?.caller);
        if let Some(at) = caller {
            return Ok(Progress::Waits(Wait::Called(at)));
        }
        // The directory of an older release shows its past only once it is read.
        let is_loading =
            |it: &&Heard<'_>| !it.greeting.is_serving && !it.greeting.states(Directory::Empty);
        if let Some(loading) = heard.iter().find(is_loading) {
            return Ok(Progress::Waits(Wait::Starting(loading.at)));
        }
        self.permit(&founders, now);
        Ok(Progress::Waits(Wait::Unfounded(founders.iter().map(|it| it.greeting.node).collect())))
    }

    fn permit(&mut self, founders: &[Heard<'_>], now: Instant) {
        assert!(self.past.is_none(), "no cluster begins anew while a directory shows its past");
        let empty = founders.iter().filter(|it| it.greeting.states(Directory::Empty));
        self.to_permit = empty.map(|it| it.at).collect();
        if !self.has_permitted {
            self.has_permitted = true;
            self.deadline = now.plus(FOUNDS_WITHIN);
        }
    }

    /// A cluster exists, so the remaining founders join it by themselves.
    fn await_ring(&self, founders: &[Heard<'_>], all: &[Heard<'_>], past: SocketAddr) -> Progress {
        let has_ring = |it: &&Heard<'_>| it.greeting.ring.is_founded();
        let Some(member) = all.iter().find(has_ring) else {
            return Progress::Waits(Wait::Past(past.to_string()));
        };
        let identity = member.greeting.identity();
        let is_stranger = |it: &&Heard<'_>| !it.greeting.identity().matches(identity);
        if let Some(other) = all.iter().filter(has_ring).find(is_stranger) {
            return Progress::Waits(Wait::TwoClusters(member.at, other.at));
        }
        let lacking = founders.iter().filter(|it| !has_ring(it));
        let lacking: Vec<_> = lacking.map(|it| it.greeting.node).collect();
        if lacking.is_empty() {
            Progress::Founded { founders: founders.len() as u32, has_existed: !self.has_permitted }
        } else {
            Progress::Waits(Wait::Unfounded(lacking))
        }
    }
}

/// Refuses two nodes with one number.
fn check_numbers(heard: &[Heard<'_>]) -> Result<(), Refusal> {
    let mut addresses = BTreeMap::new();
    for Heard { at, greeting } in heard {
        if *addresses.entry(greeting.node).or_insert(greeting.address) != greeting.address {
            return Err(Refusal::NumberTaken { node: greeting.node, at: *at });
        }
    }
    Ok(())
}

/// Each founder once, or else those that are missing. The lowest node says how many there are.
fn founders<'a>(heard: &[Heard<'a>]) -> Result<Vec<Heard<'a>>, Vec<NodeId>> {
    let by_number: BTreeMap<_, _> = heard.iter().map(|it| (it.greeting.node, *it)).collect();
    let count = by_number.values().next().map_or(1, |it| it.greeting.settings.founders());
    let numbers = (1..=count.clamp(1, NodeId::MAX.0)).map(NodeId);
    let missing: Vec<_> = numbers.clone().filter(|it| !by_number.contains_key(it)).collect();
    if missing.is_empty() { Ok(numbers.map(|it| by_number[&it]).collect()) } else { Err(missing) }
}

/// Founders that differ would store their settings, and then refuse each other.
fn check_settings(founders: &[Heard<'_>]) -> Result<(), Refusal> {
    let first = &founders[0].greeting.settings;
    for other in founders {
        if let Some(difference) = first.difference(&other.greeting.settings) {
            return Err(Refusal::Contradiction { at: other.at, difference });
        }
    }
    Ok(())
}
