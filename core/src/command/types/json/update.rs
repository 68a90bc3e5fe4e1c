//! The writes that change values of one kind, and reply for each match.

use alloc::vec::Vec;

use driftless_json::{Document, Edit, Kind, Matches, Number, Steps, Value, position};

use crate::command::budget::ELEMENT_BYTES;
use crate::command::edition::Edition;
use crate::command::run::{Apply, Done, Stop};
use crate::command::spec::{Argument, KEY, Spec};
use crate::command::types::json::facts::put_number;
use crate::command::types::json::fault::wrong_kind;
use crate::command::types::json::target::Target;
use crate::command::types::json::work::{Write, afford_arguments, string_len};
use crate::command::types::json::{PATH, VALUE, growing, writing};
use crate::command::types::numbers::integer;
use crate::resp::{Args, Proto, Reply};

const INDEX: Argument = Argument::integer("index");
const WITH_NUMBER: &[Argument] = &[KEY, PATH, Argument::double("value")];

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    growing("json.arrappend", -4, arrappend, "Appends values to arrays.").returning().arguments(&[
        KEY,
        PATH,
        VALUE.multiple(),
    ]),
    growing("json.arrinsert", -5, arrinsert, "Inserts values into arrays, before an index.")
        .returning()
        .arguments(&[KEY, PATH, INDEX, VALUE.multiple()]),
    writing("json.arrpop", -2, arrpop, "Removes an element from arrays, and returns it.")
        .returning()
        .arguments(&[KEY, Argument::block("path", &[PATH, INDEX.optional()]).optional()]),
    writing("json.arrtrim", 5, arrtrim, "Trims arrays to a range of indexes.")
        .returning()
        .arguments(&[KEY, PATH, Argument::integer("start"), Argument::integer("stop")]),
    growing("json.numincrby", 4, numincrby, "Adds to numbers.").returning().arguments(WITH_NUMBER),
    growing("json.nummultby", 4, nummultby, "Multiplies numbers.")
        .returning()
        .arguments(WITH_NUMBER),
    growing("json.strappend", -3, strappend, "Appends to strings.").returning().arguments(&[
        KEY,
        PATH.optional(),
        VALUE,
    ]),
    growing("json.toggle", 3, toggle, "Negates booleans.").returning().arguments(&[KEY, PATH]),
];

const OUT_OF_BOUNDS: &str = "ERR index out of bounds";
const OVERFLOW: &str = "ERR result is not a number: it overflows";

/// The result at one match.
#[derive(Debug)]
enum Outcome {
    /// The match has another kind, and stays as it is.
    Skipped,
    Length(usize),
    Boolean(bool),
    Number(Number),
    Popped(Option<Vec<u8>>),
}

impl Outcome {
    /// The bytes that it claims for its part of the reply.
    fn bytes(&self) -> usize {
        ELEMENT_BYTES + if let Self::Popped(Some(text)) = self { text.len() } else { 0 }
    }

    /// It as JSON, unless it is a length or an element.
    fn text(&self) -> Option<Vec<u8>> {
        match self {
            Self::Skipped => Some(b"null".into()),
            Self::Boolean(value) => Some(text_of(*value).into()),
            Self::Number(number) => Some(number.to_text()),
            Self::Length(_) | Self::Popped(_) => None,
        }
    }

    fn put(&self, reply: &mut Reply<'_>) {
        match self {
            Self::Skipped | Self::Popped(None) => reply.null(),
            Self::Length(len) => reply.count(*len as u64),
            Self::Boolean(value) => reply.count(u64::from(*value)),
            Self::Number(number) => put_number(Some(*number), reply),
            Self::Popped(Some(text)) => reply.bulk(text),
        }
    }
}

/// The reply of a write, while that may still fail. It has only what the reply needs, because the
/// matches may be a million.
#[derive(Debug)]
enum Outcomes {
    /// A legacy path replies with the result at its last match. Without one, nothing has changed.
    Last(Option<Outcome>),
    /// The number of results, and their replies.
    List(usize, Vec<u8>),
    /// In RESP2, numbers are the text of an array. It lacks its last bracket.
    Text(Vec<u8>),
    /// No client waits here.
    Discarded,
}

impl Outcomes {
    fn new(target: &Target<'_>, kind: Kind, reply: &Reply<'_>) -> Self {
        match (kind, reply.proto()) {
            (Kind::Number, Proto::Resp3) => Self::List(0, Vec::new()),
            _ if target.is_legacy() => Self::Last(None),
            _ if reply.is_nowhere() => Self::Discarded,
            (Kind::Number, Proto::Resp2) => Self::Text(b"[".into()),
            _ => Self::List(0, Vec::new()),
        }
    }

    fn add(&mut self, outcome: Outcome, proto: Proto) {
        match self {
            Self::Last(_) if matches!(outcome, Outcome::Skipped) => {}
            Self::Last(last) => *last = Some(outcome),
            Self::List(count, replies) => {
                *count += 1;
                outcome.put(&mut Reply::new(replies, proto));
            }
            Self::Text(text) => {
                text.extend((text.len() > 1).then_some(b','));
                text.extend(outcome.text().expect("it is a number, or skipped"));
            }
            Self::Discarded => {}
        }
    }

    /// Returns whether there was something to reply with.
    fn put(self, reply: &mut Reply<'_>) -> bool {
        match self {
            Self::Last(None) => return false,
            Self::Last(Some(last)) => match last.text() {
                Some(text) => reply.bulk(&text),
                None => last.put(reply),
            },
            Self::List(count, replies) => {
                reply.array(count);
                reply.raw(&replies);
            }
            Self::Text(mut text) => {
                text.push(b']');
                reply.bulk(&text);
            }
            Self::Discarded => {}
        }
        true
    }
}

/// Lets `change` change each match of a kind, and replies with the results.
fn change_each<'a, 'new>(
    args: &Args<'a>,
    apply: Apply<'_>,
    target: &Target<'a>,
    kind: Kind,
    reply: &mut Reply<'_>,
    mut change: impl FnMut(Value<'_>, &mut Edit<'new>, &mut Steps) -> Result<Outcome, Stop<'a>>,
) -> Done<'a> {
    let mut outcomes = Outcomes::new(target, kind, reply);
    Write::run(args, apply, |write| {
        let max = write.unclaimed();
        write.returned = write.edit(args.at(1), |root, edit, steps| {
            let mut returned = 0;
            for value in target.path.select(root, steps)?.values() {
                let is_of_kind = value.kind() == kind;
                let outcome =
                    if is_of_kind { change(value, edit, steps)? } else { Outcome::Skipped };
                returned += outcome.bytes();
                if returned > max {
                    // The claim fails, so nothing is stored.
                    break;
                }
                outcomes.add(outcome, reply.proto());
            }
            Ok(returned)
        })?;
        Ok(())
    })?;
    if outcomes.put(reply) { Ok(()) } else { Err(target.lacks(kind)) }
}

/// JSON.ARRAPPEND key path value [value ...].
fn arrappend<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    insert(None, args, apply, reply)
}

/// JSON.ARRINSERT key path index value [value ...].
fn arrinsert<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    insert(Some(integer(args.at(3))?), args, apply, reply)
}

fn insert<'a>(
    index: Option<i64>,
    args: &Args<'a>,
    apply: Apply<'_>,
    reply: &mut Reply<'_>,
) -> Done<'a> {
    afford_arguments(args, &apply)?;
    let target = Target::parse(args.at(2), apply.edition())?;
    let first = if index.is_some() { 4 } else { 3 };
    let elements = Document::parse_all(args.iter().skip(first))?;
    change_each(args, apply, &target, Kind::Array, reply, |array, edit, steps| {
        let len = array.count(steps)?;
        let at = index.map_or(Some(len), |index| position(index, len));
        let at = at.filter(|at| *at <= len).ok_or(OUT_OF_BOUNDS)?;
        let before = if at < len { array.child(at, steps)? } else { None };
        edit.insert(array, before, &elements)?;
        Ok(Outcome::Length(len + args.len() - first))
    })
}

/// JSON.ARRPOP key [path [index]]. An index outside of an array names the nearest end.
fn arrpop<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    if args.len() > 4 {
        return Err(Stop::Arity);
    }
    afford_arguments(args, &apply)?;
    let target = Target::parse(args.get(2).unwrap_or(Target::DEFAULT), apply.edition())?;
    let index = args.get(3).map_or(Ok(-1), integer)?;
    change_each(args, apply, &target, Kind::Array, reply, |array, edit, steps| {
        let len = array.count(steps)?;
        let at = position(index, len).unwrap_or(0).min(len.saturating_sub(1));
        let element = array.child(at, steps)?;
        edit.remove(Matches::within(array, element));
        Ok(Outcome::Popped(element.map(|element| element.text().into_owned())))
    })
}

/// JSON.ARRTRIM key path start stop. The range includes `stop`. An index before the start names
/// the first element, but the earlier edition keeps nothing then.
fn arrtrim<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    afford_arguments(args, &apply)?;
    let target = Target::parse(args.at(2), apply.edition())?;
    let start = integer(args.at(3))?;
    let stop = integer(args.at(4))?;
    let first = (apply.edition() == Edition::Current).then_some(0);
    change_each(args, apply, &target, Kind::Array, reply, |array, edit, steps| {
        let len = array.count(steps)?;
        let start = position(start, len).unwrap_or(0);
        let end = position(stop, len).or(first).map_or(0, |last| len.min(last + 1));
        edit.keep(array, start..end, steps)?;
        Ok(Outcome::Length(end.saturating_sub(start)))
    })
}

/// JSON.STRAPPEND key [path] value.
fn strappend<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    afford_arguments(args, &apply)?;
    let target = match args.len() {
        3 => Target::parse(Target::DEFAULT, apply.edition())?,
        4 => Target::parse(args.at(2), apply.edition())?,
        _ => return Err(Stop::Arity),
    };
    let suffix = Document::parse(args.at(args.len() - 1))?;
    let added = suffix.value().string().ok_or_else(|| wrong_kind(Kind::String, suffix.value()))?;
    change_each(args, apply, &target, Kind::String, reply, |string, edit, steps| {
        edit.append(string, &suffix);
        Ok(Outcome::Length(string_len(string, steps)? + added.len()))
    })
}

/// JSON.TOGGLE key path.
fn toggle<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    afford_arguments(args, &apply)?;
    let target = Target::parse(args.at(2), apply.edition())?;
    change_each(args, apply, &target, Kind::Boolean, reply, |old, edit, _| {
        let new = !old.is_true();
        edit.replace(old, text_of(new));
        Ok(Outcome::Boolean(new))
    })
}

fn text_of(boolean: bool) -> &'static [u8] {
    if boolean { b"true" } else { b"false" }
}

/// JSON.NUMINCRBY key path value.
fn numincrby<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    calculate(Number::checked_add, args, apply, reply)
}

/// JSON.NUMMULTBY key path value.
fn nummultby<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    calculate(Number::checked_mul, args, apply, reply)
}

fn calculate<'a>(
    operation: fn(Number, Number) -> Option<Number>,
    args: &Args<'a>,
    apply: Apply<'_>,
    reply: &mut Reply<'_>,
) -> Done<'a> {
    afford_arguments(args, &apply)?;
    let target = Target::parse(args.at(2), apply.edition())?;
    let operand = Document::parse(args.at(3))?;
    let operand = operand.value().number().ok_or(wrong_kind(Kind::Number, operand.value()))?;
    change_each(args, apply, &target, Kind::Number, reply, |old, edit, steps| {
        steps.spend(Number::STEPS)?;
        let new = old.number().and_then(|old| operation(old, operand)).ok_or(OVERFLOW)?;
        edit.replace(old, &new.to_text());
        Ok(Outcome::Number(new))
    })
}
