//! Scripts on their way from a client to their partition: their texts and their envelopes.
//!
//! A script that is not known to write is tried as a read. So a script that only reads costs no
//! entry, and an endless loop can be killed. At its first write it is handed back, and sent as a
//! write. One that needs another partition is handed back too, and goes to the coordinator.
//!
//! * `learned`: what earlier runs tell about a script.

mod learned;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::budget::Holder;
use crate::command::{self, Collected, CommandId, Envelope, Guard, MAX_TEXT, Retry, Sha, Spec};
use crate::config::Size;
use crate::context::{Context, writes};
use crate::engine::clients::parked::across;
use crate::engine::clients::route::router::partition_of;
use crate::engine::clients::scripts::learned::Learned;
use crate::engine::clients::{Asked, Clients};
use crate::engine::partitions::Partitions;
use crate::engine::users::Users;
use crate::headroom::Lack;
use crate::ids::{ClientId, PartitionId};
use crate::message::Agreed;
use crate::placement::Partitioning;
use crate::resp::{Args, ArgsBuffer};
use crate::ring::Level;
use crate::session::{Route, Sender, Words};
use crate::time::{Instant, Span};

const LOAD: CommandId = CommandId::named("script|load");
const FLUSH: CommandId = CommandId::named("script|flush");

/// Scripts that an engine remembers. Beyond, it forgets all.
pub(super) const MAX_REMEMBERED: Size = Size::new(10_000, 2);
/// The least time until a text of EVAL is sent to all partitions again: if it seems to be missing,
/// and otherwise. A partition may have missed it, or may be about to drop it.
const MISSING_AFTER: Span = Span::millis(1_000);
const REFRESH_AFTER: Span = Span::millis(60_000);

/// Bytes of the texts whose SHA-1 an engine remembers, with [`TEXT_COST`] more for each.
const MAX_HASHED: Size = Size::new(256 << 10, 1 << 10);
const TEXT_COST: usize = 100;

/// What one engine knows of scripts.
#[derive(Debug, Default)]
pub(super) struct Scripts {
    /// When each text of EVAL was last sent to all partitions.
    spread: BTreeMap<Sha, Instant>,
    hashed: Hashed,
    pub(super) learned: Learned,
}

/// The SHA-1 of recent texts of EVAL. To compare a text takes far less time than to hash it.
#[derive(Debug, Default)]
struct Hashed {
    texts: BTreeMap<Vec<u8>, Sha>,
    bytes: usize,
}

impl Hashed {
    fn sha_of(&self, text: &[u8]) -> Sha {
        self.texts.get(text).copied().unwrap_or_else(|| Sha::of(text))
    }

    /// The same, and remembers a new text. Beyond `max` bytes, it forgets all others.
    fn learn(&mut self, text: &[u8], max: usize) -> Sha {
        if let Some(&sha) = self.texts.get(text) {
            return sha;
        }
        let sha = Sha::of(text);
        let bytes = text.len() + TEXT_COST;
        if bytes <= max {
            if self.bytes + bytes > max {
                *self = Self::default();
            }
            self.texts.insert(text.to_vec(), sha);
            self.bytes += bytes;
        }
        sha
    }
}

impl Clients {
    /// Carries out EVAL or one of its relatives.
    pub(super) fn start_script(
        &mut self,
        asked: &Asked<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let Asked { spec, ref args, keyspace, .. } = *asked;
        let partitioning = context.partitioning;
        let learned = &self.scripts.learned;
        let home = match partition_of(spec, args, keyspace, partitioning) {
            Ok(_)
                if learned.roams((spec, keyspace, args), context)
                    && may_leave(asked.ticket.client, context) =>
            {
                return self.submit_script(asked, partitions, context);
            }
            Ok(home) => home.or(partitioning.whole(keyspace)),
            Err(_) if across::crosses(asked, context) => {
                return self.submit_script(asked, partitions, context);
            }
            Err(text) => {
                return context.reply(asked.ticket, asked.proto, |reply| reply.error(text));
            }
        };
        let may_move = home.is_none();
        let first = partitioning.first();
        let as_read = may_move || !writes(spec) || !learned.writes(args);
        let route = Route { as_read, may_move, ..Route::to(home.unwrap_or(first)) };
        self.send_script(asked, route, partitions, context);
    }

    /// Sends a script again that was handed back.
    pub(super) fn resend_script(
        &mut self,
        asked: &Asked<'_>,
        (route, retry): (Route, Retry),
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let Asked { spec, ref args, keyspace, .. } = *asked;
        let route = match retry {
            Retry::At(partition) => Route { partition, may_move: false, ..route },
            Retry::AsWrite => {
                self.scripts.learned.note_write(args, context);
                Route { may_move: false, as_read: false, ..route }
            }
            Retry::Locked => Route { awaits_locks: true, ..route },
            Retry::Across => {
                self.scripts.learned.note_roaming((spec, keyspace, args), context);
                return self.submit_script(asked, partitions, context);
            }
            Retry::Behind(_) => return self.start_script(asked, partitions, context),
        };
        if context.partitioning.has(route.partition) {
            self.send_script(asked, route, partitions, context);
        } else {
            self.start_script(asked, partitions, context);
        }
    }

    fn submit_script(
        &mut self,
        asked: &Asked<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        self.spread_text(asked.spec, &asked.args, partitions, context);
        self.parked.waits.await_everywhere(asked.ticket, context);
        let mut alone = Collected::of(asked.keyspace, &asked.args, context.ring.level());
        self.add_envelopes(&mut alone, asked.ticket.client, (None, None), context);
        self.parked.submitter.submit(asked, alone, context);
    }

    fn send_script(
        &mut self,
        asked: &Asked<'_>,
        route: Route,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let Asked { spec, ref args, ticket, .. } = *asked;
        let sha = self.spread_text(spec, args, partitions, context);
        // Only a leader lets a read span turns. A client cannot tell where keys are that it has not
        // named, so it is not sent away.
        let moves = asked.agreed.moves && spec.keys_in(args).next().is_some();
        let agreed = Agreed { stale: false, moves, ..asked.agreed };
        let is_trial = route.as_read && writes(spec);
        let guard = may_leave(ticket.client, context).then(|| Guard::new(route.awaits_locks));
        let envelope =
            envelope(&self.users, (ticket.client, None), (route, guard), (sha, is_trial), context);
        if route.as_read || guard.is_some() {
            asked.keep(Words::Command(args.encoded()), route, context.sessions);
        }
        let read_only = is_trial.then(|| [spec.name, "_ro"].concat());
        let mut words: Vec<&[u8]> = args.iter().chain([&envelope[..]]).collect();
        words[0] = read_only.as_deref().unwrap_or(spec.name).as_bytes();
        let mut buffer = ArgsBuffer::default();
        let mut bytes = Vec::new();
        let args = buffer.compose(&mut bytes, &words);
        let spec =
            if is_trial { command::resolve(&args).expect("it is in the table") } else { spec };
        let asked = Asked { spec, args, agreed, ..*asked };
        self.router.ask(route.partition, &asked, 0, &args, partitions, context);
    }

    /// Carries out a subcommand of SCRIPT or FUNCTION.
    pub(super) fn manage_scripts(
        &mut self,
        asked: &Asked<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        self.forget_flushed(asked.spec);
        if across::crosses(asked, context) {
            self.parked.submitter.submit(
                asked,
                Collected::of(asked.keyspace, &asked.args, context.ring.level()),
                context,
            );
        } else {
            self.router.route(asked, partitions, context);
        }
    }

    fn forget_flushed(&mut self, spec: &Spec) {
        if spec.id == FLUSH {
            self.scripts.learned = Learned::default();
            self.scripts.spread.clear();
        }
    }

    /// Gives the scripts of a transaction their envelopes. It has no `home` if it spans partitions.
    pub(super) fn add_envelopes(
        &self,
        commands: &mut Collected,
        client: ClientId,
        (home, guard): (Option<PartitionId>, Option<Guard>),
        context: &Context<'_>,
    ) {
        let fullest = || {
            across::participants(commands, context)
                .into_iter()
                .max_by_key(|id| is_full(*id, client, context))
        };
        let partition = home.or_else(fullest).unwrap_or(context.partitioning.first());
        commands.add_envelopes(|place, spec, args| {
            let sha = has_text(spec).then(|| self.scripts.hashed.sha_of(args.at(1)));
            envelope(
                &self.users,
                (client, Some(place)),
                (Route::to(partition), guard),
                (sha, false),
                context,
            )
        });
    }

    /// Sends the text of a queued command to all partitions, so that a later EVALSHA of the same
    /// transaction finds it.
    pub(super) fn spread_queued(
        &mut self,
        Asked { spec, args, .. }: &Asked<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        self.forget_flushed(spec);
        if spec.id == LOAD {
            self.spread(args.at(2), partitions, context);
        } else {
            self.spread_text(spec, args, partitions, context);
        }
    }

    /// The SHA-1 of the text of a command, if it has one. Clients expect EVALSHA to work after
    /// EVAL, with any keys.
    pub(super) fn spread_text(
        &mut self,
        spec: &Spec,
        args: &Args<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) -> Option<Sha> {
        has_text(spec).then(|| self.spread(args.at(1), partitions, context))
    }

    /// Sends a text to all partitions, unless they are likely to have it. Nothing waits for that,
    /// but later commands of this engine come behind it.
    fn spread(
        &mut self,
        text: &[u8],
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) -> Sha {
        let sha = self.scripts.hashed.learn(text, MAX_HASHED.within(&context.config.limits));
        let now = context.now.mono;
        let spread = &mut self.scripts.spread;
        // All partitions keep the same texts, so any replica here can tell.
        let is_missing = || {
            let mut replicas = partitions.with_keys(context.partitioning);
            let replica = replicas.find(|it| !it.sparing.is_behind());
            replica.is_some_and(|replica| !command::keeps_script(sha, &replica.base.store))
        };
        let age = spread.get(&sha).map(|at| now.since(*at));
        let is_due =
            age.is_none_or(|age| age >= REFRESH_AFTER || age >= MISSING_AFTER && is_missing());
        if is_due && text.len() <= MAX_TEXT && !is_congested(partitions, context) {
            if spread.len() == MAX_REMEMBERED.within(&context.config.limits) {
                spread.clear();
            }
            spread.insert(sha, now);
            let mut buffer = ArgsBuffer::default();
            let mut bytes = Vec::new();
            let asked = unanswered(buffer.compose(&mut bytes, &[b"script", b"cache", text]));
            for id in context.partitioning.each_partition() {
                self.router.ask(id, &asked, 0, &asked.args, partitions, context);
            }
        }
        sha
    }

    /// Sends the messages that scripts have published to the partitions of their channels.
    #[inline]
    pub(in crate::engine) fn publish_for_scripts(
        &self,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        if context.published.is_empty() || self.resharding.is_paused(context.now.mono) {
            return;
        }
        let mut buffer = ArgsBuffer::default();
        for publication in core::mem::take(context.published) {
            let args = buffer.decode(&publication.command).expect("it was encoded here");
            self.router.route(&unanswered(args), partitions, context);
        }
    }
}

/// A query as a transaction. Its envelope has the rights of its user.
pub(super) fn enveloped(query: &Asked<'_>, users: &Users, context: &Context<'_>) -> Collected {
    let mut alone = Collected::of(query.keyspace, &query.args, context.ring.level());
    let route = (Route::to(context.partitioning.first()), None);
    let sender = (query.ticket.client, None);
    alone.add_envelopes(|_, _, _| envelope(users, sender, route, (None, false), context));
    alone
}

/// The last argument of a script: all that its run depends on besides its keys. In a transaction,
/// it has a `place` among the commands on keys.
fn envelope(
    users: &Users,
    (client, place): (ClientId, Option<usize>),
    (Route { partition, may_move, .. }, guard): (Route, Option<Guard>),
    (sha, is_trial): (Option<Sha>, bool),
    context: &Context<'_>,
) -> Vec<u8> {
    let Context { ring, config, .. } = *context;
    let connection = &context.sessions.client(client).expect("its command is open").connection;
    let queued = connection.transaction.as_ref().filter(|it| it.awaits_reply()).zip(place);
    let login = queued.and_then(|(it, place)| users.accounts.find(it.user_at(place)?));
    let account = login.or(connection.account.as_ref()).unwrap_or(users.accounts.default_account());
    let is_free = account.user.may_do_all();
    let rules = if is_free { Vec::new() } else { account.user.rights() };
    let envelope = Envelope {
        is_trial,
        may_move,
        is_full: is_full(partition, client, context),
        guard,
        may_leave: guard.is_some(),
        returns_messages: queued.is_some_and(|(it, _)| it.publishes),
        reports_reads: connection.tracking.is_some() && ring.level() >= Level::RELEASE_0_8,
        level: ring.level(),
        steps: config.limits.script_steps,
        partitioning: *context.partitioning,
        partition,
        eventual: ring.eventual_keyspaces(),
        sha: sha.as_ref().map_or(&[], |sha| &sha.0),
        user: if is_free { &[] } else { &account.name },
        rules: &rules,
    };
    envelope.encode()
}

/// Whether the scripts of a client may use undeclared keys of other partitions.
pub(super) fn may_leave(client: ClientId, context: &Context<'_>) -> bool {
    context.partitioning.partitions() > 1 && across::is_offered(context.sessions.client(client))
}

/// Whether a full node would refuse the writes of a script, and not the other ones of its
/// transaction. Admission sees no undeclared keys, and does not run again for a second attempt.
pub(super) fn would_run_in_part(
    commands: &Collected,
    home: Option<PartitionId>,
    client: ClientId,
    context: &Context<'_>,
) -> bool {
    let mut writers = 0;
    let mut has_script = false;
    commands.each(|spec, _, _| {
        writers += usize::from(writes(spec));
        has_script |= writes(spec) && spec.runs_script();
    });
    let is_full = |id| is_full(id, client, context);
    let is_any_full = || across::participants(commands, context).into_iter().any(is_full);
    writers > 1 && has_script && home.map_or_else(is_any_full, is_full)
}

/// Whether a node that has to hold the writes of a client to a partition has no room for more.
fn is_full(id: PartitionId, client: ClientId, context: &Context<'_>) -> bool {
    let Context { ring, config, now, peers, sessions, .. } = context;
    let lack = |node| peers.headrooms.lack(node, now.mono, config.timing.request_timeout);
    let connection = sessions.client(client).map(|it| &it.connection);
    let for_all = connection.is_some_and(|it| context.waits_for_all(it, it.keyspace));
    ring.has(id)
        && context.holders_of(id, for_all).any(|it| matches!(lack(it), Some(Lack::Full(_))))
}

/// Whether a command runs a script that is known here to have the flag `no-writes`.
pub(super) fn only_reads(
    spec: &Spec,
    args: &Args<'_>,
    partitions: &Partitions,
    partitioning: &Partitioning,
) -> bool {
    let replica = partitions.with_keys(partitioning).find(|it| !it.sparing.is_behind());
    spec.declares_no_writes(args, replica.map(|it| &it.base.store))
}

/// Whether so many commands wait for their leaders that a text is not cached this time. No client
/// waits for its copies, so nothing else would slow their senders down.
fn is_congested(partitions: &Partitions, context: &Context<'_>) -> bool {
    let waiting = partitions.iter().map(|partition| partition.outbox.commands().memory());
    waiting.sum::<usize>() > context.accounts.budget().share(Holder::Scripts)
}

/// Whether the first argument of a command is the text of a script.
fn has_text(spec: &Spec) -> bool {
    matches!(spec.name, "eval" | "eval_ro")
}

/// A command of the engine itself, whose reply does not matter.
fn unanswered(args: Args<'_>) -> Asked<'_> {
    Asked::internal(Sender::Unanswered.ticket(0), args)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remembered_texts_keep_their_sha_and_their_bound() {
        let mut hashed = Hashed::default();
        for len in [0, 7, 7, 300, 0, 2_000, 600, 7, 300, 300] {
            let text = alloc::vec![b'x'; len];
            assert_eq!([hashed.learn(&text, 1_000), hashed.sha_of(&text)], [Sha::of(&text); 2]);
            assert_eq!(hashed.texts.contains_key(&text), len < 1_000);
            assert!(hashed.texts.keys().map(|it| it.len() + TEXT_COST).sum::<usize>() <= 1_000);
        }
    }
}
