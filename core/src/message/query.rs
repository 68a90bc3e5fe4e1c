//! Queries: questions that an engine asks the leader of a partition for its own purposes.
//!
//! A query may be lost, and its sender then repeats it. So queries wait in no queue, and may arrive
//! before commands that were sent earlier.

use alloc::vec::Vec;

use super::decode::{flag, take_leader, take_ticket};
use super::encode::{put_leader, put_ticket};
use super::{
    BackupQuestion, BackupReply, Order, QUERY, QUERY_REPLY, Report, Ticket, encode::begin,
};
use crate::bytes::{Malformed, Reader, put_bytes, put_u8, put_u32, put_u64, put_u128};
use crate::dots::Dot;
use crate::ids::{Boot, EngineId, Index, Keyspace, NodeId, PartitionId, Term};
use crate::rope::Payload;
use crate::time::{Instant, Span};

/// A question to the leader of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Query<'a> {
    pub(crate) partition: PartitionId,
    /// The engine that asks, on the node that sent the query.
    pub(crate) engine: EngineId,
    /// The boot of the sender. A reply to an earlier boot says nothing about this one.
    pub(crate) boot: Boot,
    pub(crate) question: Question<'a>,
}

impl Query<'_> {
    /// The reply to this query.
    pub(crate) fn reply<'a>(&self, finding: Finding<'a>) -> QueryReply<'a> {
        QueryReply { partition: self.partition, engine: self.engine, boot: self.boot, finding }
    }
}

/// The question in a query. The reply repeats the part that identifies it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Question<'a> {
    /// `ReadIndex`: the last entry that has changed a key.
    LastChange {
        /// When the question was asked, by the clock of the sender.
        asked: Instant,
    },
    /// The users of the cluster.
    Users {
        /// The digest of the users that the sender has. With it, any replica may answer.
        known: Option<u128>,
    },
    /// The number of other replicas that have the whole log of this moment on disk.
    Replicas {
        /// The WAIT command that needs the number.
        ticket: Ticket,
        /// The leader answers once it has counted this many, or after `hold`.
        wanted: i64,
        hold: Span,
    },
    /// Whether a key of a command that waits has an element. The reply comes once there is one.
    Elements {
        /// Names the series of questions. A new series replaces all earlier questions.
        series: u64,
        /// The place in the series, from 1. Messages may be lost or come twice.
        place: u64,
        /// Names the command. The engine that asks has counted them.
        number: u64,
        /// How long the client has waited.
        waited: Span,
        /// Its rank, if a leader has queued it before.
        rank: Option<Rank>,
        keyspace: Keyspace,
        /// The command, or nothing if it waits no longer.
        args: &'a [u8],
    },
    /// How many of the questions for elements the leader has received.
    Received {
        series: u64,
        /// The number of questions in this series so far.
        sent: u64,
    },
    /// The keys that have changed, for tracking clients. The reply waits a while for a change.
    Changes {
        /// When the question was asked, by the clock of the sender.
        asked: Instant,
        /// The last version that the sender knows. Without one, it asks only for the present one.
        after: Option<u64>,
        /// Whether its node wants to know the versions of its writes.
        wants_authors: bool,
        /// Whether a PING waits for the reply, so that it must cover all acknowledged transactions
        /// and wait for no change. This needs the level of release 0.8.
        is_urgent: bool,
    },
    /// How far the entries of a term are committed, once the fate of this one is decided.
    Kept { term: Term, index: Index },
    /// To all replicas of an eventual partition: which of them have the dots of an actor on disk,
    /// up to this one.
    Holds(Dot),
    /// A step of a backup.
    Backup(BackupQuestion),
    /// A step of transactions across partitions.
    Transaction(Order<'a>),
}

impl Question<'_> {
    /// Stands for all voters, the leader included, in [`Question::Replicas`] and its reply.
    pub(crate) const ALL_VOTERS: i64 = i64::MAX;

    /// The part of the ticket with which WAITAOF asks for [`Question::Replicas`].
    pub(crate) const SYNCED_PART: u16 = u16::MAX;

    /// Whether only synced copies count. The replica that answers has one itself.
    pub(crate) fn needs_sync(&self) -> bool {
        matches!(self, Self::Replicas { ticket, .. } if ticket.part == Self::SYNCED_PART)
    }

    /// The part that may be too long for one frame.
    pub(crate) fn payload(&self) -> Payload<'_> {
        if let Self::Transaction(order) = self { order.payload() } else { Payload::EMPTY }
    }

    /// Whether only the leader can answer.
    pub(crate) fn needs_leader(&self) -> bool {
        !matches!(self, Self::Users { known: Some(_) })
    }
}

/// The place of a blocked client in the queues of a partition. Its engine keeps it for later
/// leaders.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    pub(crate) partition: PartitionId,
    /// The leader that has first queued the client.
    pub(crate) term: Term,
    /// When the client began to wait, by the clock of that leader.
    pub(crate) since: Instant,
}

impl Rank {
    fn put(self, buffer: &mut Vec<u8>) {
        put_u32(buffer, self.partition.0);
        put_u64(buffer, self.term.0);
        put_u64(buffer, self.since.0);
    }

    fn take(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let partition = PartitionId(reader.u32()?);
        Ok(Self { partition, term: Term(reader.u64()?), since: Instant(reader.u64()?) })
    }
}

/// The reply to a [`Query`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct QueryReply<'a> {
    pub(crate) partition: PartitionId,
    /// The engine that has asked, on the receiving node.
    pub(crate) engine: EngineId,
    /// As in the query.
    pub(crate) boot: Boot,
    pub(crate) finding: Finding<'a>,
}

/// The content of the reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Finding<'a> {
    /// The sender does not lead. Names the leader in its term, if known.
    NotLeader { question: Question<'a>, term: Term, leader: Option<NodeId> },
    /// Answers [`Question::LastChange`].
    LastChange { asked: Instant, index: Index },
    /// Answers [`Question::Users`].
    Users(UserList<'a>),
    /// Answers [`Question::Replicas`].
    Replicas { ticket: Ticket, reached: i64 },
    /// Answers [`Question::Elements`]: there is an element. Answers have places too.
    Elements { series: u64, place: u64, number: u64 },
    /// The command of a [`Question::Elements`] has joined the queues of its keys.
    Queued { number: u64, rank: Rank },
    /// Answers [`Question::Received`], with the questions received and answered in this series.
    Received { series: u64, sent: u64, received: u64, replied: u64 },
    /// Answers [`Question::Changes`].
    Changes(ChangedKeys<'a>),
    /// The version of a write that the node has forwarded, if it `wants_authors`.
    Forwarded { attempt: u64, id: u64, term: Term, version: u64 },
    /// The same for the engine of its client.
    Written { ticket: Ticket, term: Term, version: u64 },
    /// The entry of a write that is answered before its commit, for the engine of its client.
    Early { ticket: Ticket, term: Term, index: Index },
    /// Answers [`Question::Kept`], with 0 if no entry of the term is known to be committed.
    Kept { term: Term, index: Index, kept: Index },
    /// Answers [`Question::Holds`]. A replica that lacks a dot stays silent.
    Holds { node: NodeId, last: Dot },
    /// Answers [`Question::Backup`].
    Backup(BackupReply<'a>),
    /// Answers [`Question::Transaction`].
    Transaction(Report<'a>),
}

/// Takes the place of the missing keys in [`ChangedKeys`] after a flush.
const FLUSH: &[u8] = &[1];

/// The keys that have changed in a partition between two versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ChangedKeys<'a> {
    /// As in the question.
    pub(crate) asked: Instant,
    pub(crate) after: Option<u64>,
    /// The term of the leader, and the version of the last change.
    pub(crate) term: Term,
    pub(crate) last: u64,
    /// The keys, by [`Self::put`]; `None` if any key may have changed.
    pub(crate) keys: Option<&'a [u8]>,
    /// Whether the keys are missing because a keyspace was flushed.
    pub(crate) is_flush: bool,
}

impl<'a> ChangedKeys<'a> {
    /// Encodes a change.
    pub(crate) fn put(keys: &mut Vec<u8>, version: u64, name: &[u8]) {
        put_u64(keys, version);
        put_bytes(keys, name);
    }

    /// The version and the key of each change; `None` if they are not known or malformed.
    pub(crate) fn each(&self) -> Option<Vec<(u64, &'a [u8])>> {
        let mut reader = Reader::new(self.keys?);
        let mut changes = Vec::new();
        while !reader.is_empty() {
            changes.push((reader.u64().ok()?, reader.bytes().ok()?));
        }
        Some(changes)
    }
}

fn put_place(buffer: &mut Vec<u8>, asked: Instant, after: Option<u64>) {
    put_u64(buffer, asked.0);
    put_u8(buffer, u8::from(after.is_some()));
    put_u64(buffer, after.unwrap_or(0));
}

fn take_place(reader: &mut Reader<'_>) -> Result<(Instant, Option<u64>), Malformed> {
    Ok((Instant(reader.u64()?), flag(reader.u8()?)?.then_some(reader.u64()?)))
}

/// The users of the cluster at one index of the first partition's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct UserList<'a> {
    pub(crate) as_of: Index,
    /// The term of that entry. Release 0.7.0 omits it before the founding.
    pub(crate) term: Option<Term>,
    pub(crate) digest: u128,
    /// Whether it comes from a replica, and not from a copy of another engine.
    pub(crate) confirmed: bool,
    /// Names and rules by [`put_bytes`], in turns. `None` if the sender of the query has them.
    pub(crate) users: Option<&'a [u8]>,
}

pub(super) fn put_query(buffer: &mut Vec<u8>, query: &Query<'_>) -> usize {
    let start = begin(buffer, QUERY);
    put_u32(buffer, query.partition.0);
    put_u8(buffer, query.engine.0);
    put_u64(buffer, query.boot.0);
    put_question(buffer, &query.question);
    start
}

pub(super) fn take_query<'a>(reader: &mut Reader<'a>) -> Result<Query<'a>, Malformed> {
    let partition = PartitionId(reader.u32()?);
    let engine = EngineId(reader.u8()?);
    let boot = Boot(reader.u64()?);
    Ok(Query { partition, engine, boot, question: take_question(reader)? })
}

fn put_question(buffer: &mut Vec<u8>, question: &Question<'_>) {
    match *question {
        Question::LastChange { asked } => {
            put_u8(buffer, 1);
            put_u64(buffer, asked.0);
        }
        Question::Users { known } => {
            put_u8(buffer, if known.is_some() { 2 } else { 3 });
            put_u128(buffer, known.unwrap_or_default());
        }
        Question::Replicas { ticket, wanted, hold } => {
            put_u8(buffer, 4);
            put_ticket(buffer, ticket);
            put_u64(buffer, wanted.cast_unsigned());
            put_u64(buffer, hold.0);
        }
        Question::Elements { series, place, number, waited, rank, keyspace, args } => {
            put_u8(buffer, if rank.is_some() { 11 } else { 5 });
            rank.inspect(|rank| rank.put(buffer));
            put_u64(buffer, series);
            put_u64(buffer, place);
            put_u64(buffer, number);
            put_u64(buffer, waited.0);
            put_u8(buffer, keyspace.0);
            put_bytes(buffer, args);
        }
        Question::Received { series, sent } => {
            put_u8(buffer, 6);
            put_u64(buffer, series);
            put_u64(buffer, sent);
        }
        Question::Changes { asked, after, wants_authors, is_urgent } => {
            put_u8(buffer, if is_urgent { 20 } else { 7 });
            put_place(buffer, asked, after);
            put_u8(buffer, u8::from(wants_authors));
        }
        Question::Kept { term, index } => put_numbers(buffer, 10, &[term.0, index.0]),
        Question::Holds(last) => put_numbers(buffer, 12, &[last.actor.0, last.sequence]),
        Question::Backup(question) => {
            put_u8(buffer, 8);
            question.put(buffer);
        }
        Question::Transaction(order) => {
            put_u8(buffer, 9);
            order.put(buffer);
        }
    }
}

fn take_question<'a>(reader: &mut Reader<'a>) -> Result<Question<'a>, Malformed> {
    Ok(match reader.u8()? {
        1 => Question::LastChange { asked: Instant(reader.u64()?) },
        2 => Question::Users { known: Some(reader.u128()?) },
        3 => {
            reader.u128()?;
            Question::Users { known: None }
        }
        4 => Question::Replicas {
            ticket: take_ticket(reader)?,
            wanted: reader.u64()?.cast_signed(),
            hold: Span(reader.u64()?),
        },
        kind @ (5 | 11) => Question::Elements {
            rank: (kind == 11).then(|| Rank::take(reader)).transpose()?,
            series: reader.u64()?,
            place: reader.u64()?,
            number: reader.u64()?,
            waited: Span(reader.u64()?),
            keyspace: Keyspace(reader.u8()?),
            args: reader.bytes()?,
        },
        6 => Question::Received { series: reader.u64()?, sent: reader.u64()? },
        kind @ (7 | 20) => {
            let (asked, after) = take_place(reader)?;
            let wants_authors = flag(reader.u8()?)?;
            Question::Changes { asked, after, wants_authors, is_urgent: kind == 20 }
        }
        8 => Question::Backup(BackupQuestion::take(reader)?),
        9 => Question::Transaction(Order::take(reader)?),
        10 => Question::Kept { term: Term(reader.u64()?), index: Index(reader.u64()?) },
        12 => Question::Holds(Dot::take(reader)?),
        _ => return Err(Malformed),
    })
}

pub(super) fn put_query_reply(buffer: &mut Vec<u8>, reply: &QueryReply<'_>) -> usize {
    let start = begin(buffer, QUERY_REPLY);
    put_u32(buffer, reply.partition.0);
    put_u8(buffer, reply.engine.0);
    put_u64(buffer, reply.boot.0);
    put_finding(buffer, &reply.finding);
    start
}

fn put_finding(buffer: &mut Vec<u8>, finding: &Finding<'_>) {
    match *finding {
        Finding::NotLeader { question, term, leader } => {
            put_u8(buffer, 0);
            put_question(buffer, &question);
            put_u64(buffer, term.0);
            put_leader(buffer, leader);
        }
        Finding::LastChange { asked, index } => {
            put_u8(buffer, 1);
            put_u64(buffer, asked.0);
            put_u64(buffer, index.0);
        }
        Finding::Users(list) => put_users(buffer, list),
        Finding::Replicas { ticket, reached } => {
            put_u8(buffer, 3);
            put_ticket(buffer, ticket);
            put_u64(buffer, reached.cast_unsigned());
        }
        Finding::Elements { series, place, number } => {
            put_numbers(buffer, 4, &[series, place, number]);
        }
        Finding::Queued { number, rank } => {
            put_numbers(buffer, 14, &[number]);
            rank.put(buffer);
        }
        Finding::Received { series, sent, received, replied } => {
            put_numbers(buffer, 5, &[series, sent, received, replied]);
        }
        Finding::Changes(ChangedKeys { asked, after, term, last, keys, is_flush }) => {
            put_u8(buffer, 6);
            put_place(buffer, asked, after);
            put_u64(buffer, term.0);
            put_u64(buffer, last);
            put_u8(buffer, u8::from(keys.is_some()));
            put_bytes(buffer, keys.unwrap_or(if is_flush { FLUSH } else { &[] }));
        }
        Finding::Forwarded { attempt, id, term, version } => {
            put_numbers(buffer, 7, &[attempt, id, term.0, version]);
        }
        Finding::Written { ticket, term, version } => {
            put_u8(buffer, 8);
            put_ticket(buffer, ticket);
            put_u64(buffer, term.0);
            put_u64(buffer, version);
        }
        Finding::Early { ticket, term, index } => {
            put_numbers(buffer, 12, &[term.0, index.0]);
            put_ticket(buffer, ticket);
        }
        Finding::Kept { term, index, kept } => put_numbers(buffer, 13, &[term.0, index.0, kept.0]),
        Finding::Holds { node, last } => {
            put_numbers(buffer, 15, &[last.actor.0, last.sequence]);
            put_u32(buffer, node.0);
        }
        Finding::Backup(reply) => {
            put_u8(buffer, 9);
            reply.put(buffer);
        }
        Finding::Transaction(report) => {
            put_u8(buffer, 11);
            report.put(buffer);
        }
    }
}

fn put_numbers(buffer: &mut Vec<u8>, kind: u8, numbers: &[u64]) {
    put_u8(buffer, kind);
    for number in numbers {
        put_u64(buffer, *number);
    }
}

fn put_users(buffer: &mut Vec<u8>, list: UserList<'_>) {
    let UserList { as_of, term, digest, confirmed, users } = list;
    put_u8(buffer, if term.is_some() { 10 } else { 2 });
    if let Some(term) = term {
        put_u64(buffer, term.0);
    }
    put_u64(buffer, as_of.0);
    put_u128(buffer, digest);
    put_u8(buffer, u8::from(confirmed));
    put_u8(buffer, u8::from(users.is_some()));
    put_bytes(buffer, users.unwrap_or_default());
}

pub(super) fn take_query_reply<'a>(reader: &mut Reader<'a>) -> Result<QueryReply<'a>, Malformed> {
    let partition = PartitionId(reader.u32()?);
    let engine = EngineId(reader.u8()?);
    let boot = Boot(reader.u64()?);
    Ok(QueryReply { partition, engine, boot, finding: take_finding(reader)? })
}

fn take_finding<'a>(reader: &mut Reader<'a>) -> Result<Finding<'a>, Malformed> {
    Ok(match reader.u8()? {
        0 => Finding::NotLeader {
            question: take_question(reader)?,
            term: Term(reader.u64()?),
            leader: take_leader(reader)?,
        },
        1 => Finding::LastChange { asked: Instant(reader.u64()?), index: Index(reader.u64()?) },
        kind @ (2 | 10) => {
            let term = if kind == 10 { Some(Term(reader.u64()?)) } else { None };
            let as_of = Index(reader.u64()?);
            let digest = reader.u128()?;
            let confirmed = flag(reader.u8()?)?;
            let has_users = flag(reader.u8()?)?;
            let users = has_users.then_some(reader.bytes()?);
            Finding::Users(UserList { as_of, term, digest, confirmed, users })
        }
        3 => {
            Finding::Replicas { ticket: take_ticket(reader)?, reached: reader.u64()?.cast_signed() }
        }
        4 => {
            Finding::Elements { series: reader.u64()?, place: reader.u64()?, number: reader.u64()? }
        }
        5 => Finding::Received {
            series: reader.u64()?,
            sent: reader.u64()?,
            received: reader.u64()?,
            replied: reader.u64()?,
        },
        6 => {
            let (asked, after) = take_place(reader)?;
            let term = Term(reader.u64()?);
            let last = reader.u64()?;
            let has_keys = flag(reader.u8()?)?;
            let bytes = reader.bytes()?;
            let keys = has_keys.then_some(bytes);
            let is_flush = !has_keys && bytes == FLUSH;
            Finding::Changes(ChangedKeys { asked, after, term, last, keys, is_flush })
        }
        7 => Finding::Forwarded {
            attempt: reader.u64()?,
            id: reader.u64()?,
            term: Term(reader.u64()?),
            version: reader.u64()?,
        },
        8 => Finding::Written {
            ticket: take_ticket(reader)?,
            term: Term(reader.u64()?),
            version: reader.u64()?,
        },
        9 => Finding::Backup(BackupReply::take(reader)?),
        11 => Finding::Transaction(Report::take(reader)?),
        12 => Finding::Early {
            term: Term(reader.u64()?),
            index: Index(reader.u64()?),
            ticket: take_ticket(reader)?,
        },
        13 => Finding::Kept {
            term: Term(reader.u64()?),
            index: Index(reader.u64()?),
            kept: Index(reader.u64()?),
        },
        14 => Finding::Queued { number: reader.u64()?, rank: Rank::take(reader)? },
        15 => Finding::Holds { last: Dot::take(reader)?, node: NodeId(reader.u32()?) },
        _ => return Err(Malformed),
    })
}
