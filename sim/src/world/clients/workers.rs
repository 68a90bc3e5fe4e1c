//! Clients that use lists as queues: some push elements, others wait for them.

use std::collections::BTreeSet;

use driftless_core::resp::{Value, decode};
use driftless_core::store::{Content, Kind};
use driftless_core::{Key, Keyspace};

use super::other_commands::OnAnswer;
use crate::check::{OperationId, liveness, popped};
use crate::coverage::Situation;
use crate::queue::{MS, SECOND};
use crate::world::{SimEvent, World};

/// The lists. They are in one partition.
const LISTS: [&str; 2] = ["{q}0", "{q}1"];
/// A list in the same partition that stays empty until the end.
const LAST: &str = "{q}2";
/// Number of clients that wait for its elements.
const LAST_WAITERS: usize = 3;
/// A list that may become [`LAST`].
const OTHER: &str = "{q}3";

impl World {
    /// Makes a client a worker.
    pub(in crate::world) fn start_working(&mut self, client: usize) {
        let state = &mut self.clients[client];
        (state.works, state.in_cluster_mode, state.read_only) = (true, false, false);
    }

    /// A worker acts. Sometimes it disconnects while it waits.
    pub(super) fn worker_acts(&mut self, client: usize) {
        let now = self.now;
        if let Some(since) = self.clients[client].oldest_pending() {
            let late = now >= since + self.options.workload.patience;
            if !self.waits_until_end(client)
                && (late || (!self.settling && self.chances.queues.chance(1, 20)))
            {
                self.disconnect_client(client);
            }
        } else if self.settling {
            return;
        } else if self.connection(client).is_some() {
            self.use_queue(client);
        } else if now >= self.quiet_until {
            let node = self.chances.queues.up_to(self.nodes.len() as u64 - 1) as usize;
            let machine = &self.nodes[node];
            if machine.up && !machine.retiring && !machine.abandoned {
                self.connect(client, node);
            }
        }
        let pause = self.chances.queues.between(1, 40) * MS;
        self.queue.push(now + pause, SimEvent::Client { client: client as u32 });
    }

    fn use_queue(&mut self, client: usize) {
        if self.options.workload.stream {
            return self.use_stream(client);
        }
        if client + LAST_WAITERS >= self.clients.len() {
            // The last workers do nothing else.
            let parts: [&[u8]; 3] = [b"BLPOP", LAST.as_bytes(), b"0"];
            return self.send_unrecorded(client, &parts, OnAnswer::Woken);
        }
        let chance = &mut self.chances.queues;
        let list = LISTS[chance.up_to(1) as usize].as_bytes();
        if chance.chance(1, 2) {
            let number = self.popped.sent();
            let text = number.to_string();
            let parts: [&[u8]; 3] = [b"RPUSH", list, text.as_bytes()];
            self.send_unrecorded(client, &parts, OnAnswer::Pushed(number));
            // The leader holds these back while the push wakes a client.
            let parts: &[&[u8]] = match self.chances.queues.up_to(3) {
                0 => &[b"LLEN", list],
                1 => &[b"RPOPLPUSH", list, LISTS[0].as_bytes()],
                _ => return,
            };
            return self.send_unrecorded(client, parts, OnAnswer::Nothing);
        }
        let timeout: &[u8] = [b"0.002".as_slice(), b"0.05", b"1"][chance.up_to(2) as usize];
        let [one, two] = LISTS.map(str::as_bytes);
        let parts: &[&[u8]] = match chance.up_to(3) {
            0 => &[b"BRPOP", one, two, timeout],
            1 => &[b"BLMPOP", timeout, b"2", two, one, b"LEFT"],
            _ => &[b"BLPOP", one, two, timeout],
        };
        self.send_unrecorded(client, parts, OnAnswer::Popped);
    }

    /// A worker gets the answer to a command that waits for an element.
    pub(super) fn take_element(&mut self, client: usize, answer: &[u8]) {
        let Ok(Some((Value::Array(mut parts), _))) = decode(answer) else { return };
        let element = match (parts.next(), parts.next()) {
            (_, Some(Value::Array(mut elements))) => elements.next(),
            (_, element) => element,
        };
        let Some(Value::Bulk(text)) = element else { return };
        let number = str::from_utf8(text).ok().and_then(|text| text.parse().ok());
        let taken = number.map_or(Ok(()), |number| self.popped.taken(client, number));
        match taken {
            Ok(()) => self.counts.coverage.reach(Situation::ElementTaken),
            Err(what) => self.report_violation(popped::NAME, what),
        }
    }

    /// Whether a client waits for the element that it gets at the end, at a node that still runs.
    pub(in crate::world) fn waits_until_end(&self, client: usize) -> bool {
        let state = &self.clients[client];
        let machine = &self.nodes[self.place_of(client).0];
        state.connected_to(machine.boot)
            && machine.up
            && !machine.abandoned
            && self
                .next_on_answer(client)
                .is_some_and(|(on_answer, _)| on_answer == OnAnswer::Woken)
    }

    /// Each client that still waits gets an element now, however many messages were lost while it
    /// waited.
    fn wake_workers(&mut self, pusher: usize, node: usize) {
        let waiting: Vec<usize> =
            (0..self.clients.len()).filter(|client| self.waits_until_end(*client)).collect();
        if waiting.is_empty() || !self.connect(pusher, node) {
            return;
        }
        let renames = self.chances.queues.chance(1, 2);
        let (list, last) = (if renames { OTHER } else { LAST }.as_bytes(), LAST.as_bytes());
        let mut parts: Vec<&[u8]> = vec![b"RPUSH", list];
        parts.extend(waiting.iter().map(|_| b"x".as_slice()));
        self.insist(pusher, |world| {
            if world.has_scripts() {
                world.send_in_script(pusher, &parts, (OperationId(0), 0));
            } else {
                world.send_unrecorded(pusher, &parts, OnAnswer::Nothing);
            }
        });
        if renames && self.connection(pusher).is_some() {
            self.send_unrecorded(pusher, &[b"RENAME", list, last], OnAnswer::Nothing);
        }
        let forgotten =
            |world: &Self| waiting.iter().find(|client| world.waits_until_end(**client));
        self.run_while(self.now + 2 * SECOND, |world| forgotten(world).is_none());
        // A node that begins a new life closes its connections, so the push may be lost.
        let has_pushed = self.violation().is_none() && self.connection(pusher).is_some();
        if let Some(client) = forgotten(self).filter(|_| has_pushed) {
            let what =
                format!("client {client} waits for an element, and its leader has forgotten");
            self.report_violation(liveness::LIVENESS, what);
        }
    }

    /// Once the cluster has settled, no element is missing, and a waiting client still gets one.
    pub(in crate::world) fn check_queues(&mut self) {
        if self.options.workload.stream {
            return self.check_stream();
        }
        let workers: Vec<usize> =
            (0..self.clients.len()).filter(|client| self.clients[*client].works).collect();
        let Some(&worker) = workers.first() else { return };
        let partition = self.partitioning().partition_of(LISTS[0].as_bytes());
        if self.violation().is_some() || self.checkers.keeps_wrong_keys(partition) {
            return;
        }
        // Elements that were taken for disconnected clients may still return to their lists.
        self.run_until(self.now + SECOND / 2);
        self.run_while(self.now + 5 * SECOND, |world| world.missing_element().is_none());
        if let Some(what) = self.missing_element() {
            return self.report_violation(popped::NAME, what);
        }
        let core: Vec<usize> = self.core().collect();
        let (waits, pushes) = (core[0], core[core.len() - 1]);
        // A large write that was lost before the heal is repeated late, though its client is gone.
        let thread = self.engine_of(partition);
        self.run_while(self.now + self.options.phases.settle, |world| {
            let engine = |node: usize| world.nodes[node].threads[thread].engine.as_ref();
            !world.core().filter_map(engine).any(|engine| engine.forwards(partition))
        });
        let other = self.add_client();
        self.start_working(other);
        self.wake_workers(other, pushes);
        self.clients[worker].done = false;
        if !self.connect(worker, waits) || !self.connect(other, pushes) {
            return;
        }
        self.send_unrecorded(
            other,
            &[b"DEL", LISTS[0].as_bytes(), LISTS[1].as_bytes()],
            OnAnswer::Nothing,
        );
        self.run_while(self.now + SECOND, |world| !world.waits(other));
        self.send_unrecorded(worker, &[b"BLPOP", LISTS[0].as_bytes(), b"0"], OnAnswer::Nothing);
        self.run_until(self.now + SECOND / 10);
        self.send_unrecorded(other, &[b"RPUSH", LISTS[0].as_bytes(), b"x"], OnAnswer::Nothing);
        let served = self.run_while(self.now + 2 * SECOND, |world| !world.waits(worker));
        if !served && self.violation().is_none() {
            let what = "a client waits for an element that is there".to_string();
            self.report_violation(liveness::LIVENESS, what);
        }
        self.check_order_of_waiters();
        self.check_handover();
    }

    /// Describes an element that is neither in its list nor with a client.
    fn missing_element(&self) -> Option<String> {
        self.popped.missing(&self.elements_left(), |node, run| {
            let machine = &self.nodes[node];
            machine.boot == run && machine.up && !machine.abandoned
        })
    }

    /// The elements in the lists, at a replica with all writes.
    fn elements_left(&self) -> BTreeSet<usize> {
        let partition = self.partitioning().partition_of(LISTS[0].as_bytes());
        let thread = self.engine_of(partition);
        let view = self
            .leader(partition)
            .and_then(|node| self.nodes[node].threads[thread].engine.as_ref()?.view(partition));
        let mut left = BTreeSet::new();
        for name in LISTS {
            let key = Key { keyspace: Keyspace(0), name: name.as_bytes() };
            let value = view.as_ref().and_then(|view| view.store().get(key));
            let Some(Content::Items(items)) = value.map(|value| value.content) else { continue };
            assert_eq!(items.kind(), Kind::List);
            let numbers =
                items.iter().filter_map(|item| str::from_utf8(item).ok()?.parse::<usize>().ok());
            left.extend(numbers);
        }
        left
    }
}
