//! The handshakes that a machine asks its driver for, and their outcomes.

use alloc::boxed::Box;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::net::SocketAddr;

use super::config::StartConfig;
use super::greeting::Greeting;

/// A request for handshakes. The driver returns one [`Replies`] for it, within a time limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Question {
    /// The receiver.
    pub to: Target,
    /// What to send.
    pub form: Form,
}

/// The receiver of a question.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// All addresses of a peer, which the settings give by name or address.
    Peer(String),
    /// An address that a handshake has shown.
    Node(SocketAddr),
}

impl fmt::Display for Target {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Peer(peer) => peer.fmt(out),
            Self::Node(address) => address.fmt(out),
        }
    }
}

/// The kind of a question.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// Has no effect on the receiver, and asks for its [`Statement`](super::Statement) too.
    Inquiry,
    /// An inquiry that lets the receiver found.
    Permit,
    /// The greeting of this node. A receiver with an empty directory does not reply.
    Greeting,
}

/// All that came of a question.
#[derive(Clone, Debug)]
pub struct Replies {
    pub(super) question: Question,
    replies: Vec<Reply>,
}

/// What came from one address.
#[derive(Clone, Debug)]
pub struct Reply {
    at: SocketAddr,
    outcome: Outcome,
}

/// The outcome of a handshake.
#[derive(Clone, Debug)]
pub enum Outcome {
    /// No node has replied.
    Silent,
    /// The two sides have different secrets.
    WrongSecret,
    /// The other node has replied.
    Greeted(Box<Greeting>),
}

impl Reply {
    /// The outcome at an address.
    pub fn new(at: SocketAddr, outcome: Outcome) -> Self {
        Self { at, outcome }
    }

    fn greeting(&self) -> Option<&Greeting> {
        match &self.outcome {
            Outcome::Greeted(greeting) => Some(greeting),
            Outcome::Silent | Outcome::WrongSecret => None,
        }
    }
}

/// A greeting, and the address that was dialed for it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Heard<'a> {
    pub(super) at: SocketAddr,
    pub(super) greeting: &'a Greeting,
}

impl Replies {
    /// One reply for each address of the target. A name that does not resolve has none.
    pub fn new(question: Question, replies: Vec<Reply>) -> Self {
        Self { question, replies }
    }

    pub(super) fn heard(&self) -> impl Iterator<Item = Heard<'_>> {
        self.replies.iter().filter_map(|it| Some(Heard { at: it.at, greeting: it.greeting()? }))
    }

    pub(super) fn greetings(&self) -> impl Iterator<Item = &Greeting> {
        self.replies.iter().filter_map(Reply::greeting)
    }

    /// The peer that was asked, if the question went to one.
    pub(super) fn peer(&self) -> Option<&String> {
        match &self.question.to {
            Target::Peer(peer) => Some(peer),
            Target::Node(_) => None,
        }
    }

    /// Whether it answers the inquiry at a node that has called.
    pub(super) fn is_of_caller(&self) -> bool {
        self.peer().is_none() && self.question.form == Form::Inquiry
    }

    /// `None`: its name does not resolve.
    pub(super) fn first_address(&self) -> Option<SocketAddr> {
        self.replies.first().map(|it| it.at)
    }

    /// Whether no node has replied.
    pub(super) fn is_silent(&self) -> bool {
        self.greetings().next().is_none()
    }

    /// An address at which the secret was wrong.
    pub(super) fn wrong_secret(&self) -> Option<SocketAddr> {
        self.replies.iter().find(|it| matches!(it.outcome, Outcome::WrongSecret)).map(|it| it.at)
    }

    /// Whether each address has replied, apart from the node's own. A name may also have an address
    /// of the other IP version, at which its node does not listen.
    pub(super) fn is_complete(&self, own: SocketAddr) -> bool {
        let has_replied = |it: &Reply| it.at == own || it.greeting().is_some();
        self.replies.iter().any(|one| {
            let has_its_version = |it: &&Reply| it.at.is_ipv4() == one.at.is_ipv4();
            self.replies.iter().filter(has_its_version).all(has_replied)
        })
    }

    /// Whether the question has led back to the node itself.
    fn is_own(&self, own: SocketAddr) -> bool {
        self.is_complete(own) && self.greetings().all(|it| it.address == own)
    }
}

/// Whether the peers of a node cannot lead it back to the cluster of a caller, so that the call has
/// to. That is so if it is one of several founders, and its own only peer. It is also so if that
/// cluster has removed all its other peers.
///
/// Silence alone proves nothing. After a timeout, any stranger could capture a founder.
pub(super) fn lead_nowhere<'a>(
    config: &StartConfig,
    peers: impl Iterator<Item = &'a Replies>,
    caller: &Greeting,
) -> bool {
    let others: Vec<_> = peers.filter(|it| !it.is_own(config.address)).collect();
    if others.is_empty() {
        return config.settings.founders() > 1;
    }
    let removed = caller.statement.as_ref().map_or(&[][..], |it| &it.removed_peers);
    others.iter().all(|reply| {
        let was_removed = reply.peer().is_some_and(|peer| removed.contains(peer));
        was_removed && reply.is_silent()
    })
}
