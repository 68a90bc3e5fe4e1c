//! Equality and order of values.

use core::cmp::Ordering;

use crate::children::SortedChildren;
use crate::limit::{Limit, Steps, VALUE_STEPS};
use crate::value::{Kind, Value};

impl Value<'_> {
    /// Whether two values are the same, apart from the order of members. `2` is not `2.0`.
    pub fn equals(self, other: Value<'_>, steps: &mut Steps) -> Result<bool, Limit> {
        // The order of members does not change the length of the text.
        if self.size() != other.size() || self.kind() != other.kind() {
            return Ok(false);
        }
        steps.take(self.size())?;
        let texts = [self.text(), other.text()];
        if texts[0] == texts[1] {
            return Ok(true);
        }
        let ours = SortedChildren::of(Value::root(&texts[0]), steps)?;
        let theirs = SortedChildren::of(Value::root(&texts[1]), steps)?;
        if ours.len() == 0 || ours.len() != theirs.len() {
            return Ok(false);
        }
        for (ours, theirs) in ours.values().zip(theirs.values()) {
            if ours.quoted_name() != theirs.quoted_name() || !ours.equals(theirs, steps)? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// How a filter compares. Numbers and strings have an order. Other values can only be equal.
pub(crate) fn order(
    left: Value<'_>,
    right: Value<'_>,
    steps: &mut Steps,
) -> Result<Option<Ordering>, Limit> {
    steps.take(VALUE_STEPS)?;
    match (left.kind(), right.kind()) {
        (Kind::Number, Kind::Number) => {
            steps.take(left.size() + right.size())?;
            Ok(left.number().zip(right.number()).and_then(|(left, right)| left.order(right)))
        }
        (Kind::String, Kind::String) => {
            steps.take(left.size() + right.size())?;
            Ok(Some(left.string().cmp(&right.string())))
        }
        _ => Ok(left.equals(right, steps)?.then_some(Ordering::Equal)),
    }
}
