//! The handshake of two nodes. Each sends a `Hello` with its identity and the settings on which all
//! nodes must agree. So an error can name the difference.
//!
//! On the wire: magic `DRFT`, version (u16), length of the body (u16), the body, CRC-32C of all
//! before. All numbers are little-endian.
//!
//! The body ends with the level of the sender's ring, its eventual keyspaces, and the secret of the
//! hashes if it has one. A node hangs up on a level that it does not speak, and this release names
//! at least [`Level::LOWEST`]. So older ones never connect. Level 0 without a secret has no such
//! end.

use std::io;
use std::net::SocketAddr;

use driftless_core::bytes::{
    Malformed, Reader, checksum, patch_u32, put_bytes, put_u8, put_u16, put_u32, put_u64,
};
use driftless_core::placement::KeyspaceSet;
use driftless_core::ring::Level;
use driftless_core::{EngineId, NodeId};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use crate::error::LAST_RELEASE;
use crate::net::{MAGIC, Stream};
use crate::settings::{RingSummary, Shared};

/// Version of all messages between nodes.
pub const VERSION: u16 = 8;
/// Stands in place of the version in a handshake with proofs.
pub(super) const PROVING: u16 = PROOF_BIT | VERSION;
const PROOF_BIT: u16 = 0x8000;
pub(super) const HEAD_BYTES: usize = 8;
const MAX_BODY_BYTES: usize = 32 << 10;
/// Stands for no engine: a node has fewer engines.
const NO_ENGINE: u8 = u8::MAX;

/// The first message of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hello {
    /// The sender. A new node that only asks about the cluster has number 0.
    pub node: NodeId,
    /// The engine that this connection is for. `None` only asks for the other node's `Hello`.
    pub engine: Option<EngineId>,
    /// The number of the sender's data directory. It stays the same when a node restarts.
    pub instance: u64,
    /// The address at which other nodes reach the sender.
    pub address: SocketAddr,
    /// The last known address of the receiver, if the sender knows which node that is.
    pub heard_at: Option<SocketAddr>,
    /// Milliseconds since the start of the sender.
    pub uptime_ms: u64,
    /// Whether the sender serves clients. Before that, it only compares settings.
    pub serving: bool,
    /// See [`crate::settings::Membership::origin`].
    pub origin: u64,
    /// See [`crate::settings::Membership::hash_secret`].
    pub hash_secret: Option<u64>,
    /// The ring of the sender, once it serves.
    pub ring: RingSummary,
    /// The request of a new node, or the reply to it.
    pub admission: Admission,
    /// The settings on which all nodes agree.
    pub shared: Shared,
}

/// The part of a [`Hello`] that admits a new node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Admission {
    /// From a new node, in a handshake without proofs: a hash of its password, or 0. In the reply
    /// to an inquiry: all ones, if a statement follows.
    pub proof: u64,
    /// From a new node: the least number to reserve for it. The reply has the reserved one. 0:
    /// none.
    pub number: u32,
    /// In the reply: the password is wrong.
    pub refused: bool,
}

/// Why a handshake failed.
#[derive(Debug, thiserror::Error)]
pub enum HelloError {
    /// The connection failed.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The other side is not a Driftless node, or the bytes are damaged.
    #[error("the other side is not a Driftless node")]
    Foreign,
    /// The other node uses another version.
    #[error("the other node has protocol version {0}, this one has {VERSION}")]
    Version(u16),
    /// The other node's cluster uses features that this release lacks.
    #[error("its cluster has level {} of the protocol, this node speaks {}: upgrade it", .0.0, Level::SPOKEN.0)]
    Level(Level),
    /// The other node does not speak [`Level::LOWEST`].
    #[error("the other node runs a release before {LAST_RELEASE}")]
    TooOld,
    /// The two nodes do not share the secret of the cluster.
    #[error("the two nodes do not have the same cluster-secret or password")]
    Unproven,
}

impl From<Malformed> for HelloError {
    fn from(_: Malformed) -> Self {
        Self::Foreign
    }
}

impl Hello {
    /// Sends the message.
    pub async fn send(&self, stream: &mut Stream) -> io::Result<()> {
        let mut bytes = Vec::new();
        self.put(&mut bytes);
        stream.write_all(&bytes).await?;
        stream.flush().await
    }

    /// Receives a message, and no byte beyond it.
    pub async fn receive(stream: &mut Stream) -> Result<Self, HelloError> {
        let mut head = [0; HEAD_BYTES];
        stream.read_exact(&mut head).await?;
        Self::receive_after(head, stream).await
    }

    /// The same, if the first bytes have been read.
    pub(super) async fn receive_after(
        head: [u8; HEAD_BYTES],
        stream: &mut Stream,
    ) -> Result<Self, HelloError> {
        let mut bytes = head.to_vec();
        let length = body_length(&bytes)?;
        bytes.resize(HEAD_BYTES + length + 4, 0);
        stream.read_exact(&mut bytes[HEAD_BYTES..]).await?;
        Self::take(&bytes)
    }

    /// Whether the body goes on beyond what release 0.1 can read.
    fn names_level(&self) -> bool {
        self.ring.level > Level::FIRST || self.hash_secret.is_some()
    }

    /// Encodes the message at the end of `buffer`.
    pub fn put(&self, buffer: &mut Vec<u8>) {
        buffer.extend_from_slice(&MAGIC);
        put_u16(buffer, VERSION);
        put_u16(buffer, 0);
        put_u32(buffer, self.node.0);
        put_u8(buffer, self.engine.map_or(NO_ENGINE, |engine| engine.0));
        put_u64(buffer, self.instance);
        put_bytes(buffer, self.address.to_string().as_bytes());
        let heard_at = self.heard_at.map(|address| address.to_string());
        put_bytes(buffer, heard_at.unwrap_or_default().as_bytes());
        put_u64(buffer, self.uptime_ms);
        put_u8(buffer, u8::from(self.serving));
        put_u64(buffer, self.origin);
        put_u64(buffer, self.ring.id);
        put_u64(buffer, self.ring.epoch);
        put_u32(buffer, self.ring.factor);
        put_u32(buffer, self.ring.partitions);
        put_u32(buffer, self.ring.grace_s);
        put_u32(buffer, self.ring.last_node);
        put_u8(buffer, u8::from(self.ring.has_first));
        put_u64(buffer, self.admission.proof);
        put_u32(buffer, self.admission.number);
        put_u8(buffer, u8::from(self.admission.refused));
        put_bytes(buffer, text_of(&self.shared).as_bytes());
        if self.names_level() {
            put_u8(buffer, self.ring.level.0);
            put_u16(buffer, self.ring.eventual.0);
        }
        if let Some(secret) = self.hash_secret {
            put_u64(buffer, secret);
        }
        let length = buffer.len() - HEAD_BYTES;
        assert!(length <= MAX_BODY_BYTES, "the settings have a limited length");
        buffer[6..8].copy_from_slice(&(length as u16).to_le_bytes());
        let sum = checksum(0, buffer);
        put_u32(buffer, 0);
        let at = buffer.len() - 4;
        patch_u32(buffer, at, sum);
    }

    /// Decodes a message from exactly its bytes.
    pub fn take(bytes: &[u8]) -> Result<Self, HelloError> {
        if bytes.len() != HEAD_BYTES + body_length(bytes)? + 4 {
            return Err(HelloError::Foreign);
        }
        let (content, sum) = bytes.split_last_chunk::<4>().ok_or(HelloError::Foreign)?;
        if checksum(0, content) != u32::from_le_bytes(*sum) {
            return Err(HelloError::Foreign);
        }
        let mut reader = Reader::new(&content[HEAD_BYTES..]);
        let mut hello = Self {
            node: NodeId(reader.u32()?),
            engine: Some(reader.u8()?).filter(|&engine| engine != NO_ENGINE).map(EngineId),
            instance: reader.u64()?,
            address: address(&take_text(&mut reader)?)?,
            heard_at: match take_text(&mut reader)?.as_str() {
                "" => None,
                text => Some(address(text)?),
            },
            uptime_ms: reader.u64()?,
            serving: take_bool(&mut reader)?,
            origin: reader.u64()?,
            hash_secret: None,
            ring: RingSummary {
                id: reader.u64()?,
                epoch: reader.u64()?,
                factor: reader.u32()?,
                partitions: reader.u32()?,
                grace_s: reader.u32()?,
                last_node: reader.u32()?,
                has_first: take_bool(&mut reader)?,
                ..RingSummary::default()
            },
            admission: Admission {
                proof: reader.u64()?,
                number: reader.u32()?,
                refused: take_bool(&mut reader)?,
            },
            shared: settings(&take_text(&mut reader)?)?,
        };
        if !reader.is_empty() {
            hello.ring.level = take_level(&mut reader)?;
            hello.ring.eventual = KeyspaceSet(reader.u16()?);
            if !reader.is_empty() || hello.ring.level == Level::FIRST {
                hello.hash_secret = Some(reader.u64()?);
            }
        }
        reader.end()?;
        Ok(hello)
    }
}

fn take_level(reader: &mut Reader<'_>) -> Result<Level, HelloError> {
    match Level(reader.u8()?) {
        level if level > Level::SPOKEN => Err(HelloError::Level(level)),
        level => Ok(level),
    }
}

fn take_bool(reader: &mut Reader<'_>) -> Result<bool, Malformed> {
    [false, true].get(usize::from(reader.u8()?)).copied().ok_or(Malformed)
}

fn take_text(reader: &mut Reader<'_>) -> Result<String, Malformed> {
    String::from_utf8(reader.bytes()?.to_vec()).map_err(|_| Malformed)
}

/// The settings as a data directory stores them.
fn text_of(shared: &Shared) -> String {
    toml::to_string(shared).expect("settings are text, numbers and lists")
}

/// Decodes settings as [`Hello::put`] encodes them.
fn settings(text: &str) -> Result<Shared, Malformed> {
    let shared: Shared = toml::from_str(text).map_err(|_| Malformed)?;
    if text_of(&shared) == text { Ok(shared) } else { Err(Malformed) }
}

/// Decodes an address as [`Hello::put`] encodes it.
fn address(text: &str) -> Result<SocketAddr, Malformed> {
    let address: SocketAddr = text.parse().map_err(|_| Malformed)?;
    if address.to_string() == text { Ok(address) } else { Err(Malformed) }
}

pub(super) fn body_length(head: &[u8]) -> Result<usize, HelloError> {
    let mut reader = Reader::new(head);
    if reader.take(4)? != MAGIC {
        return Err(HelloError::Foreign);
    }
    match reader.u16()? {
        VERSION => (),
        PROVING => return Err(HelloError::Unproven),
        version => return Err(HelloError::Version(version & !PROOF_BIT)),
    }
    let length = usize::from(reader.u16()?);
    if length > MAX_BODY_BYTES { Err(HelloError::Foreign) } else { Ok(length) }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::settings::{Flags, Settings};

    pub(in crate::link) fn hello() -> Hello {
        let flags = Flags {
            total_nodes: Some(2),
            zones: Some(vec!["east".to_owned(), "west".to_owned()]),
            ..Flags::default()
        };
        let shared = Settings::check(&flags).unwrap().shared;
        Hello {
            node: NodeId(2),
            engine: Some(EngineId(1)),
            instance: 77,
            address: "10.0.0.2:16380".parse().unwrap(),
            heard_at: Some("[::1]:16379".parse().unwrap()),
            uptime_ms: 12_345,
            serving: true,
            origin: 5,
            hash_secret: Some(11),
            ring: RingSummary {
                id: 3,
                epoch: 9,
                factor: 2,
                partitions: 8,
                grace_s: 10,
                last_node: 4,
                has_first: true,
                level: Level::LOWEST,
                eventual: KeyspaceSet(9),
            },
            admission: Admission { proof: 6, number: 7, refused: false },
            shared,
        }
    }

    #[test]
    fn a_hello_is_read_back() {
        let mut bytes = Vec::new();
        hello().put(&mut bytes);
        assert_eq!(body_length(&bytes[..HEAD_BYTES]).unwrap(), bytes.len() - HEAD_BYTES - 4);
        assert_eq!(Hello::take(&bytes).unwrap(), hello());
        let question = Hello { engine: None, heard_at: None, ..hello() };
        bytes.clear();
        question.put(&mut bytes);
        assert_eq!(Hello::take(&bytes).unwrap(), question);
    }

    #[test]
    fn only_a_cluster_above_the_first_level_names_its_level() {
        let encoded = |level| {
            let mut bytes = Vec::new();
            let ring = RingSummary { level, ..hello().ring };
            Hello { ring, hash_secret: None, ..hello() }.put(&mut bytes);
            bytes
        };
        let first = encoded(Level::FIRST);
        assert!(first[..first.len() - 4].ends_with(b"grace-s = 300\n"));
        let later = Hello::take(&encoded(Level(Level::SPOKEN.0 + 1)));
        assert!(matches!(later, Err(HelloError::Level(_))), "{later:?}");
    }

    #[test]
    fn a_damaged_hello_is_refused() {
        let mut bytes = Vec::new();
        hello().put(&mut bytes);
        for at in HEAD_BYTES..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 1;
            assert!(Hello::take(&damaged).is_err(), "byte {at}");
        }
    }

    #[test]
    fn other_programs_and_other_versions_give_different_errors() {
        assert!(matches!(body_length(b"GET / HT"), Err(HelloError::Foreign)));
        assert!(matches!(body_length(b"DRFT\x63\x00\x10\x00"), Err(HelloError::Version(99))));
    }
}
