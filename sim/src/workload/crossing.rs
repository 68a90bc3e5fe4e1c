//! Clients whose transactions, scripts and commands cross partitions. `StrictlySerializable` judges
//! their replies.

use std::collections::BTreeSet;
use std::ops::Range;

use driftless_core::ring::Ring;
use driftless_core::rng::Rng;

use crate::check::Moment;
use crate::check::strictly_serializable::step::{KEYS, LISTS, SETS, STRINGS, Step, name};
use crate::check::strictly_serializable::{Form, NAME, RequestId};
use crate::connections::Clients;
use crate::hardware::queue::MS;
use crate::machines::rngs::Indices as _;
use crate::workload::Workload;
use crate::workload::per_client::PerClient;

/// Calls the commands in its arguments, each of which follows the number of its words.
const SCRIPT: &str = "local r,i={},1 while ARGV[i] do local j=i+ARGV[i] \
    table.insert(r,redis.call(unpack(ARGV,i+1,j))) i=j+1 end return r";
/// The number of its variants, which differ in a comment.
const SCRIPTS: i64 = 32;
/// Clients act within the first milliseconds of such a period, so that their requests overlap.
const PERIOD_MS: u64 = 50;

/// The state of these clients.
#[derive(Debug, Default)]
pub(crate) struct Crossing {
    sessions: PerClient<Session>,
    connections: u64,
    /// The last unique value.
    value: i64,
    /// The last value that was added to a set.
    member: i64,
    /// The number of full families of keys that have been judged.
    judged: usize,
}

#[derive(Clone, Copy, Debug)]
struct Session {
    number: u64,
    /// Whether a request was refused, or its outcome is unknown.
    has_failed: bool,
    /// Whether its node accepts MULTI. Otherwise the commands behind it would run one by one.
    is_ready: bool,
    /// The family and the keys of its WATCH.
    watched: Option<(usize, [usize; 2])>,
}

/// The command that a reply belongs to.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Awaited {
    Greeting,
    Queued,
    Watch([RequestId; 2]),
    Request(RequestId),
}

impl Workload for Crossing {
    type Tag = Awaited;

    fn add_clients(&mut self, clients: &mut Clients<'_>) {
        for _ in 0..clients.options.workload.crossing {
            clients.add_listener();
        }
    }

    fn act(&mut self, client: usize, clients: &mut Clients<'_>) {
        let now = clients.machines.now;
        let state = &clients.connections[client];
        let session = self.sessions[client].filter(|it| it.is_ready && state.connected);
        let rng = &mut clients.machines.rngs.workload;
        let pause = rng.between(1, 2) * PERIOD_MS * MS - now % (PERIOD_MS * MS);
        let pause = pause + rng.up_to(6 * MS);
        let roams = rng.chance(1, 16);
        if let Some(since) = state.oldest_pending() {
            clients.time_out(client, since);
        } else if clients.machines.settling {
            return clients.disconnect_client(client);
        } else if now < clients.machines.quiet_until {
            // A fault of many steps is under way.
        } else if session.is_none() || roams {
            let node = rng.index(clients.machines.nodes.len());
            self.connect(client, node, clients);
        } else if let Some((family, keys)) = self.session(client).watched.take() {
            let steps = self.draw_steps(rng);
            self.send((client, family), Form::Watched(keys), &steps, clients);
        } else {
            self.send_pipeline(client, clients);
        }
        clients.act_after(client, pause);
    }

    fn replied(&mut self, client: usize, tag: Awaited, reply: &[u8], clients: &mut Clients<'_>) {
        if reply.starts_with(b"-CROSSSLOT") {
            clients.report_violation(NAME, "keys of several partitions are refused".into());
        }
        let session = self.session(client);
        match tag {
            Awaited::Greeting => session.is_ready = reply[0] == b'+',
            Awaited::Queued => {}
            Awaited::Watch(ids) => {
                session.is_ready = ids.map(|id| note_reply(id, reply, clients)) == [true; 2];
            }
            Awaited::Request(id) => session.has_failed |= !note_reply(id, reply, clients),
        }
    }
}

impl Crossing {
    /// Gives a client a new connection, if the node takes it.
    pub(crate) fn connect(&mut self, client: usize, node: usize, clients: &mut Clients<'_>) {
        clients.disconnect_client(client);
        self.connections += 1;
        let number = self.connections;
        self.sessions[client] =
            Some(Session { number, has_failed: false, is_ready: false, watched: None });
        if clients.machines.nodes[node].takes_clients() && clients.open(client, node) {
            // An ambush may have chosen another node.
            let node = clients.connections[client].node;
            let settings = clients.machines.client_settings(node, clients.options);
            if settings.is_some_and(|it| !it.ordered_pipelines) {
                clients.connections.serializable.waives_order(number);
            }
            send_text(client, "MULTI", Awaited::Greeting, clients);
            clients.send_untagged(client, &[b"DISCARD"]);
        }
    }

    /// Whether all replies on the connection of a client say that their requests have run.
    pub(crate) fn has_succeeded(&self, client: usize) -> bool {
        self.sessions[client].is_some_and(|it| it.is_ready && !it.has_failed)
    }

    /// A write of a new value.
    pub(crate) fn write(&mut self, key: usize) -> Step {
        self.value += 1;
        if SETS.contains(&key) {
            self.member = self.value;
        }
        Step::Write(key, self.value)
    }

    /// Sends WATCH for two different keys.
    pub(crate) fn watch(
        &mut self,
        (client, family): (usize, usize),
        keys: [usize; 2],
        clients: &mut Clients<'_>,
    ) {
        let session = self.session(client);
        let now = Moment(clients.machines.now);
        let checker = &mut clients.connections.serializable;
        let ids =
            keys.map(|key| checker.sent(now, (session.number, family), Form::Watch(key), &[]));
        session.watched = Some((family, keys));
        let text = format!("WATCH {}", keys.map(|key| name(family, key)).join(" "));
        send_text(client, &text, Awaited::Watch(ids), clients);
    }

    /// Sends a command, a script or a transaction.
    pub(crate) fn send(
        &mut self,
        (client, family): (usize, usize),
        form: Form,
        steps: &[Step],
        clients: &mut Clients<'_>,
    ) {
        let place = (self.session(client).number, family);
        let now = Moment(clients.machines.now);
        let id = clients.connections.serializable.sent(now, place, form, steps);
        let tag = Awaited::Request(id);
        let texts = steps.iter().map(|step| step.text(family));
        if form == Form::Plain {
            send_text(client, &steps[0].text(family), tag, clients);
        } else if form == Form::Script {
            let mut keys: BTreeSet<_> = steps.iter().flat_map(|step| step.keys()).collect();
            let may_roam = ring_of(client, clients).is_some();
            if may_roam && self.value % 2 == 0 {
                keys = [steps[0].keys()[0]].into();
                clients.connections.serializable.declares_only(id, steps[0].keys()[0]);
            }
            // An engine sends a script that it has seen leave straight to the coordinator.
            let script = format!("{SCRIPT} --{}", self.value % SCRIPTS);
            let mut words = vec!["EVAL".into(), script, keys.len().to_string()];
            words.extend(keys.into_iter().map(|key| name(family, key)));
            for text in texts {
                words.push(text.split(' ').count().to_string());
                words.extend(text.split(' ').map(String::from));
            }
            let words: Vec<_> = words.iter().map(String::as_bytes).collect();
            clients.send_unrecorded(client, &words, tag);
        } else {
            clients.send_untagged(client, &[b"MULTI"]);
            texts.for_each(|text| send_text(client, &text, Awaited::Queued, clients));
            send_text(client, "EXEC", tag, clients);
        }
    }

    fn session(&mut self, client: usize) -> &mut Session {
        self.sessions[client].as_mut().expect("it has connected")
    }

    fn send_pipeline(&mut self, client: usize, clients: &mut Clients<'_>) {
        let family = clients.connections.serializable.open_family();
        // By now, most requests on the family before the last one have their replies.
        if self.judged + 1 < family {
            clients.check_serial_order(self.judged);
            self.judged += 1;
        }
        let is_atomic = !clients.options.workload.splits_multi_key;
        let ring = ring_of(client, clients).filter(|it| it.epoch().0 > 0);
        let lacks_setting = !is_atomic && ring.is_some_and(Ring::has_atomic_multi_key);
        let rng = &mut clients.machines.rngs.workload;
        if lacks_setting && rng.chance(1, 4) {
            return send_text(client, "RING SET atomic-multi-key no", Awaited::Queued, clients);
        }
        if rng.chance(1, 3) {
            return self.send_plain_pipeline((client, family), clients);
        }
        let count = [1, 1, 1, 2, 3][clients.machines.rngs.workload.index(5)];
        let only_scripts = count == 3 && self.value % 4 == 0;
        for _ in 0..count {
            let rng = &mut clients.machines.rngs.workload;
            let keys = two_of(0..KEYS, rng);
            let [from, to] = two_of(LISTS, rng);
            let (form, steps) = match rng.up_to(23) {
                _ if only_scripts => {
                    let steps = self.draw_steps(rng);
                    // Most declare all their keys, and so go to the coordinator together.
                    self.value |= i64::from(rng.chance(3, 4));
                    (Form::Script, steps)
                }
                _ if is_atomic && rng.chance(1, 3) => {
                    let [one, other] = two_of(STRINGS, rng);
                    self.value += 1;
                    let both = [Step::Mget(one, other), Step::Mset(one, other, self.value)];
                    (Form::Plain, vec![both[rng.index(2)]])
                }
                0 | 1 => return self.watch((client, family), keys, clients),
                0..=4 => (Form::Multi, self.draw_steps(rng)),
                5..=7 => (Form::Script, self.draw_steps(rng)),
                8 => (Form::Multi, keys.map(Step::Read).to_vec()),
                9 | 10 => (Form::Multi, (0..KEYS).map(Step::Read).collect()),
                11 => (Form::Plain, vec![Step::Blpop(from, to)]),
                12 => (Form::Plain, vec![Step::Blmove(from, to)]),
                13 if is_atomic => (Form::Plain, vec![Step::Keys]),
                13..=15 => (Form::Plain, vec![Step::Read(keys[0])]),
                _ => {
                    let step = self.draw_step(rng);
                    let splits = matches!(step, Step::Mset(..) | Step::Mget(..) | Step::Del(..));
                    (if splits && !is_atomic { Form::Multi } else { Form::Plain }, vec![step])
                }
            };
            self.send((client, family), form, &steps, clients);
        }
    }

    /// Sends reads, writes or both without waiting, as libraries do that share a connection.
    fn send_plain_pipeline(&mut self, place: (usize, usize), clients: &mut Clients<'_>) {
        let rng = &mut clients.machines.rngs.workload;
        let writes_in_4 = [0, 1, 2, 2, 4][rng.index(5)];
        let keys = if rng.chance(1, 2) { STRINGS } else { 0..KEYS };
        for _ in 0..rng.between(2, 6) {
            let rng = &mut clients.machines.rngs.workload;
            let key = keys.start + rng.index(keys.len());
            let step = if rng.chance(writes_in_4, 4) { self.write(key) } else { Step::Read(key) };
            self.send(place, Form::Plain, &[step], clients);
        }
    }

    fn draw_steps(&mut self, rng: &mut Rng) -> Vec<Step> {
        (0..rng.between(2, 4)).map(|_| self.draw_step(rng)).collect()
    }

    fn draw_step(&mut self, rng: &mut Rng) -> Step {
        let pairs = [STRINGS, LISTS, SETS].map(|keys| two_of(keys, rng));
        let [strings, lists, sets] = pairs;
        let alike = pairs[rng.index(pairs.len())];
        self.value += 1;
        match rng.up_to(23) {
            0..=2 => Step::Read(alike[0]),
            3 => Step::Lpop(lists[0]),
            4 => Step::Fail(lists[0]),
            5 => Step::Del(strings[0], alike[1]),
            6 | 7 => Step::Mget(strings[0], strings[1]),
            8 => Step::Mset(strings[0], strings[1], self.value),
            9 => Step::Msetnx(strings[0], strings[1], self.value),
            10 | 11 => Step::Rename(alike[0], alike[1]),
            12 | 13 => Step::Lmove(lists[0], lists[1]),
            14 | 15 => Step::Smove(sets[0], sets[1], self.member),
            16 => Step::Sunionstore(sets[0], sets[1]),
            _ => self.write(rng.index(KEYS)),
        }
    }
}

/// The ring that the engine of a client follows.
fn ring_of<'a>(client: usize, clients: &'a Clients<'_>) -> Option<&'a Ring> {
    let (node, thread) = clients.connections.place_of(client);
    Some(clients.machines.nodes[node].threads[thread].engine.as_ref()?.ring())
}

/// Shows a reply to the checker. Returns whether the request is known to have run.
fn note_reply(id: RequestId, reply: &[u8], clients: &mut Clients<'_>) -> bool {
    let are_apart = |keys: &[String]| {
        clients.machines.rings.all().all(|ring| {
            let home = |key: &String| ring.partitioning().partition_of(key.as_bytes());
            keys.iter().any(|key| home(key) != home(&keys[0]))
        })
    };
    let now = Moment(clients.machines.now);
    let verdict = clients.connections.serializable.replied(now, id, reply, are_apart);
    verdict.map_err(|what| clients.report_violation(NAME, what)) == Ok(true)
}

fn send_text(client: usize, text: &str, tag: Awaited, clients: &mut Clients<'_>) {
    let words: Vec<_> = text.split(' ').map(str::as_bytes).collect();
    clients.send_unrecorded(client, &words, tag);
}

/// Two different keys.
fn two_of(keys: Range<usize>, rng: &mut Rng) -> [usize; 2] {
    let first = rng.index(keys.len());
    [first, (first + 1 + rng.index(keys.len() - 1)) % keys.len()].map(|at| keys.start + at)
}
