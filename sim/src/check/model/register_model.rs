//! A register model for the search for a linearization: what each operation does to one key. It
//! follows the command reference, not the code of the core.

use std::collections::BTreeMap;

use crate::check::history::{Kind, Operation, Reply};

/// A value of the key, by number; `NOTHING` if the key does not exist.
pub type State = u32;

/// The key does not exist.
pub(crate) const NOTHING: State = 0;

/// One operation, with its values replaced by numbers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Step {
    kind: Kind,
    argument: State,
    number: i64,
    expect: Expect,
}

impl Step {
    /// Whether its effect and answer do not depend on the state before. `open`: it has no known
    /// answer.
    pub(crate) fn is_blind(&self, open: bool) -> bool {
        self.kind == Kind::Set || open && matches!(self.kind, Kind::GetSet | Kind::Delete)
    }

    /// Whether it never changes anything.
    pub(crate) fn is_read(&self) -> bool {
        self.kind.is_read()
    }

    /// The increment of a counter operation.
    pub(crate) fn summand(&self) -> Option<i64> {
        (self.kind == Kind::Increment).then_some(self.number)
    }

    /// Whether its reply fits this state, and it does not change it.
    pub(crate) fn only_looks(&self, state: State) -> bool {
        match self.kind {
            Kind::Get | Kind::GetStale => self.expect == Expect::Is(state),
            Kind::Delete => state == NOTHING && self.expect == Expect::Integer(0),
            Kind::SetIfAbsent => state != NOTHING && self.expect == Expect::Integer(0),
            _ => false,
        }
    }
}

/// The reply to explain.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Expect {
    /// Unknown.
    Anything,
    Ok,
    Is(State),
    Integer(i64),
    Error,
}

/// All values of one key, numbered.
#[derive(Debug)]
pub(crate) struct RegisterModel {
    values: Vec<Vec<u8>>,
    numbers: BTreeMap<Vec<u8>, State>,
}

impl Default for RegisterModel {
    fn default() -> Self {
        Self { values: vec![Vec::new()], numbers: BTreeMap::new() }
    }
}

impl RegisterModel {
    /// Converts an operation.
    pub(crate) fn read(&mut self, operation: &Operation) -> Step {
        let expect = match &operation.reply {
            _ if !operation.is_known() => Expect::Anything,
            Reply::Ok => Expect::Ok,
            Reply::Nil => Expect::Is(NOTHING),
            Reply::Value(value) => Expect::Is(self.number(value)),
            Reply::Integer(number) => Expect::Integer(*number),
            Reply::Error => Expect::Error,
            Reply::Refused | Reply::Unknown => Expect::Anything,
        };
        let argument = self.number(&operation.argument);
        Step { kind: operation.kind, argument, number: operation.number, expect }
    }

    /// The state after an operation; `None` if its reply does not fit.
    pub(crate) fn apply(&mut self, state: State, step: &Step) -> Option<State> {
        let there = state != NOTHING;
        let (after, says) = match step.kind {
            Kind::Get | Kind::GetStale => (state, Expect::Is(state)),
            Kind::Lock if there => (state, Expect::Is(NOTHING)),
            Kind::Set | Kind::SetExpiring | Kind::Lock => (step.argument, Expect::Ok),
            Kind::Expire => (state, Expect::Integer(i64::from(there))),
            Kind::Delete => (NOTHING, Expect::Integer(i64::from(there))),
            Kind::SetIfAbsent if there => (state, Expect::Integer(0)),
            Kind::SetIfAbsent => (step.argument, Expect::Integer(1)),
            Kind::GetSet => (step.argument, Expect::Is(state)),
            Kind::Increment => {
                match self.integer(state).and_then(|old| old.checked_add(step.number)) {
                    Some(sum) => (self.number(sum.to_string().as_bytes()), Expect::Integer(sum)),
                    None => (state, Expect::Error),
                }
            }
            Kind::Append => {
                let mut joined = self.values[state as usize].clone();
                joined.extend_from_slice(&self.values[step.argument as usize]);
                let length = joined.len().cast_signed() as i64;
                (self.number(&joined), Expect::Integer(length))
            }
        };
        (step.expect == Expect::Anything || step.expect == says).then_some(after)
    }

    fn number(&mut self, value: &[u8]) -> State {
        if let Some(&known) = self.numbers.get(value) {
            return known;
        }
        let number = self.values.len() as State;
        self.values.push(value.to_vec());
        self.numbers.insert(value.to_vec(), number);
        number
    }

    fn integer(&self, state: State) -> Option<i64> {
        if state == NOTHING {
            return Some(0);
        }
        std::str::from_utf8(&self.values[state as usize]).ok()?.parse().ok()
    }
}
