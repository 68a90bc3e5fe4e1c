//! **`Linearizable`**, checked at the end: is there an order of a key's operations that explains
//! all replies?
//!
//! Wing and Gong, *Testing and verifying concurrent objects* (JPDC 1993), with the cache of visited
//! configurations from Lowe, *Testing for linearizability* (CCPE 2017). Each key is searched alone
//! (locality theorem of Herlihy and Wing). A configuration is remembered by the xor of one random
//! number for each operation, instead of a bit set. The search is limited by steps, not by time, so
//! it ends the same way on every machine. Operations without a known answer may take effect at any
//! later time, or never.
//!
//! The order of trying matters, since a wrong guess may use up all steps. Operations that fit and
//! change nothing come first, then writes in the order of the log. Unanswered operations come only
//! if the log has them or nothing else explains a reply. These are only hints: every order is
//! tried before the search reports a contradiction. So its verdict does not rely on the log.
//!
//! Finds: what `linearizable` finds, `RetryNotDeduplicated` (a counter or appended value that
//! changed twice), and lost increments.

use std::cmp::Reverse;
use std::collections::HashSet;
use std::hash::{BuildHasherDefault, Hasher};

use crate::check::hash::scatter;
use crate::check::history::Operation;
use crate::check::observe::Moment;
use crate::check::register_model::{NOTHING, RegisterModel, State, Step};
use crate::check::reply_matches_commit::LogPosition;

/// How a search ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// There is an order, found after this number of steps.
    Explained(u64),
    /// There is none. No order gets past the reply of this operation, an index into the given
    /// operations.
    Contradiction(usize),
    /// Unknown: the steps ran out.
    OutOfSteps,
}

/// Searches for an order that explains all replies of one key, in at most `max` steps. `places`
/// are the places of writes in the log, as far as they are known. They only decide what to try
/// first, and so whether the steps suffice.
pub fn search(operations: &[&Operation], places: &[Option<LogPosition>], max: u64) -> Verdict {
    let mut search = Search::new(operations, places);
    for step in 0..max {
        if search.to_reply == 0 {
            return Verdict::Explained(step);
        }
        if !search.advance() {
            return Verdict::Contradiction(search.furthest.1);
        }
    }
    if search.to_reply == 0 { Verdict::Explained(max) } else { Verdict::OutOfSteps }
}

/// No node.
const END: usize = 0;

/// A node of one of the two lists: calls and returns of answered operations, and calls of
/// unanswered ones.
#[derive(Clone, Copy, Debug)]
struct Node {
    /// The operation; unused in the two heads.
    operation: usize,
    is_return: bool,
    /// Rank in time.
    rank: usize,
    previous: usize,
    next: usize,
}

/// A choice that can be undone, and the calls that may follow it.
#[derive(Debug)]
struct Choice {
    /// The chosen call; [`END`] at the beginning.
    chosen: usize,
    /// Untried calls that may come next, the likeliest last.
    next: Vec<usize>,
    state: State,
    /// Whether an unanswered operation was chosen: it makes sense only if another one sees its
    /// effect.
    after_open: bool,
    /// The latest place in the log so far.
    place: Option<LogPosition>,
}

struct Search<'a> {
    model: RegisterModel,
    steps: Vec<Step>,
    places: &'a [Option<LogPosition>],
    nodes: Vec<Node>,
    /// By operation: its return, or [`END`] if it is unanswered.
    returns: Vec<usize>,
    choices: Vec<Choice>,
    visited: HashSet<u128, BuildHasherDefault<Folded>>,
    configuration: u128,
    to_reply: usize,
    /// The latest return that blocked the search, by rank, and its operation.
    furthest: (usize, usize),
}

/// Head of the list of answered operations. (Node 0 stands for none.)
const REPLIED: usize = 1;
/// Head of the list of unanswered operations.
const OPEN: usize = 2;

impl<'a> Search<'a> {
    fn new(operations: &[&Operation], places: &'a [Option<LogPosition>]) -> Self {
        let mut model = RegisterModel::default();
        let steps = operations.iter().map(|operation| model.read(operation)).collect();
        let mut events: Vec<(Moment, bool, usize)> = Vec::with_capacity(operations.len() * 2);
        for (place, operation) in operations.iter().enumerate() {
            let open = !operation.is_known();
            if operation.refused() || (open && operation.kind.is_read()) {
                continue;
            }
            events.push((operation.earliest(), false, place));
            if let Some(completed_at) = operation.completed_at.filter(|_| !open) {
                events.push((completed_at, true, place));
            }
        }
        // Calls come before returns of the same moment: such operations are concurrent.
        events.sort_unstable();
        let blank = Node { operation: 0, is_return: false, rank: 0, previous: END, next: END };
        let mut search = Self {
            model,
            steps,
            places,
            nodes: vec![blank; 3],
            returns: vec![END; operations.len()],
            choices: Vec::new(),
            visited: HashSet::default(),
            configuration: 0,
            to_reply: events.iter().filter(|(_, is_return, _)| *is_return).count(),
            furthest: (0, 0),
        };
        let mut tails = [REPLIED, OPEN];
        for (rank, (_, is_return, operation)) in events.into_iter().enumerate() {
            let list = usize::from(!operations[operation].is_known());
            let node = search.nodes.len();
            search.nodes.push(Node {
                operation,
                is_return,
                rank,
                previous: tails[list],
                next: END,
            });
            search.nodes[tails[list]].next = node;
            tails[list] = node;
            if is_return {
                search.returns[operation] = node;
            }
        }
        if search.to_reply > 0 {
            search.go_on(END, NOTHING, false, None);
        }
        search
    }

    /// Tries the next call, or undoes the last choice. Returns false if none is left.
    fn advance(&mut self) -> bool {
        let Some(last) = self.choices.last_mut() else { return false };
        if let Some(call) = last.next.pop() {
            self.try_choice(call);
        } else {
            let chosen = last.chosen;
            self.choices.pop();
            if chosen != END {
                self.unlift(chosen);
                self.configuration ^= random(self.nodes[chosen].operation);
            }
        }
        true
    }

    fn try_choice(&mut self, call: usize) {
        let operation = self.nodes[call].operation;
        let step = self.steps[operation];
        let open = self.returns[operation] == END;
        let last = self.choices.last().expect("it comes after one, or is the first");
        let state = last.state;
        let place = last.place;
        // An unanswered operation makes sense only if another one sees its effect, unless the log
        // has it here.
        if last.after_open && step.is_blind(open) && self.places[operation] <= place {
            return;
        }
        let Some(after) = self.model.apply(state, &step) else { return };
        if open && after == state {
            return;
        }
        let configuration = self.configuration ^ random(operation);
        let key = configuration ^ random(usize::MAX - 2 * after as usize - usize::from(open));
        if self.visited.insert(key) {
            self.lift(call);
            self.configuration = configuration;
            // An operation that changes nothing may have been taken early.
            let changed = (after != state).then_some(operation);
            let place = place.max(changed.and_then(|operation| self.places[operation]));
            self.go_on(call, after, open, place);
        }
    }

    /// Records a chosen call, and collects the calls that may follow.
    fn go_on(&mut self, chosen: usize, state: State, after_open: bool, place: Option<LogPosition>) {
        let mut next = Vec::new();
        let mut at = self.nodes[REPLIED].next;
        while at != END && !self.nodes[at].is_return {
            if self.steps[self.nodes[at].operation].only_looks(state) {
                // It fits here, and does not affect the others.
                next = vec![at];
                break;
            }
            if !self.steps[self.nodes[at].operation].is_read() {
                next.push(at);
            }
            at = self.nodes[at].next;
        }
        if self.nodes[at].is_return {
            let Node { rank, operation, .. } = self.nodes[at];
            self.furthest = self.furthest.max((rank, operation));
            at = self.nodes[OPEN].next;
            let mut summands = Vec::new();
            while at != END && self.nodes[at].rank < rank {
                // Equal unanswered increments are interchangeable, so the first one is enough.
                let summand = self.steps[self.nodes[at].operation].summand();
                if summand.is_none_or(|summand| !summands.contains(&summand)) {
                    next.push(at);
                }
                summands.extend(summand);
                at = self.nodes[at].next;
            }
            next.sort_by_cached_key(|call| Reverse(self.likelihood(*call, place)));
        }
        self.choices.push(Choice { chosen, next, state, after_open, place });
    }

    /// Sort key of a call; smaller is likelier. Writes go in the order of the log. Unanswered
    /// operations that missed their place come last.
    fn likelihood(
        &self,
        call: usize,
        last: Option<LogPosition>,
    ) -> (bool, Option<LogPosition>, usize) {
        let operation = self.nodes[call].operation;
        let place = self.places[operation];
        let reply = self.returns[operation];
        let is_late = reply == END && (place.is_none() || place < last);
        (is_late, place, if reply == END { call } else { reply })
    }

    /// Removes an operation from the lists.
    fn lift(&mut self, call: usize) {
        self.unlink(call);
        let reply = self.returns[self.nodes[call].operation];
        if reply != END {
            self.unlink(reply);
            self.to_reply -= 1;
        }
    }

    /// Puts an operation back, in the reverse order.
    fn unlift(&mut self, call: usize) {
        let reply = self.returns[self.nodes[call].operation];
        if reply != END {
            self.link(reply);
            self.to_reply += 1;
        }
        self.link(call);
    }

    fn unlink(&mut self, at: usize) {
        let Node { previous, next, .. } = self.nodes[at];
        self.nodes[previous].next = next;
        if next != END {
            self.nodes[next].previous = previous;
        }
    }

    fn link(&mut self, at: usize) {
        let Node { previous, next, .. } = self.nodes[at];
        self.nodes[previous].next = at;
        if next != END {
            self.nodes[next].previous = at;
        }
    }
}

fn random(number: usize) -> u128 {
    u128::from(scatter(number as u64, 1)) << 64 | u128::from(scatter(number as u64, 2))
}

/// A hasher for numbers that are random already. It is deterministic.
#[derive(Default)]
struct Folded(u64);

impl Hasher for Folded {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            self.0 = self.0.rotate_left(8) ^ u64::from(byte);
        }
    }

    fn write_u128(&mut self, number: u128) {
        self.0 = number as u64;
    }
}

#[cfg(test)]
#[path = "search_tests.rs"]
mod tests;
