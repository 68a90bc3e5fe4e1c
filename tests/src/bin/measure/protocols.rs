//! `measure doors`: processor time of a GET by each protocol, compared with Redis's protocol and
//! with the codec alone.

use std::io::{self, Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;

use driftless::proto::GetRequest;
use driftless::proto::kv_client::KvClient;
use driftless_tests::cluster::{Cluster, TIMEOUT};
use driftless_tests::info::connect;
use driftless_tests::process::processor_time;
use tonic::transport::Endpoint;

use crate::Failure;
use crate::hollow::Process;
use crate::table::{Table, goal};

/// Length of the value in bytes.
pub(crate) const VALUE: usize = 64;
/// The goal for the cost of a protocol, relative to its codec and a GET by Redis's protocol
/// together.
const GOAL: f64 = 1.1;

#[derive(clap::Args, Debug)]
pub(crate) struct Protocols {
    /// Connections for each protocol; on each, one request follows the other
    #[arg(long, default_value_t = 64)]
    connections: usize,
    /// Duration of the measurement of each protocol, in seconds
    #[arg(long, default_value_t = 10)]
    seconds: u64,
}

/// State shared by the clients of a measurement.
#[derive(Default)]
struct Asking {
    replied: AtomicU64,
    enough: AtomicBool,
}

pub(crate) fn run(arguments: &Protocols) -> Result<(), Failure> {
    let cluster = Cluster::start(1, &["--engines", "1", "--partitions", "1", "--fsync", "never"]);
    let mut redis = connect(&cluster.url(0))?;
    redis::cmd("SET").arg("key").arg(vec![b'v'; VALUE]).exec(&mut redis)?;
    println!("one node, {} connections, GET of {VALUE} bytes", arguments.connections);
    let headings = [
        "protocol",
        "requests a second of processor time",
        "us each",
        "codec",
        "Redis's protocol",
        "ratio",
        "goal",
    ];
    let table = Table::new(&headings, 5 * arguments.seconds);
    let get = b"*2\r\n$3\r\nGET\r\n$3\r\nkey\r\n";
    let http = b"GET /get/key HTTP/1.1\r\nhost: localhost\r\n\r\n";
    let node = cluster.process(0);
    let redis = measure(arguments, node, &table, |asking| {
        by_bytes(asking, cluster.address(0), get, b"\r\n", 2)
    });
    table.row(&["Redis".to_owned(), format!("{redis:.0}"), shown(redis)]);
    let by_http = |at| move |asking: &Asking| by_bytes(asking, at, http, b"}", 1);
    let by_grpc = |at| move |asking: &Asking| by_grpc(asking, at);
    for (name, protocol, at) in
        [("HTTP", "http", cluster.http_address(0)), ("gRPC", "grpc", cluster.grpc_address(0))]
    {
        let hollow = Process::start(protocol)?;
        let (own, codec) = if protocol == "http" {
            let own = measure(arguments, node, &table, by_http(at));
            (own, measure(arguments, hollow.id(), &table, by_http(hollow.address)))
        } else {
            let own = measure(arguments, node, &table, by_grpc(at));
            (own, measure(arguments, hollow.id(), &table, by_grpc(hollow.address)))
        };
        let ratio = 1.0 / own / (1.0 / codec + 1.0 / redis);
        let cells = [format!("{own:.0}"), shown(own), shown(codec), shown(redis)];
        let [own, each, codec, redis] = cells;
        table.row(&[
            name.to_owned(),
            own,
            each,
            codec,
            redis,
            format!("{ratio:.2}"),
            goal(GOAL, ratio <= GOAL),
        ]);
    }
    Ok(())
}

/// Processor time of a request, in microseconds.
fn shown(rate: f64) -> String {
    format!("{:.1}", 1e6 / rate)
}

/// Requests that a process answers in a second of processor time, while clients send requests on
/// all connections.
fn measure(
    arguments: &Protocols,
    process: u32,
    table: &Table,
    ask: impl Fn(&Asking) -> io::Result<()> + Sync,
) -> f64 {
    let asking = Asking::default();
    thread::scope(|scope| {
        for _ in 0..arguments.connections {
            scope.spawn(|| ask(&asking).expect("it answers"));
        }
        let before = (processor_time(process), asking.replied.load(Ordering::Relaxed));
        table.wait(arguments.seconds);
        let after = (processor_time(process), asking.replied.load(Ordering::Relaxed));
        asking.enough.store(true, Ordering::Relaxed);
        let seconds = after.0.as_secs_f64() - before.0.as_secs_f64();
        (after.1 - before.1) as f64 / seconds
    })
}

/// Repeats a request on one connection. A reply is complete after `ends` occurrences of `end`.
fn by_bytes(
    asking: &Asking,
    address: SocketAddr,
    request: &[u8],
    end: &[u8],
    ends: usize,
) -> io::Result<()> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    let mut bytes = [0; 4096];
    while !asking.enough.load(Ordering::Relaxed) {
        stream.write_all(request)?;
        let mut length = 0;
        while bytes[..length].windows(end.len()).filter(|part| *part == end).count() < ends {
            let count = stream.read(&mut bytes[length..])?;
            if count == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            length += count;
        }
        asking.replied.fetch_add(1, Ordering::Relaxed);
    }
    Ok(())
}

fn by_grpc(asking: &Asking, address: SocketAddr) -> io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async {
        let address = format!("http://{address}");
        let endpoint = Endpoint::from_shared(address).map_err(io::Error::other)?;
        let mut client = KvClient::new(endpoint.connect().await.map_err(io::Error::other)?);
        while !asking.enough.load(Ordering::Relaxed) {
            let asked = GetRequest { key: b"key".to_vec() };
            client.get(asked).await.map_err(io::Error::other)?;
            asking.replied.fetch_add(1, Ordering::Relaxed);
        }
        Ok(())
    })
}
