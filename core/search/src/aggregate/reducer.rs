//! The functions of REDUCE. All have one kind of state, which two indexes can merge.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use driftless_json::Steps;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::aggregate::pipeline::Slot;
use crate::aggregate::selection::SortKey;
use crate::aggregate::sum::{Sum, product};
use crate::aggregate::value::to_float;
use crate::aggregate::wire::Wire;
use crate::aggregate::{Origin, Row, SAMPLE_MAX, VALUE_STEPS, Value};
use crate::error::{Error, invalid, quoted};
use crate::index::spend;
use crate::words::{Words, keyword};

/// Finding a value among others compares it about this often.
pub(super) const SEARCH_COMPARISONS: usize = 16;

#[derive(Clone, Copy, Debug)]
pub(super) enum Reducer {
    Count,
    Sum(Slot),
    Average(Slot),
    Least(Slot),
    Greatest(Slot),
    Deviation(Slot),
    Quantile(Slot, f64),
    CountDistinct(Slot),
    List(Slot),
    First(Slot, Option<SortKey>),
    Sample(Slot, usize),
}

/// What a reducer has seen of a group. Each uses only some of the fields.
#[derive(Debug)]
pub(super) struct State<'a> {
    /// The rows or the numbers.
    pub(super) count: u64,
    min: f64,
    greatest: f64,
    sum: Sum,
    squares: Sum,
    /// How often each value has occurred.
    distinct: BTreeMap<Value<'a>, u64>,
    /// The best so far, in order.
    chosen: Vec<Candidate<'a>>,
    /// The bytes of those two.
    held: usize,
}

#[derive(Debug)]
struct Candidate<'a> {
    /// What it is chosen by.
    merit: Value<'a>,
    origin: Origin<'a>,
    value: Value<'a>,
}

impl Reducer {
    /// Reads the arguments of a function. `slot_of` finds a property.
    pub(super) fn parse<'a>(
        name: &[u8],
        mut words: Words<'_, 'a>,
        mut slot_of: impl FnMut(&'a [u8]) -> Result<Slot, Error>,
    ) -> Result<Self, Error> {
        let name = &keyword(name);
        let mut property = |words: &mut Words<'_, 'a>| slot_of(words.value(name)?);
        let reducer = match name.as_str() {
            "COUNT" => Self::Count,
            "SUM" => Self::Sum(property(&mut words)?),
            "AVG" => Self::Average(property(&mut words)?),
            "MIN" => Self::Least(property(&mut words)?),
            "MAX" => Self::Greatest(property(&mut words)?),
            "STDDEV" => Self::Deviation(property(&mut words)?),
            "COUNT_DISTINCT" | "COUNT_DISTINCTISH" => Self::CountDistinct(property(&mut words)?),
            "TOLIST" => Self::List(property(&mut words)?),
            "QUANTILE" => match (property(&mut words)?, words.number(name)?) {
                (slot, share @ 0.0..=1.0) => Self::Quantile(slot, share),
                _ => return Err(invalid!("QUANTILE takes a number from 0 to 1")),
            },
            "RANDOM_SAMPLE" => match (property(&mut words)?, words.number(name)?) {
                (slot, size @ 0..=SAMPLE_MAX) => Self::Sample(slot, size),
                _ => return Err(invalid!("RANDOM_SAMPLE takes at most {SAMPLE_MAX} values")),
            },
            "FIRST_VALUE" => {
                let slot = property(&mut words)?;
                let by = words.take("BY").then(|| property(&mut words)).transpose()?;
                let is_descending = by.is_some() && !words.take("ASC") && words.take("DESC");
                Self::First(slot, by.map(|slot| SortKey { slot, is_descending }))
            }
            _ => return Err(invalid!("No such reducer: {name}")),
        };
        match words.next() {
            Some(word) => Err(invalid!("Unknown argument `{}` for {name}", quoted(word))),
            None => Ok(reducer),
        }
    }

    #[inline]
    pub(super) fn add<'a>(
        self,
        state: &mut State<'a>,
        row: &Row<'a>,
        steps: &mut Steps,
    ) -> Result<(), Error> {
        match self {
            Self::Count => state.count += 1,
            Self::Sum(slot)
            | Self::Average(slot)
            | Self::Least(slot)
            | Self::Greatest(slot)
            | Self::Deviation(slot)
            | Self::Quantile(slot, _) => {
                spend(steps, row.values[slot].steps())?;
                if let Some(number) = row.values[slot].to_number() {
                    self.add_number(state, number, steps)?;
                }
            }
            Self::CountDistinct(slot) if row.values[slot].is_absent() => {}
            Self::CountDistinct(slot) => state.note(&row.values[slot], 1, steps)?,
            Self::List(slot) => {
                for item in row.values[slot].items().iter().filter(|it| !it.is_absent()) {
                    state.note(item, 1, steps)?;
                }
            }
            Self::First(slot, by) => {
                let merit = by.map_or(Value::Null, |by| row.values[by.slot].clone());
                self.offer(state, Candidate::of(row, slot, merit), steps)?;
            }
            Self::Sample(slot, _) if row.values[slot].is_absent() => {}
            Self::Sample(slot, _) => {
                let lot = xxh3_64_with_seed(row.origin.key, row.origin.rank);
                self.offer(state, Candidate::of(row, slot, Value::count(lot >> 11)), steps)?;
            }
        }
        Ok(())
    }

    /// Adds the state of the same group in another index.
    pub(super) fn merge<'a>(
        self,
        state: &mut State<'a>,
        other: State<'a>,
        steps: &mut Steps,
    ) -> Result<(), Error> {
        state.count = state.count.saturating_add(other.count);
        state.min = state.min.min(other.min);
        state.greatest = state.greatest.max(other.greatest);
        state.sum.merge(&other.sum);
        state.squares.merge(&other.squares);
        for (value, times) in &other.distinct {
            state.note(value, *times, steps)?;
        }
        other.chosen.into_iter().try_for_each(|candidate| self.offer(state, candidate, steps))
    }

    /// As in Redis, a function of numbers is 0 for a group without any.
    pub(super) fn finish(self, state: State<'_>) -> Value<'_> {
        match self {
            Self::Count => Value::count(state.count),
            Self::CountDistinct(_) => Value::count(state.distinct.len() as u64),
            Self::List(_) => Value::List(state.distinct.into_keys().collect()),
            Self::Sample(..) => Value::List(state.chosen.into_iter().map(|it| it.value).collect()),
            Self::First(..) => {
                let first = state.chosen.into_iter().next().map(|it| it.value);
                first.filter(|value| !value.is_absent()).unwrap_or(Value::Null)
            }
            _ if state.count == 0 => Value::count(0),
            Self::Sum(_) => Value::number(state.sum.total()),
            Self::Average(_) => Value::number(state.mean()),
            Self::Least(_) => Value::number(state.min),
            Self::Greatest(_) => Value::number(state.greatest),
            Self::Deviation(_) => Value::number(state.deviation()),
            Self::Quantile(_, share) => state.quantile(share),
        }
    }

    fn add_number(
        self,
        state: &mut State<'_>,
        number: f64,
        steps: &mut Steps,
    ) -> Result<(), Error> {
        state.count += 1;
        state.min = state.min.min(number);
        state.greatest = state.greatest.max(number);
        match self {
            Self::Sum(_) | Self::Average(_) => state.sum.add(number),
            Self::Deviation(_) => {
                spend(steps, 4 * VALUE_STEPS)?;
                state.sum.add(number);
                state.squares.add_product(number, number);
            }
            Self::Quantile(..) => state.note(&Value::number(number), 1, steps)?,
            _ => {}
        }
        Ok(())
    }

    /// Keeps a candidate if it is among the best.
    fn offer<'a>(
        self,
        state: &mut State<'a>,
        new: Candidate<'a>,
        steps: &mut Steps,
    ) -> Result<(), Error> {
        let size = if let Self::Sample(_, size) = self { size } else { 1 };
        let is_descending = matches!(self, Self::First(_, Some(by)) if by.is_descending);
        let by = SortKey { slot: 0, is_descending };
        let is_better = |old: &Candidate<'_>| {
            by.order(&old.merit, &new.merit).then_with(|| old.origin.cmp(&new.origin)).is_lt()
        };
        let at = state.chosen.partition_point(is_better);
        spend(steps, new.bytes() + (state.chosen.len() - at) * VALUE_STEPS)?;
        state.held += new.bytes();
        state.chosen.insert(at, new);
        if state.chosen.len() > size {
            state.held -= state.chosen.pop().map_or(0, |worst| worst.bytes());
        }
        Ok(())
    }
}

impl Default for State<'_> {
    /// `min` and `max` of floats pass over a NaN.
    fn default() -> Self {
        Self {
            count: 0,
            min: f64::NAN,
            greatest: f64::NAN,
            sum: Sum::default(),
            squares: Sum::default(),
            distinct: BTreeMap::new(),
            chosen: Vec::new(),
            held: 0,
        }
    }
}

impl<'a> State<'a> {
    #[inline]
    pub(super) fn bytes(&self) -> usize {
        size_of::<Self>() + self.held + self.sum.bytes() + self.squares.bytes()
    }

    fn note(&mut self, value: &Value<'a>, times: u64, steps: &mut Steps) -> Result<(), Error> {
        spend(steps, SEARCH_COMPARISONS * value.steps())?;
        let count = self.distinct.entry(value.clone()).or_insert_with(|| {
            // A tree is about half empty.
            self.held += size_of::<(Value<'_>, u64)>() + value.bytes();
            0
        });
        *count = count.saturating_add(times);
        Ok(())
    }

    fn mean(&self) -> f64 {
        self.sum.total() / to_float(self.count)
    }

    /// The standard deviation of a sample. Large terms cancel here, so they are kept exact.
    fn deviation(&self) -> f64 {
        let count = to_float(self.count);
        let mean = self.mean();
        let mut rest = self.sum.clone();
        rest.add_product(-count, mean);
        let rest = rest.total();
        // Subtracts (count * mean + rest)^2 / count, which is the square of the sum over the count.
        let mut spread = self.squares.clone();
        for part in product(mean, mean) {
            spread.add_product(-count, part);
        }
        spread.add_product(-2.0 * mean, rest);
        spread.add_product(-rest, rest / count);
        libm::sqrt(spread.total().abs() / (count - 1.0).max(1.0))
    }

    /// The least number such that this share of all is not greater.
    fn quantile(self, share: f64) -> Value<'a> {
        let wanted = share * to_float(self.count);
        let mut passed = 0_u64;
        let found = self.distinct.into_iter().find(|(_, times)| {
            passed = passed.saturating_add(*times);
            to_float(passed) >= wanted
        });
        found.map_or(Value::Null, |(value, _)| value)
    }
}

impl<'a> Candidate<'a> {
    fn of(row: &Row<'a>, slot: Slot, merit: Value<'a>) -> Self {
        let merit = if merit.is_absent() { Value::Missing } else { merit };
        Self { merit, origin: row.origin, value: row.values[slot].clone() }
    }

    fn bytes(&self) -> usize {
        size_of::<Origin<'_>>() + self.origin.key.len() + self.merit.bytes() + self.value.bytes()
    }
}

/// A state that has been read is only fit to be merged into another.
impl<'a> Wire<'a> for State<'a> {
    fn put(&self, out: &mut Vec<u8>) {
        self.count.put(out);
        self.min.put(out);
        self.greatest.put(out);
        self.sum.put(out);
        self.squares.put(out);
        (self.distinct.len() as u64).put(out);
        for (value, times) in &self.distinct {
            value.put(out);
            times.put(out);
        }
        self.chosen.put(out);
    }

    fn take(bytes: &mut &'a [u8]) -> Result<Self, Error> {
        Ok(Self {
            count: Wire::take(bytes)?,
            min: Wire::take(bytes)?,
            greatest: Wire::take(bytes)?,
            sum: Wire::take(bytes)?,
            squares: Wire::take(bytes)?,
            distinct: (0..u64::take(bytes)?)
                .map(|_| Ok((Wire::take(bytes)?, Wire::take(bytes)?)))
                .collect::<Result<_, Error>>()?,
            chosen: Wire::take(bytes)?,
            held: 0,
        })
    }
}

impl<'a> Wire<'a> for Candidate<'a> {
    fn put(&self, out: &mut Vec<u8>) {
        self.merit.put(out);
        self.origin.put(out);
        self.value.put(out);
    }

    fn take(bytes: &mut &'a [u8]) -> Result<Self, Error> {
        let merit = Wire::take(bytes)?;
        Ok(Self { merit, origin: Wire::take(bytes)?, value: Wire::take(bytes)? })
    }
}
