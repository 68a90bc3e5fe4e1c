//! The handshake in which two nodes prove the secret of their cluster without sending it.
//!
//! ```text
//! dialer                                    acceptor
//!   challenge: 32 random bytes         ->
//!                                      <-   challenge: 32 random bytes
//!   sealed: receiver, demands, Hello   ->
//!                                      <-   sealed: receiver, demands, Hello
//! ```
//!
//! The key of a seal follows from the secret, the direction and both challenges. So nobody can
//! replay a message, or send it back. The dialer names its receiver, so nobody can pass the
//! handshake on to another member. The dialer proves first, so a process that only connects gets
//! nothing to test guesses against.
//!
//! Each message is a frame: magic `DRFT`, [`PROVING`] (u16), length of the body (u16), the body. An
//! empty frame is a refusal.

use std::io;

use driftless_core::NodeId;
use driftless_core::bytes::{Reader, put_u8, put_u16, put_u32};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::hello::{HEAD_BYTES, PROVING, body_length};
use super::secret::{Key, Purpose};
use super::{Hello, HelloError, login};
use crate::net::{MAGIC, Stream};

const CHALLENGE_BYTES: usize = 32;
/// Bytes of [`Sealed::digest`].
const DIGEST_BYTES: usize = 64;
/// The flags of a seal.
const DEMANDS: u8 = 1;
const HAS_DIGEST: u8 = 2;

/// The content of a seal.
#[derive(Debug)]
pub(super) struct Sealed {
    /// The node that the sender means to reach, if it knows one.
    pub(super) to: Option<NodeId>,
    /// Whether the sender refuses nodes without a proof.
    pub(super) demands: bool,
    /// With the key of a stored password: the input of its hash. See [`login`].
    pub(super) digest: Option<String>,
    pub(super) hello: Hello,
}

/// The seal of a dialer, which the acceptor has yet to open.
#[derive(Debug)]
pub(super) struct Heard {
    challenges: Vec<u8>,
    sealed: Vec<u8>,
}

/// Whether the first bytes of a connection begin this handshake.
pub(super) fn begins(head: [u8; HEAD_BYTES]) -> bool {
    head[..4] == MAGIC && head[4..6] == PROVING.to_le_bytes()
}

/// The side of the dialer. Returns the reply.
pub(super) async fn ask(
    stream: &mut Stream,
    key: &Key,
    ours: &Sealed,
) -> Result<Sealed, HelloError> {
    let own = challenge()?;
    send(stream, &own).await?;
    let challenges = join(&own, &receive(stream).await?)?;
    send(stream, &key.seal(Purpose::Question, &challenges, ours.encode())).await?;
    let reply = key.open(Purpose::Replies, &challenges, &receive(stream).await?);
    Sealed::decode(&reply.ok_or(HelloError::Unproven)?)
}

/// Asks for the salts of the stored passwords.
pub(super) async fn ask_for_salts(stream: &mut Stream) -> Result<Vec<u8>, HelloError> {
    send(stream, login::QUESTION).await?;
    receive(stream).await
}

/// The side of the acceptor, up to its reply. `head` has been read already. `None` if the dialer
/// has only asked for the `salts`.
pub(super) async fn hear(
    stream: &mut Stream,
    head: [u8; HEAD_BYTES],
    salts: impl FnOnce() -> Vec<u8>,
) -> Result<Option<Heard>, HelloError> {
    let theirs = receive_body(stream, head).await?;
    if theirs == login::QUESTION {
        send(stream, &salts()).await?;
        return Ok(None);
    }
    let own = challenge()?;
    let challenges = join(&theirs, &own)?;
    send(stream, &own).await?;
    Ok(Some(Heard { challenges, sealed: receive(stream).await? }))
}

/// Tells the other side that the two share no secret. Returns the same error for this side.
pub(super) async fn refuse(stream: &mut Stream) -> HelloError {
    // The other side may be gone.
    let _ = send(stream, &[]).await;
    HelloError::Unproven
}

impl Heard {
    /// The content of the seal, if the dialer has used this key.
    pub(super) fn open(&self, key: &Key) -> Option<Result<Sealed, HelloError>> {
        Some(Sealed::decode(&key.open(Purpose::Question, &self.challenges, &self.sealed)?))
    }

    /// Proves the key that the dialer has used.
    pub(super) async fn reply(
        self,
        stream: &mut Stream,
        key: &Key,
        ours: &Sealed,
    ) -> io::Result<()> {
        send(stream, &key.seal(Purpose::Replies, &self.challenges, ours.encode())).await
    }
}

impl Sealed {
    fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        let mut hello = Vec::new();
        let flag = |flag, is_set| if is_set { flag } else { 0 };
        put_u32(&mut bytes, self.to.map_or(0, |node| node.0));
        put_u8(&mut bytes, flag(DEMANDS, self.demands) | flag(HAS_DIGEST, self.digest.is_some()));
        bytes.extend(self.digest.iter().flat_map(|digest| digest.bytes()));
        self.hello.put(&mut hello);
        [bytes, hello].concat()
    }

    fn decode(bytes: &[u8]) -> Result<Self, HelloError> {
        let (head, rest) = bytes.split_first_chunk::<5>().ok_or(HelloError::Foreign)?;
        let mut reader = Reader::new(head);
        let to = Some(NodeId(reader.u32()?)).filter(|node| node.0 > 0);
        let flags = reader.u8()?;
        let length = if flags & HAS_DIGEST == 0 { 0 } else { DIGEST_BYTES };
        let (digest, hello) = rest.split_at_checked(length).ok_or(HelloError::Foreign)?;
        let digest = (length > 0).then(|| String::from_utf8_lossy(digest).into_owned());
        Ok(Self { to, demands: flags & DEMANDS != 0, digest, hello: Hello::take(hello)? })
    }
}

fn challenge() -> io::Result<[u8; CHALLENGE_BYTES]> {
    let mut bytes = [0; CHALLENGE_BYTES];
    getrandom::fill(&mut bytes).map_err(|error| io::Error::other(error.to_string()))?;
    Ok(bytes)
}

fn join(dialer: &[u8], acceptor: &[u8]) -> Result<Vec<u8>, HelloError> {
    let fit = dialer.len() == CHALLENGE_BYTES && acceptor.len() == CHALLENGE_BYTES;
    fit.then(|| [dialer, acceptor].concat()).ok_or(HelloError::Foreign)
}

async fn send(stream: &mut Stream, body: &[u8]) -> io::Result<()> {
    let mut frame = MAGIC.to_vec();
    put_u16(&mut frame, PROVING);
    put_u16(&mut frame, u16::try_from(body.len()).expect("a Hello has a limited length"));
    frame.extend_from_slice(body);
    stream.write_all(&frame).await?;
    stream.flush().await
}

async fn receive(stream: &mut Stream) -> Result<Vec<u8>, HelloError> {
    let mut head = [0; HEAD_BYTES];
    stream.read_exact(&mut head).await?;
    receive_body(stream, head).await
}

async fn receive_body(stream: &mut Stream, head: [u8; HEAD_BYTES]) -> Result<Vec<u8>, HelloError> {
    if !begins(head) {
        return Err(body_length(&head).err().unwrap_or(HelloError::Foreign));
    }
    let mut body = vec![0; u16::from_le_bytes([head[6], head[7]]).into()];
    stream.read_exact(&mut body).await?;
    if body.is_empty() { Err(HelloError::Unproven) } else { Ok(body) }
}
