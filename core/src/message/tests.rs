//! Messages are decoded as they were encoded, and damaged ones are refused.

use alloc::vec::Vec;

use super::encode::put;
use super::{AboutClients, AskRepairs, EntryId, Exchange, Feedback, RedirectStep, Repairs};
use super::{
    Agreed, AppendEntries, AppendRefused, AppendReply, AudienceReport, ChangedKeys, DiskShare,
    EventPlace, Fate, Finding, Forward, ForwardReply, Fragment, Handback, Handoff, Heartbeat,
    InstallSnapshot, InstallSnapshotReply, Lines, Memo, Message, Permit, Published, Query,
    QueryReply, Question, Relay, RequestVote, RequestVoteReply, Sequence, SubscriberList, Ticket,
    UserList, decode,
};
use super::{
    BackupFailure, BackupOutcome, BackupQuestion, BackupReply, BackupStep, PageHead, PageRange,
};
use crate::budget::allowance::{Class, PermitId, Request, Response};
use crate::bytes::Malformed;
use crate::dots::Dot;
use crate::headroom::{Occupancy, Policy, Serial, Usage};
use crate::ids::{Boot, ClientId, EngineId, Index, Keyspace, NodeId, PartitionId, Term};
use crate::message::Manner;
use crate::resp::Proto;
use crate::time::{Instant, Span, WallTime};

const DOT: Dot = Dot { actor: crate::ids::Actor(6), sequence: 7 };
const PARTITION: PartitionId = PartitionId(7);
const TERM: Term = Term(3);
const TICKET: Ticket = Ticket { client: ClientId(4), generation: 2, sequence: 9, part: 1 };

fn check(message: &Message<'_>) {
    let mut buffer = Vec::new();
    put(&mut buffer, message);
    for cut in 0..buffer.len() {
        assert_eq!(decode(&buffer[..cut]), Ok(None), "a frame that is cut off is not yet there");
    }
    assert_eq!(decode(&buffer), Ok(Some((*message, buffer.len()))));
    for at in 0..buffer.len() {
        buffer[at] ^= 0x10;
        assert_eq!(decode(&buffer), Err(Malformed), "a flipped bit is noticed");
        buffer[at] ^= 0x10;
    }
}

#[test]
fn messages_between_engines_come_back() {
    check(&Message::AskRing);
    check(&Message::Ring(b"ring"));
    check(&Message::RingChanges(b"changes"));
    check(&Message::Heartbeat(Heartbeat {
        epoch: crate::ids::Epoch(5),
        boot: Boot(1),
        knows: Boot(4),
        boots: Some(crate::peers::BootsReport {
            is_substitute: true,
            is_latest_trusted: false,
            before: Boot(3),
            follows: Boot(4),
            trusted_before: Boot(2),
        }),
        stalled: true,
        disk: Some(crate::peers::DiskReport {
            last_sync: Span::millis(1_300),
            waiting: Span::millis(20),
            snapshot: crate::peers::SnapshotStage::Due,
        }),
        users: true,
        skips_syncs: true,
        builds_index: false,
        loads_index: false,
        owes_messages: false,
        hears: false,
        direct: true,
        needs: false,
        leads: 99,
        wall: WallTime(7),
        published: 5,
        unlinked: b"1234",
    }));
    check(&Message::Relay(Relay {
        from: NodeId(1),
        to: NodeId(3),
        boot: Boot(7),
        frame: b"frame",
    }));
    check(&Message::AskLeads);
    check(&Message::AskUsers);
    check(&Message::Departed(7));
    check(&Message::Withdrawn(PartitionId(1), b"12345678"));
    check(&Message::Accesses(PartitionId(1), b"1234"));
    check(&Message::PauseReplies(true));
    check(&Message::Crowded(70_000));
    for class in Class::ALL {
        let id = PermitId { number: 9, class };
        for request in [Request::Want, Request::Keep, Request::Report, Request::Return] {
            check(&Message::Permit(Permit::Request { id, request, bytes: 70_000 }));
        }
        for response in [Response::Wait, Response::Grant, Response::Hurry] {
            check(&Message::Memo(Memo::Permit(NodeId(2), Permit::Response { id, response })));
        }
    }
    check(&Message::Leads { boot: Boot(1), pairs: b"123456789012" });
    check(&Message::TimeoutNow { partition: PARTITION, term: TERM, last: Index(9) });
    check(&Message::Resigned { partition: PARTITION, term: TERM });
    check(&Message::Blank { partition: PARTITION, ask: true });
    let question = AskRepairs { partition: PARTITION, boot: Boot(9), previous: Boot(7) };
    check(&Message::AskRepairs(question));
    check(&Message::History(super::HistoryReport {
        partition: PARTITION,
        commit: Index(4),
        last: EntryId { term: Term(2), index: Index(5) },
        asks: true,
        is_witness: false,
        is_old_copy: true,
        lineage: &[1; 24],
    }));
    let last = EntryId { term: Term(3), index: Index(8) };
    for none_after in [None, Some(EntryId { term: Term(2), index: Index(5) })] {
        let reply = Repairs { question, term: Term(4), commit: Index(2), last, none_after };
        check(&Message::Repairs(reply));
    }
    check(&Message::Digest {
        partition: PARTITION,
        index: Index(1),
        digest: u128::MAX - 5,
        corrupt: true,
    });
}

#[test]
fn messages_of_eventual_partitions_come_back() {
    use crate::dots::Actor;
    use crate::message::{Command, Eventual, Receipt, Summary, SummaryHead};
    let actor = Actor(7);
    let last = Index(8);
    let boot = Boot(9);
    let level = crate::ring::Ack::All;
    let head =
        SummaryHead { actor, last, digest: 1, wall: WallTime(2), filled: true, leaving: false };
    let proto = Proto::Resp3;
    let keyspace = Keyspace(15);
    let args = b"args".as_slice();
    let command = Command {
        receiver: Boot(1),
        boot,
        attempt: 2,
        place: 3,
        id: 4,
        until: WallTime(5),
        level,
        proto,
        keyspace,
        args,
    };
    for message in [
        Eventual::Command(command),
        Eventual::Batch(b"batch"),
        Eventual::BatchReply { actor, through: 5 },
        Eventual::Summary(Summary { head, seen: b"seen" }),
        Eventual::AskChunk { comparison: 1, source: actor, ask: b"ask" },
        Eventual::ChunkOfRange { comparison: 1, chunk: b"piece" },
        Eventual::NoChunk { comparison: 1, ever: true },
        Eventual::Receipt(Receipt { epoch: crate::ids::Epoch(3), actor, last }),
        Eventual::WriterLost,
        Eventual::WriterLeft(DOT),
        Eventual::Synced(super::Synced { boot: Boot(1), attempt: 2, id: 3, last: DOT }),
    ] {
        check(&Message::Eventual(PARTITION, message));
        let mut frame = Vec::new();
        put(&mut frame, &Message::Eventual(PARTITION, message));
        frame[super::HEADER + 1] += 1;
        super::finish(&mut frame, 0);
        assert_eq!(decode(&frame), Err(Malformed), "its version is unknown");
    }
    check(&Message::StoredUsers(b"users"));
}

#[test]
fn messages_about_clients_come_back() {
    let exchange = Exchange { boot: Boot(2), serial: 3 };
    let at = Instant(5);
    check(&Message::Clients(AboutClients::Command { exchange, args: b"abc" }));
    for (term, users) in [(None, None), (Some(Term(3)), Some(&b"rules"[..]))] {
        check(&Message::Everywhere(super::Update {
            asks: exchange,
            replies: <_>::default(),
            keeper: PartitionId(4),
            users: UserList { as_of: Index(9), term, digest: 7, confirmed: false, users },
            values: b"values",
            heard: &[2, 0, 0, 0],
        }));
    }
    check(&Message::Clients(AboutClients::Part { exchange, bytes: b":1\r\n" }));
    for step in [
        RedirectStep::Add(7),
        RedirectStep::Invalidate { id: 7, keys: b"keys" },
        RedirectStep::Remove(7),
        RedirectStep::Echo(at),
        RedirectStep::CaughtUp(at),
    ] {
        check(&Message::Clients(AboutClients::Redirect { stream: exchange, number: 4, step }));
    }
    for feedback in [
        Feedback::Poll(at),
        Feedback::Target { id: 7, added: 4, is_open: true },
        Feedback::Target { id: 7, added: 4, is_open: false },
        Feedback::Ended,
        Feedback::CatchUp(at),
    ] {
        check(&Message::Clients(AboutClients::Feedback { stream: exchange, feedback }));
    }
}

#[test]
fn messages_about_channels_come_back() {
    check(&Message::AskAudience);
    check(&Message::Audience(AudienceReport { boot: Boot(2), after: 3, number: 4, update: b"u" }));
    check(&Message::AskSubscribers { partition: PARTITION, term: TERM });
    check(&Message::Subscribers(SubscriberList {
        partition: PARTITION,
        term: TERM,
        number: 9,
        sums: b"sums",
    }));
    check(&Message::Published(Published {
        partition: PARTITION,
        term: TERM,
        number: 4,
        shard: true,
        event: EventPlace { term: Term(3), version: 9, place: 1 },
        channel: b"news",
        message: b"",
    }));
    check(&Message::MessagesLost);
    check(&Message::Delivery(super::Delivery::AskReceipt { boot: Boot(2), number: 4 }));
    check(&Message::Delivery(super::Delivery::Delivered { boot: Boot(2), number: 4 }));
    check(&Message::Delivery(super::Delivery::Skipped(NodeId(3))));
}

#[test]
fn memos_and_the_messages_of_tracking_are_decoded() {
    for memo in [
        Memo::Slow(b"entry"),
        Memo::Spike { event: 3, millis: 20 },
        Memo::Unmonitored,
        Memo::AskReceipt(3),
        Memo::Receipt(3),
        Memo::CatchUp(Instant(3)),
        Memo::CaughtUp(Instant(3)),
        Memo::AwaitsIndex(true),
        Memo::Line(b"line"),
        Memo::AskConnection(257),
        Memo::Connection { id: 257, is_open: true },
        Memo::Invalidation { id: 257, keys: b"keys" },
    ] {
        check(&Message::Memo(memo));
    }
    let asked = Instant(3);
    let term = TERM;
    for (after, keys) in [(None, None), (Some(4), Some(b"keys".as_slice()))] {
        let question =
            Question::Changes { asked, after, wants_authors: true, is_urgent: after.is_some() };
        check_reply(Finding::NotLeader { question, term, leader: None });
        for is_flush in [false, keys.is_none()] {
            let changed = ChangedKeys { asked, after, term, last: 5, keys, is_flush };
            check_reply(Finding::Changes(changed));
        }
    }
    check_reply(Finding::Forwarded { attempt: 1, id: 2, term, version: 6 });
    check_reply(Finding::Written { ticket: TICKET, term, version: 6 });
}

#[test]
fn queries_and_their_replies_come_back() {
    let asked = Instant(77);
    let users = |known| Question::Users { known };
    let replicas = Question::Replicas { ticket: TICKET, wanted: -3, hold: Span(9) };
    let series = 4;
    let place = 3;
    let number = 5;
    let waited = Span(6);
    let keyspace = Keyspace(8);
    let rank = super::Rank { partition: PARTITION, term: Term(2), since: asked };
    let elements =
        |rank| Question::Elements { series, place, number, waited, rank, keyspace, args: b"BLPOP" };
    let received = Question::Received { series, sent: 7 };
    let last = Question::LastChange { asked };
    for question in [
        last,
        users(None),
        users(Some(5)),
        replicas,
        elements(None),
        elements(Some(rank)),
        received,
        Question::Holds(DOT),
    ] {
        check(&Message::Query(Query {
            partition: PARTITION,
            engine: EngineId(2),
            boot: Boot(9),
            question,
        }));
        let term = TERM;
        for leader in [None, Some(NodeId(4))] {
            check_reply(Finding::NotLeader { question, term, leader });
        }
    }
    check_reply(Finding::LastChange { asked, index: Index(6) });
    let backup = 3;
    let shadow = 4;
    let node = NodeId(2);
    let ahead = BackupStep::ReadAhead(PageRange { received: 5, first: 7, last: 9 });
    for step in [BackupStep::Read(5), ahead] {
        let question = Question::Backup(BackupQuestion { backup, node: Some(node), shadow, step });
        check_reply(Finding::NotLeader { question, term: Term(1), leader: None });
    }
    let head = PageHead { number: 5, now: WallTime(6), skew: -7, is_cut: true, is_last: false };
    let failed = BackupOutcome::Failed(BackupFailure::Busy);
    for outcome in [BackupOutcome::Held(8), BackupOutcome::Page(head, b"keys"), failed] {
        check_reply(Finding::Backup(BackupReply { backup, node, shadow, outcome }));
    }
    check_reply(Finding::Replicas { ticket: TICKET, reached: 2 });
    let term = Term(3);
    let index = Index(9);
    check_reply(Finding::Early { ticket: TICKET, term, index });
    check_reply(Finding::Kept { term, index, kept: Index(8) });
    check_reply(Finding::NotLeader {
        question: Question::Kept { term, index },
        term,
        leader: None,
    });
    check_reply(Finding::Holds { node: NodeId(2), last: DOT });
    check_reply(Finding::Queued { number, rank });
    check_reply(Finding::Elements { series, place, number });
    check_reply(Finding::Received { series, sent: 7, received: 6, replied: 5 });
    for users in [None, Some(b"".as_slice()), Some(b"names and rules")] {
        let as_of = Index(8);
        let digest = 1 << 100;
        let confirmed = users.is_some();
        for term in [None, Some(Term(3))] {
            check_reply(Finding::Users(UserList { as_of, term, digest, confirmed, users }));
        }
    }
}

fn check_reply(finding: Finding<'_>) {
    let partition = PARTITION;
    let engine = EngineId(1);
    let boot = Boot(3);
    check(&Message::QueryReply(QueryReply { partition, engine, boot, finding }));
}

#[test]
fn messages_about_the_log_come_back() {
    check(&Message::AppendEntries(AppendEntries {
        origin: Some(crate::time::Stamp(8)),
        partition: PARTITION,
        term: TERM,
        previous: Index(4),
        previous_term: Term(2),
        commit: Index(3),
        round: 8,
        reply: true,
        heal: Index(5),
        age: Span(6),
        entries: b"xyz",
    }));
    check(&Message::AppendReply(AppendReply {
        partition: PARTITION,
        term: TERM,
        boot: Boot(5),
        matched: Index(6),
        commit: Index(4),
        round: 8,
        damaged: true,
    }));
    check(&Message::AppendRefused(AppendRefused {
        partition: PARTITION,
        term: TERM,
        boot: Boot(5),
        refused: Index(9),
        last: Index(6),
        damaged: true,
        overruled: true,
    }));
}

#[test]
fn messages_about_elections_come_back() {
    check(&Message::RequestVote(RequestVote {
        pair: true,
        partition: PARTITION,
        term: TERM,
        last: Index(6),
        last_term: Term(2),
        pre: true,
        transfer: false,
    }));
    check(&Message::RequestVoteReply(RequestVoteReply {
        damaged: true,
        partition: PARTITION,
        term: TERM,
        pre: false,
        granted: true,
    }));
}

#[test]
fn fragments_of_a_snapshot_come_back() {
    check(&Message::InstallSnapshot(InstallSnapshot {
        partition: PARTITION,
        term: TERM,
        run: 5,
        index: Index(6),
        index_term: Term(2),
        number: 3,
        done: true,
        force: false,
        bytes: b"piece",
    }));
    check(&Message::InstallSnapshotReply(InstallSnapshotReply {
        partition: PARTITION,
        term: TERM,
        run: 5,
        wanted: 4,
        refused: true,
    }));
}

#[test]
fn a_long_message_comes_back_in_fragments_unless_one_is_lost() {
    check(&Message::Fragment(Fragment { number: 3, from: 9, last: true, bytes: b"piece" }));
    let mut here = Lines::default();
    let mut there = Lines::default();
    let a = NodeId(1);
    let b = NodeId(2);
    let messages = [b"first".repeat(30), b"second".repeat(30), b"third".repeat(30)];
    for told in &messages {
        here.push(b, &Message::Leads { boot: Boot(1), pairs: told });
    }
    let mut arrived = Vec::new();
    let mut turns = 0;
    while here.is_busy() {
        let mut sends = crate::outputs::Buffers::default();
        here.send(b, 10, 20, &mut sends);
        turns += 1;
        let lost = turns == 12;
        sends.drain(|_, buffer| {
            let mut rest = &buffer[..];
            let mut fragments = Vec::new();
            while let Some((Message::Fragment(chunk), length)) = decode(rest).expect("well formed")
            {
                fragments.push(chunk);
                rest = &rest[length..];
            }
            // They overtake each other.
            for chunk in fragments.iter().rev().filter(|_| !lost) {
                arrived.extend(there.arrive(a, chunk, <_>::default()));
            }
        });
        assert!(here.unsent(b) < 600, "it counts what is left");
    }
    let told = |frame: &Vec<u8>| match decode(frame) {
        Ok(Some((Message::Leads { pairs, .. }, _))) => pairs.to_vec(),
        other => panic!("{other:?}"),
    };
    let arrived: Vec<_> = arrived.iter().map(told).collect();
    assert_eq!(arrived, [messages[0].clone(), messages[2].clone()]);
}

#[test]
fn commands_and_their_replies_come_back() {
    for write in [None, Some(Sequence { boot: Boot(2), number: 5, settled: 4 })] {
        check(&Message::Forward(Forward {
            manner: Manner::Local,
            partition: PARTITION,
            term: TERM,
            boot: Boot(2),
            attempt: 8,
            place: 6,
            id: 77,
            write,
            proto: Proto::Resp3,
            keyspace: Keyspace(2),
            args: b"abc",
        }));
    }
    for (fate, leader) in [
        (Fate::Done, None),
        (Fate::Overwritten, None),
        (Fate::NotLeader, Some(NodeId(3))),
        (Fate::Busy, Some(NodeId(1))),
        (Fate::Gap, Some(NodeId(1))),
        (Fate::Outlived, None),
        (Fate::Running, None),
        (Fate::Early, None),
    ] {
        check(&Message::ForwardReply(ForwardReply {
            partition: PARTITION,
            boot: Boot(2),
            attempt: 8,
            id: 77,
            fate,
            term: Term(4),
            leader,
            bytes: b"+OK",
        }));
    }
    check(&Message::Handoff(Handoff {
        partition: PARTITION,
        ticket: TICKET,
        proto: Proto::Resp2,
        keyspace: Keyspace(15),
        agreed: Agreed {
            manner: Manner::Local,
            moves: false,
            stale: true,
            all_nodes: true,
            eventual: Some(crate::ring::Ack::All),
        },
        args: b"abc",
    }));
    check(&Message::Leading(&[7; 12]));
    check(&Message::Led { partition: PARTITION, leader: None });
    check(&Message::Led { partition: PARTITION, leader: Some(NodeId(7)) });
    check(&Message::Handback(Handback { ticket: TICKET, bytes: b"+OK\r\n" }));
}

#[test]
fn a_report_of_room_comes_back_as_it_was() {
    let used =
        Usage { memory: 1, data: 2, largest: 3, evictable: 4, pending: 5, snapshots: 6, log: 7 };
    let headroom = Occupancy { memory: u64::MAX, policy: Policy::AllKeysLfu, disk: 8, used };
    check(&Message::Headroom(headroom, None));
    check(&Message::Headroom(headroom, Some(Serial { boot: Boot(9), number: 10 })));
    check(&Message::Memo(Memo::Headroom(NodeId(3), headroom)));
    let share = DiskShare { partition: PARTITION, commit: Index(1), data: 2, free: 3 };
    check(&Message::DiskShare(share));
    check(&Message::NeedsDisks(PARTITION));
    check(&Message::Memo(Memo::NeedsDisks(PARTITION)));
}
