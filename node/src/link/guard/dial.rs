//! The side of the dialer, which tries its proofs in turn until one is accepted.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use driftless_core::NodeId;
use driftless_core::ring::Level;
use tokio::io::AsyncReadExt as _;
use tokio::time::timeout;

use super::{Greeting, Guard, has_hung_up, veiled};
use crate::link::admit::NO_NUMBER;
use crate::link::proof::{self, Sealed};
use crate::link::screen::Proof;
use crate::link::secret::Key;
use crate::link::{Hello, HelloError, reach, timed_out, versions};
use crate::net::Stream;
use crate::tls::Tls;

type Outcome = Result<(Stream, Greeting), HelloError>;

/// One call. Each of its attempts has a connection of its own.
#[derive(Clone, Copy)]
struct Call<'a> {
    guard: &'a Guard,
    tls: &'a Tls,
    address: SocketAddr,
    to: Option<NodeId>,
    ours: &'a Hello,
    /// The time for each attempt.
    limit: Duration,
    /// See [`crate::link::screen::Screen::hides`].
    hides: bool,
    /// Whether the attempts use TLS only to show the certificate.
    shows_certificate: bool,
}

impl Guard {
    /// Connects to a node, which is `to` if that is known, and exchanges `Hello` messages.
    pub(in crate::link) async fn dial(
        &self,
        tls: &Tls,
        (address, to): (SocketAddr, Option<NodeId>),
        ours: Hello,
        limit: Duration,
    ) -> Outcome {
        let hides = self.hides();
        let call = Call {
            guard: self,
            tls,
            address,
            to,
            ours: &ours,
            limit,
            hides,
            shows_certificate: false,
        };
        let mut outcome = Box::pin(call.try_all()).await;
        // The dialer of an engine takes a hang-up for a crash, and must not wait.
        let may_be_old = ours.engine.is_none() && outcome.as_ref().is_err_and(has_hung_up);
        if may_be_old && Box::pin(call.meets_old_release()).await {
            outcome = Err(HelloError::TooOld);
        }
        let (stream, mut theirs) =
            outcome.inspect_err(|error| versions::log_error(address.ip(), error))?;
        // A member that only asks is held like a new node. No engine connects by such a question.
        if let Some(screen) = self.screen().filter(|_| ours.node == NO_NUMBER) {
            let shown = theirs.hello.hash_secret;
            theirs.hello.hash_secret = screen.unveil(shown).or(shown);
        }
        Ok((stream, theirs))
    }
}

impl Call<'_> {
    async fn try_all(self) -> Outcome {
        let mut outcome = Err(HelloError::Unproven);
        if self.hides {
            outcome = self.with_directory().await;
        }
        if is_refused(&outcome) {
            outcome = self.with_settings().await;
        }
        if is_refused(&outcome) && !self.hides {
            outcome = self.with_directory().await;
        }
        if is_refused(&outcome) {
            outcome = self.with_login().await;
        }
        if is_refused(&outcome) && self.tls.can_show_certificate() {
            outcome = Self { shows_certificate: true, ..self }.with_certificate().await;
        }
        outcome
    }

    /// Proves the secrets of the settings, and then nothing unless this node demands proofs.
    async fn with_settings(self) -> Outcome {
        let demands = self.guard.demands();
        for proof in self.guard.settings() {
            let key = self.guard.key(proof).expect("each setting has a key");
            match self.prove(proof, key, None).await {
                Err(HelloError::Unproven) => (),
                outcome => return outcome,
            }
        }
        if demands {
            return Err(HelloError::Unproven);
        }
        let exchange = async {
            let mut stream = self.connect().await?;
            veiled(self.ours.clone(), self.hides).send(&mut stream).await?;
            let theirs = Hello::receive(&mut stream).await?;
            Ok((stream, self.guard.unproven(theirs)))
        };
        self.in_time(exchange).await
    }

    async fn with_directory(self) -> Outcome {
        let screen =
            self.guard.screen().filter(|screen| screen.offers_directory(self.guard.demands()));
        let screen = screen.ok_or(HelloError::Unproven)?;
        let outcome = self.prove(Proof::Directory, &self.guard.directory_key, None).await;
        outcome.inspect(|_| screen.rely_on_directories())
    }

    /// Proves the password against the stored ones.
    async fn with_login(self) -> Outcome {
        // A member needs no login, so nobody can make it compute slow hashes.
        if self.ours.ring.epoch > 0 || self.guard.demands_cluster_secret() {
            return Err(HelloError::Unproven);
        }
        let ask = async { proof::ask_for_salts(&mut self.connect().await?).await };
        let salts = match self.in_time(ask).await {
            // Releases before 0.8 do not know the question.
            Err(error) if has_hung_up(&error) => return Err(HelloError::Unproven),
            salts => salts?,
        };
        for (key, digest) in self.guard.login.keys(&salts, self.guard.demands()) {
            let outcome = self.prove(Proof::Login, &key, digest).await;
            if !is_refused(&outcome) {
                return outcome;
            }
        }
        Err(HelloError::Unproven)
    }

    /// The node has refused all else. If it takes no TLS or not this certificate, that stands.
    async fn with_certificate(self) -> Outcome {
        let mut outcome = self.with_settings().await;
        if is_refused(&outcome) {
            outcome = self.with_login().await;
        }
        outcome.map_err(|error| match error {
            HelloError::Io(it) if it.kind() != io::ErrorKind::TimedOut => HelloError::Unproven,
            other => other,
        })
    }

    /// Whether the other side hangs up only because this node names its level. No `Hello` tells
    /// which levels its sender speaks, but each release hangs up on one that it does not know.
    async fn meets_old_release(self) -> bool {
        // The last call rules out a node that has just finished its start.
        for (level, has_reply) in [(Level::FIRST, true), (Level::LOWEST, false)] {
            if self.replies(versions::question(self.ours, level)).await.ok() != Some(has_reply) {
                return false;
            }
        }
        true
    }

    /// Whether a question gets a reply. A refusal counts as one.
    async fn replies(self, question: Hello) -> Result<bool, HelloError> {
        let outcome = self.in_time(async {
            let mut stream = self.connect().await?;
            question.send(&mut stream).await?;
            Ok(stream.read_u8().await?)
        });
        match outcome.await {
            Err(error) if has_hung_up(&error) => Ok(false),
            outcome => outcome.map(|_| true),
        }
    }

    async fn prove(self, proof: Proof, key: &Key, digest: Option<String>) -> Outcome {
        let ours = Sealed {
            to: self.to,
            demands: self.guard.demands(),
            digest,
            hello: veiled(self.ours.clone(), self.hides && proof != Proof::Directory),
        };
        self.in_time(async {
            let mut stream = self.connect().await?;
            let theirs = proof::ask(&mut stream, key, &ours).await?;
            Ok((stream, self.guard.proven(theirs, proof)))
        })
        .await
    }

    async fn connect(self) -> io::Result<Stream> {
        let stream = reach(self.address).await?;
        stream.set_nodelay(true)?;
        if self.shows_certificate {
            self.tls.connect_to_screen(stream, self.address).await
        } else {
            self.tls.connect_to_node(stream, self.address).await
        }
    }

    async fn in_time<T>(
        self,
        attempt: impl Future<Output = Result<T, HelloError>>,
    ) -> Result<T, HelloError> {
        timeout(self.limit, attempt).await.map_err(|_| timed_out())?
    }
}

fn is_refused(outcome: &Outcome) -> bool {
    matches!(outcome, Err(HelloError::Unproven))
}
