//! Events of keys, at the leader of their partition.
//!
//! **Invariant: a subscriber gets each event once, and those of a partition in the order of the
//! log. Otherwise its connection ends.**
//!
//! * All replicas note the events of the entries that they apply. Only the leader publishes them.
//! * A new leader may apply entries that the old one has applied, and so repeat their events. Each
//!   event has its place in the log, and nodes pass on only later ones than before.
//! * The subscribers are those of any [channel](super::channels). Each partition knows the
//!   subscribers of these channels, so events need no other leader.
//! * If a leader steps down while a long write holds up later entries, no leader publishes their
//!   events: the next one may have applied these entries as a follower. So all subscribers are
//!   closed at once. When that write ends, this replica may lead again, or have got a snapshot.
//!
//! A leader that crashes may take its latest events with it, because no reply waits for them.

use alloc::format;

use crate::command::ChannelKind;
use crate::context::Context;
use crate::entry;
use crate::ids::Index;
use crate::message::EventPlace;
use crate::replica::base::Base;
use crate::replica::pubsub::channels::Channels;
use crate::replica::read::changes::index_of;
use crate::time::Span;

/// After a restart of all nodes, the first leader applies old entries again. Their events are no
/// news if they are older than this. A leader's own entries are news at any age.
const MAX_AGE: Span = Span::millis(10_000);

impl Channels {
    /// Takes the events of this turn. Only the leader keeps them.
    #[cold]
    pub(super) fn collect_events(&mut self, base: &mut Base, context: &mut Context<'_>) {
        let events = base.store.take_events();
        if !base.raft.leads() {
            let held_up = self.held_up;
            if events.iter().any(|event| index_of(event.version) <= held_up) {
                self.held_up = Index(0);
                lose_events(context);
            }
            return;
        }
        let oldest = base.clock(context).0.saturating_sub(MAX_AGE.0 / 1_000_000);
        for event in events {
            let entry = base.raft.log.entry(index_of(event.version));
            let (term, bytes) = entry.expect("entries are held until the end of the turn");
            let entry = entry::decode(bytes).expect("entries are read before they enter the log");
            if term < base.raft.term() && entry.stamp.wall().0 < oldest {
                continue;
            }
            // An event may become two messages, so it takes two places.
            let place = 2 * event.place;
            let place = EventPlace { term, version: event.version.0, place };
            self.events.push((place, event));
        }
    }

    /// Whether committed entries may have events that only this leader would publish. Their loss
    /// would close all subscribers, also those of other partitions.
    #[inline]
    pub(in crate::replica) fn owes_events(&self, base: &Base, context: &Context<'_>) -> bool {
        let has_subscribers = |kind| !self.subscribers.of(kind).is_empty();
        // A new leader asks for the subscribers only once it has something for them.
        let has_yet_to_ask =
            || base.store.has_event_setting() && !self.has_asked_in(base.raft.term());
        // The setting is no guide here, because the entries that wait may switch events on.
        let has_audience = || !context.sessions.channels.audience.is_empty();
        let may_have_subscribers = || {
            ChannelKind::ALL.into_iter().any(has_subscribers) || has_yet_to_ask() || has_audience()
        };
        let may_get_events = || base.applied < base.raft.commit() && may_have_subscribers();
        !self.events.is_empty() || may_get_events()
    }

    /// This replica no longer leads, or must not because its keys are wrong. The next leader may
    /// have applied these entries as a follower, so no other leader publishes their events. Nodes
    /// that miss some of them notice that.
    pub(super) fn end_events(&mut self, base: &Base, context: &mut Context<'_>) {
        if self.knows_nodes() {
            self.publish_events(base, context);
        } else if !self.events.is_empty() {
            lose_events(context);
        }
        self.events.clear();
    }

    /// Publishes events to the subscribers that are known.
    pub(super) fn publish_events(&mut self, base: &Base, context: &mut Context<'_>) {
        for (place, event) in core::mem::take(&mut self.events) {
            let keyspace = event.keyspace.0;
            let name = event.event.as_bytes();
            if event.classes.by_key() {
                let mut channel = format!("__keyspace@{keyspace}__:").into_bytes();
                channel.extend_from_slice(&event.name);
                self.publish(base, false, place, &channel, name, context);
            }
            if event.classes.by_name() {
                let channel = format!("__keyevent@{keyspace}__:{}", event.event);
                let place = EventPlace { place: place.place + 1, ..place };
                self.publish(base, false, place, channel.as_bytes(), &event.name, context);
            }
        }
    }
}

/// Lets all nodes notice that they have missed events. They hear of it in this turn, because they
/// close all subscribers that they have by then.
pub(crate) fn lose_events(context: &mut Context<'_>) {
    context.need_all();
    for peer in context.peers.peers_mut() {
        peer.published += 1;
    }
    context.ring.nodes().for_each(|node| context.peers.heartbeat_now(node));
    context.on_lost_messages(context.config.node);
}
