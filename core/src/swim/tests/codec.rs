//! Encoding and decoding of datagrams.

use super::*;
use crate::bytes::{Malformed, patch_u32};
use crate::swim::member::Update;
use crate::swim::message::{Datagram, Header, Line, Message, Writer, read};

fn updates() -> Vec<Update<'static>> {
    let update = |node, liveness, suspected_by, gone_seconds| Update {
        node: NodeId(node),
        incarnation: 1 << 40,
        liveness,
        address: if node == 2 { "[::1]:7".parse().expect("valid") } else { address(node) },
        fingerprint: u64::MAX,
        about: b"zone=a",
        suspected_by,
        gone_seconds,
    };
    vec![
        update(1, Liveness::Alive, vec![], 0),
        update(2, Liveness::Suspect, vec![NodeId(1), NodeId(9)], 0),
        update(3, Liveness::Dead, vec![], 17),
        update(4, Liveness::Left, vec![], u32::MAX),
    ]
}

fn messages() -> Vec<Message> {
    let sequence = u32::MAX;
    let target = NodeId(3);
    let line = |node| Line { node: NodeId(node), incarnation: 5, liveness: Liveness::Dead, tag: 8 };
    vec![
        Message::Ping { sequence, target },
        Message::PingReq { sequence, target, address: address(3), wait_ms: 600 },
        Message::Ack { sequence, target },
        Message::Nack { sequence, target },
        Message::Digest { digest: u64::MAX },
        Message::Summary { first: NodeId(0), last: NodeId(9), lines: vec![line(0), line(9)] },
        Message::Request { nodes: vec![NodeId(1), NodeId(2)] },
        Message::Updates,
    ]
}

fn write(message: &Message, updates: &[Update<'_>]) -> (Header, Vec<u8>) {
    let header = Header { cluster: ClusterId(7), node: NodeId(5), incarnation: 12 };
    let mut bytes = Vec::new();
    let mut writer = Writer::begin(&mut bytes, header, message);
    for update in updates {
        assert!(writer.update(&mut bytes, update), "a few updates fit");
    }
    writer.finish(&mut bytes);
    (header, bytes)
}

#[test]
fn encoded_datagrams_decode_to_the_same() {
    for message in messages() {
        let (header, bytes) = write(&message, &updates());
        assert_eq!(read(&bytes), Ok(Datagram { header, message, updates: updates() }));
    }
}

#[test]
fn any_changed_or_missing_byte_is_detected() {
    for message in messages() {
        let (_, bytes) = write(&message, &updates());
        for at in 0..bytes.len() {
            let mut changed = bytes.clone();
            changed[at] ^= 0x10;
            assert_eq!(read(&changed), Err(Malformed), "byte {at} of {message:?}");
            assert_eq!(read(&bytes[..at]), Err(Malformed), "{at} bytes of {message:?}");
        }
    }
}

#[test]
fn a_datagram_holds_as_many_updates_as_fit() {
    let long = Update { about: &[7; 256], ..updates().remove(1) };
    let header = Header { cluster: ClusterId(7), node: NodeId(5), incarnation: 12 };
    let mut bytes = vec![1, 2, 3];
    let mut writer = Writer::begin(&mut bytes, header, &Message::Updates);
    let mut count = 0;
    while writer.update(&mut bytes, &long) {
        count += 1;
    }
    let start = writer.finish(&mut bytes);
    assert_eq!(start, 3);
    assert!(bytes.len() - start <= 1_400);
    assert_eq!(count, 4);
    assert_eq!(read(&bytes[start..]).map(|datagram| datagram.updates.len()), Ok(4));
}

/// Datagrams with random content but a valid checksum must not break a node.
#[test]
fn no_datagram_breaks_a_node() {
    let mut rng = Rng::new(Seed::from_number(1), 0);
    let mut world = World::cluster(1, 2);
    for _ in 0..300 {
        for message in messages() {
            let (_, mut bytes) = write(&message, &updates());
            for _ in 0..=rng.up_to(3) {
                let at = rng.between(13, bytes.len() as u64 - 1);
                bytes[at as usize] = rng.bits() as u8;
            }
            let sum = checksum(0, &bytes[4..]);
            patch_u32(&mut bytes, 0, sum);
            world.host(1).inbox.push((address(50), bytes));
        }
        let at = world.now.plus(Span::millis(1));
        world.now = at;
        world.turn(1, false);
        world.in_transit.clear();
    }
    let reported = world.hosts[&1].events.iter();
    let malformed = Event::DatagramMalformed { from: address(50) };
    assert!(
        reported.filter(|(_, event)| *event == malformed).count() > 100,
        "malformed datagrams are reported"
    );
    assert!(!world.went_backwards);
}
