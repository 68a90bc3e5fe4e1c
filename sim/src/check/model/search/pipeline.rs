//! The model of FT.AGGREGATE and FT.TAGVALS. It runs each stage on all documents in one place.
//!
//! Its numbers are small halves, so plain sums are exact in any order.

use std::collections::{BTreeMap, BTreeSet};

use super::query_meanings::{EXPRESSIONS, Formula};
use super::schema::take_all;
use super::{Found, Query, Schema, ordered, take_count, take_list, take_word};
use crate::check::model::database::{Bytes, Database};

/// A value of a row. Rows sort as these do.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cell {
    Null,
    /// See [`ordered`].
    Number(i64),
    Text(String),
    List(Vec<Self>),
}

type Row = BTreeMap<String, Cell>;
/// The names to sort by, each with whether it descends.
type Order = Vec<(String, bool)>;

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
    /// `FILTER exists(@name)&&...`
    Exists(Vec<String>),
    /// `APPLY @name*2 AS name`
    Double(String, String),
    /// `APPLY expression AS name`
    Apply(Formula, String),
    /// `GROUPBY count @name ...`
    Group(Vec<String>, Vec<Reducer>),
    /// `SORTBY count @name order ... [LIMIT offset count | MAX count]`, or only the LIMIT.
    Page { by: Order, offset: usize, count: usize },
}

#[derive(Debug)]
struct Reducer {
    function: String,
    /// Without any `@`.
    arguments: Vec<String>,
    name: String,
}

impl Pipeline {
    /// Reads `query [LOAD * | LOAD count field ... __key] stage ... [DIALECT option ...]`.
    pub(crate) fn parse(words: &[Bytes], schema: &Schema) -> Option<Self> {
        let (text, mut rest) = words.split_first()?;
        let rest = &mut rest;
        let is_whole = take_all(rest, &["LOAD", "*"]);
        let mut loaded = None;
        if take_all(rest, &["LOAD"]) {
            loaded.insert(take_list(rest)?).pop().filter(|last| last == "__key")?;
        }
        let mut stages = Vec::new();
        while rest.first().is_some_and(|word| word != b"DIALECT") {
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
        let start = [text.clone(), "LIMIT".into(), "0".into(), "100".into()];
        let mut query = Query::parse(&[&start, *rest].concat(), schema)?;
        query.returns_sorted = loaded.is_none() && !is_whole;
        query.returned = loaded.or_else(|| query.returns_sorted.then(|| schema.names()));
        // Without LOAD, a row shows only the fields that stages use.
        let shows_rows = !stages.iter().any(|it| matches!(it, Stage::Group(..)));
        (query.is_known(schema) && !(query.returns_sorted && shows_rows))
            .then_some(Self { query, stages })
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
            let key = ("__key".into(), Cell::Text(text_of(&hit.key)));
            let mut row = Row::from_iter(self.query.returned.is_some().then_some(key));
            for (name, value) in &hit.contents {
                let value = text_of(value);
                let number = value.parse::<f64>().map(Cell::from);
                row.insert(text_of(name), number.unwrap_or(Cell::Text(value)));
            }
            rows.push(row);
        }
        let mut total = None;
        for stage in &self.stages {
            match stage {
                Stage::Page { .. } => total = Some(rows.len()),
                Stage::Group(..) => total = None,
                Stage::Exists(_) | Stage::Double(..) | Stage::Apply(..) => {}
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
                let name = |it: &str| Some(it.strip_prefix("exists(@")?.strip_suffix(')')?.into());
                Self::Exists(take_word(rest)?.split("&&").map(name).collect::<Option<_>>()?)
            }
            "APPLY" => {
                let text = take_word(rest)?;
                let name = take_alias(rest)?;
                match EXPRESSIONS.iter().find(|it| it.0 == text) {
                    Some((_, formula)) => Self::Apply(*formula, name),
                    None => Self::Double(text.strip_circumfix('@', "*2")?.into(), name),
                }
            }
            "GROUPBY" => Self::Group(take_properties(rest)?, Vec::new()),
            "SORTBY" => {
                let by = order_of(&take_properties(rest)?);
                let (offset, count) = if take_all(rest, &["LIMIT"]) {
                    (take_count(rest)?, take_count(rest)?)
                } else {
                    (0, if take_all(rest, &["MAX"]) { take_count(rest)? } else { 10 })
                };
                Self::Page { by, offset, count }
            }
            "LIMIT" => {
                Self::Page { by: Vec::new(), offset: take_count(rest)?, count: take_count(rest)? }
            }
            _ => return None,
        })
    }

    fn run(&self, mut rows: Vec<Row>) -> Vec<Row> {
        let number = |row: &Row, name: &str| row[name].number().expect("a FILTER has left numbers");
        match self {
            Self::Exists(names) => rows.retain(|row| names.iter().all(|it| row.contains_key(it))),
            Self::Double(source, name) => {
                for row in &mut rows {
                    row.insert(name.clone(), (2.0 * number(row, source)).into());
                }
            }
            Self::Apply(formula, name) => {
                for row in &mut rows {
                    row.insert(name.clone(), formula(number(row, "n"), &row["w"].clone().print()));
                }
            }
            Self::Group(names, reducers) => {
                let mut groups: BTreeMap<Vec<Cell>, Vec<Row>> = BTreeMap::new();
                for row in rows {
                    // A row joins one group for each item of a list.
                    let mut keys = vec![Vec::new()];
                    for cell in names.iter().map(|it| row.get(it).unwrap_or(&Cell::Null)) {
                        let longer = |item| keys.iter().map(move |key| [&key[..], item].concat());
                        keys = cell.items().chunks(1).flat_map(longer).collect();
                    }
                    for key in keys {
                        groups.entry(key).or_default().push(row.clone());
                    }
                }
                let row = |(key, members): (Vec<Cell>, Vec<Row>)| {
                    let reduced = reducers.iter().map(|it| (it.name.clone(), it.run(&members)));
                    names.iter().cloned().zip(key).chain(reduced).collect()
                };
                rows = groups.into_iter().map(row).collect();
            }
            Self::Page { by, offset, count } => {
                rows = sorted(rows, by).into_iter().skip(*offset).take(*count).collect();
            }
        }
        rows
    }
}

impl Reducer {
    fn parse(rest: &mut &[Bytes]) -> Option<Self> {
        let function = take_word(rest).filter(|it| it != "RANDOM_SAMPLE")?;
        let arguments = take_properties(rest)?;
        let is_known = function != "QUANTILE" || arguments.last()? == "0.5";
        is_known.then_some(Self { function, arguments, name: take_alias(rest)? })
    }

    fn run(&self, rows: &[Row]) -> Cell {
        let Some((name, options)) = self.arguments.split_first() else {
            return Cell::count(rows.len());
        };
        let mut cells: Vec<_> = rows.iter().filter_map(|row| row.get(name)).collect();
        cells.retain(|it| **it != Cell::Null);
        cells.sort();
        let numbers: Vec<_> = cells.iter().filter_map(|it| it.number()).collect();
        let sum = |power| numbers.iter().map(|it| it.powi(power)).sum::<f64>();
        match &*self.function {
            "COUNT_DISTINCT" => Cell::count(BTreeSet::from_iter(cells).len()),
            "TOLIST" => {
                let items: BTreeSet<_> = cells.into_iter().flat_map(Cell::items).collect();
                Cell::List(items.into_iter().cloned().collect())
            }
            "FIRST_VALUE" => {
                let by = options.get(1..).map_or_default(order_of);
                sorted(rows.to_vec(), &by)[0].remove(name).unwrap_or(Cell::Null)
            }
            _ if numbers.is_empty() => Cell::count(0),
            "MIN" => numbers[0].into(),
            "MAX" => numbers[numbers.len() - 1].into(),
            "QUANTILE" => numbers[(numbers.len() - 1) / 2].into(),
            "AVG" => (sum(1) / sum(0)).into(),
            "STDDEV" => {
                let pairs = sum(0) * (sum(0) - 1.0);
                ((sum(0) * sum(2) - sum(1).powi(2)) / pairs.max(1.0)).sqrt().into()
            }
            _ => sum(1).into(),
        }
    }
}

impl From<f64> for Cell {
    fn from(number: f64) -> Self {
        Self::Number(ordered(number))
    }
}

impl Cell {
    pub(super) fn count(count: usize) -> Self {
        f64::from(count as u32).into()
    }

    fn number(&self) -> Option<f64> {
        let Self::Number(bits) = self else { return None };
        Some(f64::from_bits(bits.unsigned_abs()) * if *bits < 0 { -1.0 } else { 1.0 })
    }

    fn items(&self) -> &[Self] {
        if let Self::List(items) = self { items } else { std::slice::from_ref(self) }
    }

    fn print(self) -> String {
        let rounded = |it| format!("{it:.11e}").parse::<f64>().expect("it is a number").to_string();
        match self {
            Self::Null | Self::Number(_) => self.number().map_or("nil".into(), rounded),
            Self::Text(text) => text,
            Self::List(items) => {
                format!("[{}]", items.into_iter().map(Self::print).collect::<Vec<_>>().join(" "))
            }
        }
    }
}

/// Rows that lack a name come last in both directions.
fn sorted(mut rows: Vec<Row>, by: &Order) -> Vec<Row> {
    for (name, is_descending) in by.iter().rev() {
        rows.sort_by(|one, other| {
            let order = one.get(name).cmp(&other.get(name));
            if *is_descending { order.reverse() } else { order }
        });
        rows.sort_by_key(|row| !row.contains_key(name));
    }
    rows
}

/// Reads `name ASC|DESC ...`.
fn order_of(words: &[String]) -> Order {
    words.as_chunks().0.iter().map(|[name, order]| (name.clone(), order == "DESC")).collect()
}

fn take_properties(rest: &mut &[Bytes]) -> Option<Vec<String>> {
    Some(take_list(rest)?.iter().map(|it| it.trim_start_matches('@').into()).collect())
}

fn take_alias(rest: &mut &[Bytes]) -> Option<String> {
    (take_word(rest)? == "AS").then(|| take_word(rest))?
}

fn text_of(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into()
}
