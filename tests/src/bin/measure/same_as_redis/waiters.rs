//! Several connections: some wait for an element, while another one sends a pipeline.

use std::io;
use std::net::SocketAddr;

use driftless_core::rng::{Rng, Seed};
use driftless_tests::cluster::until;

use crate::same_as_redis::servers::{Connection, words};

/// Commands that wait. `$` stands for the key of their connection, so no two compete: Redis and
/// Driftless may hand several elements of one push to different clients.
const WAITS: [&str; 7] = [
    "BLPOP $ 0",
    "BRPOP none $ 0",
    "BLMPOP 0 1 $ RIGHT COUNT 2",
    "BLMOVE $ $moved LEFT RIGHT 0",
    "BRPOPLPUSH $ $moved 0",
    "BZPOPMIN $ 0",
    "BZMPOP 0 1 $ MAX",
];

/// The parts of a pipeline. `$` stands for the key of any waiting connection.
const STEPS: [&[&str]; 16] = [
    &["RPUSH $ x"],
    &["LPUSH $ y z"],
    &["ZADD $ 1 m"],
    &["ZADD $ 2 n 0 o"],
    &["ZINCRBY $ 1 p"],
    &["RPUSH other w", "RENAME other $"],
    &["RPUSH other v", "LMOVE other $ LEFT LEFT"],
    &["MULTI", "RPUSH $ t", "DEL $", "EXEC"],
    &["MULTI", "RPUSH $ u", "LLEN $", "EXEC"],
    &["LPOP $"],
    &["ZPOPMAX $"],
    &["DEL $"],
    &["TYPE $"],
    &["LRANGE $ 0 -1"],
    &["LRANGE $moved 0 -1"],
    &["DBSIZE"],
];

/// These wake a connection that still waits at the end.
const LAST: [&str; 4] = ["DEL $", "RPUSH $ last", "DEL $", "ZADD $ 9 last"];

const KEYS: [&str; 2] = ["a", "b"];

/// The commands of one round.
struct Round {
    waits: Vec<String>,
    pipeline: Vec<String>,
    /// For each waiting connection, and last for the pipeline: the number of its node.
    nodes: Vec<usize>,
}

/// Plays the rounds of some seeds, and prints those that differ. Returns their number.
pub(super) fn compare(
    redis: SocketAddr,
    nodes: &[SocketAddr],
    seeds: impl Iterator<Item = u64>,
) -> io::Result<usize> {
    let mut rounds = 0;
    let mut differences = 0;
    for seed in seeds {
        let round = Round::new(Rng::new(Seed::from_number(seed), 1));
        let wanted = round.play(&[redis])?;
        let found = round.play(nodes)?;
        rounds += 1;
        if wanted != found {
            differences += 1;
            println!("\nwaiting connections differ with seed {seed}:");
            let commands = round.pipeline.iter().chain(&round.waits);
            for (command, (wanted, found)) in commands.zip(wanted.iter().zip(&found)) {
                let own = if wanted == found { String::new() } else { format!(", not {found}") };
                println!("  {command} -> {wanted}{own}");
            }
        }
    }
    println!("{rounds} pipelines beside waiting connections: {differences} differ");
    Ok(differences)
}

impl Round {
    fn new(mut rng: Rng) -> Self {
        let mut below = |count: usize| rng.up_to(count as u64 - 1) as usize;
        let waits = KEYS.map(|key| WAITS[below(WAITS.len())].replace('$', key)).to_vec();
        let mut pipeline = Vec::new();
        for _ in 0..8 {
            let step = STEPS[below(STEPS.len())];
            let key = KEYS[below(KEYS.len())];
            pipeline.extend(step.iter().map(|line| line.replace('$', key)));
        }
        pipeline.extend(KEYS.iter().flat_map(|key| LAST.map(|line| line.replace('$', key))));
        Self { waits, pipeline, nodes: (0..=KEYS.len()).map(|_| below(60)).collect() }
    }

    /// The replies to the pipeline, and then those of the waiting connections.
    fn play(&self, servers: &[SocketAddr]) -> io::Result<Vec<String>> {
        let server = |connection: usize| servers[self.nodes[connection] % servers.len()];
        let mut sender = Connection::open(server(KEYS.len()))?;
        sender.ask("FLUSHALL")?;
        let mut waiting = Vec::new();
        for (at, wait) in self.waits.iter().enumerate() {
            let mut connection = Connection::open(server(at))?;
            connection.send(&[words(wait)])?;
            waiting.push(connection);
            let count = (0..=at).filter(|earlier| server(*earlier) == server(at)).count();
            await_blocked(server(at), count)?;
        }
        sender.send(&self.pipeline.iter().map(|line| words(line)).collect::<Vec<_>>())?;
        let replies = self.pipeline.iter().map(|_| sender.reply());
        let replies = replies.chain(waiting.iter_mut().map(Connection::reply));
        // A connection whose element was taken from it waits in vain.
        let text = |reply: io::Result<Vec<u8>>| match reply {
            Ok(reply) => reply.escape_ascii().to_string(),
            Err(error) => format!("(no answer: {error})"),
        };
        Ok(replies.map(text).collect())
    }
}

/// Waits until `count` connections wait at a server, and its leader knows of them.
fn await_blocked(server: SocketAddr, count: usize) -> io::Result<()> {
    let mut connection = Connection::open(server)?;
    let line = format!("blocked_clients:{count}\r");
    until("the connection waits", || {
        let info = connection.ask("INFO clients").ok()?;
        String::from_utf8_lossy(&info).contains(&line).then_some(())
    });
    // This write reaches the leader behind the question of the waiting connection.
    connection.ask("DEL none").map(drop)
}
