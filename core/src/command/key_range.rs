//! KEYRANGE: the first keys between two names, in byte order.
//!
//! Keys lie in the order of their hashes. So a query scans every partition in short steps, and
//! keeps the smallest names. A replica that keeps its names in order needs only one step. This file
//! has the step and the page. The engine of the client drives the scan.
//!
//! **Invariant: a page is sorted, and each of its keys existed at some moment of the query. It has
//! every key of the range that existed throughout, except those after the end of a full page.**

use alloc::collections::BTreeSet;
use alloc::string::ToString as _;
use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::command::keys::{WALK, generic};
use crate::command::run::{Done, Run, Stop, View};
use crate::command::scan::scan_cursor;
use crate::command::scope::{Merge, Scope};
use crate::command::spec::flag::{NO_MULTI, NOSCRIPT, READONLY};
use crate::command::spec::{Argument, Spec};
use crate::command::table::CommandId;
use crate::command::texts;
use crate::command::types::numbers::integer;
use crate::command::types::sorted_sets::Place;
use crate::resp::{Args, ArgsBuffer, Reply, Value, decode};
use crate::ring::Level;

/// The rows, by name.
pub(super) const ROWS: &[Spec] =
    &[generic("keyrange", -3, Run::Read(refuse_whole), READONLY | NOSCRIPT | NO_MULTI)
        .scope(Scope::EveryRead(Merge::Concat))
        .level(Level::RELEASE_0_5)
        .docs("generic", "0.5.0", "Returns the first keys between two names, in byte order.", WALK)
        .arguments(&[
            Argument::string("min"),
            Argument::string("max"),
            Argument::integer("count").after("LIMIT").optional(),
        ])];

pub(crate) const KEYRANGE: CommandId = CommandId::named("keyrange");

/// One step in one partition. Its row is not in the table, so only an engine can send it.
pub(crate) static KEYRANGE_STEP: Spec =
    Spec { name: "keyrange_step", arity: 6, run: Run::Read(step), ..*KEYRANGE.spec() };

const DEFAULT_LIMIT: usize = 100;
/// A page is merged and sent within a turn.
const MAX_LIMIT: usize = 10_000;
const WRONG_LIMIT: &str = "ERR LIMIT must be a number from 1 to 10000";
/// A longer name is not worth a copy in each step as its upper bound.
const BOUND_BYTES: usize = 1 << 10;
/// Bytes of memory for each name of a page, besides its own.
const NAME_BYTES: usize = 48;

/// A range, and the smallest names that its steps have found so far.
#[derive(Debug)]
pub(crate) struct RangeQuery {
    /// The bounds, as the client wrote them.
    min: Vec<u8>,
    max: Vec<u8>,
    page: Page<Vec<u8>>,
}

impl RangeQuery {
    /// KEYRANGE min max [LIMIT count]. `Err` is the error to reply with.
    pub(crate) fn parse(args: &Args<'_>) -> Result<Self, &'static str> {
        let min = args.at(1);
        let max = args.at(2);
        Place::parse_range(min, max)?;
        let limit = match args.len() {
            3 => DEFAULT_LIMIT,
            5 if args.at(3).eq_ignore_ascii_case(b"LIMIT") => parse_limit(args.at(4))?,
            _ => return Err(texts::SYNTAX),
        };
        Ok(Self { min: min.to_vec(), max: max.to_vec(), page: Page::new(limit) })
    }

    /// The step that visits `count` keys from a cursor on. It asks only for names that can still
    /// enter the page.
    pub(crate) fn step<'a>(
        &self,
        cursor: u64,
        count: usize,
        buffer: &'a mut ArgsBuffer,
        bytes: &'a mut Vec<u8>,
    ) -> Args<'a> {
        let end = self.page.end().filter(|name| name.len() <= BOUND_BYTES);
        let narrowed = end.map(|name| [b"(", name].concat());
        let max = narrowed.as_ref().unwrap_or(&self.max);
        let [limit, cursor, count] =
            [self.page.limit as u64, cursor, count as u64].map(|it| it.to_string().into_bytes());
        let name = KEYRANGE_STEP.name.as_bytes();
        buffer.compose(bytes, &[name, &self.min, max, &limit, &cursor, &count])
    }

    /// Takes the reply to a step. Returns the next cursor, or `None` at the end of the partition.
    pub(crate) fn take_step(&mut self, reply: &[u8]) -> Result<Option<u64>, Malformed> {
        let Some((Value::Array(mut items), _)) = decode(reply)? else { return Err(Malformed) };
        let Some(Value::Integer(next)) = items.next() else { return Err(Malformed) };
        for item in items {
            let Value::Bulk(name) = item else { return Err(Malformed) };
            self.page.offer(name);
        }
        Ok((next > 0).then_some(next.cast_unsigned()))
    }

    /// Forgets all names.
    pub(crate) fn clear(&mut self) {
        self.page = Page::new(self.page.limit);
    }

    /// The most names in its page.
    pub(crate) fn limit(&self) -> usize {
        self.page.limit
    }

    /// The bytes of the names in its page.
    pub(crate) fn page_bytes(&self) -> usize {
        self.page.bytes
    }

    pub(crate) fn memory(&self) -> usize {
        self.min.len() + self.max.len() + self.page.bytes + self.page.names.len() * NAME_BYTES
    }

    /// Replies with the page.
    pub(crate) fn put(&self, reply: &mut Reply<'_>) {
        reply.array(self.page.names.len());
        self.page.put_names(reply);
    }
}

/// The smallest names of all that were offered.
#[derive(Debug)]
struct Page<Name> {
    names: BTreeSet<Name>,
    limit: usize,
    bytes: usize,
}

impl<Name: AsRef<[u8]> + Ord> Page<Name> {
    fn new(limit: usize) -> Self {
        assert!((1..=MAX_LIMIT).contains(&limit), "the limit was checked");
        Self { names: BTreeSet::new(), limit, bytes: 0 }
    }

    /// The last name, if the page is full.
    fn end(&self) -> Option<&[u8]> {
        self.names.last().filter(|_| self.names.len() == self.limit).map(AsRef::as_ref)
    }

    fn offer<'a>(&mut self, name: &'a [u8])
    where
        Name: From<&'a [u8]>,
    {
        if self.end().is_none_or(|end| name < end) && self.names.insert(name.into()) {
            self.bytes += name.len();
        }
        if self.names.len() > self.limit {
            self.bytes -= self.names.pop_last().expect("it has too many").as_ref().len();
        }
    }

    fn put_names(&self, reply: &mut Reply<'_>) {
        self.names.iter().for_each(|name| reply.bulk(name.as_ref()));
    }
}

fn parse_limit(text: &[u8]) -> Result<usize, &'static str> {
    let limit = integer(text).ok().and_then(|limit| usize::try_from(limit).ok());
    limit.filter(|limit| (1..=MAX_LIMIT).contains(limit)).ok_or(WRONG_LIMIT)
}

/// `keyrange_step min max limit cursor count`: replies with the next cursor, which is 0 at the end,
/// and with the page of the keys that it has visited.
fn step<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let (min, max) = Place::parse_range(args.at(1), args.at(2))?;
    let mut page = Page::<&[u8]>::new(parse_limit(args.at(3))?);
    let cursor = scan_cursor(args.at(4))?;
    let count = usize::try_from(integer(args.at(5))?).map_err(|_| texts::SYNTAX)?;
    let count = count.min(view.reading.steps);
    if let Some(names) = read_in_order(min, max, page.limit, count, view)? {
        reply.array(1 + names.len());
        reply.count(0);
        for name in names {
            reply.bulk(name);
        }
        return Ok(());
    }
    let mut is_overdue = false;
    let next = view.store.walk(view.keyspace, cursor, count, |name, value| {
        if max.is_after(name) && !min.is_after(name) {
            match view.reading.sees(value) {
                Ok(true) => page.offer(name),
                Ok(false) => {}
                Err(_) => is_overdue = true,
            }
        }
    });
    if is_overdue {
        return Err(Stop::Overdue);
    }
    assert!(next.is_none_or(|next| next > cursor), "each step makes progress");
    reply.array(1 + page.names.len());
    reply.count(next.unwrap_or(0));
    page.put_names(reply);
    Ok(())
}

/// The first `limit` names of a range, if they are kept in order and `count` visits are enough.
fn read_in_order<'s>(
    min: Place<'_>,
    max: Place<'_>,
    limit: usize,
    count: usize,
    view: &View<'s>,
) -> Result<Option<Vec<&'s [u8]>>, Stop<'static>> {
    let Some(all) = view.store.ordered_names(view.keyspace) else { return Ok(None) };
    let from = match min {
        Place::First => Vec::new(),
        Place::Before(name) => name.to_vec(),
        Place::Behind(name) => [name, &[0]].concat(),
        Place::Last => return Ok(Some(Vec::new())),
    };
    let may_expire =
        view.store.next_deadline_in(view.keyspace).is_some_and(|at| at <= view.reading.clock);
    let mut names = Vec::new();
    for (visited, name) in all.from(&from).take_while(|name| max.is_after(name)).enumerate() {
        if visited == count {
            return Ok(None);
        }
        if !may_expire || view.peek(name)?.is_some() {
            names.push(name);
        }
        if names.len() == limit {
            break;
        }
    }
    Ok(Some(names))
}

/// No partition runs a whole query, which would hold up its turn.
fn refuse_whole<'a>(_: &Args<'a>, _: &View<'_>, _: &mut Reply<'_>) -> Done<'a> {
    Err("ERR a partition runs only the steps of KEYRANGE".into())
}
