//! What an index keeps for one document, beside its records.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;

use crate::analysis::Analysis;
use crate::error::Error;
use crate::field::FieldId;
use crate::index::{Document, ordered};

/// Bytes that the allocator and the count of references add to an entry.
const OVERHEAD_BYTES: usize = 32;

#[derive(Debug)]
pub(super) struct Entry<D> {
    pub(super) key: Box<[u8]>,
    pub(super) document: D,
    /// Why no query finds the document, if a value does not fit its field.
    pub(super) failure: Option<Box<str>>,
    /// Whether that is a limit of this crate. Then no result of the index would be complete.
    pub(super) is_over_limit: bool,
    /// The number of its words.
    pub(super) length: u32,
    /// What its values count towards the limit of a document.
    pub(super) indexed_bytes: u32,
    /// No path of a field has taken more steps.
    pub(super) path_steps: u32,
    /// `field | length u16 | bytes` for each number, and for each text or tag with SORTABLE,
    /// in the order of the fields.
    kept: Box<[u8]>,
}

impl<D> Entry<D> {
    pub(super) fn has_failed(&self) -> bool {
        self.failure.is_some()
    }
}

impl<D: Document> Entry<D> {
    /// The entry of a document whose words and bytes are not counted yet. The `old` one has the
    /// values of the fields that are unchanged.
    pub(super) fn new(
        key: Box<[u8]>,
        document: D,
        analysis: &Analysis,
        old: Option<&Self>,
    ) -> Self {
        let mut kept = Vec::new();
        let mut numbers = analysis.numbers.iter().peekable();
        let mut texts = analysis.sort_texts.iter().peekable();
        let mut unchanged = analysis.unchanged.iter().peekable();
        for field in (0..=FieldId::MAX).take(analysis.searchable.len()) {
            let mut keep = |bytes: &[u8]| {
                let length = u16::try_from(bytes.len()).expect("sorted texts are short");
                kept.push(field);
                kept.extend(length.to_le_bytes());
                kept.extend_from_slice(bytes);
            };
            while let Some((_, number)) = numbers.next_if(|(of, _)| *of == field) {
                keep(&ordered(*number).to_be_bytes());
            }
            if let Some((_, text)) = texts.next_if(|(of, _)| *of == field) {
                keep(text);
            }
            if unchanged.next_if_eq(&&field).is_some() {
                old.expect("only an update leaves fields out").kept(field).for_each(keep);
            }
        }
        let kept = kept.into();
        let skipped = old.filter(|_| !analysis.unchanged.is_empty());
        let path_steps = analysis.path_steps.max(skipped.map_or(0, |old| old.path_steps));
        Self {
            key,
            document,
            failure: None,
            is_over_limit: false,
            length: 0,
            indexed_bytes: 0,
            path_steps,
            kept,
        }
    }

    pub(super) fn failed(key: Box<[u8]>, document: D, why: &Error) -> Self {
        let failure = Some(why.to_string().into());
        let is_over_limit = matches!(why, Error::OverLimit(_));
        Self {
            key,
            document,
            failure,
            is_over_limit,
            length: 0,
            indexed_bytes: 0,
            path_steps: 0,
            kept: Box::default(),
        }
    }

    /// The values that it keeps for a field. They sort as their bytes do.
    pub(super) fn kept(&self, wanted: FieldId) -> impl Iterator<Item = &[u8]> {
        self.all_kept().filter(move |(field, _)| *field == wanted).map(|(_, bytes)| bytes)
    }

    /// Those of all fields.
    pub(super) fn all_kept(&self) -> impl Iterator<Item = (FieldId, &[u8])> {
        let mut rest = &self.kept[..];
        core::iter::from_fn(move || {
            let (&[field, low, high], later) = rest.split_first_chunk()?;
            let bytes;
            (bytes, rest) = later.split_at(u16::from_le_bytes([low, high]).into());
            Some((field, bytes))
        })
    }

    /// The bytes that [`Entry::kept`] may pass.
    pub(super) fn kept_bytes(&self) -> usize {
        self.kept.len()
    }

    /// The bytes that it was made from.
    pub(super) fn source_bytes(&self) -> usize {
        self.key.len() + self.document.bytes()
    }

    pub(super) fn memory(&self) -> usize {
        let failure = self.failure.as_deref().map_or(0, str::len);
        let own = self.key.len() + self.kept.len() + failure + self.document.own_memory();
        OVERHEAD_BYTES + size_of::<Self>() + own
    }

    pub(super) fn describe(&self) -> String {
        let Self { key, document, failure, length, indexed_bytes, kept, .. } = self;
        let version = document.version();
        let deadlines = [document.first_deadline(), document.last_deadline()];
        format!(
            "{}: {version} {deadlines:?} {failure:?} {length} {indexed_bytes} {kept:?}",
            key.escape_ascii()
        )
    }
}
