//! What an index takes from one document.

use alloc::borrow::Cow;
use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;

use driftless_json::{Kind as JsonKind, Limit, Matches, Number, Path, Steps, Value};

use crate::error::{Error, invalid, quoted};
use crate::field::{Field, FieldId, Kind};
use crate::globe::Point;
use crate::index::Document;
use crate::limits::{INDEXED_BYTES_MAX, SORTED_BYTES_MAX, VALUES_MAX};
use crate::text;
use crate::vector::{Shape, Vector};
use crate::words::parse_number;

/// The steps for taking a value from a document, beside one for each byte.
const VALUE_STEPS: usize = 64;
/// The steps for looking up a field of a hash. A small hash is searched from its beginning.
pub(crate) const LOOKUP_STEPS: usize = 512;
/// The steps that the path of one field may take, and the further ones for each byte of its
/// document. A turn cannot end amid a path.
const PATH_STEPS: u64 = 1 << 20;
const PATH_STEPS_A_BYTE: u64 = 32;
/// A path with `=~` may take this many instead of [`PATH_STEPS`], in an update and in a query.
const PATH_STEPS_WITH_PATTERNS: u64 = 1 << 26;
/// The bytes that each value counts towards [`INDEXED_BYTES_MAX`], beside those of its text.
const VALUE_BYTES: usize = 64;

/// The values of a document, in the fields that have been read.
#[derive(Debug, Default)]
pub(crate) struct Analysis {
    /// Those of each field.
    pub(crate) searchable: Vec<Vec<Searchable>>,
    /// Also those of fields with NOINDEX.
    pub(crate) numbers: Vec<(FieldId, f64)>,
    pub(crate) vectors: Vec<(FieldId, Vector)>,
    /// What each text or tag with SORTABLE sorts by.
    pub(crate) sort_texts: Vec<(FieldId, Vec<u8>)>,
    pub(crate) indexed_bytes: usize,
    /// The most steps that the path of one field has taken.
    pub(crate) path_steps: u32,
    /// The fields that it has left out, because a write has not changed them.
    pub(crate) unchanged: Vec<FieldId>,
    /// Whether the index holds these values already. No path of theirs may run out of steps then.
    is_repeated: bool,
}

/// A value by which queries can find its document.
#[derive(Debug, PartialEq)]
pub(crate) enum Searchable {
    Text(String),
    Tags {
        tags: Vec<u8>,
        separator: Option<u8>,
    },
    Number(f64),
    /// The [code](Point::code) of a point.
    Point(u64),
    /// A field with INDEXMISSING has no value.
    Missing,
}

/// One value of a field, as its document has it.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Raw<'a> {
    Bytes(&'a [u8]),
    Json(Value<'a>),
}

impl Analysis {
    /// One for a document that is in the index.
    pub(crate) fn repeated() -> Self {
        Self { is_repeated: true, ..Self::default() }
    }

    /// Reads the next field, and adds its steps to `spent`. The outcome depends only on the
    /// document and the definition, so it can be repeated for a removal.
    pub(crate) fn read(
        &mut self,
        field: &Field,
        document: &impl Document,
        spent: &mut u64,
    ) -> Result<(), Error> {
        let max = if self.is_repeated { u64::MAX } else { allowed_steps(field, document) };
        let steps = &mut Steps::new(max);
        let values = values_of(field, document, steps).and_then(|values| {
            let is_missing = values.is_none() && is_missing(field, document, steps)?;
            Ok((values, is_missing))
        });
        let values = values.map_err(|error| match error {
            Error::Pause => Limit::Steps.into(),
            other => other,
        });
        *spent += steps.taken();
        self.path_steps = self.path_steps.max(steps.taken().try_into().unwrap_or(u32::MAX));
        let searchable = values.and_then(|(values, is_missing)| match values {
            Some(values) => self.add(field, &values, spent),
            None => Ok(Vec::from_iter(is_missing.then_some(Searchable::Missing))),
        });
        let explain = |why| {
            let text = format!("field `{}`: {why}", quoted(&field.name));
            match why {
                Error::OverLimit(_) => Error::OverLimit(text),
                _ => Error::Invalid(text),
            }
        };
        self.searchable.push(searchable.map_err(explain)?);
        Ok(())
    }

    /// Leaves out the next field.
    pub(crate) fn skip(&mut self) {
        self.unchanged.push(self.next_field());
        self.searchable.push(Vec::new());
    }

    /// Leaves out the searchable values of each field in which another analysis has the same.
    pub(crate) fn drop_common(&mut self, other: &mut Self) {
        for (own, other) in self.searchable.iter_mut().zip(&mut other.searchable) {
            if own == other {
                own.clear();
                other.clear();
            }
        }
    }

    fn add(
        &mut self,
        field: &Field,
        values: &[Raw<'_>],
        spent: &mut u64,
    ) -> Result<Vec<Searchable>, Error> {
        let id = self.next_field();
        let mut searchable = Vec::new();
        if let Kind::Vector(shape) = &field.kind {
            self.count_bytes(shape.stored_bytes())?;
            *spent += (shape.stored_bytes() + values.len() * Number::STEPS) as u64;
            self.vectors.push((id, read_vector(shape, values)?));
            return Ok(searchable);
        }
        for value in values {
            self.count_bytes(value.len())?;
            *spent += (VALUE_STEPS + value.len()) as u64;
            let value = match field.kind {
                Kind::Text { .. } => Searchable::Text(text::decode(&value.text(field)?).into()),
                Kind::Tag { separator } => {
                    Searchable::Tags { tags: value.text(field)?.into(), separator }
                }
                Kind::Geo => Searchable::Point(value.point(field)?.code()),
                Kind::Numeric | Kind::Vector(_) => Searchable::Number(value.number()?),
            };
            if let Searchable::Number(number) = value {
                self.numbers.push((id, number));
            }
            searchable.extend((!field.flags.no_index).then_some(value));
        }
        if field.flags.sortable && !matches!(field.kind, Kind::Numeric) {
            self.sort_texts.extend(sort_text(field, values).map(|text| (id, text.into_owned())));
        }
        Ok(searchable)
    }

    fn next_field(&self) -> FieldId {
        FieldId::try_from(self.searchable.len()).expect("each field is read once")
    }

    fn count_bytes(&mut self, bytes: usize) -> Result<(), Error> {
        self.indexed_bytes += bytes + VALUE_BYTES;
        if self.indexed_bytes > INDEXED_BYTES_MAX {
            let text = format!("the indexed values have more than {INDEXED_BYTES_MAX} bytes");
            return Err(Error::OverLimit(text));
        }
        Ok(())
    }
}

/// The steps that the path of a field may take in a document.
fn allowed_steps(field: &Field, document: &impl Document) -> u64 {
    let has_patterns = field.path.as_ref().is_some_and(Path::has_patterns);
    let min = if has_patterns { PATH_STEPS_WITH_PATTERNS } else { PATH_STEPS };
    min + document.bytes() as u64 * PATH_STEPS_A_BYTE
}

/// Whether a field certainly has the same values in two versions of a large JSON document. For a
/// small one, to find that out would take as long as to read the field. No path has taken more
/// than `path_steps` in the old version.
pub(crate) fn is_unchanged<D: Document>(
    field: &Field,
    versions: [&D; 2],
    path_steps: u32,
    spent: &mut u64,
) -> bool {
    let Some(path) = &field.path else { return false };
    // A smaller document allows fewer steps, which a costly path may exceed.
    if u64::from(path_steps) > allowed_steps(field, versions[1]) / 2 {
        return false;
    }
    let roots = versions.map(Document::root);
    let steps = &mut Steps::new(PATH_STEPS);
    let is_unchanged = roots[0].is_cut() && path.is_unchanged(roots, steps) == Ok(true);
    *spent += steps.taken();
    is_unchanged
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
        steps.spend(LOOKUP_STEPS.min(document.bytes()))?;
        return Ok(document.field(&field.identifier).map(|bytes| vec![Raw::Bytes(bytes)]));
    };
    let matches = select(path, document, steps)?;
    let found = || matches.values().filter(|value| value.kind() != JsonKind::Null);
    let is_vector = field.shape().is_some();
    if is_vector && found().nth(1).is_some() {
        return Err(invalid!("the path matches several values"));
    }
    let mut values = Vec::new();
    let mut add = |value| {
        if values.len() == VALUES_MAX {
            return Err(Error::OverLimit(format!("it has more than {VALUES_MAX} values")));
        }
        values.push(Raw::Json(value));
        Ok(())
    };
    for value in found() {
        if value.kind() != JsonKind::Array {
            add(value)?;
            continue;
        }
        let mut elements = value.children();
        while let Some(element) = elements.next(steps)? {
            // In a vector, the later elements must not move up.
            if is_vector || element.kind() != JsonKind::Null {
                add(element)?;
            }
        }
    }
    Ok(found().next().is_some().then_some(values))
}

/// The matches of a path. Each document brings the steps that it may need.
pub(crate) fn select<'a>(
    path: &Path,
    document: &'a impl Document,
    steps: &mut Steps,
) -> Result<Matches<'a>, Limit> {
    steps.allow(document.bytes());
    if path.has_patterns() {
        steps.allow_steps(PATH_STEPS_WITH_PATTERNS);
    }
    path.select(document.root(), steps)
}

/// Whether `ismissing` finds a field that has no values. It does not find `null`.
fn is_missing(field: &Field, document: &impl Document, steps: &mut Steps) -> Result<bool, Error> {
    match &field.path {
        _ if !field.flags.index_missing => Ok(false),
        Some(path) => Ok(select(path, document, steps)?.first().is_none()),
        None => Ok(true),
    }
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

fn read_vector(shape: &Shape, values: &[Raw<'_>]) -> Result<Vector, Error> {
    if let [Raw::Bytes(blob)] = values {
        return shape.read_blob(blob);
    }
    let numbers: Result<Vec<f64>, Error> = values.iter().map(|value| value.number()).collect();
    shape.read_numbers(&numbers?)
}

impl<'a> Raw<'a> {
    fn bytes(self) -> Cow<'a, [u8]> {
        match self {
            Self::Bytes(bytes) => bytes.into(),
            Self::Json(value) => value.text(),
        }
    }

    fn len(self) -> usize {
        match self {
            Self::Bytes(bytes) => bytes.len(),
            Self::Json(value) => value.size(),
        }
    }

    pub(crate) fn text(self, field: &Field) -> Result<Cow<'a, [u8]>, Error> {
        let is_tag = matches!(field.kind, Kind::Tag { .. });
        match self {
            Self::Bytes(bytes) => Ok(bytes.into()),
            Self::Json(value) if is_tag && value.kind() == JsonKind::Boolean => Ok(value.text()),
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

    fn point(self, field: &Field) -> Result<Point, Error> {
        Point::parse(&self.text(field)?).ok_or_else(|| self.is_no("longitude and latitude"))
    }

    fn is_no(self, expected: &str) -> Error {
        invalid!("`{}` is not a {expected}", quoted(&self.bytes()))
    }
}
