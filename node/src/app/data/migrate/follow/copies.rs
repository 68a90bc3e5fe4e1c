//! The keys that the target holds for a shard, and the check before a new source replaces them.

use std::io;

use driftless_core::ids::KEYSPACES;

use super::RESYNC;
use super::target::Target;
use crate::app::connect::resp::Words;
use crate::app::data::migrate::checkpoint::KEY;
use crate::app::data::migrate::shard::Shard;

/// The next cursor, unless the scan is over, and a page of the shard's keys in the target.
pub(super) fn page(
    target: &mut Target,
    shard: &Shard,
    keyspace: u64,
    cursor: &str,
) -> io::Result<(Option<String>, Words)> {
    let (next, mut keys) = target.retry(|connection| connection.scan(keyspace, cursor))?;
    keys.retain(|key| key != KEY.as_bytes() && shard.slots.has(key));
    Ok((next, keys))
}

/// Fails if a shard that has begun a new history has less than half the keys of its copy. It has
/// then most likely restarted without its data, and its clients have written a few keys since.
pub(super) fn check_not_emptied(target: &mut Target, shard: &Shard, keys: u64) -> io::Result<()> {
    let mut copies = 0;
    for keyspace in 0..u64::from(KEYSPACES) {
        let mut cursor = Some("0".to_owned());
        while let Some(from) = cursor {
            let found;
            (cursor, found) = page(target, shard, keyspace, &from)?;
            copies += found.len() as u64;
            if copies > 2 * keys {
                return Err(shard.blame(&io::Error::other(format!(
                    "it has come back with {keys} keys, and the target has at least {copies}. \
                     `driftless follow --finish` without a source keeps these; {RESYNC}"
                ))));
            }
        }
    }
    Ok(())
}

/// The error for a source at another address that does not continue the history of the copy.
pub(super) fn other_source(followed: &str, shard: &Shard) -> io::Error {
    let address = shard.address();
    io::Error::other(format!(
        "the target follows {followed}, which {address} cannot continue; {RESYNC}"
    ))
}
