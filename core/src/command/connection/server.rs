//! The other commands on the server: MONITOR, ROLE, SHUTDOWN, TIME, WAIT, and refused ones.

use crate::command::connection::backup::NOTHING_TO_SAVE;
use crate::command::connection::role::role;
use crate::command::connection::sync::{NO_REPLICATION, NO_STREAM, replconf, sync};
use crate::command::connection::{Caller, Effect, OPERATOR, container, help};
use crate::command::run::Run;
use crate::command::scope::Scope;
use crate::command::spec::category::{ADMIN as ADMINS, CONNECTION, DANGEROUS, KEYSPACE};
use crate::command::spec::flag::{
    ADMIN, ALLOW_BUSY, BLOCKING, FAST, LOADING, NO_ASYNC_LOADING, NO_MULTI, NOSCRIPT, STALE,
};
use crate::command::spec::{Argument, Spec};
use crate::resp::{Args, Reply, put_decimal};

const SAVED: Run = Run::Reply(|_, _, reply| reply.error(NOTHING_TO_SAVE));
const NOT_REDIS: Run = Run::Reply(|_, _, reply| reply.error(NO_REPLICATION));
const NO_PSYNC: Run = Run::Reply(|_, _, reply| reply.error(NO_STREAM));
const NO_SLEEP: Run = Run::Reply(|_, _, reply| {
    reply.error("ERR DEBUG SLEEP would stop the whole node: not allowed");
});

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    Spec::new("bgrewriteaof", 1, SAVED, ADMIN | NOSCRIPT | NO_ASYNC_LOADING).docs(
        "server",
        "1.0.0",
        "Not supported: nodes shorten the log automatically.",
        "O(1)",
    ),
    container("debug").docs(
        "server",
        "1.0.0",
        "A container for commands for debugging.",
        "Depends on subcommand.",
    ),
    help("debug|help", "server", "1.0.0"),
    Spec::new("debug|sleep", 3, NO_SLEEP, OPERATOR)
        .docs("server", "1.0.0", "Not supported: it would stop the whole node.", "O(1)")
        .arguments(&[Argument::double("seconds")]),
    container("memory").docs(
        "server",
        "4.0.0",
        "A container for commands on memory.",
        "Depends on subcommand.",
    ),
    help("memory|help", "server", "4.0.0"),
    Spec::new("monitor", 1, Run::Session(monitor), OPERATOR | NO_MULTI).docs(
        "server",
        "1.0.0",
        "Shows the commands that the clients of the node send.",
        "O(1)",
    ),
    container("object").docs(
        "generic",
        "2.2.3",
        "A container for commands on the storage of values.",
        "Depends on subcommand.",
    ),
    help("object|help", "generic", "6.2.0").categories(KEYSPACE),
    Spec::new("psync", -3, NO_PSYNC, ADMIN | NOSCRIPT | NO_ASYNC_LOADING | NO_MULTI).docs(
        "server",
        "2.8.0",
        "Not supported: the cluster has its own replication.",
        "",
    ),
    Spec::new("replconf", -1, Run::Reply(replconf), OPERATOR | ALLOW_BUSY).docs(
        "server",
        "3.0.0",
        "Prepares a SYNC for `redis-cli --rdb`, or an import by `driftless follow`.",
        "O(1)",
    ),
    Spec::new("replicaof", 3, NOT_REDIS, ADMIN | NOSCRIPT | STALE | NO_ASYNC_LOADING)
        .docs("server", "5.0.0", "Not supported: the cluster has its own replication.", "O(1)")
        .arguments(&[Argument::string("host"), Argument::integer("port")]),
    Spec::new("role", 1, Run::Reply(role), NOSCRIPT | LOADING | STALE | FAST)
        .categories(ADMINS | DANGEROUS)
        .docs("server", "2.8.12", "Returns the replication role of the server.", "O(1)"),
    Spec::new("shutdown", -1, Run::Session(shutdown), OPERATOR | NO_MULTI | ALLOW_BUSY)
        .docs("server", "1.0.0", "Stops the server.", "O(1)")
        .arguments(&[
            Argument::one_of(
                "save-selector",
                &[Argument::word("nosave", "NOSAVE"), Argument::word("save", "SAVE")],
            )
            .optional(),
            Argument::word("now", "NOW").optional(),
            Argument::word("force", "FORCE").optional(),
            Argument::word("abort", "ABORT").optional(),
        ]),
    Spec::new("slaveof", 3, NOT_REDIS, ADMIN | NOSCRIPT | STALE | NO_ASYNC_LOADING)
        .docs("server", "1.0.0", "Not supported: the cluster has its own replication.", "O(1)")
        .arguments(&[Argument::string("host"), Argument::integer("port")])
        .replaced("5.0.0", "`REPLICAOF`"),
    Spec::new("sync", 1, Run::Session(sync), ADMIN | NOSCRIPT | NO_ASYNC_LOADING | NO_MULTI).docs(
        "server",
        "1.0.0",
        "Sends an RDB file to `redis-cli --rdb`. Replicas are not supported.",
        "",
    ),
    Spec::new("time", 1, Run::Reply(time), LOADING | STALE | FAST)
        .tips(&["nondeterministic_output"])
        .docs("server", "2.6.0", "Returns the time: seconds and microseconds.", "O(1)"),
    Spec::new("wait", 3, Run::Engine, BLOCKING)
        .scope(Scope::Wait)
        .categories(CONNECTION)
        .tips(&["request_policy:all_shards", "response_policy:agg_min"])
        .docs("generic", "3.0.0", "Waits until replicas have the writes of the connection.", "O(1)")
        .arguments(&[Argument::integer("numreplicas"), Argument::integer("timeout")]),
    Spec::new("waitaof", 4, Run::Engine, BLOCKING)
        .scope(Scope::Wait)
        .categories(CONNECTION)
        .tips(&["request_policy:all_shards", "response_policy:agg_min"])
        .docs("generic", "7.2.0", "Waits until the writes of the connection are on disks.", "O(1)")
        .arguments(&[
            Argument::integer("numlocal"),
            Argument::integer("numreplicas"),
            Argument::integer("timeout"),
        ]),
];

/// MONITOR.
fn monitor(_: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) -> Effect {
    caller.connection.is_monitor = true;
    reply.ok();
    Effect::Monitor
}

/// SHUTDOWN [NOSAVE|SAVE] [NOW] [FORCE] [ABORT].
fn shutdown(args: &Args<'_>, _: &mut Caller<'_, '_>, reply: &mut Reply<'_>) -> Effect {
    let mut saves = 0;
    let mut now = false;
    let mut abort = false;
    for option in args.iter().skip(1) {
        match option.to_ascii_lowercase().as_slice() {
            b"save" | b"nosave" => saves += 1,
            b"now" => now = true,
            b"force" => {}
            b"abort" => abort = true,
            _ => saves = 2,
        }
    }
    if saves > 1 || (abort && args.len() > 2) {
        reply.error("ERR syntax error");
        return Effect::None;
    }
    if abort {
        reply.error("ERR No shutdown in progress.");
        return Effect::None;
    }
    Effect::Shutdown { now }
}

/// TIME: seconds and microseconds.
fn time(_: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let milliseconds = caller.now.wall.0;
    reply.array(2);
    for part in [milliseconds / 1_000, milliseconds % 1_000 * 1_000] {
        reply.bulk_with(|out| put_decimal(out, part));
    }
}
