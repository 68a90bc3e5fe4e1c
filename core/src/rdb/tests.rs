//! The codec alone. `command::tests::dump` restores the payloads of `recorded.txt`.

use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use alloc::{format, vec};

use super::*;

/// Describes each chunk, and counts the bytes that compressed strings ask for.
#[derive(Default)]
struct Described {
    chunks: Vec<String>,
    allowed: usize,
}

impl Sink for Described {
    type Error = Malformed;

    fn take(&mut self, chunk: Chunk<'_>) -> Result<(), Malformed> {
        self.chunks.push(match chunk {
            Chunk::String(bytes) | Chunk::Element(bytes) | Chunk::Member(bytes) => {
                bytes.escape_ascii().to_string()
            }
            Chunk::Scored(_, score) => format!("{score:?}"),
            Chunk::Entry(id, fields) => {
                let sizes = fields.pairs().map(|[name, value]| (name[0], value.len()));
                format!("{id:?} {:?}", sizes.collect::<Vec<_>>())
            }
            other => format!("{other:?}"),
        });
        Ok(())
    }

    fn allow(&mut self, bytes: usize) -> Result<(), Malformed> {
        self.allowed += bytes;
        Ok(())
    }
}

/// The chunks of the body that a function writes, and its form.
fn written(put: impl FnOnce(&mut Vec<u8>) -> Form) -> (Vec<String>, u8) {
    let mut payload = Vec::new();
    let mut sink = Described::default();
    put_payload(&mut payload, put);
    Payload::open(&payload).and_then(|it| it.read(&mut sink)).expect("it was written here");
    (sink.chunks, payload[0])
}

#[test]
fn the_checksum_is_that_of_redis_and_can_be_continued() {
    assert_eq!(checksum(0, b"123456789"), 0xE9C6_D914_C4B8_D9CA);
    assert_eq!(checksum(checksum(0, b"1234"), b"56789"), 0xE9C6_D914_C4B8_D9CA);
}

#[test]
fn lengths_and_scores_survive_at_their_limits() {
    for length in [0, 63, 64, 16_383, 16_384, u32::MAX.into(), 1 << 32, u64::MAX] {
        let mut out = Vec::new();
        put_length(&mut out, length);
        assert_eq!(Source::new(&out).length(), Ok(length));
    }
    let scores = [0.1, -f64::MIN_POSITIVE, f64::MIN, 5e-324, -0.000_123_456_789_012_345_67];
    for score in scores.into_iter().chain([f64::INFINITY, f64::NEG_INFINITY]) {
        let (chunks, _) = written(|out| put_sorted_set(out, 1, [(&b"m"[..], score)].into_iter()));
        assert_eq!(chunks, [format!("{score:?}")]);
    }
}

#[test]
fn lengths_that_lie_are_refused_before_anything_expands() {
    let huge = b"\x81\x7F\xFF\xFF\xFF\xFF\xFF\xFF\xFF";
    let cases: [(Form, &[&[u8]]); 12] = [
        (Form::String, &[huge, b"a"]),
        (Form::String, &[b"\xC3\x02", huge, b"\x00a"]),
        (Form::String, &[b"\xC3\x02\x02\x00a"]),
        // A repeat of bytes before the first one.
        (Form::String, &[b"\xC3\x04\x04\x00a\x20\x01"]),
        (Form::List, &[huge, b"\x01a"]),
        (Form::Zset, &[b"\x01\x01a\xFD"]),
        (Form::Stream, &[b"\x00\x01\x00\x00\x00"]),
        (Form::SetIntset, &[b"\x0A\x02\0\0\0\xFF\xFF\xFF\xFF\x01\0"]),
        // Listpacks with a wrong count, a wrong size of an entry, and a name without a value.
        (Form::SetListpack, &[b"\x09\x09\0\0\0\x02\0\x07\x01\xFF"]),
        (Form::SetListpack, &[b"\x09\x09\0\0\0\x01\0\x07\x02\xFF"]),
        (Form::HashListpack, &[b"\x09\x09\0\0\0\x01\0\x07\x01\xFF"]),
        (Form::HashZipmap, &[b"\x08\x01\xFE\xFF\xFF\xFF\x7Fa\xFF"]),
    ];
    for (form, parts) in cases {
        let body = parts.concat();
        let mut sink = Described::default();
        assert_eq!(Source::new(&body).value(form, &mut sink), Err(Malformed), "{body:02x?}");
        assert_eq!(sink.allowed, 0, "{body:02x?}");
    }
    let mut sink = Described::default();
    assert_eq!(Source::new(b"\xC3\x04\x04\x00a\x20\x00").value(Form::String, &mut sink), Ok(()));
    assert_eq!((sink.chunks, sink.allowed), (vec!["aaaa".to_string()], 4));
}

#[test]
fn entries_of_a_stream_survive_in_several_nodes() {
    let mut writer = StreamWriter::default();
    let mut wanted = Vec::new();
    let mut last_id = StreamId::default();
    for (at, size) in (0..250_u64).zip([0, 63, 64, 4095, 4096, 16_378].into_iter().cycle()) {
        let (name, size) = if at < 30 { (b'a' + at as u8 % 2, size) } else { (b'a', 1) };
        last_id = StreamId { millis: at << 56, sequence: u64::MAX - at };
        writer.entry(last_id, &[[vec![name], vec![7; size]]]);
        wanted.push(format!("{last_id:?} {:?}", [(name, size)]));
    }
    let state = StreamState { last_id, entries_added: 250, ..StreamState::default() };
    wanted.push(format!("{:?}", Chunk::Stream(state)));
    assert_eq!(written(|out| writer.finish(state, out)), (wanted, Form::Stream.byte()));
}

#[test]
fn a_stream_gets_the_oldest_form_that_holds_its_consumers() {
    let id = StreamId { millis: 5, sequence: 1 };
    let state = StreamState { last_id: id, max_deleted_id: id, entries_added: 1 };
    let group = ConsumerGroup { name: b"g", last_id: id, entries_read: None };
    let pending = Pending { id, delivered_at: 8, deliveries: 2 };
    for (active_at, form) in
        [(Some(9), Form::Stream2), (Some(8), Form::Stream3), (None, Form::Stream3)]
    {
        let mut writer = StreamWriter::default();
        let consumer = Consumer { name: b"c", seen_at: 9, active_at };
        writer.group(group);
        writer.consumer(consumer, vec![pending]);
        let wanted = [
            Chunk::Stream(state),
            Chunk::ConsumerGroup(group),
            Chunk::Consumer(consumer),
            Chunk::Pending(pending),
        ];
        let wanted = wanted.map(|chunk| format!("{chunk:?}")).to_vec();
        assert_eq!(written(|out| writer.finish(state, out)), (wanted, form.byte()));
    }
}
