//! The clients of an engine, and their commands on the way in.
//!
//! * `admit`: the checks that a command passes before it runs.
//! * `route`: the way of an admitted command to its partitions.
//! * `parked`: commands that wait at the engine, with one owner for each reason.
//! * `resumed`: goes on with those commands.
//! * `multi`: MULTI, EXEC and WATCH.
//! * `scripts`: the texts of scripts, on their way to a partition.
//! * `pubsub`: subscriptions. `tracking`: invalidations for CLIENT TRACKING.
//! * `everywhere`: brings changes of the users, the settings and the pause to all nodes.
//! * `memory`: keeps what clients hold within `maxmemory-clients`.
//! * `server`: commands that concern a connection or the node, but no key.
//! * `topology`: the cluster as CLUSTER, SENTINEL and ROLE show it.
//!
//! [`Clients`] also owns the state of the engine's `users`, `backup` and `reshard`.

pub(super) mod admit;
pub(super) mod everywhere;
pub(super) mod memory;
pub(super) mod multi;
pub(super) mod parked;
pub(super) mod pubsub;
mod resumed;
pub(super) mod route;
mod scripts;
pub(super) mod server;
pub(super) mod topology;
mod tracking;

use alloc::vec;
use alloc::vec::Vec;
use core::hint::cold_path;

use crate::command::connection::{Connection, Measured, Refusals, Settings, Withheld};
use crate::command::spec::flag;
use crate::command::{self, Collected, CommandId, Counting, KEYRANGE, Scope, Spec};
use crate::config::EngineConfig;
use crate::context::{Context, writes};
use crate::engine::Admission;
use crate::engine::backup::Backups;
use crate::engine::clients::admit::{Checks, Judges, Offered, Stop, Way, read_window};
use crate::engine::clients::memory::idle::Idle;
use crate::engine::clients::memory::report;
use crate::engine::clients::parked::login::Looked;
use crate::engine::clients::parked::{ParkedCommands, across, blocking, census, spanning};
use crate::engine::clients::pubsub::{audience, publishers};
use crate::engine::clients::route::router::Router;
use crate::engine::clients::route::{cluster_mode, departed};
use crate::engine::clients::scripts::Scripts;
use crate::engine::clients::server::client_ids::ClientIds;
use crate::engine::clients::server::cluster_wide::ClusterWide;
use crate::engine::clients::server::flushes;
use crate::engine::clients::server::monitors::Monitors;
use crate::engine::clients::server::shared_settings::names_shared_setting;
use crate::engine::clients::server::slowlog::Delays;
use crate::engine::clients::topology::sentinel::Sentinel;
use crate::engine::clients::tracking::Tracking;
use crate::engine::partitions::Partitions;
use crate::engine::reshard::Resharding;
use crate::engine::users::Users;
use crate::engine::users::users_copy::UsersCopy;
use crate::ids::ClientId;
use crate::message::{Agreed, Manner};
use crate::resp::Args;
use crate::ring::Ack;
use crate::session::{Kind, UNCOUNTED_READ};
use crate::time::{Instant, Span};

pub(super) use route::asked::Asked;
pub(super) use route::asked::StoredCommand;

pub(super) const WATCH: CommandId = command::WATCH;
const RESET: CommandId = CommandId::named("reset");

/// The clients of one engine, besides their connections in [`crate::session::Sessions`].
#[derive(Debug)]
pub(super) struct Clients {
    pub(super) users: Users,
    pub(super) everywhere: everywhere::Everywhere,
    pub(super) parked: ParkedCommands,
    pub(super) backups: Backups,
    pub(super) transactions: super::transactions::Transactions,
    pub(super) checks: Checks,
    flushes: flushes::Flushes,
    pub(super) memory: memory::Memory,
    pub(super) departed: departed::Departed,
    scripts: Scripts,
    pub(super) audience: audience::AudienceReports,
    publishers: publishers::Publishers,
    pub(super) idle: Idle,
    pub(super) router: Router,
    pub(super) resharding: Resharding,
    pub(super) refusals: Refusals,
    pub(super) delays: Delays,
    pub(super) tracking: Tracking,
    monitors: Monitors,
    ids: ClientIds,
    pub(super) cluster_wide: ClusterWide,
    /// Whether there are monitors or tracking clients.
    is_observed: bool,
    sentinel: Sentinel,
    /// The settings, with the changes by CONFIG SET.
    pub(super) settings: Settings,
    /// Clients that ever connected.
    pub(super) connections: u64,
    /// How often each command was run, by its id.
    pub(super) calls: Vec<u64>,
    /// The driver's measurements, and those at the time when the counters began.
    pub(super) measured: Measured,
    pub(super) measured_before: Measured,
    reported: report::Reported,
    pub(super) begun_at: Instant,
}

impl Clients {
    pub(super) fn new(
        config: &EngineConfig,
        settings: Settings,
        users: UsersCopy,
        now: Instant,
    ) -> Self {
        Self {
            users: Users::new(now, users, config),
            everywhere: <_>::default(),
            parked: ParkedCommands::default(),
            backups: Backups::default(),
            transactions: <_>::default(),
            checks: Checks::default(),
            flushes: flushes::Flushes::default(),
            memory: memory::Memory::default(),
            departed: departed::Departed::default(),
            scripts: Scripts::default(),
            audience: <_>::default(),
            publishers: <_>::default(),
            idle: Idle::new(&settings, now),
            router: Router::default(),
            resharding: Resharding::default(),
            refusals: Refusals::default(),
            delays: Delays::default(),
            tracking: Tracking::default(),
            monitors: Monitors::default(),
            ids: ClientIds::new(config),
            cluster_wide: ClusterWide::default(),
            is_observed: false,
            sentinel: Sentinel::default(),
            settings,
            connections: 0,
            calls: vec![0; CommandId::COUNT],
            measured: Measured::default(),
            measured_before: Measured::default(),
            reported: <_>::default(),
            begun_at: now,
        }
    }

    /// A client has connected.
    pub(super) fn open(&mut self, client: ClientId, context: &mut Context<'_>) {
        self.connections += 1;
        let open = context.sessions.iter().map(|(_, client)| client.connection.id);
        let mut connection = Connection::new(self.ids.next(context.config, open), context.now);
        connection.withheld = Withheld::outside_cluster_mode(self.settings.clients());
        context.sessions.open(client, connection, context.config.limits.client_bytes);
    }

    /// A client has disconnected.
    pub(super) fn close(
        &mut self,
        client: ClientId,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        self.leave_channels(client, partitions, context);
        self.drop_messages(client, context);
        self.parked.client_gone(client, partitions, context);
        let state =
            context.sessions.client(client).filter(|_| context.sessions.headroom.is_limited());
        if let Some(state) = state.filter(|it| it.awaits_partition()) {
            self.departed.add_own(state.generation(), context);
        }
        context.sessions.close(client);
        self.review_observer(client, context);
        self.backups.client_gone(client, partitions, context);
        self.checks.client_gone(client);
        self.users.relogins.client_gone(client);
        self.everywhere.client_gone(client);
        self.resharding.rerouting.client_gone(client);
        context.out.replies.drop_buffer(client.0);
    }

    /// At each heartbeat.
    pub(super) fn tick(&mut self, context: &mut Context<'_>) {
        self.audience.tick(context);
        context.tick_receipts();
        self.publishers.tick(context);
        self.delays.tick(context);
        self.everywhere.tick();
        self.sentinel.announce(&self.router, &self.settings, context);
        self.router.notices.tick(context);
        self.count_observers();
    }

    /// Takes a command of a client in three steps: resolve, admit, run.
    pub(super) fn request(
        &mut self,
        client: ClientId,
        args: &Args<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) -> Admission {
        let prefixed = Counting::split(args).filter(|(_, command)| {
            let state = context.sessions.client(client);
            state.is_some_and(|it| Counting::is_allowed(command, &it.connection))
        });
        let (counting, args) = prefixed.unwrap_or((Counting::Counted, *args));
        let args = &args;
        if self.lacks_memory(client, args, partitions, context) {
            return Admission::Busy;
        }
        let state = context.sessions.client(client).filter(|it| !it.closing && !args.is_empty());
        let Some(state) = state else {
            cold_path();
            return Admission::Taken;
        };
        if state.is_held() || !state.has_headroom(&context.out.replies, &context.config.limits) {
            cold_path();
            return Admission::Busy;
        }
        let spec = match command::resolve(args) {
            Ok(spec) => spec,
            Err(unresolved) => {
                admit::refuse_unresolved(client, args, &unresolved, context);
                return Admission::Taken;
            }
        };
        let mut command = Offered::new(client, (spec, args), counting, state, context);
        if context.partitioning.partitions() > 1 || !state.order.unsent.is_empty() {
            let orders_pipelines = self.settings.clients().ordered_pipelines;
            command.way = Some(Way::of(&command, state, orders_pipelines, context));
        }
        if !read_window::admits(state, &command, partitions, context) {
            cold_path();
            return Admission::Busy;
        }
        if state.is_unreachable && command.only_replies() {
            cold_path();
            return Admission::Taken;
        }
        let Self { checks, users, resharding, tracking, .. } = self;
        let judges = Judges { users, resharding, tracking };
        match checks.admit(&command, judges, partitions, context) {
            Err(Stop::Wait) => {
                cold_path();
                checks.other_writers.report(&self.router, partitions, context);
                return Admission::Busy;
            }
            Err(Stop::Refuse(bar)) => admit::refuse(command, bar, &mut self.refusals, context),
            Ok(()) if self.is_observed => self.run_observed(command, partitions, context),
            Ok(()) => self.run(&command, partitions, context),
        }
        Admission::Taken
    }

    /// Gives an admitted command its place among the replies, and runs or queues it.
    #[inline(always)]
    fn run(
        &mut self,
        command: &Offered<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        let Offered { client, spec, args, keyspace, home, eventual, queues, .. } = *command;
        let is_counted = command.count(context);
        self.calls[spec.id.at()] += u64::from(is_counted);
        let state = context.sessions.client_mut(client).expect("it has just asked");
        let replies = state.connection.begin(spec, args, context.now);
        let proto = state.connection.proto;
        let ack = state.connection.ack;
        let kind = command.kind();
        let mut agreed = agreed(&state.connection, spec, context.config.timing.max_staleness);
        if state.has_open_write() && kind != Kind::Write {
            agreed.manner = Manner::AfterWrites;
        }
        let gathers = command.way.is_some_and(|way| way.enter(state));
        if eventual.is_some() {
            // Any node serves such keys, so no client is sent to another one.
            agreed = Agreed { eventual, ..Agreed::default() };
        }
        if agreed.moves {
            agreed.moves = cluster_mode::goes_by_slot(spec, args, keyspace, context.partitioning);
        }
        if agreed.moves && (state.connection.wants_notices() || state.connection.read_only) {
            agreed.moves = self.router.may_redirect(command, agreed.stale, context);
        }
        let mut ticket = context.sessions.begin(client, !replies, kind, Some(spec.id));
        context.sessions.set_counting(ticket, command.counting);
        if !is_counted && matches!(spec.scope, Scope::Read | Scope::SplitRead(_) | Scope::Scan) {
            ticket.part = UNCOUNTED_READ;
        }
        let asked = Asked { spec, args: *args, ticket, keyspace, proto, agreed, home };
        if queues {
            self.flushes.note_queued(client, spec);
            return self.queue(&asked, partitions, context);
        }
        if spec.id == RESET {
            self.leave_channels(client, partitions, context);
        }
        if kind == Kind::Write && eventual.is_none() {
            let level = ack.unwrap_or(context.ring.settings().ack[usize::from(keyspace.0)]);
            if level != Ack::Majority {
                return self.start_at_level((level, gathers), asked, partitions, context);
            }
        }
        self.start_in_turn(&asked, gathers, partitions, context);
    }

    /// Carries out a command that has its place in the order of replies.
    #[inline(always)]
    pub(super) fn start(
        &mut self,
        asked: &Asked<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        // Commands that wait or watch may have several keys, so they have no home yet.
        if let (Some(home), Scope::Read | Scope::Write) = (asked.home, asked.spec.scope) {
            let part = asked.ticket.part;
            self.router.ask_inline(home, asked, part, &asked.args, partitions, context);
        } else {
            self.start_by_scope(asked, partitions, context);
        }
    }

    /// Carries out any command but a read or write of one key.
    fn start_by_scope(
        &mut self,
        asked: &Asked<'_>,
        partitions: &mut Partitions,
        context: &mut Context<'_>,
    ) {
        self.flushes.note(asked, context);
        self.publishers.note(asked, context);
        match asked.spec.scope {
            Scope::Connection if names_shared_setting(asked.spec, &asked.args) => {
                self.ask_for_shared_setting(asked, partitions, context);
            }
            Scope::Connection => {
                context.sessions.headroom.take(asked.args.bytes_len());
                if census::is_needed(asked, &self.router, context) {
                    self.parked.census.begin(asked, &self.router, partitions, context);
                } else {
                    self.on_connection(asked, &Looked::NotYet, partitions, context);
                }
            }
            Scope::Wait => {
                let has_aof = self.settings.value("appendonly") != Some("no");
                self.parked.waits.begin(asked, has_aof, context);
            }
            Scope::WriteRing => self.change_ring(asked, partitions, context),
            Scope::Exec => self.exec(asked, partitions, context),
            Scope::Subscribe(_) | Scope::Unsubscribe(_) => {
                self.change_subscriptions(asked, partitions, context);
            }
            Scope::Publish => self.publish(asked, partitions, context),
            Scope::Scan => {
                self.parked.scans.begin(asked, context);
                self.router.route(asked, partitions, context);
            }
            _ if asked.spec.id == KEYRANGE => self.parked.ranges.begin(asked, context),
            _ if asked.spec.is_inquiry() => self.parked.searches.begin(asked, &self.users, context),
            _ if asked.spec.changes_indexes() => {
                self.parked.change_indexes(asked, &self.router, partitions, context);
            }
            _ if asked.spec.runs_script() => self.start_script(asked, partitions, context),
            _ if cluster_mode::may_be_repeated(asked, context) => {
                self.router.route_via_node(asked, partitions, context);
            }
            _ if asked.spec.manages_scripts() => self.manage_scripts(asked, partitions, context),
            _ if blocking::blocks(asked) => self.parked.blocked.begin(asked, &self.router, context),
            Scope::Read if asked.spec.id == WATCH => self.watch(asked, partitions, context),
            Scope::WriteUsers if asked.spec.name == "acl|setuser" => {
                if self.parked.logins.on_set_user(asked, &Looked::NotYet, &mut self.users, context)
                {
                    self.router.ask_one(asked, partitions, context);
                }
            }
            _ if across::crosses(asked, context) => {
                let is_copied = matches!(asked.spec.scope, Scope::EveryRead(_));
                let copies = context.partitioning.partitions() as usize;
                if is_copied && route::router::refuses_copies(asked, copies, context) {
                    return;
                }
                let alone = Collected::of(asked.keyspace, &asked.args, context.ring.level());
                self.parked.submitter.submit(asked, alone, context);
            }
            _ if spanning::spans(asked, context) => {
                self.parked.spans.begin(asked, &self.router, partitions, context);
            }
            _ => self.router.route(asked, partitions, context),
        }
    }
}

/// The kind of a command.
#[inline(always)]
pub(super) fn kind_of(spec: &Spec) -> Kind {
    match spec.scope {
        Scope::Read if spec.is_plain => Kind::Read,
        Scope::Write if spec.is_plain => Kind::Write,
        Scope::Connection | Scope::Wait => Kind::Other,
        _ if spec.waits_for_element() => Kind::Other,
        _ if spec.has(flag::PUBSUB) => Kind::Other,
        _ if writes(spec) => Kind::Write,
        _ => Kind::Read,
    }
}

/// The replies that a client accepts for this command. Only commands with keys can be redirected,
/// or answered by another replica. What a client reads while it watches keys must not be older than
/// their versions. A tracked read must not be older than the last invalidation.
#[inline(always)]
fn agreed(connection: &Connection, spec: &Spec, max_staleness: Span) -> Agreed {
    if !connection.in_cluster_mode && !connection.read_only {
        return Agreed::default();
    }
    let reads = matches!(spec.scope, Scope::Read | Scope::SplitRead(_));
    let writes = matches!(spec.scope, Scope::Write | Scope::SplitWrite(_));
    let to_shard = spec.scope == Scope::Publish && !spec.keys.is_empty();
    Agreed {
        manner: Manner::Usual,
        all_nodes: false,
        eventual: None,
        moves: connection.in_cluster_mode && (reads || writes || to_shard),
        stale: connection.read_only
            && reads
            && max_staleness > Span(0)
            && !connection.withheld.stale_reads
            && connection.tracking.is_none()
            && connection.transaction.is_none()
            && !matches!(spec.id, WATCH | command::IDLETIME),
    }
}

/// Closes a client once all its commands are answered. A complaint becomes its last reply.
pub(super) fn end(client: ClientId, complaint: Option<&str>, context: &mut Context<'_>) {
    let Some(state) = context.sessions.client_mut(client) else { return };
    if core::mem::replace(&mut state.closing, true) {
        return;
    }
    let proto = state.connection.proto;
    let pending = state.pending();
    if let Some(text) = complaint {
        let ticket = context.sessions.begin(client, false, Kind::Other, None);
        context.reply(ticket, proto, |reply| reply.error(text));
    } else if pending == 0 {
        context.out.closes.push(client);
    }
}
