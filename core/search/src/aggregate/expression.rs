//! The expressions of APPLY and FILTER.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::cmp::Ordering;

use driftless_json::Steps;

use crate::aggregate::functions::Function;
use crate::aggregate::pipeline::Slot;
use crate::aggregate::{VALUE_STEPS, Value, check_bytes};
use crate::error::{Error, invalid, quoted};
use crate::index::spend;
use crate::limits::DEPTH_MAX;
use crate::words::parse_number;

use Operator::{And, Compare, Divide, Equal, Minus, Or, Plus, Power, Remainder, Times, Unequal};

/// The operators of each precedence, from the loosest to the tightest.
const LEVELS: [&[(&str, Operator)]; 4] = [
    &[("||", Or), ("&&", And)],
    &[
        ("==", Equal),
        ("!=", Unequal),
        ("<=", Compare(Ordering::is_le)),
        (">=", Compare(Ordering::is_ge)),
        ("<", Compare(Ordering::is_lt)),
        (">", Compare(Ordering::is_gt)),
    ],
    &[("+", Plus), ("-", Minus)],
    &[("*", Times), ("/", Divide), ("%", Remainder), ("^", Power)],
];
/// `!` negates all that follows it from this level on.
const COMPARISONS: usize = 1;

#[derive(Debug)]
pub(super) enum Expression {
    Constant(Value<'static>),
    Property(Slot, Box<[u8]>),
    Not(Box<Self>),
    /// Operators of one precedence, from left to right. So a long list needs no recursion.
    Chain(Box<Self>, Vec<(Operator, Self)>),
    Call(&'static Function, Vec<Self>),
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Operator {
    Or,
    And,
    Equal,
    Unequal,
    Compare(fn(Ordering) -> bool),
    Plus,
    Minus,
    Times,
    Divide,
    Remainder,
    Power,
}

/// Finds the slot of a property.
type Lookup<'l> = &'l mut dyn FnMut(&[u8]) -> Result<Slot, Error>;

struct Parser<'t, 'l> {
    text: &'t [u8],
    rest: &'t [u8],
    depth: usize,
    slot_of: Lookup<'l>,
}

impl Expression {
    pub(super) fn parse(text: &[u8], slot_of: Lookup<'_>) -> Result<Self, Error> {
        let mut parser = Parser { text, rest: text, depth: 0, slot_of };
        let expression = parser.chain(0)?;
        if parser.rest.trim_ascii_start().is_empty() { Ok(expression) } else { Err(parser.error()) }
    }

    /// Its value for a row. That is never `Missing`.
    pub(super) fn evaluate<'a>(
        &self,
        row: &[Value<'a>],
        steps: &mut Steps,
    ) -> Result<Value<'a>, Error> {
        self.evaluate_beside(0, row, steps)
    }

    /// The same while the expressions around it hold this many bytes.
    fn evaluate_beside<'a>(
        &self,
        held: usize,
        row: &[Value<'a>],
        steps: &mut Steps,
    ) -> Result<Value<'a>, Error> {
        check_bytes(held)?;
        let value = match self {
            Self::Constant(value) => value.clone(),
            Self::Property(slot, name) if matches!(row[*slot], Value::Missing) => {
                let name = quoted(name);
                return Err(invalid!("{name}: has no value, consider using EXISTS if applicable"));
            }
            Self::Property(slot, _) => row[*slot].clone(),
            Self::Not(operand) => {
                Value::truth(!operand.evaluate_beside(held, row, steps)?.is_true())
            }
            Self::Chain(first, later) => {
                spend(steps, later.len() * VALUE_STEPS)?;
                let mut value = first.evaluate_beside(held, row, steps)?;
                for (operator, operand) in later {
                    value = match operator {
                        Or if value.is_true() => Value::truth(true),
                        And if !value.is_true() => Value::truth(false),
                        _ => {
                            let other =
                                operand.evaluate_beside(held + value.bytes(), row, steps)?;
                            operator.apply(&value, &other)?
                        }
                    };
                }
                value
            }
            Self::Call(function, arguments) => {
                let mut values = Vec::with_capacity(arguments.len());
                let mut bytes = held;
                for argument in arguments {
                    let value = match argument {
                        Self::Property(slot, _) if function.takes_missing() => row[*slot].clone(),
                        _ => argument.evaluate_beside(bytes, row, steps)?,
                    };
                    bytes += value.bytes();
                    check_bytes(bytes)?;
                    values.push(value);
                }
                function.call(&values, steps)?
            }
        };
        spend(steps, value.steps())?;
        Ok(value)
    }
}

impl Operator {
    fn apply(self, one: &Value<'_>, other: &Value<'_>) -> Result<Value<'static>, Error> {
        let compute = |formula: fn(f64, f64) -> f64| {
            let numbers = one.to_number().zip(other.to_number());
            let (one, other) = numbers.ok_or_else(no_number)?;
            Ok(Value::number(formula(one, other)))
        };
        match self {
            Or | And => Ok(Value::truth(other.is_true())),
            Compare(_) if is_nan(one) || is_nan(other) => Ok(Value::truth(false)),
            Equal => Ok(Value::truth(compare(one, other).is_some_and(Ordering::is_eq))),
            Unequal => Ok(Value::truth(compare(one, other).is_none_or(Ordering::is_ne))),
            Compare(holds) => Ok(Value::truth(holds(compare(one, other).ok_or_else(no_number)?))),
            Plus => compute(|one, other| one + other),
            Minus => compute(|one, other| one - other),
            Times => compute(|one, other| one * other),
            Divide => compute(|one, other| if other == 0.0 { f64::NAN } else { one / other }),
            Remainder => compute(|one, other| libm::trunc(one) % libm::trunc(other)),
            Power => compute(libm::pow),
        }
    }
}

/// A text beside a number counts as a number. `None` if it is none.
fn compare(one: &Value<'_>, other: &Value<'_>) -> Option<Ordering> {
    match (one, other) {
        (Value::Number(_), Value::Text(_)) | (Value::Text(_), Value::Number(_)) => {
            Some(Value::number(one.to_number()?).cmp(&Value::number(other.to_number()?)))
        }
        _ => Some(one.cmp(other)),
    }
}

fn is_nan(value: &Value<'_>) -> bool {
    *value == Value::number(f64::NAN)
}

pub(super) fn no_number() -> Error {
    invalid!("Could not convert value to a number")
}

impl<'t> Parser<'t, '_> {
    fn chain(&mut self, level: usize) -> Result<Expression, Error> {
        let Some(operators) = LEVELS.get(level) else { return self.operand() };
        let first = self.chain(level + 1)?;
        let mut later: Vec<(Operator, Expression)> = Vec::new();
        while let Some((sign, operator)) = operators.iter().find(|(sign, _)| self.take(sign)) {
            // Redis reads these from left to right, which hardly anybody means.
            if matches!((later.last(), operator), (Some((Or, _)), And) | (Some(_), Power)) {
                return Err(invalid!("The order of `{sign}` is ambiguous here: add parentheses"));
            }
            later.push((*operator, self.chain(level + 1)?));
        }
        Ok(if later.is_empty() { first } else { Expression::Chain(first.into(), later) })
    }

    fn nested(&mut self, level: usize) -> Result<Expression, Error> {
        if self.depth == DEPTH_MAX {
            return Err(invalid!("An expression has at most {DEPTH_MAX} levels"));
        }
        self.depth += 1;
        let expression = self.chain(level);
        self.depth -= 1;
        expression
    }

    fn operand(&mut self) -> Result<Expression, Error> {
        if self.take("!") {
            return Ok(Expression::Not(self.nested(COMPARISONS)?.into()));
        }
        if self.take("(") {
            let inner = self.nested(0)?;
            return if self.take(")") { Ok(inner) } else { Err(self.error()) };
        }
        match self.rest {
            [b'@', rest @ ..] => {
                self.rest = rest;
                let name = self.name()?;
                Ok(Expression::Property((self.slot_of)(&name)?, name.into()))
            }
            [quote @ (b'"' | b'\''), rest @ ..] => {
                self.rest = rest;
                let text = self.unescaped(|byte| byte != *quote);
                self.rest.split_off_first().ok_or_else(|| self.error())?;
                Ok(Expression::Constant(Value::text(text)))
            }
            [b'0'..=b'9' | b'.' | b'-', ..] => self.number(),
            _ => self.call(),
        }
    }

    fn number(&mut self) -> Result<Expression, Error> {
        let goes_on = |pair: &[u8]| match pair[1] {
            b'+' | b'-' => matches!(pair[0], b'e' | b'E'),
            byte => byte.is_ascii_alphanumeric() || byte == b'.',
        };
        let length = 1 + self.rest.windows(2).take_while(|pair| goes_on(pair)).count();
        let (text, rest) = self.rest.split_at(length);
        let number = parse_number(text).ok_or_else(|| self.error())?;
        self.rest = rest;
        Ok(Expression::Constant(Value::number(number)))
    }

    /// A function with its arguments, `NULL` or `inf`.
    fn call(&mut self) -> Result<Expression, Error> {
        let name = &self.name()?;
        if !self.take("(") {
            return match &**name {
                b"NULL" => Ok(Expression::Constant(Value::Null)),
                b"inf" => Ok(Expression::Constant(Value::number(f64::INFINITY))),
                _ => Err(invalid!("Unknown symbol '{}'", quoted(name))),
            };
        }
        let mut arguments = Vec::new();
        while !self.take(")") {
            if !arguments.is_empty() && !self.take(",") {
                return Err(self.error());
            }
            arguments.push(self.nested(0)?);
        }
        Ok(Expression::Call(Function::find(name, arguments.len())?, arguments))
    }

    fn name(&mut self) -> Result<Vec<u8>, Error> {
        let name = self.unescaped(|it| it.is_ascii_alphanumeric() || it == b'_' || !it.is_ascii());
        if name.is_empty() { Err(self.error()) } else { Ok(name) }
    }

    /// Takes bytes while they belong. A backslash makes punctuation or a space belong too.
    fn unescaped(&mut self, belongs: impl Fn(u8) -> bool) -> Vec<u8> {
        let mut bytes = Vec::new();
        loop {
            let (byte, rest): (u8, &'t [u8]) = match self.rest {
                [b'\\', next, rest @ ..] if next.is_ascii_punctuation() || *next == b' ' => {
                    (*next, rest)
                }
                [byte, rest @ ..] if belongs(*byte) => (*byte, rest),
                _ => return bytes,
            };
            bytes.push(byte);
            self.rest = rest;
        }
    }

    /// Skips white space, and takes a sign if it comes next.
    fn take(&mut self, sign: &str) -> bool {
        self.rest = self.rest.trim_ascii_start();
        self.rest.strip_prefix(sign.as_bytes()).inspect(|rest| self.rest = rest).is_some()
    }

    fn error(&self) -> Error {
        let offset = self.text.len() - self.rest.len();
        invalid!("Syntax error at offset {offset} of `{}`", quoted(self.text))
    }
}
