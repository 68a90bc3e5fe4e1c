//! A node that reaches no filled replica *stands in* with its own, and hands the writes over later.
//!
//! **Invariant: a stand-in never calls a key missing that it does not know.**

use crate::command::{self, Scope, Spec};
use crate::context::{Context, Request, always_replies_ok};
use crate::crdt::Crdt;
use crate::ids::Keyspace;
use crate::resp::Args;
use crate::ring::{NodeRole, State};

/// Whether this node may hold records outside its rows. A gateway holds none, and a draining node
/// is about to stop.
pub(super) fn may_stand_in(context: &Context<'_>) -> bool {
    context.ring.member(context.config.node).is_some_and(|(member, state)| {
        member.role != NodeRole::Gateway && matches!(state, State::In | State::Away)
    })
}

/// Whether a stand-in with these records can run a command.
pub(super) fn can_run(request: &Request<'_>, records: Option<&Crdt>) -> bool {
    let can_run = |spec, keyspace, args: &Args<'_>| {
        replaces(spec, args) || records.is_some_and(|crdt| knows_keys(crdt, spec, keyspace, args))
    };
    if request.spec.scope != Scope::Exec {
        return can_run(request.spec, request.keyspace, &request.args);
    }
    command::queued_in(&request.args)
        .is_ok_and(|all| all.iter().all(|it| can_run(it.spec, it.keyspace, &it.args)))
}

/// Whether a write has the same effect, whatever its keys held.
fn replaces(spec: &Spec, args: &Args<'_>) -> bool {
    always_replies_ok(spec, args) || matches!(spec.name, "del" | "unlink" | "flushdb" | "flushall")
}

/// Whether each key of a command has a floor. No older record counts below one (R5).
fn knows_keys(crdt: &Crdt, spec: &Spec, keyspace: Keyspace, args: &Args<'_>) -> bool {
    let names_all = !spec.keys.is_empty() && command::patterns(spec, args).is_empty();
    names_all && command::keys_of(spec, args, keyspace).all(|key| crdt.has_floor(key))
}
