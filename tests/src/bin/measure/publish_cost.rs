//! Processor time of PUBLISH, compared with redis-server.

use std::io::{Write as _, copy, sink};
use std::net::{Ipv4Addr, TcpStream};
use std::thread::spawn;

use driftless_tests::cluster::until;
use driftless_tests::info::connect;
use redis::Commands as _;

use crate::Failure;
use crate::costs::{Costs, Server};
use crate::harness::{Launch, Program};
use crate::redis_server::{RedisServer, version_of};
use crate::table::{Table, goal};

/// Number of messages in a measurement.
const MESSAGES: u64 = 300_000;
/// Numbers of subscribers.
const SUBSCRIBERS: [usize; 2] = [0, 10];
/// Goal for the ratio to Redis.
const MAX: f64 = 1.3;

/// Prints a table.
pub(crate) fn run(program: &Program, rounds: u32) -> Result<(), Failure> {
    let version = version_of("redis-server")?;
    version_of("redis-benchmark")?;
    println!("\nPUBLISH at one node beside {version}");
    println!("redis-benchmark -c 50 -P 16; microseconds of the server's processor time");
    let headings = ["subscribers", "redis", "driftless", "ratio", "goal"];
    let table = Table::new(&headings, u64::from(rounds) * SUBSCRIBERS.len() as u64);
    let redis = RedisServer::start()?;
    let own = Launch::new(program, 1, "--fsync never").start()?;
    let servers = [redis.server(), Server::node(&own, 0)];
    let mut subscribed = 0;
    for subscribers in SUBSCRIBERS {
        for server in servers {
            (subscribed..subscribers).try_for_each(|_| subscribe(server))?;
            await_subscribers(server, subscribers);
        }
        subscribed = subscribers;
        let mut costs = Costs::default();
        for _ in 0..rounds {
            let message = "x".repeat(64);
            costs.measure(servers, MESSAGES, &["-P", "16", "PUBLISH", "news", &message])?;
            table.step();
        }
        let [redis, own] = costs.median();
        table.row(&[
            subscribers.to_string(),
            format!("{redis:.2}"),
            format!("{own:.2}"),
            format!("{:.2}", own / redis),
            goal(format!("{MAX:.2}"), own / redis <= MAX),
        ]);
    }
    Ok(())
}

/// Starts a subscriber that throws its messages away. It ends with the server.
fn subscribe(server: Server) -> Result<(), Failure> {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, server.port))?;
    stream.write_all(b"SUBSCRIBE news\r\n")?;
    spawn(move || copy(&mut stream, &mut sink()));
    Ok(())
}

/// Waits until a message reaches all subscribers.
fn await_subscribers(server: Server, count: usize) {
    let url = format!("redis://127.0.0.1:{}/", server.port);
    let mut connection = until("the server takes connections", || connect(&url).ok());
    until("all have subscribed", || {
        (connection.publish::<_, _, usize>("news", "").ok()? == count).then_some(())
    });
}
