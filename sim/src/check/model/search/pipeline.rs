//! The model of FT.AGGREGATE and FT.TAGVALS. It runs each stage on all documents in one place.
//!
//! Its numbers are small halves, so plain sums are exact in any order.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use super::schema::take_all;
use super::{Found, Query, Schema, take_count, take_word};
use crate::check::model::database::{Bytes, Database};

/// A value of a row. Rows sort as these do.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Cell {
    Null,
    /// Twice the number.
    Halves(i64),
    Text(String),
    List(Vec<Self>),
}

type Row = BTreeMap<String, Cell>;

/// The total and the rows of a reply. Each value is a text, with a list in brackets.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Table {
    pub(crate) total: usize,
    pub(crate) rows: Vec<BTreeMap<String, String>>,
}

/// The arguments of FT.AGGREGATE behind the name of the index.
#[derive(Debug)]
pub(crate) struct Pipeline {
    /// Finds the documents, with their loaded fields.
    query: Query,
    stages: Vec<Stage>,
}

#[derive(Debug)]
enum Stage {
    /// `FILTER exists(@name)`
    Exists(String),
    /// `APPLY @name*2 AS name`
    Double(String, String),
    /// `GROUPBY count @name ...`
    Group(Vec<String>, Vec<Reducer>),
    /// `SORTBY 2 @name order [LIMIT offset count | MAX count]`, or only the LIMIT.
    Page { by: Option<String>, is_descending: bool, offset: usize, count: usize },
}

#[derive(Debug)]
struct Reducer {
    function: String,
    property: Option<String>,
    name: String,
}

impl Pipeline {
    /// Reads `query LOAD count field ... stage ... [WITHCURSOR COUNT n] DIALECT 2 [PARAMS ...]`.
    pub(crate) fn parse(words: &[Bytes], schema: &Schema) -> Option<Self> {
        let (text, mut rest) = words.split_first()?;
        let rest = &mut rest;
        (take_word(rest)? == "LOAD").then_some(())?;
        let loaded = (0..take_count(rest)?).map(|_| take_word(rest));
        let mut loaded: Vec<_> = loaded.collect::<Option<_>>()?;
        (loaded.pop()? == "__key").then_some(())?;
        let mut stages = Vec::new();
        while *rest.first()? != b"DIALECT" {
            match &*take_word(rest)? {
                "WITHCURSOR" => _ = rest.split_off(..2)?,
                "MAXIDLE" => _ = take_count(rest)?,
                "REDUCE" => match stages.last_mut()? {
                    Stage::Group(_, reducers) => reducers.push(Reducer::parse(rest)?),
                    _ => return None,
                },
                stage => stages.push(Stage::parse(stage, rest)?),
            }
        }
        let options = format!("LIMIT 0 100 RETURN {} {}", loaded.len(), loaded.join(" "));
        let options = options.split(' ').map(Bytes::from);
        let all: Vec<_> = [text.clone()].into_iter().chain(options).chain(rest.to_vec()).collect();
        Some(Self { query: Query::parse(&all, schema)?, stages })
    }

    /// The documents of one partition that match.
    pub(crate) fn scan(&self, schema: &Schema, database: &Database) -> Found {
        self.query.scan(schema, database)
    }

    /// The reply if each partition has found these.
    pub(crate) fn run(&self, parts: &[&Found]) -> Table {
        let all = parts.iter().fold(Found::default(), |all, part| self.query.merge(&all, part));
        let mut rows = Vec::new();
        for hit in all.hits {
            let mut row = Row::from([("__key".into(), Cell::Text(text_of(&hit.key)))]);
            for (name, value) in &hit.contents {
                let value = text_of(value);
                let number = value.parse::<f64>().map(|it| Cell::Halves((2.0 * it) as i64));
                row.insert(text_of(name), number.unwrap_or(Cell::Text(value)));
            }
            rows.push(row);
        }
        let mut total = None;
        for stage in &self.stages {
            match stage {
                Stage::Page { .. } => total = Some(rows.len()),
                Stage::Group(..) => total = None,
                Stage::Exists(_) | Stage::Double(..) => {}
            }
            rows = stage.run(rows);
        }
        let print = |row: Row| row.into_iter().map(|(name, cell)| (name, cell.print())).collect();
        Table { total: total.unwrap_or(rows.len()), rows: rows.into_iter().map(print).collect() }
    }
}

impl Schema {
    /// The tags that the documents of one partition have in a field.
    pub(crate) fn tags(&self, field: &[u8], database: &Database) -> BTreeSet<String> {
        let documents = self.documents(database).filter_map(|(_, document)| document);
        let values = documents.filter_map(|mut it| it.values.remove(&text_of(field)));
        values.flat_map(|values| values.tags).filter(|tag| !tag.is_empty()).collect()
    }
}

impl Stage {
    fn parse(name: &str, rest: &mut &[Bytes]) -> Option<Self> {
        Some(match name {
            "FILTER" => {
                Self::Exists(take_word(rest)?.strip_prefix("exists(@")?.strip_suffix(')')?.into())
            }
            "APPLY" => {
                let source = take_property(rest)?.strip_suffix("*2")?.into();
                Self::Double(source, take_alias(rest)?)
            }
            "GROUPBY" => {
                let names = (0..take_count(rest)?).map(|_| take_property(rest));
                Self::Group(names.collect::<Option<_>>()?, Vec::new())
            }
            "SORTBY" if take_count(rest)? == 2 => {
                let by = Some(take_property(rest)?);
                let is_descending = take_word(rest)? == "DESC";
                let (offset, count) = if take_all(rest, &["LIMIT"]) {
                    (take_count(rest)?, take_count(rest)?)
                } else {
                    (0, if take_all(rest, &["MAX"]) { take_count(rest)? } else { 10 })
                };
                Self::Page { by, is_descending, offset, count }
            }
            "LIMIT" => {
                let offset = take_count(rest)?;
                Self::Page { by: None, is_descending: false, offset, count: take_count(rest)? }
            }
            _ => return None,
        })
    }

    fn run(&self, mut rows: Vec<Row>) -> Vec<Row> {
        match self {
            Self::Exists(name) => rows.retain(|row| row.contains_key(name)),
            Self::Double(source, name) => {
                for row in &mut rows {
                    let doubled = row.get(source).and_then(Cell::halves).map(|it| 2 * it);
                    row.insert(name.clone(), doubled.map_or(Cell::Null, Cell::Halves));
                }
            }
            Self::Group(names, reducers) => {
                let mut groups: BTreeMap<Vec<Cell>, Vec<Row>> = BTreeMap::new();
                for row in rows {
                    let key = names.iter().map(|it| row.get(it).cloned().unwrap_or(Cell::Null));
                    groups.entry(key.collect()).or_default().push(row);
                }
                let row = |(key, members): (Vec<Cell>, Vec<Row>)| {
                    let reduced = reducers.iter().map(|it| (it.name.clone(), it.run(&members)));
                    names.iter().cloned().zip(key).chain(reduced).collect()
                };
                rows = groups.into_iter().map(row).collect();
            }
            Self::Page { by, is_descending, offset, count } => {
                if let Some(by) = by {
                    let turn =
                        |order: Ordering| if *is_descending { order.reverse() } else { order };
                    rows.sort_by(|one, other| turn(one.get(by).cmp(&other.get(by))));
                    rows.sort_by_key(|row| !row.contains_key(by));
                }
                rows = rows.into_iter().skip(*offset).take(*count).collect();
            }
        }
        rows
    }
}

impl Reducer {
    fn parse(rest: &mut &[Bytes]) -> Option<Self> {
        let function = take_word(rest)?;
        let known = ["COUNT", "SUM", "MIN", "MAX", "COUNT_DISTINCT", "TOLIST", "FIRST_VALUE"];
        known.contains(&&*function).then_some(())?;
        let property = if take_count(rest)? == 0 { None } else { Some(take_property(rest)?) };
        Some(Self { function, property, name: take_alias(rest)? })
    }

    fn run(&self, rows: &[Row]) -> Cell {
        let values: Vec<_> = rows.iter().map(|row| row.get(self.property.as_ref()?)).collect();
        let present = || values.iter().flatten().copied().filter(|it| **it != Cell::Null);
        let numbers = present().filter_map(Cell::halves);
        let distinct: BTreeSet<_> = present().cloned().collect();
        let count = |count: usize| Cell::Halves(2 * count.cast_signed() as i64);
        match &*self.function {
            "COUNT" => count(rows.len()),
            "SUM" => Cell::Halves(numbers.sum()),
            "MIN" => Cell::Halves(numbers.min().unwrap_or(0)),
            "MAX" => Cell::Halves(numbers.max().unwrap_or(0)),
            "COUNT_DISTINCT" => count(distinct.len()),
            "TOLIST" => Cell::List(distinct.into_iter().collect()),
            _ => values[0].cloned().unwrap_or(Cell::Null),
        }
    }
}

impl Cell {
    fn halves(&self) -> Option<i64> {
        if let Self::Halves(halves) = self { Some(*halves) } else { None }
    }

    fn print(self) -> String {
        match self {
            Self::Null => "nil".into(),
            Self::Halves(halves) => (f64::from(halves as i32) / 2.0).to_string(),
            Self::Text(text) => text,
            Self::List(items) => {
                format!("[{}]", items.into_iter().map(Self::print).collect::<Vec<_>>().join(" "))
            }
        }
    }
}

fn take_property(rest: &mut &[Bytes]) -> Option<String> {
    Some(take_word(rest)?.strip_prefix('@')?.into())
}

fn take_alias(rest: &mut &[Bytes]) -> Option<String> {
    (take_word(rest)? == "AS").then(|| take_word(rest))?
}

fn text_of(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into()
}
