//! The start of a node that has claimed a directory. It decides on each handshake whether the other
//! node may connect, and whether this one has to end. It runs as long as its node does.
//!
//! | file | decides |
//! |---|---|
//! | `callers` | which nodes of other identities are trusted |
//! | `survivors` | whether a caller's cluster has lost its founders; the founding waits for that |
//! | `rivals` | which of two founders takes the secret of the other |
//! | `agreement` | which of two nodes ends, if their settings differ or their numbers are equal |
//! | `repair` | whether a node that lacks files may begin |
//! | `returning` | whether the directory still stands for a member |

mod agreement;
mod base;
mod callers;
mod repair;
mod returning;
mod rivals;
mod survivors;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::SocketAddr;

use super::config::StartConfig;
use super::greeting::{Directory, Greeting, RingFacts};
use super::question::{Form, Question, Replies, Target};
use super::reasons::{Notice, Refusal};
use crate::ids::NodeId;
use crate::ring::State;
use crate::time::{Instant, Span};
use agreement::Agreement;
use base::Base;
pub use base::{Claim, Facts};
use callers::Callers;
use returning::Returning;
use rivals::Rivals;
use survivors::Survivors;

/// How long a new node has to show up with its reserved number.
const RESERVED_FOR: Span = Span::millis(10_000);

/// What the driver has to do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Ask a question, and pass its reply to [`Vetting::replied`].
    Ask(Question),
    /// Close all connections of the engines.
    Disconnect,
    /// Tell the operator.
    Report(Notice),
    /// End the node.
    End(Refusal),
}

/// A number that a new node was given.
#[derive(Clone, Copy, Debug)]
struct Reserved {
    number: u32,
    at: Instant,
}

/// The machine of a node with a directory. Its driver calls [`Vetting::observe`] before any other
/// input, and carries out [`Vetting::take_actions`] after it.
#[derive(Debug)]
pub struct Vetting {
    base: Base,
    callers: Callers,
    survivors: Survivors,
    rivals: Rivals,
    agreement: Agreement,
    returning: Returning,
    reserved: Option<Reserved>,
}

impl Vetting {
    /// A node that has not read its disk yet. Its clock begins at 0.
    pub fn new(config: StartConfig, claim: Claim) -> Self {
        Self {
            callers: Callers::default(),
            survivors: Survivors::default(),
            rivals: Rivals::default(),
            agreement: Agreement::default(),
            returning: Returning::new(claim.was_used),
            reserved: None,
            base: Base::new(config, claim),
        }
    }

    /// Takes the present time and state of the node, and does what is due.
    pub fn observe(&mut self, facts: Facts) {
        assert!(facts.now >= self.base.facts.now, "time never goes back");
        self.base.facts = facts;
        self.callers.begin_due_round(&mut self.base);
    }

    /// What to do after the last input.
    pub fn take_actions(&mut self) -> Vec<Action> {
        self.callers.begin_due_round(&mut self.base);
        core::mem::take(&mut self.base.actions)
    }

    /// When to call [`Vetting::observe`] at the latest.
    pub fn wake_at(&self) -> Option<Instant> {
        self.callers.next_round()
    }

    /// The directory shows that its cluster is founded, whether or not it still has the ring.
    pub fn recall_past(&mut self) {
        self.base.has_past = true;
    }

    /// The engines have read their disks.
    pub fn serve(&mut self) {
        self.base.is_serving = true;
        self.compare_settings();
    }

    /// Takes the greeting of a handshake in either direction. Returns whether the engines of the
    /// two nodes may connect.
    pub fn greeted(&mut self, theirs: &Greeting) -> bool {
        self.check_identity(theirs)
            && self.agreement.check(theirs, &mut self.base)
            && self.rivals.check(theirs, &mut self.base)
    }

    /// Takes the outcome of a handshake at an address, which may be any port of a node.
    pub fn dialed(&mut self, at: SocketAddr, theirs: Option<&Greeting>) {
        self.base.note(at, theirs);
    }

    /// Takes the reply to an [`Action::Ask`].
    pub fn replied(&mut self, reply: Replies) {
        let trusted = self.callers.replied(reply, &mut self.survivors, &mut self.base);
        for theirs in &trusted {
            self.greeted(theirs);
        }
    }

    /// Ends the node if most of those that it has heard have other settings. Before it serves, it
    /// collects the replies of all peers, and then compares them at once.
    pub fn compare_settings(&mut self) {
        self.agreement.compare(self.base.claim.was_used, &mut self.base);
    }

    /// The same for a node whose settings are new, although its directory is not.
    pub fn compare_new_settings(&mut self) {
        self.agreement.compare(false, &mut self.base);
    }

    /// Fails if every peer has the ring of another cluster, and no member has answered. Then the
    /// directory or the peers are a mistake. Call it once the ring here is read.
    pub fn check_rings(&self) -> Result<(), Refusal> {
        self.base.check_rings()
    }

    /// Fails if a ring from this disk has no other member, though one has called.
    pub fn check_alone(&self, ring: RingFacts) -> Result<(), Refusal> {
        self.returning.check_alone(ring, &self.base)
    }

    /// Takes the state of this node in a founded ring. Fails if it has to stay out.
    pub fn check_member(&mut self, state: Option<State>) -> Result<(), Refusal> {
        self.returning.check_member(state)
    }

    /// The questions of a node that lacks files. `kept`: the addresses that its directory has of
    /// other nodes.
    pub fn ask_for_repairers(&self, kept: &[SocketAddr]) -> Vec<Question> {
        let peers = self.base.config.peers.iter().cloned().map(Target::Peer);
        let all = peers.chain(kept.iter().copied().map(Target::Node));
        all.map(|to| Question { to, form: Form::Inquiry }).collect()
    }

    /// Whether the replies to those questions show enough members to repair this node. Until then,
    /// it has to leave its files as they are.
    pub fn has_repairers(&self, replies: &[Replies]) -> bool {
        repair::has_repairers(replies, &self.base)
    }

    /// Lets this node join again if it was removed.
    pub fn allow_rejoin(&mut self) {
        self.returning.allow_rejoin();
    }

    /// Reserves a number for a new node, at least this one. All new nodes ask the live member with
    /// the lowest number, so no two get the same.
    pub fn reserve(&mut self, min: u32) -> u32 {
        let Facts { now, ring, ref addresses, .. } = self.base.facts;
        let recent = self.reserved.filter(|it| now.since(it.at) < RESERVED_FOR);
        let heard = addresses.keys().copied().fold(self.base.config.node, Ord::max);
        let last = recent.map_or(0, |it| it.number).max(heard.0).max(ring.last_node);
        let number = last.saturating_add(1).max(min);
        self.reserved = Some(Reserved { number, at: now });
        number
    }

    /// What the directory shows, for a [`Statement`](super::Statement).
    pub fn directory(&self) -> Directory {
        if self.base.is_founded() { Directory::Founded } else { Directory::Claimed }
    }

    /// Whether no other node has ever joined this one.
    pub fn is_alone(&self) -> bool {
        self.base.is_alone(self.base.facts.ring)
    }

    /// Whether the engines must not connect, because a caller may have outlived its founders.
    pub fn is_held(&self) -> bool {
        self.survivors.holds(&self.base)
    }

    /// Whether a verdict on callers is under way.
    pub fn is_vetting(&self) -> bool {
        self.callers.is_in_round()
    }

    /// Whether another node has the identity of this one.
    pub fn shares_identity(&self, theirs: &Greeting) -> bool {
        self.base.shares_identity(theirs)
    }

    /// Whether another node is known to belong to another cluster.
    pub fn is_stranger(&self, theirs: &Greeting) -> bool {
        self.base.is_stranger(theirs)
    }

    /// Whether the last node at an address had another identity than this one.
    pub fn is_foreign(&self, at: SocketAddr) -> bool {
        self.base.is_foreign(at)
    }

    /// Whether a handshake with an address was ever tried.
    pub fn has_tried(&self, at: SocketAddr) -> bool {
        self.base.has_tried(at)
    }

    /// After [`Refusal::Follows`]: the known members of the founded cluster with that secret. If
    /// there is one, the directory has to show that it belongs to this cluster.
    pub fn members_with(&self, secret: Option<u64>) -> BTreeMap<NodeId, SocketAddr> {
        let members = self.survivors.all().chain(self.rivals.followed_member());
        members.filter(|it| it.secret == secret).map(|it| (it.node, it.address)).collect()
    }

    /// Whether the other node is of this cluster, or of one that this node may still join.
    fn check_identity(&mut self, theirs: &Greeting) -> bool {
        let base = &mut self.base;
        base.note(theirs.address, Some(theirs));
        let is_trusted = self.callers.vet(theirs, &mut self.survivors, base);
        if is_trusted && let Err(refusal) = self.returning.check_caller(theirs, base) {
            base.end(refusal);
            return false;
        }
        let is_stranger = base.is_stranger(theirs);
        if theirs.settings == base.config.settings && theirs.origin == base.claim.origin {
            base.report(Notice::Apart(theirs.node, is_stranger));
        }
        if is_stranger {
            base.report(Notice::Stranger(theirs.address));
            return false;
        }
        let may_follow = is_trusted && base.is_read() && !base.is_founded();
        base.shares_identity(theirs) || may_follow
    }
}
