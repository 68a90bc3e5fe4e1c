//! The start of a node with an empty directory: it joins the cluster of its peers, or founds one.
//!
//! **Invariant: it founds only while it knows of no directory with a past.** Unless it may found by
//! itself, it also needs every peer's reply, or the order of an operator.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::net::SocketAddr;

use super::config::{Founding, StartConfig};
use super::greeting::{Directory, Greeting, Identity, Statement};
use super::question::{Form, Heard, Question, Replies, Target, lead_nowhere};
use super::reasons::{Refusal, Wait};
use crate::ids::NodeId;
use crate::time::{Instant, Span};

/// A call counts for this long. Members look the names of their peers up every five seconds.
const CALL_COUNTS_FOR: Span = Span::millis(6_000);
/// Callers that are remembered. One is enough to stop a founding.
const MAX_CALLERS: usize = 16;

/// What the operator has said, as opposed to defaults.
#[derive(Clone, Debug, Default)]
pub struct Given {
    /// Whether the node takes the next free number of the cluster that it finds.
    pub asks_for_number: bool,
    /// The number of founders, if these flags were to found a cluster.
    pub founders: Option<u32>,
    /// Whether a flag states that number. Otherwise it is a count of the peers.
    pub states_founders: bool,
    /// The flags for settings that never change in a cluster.
    pub settings: Vec<(&'static str, String)>,
}

/// The outcome of a round of questions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Decision {
    /// Take part in a founding.
    Found {
        /// The dialed address of a founder whose secret to take. `None`: draw one.
        follows: Option<SocketAddr>,
    },
    /// Adopt the cluster of the member that has replied at this address.
    Join(SocketAddr),
    /// Ask again after a pause.
    Wait(Wait),
    /// End, and create no files.
    Refuse(Refusal),
}

/// The reasons to join one cluster rather than another, the strongest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Evidence {
    /// The number of peers that belong to it.
    peers: usize,
    /// Whether it has last seen this node's number at this node's address.
    expects_node: bool,
}

/// A member of one of several clusters that have answered.
struct Candidate {
    evidence: Evidence,
    at: SocketAddr,
    identity: Identity,
}

/// The machine of a node with an empty directory. Its driver asks all [`Search::questions`], passes
/// the replies to [`Search::decide`], and repeats that while the node waits.
#[derive(Debug)]
pub struct Search {
    config: StartConfig,
    given: Given,
    /// See [`Directory::Orphaned`].
    is_orphaned: bool,
    /// Since when the setting [`Founding`] lets this node found.
    permitted_at: Option<Instant>,
    /// The peers whose last reply has shown a past. Their silence does not take that back.
    pasts: BTreeSet<String>,
    /// The members of founded clusters that have called, and when each did so last.
    callers: BTreeMap<SocketAddr, Instant>,
    /// The callers that the last round has shown to be of another cluster.
    foreign: BTreeSet<SocketAddr>,
    /// Members of rival clusters. The next round asks each where it expects this node.
    rivals: Vec<SocketAddr>,
    /// See [`Search::awaits_peers`].
    awaits_peers: bool,
}

impl Search {
    /// A search that begins now.
    pub fn new(config: StartConfig, given: Given, now: Instant) -> Self {
        let founds_alone = config.founding == Founding::Auto;
        Self {
            config,
            given,
            is_orphaned: false,
            permitted_at: founds_alone.then_some(now),
            pasts: BTreeSet::new(),
            callers: BTreeMap::new(),
            foreign: BTreeSet::new(),
            rivals: Vec::new(),
            awaits_peers: false,
        }
    }

    /// Whether the node has to answer inquiries while it waits. A founding may depend on that.
    pub fn listens(&self) -> bool {
        self.config.founding != Founding::Auto && !self.given.asks_for_number
    }

    /// Whether the node waits for a first founding that needs nothing but the start of its peers. A
    /// script may start those only once this node is healthy.
    pub fn awaits_peers(&self) -> bool {
        self.awaits_peers
    }

    /// The reply to an inquiry.
    pub fn statement(&self) -> Statement {
        let directory = if self.is_orphaned { Directory::Orphaned } else { Directory::Empty };
        Statement { caller: self.holding_caller(), ..Statement::new(directory) }
    }

    /// Takes a look at the directory, which has no identity: whether it shows a past all the same.
    pub fn looked(&mut self, shows_past: bool) {
        self.is_orphaned = shows_past;
    }

    /// Another node has sent its greeting.
    pub fn called(&mut self, caller: &Greeting, now: Instant) {
        let has_headroom = self.callers.len() < MAX_CALLERS;
        let is_known = self.callers.contains_key(&caller.address);
        if self.config.could_have_founded(caller) && (has_headroom || is_known) {
            self.callers.insert(caller.address, now);
        }
    }

    /// An operator that knows the secret has ordered the founding.
    pub fn permit(&mut self, now: Instant) {
        self.permitted_at.get_or_insert(now);
    }

    /// The questions of the next round.
    pub fn questions(&self) -> Vec<Question> {
        let peers = self.config.peers.iter().cloned().map(Target::Peer);
        let callers = self.callers.keys().copied().map(Target::Node);
        let inquiries = peers.chain(callers).map(|to| Question { to, form: Form::Inquiry });
        let greet = |at: &SocketAddr| Question { to: Target::Node(*at), form: Form::Greeting };
        inquiries.chain(self.rivals.iter().map(greet)).collect()
    }

    /// Takes the replies to all questions of a round.
    pub fn decide(&mut self, replies: &[Replies], now: Instant) -> Decision {
        let peers: Vec<_> = replies.iter().filter(|it| it.peer().is_some()).collect();
        assert_eq!(peers.len(), self.config.peers.len(), "each peer has an answer");
        self.sort_callers(&peers, replies, now);

        let mut heard = self.leads(&peers, replies);
        self.drop_misfits(&mut heard);
        self.note_pasts(&peers, &heard);
        self.awaits_peers = self.expects_founding(&peers, &heard);
        if let Err(tie) = self.drop_strangers(&mut heard, replies) {
            return Decision::Wait(tie);
        }

        let serving = heard.iter().filter(|it| it.greeting.is_serving);
        let newest = serving.max_by_key(|it| it.greeting.ring.epoch).copied();
        if let Some(member) = newest.filter(|it| it.greeting.ring.is_founded()) {
            return self.join(member);
        }
        if let Some(at) = peers.iter().find_map(|it| it.wrong_secret()).filter(|_| heard.is_empty())
        {
            // A node that others wait for stays, since the mistake may be theirs.
            return if self.listens() {
                Decision::Wait(Wait::WrongSecret(at))
            } else {
                Decision::Refuse(Refusal::WrongSecret(at))
            };
        }
        match self.may_found(&peers, &heard, now) {
            Ok(_) if self.is_orphaned => Decision::Refuse(Refusal::Orphaned),
            Ok(since) => self.found(newest, now.since(since)),
            Err(wait) => Decision::Wait(wait),
        }
    }

    /// The nodes with a directory that this one may follow: its peers, and trusted callers.
    fn leads<'a>(&self, peers: &[&'a Replies], replies: &'a [Replies]) -> Vec<Heard<'a>> {
        let is_trusted = |caller: &Heard<'_>| {
            let caller = caller.greeting;
            // It names no live member below itself, so its cluster has lost its first founders.
            let is_survivor = self.config.may_survive(caller) && caller.heard_at.is_none();
            let is_only_way = lead_nowhere(&self.config, peers.iter().copied(), caller);
            self.config.could_have_founded(caller) && (is_survivor || is_only_way)
        };
        let of_callers = replies.iter().filter(|it| it.is_of_caller());
        let callers = of_callers.flat_map(Replies::heard).filter(is_trusted);
        let all = peers.iter().flat_map(|it| it.heard()).chain(callers);
        all.filter(|it| !it.greeting.is_searching()).collect()
    }

    /// Keeps the nodes that fit the flags. If there is none, the flags are wrong.
    fn drop_misfits(&self, heard: &mut Vec<Heard<'_>>) {
        let fits =
            |it: &Heard<'_>| it.greeting.settings.contradicts(&self.given.settings).is_none();
        if heard.iter().any(fits) {
            heard.retain(fits);
        }
    }

    /// Keeps the nodes of one cluster, since a stranger may have the address of a dead peer.
    fn drop_strangers(
        &mut self,
        heard: &mut Vec<Heard<'_>>,
        replies: &[Replies],
    ) -> Result<(), Wait> {
        self.rivals.clear();
        // A node that still reads its disk may be a member.
        let may_be_member = |it: &&Heard<'_>| it.greeting.shows_past() || !it.greeting.is_serving;
        let members: Vec<_> = heard.iter().filter(may_be_member).collect();
        let mut candidates = Vec::new();
        for member in &members {
            let identity = member.greeting.identity();
            let is_fellow = |it: &&&Heard<'_>| it.greeting.identity().matches(identity);
            if members.iter().all(|it| is_fellow(&it)) {
                continue;
            }
            let fellows: BTreeSet<_> =
                members.iter().filter(is_fellow).map(|it| it.greeting.node).collect();
            let expects_node = self.is_expected(member.at, replies);
            let evidence = Evidence { peers: fellows.len(), expects_node };
            candidates.push(Candidate { evidence, at: member.at, identity });
            let has_own_number = member.greeting.node == self.config.node;
            if member.greeting.is_serving && !has_own_number && !self.given.asks_for_number {
                self.rivals.push(member.at);
            }
        }
        let Some(best) = candidates.iter().max_by_key(|it| it.evidence) else { return Ok(()) };
        let is_tied =
            |it: &&Candidate| it.evidence == best.evidence && !it.identity.matches(best.identity);
        if let Some(other) = candidates.iter().find(is_tied) {
            return Err(Wait::TwoClusters(best.at, other.at));
        }
        heard.retain(|it| it.greeting.identity().matches(best.identity));
        Ok(())
    }

    /// See [`Evidence::expects_node`].
    fn is_expected(&self, member: SocketAddr, responses: &[Replies]) -> bool {
        let question = Question { to: Target::Node(member), form: Form::Greeting };
        let mut replies =
            responses.iter().filter(|it| it.question == question).flat_map(Replies::greetings);
        replies.any(|it| it.heard_at == Some(self.config.address))
    }

    fn note_pasts(&mut self, peers: &[&Replies], heard: &[Heard<'_>]) {
        for response in peers {
            let peer = response.peer().expect("these questions went to peers");
            let counts = |reply: &Heard<'_>| {
                let is_other = reply.greeting.address != self.config.address;
                let searches = reply.greeting.is_searching() && is_other;
                searches || heard.iter().any(|it| it.at == reply.at)
            };
            if response.heard().filter(counts).any(|it| it.greeting.shows_past()) {
                self.pasts.insert(peer.clone());
            } else if response.is_complete(self.config.address) {
                self.pasts.remove(peer);
            }
        }
    }

    /// Finds the callers of other clusters. Once all peers have answered, only a later member can
    /// still be of this node's cluster: one that takes this node or a peer for its live founder. It
    /// counts until its gossip knows better, and is then trusted as a survivor.
    fn sort_callers(&mut self, peers: &[&Replies], replies: &[Replies], now: Instant) {
        let listed = peers.iter().flat_map(|it| it.greetings()).map(|it| it.address);
        let listed: BTreeSet<_> = listed.chain([self.config.address]).collect();
        let may_be_own = |caller: &Greeting| {
            let names_listed = caller.heard_at.is_some_and(|at| listed.contains(&at));
            self.config.may_survive(caller) && names_listed
        };
        let all_have_replied = self.silent(peers).is_empty();
        self.foreign.clear();
        for reply in replies.iter().filter(|it| it.is_of_caller()) {
            let at = reply.first_address().expect("a caller is asked at its address");
            if reply.greetings().any(may_be_own) {
                self.callers.insert(at, now);
            } else if all_have_replied {
                self.foreign.insert(at);
            }
        }
        self.callers.retain(|_, called_at| now.since(*called_at) < CALL_COUNTS_FOR);
    }

    /// A caller that keeps this node from founding.
    fn holding_caller(&self) -> Option<SocketAddr> {
        self.callers.keys().copied().find(|at| !self.foreign.contains(at))
    }

    /// See [`Search::awaits_peers`]. Founders may also wait for a node that will only join them.
    fn expects_founding(&self, peers: &[&Replies], heard: &[Heard<'_>]) -> bool {
        let knows_past = self.is_orphaned || !self.pasts.is_empty();
        let is_refused = peers.iter().any(|it| it.wrong_secret().is_some());
        if self.config.founding != Founding::Unanimous || knows_past || is_refused {
            return false;
        }
        self.is_founder(peers, heard)
            || peers.iter().flat_map(|it| it.greetings()).any(Greeting::is_empty_founder)
    }

    /// The peers that have not answered in this round.
    fn silent(&self, peers: &[&Replies]) -> Vec<String> {
        let is_silent = |it: &&&Replies| !it.is_complete(self.config.address);
        peers.iter().filter(is_silent).filter_map(|it| it.peer().cloned()).collect()
    }

    fn join(&self, member: Heard<'_>) -> Decision {
        assert!(member.greeting.ring.is_founded(), "only a founded cluster takes new nodes");
        match member.greeting.settings.contradicts(&self.given.settings) {
            Some(difference) => {
                Decision::Refuse(Refusal::Contradiction { at: member.greeting.address, difference })
            }
            None => Decision::Join(member.at),
        }
    }

    /// Since when this node may found, now that no peer has a ring.
    fn may_found(
        &mut self,
        peers: &[&Replies],
        heard: &[Heard<'_>],
        now: Instant,
    ) -> Result<Instant, Wait> {
        let starts = |it: &&Heard<'_>| {
            let is_sole_founder = it.greeting.settings.founders() == 1 && !it.greeting.shows_past();
            !it.greeting.is_serving || is_sole_founder
        };
        let starting = heard.iter().find(starts).map(|it| Wait::Starting(it.at));
        let past = self.pasts.first().cloned().map(Wait::Past);
        let called = self.holding_caller().map(Wait::Called);
        if let Some(wait) = past.or(called) {
            // The permission was given for a cluster without a past.
            self.permitted_at.take_if(|_| self.config.founding != Founding::Auto);
            return Err(starting.unwrap_or(wait));
        }
        if let Some(wait) = starting {
            return Err(wait);
        }
        if !self.is_founder(peers, heard) {
            return Err(Wait::NoCluster);
        }
        if self.is_orphaned {
            // No permission could help it.
            return Ok(now);
        }
        let is_earlier = |it: &Greeting| it.is_empty_founder() && it.node < self.config.node;
        let has_earlier = peers.iter().flat_map(|it| it.greetings()).any(is_earlier);
        if has_earlier && self.config.founding == Founding::Unanimous {
            // That founder draws the secret, so the wait for it begins again.
            self.permitted_at = self.permitted_at.and(Some(now));
        }
        if let Some(since) = self.permitted_at {
            return Ok(since);
        }
        if self.config.founding == Founding::Explicit {
            return Err(Wait::NoOrder);
        }
        let silent = self.silent(peers);
        if silent.is_empty() {
            Ok(*self.permitted_at.insert(now))
        } else {
            Err(Wait::Silent(silent))
        }
    }

    /// Whether the flags of this node make it one of the founders.
    fn is_founder(&self, peers: &[&Replies], heard: &[Heard<'_>]) -> bool {
        let node = self.config.node;
        let greetings = || peers.iter().flat_map(|it| it.greetings());
        if self.given.asks_for_number {
            // It would take the default number, so no peer may have that one. No order reaches it.
            return self.config.founding != Founding::Explicit
                && greetings().all(|it| it.node != node)
                && greetings().any(|it| Some(it.settings.founders()) == self.given.founders);
        }
        // Without the setting, the count comes from the peers, which a joining node lists too.
        // Node 1 knows it even before it has a directory.
        let first = greetings().filter(|it| it.node == NodeId(1));
        let knowing = heard.iter().map(|it| it.greeting).chain(first);
        let mut counts = knowing.map(|it| it.settings.founders());
        let is_beyond = !self.given.states_founders && counts.any(|founders| founders < node.0);
        !is_beyond && self.given.founders.is_some_and(|founders| node.0 <= founders)
    }

    /// A founder takes the secret of any peer that runs. Otherwise it draws one, and founders with
    /// higher numbers wait a little first.
    fn found(&self, earlier: Option<Heard<'_>>, waited: Span) -> Decision {
        assert!(!self.is_orphaned, "a directory with a past never founds");
        assert!(self.pasts.is_empty(), "no cluster begins anew while a directory shows its past");
        let timeout = Span::millis(1_000 * u64::from(self.config.node.0.saturating_sub(1).min(3)));
        if earlier.is_none() && !self.config.peers.is_empty() && waited < timeout {
            return Decision::Wait(Wait::EarlierFounder);
        }
        let has_fellows = self.given.founders > Some(1);
        Decision::Found { follows: earlier.filter(|_| has_fellows).map(|it| it.at) }
    }
}
