//! The value of a key as an index keeps it. A large one shares its pages with the store.

use driftless_search::Definition;

use crate::store::{Collection, Content, Field, Type, Value, Version};
use crate::time::WallTime;

/// A hash or a JSON document.
#[derive(Debug)]
pub(crate) struct Document {
    collection: Collection,
    version: Version,
    first_deadline: Option<WallTime>,
    last_deadline: Option<WallTime>,
}

impl Document {
    /// `None` if the value has another type than the definition wants.
    pub(super) fn of(value: Value<'_>, definition: &Definition) -> Option<Self> {
        let wanted = if definition.is_on_json { Type::Json } else { Type::Hash };
        let Content::Items(items) = value.content else { return None };
        (items.value_type() == wanted).then(|| Self {
            collection: items.to_collection(),
            version: value.version,
            first_deadline: value.expires_at.into_iter().chain(items.first_deadline()).min(),
            last_deadline: value.ends_at(),
        })
    }
}

impl driftless_search::Document for Document {
    fn version(&self) -> u64 {
        self.version.0
    }

    fn field(&self, name: &[u8]) -> Option<&[u8]> {
        self.collection.items().get(name).map(|item| Field::of(item).value)
    }

    fn fields(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        self.collection.items().iter().map(Field::of).map(|field| (field.name, field.value))
    }

    fn root(&self) -> driftless_json::Value<'_> {
        self.collection.items().document().root()
    }

    fn bytes(&self) -> usize {
        self.collection.items().bytes()
    }

    fn own_memory(&self) -> usize {
        self.collection.items().packed().map_or(0, <[u8]>::len)
    }

    fn first_deadline(&self) -> Option<u64> {
        self.first_deadline.map(|at| at.0)
    }

    fn last_deadline(&self) -> Option<u64> {
        self.last_deadline.map(|at| at.0)
    }
}
