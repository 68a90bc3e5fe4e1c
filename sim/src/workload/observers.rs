//! Clients that observe the keys of the model: some cache them with CLIENT TRACKING, and one
//! subscribes to their notifications. Another writes markers, and hot and cold keys for eviction.

use std::collections::VecDeque;

use driftless_core::command::Spec;
use driftless_core::command::spec::flag;
use driftless_core::resp::{Value, decode};
use driftless_core::rng::{Rng, Seed};
use driftless_core::{Key, Keyspace};

use crate::check::as_modelled::observers::{Cache, MARKER};
use crate::check::victims::{self, cold_key};
use crate::check::{Moment, cache_is_fresh, heard};
use crate::connections::client::role;
use crate::connections::{Clients, Connections};
use crate::coverage::Situation;
use crate::coverage::excuse::Excuse;
use crate::draw::{pick, stream};
use crate::generate::{Command, Generator, KEYSPACES, spec_of};
use crate::hardware::queue::MS;
use crate::machines::rngs::Indices as _;
use crate::options::Options;
use crate::workload::Workload;
use crate::workload::per_client::PerClient;

/// The options of CLIENT TRACKING ON.
type Mode = &'static [&'static str];

const MODES: [Mode; 6] =
    [&[], &["NOLOOP"], &["OPTIN"], &["BCAST"], &["BCAST", "PREFIX", "{a}"], &["BCAST", "NOLOOP"]];
const TAGS: [&str; 4] = ["{a}", "{a}", "{b}", "{c}"];
/// The number of hot keys that are in use at a time.
const HOT_KEYS: u64 = 2;

/// These clients. Their checkers are in `Connections`, beside the model.
#[derive(Debug)]
pub(crate) struct Observers {
    generator: Option<Generator>,
    states: PerClient<Observer>,
    /// The number of markers and cold keys so far, and that of hot keys.
    keys: u64,
    hot_keys: u64,
}

#[derive(Debug)]
struct Observer {
    task: Task,
    /// Whether its connection is set up.
    is_ready: bool,
    /// Its tracked reads that wait for replies.
    reads: VecDeque<Command>,
}

#[derive(Clone, Copy, Debug)]
enum Task {
    Tracks(Mode),
    Subscribes,
    Marks,
}

/// The meaning of a reply to such a client.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Meaning {
    /// It is of the setup, with whether it is the last one.
    Setup(bool),
    Tracked {
        sent: Moment,
        in_transaction: bool,
    },
    Pong {
        sent: Moment,
    },
    Hot(u64, victims::Read),
}

impl Workload for Observers {
    type Tag = Meaning;

    fn add_clients(&mut self, clients: &mut Clients<'_>) {
        let options = clients.options;
        let caches = clients.options.workload.caches;
        let mut tasks = vec![Task::Tracks(&[]); caches];
        tasks.extend((caches > 0).then_some(Task::Marks));
        // A leader with notifications stays in contact with all nodes, so they never fall silent.
        tasks.extend(
            (caches > 0 && options.nodes <= options.limits.mesh_nodes).then_some(Task::Subscribes),
        );
        for task in tasks {
            let client = clients.add_modelled_client();
            clients.connections.start_listening(client);
            clients.connections[client].tasks |= role::CACHES;
            self.states[client] = Some(Observer { task, is_ready: false, reads: VecDeque::new() });
        }
    }

    /// Such a client keeps its connection, unless a reply takes too long.
    fn act(&mut self, client: usize, clients: &mut Clients<'_>) {
        check_cache(client, clients);
        let now = clients.machines.now;
        let state = &clients.connections[client];
        if let Some(since) = state.oldest_pending() {
            clients.time_out(client, since);
        } else if clients.machines.settling {
            return;
        } else if now < clients.machines.quiet_until {
            // A fault of many steps decides what clients do.
        } else if !state.connected || !self.state(client).is_ready {
            self.connect(client, clients);
        } else {
            match self.state(client).task {
                Task::Tracks(mode) => self.use_cache(client, mode, clients),
                Task::Subscribes if clients.machines.rngs.caches.chance(1, 20) => {
                    choose_classes(client, clients);
                }
                Task::Subscribes => {}
                Task::Marks => self.mark(client, clients),
            }
        }
        let pause = clients.machines.rngs.caches.between(1, 80) * MS;
        clients.act_after(client, pause);
    }

    fn replied(
        &mut self,
        client: usize,
        meaning: Meaning,
        reply: &[u8],
        clients: &mut Clients<'_>,
    ) {
        let Ok(Some((reply, _))) = decode(reply) else { return };
        let Connections { observed, model, victims, .. } = &mut *clients.connections;
        let state = self.state(client);
        match (meaning, reply) {
            (Meaning::Setup(_), Value::Error(_)) => state.is_ready = false,
            (Meaning::Setup(true), _) if let Task::Tracks(mode) = state.task => {
                observed.caches.insert(client, Cache::new(mode));
            }
            (Meaning::Setup(true), _) if let Task::Subscribes = state.task => {
                observed.subscriptions.entry(client).or_default().since =
                    Some(Moment(clients.machines.now));
            }
            (Meaning::Tracked { sent, in_transaction }, reply) => {
                let words = state.reads.pop_front().expect("it was sent");
                let reply = match reply {
                    Value::Array(mut replies) if in_transaction => replies.next(),
                    reply => (!in_transaction).then_some(reply),
                };
                if let Some(reply) = reply.filter(|it| !matches!(it, Value::Error(_))) {
                    let cache = observed.caches.get_mut(&client).expect("it tracks");
                    cache.read(
                        [sent, Moment(clients.machines.now)],
                        (words, &reply),
                        (&observed.timelines, model),
                    );
                }
            }
            (Meaning::Pong { sent }, Value::Simple(_)) => {
                let cache = observed.caches.get(&client);
                if let Some(Err(what)) = cache.map(|it| it.check_pong(sent, model)) {
                    let what = format!("client {client} gets PONG, and {what}");
                    clients.report_violation(cache_is_fresh::NAME, what);
                }
            }
            (Meaning::Hot(number, read), Value::Bulk(_)) => {
                victims.read_hit(read, (KEYSPACES[0], hot_key(number).into()));
            }
            _ => {}
        }
    }

    /// Handles an invalidation or a notification.
    fn take_push(&mut self, client: usize, value: &[u8], clients: &mut Clients<'_>) -> bool {
        let Ok(Some((Value::Push(parts), _))) = decode(value) else { return false };
        let Connections { observed, model, .. } = &mut *clients.connections;
        let known = (&observed.timelines, &*model);
        let cache = observed.caches.get_mut(&client);
        let (checker, verdict) = match &parts.collect::<Vec<_>>()[..] {
            [Value::Bulk(b"pmessage"), _, Value::Bulk(channel), Value::Bulk(message)] => {
                let subscription = observed.subscriptions.entry(client).or_default();
                (
                    heard::NOTIFIED,
                    subscription.hear(Moment(clients.machines.now), [channel, message], known),
                )
            }
            [Value::Bulk(b"invalidate"), Value::Array(names)] => {
                clients.counts.coverage.reach(Situation::KeyInvalidated);
                let name = |it| if let Value::Bulk(name) = it { Some(name) } else { None };
                let names: Vec<_> = names.clone().filter_map(name).collect();
                (cache_is_fresh::NAME, cache.map_or(Ok(()), |it| it.invalidate(&names, known)))
            }
            [Value::Bulk(b"invalidate"), _]
                if Excuse::Flushed.count_if(observed.may_be_flushed) =>
            {
                cache.into_iter().for_each(Cache::clear);
                return true;
            }
            [Value::Bulk(b"invalidate"), _] => {
                (cache_is_fresh::NAME, Err("gets an invalidation without keys or a flush".into()))
            }
            _ => return false,
        };
        if let Err(what) = verdict {
            clients.report_violation(checker, format!("client {client} {what}"));
        }
        true
    }
}

impl Observers {
    pub(crate) fn new(options: &Options) -> Self {
        // With the same numbers as the modelled clients, it chooses the same types of keys.
        let rng = &mut Rng::new(Seed::from_number(options.seed), stream::MIXED_COMMANDS + 1_000);
        let generator = (options.workload.caches > 0).then(|| {
            let admits = |spec: &Spec| !spec.keys.is_empty() && !spec.has(flag::BLOCKING);
            let mut generator = Generator::new(rng, admits);
            if options.workload.documents {
                generator.add_documents(admits);
            }
            generator.meets_0_7 = options.may_have_level_16();
            generator
        });
        Self { generator, states: PerClient::default(), keys: 0, hot_keys: 0 }
    }

    fn state(&mut self, client: usize) -> &mut Observer {
        self.states[client].as_mut().expect("it observes")
    }

    fn connect(&mut self, client: usize, clients: &mut Clients<'_>) {
        clients.disconnect_client(client);
        let state = self.state(client);
        let rng = &mut clients.machines.rngs.caches;
        let node = rng.index(clients.machines.nodes.len());
        let select = format!("SELECT {}", KEYSPACES[0]);
        let setup = match &mut state.task {
            Task::Tracks(mode) => {
                *mode = pick(rng, &MODES);
                clients.connections[client].read_only = rng.chance(1, 4);
                vec![select, "HELLO 3".into(), format!("CLIENT TRACKING ON {}", mode.join(" "))]
            }
            Task::Subscribes => {
                let kind = pick(rng, &["space", "event"]);
                let [first, second] = KEYSPACES;
                vec!["HELLO 3".into(), format!("PSUBSCRIBE __key{kind}@[{first}{second}]__:*")]
            }
            Task::Marks => vec![select],
        };
        state.reads.clear();
        state.is_ready = clients.machines.nodes[node].takes_clients() && clients.open(client, node);
        for (at, line) in setup.iter().enumerate().filter(|_| state.is_ready) {
            clients.send_unrecorded(client, &words_of(line), Meaning::Setup(at + 1 == setup.len()));
        }
        if state.is_ready && matches!(state.task, Task::Subscribes) {
            choose_classes(client, clients);
        }
    }

    /// Sends a few commands at once, so that the replies to reads wait behind writes. Like a real
    /// cache, the client reads only what it lacks.
    fn use_cache(&mut self, client: usize, mode: Mode, clients: &mut Clients<'_>) {
        let now = clients.machines.now;
        let node = clients.connections[client].node;
        let unix_millis = clients.machines.nodes[node].clock.read(now).wall.0;
        if (now / MS).is_multiple_of(4) {
            clients.send_unrecorded(client, &[b"PING"], Meaning::Pong { sent: Moment(now) });
        }
        for _ in 0..=clients.machines.rngs.caches.up_to(3) {
            let rng = &mut clients.machines.rngs.caches;
            let mut command =
                self.generator.as_ref().expect("clients track").on_keys(rng, unix_millis);
            // More tags than the modelled clients prefer let a pipeline span partitions.
            let tag = pick(rng, &TAGS);
            let in_transaction = rng.chance(1, 4);
            for key in command.iter_mut().filter(|word| word.starts_with(b"{a}")) {
                key[..tag.len()].copy_from_slice(tag.as_bytes());
            }
            let words: Vec<_> = command.iter().map(Vec::as_slice).collect();
            let cache = clients.connections.observed.caches.get_mut(&client).expect("it tracks");
            let has = |flag| spec_of(&words).is_some_and(|spec| spec.has(flag));
            let in_transaction = in_transaction && !has(flag::NO_MULTI);
            if !has(flag::READONLY) {
                cache.writes(&command);
                clients.send_untagged(client, &words);
            } else if !cache.has_any(&command) {
                if mode == ["OPTIN"] {
                    clients.send_untagged(client, &words_of("CLIENT CACHING YES"));
                }
                let meaning = Meaning::Tracked { sent: Moment(now), in_transaction };
                if in_transaction {
                    clients.send_untagged(client, &[b"MULTI"]);
                    clients.send_untagged(client, &words);
                }
                clients.send_unrecorded(
                    client,
                    if in_transaction { &[b"EXEC"] } else { &words },
                    meaning,
                );
                self.state(client).reads.push_back(command);
            }
        }
    }

    /// Writes a marker. Under LRU and LFU, it also writes a hot or a cold key, or reads hot ones.
    fn mark(&mut self, client: usize, clients: &mut Clients<'_>) {
        self.keys += 1;
        let rng = &mut clients.machines.rngs.caches;
        let marker = format!("{}{MARKER}{}", pick(rng, &TAGS), self.keys);
        let choice = rng.up_to(11);
        if rng.chance(1, 2) {
            clients.send_untagged(client, &words_of(&format!("SET {marker} 1")));
            clients.send_untagged(client, &words_of(&format!("DEL {marker}")));
        }
        let home = clients
            .machines
            .partitioning()
            .home_of(Key { keyspace: Keyspace(KEYSPACES[0]), name: b"{a}" });
        let read = clients.connections.victims.read_sent(home);
        let Some(read) = read.filter(|_| clients.machines.faulty) else { return };
        if choice < 5 {
            let key = if choice < 2 { hot_key(self.hot_keys) } else { cold_key(self.keys) };
            self.hot_keys += u64::from(choice < 2);
            clients.send_untagged(client, &words_of(&format!("SET {key} 1 EX 2")));
        }
        for number in self.hot_keys.saturating_sub(HOT_KEYS)..self.hot_keys {
            clients.send_unrecorded(
                client,
                &[b"GET", hot_key(number).as_bytes()],
                Meaning::Hot(number, read),
            );
        }
    }
}

/// Reports a change that a tracking client should have heard of by now.
pub(crate) fn check_cache(client: usize, clients: &mut Clients<'_>) {
    let at = Moment(clients.machines.now);
    let state = &clients.connections.clients[client];
    let Some(cache) = clients.connections.observed.caches.get_mut(&client) else { return };
    let machine = &clients.machines.nodes[state.node];
    if !machine.up || machine.paused || machine.boot != state.boot {
        cache.restart_clock(at);
    }
    if let Err(what) = cache.check(at, &clients.connections.model) {
        clients.report_violation(cache_is_fresh::NAME, format!("client {client} {what}"));
    }
}

/// Markers need the class `$`, and the subscribers of channels need `Es`.
fn choose_classes(client: usize, clients: &mut Clients<'_>) {
    let rng = &mut clients.machines.rngs.caches;
    let has_documents = clients.options.workload.documents;
    let all = "AAglhzxetn".chars().chain(has_documents.then_some('d'));
    let letters: String = all.filter(|_| rng.chance(1, 2)).collect();
    clients.send_untagged(
        client,
        &words_of(&format!("CONFIG SET notify-keyspace-events KE$s{letters}")),
    );
}

fn hot_key(number: u64) -> String {
    format!("{{a}}hot:{number}")
}

fn words_of(line: &str) -> Vec<&[u8]> {
    line.split_whitespace().map(str::as_bytes).collect()
}
