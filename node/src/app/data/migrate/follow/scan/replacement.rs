//! The commands that give a key of the target a new value.
//!
//! **Invariant: clients see the old value or the new one.** A large value grows under a temporary
//! name. That name lies in the slot and the partition of its key, so the rename moves no data, and
//! the next pass over the shard deletes what an interrupted copy has left.

use std::io;

use driftless::backup::each_part;
use driftless_core::ids::KEYSPACES;

use crate::app::connect::resp::Words;
use crate::app::data::migrate::checkpoint::{TEMPORARY, is_temporary};
use crate::app::data::migrate::follow::target::Target;
use crate::app::data::reader::Dump;
use crate::app::data::replay::owned;
use crate::app::data::values::large::name_beside;

/// The largest value for one RESTORE.
const WHOLE_BYTES: usize = 4 << 20;

/// Whether a value of about this size has to be written in chunks.
pub(super) fn is_large(bytes: usize, target: &Target) -> bool {
    bytes > WHOLE_BYTES.min(target.request_bytes() / 8)
}

pub(super) fn whole(key: &[u8], Dump { payload, expires_at }: Dump) -> Words {
    let time = expires_at.map_or(0, |at| at.max(1)).to_string();
    let mut words = owned(&[b"RESTORE", key, time.as_bytes(), b"", b"REPLACE", b"ABSTTL"]);
    words[3] = payload;
    words
}

/// Passes on the commands. Those of one call must share a transaction.
pub(super) fn in_chunks(
    key: &[u8],
    dump: &Dump,
    mut write: impl FnMut(Vec<Words>) -> io::Result<()>,
) -> io::Result<()> {
    let name = name_beside(TEMPORARY, key);
    each_part(&name, &dump.payload, |words| write(vec![owned(words)]))?;
    // If all fields of a hash have expired by now, there is nothing to rename.
    let mut last = vec![owned(&[b"DEL", key]), owned(&[b"RENAME", &name, key])];
    let expire = |at: i64| owned(&[b"PEXPIREAT", key, at.to_string().as_bytes()]);
    last.extend(dump.expires_at.map(expire));
    write(last)
}

/// Deletes what interrupted copies have left, for a cutover that makes no pass.
pub(in crate::app::data::migrate::follow) fn delete_temporaries(
    target: &mut Target,
) -> io::Result<()> {
    for keyspace in 0..u64::from(KEYSPACES) {
        let mut cursor = Some("0".to_owned());
        while let Some(from) = cursor {
            cursor = target.retry(|connection| {
                let (next, keys) = connection.scan(keyspace, &from)?;
                let left = keys.iter().filter(|key| is_temporary(key));
                connection.ask_all(left.map(|key| [b"UNLINK", &key[..]])).map(|_| next)
            })?;
        }
    }
    Ok(())
}
