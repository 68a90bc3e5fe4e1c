//! Carries out the questions of the start's machines.
//!
//! An inquiry is a handshake that goes on for one more exchange:
//!
//! ```text
//! dialer                                    acceptor
//!   Hello of node 0, instance 2^64 - 1  ->
//!                                       <-   Hello
//!   request                             ->
//!                                       <-   statement
//! ```
//!
//! Both messages are a length (u32, little-endian) and a JSON object, whose unknown fields are
//! skipped.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use driftless_core::start::{
    Directory, Form, Outcome, Question, Replies, Reply, Statement, Target,
};
use futures_util::future::join_all;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

use super::admit::NO_NUMBER;
use super::greeting::greeting_of;
use super::guard::Greeting;
use super::{Guard, Hello, HelloError, lookup};
use crate::net::Stream;
use crate::tls::{Refusal, Tls};

/// No data directory has this number, because theirs have 63 bits.
const INQUIRY: u64 = u64::MAX;
/// The longest message. It has room for the names of thousands of peers.
const MAX_BYTES: usize = 1 << 20;

/// What the dialer adds to its `Hello`.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(super) struct Request {
    /// See [`Form::Permit`].
    pub(super) permits: bool,
    /// The peers of the dialer, for [`Statement::removed_peers`].
    pub(super) peers: Vec<String>,
}

/// A [`Statement`] on the wire.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct Stated {
    lacks_identity: bool,
    has_past: bool,
    removed_peers: Vec<String>,
    caller: Option<SocketAddr>,
}

impl From<Statement> for Stated {
    fn from(statement: Statement) -> Self {
        let directory = statement.directory;
        Self {
            lacks_identity: matches!(directory, Directory::Empty | Directory::Orphaned),
            has_past: matches!(directory, Directory::Founded | Directory::Orphaned),
            removed_peers: statement.removed_peers,
            caller: statement.caller,
        }
    }
}

impl From<Stated> for Statement {
    fn from(stated: Stated) -> Self {
        let mut statement = Self::new(match stated {
            Stated { lacks_identity: true, has_past: false, .. } => Directory::Empty,
            Stated { lacks_identity: true, has_past: true, .. } => Directory::Orphaned,
            Stated { lacks_identity: false, has_past: false, .. } => Directory::Claimed,
            Stated { lacks_identity: false, has_past: true, .. } => Directory::Founded,
        });
        statement.removed_peers = stated.removed_peers;
        statement.caller = stated.caller;
        statement
    }
}

/// The means to ask other nodes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Asker<'a> {
    pub(super) guard: &'a Guard,
    pub(super) tls: &'a Tls,
    /// The time for each step: a lookup, a handshake, and the exchange after it.
    pub(super) limit: Duration,
    /// See [`Request::peers`].
    pub(super) peers: &'a [String],
}

/// The reply to a question, and the whole handshakes behind it by the dialed address.
#[derive(Debug)]
pub(super) struct Asked {
    pub(super) reply: Replies,
    pub(super) greetings: Vec<(SocketAddr, Greeting)>,
    /// Why an address seems silent, if one side has refused the certificate of the other.
    pub(super) objection: Option<String>,
    /// The address of a node that is too old to share a cluster with this one.
    pub(super) too_old: Option<SocketAddr>,
}

impl Asker<'_> {
    /// Asks all addresses of a question at once. An inquiry takes only the settings from `ours`.
    pub(super) async fn ask(self, question: Question, ours: &Hello) -> Asked {
        let addresses = match &question.to {
            Target::Node(address) => vec![*address],
            peer @ Target::Peer(_) => lookup::resolve_all(&peer.to_string(), self.limit).await,
        };
        self.ask_at(addresses, question, ours).await
    }

    /// The same at these addresses.
    pub(super) async fn ask_at(
        self,
        addresses: Vec<SocketAddr>,
        question: Question,
        ours: &Hello,
    ) -> Asked {
        let outcomes = join_all(addresses.iter().map(|at| self.dial(*at, question.form, ours)));
        let outcomes = outcomes.await;
        let mut replies = Vec::new();
        let mut greetings = Vec::new();
        let mut objection = None;
        let mut too_old = None;
        for (at, outcome) in addresses.into_iter().zip(outcomes) {
            let outcome = match outcome {
                Ok((theirs, statement)) => {
                    let mut greeting = greeting_of(&theirs.hello);
                    greeting.statement = statement;
                    greetings.push((at, theirs));
                    Outcome::Greeted(Box::new(greeting))
                }
                Err(HelloError::Unproven) => Outcome::WrongSecret,
                Err(error) => {
                    tracing::debug!(%at, %error, "cannot ask a peer");
                    objection = objection.or_else(|| objection_of(at, &error));
                    too_old = too_old.or(matches!(error, HelloError::TooOld).then_some(at));
                    Outcome::Silent
                }
            };
            replies.push(Reply::new(at, outcome));
        }
        Asked { reply: Replies::new(question, replies), greetings, objection, too_old }
    }

    async fn dial(
        self,
        at: SocketAddr,
        form: Form,
        ours: &Hello,
    ) -> Result<(Greeting, Option<Statement>), HelloError> {
        let mut ours = ours.clone();
        if form != Form::Greeting {
            ours = Hello { node: NO_NUMBER, instance: INQUIRY, hash_secret: None, ..ours };
        }
        let (mut stream, theirs) = self.guard.dial(self.tls, (at, None), ours, self.limit).await?;
        if form == Form::Greeting {
            return Ok((theirs, None));
        }
        let request = Request { permits: form == Form::Permit, peers: self.peers.to_vec() };
        let exchange = async {
            send(&mut stream, &request).await?;
            receive::<Stated>(&mut stream).await
        };
        let stated = timeout(self.limit, exchange).await.map_err(|_| super::timed_out())??;
        Ok((theirs, Some(stated.into())))
    }
}

fn objection_of(at: SocketAddr, error: &HelloError) -> Option<String> {
    let HelloError::Io(error) = error else { return None };
    let refusal = Refusal::of(error)?;
    Some(format!("has no TLS link to the node at {at}, because {refusal}"))
}

/// Whether a dialer goes on with a [`Request`].
pub(super) fn is_inquiry(theirs: &Hello) -> bool {
    theirs.node == NO_NUMBER && theirs.instance == INQUIRY
}

/// Marks the reply to an inquiry. Release 0.7 would otherwise not insist on the statement.
pub(super) fn mark(ours: &mut Hello) {
    ours.admission.proof = INQUIRY;
}

/// The side of the acceptor, after its `Hello`.
pub(super) async fn reply(
    stream: &mut Stream,
    state: impl FnOnce(&Request) -> Statement,
) -> Result<(), HelloError> {
    let request = receive(stream).await?;
    Ok(send(stream, &Stated::from(state(&request))).await?)
}

async fn send(stream: &mut Stream, message: &impl Serialize) -> io::Result<()> {
    let body = serde_json::to_vec(message)?;
    stream.write_all(&[&(body.len() as u32).to_le_bytes(), &body[..]].concat()).await?;
    stream.flush().await
}

async fn receive<T: DeserializeOwned>(stream: &mut Stream) -> io::Result<T> {
    let length = stream.read_u32_le().await? as usize;
    if length > MAX_BYTES {
        return Err(io::Error::other("the message is too long"));
    }
    let mut body = vec![0; length];
    stream.read_exact(&mut body).await?;
    Ok(serde_json::from_slice(&body)?)
}
