//! Encodes messages as frames, in place in the buffer for their receiver.

use alloc::vec::Vec;

use xxhash_rust::xxh3::Xxh3Default;

use super::{
    ACCESSES, APPEND_ENTRIES, APPEND_REFUSED, APPEND_REPLY, ASK_AUDIENCE, ASK_LEADS, ASK_RING,
    ASK_SUBSCRIBERS, ASK_USERS, Agreed, AppendEntries, AppendRefused, AppendReply, BLANK, CROWDED,
    DEPARTED, DIGEST, FORWARD, FORWARD_REPLY, FRAGMENT, Fate, Forward, ForwardReply, Fragment,
    HANDBACK, HANDOFF, HEADER, HEADROOM, HEARTBEAT, Handoff, Heartbeat, INSTALL_SNAPSHOT,
    INSTALL_SNAPSHOT_REPLY, InstallSnapshot, InstallSnapshotReply, LEADING, LEADS, LED,
    MESSAGES_LOST, Message, NEEDS_DISKS, NUMBERED_HEADROOM, PAUSE_REPLIES, PERMIT, PUBLISHED,
    Published, RELAY, REQUEST_VOTE, REQUEST_VOTE_REPLY, RESIGNED, RING, RING_CHANGES, Relay,
    RequestVote, RequestVoteReply, STORED_USERS, SUBSCRIBERS, Sequence, SubscriberList,
    TIMEOUT_NOW, Ticket, WITHDRAWN, check, eventual, headroom, memo, query,
};
use crate::bytes::{patch_u32, put_bytes, put_u8, put_u16, put_u32, put_u64, put_u128};
use crate::headroom::{Occupancy, Serial};
use crate::ids::{Index, NodeId, PartitionId, Term};
use crate::outputs::Buffers;
use crate::resp::{Args, Proto};
use crate::rope::{Rope, announce};

/// Opens a frame in the buffer of a node; [`finish`] closes it.
pub(super) fn begin(buffer: &mut Vec<u8>, kind: u8) -> usize {
    let start = buffer.len();
    buffer.extend_from_slice(&[0; HEADER]);
    put_u8(buffer, kind);
    start
}

/// Closes a frame: its length and checksum are known now.
pub(crate) fn finish(buffer: &mut [u8], start: usize) {
    let body = &buffer[start + HEADER..];
    let length = body.len() as u32;
    let sum = check(body);
    put_header(buffer, start, length, sum);
}

/// Closes a frame again, whose empty last field gets a `payload` that follows it.
pub(super) fn finish_before(frame: &mut [u8], payload: &Rope) {
    announce(frame, payload.len());
    let mut sum = Xxh3Default::new();
    sum.update(&frame[HEADER..]);
    payload.parts().for_each(|part| sum.update(part));
    put_header(frame, 0, (frame.len() - HEADER + payload.len()) as u32, sum.digest() as u32);
}

fn put_header(buffer: &mut [u8], start: usize, length: u32, sum: u32) {
    patch_u32(buffer, start, length);
    patch_u32(buffer, start + 4, !length);
    patch_u32(buffer, start + 8, sum);
}

/// Opens an append; entries follow through [`push_entry`], then [`finish`].
pub(crate) fn begin_append(buffer: &mut Vec<u8>, append: &AppendEntries<'_>) -> usize {
    let start = begin(buffer, APPEND_ENTRIES);
    put_u32(buffer, append.partition.0);
    put_u64(buffer, append.term.0);
    put_u64(buffer, append.previous.0);
    put_u64(buffer, append.previous_term.0);
    put_u64(buffer, append.commit.0);
    put_u64(buffer, append.round);
    put_u8(buffer, u8::from(append.reply) | u8::from(append.origin.is_some()) << 1);
    put_u64(buffer, append.heal.0);
    put_u64(buffer, append.age.0);
    if let Some(origin) = append.origin {
        put_u64(buffer, origin.0);
    }
    start
}

/// Adds an entry to an append.
pub(crate) fn push_entry(buffer: &mut Vec<u8>, term: Term, entry: &[u8]) {
    put_u64(buffer, term.0);
    put_bytes(buffer, entry);
}

pub(crate) fn put_proto(buffer: &mut Vec<u8>, proto: Proto) {
    put_u8(buffer, if proto == Proto::Resp3 { 3 } else { 2 });
}

fn put_headroom(buffer: &mut Vec<u8>, report: &Occupancy, serial: Option<Serial>) -> usize {
    let start = begin(buffer, if serial.is_some() { NUMBERED_HEADROOM } else { HEADROOM });
    headroom::put(buffer, report);
    if let Some(Serial { boot, number }) = serial {
        put_u64(buffer, boot.0);
        put_u64(buffer, number);
    }
    start
}

/// Begins a frame with a field of a fixed size, and bytes up to its end.
fn put_fields(buffer: &mut Vec<u8>, kind: u8, field: &[u8], rest: &[u8]) -> usize {
    let start = begin(buffer, kind);
    buffer.extend_from_slice(field);
    buffer.extend_from_slice(rest);
    start
}

fn put_leads(buffer: &mut Vec<u8>, boot: u64, pairs: &[u8]) -> usize {
    let start = begin(buffer, LEADS);
    put_u64(buffer, boot);
    put_bytes(buffer, pairs);
    start
}

fn put_digest(
    buffer: &mut Vec<u8>,
    partition: PartitionId,
    at: (Index, u128),
    corrupt: bool,
) -> usize {
    let start = begin(buffer, DIGEST);
    put_u32(buffer, partition.0);
    put_u64(buffer, at.0.0);
    put_u128(buffer, at.1);
    put_u8(buffer, u8::from(corrupt));
    start
}

pub(crate) fn put_sequence(buffer: &mut Vec<u8>, write: &Sequence) {
    put_u64(buffer, write.boot.0);
    put_u64(buffer, write.number);
    put_u64(buffer, write.settled);
}

pub(super) fn put_ticket(buffer: &mut Vec<u8>, ticket: Ticket) {
    put_u32(buffer, ticket.client.0);
    put_u32(buffer, ticket.generation);
    put_u64(buffer, ticket.sequence);
    put_u16(buffer, ticket.part);
}

/// Sends a message to a node (or, for hand-offs, to an engine of this one).
pub(crate) fn send(buffers: &mut Buffers, to: u32, message: &Message<'_>) {
    put(buffers.buffer(to), message);
}

/// Appends a message as one frame.
pub(crate) fn put(buffer: &mut Vec<u8>, message: &Message<'_>) {
    let start = match message {
        Message::Heartbeat(heartbeat) => put_heartbeat(buffer, heartbeat),
        Message::Relay(relay) => put_relay(buffer, relay),
        Message::AskRing => begin(buffer, ASK_RING),
        Message::Ring(bytes) => put_opaque(buffer, RING, bytes),
        Message::RingChanges(bytes) => put_opaque(buffer, RING_CHANGES, bytes),
        Message::Headroom(report, serial) => put_headroom(buffer, report, *serial),
        Message::DiskShare(share) => share.put(buffer),
        Message::NeedsDisks(id) => put_fields(buffer, NEEDS_DISKS, &id.0.to_le_bytes(), &[]),
        Message::Permit(permit) => {
            let start = begin(buffer, PERMIT);
            permit.put(buffer);
            start
        }
        Message::AskLeads => begin(buffer, ASK_LEADS),
        Message::PauseReplies(is_on) => put_fields(buffer, PAUSE_REPLIES, &[(*is_on).into()], &[]),
        Message::Crowded(bar) => put_fields(buffer, CROWDED, &bar.to_le_bytes(), &[]),
        Message::Withdrawn(id, reads) => put_fields(buffer, WITHDRAWN, &id.0.to_le_bytes(), reads),
        Message::Accesses(id, hashes) => put_fields(buffer, ACCESSES, &id.0.to_le_bytes(), hashes),
        Message::Departed(number) => put_fields(buffer, DEPARTED, &number.to_le_bytes(), &[]),
        Message::AskUsers => begin(buffer, ASK_USERS),
        Message::StoredUsers(bytes) => put_opaque(buffer, STORED_USERS, bytes),
        Message::Eventual(partition, message) => eventual::put(buffer, *partition, message),
        Message::Query(question) => query::put_query(buffer, question),
        Message::QueryReply(reply) => query::put_query_reply(buffer, reply),
        Message::Leading(pairs) => put_fields(buffer, LEADING, &[], pairs),
        Message::Leads { boot, pairs } => put_leads(buffer, boot.0, pairs),
        Message::AppendEntries(append) => {
            let start = begin_append(buffer, append);
            buffer.extend_from_slice(append.entries);
            start
        }
        Message::AppendReply(appended) => put_appended(buffer, appended),
        Message::AppendRefused(behind) => put_behind(buffer, behind),
        Message::RequestVote(request) => put_request_vote(buffer, request),
        Message::RequestVoteReply(vote) => put_request_vote_reply(buffer, vote),
        Message::InstallSnapshot(chunk) => put_install_snapshot(buffer, chunk),
        Message::InstallSnapshotReply(taken) => put_chunk_taken(buffer, taken),
        Message::TimeoutNow { partition, term, last } => {
            let start = put_short(buffer, TIMEOUT_NOW, *partition, *term);
            put_u64(buffer, last.0);
            start
        }
        Message::Resigned { partition, term } => put_short(buffer, RESIGNED, *partition, *term),
        Message::Digest { partition, index, digest, corrupt } => {
            put_digest(buffer, *partition, (*index, *digest), *corrupt)
        }
        Message::Blank { partition, ask } => {
            put_fields(buffer, BLANK, &partition.0.to_le_bytes(), &[u8::from(*ask)])
        }
        Message::History(report) => report.put(buffer),
        Message::AskRepairs(question) => question.put(buffer),
        Message::Repairs(reply) => reply.put(buffer),
        Message::Forward(forward) => put_forward(buffer, forward),
        Message::ForwardReply(response) => put_reply(buffer, response),
        Message::Fragment(fragment) => put_fragment(buffer, fragment),
        Message::Handoff(handoff) => put_handoff(buffer, handoff),
        Message::Handback(handback) => {
            let start = begin(buffer, HANDBACK);
            put_ticket(buffer, handback.ticket);
            put_bytes(buffer, handback.bytes);
            start
        }
        Message::Led { partition, leader } => put_led(buffer, *partition, *leader),
        Message::AskSubscribers { partition, term } => {
            put_short(buffer, ASK_SUBSCRIBERS, *partition, *term)
        }
        Message::Subscribers(list) => put_subscribers(buffer, list),
        Message::Published(published) => put_published(buffer, published),
        Message::Delivery(delivery) => delivery.put(buffer),
        Message::Audience(report) => report.put(buffer),
        Message::Clients(about) => about.put(buffer),
        Message::Everywhere(update) => update.put(buffer),
        Message::AskAudience => begin(buffer, ASK_AUDIENCE),
        Message::MessagesLost => begin(buffer, MESSAGES_LOST),
        Message::Memo(note) => memo::put(buffer, note),
    };
    finish(buffer, start);
}

fn put_relay(buffer: &mut Vec<u8>, relay: &Relay<'_>) -> usize {
    let start = begin(buffer, RELAY);
    put_u32(buffer, relay.from.0);
    put_u32(buffer, relay.to.0);
    put_u64(buffer, relay.boot.0);
    put_bytes(buffer, relay.frame);
    start
}

fn put_opaque(buffer: &mut Vec<u8>, kind: u8, bytes: &[u8]) -> usize {
    let start = begin(buffer, kind);
    put_bytes(buffer, bytes);
    start
}

fn put_heartbeat(buffer: &mut Vec<u8>, heartbeat: &Heartbeat<'_>) -> usize {
    let start = begin(buffer, HEARTBEAT);
    put_u64(buffer, heartbeat.boot.0);
    put_u64(buffer, heartbeat.knows.0);
    put_u8(buffer, u8::from(heartbeat.stalled));
    put_u8(buffer, u8::from(heartbeat.hears));
    put_u8(buffer, u8::from(heartbeat.direct));
    put_u8(buffer, u8::from(heartbeat.needs));
    put_u8(buffer, u8::from(heartbeat.users));
    put_u64(buffer, heartbeat.leads);
    put_u64(buffer, heartbeat.epoch.0);
    put_u64(buffer, heartbeat.wall.0);
    put_u64(buffer, heartbeat.published);
    put_bytes(buffer, heartbeat.unlinked);
    let flags = u8::from(heartbeat.skips_syncs)
        | u8::from(heartbeat.disk.is_some()) << 1
        | u8::from(heartbeat.boots.is_some()) << 2
        | u8::from(heartbeat.builds_index) << 3
        | u8::from(heartbeat.loads_index) << 4
        | u8::from(heartbeat.owes_messages) << 5;
    if flags != 0 {
        put_u8(buffer, flags);
    }
    if let Some(disk) = heartbeat.disk {
        for span in [disk.last_sync, disk.waiting] {
            put_u32(buffer, span.as_millis().try_into().unwrap_or(u32::MAX));
        }
        put_u8(buffer, disk.snapshot as u8);
    }
    if let Some(boots) = heartbeat.boots {
        put_u8(buffer, u8::from(boots.is_substitute));
        put_u64(buffer, boots.follows.0);
        put_u8(buffer, u8::from(boots.is_latest_trusted));
        put_u64(buffer, boots.before.0);
        put_u64(buffer, boots.trusted_before.0);
    }
    start
}

fn put_led(buffer: &mut Vec<u8>, partition: PartitionId, leader: Option<NodeId>) -> usize {
    let start = begin(buffer, LED);
    put_u32(buffer, partition.0);
    put_leader(buffer, leader);
    start
}

fn put_subscribers(buffer: &mut Vec<u8>, list: &SubscriberList<'_>) -> usize {
    let start = put_short(buffer, SUBSCRIBERS, list.partition, list.term);
    put_u64(buffer, list.number);
    put_bytes(buffer, list.sums);
    start
}

fn put_published(buffer: &mut Vec<u8>, published: &Published<'_>) -> usize {
    let start = put_short(buffer, PUBLISHED, published.partition, published.term);
    put_u64(buffer, published.number);
    put_u8(buffer, u8::from(published.shard));
    put_u64(buffer, published.event.term.0);
    put_u64(buffer, published.event.version);
    put_u32(buffer, published.event.place);
    put_bytes(buffer, published.channel);
    put_bytes(buffer, published.message);
    start
}

/// A leader, or 0 if none is known.
pub(super) fn put_leader(buffer: &mut Vec<u8>, leader: Option<NodeId>) {
    put_u32(buffer, leader.map_or(0, |node| node.0));
}

fn put_short(buffer: &mut Vec<u8>, kind: u8, partition: PartitionId, term: Term) -> usize {
    let start = begin(buffer, kind);
    put_u32(buffer, partition.0);
    put_u64(buffer, term.0);
    start
}

fn put_appended(buffer: &mut Vec<u8>, appended: &AppendReply) -> usize {
    let start = put_short(buffer, APPEND_REPLY, appended.partition, appended.term);
    put_u64(buffer, appended.boot.0);
    put_u64(buffer, appended.matched.0);
    put_u64(buffer, appended.commit.0);
    put_u64(buffer, appended.round);
    put_u8(buffer, u8::from(appended.damaged));
    start
}

fn put_behind(buffer: &mut Vec<u8>, behind: &AppendRefused) -> usize {
    let start = put_short(buffer, APPEND_REFUSED, behind.partition, behind.term);
    put_u64(buffer, behind.boot.0);
    put_u64(buffer, behind.refused.0);
    put_u64(buffer, behind.last.0);
    put_u8(buffer, u8::from(behind.damaged));
    put_u8(buffer, u8::from(behind.overruled));
    start
}

fn put_request_vote(buffer: &mut Vec<u8>, request: &RequestVote) -> usize {
    let start = put_short(buffer, REQUEST_VOTE, request.partition, request.term);
    put_u64(buffer, request.last.0);
    put_u64(buffer, request.last_term.0);
    put_u8(buffer, u8::from(request.pre));
    put_u8(buffer, u8::from(request.transfer));
    put_u8(buffer, u8::from(request.pair));
    start
}

fn put_request_vote_reply(buffer: &mut Vec<u8>, vote: &RequestVoteReply) -> usize {
    let start = put_short(buffer, REQUEST_VOTE_REPLY, vote.partition, vote.term);
    put_u8(buffer, u8::from(vote.pre));
    put_u8(buffer, u8::from(vote.granted));
    put_u8(buffer, u8::from(vote.damaged));
    start
}

fn put_install_snapshot(buffer: &mut Vec<u8>, chunk: &InstallSnapshot<'_>) -> usize {
    let start = put_short(buffer, INSTALL_SNAPSHOT, chunk.partition, chunk.term);
    put_u32(buffer, chunk.run);
    put_u64(buffer, chunk.index.0);
    put_u64(buffer, chunk.index_term.0);
    put_u32(buffer, chunk.number);
    put_u8(buffer, u8::from(chunk.done));
    put_u8(buffer, u8::from(chunk.force));
    put_bytes(buffer, chunk.bytes);
    start
}

fn put_chunk_taken(buffer: &mut Vec<u8>, taken: &InstallSnapshotReply) -> usize {
    let start = put_short(buffer, INSTALL_SNAPSHOT_REPLY, taken.partition, taken.term);
    put_u32(buffer, taken.run);
    put_u32(buffer, taken.wanted);
    put_u8(buffer, u8::from(taken.refused));
    start
}

fn put_forward(buffer: &mut Vec<u8>, forward: &Forward<'_>) -> usize {
    let start = put_short(buffer, FORWARD, forward.partition, forward.term);
    put_u64(buffer, forward.boot.0);
    put_u64(buffer, forward.attempt);
    put_u64(buffer, forward.place);
    put_u64(buffer, forward.id);
    put_u8(buffer, u8::from(forward.write.is_some()));
    if let Some(write) = &forward.write {
        put_sequence(buffer, write);
    }
    put_u8(buffer, forward.manner.code());
    put_proto(buffer, forward.proto);
    put_u8(buffer, forward.keyspace.0);
    put_bytes(buffer, forward.args);
    start
}

/// The frame of a reply with these bytes, which stay in their buffer.
pub(crate) fn frame_reply(reply: &ForwardReply<'_>, mut bytes: Vec<u8>) -> Vec<u8> {
    let mut head = Vec::new();
    put_reply(&mut head, &ForwardReply { bytes: &[], ..*reply });
    let length_at = head.len() - size_of::<u32>();
    patch_u32(&mut head, length_at, bytes.len() as u32);
    bytes.reserve_exact(head.len());
    bytes.splice(..0, head);
    finish(&mut bytes, 0);
    bytes
}

fn put_reply(buffer: &mut Vec<u8>, reply: &ForwardReply<'_>) -> usize {
    let start = begin(buffer, FORWARD_REPLY);
    put_u32(buffer, reply.partition.0);
    put_u64(buffer, reply.boot.0);
    put_u64(buffer, reply.attempt);
    put_u64(buffer, reply.id);
    put_u8(
        buffer,
        match reply.fate {
            Fate::Done => 0,
            Fate::Overwritten => 1,
            Fate::NotLeader => 2,
            Fate::Busy => 3,
            Fate::Gap => 4,
            Fate::Outlived => 5,
            Fate::Running => 6,
            Fate::Early => 7,
        },
    );
    put_u64(buffer, reply.term.0);
    put_leader(buffer, reply.leader);
    put_bytes(buffer, reply.bytes);
    start
}

fn put_fragment(buffer: &mut Vec<u8>, fragment: &Fragment<'_>) -> usize {
    let start = begin(buffer, FRAGMENT);
    put_u64(buffer, fragment.number);
    put_u64(buffer, fragment.from);
    put_u8(buffer, u8::from(fragment.last));
    put_bytes(buffer, fragment.bytes);
    start
}

/// Appends a hand-off whose empty last field stands for `args`. That saves a copy of them. Returns
/// their encoded length.
pub(crate) fn put_handoff_of(buffer: &mut Vec<u8>, head: &Handoff<'_>, args: &Args<'_>) -> usize {
    let start = put_handoff(buffer, head);
    let length = args.encoded_len();
    announce(buffer, length);
    args.put(buffer);
    finish(buffer, start);
    length
}

fn put_handoff(buffer: &mut Vec<u8>, handoff: &Handoff<'_>) -> usize {
    let start = begin(buffer, HANDOFF);
    put_u32(buffer, handoff.partition.0);
    put_ticket(buffer, handoff.ticket);
    put_proto(buffer, handoff.proto);
    put_u8(buffer, handoff.keyspace.0);
    let Agreed { moves, stale, manner, eventual, all_nodes } = handoff.agreed;
    let level = eventual.map_or(0, |level| eventual::code_of(level) + 1);
    let flags = u8::from(moves) | u8::from(stale) << 1;
    put_u8(buffer, flags | u8::from(all_nodes) << 3 | level << 4);
    put_u8(buffer, manner as u8);
    put_bytes(buffer, handoff.args);
    start
}
