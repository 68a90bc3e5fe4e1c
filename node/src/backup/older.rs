//! Turns a stream into the form of Redis 7.0, whose consumers have no time of their last success.

use driftless_core::bytes::Malformed;
use driftless_core::rdb::Source;

/// Bytes of an id, and of a time.
const ID: u64 = 16;
const TIME: u64 = 8;

/// The body of `Form::Stream2` for one of `Form::Stream3`. Its strings must be plain, as this
/// program writes them.
pub(super) fn without_active_times(body: &[u8]) -> Result<Vec<u8>, Malformed> {
    let mut source = Source::new(body);
    let mut older = Vec::with_capacity(body.len());
    let mut uncopied = body;
    for _node in 0..source.length()? {
        skip_string(&mut source)?;
        skip_string(&mut source)?;
    }
    // The length, three ids of two parts, and the number of added entries.
    skip_numbers(&mut source, 8)?;
    for _ in 0..source.length()? {
        skip_string(&mut source)?;
        // The last id, and the number of read entries.
        skip_numbers(&mut source, 3)?;
        for _pending in 0..source.length()? {
            source.bytes(ID + TIME)?;
            source.length()?;
        }
        for _consumer in 0..source.length()? {
            skip_string(&mut source)?;
            source.bytes(TIME)?;
            older.extend_from_slice(&uncopied[..uncopied.len() - source.rest().len()]);
            source.bytes(TIME)?;
            uncopied = source.rest();
            let pending = source.length()?;
            source.bytes(pending.saturating_mul(ID))?;
        }
    }
    older.extend_from_slice(uncopied);
    if source.rest().is_empty() { Ok(older) } else { Err(Malformed) }
}

fn skip_string(source: &mut Source<'_>) -> Result<(), Malformed> {
    let length = source.length()?;
    source.bytes(length).map(drop)
}

fn skip_numbers(source: &mut Source<'_>, count: usize) -> Result<(), Malformed> {
    (0..count).try_for_each(|_| source.length().map(drop))
}
