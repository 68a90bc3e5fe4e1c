//! `cjson.decode`.

use alloc::{format, vec::Vec};

use super::{Setting, Settings, expect_one_argument};
use crate::builtins::{Call, Flow};
use crate::cost::SLOT_BYTES;
use crate::error::{Error, Result, until_nul};
use crate::heap::Heap;
use crate::number::{parse_prefix, starts_with_word};
use crate::value::Value;

pub(super) fn decode(call: &mut Call<'_>) -> Result<Flow> {
    expect_one_argument(call)?;
    let (text, settings) = (call.string(1)?, Settings::of(call));
    let text = call.heap.bytes(text);
    if let [0, _, ..] | [_, 0, ..] = text {
        return Err(Error::builtin("JSON parser does not support UTF-16 or UTF-32"));
    }
    let text = &until_nul(text).to_vec();
    call.heap.meter.charge(text.len() as u64);
    call.heap.meter.check(text.len() as u64)?;
    let mut decoder =
        Decoder { heap: call.heap, settings, text, at: 0, start: 0, buffer: Vec::new() };
    let first = decoder.token();
    let value = decoder.value(first, 1)?;
    match decoder.token() {
        Token::End => Flow::one(value),
        other => Err(decoder.expected("the end", other)),
    }
}

#[derive(Clone, Copy)]
enum Token {
    /// One of `{}[]:,`.
    Sign(u8),
    Scalar(Value),
    End,
    Invalid(&'static str),
}

struct Decoder<'a> {
    heap: &'a mut Heap,
    settings: Settings,
    text: &'a [u8],
    at: usize,
    /// The place that an error about the last token names.
    start: usize,
    buffer: Vec<u8>,
}

impl Decoder<'_> {
    /// The value that begins with `token`. `depth` is its own, if it is a table.
    fn value(&mut self, token: Token, depth: usize) -> Result<Value> {
        self.heap.meter.check(0)?;
        match token {
            Token::Scalar(value) => Ok(value),
            Token::Sign(b'{' | b'[')
                if depth > self.settings.depth(Setting::DecodeDepth, self.heap) =>
            {
                Err(self.too_deep(depth))
            }
            Token::Sign(b'{') => self.object(depth),
            Token::Sign(b'[') => self.array(depth),
            _ => Err(self.expected("value", token)),
        }
    }

    fn object(&mut self, depth: usize) -> Result<Value> {
        let table = self.heap.new_table(0, 0);
        let mut next = Some(self.token()).filter(|token| !matches!(token, Token::Sign(b'}')));
        while let Some(token) = next {
            let key = match token {
                Token::Scalar(key) if key.as_string().is_some() => key,
                _ => return Err(self.expected("object key string", token)),
            };
            let first = match self.token() {
                Token::Sign(b':') => self.token(),
                other => return Err(self.expected("colon", other)),
            };
            let value = self.value(first, depth + 1)?;
            self.heap.set(table, key, value)?;
            next = self.after_member(b'}', "comma or object end")?;
        }
        Ok(table.into())
    }

    fn array(&mut self, depth: usize) -> Result<Value> {
        let mut items = Vec::new();
        let mut next = Some(self.token()).filter(|token| !matches!(token, Token::Sign(b']')));
        while let Some(token) = next {
            items.push(self.value(token, depth + 1)?);
            self.heap.meter.allocate(SLOT_BYTES);
            next = self.after_member(b']', "comma or array end")?;
        }
        self.heap.meter.release(SLOT_BYTES * items.len() as u64);
        let table = self.heap.list(items);
        if self.settings.get(Setting::MarksArrays, self.heap) == 1 {
            self.heap.writable(table)?.metatable = Some(self.heap.library.0.json_array);
        }
        Ok(table.into())
    }

    /// The first token of the next member, or `None` at the `closer`.
    fn after_member(&mut self, closer: u8, wanted: &str) -> Result<Option<Token>> {
        match self.token() {
            Token::Sign(b',') => Ok(Some(self.token())),
            Token::Sign(sign) if sign == closer => Ok(None),
            other => Err(self.expected(wanted, other)),
        }
    }

    #[inline(never)]
    fn token(&mut self) -> Token {
        let is_blank = |byte: &&u8| matches!(byte, b' ' | b'\t' | b'\n' | b'\r');
        self.at += self.text[self.at..].iter().take_while(is_blank).count();
        self.start = self.at;
        self.heap.meter.charge(4);
        let rest = &self.text[self.at..];
        let allows_more = self.settings.get(Setting::DecodesInvalidNumbers, self.heap) == 1;
        let (token, length) = match *rest {
            [] => (Token::End, 0),
            [sign @ (b'{' | b'}' | b'[' | b']' | b':' | b','), ..] => (Token::Sign(sign), 1),
            [b'"', ..] => return self.string(),
            _ if rest.starts_with(b"true") => (Token::Scalar(Value::TRUE), 4),
            _ if rest.starts_with(b"false") => (Token::Scalar(Value::FALSE), 5),
            _ if rest.starts_with(b"null") => (Token::Scalar(Value::NULL), 4),
            [b'-' | b'0'..=b'9', ..] => number(rest, allows_more),
            _ if allows_more && is_beyond_json(rest) => number(rest, true),
            _ => (Token::Invalid("invalid token"), 0),
        };
        self.at += length;
        token
    }

    fn string(&mut self) -> Token {
        self.buffer.clear();
        self.at += 1;
        let reason = loop {
            let rest = &self.text[self.at..];
            let plain = memchr::memchr2(b'"', b'\\', rest).unwrap_or(rest.len());
            self.buffer.extend_from_slice(&rest[..plain]);
            self.at += plain;
            match rest[plain..] {
                [] => break "unexpected end of string",
                [b'"', ..] => {
                    self.at += 1;
                    return Token::Scalar(self.heap.string(&self.buffer));
                }
                [_, b'u', ..] => {
                    let Some((letter, length)) = unicode_escape(&rest[plain..]) else {
                        break "invalid unicode escape code";
                    };
                    self.buffer.extend(letter.encode_utf8(&mut [0; 4]).bytes());
                    self.at += length;
                }
                _ => {
                    let place =
                        b"\"\\/btnfr".iter().position(|code| rest.get(plain + 1) == Some(code));
                    let Some(place) = place else { break "invalid escape code" };
                    self.buffer.push(b"\"\\/\x08\t\n\x0c\r"[place]);
                    self.at += 2;
                }
            }
        };
        self.start = self.at;
        Token::Invalid(reason)
    }

    #[cold]
    fn expected(&self, wanted: &str, found: Token) -> Error {
        let found = match found {
            Token::Sign(b'{') => "T_OBJ_BEGIN",
            Token::Sign(b'}') => "T_OBJ_END",
            Token::Sign(b'[') => "T_ARR_BEGIN",
            Token::Sign(b']') => "T_ARR_END",
            Token::Sign(b':') => "T_COLON",
            Token::Sign(_) => "T_COMMA",
            Token::Scalar(value) => match value.type_name() {
                "string" => "T_STRING",
                "number" => "T_NUMBER",
                "boolean" => "T_BOOLEAN",
                _ => "T_NULL",
            },
            Token::End => "T_END",
            Token::Invalid(reason) => reason,
        };
        Error::builtin(format!(
            "Expected {wanted} but found {found} at character {}",
            self.start + 1
        ))
    }

    #[cold]
    fn too_deep(&self, depth: usize) -> Error {
        let at = self.at;
        Error::builtin(format!("Found too many nested data structures ({depth}) at character {at}"))
    }
}

fn number(text: &[u8], allows_more: bool) -> (Token, usize) {
    match parse_prefix(text).filter(|_| allows_more || !is_beyond_json(text)) {
        Some((number, length)) => (Token::Scalar(number.into()), length),
        None => (Token::Invalid("invalid number"), 0),
    }
}

/// Whether `text` begins like a numeral that C reads and JSON forbids.
fn is_beyond_json(text: &[u8]) -> bool {
    let digits = text.strip_prefix(b"-").unwrap_or(text);
    text.starts_with(b"+")
        || matches!(digits, [b'0', b'x' | b'X' | b'0'..=b'9', ..])
        || starts_with_word(digits, "inf")
        || starts_with_word(digits, "nan")
}

/// The letter of a `\u` escape or of a surrogate pair, and the length of that escape.
fn unicode_escape(text: &[u8]) -> Option<(char, usize)> {
    let unit = |at: usize| {
        let digits = text.get(at..at + 6)?.strip_prefix(b"\\u")?;
        digits
            .iter()
            .try_fold(0, |sum, &byte| Some(sum << 4 | char::from(byte).to_digit(16)? as u16))
    };
    let letter = char::decode_utf16([0, 6].into_iter().map_while(unit)).next()?.ok()?;
    Some((letter, 6 * letter.len_utf16()))
}
