//! Planted bugs in the writes of the log.

use alloc::vec::Vec;

use crate::config::{Bug, planted};
use crate::store::Store;
use crate::time::WallTime;

/// Changes the write that begins at `start` as `bug` demands. Does nothing in normal builds.
pub fn spoil(op: &mut Vec<u8>, start: usize, bug: Bug, wall: WallTime, store: &Store) {
    if planted!(SpanFromWallClock, bug) {
        span_from_wall_clock(op, start, wall);
    }
    if planted!(WatchedComparedOnArrival, bug) {
        compare_watched(op, start, wall, store);
    }
    if planted!(IdFromLeadersClock, bug) {
        id_from_wall_clock(op, start, wall);
    }
}

#[cfg(not(feature = "planted"))]
fn id_from_wall_clock(_: &mut Vec<u8>, _: usize, _: WallTime) {}

/// Replaces the `*` of XADD with the millisecond of the leader's wall clock.
#[cfg(feature = "planted")]
fn id_from_wall_clock(op: &mut Vec<u8>, start: usize, wall: WallTime) {
    use crate::command::operation::{command_of, encode};
    use crate::resp::ArgsBuffer;

    let encoded = op[start..].to_vec();
    let id = alloc::format!("{}-*", wall.0);
    let Some(command) = command_of(&encoded).filter(|it| it.spec.name == "xadd") else { return };
    let mut places = ArgsBuffer::default();
    let mut buffer = ArgsBuffer::default();
    let mut bytes = Vec::new();
    let args = command.args(&mut places).expect("it was just encoded");
    let words: Vec<&[u8]> =
        args.iter().map(|it| if it == b"*" { id.as_bytes() } else { it }).collect();
    op.truncate(start);
    encode(command.spec, command.keyspace, &buffer.compose(&mut bytes, &words), op);
}

#[cfg(not(feature = "planted"))]
fn compare_watched(_: &mut Vec<u8>, _: usize, _: WallTime, _: &Store) {}

/// Lets EXEC forget its watched keys if they have not changed yet.
#[cfg(feature = "planted")]
fn compare_watched(op: &mut Vec<u8>, start: usize, wall: WallTime, store: &Store) {
    if let Some(write) = part_of_transaction(&op[start..], |transaction| {
        transaction.is_current(store, wall).then_some(transaction.commands.len())
    }) {
        op.truncate(start);
        op.extend_from_slice(&write);
    }
}

/// The first half of a transaction that watches no keys.
#[cfg(feature = "planted")]
pub fn half_of(op: &[u8]) -> Option<Vec<u8>> {
    part_of_transaction(op, |transaction| {
        let whole = transaction.commands.len();
        (transaction.watched.is_empty() && whole > 1).then_some(whole / 2)
    })
}

/// Nothing in normal builds.
#[cfg(not(feature = "planted"))]
pub fn half_of(_: &[u8]) -> Option<Vec<u8>> {
    None
}

/// A transaction with as many of its commands as `count` says, and without watched keys.
#[cfg(feature = "planted")]
fn part_of_transaction(
    op: &[u8],
    count: impl FnOnce(&crate::command::transaction::Transaction<'_>) -> Option<usize>,
) -> Option<Vec<u8>> {
    use crate::command::operation::{command_of, encode};
    use crate::command::scope::Scope;
    use crate::command::transaction::{Collected, Transaction};
    use crate::resp::ArgsBuffer;

    let command = command_of(op).filter(|command| command.spec.scope == Scope::Exec)?;
    let mut places = ArgsBuffer::default();
    let transaction = Transaction::parse(&command.args(&mut places).ok()?).ok()?;
    let count = count(&transaction)?;
    let mut part = Collected::default();
    for queued in &transaction.commands[..count] {
        part.add(queued.keyspace, &queued.args);
    }
    let part = part.finish();
    let mut buffer = ArgsBuffer::default();
    let mut write = Vec::new();
    encode(command.spec, command.keyspace, &buffer.decode(&part).ok()?, &mut write);
    Some(write)
}

#[cfg(not(feature = "planted"))]
fn span_from_wall_clock(_: &mut Vec<u8>, _: usize, _: WallTime) {}

/// Replaces a time to live with a moment that counts from the wall clock of the leader.
#[cfg(feature = "planted")]
fn span_from_wall_clock(op: &mut Vec<u8>, start: usize, wall: WallTime) {
    use alloc::string::ToString as _;

    use crate::command::expiry::Unit;
    use crate::command::numbers::parse_integer;
    use crate::command::operation::{command_of, encode};
    use crate::command::table::lookup;
    use crate::resp::ArgsBuffer;

    let encoded = op.split_off(start);
    let command = command_of(&encoded).expect("a client's command was just encoded");
    let mut buffer = ArgsBuffer::default();
    let args = command.args(&mut buffer).expect("it was just encoded");
    let mut words: Vec<Vec<u8>> = args.iter().map(<[u8]>::to_vec).collect();
    let moment = |unit: Unit, number: &[u8]| {
        let end = parse_integer(number).and_then(|number| unit.end(number));
        end.expect("the arguments were checked").deadline(wall).0.to_string().into_bytes()
    };
    let mut spec = command.spec;
    let name = command.spec.name;
    match name {
        "expire" | "pexpire" => {
            let unit = if name == "expire" { Unit::Seconds } else { Unit::Millis };
            words[2] = moment(unit, &words[2]);
            spec = lookup(b"pexpireat").expect("it is a command");
        }
        "setex" | "psetex" => {
            let unit = if name == "setex" { Unit::Seconds } else { Unit::Millis };
            let end = moment(unit, &words.remove(2));
            words.extend([b"PXAT".to_vec(), end]);
            spec = lookup(b"set").expect("it is a command");
        }
        "set" | "getex" => {
            let first = if name == "set" { 3 } else { 2 };
            for at in first..words.len() - 1 {
                if let Some(unit) = Unit::of_option(&words[at]) {
                    words[at + 1] = moment(unit, &words[at + 1]);
                    words[at] = b"PXAT".to_vec();
                }
            }
        }
        _ => {}
    }
    let words: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
    let mut buffer = ArgsBuffer::default();
    let mut bytes = Vec::new();
    encode(spec, command.keyspace, &buffer.compose(&mut bytes, &words), op);
}
