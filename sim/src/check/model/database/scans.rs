//! SCAN and its relatives, and their patterns.

use std::cmp::Ordering;

use super::args::{Args, Parsed, SYNTAX, require};
use super::value::{Hash, Set, SortedSet, Type};
use super::{Commands, Expected, Keys, Outcome};

pub(super) const COMMANDS: Commands = &[
    ("hscan", |args, keys| {
        scan_value(args, keys, &["NOVALUES"], |hash: Hash| {
            hash.into_iter()
                .map(|(name, field)| (name, Some(Expected::Bulk(field.value))))
                .collect()
        })
    }),
    ("keyrange", key_range),
    ("scan", scan),
    ("sscan", |args, keys| {
        scan_value(args, keys, &[], |set: Set| set.into_iter().map(|it| (it, None)).collect())
    }),
    ("zscan", |args, keys| {
        scan_value(args, keys, &[], |set: SortedSet| {
            set.into_iter().map(|(name, score)| (name, Some(Expected::Near(score, 0.0)))).collect()
        })
    }),
];

/// Names, each with what follows it in the reply.
type Elements = Vec<(Vec<u8>, Option<Expected>)>;

struct Options<'a> {
    pattern: &'a [u8],
    kind: Option<&'a [u8]>,
    has_values: bool,
}

impl<'a> Options<'a> {
    fn parse(mut args: Args<'a>, known: &[&str]) -> Parsed<Self> {
        let mut options = Self { pattern: b"*", kind: None, has_values: true };
        while let Some(option) = args.option() {
            match option.as_str() {
                "MATCH" => options.pattern = args.word()?,
                "COUNT" => require(args.integer()? > 0, SYNTAX)?,
                "TYPE" if known.contains(&"TYPE") => options.kind = Some(args.word()?),
                "NOVALUES" if known.contains(&"NOVALUES") => options.has_values = false,
                "NOVALUES" => return Err("ERR"),
                _ => return Err(SYNTAX),
            }
        }
        Ok(options)
    }

    fn page(&self, elements: Elements, begins: bool) -> Expected {
        let matching = elements.into_iter().filter(|(name, _)| is_match(self.pattern, name));
        let row = |(name, value): (_, Option<_>)| {
            [Expected::Bulk(name)].into_iter().chain(value.filter(|_| self.has_values)).collect()
        };
        Expected::Page(matching.map(row).collect(), begins)
    }
}

/// Whether a cursor is the first one.
fn cursor(args: &mut Args<'_>) -> Parsed<bool> {
    let text = String::from_utf8_lossy(args.word()?);
    let number = if text.is_empty() { Ok(0) } else { text.trim_start_matches('-').parse::<u64>() };
    number.map(|number| number == 0).map_err(|_| "ERR invalid cursor")
}

fn scan(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let begins = cursor(&mut args)?;
    let options = Options::parse(args, &["TYPE"])?;
    let is_wanted =
        |name: &str| options.kind.is_none_or(|it| it.eq_ignore_ascii_case(name.as_bytes()));
    let wanted = keys.all().filter(|(_, item)| is_wanted(item.value.type_name()));
    Ok(options.page(wanted.map(|(name, _)| (name.clone(), None)).collect(), begins))
}

/// All names of the range. Only the judge knows which of them a page across partitions needs.
fn key_range(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let min = args.word()?;
    let max = args.word()?;
    let is_bound = |word: &[u8]| matches!(word, b"-" | b"+" | [b'[' | b'(', ..]);
    require(is_bound(min) && is_bound(max), "ERR min or max not valid string range item")?;
    if !args.is_empty() {
        require(args.len() == 2 && args.take("LIMIT"), SYNTAX)?;
        require(matches!(args.integer(), Ok(1..=10_000)), "ERR LIMIT")?;
    }
    let allows = |bound: &[u8], name: &[u8], side: Ordering| match bound {
        b"-" => side.is_gt(),
        b"+" => side.is_lt(),
        _ => name.cmp(&bound[1..]) == side || bound[0] == b'[' && *name == bound[1..],
    };
    let names = keys.all().map(|(name, _)| name);
    let within =
        names.filter(|it| allows(min, it, Ordering::Greater) && allows(max, it, Ordering::Less));
    Ok(Expected::Page(Expected::singles(within), true))
}

fn scan_value<T: Type>(
    mut args: Args<'_>,
    keys: &Keys<'_>,
    known: &[&str],
    elements: fn(T) -> Elements,
) -> Outcome {
    let name = args.word()?;
    let begins = cursor(&mut args)?;
    let Some(value) = keys.find(name)? else { return Ok(Expected::Page(Vec::new(), begins)) };
    Ok(Options::parse(args, known)?.page(elements(value), begins))
}

/// Whether a name matches a pattern with `*`, `?`, `[a-c]`, `[^a]` and `\`.
pub(crate) fn is_match(pattern: &[u8], name: &[u8]) -> bool {
    match (pattern, name) {
        ([], _) => name.is_empty(),
        ([b'*', rest @ ..], _) => (0..=name.len()).any(|skip| is_match(rest, &name[skip..])),
        (_, []) => false,
        ([b'?', rest @ ..], [_, name @ ..]) => is_match(rest, name),
        ([b'[', class @ ..], [byte, name @ ..]) => {
            let negated = class.strip_prefix(b"^");
            let (is_within, rest) = in_class(negated.unwrap_or(class), *byte);
            is_within != negated.is_some() && is_match(rest, name)
        }
        ([b'\\', own, rest @ ..] | [own, rest @ ..], [byte, name @ ..]) => {
            own == byte && is_match(rest, name)
        }
    }
}

/// Whether a class has a byte, and the pattern behind the class.
fn in_class(class: &[u8], byte: u8) -> (bool, &[u8]) {
    let (has, rest) = match class {
        [] => return (false, class),
        [b'\\', own, rest @ ..] => (*own == byte, rest),
        [b']', rest @ ..] => return (false, rest),
        [from, b'-', to, rest @ ..] => ((from.min(to)..=from.max(to)).contains(&&byte), rest),
        [own, rest @ ..] => (*own == byte, rest),
    };
    let (later, rest) = in_class(rest, byte);
    (has || later, rest)
}
