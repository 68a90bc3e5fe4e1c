//! Documents in CBOR.

use driftless_json::from_cbor;
use serde_json::Value;

use crate::canonical;
use crate::properties::Dice;

fn text(cbor: &[u8]) -> Option<String> {
    from_cbor(cbor, 1 << 20).map(|text| String::from_utf8(text).unwrap())
}

/// Appends the head of an item. Its argument takes `1 << width` bytes, if it fits them.
fn put_head(major: u8, argument: u64, width: u8, out: &mut Vec<u8>) {
    if argument < 24 && width == 0 {
        return out.push(major << 5 | argument as u8);
    }
    let width = (width..3).find(|width| argument >> (8 << width) == 0).unwrap_or(3);
    out.push(major << 5 | (24 + width));
    out.extend(&argument.to_be_bytes()[8 - (1 << width)..]);
}

fn put(value: &Value, width: u8, out: &mut Vec<u8>) {
    match value {
        Value::Null => out.push(0xF6),
        Value::Bool(truth) => out.push(0xF4 + u8::from(*truth)),
        Value::Number(number) => put_head(0, number.as_u64().unwrap(), width, out),
        Value::String(string) => {
            put_head(3, string.len() as u64, width, out);
            out.extend(string.bytes());
        }
        Value::Array(elements) => {
            put_head(4, elements.len() as u64, width, out);
            for element in elements {
                put(element, width, out);
            }
        }
        Value::Object(members) => {
            put_head(5, members.len() as u64, width, out);
            for (name, member) in members {
                put(&name.as_str().into(), width, out);
                put(member, width, out);
            }
        }
    }
}

#[test]
fn a_random_document_keeps_its_text_and_no_part_of_it_is_one() {
    for seed in 0..1_000 {
        let tree = Dice(seed).value(3);
        let mut cbor = Vec::new();
        put(&tree, seed as u8 % 4, &mut cbor);
        let expected = canonical(&tree.to_string());
        assert_eq!(text(&cbor).as_ref(), Some(&expected), "seed {seed}");
        assert_eq!(from_cbor(&cbor, expected.len() - 1), None, "seed {seed}");
        assert_eq!(text(&cbor[..seed as usize % cbor.len()]), None, "seed {seed}");
        assert_eq!(text(&[&cbor[..], b"\0"].concat()), None, "seed {seed}");
    }
}

#[test]
fn numbers_keep_their_exact_values() {
    let table: [(&[u8], &str); 14] = [
        (b"\x1B\xFF\xFF\xFF\xFF\xFF\xFF\xFF\xFF", "18446744073709551615"),
        (b"\x3B\x7F\xFF\xFF\xFF\xFF\xFF\xFF\xFF", "-9223372036854775808"),
        (b"\x83\xF9\x80\0\xF9\x7B\xFF\xF9\0\x01", "[-0.0,65504.0,5.960464477539063e-8]"),
        (b"\xFA\x47\xC3\x50\0", "100000.0"),
        (b"\xFB\x3F\xF1\x99\x99\x99\x99\x99\x9A", "1.1"),
        (b"\xD8\x40\x42\x01\xFF", "[1,255]"),
        (b"\xD8\x48\x42\x01\xFF", "[1,-1]"),
        (b"\xD8\x4D\x44\0\x80\xFF\x7F", "[-32768,32767]"),
        (b"\xD8\x47\x48\0\0\0\0\0\0\0\x80", "[9223372036854775808]"),
        (b"\xD8\x54\x44\0\x3E\xB1\x5C", "[1.5,300.25]"),
        (b"\xD8\x55\x44\xCD\xCC\xCC\x3D", "[0.10000000149011612]"),
        (b"\xD8\x56\x40", "[]"),
        (b"\xDA\0\x01\0\0\x42\x20\xC0", "[-2.5]"),
        (b"\xA2\x61\n\x01\x61\n\x02", r#"{"\n":2}"#),
    ];
    for (cbor, expected) in table {
        assert_eq!(text(cbor).as_deref(), Some(expected));
    }
}

#[test]
fn what_json_cannot_hold_is_refused_and_so_is_a_huge_length() {
    let nested = |levels| [vec![0x81; levels], vec![0]].concat();
    assert!(text(&nested(128)).is_some());
    assert_eq!(text(&nested(100_000)), None);
    for major in [2, 3, 4, 5] {
        let mut cbor = Vec::new();
        put_head(major, u64::MAX, 3, &mut cbor);
        assert_eq!(text(&cbor), None);
    }
    // Infinity, bytes, a number as a name, an unknown tag, half an element, a string that is not
    // UTF-8, an indefinite length, and an integer below 64 bits.
    let refused: [&[u8]; 8] = [
        b"\xF9\x7C\0",
        b"\x41a",
        b"\xA1\x01\x01",
        b"\xD8\x41\x40",
        b"\xD8\x45\x41\0",
        b"\x61\xFF",
        b"\x9F\xFF",
        b"\x3B\x80\0\0\0\0\0\0\0",
    ];
    for cbor in refused {
        assert_eq!(text(cbor), None, "{cbor:?}");
    }
}
