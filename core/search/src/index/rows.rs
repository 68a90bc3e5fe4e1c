//! Turns the matches of a query into rows, and feeds them to its pipeline.
//!
//! A row borrows its texts. Numbers and the values of SORTABLE fields come from the columns,
//! without a look at the document. A value that only the reply needs is read for the remaining rows
//! alone.

use alloc::borrow::Cow;
use alloc::vec;
use alloc::vec::Vec;

use driftless_json::{Kind as JsonKind, Number, Path};
use xxhash_rust::xxh3::xxh3_64;

use crate::aggregate::{Aggregation, Collector, Input, Origin, Partial, Row, Value, check_bytes};
use crate::analysis::{LOOKUP_STEPS, select, values_of};
use crate::error::{Error, invalid};
use crate::field::{FieldId, Kind, parse_path};
use crate::index::record::{self, Posting};
use crate::index::{Document, Id, PASS_STEPS, Reader, Records, SEEK_STEPS, VISIT_STEPS, ordered};
use crate::limits::SORTED_BYTES_MAX;
use crate::query::{Probe, Query};
use crate::ranking::Statistics;
use crate::text;

/// A kept text below this length is whole. Folding shortens a letter to a third at most.
const WHOLE_BYTES: usize = SORTED_BYTES_MAX / 4;
/// The values of a facet that are counted at a time, and the places that each can have.
const TALLIES: usize = 1 << 9;
const PROBES: usize = 4;

/// Some documents with the same bytes in a field, and one of them.
#[derive(Clone, Copy, Debug)]
struct Tally<'a> {
    stored: Stored<'a>,
    id: Id,
    count: u64,
}

/// The bytes of a field, if it has any.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stored<'a> {
    Cell(u128),
    Bytes(Option<&'a [u8]>),
}

impl Stored<'_> {
    /// The first of its places among the tallies.
    #[inline]
    fn place(self) -> usize {
        let hash = match self {
            Self::Cell(cell) => xxh3_64(&cell.to_le_bytes()),
            Self::Bytes(bytes) => bytes.map_or(0, xxh3_64),
        };
        hash as usize % TALLIES
    }
}

/// Where a value of a row comes from.
#[derive(Debug)]
enum Source<'a> {
    /// No document can have it.
    Nothing,
    Key,
    Score,
    Distance(&'a Probe),
    /// The first number of a field.
    Number(FieldId),
    /// What a field with SORTABLE sorts by.
    Sorted(FieldId),
    /// A field of a hash.
    Named(&'a [u8]),
    Path(Cow<'a, Path>),
    /// The names and values of all fields.
    Whole,
}

/// The slots of a row that are filled together.
type Sources<'a> = Vec<(usize, Source<'a>)>;

impl<'a, R: Records, D: Document> Reader<'a, R, D> {
    /// The part of this index in an aggregation. The statistics are those of all indexes.
    pub fn aggregate(
        &mut self,
        aggregation: &'a Aggregation<'a>,
        query: &'a Query<'a>,
        statistics: &Statistics,
    ) -> Result<Partial<'a>, Error> {
        if let Some(name) = aggregation.tag_field {
            return self.tags(name, Collector::of(aggregation));
        }
        let mut early = Sources::new();
        let mut late = Sources::new();
        for input in &aggregation.inputs {
            let source = self.source_of(input, aggregation, query)?;
            if input.is_early { &mut early } else { &mut late }.push((input.slot, source));
        }
        let mut distances = Vec::new();
        if !aggregation.has_groups() {
            late.extend(aggregation.whole_slot().map(|slot| (slot, Source::Whole)));
            for probe in query.probes.iter().filter(|probe| probe.name.is_some()) {
                late.push((aggregation.width() + distances.len(), Source::Distance(probe)));
                distances.extend(probe.name.as_deref());
            }
        }
        let width = aggregation.width() + distances.len();

        let mut partial = if query.knn.is_some() {
            self.neighbours(query, statistics, &early, width)?
        } else {
            self.collect(Collector::of(aggregation), query, statistics, &early, width)?
        };
        partial.distances = distances;
        if !late.is_empty() {
            self.spend(partial.rows.len() * SEEK_STEPS)?;
            let mut bytes = 0;
            for row in &mut partial.rows {
                let id = self.index.find(row.origin.key).expect("the index has the row");
                self.fill(row, &late, id, 0.0)?;
                bytes += row.bytes();
                check_bytes(bytes)?;
            }
        }
        Ok(partial)
    }

    fn collect(
        &mut self,
        mut collector: Collector<'a>,
        query: &Query<'_>,
        statistics: &Statistics,
        sources: &Sources<'a>,
        width: usize,
    ) -> Result<Partial<'a>, Error> {
        let ids = self.filtered(query)?;
        if let [(_, Source::Number(_) | Source::Sorted(_) | Source::Named(_))] = sources[..]
            && collector.only_counts()
        {
            self.count_facet(&mut collector, &ids, sources, width)?;
            return Ok(collector.into_partial());
        }
        self.spend(ids.len() * (2 * VISIT_STEPS + width))?;
        let scores = self.scores(query, statistics, &ids)?;
        let mut row = Row::default();
        // A key is in its entry, which is rarely in a cache.
        let needs_origins = collector.needs_origins();
        for (id, score) in ids.into_iter().zip(scores) {
            if needs_origins {
                row.origin.key = &self.index.entry(id).key;
            }
            row.values.resize(width, Value::Missing);
            self.fill(&mut row, sources, id, score)?;
            collector.add(&mut row, self.steps)?;
        }
        Ok(collector.into_partial())
    }

    /// Counts documents by their only source. Those with the same stored bytes share one row.
    fn count_facet(
        &mut self,
        collector: &mut Collector<'a>,
        ids: &[Id],
        sources: &Sources<'a>,
        width: usize,
    ) -> Result<(), Error> {
        let index = self.index;
        let (_, source) = &sources[0];
        let is_named = matches!(source, Source::Named(_));
        let lookup = if is_named { VISIT_STEPS + LOOKUP_STEPS / 2 } else { 0 };
        self.spend(width + ids.len() * (2 * PASS_STEPS + lookup))?;
        let mut row = Row { origin: Origin::default(), values: vec![Value::Missing; width] };
        let mut flush = |reader: &mut Self, tally: Tally<'_>| {
            reader.fill(&mut row, sources, tally.id, 0.0)?;
            collector.count(&row, tally.count, reader.steps)
        };
        let cells = match source {
            Source::Number(field) | Source::Sorted(field) => index.columns.of(*field),
            _ => None,
        };
        let mut tallies: Vec<Option<Tally<'_>>> = vec![None; TALLIES + PROBES];
        for &id in ids {
            let stored = match (cells.map(|cells| cells.at(id)), source) {
                (Some(cell), _) if !cell.is_cut() => Stored::Cell(cell.order().unwrap_or(0)),
                (_, Source::Sorted(field)) => Stored::Bytes(self.first_kept(*field, id)?),
                (_, Source::Named(name)) => Stored::Bytes(index.entry(id).document.field(name)),
                _ => unreachable!("a number fits a cell, and other sources have no stored bytes"),
            };
            let new = Tally { stored, id, count: 1 };
            if matches!(stored, Stored::Bytes(Some(bytes)) if bytes.len() >= WHOLE_BYTES) {
                flush(self, new)?;
                continue;
            }
            let near = &mut tallies[stored.place()..][..PROBES];
            let at = near.iter().position(|it| it.as_ref().is_none_or(|it| it.stored == stored));
            match (at, &mut near[at.unwrap_or(0)]) {
                (Some(_), Some(tally)) => tally.count += 1,
                (_, place) => place.replace(new).map_or(Ok(()), |old| flush(self, old))?,
            }
        }
        tallies.into_iter().flatten().try_for_each(|tally| flush(self, tally))
    }

    fn neighbours(
        &mut self,
        query: &Query<'_>,
        statistics: &Statistics,
        sources: &Sources<'a>,
        width: usize,
    ) -> Result<Partial<'a>, Error> {
        let ranking = self.rank(query, statistics)?;
        self.spend(ranking.hits.len() * (SEEK_STEPS + width))?;
        let mut partial = Partial::default();
        partial.neighbours = ranking.neighbours;
        let mut bytes = 0;
        for hit in ranking.hits {
            let origin = Origin { rank: ordered(hit.distance), key: hit.key };
            let mut row = Row { origin, values: vec![Value::Missing; width] };
            let id = self.index.find(hit.key).expect("the index has the hit");
            self.fill(&mut row, sources, id, hit.score)?;
            bytes += row.bytes();
            check_bytes(bytes)?;
            partial.rows.push(row);
        }
        Ok(partial)
    }

    /// A row for each tag of a field that some document has.
    fn tags(&mut self, name: &[u8], mut collector: Collector<'a>) -> Result<Partial<'a>, Error> {
        let index = self.index;
        let field = index.definition.find(name).ok_or_else(|| invalid!("No such field"))?;
        if index.definition.field(field).separator().is_none() {
            return Err(invalid!("Not a tag field"));
        }
        let mut ranks = index.ranks_with(&record::terms_from(field, ""));
        while let Some(first) = index.records.walk(ranks.clone()).next() {
            let head = record::head_of(first);
            let own = index.ranks_with(head);
            self.spend(2 * SEEK_STEPS + own.len().min(self.expired.len()) * VISIT_STEPS)?;
            ranks.start = own.end;
            if index.records.walk(own).any(|it| self.sees(Posting::of(&it[head.len()..]).id)) {
                let values = vec![Value::text(text::encode(record::term_in(head)))];
                collector.add(&mut Row { origin: Origin::default(), values }, self.steps)?;
            }
        }
        Ok(collector.into_partial())
    }

    fn source_of(
        &mut self,
        input: &'a Input<'a>,
        aggregation: &Aggregation<'_>,
        query: &'a Query<'a>,
    ) -> Result<Source<'a>, Error> {
        let definition = &*self.index.definition;
        let name = &*input.source;
        self.spend((definition.fields.len() + query.probes.len() + name.len()) * VISIT_STEPS)?;
        let is_loaded = input.is_loaded || aggregation.whole_slot().is_some();
        if let Some(probe) = query.probes.iter().find(|it| it.name.as_deref() == Some(name)) {
            return Ok(Source::Distance(probe));
        }
        let Some(id) = definition.find(name) else {
            return Ok(match name {
                Input::KEY => Source::Key,
                Input::SCORE if query.request.has_scores => Source::Score,
                _ if is_loaded && !definition.is_on_json => Source::Named(name),
                _ if !input.is_loaded => return Err(Input::unknown(name)),
                [b'$', ..] => Source::Path(Cow::Owned(parse_path(name)?)),
                _ => Source::Nothing,
            });
        };
        let field = definition.field(id);
        let is_sorted = field.flags.sortable && !is_loaded;
        Ok(match (&field.kind, &field.path) {
            (Kind::Numeric, path) if is_sorted || path.is_none() => Source::Number(id),
            (Kind::Text { .. } | Kind::Tag { .. }, _) if is_sorted => Source::Sorted(id),
            (_, Some(path)) => Source::Path(Cow::Borrowed(path)),
            (_, None) => Source::Named(&field.identifier),
        })
    }

    #[inline]
    fn fill(
        &mut self,
        row: &mut Row<'a>,
        sources: &Sources<'a>,
        id: Id,
        score: f64,
    ) -> Result<(), Error> {
        let entry = self.index.entry(id);
        let document = &entry.document;
        let mut bytes = 0;
        for (slot, source) in sources {
            let value = match source {
                Source::Nothing => None,
                Source::Key => Some(Value::text(&*entry.key)),
                Source::Score => Some(Value::number(score)),
                Source::Distance(probe) => self.distance(probe, id)?.map(Value::number),
                Source::Number(field) => {
                    self.first_kept(*field, id)?.map(record::number_of).map(Value::number)
                }
                Source::Sorted(field) => self.sorted(*field, id)?.map(Value::Text),
                Source::Named(name) => {
                    self.spend(LOOKUP_STEPS.min(document.bytes()))?;
                    document.field(name).map(Value::text)
                }
                Source::Path(path) => self.value_at(path, document)?,
                Source::Whole => Some(self.whole(document)?),
            };
            let value = value.unwrap_or_default();
            self.spend(value.steps())?;
            bytes += value.bytes();
            check_bytes(bytes)?;
            row.values[*slot] = value;
        }
        Ok(())
    }

    /// The text by which a field sorts, but in its whole length.
    #[inline]
    fn sorted(&mut self, id: FieldId, of: Id) -> Result<Option<Cow<'a, [u8]>>, Error> {
        let entry = self.index.entry(of);
        let field = self.index.definition.field(id);
        let is_folded = !field.flags.unnormalized;
        let Some(kept) = self.first_kept(id, of)? else { return Ok(None) };
        if kept.len() < WHOLE_BYTES {
            let has_strays = is_folded && !kept.is_ascii();
            let folded = has_strays.then(|| str::from_utf8(kept).ok()).flatten();
            return Ok(Some(folded.map_or(kept.into(), text::encode)));
        }
        let values = values_of(field, &entry.document, self.steps)?.unwrap_or_default();
        let whole = values.first().expect("the entry has kept its beginning").text(field)?;
        if !is_folded {
            return Ok(Some(whole));
        }
        self.spend(whole.len())?;
        Ok(Some(text::encode(&text::fold(&text::decode(&whole))).into_owned().into()))
    }

    /// The first match of a path. A boolean is 1 or 0, and an array or an object is its text.
    fn value_at(&mut self, path: &Path, document: &'a D) -> Result<Option<Value<'a>>, Error> {
        let found = select(path, document, self.steps)?;
        self.spend(Number::STEPS)?;
        Ok(found.first().and_then(|value| match value.kind() {
            JsonKind::Null => Some(Value::Null),
            JsonKind::Boolean => Some(Value::truth(value.is_true())),
            JsonKind::String => value.string().map(Value::Text),
            JsonKind::Array | JsonKind::Object => Some(Value::Text(value.text())),
            JsonKind::Number => value.number().map(Number::to_float).map(Value::number),
        }))
    }

    fn whole(&mut self, document: &'a D) -> Result<Value<'a>, Error> {
        check_bytes(document.bytes())?;
        if self.index.definition.is_on_json {
            return Ok(Value::List(vec![Value::text(b"$"), Value::Text(document.root().text())]));
        }
        let mut values = Vec::new();
        for (name, value) in document.fields() {
            self.spend(VISIT_STEPS)?;
            values.extend([name, value].map(Value::text));
            check_bytes(size_of_val(&*values))?;
        }
        Ok(Value::List(values))
    }
}
