//! Hashes that share the names of their fields, as Redis writes them from 8.10 on.
//!
//! | part | content |
//! |---|---|
//! | names | 0 and a listpack, or 1, a count and the strings |
//! | values | a listpack that begins with the id of the template, or a string for each name |
//!
//! A file has each template once, and its hashes have the id in place of the names.

use crate::bytes::Malformed;
use crate::rdb::packed::Packed;
use crate::rdb::{Chunk, Form, HashField, Sink, Source, ensure};

/// Stands before names in a listpack.
pub const PACKED_NAMES: u64 = 0;
/// Stands before a count of names.
pub const COUNTED_NAMES: u64 = 1;

impl Source<'_> {
    /// Reads the listpack of a hash in a file, and returns the id of its template.
    pub fn template_id<S: Sink>(&mut self, sink: &mut S) -> Result<u64, S::Error> {
        Ok(Packed::listpack(&self.string(sink)?)?.natural()?)
    }

    /// Reads a listpack, and returns the number of its entries.
    pub fn listpack_len<S: Sink>(&mut self, sink: &mut S) -> Result<u64, S::Error> {
        let listpack = self.string(sink)?;
        let mut entries = Packed::listpack(&listpack)?;
        Ok(core::iter::from_fn(|| entries.skip(1).ok()).count() as u64)
    }

    /// Reads the names and the values of a hash.
    pub(super) fn template_hash<S: Sink>(
        &mut self,
        form: Form,
        sink: &mut S,
    ) -> Result<(), S::Error> {
        let listpack;
        let mut names = match self.length()? {
            PACKED_NAMES => {
                listpack = self.string(sink)?;
                Names::Packed(Packed::listpack(&listpack)?)
            }
            COUNTED_NAMES => {
                let count = self.length()?;
                let first = *self;
                (0..count).try_for_each(|_| self.skip_string())?;
                Names::Counted(first, count)
            }
            _ => return Err(Malformed.into()),
        };
        ensure(!names.is_empty())?;
        if form == Form::HashTemplateArray {
            while !names.is_empty() {
                let value = self.string(sink)?;
                names.pass_field(&value, sink)?;
            }
            return Ok(());
        }
        let values = self.string(sink)?;
        let mut values = Packed::listpack(&values)?;
        values.skip(1)?;
        while !names.is_empty() {
            names.pass_field(&values.word()?, sink)?;
        }
        Ok(ensure(values.is_empty())?)
    }
}

/// The names that are left.
enum Names<'a> {
    Packed(Packed<'a>),
    Counted(Source<'a>, u64),
}

impl Names<'_> {
    fn is_empty(&self) -> bool {
        match self {
            Self::Packed(entries) => entries.is_empty(),
            Self::Counted(_, count) => *count == 0,
        }
    }

    /// Passes the next name on, with its value.
    fn pass_field<S: Sink>(&mut self, value: &[u8], sink: &mut S) -> Result<(), S::Error> {
        let name: &[u8] = match self {
            Self::Packed(entries) => &entries.word()?,
            Self::Counted(source, count) => {
                *count -= 1;
                &source.string(sink)?
            }
        };
        sink.take(Chunk::Field(HashField { name, value, expires_at: None }))
    }
}
