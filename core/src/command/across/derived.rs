//! Commands that store a selection from their sources, such as ZRANGESTORE and SINTERSTORE.
//!
//! Their result may be far smaller than their sources. So the partition with most of these bytes
//! *derives* it, and only a copy of the result travels.
//!
//! **Invariant: these commands change nothing but by one `Keys::replace`**, which also gives their
//! reply and their events. So the partition of the destination needs only that step.

use alloc::vec::Vec;

use crate::bytes::{Malformed, Reader, put_bytes};
use crate::command::across::call::{Action, Call, Unrun};
use crate::command::across::{TOO_LARGE, copies};
use crate::command::budget::{Budget, ELEMENT_BYTES};
use crate::command::quota::Grant;
use crate::command::run::{Applying, Keys, Refusal};
use crate::command::spec::access::RO;
use crate::command::transaction::Queued;
use crate::ids::Key;
use crate::resp::Reply;
use crate::rope::Bytes;
use crate::store::{Content, Store, Type};

/// A union is missing, because it is no smaller than any of its sources.
const SELECTING: [&str; 9] = [
    "georadius",
    "georadiusbymember",
    "geosearchstore",
    "sdiffstore",
    "sinterstore",
    "sort",
    "zdiffstore",
    "zinterstore",
    "zrangestore",
];

/// The key in which a command stores its selection, if it does that.
pub(super) fn destination<'a>(
    &Queued { spec, keyspace, ref args }: &Queued<'a>,
) -> Option<Key<'a>> {
    let mut written = spec.keys_in(args).filter(|(_, key)| key.access & RO == 0);
    let (at, _) = written.next().filter(|_| SELECTING.contains(&spec.name))?;
    written.next().is_none().then(|| Key { keyspace, name: args.at(at) })
}

/// Runs a command, and discards its changes. Appends `reply | copy of the destination` to `out`,
/// the first with its length. The copy may have `max` bytes.
pub(super) fn derive(
    (call, command): (&Call<'_>, &Queued<'_>),
    (store, applying): (&Store, Applying<'_>),
    max: usize,
    out: &mut Vec<u8>,
) -> Result<(), Unrun> {
    let key = destination(command).ok_or(Malformed)?;
    applying.afford(call.items())?;
    let (mut scratch, _) = call.gather(command, store, applying)?;
    // This partition stores nothing, so its quota does not count.
    let budget = Budget::new(max, Grant::ADMITTED);
    let mut reply = Vec::new();
    command.run(
        0,
        &mut scratch,
        applying,
        &budget,
        None,
        &mut Reply::new(&mut reply, call.proto),
    )?;
    if budget.claimed() >= max {
        return Err(Unrun::Failed(TOO_LARGE));
    }
    put_bytes(out, &reply);
    if has_stored(&reply) {
        copies::make((Action::CopyValue, key, b""), (&scratch, applying), max, out)?;
    }
    Ok(())
}

/// The copy in a result of [`derive()`]. `Err` is the reply of a command that has stored nothing.
pub(super) fn copy_in(result: &Bytes) -> Result<Bytes, Vec<u8>> {
    let mut reader = Reader::new(result);
    match reader.bytes() {
        Ok(reply) if has_stored(reply) => Ok(result.slice(result.len() - reader.len()..)),
        Ok(reply) => Err(reply.to_vec()),
        Err(Malformed) => Err(b"-ERR malformed result of a transaction\r\n".into()),
    }
}

/// Replaces the destination of a command by the copy in its call.
pub(super) fn replace(
    (call, command): (&Call<'_>, &Queued<'_>),
    store: &mut Store,
    (applying, budget): (Applying<'_>, &Budget),
    reply: &mut Reply<'_>,
) -> Result<(), Unrun> {
    let key = destination(command).ok_or(Malformed)?;
    let mut scratch = store.scratch();
    copies::load(call.copies, &mut scratch, applying)?;
    let result = match scratch.get(key).map(|value| value.content) {
        None => store.collect(Type::Set, |_| ()),
        Some(Content::Items(items)) => items.to_collection(),
        Some(Content::Text(_)) => return Err(Malformed.into()),
    };
    let Queued { spec, keyspace, .. } = *command;
    let mut keys = Keys { store, keyspace, applying, spec, budget, notes: None };
    match budget.claim(result.items().bytes() + result.items().len() * ELEMENT_BYTES) {
        Ok(()) => keys.replace(key.name, &result, reply),
        Err(stop) => Refusal { spec, stop }.put(reply),
    }
    Ok(())
}

/// Whether a reply is the number of stored items.
fn has_stored(reply: &[u8]) -> bool {
    reply.starts_with(b":")
}
