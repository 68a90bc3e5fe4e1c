//! SLOWLOG: the latest commands that took long.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::command::connection::{
    Caller, Connection, Effect, OPERATOR, container, help, integer, unknown_or_arity,
};
use crate::command::run::Run;
use crate::command::spec::{Argument, Spec};
use crate::resp::{Args, Proto, Reply};
use crate::time::{Span, WallTime};

/// The slow commands of a node.
#[derive(Debug, Default)]
pub struct SlowLog {
    /// The encoded entries with their numbers, newest first.
    entries: VecDeque<(u64, Vec<u8>)>,
    next: u64,
}

impl SlowLog {
    /// A log without entries.
    pub(crate) const fn new() -> Self {
        Self { entries: VecDeque::new(), next: 0 }
    }

    /// Encodes an entry, except for its number. `words` is the encoded array of its arguments.
    pub(crate) fn entry(at: WallTime, took: Span, words: &[u8], client: &Connection) -> Vec<u8> {
        let mut bytes = Vec::new();
        let mut reply = Reply::new(&mut bytes, Proto::Resp2);
        reply.count(at.0 / 1_000);
        reply.count(took.0 / 1_000);
        reply.raw(words);
        reply.bulk(client.address_or_unknown().as_bytes());
        reply.bulk(&client.name[..client.name.len().min(NAME_BYTES)]);
        bytes
    }

    /// Adds an entry.
    pub(crate) fn add(&mut self, entry: &[u8]) {
        self.entries.push_front((self.next, entry.to_vec()));
        self.next += 1;
    }

    /// Keeps only the newest entries.
    pub(crate) fn truncate(&mut self, max: usize) {
        self.entries.truncate(max);
    }
}

/// The bytes of a client's name in an entry.
const NAME_BYTES: usize = 128;
/// The entries that SLOWLOG GET returns without a count.
const USUAL_COUNT: i64 = 10;

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    container("slowlog").docs(
        "server",
        "2.2.12",
        "A container for commands on the slow log.",
        "Depends on subcommand.",
    ),
    Spec::new("slowlog|get", -2, Run::Reply(get), OPERATOR)
        .tips(&["request_policy:all_nodes", "nondeterministic_output"])
        .docs(
            "server",
            "2.2.12",
            "Returns the latest slow commands of the node.",
            "O(N) where N is the number of entries.",
        )
        .arguments(&[Argument::integer("count").optional()]),
    help("slowlog|help", "server", "6.2.0"),
    Spec::new("slowlog|len", 2, Run::Reply(len), OPERATOR)
        .tips(&["request_policy:all_nodes", "response_policy:agg_sum", "nondeterministic_output"])
        .docs("server", "2.2.12", "Returns the number of entries in the slow log.", "O(1)"),
    Spec::new("slowlog|reset", 2, Run::Session(reset), OPERATOR)
        .tips(&["request_policy:all_nodes", "response_policy:all_succeeded"])
        .docs(
            "server",
            "2.2.12",
            "Empties the slow log.",
            "O(N) where N is the number of entries.",
        ),
];

/// SLOWLOG GET [count].
fn get(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    if args.len() > 3 {
        return unknown_or_arity(args, reply);
    }
    let Some(count @ -1..) = args.get(2).map_or(Some(USUAL_COUNT), integer) else {
        return reply.error("ERR count should be greater than or equal to -1");
    };
    let entries = caller.facts.slow_log.entries.iter();
    let entries = entries.take(usize::try_from(count).unwrap_or(usize::MAX));
    reply.array(entries.len());
    for (number, entry) in entries {
        reply.array(6);
        reply.count(*number);
        reply.raw(entry);
    }
}

/// SLOWLOG LEN.
fn len(_: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    reply.count(caller.facts.slow_log.entries.len() as u64);
}

/// SLOWLOG RESET.
fn reset(_: &Args<'_>, _: &mut Caller<'_, '_>, reply: &mut Reply<'_>) -> Effect {
    reply.ok();
    Effect::ResetSlowLog
}
