//! **`OneOwner`**: the keys of a sealed partition do not change. When new partitions take over, all
//! old ones are sealed, and the new ones have the same keys. `TtlKept` judges their times.
//!
//! A sealed partition reports as ready only when the new ones have applied its last imports.
//!
//! Keys with a deadline may end on either side meanwhile, so they are compared only if both sides
//! have them.
//!
//! Finds: `WritesAfterSeal`, `LastPassSkipped`, `FirstSourceSwitches`, `EarlierImportsStay`,
//! `PatchEndsEarly`, `FlushNotCopied`.

use std::collections::BTreeMap;

use driftless_core::engine::{frames, kind_of_frame};
use driftless_core::placement::Partitioning;
use driftless_core::ring::{Change, Participant};
use driftless_core::store::{Content, Field, Type, Value};
use driftless_core::{Epoch, Index, Keyspace, Outputs, PartitionId, ReplicaView, Term, WallTime};

use crate::check::as_modelled::item_of;
use crate::check::cluster_view::Violations;
use crate::check::hash;
use crate::trace::{show_bytes, show_value};

/// The name in violations.
pub(crate) const NAME: &str = "OneOwner";

/// By keyspace and name: a hash of the value without its expiring fields, the deadline, and the
/// value as text.
type Keys = BTreeMap<(u8, Vec<u8>), (u64, Option<WallTime>, String)>;

/// The epoch of a seal, and the new partitions.
type Seal = (Epoch, Partitioning);

/// The partitions under the latest seal.
#[derive(Debug, Default)]
pub(crate) struct OneOwner {
    /// The epoch of that seal, while the ring has decided nothing after it.
    seal: Option<Seal>,
    states: BTreeMap<PartitionId, State>,
    /// By old and new partition: whether any replica has applied the last import.
    imported: BTreeMap<(PartitionId, PartitionId), bool>,
}

#[derive(Debug)]
struct State {
    applied: (Term, Index),
    digest: u128,
    keys: Keys,
}

impl OneOwner {
    /// The newest ring has this seal for these new partitions, or none.
    pub(crate) fn seals(&mut self, seal: Option<Seal>) {
        if std::mem::replace(&mut self.seal, seal) != seal {
            self.states.clear();
            self.imported.clear();
        }
    }

    /// A replica has finished a turn.
    #[inline]
    pub(crate) fn observe(&mut self, view: &ReplicaView<'_>, found: &mut Violations) {
        if let Some(seal) = self.seal {
            self.compare(seal, view, found);
        }
    }

    #[cold]
    fn compare(&mut self, (epoch, to): Seal, view: &ReplicaView<'_>, found: &mut Violations) {
        let id = view.partition;
        let is_new = to.has(view.partition);
        if is_new {
            view.store().scan(Keyspace::IMPORTS, 0, usize::MAX, &mut |name, value| {
                if let Some((source, complete)) = progress_in(name, value) {
                    *self.imported.entry((source, id)).or_default() |= complete >= epoch;
                }
            });
        }
        // After lost writes, a shorter log may be the later one.
        let last = view.entry(view.applied).filter(|_| found.may_lose_writes());
        let applied = (last.map_or(Term(0), |(term, _)| term), view.applied);
        let known = self.states.get_mut(&id);
        if known.as_ref().is_some_and(|it| it.applied > applied)
            || !(is_new || view.store().seal() == (epoch, true))
        {
            return;
        }
        let digest = view.digest;
        match known {
            Some(sealed) if !is_new => {
                if std::mem::replace(&mut sealed.digest, digest) != digest
                    && let Some(key) = difference(&sealed.keys, &keys_of(view))
                {
                    let id = id.0;
                    found.report(NAME, || format!("{key} in sealed partition {id}"));
                }
            }
            Some(same) if same.digest == digest => same.applied = applied,
            _ => {
                self.states.insert(id, State { applied, digest, keys: keys_of(view) });
            }
        }
    }

    /// Checks the reports that an engine sends to partition 0.
    pub(crate) fn check_reports(&self, out: &Outputs, found: &mut Violations) {
        let Some((epoch, _)) = self.seal else { return };
        let sent = out.sends.filled().flat_map(|(_, bytes)| frames(bytes));
        for report in sent.filter_map(reports_in).flatten() {
            if let Change::Ready(since, Participant::Source(source)) = report
                && since == epoch
                && self.imported.iter().any(|((from, _), is_done)| *from == source && !*is_done)
            {
                let id = source.0;
                found.report(NAME, || format!("partition {id} is ready before its last imports"));
            }
        }
    }

    /// The ring replaces some partitions by others.
    pub(crate) fn switches(&self, from: &Partitioning, to: &Partitioning, found: &mut Violations) {
        let mut all = from.each_partition().chain(to.each_partition());
        if let Some(id) = all.find(|id| !self.states.contains_key(id)) {
            return found.report(NAME, || format!("partition {} has missed the seal", id.0));
        }
        let union = |side: &Partitioning| -> Keys {
            let keys = side.each_partition().flat_map(|id| self.states[&id].keys.clone());
            keys.map(|(key, (hash, ends, text))| (key, (hash, ends.and(Some(WallTime(0))), text)))
                .collect()
        };
        if let Some(key) = difference(&union(from), &union(to)) {
            found.report(NAME, || format!("{key} in the new partitions"));
        }
    }
}

/// The reports in a frame, if it is one for partition 0.
fn reports_in(frame: &[u8]) -> Option<Vec<Change>> {
    /// The length, checksum and kind of the frame, and the length of its reports.
    const HEADER: usize = 4 + 8 + 1 + 4;
    if kind_of_frame(frame) != "RingChanges" {
        return None;
    }
    Change::decode(&frame[HEADER..]).ok()
}

/// The source that a hidden key stands for, and the last seal under which its imports have ended.
fn progress_in(name: &[u8], value: Value<'_>) -> Option<(PartitionId, Epoch)> {
    /// The term and number of the attempt, and the number of the next import.
    const BEFORE: usize = 3 * size_of::<u64>();
    let source = PartitionId(u32::from_le_bytes(name.try_into().ok()?));
    let bytes = value.text().ok()?.whole()?.get(BEFORE..)?;
    Some((source, Epoch(u64::from_le_bytes(*bytes.first_chunk()?))))
}

/// A key that differs between two replicas, except those whose names begin with `but`.
pub(crate) fn differing_key(views: [&ReplicaView<'_>; 2], but: Option<u8>) -> Option<String> {
    let mut keys = views.map(keys_of);
    for keys in &mut keys {
        keys.retain(|(_, name), _| but.is_none_or(|but| !name.starts_with(&[but])));
    }
    difference(&keys[0], &keys[1])
}

fn keys_of(view: &ReplicaView<'_>) -> Keys {
    let mut keys = Keys::new();
    for keyspace in 0..=Keyspace::USERS.0 {
        view.store().scan(Keyspace(keyspace), 0, usize::MAX, &mut |name, value| {
            keys.insert(
                (keyspace, name.to_vec()),
                (hash_of(value), value.ends_at(), show_value(value)),
            );
        });
    }
    keys
}

fn hash_of(value: Value<'_>) -> u64 {
    match value.content {
        Content::Text(text) => hash::of_bytes(&text.to_vec()),
        Content::Items(items) if items.value_type() == Type::Stream => {
            let mut stream = item_of(value);
            stream.each_time(|_, time| *time = 0);
            hash::of_bytes(format!("{:?}", stream.value).as_bytes())
        }
        Content::Items(items) => {
            let kind = items.value_type();
            let lasts = |item: &&[u8]| kind != Type::Hash || Field::of(item).expires_at.is_none();
            // Only lists have an order that a copy has to keep.
            let weight = if kind == Type::List { 31 } else { 1 };
            let add = |sum: u64, item| sum.wrapping_mul(weight).wrapping_add(hash::of_bytes(item));
            items.iter().filter(lasts).fold(kind as u64, add)
        }
    }
}

fn difference(one: &Keys, other: &Keys) -> Option<String> {
    let differs = |key: &&_| match (one.get(*key), other.get(*key)) {
        (Some((_, ends, _)), None) | (None, Some((_, ends, _))) => ends.is_none(),
        (here, there) => here.map(|it| (it.0, it.1)) != there.map(|it| (it.0, it.1)),
    };
    let key = one.keys().chain(other.keys()).find(differs)?;
    let [was, is] = [one, other].map(|keys| keys.get(key).map_or("missing", |held| &held.2));
    Some(format!("key `{}` of keyspace {} is `{is}` instead of `{was}`", show_bytes(&key.1), key.0))
}
