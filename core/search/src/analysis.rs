//! What an index takes from one document.

use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use driftless_json::{Kind as JsonKind, Number, Steps, Value};

use crate::definition::Definition;
use crate::error::{Error, invalid, quoted};
use crate::field::{Field, FieldId, Kind};
use crate::index::Document;
use crate::limits::{INDEXED_BYTES_MAX, SORTED_BYTES_MAX};
use crate::text;
use crate::vector::Shape;
use crate::words::parse_number;

/// The steps for a byte of text that is split into words.
pub(crate) const TEXT_STEPS: usize = 16;
/// Comparing this many bytes takes a step.
const BYTES_A_STEP: usize = 16;
/// The bytes that each value counts towards [`INDEXED_BYTES_MAX`], beside those of its text.
const VALUE_BYTES: usize = 8;

/// The values of a document. A document has none if any of them does not fit its field.
#[derive(Debug, Default)]
pub(crate) struct Analysis {
    /// Each word and each tag, as often as it occurs.
    pub(crate) occurrences: Vec<Occurrence>,
    pub(crate) numbers: Vec<(FieldId, f64)>,
    /// In their stored form.
    pub(crate) vectors: Vec<(FieldId, Vec<u8>)>,
    /// The fields with INDEXMISSING that it lacks.
    pub(crate) missing: Vec<FieldId>,
    /// What each text or tag with SORTABLE sorts by.
    pub(crate) sort_texts: Vec<(FieldId, Vec<u8>)>,
    /// The number of its words.
    pub(crate) length: u32,
    indexed_bytes: usize,
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Occurrence {
    pub(crate) field: FieldId,
    pub(crate) term: String,
    /// Counts the words of its field. Stop words take no position.
    pub(crate) position: u32,
}

/// One value of a field, as its document has it.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Raw<'a> {
    Bytes(&'a [u8]),
    Json(Value<'a>),
}

impl Analysis {
    /// Reads a document. The result depends on nothing else, so it can be repeated for its removal.
    pub(crate) fn of(
        document: &impl Document,
        definition: &Definition,
        spent: &mut u64,
    ) -> Result<Self, Error> {
        let steps = &mut Steps::new(u64::MAX);
        steps.allow(document.bytes());
        let mut analysis = Self::default();
        let outcome = definition.each_field().try_for_each(|(id, field)| {
            let added = analysis.add(id, definition, document, steps);
            added.map_err(|why| invalid!("field `{}`: {why}", quoted(&field.name)))
        });
        *spent += steps.taken();
        outcome.map(|()| analysis)
    }

    fn add(
        &mut self,
        id: FieldId,
        definition: &Definition,
        document: &impl Document,
        steps: &mut Steps,
    ) -> Result<(), Error> {
        let field = definition.field(id);
        let Some(values) = values_of(field, document, steps)? else {
            self.missing.extend(field.flags.index_missing.then_some(id));
            return Ok(());
        };
        if let Kind::Vector(shape) = &field.kind {
            self.count_bytes(shape.stored_bytes())?;
            steps.spend(shape.stored_bytes() + values.len() * Number::STEPS)?;
            self.vectors.push((id, read_vector(shape, &values)?));
            return Ok(());
        }
        let mut position = 0;
        for value in &values {
            self.count_bytes(value.len())?;
            steps.spend(value.len() * TEXT_STEPS)?;
            match field.kind {
                Kind::Text { .. } => {
                    position = self.add_words(id, definition, &value.text(field)?, position);
                }
                Kind::Tag { separator } => self.add_tags(id, field, &value.text(field)?, separator),
                Kind::Numeric | Kind::Vector(_) => self.numbers.push((id, value.number()?)),
            }
        }
        if field.flags.sortable && !matches!(field.kind, Kind::Numeric) {
            self.sort_texts.extend(sort_text(field, &values).map(|text| (id, text.into_owned())));
        }
        Ok(())
    }

    fn count_bytes(&mut self, bytes: usize) -> Result<(), Error> {
        self.indexed_bytes += bytes + VALUE_BYTES;
        if self.indexed_bytes > INDEXED_BYTES_MAX {
            return Err(invalid!("the indexed values have more than {INDEXED_BYTES_MAX} bytes"));
        }
        Ok(())
    }

    /// Adds the words of a value from a position on. Returns the position of the next value. It
    /// leaves a gap, so that no phrase spans two values.
    fn add_words(&mut self, id: FieldId, definition: &Definition, value: &[u8], from: u32) -> u32 {
        let flags = definition.field(id).flags;
        if flags.no_index {
            return from;
        }
        let mut words = text::words(&text::decode(value));
        words.retain(|word| !definition.is_stop_word(word));
        self.length += words.len() as u32;
        words.extend((value.is_empty() && flags.index_empty).then(String::new));
        let next = from + words.len() as u32 + 1;
        let occurrence = |(position, term)| Occurrence { field: id, term, position };
        self.occurrences.extend((from..).zip(words).map(occurrence));
        next
    }

    fn add_tags(&mut self, id: FieldId, field: &Field, value: &[u8], separator: Option<u8>) {
        if field.flags.no_index {
            return;
        }
        for tag in value.split(|byte| Some(*byte) == separator) {
            let term = fold_tag(field, &text::decode(tag.trim_ascii()));
            if !term.is_empty() || field.flags.index_empty {
                self.occurrences.push(Occurrence { field: id, term, position: 0 });
            }
        }
    }
}

/// Whether two documents have the same values in all fields. Then they have the same [`Analysis`],
/// if the first has one.
pub(crate) fn have_same_values<D: Document>(
    documents: [&D; 2],
    definition: &Definition,
    spent: &mut u64,
) -> bool {
    // Each has the steps of its analysis, so a path that is too costly there fails here too.
    let [mut own_steps, mut other_steps] = documents.map(|document| {
        let mut steps = Steps::new(u64::MAX);
        steps.allow(document.bytes());
        steps
    });
    let is_same = definition.each_field().all(|(_, field)| {
        let own = values_of(field, documents[0], &mut own_steps);
        let other = values_of(field, documents[1], &mut other_steps);
        let (Ok(own), Ok(other)) = (own, other) else { return false };
        *spent +=
            own.iter().flatten().map(|value| value.len() / BYTES_A_STEP).sum::<usize>() as u64;
        own == other
    });
    *spent += own_steps.taken() + other_steps.taken();
    is_same
}

/// A tag of a document or a query, in the case that an index holds.
pub(crate) fn fold_tag(field: &Field, tag: &str) -> String {
    if field.flags.case_sensitive { tag.into() } else { text::fold(tag) }
}

/// The values of a field, with an array replaced by its elements. `None` if there is nothing but
/// `null`.
pub(crate) fn values_of<'a>(
    field: &Field,
    document: &'a impl Document,
    steps: &mut Steps,
) -> Result<Option<Vec<Raw<'a>>>, Error> {
    let Some(path) = &field.path else {
        return Ok(document.field(&field.identifier).map(|bytes| vec![Raw::Bytes(bytes)]));
    };
    let mut found = path.select(document.text(), steps)?;
    found.retain(|value| value.kind() != JsonKind::Null);
    let is_vector = field.shape().is_some();
    if is_vector && found.len() > 1 {
        return Err(invalid!("the path matches several values"));
    }
    let mut values = Vec::new();
    for value in &found {
        if value.kind() != JsonKind::Array {
            values.push(Raw::Json(*value));
            continue;
        }
        let mut elements = value.children();
        while let Some(element) = elements.next(steps)? {
            if values.len() * VALUE_BYTES > INDEXED_BYTES_MAX {
                return Err(invalid!("the array has too many elements"));
            }
            // In a vector, the later elements must not move up.
            let is_kept = is_vector || element.kind() != JsonKind::Null;
            values.extend(is_kept.then_some(Raw::Json(element)));
        }
    }
    Ok((!found.is_empty()).then_some(values))
}

/// What the values of a text or a tag sort by.
pub(crate) fn sort_text<'a>(field: &Field, values: &[Raw<'a>]) -> Option<Cow<'a, [u8]>> {
    let first = values.first()?.text(field).ok()?;
    let end = first.len().min(SORTED_BYTES_MAX);
    Some(match first {
        _ if field.flags.sortable && !field.flags.unnormalized => {
            Cow::Owned(text::fold(&text::decode(&first[..end])).into_bytes())
        }
        Cow::Borrowed(text) => Cow::Borrowed(&text[..end]),
        Cow::Owned(text) => Cow::Owned(text[..end].to_vec()),
    })
}

fn read_vector(shape: &Shape, values: &[Raw<'_>]) -> Result<Vec<u8>, Error> {
    if let [Raw::Bytes(blob)] = values {
        return shape.read_blob(blob);
    }
    let numbers: Result<Vec<f64>, Error> = values.iter().map(|value| value.number()).collect();
    shape.read_numbers(&numbers?)
}

impl PartialEq for Raw<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.bytes() == other.bytes()
    }
}

impl<'a> Raw<'a> {
    fn bytes(self) -> &'a [u8] {
        match self {
            Self::Bytes(bytes) => bytes,
            Self::Json(value) => value.text(),
        }
    }

    fn len(self) -> usize {
        self.bytes().len()
    }

    fn text(self, field: &Field) -> Result<Cow<'a, [u8]>, Error> {
        let is_tag = matches!(field.kind, Kind::Tag { .. });
        match self {
            Self::Bytes(bytes) => Ok(bytes.into()),
            Self::Json(value) if is_tag && value.kind() == JsonKind::Boolean => {
                Ok(value.text().into())
            }
            Self::Json(value) => value.string().ok_or_else(|| self.is_no("string")),
        }
    }

    fn number(self) -> Result<f64, Error> {
        let number = match self {
            Self::Bytes(bytes) => parse_number(bytes),
            Self::Json(value) => value.number().map(Number::to_float),
        };
        number.ok_or_else(|| self.is_no("number"))
    }

    fn is_no(self, expected: &str) -> Error {
        invalid!("`{}` is not a {expected}", quoted(self.bytes()))
    }
}
