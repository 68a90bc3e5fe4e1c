//! Gathers the records for the values of one document, a word at a time.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::analysis::{Analysis, Searchable, fold_tag};
use crate::definition::Definition;
use crate::field::FieldId;
use crate::index::record::{self, Positions};
use crate::text;

/// The steps for a word, tag or number, and the further ones for each of its bytes.
const ITEM_STEPS: usize = 256;
const BYTE_STEPS: usize = 16;
/// Bytes of memory for a record that has been found, beside those of its term.
const FOUND_BYTES: usize = 128;

/// The records of a document, without its number.
#[derive(Debug, Default)]
pub(super) struct Gathering {
    /// The values that are left. The next one is last.
    unread: Vec<(FieldId, Searchable)>,
    /// The bytes of that one that have been read.
    offset: usize,
    /// Counts the words of its field. Stop words take no position.
    position: u32,
    /// The number of words so far.
    pub(super) length: u32,
    /// By the beginning of each record.
    pub(super) found: BTreeMap<Vec<u8>, Positions>,
    value_bytes: usize,
}

impl Gathering {
    pub(super) fn of(analysis: Analysis) -> Self {
        let fields = (0..=FieldId::MAX).zip(analysis.searchable);
        let values = fields.flat_map(|(id, values)| values.into_iter().map(move |it| (id, it)));
        let mut unread: Vec<_> = values.collect();
        unread.reverse();
        Self { unread, value_bytes: analysis.indexed_bytes, ..Self::default() }
    }

    /// Reads one word, tag or number. Returns the steps of that, or `None` if all are read.
    pub(super) fn advance(&mut self, definition: &Definition) -> Option<usize> {
        let (id, value) = self.unread.pop()?;
        let start = self.offset;
        let has_more = match &value {
            Searchable::Text(text) => self.read_word(id, text, definition),
            Searchable::Tags { tags, separator } => self.read_tag(id, tags, *separator, definition),
            Searchable::Number(number) => {
                self.found.entry(record::number(id, record::ordered(*number))).or_default();
                false
            }
            Searchable::Point(code) => {
                self.found.entry(record::number(id, *code)).or_default();
                false
            }
            Searchable::Missing => {
                self.found.entry(record::missing(id).into()).or_default();
                false
            }
        };
        let steps = ITEM_STEPS + (self.offset - start) * BYTE_STEPS;
        if has_more {
            self.unread.push((id, value));
        } else {
            self.end_value(id);
        }
        Some(steps)
    }

    pub(super) fn memory(&self) -> usize {
        self.value_bytes + self.found.len() * FOUND_BYTES
    }

    /// Returns whether the text goes on.
    fn read_word(&mut self, id: FieldId, text: &str, definition: &Definition) -> bool {
        if text.is_empty() && definition.field(id).flags.index_empty {
            self.add_word(id, "");
        }
        let mut rest = &text[self.offset..];
        if let Some(word) = text::next_word(&mut rest).filter(|it| !definition.is_stop_word(it)) {
            self.add_word(id, &word);
            self.length += 1;
        }
        self.offset = text.len() - rest.len();
        !rest.is_empty()
    }

    fn add_word(&mut self, id: FieldId, word: &str) {
        self.found.entry(record::term(id, word)).or_default().push(self.position);
        self.position += 1;
    }

    /// Returns whether another tag follows.
    fn read_tag(
        &mut self,
        id: FieldId,
        tags: &[u8],
        separator: Option<u8>,
        definition: &Definition,
    ) -> bool {
        let field = definition.field(id);
        let mut rest = tags[self.offset..].split(|byte| Some(*byte) == separator);
        let tag = rest.next().expect("a split has a first part");
        let trimmed = if separator.is_some() { tag.trim_ascii() } else { tag };
        let term = fold_tag(field, &text::decode(trimmed));
        if !term.is_empty() || field.flags.index_empty {
            self.found.entry(record::term(id, &term)).or_default().push(0);
        }
        self.offset += tag.len() + 1;
        self.offset <= tags.len()
    }

    /// Leaves a gap before the next value of the field, so that no phrase spans two values.
    fn end_value(&mut self, id: FieldId) {
        let is_same_field = self.unread.last().is_some_and(|(next, _)| *next == id);
        self.position = if is_same_field { self.position + 1 } else { 0 };
        self.offset = 0;
    }
}
