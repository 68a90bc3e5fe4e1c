//! Decodes frames. Every field is checked, and a wrong one gives [`Malformed`].

use alloc::vec::Vec;

use super::{
    ACCESSES, APPEND_ENTRIES, APPEND_REFUSED, APPEND_REPLY, ASK_AUDIENCE, ASK_LEADS, ASK_REPAIRS,
    ASK_RING, ASK_SUBSCRIBERS, ASK_USERS, AUDIENCE, AboutClients, Agreed, AppendEntries,
    AppendRefused, AppendReply, AskRepairs, AudienceReport, BLANK, CLIENTS, CROWDED, CommandName,
    DELIVERY, DEPARTED, DIGEST, DISK_SHARE, Delivery, DiskShare, EVENTUAL, EventPlace, FORWARD,
    FORWARD_REPLY, FRAGMENT, Fate, Forward, ForwardReply, Fragment, HANDBACK, HANDOFF, HEADER,
    HEADROOM, HEARTBEAT, HISTORY, Handback, Handoff, Heartbeat, HistoryReport, INSTALL_SNAPSHOT,
    INSTALL_SNAPSHOT_REPLY, InstallSnapshot, InstallSnapshotReply, LEADING, LEADS, LED, MAX, MEMO,
    MESSAGES_LOST, Message, NEEDS_DISKS, NUMBERED_HEADROOM, PAUSE_REPLIES, PERMIT, PUBLISHED,
    Permit, Published, QUERY, QUERY_REPLY, RELAY, REPAIRS, REQUEST_VOTE, REQUEST_VOTE_REPLY,
    RESIGNED, RING, RING_CHANGES, Relay, Repairs, RequestVote, RequestVoteReply, STORED_USERS,
    SUBSCRIBERS, Sequence, SubscriberList, TIMEOUT_NOW, Ticket, WITHDRAWN, check, eventual,
    headroom, memo, query,
};
use crate::bytes::{Malformed, Reader};
use crate::config::Limits;
use crate::ids::{Boot, ClientId, Epoch, Index, KEYSPACES, Keyspace, NodeId, PartitionId, Term};
use crate::message::Manner;
use crate::peers::{BootsReport, DiskReport, SnapshotStage};
use crate::resp::Proto;
use crate::time::{Span, Stamp, WallTime};

/// Decodes the frame at the start of `bytes`. Returns `None` if the frame is incomplete.
pub(crate) fn decode(bytes: &[u8]) -> Result<Option<(Message<'_>, usize)>, Malformed> {
    let mut reader = Reader::new(bytes);
    let (Ok(length), Ok(inverted)) = (reader.u32(), reader.u32()) else {
        return Ok(None);
    };
    if length == 0 || length != !inverted || length as usize > MAX {
        return Err(Malformed);
    }
    let length = length as usize;
    let Ok(sum) = reader.u32() else {
        return Ok(None);
    };
    let Ok(body) = reader.take(length) else {
        return Ok(None);
    };
    if check(body) != sum {
        return Err(Malformed);
    }
    let mut reader = Reader::new(body);
    let kind = reader.u8()?;
    let message = decode_body(kind, reader)?;
    Ok(Some((message, HEADER + length)))
}

/// Whether a frame declares more bytes than this node has memory for. It takes the largest command
/// of any node, and the replies to its own commands.
pub(crate) fn is_too_long(frame: &[u8], limits: &Limits) -> bool {
    length_of(frame) > 2 * limits.result_bytes.max(Limits::default().command_bytes)
}

/// The length of a frame, by its first bytes; 0 if they are malformed.
pub(crate) fn length_of(frame: &[u8]) -> usize {
    let mut reader = Reader::new(frame);
    match (reader.u32(), reader.u32()) {
        (Ok(length), Ok(inverted)) if length == !inverted && length as usize <= MAX => {
            HEADER + length as usize
        }
        _ => 0,
    }
}

/// The forwarded command in a frame that begins with these bytes, without its arguments.
pub(crate) fn head_of_command(start: &[u8]) -> Option<Message<'_>> {
    let (mut reader, no_args): (_, TakeArgs<'_>) = (Reader::new(start.get(HEADER..)?), |_| Ok(&[]));
    match reader.u8().ok()? {
        FORWARD => take_forward(&mut reader, no_args).ok().map(Message::Forward),
        EVENTUAL => eventual::take(&mut reader, no_args)
            .ok()
            .filter(|it| matches!(it, Message::Eventual(_, eventual::Eventual::Command(_)))),
        _ => None,
    }
}

/// Reads the arguments of a forwarded command, which are its last field.
pub(super) type TakeArgs<'a> = fn(&mut Reader<'a>) -> Result<&'a [u8], Malformed>;

/// Whether a frame is an [`ForwardReply`].
pub(crate) fn is_reply(frame: &[u8]) -> bool {
    frame.get(HEADER) == Some(&FORWARD_REPLY)
}

/// The command that a whole frame answers, if it is an [`ForwardReply`].
pub(super) fn replied_by(frame: &[u8]) -> Option<CommandName> {
    let body = frame.get(HEADER + 1..).filter(|_| is_reply(frame))?;
    take_reply(&mut Reader::new(body)).ok().map(|reply| reply.command())
}

/// Takes a reply out of its frame: all fields but the bytes, which stay in their buffer.
pub(crate) fn open_reply(
    mut frame: Vec<u8>,
) -> Result<(ForwardReply<'static>, Vec<u8>), Malformed> {
    let Some((Message::ForwardReply(reply), _)) = decode(&frame)? else { return Err(Malformed) };
    let start = frame.len() - reply.bytes.len();
    let ForwardReply { partition, boot, attempt, id, fate, term, leader, .. } = reply;
    frame.drain(..start);
    let reply = ForwardReply { partition, boot, attempt, id, fate, term, leader, bytes: &[] };
    Ok((reply, frame))
}

fn decode_body(kind: u8, reader: Reader<'_>) -> Result<Message<'_>, Malformed> {
    let mut reader = reader;
    let message = match kind {
        HEARTBEAT => Message::Heartbeat(take_heartbeat(&mut reader)?),
        RELAY => Message::Relay(take_relay(&mut reader)?),
        HEADROOM | NUMBERED_HEADROOM => {
            headroom::take_message(kind == NUMBERED_HEADROOM, &mut reader)?
        }
        ASK_LEADS => Message::AskLeads,
        PAUSE_REPLIES => Message::PauseReplies(flag(reader.u8()?)?),
        CROWDED => Message::Crowded(reader.u64()?),
        WITHDRAWN => Message::Withdrawn(PartitionId(reader.u32()?), reader.take(reader.len())?),
        ACCESSES => Message::Accesses(PartitionId(reader.u32()?), reader.take(reader.len())?),
        DISK_SHARE => Message::DiskShare(DiskShare::take(&mut reader)?),
        NEEDS_DISKS => Message::NeedsDisks(PartitionId(reader.u32()?)),
        PERMIT => Message::Permit(Permit::take(&mut reader)?),
        DEPARTED => Message::Departed(reader.u32()?),
        ASK_USERS => Message::AskUsers,
        STORED_USERS => Message::StoredUsers(reader.bytes()?),
        EVENTUAL => eventual::take(&mut reader, Reader::bytes)?,
        ASK_RING => Message::AskRing,
        RING => Message::Ring(reader.bytes()?),
        RING_CHANGES => Message::RingChanges(reader.bytes()?),
        QUERY => Message::Query(query::take_query(&mut reader)?),
        QUERY_REPLY => Message::QueryReply(query::take_query_reply(&mut reader)?),
        LEADING => Message::Leading(reader.take(reader.len())?),
        LEADS => Message::Leads { boot: Boot(reader.u64()?), pairs: reader.bytes()? },
        APPEND_ENTRIES => Message::AppendEntries(take_append(&mut reader)?),
        APPEND_REPLY => Message::AppendReply(take_append_reply(&mut reader)?),
        APPEND_REFUSED => Message::AppendRefused(take_behind(&mut reader)?),
        REQUEST_VOTE => Message::RequestVote(take_request_vote(&mut reader)?),
        REQUEST_VOTE_REPLY => Message::RequestVoteReply(take_request_vote_reply(&mut reader)?),
        INSTALL_SNAPSHOT => Message::InstallSnapshot(take_install_snapshot(&mut reader)?),
        INSTALL_SNAPSHOT_REPLY => Message::InstallSnapshotReply(take_chunk_taken(&mut reader)?),
        TIMEOUT_NOW => Message::TimeoutNow {
            partition: PartitionId(reader.u32()?),
            term: Term(reader.u64()?),
            last: Index(reader.u64()?),
        },
        RESIGNED => {
            Message::Resigned { partition: PartitionId(reader.u32()?), term: Term(reader.u64()?) }
        }
        DIGEST => Message::Digest {
            partition: PartitionId(reader.u32()?),
            index: Index(reader.u64()?),
            digest: reader.u128()?,
            corrupt: flag(reader.u8()?)?,
        },
        BLANK => Message::Blank { partition: PartitionId(reader.u32()?), ask: flag(reader.u8()?)? },
        FORWARD => Message::Forward(take_forward(&mut reader, Reader::bytes)?),
        FORWARD_REPLY => Message::ForwardReply(take_reply(&mut reader)?),
        FRAGMENT => Message::Fragment(take_fragment(&mut reader)?),
        HANDOFF => Message::Handoff(take_handoff(&mut reader)?),
        HANDBACK => Message::Handback(take_handback(&mut reader)?),
        LED => Message::Led {
            partition: PartitionId(reader.u32()?),
            leader: take_leader(&mut reader)?,
        },
        ASK_SUBSCRIBERS => Message::AskSubscribers {
            partition: PartitionId(reader.u32()?),
            term: Term(reader.u64()?),
        },
        SUBSCRIBERS => Message::Subscribers(take_subscribers(&mut reader)?),
        PUBLISHED => Message::Published(take_published(&mut reader)?),
        DELIVERY => Message::Delivery(Delivery::take(&mut reader)?),
        AUDIENCE => Message::Audience(AudienceReport::take(&mut reader)?),
        HISTORY => Message::History(HistoryReport::take(&mut reader)?),
        ASK_REPAIRS => Message::AskRepairs(AskRepairs::take(&mut reader)?),
        REPAIRS => Message::Repairs(Repairs::take(&mut reader)?),
        CLIENTS => Message::Clients(AboutClients::take(&mut reader)?),
        super::EVERYWHERE => Message::Everywhere(super::Update::take(&mut reader)?),
        ASK_AUDIENCE => Message::AskAudience,
        MESSAGES_LOST => Message::MessagesLost,
        MEMO => Message::Memo(memo::take(&mut reader)?),
        _ => return Err(Malformed),
    };
    reader.end()?;
    Ok(message)
}

fn take_chunk_taken(reader: &mut Reader<'_>) -> Result<InstallSnapshotReply, Malformed> {
    Ok(InstallSnapshotReply {
        partition: PartitionId(reader.u32()?),
        term: Term(reader.u64()?),
        run: reader.u32()?,
        wanted: reader.u32()?,
        refused: flag(reader.u8()?)?,
    })
}

fn take_handback<'a>(reader: &mut Reader<'a>) -> Result<Handback<'a>, Malformed> {
    Ok(Handback { ticket: take_ticket(reader)?, bytes: reader.bytes()? })
}

fn take_subscribers<'a>(reader: &mut Reader<'a>) -> Result<SubscriberList<'a>, Malformed> {
    let partition = PartitionId(reader.u32()?);
    let term = Term(reader.u64()?);
    Ok(SubscriberList { partition, term, number: reader.u64()?, sums: reader.bytes()? })
}

fn take_published<'a>(reader: &mut Reader<'a>) -> Result<Published<'a>, Malformed> {
    let partition = PartitionId(reader.u32()?);
    let term = Term(reader.u64()?);
    let number = reader.u64()?;
    let shard = flag(reader.u8()?)?;
    let event =
        EventPlace { term: Term(reader.u64()?), version: reader.u64()?, place: reader.u32()? };
    let channel = reader.bytes()?;
    let message = reader.bytes()?;
    Ok(Published { partition, term, number, shard, event, channel, message })
}

pub(super) fn flag(byte: u8) -> Result<bool, Malformed> {
    match byte {
        0 => Ok(false),
        1 => Ok(true),
        _ => Err(Malformed),
    }
}

fn take_fragment<'a>(reader: &mut Reader<'a>) -> Result<Fragment<'a>, Malformed> {
    let number = reader.u64()?;
    let from = reader.u64()?;
    Ok(Fragment { number, from, last: flag(reader.u8()?)?, bytes: reader.bytes()? })
}

fn take_append<'a>(reader: &mut Reader<'a>) -> Result<AppendEntries<'a>, Malformed> {
    let partition = PartitionId(reader.u32()?);
    let term = Term(reader.u64()?);
    let previous = Index(reader.u64()?);
    let previous_term = Term(reader.u64()?);
    let commit = Index(reader.u64()?);
    let round = reader.u64()?;
    let flags = reader.u8()?;
    Ok(AppendEntries {
        partition,
        term,
        previous,
        previous_term,
        commit,
        round,
        reply: flags & 1 == 1,
        heal: Index(reader.u64()?),
        age: Span(reader.u64()?),
        origin: if flag(flags >> 1)? { Some(Stamp(reader.u64()?)) } else { None },
        entries: core::mem::replace(reader, Reader::new(&[])).rest(),
    })
}

fn take_append_reply(reader: &mut Reader<'_>) -> Result<AppendReply, Malformed> {
    Ok(AppendReply {
        partition: PartitionId(reader.u32()?),
        term: Term(reader.u64()?),
        boot: Boot(reader.u64()?),
        matched: Index(reader.u64()?),
        commit: Index(reader.u64()?),
        round: reader.u64()?,
        damaged: flag(reader.u8()?)?,
    })
}

fn take_behind(reader: &mut Reader<'_>) -> Result<AppendRefused, Malformed> {
    Ok(AppendRefused {
        partition: PartitionId(reader.u32()?),
        term: Term(reader.u64()?),
        boot: Boot(reader.u64()?),
        refused: Index(reader.u64()?),
        last: Index(reader.u64()?),
        damaged: flag(reader.u8()?)?,
        overruled: flag(reader.u8()?)?,
    })
}

fn take_request_vote(reader: &mut Reader<'_>) -> Result<RequestVote, Malformed> {
    Ok(RequestVote {
        partition: PartitionId(reader.u32()?),
        term: Term(reader.u64()?),
        last: Index(reader.u64()?),
        last_term: Term(reader.u64()?),
        pre: flag(reader.u8()?)?,
        transfer: flag(reader.u8()?)?,
        pair: flag(reader.u8()?)?,
    })
}

fn take_request_vote_reply(reader: &mut Reader<'_>) -> Result<RequestVoteReply, Malformed> {
    Ok(RequestVoteReply {
        partition: PartitionId(reader.u32()?),
        term: Term(reader.u64()?),
        pre: flag(reader.u8()?)?,
        granted: flag(reader.u8()?)?,
        damaged: flag(reader.u8()?)?,
    })
}

fn take_install_snapshot<'a>(reader: &mut Reader<'a>) -> Result<InstallSnapshot<'a>, Malformed> {
    Ok(InstallSnapshot {
        partition: PartitionId(reader.u32()?),
        term: Term(reader.u64()?),
        run: reader.u32()?,
        index: Index(reader.u64()?),
        index_term: Term(reader.u64()?),
        number: reader.u32()?,
        done: flag(reader.u8()?)?,
        force: flag(reader.u8()?)?,
        bytes: reader.bytes()?,
    })
}

pub(super) fn take_leader(reader: &mut Reader<'_>) -> Result<Option<NodeId>, Malformed> {
    Ok(Some(NodeId(reader.u32()?)).filter(|node| *node != NodeId(0)))
}

fn take_agreed(reader: &mut Reader<'_>) -> Result<Agreed, Malformed> {
    let bits = reader.u8()?;
    let eventual = (bits >> 4).checked_sub(1).map(eventual::level_of).transpose()?;
    Ok(Agreed {
        moves: bits & 1 != 0,
        stale: bits & 2 != 0,
        manner: *Manner::ALL.get(usize::from(reader.u8()?)).ok_or(Malformed)?,
        eventual,
        all_nodes: bits & 8 != 0,
    })
}

pub(super) fn take_keyspace(reader: &mut Reader<'_>) -> Result<Keyspace, Malformed> {
    let number = reader.u8()?;
    if number < KEYSPACES { Ok(Keyspace(number)) } else { Err(Malformed) }
}

fn take_heartbeat<'a>(reader: &mut Reader<'a>) -> Result<Heartbeat<'a>, Malformed> {
    let heartbeat = Heartbeat {
        boot: Boot(reader.u64()?),
        knows: Boot(reader.u64()?),
        stalled: flag(reader.u8()?)?,
        hears: flag(reader.u8()?)?,
        direct: flag(reader.u8()?)?,
        needs: flag(reader.u8()?)?,
        users: flag(reader.u8()?)?,
        leads: reader.u64()?,
        epoch: Epoch(reader.u64()?),
        wall: WallTime(reader.u64()?),
        published: reader.u64()?,
        unlinked: reader.bytes()?,
        skips_syncs: false,
        builds_index: false,
        loads_index: false,
        owes_messages: false,
        disk: None,
        boots: None,
    };
    // The flags are left out unless one is set.
    if reader.is_empty() {
        return Ok(heartbeat);
    }
    let flags @ 1..=63 = reader.u8()? else { return Err(Malformed) };
    let disk = (flags & 2 != 0).then(|| take_disk_report(reader)).transpose()?;
    let boots = (flags & 4 != 0).then(|| take_boots_report(reader)).transpose()?;
    Ok(Heartbeat {
        skips_syncs: flags & 1 != 0,
        builds_index: flags & 8 != 0,
        loads_index: flags & 16 != 0,
        owes_messages: flags & 32 != 0,
        disk,
        boots,
        ..heartbeat
    })
}

fn take_boots_report(reader: &mut Reader<'_>) -> Result<BootsReport, Malformed> {
    Ok(BootsReport {
        is_substitute: flag(reader.u8()?)?,
        follows: Boot(reader.u64()?),
        is_latest_trusted: flag(reader.u8()?)?,
        before: Boot(reader.u64()?),
        trusted_before: Boot(reader.u64()?),
    })
}

fn take_disk_report(reader: &mut Reader<'_>) -> Result<DiskReport, Malformed> {
    let [last_sync, waiting] = [reader.u32()?, reader.u32()?].map(|ms| Span::millis(ms.into()));
    let snapshot = match reader.u8()? {
        0 => SnapshotStage::Idle,
        1 => SnapshotStage::Due,
        2 => SnapshotStage::Writing,
        _ => return Err(Malformed),
    };
    Ok(DiskReport { last_sync, waiting, snapshot })
}

fn take_relay<'a>(reader: &mut Reader<'a>) -> Result<Relay<'a>, Malformed> {
    let from = NodeId(reader.u32()?);
    let to = NodeId(reader.u32()?);
    Ok(Relay { from, to, boot: Boot(reader.u64()?), frame: reader.bytes()? })
}

#[inline]
fn take_forward<'a>(
    reader: &mut Reader<'a>,
    take_args: TakeArgs<'a>,
) -> Result<Forward<'a>, Malformed> {
    let partition = PartitionId(reader.u32()?);
    let term = Term(reader.u64()?);
    let boot = Boot(reader.u64()?);
    let attempt = reader.u64()?;
    let place = reader.u64()?;
    let id = reader.u64()?;
    let write = if flag(reader.u8()?)? { Some(take_sequence(reader)?) } else { None };
    let manner = match reader.u8()? {
        0 => Manner::Usual,
        1 => Manner::Local,
        2 => Manner::Dated,
        _ => return Err(Malformed),
    };
    let proto = take_proto(reader)?;
    let keyspace = take_keyspace(reader)?;
    let args = take_args(reader)?;
    Ok(Forward { partition, term, boot, attempt, place, id, write, manner, proto, keyspace, args })
}

fn take_handoff<'a>(reader: &mut Reader<'a>) -> Result<Handoff<'a>, Malformed> {
    Ok(Handoff {
        partition: PartitionId(reader.u32()?),
        ticket: take_ticket(reader)?,
        proto: take_proto(reader)?,
        keyspace: take_keyspace(reader)?,
        agreed: take_agreed(reader)?,
        args: reader.bytes()?,
    })
}

fn take_reply<'a>(reader: &mut Reader<'a>) -> Result<ForwardReply<'a>, Malformed> {
    Ok(ForwardReply {
        partition: PartitionId(reader.u32()?),
        boot: Boot(reader.u64()?),
        attempt: reader.u64()?,
        id: reader.u64()?,
        fate: match reader.u8()? {
            0 => Fate::Done,
            1 => Fate::Overwritten,
            2 => Fate::NotLeader,
            3 => Fate::Busy,
            4 => Fate::Gap,
            5 => Fate::Outlived,
            6 => Fate::Running,
            7 => Fate::Early,
            _ => return Err(Malformed),
        },
        term: Term(reader.u64()?),
        leader: take_leader(reader)?,
        bytes: reader.bytes()?,
    })
}

pub(crate) fn take_sequence(reader: &mut Reader<'_>) -> Result<Sequence, Malformed> {
    Ok(Sequence { boot: Boot(reader.u64()?), number: reader.u64()?, settled: reader.u64()? })
}

pub(crate) fn take_proto(reader: &mut Reader<'_>) -> Result<Proto, Malformed> {
    match reader.u8()? {
        2 => Ok(Proto::Resp2),
        3 => Ok(Proto::Resp3),
        _ => Err(Malformed),
    }
}

pub(super) fn take_ticket(reader: &mut Reader<'_>) -> Result<Ticket, Malformed> {
    Ok(Ticket {
        client: ClientId(reader.u32()?),
        generation: reader.u32()?,
        sequence: reader.u64()?,
        part: reader.u16()?,
    })
}

/// Reads what [`super::push_entry`] wrote, or `None` at the end.
pub(crate) fn take_entry<'a>(
    reader: &mut Reader<'a>,
) -> Result<Option<(Term, &'a [u8])>, Malformed> {
    if reader.is_empty() {
        return Ok(None);
    }
    Ok(Some((Term(reader.u64()?), reader.bytes()?)))
}
