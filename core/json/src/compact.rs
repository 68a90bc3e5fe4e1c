//! Checks a client's text, and turns it into the canonical form in the same pass.

use alloc::vec::Vec;
use core::fmt;
use core::ops::Range;

use crate::limit::DEPTH_MAX;
use crate::value::Value;
use crate::{number, string};

/// Up to this many members, comparing all pairs of names is faster than sorting them.
const FEW_MEMBERS: usize = 16;

/// Why a text is not JSON, or not a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Invalid {
    reason: &'static str,
    offset: u32,
    is_path: bool,
}

impl Invalid {
    fn text(reason: &'static str, offset: usize) -> Self {
        Self { reason, offset: offset as u32, is_path: false }
    }

    pub(crate) fn path(reason: &'static str, offset: usize) -> Self {
        Self { is_path: true, ..Self::text(reason, offset) }
    }
}

impl fmt::Display for Invalid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let subject = if self.is_path { "path" } else { "JSON" };
        write!(f, "invalid {subject} at offset {}: {}", self.offset, self.reason)
    }
}

impl core::error::Error for Invalid {}

/// A client's text in canonical form.
#[derive(Clone, Debug)]
pub struct Document {
    text: Vec<u8>,
    /// Its levels of arrays and objects.
    pub(crate) depth: usize,
}

impl Document {
    /// Checks a text, and makes it canonical.
    pub fn parse(text: &[u8]) -> Result<Self, Invalid> {
        let mut out = Vec::new();
        let depth = parse(text, &mut out)?;
        Ok(Self { text: out, depth })
    }

    /// An array of several texts. Its levels are one more than theirs.
    pub fn parse_all<'t>(texts: impl Iterator<Item = &'t [u8]>) -> Result<Self, Invalid> {
        let mut array = Self { text: b"[".into(), depth: 1 };
        for text in texts {
            array.text.extend((array.text.len() > 1).then_some(b','));
            array.depth = array.depth.max(1 + parse(text, &mut array.text)?);
        }
        array.text.push(b']');
        Ok(array)
    }

    /// Its root.
    pub fn value(&self) -> Value<'_> {
        Value::root(&self.text)
    }

    /// The canonical text.
    pub fn into_text(self) -> Vec<u8> {
        self.text
    }
}

/// Appends the canonical form of `text` to `out`. After an error, `out` is as it was.
pub fn compact(text: &[u8], out: &mut Vec<u8>) -> Result<(), Invalid> {
    parse(text, out).map(drop)
}

/// The same, and returns the number of levels.
fn parse(text: &[u8], out: &mut Vec<u8>) -> Result<usize, Invalid> {
    if let Err(error) = core::str::from_utf8(text) {
        return Err(Invalid::text("it is not UTF-8", error.valid_up_to()));
    }
    let before = out.len();
    out.reserve(text.len());
    let mut parser = Parser { rest: text, out, members: Vec::new(), deepest: 0 };
    if let Err(reason) = parser.document() {
        parser.out.truncate(before);
        return Err(Invalid::text(reason, text.len() - parser.rest.len()));
    }
    Ok(parser.deepest)
}

type Parsed = Result<(), &'static str>;

/// A member that has been written to the output.
#[derive(Clone)]
struct Member {
    name: Range<usize>,
    end: usize,
}

struct Parser<'a> {
    rest: &'a [u8],
    out: &'a mut Vec<u8>,
    /// The members of all open objects. Those of the innermost come last.
    members: Vec<Member>,
    deepest: usize,
}

impl Parser<'_> {
    fn document(&mut self) -> Parsed {
        self.value(0)?;
        match self.peek() {
            None => Ok(()),
            Some(_) => Err("expected the end of the text"),
        }
    }

    fn value(&mut self, depth: usize) -> Parsed {
        match self.peek() {
            Some(b'"') => string::compact(&mut self.rest, self.out),
            Some(b'-' | b'0'..=b'9') => number::compact(&mut self.rest, self.out),
            Some(b'[' | b'{') if depth == DEPTH_MAX => Err("more than 128 levels of nesting"),
            Some(b'[') => self.array(depth + 1),
            Some(b'{') => self.object(depth + 1),
            Some(b't') => self.word(b"true"),
            Some(b'f') => self.word(b"false"),
            _ => self.word(b"null"),
        }
    }

    fn word(&mut self, word: &[u8]) -> Parsed {
        self.rest = self.rest.strip_prefix(word).ok_or("expected a value")?;
        self.out.extend_from_slice(word);
        Ok(())
    }

    fn array(&mut self, depth: usize) -> Parsed {
        self.deepest = self.deepest.max(depth);
        self.copy(b'[');
        if self.copy(b']') {
            return Ok(());
        }
        loop {
            self.value(depth)?;
            if !self.copy(b',') {
                return self.expect(b']', "expected ',' or ']'");
            }
        }
    }

    fn object(&mut self, depth: usize) -> Parsed {
        self.deepest = self.deepest.max(depth);
        self.copy(b'{');
        if self.copy(b'}') {
            return Ok(());
        }
        let first = self.members.len();
        self.member(depth)?;
        while self.copy(b',') {
            self.member(depth)?;
        }
        resolve_duplicates(&mut self.members[first..], self.out);
        self.members.truncate(first);
        self.expect(b'}', "expected ',' or '}'")
    }

    fn member(&mut self, depth: usize) -> Parsed {
        if self.peek() != Some(b'"') {
            return Err("expected a name in double quotes");
        }
        let start = self.out.len();
        string::compact(&mut self.rest, self.out)?;
        let name = start..self.out.len();
        self.expect(b':', "expected ':'")?;
        self.value(depth)?;
        self.members.push(Member { name, end: self.out.len() });
        Ok(())
    }

    fn expect(&mut self, byte: u8, reason: &'static str) -> Parsed {
        if self.copy(byte) { Ok(()) } else { Err(reason) }
    }

    /// Copies `byte` to the output, if it comes next.
    #[inline]
    fn copy(&mut self, byte: u8) -> bool {
        let found = self.peek() == Some(byte);
        if found {
            self.rest = &self.rest[1..];
            self.out.push(byte);
        }
        found
    }

    /// Skips white space, and returns the byte behind it.
    #[inline]
    fn peek(&mut self) -> Option<u8> {
        while let [b' ' | b'\t' | b'\n' | b'\r', rest @ ..] = self.rest {
            self.rest = rest;
        }
        self.rest.first().copied()
    }
}

/// Of several members with one name, keeps the place of the first and the value of the last.
/// The members are the end of `out`. Sorting needs no hash function that a client could attack.
fn resolve_duplicates(members: &mut [Member], out: &mut Vec<u8>) {
    let start = members[0].name.start;
    let name = |member: &Member| &out[member.name.clone()];
    let same_name = |a: &Member, b: &Member| name(a) == name(b);
    let is_repeated = |at: usize| members[..at].iter().any(|other| same_name(other, &members[at]));
    if members.len() <= FEW_MEMBERS && !(1..members.len()).any(is_repeated) {
        return;
    }
    members.sort_unstable_by_key(|member| (member.name.len(), name(member), member.end));
    if members.chunk_by(same_name).count() == members.len() {
        return;
    }

    let mut runs: Vec<&[Member]> = members.chunk_by(same_name).collect();
    runs.sort_unstable_by_key(|run| run[0].end);
    let mut kept = Vec::new();
    for last in runs.iter().filter_map(|run| run.last()) {
        kept.extend_from_slice(&out[last.name.start..last.end]);
        kept.push(b',');
    }
    kept.pop();
    out.truncate(start);
    out.append(&mut kept);
}
