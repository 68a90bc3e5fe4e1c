//! Decides which connections and datagrams count as those of members.
//!
//! A node with a secret always proves it if the other side can. Until it *demands* proofs, it also
//! talks to nodes that have no secret yet.
//!
//! While the secret changes, a node has two, and uses the one that the other side knows. Without a
//! cluster secret, a proof is only the first step: the [`Screen`] has the last word.
//!
//! **Invariant: a node that demands proofs never stops, and uses nothing that lacks one.**

mod dial;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

use driftless_core::NodeId;
use tokio::io::AsyncReadExt as _;

use super::discovery::lock;
use super::hello::HEAD_BYTES;
use super::login::{self, Login};
use super::proof::{self, Sealed};
use super::screen::{Caller, Proof, Screen, Verdict, veil};
use super::secret::{Choice, Key, Purpose, SIGNATURE_BYTES, Secrets};
use super::{Hello, HelloError, versions};
use crate::error::NodeError;
use crate::net::Stream;
use crate::settings::{MAX_NODES, Settings};
use crate::tls::Tls;

/// The proof of a node's own secret.
const OWN: Proof = Proof::Setting(Choice::Own);

/// The secret of a node, and what the node asks of others.
#[derive(Debug)]
pub struct Guard {
    secrets: Option<Secrets>,
    /// The key of [`Proof::Directory`].
    directory_key: Key,
    login: Login,
    has_cluster_secret: bool,
    /// A process without a data directory has nothing to protect.
    screen: Option<Screen>,
    demands: AtomicBool,
    /// The last proof of the node at each address.
    signers: Mutex<BTreeMap<SocketAddr, Proof>>,
    /// The address of each node in its last handshake with a proof.
    addresses: Mutex<BTreeMap<NodeId, SocketAddr>>,
}

/// What a handshake has shown of the other side.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Trust {
    /// Nothing. It may be any process.
    Unproven,
    /// It has the directory of a member or a stored password, but perhaps not the secret.
    Admitted,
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
            directory_key: Key::from_bytes(&settings.hash_secret().to_le_bytes()),
            login: Login::new(settings.own.password.as_deref()),
            has_cluster_secret: settings.own.cluster_secret.is_some(),
            screen: None,
            signers: Mutex::default(),
            addresses: Mutex::default(),
        }
    }

    /// The same guard for a node with a data directory.
    pub(super) fn with_screen(self, screen: Screen) -> Self {
        Self { screen: Some(screen), ..self }
    }

    pub(super) fn screen(&self) -> Option<&Screen> {
        self.screen.as_ref()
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

    /// Whether no password can stand in for the secret.
    fn demands_cluster_secret(&self) -> bool {
        self.has_cluster_secret && self.demands()
    }

    pub(super) fn demand(&self) {
        assert!(self.has_secret(), "a node demands only what it can prove");
        self.demands.store(true, Ordering::Release);
    }

    /// Receives the `Hello` of a dialer, and sends the one that `reply` makes, if any. `node` is
    /// this one.
    pub(super) async fn accept(
        &self,
        tls: &Tls,
        stream: &mut Stream,
        node: NodeId,
        reply: impl FnOnce(&Greeting) -> Option<Hello>,
    ) -> Result<Greeting, HelloError> {
        let host = stream.peer_addr()?.ip();
        let mut head = [0; HEAD_BYTES];
        stream.read_exact(&mut head).await?;
        let accepted = self.accept_after(tls, head, stream, node, reply).await;
        if let Err(error) = &accepted {
            versions::log_error(host, error);
        }
        if matches!(accepted, Err(HelloError::Version(_))) {
            versions::refuse(stream, head).await;
        }
        accepted
    }

    /// The same, once the first bytes have been read.
    async fn accept_after(
        &self,
        tls: &Tls,
        head: [u8; HEAD_BYTES],
        stream: &mut Stream,
        node: NodeId,
        reply: impl FnOnce(&Greeting) -> Option<Hello>,
    ) -> Result<Greeting, HelloError> {
        let certificate = tls.shown_by(stream);
        let judge = |hello: &Hello, proof, digest: Option<&str>| {
            let caller = Caller { hello, proof, digest, certificate };
            self.screen.as_ref().map_or(Verdict::Admit, |screen| screen.judge(caller))
        };
        if !proof::begins(head) {
            let theirs = Hello::receive_after(head, stream).await?;
            let verdict = if self.demands() { Verdict::Refuse } else { judge(&theirs, None, None) };
            if verdict == Verdict::Refuse {
                return Err(proof::refuse(stream).await);
            }
            let theirs = self.unproven(theirs);
            let Some(ours) = reply(&theirs) else { return Ok(theirs) };
            veiled(ours, verdict == Verdict::Hold).send(stream).await?;
            return Ok(theirs);
        }
        let screen = self.screen.as_ref().filter(|_| !self.demands_cluster_secret());
        let logins = screen.map_or_default(Screen::needs);
        let heard = proof::hear(stream, head, || login::salts(&logins)).await?;
        let heard = heard.ok_or_else(|| io::Error::other("it has only asked for salts"))?;
        let opened = {
            let of_members = self.accepted().map(|(proof, key)| (proof, key.clone()));
            let of_logins = login::keys(&logins).into_iter().map(|key| (Proof::Login, key));
            let mut keys = of_members.chain(of_logins);
            keys.find_map(|(proof, key)| Some((heard.open(&key)?, proof, key)))
        };
        let Some((sealed, proof, key)) = opened else { return Err(proof::refuse(stream).await) };
        let mut sealed = sealed?;
        if sealed.to.is_some_and(|to| to != node) {
            return Err(HelloError::Foreign);
        }
        let verdict = judge(&sealed.hello, Some(proof), sealed.digest.as_deref());
        if verdict == Verdict::Refuse {
            return Err(proof::refuse(stream).await);
        }
        // A member may hide the hash secret for a change of the users that this node has missed.
        let shown = sealed.hello.hash_secret;
        sealed.hello.hash_secret = self.screen().and_then(|screen| screen.unveil(shown)).or(shown);
        let theirs = self.proven(sealed, proof);
        if let Some(hello) = reply(&theirs) {
            let hello = veiled(hello, verdict == Verdict::Hold);
            let ours = Sealed { to: None, demands: self.demands(), digest: None, hello };
            heard.reply(stream, &key, &ours).await?;
        }
        Ok(theirs)
    }

    /// The proofs of members that this node accepts, with their keys.
    fn accepted(&self) -> impl Iterator<Item = (Proof, &Key)> {
        let directory = self.accepts_directory().then_some(Proof::Directory);
        let all = directory.into_iter().chain(self.settings());
        all.filter_map(|proof| Some((proof, self.key(proof)?)))
    }

    /// The proofs of the secrets in the settings, that of this node's own one first.
    fn settings(&self) -> impl Iterator<Item = Proof> + use<> {
        let choices: &[Choice] = self.secrets.as_ref().map_or(&[], Secrets::choices);
        choices.iter().copied().map(Proof::Setting)
    }

    fn key(&self, proof: Proof) -> Option<&Key> {
        match proof {
            Proof::Setting(choice) => Some(self.secrets.as_ref()?.key(choice)),
            Proof::Directory => Some(&self.directory_key),
            Proof::Login => None,
        }
    }

    fn accepts_directory(&self) -> bool {
        self.screen.as_ref().is_some_and(|screen| screen.accepts_directory(self.demands()))
    }

    fn hides(&self) -> bool {
        self.screen.as_ref().is_some_and(Screen::hides)
    }

    fn proven(&self, theirs: Sealed, proof: Proof) -> Greeting {
        let Hello { node, address, .. } = theirs.hello;
        self.note_signer(address, Some(proof).filter(|proof| *proof != Proof::Login));
        if node.is_possible() {
            lock(&self.addresses).insert(node, address);
        }
        let trust = match proof {
            Proof::Setting(_) if theirs.demands => Trust::Demanding,
            Proof::Setting(_) => Trust::Proven,
            Proof::Directory | Proof::Login => Trust::Admitted,
        };
        Greeting { hello: theirs.hello, trust }
    }

    fn unproven(&self, hello: Hello) -> Greeting {
        self.note_signer(hello.address, None);
        Greeting { hello, trust: Trust::Unproven }
    }

    /// Logs that a connection or a datagram had no valid proof.
    pub(super) fn log_refusal(&self, from: SocketAddr) {
        let others = tracing::field::Empty;
        if self.screen.as_ref().is_some_and(Screen::is_closed) {
            // A node tries several proofs, and a later one may succeed.
            tracing::debug!(%from, "refused a node without the login of an administrator");
        } else if self.demands() {
            tracing::warn!(%from, others, "refused a node without the secret of the cluster");
        }
    }

    /// The bytes to send for a datagram of gossip.
    pub(crate) fn sign_datagram(&self, to: SocketAddr, datagram: &[u8]) -> Vec<u8> {
        self.sign_with(self.signer(to).or(self.demands().then_some(OWN)), datagram)
    }

    /// Further copies of a datagram, if it is not known which proof its receiver accepts.
    pub(super) fn sign_copies(&self, to: SocketAddr, datagram: &[u8]) -> Vec<Vec<u8>> {
        if !self.demands() || self.signer(to).is_some() {
            return Vec::new();
        }
        let is_other = |it: &Proof| matches!(it, Proof::Setting(Choice::Accepted));
        let directory = self.accepts_directory().then_some(Proof::Directory);
        let others = self.settings().filter(is_other).chain(directory);
        others.map(|proof| self.sign_with(Some(proof), datagram)).collect()
    }

    fn sign_with(&self, proof: Option<Proof>, datagram: &[u8]) -> Vec<u8> {
        let key = proof.and_then(|proof| self.key(proof));
        let signature = key.map(|key| key.sign(Purpose::Gossip, datagram));
        [datagram, signature.as_ref().map_or(&[], AsRef::as_ref)].concat()
    }

    /// The datagram of gossip in received bytes. `None` if it lacks a signature that it needs.
    pub(crate) fn check_datagram<'b>(&self, from: SocketAddr, bytes: &'b [u8]) -> Option<&'b [u8]> {
        let signed =
            bytes.split_last_chunk::<SIGNATURE_BYTES>().and_then(|(datagram, signature)| {
                let mut keys = self.accepted();
                let fit =
                    keys.find(|(_, key)| key.has_signed(Purpose::Gossip, datagram, signature));
                Some((datagram, fit?.0))
            });
        if signed.is_none() && self.demands() {
            self.log_refusal(from);
            return None;
        }
        self.note_signer(from, signed.map(|(_, proof)| proof));
        Some(signed.map_or(bytes, |(datagram, _)| datagram))
    }

    /// The last proof of the node at an address, if it still counts.
    fn signer(&self, address: SocketAddr) -> Option<Proof> {
        let known = lock(&self.signers).get(&address).copied();
        known.filter(|proof| *proof != Proof::Directory || self.accepts_directory())
    }

    fn note_signer(&self, address: SocketAddr, proof: Option<Proof>) {
        let mut signers = lock(&self.signers);
        signers.remove(&address);
        if let Some(proof) = proof.filter(|_| signers.len() < MAX_NODES as usize) {
            signers.insert(address, proof);
        }
    }

    /// The signature that lets its bearer read one path of one node without a login.
    pub(crate) fn sign_report(&self, node: NodeId, path: &str) -> Vec<u8> {
        let address = lock(&self.addresses).get(&node).copied();
        let known = address.and_then(|address| self.signer(address));
        let proof = if self.hides() { Proof::Directory } else { known.unwrap_or(OWN) };
        let key = self.key(proof).unwrap_or(&self.directory_key);
        key.sign(Purpose::Report, &report(node, path)).as_ref().to_vec()
    }

    /// Whether a member has made this signature by [`Guard::sign_report`].
    pub(crate) fn allows_report(&self, node: NodeId, path: &str, signature: &[u8]) -> bool {
        let fits = |key: &Key| key.has_signed(Purpose::Report, &report(node, path), signature);
        if self.secrets.is_none() || self.hides() {
            return fits(&self.directory_key);
        }
        self.accepted().any(|(_, key)| fits(key))
    }
}

/// A `Hello` whose hash secret is veiled, if it `hides` that.
fn veiled(hello: Hello, hides: bool) -> Hello {
    Hello { hash_secret: hello.hash_secret.map(|it| if hides { veil(it) } else { it }), ..hello }
}

/// The error of a new node without a cluster secret, which the member at an address has refused.
pub(super) fn wrong_password(at: SocketAddr) -> NodeError {
    let problem = format!(
        "use that of the node at {at}, as an administrator needs it there now, or its \
         cluster-secret if it has one. With tls-clients, this node also needs the certificate of a \
         node: see tls-node-names"
    );
    NodeError::setting("password", problem)
}

fn report(node: NodeId, path: &str) -> Vec<u8> {
    [&node.0.to_le_bytes(), path.as_bytes()].concat()
}

/// Whether the other side has hung up.
pub(super) fn has_hung_up(error: &HelloError) -> bool {
    use io::ErrorKind::{ConnectionReset, UnexpectedEof};
    matches!(error, HelloError::Io(it) if matches!(it.kind(), ConnectionReset | UnexpectedEof))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::link::hello::tests::hello;
    use crate::settings::Flags;

    fn guard(secret: &str, accepted: Option<&str>, demands: bool) -> Guard {
        let password = Some(secret.to_owned());
        let accepted_secret = accepted.map(str::to_owned);
        let flags = Flags { password, accepted_secret, ..Flags::default() };
        Guard::new(&Settings::check(&flags).unwrap(), demands)
    }

    const AT: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST), 1);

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
                        acceptor.accept(&tls, &mut stream, NodeId(2), |_| Some(hello())).await.ok();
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
                assert!(
                    acceptor.accept(&tls, &mut stream, NodeId(2), |_| Some(hello())).await.is_err()
                );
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
        assert_eq!(new.sign_copies(AT, b"ping"), [signed.clone()]);
        assert_eq!(new.check_datagram(AT, &signed), Some(&b"ping"[..]));
        assert_eq!(new.sign_datagram(AT, b"ping"), signed, "it replies with the same secret");
        assert_eq!(new.sign_copies(AT, b"ping"), [] as [Vec<u8>; 0]);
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
