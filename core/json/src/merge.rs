//! Merge patches, as in RFC 7396.

use alloc::vec;
use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::children::SortedChildren;
use crate::compact::Document;
use crate::edit::{Edit, check_depth};
use crate::limit::{COPIED_BYTES_PER_STEP, Limit, SEEK_STEPS, Steps, VALUE_STEPS};
use crate::matches::Matches;
use crate::value::{Kind, Value};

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
        let is_alone = values.len() == 1;
        // From the end of the document, so that the changes inside the next value come last.
        for value in values.sorted(Reverse).values() {
            check_depth(value.depth(), patch)?;
            steps.take(patch.value().size() * ADDED_BYTE_STEPS)?;
            if steps.seeks_in(value.size()) {
                if is_alone {
                    return self.merge_members(value, patch.value(), steps);
                }
                // The edit counts only its splices, but here it copies all.
                steps.take(value.size() / COPIED_BYTES_PER_STEP)?;
            }
            let target = self.take_within(value).apply(&value.text(), steps)?;
            self.merge_text(value, &target, patch.value(), steps)?;
        }
        Ok(())
    }

    /// Replaces a value by a text with the patch.
    fn merge_text(
        &mut self,
        value: Value<'_>,
        target: &[u8],
        patch: Value<'_>,
        steps: &mut Steps,
    ) -> Result<(), Limit> {
        let mut text = Vec::with_capacity(target.len());
        merge(Value::root(target), patch, &mut text, steps)?;
        self.replace(value, &text);
        Ok(())
    }

    /// Changes only the members that a patch names, where a search for each is shorter than a scan.
    fn merge_members(
        &mut self,
        target: Value<'_>,
        patch: Value<'_>,
        steps: &mut Steps,
    ) -> Result<(), Limit> {
        if target.kind() != Kind::Object || patch.kind() != Kind::Object {
            return self.merge_text(target, b"null", patch, steps);
        }
        if patch.count(steps)? > target.size() / SEEK_STEPS {
            steps.take(target.size() / COPIED_BYTES_PER_STEP)?;
            return self.merge_text(target, &target.text(), patch, steps);
        }
        let mut removed = Matches::within(target, []);
        let mut added = b"{".to_vec();
        let mut changes = patch.children();
        while let Some(change) = changes.scan(steps)? {
            match target.children().find(change.quoted_name(), steps)? {
                None => merge_member(Value::root(b"null"), change, &mut added, steps)?,
                Some(old) if change.kind() == Kind::Null => removed.push(old.extent()),
                Some(old) => self.merge_members(old, change, steps)?,
            }
        }
        let is_emptied = self.remove(removed) == target.count(steps)?;
        added[0] = b',';
        // A patch without effect is a write all the same, so it needs a splice.
        if added.len() > 1 || self.splices().is_empty() {
            let end = target.inside().end;
            self.splice_copy(end..end, &added[usize::from(is_emptied || added.len() == 1)..]);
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
        out.extend_from_slice(patch.chunk());
        return Ok(());
    }
    let nothing = Value::root(b"null");
    let changes = SortedChildren::of(patch, steps)?;
    let mut is_used = vec![false; changes.len()];
    out.push(b'{');
    let mut members = if target.kind() == Kind::Object { target } else { nothing }.children();
    while let Some(member) = members.scan(steps)? {
        steps.take(VALUE_STEPS)?;
        if let Some(at) = changes.find(member) {
            is_used[at] = true;
            merge_member(member, changes.at(at), out, steps)?;
        } else {
            put_name(member, out);
            out.extend_from_slice(member.chunk());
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
