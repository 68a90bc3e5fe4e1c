//! FT.CREATE and FT.DROPINDEX in one partition. They change only the catalog.
//!
//! With several partitions they are transactions, as a flush is. So all have the same catalog.

use alloc::vec::Vec;

use driftless_search::{Definition, Error};

use crate::command::run::{Apply, Done};
use crate::command::texts;
use crate::resp::{Args, Reply};
use crate::store::{Catalog, INDEXED_KEYSPACE, StoredDefinition};

/// Each write compares its key with the prefixes of all indexes.
const MOST_INDEXES: usize = 256;
/// Bytes of all definitions. Each change writes all of them, and each partition has a copy.
const MOST_BYTES: usize = 1 << 20;
const MOST_NAME_BYTES: usize = 1 << 10;

const TOO_MANY: &str = "ERR a cluster has at most 256 indexes, with 1 MB of definitions in all";
const WRONG_NAME: &str = "ERR the name of an index has at most 1024 bytes";
const WRONG_KEYSPACE: &str = "ERR Cannot create index on db != 0";
/// Programs compare these texts, so they have no code, as in Redis.
const EXISTS: &str = "Index already exists";
pub(super) const NONE_TO_DROP: &str = "Unknown Index name";

/// The definition in the arguments of FT.CREATE.
pub(super) fn parse(args: &Args<'_>) -> Result<Definition, Error> {
    let words = args.iter().skip(2).take(driftless_search::limits::DEFINITION_BYTES_MAX + 1);
    Definition::parse(&words.collect::<Vec<_>>())
}

/// FT.CREATE index [option ...] SCHEMA field ...
pub(super) fn create<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    if args.at(1).len() > MOST_NAME_BYTES {
        return Err(WRONG_NAME.into());
    }
    // The engine of the client has given a better error.
    parse(args).map_err(|_| texts::SYNTAX)?;
    let keys = apply.keys()?;
    if keys.keyspace != INDEXED_KEYSPACE {
        return Err(WRONG_KEYSPACE.into());
    }
    let mut catalog = Catalog::of(keys.store);
    if catalog.position(args.at(1)).is_some() {
        return Err(EXISTS.into());
    }
    catalog.0.push(StoredDefinition::new(args.iter().skip(1)));
    let bytes: usize = catalog.0.iter().map(|stored| stored.encoded().len()).sum();
    if catalog.0.len() > MOST_INDEXES || bytes > MOST_BYTES {
        return Err(TOO_MANY.into());
    }
    catalog.save(keys.store, keys.applying.version);
    reply.ok();
    Ok(())
}

/// FT.DROPINDEX index [DD]. For DD, the engine of the client has deleted the keys by now.
pub(super) fn drop_index<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let keys = apply.keys()?;
    let mut catalog = Catalog::of(keys.store);
    let at = catalog.position(args.at(1)).filter(|_| keys.keyspace == INDEXED_KEYSPACE);
    catalog.0.remove(at.ok_or(NONE_TO_DROP)?);
    catalog.save(keys.store, keys.applying.version);
    reply.ok();
    Ok(())
}
