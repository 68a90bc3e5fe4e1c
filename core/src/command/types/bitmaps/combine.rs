//! BITOP. It works block by block, and skips the zeros of sparse strings.

use alloc::borrow::Cow;
use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;
use core::ops::Range;

use crate::command::run::{Apply, Done, Keys, Stop};
use crate::command::spec::Argument;
use crate::command::texts;
use crate::command::types::numbers::length;
use crate::command::types::strings::STEP_BYTES;
use crate::resp::{Args, Reply};
use crate::store::{Blocks, Text, Value};

pub(super) const OPERATION: Argument = Argument::one_of(
    "operation",
    &[
        Argument::word("and", "AND"),
        Argument::word("or", "OR"),
        Argument::word("xor", "XOR"),
        Argument::word("not", "NOT"),
        Argument::word("diff", "DIFF"),
        Argument::word("diff1", "DIFF1"),
        Argument::word("andor", "ANDOR"),
        Argument::word("one", "ONE"),
    ],
);

/// The bits that the result has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operation {
    /// Those of all strings.
    And,
    /// Those of any string.
    Or,
    /// Those of an odd number of strings.
    Xor,
    /// Those that the only string lacks.
    Not,
    /// Those of the first string and no other.
    Diff,
    /// Those of another string, but not the first.
    Diff1,
    /// Those of the first string and another.
    AndOr,
    /// Those of exactly one string.
    One,
}

impl Operation {
    /// In the order of [`OPERATION`].
    const ALL: [Self; 8] = [
        Self::And,
        Self::Or,
        Self::Xor,
        Self::Not,
        Self::Diff,
        Self::Diff1,
        Self::AndOr,
        Self::One,
    ];

    fn parse(word: &[u8], sources: usize) -> Result<Self, &'static str> {
        let is_named = |known: &Argument| word.eq_ignore_ascii_case(known.name.as_bytes());
        let place = OPERATION.arguments.iter().position(is_named).ok_or(texts::SYNTAX)?;
        match (Self::ALL[place], sources) {
            (Self::Not, 2..) => Err("ERR BITOP NOT must be called with a single source key."),
            (Self::Diff, 1) => Err("ERR BITOP DIFF must be called with at least two source keys."),
            (Self::Diff1, 1) => {
                Err("ERR BITOP DIFF1 must be called with at least two source keys.")
            }
            (Self::AndOr, 1) => {
                Err("ERR BITOP ANDOR must be called with at least two source keys.")
            }
            (operation, _) => Ok(operation),
        }
    }

    /// Combines some bytes of all strings.
    fn combine(self, first: Text<'_>, others: &[Text<'_>], range: &Range<usize>) -> Vec<u8> {
        let first = bytes_in(first, range);
        let sets_first_apart = matches!(self, Self::Diff | Self::Diff1 | Self::AndOr);
        let mut result = if sets_first_apart { vec![0; range.len()] } else { first.to_vec() };
        let mut twice = vec![0; if self == Self::One { range.len() } else { 0 }];
        for other in others {
            let next = bytes_in(*other, range);
            let both = result.iter().zip(&*next).map(|(one, other)| one & other);
            twice.iter_mut().zip(both).for_each(|(twice, both)| *twice |= both);
            match self {
                Self::And => merge(&mut result, &next, |all, next| all & next),
                Self::Xor => merge(&mut result, &next, |odd, next| odd ^ next),
                _ => merge(&mut result, &next, |any, next| any | next),
            }
        }
        match self {
            Self::And | Self::Or | Self::Xor => {}
            Self::Not => merge(&mut result, &first, |_, first| !first),
            Self::Diff => merge(&mut result, &first, |any, first| first & !any),
            Self::Diff1 => merge(&mut result, &first, |any, first| any & !first),
            Self::AndOr => merge(&mut result, &first, |any, first| any & first),
            Self::One => merge(&mut result, &twice, |any, twice| any & !twice),
        }
        result
    }
}

/// Some bytes of a string, with zeros behind its end. They are a copy unless they are contiguous.
fn bytes_in<'s>(text: Text<'s>, range: &Range<usize>) -> Cow<'s, [u8]> {
    let first = text.range(range.start, range.end).next();
    if let Some(whole) = first.filter(|chunk| chunk.len() == range.len()) {
        return whole.into();
    }
    let mut bytes = vec![0; range.len()];
    for (at, run) in text.runs(range.start, range.end) {
        bytes[at - range.start..][..run.len()].copy_from_slice(run);
    }
    bytes.into()
}

fn merge(into: &mut [u8], from: &[u8], merged: impl Fn(u8, u8) -> u8) {
    into.iter_mut().zip(from).for_each(|(into, from)| *into = merged(*into, *from));
}

/// BITOP operation destkey key [key ...].
pub(super) fn bitop<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let operation = Operation::parse(args.at(1), args.len() - 3)?;
    let name = args.at(2);
    let mut keys = apply.keys()?;
    let result = result_of(operation, args, &keys)?;
    let text = result.text();
    if text.is_empty() {
        keys.remove(name);
    } else {
        let key = keys.key(name);
        keys.touch(key);
        keys.note_set(key);
        keys.store.set_text(key, text, None, keys.applying.version);
    }
    reply.integer(length(text.len()));
    Ok(())
}

/// The result is as long as the longest string. Only its blocks with a set bit claim their bytes.
fn result_of(
    operation: Operation,
    args: &Args<'_>,
    keys: &Keys<'_>,
) -> Result<Blocks, Stop<'static>> {
    let text = |name| keys.get(name).map_or(Ok(Text::Whole(&[])), Value::text);
    let first = text(args.at(3))?;
    let mut others = Vec::new();
    for (name, times) in repeats(args.iter().skip(4)) {
        others.extend(core::iter::repeat_n(text(name)?, times));
    }
    let len = others.iter().map(|other| other.len()).fold(first.len(), usize::max);
    keys.afford((len / STEP_BYTES).saturating_mul(1 + others.len()))?;
    keys.budget.claim(len / Text::MAX_WHOLE * 8)?;
    let mut result = Blocks::sparse();
    for start in (0..len).step_by(Text::MAX_WHOLE) {
        let end = len.min(start + Text::MAX_WHOLE);
        let has_bits = |text: &Text<'_>| text.runs(start, end).next().is_some();
        if end == len || operation == Operation::Not || others.iter().chain([&first]).any(has_bits)
        {
            let block = operation.combine(first, &others, &(start..end));
            if end == len || block.iter().any(|byte| *byte != 0) {
                keys.budget.claim(block.len())?;
                result.splice(start, &block);
            }
        }
    }
    Ok(result)
}

/// Each name, and how often it counts. No operation tells four times from twice, so a short
/// command cannot make a long string count a million times.
fn repeats<'a>(names: impl Iterator<Item = &'a [u8]>) -> BTreeMap<&'a [u8], usize> {
    let mut all = BTreeMap::new();
    for name in names {
        let times = all.entry(name).or_default();
        *times = if *times == 3 { 2 } else { *times + 1 };
    }
    all
}
