//! The records in which the search modules of Redis and Valkey keep the definitions of indexes.
//!
//! **Invariant: an index has a definition only if each of its values is understood.** Options that
//! Driftless lacks become words of FT.CREATE too, so that its check names them.
//!
//! | part of Redis's record | items |
//! |---|---|
//! | record | its place in the file, the number of indexes, and each index |
//! | index | name, flags, fields, rule, stop words, synonyms, lifetime, aliases |
//! | field | name, path if any, type, options, place for sorting, what its type needs |
//! | rule | type of keys, prefixes, four optional texts, score, language, INDEXALL |
//!
//! Valkey's record has its place, a version, and the number of its sections. Each section is a
//! protocol buffer, and has supplements: a header, and chunks up to an empty one.

use driftless_core::rdb::ModuleId;
use prost::Message as _;

use super::indexes::MAX_INDEXES;
use super::items::Items;
use crate::backup::frame::Framer;
use crate::backup::script::Fault;
use crate::indexes::valkey::Section;
use crate::indexes::{HAS_SYNONYMS, Index, UNDECODED, Words, put_line, put_list};

/// The names of the records' types.
const REDIS: &str = "ft_index0";
const VALKEY: &str = "Vk-Search";

/// The first encoding with each part. Search 2.0 has 17, Search 2.10 has 23, and Redis 8.10 has 27.
mod since {
    pub(super) const PATHS: u16 = 18;
    pub(super) const VECTOR_BYTES: u16 = 20;
    pub(super) const SEVERAL_VECTORS: u16 = 21;
    pub(super) const COORDINATES: u16 = 23;
    pub(super) const INDEX_ALL: u16 = 24;
    /// It also drops the initial capacity and the size of blocks.
    pub(super) const EPSILON: u16 = 25;
    pub(super) const RERANK: u16 = 27;
}

/// The flags of an index whose absence is an option.
const STORED: [(u64, &str); 3] = [(0x01, "NOOFFSETS"), (0x02, "NOFIELDS"), (0x10, "NOFREQS")];
const STOP_WORDS: u64 = 0x08;
const SYNONYMS: u64 = 0x100;
const TEMPORARY: u64 = 0x200;
/// The others repeat what the fields say, or change no hit after a restart.
const KNOWN_FLAGS: u64 = 0xF_FFFF;

/// The types of fields.
const TEXT: u64 = 0x01;
const NUMERIC: u64 = 0x02;
const GEO: u64 = 0x04;
const TAG: u64 = 0x08;
const VECTOR: u64 = 0x10;
const GEOSHAPE: u64 = 0x20;

/// The options of a field, in an order that Redis accepts.
const OPTIONS: [(u64, &str); 8] = [
    (0x002, "NOSTEM"),
    (0x008, "PHONETIC dm:en"),
    (0x040, "WITHSUFFIXTRIE"),
    (0x100, "INDEXEMPTY"),
    (0x200, "INDEXMISSING"),
    (0x001, "SORTABLE"),
    (0x020, "UNF"),
    (0x004, "NOINDEX"),
];
/// Those, and one that says whether its path has several matches.
const KNOWN_OPTIONS: u64 = 0x3EF;
/// The flags of a tag. The other two are always set.
const CASE_SENSITIVE: u64 = 0x01;
const KNOWN_TAG_FLAGS: u64 = 0x07;

/// The algorithms of vectors. A tiered one wraps one of the last two.
const FLAT: u64 = 0;
const HNSW: u64 = 1;
const TIERED: u64 = 2;
const SVS: u64 = 3;
const ELEMENTS: [&str; 6] = ["FLOAT32", "FLOAT64", "BFLOAT16", "FLOAT16", "INT8", "UINT8"];
const METRICS: [&str; 3] = ["L2", "IP", "COSINE"];

/// The most fields, prefixes or stop words that are read. No server allows as many.
const MAX_LISTED: u64 = 1 << 16;

/// Reads the values behind the id of a module. `None`, and nothing is read, for another module.
pub(super) fn read(id: ModuleId, framer: &mut Framer<'_>) -> Result<Option<Vec<Index>>, Fault> {
    let mut record =
        Record { items: Items::new(framer), encoding: id.encoding(), indexes: Vec::new() };
    let is_read = match id.name().as_str() {
        REDIS => record.of_redis().is_some(),
        VALKEY => record.of_valkey().is_some(),
        _ => return Ok(None),
    };
    let Record { items, mut indexes, .. } = record;
    let is_over = items.finish()?;
    match indexes.last_mut() {
        // The values that are left may belong to it.
        Some(last) if is_read && !is_over => *last = Index::left_out(&last.name, UNDECODED),
        _ if !is_read || !is_over => indexes.push(Index::unnamed(UNDECODED)),
        _ => (),
    }
    Ok(Some(indexes))
}

/// A record that is being read. A method returns `None` for a value that it does not know.
struct Record<'r, 'f> {
    items: Items<'r, 'f>,
    encoding: u16,
    indexes: Vec<Index>,
}

impl Record<'_, '_> {
    fn of_valkey(&mut self) -> Option<()> {
        let [_place, _version, count] = self.items.numbers()?;
        for _ in 0..count.min(MAX_INDEXES as u64 + 2) {
            let section = Section::decode(&self.items.bytes()?[..]).ok()?;
            self.indexes.extend(section.index());
            for _ in 0..section.supplements {
                self.items.bytes()?;
                self.items.pass_chunks()?;
            }
        }
        Some(())
    }

    /// Nothing marks the end of an index. So the names behind an unknown one are lost.
    fn of_redis(&mut self) -> Option<()> {
        let [_place, count] = self.items.numbers()?;
        for number in 1..=count.min(MAX_INDEXES as u64 + 1) {
            let name = self.items.text()?;
            let definition = self.definition();
            let Some((definition, aliases)) = definition.and_then(|it| Some((it, self.texts()?)))
            else {
                self.indexes.push(Index::left_out(&name, UNDECODED));
                return (number == count).then_some(());
            };
            let index = Index::checked(&name, definition.map_err(str::to_owned));
            self.indexes.push(index.with_aliases(&aliases));
        }
        Some(())
    }

    /// The arguments of FT.CREATE behind the name, or else what those cannot express.
    fn definition(&mut self) -> Option<Result<Words, &'static str>> {
        let flags = self.items.number().filter(|flags| *flags <= KNOWN_FLAGS)?;
        let mut schema = vec![b"SCHEMA".to_vec()];
        for _ in 0..self.count()? {
            self.field(&mut schema)?;
        }
        let mut words = Words::new();
        let is_english = self.rule(&mut words)?;
        for (_, option) in STORED.iter().filter(|(flag, _)| flags & flag == 0) {
            put_line(option, &mut words);
        }
        if flags & STOP_WORDS != 0 {
            put_list("STOPWORDS", self.texts()?, &mut words);
        }
        let synonyms = if flags & SYNONYMS == 0 { 0 } else { self.items.number()? };
        for _ in 0..synonyms {
            self.items.text()?;
            self.texts()?;
        }
        let lifetime = self.items.number()?;
        if flags & TEMPORARY != 0 {
            put_line(&format!("TEMPORARY {lifetime}"), &mut words);
        }
        Some(match synonyms {
            _ if !is_english => Err("only English is supported"),
            0 => Ok([words, schema].concat()),
            _ => Err(HAS_SYNONYMS),
        })
    }

    /// Returns whether its language is English.
    fn rule(&mut self, words: &mut Words) -> Option<bool> {
        words.extend([b"ON".to_vec(), self.items.text()?]);
        put_list("PREFIX", self.texts()?, words);
        for option in ["FILTER", "LANGUAGE_FIELD", "SCORE_FIELD", "PAYLOAD_FIELD"] {
            if self.flag()? {
                words.extend([option.into(), self.items.text()?]);
            }
        }
        put_line(&format!("SCORE {}", self.items.double()?), words);
        let language = self.items.number()?;
        if self.encoding >= since::INDEX_ALL && self.flag()? {
            put_line("INDEXALL ENABLE", words);
        }
        Some(language == 0)
    }

    fn field(&mut self, words: &mut Words) -> Option<()> {
        let name = self.items.text()?;
        if self.encoding >= since::PATHS && self.flag()? {
            words.extend([self.items.text()?, b"AS".to_vec()]);
        }
        words.push(name);
        let [kind, options, _place] = self.items.numbers()?;
        match kind {
            _ if options & !KNOWN_OPTIONS != 0 => return None,
            TEXT => {
                // Its place among the texts.
                self.items.number()?;
                put_line(&format!("TEXT WEIGHT {}", self.items.double()?), words);
            }
            NUMERIC => put_line("NUMERIC", words),
            GEO => put_line("GEO", words),
            TAG => self.tag(words)?,
            VECTOR => put_line(&self.vector()?, words),
            GEOSHAPE => {
                self.pass_if(self.encoding >= since::COORDINATES)?;
                put_line("GEOSHAPE", words);
            }
            _ => return None,
        }
        for (_, option) in OPTIONS.iter().filter(|(bit, _)| options & bit != 0) {
            put_line(option, words);
        }
        Some(())
    }

    fn tag(&mut self, words: &mut Words) -> Option<()> {
        let flags = self.items.number().filter(|flags| *flags <= KNOWN_TAG_FLAGS)?;
        put_line("TAG", words);
        let separator = self.items.text()?;
        if !separator.is_empty() {
            words.extend([b"SEPARATOR".to_vec(), separator]);
        }
        if flags & CASE_SENSITIVE != 0 {
            put_line("CASESENSITIVE", words);
        }
        Some(())
    }

    /// The words of a vector field, from its type on.
    fn vector(&mut self) -> Option<String> {
        self.pass_if(self.encoding >= since::VECTOR_BYTES)?;
        let algorithm = match self.items.number()? {
            TIERED => self.items.numbers().map(|[inner, _threshold]| inner)?,
            algorithm => algorithm,
        };
        let [element, dimensions, metric] = self.items.numbers()?;
        let element = ELEMENTS.get(usize::try_from(element).ok()?)?;
        let metric = METRICS.get(usize::try_from(metric).ok()?)?;
        let shape = format!("TYPE {element} DIM {dimensions} DISTANCE_METRIC {metric}");
        self.pass_if(self.encoding >= since::SEVERAL_VECTORS)?;
        let has_sizes = self.encoding < since::EPSILON;
        self.pass_if(has_sizes)?;
        match algorithm {
            FLAT => self.pass_if(has_sizes).map(|()| format!("VECTOR FLAT 6 {shape}")),
            HNSW => {
                let [links, candidates, _at_runtime] = self.items.numbers()?;
                if !has_sizes {
                    self.items.double()?;
                }
                self.pass_if(self.encoding >= since::RERANK)?;
                Some(format!("VECTOR HNSW 10 {shape} M {links} EF_CONSTRUCTION {candidates}"))
            }
            SVS => {
                self.items.numbers::<5>()?;
                self.items.double().map(|_| format!("VECTOR SVS-VAMANA 6 {shape}"))
            }
            _ => None,
        }
    }

    /// A count, and as many strings.
    fn texts(&mut self) -> Option<Words> {
        (0..self.count()?).map(|_| self.items.text()).collect()
    }

    fn count(&mut self) -> Option<u64> {
        self.items.number().filter(|count| *count <= MAX_LISTED)
    }

    fn flag(&mut self) -> Option<bool> {
        self.items.number().filter(|number| *number <= 1).map(|number| number == 1)
    }

    /// Passes a number that changes no hit, if the encoding has it.
    fn pass_if(&mut self, is_there: bool) -> Option<()> {
        if is_there { self.items.number().map(drop) } else { Some(()) }
    }
}
