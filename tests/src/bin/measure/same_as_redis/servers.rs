//! Connections to both servers, which run the same commands.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read as _, Write as _};
use std::mem::take;
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use driftless_core::command::spec::flag;
use driftless_core::resp::decode;

use crate::same_as_redis::commands::Command;
use crate::same_as_redis::meant::meant;
use crate::same_as_redis::replies::{are_same, each_reply};
use crate::table::pause;

/// Time limit for a reply. No command takes longer, even while a node is down.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Time until a key with a time to live of one millisecond has expired at both servers.
const A_MOMENT: Duration = Duration::from_millis(5);

/// The channel of the message that marks the end of the events. A number follows, because the
/// listeners of the other protocol hear the message too.
const NO_MORE: &str = "__key: no more";

/// Both servers, by the same protocol.
pub(super) struct Both {
    redis: Connection,
    own: Connection,
    /// Subscribers to the events of keys, if those are compared.
    listeners: Option<[Connection; 2]>,
    /// For each command, the number of replies, and the number of errors among them.
    pub(super) counts: BTreeMap<&'static str, [u64; 2]>,
    /// The reasons of the intended differences that were found.
    pub(super) meant: BTreeSet<&'static str>,
}

/// Two replies that should be equal, and the position of their command.
#[derive(Clone, Debug)]
pub(super) struct Difference {
    pub(super) at: usize,
    pub(super) redis: Vec<u8>,
    pub(super) own: Vec<u8>,
}

impl Both {
    pub(super) fn connect(redis: SocketAddr, own: SocketAddr, resp3: bool) -> io::Result<Self> {
        let redis = Connection::open(redis)?;
        let own = Connection::open(own)?;
        let counts = BTreeMap::new();
        let meant = BTreeSet::new();
        let mut both = Self { redis, own, listeners: None, counts, meant };
        if resp3 {
            both.ask(&[vec![b"HELLO".to_vec(), b"3".to_vec()]])?;
        }
        Ok(both)
    }

    /// Uses other connections from now on.
    pub(super) fn go_on_with(&mut self, other: Self) {
        self.redis = other.redis;
        self.own = other.own;
    }

    /// Compares the events of keys as well.
    pub(super) fn hear_events(&mut self, redis: SocketAddr, own: SocketAddr) -> io::Result<()> {
        self.ask(&[words("CONFIG SET notify-keyspace-events KEAn")])?;
        let mut listeners = [Connection::open(redis)?, Connection::open(own)?];
        for listener in &mut listeners {
            listener.send(&[words("PSUBSCRIBE __key*")])?;
            listener.reply()?;
        }
        self.listeners = Some(listeners);
        Ok(())
    }

    /// The first events since the last call that differ.
    fn different_events(&mut self) -> io::Result<Option<[Vec<u8>; 2]>> {
        if self.listeners.is_none() {
            return Ok(None);
        }
        let end = format!("{NO_MORE} {}", self.own.stream.local_addr()?.port());
        self.ask(&[vec![b"PUBLISH".to_vec(), end.clone().into(), b"".to_vec()]])?;
        let mut found = [Vec::new(), Vec::new()];
        for (listener, events) in self.listeners.iter_mut().flatten().zip(&mut found) {
            loop {
                let event = listener.reply()?;
                if event.windows(end.len()).any(|part| part == end.as_bytes()) {
                    break;
                }
                if !event.windows(NO_MORE.len()).any(|part| part == NO_MORE.as_bytes()) {
                    events.push(event);
                }
            }
        }
        let [redis, own] = &found;
        let max = redis.len().max(own.len());
        let at = |events: &[Vec<u8>], at: usize| events.get(at).cloned().unwrap_or_default();
        let mut pairs = (0..max).map(|place| [at(redis, place), at(own, place)]);
        Ok(pairs.find(|[redis, own]| redis != own))
    }

    /// Sends commands, all at once. Returns the replies of both.
    pub(super) fn ask(&mut self, commands: &[Vec<Vec<u8>>]) -> io::Result<Vec<[Vec<u8>; 2]>> {
        self.redis.send(commands)?;
        self.own.send(commands)?;
        let mut replies = Vec::with_capacity(commands.len());
        for _ in commands {
            replies.push([self.redis.reply()?, self.own.reply()?]);
        }
        Ok(replies)
    }

    /// Deletes all keys and runs commands. Returns the first unintended difference.
    pub(super) fn play(&mut self, commands: &[Command]) -> io::Result<Option<Difference>> {
        // An earlier series may have ended within a transaction.
        let first = ["DISCARD", "UNWATCH", "SELECT 0", "FLUSHALL"];
        let emptied = self.ask(&first.map(words))?;
        if emptied[1..].iter().flatten().any(|reply| reply != b"+OK\r\n") {
            return Err(io::Error::other("a server does not delete its keys"));
        }
        self.different_events()?;
        let mut at = 0;
        let mut queued = Vec::new();
        for batch in commands.chunk_by(|command, _| !command.lets_a_key_end()) {
            let words: Vec<_> = batch.iter().map(|command| command.words.clone()).collect();
            for (command, [redis, own]) in batch.iter().zip(self.ask(&words)?) {
                let spec = command.spec;
                let counts = self.counts.entry(spec.name).or_default();
                *counts = [counts[0] + 1, counts[1] + u64::from(redis.starts_with(b"-"))];
                if redis == b"+QUEUED\r\n" {
                    queued.push(command);
                }
                let ends = matches!(spec.name, "exec" | "discard");
                let queued = if ends { take(&mut queued) } else { Vec::new() };
                for (command, redis, own) in each_reply(command, &queued, &redis, &own) {
                    if are_same(command, redis, own) {
                        continue;
                    }
                    let spec = command.spec;
                    let Some(meant) = meant(spec, redis, own) else {
                        let redis = redis.to_vec();
                        let own = own.to_vec();
                        return Ok(Some(Difference { at, redis, own }));
                    };
                    self.meant.insert(meant.why);
                    if spec.has(flag::WRITE) || spec.name == "exec" {
                        // From here on, the servers may have different keys or watched keys.
                        return Ok(None);
                    }
                }
                at += 1;
            }
            if let Some(last) = batch.last().filter(|last| last.lets_a_key_end()) {
                pause(A_MOMENT);
                // Redis counts an expired key until a command reads it.
                self.ask(&[vec![b"EXISTS".to_vec(), last.words[1].clone()]])?;
            }
        }
        // Redis reports an expired key when a command reads it. Driftless reports it in the order
        // of the log.
        if commands.iter().any(Command::lets_a_key_end) {
            return Ok(None);
        }
        // An open transaction would queue PUBLISH.
        self.ask(&[words("DISCARD")])?;
        let different = self.different_events()?;
        Ok(different.map(|[redis, own]| Difference { at: commands.len() - 1, redis, own }))
    }

    /// Removes commands as long as the last one still differs.
    pub(super) fn shorten(&mut self, mut commands: Vec<Command>) -> Vec<Command> {
        let mut size = commands.len() / 2;
        while size > 0 {
            let mut end = commands.len() - 1;
            while end > 0 {
                let start = end.saturating_sub(size);
                let fewer = [&commands[..start], &commands[end..]].concat();
                let last = fewer.len() - 1;
                let played = self.play(&fewer);
                if played.is_ok_and(|found| found.is_some_and(|found| found.at == last)) {
                    commands = fewer;
                }
                end = start;
            }
            size /= 2;
        }
        commands
    }
}

pub(super) fn words(line: &str) -> Vec<Vec<u8>> {
    line.split(' ').map(|word| word.as_bytes().to_vec()).collect()
}

/// A connection to one server.
pub(super) struct Connection {
    stream: TcpStream,
    received: Vec<u8>,
    /// The position of the next reply in `received`.
    next: usize,
}

impl Connection {
    pub(super) fn open(address: SocketAddr) -> io::Result<Self> {
        let stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        Ok(Self { stream, received: Vec::new(), next: 0 })
    }

    /// Sends one command, and returns its reply.
    pub(super) fn ask(&mut self, line: &str) -> io::Result<Vec<u8>> {
        self.send(&[words(line)])?;
        self.reply()
    }

    pub(super) fn send(&mut self, commands: &[Vec<Vec<u8>>]) -> io::Result<()> {
        let mut bytes = Vec::new();
        for words in commands {
            write!(bytes, "*{}\r\n", words.len())?;
            for word in words {
                write!(bytes, "${}\r\n", word.len())?;
                bytes.extend_from_slice(word);
                bytes.extend_from_slice(b"\r\n");
            }
        }
        self.stream.write_all(&bytes)
    }

    pub(super) fn reply(&mut self) -> io::Result<Vec<u8>> {
        loop {
            let rest = &self.received[self.next..];
            let found = decode(rest).map_err(|_| io::Error::other("this is not an answer"))?;
            if let Some((_, length)) = found {
                let reply = rest[..length].to_vec();
                self.next += length;
                return Ok(reply);
            }
            self.received.drain(..self.next);
            self.next = 0;
            let mut bytes = [0; 1 << 14];
            let count = self.stream.read(&mut bytes)?;
            if count == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            self.received.extend_from_slice(&bytes[..count]);
        }
    }
}
