//! Clients that write permanent keys and count them, in one partition or in all. No key there is
//! ever deleted.

use driftless_core::ring::Ack;

use crate::check::whole_reply::{self, KEYS, KeySet};
use crate::check::{Kind, Moment, OperationId, Reply};
use crate::connections::Clients;
use crate::connections::client::{Pending, Purpose};
use crate::connections::reply::Parsed;
use crate::coverage::Situation;
use crate::coverage::excuse::Excuse;
use crate::machines::findings::PERMANENT_PREFIX;
use crate::workload::mixed::Mixed;
use crate::workload::mixed::strings::ask_one;

/// The keyspace of the permanent keys, so that all keys in it can be counted.
const KEYSPACE: &[u8] = b"13";

impl Mixed {
    /// Writes and counts permanent keys, without waiting in between.
    pub(super) fn use_permanent_keys(&mut self, client: usize, clients: &mut Clients<'_>) {
        let rng = &mut clients.machines.rngs.lease_ends;
        let first = rng.up_to(KEYS - 3);
        let writes = rng.chance(1, 2);
        let later = first + rng.between(1, 2);
        let what = rng.up_to(7);
        let names: Vec<String> =
            (first..first + 3).map(|key| format!("{PERMANENT_PREFIX}{key}")).collect();
        let some = KeySet(0b111 << first);
        self.send_with_purpose(client, &[b"SELECT", KEYSPACE], Purpose::Select(true), clients);
        if writes {
            let name = format!("{PERMANENT_PREFIX}{later}");
            let write = Purpose::Write(KeySet(1 << later));
            self.send_with_purpose(client, &[b"SET", name.as_bytes(), b"x"], write, clients);
        }
        let known = self.whole_reply.written();
        let all = KeySet::ALL;
        let (name, keys): (&[u8], _) = match what {
            0 => (b"DBSIZE", all),
            1 => (b"KEYS", all),
            2 => (b"MSET", some),
            3 | 4 => (b"MGET", some),
            _ => (b"EXISTS", some),
        };
        let purpose = if what == 2 { Purpose::Write(some) } else { Purpose::Count(keys, known) };
        let mut parts = vec![name];
        match what {
            0 => {}
            1 => parts.push(b"k*"),
            2 => names.iter().for_each(|name| parts.extend([name.as_bytes(), b"x"])),
            _ => parts.extend(names.iter().map(String::as_bytes)),
        }
        if writes && what > 2 {
            clients.counts.coverage.reach(Situation::OneKeyInDoubt);
        }
        self.send_with_purpose(client, &parts, purpose, clients);
        self.send_with_purpose(client, &[b"SELECT", b"0"], Purpose::Select(false), clients);
    }

    fn send_with_purpose(
        &mut self,
        client: usize,
        parts: &[&[u8]],
        purpose: Purpose,
        clients: &mut Clients<'_>,
    ) {
        if let Purpose::Write(keys) = purpose {
            self.whole_reply.tries(keys);
        }
        clients.send_command(client, parts, (OperationId(0), 0), String::new());
        if let Some(pending) = clients.connections[client].pending.back_mut() {
            pending.purpose = Some(purpose);
        }
    }

    /// Checks the reply to a command about permanent keys.
    pub(crate) fn check_permanent_keys(
        &mut self,
        client: usize,
        pending: &Pending,
        response: &Parsed,
        clients: &mut Clients<'_>,
    ) {
        let Some(purpose) = pending.purpose else { return };
        let sent = Moment(pending.since);
        let now = Moment(clients.machines.now);
        let lasts = clients.ack_of(client) != Ack::Local;
        let own = &mut clients.connections[client].permanent_keys;
        let count = match (purpose, response) {
            (Purpose::Select(there), response) => {
                own.there = there && *response == Parsed::One(Reply::Ok);
                return;
            }
            (Purpose::Write(keys), Parsed::One(Reply::Ok)) if own.there && lasts => {
                own.wrote = own.wrote.or(keys);
                return self.whole_reply.acknowledged(keys, (sent, now));
            }
            (Purpose::Count(..), Parsed::One(Reply::Integer(count))) => count.unsigned_abs(),
            (Purpose::Count(..), Parsed::Many(replies)) => {
                replies.iter().filter(|reply| **reply != Reply::Nil).count() as u64
            }
            _ => return,
        };
        let (Purpose::Count(keys, known), true) = (purpose, own.there) else { return };
        // Answers keep the order of commands: what the client has written by now came before this
        // count.
        let before = known.or(own.wrote);
        if self.whole_reply.judge(keys, before, count).is_none() {
            return;
        }
        let kept = self.whole_reply.kept(PERMANENT_PREFIX, sent, clients.checkers.losses());
        match self.whole_reply.judge(keys, before.and(kept), count) {
            Some(what) => clients.report_violation(whole_reply::NAME, what),
            None => Excuse::LostWrite.count(),
        }
    }
}

/// Decides whether the next command of a client is about permanent keys.
pub(super) fn wants_permanent_keys(client: usize, clients: &mut Clients<'_>) -> bool {
    let state = &clients.connections[client];
    // In cluster mode, and with stale reads, a reply may cover only some of the keys.
    let sees_all = !state.read_only && !state.in_cluster_mode;
    let permanent_keys = clients.options.workload.permanent_keys;
    sees_all && permanent_keys > 0 && clients.machines.rngs.lease_ends.chance(permanent_keys, 100)
}

/// Writes one of several keys that it is about to read, but not the first.
pub(super) fn write_one_of(client: usize, names: &[String], clients: &mut Clients<'_>) {
    if clients.options.workload.permanent_keys > 0 && clients.machines.rngs.lease_ends.chance(1, 2)
    {
        let later = clients.machines.rngs.lease_ends.between(1, names.len() as u64 - 1) as usize;
        clients.counts.coverage.reach(Situation::OneKeyInDoubt);
        ask_one(client, Kind::Set, &names[later], true, 0, clients);
    }
}
