//! A node behind a filter, which plays a hosted Redis with little free memory.

use std::collections::VecDeque;
use std::io::{self, Read as _, Write as _};
use std::net::TcpStream;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::spawn;

use driftless::reply::Reply;
use driftless::reply::value::elements;

use super::follow::listen;
use super::{Node, arrays};

pub(super) const FREE_BYTES: usize = 200_000;

pub(super) struct Hosted {
    pub(super) node: Node,
    pub(super) address: String,
    filter: Arc<Mutex<Filter>>,
}

#[derive(Default)]
pub(super) struct Filter {
    /// Commands that are unknown.
    hidden: Vec<&'static str>,
    /// Commands that get this reply, and not that of the node.
    pub(super) replies: Vec<(&'static str, Vec<u8>)>,
    pub(super) free_bytes: usize,
    /// Before each command that begins with the first line, another client runs the second.
    pub(super) race: Option<(&'static str, &'static str)>,
    /// Before each of the next passes over the keys: a write, and the evictions that it stands for.
    pub(super) before_passes: VecDeque<(&'static str, u64)>,
    /// Whether each INFO shows a further eviction.
    pub(super) evicts: bool,
    evicted: u64,
    /// The most bytes of replies to commands that arrived together.
    pub(super) max_open: usize,
}

impl Hosted {
    /// It has no PSYNC, no PSUBSCRIBE, and only memory and evictions in INFO.
    pub(super) fn start(hidden: &[&'static str]) -> Self {
        let node = Node::start();
        let (listener, address) = listen();
        let hidden = [hidden, &["PSYNC", "PSUBSCRIBE", "CONFIG", "CLUSTER", "BACKUP"]].concat();
        let filter =
            Arc::new(Mutex::new(Filter { hidden, free_bytes: FREE_BYTES, ..Filter::default() }));
        let shared = Arc::clone(&filter);
        let behind = node.0.address(0);
        spawn(move || {
            for client in listener.incoming().flatten() {
                let filter = Arc::clone(&shared);
                spawn(move || serve(client, &TcpStream::connect(behind)?, &filter));
            }
        });
        Self { node, address, filter }
    }

    pub(super) fn filter(&self) -> MutexGuard<'_, Filter> {
        self.filter.lock().expect("no thread panics")
    }
}

fn serve(mut client: TcpStream, node: &TcpStream, filter: &Mutex<Filter>) -> io::Result<()> {
    let mut arrived = Vec::new();
    client.set_nodelay(true)?;
    loop {
        receive(&client, &mut arrived)?;
        let mut filter = filter.lock().expect("no thread panics");
        let mut replies = Vec::new();
        while let Some((command, used)) = Reply::parse(&arrived)? {
            let line = elements(command).expect("a command has words").join(&b' ');
            let bytes: Vec<_> = arrived.drain(..used).collect();
            replies.extend(filter.reply(&String::from_utf8_lossy(&line), &bytes, node)?);
        }
        filter.max_open = filter.max_open.max(replies.len());
        drop(filter);
        client.write_all(&replies)?;
    }
}

impl Filter {
    fn reply(&mut self, line: &str, command: &[u8], node: &TcpStream) -> io::Result<Vec<u8>> {
        if let Some((_, write)) = self.race.filter(|(start, _)| line.starts_with(start)) {
            call(&TcpStream::connect(node.peer_addr()?)?, &arrays(&[write]))?;
        }
        let begins_pass = line.starts_with("SCAN 0 ") && line != "SCAN 0 COUNT 1";
        if begins_pass && let Some((write, evicted)) = self.before_passes.pop_front() {
            call(node, &arrays(&[write]))?;
            self.evicted += evicted;
        }
        if self.hidden.iter().any(|name| line.starts_with(name)) {
            return Ok(b"-ERR unknown command\r\n".to_vec());
        }
        if let Some((_, reply)) = self.replies.iter().find(|(command, _)| line == *command) {
            return Ok(reply.clone());
        }
        if !line.starts_with("INFO") {
            return call(node, command);
        }
        self.evicted += u64::from(self.evicts);
        let info = match line {
            "INFO memory" => {
                format!("maxmemory:{}\r\nused_memory:{}", 10 * self.free_bytes, 9 * self.free_bytes)
            }
            "INFO stats" => format!("evicted_keys:{}", self.evicted),
            "INFO commandstats" => return Ok(b"-ERR no such section\r\n".to_vec()),
            _ => String::new(),
        };
        Ok(format!("${}\r\n{info}\r\n", info.len()).into_bytes())
    }
}

pub(super) fn call(mut node: &TcpStream, command: &[u8]) -> io::Result<Vec<u8>> {
    node.write_all(command)?;
    let mut reply = Vec::new();
    while Reply::parse(&reply)?.is_none() {
        receive(node, &mut reply)?;
    }
    Ok(reply)
}

pub(super) fn receive(mut from: &TcpStream, arrived: &mut Vec<u8>) -> io::Result<()> {
    let mut bytes = vec![0; 1 << 16];
    let count = from.read(&mut bytes)?;
    arrived.extend_from_slice(&bytes[..count]);
    if count > 0 { Ok(()) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
}
