//! Merge patches, as in RFC 7396.

use alloc::vec::Vec;
use core::cmp::Reverse;

use crate::compact::Document;
use crate::edit::{Edit, check_depth};
use crate::limit::{Limit, Steps, VALUE_STEPS};
use crate::value::{Kind, Value};

/// The steps for each byte of the patch, at each value. The size of a merge is not known before
/// the work, so the steps also bound its memory: to 8 MB, and 8 times the size of its texts.
const ADDED_BYTE_STEPS: usize = 8;

impl<'a> Edit<'a> {
    /// Merges a patch into each of some values. Of nested values, the inner one comes first.
    pub fn merge(
        &mut self,
        mut values: Vec<Value<'_>>,
        patch: &'a Document,
        steps: &mut Steps,
    ) -> Result<(), Limit> {
        if patch.value().kind() != Kind::Object {
            return values.into_iter().try_for_each(|value| self.set(value, patch));
        }
        values.sort_unstable_by_key(|value| Reverse(value.span().start));
        values.dedup_by_key(|value| value.span().start);
        // The values that are done, and their new texts. Those inside the next value come last.
        let mut done: Vec<(Value<'_>, Vec<u8>)> = Vec::new();
        for value in values {
            check_depth(value.depth(), patch)?;
            steps.take(patch.value().text().len() * ADDED_BYTE_STEPS)?;
            let mut inner = Edit::default();
            while let Some((part, text)) = done.pop_if(|(it, _)| it.span().end <= value.span().end)
            {
                inner.replace(part.within(value), text);
            }
            let target = inner.apply(value.text(), steps)?;
            let mut text = Vec::with_capacity(target.len());
            merge(Value::root(&target), patch.value(), &mut text, steps)?;
            done.push((value, text));
        }
        for (value, text) in done {
            self.replace(value, text);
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
    let changes = patch.sorted_children(steps)?;
    let mut unused: Vec<_> = changes.iter().copied().map(Some).collect();
    out.push(b'{');
    let mut members = if target.kind() == Kind::Object { target } else { nothing }.children();
    while let Some(member) = members.next(steps)? {
        steps.take(VALUE_STEPS)?;
        if let Ok(at) = changes.binary_search_by_key(&member.quoted_name(), |it| it.quoted_name()) {
            unused[at] = None;
            merge_member(member, changes[at], out, steps)?;
        } else {
            put_name(member, out);
            out.extend_from_slice(member.text());
        }
    }
    let mut added: Vec<_> = unused.into_iter().flatten().collect();
    added.sort_unstable_by_key(|change| change.span().start);
    for change in added {
        merge_member(nothing, change, out, steps)?;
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
