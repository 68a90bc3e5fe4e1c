//! Decides which connections and datagrams count as those of members.
//!
//! A node with a secret always proves it if the other side can. Until it *demands* proofs, it also
//! talks to nodes that cannot: those of release 0.1, and those that have no secret yet.
//!
//! While the secret changes, a node has two, and uses the one that the other side knows.
//!
//! **Invariant: a node that demands proofs never stops, and uses nothing that lacks one.**

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use driftless_core::NodeId;
use tokio::io::AsyncReadExt as _;
use tokio::time::timeout;

use super::discovery::lock;
use super::hello::HEAD_BYTES;
use super::proof::{self, Sealed};
use super::secret::{Choice, Key, Purpose, SIGNATURE_BYTES, Secrets};
use super::{Hello, HelloError, reach, versions};
use crate::net::Stream;
use crate::settings::{MOST_NODES, Settings};
use crate::tls::Tls;

/// The secret of a node, and what the node asks of others.
#[derive(Debug)]
pub struct Guard {
    secrets: Option<Secrets>,
    /// Signs requests for reports in a cluster without a secret.
    without_secret: Key,
    demands: AtomicBool,
    /// The secret that the node at each address has proven last.
    signers: Mutex<BTreeMap<SocketAddr, Choice>>,
    /// The address of each node in its last handshake with a proof.
    addresses: Mutex<BTreeMap<NodeId, SocketAddr>>,
}

/// What a handshake has shown of the other side.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trust {
    /// Nothing. It may be any process.
    Unproven,
    /// It knows the secret.
    Proven,
    /// It knows the secret, and demands proofs itself.
    Demanding,
}

/// The other side of a handshake.
#[derive(Clone, Debug)]
pub(super) struct Greeting {
    pub(super) hello: Hello,
    pub(super) trust: Trust,
}

impl Guard {
    /// The guard of a node with these settings. Without a secret, it cannot demand proofs.
    pub(super) fn new(settings: &Settings, demands: bool) -> Self {
        let secrets = Secrets::of(&settings.own);
        Self {
            demands: AtomicBool::new(demands && secrets.is_some()),
            secrets,
            without_secret: Key::from_bytes(&settings.hash_secret().to_le_bytes()),
            signers: Mutex::default(),
            addresses: Mutex::default(),
        }
    }

    pub(super) fn has_secret(&self) -> bool {
        self.secrets.is_some()
    }

    pub(super) fn own_key(&self) -> Option<&Key> {
        Some(self.secrets.as_ref()?.key(Choice::Own))
    }

    pub(crate) fn demands(&self) -> bool {
        self.demands.load(Ordering::Acquire)
    }

    pub(super) fn demand(&self) {
        assert!(self.has_secret(), "a node demands only what it can prove");
        self.demands.store(true, Ordering::Release);
    }

    /// Connects to a node, which is `to` if that is known, and exchanges `Hello` messages.
    pub(super) async fn dial(
        &self,
        tls: &Tls,
        (address, to): (SocketAddr, Option<NodeId>),
        mut ours: Hello,
        limit: Duration,
    ) -> Result<(Stream, Greeting), HelloError> {
        versions::mark(&mut ours);
        let connect = async || {
            let stream = reach(address).await?;
            stream.set_nodelay(true)?;
            tls.connect_to_node(stream, address).await
        };
        let exchanged = timeout(limit, async {
            let ours = Sealed { to, demands: self.demands(), hello: ours };
            let mut hang_up = None;
            if let Some(secrets) = &self.secrets {
                for &choice in secrets.choices() {
                    let mut stream = connect().await?;
                    match proof::ask(&mut stream, secrets.key(choice), &ours).await {
                        Ok(theirs) => return Ok((stream, self.proven(theirs, choice))),
                        Err(HelloError::Unproven) => (),
                        Err(error) if self.demands() || !has_hung_up(&error) => return Err(error),
                        Err(error) => {
                            hang_up = Some(error);
                            break;
                        }
                    }
                }
            }
            if self.demands() {
                return Err(HelloError::Unproven);
            }
            let mut stream = connect().await?;
            ours.hello.send(&mut stream).await?;
            match (Hello::receive(&mut stream).await, hang_up) {
                // That node knows proofs, so something else has dropped the one with the secret.
                (Err(HelloError::Unproven), Some(error)) => Err(error),
                (theirs, _) => Ok((stream, self.unproven(theirs?))),
            }
        });
        let exchanged = exchanged.await.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?;
        exchanged.inspect_err(|error| versions::log_error(address.ip(), error))
    }

    /// Receives the `Hello` of a dialer, and sends the one that `answer` makes, if any. `node` is
    /// this one.
    pub(super) async fn accept(
        &self,
        stream: &mut Stream,
        node: NodeId,
        answer: impl FnOnce(&Greeting) -> Option<Hello>,
    ) -> Result<Greeting, HelloError> {
        let host = stream.peer_addr()?.ip();
        let mut head = [0; HEAD_BYTES];
        stream.read_exact(&mut head).await?;
        let accepted = self.accept_after((host, head), stream, node, answer).await;
        if let Err(error) = &accepted {
            versions::log_error(host, error);
        }
        if matches!(accepted, Err(HelloError::Version(_))) {
            versions::refuse(stream, head).await;
        }
        accepted
    }

    /// The same, once the first bytes of a host have been read.
    async fn accept_after(
        &self,
        (host, head): (IpAddr, [u8; HEAD_BYTES]),
        stream: &mut Stream,
        node: NodeId,
        answer: impl FnOnce(&Greeting) -> Option<Hello>,
    ) -> Result<Greeting, HelloError> {
        if !proof::begins(head) {
            let theirs = Hello::receive_after(head, stream).await?;
            if self.demands() {
                versions::log_if_too_old(host, &theirs);
                return Err(proof::refuse(stream).await);
            }
            let theirs = self.unproven(theirs);
            let Some(ours) = answer(&theirs) else { return Ok(theirs) };
            if ours.names_level() {
                versions::log_if_too_old(host, &theirs.hello);
            }
            ours.send(stream).await?;
            return Ok(theirs);
        }
        let (sealed, proven) = proof::hear(stream, head, self.secrets.as_ref()).await?;
        if sealed.to.is_some_and(|to| to != node) {
            return Err(HelloError::Foreign);
        }
        let theirs = self.proven(sealed, proven.choice);
        if let Some(hello) = answer(&theirs) {
            proven.answer(stream, &Sealed { to: None, demands: self.demands(), hello }).await?;
        }
        Ok(theirs)
    }

    fn proven(&self, theirs: Sealed, choice: Choice) -> Greeting {
        let Hello { node, address, .. } = theirs.hello;
        self.note_signer(address, Some(choice));
        if node.is_possible() {
            lock(&self.addresses).insert(node, address);
        }
        let trust = if theirs.demands { Trust::Demanding } else { Trust::Proven };
        Greeting { hello: theirs.hello, trust }
    }

    fn unproven(&self, hello: Hello) -> Greeting {
        self.note_signer(hello.address, None);
        Greeting { hello, trust: Trust::Unproven }
    }

    /// Logs that a connection or a datagram had no valid proof.
    pub(super) fn log_refusal(&self, from: SocketAddr) {
        if self.demands() {
            let others = tracing::field::Empty;
            tracing::warn!(%from, others, "refused a node without the secret of the cluster");
        }
    }

    /// The bytes to send for a datagram of gossip.
    pub fn sign_datagram(&self, to: SocketAddr, datagram: &[u8]) -> Vec<u8> {
        let known = lock(&self.signers).get(&to).copied();
        self.sign_with(known.or(self.demands().then_some(Choice::Own)), datagram)
    }

    /// A second copy of a datagram, if it is not known which of two secrets its receiver has.
    pub(super) fn sign_second_copy(&self, to: SocketAddr, datagram: &[u8]) -> Option<Vec<u8>> {
        let second =
            *self.secrets.as_ref()?.choices().iter().find(|it| **it == Choice::Accepted)?;
        let is_unknown = self.demands() && !lock(&self.signers).contains_key(&to);
        is_unknown.then(|| self.sign_with(Some(second), datagram))
    }

    fn sign_with(&self, choice: Option<Choice>, datagram: &[u8]) -> Vec<u8> {
        let key = self.secrets.as_ref().zip(choice).map(|(secrets, choice)| secrets.key(choice));
        let signature = key.map(|key| key.sign(Purpose::Gossip, datagram));
        [datagram, signature.as_ref().map_or(&[], AsRef::as_ref)].concat()
    }

    /// The datagram of gossip in received bytes. `None` if it lacks a signature that it needs.
    pub fn check_datagram<'b>(&self, from: SocketAddr, bytes: &'b [u8]) -> Option<&'b [u8]> {
        let Some(secrets) = &self.secrets else { return Some(bytes) };
        let signed =
            bytes.split_last_chunk::<SIGNATURE_BYTES>().and_then(|(datagram, signature)| {
                let fits =
                    |it: &Choice| secrets.key(*it).has_signed(Purpose::Gossip, datagram, signature);
                Some((datagram, secrets.choices().iter().copied().find(fits)?))
            });
        if signed.is_none() && self.demands() {
            self.log_refusal(from);
            return None;
        }
        self.note_signer(from, signed.map(|(_, choice)| choice));
        Some(signed.map_or(bytes, |(datagram, _)| datagram))
    }

    fn note_signer(&self, address: SocketAddr, choice: Option<Choice>) {
        let mut signers = lock(&self.signers);
        signers.remove(&address);
        if let Some(choice) = choice.filter(|_| signers.len() < MOST_NODES as usize) {
            signers.insert(address, choice);
        }
    }

    /// The signature that lets its bearer read one path of one node without a login.
    pub fn sign_report(&self, node: NodeId, path: &str) -> Vec<u8> {
        let address = lock(&self.addresses).get(&node).copied();
        let known = address.and_then(|address| lock(&self.signers).get(&address).copied());
        let choice = known.unwrap_or(Choice::Own);
        let key = self.secrets.as_ref().map_or(&self.without_secret, |it| it.key(choice));
        key.sign(Purpose::Report, &report(node, path)).as_ref().to_vec()
    }

    /// Whether a member has made this signature by [`Guard::sign_report`].
    pub fn allows_report(&self, node: NodeId, path: &str, signature: &[u8]) -> bool {
        let fits = |key: &Key| key.has_signed(Purpose::Report, &report(node, path), signature);
        match &self.secrets {
            Some(secrets) => secrets.accepted().any(fits),
            None => fits(&self.without_secret),
        }
    }
}

fn report(node: NodeId, path: &str) -> Vec<u8> {
    [&node.0.to_le_bytes(), path.as_bytes()].concat()
}

/// Whether the other side has hung up, as release 0.1 does.
pub(super) fn has_hung_up(error: &HelloError) -> bool {
    use io::ErrorKind::{ConnectionReset, UnexpectedEof};
    matches!(error, HelloError::Io(it) if matches!(it.kind(), ConnectionReset | UnexpectedEof))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::link::hello::tests::hello;
    use crate::settings::Flags;

    fn guard(secret: &str, accepted: Option<&str>, demands: bool) -> Guard {
        let password = Some(secret.to_owned());
        let accepted_secret = accepted.map(str::to_owned);
        let flags = Flags { password, accepted_secret, ..Flags::default() };
        Guard::new(&Settings::check(&flags).unwrap(), demands)
    }

    const AT: SocketAddr = SocketAddr::new(IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 1);

    /// What the dialer and node 2 learn of each other, if the dialer means to reach node `to`.
    fn handshake(dialer: &Guard, acceptor: &Guard, to: u32) -> [Option<Trust>; 2] {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let tls = Tls::new(&Settings::check(&Flags::default()).unwrap()).unwrap();
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
            let target = (listener.local_addr().unwrap(), Some(NodeId(to)));
            let mut accepted = None;
            let accept = async {
                loop {
                    let mut stream = Stream::Plain(listener.accept().await.unwrap().0);
                    accepted =
                        acceptor.accept(&mut stream, NodeId(2), |_| Some(hello())).await.ok();
                }
            };
            let dialed = tokio::select! {
                dialed = dialer.dial(&tls, target, hello(), Duration::from_mins(1)) => dialed,
                () = accept => unreachable!("it accepts for ever"),
            };
            [dialed.ok().map(|(_, theirs)| theirs.trust), accepted.map(|theirs| theirs.trust)]
        })
    }

    #[test]
    fn a_node_that_demands_proofs_is_neither_downgraded_nor_passed_on() {
        let strict = guard("secret", None, true);
        let lenient = guard("secret", None, false);
        let stranger = guard("guess", None, false);
        assert_eq!(handshake(&lenient, &strict, 2), [Some(Trust::Demanding), Some(Trust::Proven)]);
        assert_eq!(handshake(&strict, &strict, 3), [None, None]);
        assert_eq!(handshake(&stranger, &strict, 2), [None, None]);
        assert_eq!(handshake(&strict, &stranger, 2), [None, None]);
        assert_eq!(handshake(&stranger, &lenient, 2), [Some(Trust::Unproven); 2]);
    }

    #[test]
    fn a_secret_counts_with_and_without_a_carriage_return() {
        let plain = guard("secret", None, true);
        for other in [guard("secret\r", None, true), guard("new", Some("secret\r"), true)] {
            for (from, to) in [(&plain, &other), (&other, &plain)] {
                assert_eq!(handshake(from, to, 2), [Some(Trust::Demanding); 2]);
                let signed = from.sign_datagram(hello().address, b"gossip");
                assert_eq!(to.check_datagram(AT, &signed), Some(&b"gossip"[..]));
            }
        }
        assert_eq!(handshake(&plain, &guard("secret\n", None, true), 2), [None, None]);
    }

    #[tokio::test]
    async fn a_dropped_connection_is_no_wrong_secret() {
        let dialer = guard("secret", None, false);
        let acceptor = guard("secret", None, true);
        let tls = Tls::new(&Settings::check(&Flags::default()).unwrap()).unwrap();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let target = (listener.local_addr().unwrap(), Some(NodeId(2)));
        let accept = async {
            drop(listener.accept().await.unwrap());
            loop {
                let mut stream = Stream::Plain(listener.accept().await.unwrap().0);
                assert!(acceptor.accept(&mut stream, NodeId(2), |_| Some(hello())).await.is_err());
            }
        };
        let dialed = tokio::select! {
            dialed = dialer.dial(&tls, target, hello(), Duration::from_mins(1)) => dialed,
            () = accept => unreachable!("it accepts for ever"),
        };
        assert!(dialed.is_err_and(|error| has_hung_up(&error)));
    }

    #[test]
    fn gossip_needs_the_signature_of_an_accepted_secret() {
        let old = guard("old", None, true);
        let new = guard("new", Some("old"), true);
        let mut signed = old.sign_datagram(AT, b"ping");
        assert_eq!(old.check_datagram(AT, &new.sign_datagram(AT, b"ping")), None);
        assert_eq!(new.sign_second_copy(AT, b"ping").as_ref(), Some(&signed));
        assert_eq!(new.check_datagram(AT, &signed), Some(&b"ping"[..]));
        assert_eq!(new.sign_datagram(AT, b"ping"), signed, "it replies with the same secret");
        assert_eq!(new.sign_second_copy(AT, b"ping"), None);
        assert_eq!(old.check_datagram(AT, b"ping"), None);
        signed[0] ^= 1;
        assert_eq!(old.check_datagram(AT, &signed), None);

        let signature = old.sign_report(NodeId(2), "/stats");
        assert!(new.allows_report(NodeId(2), "/stats", &signature));
        assert!(!new.allows_report(NodeId(3), "/stats", &signature));
        assert!(!new.allows_report(NodeId(2), "/history", &signature));
    }

    #[test]
    fn before_the_switch_gossip_is_answered_in_kind() {
        let lenient = guard("secret", None, false);
        let strict = guard("secret", None, true);
        assert_eq!(lenient.sign_datagram(AT, b"ping"), b"ping");
        let signed = strict.sign_datagram(AT, b"ping");
        assert_eq!(lenient.check_datagram(AT, &signed), Some(&b"ping"[..]));
        assert_eq!(lenient.sign_datagram(AT, b"ping"), signed);
        assert_eq!(lenient.check_datagram(AT, b"ping"), Some(&b"ping"[..]));
        assert_eq!(lenient.sign_datagram(AT, b"ping"), b"ping", "the node was downgraded");
    }
}
