//! Commands on two keyspaces: MOVE and SWAPDB.
//!
//! **Invariant: each takes effect in one partition, at once.** Engines refuse the others.

use crate::command::budget::{Budget, ELEMENT_BYTES};
use crate::command::eventual::{Merging, Reason};
use crate::command::keys::{duplicate, generic};
use crate::command::long::keys_of;
use crate::command::run::{Apply, Done, Run, Stop};
use crate::command::scope::{Merge, Scope};
use crate::command::spec::access::{ACCESS, RW, TWO_KEYSPACES, UPDATE};
use crate::command::spec::category::DANGEROUS;
use crate::command::spec::flag::{FAST, WRITE};
use crate::command::spec::{Argument, KEY, KeySpec, Spec};
use crate::command::table::CommandId;
use crate::command::texts;
use crate::command::types::numbers::{integer, parse_integer};
use crate::ids::{KEYSPACES, Key, Keyspace, PartitionId};
use crate::placement::Partitioning;
use crate::resp::{Args, Reply};
use crate::ring::Level;
use crate::store::{EventClass, Store, Swap};

/// The rows, by name.
pub(super) const ROWS: &[Spec] = &[
    generic("move", 3, Run::Write(move_key), WRITE | FAST)
        .level(Level::FURTHER_COMMANDS)
        .merges(Merging::Refused(Reason::Copies))
        .keys(&[KeySpec::one(1, RW | ACCESS | UPDATE | TWO_KEYSPACES)])
        .docs("generic", "1.0.0", "Moves a key to another keyspace.", "O(1)")
        .arguments(&[KEY, Argument::integer("db")]),
    generic("swapdb", 3, Run::Write(swapdb), WRITE | FAST)
        .level(Level::FURTHER_COMMANDS)
        .merges(Merging::Refused(Reason::Copies))
        .scope(Scope::EveryWrite(Merge::AllOk))
        .categories(DANGEROUS)
        .docs(
            "server",
            "4.0.0",
            "Exchanges the keys of two keyspaces.",
            "O(N) where N is the number of keys in both.",
        )
        .arguments(&[Argument::integer("index1"), Argument::integer("index2")]),
];

const COPY: CommandId = CommandId::named("copy");
/// Its key is in two keyspaces.
pub(crate) const MOVE: CommandId = CommandId::named("move");
/// It names two keyspaces, and no key.
pub(crate) const SWAPDB: CommandId = CommandId::named("swapdb");

/// The most keys that SWAPDB moves. Each keyspace hashes its keys in its own way, so all of them
/// move, while their partition waits. Logs replay by this number.
const MAX_SWAP: u64 = 100_000;
const TOO_MANY: &str = "ERR SWAPDB moves at most 100000 keys; nothing was changed";

/// The reply to MOVE if the key would change its partition.
pub(crate) const MOVE_APART: &str = "CROSSSLOT The key belongs to another partition in that \
                                     keyspace: use DUMP and RESTORE, or a cluster with one partition";
/// The reply to SWAPDB if it would change several partitions.
pub(crate) const SWAP_APART: &str = "CROSSSLOT SWAPDB needs both keyspaces in the same partition, \
                                     as in a cluster with one partition";
const NOT_INT: &str = "ERR value is out of range, value must between -2147483648 and 2147483647";

/// MOVE key db.
fn move_key<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    i32::try_from(integer(args.at(2))?).map_err(|_| NOT_INT)?;
    let target = keyspace_in(args.at(2)).ok_or(texts::DB_INDEX)?;
    let mut keys = apply.keys()?;
    let from = keys.key(args.at(1));
    let to = Key { keyspace: target, name: args.at(1) };
    if from == to {
        return Err(texts::SAME_OBJECTS.into());
    }
    let moves = keys.get_at(from).is_some() && keys.get_at(to).is_none();
    if moves {
        duplicate(from, to, &mut keys);
        keys.store.remove(from, keys.applying.version);
        keys.note(EventClass::Generic, "move_from", from);
        keys.note(EventClass::Generic, "move_to", to);
    }
    reply.integer(moves.into());
    Ok(())
}

/// SWAPDB index1 index2. It leaves no events, as in Redis.
fn swapdb<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    for (at, text) in [(1, "ERR invalid first DB index"), (2, "ERR invalid second DB index")] {
        parse_integer(args.at(at)).and_then(|number| i32::try_from(number).ok()).ok_or(text)?;
    }
    let [first, second] = swapped(args).ok_or(texts::DB_INDEX)?;
    let keys = apply.keys()?;
    if first != second {
        let count = keys.store.len(first) + keys.store.len(second);
        if count > MAX_SWAP {
            return Err(TOO_MANY.into());
        }
        if keys.store.has_open_journal() {
            // Its operation can pause, and calls `begin_swap`.
            return Err(Stop::Long);
        }
        keys.afford(count as usize)?;
        claim_swap([first, second], keys.store, keys.budget)?;
        keys.store.swap(first, second, keys.applying.version);
    }
    reply.ok();
    Ok(())
}

/// Begins a SWAPDB that has stopped because it is long.
pub(super) fn begin_swap(
    args: &Args<'_>,
    store: &Store,
    budget: &Budget,
) -> Result<Swap, Stop<'static>> {
    let keyspaces = swapped(args).expect("its arguments were read before it stopped");
    claim_swap(keyspaces, store, budget).map(|()| Swap::new(keyspaces))
}

/// A transaction may swap again and again, so its budget has to end that.
fn claim_swap([first, second]: [Keyspace; 2], store: &Store, budget: &Budget) -> Done<'static> {
    budget.claim((store.len(first) + store.len(second)) as usize * ELEMENT_BYTES)
}

/// The keyspace that an argument names, if clients can select it.
pub(super) fn keyspace_in(word: &[u8]) -> Option<Keyspace> {
    let number = u8::try_from(parse_integer(word)?).ok()?;
    (number < KEYSPACES).then_some(Keyspace(number))
}

fn swapped(args: &Args<'_>) -> Option<[Keyspace; 2]> {
    Some([keyspace_in(args.at(1))?, keyspace_in(args.at(2))?])
}

/// Whether a command may use another keyspace than that of its client.
#[inline]
pub(crate) fn crosses_keyspaces(spec: &Spec) -> bool {
    matches!(spec.id, COPY | MOVE | SWAPDB)
}

/// The keyspaces that a command uses, including that of its client. Some may come twice.
pub(crate) fn keyspaces_of<'a, 'b>(
    spec: &Spec,
    args: &'b Args<'a>,
    keyspace: Keyspace,
) -> impl Iterator<Item = Keyspace> + use<'a, 'b> {
    let named = if spec.id == SWAPDB { swapped(args) } else { None };
    let of_keys = keys_of(spec, args, keyspace).map(|key| key.keyspace);
    of_keys.chain(named.into_iter().flatten()).chain([keyspace])
}

/// Whether a command is a SWAPDB that would change several partitions.
pub(crate) fn swaps_apart(spec: &Spec, args: &Args<'_>, partitioning: &Partitioning) -> bool {
    spec.id == SWAPDB
        && swapped(args).is_some_and(|[first, second]| first != second)
        && home_of_swap(args, partitioning).is_none()
}

/// The partition that a SWAPDB changes, if it changes exactly one.
pub(crate) fn home_of_swap(args: &Args<'_>, partitioning: &Partitioning) -> Option<PartitionId> {
    let [first, second] = swapped(args)?;
    let home = partitioning.whole(first)?;
    (first != second && partitioning.whole(second) == Some(home)).then_some(home)
}
