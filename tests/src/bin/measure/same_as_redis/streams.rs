//! Streams. Random arguments hardly ever name a group or an entry that exists, so their commands
//! come in series, from patterns.

use driftless_core::command::{lookup, subcommand};
use driftless_core::resp::Value;

use crate::same_as_redis::commands::{Command, Maker};

/// Commands in a series.
const SERIES: u64 = 60;

/// The word `K` stands for a key, `G` for a group, `C` for a consumer, `I` for an id, `N` for a
/// number, and `V` for a value. A bar separates choices, and dots separate the words of one.
const PATTERNS: [&str; 35] = [
    "XADD K NEXT f V",
    "XADD K NEXT f V",
    "XADD K NEXT f|g V |g.V|f.V",
    "XADD K |NOMKSTREAM MAXLEN.N|MAXLEN.=.N|MAXLEN.~.N|MINID.I NEXT f V",
    "XADD K I|3-*|0-* V V",
    "XDEL K I |I",
    "XTRIM K MAXLEN.N|MINID.I|MAXLEN.~.N|MAXLEN.~.N.LIMIT.N|MAXLEN.N.LIMIT.N",
    "XSETID K I|NEXT |ENTRIESADDED.N |MAXDELETEDID.I",
    "XADD K KEEPREF|DELREF|ACKED MAXLEN.N|MAXLEN.~.N|MINID.I NEXT f V",
    "XTRIM K MAXLEN.N|MINID.I|MINID.~.I|MAXLEN.~.N.LIMIT.N DELREF|ACKED",
    "XDELEX K |KEEPREF|DELREF|ACKED IDS 1.I|3.I.I.I",
    "XACKDEL K G |KEEPREF|DELREF|ACKED IDS 1.I|3.I.I.I",
    "XNACK K G SILENT|FAIL|FATAL IDS 1.I|3.I.I.I ||RETRYCOUNT.N |FORCE",
    "XLEN K",
    "XRANGE|XREVRANGE K I|-|+|(3 I|-|+|(5-0 |COUNT.N",
    "XREAD |COUNT.N STREAMS K.I|K.+|K.$|K.K.I.I|K.K.+.0",
    "XGROUP CREATE K G 0|$|I |MKSTREAM |ENTRIESREAD.N",
    "XGROUP CREATE K G 0 MKSTREAM",
    "XGROUP SETID K G 0|$|I |ENTRIESREAD.N",
    "XGROUP CREATECONSUMER.K.G.C|DELCONSUMER.K.G.C|DESTROY.K.G",
    "XREADGROUP GROUP G C |COUNT.N STREAMS K >",
    "XREADGROUP GROUP G C COUNT.1 ||NOACK STREAMS K >",
    "XREADGROUP GROUP G C |COUNT.N STREAMS K.0|K.I|K.K.>.>|K.K.>.0",
    "XACK K G I |I",
    "XPENDING K G",
    "XPENDING K G |IDLE.300000 -|I|(2 +|I N |C",
    "XCLAIM K G C 0|300000 I |I |IDLE.500000 |RETRYCOUNT.N |FORCE |JUSTID ||LASTID.I",
    "XCLAIM K G C 0 I I FORCE |TIME.1700000000000",
    "XAUTOCLAIM K G C 0|300000 0|I|(3 |COUNT.N |JUSTID",
    "XINFO STREAM K",
    "XINFO STREAM K FULL |COUNT.N",
    "XINFO GROUPS K",
    "XINFO GROUPS K",
    "XINFO CONSUMERS K G",
    "COPY|RENAME K K",
];

/// A series for XREADGROUP with CLAIM. The order of entries with equal times differs, so each `T`
/// is another time of long ago, and only one entry is ever released.
const CLAIMING: [&str; 12] = [
    "XADD K NEXT f V",
    "XADD K NEXT f V",
    "XGROUP CREATE K g 0 MKSTREAM",
    "XCLAIM K g C 0 I FORCE TIME T",
    "XCLAIM K g C 0 I FORCE TIME T",
    "XCLAIM K g C 0 I FORCE TIME T |RETRYCOUNT.N",
    "XNACK K g SILENT|FAIL|FATAL IDS 1 2",
    "XDEL.K.I|XACK.K.g.I|XGROUP.SETID.K.g.I",
    "XREADGROUP GROUP g C |COUNT.N CLAIM 300000 |NOACK STREAMS K.>|K.K.>.>|K.K.0.>",
    "XREADGROUP GROUP g C CLAIM 300000|99999999999999|-1|x ||BLOCK.1 STREAMS K >",
    "XPENDING K g - + 20",
    "XINFO GROUPS.K|CONSUMERS.K.g",
];

/// Fields of XINFO that are not compared: the tree of Redis, and features of Redis 8.6 and later.
const UNCOMPARED: [&str; 5] = ["radix-tree-", "idmp-", "pids-", "iids-", "nacked-"];

/// Times that differ by less than this many milliseconds count as equal.
const BETWEEN: u64 = 10_000;

impl Maker<'_> {
    /// Adds a series of commands on two streams.
    pub(super) fn on_streams(&mut self, commands: &mut Vec<Command>) {
        let mut last = 0;
        let mut words = Vec::new();
        commands.push(Command::of(&["DEL", "a", "b"]));
        let patterns = if self.rng.chance(1, 4) { &CLAIMING[..] } else { &PATTERNS };
        for step in 0..SERIES {
            for choices in self.one_of(patterns).split(' ') {
                let choice = self.one_of(&choices.split('|').collect::<Vec<_>>());
                for word in choice.split('.').filter(|word| !word.is_empty()) {
                    words.push(self.stream_word(word, step, &mut last).into_bytes());
                }
            }
            let named = lookup(&words[0]).expect("it is a command");
            let spec = subcommand(named, &words[1]).unwrap_or(named);
            let may_spoil = patterns == PATTERNS && !matches!(spec.name, "xreadgroup" | "xadd");
            if may_spoil && self.rng.chance(1, 12) {
                self.spoil(&mut words);
            }
            let command = Command { spec, words: std::mem::take(&mut words) };
            if !self.known.lacks(&command) && !command.is_avoided() {
                commands.push(command);
            }
        }
    }

    fn stream_word(&mut self, word: &str, step: u64, last: &mut u64) -> String {
        match word {
            "K" => self.one_of(&["a", "a", "a", "a", "b"]).to_owned(),
            "G" => self.one_of(&["g", "g", "g", "streams", "G"]).to_owned(),
            "C" => self.one_of(&["ann", "bob", ""]).to_owned(),
            "V" => self.one_of(&["", "7", "007", "-1", "text", "1234567890123456789"]).to_owned(),
            "N" => self.one_of(&["-1", "0", "1", "2", "3", "5", "20"]).to_owned(),
            "I" => {
                format!("{}{}", self.rng.up_to(*last + 1), self.one_of(&["", "-0", "-0", "-1"]))
            }
            "T" => (1_700_000_000_000 + self.rng.up_to(999) * SERIES + step).to_string(),
            "NEXT" => {
                *last += 1;
                format!("{last}-*")
            }
            _ => word.to_owned(),
        }
    }
}

/// Whether two replies to a command on streams are equal, except for the time between them.
pub(super) fn are_same(command: &Command, one: &Value<'_>, other: &Value<'_>) -> bool {
    let name = command.spec.name;
    match (one, other) {
        (Value::Array(ones), Value::Array(others)) | (Value::Map(ones), Value::Map(others)) => {
            let [ones, others] = [ones, others].map(|all| compared(all.clone().collect()));
            let is_same = |(at, (one, other)): (usize, (&Value<'_>, &Value<'_>))| match (one, other)
            {
                (Value::Integer(one @ 0..), Value::Integer(other @ 0..)) => {
                    let is_idle = matches!(name, "xpending" | "xreadgroup") && at == 2
                        || at > 0 && matches!(ones[at - 1], Value::Bulk(b"idle" | b"inactive"));
                    let is_time = is_idle || *one > 1 << 40;
                    one.abs_diff(*other) <= if is_time { BETWEEN } else { 0 }
                }
                // Redis alone shows a negative lag.
                (Value::Integer(..0), Value::Integer(0)) => {
                    at > 0 && ones[at - 1] == Value::Bulk(b"lag")
                }
                _ => are_same(command, one, other),
            };
            ones.len() == others.len() && ones.iter().zip(&others).enumerate().all(is_same)
        }
        _ => one == other,
    }
}

/// The parts of a reply, without the fields that are not compared.
fn compared(mut parts: Vec<Value<'_>>) -> Vec<Value<'_>> {
    let is_left_out = |part: &Value<'_>| matches!(part, Value::Bulk(name) if UNCOMPARED.iter().any(|it| name.starts_with(it.as_bytes())));
    while let Some(at) = parts.iter().position(is_left_out) {
        parts.drain(at..parts.len().min(at + 2));
    }
    parts
}
