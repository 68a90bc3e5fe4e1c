//! An engine's copy of the users of the cluster, which the first partition keeps.
//!
//! An engine with a replica of that partition reads it there, and engines
//! [pass changes on](super::clients::everywhere) to each other. Until a leader has confirmed its
//! copy, an engine runs no command that needs rights. Its disk may lack the removal of a user. If
//! no leader can be asked for long, the engine uses the copy of another node. It assumes that there
//! are no users only if no node within reach knows of any.
//!
//! Eventual keyspaces cannot wait for a leader. For them, the engine falls back to the newest copy
//! that it or another node has stored, and never assumes anything.
//!
//! * `users_copy`: the copy of the users that another node has.
//! * `relogins`: logins that have to hold again after a change of passwords.
//! * `queued_logins`: AUTH and HELLO in a transaction.

mod queued_logins;
mod relogins;
pub(super) mod users_copy;

use alloc::vec::Vec;
use core::cmp::Ordering;
use core::hint::cold_path;

use crate::bytes::{Malformed, Reader};
use crate::command::access::{self, Passwords, User};
use crate::command::{self, Scope, Spec, kept_users};
use crate::config::EngineConfig;
use crate::context::Context;
use crate::engine::backup::needs_no_leader;
use crate::engine::clients::StoredCommand;
use crate::engine::clients::admit::migration::bars_waiter;
use crate::engine::clients::admit::{Bar, Offered, Stop, Verdict, wait_if};
use crate::engine::clients::everywhere;
use crate::engine::clients::pubsub::channels;
use crate::engine::clients::route::router::Router;
use crate::engine::partitions::{Partition, Partitions};
use crate::engine::peers::neighbours;
use crate::engine::users::relogins::Relogins;
use crate::engine::users::users_copy::{Stored, UsersCopy};
use crate::event::Event;
use crate::eventual::is_founded;
use crate::ids::{Index, Keyspace, NodeId, PartitionId, Term};
use crate::message::{self, Finding, Message, Query, Question, UserList};
use crate::replica::put_users;
use crate::resp::{Args, ArgsBuffer, Reply};
use crate::ring::{Change, Ring};
use crate::session::Client;
use crate::time::{Instant, Span};

/// How often an engine asks for changes, as long as no other one would send them.
const ASK_EVERY: Span = Span::millis(1_000);
/// How soon it asks again while no leader answers.
const ASK_AGAIN: Span = Span::millis(250);
/// How long the copy of another node takes to reach all engines of this one.
const HEARSAY_TAKES: Span = Span::millis(1_000);
/// After this time a reply is lost, and the engine asks again.
const LOST_AFTER: Span = Span::millis(250);

/// Names and rules of users, as the first partition keeps them.
pub(super) type Kept = Vec<(Vec<u8>, Vec<u8>)>;

/// An engine's copy of the users, and its state.
#[derive(Debug)]
pub(super) struct Users {
    pub(super) accounts: access::Users,
    kept: Kept,
    /// The digest of the users, and the partition and log index that the copy is of.
    digest: u128,
    as_of: (PartitionId, Index),
    /// The term of that entry, unless the copy is from a disk.
    term: Option<Term>,
    /// Whether a leader has confirmed the copy since the engine began.
    known: bool,
    /// No leader can be asked: the engine uses the copy of another node, or assumes no users.
    hearsay: bool,
    /// When to ask another node for its copy.
    hearsay_at: Instant,
    /// Whether this engine does that.
    asks_others: bool,
    /// Whether it has to ask for changes.
    polls: bool,
    /// The disk here knew of users when the engine began.
    on_disk: bool,
    /// When the open question was first asked.
    asked_at: Option<Instant>,
    /// The partition to which the last question was sent, and its leader.
    asked_of: Option<(PartitionId, NodeId)>,
    /// When to ask the next question, or to repeat the open one.
    ask_at: Instant,
    /// When the question was asked that was answered last, until its news are used.
    heard: Option<Instant>,
    pub(super) relogins: Relogins,
    /// The users became known in this turn, so held commands can run.
    opened: bool,
    /// A client waits for news of the users, or can go on now.
    pub(super) urgent: bool,
    /// When a leader should have answered.
    loaded_by: Instant,
    pub(super) stored: UsersCopy,
    /// Whether the copy in use is from a disk. Any reply of a leader replaces it.
    uses_stored: bool,
    /// Whether the copy has changed since the last turn.
    pub(super) has_changed: bool,
}

impl Users {
    pub(super) fn new(now: Instant, stored: UsersCopy, config: &EngineConfig) -> Self {
        Self {
            accounts: access::Users::default(),
            kept: Vec::new(),
            digest: 0,
            as_of: (PartitionId(0), Index(0)),
            term: None,
            known: false,
            hearsay: false,
            hearsay_at: now,
            asks_others: false,
            polls: true,
            on_disk: false,
            asked_at: None,
            asked_of: None,
            ask_at: now,
            heard: None,
            relogins: Relogins::default(),
            opened: false,
            urgent: false,
            loaded_by: now.plus(config.timing.request_timeout),
            stored,
            uses_stored: false,
            has_changed: false,
        }
    }

    /// The engine begins: checks whether the disk here knows of users.
    pub(super) fn begin(&mut self, partitions: &Partitions, context: &mut Context<'_>) {
        self.on_disk = partitions
            .replica(context.partitioning.first())
            .is_some_and(|replica| replica.base.may_have_users())
            || self.stored.has_users();
        context.peers.has_users = self.exist();
    }

    /// Place and digest of the copy, if a leader has confirmed it.
    pub(super) fn known(&self) -> Option<((PartitionId, Index), u128)> {
        self.known.then_some((self.as_of, self.digest))
    }

    /// Whether a leader of this partition has confirmed the copy. Before that, a replica of a new
    /// partition may not have all users yet.
    fn follows(&self, keeper: PartitionId) -> bool {
        self.known && self.as_of.0 == keeper
    }

    /// Compares the place of the copy with an entry. A log that has lost its end goes on at lower
    /// indexes, so the terms decide first.
    fn compare(&self, (keeper, index): (PartitionId, Index), term: Option<Term>) -> Ordering {
        let (own, other) = self.term.zip(term).unwrap_or_default();
        (self.as_of.0, own, self.as_of.1).cmp(&(keeper, other, index))
    }

    /// Whether clients can log in.
    pub(super) fn ready(&self) -> bool {
        self.known || self.hearsay
    }

    /// Whether there are users, as far as this engine or at first its disk knows.
    fn exist(&self) -> bool {
        if self.ready() { self.accounts.restricted() } else { self.on_disk }
    }

    /// Until when commands wait for a leader. This includes the time in which the copy of another
    /// node reaches all engines of this one.
    fn given_up_at(&self) -> Instant {
        self.loaded_by.plus(HEARSAY_TAKES)
    }

    /// Whether the copy comes from a leader, another node or a disk, and is no assumption.
    fn has_copy(&self) -> bool {
        self.known || self.as_of.0 != PartitionId::RING
    }

    /// Whether commands on eventual keys may run.
    pub(super) fn admits_eventual(&self, ring: &Ring) -> bool {
        is_founded(ring) && self.has_copy()
    }

    /// Whether the engine knows the users well enough for a command.
    #[inline(always)]
    fn admits(&self, (spec, args): (&Spec, &Args<'_>), is_eventual: bool, ring: &Ring) -> bool {
        if is_eventual {
            return self.admits_eventual(ring);
        }
        let has_eventual = || !ring.eventual_keyspaces().is_empty() && self.has_copy();
        self.ready()
            || is_harmless(spec, args)
            || (is_login(spec, args) && has_eventual())
            || (needs_no_leader(spec, args, ring) && self.admits_eventual(ring))
    }

    /// Whether commands should wait for the users instead of failing.
    pub(super) fn may_come(&self, now: Instant) -> bool {
        now < self.given_up_at() || (self.stored.has_news() && !self.has_copy())
    }

    /// Whether commands are refused because the users are still unknown.
    pub(super) fn refuse_all(&self, now: Instant) -> bool {
        !self.ready() && now >= self.given_up_at()
    }

    /// A command waits until the users are known. Its client needs a login, and the right to it.
    #[inline(always)]
    pub(super) fn check(&self, command: &Offered<'_>, context: &mut Context<'_>) -> Verdict {
        let &Offered { spec, args, eventual, .. } = command;
        let config = context.config;
        let ready = self.admits((spec, args), eventual.is_some(), context.ring);
        wait_if(!ready && self.may_come(context.now.mono))?;
        wait_if(self.relogins.holds(command.client))?;
        let client = context.sessions.client_mut(command.client).expect("it has just asked");
        let ready = ready && !(client.has_given_up && command.may_change_data());
        if let Some(bar) = self.bar(client, (spec, args), ready, config) {
            return Err(Stop::Refuse(bar.for_probe(command, self.known, config)));
        }
        if !client.connection.authenticated {
            // A client that needs no login stays admitted even if clients need one later.
            client.connection.authenticated =
                self.known && self.accounts.open(config.server.password.as_deref());
        }
        Ok(())
    }

    /// Whether a client has logged in, or needs no login.
    pub(super) fn has_admitted(&self, client: &Client, config: &EngineConfig) -> bool {
        client.connection.admitted(&self.accounts, config.server.password.as_deref())
    }

    /// The reason why a client may not run a command, if there is one. `ready` is [`Self::admits`].
    #[inline(always)]
    fn bar(
        &self,
        client: &Client,
        (spec, args): (&Spec, &Args<'_>),
        ready: bool,
        config: &EngineConfig,
    ) -> Option<Bar> {
        let accounts = &self.accounts;
        let connection = &client.connection;
        if spec.has(command::spec::flag::NO_AUTH) {
            return (!ready).then_some(Bar::Loading);
        }
        if !connection.admitted(accounts, config.server.password.as_deref()) {
            return Some(Bar::NoLogin);
        }
        if !ready {
            return Some(Bar::Loading);
        }
        if !accounts.restricted() {
            return None;
        }
        let account = connection.account.as_ref().unwrap_or_else(|| accounts.default_account());
        if account.user.may_do_all() {
            return None;
        }
        account.user.check(spec, args).err().filter(|_| !connection.is_of_node).map(Bar::Denied)
    }

    /// The error for a command that has waited, if its client has lost the right to it meanwhile.
    pub(super) fn recheck(
        &self,
        command: &StoredCommand,
        context: &Context<'_>,
    ) -> Option<Vec<u8>> {
        let StoredCommand { spec, ticket, .. } = *command;
        let read_only = bars_waiter(spec, context).then_some(Bar::ReadOnly);
        let may_be_barred = self.accounts.restricted() || read_only.is_some();
        let is_needed = may_be_barred && context.sessions.is_open(ticket);
        let client = context.sessions.client(ticket.client).filter(|_| is_needed)?;
        let mut buffer = ArgsBuffer::default();
        let mut error = Vec::new();
        let args = command.args(&mut buffer);
        let bar = read_only.or_else(|| self.bar(client, (spec, &args), true, context.config))?;
        let connection = &client.connection;
        bar.put(spec, connection.user(), &mut Reply::new(&mut error, connection.proto));
        Some(error)
    }

    /// When to ask again, or to give up waiting.
    pub(super) fn wake(&self, now: Instant) -> Option<Instant> {
        if self.urgent {
            return Some(now);
        }
        let ask = (self.asked_at.is_some() || self.polls).then_some(self.ask_at);
        if self.ready() {
            return ask;
        }
        let loaded = Some(self.given_up_at()).filter(|at| *at > now);
        let hearsay = self.asks_others.then(|| self.hearsay_at.max(self.loaded_by));
        ask.into_iter().chain(loaded).chain(hearsay).min()
    }

    /// Asks the first partition for the users, if it is time. `awaited`: a client waits for the
    /// reply. Partitions finish after this, so a leader here answers in the same turn. An open
    /// question goes to a new leader at once.
    pub(super) fn ask(
        &mut self,
        awaited: bool,
        router: &Router,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        if !awaited && !self.polls && self.asked_at.is_none() {
            return;
        }
        let now = context.now.mono;
        let keeper = context.partitioning.first();
        let leader = partitions.get(keeper).map_or(router.leader(keeper), Partition::leader);
        // After a resharding, the same node may lead the new partition.
        let leader = leader.map(|leader| (keeper, leader));
        let is_new = leader.is_some() && leader != self.asked_of;
        let due = match self.asked_at {
            Some(_) => self.ask_at <= now || is_new,
            None => awaited || (self.ask_at <= now && self.polls) || (is_new && !self.known),
        };
        if !due {
            return;
        }
        cold_path();
        self.asked_of = leader;
        let asked_at = *self.asked_at.get_or_insert(now);
        if now.since(asked_at) >= context.config.timing.request_timeout {
            // There is no leader. Clients go on without its reply.
            self.asked_at = None;
            self.heard = Some(asked_at);
            self.ask_at = now.plus(ASK_AGAIN);
            return;
        }
        self.ask_at = now.plus(LOST_AFTER);
        // Without a digest only the leader answers.
        let question =
            Question::Users { known: (self.follows(keeper) && !awaited).then_some(self.digest) };
        let engine = context.config.engine;
        let boot = context.boot;
        partitions.ask(&Query { partition: keeper, engine, boot, question }, context);
    }

    /// Takes changes from the replica here. After a reply, returns when its question was asked.
    pub(super) fn hear(
        &mut self,
        partitions: &Partitions,
        context: &mut Context<'_>,
    ) -> Option<Instant> {
        self.urgent = core::mem::take(&mut self.opened);
        let keeper = context.partitioning.first();
        if self.follows(keeper)
            && let Some(replica) = partitions.replica(keeper)
            && !replica.is_within_entry()
        {
            let as_of = (keeper, replica.base.applied());
            let digest = replica.base.store.digest_of(Keyspace::USERS);
            let term = || Some(replica.base.applied_term());
            if digest != self.digest && self.compare(as_of, term()).is_le() {
                self.load(as_of, term(), digest, kept_users(&replica.base.store), context);
            } else if self.term.is_none() && as_of >= self.as_of {
                self.as_of = as_of;
                self.term = term();
            }
        }
        // Only the engine with the first partition asks other nodes; it tells the engines here.
        self.asks_others = !self.known && context.has_partition(keeper);
        if self.asks_others {
            self.ask_others(context);
        }
        if !context.ring.eventual_keyspaces().is_empty() {
            self.keep_copy(context);
        }
        // A node of a large cluster may be in contact with no other.
        let is_current = if context.peers.large {
            context.ring.users() == self.digest
        } else {
            everywhere::is_enabled(context)
        };
        let has_replica = partitions.replica(keeper).is_some_and(|it| !it.sparing.is_behind());
        self.polls = !self.follows(keeper) || !(is_current || has_replica);
        // After a reply, held clients go on.
        self.urgent |= self.heard.is_some();
        context.peers.has_users = self.exist();
        self.heard.take()
    }

    /// Stores the users. While no leader answers, it falls back to the newest stored copy.
    fn keep_copy(&mut self, context: &mut Context<'_>) {
        let now = context.now.mono;
        if !self.known && now >= self.loaded_by {
            self.stored.ask(context);
            // Other nodes get half of the time that is left to answer.
            let is_due = now.since(self.loaded_by).0 >= HEARSAY_TAKES.0 / 2;
            if let Some(stored) = is_due.then(|| self.stored.take_news()).flatten()
                && stored.as_of > self.as_of
            {
                // An assumption that there are no users may have been wrong.
                self.hearsay &= self.has_copy() || stored.kept.is_empty();
                self.load(stored.as_of, None, stored.digest, stored.kept, context);
                self.uses_stored = true;
                self.urgent = true;
            }
        }
        if self.as_of.0 != PartitionId::RING && self.stored.lacks(self.digest, context) {
            let Self { as_of, digest, .. } = *self;
            self.stored.save(Stored { as_of, digest, kept: self.kept.clone() }, context);
        }
    }

    /// Takes the copy from the disk of another node.
    pub(super) fn take_stored(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        if self.known { Ok(()) } else { self.stored.receive(bytes) }
    }

    /// No leader could be asked for long: asks other nodes for their copies. If none knows of any
    /// user, the engine assumes that there are none.
    #[cold]
    fn ask_others(&mut self, context: &mut Context<'_>) {
        let now = context.now.mono;
        if now < self.loaded_by || now < self.hearsay_at {
            return;
        }
        self.hearsay_at = now.plus(ASK_AGAIN);
        // In a large cluster, perhaps no contact knows the users. But the ring shows them.
        let lacks = context.peers.large && context.ring.users() != self.digest;
        if lacks {
            neighbours::contact_any(context);
        }
        let peers = context.peers.peers().iter().filter(|it| (it.users || lacks) && it.alive);
        let mut asked = lacks;
        for peer in peers {
            message::send(&mut context.out.sends, peer.node.0, &Message::AskUsers);
            asked = true;
        }
        if asked {
            // Once there are users, clients need a login.
            self.hearsay &= self.accounts.restricted();
        } else if self.term.is_some() || !self.on_disk && !self.accounts.restricted() {
            // Another node has sent its copy unasked, or nothing hints at any user.
            self.urgent |= !self.hearsay;
            self.hearsay = true;
        }
    }

    /// Whether this engine has only the copy of another node.
    pub(super) fn has_hearsay(&self) -> bool {
        self.hearsay && !self.known
    }

    /// Answers a node that has no leader to ask: with the copy that a leader has confirmed, or else
    /// with the stored one.
    pub(super) fn reply(&self, to: NodeId, context: &mut Context<'_>) {
        if let Some(peer) = context.peers.peer(to).filter(|_| self.known) {
            let engine = context.config.engine;
            let boot = peer.boot;
            let question = Question::Users { known: None };
            self.tell(to, &Query { partition: self.as_of.0, engine, boot, question }, context);
        } else {
            self.stored.tell(to, context);
        }
    }

    /// Sends the copy of this engine to another one, on this or another node.
    pub(super) fn tell(&self, to: NodeId, query: &Query, context: &mut Context<'_>) {
        let bytes = self.encode();
        let (partition, list) = self.version();
        let finding = Finding::Users(UserList { users: Some(&bytes), ..list });
        context.reply_to_query(to, &Query { partition, ..*query }.reply(finding));
    }

    /// The partition of the copy, and a list that has its place but no rules.
    pub(super) fn version(&self) -> (PartitionId, UserList<'static>) {
        let Self { as_of: (keeper, as_of), term, digest, .. } = *self;
        (keeper, UserList { as_of, term, digest, confirmed: false, users: None })
    }

    /// The names and rules, for a [`UserList`].
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        put_users(&self.kept, &mut bytes);
        bytes
    }

    /// Takes the copy of another engine if it is later. Returns how the users here compare with it
    /// then. A copy without a term is from a disk, so no engine needs it.
    pub(super) fn merge(
        &mut self,
        keeper: PartitionId,
        list: &UserList<'_>,
        context: &mut Context<'_>,
    ) -> Result<Ordering, Malformed> {
        let users = list.users.map(pairs).transpose()?;
        if list.term.is_some() {
            self.advance(keeper, list, users, context);
        }
        let order = self.compare((keeper, list.as_of), list.term);
        let later_term = if order.is_gt() { self.term } else { list.term };
        let differ = self.digest != list.digest && later_term.is_some();
        Ok(if differ { order } else { Ordering::Equal })
    }

    /// Takes users from a replica of the first partition, or the copy of another engine.
    pub(super) fn take(
        &mut self,
        keeper: PartitionId,
        list: &UserList<'_>,
        context: &mut Context<'_>,
    ) {
        if self.known && !list.confirmed {
            return;
        }
        // A list that does not decode comes from a broken node, and changes nothing.
        let Ok(users) = list.users.map(pairs).transpose() else { return };
        self.opened |= !self.ready();
        if list.confirmed {
            if self.uses_stored {
                self.as_of = (PartitionId::RING, Index(0));
            }
            self.heard = self.asked_at.take().or(self.heard);
            self.ask_at = context.now.mono.plus(ASK_EVERY);
        } else {
            self.hearsay = true;
        }
        self.advance(keeper, list, users, context);
        self.known |= list.confirmed;
        context.peers.has_users = self.exist();
    }

    /// Moves the copy on to the place of a list, unless it is past that, or lacks the `users`.
    fn advance(
        &mut self,
        keeper: PartitionId,
        list: &UserList<'_>,
        users: Option<Kept>,
        context: &mut Context<'_>,
    ) {
        let as_of = (keeper, list.as_of);
        if self.compare(as_of, list.term).is_gt() {
            return;
        }
        // The same users have another digest in another partition, or once they are written again.
        if list.digest == self.digest || users.as_ref() == Some(&self.kept) {
            // The other engines need the new digest, because they compare provisos with it.
            self.has_changed |= list.digest != self.digest;
            self.as_of = as_of;
            self.term = list.term;
            self.digest = list.digest;
        } else if let Some(users) = users {
            self.load(as_of, list.term, list.digest, users, context);
        } else {
            return;
        }
        self.uses_stored = false;
    }

    #[cold]
    fn load(
        &mut self,
        as_of: (PartitionId, Index),
        term: Option<Term>,
        digest: u128,
        kept: Kept,
        context: &mut Context<'_>,
    ) {
        // A user with unreadable rules cannot log in: a later version may have written them.
        let user = |rules: &[u8]| User::parse(rules).unwrap_or_else(|_| User::nobody());
        let users = kept.iter().map(|(name, rules)| (name.clone(), user(rules)));
        let before = core::mem::replace(&mut self.accounts, access::Users::new(users));
        self.kept = kept;
        self.has_changed = true;
        self.as_of = as_of;
        self.term = term;
        self.digest = digest;
        let follows_settings =
            |it: &access::Users| *it.default_account().user.passwords() == Passwords::OfSettings;
        let reports = context.config.engine.0 == 0 && context.config.server.password.is_some();
        if reports && follows_settings(&before) && !follows_settings(&self.accounts) {
            context.out.events.push(Event::PasswordOverridden);
        }
        self.follow(&before, context);
    }

    /// Gives every connection the present rights of its user. Connections of removed users close.
    fn follow(&mut self, before: &access::Users, context: &mut Context<'_>) {
        let mut doubted = Vec::new();
        for (id, client) in context.sessions.iter_mut() {
            let Some(account) = self.accounts.find(client.connection.user()) else {
                if client.awaits_change() {
                    client.closing = true;
                } else if client.connection.within {
                    client.closing = true;
                    context.out.closes.push(id);
                } else {
                    client.kill(&mut context.out.closes);
                }
                continue;
            };
            // A copy that no leader had confirmed may have had a password that was already revoked.
            let is_unconfirmed = !self.known || client.has_unsure_login;
            let connection = &mut client.connection;
            let is_unsure = self.uses_stored || (is_unconfirmed && connection.authenticated);
            let earlier = connection.account.as_ref().unwrap_or_else(|| before.default_account());
            if (connection.within || is_unsure)
                && !connection.is_of_node
                && connection.admitted(before, context.config.server.password.as_deref())
                && !has_same_login(&earlier.user, &account.user)
            {
                doubted.push((id, &**account));
            }
            connection.account = connection.account.as_ref().map(|_| account.clone());
            if let Some(transaction) = &mut connection.transaction {
                transaction.has_new_rights = true;
                transaction.revoke_logins(|name| {
                    let both = before.find(name).zip(self.accounts.find(name));
                    name != account.name.as_slice()
                        && both.is_none_or(|(old, new)| !has_same_login(&old.user, &new.user))
                });
            }
        }
        self.relogins.begin(&doubted, context);
        channels::close_unentitled(context, &self.accounts);
        context.out.events.push(Event::UsersChanged { as_of: self.as_of.1 });
    }
}

/// The nodes of a large cluster would overrun the first partition. So they ask it only while the
/// ring has another digest of the users than they have. This keeps that digest up to date.
pub(super) fn news(partitions: &Partitions, context: &Context<'_>) -> Option<Change> {
    let replica = partitions
        .replica(context.partitioning.first())
        .filter(|it| context.peers.large && it.base.accepts())?;
    let change = Change::Users(replica.base.store.digest_of(Keyspace::USERS));
    context.ring.is_changed_by(&change).then_some(change)
}

/// Reads the names and rules in a [`UserList`].
pub(super) fn pairs(bytes: &[u8]) -> Result<Kept, Malformed> {
    let mut reader = Reader::new(bytes);
    let mut pairs = Vec::new();
    while !reader.is_empty() {
        pairs.push((reader.bytes()?.to_vec(), reader.bytes()?.to_vec()));
    }
    Ok(pairs)
}

/// Whether two versions of a user log in with the same passwords.
fn has_same_login(one: &User, other: &User) -> bool {
    one.enabled() == other.enabled() && one.passwords() == other.passwords()
}

/// Whether a command may run before the users are known: it reveals no keys and changes only its
/// own connection.
fn is_harmless(spec: &Spec, args: &Args<'_>) -> bool {
    let own = spec.scope == Scope::Connection && !spec.has(command::spec::flag::ADMIN);
    own && !is_login(spec, args) && !matches!(spec.name, "memory|doctor" | "memory|stats")
}

/// Whether a command logs in. Shared connections learn by ECHO whether that has succeeded.
fn is_login(spec: &Spec, args: &Args<'_>) -> bool {
    matches!(spec.name, "auth" | "echo") || (spec.name == "hello" && args.len() > 2)
}
