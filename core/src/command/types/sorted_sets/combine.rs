//! Unions, intersections and differences: ZUNION, ZINTER, ZDIFF and their relatives.

use alloc::vec::Vec;
use core::ops::Range;

use crate::command::edition::Edition;
use crate::command::eventual::{Merging, Reason};
use crate::command::run::{Apply, Done, Run, Stop, View};
use crate::command::spec::access::{ACCESS, OW, RO, UPDATE};
use crate::command::spec::flag::{DENYOOM, READONLY, WRITE};
use crate::command::spec::{Argument, KEY, KeySpec, Places, Spec};
use crate::command::texts;
use crate::command::types::numbers::{integer, length, natural};
use crate::command::types::sorted_sets::score::parse_score;
use crate::command::types::sorted_sets::{Form, WITHSCORES, row};
use crate::resp::{Args, Reply};
use crate::store::{Item, Items, Score, Type, Value, WrongType, score_of};

const NUMKEYS: Argument = Argument::integer("numkeys");
const DESTINATION: Argument = Argument::key("destination", 0);
const INPUTS: Argument = Argument::key("key", 1).multiple();
const WEIGHTS: Argument = Argument::integer("weight").after("WEIGHTS").optional().multiple();
const AGGREGATE: Argument = Argument::one_of(
    "aggregate",
    &[
        Argument::word("sum", "SUM"),
        Argument::word("min", "MIN"),
        Argument::word("max", "MAX"),
        Argument::word("count", "COUNT"),
    ],
)
.after("AGGREGATE")
.optional();
const READ_KEYS: &[KeySpec] = &[KeySpec::new(Places::Counted(1), RO | ACCESS)];
const STORE_KEYS: &[KeySpec] =
    &[KeySpec::one(1, OW | UPDATE), KeySpec::new(Places::Counted(2), RO | ACCESS)];
const DIFF_TIME: &str = "O(N*K+M*log(M)) where N is the size of the first set, K the number of sets, and M the size of the result.";
const INTER_TIME: &str = "O(N*K+M*log(M)) where N is the size of the smallest set, K the number of sets, and M the size of the result.";
const UNION_TIME: &str = "O(N*log(N)) where N is the sum of the sizes of all sets.";

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    row("zdiff", -3, Run::Read(zdiff), READONLY)
        .keys(READ_KEYS)
        .docs(
            "sorted-set",
            "6.2.0",
            "Returns the members of a sorted set that no other set has.",
            DIFF_TIME,
        )
        .arguments(&[NUMKEYS, KEY.multiple(), WITHSCORES]),
    row("zdiffstore", -4, Run::Write(zdiffstore), WRITE | DENYOOM)
        .amplifying()
        .merges(Merging::Refused(Reason::Copies))
        .keys(STORE_KEYS)
        .docs(
            "sorted-set",
            "6.2.0",
            "Stores the members of a sorted set that no other set has.",
            DIFF_TIME,
        )
        .arguments(&[DESTINATION, NUMKEYS, INPUTS]),
    row("zinter", -3, Run::Read(zinter), READONLY)
        .revised()
        .keys(READ_KEYS)
        .docs("sorted-set", "6.2.0", "Returns the members that all sets have.", INTER_TIME)
        .arguments(&[NUMKEYS, KEY.multiple(), WEIGHTS, AGGREGATE, WITHSCORES]),
    row("zintercard", -3, Run::Read(zintercard), READONLY)
        .keys(READ_KEYS)
        .docs(
            "sorted-set",
            "7.0.0",
            "Counts the members that all sets have.",
            "O(N*K) where N is the size of the smallest set, and K the number of sets.",
        )
        .arguments(&[
            NUMKEYS,
            KEY.multiple(),
            Argument::integer("limit").after("LIMIT").optional(),
        ]),
    row("zinterstore", -4, Run::Write(zinterstore), WRITE | DENYOOM)
        .revised()
        .amplifying()
        .merges(Merging::Refused(Reason::Copies))
        .keys(STORE_KEYS)
        .docs("sorted-set", "2.0.0", "Stores the members that all sets have.", INTER_TIME)
        .arguments(&[DESTINATION, NUMKEYS, INPUTS, WEIGHTS, AGGREGATE]),
    row("zunion", -3, Run::Read(zunion), READONLY)
        .revised()
        .keys(READ_KEYS)
        .docs("sorted-set", "6.2.0", "Returns the members that any of the sets has.", UNION_TIME)
        .arguments(&[NUMKEYS, KEY.multiple(), WEIGHTS, AGGREGATE, WITHSCORES]),
    row("zunionstore", -4, Run::Write(zunionstore), WRITE | DENYOOM)
        .revised()
        .amplifying()
        .merges(Merging::Refused(Reason::Copies))
        .keys(STORE_KEYS)
        .docs("sorted-set", "2.0.0", "Stores the members that any of the sets has.", UNION_TIME)
        .arguments(&[DESTINATION, NUMKEYS, INPUTS, WEIGHTS, AGGREGATE]),
];

/// Which members the result has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operation {
    Union,
    Intersection,
    Difference,
}

/// The score of a member that several sets have.
#[derive(Clone, Copy, Debug)]
enum Aggregate {
    Sum,
    Min,
    Max,
    /// The sum of the weights alone.
    Count,
}

impl Aggregate {
    fn parse(word: &[u8], edition: Edition) -> Option<Self> {
        match word {
            word if word.eq_ignore_ascii_case(b"SUM") => Some(Self::Sum),
            word if word.eq_ignore_ascii_case(b"MIN") => Some(Self::Min),
            word if word.eq_ignore_ascii_case(b"MAX") => Some(Self::Max),
            word if word.eq_ignore_ascii_case(b"COUNT") && edition == Edition::Current => {
                Some(Self::Count)
            }
            _ => None,
        }
    }

    fn of(self, one: f64, other: f64) -> f64 {
        match self {
            Self::Sum | Self::Count => zero_if_nan(one + other),
            Self::Min => one.min(other),
            Self::Max => one.max(other),
        }
    }
}

/// Infinite scores may cancel out each other. The result is zero then, as in Redis.
fn zero_if_nan(number: f64) -> f64 {
    if number.is_nan() { 0.0 } else { number }
}

/// A set to combine: its items, if the key exists, and the factor for its scores.
#[derive(Clone, Copy, Debug)]
struct Input<'s> {
    items: Option<Items<'s>>,
    weight: f64,
    /// Whether each score counts as 1.
    only_counts: bool,
}

impl<'s> Input<'s> {
    fn has(self, member: &[u8]) -> bool {
        self.items.is_some_and(|items| items.find(member).is_some())
    }

    /// The weighted score of a member.
    fn score(self, member: &[u8]) -> Option<f64> {
        self.items?.find(member).map(|item| self.weigh(item))
    }

    fn members(self) -> impl Iterator<Item = (Item<'s>, f64)> {
        self.items.into_iter().flat_map(move |items| {
            items.read().map(move |item| (item.name(items.value_type()), self.weigh(&item)))
        })
    }

    /// The weighted score of an item. A plain set gives each member the score 1.
    fn weigh(self, item: &[u8]) -> f64 {
        if self.only_counts || self.items.is_some_and(|items| items.value_type() == Type::Set) {
            return self.weight;
        }
        zero_if_nan(score_of(item).0.number() * self.weight)
    }
}

/// Reads the number of keys at position `at`. Returns the position behind the keys.
fn behind_keys(args: &Args<'_>, at: usize) -> Result<usize, Stop<'static>> {
    let count = integer(args.at(at))?;
    if count < 1 {
        return Err(Stop::NoInput);
    }
    let behind = usize::try_from(count).unwrap_or(usize::MAX).saturating_add(at + 1);
    if behind <= args.len() { Ok(behind) } else { Err(texts::SYNTAX.into()) }
}

/// The options of a command that combines sets.
#[derive(Clone, Copy, Debug)]
struct Options {
    aggregate: Aggregate,
    with_scores: bool,
}

impl Options {
    /// Reads the options from position `next` on, and gives the inputs their weights.
    fn parse(
        operation: Operation,
        args: &Args<'_>,
        mut next: usize,
        (stores, edition): (bool, Edition),
        inputs: &mut [Input<'_>],
    ) -> Result<Self, &'static str> {
        let mut options = Self { aggregate: Aggregate::Sum, with_scores: false };
        let weighs = operation != Operation::Difference;
        while let Some(option) = args.get(next) {
            next += 1;
            let left = args.len() - next;
            if weighs && left >= inputs.len() && option.eq_ignore_ascii_case(b"WEIGHTS") {
                for input in &mut *inputs {
                    input.weight = parse_score(args.at(next))
                        .map_err(|_| "ERR weight value is not a float")?;
                    next += 1;
                }
            } else if weighs && left >= 1 && option.eq_ignore_ascii_case(b"AGGREGATE") {
                options.aggregate =
                    Aggregate::parse(args.at(next), edition).ok_or(texts::SYNTAX)?;
                next += 1;
            } else if !stores && option.eq_ignore_ascii_case(b"WITHSCORES") {
                options.with_scores = true;
            } else {
                return Err(texts::SYNTAX);
            }
        }
        for input in inputs {
            input.only_counts = matches!(options.aggregate, Aggregate::Count);
        }
        Ok(options)
    }
}

impl Operation {
    /// The members of the result, in order.
    fn run(self, aggregate: Aggregate, inputs: Vec<Input<'_>>) -> Vec<(Score, Item<'_>)> {
        let found = match self {
            Self::Union => union(&sorted(inputs), aggregate),
            Self::Intersection => intersection(&sorted(inputs), aggregate),
            Self::Difference => difference(&inputs),
        };
        let mut result: Vec<_> =
            found.into_iter().map(|(member, score)| (Score::new(score), member)).collect();
        result.sort_unstable();
        result
    }
}

fn union<'s>(inputs: &[Input<'s>], aggregate: Aggregate) -> Vec<(Item<'s>, f64)> {
    let mut found = Vec::new();
    let mut different = 0;
    for (at, input) in inputs.iter().enumerate() {
        found.extend(input.members());
        // A command may name one set a thousand times, so repeats must not pile up.
        if found.len() > 4 * different || at + 1 == inputs.len() {
            found.sort_by(|(one, _), (other, _)| one[..].cmp(other));
            found.dedup_by(|next, kept| {
                let same = next.0 == kept.0;
                if same {
                    kept.1 = aggregate.of(kept.1, next.1);
                }
                same
            });
            different = found.len();
        }
    }
    found
}

fn intersection<'s>(inputs: &[Input<'s>], aggregate: Aggregate) -> Vec<(Item<'s>, f64)> {
    let (first, others) = inputs.split_first().expect("there is at least one key");
    let common = first.members().filter_map(|(member, own)| {
        let mut scores = others.iter().map(|other| other.score(&member));
        let score = scores.try_fold(own, |sum, score| Some(aggregate.of(sum, score?)))?;
        Some((member, score))
    });
    common.collect()
}

fn difference<'s>(inputs: &[Input<'s>]) -> Vec<(Item<'s>, f64)> {
    let (first, others) = inputs.split_first().expect("there is at least one key");
    let own = |(member, _): &(Item<'_>, f64)| !others.iter().any(|other| other.has(member));
    first.members().filter(own).collect()
}

/// The sets of the keys at these positions. Plain sets may be among them.
fn inputs<'s>(
    args: &Args<'_>,
    keys: Range<usize>,
    look: impl Fn(&[u8]) -> Result<Option<Value<'s>>, Stop<'static>>,
) -> Result<Vec<Input<'s>>, Stop<'static>> {
    let input = |at| {
        Ok(Input {
            items: look(args.at(at))?.map(items_of).transpose()?,
            weight: 1.0,
            only_counts: false,
        })
    };
    keys.map(input).collect()
}

/// The smallest set first. Redis adds the scores in this order, which may change the last digit.
fn sorted(mut inputs: Vec<Input<'_>>) -> Vec<Input<'_>> {
    inputs.sort_by_cached_key(|input| input.items.map_or(0, Items::len));
    inputs
}

/// The number of members that a command may visit.
fn steps_of(inputs: &[Input<'_>]) -> usize {
    inputs.iter().filter_map(|input| input.items).map(Items::len).sum()
}

fn items_of(value: Value<'_>) -> Result<Items<'_>, WrongType> {
    value.items(Type::Set).or_else(|_| value.items(Type::SortedSet))
}

fn read<'a>(
    operation: Operation,
    args: &Args<'a>,
    view: &View<'_>,
    reply: &mut Reply<'_>,
) -> Done<'a> {
    // Redis looks at the keys before the options.
    let behind = behind_keys(args, 1)?;
    let mut inputs = inputs(args, 2..behind, |name| view.look(name))?;
    let options = Options::parse(operation, args, behind, (false, view.edition), &mut inputs)?;
    view.afford(steps_of(&inputs))?;
    let members = operation.run(options.aggregate, inputs);
    let form = if options.with_scores { Form::with_scores(reply) } else { Form::Members };
    form.put(members.iter().map(|(score, member)| (*score, &**member)), reply);
    Ok(())
}

fn store<'a>(
    operation: Operation,
    args: &Args<'a>,
    apply: Apply<'_>,
    reply: &mut Reply<'_>,
) -> Done<'a> {
    let behind = behind_keys(args, 2)?;
    let mut keys = apply.keys()?;
    let mut inputs = inputs(args, 3..behind, |name| Ok(keys.get(name)))?;
    let options = Options::parse(operation, args, behind, (true, keys.spec.edition), &mut inputs)?;
    keys.afford(steps_of(&inputs))?;
    let members = operation.run(options.aggregate, inputs);
    let item = |(score, member): (Score, Item<'_>)| [&score.0.to_be_bytes(), &*member].concat();
    let result = keys.collect(Type::SortedSet, members.into_iter().map(item))?;
    keys.replace(args.at(1), &result, reply);
    Ok(())
}

/// ZDIFF numkeys key [key ...] [WITHSCORES].
fn zdiff<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    read(Operation::Difference, args, view, reply)
}

/// ZDIFFSTORE destination numkeys key [key ...].
fn zdiffstore<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    store(Operation::Difference, args, apply, reply)
}

/// ZINTER numkeys key [key ...] [WEIGHTS weight ...] [AGGREGATE SUM | MIN | MAX] [WITHSCORES].
fn zinter<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    read(Operation::Intersection, args, view, reply)
}

/// ZINTERSTORE destination numkeys key [key ...] [WEIGHTS weight ...] [AGGREGATE SUM | MIN | MAX].
fn zinterstore<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    store(Operation::Intersection, args, apply, reply)
}

/// ZUNION numkeys key [key ...] [WEIGHTS weight ...] [AGGREGATE SUM | MIN | MAX] [WITHSCORES].
fn zunion<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    read(Operation::Union, args, view, reply)
}

/// ZUNIONSTORE destination numkeys key [key ...] [WEIGHTS weight ...] [AGGREGATE SUM | MIN | MAX].
fn zunionstore<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    store(Operation::Union, args, apply, reply)
}

/// ZINTERCARD numkeys key [key ...] [LIMIT limit].
fn zintercard<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let behind = behind_keys(args, 1)?;
    let mut limit = 0;
    let inputs = sorted(inputs(args, 2..behind, |name| view.look(name))?);
    for at in (behind..args.len()).step_by(2) {
        let value = args.get(at + 1).filter(|_| args.at(at).eq_ignore_ascii_case(b"LIMIT"));
        limit = natural(value.ok_or(texts::SYNTAX)?).ok_or("ERR LIMIT can't be negative")?;
    }
    view.afford(steps_of(&inputs))?;
    let (first, others) = inputs.split_first().expect("there is at least one key");
    let common = first.members().filter(|(member, _)| others.iter().all(|other| other.has(member)));
    reply.integer(length(common.take(if limit == 0 { usize::MAX } else { limit }).count()));
    Ok(())
}
