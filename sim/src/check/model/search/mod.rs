//! The model of FT.SEARCH. It has no index: a query reads each key.
//!
//! It knows a small vocabulary, and its parsers return `None` for anything else.
//!
//! **Invariant: it uses nothing of the core or of `driftless-search`.**

mod filter;
mod pipeline;
pub(crate) mod query_meanings;
mod schema;
pub(crate) mod vectors;

use std::collections::BTreeMap;

use super::database::{Bytes, Database};
use filter::{Filter, Parser};
pub(crate) use pipeline::{Pipeline, Table};
pub(crate) use schema::Schema;
use schema::{Document, Kind, Values};
use vectors::Probe;

/// No seed has this many documents, so such a page has all hits.
const WHOLE_PAGE: usize = 100;

/// The fields that a hit returns.
pub(crate) type Contents = BTreeMap<Bytes, Bytes>;

/// The arguments of FT.SEARCH behind the name of the index.
#[derive(Debug)]
pub(crate) struct Query {
    filter: Filter,
    knn: Option<Knn>,
    /// A number, a text, or the name of the distance.
    sort_by: Option<String>,
    is_descending: bool,
    offset: usize,
    count: usize,
    pub(crate) has_contents: bool,
    returned: Option<Vec<String>>,
    /// Whether it returns the values that fields sort by, as an aggregation without LOAD sees them.
    returns_sorted: bool,
}

#[derive(Debug)]
struct Knn {
    neighbours: usize,
    probe: Probe,
    /// The name under which a hit returns its distance.
    name: String,
}

/// A document that matches. Hits sort in the order of a page.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Hit {
    /// Hits without a value to sort by come last.
    lacks_rank: bool,
    rank: Vec<i64>,
    pub(crate) key: Bytes,
    distance: i64,
    pub(crate) contents: Contents,
}

/// What some partitions have found.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Found {
    pub(crate) total: usize,
    /// In order.
    pub(crate) hits: Vec<Hit>,
}

impl Query {
    pub(crate) fn parse(words: &[Bytes], schema: &Schema) -> Option<Self> {
        let (text, mut rest) = words.split_first()?;
        let mut query = Self {
            filter: Filter::All,
            knn: None,
            sort_by: None,
            is_descending: false,
            offset: 0,
            count: 10,
            has_contents: true,
            returned: None,
            returns_sorted: false,
        };
        let mut vector: &[u8] = &[];
        let mut has_stems = true;
        let mut dialect = 1;
        while let Some(option) = take_word(&mut rest) {
            match &*option {
                "NOCONTENT" => query.has_contents = false,
                "VERBATIM" => has_stems = false,
                "SORTBY" => query.sort_by = Some(take_word(&mut rest)?),
                "ASC" | "DESC" => query.is_descending = option == "DESC",
                "DIALECT" => dialect = take_count(&mut rest)?,
                "LIMIT" => {
                    query.offset = take_count(&mut rest)?;
                    query.count = take_count(&mut rest)?;
                }
                "RETURN" => {
                    query.returned = Some(take_list(&mut rest).filter(|it| !it.is_empty())?);
                }
                "PARAMS" if take_count(&mut rest)? == 2 => vector = rest.split_off(..2)?.last()?,
                _ => return None,
            }
        }
        let mut text = String::from_utf8(text.clone()).ok()?;
        for (form, _, meaning) in query_meanings::FORMS.iter().filter(|it| it.1.contains(&dialect))
        {
            text = text.replace(&format!("({form})"), &format!("({meaning})"));
        }
        let (rest, knn) = text.split_once("=>").map_or((&*text, None), |it| (it.0, Some(it.1)));
        query.filter = Parser { rest, schema, vector, has_stems }.parse()?;
        if let Some(knn) = knn {
            query.knn = Some(Knn::parse(knn, vector, schema)?);
        }
        // In dialect 1, operators bind in another way. The workload puts operands in parentheses.
        let is_plain = dialect == 2 || text.starts_with('(') || !text.contains(['-', '|', '=']);
        (is_plain && query.is_known(schema)).then_some(query)
    }

    fn is_known(&self, schema: &Schema) -> bool {
        let is_distance = |name: &String| self.knn.as_ref().is_some_and(|it| it.name == *name);
        let is_sortable =
            |name: &String| matches!(schema.kind_of(name), Some(Kind::Numeric | Kind::Text { .. }));
        let mut returned = self.returned.iter().flatten();
        self.sort_by.as_ref().is_none_or(|it| is_distance(it) || is_sortable(it))
            && returned.all(|it| is_distance(it) || schema.kind_of(it).is_some())
            && (!self.is_scored()
                || self.offset == 0 && (self.count == 0 || self.count >= WHOLE_PAGE))
    }

    /// Whether BM25 decides its order. The model has no scores, and sorts such hits by key.
    pub(crate) fn is_scored(&self) -> bool {
        self.sort_by.is_none() && self.knn.is_none() && self.filter.has_words()
    }

    /// All hits among the keys of one partition.
    pub(crate) fn scan(&self, schema: &Schema, database: &Database) -> Found {
        let documents = schema.documents(database).filter_map(|(key, it)| Some((key, it?)));
        let matching = documents.filter(|(_, document)| self.filter.matches(document, schema));
        let hits: Vec<_> = matching.filter_map(|(key, it)| self.hit(key, &it)).collect();
        Found { total: hits.len(), hits }
    }

    /// What two sets of partitions have found together, as far as it may reach the page.
    pub(crate) fn merge(&self, one: &Found, other: &Found) -> Found {
        let mut hits = [&one.hits[..], &other.hits].concat();
        let mut total = one.total + other.total;
        if let Some(knn) = &self.knn {
            hits.sort_by_key(|hit| (hit.distance, hit.key.clone()));
            hits.truncate(knn.neighbours);
            total = hits.len();
        }
        hits.sort();
        if self.knn.is_none() {
            hits.truncate(self.offset + self.count);
        }
        Found { total, hits }
    }

    /// The hits of the reply, once all partitions are merged.
    pub(crate) fn page<'a>(&self, all: &'a Found) -> impl Iterator<Item = &'a Hit> + use<'a> {
        all.hits.iter().skip(self.offset).take(self.count)
    }

    /// `None` if KNN finds no vector in the document.
    fn hit(&self, key: &[u8], document: &Document) -> Option<Hit> {
        let distance = self.knn.as_ref().map_or(Some(0.0), |it| it.probe.distance(document))?;
        let rank = match &self.sort_by {
            Some(name) if !self.is_distance(name) => {
                document.values.get(name).and_then(Values::rank)
            }
            _ => Some(vec![ordered(distance)]),
        };
        let sign = if self.is_descending { -1 } else { 1 };
        Some(Hit {
            lacks_rank: rank.is_none(),
            rank: rank.iter().flatten().map(|it| sign * it).collect(),
            key: key.to_vec(),
            distance: ordered(distance),
            contents: if self.has_contents { self.contents(document, distance) } else { [].into() },
        })
    }

    fn is_distance(&self, name: &str) -> bool {
        self.knn.as_ref().is_some_and(|knn| knn.name == name)
    }

    fn contents(&self, document: &Document, distance: f64) -> Contents {
        let named = |name: &String| {
            let value = if self.is_distance(name) {
                distance.to_string().into()
            } else if self.returns_sorted {
                document.values.get(name)?.sorted.clone()
            } else {
                document.values.get(name)?.shown.clone()
            };
            Some((name.clone().into(), value))
        };
        if let Some(returned) = &self.returned {
            return returned.iter().filter_map(named).collect();
        }
        let implied = self.knn.iter().map(|knn| &knn.name).chain(&self.sort_by);
        document.whole.clone().into_iter().chain(implied.filter_map(named)).collect()
    }
}

impl Knn {
    /// `[KNN 3 @field $parameter AS name]`
    fn parse(text: &str, vector: &[u8], schema: &Schema) -> Option<Self> {
        let words: Vec<_> = text.strip_prefix('[')?.strip_suffix(']')?.split(' ').collect();
        let ["KNN", neighbours, field, _, "AS", name] = words[..] else { return None };
        let probe = Probe::new(field.strip_prefix('@')?, vector, schema)?;
        Some(Self { neighbours: neighbours.parse().ok()?, probe, name: name.into() })
    }
}

/// An integer that sorts as a number does.
fn ordered(number: f64) -> i64 {
    let size = number.abs().to_bits().cast_signed();
    if number < 0.0 { -size } else { size }
}

fn take_word(rest: &mut &[Bytes]) -> Option<String> {
    rest.split_off_first().map(|word| String::from_utf8_lossy(word).into())
}

fn take_count(rest: &mut &[Bytes]) -> Option<usize> {
    take_word(rest)?.parse().ok()
}

/// Takes a count, and as many words.
fn take_list(rest: &mut &[Bytes]) -> Option<Vec<String>> {
    (0..take_count(rest)?).map(|_| take_word(rest)).collect()
}

#[cfg(test)]
mod tests {
    use std::rc::Rc;

    use super::super::database::{Item, Value};
    use super::*;

    fn words(line: &str, between: char) -> Vec<Bytes> {
        line.split(between).map(Bytes::from).collect()
    }

    #[test]
    fn a_query_reads_each_document() {
        let definition = "i ON JSON PREFIX 1 doc: SCHEMA $.t AS t TAG $.n AS n NUMERIC \
                          $.w AS w TEXT NOSTEM";
        let schema = Schema::parse(&words(definition, ' ')).expect("it is in the vocabulary");
        let mut database = Database::default();
        for (key, text) in [
            ("doc:a", r#"{"t":["X","y"],"n":2,"w":"red rose"}"#),
            ("doc:b", r#"{"t":"y","n":1,"w":"rose, the red"}"#),
            ("doc:c", r#"{"w":"reed"}"#),
            ("doc:d", r#"{"t":"x","n":"misfit"}"#),
        ] {
            let item = Item { value: Value::document(text.into()), deadline: None };
            database.put((0, key.into()), Some(Rc::new(item)));
        }
        for (line, right) in [
            ("*;SORTBY;n", "doc:b doc:a doc:c"),
            ("*;SORTBY;n;DESC;LIMIT;1;5", "doc:b doc:c"),
            ("@t:{x}", "doc:a"),
            ("-@n:[(1 +inf];DIALECT;2", "doc:b doc:c"),
            ("@w:\"rose red\";SORTBY;n", "doc:b"),
            ("(re* @t:{x|z})|reed;SORTBY;n;DIALECT;2", "doc:a doc:c"),
        ] {
            let query = Query::parse(&words(line, ';'), &schema).expect(line);
            let all = query.merge(&Found::default(), &query.scan(&schema, &database));
            let keys: Vec<_> = query.page(&all).map(|hit| hit.key.clone()).collect();
            assert_eq!(keys, words(right, ' '), "{line}");
        }
    }
}
