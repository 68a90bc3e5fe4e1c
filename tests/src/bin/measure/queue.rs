//! `measure queue`: lists and sorted sets as queues, while leaders are killed. Every element is
//! taken once.
//!
//! In odd tries the leader has no workers, so no element may be missing. In even tries, each of its
//! workers may lose the element that was on its way.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;

use driftless_core::resp::{Value, decode};
use driftless_tests::cluster::{Cluster, until};
use driftless_tests::info::Info;
use redis::{Connection, RedisResult, cmd};

use crate::Failure;
use crate::table::{Table, pause};

const NODES: usize = 3;
/// The queues: a list and a sorted set.
const LIST: &str = "jobs";
const SET: &str = "scored jobs";
/// Elements in one command of a pusher.
const PUSHED: usize = 5;

#[derive(clap::Args, Debug)]
pub(crate) struct Queue {
    /// Number of elements in all tries together
    #[arg(long, default_value_t = 100_000)]
    elements: usize,
    /// Number of clients that take elements
    #[arg(long, default_value_t = 16)]
    workers: usize,
    /// Number of leaders to kill
    #[arg(long, default_value_t = 10)]
    tries: usize,
}

/// What happened to the elements of one try.
struct Round {
    urls: Vec<String>,
    addresses: Vec<SocketAddr>,
    /// The nodes at which clients take elements.
    with_workers: Vec<usize>,
    /// How often each element was taken.
    taken: Vec<AtomicUsize>,
    /// Elements whose push was not answered.
    unsure: Mutex<Vec<usize>>,
    pushed: AtomicUsize,
    stop: AtomicBool,
}

pub(crate) fn run(arguments: &Queue) -> Result<(), Failure> {
    let each = arguments.elements / arguments.tries.max(1);
    println!(
        "{NODES} nodes, {} workers with BLPOP, BLMOVE and BZPOPMIN, 3 that push, and 2 that hang up \
         while they wait",
        arguments.workers
    );
    let headings = [
        "try",
        "killed leader",
        "elements",
        "in doubt",
        "twice",
        "missing",
        "may be missing",
        "which",
    ];
    let table = Table::new(&headings, arguments.tries as u64);
    let mut cluster = Cluster::start(NODES, &[]);
    for number in 1..=arguments.tries {
        table.doing("pushing and taking");
        let leader = until("there is a leader", || leader(&cluster));
        let with_workers = (0..NODES).filter(|at| number % 2 == 0 || *at != leader).collect();
        let round = Round::new(&cluster, with_workers, each);
        round.play(&mut cluster, leader, arguments.workers);
        cluster.restart(leader);
        round.count_moved(&cluster.url((leader + 1) % NODES), arguments.workers);
        let unsure = round.unsure.lock().expect("no thread panics").clone();
        let count = |element: usize| round.taken[element].load(Ordering::Relaxed);
        let twice = (0..each).filter(|&element| count(element) > 1).count();
        let missing: Vec<usize> =
            (0..each).filter(|&at| count(at) == 0 && !unsure.contains(&at)).collect();
        let most = (0..arguments.workers).filter(|worker| round.node_of(*worker) == leader).count();
        table.row(&[
            number.to_string(),
            format!("node {}", leader + 1),
            each.to_string(),
            unsure.len().to_string(),
            twice.to_string(),
            missing.len().to_string(),
            most.to_string(),
            format!("{missing:?}"),
        ]);
        if twice > 0 || missing.len() > most {
            return Err(format!("elements taken twice: {twice}; missing: {missing:?}").into());
        }
        table.step();
    }
    Ok(())
}

/// The list into which a worker moves its elements.
fn done_by(worker: usize) -> String {
    format!("done by {worker}")
}

/// The node that leads the partition of the queues.
fn leader(cluster: &Cluster) -> Option<usize> {
    let leads = |at: &usize| {
        let info = Info::ask(&cluster.url(*at)).ok();
        info.is_some_and(|info| info.number("driftless_partitions_led") > 0)
    };
    (0..NODES).find(leads)
}

impl Round {
    fn new(cluster: &Cluster, with_workers: Vec<usize>, elements: usize) -> Self {
        Self {
            urls: (0..NODES).map(|at| cluster.url(at)).collect(),
            addresses: (0..NODES).map(|at| cluster.address(at)).collect(),
            with_workers,
            taken: (0..elements).map(|_| AtomicUsize::new(0)).collect(),
            unsure: Mutex::default(),
            pushed: AtomicUsize::new(0),
            stop: AtomicBool::new(false),
        }
    }

    /// Lets clients push and take all elements, and kills the leader meanwhile.
    fn play(&self, cluster: &mut Cluster, leader: usize, workers: usize) {
        let elements = self.taken.len();
        thread::scope(|scope| {
            let push = |at| scope.spawn(move || self.push(at, elements));
            let pushers: Vec<_> = (0..NODES).map(push).collect();
            for worker in 0..workers {
                scope.spawn(move || self.work(worker));
            }
            for visitor in 0..2 {
                scope.spawn(move || self.visit(visitor));
            }
            until("a third is pushed", || (self.pushed() > elements / 3).then_some(()));
            cluster.kill(leader);
            for pusher in pushers {
                pusher.join().expect("it does not panic");
            }
            until("the queues are empty", || self.is_done(leader).then_some(()));
            self.stop.store(true, Ordering::Relaxed);
        });
    }

    /// Counts the elements that BLMOVE has moved: each worker has a list of its own.
    fn count_moved(&self, url: &str, workers: usize) {
        for worker in 0..workers {
            let done: Vec<usize> = until("the node answers", || {
                let mut client = redis::Client::open(url).ok()?.get_connection().ok()?;
                let key = done_by(worker);
                let done = cmd("LRANGE").arg(&key).arg(0).arg(-1).query(&mut client).ok()?;
                cmd("DEL").arg(key).exec(&mut client).ok()?;
                Some(done)
            });
            for element in done {
                self.take(element);
            }
        }
    }

    /// The node to which a worker connects first.
    fn node_of(&self, worker: usize) -> usize {
        self.with_workers[worker % self.with_workers.len()]
    }

    fn take(&self, element: usize) {
        self.taken[element].fetch_add(1, Ordering::Relaxed);
    }

    fn pushed(&self) -> usize {
        self.pushed.load(Ordering::Relaxed)
    }

    fn stopped(&self) -> bool {
        self.stop.load(Ordering::Relaxed)
    }

    /// A connection to the node, or to the next one that answers.
    fn connect(&self, at: usize) -> Connection {
        until("a node takes connections", || {
            let urls = self.urls.iter().cycle().skip(at).take(NODES);
            urls.into_iter().find_map(|url| {
                let client = redis::Client::open(url.as_str()).ok()?;
                client.get_connection_with_timeout(Duration::from_secs(2)).ok()
            })
        })
    }

    /// Pushes the elements of every third command.
    fn push(&self, at: usize, elements: usize) {
        let mut client = self.connect(at);
        let all: Vec<usize> = (0..elements).collect();
        for (number, elements) in all.chunks(PUSHED).enumerate().skip(at).step_by(NODES) {
            let mut command = cmd(if number % 2 == 0 { "RPUSH" } else { "ZADD" });
            command.arg(if number % 2 == 0 { LIST } else { SET });
            for element in elements {
                if number % 2 == 1 {
                    command.arg(number);
                }
                command.arg(element);
            }
            if command.query::<usize>(&mut client).is_err() {
                self.unsure.lock().expect("no thread panics").extend(elements);
                client = self.connect(at + 1);
            }
            self.pushed.fetch_add(elements.len(), Ordering::Relaxed);
        }
    }

    /// Takes elements until the end of the round.
    fn work(&self, worker: usize) {
        let mut client = self.connect(self.node_of(worker));
        while !self.stopped() {
            let taken: RedisResult<Option<usize>> = match worker % 4 {
                0 | 1 => {
                    let popped = cmd("BLPOP").arg(LIST).arg(1).query(&mut client);
                    popped.map(|popped: Option<(String, usize)>| popped.map(|(_, element)| element))
                }
                2 => {
                    let popped = cmd("BZPOPMIN").arg(SET).arg(1).query(&mut client);
                    popped.map(|popped: Option<(String, usize, f64)>| popped.map(|(_, one, _)| one))
                }
                _ => {
                    let mut command = cmd("BLMOVE");
                    command.arg(LIST).arg(done_by(worker)).arg("LEFT").arg("RIGHT").arg(1);
                    // The element is counted in the other list.
                    command.query(&mut client).map(|_: Option<usize>| None)
                }
            };
            match taken {
                Ok(element) => element.into_iter().for_each(|element| self.take(element)),
                Err(_) => client = self.connect(worker + 1),
            }
        }
    }

    /// Waits for elements, and disconnects after a moment.
    fn visit(&self, visitor: usize) {
        for number in visitor.. {
            if self.stopped() {
                return;
            }
            let Ok(mut stream) = TcpStream::connect(self.addresses[self.node_of(number)]) else {
                pause(Duration::from_millis(50));
                continue;
            };
            let mut answer = Vec::new();
            let asked = stream.write_all(b"BLPOP jobs 0\r\n");
            pause(Duration::from_millis(number as u64 % 5));
            let _ = asked.and_then(|()| stream.shutdown(Shutdown::Write));
            let _ = stream.read_to_end(&mut answer);
            if let Ok(Some((Value::Array(parts), _))) = decode(&answer)
                && let Some(Value::Bulk(element)) = parts.last()
                && let Some(element) =
                    str::from_utf8(element).ok().and_then(|text| text.parse().ok())
            {
                self.take(element);
            }
        }
    }

    /// Whether nothing is left in the queues.
    fn is_done(&self, killed: usize) -> bool {
        let mut client = self.connect((killed + 1) % NODES);
        let left = |client: &mut Connection, command, key| {
            cmd(command).arg(key).query::<usize>(client).unwrap_or(1)
        };
        left(&mut client, "LLEN", LIST) + left(&mut client, "ZCARD", SET) == 0
    }
}
