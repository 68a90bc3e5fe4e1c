//! The stages of a pipeline. Each name has become a slot: the position of its value in a row.

use alloc::borrow::Cow;
use alloc::vec::Vec;

use driftless_json::Steps;

use crate::aggregate::check_bytes;
use crate::aggregate::expression::Expression;
use crate::aggregate::groups::Grouping;
use crate::aggregate::selection::Arrangement;
use crate::aggregate::value::{Value, bytes_of};
use crate::error::{Error, invalid, quoted};

pub(super) type Slot = usize;

/// The stages up to a GROUPBY, or up to the end. As in Redis, all its SORTBY and LIMIT stages are
/// one, in the place of the first.
#[derive(Debug, Default)]
pub(super) struct Section<'a> {
    pub(super) before: Vec<Stage>,
    pub(super) arrangement: Option<Arrangement>,
    pub(super) after: Vec<Stage>,
    pub(super) grouping: Option<Grouping>,
    /// The number of slots.
    pub(super) width: usize,
    /// The values that have a name at its end, in the order of a reply.
    pub(super) columns: Vec<Column<'a>>,
}

/// A stage that sees one row at a time.
#[derive(Debug)]
pub(super) enum Stage {
    /// It writes a slot of its own.
    Apply(Expression, Slot),
    Filter(Expression),
}

#[derive(Debug)]
pub(super) struct Column<'a> {
    pub(super) name: Cow<'a, [u8]>,
    pub(super) slot: Slot,
    /// Whether its numbers are those of documents, which a reply does not round.
    pub(super) is_stored: bool,
}

/// A value that a row gets from its document.
#[derive(Debug)]
pub(crate) struct Input<'a> {
    /// A field, a path, a distance, `__key` or `__score`.
    pub(crate) source: Cow<'a, [u8]>,
    pub(crate) slot: Slot,
    /// Whether LOAD names it. Otherwise a stage has used it.
    pub(crate) is_loaded: bool,
    /// Whether each match needs it. The others are read only for the rows that remain.
    pub(crate) is_early: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Row<'a> {
    pub(crate) origin: Origin<'a>,
    pub(crate) values: Vec<Value<'a>>,
}

/// The order of rows that nothing else orders. No two rows have the same.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Origin<'a> {
    /// The distance for KNN, or the position after an earlier stage. Otherwise 0.
    pub(crate) rank: u64,
    /// Empty for a group.
    pub(crate) key: &'a [u8],
}

impl Section<'_> {
    pub(super) fn add_slot(&mut self) -> Slot {
        self.width += 1;
        self.width - 1
    }
}

impl Input<'_> {
    pub(crate) const KEY: &'static [u8] = b"__key";
    pub(crate) const SCORE: &'static [u8] = b"__score";

    /// The error for a name that stands for no value.
    pub(crate) fn unknown(name: &[u8]) -> Error {
        invalid!("Property `{}` not loaded nor in schema", quoted(name))
    }
}

impl Row<'_> {
    pub(crate) fn bytes(&self) -> usize {
        size_of::<Self>() + self.origin.key.len() + bytes_of(&self.values)
    }

    /// Runs some stages. Returns whether the row passes their filters.
    #[inline]
    pub(super) fn run(&mut self, stages: &[Stage], steps: &mut Steps) -> Result<bool, Error> {
        let mut bytes = 0;
        for stage in stages {
            match stage {
                Stage::Apply(expression, slot) => {
                    self.values[*slot] = expression.evaluate(&self.values, steps)?;
                    bytes += self.values[*slot].bytes();
                    check_bytes(bytes)?;
                }
                Stage::Filter(expression) => {
                    if !expression.evaluate(&self.values, steps)?.is_true() {
                        return Ok(false);
                    }
                }
            }
        }
        Ok(true)
    }
}
