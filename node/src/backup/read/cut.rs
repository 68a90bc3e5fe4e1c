//! Cuts a file into commands: lines as typed at a prompt, or RESP arrays. The file comes in chunks
//! of any size.

use driftless_core::resp::{ArgsBuffer, MAX_ARGUMENTS, ParseError, Parsed, parse_more};

use super::split;
use crate::reply::put_command;

/// Largest command, in bytes: the limit of the server.
const MAX_BYTES: usize = 64 << 20;

/// A file that is cut into commands.
#[derive(Debug, Default)]
pub(super) struct Cutter {
    bytes: Vec<u8>,
    /// Number of bytes that are cut off.
    taken: usize,
    /// Number of bytes behind them that have no line end.
    searched: usize,
    /// Line ends that are cut off.
    lines: u64,
    ended: bool,
    /// The parsed part of an array.
    args: ArgsBuffer,
}

/// A part of the file.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Cut {
    /// Its first line in the file, from 1.
    pub(super) line: u64,
    /// Whether it begins as a RESP array.
    pub(super) is_array: bool,
    /// Its kind.
    pub(super) what: What,
}

/// Kinds of parts.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum What {
    /// A command, appended to the buffer of the caller.
    Command,
    /// A line of an ACL file: the name of a user, and its rules.
    User(Vec<u8>, Vec<u8>),
    /// A comment, or an empty line or array: it gets no reply.
    Nothing,
    /// Not a command. The next line may be one.
    Wrong(&'static str),
    /// Not a command, but meant as a SELECT.
    WrongSelect,
    /// An array within which the file ends.
    Unfinished,
    /// Not a command, and the beginning of the next one is unknown.
    Broken(String),
    /// An array beyond this limit. The beginning of the next command is unknown.
    TooLarge(String),
    /// A line that ends the load.
    Leave,
}

impl Cutter {
    /// Adds the next chunk of the file.
    pub(super) fn add(&mut self, bytes: &[u8]) {
        assert!(!self.ended, "nothing follows the end");
        self.bytes.drain(..self.taken);
        self.taken = 0;
        self.bytes.extend_from_slice(bytes);
    }

    /// The file has ended.
    pub(super) fn end(&mut self) {
        self.ended = true;
    }

    /// Cuts off the next part, and appends it to `out` if it is a command. `None` if it is
    /// incomplete or nothing is left.
    pub(super) fn next(&mut self, out: &mut Vec<u8>) -> Option<Cut> {
        let line = self.line_number();
        let is_array = *self.bytes.get(self.taken)? == b'*';
        let what = if is_array { self.array(out)? } else { self.line(out)? };
        Some(Cut { line, is_array, what })
    }

    /// The line in which the next part begins.
    pub(super) fn line_number(&self) -> u64 {
        self.lines + 1
    }

    /// An array of bulk strings, copied unchanged.
    fn array(&mut self, out: &mut Vec<u8>) -> Option<What> {
        let rest = &self.bytes[self.taken..];
        match parse_more(rest, &mut self.args, MAX_BYTES) {
            Ok(Parsed::Command { used }) => {
                let is_empty = self.args.args(rest).is_empty();
                if !is_empty {
                    out.extend_from_slice(&rest[..used]);
                }
                self.args.clear();
                self.take(used);
                Some(if is_empty { What::Nothing } else { What::Command })
            }
            Ok(Parsed::Incomplete { .. }) if !self.ended => None,
            Ok(Parsed::Incomplete { .. }) => Some(What::Unfinished),
            Err(error) => Some(match exceeded_limit(rest, error) {
                Some(limit) => What::TooLarge(format!("the command exceeds the limit of {limit}")),
                None => What::Broken(error.to_string()),
            }),
        }
    }

    /// The words of a line.
    fn line(&mut self, out: &mut Vec<u8>) -> Option<What> {
        let rest = &self.bytes[self.taken..];
        let found = rest[self.searched..].iter().position(|&byte| byte == b'\n');
        let (length, used) = match found {
            Some(at) => (self.searched + at, self.searched + at + 1),
            None if self.ended => (rest.len(), rest.len()),
            None if rest.len() > MAX_BYTES => {
                return Some(What::Broken(format!("longer than {} MB", MAX_BYTES >> 20)));
            }
            None => {
                self.searched = rest.len();
                return None;
            }
        };
        let what = typed(rest[..length].trim_ascii(), out);
        self.take(used);
        Some(what)
    }

    fn take(&mut self, used: usize) {
        let taken = &self.bytes[self.taken..self.taken + used];
        self.lines += taken.split(|&byte| byte == b'\n').skip(1).count() as u64;
        self.taken += used;
        self.searched = 0;
    }
}

/// What a line is. Quotes mean nothing in a line of an ACL file.
fn typed(line: &[u8], out: &mut Vec<u8>) -> What {
    let (first, rest) = first_word(line);
    let is = |word: &str| first.eq_ignore_ascii_case(word.as_bytes());
    let is_comment = line.starts_with(b"#");
    let mut unquoted = line.iter().take_while(|byte| is_comment || !b"\"'".contains(byte));
    if unquoted.any(|byte| *byte == b'\r') {
        return What::Wrong("the line ends with CR alone: save the file with LF or CRLF");
    }
    if line.is_empty() || is_comment {
        return What::Nothing;
    }
    if is("user") && !rest.is_empty() {
        let (name, rules) = first_word(rest);
        return What::User(name.to_vec(), rules.to_vec());
    }
    match split(line) {
        None if is("select") => What::WrongSelect,
        None => What::Wrong("Invalid argument(s)"),
        Some(_) if is("exit") || is("quit") => What::Leave,
        Some(words) => {
            put_command(out, &words);
            What::Command
        }
    }
}

fn first_word(text: &[u8]) -> (&[u8], &[u8]) {
    let (word, rest) =
        text.split_at(text.iter().position(u8::is_ascii_whitespace).unwrap_or(text.len()));
    (word, rest.trim_ascii_start())
}

/// The limit that has caused this error in the array at the start of `bytes`, unless a length is no
/// number.
fn exceeded_limit(bytes: &[u8], error: ParseError) -> Option<String> {
    let mut rest = bytes;
    let declared = |rest: &mut &[u8]| {
        let (line, behind) = rest.split_at(rest.iter().position(|&byte| byte == b'\r')?);
        *rest = behind.get(2..).unwrap_or_default();
        str::from_utf8(line.get(1..)?).ok()?.parse::<usize>().ok()
    };
    let count = declared(&mut rest)?;
    if error == ParseError::MultibulkLength {
        return (count > MAX_ARGUMENTS).then(|| format!("{MAX_ARGUMENTS} arguments"));
    }
    for _ in 0..count {
        let length = declared(&mut rest)?;
        let Some(behind) = rest.get(length.saturating_add(2)..) else { break };
        rest = behind;
    }
    (error == ParseError::BulkLength).then(|| format!("{} MB", MAX_BYTES >> 20))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// All parts of a file that comes in chunks of `chunk` bytes, and the commands to send.
    fn cut(file: &[u8], chunk: usize) -> (Vec<Cut>, Vec<u8>) {
        let mut cutter = Cutter::default();
        let mut cuts = Vec::new();
        let mut out = Vec::new();
        for chunk in file.chunks(chunk) {
            cutter.add(chunk);
            cuts.extend(std::iter::from_fn(|| cutter.next(&mut out)));
        }
        cutter.end();
        loop {
            let Some(cut) = cutter.next(&mut out) else { return (cuts, out) };
            let broken = matches!(cut.what, What::Broken(_) | What::TooLarge(_) | What::Unfinished);
            cuts.push(cut);
            if broken {
                return (cuts, out);
            }
        }
    }

    fn check(file: &[u8], cuts: &[(u64, What)], sent: &[u8]) {
        for chunk in 1..=file.len() {
            let (found, out) = cut(file, chunk);
            let found = found.into_iter().filter(|cut| cut.what != What::Nothing);
            let found: Vec<_> = found.map(|cut| (cut.line, cut.what)).collect();
            assert_eq!(found, cuts, "in pieces of {chunk}");
            assert_eq!(out, sent, "in pieces of {chunk}");
        }
    }

    #[test]
    fn lines_are_commands() {
        let cuts = [
            (1, What::Command),
            (4, What::Wrong("Invalid argument(s)")),
            (5, What::Command),
            (6, What::Leave),
            (7, What::Command),
        ];
        let sent = b"*2\r\n$3\r\nget\r\n$1\r\na\r\n*1\r\n$2\r\n\xff\n\r\n*1\r\n$4\r\nping\r\n";
        check(b"get a\r\n\n  \nset \"a\n\"\xff\\n\"\nQUIT\nping", &cuts, sent);
    }

    #[test]
    fn a_comment_hides_no_line_behind_a_carriage_return() {
        let wrong = What::Wrong("the line ends with CR alone: save the file with LF or CRLF");
        check(b"# one\r\n# two\rdel a\r", &[(2, wrong)], b"");
    }

    #[test]
    fn arrays_are_copied() {
        let file = b"*2\r\n$3\r\nget\r\n$3\r\na\nb\r\nping\n*1\r\n$4\r\nping\r\n";
        let cuts = [(1, What::Command), (7, What::Command), (8, What::Command)];
        let sent = b"*2\r\n$3\r\nget\r\n$3\r\na\nb\r\n*1\r\n$4\r\nping\r\n*1\r\n$4\r\nping\r\n";
        check(file, &cuts, sent);
    }

    #[test]
    fn an_empty_array_is_skipped() {
        check(b"*0\r\n*1\r\n$4\r\nping\r\n*-1\r\n", &[(2, What::Command)], b"*1\r\n$4\r\nping\r\n");
    }

    #[test]
    fn an_incomplete_array_ends_the_file() {
        let ends = What::Unfinished;
        check(b"ping\n*1\r\n$4\r\npi", &[(1, What::Command), (2, ends)], b"*1\r\n$4\r\nping\r\n");
    }
}
