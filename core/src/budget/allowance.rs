//! The one account of a node for items that are larger than the shares allow for.
//!
//! Engines of any node ask it for [permits](super::permits). It grants them in the order of their
//! arrival, urgent ones first. All its state is soft: a permit lasts while its engine repeats it.
//!
//! **Invariant: the granted permits of rival classes have at most the allowance, or are a single
//! one.** Only a wait that could be a deadlock makes an exception: see [`Allowance::serve`].

use alloc::vec::Vec;

use crate::config::Timing;
use crate::ids::{EngineId, NodeId};
use crate::time::{Instant, Span};

/// What a large item does at a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Class {
    /// It stays with a client: a reply that is in transit or unread, or a command behind `MULTI`.
    Rest,
    /// A command is on its way, until its reply.
    Command,
    /// A reply is built, any long message travels, or the decision of a batch is logged.
    Reply,
    /// A follower receives a write that its leader has committed already.
    CatchUp,
    /// The coordinator runs a transaction with large calls or results.
    Batch,
    /// A script makes a call with a large reply, or has such a reply itself.
    Script,
}

impl Class {
    pub(crate) const ALL: [Self; 6] =
        [Self::Rest, Self::Command, Self::Reply, Self::CatchUp, Self::Batch, Self::Script];

    /// The classes with which it shares the allowance. With its permit, a command may wait for any
    /// other class, and a batch for the rivals behind it here.
    fn rivals(self) -> &'static [Self] {
        match self {
            Self::Rest => &[Self::Rest],
            Self::CatchUp => &[Self::CatchUp],
            Self::Command | Self::Batch | Self::Reply | Self::Script => {
                &[Self::Command, Self::Batch, Self::Reply, Self::Script]
            }
        }
    }

    /// The rivals that it does not pass. It passes a slow one that may be waiting for it, and those
    /// that may be waiting for that one.
    fn rivals_to_await(self, is_slow: impl Fn(Self) -> bool) -> &'static [Self] {
        let rivals = self.rivals();
        let may_wait = |rival: &&Self| matches!(rival, Self::Command | Self::Batch);
        let waiters = rivals.iter().take_while(|rival| **rival != self).filter(may_wait).count();
        let last_slow = rivals[..waiters].iter().rposition(|rival| is_slow(*rival));
        &rivals[last_slow.map_or(0, |at| at + 1)..]
    }

    /// Whether small commands wait behind it: in a log, or at the coordinator.
    fn is_urgent(self) -> bool {
        matches!(self, Self::Batch | Self::Script)
    }
}

/// What an engine says to an account about a permit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Request {
    /// It waits for the permit.
    Want,
    /// It has the permit, or has gone on without a reply.
    Keep,
    /// It holds these bytes, and could not ask before.
    Report,
    Return,
}

/// What the account answers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Response {
    Wait,
    Grant,
    /// Others wait for the reported bytes.
    Hurry,
}

/// A permit at one account, as its engine names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PermitId {
    pub(crate) number: u64,
    pub(crate) class: Class,
}

/// An engine of any node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Asker {
    pub(crate) node: NodeId,
    pub(crate) engine: EngineId,
}

/// A response on its way out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Outgoing {
    pub(crate) to: Asker,
    pub(crate) id: PermitId,
    pub(crate) response: Response,
}

/// The permits that engines want or have at this node, in the order of their turns.
#[derive(Debug, Default)]
pub(crate) struct Allowance {
    entries: Vec<Entry>,
    /// By class: since when permits wait, and none was granted. For an urgent class, since when
    /// they wait only for reports.
    stuck_since: [Option<Instant>; Class::ALL.len()],
}

#[derive(Debug)]
struct Entry {
    asker: Asker,
    id: PermitId,
    bytes: usize,
    granted_at: Option<Instant>,
    is_reported: bool,
    heard_at: Instant,
    awaits_reply: bool,
}

/// The surroundings of an account.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Terms<'a> {
    /// The size of the allowance.
    pub(crate) bytes: usize,
    pub(crate) is_heap_short: bool,
    pub(crate) timing: &'a Timing,
    pub(crate) now: Instant,
}

impl Allowance {
    pub(crate) fn take(
        &mut self,
        asker: Asker,
        id: PermitId,
        request: Request,
        bytes: usize,
        now: Instant,
    ) {
        let is_named = |entry: &Entry| entry.asker == asker && entry.id == id;
        if request == Request::Return {
            return self.entries.retain(|entry| !is_named(entry));
        }
        let at = self.entries.iter().position(is_named).unwrap_or(self.entries.len());
        let granted_at = self.entries.get(at).and_then(|entry| entry.granted_at);
        let entry = Entry {
            asker,
            id,
            bytes,
            granted_at: granted_at.or((request != Request::Want).then_some(now)),
            is_reported: request == Request::Report,
            heard_at: now,
            // A repeat may arrive after the return of its permit. The engine then returns it again.
            awaits_reply: request != Request::Keep || at == self.entries.len(),
        };
        match self.entries.get_mut(at) {
            Some(known) => *known = entry,
            None if id.class.is_urgent() => self.entries.insert(self.urgent_place(), entry),
            None => self.entries.push(entry),
        }
    }

    /// An urgent item is next. But one other item goes between two of them, so that none starves.
    fn urgent_place(&self) -> usize {
        let Some(last) = self.entries.iter().rposition(|it| it.id.class.is_urgent()) else {
            return 0;
        };
        let waits =
            |it: &Entry| it.granted_at.is_none() && Class::Script.rivals().contains(&it.id.class);
        let next = self.entries[last + 1..].iter().position(waits);
        next.map_or(self.entries.len(), |at| last + at + 2)
    }

    /// Forgets the permits of nodes that are gone, and those that nobody has repeated.
    pub(crate) fn expire(&mut self, terms: Terms<'_>, runs: impl Fn(NodeId) -> bool) {
        let lasts = silence_limit(terms.timing);
        self.entries.retain(|it| terms.now.since(it.heard_at) < lasts && runs(it.asker.node));
    }

    /// Grants the permits that are next and fit. Returns all replies that are due.
    ///
    /// An item passes a slow one that may be waiting for it, as a command does for its reply. And
    /// reports come in no order, so they keep a class waiting for one request timeout at most.
    pub(crate) fn serve(&mut self, terms: Terms<'_>) -> Vec<Outgoing> {
        let is_slow = Class::ALL.map(|class| self.is_slow(class, terms));
        let mut waits = [false; Class::ALL.len()];
        for at in 0..self.entries.len() {
            let Entry { id, bytes, granted_at: None, .. } = self.entries[at] else { continue };
            let class = id.class;
            let rivals = class.rivals_to_await(|rival| is_slow[rival as usize]);
            let is_next = !rivals.iter().any(|rival| waits[*rival as usize]);
            if is_next && self.has_headroom(class, bytes, rivals, terms) {
                self.entries[at].granted_at = Some(terms.now);
                self.entries[at].awaits_reply = true;
                self.stuck_since[class as usize] = None;
                continue;
            }
            waits[class as usize] = true;
            // A wait for a permit must not use up the wait for what its item leaves behind.
            if is_next && class.is_urgent() && !self.fits(bytes, rivals, terms, Entry::is_permit) {
                self.stuck_since[class as usize] = None;
            }
        }
        for (since, waits) in self.stuck_since.iter_mut().zip(waits) {
            *since = waits.then(|| since.unwrap_or(terms.now));
        }
        let reply = |entry: &mut Entry| entry.reply(waits[entry.id.class as usize]);
        self.entries.iter_mut().filter_map(reply).collect()
    }

    fn has_headroom(&self, class: Class, bytes: usize, rivals: &[Class], terms: Terms<'_>) -> bool {
        let waited = self.stuck_since[class as usize].map_or(Span(0), |at| terms.now.since(at));
        let timeout = terms.timing.request_timeout;
        // Other threads may still be freeing the copies of the last item.
        if class == Class::Command && terms.is_heap_short && waited < Span(timeout.0 / 5) {
            return false;
        }
        let is_stuck = waited >= if class.is_urgent() { terms.grace() } else { timeout };
        self.fits(bytes, rivals, terms, |entry| entry.is_permit() || !is_stuck)
    }

    /// Whether an item fits beside the granted entries of its rivals that `count`.
    fn fits(
        &self,
        bytes: usize,
        rivals: &[Class],
        terms: Terms<'_>,
        count: impl Fn(&Entry) -> bool,
    ) -> bool {
        let granted = self.entries.iter().filter(|entry| entry.granted_at.is_some());
        let counted = granted.filter(|entry| rivals.contains(&entry.id.class) && count(entry));
        let used = counted.map(|entry| entry.bytes).fold(0, usize::saturating_add);
        used == 0 || used.saturating_add(bytes) <= terms.bytes
    }

    /// Whether a permit of a class has lasted long.
    fn is_slow(&self, class: Class, terms: Terms<'_>) -> bool {
        let entries = self.entries.iter().filter(|entry| entry.id.class == class);
        entries.filter_map(|entry| entry.granted_at).any(|at| terms.now.since(at) >= terms.grace())
    }
}

impl Terms<'_> {
    /// How long an item waits for one that may be waiting for it. That is longer while the heap is
    /// short, but less than the command of a twin would wait.
    fn grace(self) -> Span {
        Span(self.timing.request_timeout.0 / if self.is_heap_short { 2 } else { 5 })
    }
}

impl Entry {
    fn is_permit(&self) -> bool {
        !self.is_reported
    }

    fn reply(&mut self, is_awaited: bool) -> Option<Outgoing> {
        if !core::mem::take(&mut self.awaits_reply) {
            return None;
        }
        let response = match self.granted_at {
            None => Response::Wait,
            Some(_) if self.is_reported => is_awaited.then_some(Response::Hurry)?,
            Some(_) => Response::Grant,
        };
        Some(Outgoing { to: self.asker, id: self.id, response })
    }
}

/// After this silence, an account forgets a permit, and an engine goes on without the account.
pub(super) fn silence_limit(timing: &Timing) -> Span {
    Span(2 * timing.usual_silence().max(timing.election_timeout).0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use Class::{Batch, CatchUp, Command, Reply, Rest, Script};
    use Request::{Keep, Report, Return, Want};

    /// An allowance of 10 bytes.
    #[derive(Default)]
    struct Bench {
        allowance: Allowance,
        timing: Timing,
        now: Instant,
    }

    impl Bench {
        /// Returns the numbers of the permits that are granted now.
        fn say(&mut self, request: Request, number: u64, class: Class, bytes: usize) -> Vec<u64> {
            let asker = Asker { node: NodeId(1), engine: EngineId(0) };
            self.allowance.take(asker, PermitId { number, class }, request, bytes, self.now);
            let terms =
                Terms { bytes: 10, is_heap_short: false, timing: &self.timing, now: self.now };
            self.allowance.expire(terms, |_| true);
            let replies = self.allowance.serve(terms).into_iter();
            replies.filter(|it| it.response == Response::Grant).map(|it| it.id.number).collect()
        }

        fn wait(&mut self, millis: u64) {
            self.now = self.now.plus(Span::millis(millis));
        }
    }

    #[test]
    fn items_take_turns_in_the_order_of_their_arrival() {
        let mut bench = Bench::default();
        assert_eq!(bench.say(Want, 1, Command, 6), [1]);
        assert_eq!(bench.say(Want, 2, Reply, 30), []);
        assert_eq!(bench.say(Want, 3, Command, 4), [], "it would fit, but is not next");
        assert_eq!(bench.say(Want, 4, Command, 6), []);
        assert_eq!(bench.say(Want, 5, Rest, 30), [5]);
        assert_eq!(bench.say(Want, 6, CatchUp, 30), [6]);
        assert_eq!(bench.say(Return, 1, Command, 0), [2]);
        assert_eq!(bench.say(Return, 2, Reply, 0), [3, 4]);
    }

    #[test]
    fn a_late_repeat_of_a_returned_permit_is_answered_once() {
        let mut bench = Bench::default();
        assert_eq!(bench.say(Want, 1, Command, 30), [1]);
        assert_eq!(bench.say(Return, 1, Command, 30), []);
        assert_eq!(bench.say(Keep, 1, Command, 30), [1]);
        assert_eq!(bench.say(Keep, 1, Command, 30), []);
    }

    #[test]
    fn replies_pass_a_slow_command_but_not_each_other() {
        let mut bench = Bench::default();
        assert_eq!(bench.say(Want, 1, Command, 30), [1]);
        for (number, class) in [(2, Command), (3, Reply), (4, Reply)] {
            assert_eq!(bench.say(Want, number, class, 30), []);
        }
        bench.wait(1_000);
        assert_eq!(bench.say(Keep, 1, Command, 30), [3]);
        assert_eq!(bench.say(Return, 1, Command, 0), []);
        assert_eq!(bench.say(Return, 3, Reply, 0), [2], "no later reply starves it");
    }

    #[test]
    fn a_batch_is_next_but_lets_one_item_pass_before_the_following_batch() {
        let mut bench = Bench::default();
        assert_eq!(bench.say(Want, 1, Command, 30), [1]);
        for (number, class) in [(2, Reply), (3, Command), (4, Batch)] {
            assert_eq!(bench.say(Want, number, class, 30), []);
        }
        assert_eq!(bench.say(Return, 1, Command, 0), [4]);
        assert_eq!(bench.say(Return, 4, Batch, 0), [2]);
        assert_eq!(bench.say(Want, 5, Batch, 30), []);
        assert_eq!(bench.say(Return, 2, Reply, 0), [5]);
        assert_eq!(bench.say(Return, 5, Batch, 0), [3]);
        assert_eq!(bench.say(Want, 6, Batch, 30), []);
        bench.wait(1_000);
        assert_eq!(bench.say(Keep, 3, Command, 30), [6], "the command may wait behind it");
        assert_eq!(bench.say(Want, 7, Reply, 4), [], "it passes only the command");
    }

    #[test]
    fn scripts_alternate_with_other_items_and_pass_a_slow_batch() {
        let mut bench = Bench::default();
        assert_eq!(bench.say(Want, 1, Script, 30), [1]);
        for (number, class) in [(2, Command), (3, Command), (4, Command), (5, Script), (6, Batch)] {
            assert_eq!(bench.say(Want, number, class, 30), []);
        }
        for (number, class, next) in
            [(1, Script, 2), (2, Command, 5), (5, Script, 3), (3, Command, 6)]
        {
            assert_eq!(bench.say(Return, number, class, 0), [next]);
        }
        assert_eq!(bench.say(Want, 7, Script, 30), []);
        bench.wait(1_000);
        assert_eq!(bench.say(Keep, 6, Batch, 30), [7], "its participant may wait for the script");
    }

    #[test]
    fn a_script_waits_for_what_a_batch_leaves_behind() {
        let mut bench = Bench::default();
        assert_eq!(bench.say(Want, 1, Batch, 30), [1]);
        assert_eq!(bench.say(Want, 2, Script, 30), []);
        bench.wait(900);
        assert_eq!(bench.say(Report, 3, Reply, 30), []);
        assert_eq!(bench.say(Return, 1, Batch, 0), []);
        bench.wait(900);
        assert_eq!(bench.say(Want, 2, Script, 30), []);
        bench.wait(100);
        assert_eq!(bench.say(Want, 2, Script, 30), [2]);
    }

    #[test]
    fn a_permit_that_nobody_repeats_ends() {
        let mut bench = Bench::default();
        assert_eq!(bench.say(Keep, 1, Command, 30), [1]);
        bench.wait(1_999);
        assert_eq!(bench.say(Want, 2, Command, 30), []);
        bench.wait(1);
        assert_eq!(bench.say(Want, 2, Command, 30), [2]);
    }

    #[test]
    fn a_report_keeps_others_waiting_for_one_timeout() {
        let mut bench = Bench::default();
        let granted = [(); 6].map(|()| {
            bench.say(Report, 1, Rest, 30);
            let granted = bench.say(Want, 2, Rest, 30);
            bench.wait(1_000);
            granted.len()
        });
        assert_eq!(granted, [0, 0, 0, 0, 0, 1]);
    }
}
