//! Keeps keys alive while an AOF is replayed.
//!
//! An AOF has deadlines that have passed, and that later commands have moved or removed. Redis lets
//! nothing expire while it replays one. A running server would delete such a key at once, and the
//! later command would find nothing. So all deadlines are sent a thousand years late. At the end,
//! a scan finds the keys and fields that still have such a deadline, and gives them the true one.

use std::io;

use driftless_core::ids::KEYSPACES;

use crate::app::cli::progress::{Progress, Unit};
use crate::app::cli::scanned;
use crate::app::resp::{Answer, Connection};

/// Milliseconds by which deadlines are postponed: 1,115 years, half of what a field allows.
const DELAY: i64 = 1 << 45;
/// Deadlines from here on, in the year 2109, stay as they are.
const HORIZON: i64 = 1 << 42;
/// Approximate number of keys or fields that are asked for at once.
const PAGE: &str = "200";
/// Bytes of commands that are sent before their answers are read. Sockets have room for them.
const SENT_BYTES: usize = 16 << 10;

/// Which kinds of deadlines were postponed.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Postponed {
    keys: bool,
    fields: bool,
}

impl Postponed {
    /// The position of the deadline in a command as Redis logs it, and the word to send instead.
    pub(super) fn postpone(&mut self, words: &[&[u8]]) -> Option<(usize, String)> {
        let find = |from: usize, option: &str| {
            (from..words.len()).find(|at| words[*at].eq_ignore_ascii_case(option.as_bytes()))
        };
        let name = words[0].to_ascii_uppercase();
        let at = match &name[..] {
            b"PEXPIREAT" | b"HPEXPIREAT" => 2,
            b"RESTORE" => find(4, "ABSTTL").map(|_| 2)?,
            b"SET" => find(3, "PXAT")? + 1,
            b"MSETEX" => {
                let pairs = usize::try_from(number(words.get(1)?)?).ok()?;
                find(2 + 2 * pairs.min(words.len()), "PXAT")? + 1
            }
            b"HSETEX" => find(2, "PXAT").filter(|at| Some(*at) < find(2, "FIELDS"))? + 1,
            _ => return None,
        };
        let deadline = number(words.get(at)?).filter(|deadline| (1..HORIZON).contains(deadline))?;
        *(if name.starts_with(b"H") { &mut self.fields } else { &mut self.keys }) = true;
        Some((at, (deadline + DELAY).to_string()))
    }

    pub(super) fn has_any(self) -> bool {
        self.keys || self.fields
    }

    /// Gives all keys and fields their true deadlines.
    pub(super) fn restore(self, connection: &mut Connection) -> io::Result<()> {
        let progress = Progress::new("setting deadlines", Unit::Keys, "the server");
        let mut all = || {
            for keyspace in 0..KEYSPACES {
                call_each(connection, vec![vec![b"SELECT".to_vec(), keyspace.to_string().into()]])?;
                if self.fields {
                    scan(connection, &[b"SCAN"], &[b"TYPE", b"hash"], &mut |connection, keys| {
                        progress.advance(keys.len() as u64);
                        keys.iter().try_for_each(|key| restore_fields(connection, key))
                    })?;
                }
                if self.keys {
                    scan(connection, &[b"SCAN"], &[], &mut |connection, keys| {
                        progress.advance(keys.len() as u64);
                        restore_keys(connection, keys)
                    })?;
                }
            }
            Ok(())
        };
        all().map_err(|error: io::Error| {
            io::Error::other(format!(
                "{error}; some deadlines are still postponed: load the AOF again"
            ))
        })
    }
}

fn restore_keys(connection: &mut Connection, keys: Vec<Vec<u8>>) -> io::Result<()> {
    let questions = keys.iter().map(|key| vec![b"PEXPIRETIME".to_vec(), key.clone()]).collect();
    let found = keys.into_iter().zip(call_each(connection, questions)?);
    let commands =
        found.filter_map(|(key, it)| Some(vec![b"PEXPIREAT".into(), key, true_time(&it)?]));
    call_each(connection, commands.collect()).map(drop)
}

fn restore_fields(connection: &mut Connection, key: &[u8]) -> io::Result<()> {
    scan(connection, &[b"HSCAN", key], &[b"NOVALUES"], &mut |connection, names| {
        let count = names.len().to_string();
        let start =
            [b"HPEXPIRETIME".as_slice(), key, b"FIELDS", count.as_bytes()].map(<[u8]>::to_vec);
        let answer = call_each(connection, vec![[&start[..], &names].concat()])?.pop();
        let Some(Answer::Array(deadlines)) = answer else { return Ok(()) };
        let commands = names.iter().zip(&deadlines).filter_map(|(name, it)| {
            let words = [b"HPEXPIREAT".as_slice(), key, &true_time(it)?, b"FIELDS", b"1", name];
            Some(words.map(<[u8]>::to_vec).to_vec())
        });
        call_each(connection, commands.collect()).map(drop)
    })
}

/// Takes a page of names.
type Visit<'a> = dyn FnMut(&mut Connection, Vec<Vec<u8>>) -> io::Result<()> + 'a;

/// Runs a scan to its end. The cursor stands between `start` and `options`.
fn scan(
    connection: &mut Connection,
    start: &[&[u8]],
    options: &[&[u8]],
    visit: &mut Visit<'_>,
) -> io::Result<()> {
    let mut cursor = "0".to_owned();
    loop {
        let words = [start, &[cursor.as_bytes(), b"COUNT", PAGE.as_bytes()], options].concat();
        let command = words.into_iter().map(<[u8]>::to_vec).collect();
        let page = call_each(connection, vec![command])?.pop().and_then(scanned);
        let (next, names) =
            page.ok_or_else(|| io::Error::other("unexpected answer of the server"))?;
        if !names.is_empty() {
            visit(connection, names)?;
        }
        if next == "0" {
            return Ok(());
        }
        cursor = next;
    }
}

/// Runs commands, a few at a time. Fails if one of them does.
fn call_each(connection: &mut Connection, commands: Vec<Vec<Vec<u8>>>) -> io::Result<Vec<Answer>> {
    let (mut answers, mut rest) = (Vec::new(), commands.into_iter().peekable());
    while rest.peek().is_some() {
        let mut bytes = 0;
        answers.extend(connection.call_all(std::iter::from_fn(|| {
            let command = rest.next_if(|_| bytes < SENT_BYTES)?;
            bytes += command.iter().map(|word| word.len() + 10).sum::<usize>();
            Some(command)
        }))?);
    }
    match answers.iter().find(|answer| matches!(answer, Answer::Error(_))) {
        Some(Answer::Error(text)) => Err(io::Error::other(text.clone())),
        _ => Ok(answers),
    }
}

/// The true deadline, if this is a postponed one.
fn true_time(answer: &Answer) -> Option<Vec<u8>> {
    let Answer::Integer(at) = answer else { return None };
    (DELAY..DELAY + HORIZON).contains(at).then(|| (at - DELAY).to_string().into_bytes())
}

fn number(word: &[u8]) -> Option<i64> {
    str::from_utf8(word).ok()?.parse().ok()
}
