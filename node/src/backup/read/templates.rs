//! The names of fields that the hashes of an RDB file share, from Redis 8.10 on.
//!
//! A hash that refers to a template gets a copy of the names. So it has the form of a payload.

use std::collections::BTreeMap;

use driftless_core::rdb::{COUNTED_NAMES, Chunk, Form, PACKED_NAMES, Source, put_length};

use crate::backup::frame::Framer;
use crate::backup::script::{Fault, Survey};

/// The types of hashes that have the id of a template in place of its names.
const REFERRING: [(u8, Form); 2] =
    [(30, Form::HashTemplateListpack), (32, Form::HashTemplateArray)];

/// By id, the count of names and the names. A check leaves out those that are too long for it.
#[derive(Debug, Default)]
pub(super) struct Templates(BTreeMap<u64, (u64, Option<Vec<u8>>)>);

/// The form that a hash has with its names, if its type refers to a template.
pub(super) fn form_of_reference(byte: u8) -> Option<Form> {
    REFERRING.iter().find(|row| row.0 == byte).map(|row| row.1)
}

impl Templates {
    /// Reads the record of a template: its id, a count, and the names.
    pub(super) fn add(&mut self, framer: &mut Framer<'_>, max: usize) -> Result<(), Fault> {
        let id = framer.length()?;
        let count = framer.length()?;
        let mut start = Vec::new();
        put_length(&mut start, COUNTED_NAMES);
        put_length(&mut start, count);
        framer.begin(&start, max);
        (0..count).try_for_each(|_| framer.string())?;
        let earlier = self.0.insert(id, (count, framer.end().map(Vec::from)));
        if earlier.is_some() || count == 0 { Err(Fault::Malformed) } else { Ok(()) }
    }

    /// Reads a hash that refers to a template. Returns its body, unless that has over `max` bytes.
    pub(super) fn referring(
        &self,
        form: Form,
        framer: &mut Framer<'_>,
        max: usize,
    ) -> Result<Option<Vec<u8>>, Fault> {
        let template = |id| self.0.get(&id).ok_or(Fault::Malformed);
        if form == Form::HashTemplateArray {
            let (count, names) = template(framer.length()?)?;
            let values = strings(*count, framer, max)?;
            return Ok(names
                .as_deref()
                .zip(values)
                .map(|(names, values)| [names, values].concat()));
        }
        let Some(values) = strings(1, framer, max)? else { return Ok(None) };
        let id = Source::new(values).template_id(&mut Survey(|_: Chunk<'_>| ()))?;
        Ok(template(id)?.1.as_deref().map(|names| [names, values].concat()))
    }
}

/// The same for a hash with its own names. Redis reads those from a file, but writes none there.
pub(super) fn with_own_names(
    form: Form,
    framer: &mut Framer<'_>,
    max: usize,
) -> Result<Option<Vec<u8>>, Fault> {
    let mut body = Vec::new();
    let layout = framer.length()?;
    put_length(&mut body, layout);
    let count = match layout {
        PACKED_NAMES => {
            let names = strings(1, framer, usize::MAX)?.unwrap_or_default();
            body.extend_from_slice(names);
            Source::new(names).listpack_len(&mut Survey(|_: Chunk<'_>| ()))?
        }
        COUNTED_NAMES => {
            let count = framer.length()?;
            put_length(&mut body, count);
            body.extend_from_slice(strings(count, framer, usize::MAX)?.unwrap_or_default());
            count
        }
        _ => return Err(Fault::Malformed),
    };
    let values = strings(if form == Form::HashTemplateArray { count } else { 1 }, framer, max)?;
    Ok(values.map(|values| [&body, values].concat()))
}

/// The bytes of the next strings, unless they are more than `max`.
fn strings<'r>(
    count: u64,
    framer: &'r mut Framer<'_>,
    max: usize,
) -> Result<Option<&'r [u8]>, Fault> {
    framer.begin(&[], max);
    (0..count).try_for_each(|_| framer.string())?;
    Ok(framer.end())
}
