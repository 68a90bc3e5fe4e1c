//! The commands that a consensus partition refuses because it has closed one of their keyspaces.

use crate::command::keyspaces::{crosses_keyspaces, keyspaces_of};
use crate::command::scope::Scope;
use crate::command::spec::Spec;
use crate::command::table::CommandId;
use crate::command::transaction::{Transaction, may_join};
use crate::ids::Keyspace;
use crate::placement::KeyspaceSet;
use crate::resp::Args;
use crate::store::Store;

/// The reply to such a command.
pub(crate) const CLOSED: &str = "TRYAGAIN The keyspace changes its kind; nothing was done";

/// These ask all partitions, whichever keyspace their client has selected.
const OF_NO_KEYSPACE: [CommandId; 2] =
    [CommandId::named("flushall"), CommandId::named("config|setshared")];

/// Whether a command uses a keyspace that a store has closed.
#[inline]
pub(crate) fn meets_closed(
    spec: &Spec,
    keyspace: Keyspace,
    args: &Args<'_>,
    store: &Store,
) -> bool {
    // A closed keyspace is empty, so most commands need no look at the list.
    store.may_have_closed()
        && (store.len(keyspace) == 0 || spec.scope == Scope::Exec || crosses_keyspaces(spec))
        && uses_any(spec, keyspace, args, store.closed().1)
}

#[cold]
fn uses_any(spec: &Spec, keyspace: Keyspace, args: &Args<'_>, closed: KeyspaceSet) -> bool {
    if spec.scope == Scope::Exec {
        return Transaction::parse(args).is_ok_and(|Transaction { watched, commands, .. }| {
            watched.iter().any(|(key, _)| closed.has(key.keyspace))
                || commands.iter().any(|it| uses_any(it.spec, it.keyspace, &it.args, closed))
        });
    }
    let mut keyspaces = keyspaces_of(spec, args, keyspace);
    may_join(spec) && !OF_NO_KEYSPACE.contains(&spec.id) && keyspaces.any(|it| closed.has(it))
}
