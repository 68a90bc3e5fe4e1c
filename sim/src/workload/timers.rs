//! A client that sets [timers](crate::check::timers), waits for their replicas and reads their
//! TTLs. It does so by plain commands, transactions and scripts, within and across partitions.

use driftless_core::{Key, Keyspace, PartitionId};

use crate::check::timers::{Expiry, MISSING, Timer};
use crate::check::{Moment, Reply, token};
use crate::connections::Clients;
use crate::connections::client::role;
use crate::connections::reply::{self, Parsed};
use crate::coverage::excuse::Excuse;
use crate::coverage::rare::Rare;
use crate::hardware::queue::MS;
use crate::machines::rngs::Indices as _;
use crate::workload::Workload;
use crate::workload::mixed::other_commands::send_wait;

/// Calls two commands, each of which takes half of its arguments.
const SCRIPT: &str = "local n=table.getn(ARGV)/2 \
    return {redis.call(unpack(ARGV,1,n)),redis.call(unpack(ARGV,n+1))}";

/// The state of that client.
#[derive(Debug, Default)]
pub(crate) struct Timers {
    /// The keys of its last write.
    keys: Vec<TimerKey>,
    /// Their timer, once that write is acknowledged.
    timer: Option<Timer>,
}

#[derive(Debug)]
struct TimerKey {
    name: String,
    token: u32,
    /// Its partition when it was sent, and what failovers had done to the time there until then.
    home: PartitionId,
    slipped_ms: u64,
}

/// How the commands on the keys are sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// Only that on the first key.
    Plain,
    Multi,
    Script {
        declared_keys: usize,
    },
}

/// The request that a reply belongs to.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Awaited {
    Write(Expiry),
    Read,
}

impl Workload for Timers {
    type Tag = Awaited;

    fn add_clients(&mut self, clients: &mut Clients<'_>) {
        if clients.options.workload.timers {
            let client = clients.add_listener();
            clients.connections[client].tasks |= role::TIMERS;
        }
    }

    fn act(&mut self, client: usize, clients: &mut Clients<'_>) {
        let rng = &mut clients.machines.rngs.workload;
        let pause = rng.between(1, 250) * MS;
        let dice = rng.up_to(11);
        let node = rng.index(clients.machines.nodes.len());
        if let Some(since) = clients.connections[client].oldest_pending() {
            clients.time_out(client, since);
        } else if clients.machines.settling {
            return clients.disconnect_client(client);
        } else if clients.machines.now < clients.machines.quiet_until {
            // A fault of many steps is under way.
        } else if dice < 2 || !clients.connections[client].connected {
            if clients.machines.nodes[node].takes_clients() {
                clients.open(client, node);
            }
        } else if dice < 5 || self.timer.is_none() {
            self.write(client, clients);
        } else {
            let form = draw_form(clients);
            self.send(client, form, |key| format!("PTTL {}", key.name), Awaited::Read, clients);
        }
        clients.act_after(client, pause);
    }

    fn replied(&mut self, client: usize, tag: Awaited, reply: &[u8], clients: &mut Clients<'_>) {
        let replies = match reply::take(reply) {
            Ok((Parsed::One(reply), ..)) => vec![reply],
            Ok((Parsed::Many(replies), ..)) => replies,
            Err(_) => unreachable!("workloads get only whole replies"),
        };
        match tag {
            Awaited::Write(expiry) if replies == vec![Reply::Ok; self.keys.len()] => {
                self.written(client, expiry, clients);
            }
            Awaited::Write(_) => {}
            Awaited::Read => {
                for (key, reply) in self.keys.iter().zip(replies) {
                    if let Reply::Integer(ttl) = reply {
                        self.judge(client, key, ttl, clients);
                    }
                }
            }
        }
    }
}

impl Timers {
    /// Sets a timer on new keys, and often sends WAIT right behind that.
    fn write(&mut self, client: usize, clients: &mut Clients<'_>) {
        let form = draw_form(clients);
        let first = clients.connections.tokens;
        clients.connections.tokens += if form == Form::Plain { 1 } else { 2 };
        let node = &clients.machines.nodes[clients.connections[client].node];
        let now = node.clock.read(clients.machines.now).wall.0.cast_signed();
        let rng = &mut clients.machines.rngs.workload;
        let ttl = rng.between(20, 2_000).cast_signed();
        let waits = rng.chance(1, 2);
        let (expiry, option) = if rng.chance(1, 3) {
            (Expiry::AtUnixTime(now + ttl), format!("PXAT {}", now + ttl))
        } else {
            (Expiry::After(ttl), format!("PX {ttl}"))
        };
        let are_apart = rng.chance(3, 4) && may_cross(clients) && form != Form::Plain;
        let key = |token| {
            let name = format!("{{timer{}}}{token}", if are_apart { token } else { first });
            let home = clients.machines.partitioning().partition_of(name.as_bytes());
            let slipped_ms = clients.checkers.ttl_kept.clocks.of(home).slipped;
            TimerKey { name, token, home, slipped_ms }
        };
        let keys = (first..clients.connections.tokens).map(key).collect();
        *self = Self { keys, ..Self::default() };
        let set = |key: &TimerKey| {
            format!("SET {} {} {option}", key.name, token(key.token).escape_ascii())
        };
        self.send(client, form, set, Awaited::Write(expiry), clients);
        if waits {
            send_wait(client, clients);
        }
    }

    /// Sends a command for the first key and, unless it is plain, one for the last.
    fn send(
        &self,
        client: usize,
        form: Form,
        command: impl Fn(&TimerKey) -> String,
        tag: Awaited,
        clients: &mut Clients<'_>,
    ) {
        let keys = [&self.keys[0], &self.keys[self.keys.len() - 1]];
        let lines = keys.map(command);
        let [first, last]: [Vec<&[u8]>; 2] =
            lines.each_ref().map(|line| line.split(' ').map(str::as_bytes).collect());
        match form {
            Form::Plain => clients.send_unrecorded(client, &first, tag),
            Form::Multi => {
                clients.send_untagged(client, &[b"MULTI"]);
                clients.send_untagged(client, &first);
                clients.send_untagged(client, &last);
                clients.send_unrecorded(client, &[b"EXEC"], tag);
            }
            Form::Script { declared_keys } => {
                let count = declared_keys.to_string();
                let names = keys.map(|it| it.name.as_bytes());
                let head = ["EVAL", SCRIPT, &count].map(str::as_bytes);
                let words = [&head[..], &names[..declared_keys], &first, &last].concat();
                clients.send_unrecorded(client, &words, tag);
            }
        }
    }

    fn written(&mut self, client: usize, expiry: Expiry, clients: &mut Clients<'_>) {
        let flight = clients.flight(client);
        self.timer = Some(Timer::new(expiry, flight, clients.checkers.wall_clocks()));
        for TimerKey { name, token, .. } in &self.keys {
            clients.checkers.acknowledged(client as u32, *token);
            let key = Key { keyspace: Keyspace(0), name: name.as_bytes() };
            clients.check_growth(client, key);
        }
    }

    fn judge(&self, client: usize, key: &TimerKey, ttl: i64, clients: &mut Clients<'_>) {
        let timer = self.timer.as_ref().expect("only acknowledged timers are read");
        Rare::TimerAcrossJudged.count_if(key.home != self.keys[0].home);
        let error =
            timer.error(ttl, clients.flight(client), clients.checkers.setup().clock_errors.ppm);
        if error != 0 && !Self::is_excused((timer, key), ttl, error, clients) {
            let name = &key.name;
            let expiry = timer.expiry;
            let sent = timer.written.0.0 / MS;
            let what = format!(
                "`PTTL {name}` gets `{ttl}`, which is off by `{error}` ms; the key was set at \
                 {sent} ms to end {expiry:?}"
            );
            clients.report_violation(timer.checker(), what);
        }
    }

    /// Whether something explains that a reply to `PTTL` is off by `error` milliseconds.
    fn is_excused(
        (timer, key): (&Timer, &TimerKey),
        ttl: i64,
        error: i64,
        clients: &Clients<'_>,
    ) -> bool {
        let losses = clients.checkers.losses();
        let logs = &clients.checkers.ttl_kept.clocks;
        let sent = timer.written.0;
        let size = error.unsigned_abs();
        let is_dated = matches!(timer.expiry, Expiry::AtUnixTime(_));
        Excuse::Evicted.count_if(ttl == MISSING && losses.is_evicted_since(&key.name, sent))
            || losses.excuses(&key.name, (sent, Moment(clients.machines.now)))
            || Excuse::LastWriteUnknown
                .count_if(ttl == MISSING && clients.is_dropped(key.name.as_bytes()))
            || Excuse::LogTimeSlipped.count_if(size <= logs.of(key.home).slipped - key.slipped_ms)
            || Excuse::PartitionReplaced.count_if(!clients.machines.partitioning().has(key.home))
            || is_dated && error > 0 && clients.excuses_wrong_clock(sent, size)
    }
}

fn may_cross(clients: &Clients<'_>) -> bool {
    clients.options.workload.crossing > 0
}

fn draw_form(clients: &mut Clients<'_>) -> Form {
    let has_scripts = clients.options.workload.scripts > 0 || may_cross(clients);
    match clients.machines.rngs.workload.index(5) {
        0 => Form::Plain,
        declared_keys @ (1 | 2) if has_scripts => Form::Script { declared_keys },
        _ => Form::Multi,
    }
}
