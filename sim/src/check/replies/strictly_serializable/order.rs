//! Searches for a serial order of the requests on one family of keys.
//!
//! This is the search of Wing and Gong with Lowe's cache of visited states. Orders that apply fewer
//! requests of unknown outcome come first, because most of those never took effect.

use std::collections::{BTreeSet, VecDeque};

use super::step::{ERROR, KEYS, Numbers, Step};
use super::{Form, NEVER, Request};
use crate::check::Moment;

/// The most states that one search visits.
const MAX_STATES: usize = 30_000;

/// The result of a search.
pub(super) enum Verdict {
    Ordered,
    TooLong,
    /// The longest order leaves these keys, and cannot go on with the request at this place.
    Stuck(usize, Box<[Numbers; KEYS]>),
}

/// The state after some requests.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct State {
    /// All requests before this place are in the order, except for those in `skipped`.
    next: usize,
    skipped: Vec<usize>,
    keys: [Numbers; KEYS],
    /// The connections and keys of each WATCH whose key has not changed since.
    watches: BTreeSet<(u64, usize)>,
    /// The connection and the reply of each BLPOP whose client has not got its element.
    taken: Vec<(u64, Numbers)>,
}

/// Takes requests in the order of their sending. One without a reply may also be left out.
pub(super) fn search(requests: &[Request]) -> Verdict {
    let mut queue = VecDeque::from([State::default()]);
    let mut seen = BTreeSet::new();
    let mut furthest = (Moment(0), 0, State::default().keys);
    while let Some(state) = queue.pop_front() {
        if !seen.insert(state.clone()) {
            continue;
        }
        let ready = state.ready(requests);
        let (known, unknown): (Vec<usize>, Vec<usize>) =
            ready.iter().partition(|at| requests[**at].reply.is_some());
        let Some(&due) = known.first() else { return Verdict::Ordered };
        if seen.len() > MAX_STATES {
            return Verdict::TooLong;
        }
        if requests[due].ended > furthest.0 {
            furthest = (requests[due].ended, due, state.keys.clone());
        }
        let after = |at: &usize| state.after(*at, requests);
        // A read that fits now gains nothing from a later place.
        if let Some(next) = known.iter().filter(|at| requests[**at].is_read()).find_map(after) {
            queue.push_front(next);
            // But it may close the time for a write that was answered, and perhaps lost.
            queue.extend(
                unknown
                    .iter()
                    .filter(|at| requests[**at].ended < NEVER)
                    .filter_map(after)
                    .filter(|next| next.keys != state.keys),
            );
            continue;
        }
        for next in known.iter().rev().filter(|at| !requests[**at].is_read()).filter_map(after) {
            queue.push_front(next);
        }
        queue.extend(unknown.iter().filter_map(after).filter(|next| next.keys != state.keys));
    }
    Verdict::Stuck(furthest.1, Box::new(furthest.2))
}

impl State {
    /// The requests that may come next, in the order of their replies.
    fn ready(&self, requests: &[Request]) -> Vec<usize> {
        let mut ready = Vec::new();
        let mut awaited = Vec::<&Request>::new();
        for at in self.skipped.iter().copied().chain(self.next..requests.len()) {
            let request = &requests[at];
            if awaited.iter().any(|earlier| earlier.ended < request.sent) {
                break;
            }
            if !awaited.iter().any(|earlier| earlier.holds_back(request)) {
                ready.push(at);
            }
            awaited.extend(request.reply.is_some().then_some(request));
        }
        ready.sort_by_key(|at| requests[*at].ended);
        ready
    }

    /// The state after one more request, if its reply fits.
    fn after(&self, at: usize, requests: &[Request]) -> Option<Self> {
        let mut next = self.clone();
        let request = &requests[at];
        let replies = next.run(request)?;
        if request.reply.as_ref().is_some_and(|known| *known != replies) {
            return None;
        }
        next.watches.retain(|(_, key)| next.keys[*key] == self.keys[*key]);
        next.skipped.extend(self.next..at);
        let may_follow = |other: usize| {
            let is_passed = other < at && requests[other].holds_back(request);
            other != at && !is_passed && requests[other].ended >= request.sent
        };
        next.skipped.retain(|other| may_follow(*other));
        next.next = self.next.max(at + 1);
        Some(next)
    }

    fn run(&mut self, request: &Request) -> Option<Vec<Numbers>> {
        let connection = request.connection;
        let mut replies = Vec::new();
        match request.form {
            Form::Watch(key) => _ = self.watches.insert((connection, key)),
            Form::Watched(keys) => {
                keys.iter().all(|key| self.watches.remove(&(connection, *key))).then_some(())?;
            }
            Form::PutBack => {
                let (_, reply) =
                    self.taken.remove(self.taken.iter().position(|it| it.0 == connection)?);
                self.keys[*reply.first()? as usize].insert(0, reply[1]);
            }
            Form::Plain | Form::Multi | Form::Script | Form::Backup => {}
        }
        for step in &request.steps {
            let reply = step.run(&mut self.keys);
            if request.form == Form::Script && reply == [ERROR] {
                return Some(vec![reply]);
            }
            if matches!(step, Step::Blpop(..)) && request.reply.is_none() {
                self.taken.push((connection, reply.clone()));
            }
            replies.push(reply);
        }
        Some(replies)
    }
}
