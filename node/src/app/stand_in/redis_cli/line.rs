//! The words of a line, by the rules of `redis-cli`: a quote may begin within a word.

use driftless::backup;
use driftless_core::resp::{ArgsBuffer, ParseError, Parsed, parse};

use crate::app::connect::resp::Words;

/// `None` if the quotes are wrong.
pub(super) fn split(line: &[u8]) -> Option<Words> {
    // These are the rules of inline commands. The space keeps `*` from beginning an array.
    let inline = [b" ", line, b"\n"].concat();
    let mut buffer = ArgsBuffer::default();
    match parse(&inline, &mut buffer, usize::MAX) {
        Ok(Parsed::Command { used }) if used == inline.len() => {
            Some(buffer.args(&inline).iter().map(<[u8]>::to_vec).collect())
        }
        // The guards of a server do not concern a client.
        Err(ParseError::InlineTooBig | ParseError::Http) => backup::split(line),
        _ => None,
    }
}

/// `None` unless the text is a single word.
pub(super) fn unquote(text: &[u8]) -> Option<Vec<u8>> {
    let [word] = split(text)?.try_into().ok()?;
    Some(word)
}

/// Whether a command begins with these words, in any case.
pub(super) fn begins(command: &[Vec<u8>], words: &str) -> bool {
    let mut given = command.iter();
    words
        .split(' ')
        .all(|word| given.next().is_some_and(|it| it.eq_ignore_ascii_case(word.as_bytes())))
}

pub(super) fn number<T: std::str::FromStr>(word: &[u8]) -> Option<T> {
    str::from_utf8(word).ok()?.parse().ok()
}
