//! Merge patches, as in RFC 7396.

use alloc::vec;
use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::compact::Document;
use crate::edit::{Edit, check_depth};
use crate::limit::{Limit, Steps, VALUE_STEPS};
use crate::matches::Matches;
use crate::value::{Kind, SortedChildren, Value};

/// The steps for each byte of the patch, at each value. The size of a merge is not known before
/// the work, so the steps also bound its memory: to 8 MB, and 8 times the size of its texts.
const ADDED_BYTE_STEPS: usize = 8;

impl<'a> Edit<'a> {
    /// Merges a patch into each of some values, as the only change. Of nested values, the inner one
    /// comes first.
    pub fn merge(
        &mut self,
        values: Matches<'_>,
        patch: &'a Document,
        steps: &mut Steps,
    ) -> Result<(), Limit> {
        if patch.value().kind() != Kind::Object {
            return values.values().try_for_each(|value| self.set(value, patch));
        }
        assert_eq!(self.count(), 0, "a merge is the only change");
        // From the end of the document, so that the changes inside the next value come last.
        for value in values.sorted(Reverse).values() {
            check_depth(value.depth(), patch)?;
            steps.take(patch.value().text().len() * ADDED_BYTE_STEPS)?;
            let target = self.take_within(value).apply(value.text(), steps)?;
            let mut text = Vec::with_capacity(target.len());
            merge(Value::root(&target), patch.value(), &mut text, steps)?;
            self.replace(value, &text);
        }
        Ok(())
    }
}

/// Appends `target` with the patch to `out`. Members keep their place, and new ones go to the end.
fn merge(
    target: Value<'_>,
    patch: Value<'_>,
    out: &mut Vec<u8>,
    steps: &mut Steps,
) -> Result<(), Limit> {
    if patch.kind() != Kind::Object {
        out.extend_from_slice(patch.text());
        return Ok(());
    }
    let nothing = Value::root(b"null");
    let changes = SortedChildren::of(patch, steps)?;
    let mut is_used = vec![false; changes.len()];
    out.push(b'{');
    let mut members = if target.kind() == Kind::Object { target } else { nothing }.children();
    while let Some(member) = members.next(steps)? {
        steps.take(VALUE_STEPS)?;
        if let Some(at) = changes.find(member) {
            is_used[at] = true;
            merge_member(member, changes.at(at), out, steps)?;
        } else {
            put_name(member, out);
            out.extend_from_slice(member.text());
        }
    }
    let mut in_order = patch.children();
    while let Some(change) = in_order.next_uncounted() {
        if changes.find(change).is_some_and(|at| !is_used[at]) {
            merge_member(nothing, change, out, steps)?;
        }
    }
    out.push(b'}');
    Ok(())
}

fn merge_member(
    old: Value<'_>,
    change: Value<'_>,
    out: &mut Vec<u8>,
    steps: &mut Steps,
) -> Result<(), Limit> {
    if change.kind() == Kind::Null {
        return Ok(());
    }
    put_name(change, out);
    merge(old, change, out, steps)
}

fn put_name(member: Value<'_>, out: &mut Vec<u8>) {
    if !out.ends_with(b"{") {
        out.push(b',');
    }
    out.extend_from_slice(member.quoted_name());
    out.push(b':');
}
