//! What one greedy client sends, and its encoding for each protocol.
//!
//! In a word, `«»` stands for a unique name, `«%»` for one that recurs, and `«n»` for n KB of
//! filler.

use std::borrow::Cow;
use std::fmt::Write as _;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};

use driftless_sim::generate::Command;

use crate::harness::round::Listeners;

/// The mark for a unique name.
pub(super) const UNIQUE: &str = "«»";
/// The mark for a name from a fixed set. Its size is a prime, so each command meets all names.
pub(super) const RECURRING: &str = "«%»";
const RECURRING_NAMES: u64 = 1_499;
/// The digits of such a name.
const DIGITS: usize = 10;

/// The listener that a client uses, and its protocol there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Listener {
    Redis,
    ClusterMode,
    /// `POST /command`.
    HttpCommand,
    Grpc,
    /// Behind the following ones, the words are requests that are encoded already.
    RawRedis,
    Http,
    Lines,
    Peers,
}

impl Listener {
    pub(super) fn is_raw(self) -> bool {
        matches!(self, Self::RawRedis | Self::Http | Self::Lines | Self::Peers)
    }

    pub(super) fn address(self, listeners: &Listeners) -> std::net::SocketAddr {
        match self {
            Self::Redis | Self::RawRedis => listeners.redis,
            Self::ClusterMode => listeners.cluster_mode,
            Self::Http | Self::HttpCommand => listeners.http,
            Self::Lines => listeners.lines,
            Self::Grpc => listeners.grpc,
            Self::Peers => listeners.peers,
        }
    }

    /// The bytes of some commands.
    pub(super) fn encode(self, commands: &[Command]) -> Vec<Chunk> {
        let mut all = Vec::new();
        for command in commands {
            match self {
                Self::HttpCommand => put_post(command, &mut all),
                _ if self.is_raw() => all.extend(chunks(&command.concat())),
                _ => put_resp(command, &mut all),
            }
        }
        all
    }
}

/// The work of one client.
#[derive(Clone, Debug)]
pub(super) struct Load {
    pub(super) listener: Listener,
    /// What it sends first.
    pub(super) opening: Vec<Command>,
    /// What it then repeats without waiting for replies, and how often.
    pub(super) request: Vec<Command>,
    pub(super) times: usize,
    pub(super) reads: bool,
}

/// A part of a request. All clients share the filler.
#[derive(Debug)]
pub(super) enum Chunk {
    Text(Vec<u8>),
    Filler(usize),
    /// The next of this many names.
    Name(u64),
}

impl Chunk {
    pub(super) fn bytes(&self) -> Cow<'_, [u8]> {
        static FILLER: LazyLock<Vec<u8>> = LazyLock::new(|| vec![b'x'; 16 << 20]);
        static NAMES: AtomicU64 = AtomicU64::new(0);
        match self {
            Self::Text(text) => text.into(),
            Self::Filler(bytes) => FILLER[..*bytes].into(),
            Self::Name(count) => {
                let number = NAMES.fetch_add(1, Ordering::Relaxed) % count;
                format!("{number:0DIGITS$}").into_bytes().into()
            }
        }
    }
}

/// The mark for some filler.
pub(super) fn filler(kilobytes: usize) -> String {
    format!("«{kilobytes}»")
}

/// Splits a word at its marks. A word that is no text has none.
pub(super) fn chunks(word: &[u8]) -> Vec<Chunk> {
    let Ok(mut rest) = str::from_utf8(word) else { return vec![Chunk::Text(word.into())] };
    let mut all = Vec::new();
    while let Some((text, marked)) = rest.split_once('«') {
        let size;
        (size, rest) = marked.split_once('»').expect("a mark ends");
        let name = Chunk::Name(if size == "%" { RECURRING_NAMES } else { u64::MAX });
        let mark = size.parse().map_or(name, |size: usize| Chunk::Filler(size << 10));
        all.extend([Chunk::Text(text.into()), mark]);
    }
    all.push(Chunk::Text(rest.into()));
    all
}

fn length(chunks: &[Chunk]) -> usize {
    chunks.iter().map(|chunk| chunk.bytes().len()).sum()
}

fn put_resp(command: &Command, all: &mut Vec<Chunk>) {
    all.push(Chunk::Text(format!("*{}\r\n", command.len()).into()));
    for word in command.iter().map(|word| chunks(word)) {
        all.push(Chunk::Text(format!("${}\r\n", length(&word)).into()));
        all.extend(word);
        all.push(Chunk::Text("\r\n".into()));
    }
}

fn put_post(command: &Command, all: &mut Vec<Chunk>) {
    let json = |word: &Vec<u8>| {
        let percent = word.iter().fold(String::new(), |mut text, byte| {
            _ = write!(text, "%{byte:02X}");
            text
        });
        str::from_utf8(word).map_or_else(|_| serde_json::json!({ "percent": percent }), Into::into)
    };
    let body: serde_json::Value = command.iter().map(json).collect();
    let body = chunks(body.to_string().as_bytes());
    let head = "POST /command HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json";
    all.push(Chunk::Text(format!("{head}\r\ncontent-length: {}\r\n\r\n", length(&body)).into()));
    all.extend(body);
}
