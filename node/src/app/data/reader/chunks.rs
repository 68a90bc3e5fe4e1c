//! Puts the payload of DUMP together from short replies.
//!
//! No command tells the size of the next elements. So the first chunk has one element, and each
//! later one at most twice as many as the one before, as far as those would fit into the budget.

use std::io;

use driftless::reply::value::{Shape, elements};
use driftless_core::rdb::{self, Form, HashField};
use driftless_core::store::Type;

use super::budget::Budget;
use super::packed::Packed;
use super::sizes::{count, length_command};
use super::{final_replies, stream};
use crate::app::connect::resp::Words;
use crate::app::connect::resp::scanned;
use crate::app::connect::resp::{Connection, Reply, unexpected};
use crate::app::data::replay::{self};

/// The bytes around an element in a reply.
const FRAME_BYTES: usize = 16;
/// A scan may repeat elements. With this many times the length, the key counts as growing.
const REPEATS: usize = 2;
/// How the errors begin that show a change of the key.
const OF_CHANGE: [&str; 3] = ["WRONGTYPE ", "NOGROUP ", "ERR no such key"];

/// Why there is no payload.
#[derive(Debug)]
pub(super) enum Stop {
    Changed,
    Refused(String),
    Failed(io::Error),
}

impl From<io::Error> for Stop {
    fn from(error: io::Error) -> Self {
        Self::Failed(error)
    }
}

/// One read of one key. It notices only those changes that leave it without a valid payload.
pub(super) struct PagedRead<'a> {
    connection: &'a mut Connection,
    budget: &'a mut Budget,
    key: &'a [u8],
    /// The elements in the next chunk.
    step: usize,
}

impl<'a> PagedRead<'a> {
    pub(super) fn new(
        connection: &'a mut Connection,
        budget: &'a mut Budget,
        key: &'a [u8],
    ) -> Self {
        Self { connection, budget, key, step: 1 }
    }

    /// `None` if the key is missing.
    pub(super) fn payload(mut self) -> Result<Option<Vec<u8>>, Stop> {
        let Reply::Simple(name) = self.ask("TYPE", &[])? else { return Err(unexpected().into()) };
        let kind = match Shape::named(&name) {
            Some(Shape::Plain(kind)) => kind,
            Some(Shape::Module(_)) => {
                return Err(Stop::Refused(format!("a value of type {name} has no pieces")));
            }
            None if name == "none" => return Ok(None),
            None => return Err(Stop::Refused(format!("Driftless has no type {name}"))),
        };
        let length = count(&self.ask(length_command(kind), &[])?).ok_or_else(unexpected)?;
        unchanged(length > 0 || matches!(kind, Type::String | Type::Stream))?;
        Ok(Some(match kind {
            Type::String => self.string(length)?,
            Type::List => self.list(length)?,
            Type::SortedSet => self.sorted_set(length)?,
            Type::Set => self.set(length)?,
            Type::Hash => self.hash(length)?,
            Type::Stream => stream::read(&mut self, length)?,
            Type::Json => unreachable!("a document has the shape of a module"),
        }))
    }

    /// Runs a command. The key stands between the words of `name` and the rest.
    pub(super) fn ask(&mut self, name: &str, rest: &[&[u8]]) -> Result<Reply, Stop> {
        let start = name.split(' ').map(str::as_bytes).chain([self.key]);
        let words: Vec<_> = start.chain(rest.iter().copied()).collect();
        match final_replies(self.connection, [words])?.remove(0) {
            Reply::Error(why) if OF_CHANGE.iter().any(|it| why.starts_with(it)) => {
                Err(Stop::Changed)
            }
            Reply::Error(why) => Err(Stop::Refused(why)),
            reply => Ok(reply),
        }
    }

    /// The number of elements to ask for.
    pub(super) fn step(&self) -> Vec<u8> {
        word(self.step)
    }

    /// Runs a command that asks for a [step](Self::step) of elements, and sizes the next one.
    pub(super) fn chunk(&mut self, name: &str, rest: &[&[u8]]) -> Result<Reply, Stop> {
        let reply = self.ask(name, rest)?;
        self.budget.pace(self.connection)?;
        // Half of the window is left for elements that are longer than these.
        let fitting = self.budget.window() / 2 / bytes_of(&reply).div_ceil(self.step);
        self.step = fitting.clamp(1, self.budget.elements().min(2 * self.step));
        Ok(reply)
    }

    fn string(&mut self, length: usize) -> Result<Vec<u8>, Stop> {
        let mut text = Vec::new();
        while text.len() < length {
            self.budget.pace(self.connection)?;
            let end = length.min(text.len() + self.budget.window() / 4);
            let chunk = self.ask("GETRANGE", &[&word(text.len()), &word(end - 1)])?;
            let Reply::Bulk(chunk) = chunk else { return Err(unexpected().into()) };
            text.extend_from_slice(&chunk);
            unchanged(text.len() == end)?;
        }
        Ok(payload(|out| rdb::put_text(out, length, [&text[..]].into_iter())))
    }

    fn list(&mut self, length: usize) -> Result<Vec<u8>, Stop> {
        let all = self.ranges::<1>("LRANGE", length, &[])?;
        Ok(payload(|out| rdb::put_list(out, length, all.iter().flatten())))
    }

    fn sorted_set(&mut self, length: usize) -> Result<Vec<u8>, Stop> {
        let all = self.ranges::<2>("ZRANGE", length, &[b"WITHSCORES"])?;
        let score = |text: &[u8]| replay::number::<f64>(text).filter(|it| !it.is_nan());
        let scored = || all.iter().filter_map(|[member, text]| Some((member, score(text)?)));
        if scored().count() < length {
            return Err(unexpected().into());
        }
        Ok(payload(|out| rdb::put_sorted_set(out, length, scored())))
    }

    /// All elements by their indexes.
    fn ranges<const WORDS: usize>(
        &mut self,
        name: &str,
        length: usize,
        options: &[&[u8]],
    ) -> Result<Packed<WORDS>, Stop> {
        let mut all = Packed::default();
        while all.len() < length {
            let end = length.min(all.len() + self.step);
            let range: [&[u8]; 2] = [&word(all.len()), &word(end - 1)];
            let chunk = self.chunk(name, &[&range, options].concat())?;
            for element in elements(chunk).ok_or_else(unexpected)?.as_chunks::<WORDS>().0 {
                all.push(element);
            }
            unchanged(all.len() == end)?;
        }
        Ok(all)
    }

    fn set(&mut self, length: usize) -> Result<Vec<u8>, Stop> {
        let mut all = Packed::<1>::default();
        self.scan("SSCAN", |_, members| {
            for member in members {
                all.push(&[member]);
            }
            unchanged(all.len() <= length.saturating_mul(REPEATS))
        })?;
        let all = all.distinct();
        unchanged(all.iter().len() == length)?;
        Ok(payload(|out| rdb::put_set(out, length, all.iter().flatten())))
    }

    fn hash(&mut self, length: usize) -> Result<Vec<u8>, Stop> {
        let mut all = Packed::<3>::default();
        self.scan("HSCAN", |chunks, words| {
            let names: Vec<_> = words.iter().step_by(2).map(Vec::as_slice).collect();
            for (pair, expires_at) in
                words.as_chunks::<2>().0.iter().zip(chunks.expiry_times(&names)?)
            {
                let time = expires_at.map_or_default(|at| at.to_string().into_bytes());
                all.push(&[&pair[0], &pair[1], &time]);
            }
            unchanged(all.len() <= length.saturating_mul(REPEATS))
        })?;
        let all = all.distinct();
        // HLEN may count fields that have expired.
        unchanged((1..=length).contains(&all.iter().len()))?;
        let field =
            |[name, value, at]: [_; 3]| HashField { name, value, expires_at: replay::number(at) };
        Ok(payload(|out| rdb::put_hash(out, || all.iter().map(field))))
    }

    fn expiry_times(&mut self, names: &[&[u8]]) -> Result<Vec<Option<u64>>, Stop> {
        let start: [&[u8]; 2] = [b"FIELDS", &word(names.len())];
        match self.ask("HPEXPIRETIME", &[&start, names].concat()) {
            Ok(Reply::Array(times)) if times.len() == names.len() => {
                unchanged(!times.contains(&Reply::Integer(-2)))?;
                Ok(times.iter().map(count).collect())
            }
            Ok(_) => Err(Stop::Changed),
            // Before Redis 7.4, fields have no TTL.
            Err(Stop::Refused(why)) if why.starts_with("ERR unknown") => {
                Ok(vec![None; names.len()])
            }
            Err(stop) => Err(stop),
        }
    }

    /// Passes on each page that has elements. An element may come twice.
    fn scan(
        &mut self,
        name: &str,
        mut take: impl FnMut(&mut Self, Words) -> Result<(), Stop>,
    ) -> Result<(), Stop> {
        let mut cursor = "0".to_owned();
        loop {
            let chunk = self.chunk(name, &[cursor.as_bytes(), b"COUNT", &self.step()])?;
            let words;
            (cursor, words) = scanned(chunk).ok_or_else(unexpected)?;
            if !words.is_empty() {
                take(self, words)?;
            }
            if cursor == "0" {
                return Ok(());
            }
        }
    }
}

/// Stops unless a condition holds, as it does for a key that stays the same.
pub(super) fn unchanged(holds: bool) -> Result<(), Stop> {
    if holds { Ok(()) } else { Err(Stop::Changed) }
}

pub(super) fn payload(put_body: impl FnOnce(&mut Vec<u8>) -> Form) -> Vec<u8> {
    let mut payload = Vec::new();
    rdb::put_payload(&mut payload, put_body);
    payload
}

fn bytes_of(reply: &Reply) -> usize {
    match reply {
        Reply::Bulk(bytes) => FRAME_BYTES + bytes.len(),
        Reply::Array(items) => FRAME_BYTES + items.iter().map(bytes_of).sum::<usize>(),
        _ => FRAME_BYTES,
    }
}

fn word(number: usize) -> Vec<u8> {
    number.to_string().into_bytes()
}
