//! Clients that use transactions: they count with WATCH, and write several keys together.

use driftless_core::resp::{Value, decode};

use crate::check::whole_transaction::{self, KEYS};
use crate::check::{Call, Kind, Reply};
use crate::connections::Clients;
use crate::connections::reply::Parsed;
use crate::coverage::Situation;
use crate::workload::mixed::other_commands::OnReply;
use crate::workload::mixed::strings::{ask_one, value};

/// Begins to count, or writes or reads several keys together.
pub(super) fn send_transaction(client: usize, clients: &mut Clients<'_>) {
    if is_counting(client, clients) {
        // EXEC would forget the watched key.
        return;
    }
    let counter = clients.machines.rngs.extras.up_to(1);
    let what = clients.machines.rngs.extras.up_to(9);
    match what {
        0..5 => watch_counter(client, format!("n{counter}"), clients),
        5..8 => write_together(client, clients),
        _ => read_together(client, what == 8, clients),
    }
}

/// Reads a counter that the client watches. The reply decides the next step.
fn watch_counter(client: usize, name: String, clients: &mut Clients<'_>) {
    clients.send_unrecorded(client, &[b"WATCH", name.as_bytes()], OnReply::Watched);
    ask_one(client, Kind::Get, &name, false, 0, clients);
    let pending = clients.connections[client].pending.back_mut();
    pending.expect("it was just sent").tag = Box::new(OnReply::Counted);
    clients.connections[client].transaction.counter = Some(name);
}

/// Whether a client watches a counter and has not sent EXEC.
pub(super) fn is_counting(client: usize, clients: &Clients<'_>) -> bool {
    clients.connections[client].transaction.counter.is_some()
}

/// The client watches the counter, unless the reply is an error.
pub(super) fn watched(client: usize, reply: &[u8], clients: &mut Clients<'_>) {
    if reply.starts_with(b"-") {
        clients.connections[client].transaction.counter = None;
    }
}

/// The client knows the counter, and sets it to the next number if no other client has.
pub(super) fn counted(client: usize, reply: &[u8], clients: &mut Clients<'_>) {
    let number = match decode(reply) {
        Ok(Some((Value::Null, _))) => Some(0),
        Ok(Some((Value::Bulk(text), _))) => {
            std::str::from_utf8(text).ok().and_then(|text| text.parse::<i64>().ok())
        }
        _ => None,
    };
    let name = clients.connections[client].transaction.counter.take();
    let Some((name, number)) = name.zip(number) else {
        return clients.send_untagged(client, &[b"UNWATCH"]);
    };
    let key = name.as_bytes();
    let sum = number + 1;
    clients.send_untagged(client, &[b"MULTI"]);
    let text = sum.to_string();
    clients.send_untagged(client, &[b"SET", key, text.as_bytes()]);
    let call = Call { kind: Kind::Increment, key, argument: &[], number: 1 };
    let first = clients.invoke(client, &call);
    clients.send_command(client, &[b"EXEC"], (first, 1), String::new());
    let pending = clients.connections[client].pending.back_mut();
    pending.expect("it was just sent").tag = Box::new(OnReply::Executed(sum));
}

/// The reply to EXEC as that of INCR: the new number, or a refusal if another client was
/// faster.
pub(crate) fn outcome_of_exec(sum: i64, reply: Parsed, clients: &mut Clients<'_>) -> Parsed {
    match reply {
        Parsed::Many(replies) if replies == [Reply::Ok] => Parsed::One(Reply::Integer(sum)),
        Parsed::Many(_) | Parsed::One(Reply::Nil) => {
            clients.counts.coverage.reach(Situation::WatchedKeyChanged);
            Parsed::One(Reply::Refused)
        }
        other @ Parsed::One(_) => other,
    }
}

fn write_together(client: usize, clients: &mut Clients<'_>) {
    let value = value(clients);
    clients.send_untagged(client, &[b"MULTI"]);
    for name in KEYS {
        clients.send_untagged(client, &[b"SET", name.as_bytes(), &value]);
    }
    clients.send_untagged(client, &[b"EXEC"]);
    clients.machines.pool.give(value);
}

fn read_together(client: usize, at_once: bool, clients: &mut Clients<'_>) {
    let [a, b, c] = KEYS.map(str::as_bytes);
    if at_once {
        return clients.send_unrecorded(client, &[b"MGET", a, b, c], OnReply::Together);
    }
    clients.send_untagged(client, &[b"MULTI"]);
    for name in [a, b, c] {
        clients.send_untagged(client, &[b"GET", name]);
    }
    clients.send_unrecorded(client, &[b"EXEC"], OnReply::Together);
}

/// A client has read the keys that are written together.
pub(super) fn read_whole(client: usize, reply: &[u8], clients: &mut Clients<'_>) {
    if let Some(what) = whole_transaction::judge(reply) {
        clients.report_violation(whole_transaction::NAME, format!("client {client}: {what}"));
    }
}
