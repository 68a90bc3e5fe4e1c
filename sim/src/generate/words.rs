//! Expands the grammar of a row into words.

use std::collections::VecDeque;

use driftless_core::resp::{Value as Resp, decode};
use driftless_core::rng::Rng;
use xxhash_rust::xxh3::xxh3_64;

use super::grammar::{GRAMMAR, Part, Repeat, Row};
use super::{Command, DOCUMENTS, Generator, TYPES, pick, script};
use crate::check::model::database::{Bytes, Field, Value, payload};

/// The number of ids that the generator remembers.
const IDS: usize = 8;

/// Texts that a collection must not store as numbers, and numbers at the edges of their widths.
const LOOKALIKES: [&str; 14] = [
    "01",
    "00",
    "+1",
    "-0",
    "-1",
    "1.0",
    "1e1",
    "1a",
    "1\0",
    "256",
    "4294967296",
    "18446744073709551615",
    "18446744073709551616",
    "184467440737095516150",
];

/// The elements of a JSON array of about 4 KB. From that size on, the core indexes a document.
pub(crate) fn ballast(rng: &mut Rng) -> String {
    let element = |at| format!(r#"{{"n":{},"s":"{}"}}"#, at % 4, "ab".repeat(90));
    (0..rng.between(18, 26)).map(element).collect::<Vec<_>>().join(",")
}

/// What answers have told the generator.
#[derive(Debug, Default)]
pub(super) struct Heard {
    /// The latest ids of entries.
    ids: VecDeque<Bytes>,
    /// The next step of a scan that has not ended.
    scan: Option<Command>,
    payload: Option<Bytes>,
    node_id: Bytes,
}

impl Heard {
    pub(super) fn add(&mut self, command: &Command, reply: &[u8]) {
        let Ok(Some((reply, _))) = decode(reply) else { return };
        match (command[0].to_ascii_uppercase().as_slice(), reply) {
            (name @ [.., b'S', b'C', b'A', b'N'], Resp::Array(mut parts)) => {
                let Some(Resp::Bulk(cursor)) = parts.next() else { return };
                let mut next = command.clone();
                next[if name == b"SCAN" { 1 } else { 2 }] = cursor.to_vec();
                self.scan = (cursor != b"0").then_some(next);
            }
            ([.., b'S', b'C', b'A', b'N'], _) => self.scan = None,
            (b"DUMP", Resp::Bulk(payload)) => self.payload = Some(payload.to_vec()),
            (b"CLUSTER", Resp::Bulk(id)) if id.len() == 40 => self.node_id = id.to_vec(),
            (b"EXEC" | [b'X', ..], reply) => self.add_ids(reply),
            _ => {}
        }
    }

    fn add_ids(&mut self, reply: Resp<'_>) {
        match reply {
            Resp::Array(parts) | Resp::Map(parts) => parts.for_each(|part| self.add_ids(part)),
            Resp::Bulk(id @ [b'1'..=b'9', .., b'0'..=b'9']) if id.contains(&b'-') => {
                self.ids.push_front(id.to_vec());
                self.ids.truncate(IDS);
            }
            _ => {}
        }
    }

    pub(super) fn next_of_scan(&self) -> Option<Command> {
        self.scan.clone()
    }
}

/// Makes up the words of a few commands, whose keys mostly have one hash tag.
pub(super) struct Words<'a> {
    pub(super) generator: &'a Generator,
    pub(super) rng: &'a mut Rng,
    /// Whether a key may have another tag.
    pub(super) may_stray: bool,
    unix_millis: u64,
    tag: &'static str,
    /// The count of the latest repetition.
    repeats: u64,
    /// The number of fixed words so far that have alternatives.
    turns: usize,
}

impl<'a> Words<'a> {
    pub(super) fn new(generator: &'a Generator, rng: &'a mut Rng, unix_millis: u64) -> Self {
        let tag = if rng.chance(1, 10) { "{b}" } else { "{a}" };
        Self { generator, rng, may_stray: true, unix_millis, tag, repeats: 0, turns: 0 }
    }

    pub(super) fn command(&mut self, row: &Row) -> Command {
        let mut name = row.spec.name.to_owned();
        if self.rng.chance(7, 8) {
            name.make_ascii_uppercase();
        }
        let mut command = name.split('|').map(Bytes::from).collect();
        self.repeats = 0;
        self.expand(&row.arguments, row.spec.docs.group, &mut command);
        command
    }

    pub(super) fn rule(&mut self, name: &str) -> Command {
        let mut words = Vec::new();
        self.repeats = 0;
        self.expand(&GRAMMAR.rules[name], "generic", &mut words);
        words
    }

    /// A key for a group of commands. Its letter stands for the type that it mostly has.
    pub(super) fn key(&mut self, group: &str) -> Bytes {
        let letter = match group {
            _ if self.rng.chance(1, 60) => return self.key_of_any(&TYPES),
            _ if self.generator.has_documents() && self.rng.chance(1, 40) => 'j',
            DOCUMENTS => 'j',
            "string" | "bitmap" => 's',
            "hyperloglog" => 'p',
            "hash" => 'h',
            "list" => 'l',
            "set" => 'm',
            "sorted-set" | "zset" => 'z',
            "names" => 'n',
            "geo" => 'g',
            "stream" => 'x',
            _ => return self.key_of_any(&self.generator.types),
        };
        let odds = if self.generator.crosses { 3 } else { 25 };
        let strays = self.may_stray && self.rng.chance(1, odds);
        let tag = if strays { pick(self.rng, &["{a}", "{b}", "{c}"]) } else { self.tag };
        format!("{tag}{letter}{}", pick(self.rng, &[0, 0, 0, 1, 1, 2])).into()
    }

    fn key_of_any(&mut self, groups: &[&str]) -> Bytes {
        let group = pick(self.rng, groups);
        self.key(group)
    }

    fn expand(&mut self, part: &Part, group: &str, out: &mut Command) {
        match part {
            Part::Literal(text) => out.push((*text).into()),
            Part::Name(name) if let Some(words) = self.generator.fixed.get(name) => {
                out.push(words[self.turns % words.len()].clone());
                self.turns += usize::from(words.len() > 1);
            }
            Part::Name("multitude") => {
                // So many elements make a HyperLogLog dense.
                let count = if self.rng.chance(1, 30) { 2_500 } else { 30 };
                out.extend((0..count).map(|number| number.to_string().into()));
            }
            Part::Name(name) if let Some(rule) = self.variant(name) => {
                self.expand(rule, group, out);
            }
            Part::Name(name) => match GRAMMAR.rules.get(name) {
                Some(rule) => self.expand(rule, group, out),
                None => out.push(self.word(name, group)),
            },
            Part::Number(min, max) => {
                let above = self.rng.up_to(max.abs_diff(*min));
                out.push((min + above.cast_signed()).to_string().into());
            }
            Part::Joined(parts) => {
                let mut words = Vec::new();
                parts.iter().for_each(|part| self.expand(part, group, &mut words));
                out.push(words.concat());
            }
            Part::Sequence(parts) => parts.iter().for_each(|part| self.expand(part, group, out)),
            Part::Choice(parts) => {
                let chosen = self.rng.up_to(parts.len() as u64 - 1) as usize;
                self.expand(&parts[chosen], group, out);
            }
            Part::Repeated(repeat, part) => {
                self.repeats = match repeat {
                    Repeat::AsBefore => self.repeats,
                    _ if let Some(count) = self.generator.repeats => count,
                    Repeat::Many if self.rng.chance(1, 5) => {
                        self.rng.between(1, self.generator.many)
                    }
                    _ => self.rng.between(1, 3),
                };
                out.extend((*repeat == Repeat::Counted).then(|| self.repeats.to_string().into()));
                (0..self.repeats).for_each(|_| self.expand(part, group, out));
            }
        }
    }

    /// Now and then, the rule that takes the place of a name in this run.
    fn variant(&mut self, name: &str) -> Option<&'static Part> {
        let run = self.generator;
        let all = [(run.has_documents(), "of_documents", 3), (run.goes_on, "going_on", 8)];
        all.into_iter().filter(|it| it.0).find_map(|(_, end, odds)| {
            GRAMMAR.rules.get(&*format!("{name}_{end}")).filter(|_| self.rng.chance(1, odds))
        })
    }

    /// A word that the grammar names, but has no rule for.
    fn word(&mut self, name: &str, group: &str) -> Bytes {
        let rng = &mut *self.rng;
        let heard = &self.generator.heard;
        match name {
            "key" => self.key(group),
            "list" | "set" | "zset" | "names" => self.key(name),
            "document" => self.key(DOCUMENTS),
            "tag" => self.tag.into(),
            "member" if rng.chance(1, 40) => pick(rng, &LOOKALIKES).into(),
            "member" if self.repeats > 3 => rng.up_to(2 * self.repeats).to_string().into(),
            "member" if rng.chance(1, 200) => "m".repeat(70).into(),
            "member" => pick(rng, &["0", "1", "2", "3", "0", "1", "a", "b", "ab", "", "17"]).into(),
            "lookalike" => pick(rng, &LOOKALIKES).into(),
            "text" => {
                (0..pick(rng, &[9, 44, 45, 65, 300])).map(|_| pick(rng, b"abc\0\xFF")).collect()
            }
            "prose" => "ab".repeat(pick(rng, &[10, 40, 600])).into(),
            "ballast" => ballast(rng).into(),
            "apostrophe" => "'".into(),
            "tower" => ["[", "]"].map(|it| it.repeat(127)).concat().into(),
            // Release 0.7 refuses that encoding.
            "document_payload" if !self.generator.meets_0_7 && rng.chance(1, 2) => {
                payload::seal(payload::IN_CBOR, &[pick(rng, &payload::CBOR).0.into(), Bytes::new()])
            }
            "document_payload" => payload::encode(&Value::document(self.rule("whole").concat())),
            "digest" => format!("{:016x}", xxh3_64(pick(rng, &[b"0", b"1", b"a"]))).into(),
            "unix_millis" => self.moment().to_string().into(),
            "unix_seconds" => (self.moment() / 1_000).to_string().into(),
            "cursor" => "0".into(),
            "heard_id" => {
                heard.ids.get(rng.up_to(IDS as u64 - 1) as usize).cloned().unwrap_or("1-0".into())
            }
            "node_id" => heard.node_id.clone(),
            "payload" => self.payload(),
            "now" => self.unix_millis.to_string().into(),
            "row" => {
                let rows = &self.generator.rows[pick(rng, &[0, 0, 1, 2])];
                pick(rng, rows).spec.name.into()
            }
            "script" => pick(rng, &self.generator.bodies).text.clone().into(),
            "sha" => pick(rng, &self.generator.bodies).sha.clone().into(),
            "library" => script::library().into(),
            "library_payload" => script::library_payload(),
            _ => panic!("the grammar has no rule {name}"),
        }
    }

    /// A Unix time that has passed, comes soon, or comes after the run.
    fn moment(&mut self) -> u64 {
        let ahead = pick(self.rng, &[0, 1_000, 4_000, 4_000_000, 4_000_000]);
        (self.unix_millis + self.rng.up_to(ahead)).saturating_sub(200)
    }

    fn payload(&mut self) -> Bytes {
        let members = (0..self.rng.between(1, 5)).map(|number| Bytes::from(number.to_string()));
        let field = Field { value: "v".into(), deadline: None };
        let mut bytes = payload::encode(&match self.rng.up_to(9) {
            0 => Value::String(members.flatten().collect()),
            1 => Value::List(members.collect()),
            2 => Value::Set(members.collect()),
            3 => Value::Hash(members.map(|name| (name, field.clone())).collect()),
            4 => Value::SortedSet(members.zip([2.5, -1.0, 0.0]).collect()),
            _ if let Some(heard) = &self.generator.heard.payload => return heard.clone(),
            _ => Value::String(Bytes::new()),
        });
        bytes[1] ^= u8::from(self.rng.chance(1, 10));
        bytes
    }
}
