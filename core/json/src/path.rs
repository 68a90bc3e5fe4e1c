//! The grammar of paths. [`crate::select`] gives them their meaning.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::cmp::Ordering;

use crate::compact::Invalid;
use crate::limit::PATH_BYTES_MAX;
use crate::{number, string};

/// How deeply parentheses may nest. A filter counts as [`FILTER_NESTING`] of them, because each of
/// its paths can recurse through all levels of a document.
const NESTING_MAX: usize = 32;
const FILTER_NESTING: usize = 8;

/// The bytes that end a name behind a dot, beside spaces and control characters.
const PUNCTUATION: &[u8] = b".[]()<>=!&|,'\"*\\";

/// The rules by which a path is read and followed. Logs replay by those of their release.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rules {
    /// Those of release 0.7: `+` ends a name, and an index before the start matches nothing.
    /// There is no `=~`.
    Earlier,
    /// The same with `=~`, for the definitions of indexes.
    EarlierWithPatterns,
    /// As in Redis: a name may have a `+`, and such an index matches the first element.
    Current,
}

/// A path that selects values of a document.
#[derive(Clone, Debug)]
pub struct Path {
    pub(crate) segments: Vec<Segment>,
    pub(crate) rules: Rules,
    is_legacy: bool,
    /// The right side of each `=~`: its canonical text, or `None` if it is a path.
    pub(crate) patterns: Vec<Option<Vec<u8>>>,
    /// Whether a filter looks at the whole document, with `$`.
    pub(crate) looks_at_root: bool,
}

/// One step down.
#[derive(Clone, Debug)]
pub(crate) struct Segment {
    /// `..`: the selector also applies to all values below the present one.
    pub(crate) descends: bool,
    pub(crate) selector: Selector,
}

#[derive(Clone, Debug)]
pub(crate) enum Selector {
    /// The canonical texts of names.
    Names(Vec<Vec<u8>>),
    Indexes(Vec<i64>),
    Slice {
        start: i64,
        end: i64,
        step: usize,
    },
    All,
    Filter(Filter),
}

#[derive(Clone, Debug)]
pub(crate) enum Filter {
    Any(Vec<Filter>),
    All(Vec<Filter>),
    Exists(Operand),
    Compare(Comparison),
    /// `=~`: a string has a match of a regular expression.
    Fits {
        text: Operand,
        pattern: Operand,
    },
}

#[derive(Clone, Debug)]
pub(crate) struct Comparison {
    pub(crate) left: Operand,
    pub(crate) operator: Operator,
    pub(crate) right: Operand,
}

#[derive(Clone, Debug)]
pub(crate) enum Operand {
    /// A canonical text.
    Literal(Vec<u8>),
    /// A path from `@`.
    Relative(Vec<Segment>),
    /// A path from `$`. Its offset in the whole path identifies it.
    Absolute { segments: Vec<Segment>, offset: usize },
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Operator {
    /// Whether a pair of values in this order satisfies it.
    pub(crate) accepts: fn(Ordering) -> bool,
    /// Whether it holds if no pair does.
    pub(crate) is_negated: bool,
}

/// The place that a path names, whether or not a value is there.
#[derive(Clone, Debug)]
pub enum Place<'a> {
    /// The whole document.
    Root,
    /// One member of one object.
    Member {
        /// The path of the object.
        parent: Path,
        /// The canonical text of the name.
        name: &'a [u8],
    },
    /// One element of one array.
    Element,
    /// The path can match several values.
    Several,
}

/// A step to one value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PlainStep<'a> {
    /// To a member.
    Name(&'a [u8]),
    /// To an element.
    Index(i64),
}

impl Path {
    /// Reads a path that begins with `$`, or one in the legacy form.
    pub fn parse(text: &[u8]) -> Result<Self, Invalid> {
        Self::parse_by(Rules::Current, text)
    }

    /// The same by given rules.
    pub fn parse_by(rules: Rules, text: &[u8]) -> Result<Self, Invalid> {
        if text.len() > PATH_BYTES_MAX {
            return Err(Invalid::path("it is longer than 64 KB", PATH_BYTES_MAX));
        }
        if let Err(error) = core::str::from_utf8(text) {
            return Err(Invalid::path("it is not UTF-8", error.valid_up_to()));
        }
        let mut parser = Parser {
            rest: text,
            len: text.len(),
            nesting: 0,
            rules,
            patterns: Vec::new(),
            looks_at_root: false,
        };
        let is_legacy = !parser.take("$");
        let segments =
            parser.whole(is_legacy).map_err(|why| Invalid::path(why, parser.offset()))?;
        let Parser { patterns, looks_at_root, .. } = parser;
        Ok(Self { segments, rules, is_legacy, patterns, looks_at_root })
    }

    /// Whether it lacks the `$`. Commands then reply with one value instead of a list.
    pub fn is_legacy(&self) -> bool {
        self.is_legacy
    }

    /// Whether a filter has `=~`.
    pub fn has_patterns(&self) -> bool {
        !self.patterns.is_empty()
    }

    /// Whether it names the whole document.
    pub fn is_root(&self) -> bool {
        self.segments.is_empty()
    }

    /// Whether it has a wildcard, a descent, a slice or a union. A filter does not count, because
    /// it often picks one value.
    pub fn asks_for_several(&self) -> bool {
        self.segments.iter().any(|segment| match segment.selector {
            Selector::Filter(_) => segment.descends,
            _ => !segment.is_single(),
        })
    }

    /// Its steps, if each is one name or one index. A name is its canonical text.
    pub fn plain_steps(&self) -> Option<Vec<PlainStep<'_>>> {
        self.segments.iter().map(Segment::plain).collect()
    }

    /// Whether a match may lie inside another one.
    pub fn may_nest(&self) -> bool {
        self.segments.iter().any(|segment| segment.descends)
    }

    /// Whether it may match a value twice.
    pub fn may_repeat(&self) -> bool {
        fn has_repeat<T: Ord>(items: &[T]) -> bool {
            items.iter().collect::<BTreeSet<_>>().len() < items.len()
        }
        let repeats = |segment: &Segment| match &segment.selector {
            Selector::Names(names) => has_repeat(names),
            Selector::Indexes(all) => {
                has_repeat(all) || all.len() > 1 && all.iter().any(|index| *index < 0)
            }
            Selector::Slice { .. } | Selector::All | Selector::Filter(_) => false,
        };
        let descents = self.segments.iter().filter(|segment| segment.descends).count();
        descents > 1 || self.segments.iter().any(repeats)
    }

    /// Where a new value would go.
    pub fn place(&self) -> Place<'_> {
        let Some((last, before)) = self.segments.split_last() else { return Place::Root };
        if !self.segments.iter().all(Segment::is_single) {
            return Place::Several;
        }
        let Selector::Names(names) = &last.selector else { return Place::Element };
        let parent = Self { segments: before.to_vec(), patterns: Vec::new(), ..*self };
        Place::Member { parent, name: &names[0] }
    }
}

impl Segment {
    fn is_single(&self) -> bool {
        self.plain().is_some()
    }

    fn plain(&self) -> Option<PlainStep<'_>> {
        match &self.selector {
            _ if self.descends => None,
            Selector::Names(names) if names.len() == 1 => Some(PlainStep::Name(&names[0])),
            Selector::Indexes(all) if all.len() == 1 => Some(PlainStep::Index(all[0])),
            _ => None,
        }
    }
}

type Parsed<T> = Result<T, &'static str>;

struct Parser<'a> {
    rest: &'a [u8],
    len: usize,
    nesting: usize,
    rules: Rules,
    patterns: Vec<Option<Vec<u8>>>,
    looks_at_root: bool,
}

impl Parser<'_> {
    fn whole(&mut self, is_legacy: bool) -> Parsed<Vec<Segment>> {
        let mut segments = Vec::new();
        if is_legacy && self.rest == b"." {
            return Ok(segments);
        }
        if is_legacy && !self.rest.starts_with(b".") {
            segments.push(Segment { descends: false, selector: self.selector()? });
        }
        let segments = self.segments(segments)?;
        if self.rest.is_empty() { Ok(segments) } else { Err("expected '.' or '['") }
    }

    fn segments(&mut self, mut segments: Vec<Segment>) -> Parsed<Vec<Segment>> {
        loop {
            let descends = self.take("..");
            if !descends && !self.take(".") && !self.rest.starts_with(b"[") {
                return Ok(segments);
            }
            segments.push(Segment { descends, selector: self.selector()? });
        }
    }

    fn selector(&mut self) -> Parsed<Selector> {
        if self.take("*") {
            return Ok(Selector::All);
        }
        if self.take("[") {
            let selector = self.in_brackets()?;
            return self.expect("]", "expected ']'").map(|()| selector);
        }
        let is_of_name = |byte: &&u8| match **byte {
            b'+' => self.rules == Rules::Current,
            byte => byte > b' ' && !PUNCTUATION.contains(&byte),
        };
        let (name, rest) = self.rest.split_at(self.rest.iter().take_while(is_of_name).count());
        if name.is_empty() {
            return Err("expected a name");
        }
        self.rest = rest;
        Ok(Selector::Names([[b"\"", name, b"\""].concat()].into()))
    }

    fn in_brackets(&mut self) -> Parsed<Selector> {
        if self.token("*") {
            return Ok(Selector::All);
        }
        if self.token("?") {
            return self.nested(FILTER_NESTING).map(Selector::Filter);
        }
        if let [b'"' | b'\'', ..] = self.rest {
            return self.list(",", Self::string).map(Selector::Names);
        }
        let before = self.rest;
        let start = self.integer()?.unwrap_or(0);
        if self.token(":") {
            return self.slice(start);
        }
        self.rest = before;
        let index = |it: &mut Self| it.integer()?.ok_or("expected an index, or a name in quotes");
        self.list(",", index).map(Selector::Indexes)
    }

    /// The part of a slice behind its first colon.
    fn slice(&mut self, start: i64) -> Parsed<Selector> {
        let end = self.integer()?.unwrap_or(i64::MAX);
        let step = if self.token(":") { self.integer()?.unwrap_or(1) } else { 1 };
        let step = usize::try_from(step).ok().filter(|step| *step > 0);
        Ok(Selector::Slice {
            start,
            end,
            step: step.ok_or("the step of a slice must be positive")?,
        })
    }

    /// The condition of a filter, or one in parentheses.
    fn nested(&mut self, nesting: usize) -> Parsed<Filter> {
        self.nesting += nesting;
        if self.nesting > NESTING_MAX {
            return Err("filters and parentheses nest too deeply");
        }
        let any = self.list("||", |it| it.list("&&", Self::condition).map(Filter::All))?;
        self.nesting -= nesting;
        Ok(Filter::Any(any))
    }

    fn condition(&mut self) -> Parsed<Filter> {
        if self.token("(") {
            let filter = self.nested(1)?;
            return self.expect(")", "expected ')'").map(|()| filter);
        }
        let left = self.operand()?;
        if self.token("=~") {
            if self.rules == Rules::Earlier {
                return Err("regular expressions (=~) are not supported");
            }
            let pattern = self.operand()?;
            self.patterns.push(pattern.literal().map(|value| value.text().into_owned()));
            return Ok(Filter::Fits { text: left, pattern });
        }
        match (self.operator(), left) {
            (Some(operator), left) => {
                Ok(Filter::Compare(Comparison { left, operator, right: self.operand()? }))
            }
            (None, Operand::Literal(_)) => Err("expected a comparison"),
            (None, path) => Ok(Filter::Exists(path)),
        }
    }

    fn operator(&mut self) -> Option<Operator> {
        type Accepts = fn(Ordering) -> bool;
        const OPERATORS: [(&str, Accepts); 6] = [
            ("==", Ordering::is_eq),
            ("!=", Ordering::is_eq),
            ("<=", Ordering::is_le),
            (">=", Ordering::is_ge),
            ("<", Ordering::is_lt),
            (">", Ordering::is_gt),
        ];
        let found = OPERATORS.into_iter().find(|(text, _)| self.token(text));
        found.map(|(text, accepts)| Operator { accepts, is_negated: text == "!=" })
    }

    fn operand(&mut self) -> Parsed<Operand> {
        if self.token("@") {
            return self.segments(Vec::new()).map(Operand::Relative);
        }
        if self.token("$") {
            let offset = self.offset();
            self.looks_at_root = true;
            return Ok(Operand::Absolute { segments: self.segments(Vec::new())?, offset });
        }
        let mut text = Vec::new();
        match self.rest {
            [b'"' | b'\'', ..] => string::compact(&mut self.rest, &mut text)?,
            [b'-' | b'0'..=b'9', ..] => number::compact(&mut self.rest, &mut text)?,
            _ => {
                let word = ["true", "false", "null"].into_iter().find(|word| self.take(word));
                text.extend(word.ok_or("expected a path or a scalar value")?.bytes());
            }
        }
        Ok(Operand::Literal(text))
    }

    fn string(&mut self) -> Parsed<Vec<u8>> {
        self.rest = self.rest.trim_ascii_start();
        let [b'"' | b'\'', ..] = self.rest else { return Err("expected a name in quotes") };
        let mut text = Vec::new();
        string::compact(&mut self.rest, &mut text).map(|()| text)
    }

    fn integer(&mut self) -> Parsed<Option<i64>> {
        self.rest = self.rest.trim_ascii_start();
        let len = self.rest.iter().take_while(|byte| matches!(byte, b'-' | b'0'..=b'9')).count();
        if len == 0 {
            return Ok(None);
        }
        let integer = core::str::from_utf8(&self.rest[..len]).ok().and_then(|it| it.parse().ok());
        let integer = integer.ok_or("expected an integer of 64 bits")?;
        self.rest = &self.rest[len..];
        Ok(Some(integer))
    }

    fn list<T>(&mut self, between: &str, item: fn(&mut Self) -> Parsed<T>) -> Parsed<Vec<T>> {
        let mut items = Vec::from([item(self)?]);
        while self.token(between) {
            items.push(item(self)?);
        }
        Ok(items)
    }

    fn expect(&mut self, token: &str, reason: &'static str) -> Parsed<()> {
        if self.token(token) { Ok(()) } else { Err(reason) }
    }

    /// Skips white space, and then `token` if it comes next.
    fn token(&mut self, token: &str) -> bool {
        self.rest = self.rest.trim_ascii_start();
        self.take(token)
    }

    fn take(&mut self, token: &str) -> bool {
        self.rest.strip_prefix(token.as_bytes()).map(|rest| self.rest = rest).is_some()
    }

    fn offset(&self) -> usize {
        self.len - self.rest.len()
    }
}
