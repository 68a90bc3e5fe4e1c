//! The commands that change indexes and aliases, in one partition. They change only the catalog.
//!
//! With several partitions they are transactions, as a flush is. So all have the same catalog.
//!
//! **Invariant: no command here reaches an index through an alias.** The engine of the client has
//! put the index's own name in its place, when it checked the rights.

use alloc::vec::Vec;

use driftless_search::{Definition, Error};

use crate::command::run::{Apply, Done};
use crate::command::search::put_error;
use crate::command::texts;
use crate::resp::{Args, Reply};
use crate::store::{Catalog, INDEXED_KEYSPACE, StoredDefinition};

/// Each write compares its key with the prefixes of all indexes.
const MAX_INDEXES: usize = 256;
/// Bytes of all definitions and aliases. Each change writes them all, in each partition.
const MAX_BYTES: usize = 1 << 20;
const MAX_NAME_BYTES: usize = 1 << 10;
const MAX_ALIASES: usize = 1 << 10;

const TOO_MANY: &str = "ERR a cluster has at most 256 indexes, with 1 MB of definitions in all";
const WRONG_NAME: &str = "ERR the name of an index has at most 1024 bytes";
const TOO_MANY_ALIASES: &str = "ERR a cluster has at most 1024 aliases";
const WRONG_ALIAS: &str = "ERR an alias has at most 1024 bytes";
const WRONG_KEYSPACE: &str = "ERR Cannot create index on db != 0";
/// Programs compare these texts, so they have no code, as in Redis.
const EXISTS: &str = "Index already exists";
pub(super) const NONE_TO_DROP: &str = "Unknown Index name";
pub(super) const NO_INDEX: &str = "Unknown index name";
pub(super) const NONE_TO_NAME: &str = "Unknown index name (or name is an alias itself)";
pub(super) const NO_ALIAS: &str = "Alias does not exist";
const ALIAS_EXISTS: &str = "Alias already exists";
const ALIAS_IS_HIDDEN: &str = "Alias does not belong to provided spec";

/// The definition in the arguments of FT.CREATE.
pub(super) fn parse(args: &Args<'_>) -> Result<Definition, Error> {
    Definition::parse(&behind_name(args))
}

/// The arguments of FT.ALTER that describe its fields.
pub(super) fn added_fields<'a>(args: &Args<'a>, is_on_json: bool) -> Result<Vec<&'a [u8]>, Error> {
    Definition::added_fields(&behind_name(args), is_on_json).map(<[_]>::to_vec)
}

/// FT.CREATE index [option ...] SCHEMA field ...
pub(super) fn create<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    if args.at(1).len() > MAX_NAME_BYTES {
        return Err(WRONG_NAME.into());
    }
    // The engine of the client has given a better error.
    parse(args).map_err(|_| texts::SYNTAX)?;
    change(apply, WRONG_KEYSPACE, reply, |catalog| {
        if catalog.position(args.at(1)).is_some() {
            return Err(EXISTS.into());
        }
        catalog.add(StoredDefinition::new(args.iter().skip(1)));
        check_size(catalog)
    })
}

/// FT.ALTER index SCHEMA ADD field ... The index is then built again, as a new one is.
pub(super) fn alter<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    change(apply, NO_INDEX, reply, |catalog| {
        let at = catalog.position(args.at(1)).ok_or(NO_INDEX)?;
        let stored = &mut catalog.0[at].stored;
        let added = added_fields(args, stored.parse()?.is_on_json)?;
        Definition::extended(&stored.words().skip(1).collect::<Vec<_>>(), &added)?;
        *stored = StoredDefinition::new(stored.words().chain(added));
        check_size(catalog)
    })
}

/// FT.DROPINDEX index [DD]. For DD, the engine of the client has deleted the keys by now.
pub(super) fn drop_index<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    change(apply, NONE_TO_DROP, reply, |catalog| {
        let at = catalog.position(args.at(1)).ok_or(NONE_TO_DROP)?;
        catalog.0.remove(at);
        Ok(())
    })
}

/// FT.ALIASADD alias index.
pub(super) fn add_alias<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    change(apply, NONE_TO_NAME, reply, |catalog| {
        let at = catalog.position(args.at(2)).ok_or(NONE_TO_NAME)?;
        if catalog.position_of_alias(args.at(1)).is_some() {
            return Err(ALIAS_EXISTS.into());
        }
        give_alias(args.at(1), at, catalog)
    })
}

/// FT.ALIASUPDATE alias index.
pub(super) fn move_alias<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    change(apply, NONE_TO_NAME, reply, |catalog| {
        let at = catalog.position(args.at(2)).ok_or(NONE_TO_NAME)?;
        take_alias(args.at(1), catalog)?;
        give_alias(args.at(1), at, catalog)
    })
}

/// FT.ALIASDEL alias.
pub(super) fn drop_alias<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    change(apply, NO_ALIAS, reply, |catalog| {
        if take_alias(args.at(1), catalog)? { Ok(()) } else { Err(NO_ALIAS.into()) }
    })
}

/// Why the catalog stays as it is.
enum Refusal {
    Text(&'static str),
    Definition(Error),
}

impl From<&'static str> for Refusal {
    fn from(text: &'static str) -> Self {
        Self::Text(text)
    }
}

impl From<Error> for Refusal {
    fn from(error: Error) -> Self {
        Self::Definition(error)
    }
}

/// Saves the catalog if `edit` succeeds. `elsewhere` is the error in a keyspace without indexes.
fn change<'a>(
    apply: Apply<'_>,
    elsewhere: &'static str,
    reply: &mut Reply<'_>,
    edit: impl FnOnce(&mut Catalog) -> Result<(), Refusal>,
) -> Done<'a> {
    let keys = apply.keys()?;
    if keys.keyspace != INDEXED_KEYSPACE {
        return Err(elsewhere.into());
    }
    let mut catalog = Catalog::of(keys.store);
    match edit(&mut catalog) {
        Ok(()) => {
            catalog.save(keys.store, keys.applying.version);
            reply.ok();
        }
        Err(Refusal::Text(text)) => return Err(text.into()),
        Err(Refusal::Definition(error)) => put_error(&error, reply),
    }
    Ok(())
}

fn give_alias(alias: &[u8], at: usize, catalog: &mut Catalog) -> Result<(), Refusal> {
    if alias.len() > MAX_NAME_BYTES {
        return Err(WRONG_ALIAS.into());
    }
    assert!(catalog.position_of_alias(alias).is_none(), "an alias belongs to one index");
    catalog.0[at].aliases.insert(alias.to_vec());
    if catalog.0.iter().map(|listed| listed.aliases.len()).sum::<usize>() > MAX_ALIASES {
        return Err(TOO_MANY_ALIASES.into());
    }
    check_size(catalog)
}

/// Returns whether it was there. If another index has its name, the rights were checked for that.
fn take_alias(alias: &[u8], catalog: &mut Catalog) -> Result<bool, Refusal> {
    let owner = catalog.position_of_alias(alias);
    if catalog.position(alias).is_some_and(|named| owner != Some(named)) {
        return Err(ALIAS_IS_HIDDEN.into());
    }
    Ok(owner.is_some_and(|at| catalog.0[at].aliases.remove(alias)))
}

fn check_size(catalog: &Catalog) -> Result<(), Refusal> {
    let definitions = catalog.0.iter().map(|listed| listed.stored.encoded().len());
    let aliases = catalog.0.iter().flat_map(|listed| &listed.aliases).map(Vec::len);
    if catalog.0.len() > MAX_INDEXES || definitions.chain(aliases).sum::<usize>() > MAX_BYTES {
        return Err(TOO_MANY.into());
    }
    Ok(())
}

/// If there are too many, enough of them to exceed the bytes of a definition.
fn behind_name<'a>(args: &Args<'a>) -> Vec<&'a [u8]> {
    args.iter().skip(2).take(driftless_search::limits::DEFINITION_BYTES_MAX + 1).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether a catalog may have these definitions. Each has one word, behind a length.
    fn fits(indexes: usize, bytes: usize) -> bool {
        let mut catalog = Catalog::default();
        for number in 0..indexes {
            let mut name = number.to_le_bytes().to_vec();
            name.resize(bytes, 0);
            catalog.add(StoredDefinition::new([&name[..]].into_iter()));
        }
        check_size(&catalog).is_ok()
    }

    #[test]
    fn each_limit_of_the_catalog_holds_by_itself() {
        assert!(fits(MAX_INDEXES, 8));
        assert!(!fits(MAX_INDEXES + 1, 8));
        assert!(fits(64, MAX_BYTES / 64 - 8));
        assert!(!fits(64, MAX_BYTES / 64));
    }
}
