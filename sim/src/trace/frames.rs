//! Messages, keys and values as short text.
//!
//! The core keeps the types of its messages to itself, and describes them in the notation of
//! `Debug`. This file condenses that description, so a new message or field needs no code here.

use std::fmt::Write as _;

use driftless_core::PartitionId;
use driftless_core::bytes::Reader;
use driftless_core::engine::describe_frames;

/// The most bytes of a key or value that are shown.
const MAX_BYTES: usize = 64;
/// The most words of a command that are shown.
const MAX_WORDS: usize = 16;
/// Fields that rarely explain anything.
const MINOR: [&str; 15] = [
    "age",
    "attempt",
    "direct",
    "engine",
    "hears",
    "knows",
    "leads",
    "boot",
    "needs",
    "place",
    "proto",
    "published",
    "round",
    "settled",
    "wall",
];

/// A message in short.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Summary {
    pub(super) partition: Option<PartitionId>,
    /// Its name and main fields, such as `AppendReply p1 term=2 matched=7 commit=6`.
    pub(super) text: String,
}

/// A frame between engines.
pub(super) fn summarize(frame: &[u8]) -> Summary {
    match describe_frames(frame).first() {
        Some(description) => condense(description),
        None => Summary { partition: None, text: format!("Malformed {}B", frame.len()) },
    }
}

/// A datagram between membership machines.
pub(super) fn summarize_datagram(bytes: &[u8]) -> Summary {
    Summary { partition: None, text: format!("Gossip {}B", bytes.len()) }
}

/// Keeps the name of a message and the fields that are set. Leaves out the names of their types.
fn condense(description: &str) -> Summary {
    let mut name = "";
    let mut partition = None;
    let mut fields = String::new();
    let mut rest = description;
    let mut field = "";
    let mut wrapper = "";
    while let Some(start) = rest.find(|it: char| it.is_alphanumeric() || it == '[') {
        rest = &rest[start..];
        if let Some((list, after)) = rest.strip_prefix('[').and_then(|it| it.split_once(']')) {
            let bytes: Vec<u8> = list.split(", ").filter_map(|it| it.parse().ok()).collect();
            fields += &bytes_of(name, field, &bytes);
            rest = after;
            continue;
        }
        let end = rest[1..].find(|it: char| !it.is_alphanumeric() && it != '_');
        let word;
        (word, rest) = rest.split_at(end.map_or(rest.len(), |end| end + 1));
        if name.is_empty()
            && word != "Eventual"
            && word != "PartitionId"
            && word.parse::<u32>().is_err()
        {
            name = word;
        } else if rest.starts_with(':') {
            field = word;
            wrapper = "";
        } else if rest.starts_with('(') || rest.starts_with(" {") {
            wrapper = word;
        } else if wrapper == "PartitionId" && partition.is_none() {
            partition = word.parse().ok().map(PartitionId);
        } else if field == "term" && fields.ends_with("fate=Done") {
            // The reply to a command that is done has counters in the place of its term.
        } else if !MINOR.contains(&field) {
            fields += &value_of(field, wrapper, word);
        }
    }
    let of = partition.map_or_default(|it: PartitionId| format!(" p{}", it.0));
    Summary { partition, text: format!("{name}{of}{fields}") }
}

fn value_of(field: &str, wrapper: &str, value: &str) -> String {
    match (field, wrapper, value) {
        ("granted", _, "false") => " refused".into(),
        ("heal" | "keyspace" | "epoch", _, "0") | (_, _, "false" | "None") => String::new(),
        (_, _, "true") => format!(" {field}"),
        // The last digits tell random numbers apart.
        ("actor" | "digest" | "source", ..) if value.len() > 6 => {
            format!(" {field}=..{}", &value[value.len() - 6..])
        }
        ("", ..) => format!(" {value}"),
        (_, "NodeId", _) => format!(" {field}=n{value}"),
        _ => format!(" {field}={value}"),
    }
}

fn bytes_of(name: &str, field: &str, bytes: &[u8]) -> String {
    match (name, field) {
        _ if bytes.is_empty() => String::new(),
        (_, "args") => {
            let mut reader = Reader::new(bytes);
            let count = reader.u32().unwrap_or(0);
            format!(" `{}`", show_words((0..count).map_while(|_| reader.bytes().ok())))
        }
        (_, "frame") => format!(" [{}]", summarize(bytes).text),
        ("ForwardReply", _) | (_, "channel" | "message") => {
            format!(" {field}={}", show_bytes(bytes))
        }
        (_, "") => format!(" {}B", bytes.len()),
        _ => format!(" {field}={}B", bytes.len()),
    }
}

/// A key or value on one line. Unless it is one plain word, it stands in quotes, with escapes as
/// `redis-cli` prints them. A long one is cut.
pub(crate) fn show_bytes(bytes: &[u8]) -> String {
    let shown = &bytes[..bytes.len().min(MAX_BYTES)];
    let is_plain = |byte: &u8| byte.is_ascii_graphic() && !b"\"\\".contains(byte);
    let mut text = if !shown.is_empty() && shown.iter().all(is_plain) {
        String::from_utf8_lossy(shown).into_owned()
    } else {
        format!("\"{}\"", shown.escape_ascii()).replace("\\'", "'")
    };
    if shown.len() < bytes.len() {
        write!(text, "...({} bytes)", bytes.len()).expect("a string takes it");
    }
    text
}

/// A text with escapes for its control characters.
pub(crate) fn on_one_line(text: &str) -> String {
    let mut line = String::new();
    for letter in text.chars() {
        if letter.is_control() { line.extend(letter.escape_default()) } else { line.push(letter) }
    }
    line
}

/// A command on one line. A long one is cut.
pub(crate) fn show_words<'a>(mut words: impl Iterator<Item = &'a [u8]>) -> String {
    let mut shown: Vec<_> = words.by_ref().take(MAX_WORDS).map(show_bytes).collect();
    match words.count() {
        0 => {}
        more => shown.push(format!("...({more} more)")),
    }
    shown.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_description_keeps_its_name_and_the_fields_that_are_set() {
        let check = |description, partition: Option<u32>, text: &str| {
            let wanted = Summary { partition: partition.map(PartitionId), text: text.into() };
            assert_eq!(condense(description), wanted);
        };
        check("AskRing", None, "AskRing");
        check("Ring([1, 2, 3])", None, "Ring 3B");
        check(
            "RequestVoteReply(RequestVoteReply { partition: PartitionId(2), term: Term(7), pre: \
             true, granted: false, damaged: false })",
            Some(2),
            "RequestVoteReply p2 term=7 pre refused",
        );
        check(
            "ForwardReply(ForwardReply { boot: Boot(9), fate: Done, leader: Some(NodeId(3)), bytes: [43, 13] })",
            None,
            "ForwardReply fate=Done leader=n3 bytes=\"+\\r\"",
        );
        check("Eventual(PartitionId(5), WriterLost)", Some(5), "WriterLost p5");
        check("Eventual(PartitionId(5), Batch([0, 0]))", Some(5), "Batch p5 2B");
    }

    #[test]
    fn any_bytes_are_shown_on_one_line() {
        assert_eq!(show_bytes(b"{a}:it's"), "{a}:it's");
        assert_eq!(show_bytes(b""), r#""""#);
        assert_eq!(show_bytes(b"a \"b\"\n\xff\\'"), r#""a \"b\"\n\xff\\'""#);
        assert_eq!(show_bytes(&[b'x'; 100]), format!("{}...(100 bytes)", "x".repeat(64)));
        assert!(show_words([&b"a"[..]; 20].into_iter()).ends_with("a a ...(4 more)"));
    }
}
