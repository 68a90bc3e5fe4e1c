//! The usual workload: commands on a few contended strings, which the history records.

use driftless_core::Span;

use crate::check::{Call, Kind, Moment, OperationId, token};
use crate::fault::Fault;
use crate::world::World;
use crate::world::faults::memory_corruption::CORRUPTIBLE;

impl World {
    /// Sends a command, or several.
    pub(super) fn ask(&mut self, client: usize) {
        if self.send_other_command(client) {
            return;
        }
        let workload = &self.options.workload;
        let chance = &mut self.chances.workload;
        if workload.users > 0 && chance.chance(workload.users, 100) {
            return self.send_user_command(client);
        }
        if self.options.may(Fault::MemoryCorruption) && chance.chance(1, 20) {
            // These keys are written once and never read: wrong values of them do not disturb the
            // history.
            let name = format!("{CORRUPTIBLE}{}", self.tokens);
            return self.ask_one(client, Kind::Set, &name, true, 0);
        }
        if workload.large_bytes > 0 && chance.chance(1, 20) {
            return self.send_large_value(client);
        }
        if workload.mixed_commands {
            // The history could not explain a key that FLUSHALL or an eviction removes.
            let words: &[&[u8]] =
                if chance.chance(1, 2) { &[b"INCR", b"n"] } else { &[b"GET", b"n"] };
            return self.send_command(client, words, (OperationId(0), 0), String::new());
        }
        if self.wants_journal() {
            return self.use_journal(client);
        }
        if self.wants_permanent_keys(client) {
            return self.use_permanent_keys(client);
        }
        let (workload, chance) = (&self.options.workload, &mut self.chances.workload);
        let key = chance.up_to(workload.keys - 1);
        let reading = chance.chance(workload.reads, 100);
        let (multi, expiring) = (workload.multi, workload.expiring);
        if chance.chance(multi, 100) {
            return self.ask_many(client, key, reading);
        }
        let dice = chance.up_to(99);
        if chance.chance(expiring, 100) {
            let name = format!("e{key}");
            let longest = [200, 400, 4_000, 60_000, 3_600_000][chance.up_to(4) as usize];
            let milliseconds = chance.between(20, longest) as i64;
            return match (reading, dice) {
                (true, _) => self.ask_one(client, Kind::Get, &name, false, 0),
                (_, 0..35) => self.ask_one(client, Kind::SetExpiring, &name, true, milliseconds),
                (_, 35..75) => self.ask_one(client, Kind::Lock, &name, true, milliseconds),
                (_, 75..88) => self.ask_one(client, Kind::Expire, &name, false, milliseconds),
                _ => self.ask_one(client, Kind::Set, &name, true, 0),
            };
        }
        let counting = chance.chance(1, 4);
        let name = format!("{}{key}", if counting { 'c' } else { 's' });
        match (reading, counting, dice) {
            (true, ..) => self.ask_one(client, Kind::Get, &name, false, 0),
            (_, true, 0..90) => self.ask_one(client, Kind::Increment, &name, false, 1),
            (_, false, 0..45) => self.ask_one(client, Kind::Set, &name, true, 0),
            (_, false, 45..60) => self.ask_one(client, Kind::Append, &name, true, 0),
            (_, false, 60..75) => self.ask_one(client, Kind::GetSet, &name, true, 0),
            (_, false, 75..88) => self.ask_one(client, Kind::SetIfAbsent, &name, true, 0),
            _ => self.ask_one(client, Kind::Delete, &name, true, 0),
        }
    }

    pub(in crate::world) fn ask_one(
        &mut self,
        client: usize,
        kind: Kind,
        key: &str,
        valued: bool,
        number: i64,
    ) {
        let value = if valued { self.value() } else { Vec::new() };
        let digits = number.to_string();
        let mut kind = kind;
        let number = self.allow_stale(client, &mut kind, number);
        let call = Call { kind, key: key.as_bytes(), argument: &value, number };
        let first = self.invoke(client, &call);
        let (key, digits) = (key.as_bytes(), digits.as_bytes());
        // A second key, which never exists, makes each DEL unique in the log.
        let never =
            if kind == Kind::Delete { [b"{", key, b"}", &value].concat() } else { Vec::new() };
        let parts: &[&[u8]] = match kind {
            Kind::Get | Kind::GetStale => &[b"GET", key],
            Kind::Set => &[b"SET", key, &value],
            Kind::SetExpiring => &[b"SET", key, &value, b"PX", digits],
            Kind::Lock => &[b"SET", key, &value, b"NX", b"PX", digits],
            Kind::Expire => &[b"PEXPIRE", key, digits],
            Kind::Delete => &[b"DEL", key, &never],
            Kind::SetIfAbsent => &[b"SETNX", key, &value],
            Kind::GetSet => &[b"GETSET", key, &value],
            Kind::Increment => &[b"INCRBY", key, digits],
            Kind::Append => &[b"APPEND", key, &value],
        };
        if self.wants_script() {
            self.send_in_script(client, parts, (first, 1));
        } else {
            self.send_command(client, parts, (first, 1), String::new());
        }
        self.pool.give(value);
    }

    /// Sends MGET or MSET. The history has one operation for each key.
    fn ask_many(&mut self, client: usize, key: u64, reading: bool) {
        let names: Vec<_> = (key..=key + 2).map(|key| format!("s{key}")).collect();
        if reading {
            self.write_one_of(client, &names);
        }
        let mut values = Vec::new();
        let mut parts: Vec<&[u8]> = vec![if reading { b"MGET" } else { b"MSET" }];
        let mut first = None;
        for name in &names {
            let value = if reading { Vec::new() } else { self.value() };
            let mut kind = if reading { Kind::Get } else { Kind::Set };
            let number = self.allow_stale(client, &mut kind, 0);
            let call = Call { kind, key: name.as_bytes(), argument: &value, number };
            first = Some(first.unwrap_or(self.invoke(client, &call)));
            values.push(value);
        }
        for (name, value) in names.iter().zip(&values) {
            parts.push(name.as_bytes());
            if !reading {
                parts.push(value);
            }
        }
        let operations = (first.expect("there are names"), names.len() as u32);
        self.send_command(client, &parts, operations, String::new());
    }

    /// Turns a read of a READONLY client into a stale one. Its number is the largest staleness in
    /// nanoseconds, as measured by the slowest possible clock.
    pub(super) fn allow_stale(&self, client: usize, kind: &mut Kind, number: i64) -> i64 {
        match self.staleness(client) {
            Some(bound) if *kind == Kind::Get => {
                *kind = Kind::GetStale;
                bound.0.cast_signed()
            }
            _ => number,
        }
    }

    /// The largest staleness that a client accepts, if it accepts stale reads.
    pub(super) fn staleness(&self, client: usize) -> Option<Span> {
        let bound = self.options.timing.max_staleness.0;
        let slowest = 1_000_000 - self.options.clocks.ppm.max(self.options.clocks.fault_ppm);
        let allow_stale = self.clients[client].read_only && bound > 0;
        allow_stale.then(|| Span(bound * 1_000_000 / slowest + 1))
    }

    /// A value that is unique in the whole run.
    pub(super) fn value(&mut self) -> Vec<u8> {
        let mut value = self.pool.take();
        value.extend_from_slice(&token(self.tokens));
        self.tokens += 1;
        let more = self.chances.workload.up_to(self.options.workload.value_bytes);
        value.resize(value.len() + more as usize, b'x');
        value
    }

    pub(super) fn invoke(&mut self, client: usize, call: &Call<'_>) -> OperationId {
        self.checkers.invoked(Moment(self.now), client as u32, call)
    }
}
