//! The arguments and the replies of FT.AGGREGATE and FT.TAGVALS.

use alloc::vec::Vec;

use driftless_json::Steps;
use driftless_search::{Aggregation, Cell, Error, Paging, Partial, Table};

use crate::command::search::AGGREGATE;
use crate::command::search::page::{put_frame, put_result_end};
use crate::command::spec::Spec;
use crate::resp::{Args, Proto, Reply};

/// Which command a pipeline stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    Rows,
    Tags,
}

impl Form {
    /// Reads the arguments that follow the name of the index.
    pub(super) fn parse<'a>(
        self,
        words: impl Iterator<Item = &'a [u8]>,
    ) -> Result<Aggregation<'a>, Error> {
        let words: Vec<_> = words.collect();
        match (self, &words[..]) {
            (Self::Rows, _) => Aggregation::parse(&words),
            (Self::Tags, [field]) => Aggregation::of_tags(field),
            (Self::Tags, _) => Err(Error::Invalid("FT.TAGVALS takes one field".into())),
        }
    }
}

/// The options of a command that opens a cursor.
pub(crate) fn paging_in(spec: &Spec, args: &Args<'_>) -> Option<Paging> {
    let may_have =
        spec.id == AGGREGATE && args.iter().any(|it| it.eq_ignore_ascii_case(b"WITHCURSOR"));
    may_have.then(|| Form::Rows.parse(args.iter().skip(2)).ok()?.paging)?
}

/// Merges the encoded parts of all partitions, and writes the result.
pub(super) fn put_merged(
    aggregation: &Aggregation<'_>,
    parts: &[&[u8]],
    steps: &mut Steps,
    reply: &mut Reply<'_>,
) -> Result<(), Error> {
    let table = aggregation.finish(Partial::decode_all(parts, steps)?, steps)?;
    put_result(aggregation, &table, reply);
    Ok(())
}

/// Writes the whole result. That for a cursor is in RESP2, whatever its readers will speak.
pub(super) fn put_result(aggregation: &Aggregation<'_>, table: &Table<'_>, reply: &mut Reply<'_>) {
    if aggregation.tag_field.is_some() {
        reply.set(table.rows.len());
        table.rows.iter().flatten().for_each(|(_, tag)| put_cell(tag, reply));
        return;
    }
    let proto = reply.proto();
    reply.set_proto(if aggregation.paging.is_some() { Proto::Resp2 } else { proto });
    put_table(table, reply);
    reply.set_proto(proto);
}

/// Writes the reply of FT.AGGREGATE, or a page of it.
pub(crate) fn put_table(table: &Table<'_>, reply: &mut Reply<'_>) {
    put_frame(table.total, [table.rows.len(), 1], reply, |reply| {
        for row in &table.rows {
            if reply.proto() == Proto::Resp3 {
                reply.map(2);
                reply.simple("extra_attributes");
            }
            reply.map(row.len());
            for (name, cell) in row {
                reply.bulk(name);
                put_cell(cell, reply);
            }
            put_result_end(reply);
        }
    });
}

fn put_cell(cell: &Cell<'_>, reply: &mut Reply<'_>) {
    match cell {
        Cell::Null => reply.null(),
        Cell::Text(text) => reply.bulk(text),
        Cell::List(items) => {
            reply.array(items.len());
            for item in items {
                put_cell(item, reply);
            }
        }
    }
}
