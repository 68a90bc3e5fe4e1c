//! The definitions of search indexes. Each is a list with the arguments of its FT.CREATE, under a
//! name that no client uses. It lies in keyspace 0, so a flush or a rollback treats it as a key.

use super::{Answer, Args, Bytes, Commands, Database, Keys, Outcome, Place, Value};

/// The only keyspace with indexes.
pub(crate) const INDEXED: u8 = 0;
/// The model has the keys of that keyspace whose names begin like this.
pub(crate) const SEARCHED: &str = "doc:";

const DEFINITION: &[u8] = b"\xFFindex ";

pub(super) const COMMANDS: Commands = &[("ft.create", create), ("ft.dropindex", drop_index)];

/// The place of the definition of an index.
pub(crate) fn place_of(index: &[u8]) -> Place {
    (INDEXED, [DEFINITION, index].concat())
}

/// Whether a place is that of a definition. Each partition has all of these.
pub(crate) fn is_definition((keyspace, name): &Place) -> bool {
    *keyspace == INDEXED && name.starts_with(DEFINITION)
}

/// Whether the model has a key for the sake of indexes.
pub(crate) fn is_searched(keyspace: u8, name: &[u8]) -> bool {
    keyspace == INDEXED && name.starts_with(SEARCHED.as_bytes())
}

impl Database {
    /// The arguments of each FT.CREATE from the name on, in the order of the names.
    pub(crate) fn definitions(&self) -> impl Iterator<Item = &[Bytes]> {
        self.iter().filter_map(|(place, item)| match &item.value {
            Value::List(words) if is_definition(place) => Some(&words[..]),
            _ => None,
        })
    }

    /// Those of one index.
    pub(crate) fn definition(&self, index: &[u8]) -> Option<&[Bytes]> {
        self.definitions().find(|words| words[0] == index)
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
    Ok(Answer::OK)
}

/// For DD, the keys are deleted by earlier entries.
fn drop_index(args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let (_, name) = place_of(&args.rest()[0]);
    if keys.remove(&name) { Ok(Answer::OK) } else { Err("Unknown Index name") }
}
