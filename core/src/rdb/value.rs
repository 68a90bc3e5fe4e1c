//! Reading the body of a value.

use crate::bytes::Malformed;
use crate::rdb::packed::Packed;
use crate::rdb::write::{INFINITY, NEGATIVE_INFINITY};
use crate::rdb::{Chunk, Form, HashField, Sink, Source, Word, ensure, stream};

/// The kinds of nodes in a quicklist.
const PLAIN_NODE: u64 = 1;
const PACKED_NODE: u64 = 2;

/// Redis keeps the deadline of a field in 48 bits.
const LAST_DEADLINE: u64 = (1 << 48) - 1;

impl Source<'_> {
    /// Reads the body of a value, and passes its chunks to a sink. An empty collection has none.
    pub fn value<S: Sink>(&mut self, form: Form, sink: &mut S) -> Result<(), S::Error> {
        match form {
            Form::String => {
                let string = self.string(sink)?;
                sink.take(Chunk::String(&string))
            }
            Form::List | Form::Set | Form::Zset | Form::Zset2 => {
                (0..self.length()?).try_for_each(|_| self.element(form, sink))
            }
            Form::Hash | Form::Hash2 | Form::HashMetadataPreGa | Form::HashMetadata => {
                let earliest = if form == Form::HashMetadata { self.millis()? } else { 1 };
                (0..self.length()?).try_for_each(|_| self.field(form, earliest, sink))
            }
            Form::ListQuicklist => {
                (0..self.length()?).try_for_each(|_| self.packed(Form::ListZiplist, sink))
            }
            Form::ListQuicklist2 => (0..self.length()?).try_for_each(|_| match self.length()? {
                PLAIN_NODE => self.element(Form::List, sink),
                PACKED_NODE => self.packed(form, sink),
                _ => Err(Malformed.into()),
            }),
            Form::HashTemplateListpack | Form::HashTemplateArray => self.template_hash(form, sink),
            Form::HashListpackEx => {
                self.millis()?;
                self.packed(form, sink)
            }
            Form::HashZipmap
            | Form::HashZiplist
            | Form::HashListpack
            | Form::HashListpackExPreGa
            | Form::ListZiplist
            | Form::SetIntset
            | Form::SetListpack
            | Form::ZsetZiplist
            | Form::ZsetListpack => self.packed(form, sink),
            Form::Stream | Form::Stream2 | Form::Stream3 | Form::Stream4 | Form::Stream5 => {
                stream::read(self, form, sink)
            }
        }
    }

    /// An element of a list, a set or a sorted set.
    fn element<S: Sink>(&mut self, form: Form, sink: &mut S) -> Result<(), S::Error> {
        let name = self.string(sink)?;
        sink.take(match form {
            Form::List => Chunk::Element(&name),
            Form::Set => Chunk::Member(&name),
            Form::Zset => scored(&name, self.score_as_text()?)?,
            _ => scored(&name, f64::from_le_bytes(self.millis()?.to_le_bytes()))?,
        })
    }

    fn score_as_text(&mut self) -> Result<f64, Malformed> {
        match self.byte()? {
            INFINITY => Ok(f64::INFINITY),
            NEGATIVE_INFINITY => Ok(f64::NEG_INFINITY),
            253 => Ok(f64::NAN),
            len => Word::of_bytes(self.bytes(len.into())?).parse(),
        }
    }

    /// A field of a hash. A deadline of 1 before the field stands for `earliest`.
    fn field<S: Sink>(&mut self, form: Form, earliest: u64, sink: &mut S) -> Result<(), S::Error> {
        let mut expires_at = None;
        if matches!(form, Form::HashMetadata | Form::HashMetadataPreGa)
            && let Some(distance) = self.length()?.checked_sub(1)
        {
            expires_at = deadline(earliest.saturating_add(distance).max(1))?;
        }
        let name = self.string(sink)?;
        let value = self.string(sink)?;
        if form == Form::Hash2 {
            let millis = self.millis()?.cast_signed();
            expires_at = (millis != -1).then(|| millis.max(1).cast_unsigned());
        }
        sink.take(Chunk::Field(HashField { name: &name, value: &value, expires_at }))
    }

    /// A string with packed entries.
    fn packed<S: Sink>(&mut self, form: Form, sink: &mut S) -> Result<(), S::Error> {
        let string = self.string(sink)?;
        let mut entries = match form {
            Form::HashZipmap => Packed::zipmap(&string),
            Form::SetIntset => Packed::intset(&string),
            Form::ListZiplist | Form::ZsetZiplist | Form::HashZiplist => Packed::ziplist(&string),
            _ => Packed::listpack(&string),
        }?;
        let has_deadlines = matches!(form, Form::HashListpackEx | Form::HashListpackExPreGa);
        while !entries.is_empty() {
            let name = &*entries.word()?;
            match form {
                Form::ListZiplist | Form::ListQuicklist2 => sink.take(Chunk::Element(name)),
                Form::SetIntset | Form::SetListpack => sink.take(Chunk::Member(name)),
                Form::ZsetZiplist | Form::ZsetListpack => {
                    sink.take(scored(name, entries.word()?.parse()?)?)
                }
                _ => {
                    let value = &*entries.word()?;
                    let expires_at = deadline(if has_deadlines { entries.natural()? } else { 0 })?;
                    sink.take(Chunk::Field(HashField { name, value, expires_at }))
                }
            }?;
        }
        Ok(())
    }
}

fn scored(member: &[u8], score: f64) -> Result<Chunk<'_>, Malformed> {
    ensure(!score.is_nan()).map(|()| Chunk::Scored(member, score))
}

/// The deadline of a field in Redis, where 0 stands for none.
fn deadline(millis: u64) -> Result<Option<u64>, Malformed> {
    ensure(millis <= LAST_DEADLINE).map(|()| (millis > 0).then_some(millis))
}
