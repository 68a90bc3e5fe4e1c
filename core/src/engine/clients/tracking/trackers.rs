//! The clients that track keys, and the last step of an invalidation: to their connections.
//!
//! An invalidation leaves at once, because the client may hold an earlier value. If a read of the
//! key is still open, its reply may be older than the change. So the invalidation is sent again
//! behind that answer.

use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::command::access::Users;
use crate::command::connection::{TrackingCounts, TrackingMode, TrackingOptions};
use crate::context::Context;
use crate::engine::clients::server::client_ids::Place;
use crate::engine::clients::tracking::streams::OutgoingStreams;
use crate::ids::ClientId;
use crate::message::Memo;
use crate::resp::{Proto, Reply};
use crate::session::NAME_BYTES;
use crate::time::Instant;

/// Stands in for the encoded keys of an invalidation, if their names are not known.
pub(super) const UNKNOWN_KEYS: &[u8] = b"?";

/// A client from one CLIENT TRACKING ON until it turns that off. Tables may name it for longer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Reader {
    pub(super) client: ClientId,
    serial: u32,
}

/// The tracking clients of one engine.
#[derive(Debug, Default)]
pub(super) struct Trackers {
    clients: BTreeMap<ClientId, Tracker>,
    /// Those in broadcast mode.
    listeners: BTreeSet<ClientId>,
    /// Those that want no invalidations for their own writes.
    no_loop: BTreeSet<ClientId>,
    /// Those with invalidations that wait for replies.
    repeating: BTreeSet<ClientId>,
    /// The connections of this engine that get the invalidations of others, by their numbers.
    targets: BTreeMap<u64, ClientId>,
    /// The way to targets at other nodes.
    pub(super) streams: OutgoingStreams,
    last_serial: u32,
}

#[derive(Debug, Default)]
struct Tracker {
    serial: u32,
    /// Whether it has sent no command since its last invalidation of all keys.
    is_emptied: bool,
    /// Since when it has had tracked scripts open, and the number of the last such command.
    scripts: Option<(Instant, u64)>,
    /// The reads that may be open, oldest first: the number of the command and the key.
    reads: VecDeque<(u64, Arc<[u8]>)>,
    /// Those of them that no invalidation follows yet, by key.
    valid: BTreeSet<(Arc<[u8]>, u64)>,
    /// Invalidations, each with the command whose reply comes first. Each belongs to one key of an
    /// open command, which bounds their number.
    repeated: BTreeSet<(u64, Arc<[u8]>)>,
}

impl Tracker {
    fn add_read(&mut self, command: u64, name: &[u8]) {
        let name: Arc<[u8]> = name.into();
        self.valid.insert((name.clone(), command));
        self.reads.push_back((command, name));
    }

    /// Repeats an invalidation behind each open read of some keys, or of any key. The reply to one
    /// may come long before that to the next.
    fn repeat(&mut self, names: Option<&[&[u8]]>) {
        let by_command = |(name, command)| (command, name);
        match names {
            _ if self.valid.is_empty() => {}
            None => {
                self.repeated.extend(core::mem::take(&mut self.valid).into_iter().map(by_command));
            }
            Some(names) => {
                for name in names.iter().map(|name| Arc::<[u8]>::from(*name)) {
                    let reads =
                        self.valid.extract_if((name.clone(), 0)..=(name, u64::MAX), |_| true);
                    self.repeated.extend(reads.map(by_command));
                }
            }
        }
    }
}

impl Trackers {
    pub(super) fn is_empty(&self) -> bool {
        self.clients.is_empty()
    }

    pub(super) fn has_listeners(&self) -> bool {
        !self.listeners.is_empty()
    }

    pub(super) fn is_listener(&self, client: ClientId) -> bool {
        self.listeners.contains(&client)
    }

    /// Whether the connection with this number gets the invalidations of others.
    pub(super) fn is_target(&self, id: u64) -> bool {
        self.targets.contains_key(&id)
    }

    pub(super) fn has_no_loop(&self) -> bool {
        !self.no_loop.is_empty()
    }

    /// A client tracks with these options from now on.
    pub(super) fn add(&mut self, client: ClientId, options: &TrackingOptions) {
        self.last_serial = self.last_serial.wrapping_add(1);
        self.clients
            .entry(client)
            .or_insert(Tracker { serial: self.last_serial, ..<_>::default() });
        self.listeners.extend((options.mode == TrackingMode::Broadcast).then_some(client));
        self.no_loop.remove(&client);
        self.no_loop.extend(options.no_loop.then_some(client));
    }

    /// A client as tables name it, if it tracks.
    pub(super) fn reader(&self, client: ClientId) -> Option<Reader> {
        self.clients.get(&client).map(|tracker| Reader { client, serial: tracker.serial })
    }

    /// The same, if it wants no invalidations for its own writes.
    pub(super) fn author(&self, client: ClientId) -> Option<Reader> {
        self.reader(client).filter(|_| self.no_loop.contains(&client))
    }

    /// The client of a reader, if it still tracks.
    pub(super) fn client(&self, reader: Reader) -> Option<ClientId> {
        (self.reader(reader.client) == Some(reader)).then_some(reader.client)
    }

    pub(super) fn remove(&mut self, client: ClientId) {
        self.clients.remove(&client);
        self.listeners.remove(&client);
        self.repeating.remove(&client);
        self.no_loop.remove(&client);
    }

    /// Tells all clients that a keyspace was flushed.
    pub(super) fn announce_flush(&mut self, context: &mut Context<'_>) {
        self.empty_caches(context);
        for id in self.listeners.clone() {
            self.empty_listener(id, context);
        }
    }

    /// Invalidates all keys of the clients outside of broadcast mode, unless they can have none.
    pub(super) fn empty_caches(&mut self, context: &mut Context<'_>) {
        let mut filled = Vec::new();
        for (id, tracker) in &mut self.clients {
            if !self.listeners.contains(id) && !core::mem::replace(&mut tracker.is_emptied, true) {
                filled.push(*id);
            }
        }
        for id in filled {
            self.invalidate(id, None, context);
        }
    }

    /// The same for a client, if it is in broadcast mode. It may cache what others have read.
    pub(super) fn empty_listener(&mut self, id: ClientId, context: &mut Context<'_>) {
        if self.listeners.contains(&id) {
            self.invalidate(id, None, context);
        }
    }

    /// A client sends a command, so its cache may fill again.
    pub(super) fn note_command(&mut self, id: ClientId) {
        self.clients.entry(id).and_modify(|tracker| tracker.is_emptied = false);
    }

    /// Closes the clients in broadcast mode, and the connections that get their invalidations.
    pub(super) fn close_listeners(&mut self, context: &mut Context<'_>) {
        for id in self.listeners.clone() {
            self.send_encoded(id, UNKNOWN_KEYS, context);
            deliver(id, UNKNOWN_KEYS, context);
        }
    }

    /// The clients in broadcast mode that ask for a key, and may read it.
    pub(super) fn listeners(
        &self,
        name: &[u8],
        users: &Users,
        context: &Context<'_>,
    ) -> impl Iterator<Item = ClientId> {
        let sessions = &*context.sessions;
        self.listeners.iter().copied().filter(move |id| {
            let connection = &sessions.client(*id).expect("a closed client is removed").connection;
            let account = connection.account.as_ref().unwrap_or_else(|| users.default_account());
            connection.tracking.as_ref().is_some_and(|it| it.covers(name))
                && account.user.may_read(name)
        })
    }

    /// The figures of INFO, except for the keys.
    pub(super) fn counts(&self, context: &Context<'_>) -> TrackingCounts {
        let options = self.listeners.iter().filter_map(|id| options_of(*id, context));
        let prefixes = options.map(|options| options.prefixes.len() as u64).sum();
        TrackingCounts { clients: self.clients.len() as u64, prefixes, keys: 0 }
    }

    /// Forgets the reads that are answered. Returns the memory of the open ones, and of the
    /// invalidations behind them.
    pub(super) fn count_open_reads(&mut self, context: &Context<'_>) -> usize {
        let ids: Vec<ClientId> = self.clients.keys().copied().collect();
        let bytes_of = |id| {
            let Tracker { reads, repeated, .. } = self.open_reads(id, context)?;
            reads.shrink_to(2 * reads.len());
            Some(
                reads
                    .iter()
                    .chain(&*repeated)
                    .map(|(_, name)| name.len() + NAME_BYTES)
                    .sum::<usize>(),
            )
        };
        ids.into_iter().filter_map(bytes_of).sum()
    }

    /// The command of a client with this number reads a key.
    pub(super) fn note_read(
        &mut self,
        id: ClientId,
        command: u64,
        name: &[u8],
        context: &Context<'_>,
    ) {
        let is_open = context.sessions.client(id).is_some_and(|it| !it.has_replied(command));
        if let Some(tracker) = self.open_reads(id, context).filter(|_| is_open) {
            tracker.add_read(command, name);
        }
    }

    /// Invalidates a key behind the reply to that command.
    pub(super) fn invalidate_behind(&mut self, id: ClientId, command: u64, name: &[u8]) {
        if let Some(tracker) = self.clients.get_mut(&id) {
            tracker.repeated.insert((command, name.into()));
            self.repeating.insert(id);
        }
    }

    /// The last command of a client runs a tracked script.
    pub(super) fn note_script(&mut self, id: ClientId, context: &Context<'_>) {
        let since = self.scripts_since(id, context).unwrap_or(context.now.mono);
        let client = context.sessions.client(id).expect("it has just asked");
        let tracker = self.clients.get_mut(&id).expect("it has options");
        tracker.scripts = Some((since, client.last_command()));
    }

    /// A time before all tracked scripts of a client that are open, if it has any.
    pub(super) fn scripts_since(&self, id: ClientId, context: &Context<'_>) -> Option<Instant> {
        let (since, last) = self.clients.get(&id)?.scripts?;
        (!context.sessions.client(id)?.has_replied(last)).then_some(since)
    }

    /// Tells a client that some keys have changed, or that a keyspace was flushed.
    pub(super) fn invalidate(
        &mut self,
        id: ClientId,
        names: Option<&[&[u8]]>,
        context: &mut Context<'_>,
    ) {
        let Some(tracker) = self.open_reads(id, context) else { return };
        tracker.repeat(names);
        if !tracker.repeated.is_empty() {
            self.repeating.insert(id);
        }
        self.send(id, names, context);
    }

    /// Sends the invalidations whose replies have left.
    #[inline]
    pub(super) fn send_repeated(&mut self, context: &mut Context<'_>) {
        if self.repeating.is_empty() {
            return;
        }
        for id in core::mem::take(&mut self.repeating) {
            let client = context.sessions.client(id).expect("a closed client is removed");
            let tracker = self.clients.get_mut(&id).expect("only trackers repeat");
            let mut due = Vec::new();
            while tracker.repeated.first().is_some_and(|(command, _)| client.has_replied(*command))
            {
                due.extend(tracker.repeated.pop_first().map(|(_, name)| name));
            }
            if !tracker.repeated.is_empty() {
                self.repeating.insert(id);
            }
            if !due.is_empty() {
                let names: Vec<&[u8]> = due.iter().map(|name| &**name).collect();
                self.send(id, Some(&names), context);
            }
        }
    }

    /// The client of this engine whose connection has a number, unless the node itself uses it.
    fn find_target(&mut self, id: u64, context: &Context<'_>) -> Option<ClientId> {
        let is_open = |id: u64, client: ClientId| {
            context
                .sessions
                .client(client)
                .is_some_and(|it| it.connection.id == id && !it.connection.within)
        };
        if let Some(known) = self.targets.get(&id).filter(|client| is_open(id, **client)) {
            return Some(*known);
        }
        self.targets.retain(|id, client| is_open(*id, *client));
        let (client, _) = context.sessions.iter().find(|(client, _)| is_open(id, *client))?;
        self.targets.insert(id, client);
        Some(client)
    }

    /// Whether a connection of this node is open. `None`: another engine will tell.
    pub(super) fn ask_for(&mut self, id: u64, context: &mut Context<'_>) -> Option<bool> {
        if let Place::Engine(engine) = Place::of(id, context) {
            context.send_memo(engine, Memo::AskConnection(id));
            return None;
        }
        Some(self.find_target(id, context).is_some())
    }

    /// Sends an invalidation to a connection of this node. Returns `false` if that is closed,
    /// unless another engine will tell.
    pub(super) fn pass_on(&mut self, id: u64, keys: &[u8], context: &mut Context<'_>) -> bool {
        if let Place::Engine(engine) = Place::of(id, context) {
            context.send_memo(engine, Memo::Invalidation { id, keys });
            return true;
        }
        let Some(target) = self.find_target(id, context) else { return false };
        deliver(target, keys, context);
        true
    }

    /// The connections that get the invalidations of these clients.
    pub(super) fn used_targets(&self, context: &Context<'_>) -> BTreeSet<u64> {
        let options = self.clients.keys().filter_map(|id| options_of(*id, context));
        options.filter(|it| !it.is_redirect_broken).filter_map(|it| it.redirect).collect()
    }

    /// A connection is closed or out of reach. Tells the clients that redirect there.
    pub(super) fn lose_target(&self, target: u64, context: &mut Context<'_>) {
        for id in self.clients.keys() {
            let client = context.sessions.client_mut(*id).expect("a closed client is removed");
            let Some(options) = &mut client.connection.tracking else { continue };
            if options.redirect != Some(target) || options.is_redirect_broken {
                continue;
            }
            options.is_redirect_broken = true;
            if client.connection.proto == Proto::Resp3 {
                client.push(*id, &mut context.out.replies, |_, reply| {
                    reply.push(2);
                    reply.bulk(b"tracking-redir-broken");
                    reply.count(target);
                });
            }
        }
    }

    /// A tracker, without the reads that are answered.
    fn open_reads(&mut self, id: ClientId, context: &Context<'_>) -> Option<&mut Tracker> {
        let (client, tracker) = context.sessions.client(id).zip(self.clients.get_mut(&id))?;
        while let Some((command, name)) = tracker.reads.pop_front_if(|it| client.has_replied(it.0))
        {
            tracker.valid.remove(&(name, command));
        }
        Some(tracker)
    }

    fn send(&mut self, id: ClientId, names: Option<&[&[u8]]>, context: &mut Context<'_>) {
        let mut keys = Vec::new();
        if let Some(names) = names {
            let mut reply = Reply::new(&mut keys, Proto::Resp2);
            reply.array(names.len());
            for name in names {
                reply.bulk(name);
            }
        }
        self.send_encoded(id, &keys, context);
    }

    fn send_encoded(&mut self, id: ClientId, keys: &[u8], context: &mut Context<'_>) {
        let Some(options) = options_of(id, context).filter(|it| !it.is_redirect_broken) else {
            return;
        };
        let Some(target) = options.redirect else { return deliver(id, keys, context) };
        if let Place::Node(node) = Place::of(target, context) {
            self.streams.invalidate(node, target, keys, context);
        } else if !self.pass_on(target, keys, context) {
            self.lose_target(target, context);
        }
    }
}

/// Sends an invalidation to a connection: an encoded array of keys, or nothing for a flush. In
/// RESP2, only subscribers can tell it from a reply. [`UNKNOWN_KEYS`] closes the connection.
fn deliver(id: ClientId, keys: &[u8], context: &mut Context<'_>) {
    let Some(client) = context.sessions.client_mut(id).filter(|it| !it.closing) else { return };
    if keys == UNKNOWN_KEYS {
        return client.hang_up(context.out);
    }
    let connection = &client.connection;
    let mut bytes = Vec::new();
    let words: &[&[u8]] = match connection.proto {
        Proto::Resp3 => &[b"invalidate"],
        Proto::Resp2 if connection.is_subscriber() => &[b"message", b"__redis__:invalidate"],
        Proto::Resp2 => return,
    };
    let mut reply = Reply::new(&mut bytes, connection.proto);
    reply.push(words.len() + 1);
    for word in words {
        reply.bulk(word);
    }
    if keys.is_empty() {
        reply.null();
    } else {
        reply.raw(keys);
    }
    context.sessions.send_message(id, &bytes, context.config.limits.result_bytes, context.out);
}

fn options_of<'c>(id: ClientId, context: &'c Context<'_>) -> Option<&'c TrackingOptions> {
    context.sessions.client(id)?.connection.tracking.as_deref()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A write between two reads may hold up the second reply for longer than a second.
    #[test]
    fn an_invalidation_follows_each_open_read_of_its_key() {
        let mut tracker = Tracker::default();
        for (command, name) in [(1, b"a"), (1, b"b"), (3, b"b"), (4, b"a")] {
            tracker.add_read(command, name);
        }
        let commands = |it: &Tracker| it.repeated.iter().map(|it| it.0).collect::<Vec<_>>();
        tracker.repeat(Some(&[b"a"]));
        assert_eq!(commands(&tracker), [1, 4]);
        tracker.repeat(None);
        assert_eq!(commands(&tracker), [1, 1, 3, 4]);
    }
}
