//! Gives the payloads of later servers a form that all readers know.

use driftless_core::bytes::Malformed;
use driftless_core::command::types::ModuleType;
use driftless_core::rdb::{
    Chunk, Form, Payload, put_length, put_module_payload, put_payload, put_string,
};

use crate::backup::script::{Fault, Survey, decode, module_text};

/// A payload of DUMP with the same value, and without a later version, a template or CBOR. `None`
/// if it has none of those, or if Driftless cannot read it.
pub fn portable(payload: &[u8]) -> Option<Vec<u8>> {
    rewrite(payload).ok().filter(|out| !out.is_empty())
}

fn rewrite(payload: &[u8]) -> Result<Vec<u8>, Fault> {
    let payload = Payload::open(payload)?;
    let mut out = Vec::new();
    if let Some((id, fields)) = payload.module() {
        if let Some((row, decode)) = ModuleType::decoder_of(id) {
            put_module_payload(&mut out, row.id, &decode(&module_text(fields.rest())?)?);
        } else if payload.has_later_version() {
            let row = ModuleType::of_id(id).ok_or(Malformed)?;
            put_module_payload(&mut out, row.id, &module_text(fields.rest())?);
        }
    } else if payload.has_later_version() {
        let (form, body) = payload.body()?;
        let hash = form.is_of_template().then(|| plain_hash(form, body)).transpose()?;
        put_payload(&mut out, |out| {
            out.extend_from_slice(hash.as_deref().unwrap_or(body));
            if hash.is_some() { Form::Hash } else { form }
        });
    }
    Ok(out)
}

/// The body of a hash with a template, in [`Form::Hash`].
fn plain_hash(form: Form, body: &[u8]) -> Result<Vec<u8>, Fault> {
    let mut count = 0;
    let mut fields = Vec::new();
    let mut survey = Survey(|chunk: Chunk<'_>| {
        let Chunk::Field(field) = chunk else { unreachable!("a hash has fields") };
        count += 1;
        put_string(&mut fields, field.name);
        put_string(&mut fields, field.value);
    });
    decode(form, body, &mut survey)?;
    let mut plain = Vec::new();
    put_length(&mut plain, count);
    plain.append(&mut fields);
    Ok(plain)
}
