//! The simplest user of the crate: records in a list, and documents in memory.

use std::ops::Range;
use std::sync::Arc;

use driftless_json::Steps;
use driftless_search::{
    Definition, Document, Error, Moment, Query, Ranking, Records, Request, Statistics,
};

/// The time of all queries.
pub(crate) const NOW: u64 = 1_000;
pub(crate) const RESULT_BYTES: usize = 4 << 20;

pub(crate) type Index = driftless_search::Index<List, Value>;

#[derive(Clone, Debug, Default)]
pub(crate) struct List(Vec<Arc<[u8]>>);

impl Records for List {
    fn rank(&self, bytes: &[u8]) -> usize {
        self.0.partition_point(|record| **record < *bytes)
    }

    fn walk(&self, ranks: Range<usize>) -> impl Iterator<Item = &[u8]> {
        self.0[ranks.start..ranks.end.min(self.0.len())].iter().map(|record| &**record)
    }

    fn insert(&mut self, record: &[u8]) {
        let at = self.0.binary_search_by(|it| (**it).cmp(record)).expect_err("it is new");
        self.0.insert(at, record.into());
    }

    fn remove(&mut self, record: &[u8]) {
        let at = self.0.binary_search_by(|it| (**it).cmp(record)).expect("it is there");
        self.0.remove(at);
    }

    fn memory(&self) -> usize {
        self.0.iter().map(|record| record.len()).sum()
    }
}

/// A hash or a JSON document.
#[derive(Clone, Debug, Default)]
pub(crate) struct Value {
    pub(crate) version: u64,
    pub(crate) fields: Vec<(Vec<u8>, Vec<u8>)>,
    pub(crate) text: Vec<u8>,
    /// The same text in chunks, as a store keeps a large one.
    pub(crate) tree: Option<driftless_json::Tree>,
    pub(crate) first_deadline: Option<u64>,
    pub(crate) last_deadline: Option<u64>,
}

pub(crate) fn hash<T: AsRef<[u8]>>(fields: &[(&str, T)]) -> Value {
    let fields = fields.iter().map(|(name, value)| (name.as_bytes().into(), value.as_ref().into()));
    Value { fields: fields.collect(), ..Value::default() }
}

pub(crate) fn json(text: &str) -> Value {
    let text = driftless_json::Document::parse(text.as_bytes()).unwrap().into_text();
    Value { text, ..Value::default() }
}

impl Document for Value {
    fn version(&self) -> u64 {
        self.version
    }

    fn field(&self, name: &[u8]) -> Option<&[u8]> {
        self.fields().find(|(own, _)| *own == name).map(|(_, value)| value)
    }

    fn fields(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.fields.iter().map(|(name, value)| (&name[..], &value[..]))
    }

    fn root(&self) -> driftless_json::Value<'_> {
        let plain = || driftless_json::Value::root(&self.text);
        self.tree.as_ref().map_or_else(plain, driftless_json::Tree::root)
    }

    fn bytes(&self) -> usize {
        self.text.len() + self.fields().map(|(name, value)| name.len() + value.len()).sum::<usize>()
    }

    fn own_memory(&self) -> usize {
        self.bytes()
    }

    fn first_deadline(&self) -> Option<u64> {
        self.first_deadline
    }

    fn last_deadline(&self) -> Option<u64> {
        self.last_deadline
    }
}

pub(crate) fn words(text: &str) -> Vec<&[u8]> {
    text.split_whitespace().map(str::as_bytes).collect()
}

pub(crate) fn empty(definition: &str) -> Index {
    Index::new(Arc::new(Definition::parse(&words(definition)).unwrap()), List::default())
}

pub(crate) fn index_of<K: AsRef<[u8]>>(
    definition: &str,
    documents: impl IntoIterator<Item = (K, Value)>,
) -> Index {
    let mut index = empty(definition);
    for (key, document) in documents {
        index.update(key.as_ref(), Some(document));
    }
    index
}

/// Why the first document of an index has failed.
pub(crate) fn failure(index: &Index) -> Option<String> {
    let steps = &mut Steps::new(u64::MAX);
    let failure = index.reader(Moment::new(NOW, 0), steps).unwrap().first_failure().unwrap();
    failure.map(|it| it.reason.into())
}

#[derive(Debug, PartialEq)]
pub(crate) struct Page {
    pub(crate) total: u64,
    pub(crate) hits: Vec<Found>,
}

/// A hit. Its floats are bits, so that they compare exactly.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Found {
    pub(crate) key: Vec<u8>,
    pub(crate) version: u64,
    pub(crate) score: u64,
    pub(crate) distance: u64,
    /// Each as `name=value`.
    pub(crate) contents: Vec<String>,
}

pub(crate) fn search(index: &Index, arguments: &[&[u8]]) -> Result<Page, Error> {
    search_all(&[index], arguments, &mut Steps::new(u64::MAX))
}

/// Asks several indexes of one definition, in the rounds of a cluster.
pub(crate) fn search_all(
    indexes: &[&Index],
    arguments: &[&[u8]],
    steps: &mut Steps,
) -> Result<Page, Error> {
    let moment = Moment::new(NOW, 0);
    let request = Request::parse(arguments)?;
    let query = Query::parse(&request, indexes[0].definition(), steps)?;
    let mut statistics = Statistics::default();
    for index in indexes.iter().filter(|_| query.needs_statistics()) {
        statistics.add(&index.reader(moment, steps)?.statistics(&query)?);
    }
    // A hit borrows its steps, so each index gets its own.
    let mut own: Vec<Steps> = indexes.iter().map(|_| Steps::new(u64::MAX)).collect();
    let mut ranking = Ranking::default();
    for (index, own) in indexes.iter().zip(&mut own) {
        index.reader(moment, steps)?.rank(&query, &statistics)?;
        ranking.add(index.reader(moment, own)?.rank(&query, &statistics)?);
    }
    ranking.cut_page(&request)?;

    let mut hits = Vec::new();
    for hit in ranking.hits {
        let mut contents = Vec::new();
        for index in indexes.iter().filter(|_| request.has_contents) {
            let mut reader = index.reader(moment, steps)?;
            if reader.version_of(hit.key)? == Some(hit.version) {
                contents.extend(reader.contents(&query, hit.key, RESULT_BYTES)?.iter().map(|it| {
                    String::from_utf8_lossy(&[it.name, b"=", &it.value].concat()).into_owned()
                }));
            }
        }
        hits.push(Found {
            key: hit.key.to_vec(),
            version: hit.version,
            score: hit.score.to_bits(),
            distance: hit.distance.to_bits(),
            contents,
        });
    }
    Ok(Page { total: ranking.total, hits })
}

pub(crate) fn floats(numbers: &[f32]) -> Vec<u8> {
    numbers.iter().flat_map(|number| number.to_le_bytes()).collect()
}
