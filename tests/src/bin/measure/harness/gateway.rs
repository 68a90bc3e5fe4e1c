//! What the clients of a gateway notice when the store that leads their keys is killed.

use std::num::NonZeroUsize;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread::spawn;
use std::time::{Duration, Instant};

use driftless_tests::info::connect;
use driftless_tests::ring;
use redis::{Connection, cmd};

use super::{Launch, Nodes, Program};
use crate::Failure;
use crate::table::{Table, pause};

/// The pause after an acknowledged write.
const PAUSE: Duration = Duration::from_millis(5);
/// Long enough for a leader to fit its lease to the writes.
const WARM_UP: Duration = Duration::from_secs(3);

#[derive(clap::Args, Debug)]
pub(crate) struct Gateway {
    #[command(flatten)]
    pub(crate) program: Program,
    /// Number of leaders to kill
    #[arg(long, default_value_t = 10)]
    tries: u64,
    /// Number of clients that write
    #[arg(long, default_value = "4")]
    writers: NonZeroUsize,
}

impl Gateway {
    pub(crate) fn run(&self) -> Result<(), Failure> {
        let mut nodes = Launch::new(&self.program, 3, "").start()?;
        let gateway = nodes.join("--role gateway")?;
        ring::settled(&nodes, 0);
        let headings = ["killed node", "longest pause in ms", "broken connections"];
        let table = Table::new(&headings, self.tries);
        for attempt in 0..self.tries {
            let leader = nodes.leader();
            let outcomes = self.write_through_a_kill(&mut nodes, gateway, leader, attempt)?;
            let longest = outcomes.iter().flatten().max().copied().unwrap_or_default();
            let broken = outcomes.iter().filter(|it| matches!(it, Err(Harm::Broken(_)))).count();
            let longest = longest.as_millis().to_string();
            table.row(&[(leader + 1).to_string(), longest, broken.to_string()]);
            table.step();
            if let Some(Harm::Broken(text) | Harm::WrongReply(text)) =
                outcomes.into_iter().find_map(Result::err)
            {
                return Err(format!("a client of the gateway: {text}").into());
            }
            nodes.start(&[leader]);
            nodes.await_caught_up(leader);
        }
        println!("no client has lost its connection, got an error, or counted wrongly");
        Ok(())
    }

    /// Returns the outcome of each writer. The leader stays dead.
    fn write_through_a_kill(
        &self,
        nodes: &mut Nodes,
        gateway: usize,
        leader: usize,
        attempt: u64,
    ) -> Result<Vec<Result<Duration, Harm>>, Failure> {
        let mut stoppers = Vec::new();
        let mut writers = Vec::new();
        for number in 0..self.writers.get() {
            let connection = connect(&nodes.url(gateway))?;
            let (stopper, stop) = channel();
            let key = format!("counter:{attempt}:{number}");
            stoppers.push(stopper);
            writers.push(spawn(move || count(connection, &key, &stop)));
        }
        pause(WARM_UP);
        nodes.kill(&[leader]);
        nodes.await_failover(leader);
        drop(stoppers);
        writers
            .into_iter()
            .map(|it| it.join().map_err(|_| "a writer has panicked".into()))
            .collect()
    }
}

/// Why a writer has stopped early.
enum Harm {
    Broken(String),
    WrongReply(String),
}

/// Increments a new key on one connection, until the sender of `stop` is dropped. Returns the
/// longest time between two acknowledgements.
fn count(mut connection: Connection, key: &str, stop: &Receiver<()>) -> Result<Duration, Harm> {
    let mut longest = Duration::ZERO;
    let mut acknowledged = Instant::now();
    let mut expected = 0_u64;
    while stop.recv_timeout(PAUSE) == Err(RecvTimeoutError::Timeout) {
        expected += 1;
        match cmd("INCR").arg(key).query::<u64>(&mut connection) {
            Ok(value) if value == expected => {}
            Ok(value) => return Err(Harm::WrongReply(format!("{key} is {value}, not {expected}"))),
            Err(error) if error.is_io_error() => return Err(Harm::Broken(error.to_string())),
            Err(error) => return Err(Harm::WrongReply(error.to_string())),
        }
        longest = longest.max(acknowledged.elapsed());
        acknowledged = Instant::now();
    }
    Ok(longest)
}
