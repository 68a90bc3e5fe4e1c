//! The commands that change documents.

use std::collections::BTreeSet;

use serde_json::{Map, Value as Json};

use super::super::args::{ARITY, Args, Parsed, positions, require};
use super::super::{Commands, Expected, Keys, Outcome};
use super::path::{Path, Spot, Step, at, select};
use super::reads::resp;
use super::text::{LEVELS, compact, levels};
use super::{ERR, WRONG_VALUE, last_path, path, value};

pub(in super::super) const COMMANDS: Commands = &[
    ("json.arrappend", |args, keys| insert(args, keys, false)),
    ("json.arrinsert", |args, keys| insert(args, keys, true)),
    ("json.arrpop", pop),
    ("json.arrtrim", trim),
    ("json.clear", clear),
    ("json.del", delete),
    ("json.forget", delete),
    ("json.merge", merge),
    ("json.mset", set_many),
    ("json.numincrby", |args, keys| calculate(args, keys, i64::checked_add, |a, b| a + b)),
    ("json.nummultby", |args, keys| calculate(args, keys, i64::checked_mul, |a, b| a * b)),
    ("json.set", set),
    ("json.strappend", append),
    ("json.toggle", toggle),
];

/// The result of a change for each match. A value of another type has none.
type Results<T> = Vec<Option<T>>;

fn spots(path: &Path, root: &Json) -> Vec<Spot> {
    path.select(root).into_iter().map(|(spot, _)| spot).collect()
}

/// The matches that lie within no other one, each once, from the last to the first.
fn outermost(spots: &[Spot]) -> impl Iterator<Item = &Spot> {
    let all = BTreeSet::from_iter(spots);
    let is_within = |spot: &Spot| spots.iter().any(|it| it != spot && spot.starts_with(it));
    all.into_iter().rev().filter(move |spot| !is_within(spot))
}

/// Changes each match once, and the inner ones first. The results are about the document as it was
/// before. After an error, nothing is changed.
fn change<T>(
    (name, path): (&[u8], &Path),
    keys: &mut Keys<'_>,
    edit: impl Fn(&mut Json) -> Option<Parsed<T>>,
) -> Parsed<Results<T>> {
    let mut root = keys.document(name)?.ok_or(ERR)?;
    let matches = path.select(&root).into_iter();
    let results = matches.map(|(_, value)| edit(&mut value.clone()).transpose());
    let results = results.collect::<Parsed<Results<T>>>()?;
    for spot in BTreeSet::from_iter(spots(path, &root)).iter().rev() {
        edit(at(&mut root, spot));
    }
    if results.iter().any(Option::is_some) {
        keys.put_document(name, &root)?;
    }
    Ok(results)
}

/// With a legacy path, it tells of the last match of the right type.
fn reply(path: &Path, results: Results<Expected>) -> Outcome {
    if path.is_legacy {
        results.into_iter().flatten().last().ok_or(ERR)
    } else {
        Ok(Expected::array(results.into_iter().map(|it| it.unwrap_or(Expected::Null))))
    }
}

fn change_arrays(
    (name, path): (&[u8], &Path),
    keys: &mut Keys<'_>,
    edit: impl Fn(&mut Vec<Json>) -> Outcome,
) -> Outcome {
    reply(path, change((name, path), keys, |value| value.as_array_mut().map(&edit))?)
}

fn insert(mut args: Args<'_>, keys: &mut Keys<'_>, has_index: bool) -> Outcome {
    let name = args.word()?;
    let path = path(&mut args)?;
    let index = has_index.then(|| args.integer()).transpose()?;
    let new: Vec<_> = (0..args.len()).map(|_| value(&mut args)).collect::<Parsed<_>>()?;
    change_arrays((name, &path), keys, |elements| {
        let len = elements.len() as i64;
        let at = index.map_or(len, |at| if at < 0 { at + len } else { at });
        require((0..=len).contains(&at), ERR)?;
        elements.splice(at as usize..at as usize, new.clone());
        Ok(Expected::count(elements.len()))
    })
}

fn pop(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let path = last_path(Args::new(args.words(args.len().min(1))?))?;
    require(args.len() <= 1, ARITY)?;
    let index = if args.is_empty() { -1 } else { args.integer()? };
    change_arrays((name, &path), keys, |elements| {
        let len = elements.len() as i64;
        let at = if index < 0 { (index + len).max(0) } else { index.min(len - 1) };
        Ok(Expected::maybe((len > 0).then(|| compact(&elements.remove(at as usize)))))
    })
}

fn trim(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let path = path(&mut args)?;
    let start = args.integer()?;
    let stop = args.integer()?;
    change_arrays((name, &path), keys, |elements| {
        let stop = stop.max(-(elements.len() as i64));
        *elements = elements[positions(start, stop, elements.len())].to_vec();
        Ok(Expected::count(elements.len()))
    })
}

fn append(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let path = last_path(Args::new(args.words(args.len() - 1)?))?;
    let Json::String(end) = value(&mut args)? else { return Err(WRONG_VALUE) };
    let results = change((name, &path), keys, |value| {
        let Json::String(string) = value else { return None };
        string.push_str(&end);
        Some(Ok(Expected::count(string.len())))
    });
    reply(&path, results?)
}

fn toggle(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let path = last_path(args)?;
    let results = change((name, &path), keys, |value| {
        let truth = !value.as_bool()?;
        *value = truth.into();
        Some(Ok(if path.is_legacy {
            Expected::bulk(truth.to_string())
        } else {
            Expected::flag(truth)
        }))
    });
    reply(&path, results?)
}

fn calculate(
    mut args: Args<'_>,
    keys: &mut Keys<'_>,
    of_integers: fn(i64, i64) -> Option<i64>,
    of_floats: fn(f64, f64) -> f64,
) -> Outcome {
    let name = args.word()?;
    let path = path(&mut args)?;
    let operand = value(&mut args)?;
    let float = operand.as_f64().ok_or(WRONG_VALUE)?;
    let results = change((name, &path), keys, |value| {
        let result = match value.as_i64().zip(operand.as_i64()) {
            Some((own, other)) => of_integers(own, other).map(Json::from),
            None => Some(Json::from(of_floats(value.as_f64()?, float))).filter(Json::is_number),
        };
        Some(result.ok_or(ERR).inspect(|result| value.clone_from(result)))
    })?;
    let all: Vec<_> = results.into_iter().map(Option::unwrap_or_default).collect();
    let text = if path.is_legacy {
        all.iter().rfind(|it| it.is_number()).map(compact)
    } else {
        Some(compact(&all.clone().into()))
    };
    let numbers = Expected::array(all.iter().map(resp));
    Ok(Expected::by_protocol(text.map_or(Expected::Error(ERR), Expected::bulk), numbers))
}

fn clear(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let path = last_path(args)?;
    let mut root = keys.document(name)?.ok_or(ERR)?;
    let mut count = 0;
    for spot in outermost(&spots(&path, &root)) {
        match at(&mut root, spot) {
            Json::Array(elements) if !elements.is_empty() => elements.clear(),
            Json::Object(members) if !members.is_empty() => members.clear(),
            value if value.is_number() && value.as_i64() != Some(0) => *value = 0.into(),
            _ => continue,
        }
        count += 1;
    }
    if count > 0 {
        keys.put_document(name, &root)?;
    }
    Ok(Expected::count(count))
}

fn delete(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let path = last_path(args)?;
    let Some(mut root) = keys.document(name)? else { return Ok(Expected::count(0)) };
    if path.steps.is_empty() {
        return Ok(Expected::flag(keys.remove(name)));
    }
    let spots = spots(&path, &root);
    outermost(&spots).for_each(|spot| remove(&mut root, spot));
    if !spots.is_empty() {
        keys.put_document(name, &root)?;
    }
    Ok(Expected::count(outermost(&spots).count()))
}

fn remove(root: &mut Json, spot: &Spot) {
    let (last, parent) = spot.split_last().expect("it is not the root");
    let mut positions = 0..;
    match at(root, parent) {
        Json::Object(members) => members.retain(|_, _| positions.next() != Some(*last)),
        array => _ = array.as_array_mut().expect("it has a child").remove(*last),
    }
}

fn set(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let path = path(&mut args)?;
    let new = value(&mut args)?;
    let must_exist = (!args.is_empty()).then(|| args.either("XX", "NX")).transpose()?;
    args.end()?;
    let exists = keys.document(name)?.map(|root| !path.select(&root).is_empty());
    if must_exist.is_some_and(|must| must != exists.unwrap_or(false)) {
        return Ok(Expected::Null);
    }
    put((name, &path), &new, keys, Json::clone_from)
}

fn set_many(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    require(args.len().is_multiple_of(3), ARITY)?;
    let mut triples = Vec::new();
    while !args.is_empty() {
        triples.push((args.word()?, path(&mut args)?, value(&mut args)?));
    }
    let before = keys.database.clone();
    let mut errors = BTreeSet::new();
    for (name, path, new) in triples {
        let outcome = put((name, &path), &new, keys, Json::clone_from);
        errors.extend(outcome.and_then(|reply| require(reply == Expected::OK, ERR)).err());
    }
    let Some(error) = errors.first() else { return Ok(Expected::OK) };
    *keys.database = before;
    require(errors.len() > 1, error)?;
    // The reference does not say which of several errors counts.
    Ok(Expected::OneOf(errors.into_iter().map(Expected::Error).collect()))
}

fn merge(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let path = path(&mut args)?;
    let patch = value(&mut args)?;
    put((name, &path), &patch, keys, apply_patch)
}

/// RFC 7396.
fn apply_patch(target: &mut Json, patch: &Json) {
    let Json::Object(patches) = patch else { return target.clone_from(patch) };
    let mut members = target.as_object().cloned().unwrap_or_else(Map::new);
    for (name, patch) in patches {
        if patch.is_null() {
            members.shift_remove(name);
        } else {
            apply_patch(members.entry(name).or_insert(Json::Null), patch);
        }
    }
    *target = members.into();
}

/// Lets `give` change each match, and the inner ones first. Without a match, the key or the member
/// that is named gets the new value as it is.
fn put(
    (name, path): (&[u8], &Path),
    new: &Json,
    keys: &mut Keys<'_>,
    give: fn(&mut Json, &Json),
) -> Outcome {
    let Some(mut root) = keys.document(name)? else {
        require(path.steps.is_empty(), ERR)?;
        return keys.put_document(name, new).map(|()| Expected::OK);
    };
    let spots = BTreeSet::from_iter(spots(path, &root));
    for spot in spots.iter().rev() {
        require(spot.len() + levels(new) <= LEVELS, ERR)?;
        give(at(&mut root, spot), new);
    }
    if spots.is_empty() {
        require(path.steps.iter().all(Step::is_single), ERR)?;
        let [parent @ .., Step::Names(names)] = &path.steps[..] else { return Err(ERR) };
        let parent = select(parent, &root, &root).pop().filter(|(_, it)| it.is_object());
        let Some((spot, _)) = parent else { return Ok(Expected::Null) };
        at(&mut root, &spot)[&names[0]] = new.clone();
    }
    keys.put_document(name, &root).map(|()| Expected::OK)
}
