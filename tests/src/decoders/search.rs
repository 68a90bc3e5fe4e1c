//! The definitions, documents and queries of search indexes.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use driftless_json::Steps;
use driftless_search::{
    Aggregation, Definition, Document, Error, Moment, Partial, Query, Ranking, Records, Request,
    Statistics,
};

/// Low enough for thousands of runs a second.
const STEPS: u64 = 1 << 21;

type Index<'a> = driftless_search::Index<Set, Value<'a>>;

/// Four lines: a definition, a query, its options or its pipeline, and a document. One index must
/// answer as two do that share its documents, and removals must leave nothing behind.
/// The options may also be the arguments of FT.ALTER.
pub fn search(bytes: &[u8]) {
    let mut lines = bytes.splitn(4, |byte| *byte == b'\n');
    let [definition, query, options, document] = [(); 4].map(|()| lines.next().unwrap_or_default());
    let arguments = words(definition);
    let Ok(definition) = Definition::parse(&arguments) else { return };
    if let Ok(added) = Definition::added_fields(&words(options), definition.is_on_json)
        && let Ok(altered) = Definition::extended(&arguments, added)
    {
        assert!(altered.fields.len() > definition.fields.len(), "FT.ALTER adds a field");
    }
    let usual = if definition.is_on_json { JSON_DOCUMENT } else { HASH };
    let mut whole = Index::new(Arc::new(definition), Set::default());
    let nothing = whole.describe();
    let mut parts = [whole.clone(), whole.clone()];
    let documents = [(b"1", document), (b"2", usual.as_bytes())];
    for (part, (key, line)) in parts.iter_mut().zip(documents) {
        part.update(key, Some(Value::of(line)));
        whole.update(key, Some(Value::of(b"")));
        whole.update(key, Some(Value::of(line)));
    }

    if let Ok(request) = Request::parse(&[vec![query], words(options)].concat()) {
        let replies = [reply(&request, std::slice::from_ref(&whole)), reply(&request, &parts)];
        if !replies.contains(&Err(Error::Pause)) {
            assert_eq!(replies[0], replies[1], "the division of documents decides nothing");
        }
    }
    if let Ok(aggregation) = Aggregation::parse(&[vec![query], words(options)].concat()) {
        let tables = [std::slice::from_ref(&whole), &parts].map(|it| rows(&aggregation, it));
        // Of two errors, either may come first.
        if !tables.contains(&Err(Error::Pause)) {
            let [one, other] = tables.map(Result::ok);
            assert_eq!(one, other, "the division of documents decides nothing");
        }
    }
    for (key, _) in documents {
        whole.update(key, None);
    }
    assert_eq!(whole.describe(), nothing);
}

/// The page, as a text.
fn reply(request: &Request<'_>, indexes: &[Index<'_>]) -> Result<String, Error> {
    let query = Query::parse(request, indexes[0].definition(), &mut Steps::new(STEPS))?;
    let mut steps: Vec<Steps> = indexes.iter().map(|_| Steps::new(STEPS)).collect();
    let mut readers = Vec::new();
    let mut statistics = Statistics::default();
    for (index, steps) in indexes.iter().zip(&mut steps) {
        let mut reader = index.reader(Moment::new(0, 0), steps)?;
        reader.first_failure()?;
        statistics.add(&reader.statistics(&query)?);
        readers.push(reader);
    }
    let mut ranking = Ranking::default();
    for reader in &mut readers {
        ranking.add(reader.rank(&query, &statistics)?);
    }
    ranking.cut_page(request)?;
    let mut contents = Vec::new();
    for hit in &ranking.hits {
        assert!(hit.score.is_finite() && !hit.distance.is_nan(), "{hit:?}");
        for reader in &mut readers {
            if reader.version_of(hit.key)?.is_some() {
                contents.push(reader.contents(&query, hit.key, 1 << 20)?);
            }
        }
    }
    Ok(format!("{ranking:?} {contents:?}"))
}

/// The result of a pipeline, as a text.
fn rows(aggregation: &Aggregation<'_>, indexes: &[Index<'_>]) -> Result<String, Error> {
    let steps = &mut Steps::new(STEPS);
    let query = Query::parse(&aggregation.request, indexes[0].definition(), steps)?;
    let mut statistics = Statistics::default();
    for index in indexes {
        statistics.add(&index.reader(Moment::new(0, 0), steps)?.statistics(&query)?);
    }
    let mut parts = Vec::new();
    for index in indexes {
        let mut reader = index.reader(Moment::new(0, 0), steps)?;
        parts.push(reader.aggregate(aggregation, &query, &statistics)?.encode());
    }
    let parts: Vec<&[u8]> = parts.iter().map(Vec::as_slice).collect();
    let partials = Partial::decode_all(&parts, steps);
    assert!(!matches!(partials, Err(Error::Invalid(_))), "{partials:?}");
    Ok(format!("{:?}", aggregation.finish(partials?, steps)?))
}

/// The bytes of a partial result, as another node might send them for each of some pipelines.
pub fn partial_rows(bytes: &[u8]) {
    for pipeline in PIPELINES {
        let (query, options) = pipeline.split_once('\n').expect("it has two lines");
        let arguments = [vec![query.as_bytes()], words(options.as_bytes())].concat();
        let aggregation = Aggregation::parse(&arguments).expect("it is sound");
        let steps = &mut Steps::new(STEPS);
        if let Ok(partials) = Partial::decode_all(&[bytes, bytes], steps) {
            _ = aggregation.finish(partials, steps);
        }
    }
}

pub(super) fn partial_samples() -> Vec<Vec<u8>> {
    let definition = Definition::parse(&words(ON_HASHES.as_bytes())).expect("it is sound");
    let mut index = Index::new(Arc::new(definition), Set::default());
    index.update(b"1", Some(Value::of(HASH.as_bytes())));
    let sample = |pipeline: &str| {
        let (query, options) = pipeline.split_once('\n').expect("it has two lines");
        let arguments = [vec![query.as_bytes()], words(options.as_bytes())].concat();
        let aggregation = Aggregation::parse(&arguments)?;
        let steps = &mut Steps::new(STEPS);
        let query = Query::parse(&aggregation.request, index.definition(), steps)?;
        let mut reader = index.reader(Moment::new(0, 0), steps)?;
        Ok(reader.aggregate(&aggregation, &query, &Statistics::default())?.encode())
    };
    PIPELINES.map(|it| sample(it).unwrap_or_else(|why: Error| panic!("{it}: {why}"))).into()
}

fn words(line: &[u8]) -> Vec<&[u8]> {
    line.split(|byte| *byte == b' ').collect()
}

#[derive(Clone, Default)]
struct Set(BTreeSet<Vec<u8>>);

impl Records for Set {
    fn rank(&self, bytes: &[u8]) -> usize {
        self.0.range(..bytes.to_vec()).count()
    }

    fn walk(&self, ranks: Range<usize>) -> impl Iterator<Item = &[u8]> {
        self.0.iter().take(ranks.end).skip(ranks.start).map(Vec::as_slice)
    }

    fn insert(&mut self, record: &[u8]) {
        assert!(self.0.insert(record.to_vec()), "an index adds each record once");
    }

    fn remove(&mut self, record: &[u8]) {
        assert!(self.0.remove(record), "an index removes only records that it has added");
    }

    fn memory(&self) -> usize {
        self.0.iter().map(Vec::len).sum()
    }
}

/// A line, both as a hash with tabs between its names and values, and as JSON.
struct Value<'a> {
    items: Vec<&'a [u8]>,
    text: Vec<u8>,
}

impl<'a> Value<'a> {
    fn of(line: &'a [u8]) -> Self {
        let parsed = driftless_json::Document::parse(line);
        Self {
            items: line.split(|byte| *byte == b'\t').collect(),
            text: parsed.map_or_else(|_| b"{}".to_vec(), driftless_json::Document::into_text),
        }
    }
}

impl Document for Value<'_> {
    fn version(&self) -> u64 {
        1
    }

    fn field(&self, name: &[u8]) -> Option<&[u8]> {
        self.fields().find(|(own, _)| *own == name).map(|(_, value)| value)
    }

    fn fields(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.items.as_chunks().0.iter().map(|[name, value]| (*name, *value))
    }

    fn root(&self) -> driftless_json::Value<'_> {
        driftless_json::Value::root(&self.text)
    }

    fn bytes(&self) -> usize {
        self.text.len() + self.items.iter().map(|item| item.len()).sum::<usize>()
    }

    fn own_memory(&self) -> usize {
        self.bytes()
    }

    fn first_deadline(&self) -> Option<u64> {
        None
    }

    fn last_deadline(&self) -> Option<u64> {
        None
    }
}

const ON_HASHES: &str = "PREFIX 1 k STOPWORDS 1 the SCHEMA f TEXT WEIGHT 2 SORTABLE t TAG SEPARATOR ; \
    INDEXMISSING n NUMERIC g GEO v VECTOR FLAT 6 TYPE FLOAT16 DIM 2 DISTANCE_METRIC COSINE";
const PIPELINES: [&str; 5] = [
    "*\nLOAD 3 f AS g APPLY split(@t,';') AS p GROUPBY 2 @p @g REDUCE STDDEV 1 n REDUCE TOLIST 1 t \
     REDUCE QUANTILE 2 n 0.5 REDUCE FIRST_VALUE 4 f BY n DESC REDUCE RANDOM_SAMPLE 2 p 2",
    "dog\nADDSCORES LOAD * FILTER !exists(@n)||(@__score>=0&&@t!='x') SORTBY 2 @f DESC MAX 1",
    "*\nAPPLY format('%s%%',substr(upper(@f),1,-2)) LIMIT 0 5 APPLY (2^3)%5-1e-3/log(7) AS x",
    "*\nAPPLY parsetime(timefmt(day(1e9)),'%FT%T') AS x GROUPBY 0 REDUCE AVG 1 x WITHCURSOR COUNT 2",
    "*=>[KNN 1 @v $p AS d]\nAPPLY geodistance('1,2',@d,3) AS x PARAMS 2 p dcba DIALECT 2",
];
const HASH: &str = "f\tWalking the dog, e\\-mail é\tt\tred;dark blue\tn\t2\tv\tabcd\tg\t1,2";
const JSON_DOCUMENT: &str =
    r#"{"f":["dog walks","é"],"t":["red",true],"n":[2,30],"v":[1,2.5],"g":"1 2"}"#;

pub(super) fn samples() -> Vec<Vec<u8>> {
    let on_json = "ON JSON SCHEMA $.f AS f TEXT INDEXEMPTY $..t[*] AS t TAG INDEXMISSING \
        $.n AS n NUMERIC $.g AS g GEO $.v AS v VECTOR HNSW 6 TYPE FLOAT16 DIM 2 DISTANCE_METRIC L2";
    let queries = [
        "@f:walk | -\"dog é\" (e\\-mail)\nWITHSCORES",
        "@t:{*ed | \"x\" | $p} ~do*=>{$weight: 2;} -ismissing(@t)\nPARAMS 2 p red DIALECT 2",
        "@n:[(1 +inf] | @n>=1e3\nSORTBY f DESC LIMIT 0 5 RETURN 4 n $.t AS u DIALECT 2",
        "@v:[VECTOR_RANGE 9 $p]=>{$YIELD_DISTANCE_AS: d}\nSORTBY d PARAMS 2 p abcd DIALECT 2",
        "@g:[1 2.5 $p km] | -@g:[-180,90,inf,ft]\nSORTBY g GEOFILTER g 1 2 5 mi PARAMS 2 p 60 DIALECT 2",
        "%dig% | @f:%%$p%% %%%-1.5e+3%%%\nWITHSCORES PARAMS 2 p è DIALECT 2",
        "*=>[KNN 1 @v $p AS d]\nPARAMS 2 p dcba DIALECT 2",
        "*\nSCHEMA ADD g AS sortable GEO SORTABLE",
    ];
    let both = |query| {
        [format!("{ON_HASHES}\n{query}\n{HASH}"), format!("{on_json}\n{query}\n{JSON_DOCUMENT}")]
    };
    queries.into_iter().chain(PIPELINES).flat_map(both).map(String::into_bytes).collect()
}
