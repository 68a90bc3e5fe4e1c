//! Commands that the history does not record, such as WAIT and large values, and what happens with
//! their replies.

use driftless_core::resp::{Value, decode};

use crate::check::watch_guarantees::ChangesRequest;
use crate::check::{Moment, OperationId};
use crate::connections::Clients;
use crate::connections::client::role;
use crate::coverage::Situation;
use crate::hardware::queue::Time;
use crate::workload::mixed::Mixed;
use crate::workload::mixed::collections::use_collection;
use crate::workload::mixed::scripts::wants_script;
use crate::workload::mixed::transactions::send_transaction;
use crate::workload::subscribers::publish;

/// How to handle the reply to a command that the history does not record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnReply {
    /// Nothing.
    Nothing,
    /// Check the number of replicas that have the client's writes.
    Replicas,
    /// Check the changes that it lists.
    Changes(ChangesRequest),
    /// Count it, if many keys have changed.
    ManyKeys,
    /// The message with this number was published.
    Published(usize),
    /// The setting asks for events of keys.
    EventsBegun,
    /// From now on the client is logged in as this user, or as none.
    LoggedIn(Option<u8>),
    /// The client watches a counter.
    Watched,
    /// Set the watched counter to the next number.
    Counted,
    /// The counter has this number, if no other client has changed it.
    Executed(i64),
    /// Check the keys that are written together.
    Together,
    /// The client has the lock with this token, if no other has it.
    Locked(usize),
    /// Count it, if the script has passed its limit.
    Undone,
    /// Check the number of items in the reply.
    Items,
    /// Check the deadline of a field that was just set.
    FieldSet,
    /// Check the reply to the command on a journal that has this number.
    Journal(usize),
}

impl Mixed {
    /// Sends such a command, if it is time for one.
    pub(super) fn send_other_command(&mut self, client: usize, clients: &mut Clients<'_>) -> bool {
        if clients.connections[client].has(role::WATCHES) {
            self.watch(client, clients);
            return true;
        }
        if clients.options.workload.subscribers > 0 && clients.machines.rngs.channels.chance(1, 4) {
            publish(client, clients);
            return true;
        }
        if wants_script(clients) {
            self.use_scripts(client, clients);
            return true;
        }
        let collections = clients.options.workload.collections;
        if collections > 0 && clients.machines.rngs.collections.chance(collections, 100) {
            use_collection(client, clients);
            return true;
        }
        let waits = clients.options.workload.waits;
        let asks = waits > 0 && clients.machines.rngs.extras.chance(waits, 100);
        if asks {
            send_wait(client, clients);
            return true;
        }
        let transactions = clients.options.workload.transactions;
        // A user may lack the right to MULTI. The commands behind it would then run at once.
        let transacts = transactions > 0
            && clients.connections[client].user.is_none()
            && clients.machines.rngs.extras.chance(transactions, 100);
        if transacts {
            send_transaction(client, clients);
        }
        transacts
    }
}

/// Sends WAIT or WAITAOF. The timeout is shorter than the client's timeout.
pub(crate) fn send_wait(client: usize, clients: &mut Clients<'_>) {
    let rng = &mut clients.machines.rngs.extras;
    let replicas = rng.up_to(clients.options.factor as u64).to_string();
    let longest = [5, 50, 500][rng.up_to(2) as usize];
    let timeout = rng.between(1, longest).to_string();
    let replicas = replicas.as_bytes();
    let timeout = timeout.as_bytes();
    let parts: &[&[u8]] = if rng.chance(1, 4) {
        &[b"WAITAOF", b"1", replicas, timeout]
    } else {
        &[b"WAIT", replicas, timeout]
    };
    clients.send_unrecorded(client, parts, OnReply::Replicas);
}

pub(super) fn check_wait(client: usize, since: Time, reply: &[u8], clients: &mut Clients<'_>) {
    let count = match decode(reply) {
        Ok(Some((Value::Integer(count), _))) => count,
        Ok(Some((Value::Array(mut parts), _))) => match (parts.next(), parts.next()) {
            (Some(Value::Integer(_)), Some(Value::Integer(count))) => count,
            _ => return,
        },
        _ => return,
    };
    let at = Moment(clients.machines.now);
    let since = Moment(since);
    if clients.checkers.waited(at, client as u32, since, count) {
        clients.counts.coverage.reach(Situation::WaitReplied);
    }
}

/// Creates, changes or reads a large value.
pub(super) fn send_large_value(client: usize, clients: &mut Clients<'_>) {
    let max = clients.options.workload.large_bytes;
    let rng = &mut clients.machines.rngs.workload;
    let name = format!("l{}", rng.up_to(1));
    let byte = rng.up_to(max);
    let offset = byte.to_string();
    let bit = (8 * byte).to_string();
    let value = |part: u64| "v".repeat((max / part) as usize);
    let words: &[&str] = match rng.up_to(9) {
        0 | 1 => &["SETRANGE", &name, &offset, "x"],
        2 => &["SETBIT", &name, &bit, "1"],
        3 | 4 => &["SET", &name, &value(2)],
        5 => &["APPEND", &name, &value(20)],
        6 => &["GET", &name],
        7 => &["GETRANGE", &name, &offset, "-1"],
        8 => &["STRLEN", &name],
        _ => &["DEL", &name],
    };
    let parts: Vec<_> = words.iter().map(|word| word.as_bytes()).collect();
    clients.send_command(client, &parts, (OperationId(0), 0), words[..2].join(" "));
}
