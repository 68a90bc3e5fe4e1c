//! Connection commands, which the engine answers by itself. Some concern the whole node, and each
//! of its engines adds its part. [A few](super::cluster_wide) may concern all nodes.

use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::command::connection::{self, Changes, Connection, Effect, KillFilter, put_list};
use crate::command::{self, Merge, Spec};
use crate::context::read_queue::is_swamped;
use crate::context::{Context, Origin};
use crate::engine::clients::everywhere::may_be_enabled;
use crate::engine::clients::memory::idle::Idle;
use crate::engine::clients::parked::login::Looked;
use crate::engine::clients::server::cluster_wide::{self, covers_all_nodes};
use crate::engine::clients::server::slowlog::{KEEPER, needs_keeper};
use crate::engine::clients::topology::Topology;
use crate::engine::clients::{Asked, Clients};
use crate::engine::partitions::Partitions;
use crate::event::Event;
use crate::ids::{ClientId, EngineId, NodeId, PartitionId};
use crate::message::{self, AboutClients, Agreed, Exchange, Handoff, Message, Ticket};
use crate::outputs::FinalSave;
use crate::resp::{Args, ArgsBuffer, Proto, Reply};
use crate::session::{Client, ENGINE};

/// Stands for an engine itself instead of a partition.
pub(in crate::engine) const NO_PARTITION: PartitionId = PartitionId(u32::MAX);

impl Clients {
    /// Runs a connection command. `looked` is the result of checking the password in it.
    pub(in crate::engine::clients) fn on_connection(
        &mut self,
        asked: &Asked<'_>,
        looked: &Looked,
        partitions: &Partitions,
        context: &mut Context<'_>,
    ) {
        let Asked { spec, ticket, proto, .. } = *asked;
        if context.sessions.client(ticket.client).is_some_and(|it| it.connection.queues(spec)) {
            return self.try_queued_login(asked, looked, partitions, context);
        }
        let mut bytes = core::mem::take(context.scratch);
        bytes.clear();
        if context.config.engine != KEEPER && needs_keeper(spec) {
            ask_engines([(0, KEEPER.0)].into_iter(), asked, &mut bytes, context);
            *context.scratch = bytes;
            return;
        }
        let now = context.now;
        let state = context.sessions.client_mut(ticket.client).expect("it was just looked at");
        // The command may read all connections while it changes its own.
        let mut connection = core::mem::replace(&mut state.connection, Connection::new(0, now));
        let effect = self.execute(asked, &mut connection, looked, &mut bytes, partitions, context);
        let state = context.sessions.client_mut(ticket.client).expect("it was just there");
        let covers_all_nodes = covers_all_nodes(&connection, self.settings.clients());
        let moves = connection.in_cluster_mode;
        let holds_everywhere = match effect {
            Effect::SetConfig(_) => spec.name == "config|set" && !moves && !connection.is_of_node,
            Effect::Pause { .. } | Effect::Unpause => covers_all_nodes,
            _ => false,
        };
        state.connection = connection;
        if let Effect::CheckLogin(login) = effect {
            *context.scratch = bytes;
            let result = self.parked.logins.check(asked, login, looked, &mut self.users, context);
            if let Some(result) = result {
                self.on_connection(asked, &result, partitions, context);
            }
            return;
        }
        if matches!(effect, Effect::Track(_) | Effect::Backup(_) | Effect::Save { waits: true }) {
            *context.scratch = bytes;
            return self.reply_later(effect, asked, covers_all_nodes, context);
        }
        if matches!(effect, Effect::Shutdown { .. }) && self.settings.is_standalone() {
            let final_save = final_save(&asked.args, self.settings.value("save") != Some(""));
            if final_save == FinalSave::Required {
                *context.scratch = bytes;
                return self.parked.savers.wait(asked, true, context);
            }
            context.out.final_save = final_save;
        }
        if holds_everywhere && !self.settings.is_standalone() && may_be_enabled(context) {
            self.change_everywhere(&effect, ticket, &bytes, context);
            *context.scratch = bytes;
            return;
        }
        if effect == Effect::Monitor {
            self.monitors.add(ticket);
        }
        if self.is_observed || effect == Effect::Monitor {
            self.review_observer(ticket.client, context);
        }
        let all_nodes = covers_all_nodes && effect.connections().is_some();
        let merge = if all_nodes {
            Some(cluster_wide::merge_of(&effect))
        } else {
            merge_of(spec, &effect).filter(|_| context.config.engines > 1)
        };
        if let Some(merge) = merge {
            let engines = usize::from(context.config.engines);
            context.sessions.split(ticket, merge, proto, engines, Vec::new());
        }
        let asked = &Asked { agreed: Agreed { moves, all_nodes, ..Agreed::default() }, ..*asked };
        self.carry_out(&effect, Some(ticket.client), merge, proto, &mut bytes, context);
        self.give_part(Origin::Client(ticket), asked, &effect, &bytes, context);
        if merge.is_some() {
            let own = context.config.engine.0;
            let others = (0..context.config.engines).filter(|&engine| engine != own);
            ask_engines((1..).zip(others), asked, &mut bytes, context);
        }
        *context.scratch = bytes;
    }

    /// Passes a command to the part of the engine that will answer it.
    fn reply_later(
        &mut self,
        effect: Effect,
        asked: &Asked<'_>,
        covers_all_nodes: bool,
        context: &mut Context<'_>,
    ) {
        match effect {
            Effect::Track(options) => {
                self.tracking.join(asked.ticket, options, covers_all_nodes, context);
                self.count_observers();
            }
            Effect::Backup(command) => {
                self.backups.request(command, asked, &self.users.accounts, context);
            }
            Effect::Save { .. } => self.parked.savers.wait(asked, false, context),
            other => unreachable!("{other:?} has its answer"),
        }
    }

    /// Adds the part of this engine to a command of another engine's client.
    pub(in crate::engine) fn on_part(
        &mut self,
        from: EngineId,
        asked: &Asked<'_>,
        partitions: &Partitions,
        context: &mut Context<'_>,
    ) {
        if asked.spec.id == command::FT_CURSOR {
            let origin = Origin::Engine(from, asked.ticket);
            return self.parked.searches.cursors.serve(origin, asked, context);
        }
        let mut bytes = core::mem::take(context.scratch);
        bytes.clear();
        let effect = self.run_part(asked, &mut bytes, partitions, context);
        if effect == Effect::Monitor {
            self.monitors.note_engine(from, true);
            self.count_observers();
        }
        self.give_part(Origin::Engine(from, asked.ticket), asked, &effect, &bytes, context);
        *context.scratch = bytes;
    }

    /// Takes a message of the same engine of another node.
    pub(in crate::engine) fn on_other_node(
        &mut self,
        from: NodeId,
        message: AboutClients<'_>,
        partitions: &Partitions,
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        match message {
            AboutClients::Command { exchange, args } => {
                self.on_command_of_node(from, exchange, args, partitions, context)?;
            }
            AboutClients::Part { exchange, bytes } => {
                self.cluster_wide.take_part(from, exchange, bytes, context)?;
            }
            AboutClients::Redirect { stream, number, step } => {
                self.tracking.take_step(from, stream, number, step, context);
            }
            AboutClients::Feedback { stream, feedback } => {
                self.tracking.take_feedback(from, stream, feedback, context);
            }
        }
        Ok(())
    }

    /// Adds the part of this engine to a command of another node's client.
    fn on_command_of_node(
        &mut self,
        from: NodeId,
        exchange: Exchange,
        args: &[u8],
        partitions: &Partitions,
        context: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        let mut buffer = ArgsBuffer::default();
        let args = buffer.decode(args)?;
        let name =
            (!args.is_empty()).then(|| command::resolve(&args).ok()).flatten().map(|it| it.name);
        if !matches!(name, Some("client|list" | "client|kill" | "client|unblock")) {
            return Err(Malformed);
        }
        if name != Some("client|list") && !self.cluster_wide.admits(from, exchange) {
            return Ok(());
        }
        let mut bytes = Vec::new();
        let ticket = Ticket { client: ENGINE, generation: 0, sequence: 0, part: 0 };
        _ = self.run_part(&Asked::internal(ticket, args), &mut bytes, partitions, context);
        if !is_swamped(from, context) {
            let part = Message::Clients(AboutClients::Part { exchange, bytes: &bytes });
            context.send_any_length(from, &part, bytes.len());
        }
        Ok(())
    }

    /// Runs the command of a client that is not here, and writes the part of this engine.
    fn run_part(
        &mut self,
        asked: &Asked<'_>,
        bytes: &mut Vec<u8>,
        partitions: &Partitions,
        context: &mut Context<'_>,
    ) -> Effect {
        let mut nobody = Connection::new(0, context.now);
        nobody.in_cluster_mode = asked.agreed.moves;
        let effect = self.execute(asked, &mut nobody, &Looked::NotYet, bytes, partitions, context);
        let merge = merge_of(asked.spec, &effect);
        self.carry_out(&effect, None, merge, asked.proto, bytes, context);
        effect
    }

    /// Gives the part of this engine, if need be together with those of other nodes.
    fn give_part(
        &mut self,
        origin: Origin,
        asked: &Asked<'_>,
        effect: &Effect,
        part: &[u8],
        context: &mut Context<'_>,
    ) {
        if asked.agreed.all_nodes {
            self.cluster_wide.begin(origin, asked, effect, part, context);
        } else {
            context.reply_bytes_to(NO_PARTITION, origin, part);
        }
    }

    pub(in crate::engine) fn execute(
        &self,
        asked: &Asked<'_>,
        connection: &mut Connection,
        looked: &Looked,
        bytes: &mut Vec<u8>,
        partitions: &Partitions,
        context: &Context<'_>,
    ) -> Effect {
        let Asked { spec, ref args, proto, .. } = *asked;
        let mut facts = self.facts(context);
        facts.login = match looked {
            Looked::NotYet | Looked::Refreshed(_) => None,
            Looked::Right(hash) => Some(Some(hash)),
            Looked::Wrong => Some(None),
        };
        facts.in_cluster_mode = connection.in_cluster_mode;
        let topology = Topology::new(&self.router, context);
        facts.memory_report = self.reported.shown.as_ref();
        facts.is_defragmenting = context.accounts.is_defragmenting();
        if connection.in_cluster_mode && spec.name.starts_with("cluster|") {
            facts.cluster = Some(topology.cluster(connection));
            facts.failed_slots = topology.failed_slots();
        }
        if spec.name.starts_with("sentinel|") {
            facts.sentinel = Some(topology.sentinel(connection));
            facts.sentinel_ports = &self.router.sentinel_ports;
        }
        if matches!(spec.name, "hello" | "info" | "role") {
            facts.role = topology.role(connection.in_cluster_mode);
        }
        if spec.name.starts_with("ring|") {
            facts.ring = Some((context.ring, crate::engine::ring::silent(context.ring, context)));
            facts.space = crate::engine::ring::space(context.ring, context);
        }
        // This visits every partition, which is too slow for each PING.
        if matches!(spec.name, "info" | "memory|doctor" | "memory|stats" | "role") {
            self.add_partitions(&mut facts, asked.keyspace, partitions, context);
            // Only the engine of the client has asked for them.
            if spec.name == "info" && connection.id != 0 {
                self.parked.census.add_to(&mut facts, &self.router, context);
            }
        }
        let mut reply = Reply::new(bytes, proto).within(context.config.limits.result_bytes);
        connection::execute(spec, args, connection, &facts, context.now, &mut reply)
    }

    /// Carries out the effect of a command on this engine. `own` is its client, if that is here.
    fn carry_out(
        &mut self,
        effect: &Effect,
        own: Option<ClientId>,
        merge: Option<Merge>,
        proto: Proto,
        bytes: &mut Vec<u8>,
        context: &mut Context<'_>,
    ) {
        let now = context.now;
        match *effect {
            // The reply is complete already.
            Effect::None | Effect::ShowRefusals | Effect::Monitor => {}
            Effect::Pause { span, reads } => {
                context.sessions.pause.extend(now.mono.plus(span), reads, now.mono);
            }
            Effect::Unpause => context.sessions.unpause(),
            Effect::Close => {
                if let Some(state) = own.and_then(|own| context.sessions.client_mut(own)) {
                    state.closing = true;
                }
            }
            Effect::CheckLogin(_) | Effect::Track(_) | Effect::Backup(_) => {
                unreachable!("it has no answer yet")
            }
            Effect::Save { .. } => _ = self.parked.savers.ask(context),
            Effect::ResetSlowLog => self.delays.slow_log.truncate(0),
            Effect::ForgetSpikes(ref events) => self.delays.spikes.forget(events),
            Effect::LoginFailed(ref user) => self.note_failed_login(own, user, context),
            Effect::GeneratePassword { digits } => {
                let hexadecimal = |_| b"0123456789abcdef"[context.rng.up_to(15) as usize];
                let text: Vec<u8> = (0..digits).map(hexadecimal).collect();
                Reply::new(bytes, proto).bulk(&text);
            }
            Effect::ForgetRefusals => self.refusals.clear(),
            Effect::Shutdown { now } => context.out.shutdown = Some(now),
            Effect::List(ref filter) => {
                let mut all: Vec<&Connection> =
                    context.sessions.iter().map(|(_, client)| &client.connection).collect();
                all.sort_by_key(|connection| connection.id);
                put_list(filter, all.into_iter(), now, &mut Reply::new(bytes, proto));
            }
            Effect::Kill(ref filter) => {
                kill(filter, own, merge, &mut Reply::new(bytes, proto), context);
            }
            Effect::Unblock { id, error } => {
                let named = |(_, client): &(ClientId, &Client)| client.connection.id == id;
                let client = context.sessions.iter().find(named).map(|(client, _)| client);
                let ended = client.is_some_and(|it| self.parked.unblock(it, error, context));
                Reply::new(bytes, proto).count(ended.into());
            }
            Effect::SetConfig(ref changes) => {
                changes.all().for_each(|(name, _)| self.everywhere.replace(name));
                context.out.settings.extend(changes.named());
                self.apply_settings(changes, context);
            }
            Effect::ResetCounters => self.reset_counters(context),
        }
    }

    /// Lets this engine act on new settings.
    pub(in crate::engine::clients) fn apply_settings(
        &mut self,
        changes: &Changes,
        context: &mut Context<'_>,
    ) {
        self.settings.apply(changes);
        self.idle = Idle::new(&self.settings, context.now.mono);
        self.delays.configure(&self.settings, context);
    }

    fn reset_counters(&mut self, context: &mut Context<'_>) {
        *context.counts = <_>::default();
        self.calls.fill(0);
        self.refusals.reset_counters();
        context.sessions.tally.reset();
        self.measured_before = self.measured;
        self.reported.reset_counters();
    }

    /// Counts and logs a login with a wrong name or password.
    pub(in crate::engine) fn note_failed_login(
        &mut self,
        own: Option<ClientId>,
        user: &[u8],
        context: &mut Context<'_>,
    ) {
        context.counts.logins_failed += 1;
        let Some(client) = own else { return };
        if let Some(state) = context.sessions.client(client) {
            self.refusals.note_login(user, &state.connection, context.now);
            context.out.events.push(Event::LoginFailed { client });
        }
    }
}

/// How to merge the replies of all engines; `None` if this one answers alone.
fn merge_of(spec: &Spec, effect: &Effect) -> Option<Merge> {
    match effect {
        Effect::None if spec.name == "role" => Some(Merge::Roles),
        Effect::None if spec.name == "info" => Some(Merge::Info),
        Effect::None if spec.name == "latency|histogram" => Some(Merge::Histograms),
        Effect::None
        | Effect::ResetSlowLog
        | Effect::ForgetSpikes(_)
        | Effect::Track(_)
        | Effect::Backup(_)
        | Effect::Save { .. }
        | Effect::Close
        | Effect::CheckLogin(_)
        | Effect::LoginFailed(_)
        | Effect::GeneratePassword { .. }
        | Effect::Shutdown { .. } => None,
        Effect::ShowRefusals => Some(Merge::Concat),
        Effect::List(_) => Some(Merge::Lines),
        Effect::Kill(filter) if filter.by_address() => Some(Merge::Killed),
        Effect::Kill(_) | Effect::Unblock { .. } => Some(Merge::Sum),
        Effect::Pause { .. }
        | Effect::Unpause
        | Effect::Monitor
        | Effect::SetConfig(_)
        | Effect::ForgetRefusals
        | Effect::ResetCounters => Some(Merge::AllOk),
    }
}

/// Sends a command to other engines, each with the number of its part.
pub(in crate::engine::clients) fn ask_engines(
    engines: impl Iterator<Item = (u16, u8)>,
    asked: &Asked<'_>,
    bytes: &mut Vec<u8>,
    context: &mut Context<'_>,
) {
    bytes.clear();
    asked.args.put(bytes);
    let Asked { ticket, proto, keyspace, agreed, .. } = *asked;
    for (part, engine) in engines {
        let ticket = Ticket { part, ..ticket };
        let partition = NO_PARTITION;
        let handoff = Handoff { partition, ticket, proto, keyspace, agreed, args: bytes };
        message::send(&mut context.out.handoffs, engine.into(), &Message::Handoff(handoff));
    }
}

/// Closes the connections that match a filter; `own` only after its reply.
fn kill(
    filter: &KillFilter,
    own: Option<ClientId>,
    merge: Option<Merge>,
    reply: &mut Reply<'_>,
    context: &mut Context<'_>,
) {
    let now = context.now;
    let matches = |client: &Client| filter.matches(&client.connection, now);
    let clients = context.sessions.iter().filter(|(_, client)| matches(client));
    let found: Vec<ClientId> = clients.map(|(id, _)| id).collect();
    match merge {
        Some(_) => reply.count(found.len() as u64),
        None => filter.put(found.len(), reply),
    }
    for client in found {
        let state = context.sessions.client_mut(client).expect("it was just found");
        if Some(client) == own {
            state.closing = true;
        } else {
            state.kill(&mut context.out.closes);
        }
    }
}

/// What the options of a SHUTDOWN ask for.
fn final_save(args: &Args<'_>, has_save_rules: bool) -> FinalSave {
    let says = |option: &[u8]| args.iter().any(|word| word.eq_ignore_ascii_case(option));
    let is_wanted = says(b"save") || has_save_rules;
    if !is_wanted || says(b"nosave") {
        FinalSave::Skipped
    } else if says(b"force") {
        FinalSave::Tried
    } else {
        FinalSave::Required
    }
}
