//! Inline commands: a line of words, which may be quoted.

use crate::resp::args::ArgsBuffer;
use crate::resp::parse::{ParseError, Parsed};

/// The most bytes of an inline command without its line end, as in Redis.
const MAX_INLINE: usize = 64 << 10;

/// Parses the line at the start of `bytes` into arguments.
pub(super) fn inline(bytes: &[u8], args: &mut ArgsBuffer) -> Result<Parsed, ParseError> {
    let seen = args.progress.at;
    let window = &bytes[..bytes.len().min(MAX_INLINE + 1)];
    let Some(found) = window[seen..].iter().position(|&byte| byte == b'\n') else {
        args.progress.at = window.len();
        if window.len() > MAX_INLINE {
            return Err(ParseError::InlineTooBig);
        }
        return Ok(Parsed::Incomplete { at_least: bytes.len() + 1 });
    };
    let used = seen + found + 1;
    let line = &bytes[..used - 1];
    let line = line.strip_suffix(b"\r").unwrap_or(line);
    args.clear();
    if line.iter().any(|byte| matches!(byte, b'"' | b'\'')) {
        quoted_words(line, args)?;
    } else {
        words(line, args);
    }
    // As in Redis: a web page must not be able to run commands through a browser.
    let is_http =
        |name: &[u8]| name.eq_ignore_ascii_case(b"post") || name.eq_ignore_ascii_case(b"host:");
    if args.args(bytes).get(0).is_some_and(is_http) {
        return Err(ParseError::Http);
    }
    Ok(Parsed::Command { used })
}

/// C's `isspace`.
fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t'..=b'\r')
}

fn words(line: &[u8], args: &mut ArgsBuffer) {
    let mut start = 0;
    for (at, &byte) in line.iter().enumerate() {
        if is_space(byte) {
            if start < at {
                args.push(start, at);
            }
            start = at + 1;
        }
    }
    if start < line.len() {
        args.push(start, line.len());
    }
}

/// Splits a line with quotes. The words are unescaped into the buffer's own bytes.
fn quoted_words(line: &[u8], args: &mut ArgsBuffer) -> Result<(), ParseError> {
    let mut at = 0;
    loop {
        while line.get(at).is_some_and(|&byte| is_space(byte)) {
            at += 1;
        }
        if at == line.len() {
            return Ok(());
        }
        let start = args.own(&[]);
        while let Some(&byte) = line.get(at) {
            at += 1;
            match byte {
                b'"' => at = double_quoted(line, at, args)?,
                b'\'' => at = single_quoted(line, at, args)?,
                _ if is_space(byte) => break,
                _ => {
                    args.own(&[byte]);
                    continue;
                }
            }
            // A closing quote must end the word.
            match line.get(at) {
                Some(&next) if !is_space(next) => return Err(ParseError::Quotes),
                _ => break,
            }
        }
        let end = args.own(&[]);
        args.push(start, end);
    }
}

/// Unescapes a string in double quotes from `at` on. Returns the offset after the closing quote.
fn double_quoted(line: &[u8], mut at: usize, args: &mut ArgsBuffer) -> Result<usize, ParseError> {
    loop {
        let byte = *line.get(at).ok_or(ParseError::Quotes)?;
        at += 1;
        match byte {
            b'"' => return Ok(at),
            b'\\' => {
                if let Some(value) = hexadecimal(&line[at..]) {
                    args.own(&[value]);
                    at += 3;
                    continue;
                }
                let escaped = *line.get(at).ok_or(ParseError::Quotes)?;
                at += 1;
                args.own(&[match escaped {
                    b'n' => b'\n',
                    b'r' => b'\r',
                    b't' => b'\t',
                    b'b' => 8,
                    b'a' => 7,
                    other => other,
                }]);
            }
            _ => {
                args.own(&[byte]);
            }
        }
    }
}

/// Unescapes a string in single quotes from `at` on. Returns the offset after the closing quote.
fn single_quoted(line: &[u8], mut at: usize, args: &mut ArgsBuffer) -> Result<usize, ParseError> {
    loop {
        let byte = *line.get(at).ok_or(ParseError::Quotes)?;
        at += 1;
        match byte {
            b'\'' => return Ok(at),
            b'\\' if line.get(at) == Some(&b'\'') => {
                args.own(b"'");
                at += 1;
            }
            _ => {
                args.own(&[byte]);
            }
        }
    }
}

/// The value of `xHH`, if `rest` begins with it.
fn hexadecimal(rest: &[u8]) -> Option<u8> {
    let [b'x', high, low, ..] = rest else { return None };
    let digit = |byte: u8| char::from(byte).to_digit(16);
    Some((digit(*high)? * 16 + digit(*low)?) as u8)
}
