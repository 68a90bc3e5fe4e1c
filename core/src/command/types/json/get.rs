//! The reads that reply with JSON text.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use driftless_json::{Layout, Limit, Matches, PATH_BYTES_MAX, Steps, Value, quote};

use crate::command::edition::Edition;
use crate::command::run::{Done, Stop, View};
use crate::command::spec::access::{ACCESS, RO};
use crate::command::spec::{Argument, KEY, KeySpec, Places, Spec};
use crate::command::texts;
use crate::command::types::json::target::Target;
use crate::command::types::json::work::Read;
use crate::command::types::json::{PATH, reading};
use crate::resp::{Args, Reply};

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    reading("json.get", -2, get, "Returns the values at some paths as JSON.").arguments(&[
        KEY,
        Argument::string("indent").after("INDENT").optional(),
        Argument::string("newline").after("NEWLINE").optional(),
        Argument::string("space").after("SPACE").optional(),
        PATH.optional().multiple(),
    ]),
    reading("json.mget", -3, mget, "Returns the values at a path of several documents.")
        .keys(&[KeySpec::new(Places::Range { first: 1, last: -2, step: 1 }, RO | ACCESS)])
        .arguments(&[KEY.multiple(), PATH]),
];

/// A parsed path is far larger than its text.
const LONG_PATHS: &str = "ERR the paths are longer than 64 KB together";

const FORMATS: [&str; 4] = ["STRING", "STRINGS", "EXPAND", "EXPAND1"];
const NO_FORMAT: &str = "ERR the option FORMAT is not supported";

/// JSON.GET key [INDENT indent] [NEWLINE newline] [SPACE space] [path ...].
fn get<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    Read::run(args, view, reply, |read, reply| {
        let (layout, targets) = options_of_get(args, view.edition)?;
        let Some(document) = read.document(args.at(1))? else {
            reply.null();
            return Ok(());
        };
        let mut text = Text { bytes: Vec::new(), steps: &mut read.steps, reply };
        match &targets[..] {
            [root] if root.is_legacy() && root.path.is_root() => text.send_as(document, layout)?,
            [target] => {
                text.add_matches(document, target, target.is_legacy())?;
                text.send(layout)?;
            }
            _ => {
                text.add_object(document, &targets)?;
                text.send(layout)?;
            }
        }
        Ok(())
    })
}

/// The layout, and the paths, of which there is at least one.
fn options_of_get<'a>(
    args: &Args<'a>,
    edition: Edition,
) -> Result<(Layout<'a>, Vec<Target<'a>>), Stop<'a>> {
    let mut layout = Layout::default();
    let mut targets = Vec::new();
    let mut headroom = PATH_BYTES_MAX;
    let mut words = args.iter().skip(2).peekable();
    while let Some(word) = words.next() {
        let is = |option: &str| word.eq_ignore_ascii_case(option.as_bytes());
        if is("INDENT") {
            layout.indent = words.next().ok_or(texts::SYNTAX)?;
        } else if is("NEWLINE") {
            layout.newline = words.next().ok_or(texts::SYNTAX)?;
        } else if is("SPACE") {
            layout.space = words.next().ok_or(texts::SYNTAX)?;
        } else if is("FORMAT") && words.peek().copied().is_some_and(is_format) {
            return Err(NO_FORMAT.into());
        } else if !is("NOESCAPE") {
            targets.push(Target::parse(word, edition)?);
            headroom = headroom.checked_sub(word.len()).ok_or(LONG_PATHS)?;
        }
    }
    if targets.is_empty() {
        targets.push(Target::parse(Target::DEFAULT, edition)?);
    }
    Ok((layout, targets))
}

/// Before any other word, `format` is the name of a member.
fn is_format(word: &[u8]) -> bool {
    FORMATS.iter().any(|format| word.eq_ignore_ascii_case(format.as_bytes()))
}

/// JSON.MGET key [key ...] path. A key of another type counts as missing.
fn mget<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    Read::run(args, view, reply, |read, reply| {
        let last = args.len() - 1;
        let target = Target::parse(args.at(last), view.edition)?;
        reply.array(last - 1);
        for at in 1..last {
            let matches = match read.select(args.at(at), &target.path) {
                Err(Stop::Error(texts::WRONG_TYPE)) => None,
                matches => matches?,
            };
            let mut text = Text { bytes: Vec::new(), steps: &mut read.steps, reply };
            match (matches.as_ref().and_then(Matches::first), &matches, target.is_legacy()) {
                (_, None, _) | (None, _, true) => reply.null(),
                (Some(first), _, true) => text.send_as(first, Layout::default())?,
                (_, Some(all), false) => {
                    text.add_list(all)?;
                    text.send(Layout::default())?;
                }
            }
            if reply.is_full() {
                break;
            }
        }
        Ok(())
    })
}

/// The text of one string in a reply. It stops growing when the reply has no room for it.
struct Text<'t, 'r> {
    bytes: Vec<u8>,
    steps: &'t mut Steps,
    reply: &'t mut Reply<'r>,
}

impl Text<'_, '_> {
    /// Adds an object with a member for each different path. One `$` path makes all values lists.
    fn add_object<'a>(&mut self, document: Value<'_>, targets: &[Target<'a>]) -> Done<'a> {
        let is_legacy = targets.iter().all(Target::is_legacy);
        let mut seen = BTreeSet::new();
        for (at, target) in targets.iter().filter(|it| seen.insert(it.text)).enumerate() {
            let mut name = Vec::from(if at == 0 { b"{" } else { b"," });
            quote(&String::from_utf8_lossy(target.text), &mut name);
            name.push(b':');
            self.add(&name)?;
            self.add_matches(document, target, is_legacy)?;
        }
        Ok(self.add(b"}")?)
    }

    /// Adds the list of all matches, or only the first one.
    fn add_matches<'a>(
        &mut self,
        document: Value<'_>,
        target: &Target<'a>,
        first: bool,
    ) -> Done<'a> {
        let matches = target.path.select(document, self.steps)?;
        if first {
            Ok(self.add_value(matches.first().ok_or(target.absent())?)?)
        } else {
            Ok(self.add_list(&matches)?)
        }
    }

    fn add_list(&mut self, matches: &Matches<'_>) -> Result<(), Limit> {
        let len: usize = matches.values().map(|value| value.size() + 1).sum();
        if self.reserve(len.max(1) + 1)? {
            Value::put_array(matches.values(), &mut self.bytes);
        }
        Ok(())
    }

    fn add_value(&mut self, value: Value<'_>) -> Result<(), Limit> {
        if self.reserve(value.size())? {
            value.put(&mut self.bytes);
        }
        Ok(())
    }

    fn add(&mut self, chunk: &[u8]) -> Result<(), Limit> {
        if self.reserve(chunk.len())? {
            self.bytes.extend_from_slice(chunk);
        }
        Ok(())
    }

    /// Whether the reply takes this many more bytes.
    fn reserve(&mut self, bytes: usize) -> Result<bool, Limit> {
        let takes = self.reply.takes(self.bytes.len().saturating_add(bytes));
        if takes {
            self.steps.write(bytes)?;
            self.bytes.reserve(bytes);
        }
        Ok(takes)
    }

    /// Replies with all that was added.
    fn send(mut self, layout: Layout<'_>) -> Result<(), Limit> {
        let text = core::mem::take(&mut self.bytes);
        self.send_as(Value::root(&text), layout)
    }

    /// Replies with one value.
    fn send_as(mut self, value: Value<'_>, layout: Layout<'_>) -> Result<(), Limit> {
        if layout == Layout::default() {
            self.steps.write(value.size())?;
            self.reply.bulk_of(value.size(), |out| value.put(out));
            return Ok(());
        }
        self.steps.allow(value.size());
        self.steps.take(value.size() * Layout::STEPS_PER_BYTE)?;
        let text = &value.text();
        if self.reserve(layout.printed_len(text))? {
            layout.print(text, &mut self.bytes);
            self.reply.bulk(&self.bytes);
        }
        Ok(())
    }
}
