//! Drives the [`Search`] of a node with an empty data directory, and turns its decision into
//! settings.
//!
//! This comes before ports and files, because their defaults follow from the node's number.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use driftless_core::NodeId;
use driftless_core::ring::Level;
use driftless_core::start::{
    Decision, Difference, Form, Given, Question, Refusal, Search, Target, Wait,
};
use futures_util::StreamExt as _;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};

use super::admit::{self, NO_NUMBER};
use super::discovery::lock;
use super::greeting::{config_of, greeting_of, time_since};
use super::guard::{Greeting, wrong_password};
use super::inquiry::{self, Asked, Asker};
use super::screen::is_veiled;
use super::{Admission, Guard, Hello, HelloError, membership};
use crate::error::NodeError;
use crate::net::Stream;
use crate::settings::{Flags, RingSummary, Settings};
use crate::tls::Tls;

/// Pause before the peers are asked again.
pub(super) const ASK_EVERY: Duration = Duration::from_millis(100);
/// Time before the first warning that the node still waits. It doubles each time.
const FIRST_WARNING: Duration = Duration::from_secs(2);
/// Handshakes that a waiting node answers at once. Further ones wait.
const MAX_HANDSHAKES: usize = 64;

/// The handshakes of the last round, by the dialed address.
type Greetings = BTreeMap<SocketAddr, Greeting>;

/// The result of asking all peers once.
struct Round {
    decision: Decision,
    /// See [`Asked::objection`].
    objection: Option<String>,
}

/// Why a node with an empty data directory waits.
#[derive(Clone, Debug, Default)]
pub struct Reason {
    /// The rest of a sentence about the node.
    pub text: String,
    /// See [`Search::awaits_peers`].
    pub awaits_peers: bool,
}

/// A node with an empty data directory.
#[derive(Debug)]
pub struct Newcomer {
    flags: Flags,
    /// Settings that are good enough to ask the peers and to write the log.
    pub settings: Settings,
    pub(crate) tls: Arc<Tls>,
    guard: Guard,
    search: Mutex<Search>,
    begun: Instant,
    /// Why the node waits. It is empty until the first round has ended.
    reason: watch::Sender<Reason>,
}

impl Newcomer {
    /// Checks the flags, as far as they do not depend on the cluster.
    pub fn new(flags: &Flags) -> Result<Self, NodeError> {
        let settings = settings_to_ask(flags)?;
        let mut config = config_of(&settings);
        config.founding = settings.own.founding;
        let search = Search::new(config, given(flags, &settings), driftless_core::Instant(0));
        Ok(Self {
            flags: flags.clone(),
            tls: Tls::new(&settings)?,
            // A cluster with a password may not have switched to proofs yet.
            guard: Guard::new(&settings, settings.own.cluster_secret.is_some()),
            settings,
            search: Mutex::new(search),
            begun: Instant::now(),
            reason: watch::Sender::default(),
        })
    }

    /// Returns the settings to run with. A node that cannot be a founder waits for its peers.
    pub async fn settle(&self) -> Result<Settings, NodeError> {
        self.settle_with_ring().await.map(|(settings, _)| settings)
    }

    /// The same, and the ring of the cluster if the node joins one. No founding can be ordered
    /// meanwhile: that takes the open ports of [`crate::node::settle`].
    pub(crate) async fn settle_with_ring(
        &self,
    ) -> Result<(Settings, Option<RingSummary>), NodeError> {
        let mut warn_after = FIRST_WARNING;
        let mut greetings = Greetings::new();
        loop {
            let Round { decision, objection } = self.ask_and_decide(&mut greetings).await?;
            match decision {
                Decision::Found { follows: Some(at) } | Decision::Join(at)
                    if is_veiled(greetings[&at].hello.hash_secret) =>
                {
                    tracing::debug!(%at, "a member has yet to hear of the users from a leader");
                }
                Decision::Found { follows } => {
                    return Ok((self.found(follows.map(|at| &greetings[&at]))?, None));
                }
                Decision::Join(at) => {
                    let member = &greetings[&at];
                    if let Some(settings) = self.join(at, member).await? {
                        return Ok((settings, Some(member.hello.ring)));
                    }
                }
                Decision::Wait(wait) => {
                    let reason = match objection {
                        Some(objection) if follows_from_silence(&wait) => {
                            format!("waits, and {objection}")
                        }
                        _ => wait.to_string(),
                    };
                    if self.begun.elapsed() >= warn_after && wait != Wait::EarlierFounder {
                        warn_after *= 2;
                        tracing::warn!(peers = self.settings.own.peers.join(","), "{reason}");
                    }
                    let awaits_peers = lock(&self.search).awaits_peers();
                    self.reason.send_replace(Reason { text: reason, awaits_peers });
                }
                Decision::Refuse(refusal) => return Err(self.error_of(&refusal)),
            }
            sleep(ASK_EVERY).await;
        }
    }

    /// The data directory, unless it follows from a number that the node has yet to get.
    pub(crate) fn directory(&self) -> Option<&Path> {
        let is_known = self.flags.data_dir.is_some() || !self.flags.asks_for_number();
        is_known.then_some(&self.settings.own.data_dir)
    }

    /// See [`Search::looked`].
    pub(crate) fn looked(&self, shows_past: bool) {
        lock(&self.search).looked(shows_past);
    }

    /// Why the node waits, if it has to answer other nodes meanwhile. See [`Search::listens`].
    pub(crate) fn reason_to_listen(&self) -> Option<watch::Receiver<Reason>> {
        lock(&self.search).listens().then(|| self.reason.subscribe())
    }

    /// Answers the nodes and operators that connect while this node waits.
    pub(crate) async fn reply(&self, mut streams: mpsc::Receiver<Stream>) -> Infallible {
        // Nobody may order a founding without the secret.
        let guard = Guard::new(&self.settings, true);
        let mut handshakes = FuturesUnordered::new();
        loop {
            tokio::select! {
                biased;
                Some(_) = handshakes.next() => (),
                Some(stream) = streams.recv(), if handshakes.len() < MAX_HANDSHAKES => {
                    handshakes.push(timeout(2 * self.limit(), self.reply_to_one(&guard, stream)));
                }
                else => std::future::pending::<()>().await,
            }
        }
    }

    /// Only an inquiry gets a reply. To all others, the node is down.
    async fn reply_to_one(&self, guard: &Guard, mut stream: Stream) -> Result<(), HelloError> {
        let node = self.settings.node;
        let reply = |theirs: &Greeting| {
            let mut ours = hello_of(&self.settings, node);
            inquiry::mark(&mut ours);
            inquiry::is_inquiry(&theirs.hello).then_some(ours)
        };
        let theirs = guard.accept(&self.tls, &mut stream, node, reply).await?.hello;
        if !inquiry::is_inquiry(&theirs) {
            let now = time_since(self.begun);
            if theirs.node.is_possible() {
                lock(&self.search).called(&greeting_of(&theirs), now);
            }
            return Ok(());
        }
        inquiry::reply(&mut stream, |request| {
            let mut search = lock(&self.search);
            if request.permits {
                search.permit(time_since(self.begun));
            }
            search.statement()
        })
        .await
    }

    /// One round of the search.
    async fn ask_and_decide(&self, greetings: &mut Greetings) -> Result<Round, NodeError> {
        let questions = lock(&self.search).questions();
        let asked = join_all(questions.into_iter().map(|it| self.ask(it, greetings))).await;
        let mut replies = Vec::new();
        let mut objection = None;
        if let Some(address) = asked.iter().find_map(|one| one.too_old) {
            return Err(NodeError::TooOld { address });
        }
        greetings.clear();
        for one in asked {
            replies.push(one.reply);
            objection = objection.or(one.objection);
            for (at, greeting) in one.greetings {
                // The reply to an inquiry comes first, and only it names the lowest member.
                greetings.entry(at).or_insert(greeting);
            }
        }

        let decision = lock(&self.search).decide(&replies, time_since(self.begun));
        Ok(Round { decision, objection })
    }

    async fn ask(&self, question: Question, earlier: &Greetings) -> Asked {
        let mut ours = hello_of(&self.settings, self.settings.node);
        if let (Form::Greeting, Target::Node(at)) = (question.form, &question.to) {
            // With other settings, the member would log a refusal.
            ours.shared.clone_from(&earlier[at].hello.shared);
        }
        let peers = &self.settings.own.peers;
        let asker = Asker { guard: &self.guard, tls: &self.tls, limit: self.limit(), peers };
        asker.ask(question, &ours).await
    }

    /// The settings of a founder, which follows an earlier one if it has found any.
    fn found(&self, earlier: Option<&Greeting>) -> Result<Settings, NodeError> {
        let settings = Settings::check(&self.flags)?;
        let membership = match earlier {
            Some(theirs) => membership::follow(theirs),
            None => membership::begin(&settings, self.guard.has_secret())?,
        };
        Ok(Settings { membership, ..settings })
    }

    /// Adopts the settings of a member. `None` if no node has reserved a number.
    async fn join(&self, at: SocketAddr, member: &Greeting) -> Result<Option<Settings>, NodeError> {
        let theirs = &member.hello;
        self.check_ring_settings(theirs)?;
        self.check_reach(at, theirs)?;
        let mut flags = Flags::from(theirs.shared.clone()).or(self.flags.clone());
        if self.flags.asks_for_number() {
            let min = theirs.ring.last_node.saturating_add(1);
            let Some(number) = self.reserve(theirs.heard_at.unwrap_or(at), min).await else {
                return Ok(None);
            };
            flags.node_num = Some(number);
        }
        let membership = membership::follow(member);
        Ok(Some(Settings { membership, ..Settings::check_founded(&flags)? }))
    }

    /// Asks a member for a number. See [`Admission::number`].
    async fn reserve(&self, at: SocketAddr, min: u32) -> Option<u32> {
        let mut question = hello_of(&self.settings, NO_NUMBER);
        question.admission.number = min;
        let reply = self.guard.dial(&self.tls, (at, None), question, self.limit()).await;
        Some(reply.ok()?.1.hello.admission.number)
    }

    /// Refuses flags that contradict the ring.
    fn check_ring_settings(&self, theirs: &Hello) -> Result<(), NodeError> {
        // A member that has lost its disk may still have the flags of the founding.
        let known = !self.flags.asks_for_number() && self.settings.node.0 <= theirs.ring.last_node;
        for (name, given, now) in theirs.ring.differences(&self.flags) {
            if !known || !theirs.shared.listed().contains(&(name, given.to_string())) {
                return Err(contradiction(
                    theirs.address,
                    name,
                    &given.to_string(),
                    &now.to_string(),
                ));
            }
            tracing::warn!(setting = name, given, now, "ignores an outdated setting");
        }
        Ok(())
    }

    /// Refuses a member with which no connection would come about.
    fn check_reach(&self, at: SocketAddr, theirs: &Hello) -> Result<(), NodeError> {
        if theirs.admission.refused {
            return Err(self.wrong_secret(at));
        }
        let ours = self.settings.advertised.ip();
        let other = theirs.address.ip();
        if !at.ip().is_loopback() && (ours.is_loopback() || other.is_loopback()) {
            let problem = format!(
                "this node has {ours}, the node at {at} has {other}: both need an address that \
                 other machines can reach, so set it on the node with the loopback address"
            );
            return Err(NodeError::setting("advertise", problem));
        }
        Ok(())
    }

    fn wrong_secret(&self, at: SocketAddr) -> NodeError {
        if self.settings.own.cluster_secret.is_some() {
            return NodeError::setting("cluster-secret", format!("use that of the node at {at}"));
        }
        wrong_password(at)
    }

    fn error_of(&self, refusal: &Refusal) -> NodeError {
        match refusal {
            Refusal::WrongSecret(at) => self.wrong_secret(*at),
            Refusal::Contradiction { at, difference: Difference { name, ours, theirs, .. } } => {
                contradiction(*at, name, ours, theirs)
            }
            other => NodeError::Directory {
                path: self.settings.own.data_dir.clone(),
                problem: other.to_string(),
            },
        }
    }

    fn limit(&self) -> Duration {
        Duration::from_millis(self.settings.own.connect_timeout_ms)
    }
}

/// Whether a node may wait only because a peer does not answer.
fn follows_from_silence(wait: &Wait) -> bool {
    matches!(wait, Wait::NoCluster | Wait::Silent(_) | Wait::NoOrder)
}

/// Checks flags that may leave the settings of the cluster to its members.
pub(super) fn settings_to_ask(flags: &Flags) -> Result<Settings, NodeError> {
    match Settings::check(flags) {
        Err(_) if flags.peers.as_ref().is_some_and(|peers| !peers.is_empty()) => {
            let alone = Settings::check(&Flags::default())?.shared;
            Settings::check(&Flags::from(alone).or(flags.clone()))
        }
        checked => checked,
    }
}

/// The `Hello` of a process without a data directory.
pub(super) fn hello_of(settings: &Settings, node: NodeId) -> Hello {
    Hello {
        node,
        engine: None,
        instance: 0,
        address: settings.advertised,
        heard_at: None,
        uptime_ms: 0,
        serving: false,
        origin: 0,
        hash_secret: None,
        ring: RingSummary { level: Level::LOWEST, ..RingSummary::default() },
        admission: Admission { proof: admit::proof(settings), number: 0, refused: false },
        shared: settings.shared.clone(),
    }
}

fn given(flags: &Flags, settings: &Settings) -> Given {
    let fixed = flags.without_ring_settings();
    let names = settings.shared.listed().into_iter().map(|(name, _)| name);
    let mut given = Given::default();
    given.asks_for_number = flags.asks_for_number();
    given.founders = flags.founders();
    given.states_founders = flags.total_nodes.is_some();
    given.settings = names.filter_map(|name| Some((name, fixed.given(name)?))).collect();
    given
}

/// The error for a flag that differs from the cluster of the member at an address.
fn contradiction(at: SocketAddr, name: &'static str, given: &str, value: &str) -> NodeError {
    let value = if value.is_empty() { "none" } else { value };
    let verb = if name == "total-nodes" { "was founded with" } else { "has" };
    let problem = format!(
        "this node has {given}, the cluster at {at} {verb} {value}: use {value}, or leave the \
         setting out"
    );
    NodeError::setting(name, problem)
}
