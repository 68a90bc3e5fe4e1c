//! The commands that read documents.

use serde_json::Value as Json;

use super::super::args::{ARITY, Args, Parsed, require};
use super::super::{Bytes, Commands, Expected, Keys, Outcome};
use super::path::Path;
use super::text::{Layout, compact, levels};
use super::{ERR, WRONG_VALUE, last_path, path, value};

/// The most levels that JSON.RESP returns, by `docs/limits.md`.
const RESP_LEVELS: usize = 24;

pub(in super::super) const COMMANDS: Commands = &[
    ("json.arrindex", index_of),
    ("json.arrlen", |args, keys| {
        let count = |it: &Json| Some(Expected::count(it.as_array()?.len()));
        describe(args, keys, count, Legacy { unmatched: Err(ERR), mismatch: ERR })
    }),
    ("json.debug|memory", |mut args, keys| {
        let name = args.word()?;
        let path = last_path(args)?;
        let size = |it: &Json| Some(Expected::count(compact(it).len()));
        match keys.document(name)? {
            Some(root) => Legacy { unmatched: Err(ERR), mismatch: ERR }.reply(&path, &root, size),
            None => Ok(if path.is_legacy { Expected::count(0) } else { Expected::array([]) }),
        }
    }),
    ("json.get", get),
    ("json.mget", get_many),
    ("json.objkeys", |args, keys| {
        let names = |it: &Json| Some(Expected::strings(it.as_object()?.keys()));
        describe(args, keys, names, Legacy { unmatched: Ok(Expected::Null), mismatch: ERR })
    }),
    ("json.objlen", |args, keys| {
        let count = |it: &Json| Some(Expected::count(it.as_object()?.len()));
        describe(args, keys, count, Legacy { unmatched: Ok(Expected::Null), mismatch: WRONG_VALUE })
    }),
    ("json.resp", |mut args, keys| {
        let name = args.word()?;
        let path = last_path(args)?;
        let Some(root) = keys.document(name)? else { return Ok(Expected::Null) };
        let mut shown = path.select(&root);
        shown.truncate(if path.is_legacy { 1 } else { usize::MAX });
        require(shown.iter().all(|(_, value)| levels(value) <= RESP_LEVELS), ERR)?;
        Legacy { unmatched: Err(ERR), mismatch: ERR }.reply(&path, &root, |it| Some(resp(it)))
    }),
    ("json.strlen", |args, keys| {
        let count = |it: &Json| Some(Expected::count(it.as_str()?.len()));
        describe(args, keys, count, Legacy { unmatched: Err(ERR), mismatch: WRONG_VALUE })
    }),
    ("json.type", type_of),
];

/// The replies to a legacy path without a match, and to one whose match has another type.
struct Legacy {
    unmatched: Outcome,
    mismatch: &'static str,
}

impl Legacy {
    /// Tells of each match, or of the first one. `tell` has nothing for a value of another type.
    fn reply(self, path: &Path, root: &Json, tell: impl Fn(&Json) -> Option<Expected>) -> Outcome {
        let mut replies = path.select(root).into_iter().map(|(_, value)| tell(value));
        if path.is_legacy {
            replies.next().map_or(self.unmatched, |first| first.ok_or(self.mismatch))
        } else {
            Ok(Expected::array(replies.map(|it| it.unwrap_or(Expected::Null))))
        }
    }
}

fn describe(
    mut args: Args<'_>,
    keys: &Keys<'_>,
    tell: fn(&Json) -> Option<Expected>,
    legacy: Legacy,
) -> Outcome {
    let name = args.word()?;
    let path = last_path(args)?;
    match keys.document(name)? {
        Some(root) => legacy.reply(&path, &root, tell),
        None if path.is_legacy => Ok(Expected::Null),
        None => Err(ERR),
    }
}

fn type_of(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let path = last_path(args)?;
    let tell = |value: &Json| {
        Some(Expected::bulk(match value {
            Json::Null => "null",
            Json::Bool(_) => "boolean",
            Json::Number(number) if number.is_f64() => "number",
            Json::Number(_) => "integer",
            Json::String(_) => "string",
            Json::Array(_) => "array",
            Json::Object(_) => "object",
        }))
    };
    let legacy = Legacy { unmatched: Ok(Expected::Null), mismatch: ERR };
    let root = keys.document(name)?;
    let reply = root.map_or(Ok(Expected::Null), |root| legacy.reply(&path, &root, tell))?;
    Ok(Expected::by_protocol(reply.clone(), Expected::array([reply])))
}

fn index_of(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    require(args.len() <= 5, ARITY)?;
    let name = args.word()?;
    let path = path(&mut args)?;
    let wanted = value(&mut args)?;
    let mut bound = || if args.is_empty() { Ok(0) } else { args.integer() };
    let start = bound()?;
    let end = bound()?;
    let search = |array: &Json| {
        let elements = array.as_array()?;
        let from_start = |at: i64| if at < 0 { at + elements.len() as i64 } else { at };
        let range = from_start(start)..if end == 0 { i64::MAX } else { from_start(end) };
        // The lengths tell -0.0 from 0.0.
        let is_wanted = |it: &Json| *it == wanted && compact(it).len() == compact(&wanted).len();
        let found = (0..).zip(elements).find(|(at, it)| range.contains(at) && is_wanted(it));
        Some(Expected::Integer(found.map_or(-1, |(at, _)| at)))
    };
    let root = keys.document(name)?.ok_or(ERR)?;
    Legacy { unmatched: Err(ERR), mismatch: WRONG_VALUE }.reply(&path, &root, search)
}

pub(super) fn resp(value: &Json) -> Expected {
    let behind = |mark, all: Vec<_>| Expected::array([vec![Expected::Status(mark)], all].concat());
    match value {
        Json::Null => Expected::Null,
        Json::Bool(truth) => Expected::Status(if *truth { "true" } else { "false" }),
        Json::Number(number) if let Some(integer) = number.as_i64() => Expected::Integer(integer),
        Json::Number(number) => Expected::Double(number.as_f64().expect("each number has a float")),
        Json::String(string) => Expected::bulk(string),
        Json::Array(all) => behind("[", all.iter().map(resp).collect()),
        Json::Object(all) => behind(
            "{",
            all.iter().flat_map(|(name, it)| [Expected::bulk(name), resp(it)]).collect(),
        ),
    }
}

/// The first match, or the list of all.
fn found(path: &Path, root: &Json, is_legacy: bool) -> Parsed<Json> {
    let mut all = path.select(root).into_iter().map(|(_, value)| value.clone());
    if is_legacy { all.next().ok_or(ERR) } else { Ok(all.collect()) }
}

fn get(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.word()?;
    let mut layout = Layout::default();
    let mut paths = Vec::new();
    let string = |word: &[u8]| String::from_utf8_lossy(word).into_owned();
    while let Some(word) = args.rest().first() {
        if args.take("INDENT") {
            layout.indent = string(args.word()?);
        } else if args.take("NEWLINE") {
            layout.newline = string(args.word()?);
        } else if args.take("SPACE") {
            layout.space = string(args.word()?);
        } else if !args.take("NOESCAPE") {
            paths.push((string(word), path(&mut args)?));
        }
    }
    let Some(root) = keys.document(name)? else { return Ok(Expected::Null) };
    let is_legacy = paths.iter().all(|(_, path)| path.is_legacy);
    let shown = match &paths[..] {
        [] => root,
        [(_, path)] => found(path, &root, is_legacy)?,
        _ => {
            let member = |(text, path)| Ok((text, found(&path, &root, is_legacy)?));
            paths.into_iter().map(member).collect::<Parsed<_>>()?
        }
    };
    Ok(Expected::bulk(layout.print(&shown, 0)))
}

fn get_many(args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let (names, last) = args.rest().split_at(args.len() - 1);
    let path = last_path(Args::new(last))?;
    let text = |name: &Bytes| {
        let root = keys.document(name).ok()??;
        found(&path, &root, path.is_legacy).ok().map(|it| compact(&it))
    };
    Ok(Expected::array(names.iter().map(text).map(Expected::maybe)))
}
