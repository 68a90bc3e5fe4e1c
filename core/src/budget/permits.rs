//! The permits of one engine: its side of the [allowances](super::allowance) of all nodes.
//!
//! A large item begins only once each node that will hold it has granted its permit.
//!
//! **Invariant: every permit passes its accounts in the same order**, that of [`Step`]. So permits
//! never wait for each other in a circle.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use super::allowance::{Class, PermitId, Request, Response, silence_limit};
use crate::config::Timing;
use crate::ids::{ClientId, Index, NodeId, PartitionId};
use crate::time::{Instant, Span};

/// What a permit is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Purpose {
    /// The command that a client offers.
    NextCommand(ClientId),
    /// The open command with this number.
    Command(ClientId, u64),
    /// Whichever large reply to a node is next.
    NextReply(NodeId),
    /// The same for the results of scripts that only read.
    NextResult(NodeId),
    /// The reply of the long command or script with this number.
    Reply(PartitionId, u64),
    /// The write in parts behind this entry.
    CatchUp(PartitionId, Index),
    /// The batch of the coordinator.
    Batch,
    /// The script with this number, from its first large call on, or for its large reply.
    Script(PartitionId, u64),
    /// Bytes that the engine holds anyway, or has on their way to another node.
    Report(Step),
}

/// One account that a permit needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Step {
    pub(crate) class: Class,
    pub(crate) node: NodeId,
}

/// A request on its way out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Letter {
    pub(crate) to: NodeId,
    pub(crate) id: PermitId,
    pub(crate) request: Request,
    pub(crate) bytes: usize,
}

/// The permits that an engine wants or has.
#[derive(Debug, Default)]
pub(crate) struct Permits {
    all: BTreeMap<Purpose, Permit>,
    last_number: u64,
    outbox: Vec<Letter>,
    /// Whether a permit has got its last grant since [`Permits::take_news`].
    has_news: bool,
    hurried_at: Option<Instant>,
    /// Whether the account of this node has left a script unanswered, and none has answered since.
    is_cut_off: bool,
}

#[derive(Debug)]
struct Permit {
    number: u64,
    bytes: usize,
    steps: Vec<Step>,
    /// The number of steps that are behind it.
    passed: usize,
    wanted_at: Instant,
    /// When the next step began, or its account last answered.
    heard_at: Instant,
}

impl Permits {
    /// Whether there is anything to look after.
    #[inline]
    pub(crate) fn is_active(&self) -> bool {
        !(self.all.is_empty() && self.outbox.is_empty())
    }

    /// Asks for a permit, or keeps its place in line. Returns whether it is granted.
    pub(crate) fn want(
        &mut self,
        purpose: Purpose,
        bytes: usize,
        steps: impl FnOnce() -> BTreeSet<Step>,
        now: Instant,
    ) -> bool {
        let permit = self.all.entry(purpose).or_insert_with(|| {
            self.last_number += 1;
            let permit = Permit::new(self.last_number, bytes, steps(), now);
            self.outbox.extend(permit.next_want());
            permit
        });
        permit.wanted_at = now;
        permit.is_granted()
    }

    /// Whether a permit is wanted, and not granted yet.
    pub(crate) fn is_waiting(&self, purpose: Purpose) -> bool {
        self.all.get(&purpose).is_some_and(|permit| !permit.is_granted())
    }

    /// Whether a permit is granted.
    pub(crate) fn has(&self, purpose: Purpose) -> bool {
        self.all.get(&purpose).is_some_and(Permit::is_granted)
    }

    /// The item of a granted permit begins.
    pub(crate) fn begin(&mut self, next: Purpose, running: Purpose, bytes: usize) {
        let mut permit = self.all.remove(&next).expect("it was just granted");
        assert!(permit.is_granted(), "no large item begins without its permit");
        if core::mem::replace(&mut permit.bytes, bytes) < bytes {
            self.outbox.extend(permit.letters(Request::Keep, permit.passed));
        }
        // A partition that was made anew may repeat a number.
        if let Some(earlier) = self.all.insert(running, permit) {
            self.outbox.extend(earlier.returns());
        }
    }

    /// Tells the accounts all that the engine holds without having asked.
    pub(crate) fn report(&mut self, held: &BTreeMap<Step, usize>, now: Instant) {
        for (&step, &bytes) in held {
            let permit = self.all.entry(Purpose::Report(step)).or_insert_with(|| {
                self.last_number += 1;
                Permit { passed: 1, ..Permit::new(self.last_number, 0, [step].into(), now) }
            });
            // An item that arrives grows in each turn.
            if bytes.abs_diff(permit.bytes) > permit.bytes / 2 {
                permit.bytes = bytes;
                self.outbox.extend(permit.letters(Request::Report, 1));
            }
        }
        // An item may have passed from one report to another, so the new one goes first.
        let is_over = |purpose: &Purpose, _: &mut Permit| match purpose {
            Purpose::Report(step) => !held.contains_key(step),
            _ => false,
        };
        for (_, permit) in self.all.extract_if(.., is_over) {
            self.outbox.extend(permit.returns());
        }
    }

    /// Takes the reply of the account at a node.
    pub(crate) fn hear(&mut self, from: NodeId, id: PermitId, response: Response, now: Instant) {
        self.is_cut_off = false;
        if response == Response::Hurry {
            return self.hurried_at = Some(now);
        }
        if self.all.values().all(|permit| permit.number != id.number) {
            return self.outbox.push(Letter { to: from, id, request: Request::Return, bytes: 0 });
        }
        let step = Step { class: id.class, node: from };
        let awaits = |it: &&mut Permit| it.number == id.number && it.next_step() == Some(step);
        let Some(permit) = self.all.values_mut().find(awaits) else { return };
        permit.heard_at = now;
        if response == Response::Grant {
            permit.passed += 1;
            self.outbox.extend(permit.next_want());
            self.has_news |= permit.is_granted();
        }
    }

    /// Returns the permits whose items have ended, and those that nobody wants any more.
    /// `resend_pause` is the time after which a leader repeats the appends of a catch-up.
    pub(crate) fn end(
        &mut self,
        timing: &Timing,
        resend_pause: Span,
        now: Instant,
        is_over: impl Fn(Purpose) -> bool,
    ) {
        let ends = |purpose: &Purpose, permit: &mut Permit| {
            let unwanted_for = now.since(permit.wanted_at);
            let is_stale = match purpose {
                Purpose::NextCommand(_) | Purpose::NextReply(_) | Purpose::NextResult(_) => {
                    unwanted_for > fresh_for(timing)
                }
                // A permit that ended between two tries of the leader would never be used.
                Purpose::CatchUp(..) => unwanted_for.0 > resend_pause.0 + timing.request_timeout.0,
                Purpose::Command(..)
                | Purpose::Reply(..)
                | Purpose::Batch
                | Purpose::Script(..)
                | Purpose::Report(_) => false,
            };
            is_stale || is_over(*purpose)
        };
        for (_, permit) in self.all.extract_if(.., ends) {
            self.outbox.extend(permit.returns());
        }
    }

    /// Goes on without the nodes that do not `reply`, or have been silent. Commands do without
    /// those too. Only scripts do without the account of the node `me`: an engine that has lost its
    /// files has to end them, and hears no other engine meanwhile.
    pub(crate) fn skip_silent(
        &mut self,
        me: NodeId,
        timing: &Timing,
        now: Instant,
        replies: impl Fn(NodeId) -> bool,
    ) {
        for permit in self.all.values_mut() {
            while let Some(Step { node, class }) = permit.next_step() {
                let is_silent = now.since(permit.heard_at) >= silence_limit(timing);
                self.is_cut_off |= is_silent && class == Class::Script && node == me;
                let skips = if node == me {
                    class == Class::Script && self.is_cut_off
                } else {
                    is_silent || !replies(node)
                };
                if !skips {
                    break;
                }
                permit.passed += 1;
                permit.heard_at = now;
                self.outbox.extend(permit.next_want());
                self.has_news |= permit.is_granted();
            }
        }
    }

    /// Repeats all requests. That keeps the permits alive, and mends lost messages.
    pub(crate) fn repeat(&mut self) {
        for (purpose, permit) in &self.all {
            let is_report = matches!(purpose, Purpose::Report(_));
            let request = if is_report { Request::Report } else { Request::Keep };
            self.outbox.extend(permit.letters(request, permit.passed).chain(permit.next_want()));
        }
    }

    pub(crate) fn take_letters(&mut self) -> Vec<Letter> {
        core::mem::take(&mut self.outbox)
    }

    /// Whether an item may begin that could not before.
    pub(crate) fn take_news(&mut self) -> bool {
        core::mem::take(&mut self.has_news)
    }

    /// Whether other items wait for what this engine has reported.
    pub(crate) fn is_hurried(&self, timing: &Timing, now: Instant) -> bool {
        self.hurried_at.is_some_and(|at| now.since(at) <= fresh_for(timing))
    }

    /// The clients whose large commands run, and the bytes of each.
    pub(crate) fn running_commands(&self) -> impl Iterator<Item = (ClientId, usize)> {
        self.all.iter().filter_map(|(purpose, permit)| match purpose {
            Purpose::Command(client, _) => Some((*client, permit.bytes)),
            _ => None,
        })
    }

    /// Whether a large command will soon free its memory: it waits for its turn, or has begun
    /// within the request timeout. An older one may itself wait for room, with its reply.
    pub(crate) fn has_recent_command(&self, timing: &Timing, now: Instant) -> bool {
        let mut recent =
            self.all.values().filter(|it| now.since(it.wanted_at) < timing.request_timeout);
        recent.any(|it| it.steps.iter().any(|step| step.class == Class::Command))
    }
}

impl Permit {
    fn new(number: u64, bytes: usize, steps: BTreeSet<Step>, now: Instant) -> Self {
        assert!(!steps.is_empty(), "an item is at some node");
        let steps = steps.into_iter().collect();
        Self { number, bytes, steps, passed: 0, wanted_at: now, heard_at: now }
    }

    fn is_granted(&self) -> bool {
        self.passed == self.steps.len()
    }

    fn next_step(&self) -> Option<Step> {
        self.steps.get(self.passed).copied()
    }

    fn next_want(&self) -> Option<Letter> {
        self.next_step().map(|step| self.letter(step, Request::Want))
    }

    fn returns(&self) -> impl Iterator<Item = Letter> {
        self.letters(Request::Return, self.passed + 1)
    }

    /// The same request for each of its first steps.
    fn letters(&self, request: Request, steps: usize) -> impl Iterator<Item = Letter> {
        self.steps.iter().take(steps).map(move |step| self.letter(*step, request))
    }

    fn letter(&self, step: Step, request: Request) -> Letter {
        let id = PermitId { number: self.number, class: step.class };
        Letter { to: step.node, id, request, bytes: self.bytes }
    }
}

/// Whatever lasts is repeated at each heartbeat, so this allows for one that is late.
fn fresh_for(timing: &Timing) -> Span {
    Span(2 * timing.heartbeat_every.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PURPOSE: Purpose = Purpose::NextCommand(ClientId(7));

    fn want(permits: &mut Permits) -> bool {
        let steps = [3, 1, 2].map(|node| Step { class: Class::Command, node: NodeId(node) });
        permits.want(PURPOSE, 100, || steps.into(), Instant(0))
    }

    fn sent(permits: &mut Permits) -> Vec<(u32, Request)> {
        permits.take_letters().iter().map(|letter| (letter.to.0, letter.request)).collect()
    }

    fn grant(permits: &mut Permits, node: u32) {
        let id = PermitId { number: 1, class: Class::Command };
        permits.hear(NodeId(node), id, Response::Grant, Instant(0));
    }

    #[test]
    fn a_permit_asks_one_node_after_the_other_and_skips_a_dead_one() {
        let permits = &mut Permits::default();
        assert!(!want(permits));
        assert_eq!(sent(permits), [(1, Request::Want)]);
        for node in [3, 1, 1] {
            grant(permits, node);
        }
        assert_eq!(sent(permits), [(2, Request::Want)], "only the awaited grant counts");
        permits.skip_silent(NodeId(3), &Timing::default(), Instant(0), |_| false);
        assert_eq!(sent(permits), [(3, Request::Want)]);
        assert!(!want(permits));
        grant(permits, 3);
        assert!(permits.take_news() && want(permits));
    }

    #[test]
    fn scripts_do_without_an_account_that_is_silent() {
        let permits = &mut Permits::default();
        let timing = Timing::default();
        let me = NodeId(1);
        let script = |number| Purpose::Script(PartitionId(1), number);
        let late = Instant(0).plus(silence_limit(&timing));
        let is_granted = |permits: &mut Permits, number, now| {
            let steps = || [Step { class: Class::Script, node: me }].into();
            permits.want(script(number), 100, steps, now);
            permits.skip_silent(me, &timing, now, |_| true);
            permits.has(script(number))
        };
        assert!(!is_granted(permits, 1, Instant(0)));
        assert!(is_granted(permits, 1, late));
        assert!(is_granted(permits, 2, late), "the next one does not wait again");
        permits.hear(me, PermitId { number: 2, class: Class::Script }, Response::Wait, late);
        assert!(!is_granted(permits, 3, late));
    }

    #[test]
    fn a_command_excuses_a_tight_share_for_one_timeout() {
        let permits = &mut Permits::default();
        let timing = Timing::default();
        want(permits);
        (1..=3).for_each(|node| grant(permits, node));
        permits.begin(PURPOSE, Purpose::Command(ClientId(7), 0), 100);
        assert!(permits.has_recent_command(&timing, Instant(1)));
        assert!(!permits.has_recent_command(&timing, Instant(0).plus(timing.request_timeout)));
    }

    #[test]
    fn the_permit_of_a_catch_up_outlasts_the_pause_of_its_leader() {
        let permits = &mut Permits::default();
        let timing = Timing::default();
        let pause = Span(2 * timing.request_timeout.0);
        let steps = || [Step { class: Class::CatchUp, node: NodeId(1) }].into();
        permits.want(Purpose::CatchUp(PartitionId(1), Index(7)), 100, steps, Instant(0));
        permits.end(&timing, pause, Instant(pause.0), |_| false);
        assert_eq!(sent(permits), [(1, Request::Want)]);
        permits.end(&timing, pause, Instant(2 * pause.0), |_| false);
        assert_eq!(sent(permits), [(1, Request::Return)]);
    }

    #[test]
    fn a_permit_that_an_account_has_kept_after_its_return_is_returned_again() {
        let permits = &mut Permits::default();
        grant(permits, 2);
        assert_eq!(sent(permits), [(2, Request::Return)]);
    }

    #[test]
    fn a_permit_that_nobody_wants_any_more_is_returned() {
        let permits = &mut Permits::default();
        want(permits);
        grant(permits, 1);
        sent(permits);
        permits.end(&Timing::default(), Span(0), Instant(0).plus(Span::millis(301)), |_| false);
        assert_eq!(sent(permits), [(1, Request::Return), (2, Request::Return)]);
        assert!(!permits.is_active());
    }
}
