//! The part of a pipeline that one index runs, and the merge of several such parts.

use alloc::vec::Vec;

use driftless_json::Steps;

use crate::aggregate::groups::{GroupState, Groups};
use crate::aggregate::pipeline::{Section, Stage};
use crate::aggregate::selection::{ROW_STEPS, Selection};
use crate::aggregate::wire::{Wire, malformed};
use crate::aggregate::{Aggregation, Row, Table, check_bytes};
use crate::error::Error;
use crate::index::spend;
use crate::ranking::keep_first;

/// The steps for reading a byte of a partial result. Most values have only a few.
const BYTE_STEPS: usize = 4;

/// What one index adds to the result: its groups, or its rows that may be among the first.
#[derive(Debug, Default)]
pub struct Partial<'a> {
    /// The number of neighbours that KNN asks for. With it, no stage has run on the rows, because
    /// only the nearest of all indexes enter the pipeline.
    pub(crate) neighbours: Option<usize>,
    /// The names of the distances that end each row.
    pub(crate) distances: Vec<&'a [u8]>,
    /// The number of rows from which these were selected.
    total: u64,
    pub(crate) rows: Vec<Row<'a>>,
    groups: Vec<GroupState<'a>>,
}

/// Runs rows through a section, up to its first stage that needs all of them.
#[derive(Debug)]
pub(crate) struct Collector<'a> {
    stages: &'a [Stage],
    selection: Selection<'a>,
    /// If it has these, it selects nothing.
    groups: Option<Groups<'a>>,
}

impl<'a> Collector<'a> {
    pub(crate) fn of(aggregation: &'a Aggregation<'a>) -> Self {
        Self::new(&aggregation.sections[0])
    }

    fn new(section: &'a Section<'a>) -> Self {
        let arrangement = section.arrangement.as_ref();
        let groups = section.grouping.as_ref().filter(|_| arrangement.is_none()).map(Groups::new);
        Self { stages: &section.before, selection: Selection::new(arrangement), groups }
    }

    /// It may take the values of the row.
    pub(crate) fn add(&mut self, row: &mut Row<'a>, steps: &mut Steps) -> Result<(), Error> {
        if !row.run(self.stages, steps)? {
            return Ok(());
        }
        match &mut self.groups {
            Some(groups) => groups.add(row, steps),
            None => self.selection.add(core::mem::take(row), steps),
        }
    }

    /// Whether it only counts the rows of each group. Then equal rows can come at once.
    pub(crate) fn only_counts(&self) -> bool {
        self.stages.is_empty() && self.groups.as_ref().is_some_and(Groups::only_counts)
    }

    /// Whether its result depends on where each row comes from.
    pub(crate) fn needs_origins(&self) -> bool {
        self.groups.as_ref().is_none_or(Groups::needs_origins)
    }

    /// Adds some equal rows without lists.
    pub(crate) fn count(
        &mut self,
        row: &Row<'a>,
        times: u64,
        steps: &mut Steps,
    ) -> Result<(), Error> {
        self.groups.as_mut().expect("it only counts").count(row, times, steps)
    }

    pub(crate) fn into_partial(self) -> Partial<'a> {
        Partial {
            total: self.selection.total,
            rows: self.selection.into_first(),
            groups: self.groups.map_or_default(Groups::into_groups),
            ..Partial::default()
        }
    }

    /// Adds what another index has collected.
    fn merge(&mut self, partial: Partial<'a>, steps: &mut Steps) -> Result<(), Error> {
        let total = self.selection.total.checked_add(partial.total).ok_or_else(malformed)?;
        self.selection.total = 0;
        for row in partial.rows {
            self.selection.add(row, steps)?;
        }
        self.selection.total = total;
        for group in partial.groups {
            self.groups.as_mut().ok_or_else(malformed)?.merge(group, steps)?;
        }
        Ok(())
    }

    /// Runs the rest of its section.
    fn finish(self, section: &'a Section<'a>, steps: &mut Steps) -> Result<Vec<Row<'a>>, Error> {
        if let Some(groups) = self.groups {
            return Ok(groups.into_rows());
        }
        let mut rest = Self {
            stages: &section.after,
            selection: Selection::new(None),
            groups: section.grouping.as_ref().map(Groups::new),
        };
        for mut row in self.selection.into_page(steps)? {
            rest.add(&mut row, steps)?;
        }
        Ok(rest.groups.map_or_else(|| rest.selection.into_first(), Groups::into_rows))
    }
}

impl<'a> Aggregation<'a> {
    /// Merges the parts of all indexes, and runs the rest of the pipeline.
    pub fn finish(
        &'a self,
        partials: Vec<Partial<'a>>,
        steps: &mut Steps,
    ) -> Result<Table<'a>, Error> {
        let (first, later) = self.sections.split_first().expect("a pipeline has a section");
        let distances = partials.first().map_or_default(|it| it.distances.clone());
        let neighbours = partials.first().and_then(|it| it.neighbours);
        let has_width = |row: &Row<'_>| row.values.len() == self.width() + distances.len();
        if !partials.iter().flat_map(|it| &it.rows).all(has_width) {
            return Err(malformed());
        }
        let mut collector = Collector::new(first);
        if let Some(neighbours) = neighbours {
            let mut rows: Vec<_> = partials.into_iter().flat_map(|it| it.rows).collect();
            spend(steps, rows.len() * ROW_STEPS)?;
            keep_first(&mut rows, neighbours, |one, other| one.origin.cmp(&other.origin));
            rows.iter_mut().try_for_each(|row| collector.add(row, steps))?;
        } else {
            partials.into_iter().try_for_each(|partial| collector.merge(partial, steps))?;
        }

        let mut section = first;
        for next in later {
            let rows = collector.finish(section, steps)?;
            section = next;
            collector = Collector::new(section);
            for mut row in rows {
                spend(steps, ROW_STEPS + section.width)?;
                row.values.resize(section.width, <_>::default());
                collector.add(&mut row, steps)?;
            }
        }
        let total = collector.selection.total;
        let rows = collector.finish(section, steps)?;
        Table::new(self, &distances, total, rows, steps)
    }
}

impl<'a> Partial<'a> {
    /// Its bytes, for another node.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        let out = &mut bytes;
        Vec::from_iter(self.neighbours.map(|count| count as u64)).put(out);
        self.distances.put(out);
        self.total.put(out);
        self.rows.put(out);
        self.groups.put(out);
        bytes
    }

    /// Reads the bytes of several. It counts its steps before it reads any.
    pub fn decode_all(encoded: &[&'a [u8]], steps: &mut Steps) -> Result<Vec<Self>, Error> {
        let bytes = encoded.iter().map(|it| it.len()).sum();
        check_bytes(bytes)?;
        spend(steps, bytes * BYTE_STEPS)?;
        encoded.iter().copied().map(Self::decode).collect()
    }

    fn decode(mut encoded: &'a [u8]) -> Result<Self, Error> {
        let bytes = &mut encoded;
        let partial = Self {
            neighbours: Vec::<u64>::take(bytes)?.first().map(|count| *count as usize),
            distances: Wire::take(bytes)?,
            total: Wire::take(bytes)?,
            rows: Wire::take(bytes)?,
            groups: Wire::take(bytes)?,
        };
        if bytes.is_empty() { Ok(partial) } else { Err(malformed()) }
    }
}

impl<'a> Wire<'a> for Row<'a> {
    fn put(&self, out: &mut Vec<u8>) {
        self.origin.put(out);
        self.values.put(out);
    }

    fn take(bytes: &mut &'a [u8]) -> Result<Self, Error> {
        Ok(Self { origin: Wire::take(bytes)?, values: Wire::take(bytes)? })
    }
}
