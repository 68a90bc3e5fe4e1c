//! Translates the times in [records](super::transfer) from the clock of one log to that of another:
//! the deadlines of keys and fields, and the times from which streams count idleness.

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_short, put_u8};
use crate::store::transfer::{Parsed, Part, Record};
use crate::store::{Field, Type, stream};
use crate::time::WallTime;

/// The same records with other deadlines, and with the times of streams `shift` ms later.
pub(crate) fn retime(
    records: &[u8],
    shift: i64,
    deadline: impl Fn(WallTime) -> WallTime,
) -> Result<Vec<u8>, Malformed> {
    let mut reader = Reader::new(records);
    let mut out = Vec::with_capacity(records.len());
    let mut moved = Vec::new();
    while !reader.is_empty() {
        let Parsed { key, part, kind, expires_at, body } = Parsed::take(&mut reader)?;
        let record = Record::begin(key, part, kind, &mut out);
        let mut items = Reader::new(body);
        while !items.is_empty() && (kind == Type::Hash || kind == Type::Stream && shift != 0) {
            let mark = if part == Part::Patch { Some(items.u8()?) } else { None };
            let item = items.short()?;
            mark.inspect(|mark| put_u8(&mut out, *mark));
            moved.clear();
            match (mark, kind) {
                // A patch removes an item by its name.
                (Some(0), _) => moved.extend_from_slice(item),
                (_, Type::Hash) => {
                    let field = Field::parse(item).ok_or(Malformed)?;
                    Field { expires_at: field.expires_at.map(&deadline), ..field }.put(&mut moved);
                }
                _ => stream::put_shifted(item, shift, &mut moved),
            }
            put_short(&mut out, &moved);
        }
        out.extend_from_slice(items.rest());
        record.end(expires_at.map(&deadline), &mut out);
    }
    Ok(out)
}
