//! Drives [`Vetting`], which decides on the handshakes of a node that has a data directory.

use std::collections::{BTreeMap, BTreeSet};
use std::future::pending;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use driftless_core::ring::Ring;
use driftless_core::start::{
    Action, Claim, Difference, Facts, Notice, Question, Refusal, Replies, Statement, Vetting,
};
use driftless_core::{EngineId, NodeId, Span};
use tokio::sync::{Notify, watch};
use tokio::time::sleep;

use super::discovery::lock;
use super::greeting::{config_of, facts_of, greeting_of, time_since};
use super::guard::{Greeting, wrong_password};
use super::inquiry::{Asker, Request};
use super::screen::{is_veiled, veil};
use super::{Hello, HelloError, Links};
use crate::disk::Found;
use crate::error::NodeError;
use crate::inbox::Note;
use crate::settings::{RingSummary, Settings};
use crate::{net, status};

/// The words by which the error of a removed node can be recognized.
pub const REMOVED: &str = "was removed from its cluster";
/// The longest time for which a lone node listens, whatever `reconnect-ms` is.
const LISTEN_AT_MOST: Duration = Duration::from_secs(5);
/// Time between two looks at a verdict that is under way.
const LOOK_EVERY: Duration = Duration::from_millis(10);
/// The log names at most this many nodes of other clusters.
const MAX_STRANGERS: usize = 1_000;

/// The machine, and what its driver keeps.
#[derive(Debug)]
pub(super) struct Driver {
    machine: Mutex<Vetting>,
    directory: PathBuf,
    peers: Vec<String>,
    /// The questions that [`Links::ask_for_vetting`] has yet to ask.
    questions: Mutex<Vec<Question>>,
    /// Tells that task of new questions, or of another deadline.
    changed: Notify,
    /// The last node to follow that has veiled its hash secret.
    veiled: watch::Sender<Option<SocketAddr>>,
    /// The nodes of other clusters that the log names.
    strangers: Mutex<BTreeSet<SocketAddr>>,
}

impl Driver {
    pub(super) fn new(settings: &Settings, found: Found) -> Self {
        let claim = Claim {
            instance: found.instance,
            secret: settings.membership.hash_secret,
            origin: settings.membership.origin,
            was_used: found.used,
            had_others: settings.membership.joined,
            pause: Span::millis(settings.own.reconnect_ms),
            probe_period: Span::millis(settings.own.probe_ms),
        };
        Self {
            machine: Mutex::new(Vetting::new(config_of(settings), claim)),
            directory: settings.own.data_dir.clone(),
            peers: settings.own.peers.clone(),
            questions: Mutex::default(),
            changed: Notify::new(),
            veiled: watch::Sender::default(),
            strangers: Mutex::default(),
        }
    }
}

impl Links {
    /// Gives the machine the present facts and an input, and carries out its actions.
    pub(super) fn vet<T>(&self, input: impl FnOnce(&mut Vetting) -> T) -> T {
        let mut machine = lock(&self.vetting.machine);
        let deadline = machine.wake_at();
        machine.observe(self.facts());
        let outcome = input(&mut machine);
        let actions = machine.take_actions();
        if machine.wake_at() != deadline {
            self.vetting.changed.notify_one();
        }
        drop(machine);
        for action in actions {
            self.carry_out(action);
        }
        outcome
    }

    /// Asks the questions of the machine, and wakes it when it is due.
    pub(super) async fn ask_for_vetting(self: Arc<Self>) {
        loop {
            let deadline = self.vet(|it| it.wake_at());
            for question in std::mem::take(&mut *lock(&self.vetting.questions)) {
                net::spawn(self.clone().ask_and_pass_on(question));
            }
            let due = async {
                let Some(deadline) = deadline else { return pending().await };
                sleep(Duration::from_nanos(deadline.since(time_since(self.started)).0)).await;
            };
            tokio::select! {
                biased;
                () = self.vetting.changed.notified() => (),
                () = due => (),
            }
        }
    }

    /// Dials a node that this one has to follow, to get its hash secret by a login.
    pub(super) async fn call_back(self: Arc<Self>) {
        let mut callers = self.vetting.veiled.subscribe();
        callers.mark_changed();
        while callers.changed().await.is_ok() {
            let Some(at) = *callers.borrow_and_update() else { continue };
            if matches!(self.probe(at).await, Err(HelloError::Unproven)) {
                _ = self.fatal.try_send(wrong_password(at));
            }
            sleep(self.reconnect).await;
        }
    }

    /// Whether the engines of this node and another one may connect. If not, one may have to end.
    pub(super) fn check_peer(&self, theirs: &Greeting) -> bool {
        let greeting = greeting_of(&theirs.hello);
        let fits = self.vet(|it| it.greeted(&greeting));
        if fits {
            self.switch.note(theirs);
            self.labels.note(&theirs.hello.ring);
        }
        fits
    }

    /// The reply to an inquiry.
    pub(super) fn statement(&self, request: &Request) -> Statement {
        let mut statement = Statement::new(self.vet(|it| it.directory()));
        statement.removed_peers = self.former.removed(&request.peers, &self.status.ring());
        statement
    }

    /// If this node would serve alone, waits as long as other nodes need to call it twice.
    pub(crate) async fn listen_for_members(&self) {
        if self.vet(|it| it.is_alone()) {
            sleep((2 * self.reconnect).min(LISTEN_AT_MOST)).await;
            while self.vet(|it| it.is_vetting()) {
                sleep(LOOK_EVERY).await;
            }
        }
    }

    /// See [`Vetting::recall_past`].
    pub(crate) fn recall_past(&self) {
        self.vet(Vetting::recall_past);
    }

    /// See [`Vetting::compare_new_settings`].
    pub(crate) fn check_new_settings(&self) {
        self.vet(Vetting::compare_new_settings);
    }

    /// Fails if every peer has the ring of another cluster, and no member has answered. Then the
    /// directory or the peers are a mistake. Call it once the ring here is read.
    pub(crate) fn check_rings(&self) -> Result<(), NodeError> {
        self.vet(|it| it.check_rings()).map_err(|refusal| self.error_of(refusal))
    }

    /// See [`Vetting::check_alone`].
    pub(crate) fn check_alone(&self, ring: &Ring) -> Result<(), NodeError> {
        let ring = facts_of(&RingSummary::of(ring));
        self.vet(|it| it.check_alone(ring)).map_err(|refusal| self.error_of(refusal))
    }

    /// Sets whether this node joins again if it was removed.
    pub(crate) fn allow_rejoin(&self, allowed: bool) {
        if allowed {
            self.vet(Vetting::allow_rejoin);
        }
    }

    /// Fails if this node was removed. An engine calls it with each ring, before it sends
    /// anything by that ring: it would ask to join.
    pub(crate) fn check_member(&self, engine: EngineId, ring: &Ring) -> Result<(), NodeError> {
        // The other engines get their rings later.
        if engine != EngineId(0) || ring.epoch().0 == 0 {
            return Ok(());
        }
        let state = ring.member(self.node).map(|(_, state)| *state);
        self.vet(|it| it.check_member(state)).map_err(|refusal| self.error_of(refusal))
    }

    /// See [`Vetting::is_foreign`].
    pub(crate) fn is_foreign(&self, address: SocketAddr) -> bool {
        self.vet(|it| it.is_foreign(address))
    }

    /// See [`Vetting::members_with`].
    pub(crate) fn members_with(&self, hash_secret: Option<u64>) -> BTreeMap<NodeId, SocketAddr> {
        let mut members = self.vet(|it| it.members_with(hash_secret.map(veil)));
        members.extend(self.vet(|it| it.members_with(hash_secret)));
        members
    }

    /// Whether the engines have a founded ring, or keys.
    pub(crate) fn has_begun(&self) -> bool {
        let facts = self.facts();
        facts.ring.epoch > 0 || facts.has_keys
    }

    pub(super) fn shares_identity(&self, theirs: &Hello) -> bool {
        self.vet(|it| it.shares_identity(&greeting_of(theirs)))
    }

    pub(super) fn is_stranger(&self, theirs: &Hello) -> bool {
        self.vet(|it| it.is_stranger(&greeting_of(theirs)))
    }

    fn facts(&self) -> Facts {
        let mut facts = Facts {
            now: time_since(self.started),
            ring: facts_of(&RingSummary::of(&self.status.ring())),
            addresses: self.addresses.borrow().clone(),
            ..Facts::default()
        };
        if facts.ring.epoch == 0 {
            let engines = self.status.engines();
            facts.has_keys = status::replicas(&engines).any(|(_, it)| it.keys > 0 || it.lag() > 0);
        }
        facts
    }

    async fn ask_and_pass_on(self: Arc<Self>, question: Question) {
        let reply = self.reply(question).await;
        self.vet(|it| it.replied(reply));
    }

    /// Carries out a question of the machine.
    pub(super) async fn reply(&self, question: Question) -> Replies {
        let asker = Asker {
            guard: &self.guard,
            tls: &self.tls,
            limit: self.connect_timeout,
            peers: &self.vetting.peers,
        };
        asker.ask(question, &self.hello(None, None)).await.reply
    }

    fn carry_out(&self, action: Action) {
        match action {
            Action::Ask(question) => {
                lock(&self.vetting.questions).push(question);
                self.vetting.changed.notify_one();
            }
            Action::Disconnect => {
                for &node in self.addresses.borrow().keys() {
                    self.engines.iter().for_each(|engine| engine.push(Note::Disconnect(node)));
                }
            }
            Action::Report(notice) => self.report(notice),
            Action::End(Refusal::Follows { at, secret }) if is_veiled(secret) => {
                self.vetting.veiled.send_replace(Some(at));
            }
            // One is enough: if the channel is full, it holds one already.
            Action::End(refusal) => _ = self.fatal.try_send(self.error_of(refusal)),
        }
    }

    fn report(&self, notice: Notice) {
        match notice {
            Notice::Stranger(address) => {
                let mut logged = lock(&self.vetting.strangers);
                if logged.len() < MAX_STRANGERS && logged.insert(address) {
                    tracing::warn!(%address, "refused a node of another cluster");
                }
            }
            Notice::Ignored(address) => {
                let others = tracing::field::Empty;
                tracing::warn!(%address, others, "ignores a node that its peers do not lead to");
            }
            Notice::Holds(address) => {
                tracing::info!(%address, "checks whether a calling cluster has lost its founders");
            }
            Notice::Differs(node, Difference { name, ours, theirs, .. }) => {
                tracing::warn!(node = node.0, setting = name, ours, theirs, "refused a node");
            }
            Notice::Duplicate(address) => tracing::error!(
                node = self.node.0,
                %address,
                "another process uses the number of this node and has to end"
            ),
            Notice::Apart(node, is_apart) => self.status.apart.note(node, is_apart),
        }
    }

    fn error_of(&self, refusal: Refusal) -> NodeError {
        let path = self.vetting.directory.clone();
        match refusal {
            Refusal::Disagreement { difference, peers, are_most } => NodeError::Disagreement {
                name: difference.name,
                ours: difference.ours,
                theirs: difference.theirs,
                peers: peers.iter().map(|node| node.0).collect(),
                max: are_most,
            },
            Refusal::NumberTaken { node, at } => {
                NodeError::NumberTaken { node: node.0, address: at }
            }
            Refusal::FoundedAgain(peer) => NodeError::FoundedAgain { peer },
            Refusal::Follows { at, secret } => {
                NodeError::FoundedApart { peer: at, hash_secret: secret }
            }
            Refusal::ForeignPeers(_) => NodeError::setting("peers", refusal.to_string()),
            Refusal::Removed => {
                let problem = format!(
                    "node {} {REMOVED}: start it with --rejoin to add it again, or if it has keys \
                     that no other node has",
                    self.node.0
                );
                NodeError::Directory { path, problem }
            }
            other => NodeError::Directory { path, problem: other.to_string() },
        }
    }
}
