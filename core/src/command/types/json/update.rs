//! The writes that change values of one kind, and reply for each match.

use alloc::vec::Vec;

use driftless_json::{Document, Edit, Kind, Number, Steps, Value, position};

use crate::command::budget::ELEMENT_BYTES;
use crate::command::numbers::integer;
use crate::command::run::{Apply, Done, Stop};
use crate::command::spec::{Argument, KEY, Spec};
use crate::command::types::json::facts::put_number;
use crate::command::types::json::fault::wrong_kind;
use crate::command::types::json::target::Target;
use crate::command::types::json::work::{Write, afford_arguments, string_len};
use crate::command::types::json::{PATH, VALUE, growing, writing};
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

    fn number(&self) -> Option<Number> {
        if let Self::Number(number) = self { Some(*number) } else { None }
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

/// The results of a write at all its matches.
struct Outcomes<'a> {
    target: Target<'a>,
    kind: Kind,
    all: Vec<Outcome>,
}

impl<'a> Outcomes<'a> {
    /// Lets `change` change each match of a kind.
    fn of<'new>(
        args: &Args<'a>,
        apply: Apply<'_>,
        target: Target<'a>,
        kind: Kind,
        mut change: impl FnMut(Value<'_>, &mut Edit<'new>, &mut Steps) -> Result<Outcome, Stop<'a>>,
    ) -> Result<Self, Stop<'a>> {
        let mut all = Vec::new();
        Write::run(args, apply, |write| {
            let most = write.unclaimed();
            write.returned = write.edit(args.at(1), |text, edit, steps| {
                let mut returned = 0;
                for value in target.path.select(text, steps)? {
                    let is_of_kind = value.kind() == kind;
                    let outcome =
                        if is_of_kind { change(value, edit, steps)? } else { Outcome::Skipped };
                    returned += outcome.bytes();
                    all.push(outcome);
                    if returned > most {
                        // The claim fails, so nothing is stored.
                        break;
                    }
                }
                Ok(returned)
            })?;
            Ok(())
        })?;
        Ok(Self { target, kind, all })
    }

    /// A legacy path replies with the result at its last match. Without one, nothing has changed.
    fn last(&self) -> Result<&Outcome, Stop<'a>> {
        let last = self.all.iter().rfind(|outcome| !matches!(outcome, Outcome::Skipped));
        last.ok_or(self.target.lacks(self.kind))
    }

    fn put(&self, reply: &mut Reply<'_>) -> Done<'a> {
        if !self.target.is_legacy() {
            self.put_all(reply);
            return Ok(());
        }
        match self.last()? {
            Outcome::Boolean(value) => reply.bulk(text_of(*value)),
            outcome => outcome.put(reply),
        }
        Ok(())
    }

    fn put_all(&self, reply: &mut Reply<'_>) {
        reply.array(self.all.len());
        self.all.iter().for_each(|outcome| outcome.put(reply));
    }

    /// Numbers are a list in RESP3, and JSON text in RESP2.
    fn put_numbers(&self, reply: &mut Reply<'_>) -> Done<'a> {
        let text = |it: &Outcome| it.number().map_or_else(|| b"null".into(), Number::to_text);
        match (reply.proto(), self.target.is_legacy()) {
            (Proto::Resp3, _) => self.put_all(reply),
            (Proto::Resp2, true) => reply.bulk(&text(self.last()?)),
            (Proto::Resp2, false) => {
                reply.bulk_with(|out| Value::put_array(self.all.iter().map(text), out));
            }
        }
        Ok(())
    }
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
    let target = Target::parse(args.at(2))?;
    let first = if index.is_some() { 4 } else { 3 };
    let elements = Document::parse_all(args.iter().skip(first))?;
    let outcomes = Outcomes::of(args, apply, target, Kind::Array, |array, edit, steps| {
        let len = array.count(steps)?;
        let at = index.map_or(Some(len), |index| position(index, len));
        let at = at.filter(|at| *at <= len).ok_or(OUT_OF_BOUNDS)?;
        let before = if at < len { array.child(at, steps)? } else { None };
        edit.insert(array, before, &elements)?;
        Ok(Outcome::Length(len + args.len() - first))
    });
    outcomes?.put(reply)
}

/// JSON.ARRPOP key [path [index]]. An index outside of an array names the nearest end.
fn arrpop<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    if args.len() > 4 {
        return Err(Stop::Arity);
    }
    afford_arguments(args, &apply)?;
    let target = Target::parse(args.get(2).unwrap_or(Target::DEFAULT))?;
    let index = args.get(3).map_or(Ok(-1), integer)?;
    let outcomes = Outcomes::of(args, apply, target, Kind::Array, |array, edit, steps| {
        let len = array.count(steps)?;
        let at = position(index, len).unwrap_or(0).min(len.saturating_sub(1));
        let element = array.child(at, steps)?;
        edit.remove(element.into_iter().collect());
        Ok(Outcome::Popped(element.map(|element| element.text().to_vec())))
    });
    outcomes?.put(reply)
}

/// JSON.ARRTRIM key path start stop. The range includes `stop`, like that of LTRIM.
fn arrtrim<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    afford_arguments(args, &apply)?;
    let target = Target::parse(args.at(2))?;
    let start = integer(args.at(3))?;
    let stop = integer(args.at(4))?;
    let outcomes = Outcomes::of(args, apply, target, Kind::Array, |array, edit, steps| {
        let len = array.count(steps)?;
        let start = position(start, len).unwrap_or(0);
        let end = position(stop, len).map_or(0, |last| len.min(last + 1));
        edit.keep(array, start..end, steps)?;
        Ok(Outcome::Length(end.saturating_sub(start)))
    });
    outcomes?.put(reply)
}

/// JSON.STRAPPEND key [path] value.
fn strappend<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    afford_arguments(args, &apply)?;
    let target = match args.len() {
        3 => Target::parse(Target::DEFAULT)?,
        4 => Target::parse(args.at(2))?,
        _ => return Err(Stop::Arity),
    };
    let suffix = Document::parse(args.at(args.len() - 1))?;
    let added = suffix.value().string().ok_or_else(|| wrong_kind(Kind::String, suffix.value()))?;
    let outcomes = Outcomes::of(args, apply, target, Kind::String, |string, edit, steps| {
        edit.append(string, &suffix);
        Ok(Outcome::Length(string_len(string, steps)? + added.len()))
    });
    outcomes?.put(reply)
}

/// JSON.TOGGLE key path.
fn toggle<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    afford_arguments(args, &apply)?;
    let target = Target::parse(args.at(2))?;
    let outcomes = Outcomes::of(args, apply, target, Kind::Boolean, |old, edit, _| {
        let new = old.text() != text_of(true);
        edit.replace(old, text_of(new));
        Ok(Outcome::Boolean(new))
    });
    outcomes?.put(reply)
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
    let target = Target::parse(args.at(2))?;
    let operand = Document::parse(args.at(3))?;
    let operand = operand.value().number().ok_or(wrong_kind(Kind::Number, operand.value()))?;
    let outcomes = Outcomes::of(args, apply, target, Kind::Number, |old, edit, steps| {
        steps.spend(Number::STEPS)?;
        let new = old.number().and_then(|old| operation(old, operand)).ok_or(OVERFLOW)?;
        edit.replace(old, new.to_text());
        Ok(Outcome::Number(new))
    });
    outcomes?.put_numbers(reply)
}
