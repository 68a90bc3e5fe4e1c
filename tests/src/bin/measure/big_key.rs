//! `measure big-key`: work on a set of millions of members and on many large values, while other
//! clients are served.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use driftless_tests::cluster::{Cluster, until};
use driftless_tests::info::{Info, connect, leader};
use redis::{Connection, cmd};

use crate::Failure;
use crate::costs::Server;
use crate::redis_server::{RedisServer, version_of};
use crate::table::{Table, goal, pause};
use crate::types::Filler;

const NODES: usize = 3;
/// Goal for the longest PING.
const MAX: Duration = Duration::from_millis(50);
/// Goal for the processor time of a turn.
const MAX_TURN: Duration = Duration::from_millis(5);
/// Bytes of a large value.
const VALUE: usize = 1_000_000;
/// The pause between two PINGs.
const EVERY: Duration = Duration::from_millis(1);

#[derive(clap::Args, Debug)]
pub(crate) struct BigKey {
    /// Number of members
    #[arg(long, default_value_t = 5_000_000)]
    members: u64,
    /// Number of values of 1 MB
    #[arg(long, default_value_t = 700)]
    values: u64,
}

const HEADINGS: [&str; 6] =
    ["what happens ........", "takes ......", "turn ...", "PING ...", "Redis takes", "PING ..."];

/// A step, and the command that it consists of.
const STEPS: [(&str, &[&str]); 7] = [
    ("read whole", &["SMEMBERS", "big"]),
    ("copied", &["COPY", "big", "copy"]),
    ("renamed", &["RENAME", "copy", "other"]),
    ("united with its copy", &["SUNIONSTORE", "union", "big", "other"]),
    ("compared with its copy", &["SINTERCARD", "2", "big", "other"]),
    ("expired", &["PEXPIRE", "other", "1"]),
    ("deleted", &["DEL", "union"]),
];

pub(crate) fn run(arguments: &BigKey) -> Result<(), Failure> {
    println!("{}", version_of("redis-server")?);
    let BigKey { members, values, .. } = *arguments;
    let settings = ["--partitions", "1", "--fsync", "never", "--log-level", "debug"];
    let mut cluster = Cluster::start(NODES, &settings);
    let redis = RedisServer::start()?;
    println!("a set of {members} members, then {values} values of 1 MB, at {NODES} nodes");
    let table = Table::new(&HEADINGS, STEPS.len() as u64 + 5);
    let pings = Pings::new((0..NODES).map(|at| cluster.address(at)).collect());
    let redis_pings = Pings::new(vec![redis.address()]);
    let lead = leader(&cluster);
    // Not the leader, so that answers cross the network.
    let node = (lead + 1) % NODES;
    let mut ours = open(&cluster.url(node))?;
    let mut theirs = open(&format!("redis://{}/", redis.address()))?;
    let mut longest = Duration::ZERO;
    let mut longest_turn = Duration::ZERO;
    let mut logs = [0; NODES];
    let mut report = |what: &str, cluster: &Cluster, own: Step, redis: Option<Step>| {
        let turns = logs.iter_mut().enumerate().map(|(at, read)| turn(&cluster.log(at), read));
        let turn = turns.max().unwrap_or_default();
        longest_turn = longest_turn.max(turn);
        longest = longest.max(own.ping);
        let text = |time: Duration| format!("{:.1} ms", time.as_secs_f64() * 1e3);
        let (takes, ping) =
            redis.map_or_else(Default::default, |it| (text(it.takes), text(it.ping)));
        table.row(&[what.to_owned(), text(own.takes), text(turn), text(own.ping), takes, ping]);
        table.step();
    };
    let fill = |port| {
        let mut filler = Filler::new(Server { process: 0, port })?;
        filler.set("big", members)?;
        filler.flush()
    };
    let own = pings.during(|| fill(cluster.address(node).port()))?;
    report("set filled", &cluster, own, Some(redis_pings.during(|| fill(redis.address().port()))?));
    for (what, words) in STEPS {
        let own = pings.during(|| carry_out(words, &mut ours))?;
        report(what, &cluster, own, Some(redis_pings.during(|| carry_out(words, &mut theirs))?));
    }
    let third = (lead + 2) % NODES;
    let own = replace(&mut cluster, third, members * 18, &pings)?;
    report("sent to a wiped node", &cluster, own, None);
    carry_out(&["FLUSHALL"], &mut ours)?;
    carry_out(&["FLUSHALL"], &mut theirs)?;
    let own = pings.during(|| set_values(values, &mut ours))?;
    report(
        "values set",
        &cluster,
        own,
        Some(redis_pings.during(|| set_values(values, &mut theirs))?),
    );
    let bytes = values * VALUE as u64;
    let own = replace(&mut cluster, third, bytes, &pings)?;
    report("sent to a wiped node", &cluster, own, None);
    let own = pings.during(|| carry_out(&["FLUSHALL"], &mut ours))?;
    let redis = redis_pings.during(|| carry_out(&["FLUSHALL"], &mut theirs))?;
    report("values removed", &cluster, own, Some(redis));
    drop(table);
    println!(
        "the longest PING took {longest:.1?}; goal {}",
        goal(format!("{MAX:?}"), longest <= MAX)
    );
    let max = goal(format!("{MAX_TURN:?}"), longest_turn <= MAX_TURN);
    println!("the longest turn took {longest_turn:.1?} of processor time; goal {max}");
    Ok(())
}

/// The longest turn in the part of a log that was not read yet.
fn turn(log: &str, read: &mut usize) -> Duration {
    let turns = log[*read..].lines().filter_map(|line| {
        let (time, _) = line.split_once("a turn took ")?.1.split_once(' ')?;
        time.parse().ok()
    });
    *read = log.len();
    turns.max().map_or_default(Duration::from_micros)
}

/// Replaces a node by an empty one, and waits until it has this many bytes.
fn replace(cluster: &mut Cluster, at: usize, bytes: u64, pings: &Pings) -> Result<Step, Failure> {
    pings.without(at).during(|| {
        cluster.kill(at);
        cluster.wipe(at);
        cluster.restart(at);
        until("the wiped node has all keys", || {
            let info = Info::ask(&cluster.url(at)).ok()?;
            (info.number("used_memory") > bytes).then_some(())
        });
        Ok(())
    })
}

fn set_values(count: u64, connection: &mut Connection) -> Result<(), Failure> {
    let value = vec![b'x'; VALUE];
    for number in 0..count {
        cmd("SET").arg(format!("value:{number}")).arg(&value).query::<()>(connection)?;
    }
    Ok(())
}

fn open(url: &str) -> Result<Connection, Failure> {
    let connection = connect(url)?;
    connection.set_read_timeout(Some(Duration::from_mins(5)))?;
    Ok(connection)
}

/// Sends a command and reads its whole reply.
fn carry_out(words: &[&str], connection: &mut Connection) -> Result<(), Failure> {
    let mut command = cmd(words[0]);
    command.arg(&words[1..]);
    let reply: redis::Value = command.query(connection)?;
    drop(reply);
    // The removal of large values goes on after the reply.
    pause(Duration::from_secs(1));
    Ok(())
}

/// The duration of a step, and of the longest PING meanwhile.
struct Step {
    takes: Duration,
    ping: Duration,
}

/// Servers to which a PING is sent once a millisecond, each over a connection of its own.
struct Pings {
    addresses: Vec<SocketAddr>,
}

impl Pings {
    fn new(addresses: Vec<SocketAddr>) -> Self {
        Self { addresses }
    }

    fn without(&self, at: usize) -> Self {
        let others = self.addresses.iter().enumerate().filter(|(place, _)| *place != at);
        Self::new(others.map(|(_, address)| *address).collect())
    }

    /// Measures the longest PING during a step.
    fn during(&self, step: impl FnOnce() -> Result<(), Failure>) -> Result<Step, Failure> {
        let done = AtomicBool::new(false);
        let longest = AtomicU64::new(0);
        let connect = |address: &SocketAddr| open(&format!("redis://{address}/"));
        let connections: Vec<_> = self.addresses.iter().map(connect).collect::<Result<_, _>>()?;
        std::thread::scope(|scope| {
            for mut connection in connections {
                let done = &done;
                let longest = &longest;
                scope.spawn(move || {
                    while !done.load(Ordering::Acquire) {
                        let begun = Instant::now();
                        cmd("PING").query::<()>(&mut connection).expect("a server answers PING");
                        let took = begun.elapsed().as_micros() as u64;
                        longest.fetch_max(took, Ordering::AcqRel);
                        pause(EVERY);
                    }
                });
            }
            let begun = Instant::now();
            let outcome = step();
            let takes = begun.elapsed();
            done.store(true, Ordering::Release);
            outcome.map(|()| takes)
        })
        .map(|takes| Step { takes, ping: Duration::from_micros(longest.into_inner()) })
    }
}
