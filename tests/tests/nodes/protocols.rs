//! All listeners together: a write through one listener is visible through all others. That holds
//! at every node, and while a node is killed.

use std::collections::BTreeMap;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use driftless::proto::kv_client::KvClient;
use driftless::proto::{DeleteRequest, GetRequest, SetRequest};
use driftless_core::rng::{Rng, Seed};
use driftless_sim::check::search::{Verdict, search};
use driftless_sim::check::{Call, History, Kind, Moment, Reply};
use driftless_sim::testing::by_volume;
use driftless_tests::cluster::{Cluster, SEVERAL, TIMEOUT, until};
use driftless_tests::http::Kept;
use serde_json::{Value, json};
use tokio::runtime::Runtime;
use tonic::transport::Channel;
use tonic::{Code, Status};
use xxhash_rust::xxh3::xxh3_128;

/// Operations of a run, those at full volume, and the environment variable that sets their number.
const FEW_OPERATIONS: u64 = 400;
const OPERATIONS: u64 = 1_500;
const OPERATIONS_NAME: &str = "DRIFTLESS_TEST_OPERATIONS";
/// Few keys, so that many operations use the same one.
const KEYS: u64 = 25;
/// Concurrent workers, and the keys that they share while a node is killed.
const WORKERS: u64 = 8;
const SHARED_KEYS: u64 = 4;
/// Limit on the search for a valid order of the operations on one key.
const MAX_STEPS: u64 = 20_000_000;

/// The kinds of listeners.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Which {
    Redis,
    Lines,
    Http,
    Grpc,
}

const ALL: [Which; 4] = [Which::Redis, Which::Lines, Which::Http, Which::Grpc];

/// A connection to one listener of one node.
enum Protocol {
    Redis(redis::Connection),
    Lines(BufReader<TcpStream>),
    Http(Kept),
    Grpc(KvClient<Channel>, Runtime),
}

/// Why an operation failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Failure {
    /// It had no effect.
    Refused,
    /// It may have had an effect.
    Unknown,
}

impl From<io::Error> for Failure {
    fn from(_: io::Error) -> Self {
        Self::Unknown
    }
}

impl From<redis::RedisError> for Failure {
    fn from(error: redis::RedisError) -> Self {
        Self::of(error.code().unwrap_or_default())
    }
}

impl From<Status> for Failure {
    fn from(status: Status) -> Self {
        // Errors that do not come from the node carry none of its codes.
        if status.code() == Code::Unavailable { Self::of(status.message()) } else { Self::Unknown }
    }
}

impl Failure {
    fn of(error: &str) -> Self {
        let surely = ["TRYAGAIN", "CLUSTERDOWN", "LOADING"].iter().any(|code| error.contains(code));
        if surely { Self::Refused } else { Self::Unknown }
    }
}

fn connect(address: SocketAddr) -> io::Result<BufReader<TcpStream>> {
    let stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    Ok(BufReader::new(stream))
}

/// Sends a command as a line.
fn line(lines: &mut BufReader<TcpStream>, asked: &Value) -> Result<Value, Failure> {
    lines.get_mut().write_all(format!("{asked}\n").as_bytes())?;
    let mut reply = String::new();
    if lines.read_line(&mut reply)? == 0 {
        return Err(Failure::Unknown);
    }
    let reply: Value = serde_json::from_str(&reply).expect("an answer is JSON");
    let message = reply["message"].as_str().unwrap_or_default();
    if reply["status"] == "error" && !message.contains("not found") {
        return Err(Failure::of(message));
    }
    Ok(reply)
}

/// Sends an HTTP request. Returns the status and the JSON body.
fn http(kept: &mut Kept, method: &str, path: &str, body: &str) -> Result<(u16, Value), Failure> {
    let headers = [("content-type", "application/json")];
    let reply = kept.ask(method, path, &headers, body.as_bytes())?;
    match reply.status {
        503 => Err(Failure::Refused),
        500.. => Err(Failure::Unknown),
        code => Ok((code, serde_json::from_slice(&reply.body).unwrap_or(Value::Null))),
    }
}

/// The addresses of a node's listeners.
#[derive(Clone, Debug)]
struct Place {
    url: String,
    lines: SocketAddr,
    http: SocketAddr,
    grpc: SocketAddr,
}

fn places(cluster: &Cluster) -> Vec<Place> {
    let place = |at| Place {
        url: cluster.url(at),
        lines: cluster.lines_address(at),
        http: cluster.http_address(at),
        grpc: cluster.grpc_address(at),
    };
    (0..cluster.len()).map(place).collect()
}

impl Protocol {
    fn open(which: Which, place: &Place) -> Result<Self, Failure> {
        Ok(match which {
            Which::Redis => {
                let client = redis::Client::open(place.url.as_str()).expect("an address");
                let connection = client.get_connection()?;
                connection.set_read_timeout(Some(TIMEOUT))?;
                Self::Redis(connection)
            }
            Which::Lines => Self::Lines(connect(place.lines)?),
            Which::Http => Self::Http(Kept::connect(place.http)?),
            Which::Grpc => {
                let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
                let address = format!("http://{}", place.grpc);
                let endpoint = Channel::from_shared(address).expect("an address");
                let channel = runtime.block_on(endpoint.connect()).map_err(|_| Failure::Unknown)?;
                Self::Grpc(KvClient::new(channel), runtime)
            }
        })
    }

    fn set(&mut self, key: &str, value: &str) -> Result<(), Failure> {
        match self {
            Self::Redis(redis) => Ok(redis::cmd("SET").arg(key).arg(value).exec(redis)?),
            Self::Lines(lines) => {
                line(lines, &json!({"command": "SET", "key": key, "value": value})).map(|_| ())
            }
            Self::Http(kept) => {
                let body = json!({"key": key, "value": value}).to_string();
                let (code, reply) = http(kept, "POST", "/put", &body)?;
                assert_eq!(code, 200, "{reply}");
                Ok(())
            }
            Self::Grpc(client, runtime) => {
                let asked =
                    SetRequest { key: key.into(), value: value.into(), ..SetRequest::default() };
                runtime.block_on(client.set(asked))?;
                Ok(())
            }
        }
    }

    fn get(&mut self, key: &str) -> Result<Option<String>, Failure> {
        match self {
            Self::Redis(redis) => Ok(redis::cmd("GET").arg(key).query(redis)?),
            Self::Lines(lines) => {
                let reply = line(lines, &json!({"command": "GET", "key": key}))?;
                Ok(reply["value"].as_str().map(str::to_owned))
            }
            Self::Http(kept) => match http(kept, "GET", &format!("/get/{key}"), "")? {
                (404, _) => Ok(None),
                (200, reply) => Ok(reply["value"].as_str().map(str::to_owned)),
                other => panic!("{other:?}"),
            },
            Self::Grpc(client, runtime) => {
                let asked = runtime.block_on(client.get(GetRequest { key: key.into() }))?;
                let value = asked.into_inner().value;
                Ok(value.map(|value| String::from_utf8(value).expect("it is text")))
            }
        }
    }

    /// Returns whether the key existed.
    fn delete(&mut self, key: &str) -> Result<bool, Failure> {
        match self {
            Self::Redis(redis) => Ok(redis::cmd("DEL").arg(key).query(redis)?),
            Self::Lines(lines) => {
                let reply = line(lines, &json!({"command": "DELETE", "key": key}))?;
                Ok(reply["status"] == "success")
            }
            Self::Http(kept) => Ok(http(kept, "DELETE", &format!("/delete/{key}"), "")?.0 == 200),
            Self::Grpc(client, runtime) => {
                let keys = vec![key.into()];
                let asked = runtime.block_on(client.delete(DeleteRequest { keys }))?;
                Ok(asked.into_inner().deleted == 1)
            }
        }
    }
}

fn operations() -> u64 {
    let given = std::env::var(OPERATIONS_NAME).ok();
    let default = by_volume(FEW_OPERATIONS, OPERATIONS);
    given.map_or(default, |number| number.parse().expect("a number of operations"))
}

#[test]
fn a_write_through_one_listener_is_visible_through_all_others() {
    let cluster = Cluster::start(3, SEVERAL);
    let places = places(&cluster);
    let all = places.iter().flat_map(|place| ALL.map(|which| (which, place)));
    let open = |(which, place)| (which, Protocol::open(which, place).expect("the port is open"));
    let mut listeners: Vec<_> = all.map(open).collect();
    let mut rng = Rng::new(Seed::from_number(3), 0);
    let mut model: BTreeMap<String, String> = BTreeMap::new();
    for number in 0..operations() {
        let at = rng.up_to(listeners.len() as u64 - 1) as usize;
        let key = format!("key:{}", rng.up_to(KEYS - 1));
        let (which, protocol) = &mut listeners[at];
        match rng.up_to(9) {
            0..4 => {
                // Some values look like JSON.
                let shapes = [format!("value {number}"), number.to_string(), format!("[{number}]")];
                let value = &shapes[rng.up_to(2) as usize];
                // Over HTTP, text that is valid JSON does not stay a string.
                let value = if *which == Which::Http { &shapes[0] } else { value };
                protocol.set(&key, value).expect("it is set");
                model.insert(key, value.clone());
            }
            4 => {
                let there = model.remove(&key).is_some();
                assert_eq!(protocol.delete(&key), Ok(there), "operation {number}: {key}");
            }
            _ => {
                let expected = model.get(&key);
                // HTTP shows JSON values as JSON, not as strings.
                let odd = expected.is_some_and(|value| !value.starts_with("value"));
                if !(odd && *which == Which::Http) {
                    let found = protocol.get(&key).expect("the node answers");
                    assert_eq!(found.as_ref(), expected, "operation {number}: {key}");
                }
            }
        }
    }
    for number in 0..KEYS {
        let key = format!("key:{number}");
        for (_, protocol) in listeners.iter_mut().filter(|(which, _)| *which != Which::Http) {
            let found = protocol.get(&key).expect("the node answers");
            assert_eq!(found.as_ref(), model.get(&key), "{key} at the end");
        }
    }
}

/// The number of keys, and a hash of all keys and values.
fn digest(cluster: &Cluster) -> (usize, u128) {
    let client = redis::Client::open(cluster.url(0)).expect("an address");
    let mut redis = client.get_connection().expect("the node takes connections");
    let mut keys: Vec<String> =
        redis::cmd("KEYS").arg("*").query(&mut redis).expect("the node answers");
    keys.sort_unstable();
    let mut bytes = Vec::new();
    for key in &keys {
        let value: Vec<u8> =
            redis::cmd("GET").arg(key).query(&mut redis).expect("the node answers");
        for part in [key.as_bytes(), &value] {
            bytes.extend_from_slice(&(part.len() as u64).to_le_bytes());
            bytes.extend_from_slice(part);
        }
    }
    (keys.len(), xxh3_128(&bytes))
}

/// Runs the same operations for every listener. Each worker has its own keys, so their order is
/// fixed.
fn operate(which: Which, place: &Place, worker: u64, count: u64) {
    let mut protocol = Protocol::open(which, place).expect("the port is open");
    let mut rng = Rng::new(Seed::from_number(worker), 0);
    for number in 0..count {
        let key = format!("{worker}:{}", rng.up_to(KEYS - 1));
        match rng.up_to(9) {
            0..5 => protocol.set(&key, &format!("value {number}")).expect("it is set"),
            5 | 6 => _ = protocol.delete(&key).expect("the node answers"),
            _ => _ = protocol.get(&key).expect("the node answers"),
        }
    }
}

#[test]
fn the_same_operations_have_the_same_result_through_every_listener() {
    let count = operations() / WORKERS;
    let digests: Vec<_> = ALL
        .iter()
        .map(|&which| {
            let cluster = Cluster::start(3, SEVERAL);
            let places = places(&cluster);
            std::thread::scope(|scope| {
                for worker in 0..WORKERS {
                    let place = &places[worker as usize % places.len()];
                    scope.spawn(move || operate(which, place, worker, count));
                }
            });
            digest(&cluster)
        })
        .collect();
    assert!(digests[0].0 > 0, "some keys exist");
    assert!(digests.iter().all(|digest| *digest == digests[0]), "{digests:?}");
}

/// The shared history of all clients.
struct Recorder {
    begun: Instant,
    history: Mutex<History>,
    done: AtomicU64,
    tokens: AtomicU64,
}

impl Recorder {
    fn now(&self) -> Moment {
        Moment(self.begun.elapsed().as_nanos() as u64)
    }

    /// Runs an operation on a shared key and records it. Returns whether the connection is still
    /// usable.
    fn ask(&self, client: u32, protocol: &mut Protocol, rng: &mut Rng) -> bool {
        let key = format!("key:{}", rng.up_to(SHARED_KEYS - 1));
        let kind = match rng.up_to(9) {
            0..4 => Kind::Set,
            4 => Kind::Delete,
            _ => Kind::Get,
        };
        let token = self.tokens.fetch_add(1, Ordering::Relaxed);
        let value = if kind == Kind::Set { format!("value {token}") } else { String::new() };
        let call = Call { kind, key: key.as_bytes(), argument: value.as_bytes(), number: 0 };
        let id =
            self.history.lock().expect("no thread panicked").invoked(self.now(), client, &call);
        let outcome = match kind {
            Kind::Set => protocol.set(&key, &value).map(|()| Reply::Ok),
            Kind::Delete => protocol.delete(&key).map(|there| Reply::Integer(there.into())),
            _ => protocol
                .get(&key)
                .map(|found| found.map_or(Reply::Nil, |value| Reply::Value(value.into_bytes()))),
        };
        let now = self.now();
        let mut history = self.history.lock().expect("no thread panicked");
        match outcome {
            Ok(reply) => {
                history.completed(now, id, reply);
                self.done.fetch_add(1, Ordering::Relaxed);
            }
            Err(Failure::Refused) => history.completed(now, id, Reply::Refused),
            Err(Failure::Unknown) => history.gone(id),
        }
        !history.operation(id).gone
    }

    /// Repeats operations until enough are completed. After a failure, the worker connects to the
    /// next node.
    fn work(&self, worker: u64, places: &[Place], until: u64) {
        let mut rng = Rng::new(Seed::from_number(worker), 0);
        let which = ALL[worker as usize % ALL.len()];
        let mut at = worker as usize;
        while self.done.load(Ordering::Relaxed) < until {
            at += 1;
            let Ok(mut protocol) = Protocol::open(which, &places[at % places.len()]) else {
                continue;
            };
            while self.done.load(Ordering::Relaxed) < until {
                if !self.ask(worker as u32, &mut protocol, &mut rng) {
                    break;
                }
            }
        }
    }

    fn until_done(&self, count: u64) {
        until("enough operations are completed", || {
            (self.done.load(Ordering::Relaxed) >= count).then_some(())
        });
    }
}

#[test]
fn a_history_through_all_listeners_is_linearizable_while_a_node_is_killed() {
    let mut cluster = Cluster::start(3, SEVERAL);
    let places = places(&cluster);
    let recorder = Recorder {
        begun: Instant::now(),
        history: Mutex::default(),
        done: AtomicU64::new(0),
        tokens: AtomicU64::new(0),
    };
    let count = operations();
    std::thread::scope(|scope| {
        for worker in 0..WORKERS {
            let recorder = &recorder;
            let places = &places;
            scope.spawn(move || recorder.work(worker, places, count));
        }
        recorder.until_done(count / 3);
        cluster.kill(1);
        recorder.until_done(2 * count / 3);
        cluster.restart(1);
    });
    let history = recorder.history.into_inner().expect("no thread panicked");
    let mut reads = 0;
    for (place, ids) in history.by_key().iter().enumerate() {
        let operations: Vec<_> = ids.iter().map(|id| history.operation(*id)).collect();
        reads += operations.iter().filter(|operation| operation.kind == Kind::Get).count();
        let unknown = vec![None; operations.len()];
        match search(&operations, &unknown, MAX_STEPS) {
            Verdict::Explained(_) => {}
            Verdict::OutOfSteps => panic!("key {place}: the search found no answer"),
            Verdict::Contradiction(at) => panic!("key {place}: {:?}", operations[at]),
        }
    }
    assert!(reads > 0, "the history contains reads");
}
