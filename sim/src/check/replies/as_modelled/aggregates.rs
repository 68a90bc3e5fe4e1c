//! The part of [`QueryEqualsScan`](super::searches) for FT.AGGREGATE, FT.CURSOR and FT.TAGVALS.
//!
//! The pages of a cursor count as one reply, which must fit the time of its first page.
//!
//! Finds: `MergeForgetsPartitions`, `AggregateTearsMoment`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use driftless_core::resp::{Items, Value, decode};

use super::searches::Exchange;
use crate::check::model::database::{Bytes, Database};
use crate::check::model::search::{Pipeline, Schema, Table};
use crate::coverage::excuse::Excuse;
use crate::coverage::rare::Rare;

/// The cursors whose last page has yet to come, by their numbers.
#[derive(Debug, Default)]
pub(super) struct Cursors(BTreeMap<i64, Pages>);

#[derive(Debug)]
struct Pages {
    first: Exchange,
    total: i64,
    count: usize,
    rows: Bytes,
}

impl Cursors {
    /// Returns the exchange to judge. For a cursor, that has all rows, and comes with the last.
    pub(super) fn join(&mut self, exchange: Exchange) -> Result<Option<Exchange>, String> {
        let is_read = exchange.words[0].eq_ignore_ascii_case(b"ft.cursor");
        let reply = exchange.reply.clone();
        let Some((total, rows, next)) = page_in(&reply) else {
            return Ok((!is_read).then_some(exchange));
        };
        let mut pages = if is_read {
            let id = String::from_utf8_lossy(&exchange.words[3]);
            let known = id.parse::<i64>().ok().and_then(|id| self.0.remove(&id));
            known.ok_or_else(|| format!("client {} got rows of no open cursor", exchange.client))?
        } else {
            Pages { first: exchange, total, count: 0, rows: Vec::new() }
        };
        pages.count += rows.clone().count();
        pages.rows.extend(rows.encoded());
        if next != 0 {
            let is_new = self.0.insert(next, pages).is_none();
            return if is_new { Ok(None) } else { Err(format!("two cursors are number {next}")) };
        }
        Rare::CursorCompared.count_if(is_read);
        let head = format!("*{}\r\n:{}\r\n", 1 + pages.count, pages.total);
        Ok(Some(Exchange { reply: [head.into(), pages.rows].concat(), ..pages.first }))
    }
}

/// Judges a reply by the `states` that each partition may have shown. `Err` describes a right one.
pub(super) fn judge(
    schema: &Schema,
    words: &[Bytes],
    got: &Value<'_>,
    states: &[&[&Database]],
) -> Result<(), String> {
    let Value::Array(items) = got.clone() else { return Err("rows".into()) };
    if words[0].eq_ignore_ascii_case(b"ft.tagvals") {
        let all = |parts: &[&BTreeSet<String>]| -> Vec<String> {
            parts.iter().copied().flatten().cloned().collect::<BTreeSet<_>>().into_iter().collect()
        };
        return find(&items.map(print).collect(), states, |it| schema.tags(&words[2], it), all);
    }
    let Some(pipeline) = Pipeline::parse(&words[2..], schema) else {
        Excuse::QueryUnknown.count();
        return Ok(());
    };
    let got = table_of(items).ok_or("a total, and rows with different names")?;
    find(&got, states, |it| pipeline.scan(schema, it), |parts| pipeline.run(parts))?;
    Rare::RowsComparedAcross.count_if(!got.rows.is_empty() && states.len() > 1);
    Ok(())
}

/// Looks for a state of each partition such that their parts together give a reply.
fn find<P: PartialEq, R: PartialEq + Debug>(
    got: &R,
    states: &[&[&Database]],
    part_of: impl Fn(&Database) -> P,
    reply_of: impl Fn(&[&P]) -> R,
) -> Result<(), String> {
    let mut parts: Vec<Vec<P>> = Vec::new();
    for own in states {
        parts.push_mut(own.iter().map(|state| part_of(state)).collect()).dedup();
    }
    let combinations = parts.iter().map(Vec::len).fold(1, usize::saturating_mul);
    let reply = |mut number: usize| {
        let chosen = parts.iter().map(|own| {
            let part = &own[number % own.len()];
            number /= own.len();
            part
        });
        reply_of(&chosen.collect::<Vec<_>>())
    };
    if (0..combinations).any(|number| reply(number) == *got) {
        return Ok(());
    }
    Err(format!("one such as `{:?}`", reply(combinations - 1)))
}

/// The total, the rows and the number of the cursor, if a reply is a page.
fn page_in(reply: &[u8]) -> Option<(i64, Items<'_>, i64)> {
    let (Value::Array(mut parts), _) = decode(reply).ok()?? else { return None };
    let Value::Array(mut rows) = parts.next()? else { return None };
    let (Value::Integer(total), Value::Integer(next)) = rows.next().zip(parts.next())? else {
        return None;
    };
    Some((total, rows, next))
}

fn table_of(mut items: Items<'_>) -> Option<Table> {
    let Value::Integer(total) = items.next()? else { return None };
    let mut table = Table { total: total.try_into().ok()?, rows: Vec::new() };
    for row in items {
        let Value::Array(row) = row else { return None };
        let texts: Vec<_> = row.map(print).collect();
        let pairs = texts.as_chunks::<2>().0.iter().cloned().map(<(String, String)>::from);
        (2 * table.rows.push_mut(pairs.collect()).len() == texts.len()).then_some(())?;
    }
    Some(table)
}

/// A value as the model prints it.
fn print(value: Value<'_>) -> String {
    match value {
        Value::Bulk(bytes) => String::from_utf8_lossy(bytes).into(),
        Value::Array(items) => format!("[{}]", items.map(print).collect::<Vec<_>>().join(" ")),
        Value::Null => "nil".into(),
        other => format!("{other:?}"),
    }
}
