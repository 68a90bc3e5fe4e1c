//! The record in which the search module of Redis keeps the definitions of its indexes.
//!
//! Its layout is not published. All that is known here comes from one file of Search 2.10.5, whose
//! index has a field of each type. **An index is decoded only if each of its values is known from
//! that sample. Any other one is named.**
//!
//! | part | items |
//! |---|---|
//! | record | its place in the file, the number of indexes, and each index |
//! | index | name, flags, number of fields, each field, type of keys, prefixes, score |
//! | field | name, path if any, type, options, place for sorting, what its type needs |

use driftless_core::rdb::{ModuleId, Piece, Source};

use crate::backup::script::Survey;
use crate::indexes::Index;

/// The name of the record's type.
pub(super) const MODULE: &str = "ft_index0";
/// The encoding of the sample.
const ENCODING: u16 = 23;

const UNDECODED: &str = "its record in the RDB file cannot be decoded with certainty. Create it \
                         with FT.CREATE, or use `driftless follow`, which asks the running server";

/// The flags of the sample. Those above the lowest byte depend on the fields.
const FLAGS: u64 = 0x8_C053;
const FLAGS_OF_FIELDS: u64 = FLAGS & !0xFF;
/// The options of a field: SORTABLE, and with UNF.
const SORTABLE: u64 = 0x01;
const SORTABLE_UNF: u64 = 0x21;
/// The place for sorting of a field that has none.
const UNSORTED: u64 = u64::MAX;
/// The types of fields.
const TEXT: u64 = 1;
const NUMERIC: u64 = 2;
const TAG: u64 = 8;
const VECTOR: u64 = 16;
/// The options of a tag without CASESENSITIVE and its kin.
const PLAIN_TAG: u64 = 6;
/// The lifetime of an index that is not TEMPORARY.
const LASTING: u64 = (-1_000_i64).cast_unsigned();

/// One value of a module's record.
#[derive(Clone, Debug, PartialEq)]
enum Item {
    Number(u64),
    Double(f64),
    /// Without the zero byte at its end.
    Text(Vec<u8>),
}

/// The indexes of a record.
#[derive(Debug, Default)]
pub(super) struct Record {
    pub(super) indexes: Vec<Index>,
    /// The number of those whose names were not found.
    pub(super) unnamed: u64,
}

/// Reads the fields behind the id of the module. `None` if not even the number of indexes is known.
pub(super) fn read(id: ModuleId, fields: &[u8]) -> Option<Record> {
    let items = items(fields)?;
    let [Item::Number(_), Item::Number(count), ref items @ ..] = items[..] else { return None };
    let mut starts: Vec<_> = (1..items.len()).filter(|at| begins_index(&items[*at..])).collect();
    if starts.len() as u64 + 1 != count {
        starts.clear();
    }
    let ends = starts.iter().copied().chain([items.len()]);
    let parts = [0].into_iter().chain(starts.iter().copied()).zip(ends);
    let index = |(start, end)| {
        let mut items = Items(&items[start..end]);
        let name = items.text()?;
        let words = (id.encoding() == ENCODING).then(|| items.definition()).flatten();
        Some(Index::checked(name, words.ok_or_else(|| UNDECODED.to_owned())))
    };
    let indexes: Vec<_> = parts.filter(|_| count > 0).filter_map(index).collect();
    Some(Record { unnamed: count - indexes.len() as u64, indexes })
}

/// Each value has its kind before it, as Redis writes those of all modules.
fn items(fields: &[u8]) -> Option<Vec<Item>> {
    let mut source = Source::new(fields);
    let mut items = Vec::new();
    loop {
        items.push(match source.length().ok()? {
            0 => return Some(items),
            1 | 2 => Item::Number(source.length().ok()?),
            3 => Item::Double(f32::from_le_bytes(source.bytes(4).ok()?.try_into().ok()?).into()),
            4 => Item::Double(f64::from_le_bytes(source.bytes(8).ok()?.try_into().ok()?)),
            _ => {
                let text = source.string(&mut Survey(|_: Piece<'_>| ())).ok()?;
                Item::Text(text.strip_suffix(b"\0").unwrap_or(&text).to_vec())
            }
        });
    }
}

/// A name, flags, a count, and the name of a field with whether it has a path.
fn begins_index(items: &[Item]) -> bool {
    use Item::{Number, Text};
    matches!(items, [Text(_), Number(2..), Number(1..), Text(_), Number(0 | 1), ..])
}

/// The items of one index that are left. Each method returns `None` for an unknown value.
struct Items<'a>(&'a [Item]);

impl<'a> Items<'a> {
    /// The arguments of FT.CREATE behind the name.
    fn definition(&mut self) -> Option<Vec<Vec<u8>>> {
        let flags = self.number()?;
        (flags | FLAGS_OF_FIELDS == FLAGS).then_some(())?;
        let mut schema = vec![b"SCHEMA".to_vec()];
        for _ in 0..self.number()? {
            self.field(&mut schema)?;
        }
        let mut words = vec![b"ON".to_vec(), self.text()?.to_vec()];
        let prefixes = self.number()?;
        put(&format!("PREFIX {prefixes}"), &mut words);
        for _ in 0..prefixes {
            words.push(self.text()?.to_vec());
        }
        self.expect(&[0, 0, 0, 0])?;
        put(&format!("SCORE {}", self.double()?), &mut words);
        self.expect(&[0, LASTING, 0])?;
        self.0.is_empty().then(|| [words, schema].concat())
    }

    fn field(&mut self, words: &mut Vec<Vec<u8>>) -> Option<()> {
        let name = self.text()?;
        match self.number()? {
            0 => words.push(name.to_vec()),
            1 => words.extend([self.text()?, b"AS", name].map(Vec::from)),
            _ => return None,
        }
        let kind = self.number()?;
        let options = self.number()?;
        let is_sorted = self.number()? != UNSORTED;
        match kind {
            TEXT => {
                // Its place among the texts.
                self.number()?;
                put(&format!("TEXT WEIGHT {}", self.double()?), words);
            }
            NUMERIC => put("NUMERIC", words),
            TAG => self.tag(words)?,
            VECTOR => self.vector(words)?,
            _ => return None,
        }
        match (options, is_sorted) {
            (0, false) => (),
            (SORTABLE, true) => put("SORTABLE", words),
            (SORTABLE_UNF, true) => put("SORTABLE UNF", words),
            _ => return None,
        }
        Some(())
    }

    fn tag(&mut self, words: &mut Vec<Vec<u8>>) -> Option<()> {
        self.expect(&[PLAIN_TAG])?;
        put("TAG", words);
        let separator = self.text()?;
        if !separator.is_empty() {
            words.extend([b"SEPARATOR", separator].map(Vec::from));
        }
        Some(())
    }

    /// The sample shows the numbers of only one algorithm, type and metric: all are 0.
    fn vector(&mut self, words: &mut Vec<Vec<u8>>) -> Option<()> {
        let bytes = self.number()?;
        self.expect(&[0, 0])?;
        let dimensions = self.number()?;
        self.expect(&[0, 0])?;
        // INITIAL_CAP and BLOCK_SIZE change no reply.
        self.number()?;
        self.number()?;
        put(&format!("VECTOR FLAT 6 TYPE FLOAT32 DIM {dimensions} DISTANCE_METRIC L2"), words);
        (dimensions.checked_mul(size_of::<f32>() as u64) == Some(bytes)).then_some(())
    }

    fn expect(&mut self, numbers: &[u64]) -> Option<()> {
        numbers.iter().all(|number| self.number() == Some(*number)).then_some(())
    }

    fn number(&mut self) -> Option<u64> {
        if let Item::Number(number) = self.0.split_off_first()? { Some(*number) } else { None }
    }

    fn double(&mut self) -> Option<f64> {
        if let Item::Double(number) = self.0.split_off_first()? { Some(*number) } else { None }
    }

    fn text(&mut self) -> Option<&'a [u8]> {
        if let Item::Text(text) = self.0.split_off_first()? { Some(text) } else { None }
    }
}

fn put(line: &str, words: &mut Vec<Vec<u8>>) {
    words.extend(line.split(' ').map(Vec::from));
}
