//! Looks into the store of a replica, and shows its keys in the terms of the model.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::rc::Rc;

use driftless_core::command::contents::each_index;
use driftless_core::store::{self, Content, Store, StreamId, Type, score_of};
use driftless_core::{Key, Keyspace, WallTime};

use crate::check::model::database::indexes::{self, INDEXED};
use crate::check::model::database::{
    Bytes, Consumer, ConsumerGroup, Database, Field, Id, Item, Pending, Place, Stream, Value,
};
use crate::generate::KEYSPACES;

/// Whether the model follows a key.
pub(super) fn is_followed(place: &Place) -> bool {
    KEYSPACES.contains(&place.0)
        || indexes::is_searched(place.0, &place.1)
        || indexes::is_definition(place)
}

/// The keys of the model that have not ended by `now`, and the definitions of indexes.
pub fn database(store: &Store, now: i64) -> Database {
    let mut database = Database::default();
    for keyspace in KEYSPACES.into_iter().chain([INDEXED]) {
        store.scan(Keyspace(keyspace), 0, usize::MAX, &mut |name, stored| {
            if keyspace != INDEXED || indexes::is_searched(keyspace, name) {
                database.put((keyspace, name.to_vec()), Some(Rc::new(item_of(stored))));
            }
        });
    }
    let Ok(()) = each_index(store, |words, aliases| {
        let value = Value::List(words.iter().map(|word| word.to_vec()).collect());
        database.put(indexes::place_of(words[0]), Some(Rc::new(Item { value, deadline: None })));
        for alias in aliases {
            let item = Item { value: Value::List(vec![words[0].to_vec()]), deadline: None };
            database.put(indexes::place_of_alias(alias), Some(Rc::new(item)));
        }
        Ok::<_, Infallible>(())
    });
    database.expire(now);
    database
}

/// A replica that has just applied an entry. It shows what SPOP has chosen there.
#[derive(Clone, Copy, Debug)]
pub(super) struct Witness<'a> {
    pub(super) store: &'a Store,
    /// The operations of the entry.
    pub(super) batch: &'a [u8],
}

impl Witness<'_> {
    /// The members of a set, unless several commands of the entry name it.
    pub(super) fn members(self, keyspace: u8, name: &[u8]) -> Option<BTreeSet<Bytes>> {
        let mentions = self.batch.windows(name.len().max(1)).filter(|bytes| *bytes == name).count();
        let stored = self.store.get(Key { keyspace: Keyspace(keyspace), name });
        (mentions == 1).then(|| match stored.map(|stored| value(stored.content)) {
            Some(Value::Set(members)) => members,
            _ => BTreeSet::new(),
        })
    }
}

fn time(time: WallTime) -> i64 {
    time.0.cast_signed()
}

fn id(id: StreamId) -> Id {
    (id.millis, id.sequence)
}

/// A stored value as the model has it, whether or not it has ended.
pub(crate) fn item_of(stored: store::Value<'_>) -> Item {
    Item { value: value(stored.content), deadline: stored.expires_at.map(time) }
}

fn value(content: Content<'_>) -> Value {
    let items = match content {
        Content::Text(text) => return Value::String(text.to_vec()),
        Content::Items(items) => items,
    };
    let field = |it: store::Field<'_>| {
        (it.name.to_vec(), Field { value: it.value.to_vec(), deadline: it.expires_at.map(time) })
    };
    let member = |(score, name): (store::Score, &[u8])| (name.to_vec(), score.number());
    match items.value_type() {
        Type::List => Value::List(items.iter().map(<[u8]>::to_vec).collect()),
        Type::Set => Value::Set(items.iter().map(<[u8]>::to_vec).collect()),
        Type::Hash => Value::Hash(items.iter().map(store::Field::of).map(field).collect()),
        Type::SortedSet => Value::SortedSet(items.iter().map(score_of).map(member).collect()),
        Type::Stream => Value::Stream(stream(store::Stream::of(items))),
        Type::Json => Value::document(items.iter().collect::<Vec<_>>().concat()),
        Type::String => panic!("a string is no collection"),
    }
}

fn stream(stream: store::Stream<'_>) -> Stream {
    let entries = stream.entries(0..usize::MAX);
    let entries =
        entries.map(|it| (id(it.id), it.pairs().flatten().map(store::Word::to_vec).collect()));
    let groups = stream.groups().map(|(name, group)| {
        let consumers = stream.consumers(group).map(|(name, it)| {
            (name.to_vec(), Consumer { seen: time(it.seen_at), active: it.active_at.map(time) })
        });
        let pending = stream.pending(group, StreamId::MIN, StreamId::MAX).map(|it| {
            let owner = stream.owner(group, it).to_vec();
            let since = time(it.delivered_at);
            let since = if it.is_released() { Pending::RELEASED } else { since };
            (id(it.id), Pending { owner, since, deliveries: it.deliveries })
        });
        let consumers = consumers.collect();
        let pending = pending.collect();
        (
            name.to_vec(),
            ConsumerGroup { last: id(group.last_id), read: group.entries_read, consumers, pending },
        )
    });
    let head = stream.head();
    Stream {
        entries: entries.collect(),
        last: id(head.last_id),
        deleted: id(head.max_deleted_id),
        added: head.entries_added,
        groups: groups.collect(),
    }
}
