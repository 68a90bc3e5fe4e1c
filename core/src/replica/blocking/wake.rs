//! Wakes the clients whose keys have got elements, or are about to.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::hint::cold_path;

use super::{Blocked, MAX_COVERED, TIMEOUT, Waiter};
use crate::command::{self, Awaited, Use, awaited_keys};
use crate::context::{Context, Request};
use crate::ids::{Key, Keyspace};
use crate::replica::base::Base;
use crate::store::{Content, Stream, Type};
use crate::time::Instant;

impl Blocked {
    /// Whether a command could see or change an element that a woken client is about to take. A
    /// push that wakes another client does not count, if it `may_pass`.
    pub(in crate::replica) fn meets_claim(
        &self,
        base: &Base,
        request: &Request<'_>,
        may_pass: bool,
        context: &Context<'_>,
    ) -> bool {
        let claims = &self.claims;
        let mut meets = false;
        command::uses(request.spec, request.keyspace, &request.args, |one| {
            meets |= match one {
                Use::Adds(key, kind, _) => {
                    let passes = || may_pass && self.woken(base, key, kind, context).is_some();
                    claims.covers(key.name) && !passes()
                }
                Use::MayAdd(key) | Use::Sees(key) => claims.covers(key.name),
                Use::SeesAll => !claims.is_empty(),
            };
        });
        meets
    }

    /// A write has joined the batch. Claims its elements for the clients that wait. The clients of
    /// a push are told in this turn, since their writes can only come behind it in the log.
    #[inline]
    pub(in crate::replica) fn wake_clients(
        &mut self,
        base: &Base,
        request: &Request<'_>,
        context: &mut Context<'_>,
    ) {
        if self.queues.is_empty() && !self.has_claims() {
            return;
        }
        cold_path();
        let Request { spec, keyspace, ref args, forwarded, .. } = *request;
        if spec.waits_for_element() {
            let node = forwarded.map_or(context.config.node, |forwarded| forwarded.node);
            self.claims.take(node, |name| awaited_keys(spec, args).any(|own| own == name));
        }
        let arrived = self.held_since.unwrap_or(context.now.mono);
        command::uses(spec, keyspace, args, |one| match one {
            Use::Adds(key, kind, count) if self.woken(base, key, kind, context).is_some() => {
                for _ in 0..count {
                    let Some(waiter) = self.first(key, kind) else { break };
                    self.offer(base, (key, waiter), Some(arrived), context);
                }
            }
            one => self.claim_added(base, one, context),
        });
    }

    /// A write of the batch may add elements. Claims them until it is applied, if clients wait.
    pub(in crate::replica) fn claim_added(
        &mut self,
        base: &Base,
        one: Use<'_>,
        context: &Context<'_>,
    ) {
        if let Use::Adds(key, ..) | Use::MayAdd(key) = one
            && self.lacks_elements(base, key, context)
        {
            let waits = self.waiting(key).take(MAX_COVERED).map(|(_, wait)| wait);
            let index = base.batch_index();
            let covers = self.reach(waits);
            let arrived = self.held_since.unwrap_or(context.now.mono);
            self.claims.add_write(index, arrived, key.name, covers);
        }
    }

    /// Whether clients wait for a key that has nothing for them: its elements were offered to
    /// others, or are of another kind.
    fn lacks_elements(&self, base: &Base, key: Key<'_>, context: &Context<'_>) -> bool {
        let queue = self.queue(key).filter(|queue| !queue.waiters.is_empty());
        queue.is_some_and(|queue| match live_content(base, key, context) {
            Some(Content::Items(items)) => {
                self.first(key, items.value_type()).is_none() || items.len() <= queue.told
            }
            _ => true,
        })
    }

    /// The client that a push surely wakes: the key has no other type, and cannot get one first.
    fn woken(
        &self,
        base: &Base,
        key: Key<'_>,
        kind: Type,
        context: &Context<'_>,
    ) -> Option<Waiter> {
        let waiter = self.first(key, kind)?;
        // Before the first commit of this leader, the questions of other nodes are on their way.
        base.raft.lease_age(context.now.mono)?;
        let fits =
            live_content(base, key, context).is_none_or(|content| content.value_type() == kind);
        let is_sure = fits && !self.claims.has_write(key.name);
        (is_sure && self.lacks_elements(base, key, context)).then_some(waiter)
    }

    /// Tells clients of new elements.
    pub(in crate::replica) fn serve(&mut self, base: &Base, context: &mut Context<'_>) {
        let has_timer = self.deadline().is_some();
        if self.queues.is_empty() && !has_timer && self.series.is_empty() && self.claims.is_empty()
        {
            return self.writes.clear();
        }
        cold_path();
        if !base.raft.leads() {
            // Engines ask the next leader.
            *self = Self::default();
            return;
        }
        let claimed = self.claims.advance(base.applied, context.now.mono);
        self.begin_turns(base.id, context);
        for name in self.changed(base.applied, context.now.mono) {
            let pushed_at = claimed.get(&name).copied();
            // Clients that came after the elements wait for those that came before.
            let is_open = pushed_at.is_some() || !self.claims.has_offer(&name);
            let keyspaces: Vec<Keyspace> =
                self.queues.get(&name).into_iter().flat_map(BTreeMap::keys).copied().collect();
            for keyspace in keyspaces {
                let key = Key { keyspace, name: &name };
                self.serve_readers(base, key, context);
                if is_open {
                    self.serve_key(base, key, pushed_at, context);
                }
            }
            self.drop_unused(&name);
        }
        if !claimed.is_empty() {
            self.begin_turns(base.id, context);
        }
        self.serve_claimers(base, context);
    }

    /// Tells the readers of a key that would find something.
    fn serve_readers(&mut self, base: &Base, key: Key<'_>, context: &mut Context<'_>) {
        let Some(queue) = self.queue(key).filter(|it| !it.readers.is_empty()) else {
            return;
        };
        let stream = live_stream(base, key, context);
        let awaited = |waiter: &Waiter| Some((*waiter, self.waits[waiter].entries.as_ref()?));
        let woken =
            Awaited::woken(key.name, stream, queue.readers.iter().filter_map(|it| awaited(&it.1)));
        if !woken.is_empty() && woken.len() < queue.readers.len() {
            // If a woken consumer does not come, its entries go to the next one.
            self.told.push_back((context.now.mono.plus(TIMEOUT), key.name.to_vec()));
        }
        for waiter in woken {
            self.remove(waiter);
            self.tell(base.id, waiter, context);
        }
        self.plan_look(base, key, context);
    }

    /// Tells as many clients as a key has elements.
    fn serve_key(
        &mut self,
        base: &Base,
        key: Key<'_>,
        pushed_at: Option<Instant>,
        context: &mut Context<'_>,
    ) {
        let Some(Content::Items(items)) = live_content(base, key, context) else { return };
        let told = self.queue(key).map_or(0, |queue| queue.told);
        let kind = items.value_type();
        if kind.is_of_module() {
            return;
        }
        for _ in told..items.len() {
            let Some(waiter) = self.first(key, kind) else { return };
            self.offer(base, (key, waiter), pushed_at, context);
        }
    }
}

/// The value of a key that has not ended.
pub(super) fn live_content<'a>(
    base: &'a Base,
    key: Key<'_>,
    context: &Context<'_>,
) -> Option<Content<'a>> {
    let value = base.store.get(key)?;
    value.ends_at().is_none_or(|at| at > base.clock(context)).then_some(value.content)
}

/// The same if it is a stream.
pub(super) fn live_stream<'a>(
    base: &'a Base,
    key: Key<'_>,
    context: &Context<'_>,
) -> Option<Stream<'a>> {
    match live_content(base, key, context)? {
        Content::Items(items) if items.value_type() == Type::Stream => Some(Stream::of(items)),
        _ => None,
    }
}
