//! GROUPBY: the groups so far, each with the states of its reducers.

use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;

use driftless_json::Steps;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::aggregate::pipeline::Slot;
use crate::aggregate::reducer::{Reducer, SEARCH_COMPARISONS, State};
use crate::aggregate::value::bytes_of;
use crate::aggregate::wire::{Wire, malformed};
use crate::aggregate::{Origin, Row, VALUE_STEPS, Value, check_bytes, check_rows};
use crate::error::Error;
use crate::index::spend;

/// The number of groups that are remembered by a hash of their values.
const RECENT: usize = 1 << 10;

/// The arguments of GROUPBY.
#[derive(Debug, Default)]
pub(super) struct Grouping {
    pub(super) keys: Vec<Slot>,
    pub(super) reducers: Vec<Reducer>,
}

#[derive(Debug)]
pub(super) struct GroupState<'a> {
    key: Vec<Value<'a>>,
    states: Vec<State<'a>>,
}

#[derive(Debug)]
pub(super) struct Groups<'a> {
    grouping: &'a Grouping,
    all: Vec<GroupState<'a>>,
    /// The position of each in `all`.
    positions: BTreeMap<Vec<Value<'a>>, usize>,
    /// The last position for each hash. Most queries have few groups, and rarely need the tree.
    recent: Vec<u32>,
    /// The values of the group that is being looked for.
    key: Vec<Value<'a>>,
    bytes: usize,
}

impl<'a> Groups<'a> {
    pub(super) fn new(grouping: &'a Grouping) -> Self {
        Self {
            grouping,
            all: Vec::new(),
            positions: BTreeMap::new(),
            recent: vec![0; RECENT],
            key: vec![Value::Null; grouping.keys.len()],
            bytes: 0,
        }
    }

    /// Adds a row to its group. With lists among its values, it has one for each combination of
    /// their items.
    pub(super) fn add(&mut self, row: &Row<'a>, steps: &mut Steps) -> Result<(), Error> {
        let Grouping { keys, reducers } = self.grouping;
        for combination in 0_usize.. {
            let mut rest = combination;
            let mut is_last = true;
            for (value, slot) in self.key.iter_mut().zip(keys) {
                let items = row.values[*slot].items();
                let mut at = 0;
                if items.len() > 1 {
                    at = rest % items.len();
                    rest /= items.len();
                    is_last &= at + 1 == items.len();
                }
                *value = key_of(items.get(at));
            }
            let at = self.find(steps)?;
            for (reducer, state) in reducers.iter().zip(&mut self.all[at].states) {
                self.bytes -= state.bytes();
                reducer.add(state, row, steps)?;
                self.bytes += state.bytes();
                check_bytes(self.bytes)?;
            }
            check_bytes(self.bytes)?;
            if is_last {
                break;
            }
        }
        Ok(())
    }

    pub(super) fn only_counts(&self) -> bool {
        self.grouping.reducers.iter().all(|reducer| matches!(reducer, Reducer::Count))
    }

    pub(super) fn needs_origins(&self) -> bool {
        let mut reducers = self.grouping.reducers.iter();
        reducers.any(|reducer| matches!(reducer, Reducer::First(..) | Reducer::Sample(..)))
    }

    /// Adds some equal rows without lists, if it only counts.
    pub(super) fn count(
        &mut self,
        row: &Row<'a>,
        times: u64,
        steps: &mut Steps,
    ) -> Result<(), Error> {
        for (value, slot) in self.key.iter_mut().zip(&self.grouping.keys) {
            *value = key_of(row.values.get(*slot));
        }
        let at = self.find(steps)?;
        self.all[at].states.iter_mut().for_each(|state| state.count += times);
        check_bytes(self.bytes)
    }

    /// Adds a group of another index.
    pub(super) fn merge(&mut self, other: GroupState<'a>, steps: &mut Steps) -> Result<(), Error> {
        let Grouping { keys, reducers } = self.grouping;
        if other.key.len() != keys.len() || other.states.len() != reducers.len() {
            return Err(malformed());
        }
        self.key = other.key;
        let at = self.find(steps)?;
        for ((reducer, state), more) in
            reducers.iter().zip(&mut self.all[at].states).zip(other.states)
        {
            self.bytes -= state.bytes();
            reducer.merge(state, more, steps)?;
            self.bytes += state.bytes();
        }
        check_bytes(self.bytes)
    }

    pub(super) fn into_groups(self) -> Vec<GroupState<'a>> {
        self.all
    }

    /// A row for each group: its values, and then those of its reducers. The origins have the order
    /// of the values.
    pub(super) fn into_rows(mut self) -> Vec<Row<'a>> {
        let row = |(rank, (mut values, at)): (u64, (Vec<Value<'a>>, usize))| {
            let states = core::mem::take(&mut self.all[at].states);
            let reducers = self.grouping.reducers.iter();
            values.extend(reducers.zip(states).map(|(reducer, state)| reducer.finish(state)));
            Row { origin: Origin { rank, key: b"" }, values }
        };
        (0..).zip(self.positions).map(row).collect()
    }

    /// The position of the group with the values of `key`, which may be new.
    fn find(&mut self, steps: &mut Steps) -> Result<usize, Error> {
        let comparison: usize = self.key.iter().map(Value::steps).sum();
        let reducers = self.grouping.reducers.len();
        spend(steps, comparison + (1 + reducers) * VALUE_STEPS)?;
        let recent = &mut self.recent[hash_of(&self.key) as usize % RECENT];
        if self.all.get(*recent as usize).is_some_and(|group| group.key == self.key) {
            return Ok(*recent as usize);
        }
        spend(steps, SEARCH_COMPARISONS * comparison)?;
        let at = self.positions.get(&self.key).copied().unwrap_or(self.all.len());
        if at == self.all.len() {
            check_rows(at + 1, "groups")?;
            let states: Vec<_> = (0..reducers).map(|_| State::default()).collect();
            let bytes =
                size_of::<GroupState<'_>>() + 2 * bytes_of(&self.key) + size_of_val(&*states);
            spend(steps, bytes)?;
            self.bytes += bytes;
            self.positions.insert(self.key.clone(), at);
            self.all.push(GroupState { key: self.key.clone(), states });
        }
        *recent = at as u32;
        Ok(at)
    }
}

/// All rows without a value are in one group.
fn key_of<'a>(value: Option<&Value<'a>>) -> Value<'a> {
    value.filter(|it| !it.is_absent()).cloned().unwrap_or(Value::Null)
}

fn hash_of(values: &[Value<'_>]) -> u64 {
    values.iter().fold(0, |seed, value| match value {
        Value::Text(text) => xxh3_64_with_seed(text, seed),
        Value::Number(number) => xxh3_64_with_seed(&number.to_bits().to_le_bytes(), seed),
        Value::Missing | Value::Null | Value::List(_) => seed,
    })
}

impl<'a> Wire<'a> for GroupState<'a> {
    fn put(&self, out: &mut Vec<u8>) {
        self.key.put(out);
        self.states.put(out);
    }

    fn take(bytes: &mut &'a [u8]) -> Result<Self, Error> {
        Ok(Self { key: Wire::take(bytes)?, states: Wire::take(bytes)? })
    }
}
