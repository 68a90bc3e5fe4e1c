//! The definitions of search indexes. Each is a list with the arguments of its FT.CREATE, under a
//! name that no client uses. It lies in keyspace 0, so a flush or a rollback treats it as a key.
//! An alias is such a list too, with the name of its index.

use super::{Args, Bytes, Commands, Database, Expected, Item, Keys, Outcome, Place, Value};

/// The only keyspace with indexes.
pub(crate) const INDEXED: u8 = 0;
/// The model has the keys of that keyspace whose names begin like this.
pub(crate) const SEARCHED: &str = "doc:";

const DEFINITION: &[u8] = b"\xFFindex ";
const ALIAS: &[u8] = b"\xFFalias ";

const NONE_TO_NAME: &str = "Unknown index name (or name is an alias itself)";

pub(super) const COMMANDS: Commands = &[
    ("ft.aliasadd", add_alias),
    ("ft.aliasdel", drop_alias),
    ("ft.aliasupdate", move_alias),
    ("ft.alter", alter),
    ("ft.create", create),
    ("ft.dropindex", drop_index),
];

/// The place of the definition of an index.
pub(crate) fn place_of(index: &[u8]) -> Place {
    (INDEXED, [DEFINITION, index].concat())
}

/// The place of an alias.
pub(crate) fn place_of_alias(alias: &[u8]) -> Place {
    (INDEXED, [ALIAS, alias].concat())
}

/// Whether a place is that of a definition or an alias. Each partition has all of these.
pub(crate) fn is_definition((keyspace, name): &Place) -> bool {
    *keyspace == INDEXED && (name.starts_with(DEFINITION) || name.starts_with(ALIAS))
}

/// Whether the model has a key for the sake of indexes.
pub(crate) fn is_searched(keyspace: u8, name: &[u8]) -> bool {
    keyspace == INDEXED && name.starts_with(SEARCHED.as_bytes())
}

impl Database {
    /// The arguments of each FT.CREATE from the name on, in the order of the names.
    pub(crate) fn definitions(&self) -> impl Iterator<Item = &[Bytes]> {
        self.iter().filter_map(|(place, item)| match &item.value {
            Value::List(words) if place.0 == INDEXED && place.1.starts_with(DEFINITION) => {
                Some(&words[..])
            }
            _ => None,
        })
    }

    /// Those of one index.
    pub(crate) fn definition(&self, index: &[u8]) -> Option<&[Bytes]> {
        self.definitions().find(|words| words[0] == index)
    }

    /// The name of the index that has an alias.
    pub(crate) fn owner_of(&self, alias: &[u8]) -> Option<&[u8]> {
        words_of(self.get(&place_of_alias(alias))?).first().map(Vec::as_slice)
    }

    /// The definition that a command means by a name. An index hides an alias of its name.
    pub(crate) fn definition_behind(&self, name: &[u8]) -> Option<&[Bytes]> {
        self.definition(name).or_else(|| self.definition(self.owner_of(name)?))
    }
}

/// An engine refuses a wrong definition, so no log has one.
fn create(args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let (_, name) = place_of(&args.rest()[0]);
    if keys.keyspace != INDEXED {
        return Err("ERR Cannot create index on db != 0");
    }
    if keys.has(&name) {
        return Err("Index already exists");
    }
    keys.set(&name, Value::List(args.rest().to_vec()), None);
    Ok(Expected::OK)
}

/// The engine has replaced an alias by the name of its index. The model knows duplicates only among
/// fields with `AS`.
fn alter(args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let [index, _schema, _add, added @ ..] = args.rest() else { return Err("ERR syntax error") };
    let (_, name) = place_of(index);
    let words = words_of(&*keys.item(&name).ok_or("Unknown index name")?).to_vec();
    if added
        .array_windows()
        .any(|pair: &[_; 2]| pair[0] == b"AS" && words.array_windows().any(|other| other == pair))
    {
        return Err("ERR Duplicate field in schema");
    }
    keys.set(&name, Value::List([&words[..], added].concat()), None);
    Ok(Expected::OK)
}

/// For DD, the keys are deleted by earlier entries. No alias arrives here either.
fn drop_index(args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let index = &args.rest()[..1];
    let is_its =
        |(name, item): &(&Bytes, &Item)| name.starts_with(ALIAS) && words_of(item) == index;
    let aliases: Vec<_> = keys.all().filter(is_its).map(|(name, _)| name.clone()).collect();
    for alias in aliases {
        keys.remove(&alias);
    }
    if keys.remove(&place_of(&index[0]).1) { Ok(Expected::OK) } else { Err("Unknown Index name") }
}

fn add_alias(args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let [alias, index] = args.rest() else { return Err("ERR syntax error") };
    let (_, name) = place_of_alias(alias);
    if !keys.has(&place_of(index).1) {
        return Err(NONE_TO_NAME);
    }
    if keys.has(&name) {
        return Err("Alias already exists");
    }
    keys.set(&name, Value::List(vec![index.clone()]), None);
    Ok(Expected::OK)
}

fn move_alias(args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let [alias, index] = args.rest() else { return Err("ERR syntax error") };
    if !keys.has(&place_of(index).1) {
        return Err(NONE_TO_NAME);
    }
    take_alias(alias, keys)?;
    add_alias(args, keys)
}

fn drop_alias(args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    if take_alias(&args.rest()[0], keys)? { Ok(Expected::OK) } else { Err("Alias does not exist") }
}

/// Returns whether it was there.
fn take_alias(alias: &Bytes, keys: &mut Keys<'_>) -> Result<bool, &'static str> {
    let (_, name) = place_of_alias(alias);
    let is_its_own = keys.item(&name).is_some_and(|item| words_of(&item)[0] == *alias);
    if keys.has(&place_of(alias).1) && !is_its_own {
        return Err("Alias does not belong to provided spec");
    }
    Ok(keys.remove(&name))
}

fn words_of(item: &Item) -> &[Bytes] {
    if let Value::List(words) = &item.value { words } else { &[] }
}
