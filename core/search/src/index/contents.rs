//! The fields that a hit returns.

use alloc::borrow::Cow;
use alloc::vec::Vec;

use driftless_json::{Kind, Path};

use crate::analysis::{LOOKUP_STEPS, select};
use crate::error::Error;
use crate::index::{Document, Id, Reader, Records, SEEK_STEPS, VISIT_STEPS};
use crate::query::{Query, Source};

/// Copying this many bytes into a reply takes a step.
const BYTES_A_STEP: usize = 4;

/// One field of a hit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Content<'a> {
    /// Its name.
    pub name: &'a [u8],
    /// Its value.
    pub value: Cow<'a, [u8]>,
}

impl<'a, R: Records, D: Document> Reader<'a, R, D> {
    /// The fields of a hit that this index has. It copies at most about `max` bytes.
    pub fn contents<'q>(
        &mut self,
        query: &'q Query<'_>,
        key: &[u8],
        max: usize,
    ) -> Result<Vec<Content<'q>>, Error>
    where
        'a: 'q,
    {
        self.spend(SEEK_STEPS + query.outputs.len() * VISIT_STEPS)?;
        let index = self.index;
        let id = index.find(key).expect("the index has the hit");
        let document = &index.entry(id).document;
        let mut contents = Vec::new();
        let mut bytes = 0;
        for output in &query.outputs {
            if let Some(value) = self.output(query, &output.source, id)? {
                self.spend((output.name.len() + value.len()) / BYTES_A_STEP)?;
                bytes += value.len();
                if bytes > max {
                    return Err(Error::TooLarge);
                }
                contents.push(Content { name: &output.name, value });
            }
        }
        if query.request.returned.is_some() {
            return Ok(contents);
        }
        self.spend(document.bytes() / BYTES_A_STEP)?;
        if index.definition.is_on_json {
            contents.push(Content { name: b"$", value: document.root().text() });
            return Ok(contents);
        }
        let named = contents.len();
        for (name, value) in document.fields() {
            self.spend(VISIT_STEPS + named)?;
            if contents[..named].iter().all(|earlier| earlier.name != name) {
                contents.push(Content { name, value: value.into() });
            }
        }
        Ok(contents)
    }

    fn output(
        &mut self,
        query: &Query<'_>,
        source: &Source<'_>,
        id: Id,
    ) -> Result<Option<Cow<'a, [u8]>>, Error> {
        let index = self.index;
        let document = &index.entry(id).document;
        match source {
            Source::Distance(probe) => {
                let probe = &query.probes[*probe];
                let shape = index.definition.field(probe.field).shape().expect("it has vectors");
                Ok(self.distance(probe, id)?.map(|it| shape.print(it).into_bytes().into()))
            }
            Source::Field(field) => {
                let field = index.definition.field(*field);
                match &field.path {
                    Some(path) => self.first_match(path, document),
                    None => self.field(&field.identifier, document),
                }
            }
            Source::Named(name) => self.field(name, document),
            Source::Path(path) => self.first_match(path, document),
        }
    }

    fn field(&mut self, name: &[u8], document: &'a D) -> Result<Option<Cow<'a, [u8]>>, Error> {
        self.spend(LOOKUP_STEPS.min(document.bytes()))?;
        Ok(document.field(name).map(Cow::Borrowed))
    }

    /// A string has no quotes, a boolean is 1 or 0, and `null` is left out.
    fn first_match(
        &mut self,
        path: &Path,
        document: &'a D,
    ) -> Result<Option<Cow<'a, [u8]>>, Error> {
        let found = select(path, document, self.steps)?;
        self.spend(VISIT_STEPS)?;
        Ok(found.first().and_then(|value| match value.kind() {
            Kind::Null => None,
            Kind::String => value.string(),
            Kind::Boolean if value.is_true() => Some(Cow::Borrowed(&b"1"[..])),
            Kind::Boolean => Some(Cow::Borrowed(&b"0"[..])),
            _ => Some(value.text()),
        }))
    }
}
