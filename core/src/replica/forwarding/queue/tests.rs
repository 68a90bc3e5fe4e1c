//! Tests of the queue of an outbox.

use super::repeat::PERHAPS_PUBLISHED;
use super::*;
use crate::ids::ClientId;
use crate::message::{Manner, Ticket};

const RESEND: Resend = Resend { attempt: 2, is_same: false };

fn push(queue: &mut Queue, words: &[&[u8]]) {
    let mut buffer = ArgsBuffer::default();
    let mut bytes = Vec::new();
    let args = buffer.compose(&mut bytes, words);
    let Ok(spec) = crate::command::resolve(&args) else { panic!("it is a command") };
    let sequence = queue.first + queue.len() as u64;
    let ticket = Ticket { client: ClientId(1), generation: 1, sequence, part: 0 };
    let origin = Origin::Client(ticket);
    let keyspace = Keyspace(0);
    let proto = Proto::Resp2;
    let request =
        Request { origin, spec, keyspace, proto, args, forwarded: None, manner: Manner::Usual };
    queue.push(&request, Instant(9), &mut BufferPool::default());
}

/// Reads, writes and the writes of woken clients as `r`, `w` and `b`.
fn queue(commands: &str) -> Queue {
    let mut queue = Queue::default();
    for command in commands.chars() {
        match command {
            'r' => push(&mut queue, &[b"GET", b"k"]),
            'b' => push(&mut queue, &[b"BLPOP", b"k", b"0"]),
            _ => push(&mut queue, &[b"SET", b"k", b"v"]),
        }
    }
    queue
}

/// Sends `count` commands. Returns their ids, and the numbers of writes.
fn send(queue: &mut Queue, attempt: u64, count: usize) -> Vec<(u64, Option<u64>)> {
    let next = |_| queue.send_next(attempt).map(|(id, item)| (id, item.number));
    (0..count).map_while(next).collect()
}

#[test]
fn a_woken_client_passes_only_commands_that_no_leader_has() {
    let mut queue = queue("wrwb");
    send(&mut queue, 1, 4);
    assert!(!queue.advance_woken());
    assert!(queue.take_back(1, 1) && queue.advance_woken() && !queue.advance_woken());
    let names: Vec<&str> = queue.items.iter().map(|item| item.spec.name).collect();
    assert_eq!(names, ["set", "blpop", "get", "set"]);
    assert_eq!(send(&mut queue, 2, 4), [(1, Some(2)), (2, None), (3, Some(3))]);
}

#[test]
fn writes_are_numbered_when_they_are_sent_and_keep_their_numbers_while_in_doubt() {
    let mut queue = queue("wrww");
    assert_eq!(send(&mut queue, 1, 3), [(0, Some(1)), (1, None), (2, Some(2))]);
    assert_eq!((queue.flying(), queue.settled()), (3, 0));
    // To the next leader, which refuses the third: the last was never sent before.
    queue.rewind();
    assert_eq!(send(&mut queue, 2, 9).len(), 4);
    assert!(queue.take_back(2, 2));
    assert_eq!((queue.flying(), queue.numbered), (2, 2), "the first leader may have taken 2");
    assert_eq!(send(&mut queue, 3, 9), [(2, Some(2)), (3, Some(3))]);
    assert!(!queue.take_back(2, 2), "that attempt is over");
    assert!(queue.take_back(3, 3));
    assert_eq!(queue.numbered, 2, "no leader has taken the last one");
}

#[test]
fn a_read_that_is_sent_again_names_the_write_that_it_must_not_see() {
    let mut queue = queue("rwr");
    let overtaken = |queue: &mut Queue| -> Vec<u64> {
        assert_eq!(queue.unrepeatable(RESEND, false), Some(Vec::new()));
        (0..)
            .zip(&queue.items)
            .filter(|(_, item)| item.before.is_some())
            .map(|(id, _)| id)
            .collect()
    };
    send(&mut queue, 1, 9);
    assert_eq!(overtaken(&mut queue), [], "nothing is sent again");
    queue.finish(1);
    queue.rewind();
    assert_eq!(overtaken(&mut queue), [0], "the last read is not overtaken");
    let mut queue = self::queue("rw");
    send(&mut queue, 1, 9);
    assert!(queue.take_back(0, 1));
    assert_eq!(overtaken(&mut queue), [], "the write was surely not taken");
}

#[test]
fn a_write_keeps_its_number_if_its_receiver_may_have_forgotten_it() {
    let mut queue = queue("ww");
    send(&mut queue, 1, 1);
    queue.doubt_sent();
    assert!(queue.take_back(0, 1));
    assert!(queue.finish(0).is_some(), "the answer of the earlier life");
    assert_eq!(send(&mut queue, 2, 9), [(1, Some(2))]);
}

#[test]
fn a_message_is_sent_again_only_if_no_leader_has_published_it() {
    let mut queue = Queue::default();
    (0..3).for_each(|_| push(&mut queue, &[b"PUBLISH", b"c", b"m"]));
    assert_eq!(send(&mut queue, 1, 2).len(), 2);
    // The leader gives the first one back, and is lost before it answers the second one.
    assert!(queue.rewind_to(0, 1));
    assert_eq!(queue.unrepeatable(RESEND, true), None, "the answer may still come");
    assert_eq!(queue.unrepeatable(RESEND, false).unwrap(), [(1, Proto::Resp2, PERHAPS_PUBLISHED)]);
    assert_eq!(queue.next_overdue(Instant(9)).map(|(id, _)| id), Some(0));
}

#[test]
fn finished_commands_leave_in_order_and_are_settled_once() {
    let mut queue = queue("wwrw");
    send(&mut queue, 1, 9);
    assert_eq!(queue.find(2), Some(1));
    assert!(queue.finish(1).is_some());
    assert!(queue.finish(1).is_none(), "it is answered once");
    assert_eq!((queue.len(), queue.settled(), queue.find(2)), (4, 0, None));
    assert!(queue.finish(0).is_some());
    assert_eq!((queue.len(), queue.settled(), queue.flying()), (2, 2, 2));
    assert!(queue.rewind_to(2, 1));
    assert_eq!(queue.flying(), 0);
    assert!(queue.finish(2).is_some(), "an answer may be late");
    assert_eq!(send(&mut queue, 2, 9), [(3, Some(3))]);
    assert!(queue.finish(3).is_some());
    assert_eq!((queue.is_empty(), queue.bytes(), queue.settled()), (true, 0, 3));
}

#[test]
fn a_command_of_the_engine_that_is_given_up_behind_a_write_in_doubt_holds_no_bytes() {
    let mut queue = queue("w");
    send(&mut queue, 1, 1);
    let of_write = queue.bytes();
    push(&mut queue, &[b"GET", &[b'k'; 1_000]]);
    queue.items[1].origin = Origin::None;
    assert_eq!(queue.next_overdue(Instant(9)).map(|(id, _)| id), Some(1));
    assert!(queue.give_up(1).is_some());
    assert_eq!((queue.len(), queue.bytes()), (2, of_write));
}

#[test]
fn overdue_commands_fail_unless_a_leader_may_have_taken_them() {
    let mut queue = queue("wrww");
    send(&mut queue, 1, 3);
    let overdue = |queue: &mut Queue, now| queue.next_overdue(Instant(now)).map(|(id, _)| id);
    assert_eq!(overdue(&mut queue, 8), None, "there is time left");
    for id in [1, 3] {
        assert_eq!(overdue(&mut queue, 9), Some(id), "behind a write in doubt");
        assert!(queue.finish(id).is_some());
    }
    assert_eq!(overdue(&mut queue, 9), None);
    assert!(queue.take_back(2, 1));
    assert_eq!(overdue(&mut queue, 9), Some(2), "it was surely not taken");
    assert!(queue.finish(2).is_some());
    push(&mut queue, &[b"SET", b"k", b"v"]);
    assert_eq!(send(&mut queue, 2, 9), [(4, Some(2))], "its number is free again");
}
