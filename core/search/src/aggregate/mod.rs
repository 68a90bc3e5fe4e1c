//! FT.AGGREGATE: a pipeline that filters, groups and sorts the documents of a query.
//!
//! Each index runs the pipeline up to its first GROUPBY, SORTBY or LIMIT, which gives a
//! [`Partial`]. [`Aggregation::finish`] merges those of all indexes, and runs the rest.
//!
//! **Invariant: no result depends on how documents are divided among indexes.** Sums are exact
//! until their last rounding, and every order is total.
//!
//! * `request`: the arguments. `pipeline`: the stages that they describe.
//! * `expression`, `functions` and `dates`: the language of APPLY and FILTER. `value`: its values.
//! * `selection`: SORTBY and LIMIT. `groups`, `reducer` and `sum`: GROUPBY.
//! * `partial` and `wire`: the part of one index, and its bytes. `table`: the result.

mod dates;
mod expression;
mod functions;
mod groups;
mod partial;
mod pipeline;
mod reducer;
mod request;
mod selection;
mod sum;
mod table;
mod value;
mod wire;

pub use partial::Partial;
pub use request::{Aggregation, Paging};
pub use table::{Cell, Table};

pub(crate) use partial::Collector;
pub(crate) use pipeline::{Input, Origin, Row};
pub(crate) use value::Value;

use crate::error::{Error, invalid};

/// The rows of a result or of a SORTBY with those before its offset, and the groups of a GROUPBY.
const ROWS_MAX: usize = crate::limits::HITS_MAX;
/// The bytes of the rows or groups that a stage holds.
const BYTES_MAX: usize = 128 << 20;
/// The APPLY and FILTER stages of a pipeline, together with its reducers.
const STAGES_MAX: usize = 256;
/// Its GROUPBY stages. Each can put lists into lists, and a reply has a limited depth.
const GROUPINGS_MAX: usize = 8;
/// The values of a `RANDOM_SAMPLE`, as in Redis.
const SAMPLE_MAX: usize = 1_000;

/// The steps for making, copying or comparing a value, beside those for its bytes.
const VALUE_STEPS: usize = 16;

fn check_rows(count: usize, what: &str) -> Result<(), Error> {
    if count > ROWS_MAX {
        return Err(invalid!("A query has at most {ROWS_MAX} {what}: narrow it"));
    }
    Ok(())
}

/// Refuses rows or groups that take too much memory.
pub(crate) fn check_bytes(bytes: usize) -> Result<(), Error> {
    if bytes > BYTES_MAX {
        return Err(invalid!(
            "The rows or groups of a query have at most {} MiB: narrow it, or load fewer fields",
            BYTES_MAX >> 20
        ));
    }
    Ok(())
}
