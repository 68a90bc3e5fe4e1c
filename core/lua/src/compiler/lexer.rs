//! Cuts a text into tokens.

use alloc::{borrow::Cow, boxed::Box, collections::BTreeMap, format, vec::Vec};

use super::{Mistake, Result};
use crate::error::quoting;
use crate::number::{is_space, parse_number};
use crate::value::{Home, Str};

const KEYWORDS: [&str; 21] = [
    "and", "break", "do", "else", "elseif", "end", "false", "for", "function", "if", "in", "local",
    "nil", "not", "or", "repeat", "return", "then", "true", "until", "while",
];

/// A longer sign stands before its prefixes.
const SIGNS: [&str; 26] = [
    "(", ")", ",", "...", "..", ".", "==", "=", "[", "]", "{", "}", "~=", "<=", "<", ">=", ">",
    "+", "-", "*", "/", "%", "^", "#", ";", ":",
];

/// The most tokens of a text. Each takes about 100 bytes until the text is compiled.
const MAX_TOKENS: usize = 500_000;

/// What messages call the end of the text.
pub(super) const END: &str = "<eof>";

#[derive(Clone, Copy)]
pub(super) enum Token {
    /// A keyword, a sign or `END`.
    Symbol(&'static str),
    Name(Str),
    String(Str),
    Number(f64),
    Stray(u8),
}

/// A token with its place.
#[derive(Clone, Copy)]
pub(super) struct Lexeme {
    pub(super) token: Token,
    /// The line on which the token ends.
    pub(super) line: u32,
    start: usize,
    end: usize,
}

pub(super) struct Lexer<'a> {
    source: &'a [u8],
    at: usize,
    line: u32,
    tokens: usize,
    ids: BTreeMap<Cow<'a, [u8]>, Str>,
    pub(super) strings: Vec<Box<[u8]>>,
}

impl<'a> Lexer<'a> {
    pub(super) fn new(source: &'a [u8]) -> Self {
        Self { source, at: 0, line: 1, tokens: 0, ids: BTreeMap::new(), strings: Vec::new() }
    }

    pub(super) fn next(&mut self) -> Result<Lexeme> {
        self.skip_blanks()?;
        if self.tokens == MAX_TOKENS && self.peek().is_some() {
            return Err(Mistake::new(
                self.line,
                format!("chunk has more than {MAX_TOKENS} tokens"),
            ));
        }
        self.tokens += 1;
        let start = self.at;
        let token = match self.source[start..] {
            [] => Token::Symbol(END),
            [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => self.number()?,
            [b'a'..=b'z' | b'A'..=b'Z' | b'_', ..] => self.word(),
            [quote @ (b'"' | b'\''), ..] => self.quoted(quote)?,
            [b'[', b'[' | b'=', ..] => self.long_string()?,
            [byte, ..] => self.sign(byte),
        };
        Ok(Lexeme { token, line: self.line, start, end: self.at })
    }

    /// Equal texts get one id.
    pub(super) fn intern(&mut self, text: Cow<'a, [u8]>) -> Str {
        *self.ids.entry(text).or_insert_with_key(|text| {
            self.strings.push(text[..].into());
            Str::new(Home::Program, self.strings.len() as u32 - 1, text)
        })
    }

    /// A mistake near `lexeme`.
    pub(super) fn mistake_near(&self, text: &str, lexeme: Lexeme) -> Mistake {
        let written = &self.source[lexeme.start..lexeme.end];
        let shown = match lexeme.token {
            Token::Symbol(symbol) => symbol.into(),
            Token::Stray(0) => return Mistake::new(self.line, text),
            Token::Stray(byte) if byte.is_ascii_control() => format!("char({byte})").into(),
            Token::String(string) if written[0] != b'[' => {
                [&written[..1], &self.strings[string.id() as usize], &written[..1]].concat()
            }
            _ => written.to_vec(),
        };
        self.mistake(text, &shown)
    }

    fn mistake(&self, text: &str, near: &[u8]) -> Mistake {
        Mistake::new(self.line, quoting(&format!("{text} near "), near, ""))
    }

    fn peek(&self) -> Option<u8> {
        self.source.get(self.at).copied()
    }

    fn skip_while(&mut self, wanted: impl Fn(u8) -> bool) {
        self.at += self.source[self.at..].iter().take_while(|&&byte| wanted(byte)).count();
    }

    /// Skips one end of a line, in any of its four forms.
    fn skip_newline(&mut self) -> bool {
        self.at += match self.source[self.at..] {
            [b'\n', b'\r', ..] | [b'\r', b'\n', ..] => 2,
            [b'\n' | b'\r', ..] => 1,
            _ => return false,
        };
        self.line += 1;
        true
    }

    fn skip_blanks(&mut self) -> Result<()> {
        loop {
            match self.source[self.at..] {
                [b'\n' | b'\r', ..] => _ = self.skip_newline(),
                [byte, ..] if is_space(byte) => self.at += 1,
                [b'-', b'-', ..] => {
                    self.at += 2;
                    match self.bracket_level(b'[') {
                        Some(level) => _ = self.long_text(level, "unfinished long comment")?,
                        None => self.skip_while(|byte| !matches!(byte, b'\n' | b'\r')),
                    }
                }
                _ => return Ok(()),
            }
        }
    }

    fn sign(&mut self, first: u8) -> Token {
        let rest = &self.source[self.at..];
        let sign = SIGNS.into_iter().find(|sign| rest.starts_with(sign.as_bytes()));
        self.at += sign.map_or(1, str::len);
        sign.map_or(Token::Stray(first), Token::Symbol)
    }

    fn word(&mut self) -> Token {
        let start = self.at;
        self.skip_while(is_in_word);
        let word = &self.source[start..self.at];
        match KEYWORDS.into_iter().find(|keyword| keyword.as_bytes() == word) {
            Some(keyword) => Token::Symbol(keyword),
            None => Token::Name(self.intern(word.into())),
        }
    }

    fn number(&mut self) -> Result<Token> {
        let start = self.at;
        self.skip_while(|byte| byte.is_ascii_digit() || byte == b'.');
        if let [b'e' | b'E', b'+' | b'-', ..] = self.source[self.at..] {
            self.at += 2;
        }
        self.skip_while(is_in_word);
        let text = &self.source[start..self.at];
        parse_number(text).map(Token::Number).ok_or_else(|| self.mistake("malformed number", text))
    }

    fn quoted(&mut self, quote: u8) -> Result<Token> {
        let mut text = Vec::from([quote]);
        self.at += 1;
        loop {
            let byte = match self.peek() {
                None => return Err(self.mistake("unfinished string", END.as_bytes())),
                Some(b'\n' | b'\r') => return Err(self.mistake("unfinished string", &text)),
                Some(byte) => byte,
            };
            self.at += 1;
            match byte {
                b'\\' => self.escape(&mut text)?,
                _ if byte == quote => break,
                _ => text.push(byte),
            }
        }
        text.remove(0);
        Ok(Token::String(self.intern(text.into())))
    }

    fn escape(&mut self, text: &mut Vec<u8>) -> Result<()> {
        if self.skip_newline() {
            text.push(b'\n');
            return Ok(());
        }
        let rest = &self.source[self.at..];
        let digits = rest.iter().take(3).take_while(|byte| byte.is_ascii_digit()).count();
        let byte = match rest.first() {
            None => return Ok(()),
            Some(b'0'..=b'9') => {
                let code = rest[..digits].iter().fold(0, |sum, d| sum * 10 + u32::from(d - b'0'));
                u8::try_from(code).map_err(|_| self.mistake("escape sequence too large", text))?
            }
            Some(b'a') => 7,
            Some(b'b') => 8,
            Some(b't') => b'\t',
            Some(b'n') => b'\n',
            Some(b'v') => 11,
            Some(b'f') => 12,
            Some(b'r') => b'\r',
            Some(&other) => other,
        };
        self.at += digits.max(1);
        text.push(byte);
        Ok(())
    }

    fn long_string(&mut self) -> Result<Token> {
        let Some(level) = self.bracket_level(b'[') else {
            let start = self.at;
            self.at += 1;
            self.skip_while(|byte| byte == b'=');
            return Err(self.mistake("invalid long string delimiter", &self.source[start..self.at]));
        };
        let text = self.long_text(level, "unfinished long string")?;
        Ok(Token::String(self.intern(text.into())))
    }

    /// The number of `=` if a long bracket such as `[==[` stands here.
    fn bracket_level(&self, bracket: u8) -> Option<usize> {
        let rest = self.source[self.at..].strip_prefix(&[bracket])?;
        let level = rest.iter().take_while(|&&byte| byte == b'=').count();
        (rest.get(level) == Some(&bracket)).then_some(level)
    }

    fn long_text(&mut self, level: usize, unfinished: &str) -> Result<Vec<u8>> {
        self.at += level + 2;
        self.skip_newline();
        let mut text = Vec::new();
        while self.bracket_level(b']') != Some(level) {
            if self.skip_newline() {
                text.push(b'\n');
            } else {
                text.push(self.peek().ok_or_else(|| self.mistake(unfinished, END.as_bytes()))?);
                self.at += 1;
            }
        }
        self.at += level + 2;
        Ok(text)
    }
}

fn is_in_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_'
}
