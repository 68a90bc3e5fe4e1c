//! The writes that set and remove values of any kind.

use alloc::vec::Vec;

use driftless_json::{Document, Edit, Kind, Place, Steps, Value};

use crate::command::edition::Edition;
use crate::command::run::{Apply, Done, Stop};
use crate::command::spec::access::{DELETE, RW, UPDATE};
use crate::command::spec::{Argument, EDIT, KEY, KeySpec, Spec};
use crate::command::texts;
use crate::command::types::json::fault::NOT_AT_ROOT;
use crate::command::types::json::target::Target;
use crate::command::types::json::work::{Write, afford_arguments};
use crate::command::types::json::{KEY_AND_PATH, PATH, VALUE, growing, writing};
use crate::resp::{Args, Reply};

const REMOVE: &[KeySpec] = &[KeySpec::one(1, RW | DELETE)];
const CONDITION: Argument =
    Argument::one_of("condition", &[Argument::word("nx", "NX"), Argument::word("xx", "XX")]);

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] =
    &[
        writing("json.clear", -2, clear, "Empties arrays and objects, and sets numbers to 0.")
            .keys(EDIT)
            .arguments(KEY_AND_PATH),
        writing("json.del", -2, del, "Deletes values.").keys(REMOVE).arguments(KEY_AND_PATH),
        writing("json.forget", -2, del, "Deletes values, like JSON.DEL.")
            .event("json.del")
            .keys(REMOVE)
            .arguments(KEY_AND_PATH),
        growing("json.merge", 4, merge, "Merges a patch into values.")
            .keys(EDIT)
            .arguments(&[KEY, PATH, VALUE]),
        growing("json.mset", -4, mset, "Sets values in several documents, atomically.")
            .keys(&[KeySpec::rest(1, 3, RW | UPDATE)])
            .arguments(&[Argument::block("triplet", &[KEY, PATH, VALUE]).multiple()]),
        growing("json.set", -4, set, "Sets a document, or values within it.")
            .keys(EDIT)
            .arguments(&[KEY, PATH, VALUE, CONDITION.optional()]),
    ];

const NO_ELEMENT: &str = "ERR array index out of range";
const NO_PLACE: &str = "ERR wrong static path";

/// What happens to the values that a path matches, and if it has no match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    Set,
    OnlyNew,
    OnlyExisting,
    Merge,
}

/// The three arguments that give a value its place.
struct Assignment<'a> {
    name: &'a [u8],
    target: Target<'a>,
    value: Document,
}

impl<'a> Assignment<'a> {
    fn parse(args: &Args<'a>, at: usize, edition: Edition) -> Result<Self, Stop<'a>> {
        let target = Target::parse(args.at(at + 1), edition)?;
        Ok(Self { name: args.at(at), target, value: Document::parse(args.at(at + 2))? })
    }

    /// Returns whether the value has found a place.
    fn draft(self, mode: Mode, write: &mut Write<'a, '_>) -> Result<bool, Stop<'a>> {
        let Self { name, target: Target { path, .. }, value } = self;
        match (write.exists(name)?, path.is_root(), mode) {
            (false, _, Mode::OnlyExisting) | (true, true, Mode::OnlyNew) => Ok(false),
            (false, false, _) => Err(NOT_AT_ROOT.into()),
            (false, true, _) | (true, true, Mode::Set | Mode::OnlyExisting) => {
                write.replace(name, value)?;
                Ok(true)
            }
            (true, ..) => write.edit(name, |root, edit, steps| {
                let matches = path.select(root, steps)?;
                match (matches.is_empty(), mode) {
                    (true, Mode::OnlyExisting) | (false, Mode::OnlyNew) => return Ok(false),
                    (true, _) => return add(root, &path.place(), &value, edit, steps),
                    (false, Mode::Merge) => edit.merge(matches, &value, steps)?,
                    (false, _) => matches.values().try_for_each(|old| edit.set(old, &value))?,
                }
                Ok(true)
            }),
        }
    }
}

/// Adds a member, if the path names one in an object that exists.
fn add(
    root: Value<'_>,
    place: &Place<'_>,
    value: &Document,
    edit: &mut Edit<'_>,
    steps: &mut Steps,
) -> Result<bool, Stop<'static>> {
    match place {
        Place::Member { parent, name } => {
            let object =
                parent.select(root, steps)?.values().last().filter(|it| it.kind() == Kind::Object);
            Ok(object.map(|object| edit.add(object, name, value)).transpose()?.is_some())
        }
        Place::Element => Err(NO_ELEMENT.into()),
        _ => Err(NO_PLACE.into()),
    }
}

/// JSON.SET key path value [NX | XX].
fn set<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let mode = match args.get(4) {
        None => Mode::Set,
        Some(word) if args.len() == 5 && word.eq_ignore_ascii_case(b"NX") => Mode::OnlyNew,
        Some(word) if args.len() == 5 && word.eq_ignore_ascii_case(b"XX") => Mode::OnlyExisting,
        Some(_) => return Err(texts::SYNTAX.into()),
    };
    assign(mode, args, apply, reply)
}

/// JSON.MERGE key path value.
fn merge<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    assign(Mode::Merge, args, apply, reply)
}

fn assign<'a>(mode: Mode, args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    afford_arguments(args, &apply)?;
    let assignment = Assignment::parse(args, 1, apply.edition())?;
    if Write::run(args, apply, |write| assignment.draft(mode, write))? {
        reply.ok();
    } else {
        reply.null();
    }
    Ok(())
}

/// JSON.MSET key path value [key path value ...]. It sets all values or none.
fn mset<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    if args.len() % 3 != 1 {
        return Err(Stop::Arity);
    }
    afford_arguments(args, &apply)?;
    let edition = apply.edition();
    let places = (1..args.len()).step_by(3);
    // A parsed path is far larger than its text, so only the values are kept.
    let values = places.clone().map(|at| Assignment::parse(args, at, edition).map(|it| it.value));
    let values: Vec<_> = values.collect::<Result<_, _>>()?;
    Write::run(args, apply, |write| {
        places.zip(values).try_for_each(|(at, value)| {
            let target = Target::parse(args.at(at + 1), edition)?;
            let absent = target.absent();
            let assignment = Assignment { name: args.at(at), target, value };
            assignment.draft(Mode::Set, write)?.then_some(()).ok_or(absent)
        })
    })?;
    reply.ok();
    Ok(())
}

/// JSON.DEL key [path], and JSON.FORGET.
fn del<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    afford_arguments(args, &apply)?;
    let name = args.at(1);
    let path = Target::last(args, 2, apply.edition())?.path;
    let count = Write::run(args, apply, |write| {
        if !write.exists(name)? {
            return Ok(0);
        }
        if path.is_root() {
            write.remove(name);
            return Ok(1);
        }
        write.edit(name, |root, edit, steps| Ok(edit.remove(path.select(root, steps)?)))
    })?;
    reply.count(count as u64);
    Ok(())
}

/// JSON.CLEAR key [path].
fn clear<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    afford_arguments(args, &apply)?;
    let path = Target::last(args, 2, apply.edition())?.path;
    let count = Write::run(args, apply, |write| {
        write.edit(args.at(1), |root, edit, steps| {
            for value in path.select(root, steps)?.values() {
                if let Some(cleared) =
                    cleared(value).filter(|it| it.len() != value.size() || **it != *value.text())
                {
                    edit.replace(value, cleared);
                }
            }
            Ok(edit.count())
        })
    })?;
    reply.count(count as u64);
    Ok(())
}

fn cleared(value: Value<'_>) -> Option<&'static [u8]> {
    match value.kind() {
        Kind::Array => Some(b"[]"),
        Kind::Object => Some(b"{}"),
        Kind::Number => Some(b"0"),
        Kind::Null | Kind::Boolean | Kind::String => None,
    }
}
