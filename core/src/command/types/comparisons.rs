//! Writes that compare the old string first: DELEX, and SET with IFEQ and its relatives. DIGEST
//! returns the hash that they can compare in place of a long string.

use alloc::format;
use alloc::string::String;

use xxhash_rust::xxh3::Xxh3;

use crate::command::eventual::{Merging, Reason};
use crate::command::expiry::Unit;
use crate::command::run::{Apply, Done, Keys, Run, Stop, View};
use crate::command::spec::access::{DELETE, RM, RW};
use crate::command::spec::flag::{FAST, READONLY, WRITE};
use crate::command::spec::{Argument, KEY, KeySpec, ONLY_KEY, Spec, TAKE};
use crate::command::table::CommandId;
use crate::command::texts;
use crate::command::types::strings::{steps_of, string};
use crate::resp::{Args, Reply};
use crate::ring::Level;
use crate::store::{Text, Value};

/// The options, in the order of [`Test::ALL`].
pub(in crate::command) const COMPARISONS: [Argument; 4] = [
    Argument::string("ifeq-value").after("IFEQ"),
    Argument::string("ifne-value").after("IFNE"),
    Argument::string("ifdeq-digest").after("IFDEQ"),
    Argument::string("ifdne-digest").after("IFDNE"),
];

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    string("delex", -2, Run::Write(delex), WRITE | FAST)
        .rereading()
        .level(Level::FURTHER_COMMANDS)
        .merges(Merging::Varies(|args| {
            args.get(2).and_then(Test::named).map_or(Merging::Assign, Test::merging)
        }))
        .keys(&[KeySpec::one(1, RW | DELETE).varies(|args| {
            DELETE | if args.get(2).and_then(Test::named).is_some() { RW } else { RM }
        })])
        .docs("string", "8.4.0", "Deletes a key if its value passes a comparison.", LINEAR)
        .arguments(&[KEY, Argument::one_of("condition", &COMPARISONS).optional()]),
    string("delifeq", 3, Run::Write(delifeq), WRITE | FAST)
        .level(Level::RELEASE_0_3)
        .merges(Merging::Refused(Reason::Claims))
        .keys(&[KeySpec::one(1, RM | DELETE)])
        .docs("string", "9.0.0", "Deletes a key if it has this value, as in Valkey.", LINEAR)
        .arguments(&[KEY, Argument::string("value")]),
    string("digest", 2, Run::Read(digest), READONLY | FAST)
        .level(Level::FURTHER_COMMANDS)
        .keys(TAKE)
        .docs("string", "8.4.0", "Returns the XXH3 hash of the value of a key.", LINEAR)
        .arguments(ONLY_KEY),
];

const LINEAR: &str = "O(N) where N is the length of the value.";
const DIGEST_LETTERS: usize = 16;
const SET: CommandId = CommandId::named("set");

/// SET as earlier releases run it if it has a comparison. They take it into a transaction all the
/// same, so their logs may hold it.
pub(in crate::command) static SET_WITHOUT_COMPARISONS: Spec =
    Spec { run: Run::Write(|_, _, _| Err(texts::SYNTAX.into())), ..*SET.spec() };

/// A kind of comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::command) struct Test {
    name: &'static str,
    is_of_digest: bool,
    wants_equal: bool,
}

impl Test {
    const ALL: [Self; 4] = [
        Self { name: "IFEQ", is_of_digest: false, wants_equal: true },
        Self { name: "IFNE", is_of_digest: false, wants_equal: false },
        Self { name: "IFDEQ", is_of_digest: true, wants_equal: true },
        Self { name: "IFDNE", is_of_digest: true, wants_equal: false },
    ];

    pub(in crate::command) fn named(word: &[u8]) -> Option<Self> {
        Self::ALL.into_iter().find(|test| word.eq_ignore_ascii_case(test.name.as_bytes()))
    }

    /// The first comparison among the options of SET that has a word behind it.
    pub(in crate::command) fn of_set(args: &Args<'_>) -> Option<Self> {
        let mut at = 3;
        while at + 1 < args.len() {
            if let Some(test) = Self::named(args.at(at)) {
                return Some(test);
            }
            at += 1 + usize::from(Unit::of_option(args.at(at)).is_some());
        }
        None
    }

    /// A comparison promises that only one of two clients succeeds.
    pub(in crate::command) fn merging(self) -> Merging {
        Merging::RefusedWith(self.name, Reason::Claims)
    }

    /// Whether a string passes the comparison with `given`. A missing key equals nothing.
    pub(in crate::command) fn is_passed(
        self,
        text: Option<Text<'_>>,
        given: &[u8],
        keys: &Keys<'_>,
    ) -> Result<bool, Stop<'static>> {
        let is_equal = match text {
            None => false,
            Some(_) if self.is_of_digest && given.len() != DIGEST_LETTERS => {
                return Err("ERR must be exactly 16 hexadecimal characters".into());
            }
            Some(text) if self.is_of_digest => {
                keys.afford(steps_of(text))?;
                given.eq_ignore_ascii_case(digest_of(text).as_bytes())
            }
            Some(text) => text == Text::Whole(given),
        };
        Ok(is_equal == self.wants_equal)
    }
}

/// Whether a command is SET with a comparison.
pub(in crate::command) fn is_comparing_set(args: &Args<'_>) -> bool {
    args.len() > 4 && args.at(0).eq_ignore_ascii_case(b"SET") && Test::of_set(args).is_some()
}

/// Whether the row of a command has a higher level than the cluster. That of SET counts only with a
/// comparison.
#[inline]
pub(crate) fn exceeds_level(spec: &Spec, args: &Args<'_>, level: Level) -> bool {
    spec.level > level && (spec.id != SET || args.len() > 4 && Test::of_set(args).is_some())
}

fn digest_of(text: Text<'_>) -> String {
    let mut hasher = Xxh3::new();
    text.chunks().for_each(|chunk| hasher.update(chunk));
    format!("{:0DIGEST_LETTERS$x}", hasher.digest())
}

/// DELEX key [IFEQ value | IFNE value | IFDEQ digest | IFDNE digest].
fn delex<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    if !matches!(args.len(), 2 | 4) {
        return Err(Stop::Arity);
    }
    let mut keys = apply.keys()?;
    let removes = match (keys.get(args.at(1)), args.get(2)) {
        (Some(value), Some(word)) => {
            let text = value.text().ok();
            let text =
                text.ok_or("ERR Key should be of string type if conditions are specified")?;
            let test = Test::named(word)
                .ok_or("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE")?;
            test.is_passed(Some(text), args.at(3), &keys)?
        }
        (value, _) => value.is_some(),
    };
    // Like DEL, the plain form also wins over older writes that an eventual replica has not seen.
    if removes || args.len() == 2 {
        keys.remove(args.at(1));
    }
    reply.integer(removes.into());
    Ok(())
}

/// DELIFEQ key value.
fn delifeq<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let name = args.at(1);
    let mut keys = apply.keys()?;
    let is_equal = keys.get(name).map(Value::text).transpose()? == Some(Text::Whole(args.at(2)));
    reply.integer((is_equal && keys.remove(name)).into());
    Ok(())
}

/// DIGEST key.
fn digest<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    match view.look_text(args.at(1))? {
        Some(text) => {
            view.afford(steps_of(text))?;
            reply.bulk(digest_of(text).as_bytes());
        }
        None => reply.null(),
    }
    Ok(())
}
