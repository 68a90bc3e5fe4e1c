//! The entries of a recording, and their encoding.

use bincode::config::{self, Config};
use driftless_core::bytes::Malformed;
use driftless_core::cluster::ClusterConfig;
use driftless_core::config::EngineConfig;
use driftless_core::placement::Colocation;
use driftless_core::ring::{Member, Ring};
use driftless_core::rng::Seed;
use driftless_core::{FileId, Now, Recovery};
use serde::{Deserialize, Serialize};

use crate::digest::Digest;
use crate::input::{Input, MembershipInput};

/// Bytes that the fields of an entry may take: ten times the start of an engine with the most
/// nodes and partitions.
const FIELD_BYTES: usize = 16 << 20;

fn encoding() -> impl Config {
    config::standard().with_limit::<FIELD_BYTES>()
}

/// An entry of a recording.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(bound(deserialize = ""))]
pub enum Entry<'a> {
    /// The first entry of an engine.
    Engine(Box<EngineStart>),
    /// The first entry of a membership machine.
    Membership(Box<MembershipStart>),
    /// The arguments of [`Recovery::feed_chunk`].
    Chunk {
        /// The bytes that could be read.
        #[serde(skip)]
        bytes: &'a [u8],
        /// See [`driftless_core::FileContent::unreadable`].
        unreadable: Option<u64>,
        /// Whether the file ends here.
        is_last: bool,
    },
    /// A turn begins. The first turn of an engine is [`Recovery::finish`], and has no inputs.
    Turn(Now),
    /// An input of an engine.
    Input(Input<'a>),
    /// The turn takes the result of the work with this number.
    WorkDone(u64),
    /// The turn takes a result that another engine has passed.
    Passed(#[serde(skip)] &'a [u8]),
    /// An input of a membership machine.
    MembershipInput(MembershipInput<'a>),
    /// The turn has ended with these outputs.
    Finished(Digest),
}

impl<'a> Entry<'a> {
    /// Appends the entry to a block. Its borrowed bytes follow its fields, so that a tight limit
    /// can hold for the fields.
    pub fn put(&self, block: &mut Vec<u8>) {
        let bytes = self.bytes();
        bincode::serde::encode_into_std_write((self, bytes.len()), block, encoding())
            .expect("every entry has an encoding, and a vector takes it");
        block.extend_from_slice(bytes);
    }

    /// Takes the first entry out of the rest of a block.
    pub fn take(block: &mut &'a [u8]) -> Result<Self, Malformed> {
        let decoded = bincode::serde::decode_from_slice::<(Self, usize), _>(block, encoding());
        let ((entry, length), used) = decoded.map_err(|_| Malformed)?;
        let (bytes, rest) = block[used..].split_at_checked(length).ok_or(Malformed)?;
        *block = rest;
        entry.with_bytes(bytes).ok_or(Malformed)
    }

    fn bytes(&self) -> &'a [u8] {
        match *self {
            Self::Chunk { bytes, .. }
            | Self::Passed(bytes)
            | Self::MembershipInput(MembershipInput::Receive(_, bytes))
            | Self::Input(
                Input::Receive(_, bytes)
                | Input::Handoff(_, bytes)
                | Input::DiskRead(_, bytes)
                | Input::Commands { bytes, .. },
            ) => bytes,
            _ => &[],
        }
    }

    /// `None` if the bytes do not fit the fields.
    fn with_bytes(mut self, own: &'a [u8]) -> Option<Self> {
        match &mut self {
            Self::Input(Input::Commands { offered, sent, .. })
                if own.len() < *offered || own.len() < *sent =>
            {
                return None;
            }
            Self::Chunk { bytes, .. }
            | Self::Passed(bytes)
            | Self::MembershipInput(MembershipInput::Receive(_, bytes))
            | Self::Input(
                Input::Receive(_, bytes)
                | Input::Handoff(_, bytes)
                | Input::DiskRead(_, bytes)
                | Input::Commands { bytes, .. },
            ) => *bytes = own,
            _ if own.is_empty() => {}
            _ => return None,
        }
        Some(self)
    }
}

/// All that an engine begins with, besides the bytes of its files.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EngineStart {
    pub(crate) now: Now,
    pub(crate) config: EngineConfig,
    /// The settings of the server. The configuration has names that serde cannot restore.
    settings: Vec<(String, String)>,
    ring: Vec<u8>,
    /// The encoding of a ring leaves these out.
    is_newcomer: bool,
    wants_third_replica: bool,
    colocation: Colocation,
    me: Member,
    seed: Seed,
    listing: Vec<(FileId, u64)>,
}

impl EngineStart {
    /// Takes the arguments of [`Recovery::new`].
    pub fn new(
        now: Now,
        config: &EngineConfig,
        (first, me): (&Ring, &Member),
        seed: Seed,
        listing: &[(FileId, u64)],
    ) -> Self {
        let settings = config.server.settings.iter();
        Self {
            now,
            config: config.clone(),
            settings: settings.map(|(name, value)| ((*name).to_owned(), value.clone())).collect(),
            ring: first.encode(),
            is_newcomer: first.clone().for_newcomer() == *first,
            wants_third_replica: first.epoch().0 == 0
                && first.clone().with_third_replica() == *first,
            colocation: *first.wanted_colocation(),
            me: me.clone(),
            seed,
            listing: listing.to_vec(),
        }
    }

    /// Begins the same recovery. The names of the settings are never freed.
    pub(crate) fn recovery(self) -> Result<Recovery, Malformed> {
        let Self { mut config, settings, ring, is_newcomer, me, seed, listing, .. } = self;
        let ring = Ring::decode(&ring)?;
        let ring = if is_newcomer { ring.for_newcomer() } else { ring };
        let is_wanted = self.wants_third_replica && ring.epoch().0 == 0;
        let ring = if is_wanted { ring.with_third_replica() } else { ring };
        let ring = if ring.epoch().0 == 0 { ring.with_colocation(self.colocation) } else { ring };
        config.server.settings =
            settings.into_iter().map(|(name, value)| (&*name.leak(), value)).collect();
        Ok(Recovery::new(config, (ring, me), seed, &listing))
    }

    pub(crate) fn settings(&self) -> &[(String, String)] {
        &self.settings
    }
}

/// All that a membership machine begins with.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MembershipStart {
    /// Its configuration.
    pub config: ClusterConfig,
    /// Its seed.
    pub seed: Seed,
}
