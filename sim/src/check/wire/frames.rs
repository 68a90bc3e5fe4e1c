//! Reads the frames that the checkers of the wire follow. It shares no code with the core.

use driftless_core::bytes::{Malformed, Reader};
use driftless_core::{Boot, Index, NodeId, PartitionId, Term};
use xxhash_rust::xxh3::xxh3_64;

const APPEND_ENTRIES: u8 = 4;
const APPEND_REPLY: u8 = 5;
const APPEND_REFUSED: u8 = 6;
const REQUEST_VOTE: u8 = 7;
const REQUEST_VOTE_REPLY: u8 = 8;
const TIMEOUT_NOW: u8 = 11;
const FORWARD_REPLY: u8 = 15;
const RELAY: u8 = 22;
const FRAGMENT: u8 = 23;
const EVENTUAL: u8 = 32;
const MEMO: u8 = 35;
const DELIVERY: u8 = 55;
/// The kind within a memo of another engine.
const RECEIPT: u8 = 21;
/// The kind within an eventual frame.
const SUMMARY: u8 = 4;

/// A message to or from the observed engine.
#[derive(Clone, Copy, Debug)]
pub(super) struct Frame {
    /// The other end.
    pub(super) peer: NodeId,
    /// Its receiver drops a relayed frame if that names an earlier boot.
    pub(super) is_relayed: bool,
    pub(super) partition: PartitionId,
    /// 0 for a message without a term.
    pub(super) term: Term,
    pub(super) body: Body,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Body {
    Append(Append),
    Ack(Ack),
    Refusal(Refusal),
    AskVote(AskVote),
    Vote(VoteReply),
    TimeoutNow {
        last: Index,
    },
    /// The outcome of a forwarded command.
    ForwardReply,
    Summary {
        digest: u64,
    },
    /// A part of a long frame of any kind and partition.
    Fragment,
    /// A receipt for messages in channels, or the request for one. It has no partition either.
    Delivery,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Append {
    pub(super) previous: Index,
    pub(super) commit: Index,
    pub(super) round: u64,
    pub(super) asks_reply: bool,
    pub(super) has_entries: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Ack {
    pub(super) boot: Boot,
    pub(super) matched: Index,
    pub(super) is_damaged: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Refusal {
    pub(super) boot: Boot,
    pub(super) refused: Index,
    /// The last entry that both logs may share.
    pub(super) hint: Index,
    pub(super) is_damaged: bool,
    pub(super) is_overruled: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct AskVote {
    /// The term and index of the candidate's last entry.
    pub(super) end: (Term, Index),
    pub(super) is_pre: bool,
    pub(super) is_transfer: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct VoteReply {
    pub(super) is_pre: bool,
    pub(super) is_granted: bool,
    pub(super) is_damaged: bool,
}

/// The two ends of a connection.
#[derive(Clone, Copy, Debug)]
pub(super) struct Link {
    pub(super) own: NodeId,
    pub(super) peer: NodeId,
}

/// Appends the frames of interest, up to the first one that is damaged.
pub(super) fn read(link: Link, bytes: &[u8], frames: &mut Vec<Frame>) {
    let mut reader = Reader::new(bytes);
    while let Ok(frame) = take(link, &mut reader) {
        frames.extend(frame);
    }
}

fn take(link: Link, reader: &mut Reader<'_>) -> Result<Option<Frame>, Malformed> {
    let length = reader.u32()?;
    let _inverted = reader.u32()?;
    let checksum = reader.u32()?;
    let whole = reader.take(length as usize)?;
    let reader = &mut Reader::new(whole);
    let kind = reader.u8()?;
    let is_of_raft = matches!(kind, APPEND_ENTRIES..=REQUEST_VOTE_REPLY | TIMEOUT_NOW);
    if !is_of_raft && !matches!(kind, FORWARD_REPLY | RELAY | FRAGMENT | EVENTUAL | MEMO | DELIVERY)
    {
        return Ok(None);
    }
    if xxh3_64(whole) as u32 != checksum {
        return Err(Malformed);
    }
    let peer = link.peer;
    let is_relayed = false;
    let frame = |partition, term, body| Frame { peer, is_relayed, partition, term, body };
    Ok(match kind {
        RELAY => take_relayed(link.own, reader)?,
        FRAGMENT => Some(frame(PartitionId(0), Term(0), Body::Fragment)),
        DELIVERY => Some(frame(PartitionId(0), Term(0), Body::Delivery)),
        MEMO => (reader.u8()? == RECEIPT).then(|| frame(PartitionId(0), Term(0), Body::Delivery)),
        FORWARD_REPLY => Some(frame(PartitionId(reader.u32()?), Term(0), Body::ForwardReply)),
        EVENTUAL => {
            let _version = reader.u8()?;
            let partition = PartitionId(reader.u32()?);
            take_eventual(reader)?.map(|body| frame(partition, Term(0), body))
        }
        _ => {
            let partition = PartitionId(reader.u32()?);
            let term = Term(reader.u64()?);
            Some(frame(partition, term, take_raft(kind, reader)?))
        }
    })
}

fn take_relayed(own: NodeId, reader: &mut Reader<'_>) -> Result<Option<Frame>, Malformed> {
    let from = NodeId(reader.u32()?);
    let to = NodeId(reader.u32()?);
    let _boot = reader.u64()?;
    if own != from && own != to {
        return Ok(None);
    }
    let peer = if own == from { to } else { from };
    let inner = take(Link { own, peer }, &mut Reader::new(reader.bytes()?))?;
    Ok(inner.map(|frame| Frame { is_relayed: true, ..frame }))
}

fn take_eventual(reader: &mut Reader<'_>) -> Result<Option<Body>, Malformed> {
    Ok(match reader.u8()? {
        SUMMARY => {
            let _actor = reader.u64()?;
            let _last = reader.u64()?;
            Some(Body::Summary { digest: reader.u64()? })
        }
        _ => None,
    })
}

fn take_raft(kind: u8, reader: &mut Reader<'_>) -> Result<Body, Malformed> {
    Ok(match kind {
        APPEND_ENTRIES => {
            let previous = index(reader)?;
            let _previous_term = reader.u64()?;
            let commit = index(reader)?;
            let round = reader.u64()?;
            let flags = reader.u8()?;
            let asks_reply = flags & 1 == 1;
            let _heal = reader.u64()?;
            let _age = reader.u64()?;
            if flags & 2 == 2 {
                let _origin = reader.u64()?;
            }
            let has_entries = !reader.is_empty();
            Body::Append(Append { previous, commit, round, asks_reply, has_entries })
        }
        APPEND_REPLY => {
            let boot = Boot(reader.u64()?);
            let matched = index(reader)?;
            let _commit = reader.u64()?;
            let _round = reader.u64()?;
            Body::Ack(Ack { boot, matched, is_damaged: flag(reader)? })
        }
        APPEND_REFUSED => Body::Refusal(Refusal {
            boot: Boot(reader.u64()?),
            refused: index(reader)?,
            hint: index(reader)?,
            is_damaged: flag(reader)?,
            is_overruled: flag(reader)?,
        }),
        REQUEST_VOTE => {
            let last = index(reader)?;
            Body::AskVote(AskVote {
                end: (Term(reader.u64()?), last),
                is_pre: flag(reader)?,
                is_transfer: flag(reader)?,
            })
        }
        REQUEST_VOTE_REPLY => Body::Vote(VoteReply {
            is_pre: flag(reader)?,
            is_granted: flag(reader)?,
            is_damaged: flag(reader)?,
        }),
        _ => Body::TimeoutNow { last: index(reader)? },
    })
}

fn index(reader: &mut Reader<'_>) -> Result<Index, Malformed> {
    reader.u64().map(Index)
}

fn flag(reader: &mut Reader<'_>) -> Result<bool, Malformed> {
    Ok(reader.u8()? != 0)
}
