//! Shows answers and logs to the model of all commands.

use driftless_core::NodeId;
use driftless_core::command::spec::flag;

use crate::check::as_modelled::searches::Exchange;
use crate::check::as_modelled::{self, Finding, Missed, Reader};
use crate::check::model::database::indexes::INDEXED;
use crate::check::{Moment, short_cursors, strictly_serializable};
use crate::connections::Clients;
use crate::connections::client::{Pending, role};
use crate::coverage::excuse::Excuse;
use crate::hardware::queue::MS;
use crate::machines::links::DropKind;

/// The time in which an undisturbed cluster serves a blocked client.
const WAKES_MS: u64 = 350;
/// How long a leader keeps an element for a client that does not come.
const OFFER_MS: u64 = 100;
/// How long a node may still go by an old leader after a disturbance.
const RECOVERS_MS: u64 = 400;

impl Clients<'_> {
    /// Adds a client that sends generated commands. Returns its number.
    pub(crate) fn add_modelled_client(&mut self) -> usize {
        let client = self.add_client();
        self.connections[client].tasks |= role::MODELLED;
        self.connections.model.narrow_to(self.options);
        client
    }

    /// A reply for any client leaves a node.
    pub(crate) fn ask_model(&mut self, client: usize, pending: &Pending, reply: &[u8]) {
        let (node, thread) = self.connections.place_of(client);
        if let Some(spec) = pending.sent.spec {
            self.connections.harm.closes.replied(self.machines.now, (node, client), spec, reply);
            if spec.name.ends_with("scan") || spec.name.starts_with("eval") || spec.name == "exec" {
                self.check_cursors(reply, spec.name == "exec");
            }
        }
        let stale = self.staleness(client).unwrap_or_default();
        let state = &mut self.connections.clients[client];
        let rows = &mut self.counts.rows;
        let reader = Reader { stale, in_cluster_mode: state.in_cluster_mode };
        let verdict = self.connections.model.replied(
            (Moment(self.machines.now), client as u32),
            reader,
            &pending.sent,
            reply,
            rows,
        );
        self.report_finding(verdict);
        self.check_search(client, pending, reply);
        if let Some((mut missed, what)) = self.connections.model.missed.take() {
            missed.ready = missed.ready.max(Moment(self.connections[client].held_at));
            match self.excuse_timeout(node, &missed) {
                Some(reason) => reason.count(),
                None => self.report_violation(as_modelled::NAME, what),
            }
        }
        if let Some(engine) = &self.machines.nodes[node].threads[thread].engine
            && !self.connections.waits(client)
        {
            self.connections.model.rests(client as u32, engine.ring().partitioning());
        }
    }

    /// Checks the reply to a command on an index.
    fn check_search(&mut self, client: usize, pending: &Pending, reply: &[u8]) {
        let queued = self.connections[client].queued_query.take();
        let Some(spec) = pending.sent.spec.filter(|_| self.connections.follows_logs) else {
            return;
        };
        let is_indexed = pending.uses.keyspaces().all(|it| it.0 == INDEXED);
        let (words, reply) = match (&pending.sent.words, queued.zip(reply.strip_prefix(b"*1\r\n")))
        {
            // A transaction with only a query is judged as that query.
            (_, Some(only)) if spec.name == "exec" => only,
            (Some(words), _) if spec.name.starts_with("ft.") && is_indexed => {
                (words.clone(), reply)
            }
            _ => return,
        };
        self.connections[client].queued_query = (reply == b"+QUEUED\r\n").then(|| words.clone());
        let is_batched = spec.has(flag::WRITE) || spec.name == "exec";
        // Any other query follows the earlier writes of its connection.
        let written = self.connections[client].write_replied_at.filter(|_| !is_batched);
        let began = written.unwrap_or(0).max(pending.since);
        let since = Moment(began.saturating_sub(self.staleness(client).unwrap_or_default().0));
        let verdict = self.connections.model.searched(Exchange {
            client,
            user: self.connections.model.user_of(client),
            since,
            replied: Moment(self.machines.now),
            words,
            reply: reply.to_vec(),
            is_batched,
        });
        self.report_finding(verdict);
    }

    /// Checks the cursors in the reply.
    pub(crate) fn check_cursors(&mut self, reply: &[u8], is_exec: bool) {
        if let Some(what) = short_cursors::judge(reply, is_exec) {
            self.report_violation(short_cursors::NAME, what);
        }
    }

    /// Why a blocked client of a node may have timed out, although an element was there.
    fn excuse_timeout(&self, node: usize, missed: &Missed) -> Option<Excuse> {
        let machines = &*self.machines;
        let since = missed.began.minus_ms(RECOVERS_MS);
        let has_had = |millis| missed.ready.plus_ms(millis) <= missed.until;
        if !has_had(WAKES_MS) {
            return Some(Excuse::ElementCameLate);
        }
        let is_undisturbed = machines.leader(missed.partition).is_some_and(|leader| {
            let is_near = |other: usize| {
                machines.nodes[other].runs() && machines.network.is_prompt(leader, other, since.0)
            };
            let are_all_near = (0..machines.nodes.len()).all(is_near);
            let outlasts_rivals = has_had(WAKES_MS + missed.rivals * OFFER_MS);
            missed.stalled < since
                && is_near(leader)
                && is_near(node)
                && (are_all_near || outlasts_rivals && !missed.needs_majority)
        });
        (!is_undisturbed).then_some(Excuse::WaitDisturbed)
    }

    /// An engine has finished a turn.
    pub(crate) fn follow_logs(&mut self, node: usize, thread: usize, is_thorough: bool) {
        let engine = self.machines.nodes[node].threads[thread].engine.as_ref();
        if let Some(engine) = engine {
            let at = Moment(self.machines.now);
            let timeout = self.options.timing.request_timeout;
            self.connections.incidents.after_turn(at, (node, thread), engine, timeout);
            self.connections.readiness.after_turn((node, thread), engine, self.machines);
        }
        let busy_until = self.machines.nodes[node].threads[thread].busy_until;
        if busy_until > self.machines.now + 5 * MS
            || !matches!(self.machines.drop_kind, DropKind::Off)
        {
            self.machines.network.hinder((node, node), busy_until);
        }
        let Some(engine) = engine.filter(|_| self.connections.follows_logs) else { return };
        let at = Moment(self.machines.now);
        let checker = &mut self.connections.model;
        checker.clock_shows(at, NodeId(node as u32 + 1), engine.wall());
        let verdict = checker.after_turn(at, engine, is_thorough, &mut self.counts.rows);
        if self.options.workload.caches > 0 {
            self.connections.observed.after_turn(at, engine, &self.connections.model);
        }
        self.report_finding(verdict);
    }

    /// Compares all replicas with the model, at the end of the workload.
    pub(crate) fn check_model(&mut self) {
        if !self.connections.follows_logs {
            return;
        }
        let at = Moment(self.machines.now);
        let threads = self.machines.nodes.iter().flat_map(|node| &node.threads);
        let mut engines = threads.filter_map(|thread| thread.engine.as_ref());
        let model = &mut self.connections.model;
        let rows = &mut self.counts.rows;
        let is_thorough = true;
        let verdict = engines.try_for_each(|it| model.after_turn(at, it, is_thorough, rows));
        self.report_finding(verdict);
        // Disks are wiped from now on, so terms may be used again.
        self.connections.follows_logs = false;
    }

    /// Searches for a serial order of the requests on a family of keys.
    pub(crate) fn check_serial_order(&mut self, family: usize) {
        let verdict = self.connections.serializable.judge(family, self.checkers.losses());
        self.report_finding(verdict.map_err(|what| (strictly_serializable::NAME, what)));
    }

    fn report_finding(&mut self, verdict: Result<(), Finding>) {
        if let Err((checker, what)) = verdict {
            self.report_violation(checker, what);
        }
    }
}
