//! SORT and `SORT_RO`.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::ops::Range;

use crate::command::budget::ELEMENT_BYTES;
use crate::command::edition::Edition;
use crate::command::eventual::{Merging, Reason};
use crate::command::run::{Apply, Done, Keys, Run, Stop, View};
use crate::command::spec::access::{ACCESS, OW, RO, UPDATE};
use crate::command::spec::category::{DANGEROUS, LIST, SET, SORTEDSET};
use crate::command::spec::flag::{DENYOOM, READONLY, WRITE};
use crate::command::spec::{Argument, KEY, KeySpec, Places, Spec};
use crate::command::table::CommandId;
use crate::command::texts;
use crate::command::types::numbers::{integer, parse_float};
use crate::ids::PartitionId;
use crate::placement::{Partitioning, tag_of};
use crate::resp::{Args, Reply};
use crate::ring::Level;
use crate::store::{Content, Field, Item, Score, Text, Type, Value};

/// SORT and `SORT_RO`.
const fn row(name: &'static str, run: Run, flags: u32) -> Spec {
    Spec::new(name, -2, run, flags).categories(SET | SORTEDSET | LIST | DANGEROUS).revised()
}

pub(super) const SORT: CommandId = CommandId::named("sort");
pub(super) const SORT_RO: CommandId = CommandId::named("sort_ro");

const SOURCE: KeySpec = KeySpec::one(1, RO | ACCESS);
const FORMED: KeySpec = KeySpec::new(Places::Found(|_| None), RO | ACCESS)
    .notes("BY and GET form the names of these keys from the elements");
const STORED: KeySpec = KeySpec::new(Places::Found(stored), OW | UPDATE)
    .notes("STORE may be anywhere among the options");

const COMPLEXITY: &str =
    "O(N*log(N)) where N is the number of elements, O(N) if they are not sorted.";
const BY: Argument = Argument::pattern("by-pattern").after("BY").optional();
const LIMIT: Argument =
    Argument::block("limit", &[Argument::integer("offset"), Argument::integer("count")])
        .after("LIMIT")
        .optional();
const GET: Argument = Argument::pattern("get-pattern").after("GET").optional().multiple();
const ORDER: Argument =
    Argument::one_of("order", &[Argument::word("asc", "ASC"), Argument::word("desc", "DESC")])
        .optional();
const ALPHA: Argument = Argument::word("sorting", "ALPHA").optional();

fn merging_of_sort(args: &Args<'_>) -> Merging {
    stored(args).map_or(Merging::Nothing, |_| Merging::RefusedWith("STORE", Reason::Copies))
}

/// The rows, by name.
pub(super) const ROWS: &[Spec] = &[
    row("sort", Run::Write(sort), WRITE | DENYOOM)
        .amplifying()
        .returning()
        .merges(Merging::Varies(merging_of_sort))
        .event("sortstore")
        .keys(&[SOURCE, FORMED, STORED])
        .docs(
            "generic",
            "1.0.0",
            "Sorts the elements of a list, a set or a sorted set, and returns or stores them.",
            COMPLEXITY,
        )
        .arguments(&[
            KEY,
            BY,
            LIMIT,
            GET,
            ORDER,
            ALPHA,
            Argument::key("destination", 2).after("STORE").optional(),
        ]),
    row("sort_ro", Run::Read(sort_ro), READONLY)
        .keys(&[SOURCE, FORMED])
        .docs(
            "generic",
            "7.0.0",
            "Sorts the elements of a list, a set or a sorted set, and returns them.",
            COMPLEXITY,
        )
        .arguments(&[KEY, BY, LIMIT, GET, ORDER, ALPHA]),
];

/// The options of SORT.
#[derive(Clone, Debug)]
struct Options<'a> {
    descending: bool,
    /// Weights are texts, not numbers.
    alpha: bool,
    /// Where the weight of an element is. Nothing is sorted if the pattern has no star.
    by: Option<&'a [u8]>,
    /// The first element to return, and their number. A negative number means all others.
    limit: (i64, i64),
    /// Where the values to return for each element are. Without any, elements are returned.
    gets: Vec<&'a [u8]>,
    /// The argument that names the key for the result.
    store: Option<usize>,
}

impl<'a> Options<'a> {
    fn parse(args: &Args<'a>, may_store: bool) -> Result<Self, &'static str> {
        let descending = false;
        let alpha = false;
        let by = None;
        let store = None;
        let mut options = Self { descending, alpha, by, limit: (0, -1), gets: Vec::new(), store };
        let mut at = 2;
        while let Some(option) = args.get(at) {
            let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
            let mut values = 1;
            match args.get(at + 1) {
                _ if is(b"ASC") || is(b"DESC") => (options.descending, values) = (is(b"DESC"), 0),
                _ if is(b"ALPHA") => (options.alpha, values) = (true, 0),
                Some(pattern) if is(b"BY") => options.by = Some(pattern),
                Some(pattern) if is(b"GET") => options.gets.push(pattern),
                Some(_) if is(b"STORE") && may_store => options.store = Some(at + 1),
                Some(start) if is(b"LIMIT") && at + 2 < args.len() => {
                    options.limit = (integer(start)?, integer(args.at(at + 2))?);
                    values = 2;
                }
                _ => return Err(texts::SYNTAX),
            }
            at += 1 + values;
        }
        Ok(options)
    }

    /// The wanted elements of a key, in order.
    fn elements<'s>(
        &self,
        name: &[u8],
        source: &'s dyn Source,
    ) -> Result<Vec<Item<'s>>, Stop<'static>> {
        let Some(value) = source.value(name)? else { return Ok(Vec::new()) };
        let items = match value.content {
            Content::Items(items) if is_sortable(items.value_type()) => items,
            _ => return Err(texts::WRONG_TYPE.into()),
        };
        if (self.by.is_none() && self.gets.is_empty()) || source.may_borrow_for(items.len()) {
            source.afford(items.len())?;
        }
        let kind = items.value_type();
        let mut elements: Vec<_> = items.read().map(|item| item.name(kind)).collect();
        if self.by.is_none_or(has_star) {
            elements = self.order(&elements, source)?;
        } else if kind == Type::Set && source.edition() == Edition::Current {
            // Redis uses this order in scripts and for STORE, and leaves it open otherwise.
            elements.sort_unstable();
            if self.descending {
                elements.reverse();
            }
        } else if kind == Type::Set && self.store.is_some() {
            elements.sort_unstable();
        } else if kind != Type::Set && self.descending {
            elements.reverse();
        }
        let Range { start, end } = self.range(elements.len());
        elements.truncate(end);
        elements.drain(..start);
        Ok(elements)
    }

    /// The patterns that find the values of each element.
    fn patterns(&self) -> &[&'a [u8]] {
        if self.gets.is_empty() { &[b"#"] } else { &self.gets }
    }

    /// The values of the elements, one by one: together they may not fit into memory. A missing
    /// value is `None`.
    fn values<'s>(
        &self,
        elements: &'s [Item<'s>],
        source: &'s dyn Source,
    ) -> impl Iterator<Item = Result<Option<Text<'s>>, Stop<'static>>> {
        elements.iter().flat_map(move |element| {
            self.patterns().iter().map(move |pattern| follow(pattern, element, source))
        })
    }

    /// Replies with the values for the elements of a key.
    fn put(&self, name: &[u8], source: &dyn Source, reply: &mut Reply<'_>) -> Done<'static> {
        let elements = self.elements(name, source)?;
        let start = reply.bytes_len();
        let count = elements.len() * self.patterns().len();
        reply.array(count);
        // Each value has at least a byte, and is refused without a look at the keys.
        reply.takes(count);
        for value in self.values(&elements, source) {
            if reply.is_full() {
                break;
            }
            match value.inspect_err(|_| reply.truncate(start))? {
                Some(text) => reply.bulk_chunks(text.len(), text.chunks()),
                None => reply.null(),
            }
        }
        Ok(())
    }

    /// Sorts elements by their weights. Elements with equal numbers are sorted by their bytes.
    fn order<'s>(
        &self,
        elements: &[Item<'s>],
        source: &dyn Source,
    ) -> Result<Vec<Item<'s>>, Stop<'static>> {
        let mut weighed = Vec::with_capacity(elements.len());
        for element in elements {
            let weight = match self.by {
                Some(pattern) => follow(pattern, element, source)?,
                None => Some(Text::Whole(element)),
            };
            let weight = if self.alpha {
                (Score::new(0.0), weight)
            } else {
                let number = weight.map_or(Some(0.0), number_of);
                let number =
                    number.ok_or("ERR One or more scores can't be converted into double")?;
                (Score::new(number), Some(Text::Whole(element)))
            };
            weighed.push((weight, element));
        }
        weighed.sort_by_key(|(weight, _)| *weight);
        if self.descending {
            weighed.reverse();
        }
        Ok(weighed.iter().map(|(_, element)| **element).collect())
    }

    /// The ranks of the elements to return.
    fn range(&self, len: usize) -> Range<usize> {
        let start = usize::try_from(self.limit.0).unwrap_or(0).min(len);
        let count = usize::try_from(self.limit.1).unwrap_or(len);
        start..start + count.min(len - start)
    }
}

/// The keys of a partition, as a read or a write sees them.
trait Source {
    fn edition(&self) -> Edition;
    /// The value of a key that has not ended.
    fn value(&self, name: &[u8]) -> Result<Option<Value<'_>>, Stop<'static>>;
    /// Whether a value has not ended.
    fn sees(&self, value: Value<'_>) -> Result<bool, Stop<'static>>;
    /// Stops a command that would visit too many items for a turn.
    fn afford(&self, steps: usize) -> Result<(), Stop<'static>>;
    /// Whether patterns for so many elements need another thread. Else they count no steps.
    fn may_borrow_for(&self, elements: usize) -> bool;
}

impl Source for Keys<'_> {
    fn edition(&self) -> Edition {
        self.spec.edition
    }

    fn value(&self, name: &[u8]) -> Result<Option<Value<'_>>, Stop<'static>> {
        let value = self.store.whole().get(self.key(name));
        Ok(value.filter(|value| value.ends_at().is_none_or(|at| at > self.now())))
    }

    fn sees(&self, value: Value<'_>) -> Result<bool, Stop<'static>> {
        Ok(value.expires_at.is_none_or(|at| at > self.now()))
    }

    fn afford(&self, steps: usize) -> Result<(), Stop<'static>> {
        Keys::afford(self, steps)
    }

    fn may_borrow_for(&self, elements: usize) -> bool {
        elements > self.applying.steps
    }
}

impl Source for View<'_> {
    fn edition(&self) -> Edition {
        self.edition
    }

    fn value(&self, name: &[u8]) -> Result<Option<Value<'_>>, Stop<'static>> {
        self.look(name)
    }

    fn sees(&self, value: Value<'_>) -> Result<bool, Stop<'static>> {
        self.reading.sees(value)
    }

    fn afford(&self, steps: usize) -> Result<(), Stop<'static>> {
        View::afford(self, steps)
    }

    /// For a read, its replica decides that: it has to hold writes back meanwhile.
    fn may_borrow_for(&self, _: usize) -> bool {
        false
    }
}

fn is_sortable(value_type: Type) -> bool {
    match value_type {
        Type::List | Type::Set | Type::SortedSet => true,
        Type::String | Type::Hash | Type::Stream | Type::Json => false,
    }
}

/// The value that a pattern finds for an element, which takes the place of the star: a string, or
/// the field of a hash that follows an arrow. `#` is the element itself.
fn follow<'s>(
    pattern: &[u8],
    element: &'s [u8],
    source: &'s dyn Source,
) -> Result<Option<Text<'s>>, Stop<'static>> {
    if pattern == b"#" {
        return Ok(Some(Text::Whole(element)));
    }
    let Some((name, field)) = form(pattern, element) else { return Ok(None) };
    let Some(value) = source.value(&name)? else { return Ok(None) };
    let Some(field) = field else { return Ok(value.text().ok()) };
    let Ok(hash) = value.items(Type::Hash) else { return Ok(None) };
    let Some(item) = hash.get(field) else { return Ok(None) };
    let field = Field::of(item);
    let sees = source.sees(Value { expires_at: field.expires_at, ..value })?;
    Ok(sees.then_some(Text::Whole(field.value)))
}

/// The key that a pattern names for an element, and the field if it has one.
fn form<'p>(pattern: &'p [u8], element: &[u8]) -> Option<(Vec<u8>, Option<&'p [u8]>)> {
    let star = pattern.iter().position(|&byte| byte == b'*')?;
    let before = &pattern[..star];
    let behind = &pattern[star + 1..];
    let arrow = behind.windows(2).position(|pair| pair == b"->");
    let arrow = arrow.filter(|arrow| arrow + 2 < behind.len());
    let name = [before, element, &behind[..arrow.unwrap_or(behind.len())]].concat();
    Some((name, arrow.map(|arrow| &behind[arrow + 2..])))
}

/// The other keys that the patterns of SORT name for the elements of its `source`. `None` if
/// they take more than `max` bytes.
pub(super) fn formed_keys(
    (spec, args): (&Spec, &Args<'_>),
    source: Option<Value<'_>>,
    mut max: usize,
) -> Option<BTreeSet<Vec<u8>>> {
    let mut names = BTreeSet::new();
    for name in formed_names(spec, args, || source) {
        max = max.checked_sub(name.len() + ELEMENT_BYTES)?;
        names.insert(name);
    }
    names.remove(args.at(1));
    Some(names)
}

/// The same names one by one, with repeats. Only a command with patterns asks for its `source`.
pub(super) fn formed_names<'s>(
    spec: &Spec,
    args: &Args<'_>,
    source: impl Fn() -> Option<Value<'s>>,
) -> impl Iterator<Item = Vec<u8>> {
    let of_pattern = move |(_, pattern)| {
        let Content::Items(items) = source()?.content else { return None };
        let has_scores = items.value_type() == Type::SortedSet;
        let members =
            items.read().map(move |it| if has_scores { it.name(Type::SortedSet) } else { it });
        Some(members.filter_map(move |member| Some(form(pattern, &member)?.0)))
    };
    patterns(spec, args).into_iter().filter_map(of_pattern).flatten()
}

fn has_star(pattern: &[u8]) -> bool {
    pattern.contains(&b'*')
}

/// The number in a text. An empty one is 0.
fn number_of(text: Text<'_>) -> Option<f64> {
    let bytes = text.whole()?;
    if bytes.is_empty() { Some(0.0) } else { parse_float(bytes.trim_ascii_start()) }
}

/// SORT key [BY pattern] [LIMIT offset count] [GET pattern ...] [ASC | DESC] [ALPHA] [STORE key].
fn sort<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let options = Options::parse(args, true)?;
    let mut keys = apply.keys()?;
    let Some(destination) = options.store.map(|at| args.at(at)) else {
        if reply.is_nowhere() {
            return Ok(());
        }
        return reply
            .bounded(|reply| options.put(args.at(1), &keys, reply).err())
            .map_or(Ok(()), Err);
    };
    let elements = options.elements(args.at(1), &keys)?;
    keys.budget.claim(elements.len() * options.patterns().len() * ELEMENT_BYTES)?;
    for value in options.values(&elements, &keys) {
        keys.budget.claim(value?.map_or(0, Text::len))?;
    }
    let sorted = keys.store.collect(Type::List, |list| {
        for value in options.values(&elements, &keys).flatten() {
            list.push(&value.map_or(Vec::new(), Text::to_vec));
        }
    });
    keys.replace(destination, &sorted, reply);
    Ok(())
}

/// `SORT_RO` key [BY pattern] [LIMIT offset count] [GET pattern ...] [ASC | DESC] [ALPHA].
fn sort_ro<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    Options::parse(args, false)?.put(args.at(1), view, reply)
}

/// The row of `SORT_RO`, if a command is a SORT that stores nothing.
#[inline]
pub(crate) fn sort_as_read(spec: &Spec, args: &Args<'_>) -> Option<&'static Spec> {
    (spec.id == SORT && stored(args).is_none()).then(|| {
        let row = SORT_RO.spec();
        if spec.edition == Edition::Current { row } else { row.at(Level::FIRST) }
    })
}

/// Where SORT names the key for its result.
fn stored(args: &Args<'_>) -> Option<usize> {
    let mut at = 2;
    let mut stored = None;
    while let Some(option) = args.get(at) {
        let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
        if is(b"STORE") && at + 1 < args.len() {
            stored = Some(at + 1);
        }
        at += match () {
            () if is(b"LIMIT") => 3,
            () if is(b"BY") || is(b"GET") || is(b"STORE") => 2,
            () => 1,
        };
    }
    stored
}

const BY_STRAYS: &str = "ERR BY option of SORT denied in Cluster mode when keys formed by the pattern may be in different slots.";
const GET_STRAYS: &str = "ERR GET option of SORT denied in Cluster mode when keys formed by the pattern may be in different slots.";

/// The patterns from which SORT forms the names of further keys, each with its option. No other
/// command has any.
#[inline]
pub fn patterns<'a>(spec: &Spec, args: &Args<'a>) -> Vec<(&'static str, &'a [u8])> {
    if spec.id == SORT || spec.id == SORT_RO { patterns_of_sort(spec, args) } else { Vec::new() }
}

fn patterns_of_sort<'a>(spec: &Spec, args: &Args<'a>) -> Vec<(&'static str, &'a [u8])> {
    let Ok(options) = Options::parse(args, spec.id == SORT) else { return Vec::new() };
    let by = options.by.map(|pattern| ("BY", pattern));
    let gets = options.gets.into_iter().map(|pattern| ("GET", pattern));
    by.into_iter().chain(gets).filter(|(_, pattern)| has_star(pattern)).collect()
}

/// The error if a pattern of SORT may name keys of another partition than `home`.
pub fn strays(
    spec: &Spec,
    args: &Args<'_>,
    home: PartitionId,
    partitioning: &Partitioning,
) -> Option<&'static str> {
    if partitioning.partitions() == 1 {
        return None;
    }
    let stays = |pattern: &[u8]| {
        // Only a hash tag before the star is the same for all elements.
        let fixed = pattern.split(|&byte| byte == b'*').next().unwrap_or_default();
        tag_of(fixed) != fixed && partitioning.partition_of(fixed) == home
    };
    let mut patterns = patterns(spec, args).into_iter();
    let (option, _) = patterns.find(|(_, pattern)| !stays(pattern))?;
    Some(if option == "BY" { BY_STRAYS } else { GET_STRAYS })
}
