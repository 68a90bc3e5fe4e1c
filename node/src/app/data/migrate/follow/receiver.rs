//! The replica's side of the Redis replication protocol.
//!
//! **Invariant: the follower acknowledges no write.** A primary hands over only to a replica that
//! has acknowledged all writes, and `WAIT` counts only such replicas. The follower announces no
//! port either, so a Sentinel cannot reach it.

use std::convert::Infallible;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _, Write as _};
use std::os::unix::fs::FileExt as _;
use std::sync::Arc;
use std::thread::sleep;
use std::time::{Duration, Instant};

use driftless::reply::put_command;

use super::spool::{Item, Spool};
use crate::app::connect::resp::unexpected;
use crate::app::connect::secure::Link;
use crate::app::data::migrate::checkpoint::Position;
use crate::app::data::migrate::shard::Shard;
use crate::app::data::migrate::source::Source;
use crate::app::data::migrate::{RETRY, is_transient};

/// Bytes of one read, and of the longest line.
const READ_BYTES: usize = 64 << 10;
/// Time between two signs of life. The first one also makes a primary begin its stream.
const ACK_EVERY: Duration = Duration::from_millis(100);
/// A primary pings every 10 s. This is the default of its `repl-timeout`.
const SILENCE: Duration = Duration::from_mins(1);
/// Valkey picks the RDB version by the release that a replica announces.
const VALKEY: &str = "9.1.0";

/// Tells the operator what a connected replica does to its primary, whatever it acknowledges.
pub(super) fn announce(source: &Source) {
    say!(
        "Note: the source lists this follower as a replica that never catches up. It is not \
         promoted, and WAIT does not count it. But SHUTDOWN waits shutdown-timeout for it, and a \
         FAILOVER without a real replica waits until its TIMEOUT."
    );
    for contact in source.shards.iter().filter_map(|shard| shard.contact().ok()) {
        if contact.field("min_slaves_good_slaves").is_some() {
            eprintln!(
                "Warning: source {} counts this follower for min-replicas-to-write, so it takes \
                 writes with one real replica less: raise that setting by 1, or use --scan",
                contact.address()
            );
        }
    }
}

/// Whether a shard has refused PSYNC for good.
pub(super) fn is_refusal(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::Unsupported
}

/// Receives from a shard, and reconnects, until the shard refuses, or the spool fails or has no
/// other user.
pub(super) fn run(shard: &Shard, position: Option<Position>, spool: &Arc<Spool>) {
    let mut receiver = Receiver { shard, spool, received: position.map(|it| (it.id, it.offset)) };
    let mut shown = String::new();
    loop {
        let Err(error) = receiver.session();
        let was_connected = std::mem::take(&mut spool.status().is_connected);
        if is_refusal(&error) || !is_transient(&error) || Arc::strong_count(spool) == 1 {
            return spool.push(Item::Failed(io::Error::new(error.kind(), shard.blame(&error))));
        }
        let text = shard.blame(&error).to_string();
        if was_connected || text != shown {
            eprintln!("Warning: {text}; reconnecting");
        }
        shown = text;
        sleep(RETRY);
    }
}

struct Receiver<'a> {
    shard: &'a Shard,
    spool: &'a Arc<Spool>,
    /// The replication ID and the offset at the end of the spool.
    received: Option<(String, u64)>,
}

impl Receiver<'_> {
    fn session(&mut self) -> io::Result<Infallible> {
        let contact = self.shard.contact()?;
        let address = contact.address();
        let mut connection = contact.connection;
        // A server that rejects these may still serve PSYNC.
        connection.call(&["REPLCONF", "capa", "eof", "capa", "psync2"])?;
        connection.call(&["REPLCONF", "version", VALKEY])?;
        let link = &mut BufReader::with_capacity(READ_BYTES, connection.split()?.0);
        match &self.received {
            Some((id, offset)) => send(link, &["PSYNC", id, &(offset + 1).to_string()])?,
            None => send(link, &["PSYNC", "?", "-1"])?,
        }
        let reply = line(link)?;
        let (id, offset) = match (&reply.split(' ').collect::<Vec<_>>()[..], &self.received) {
            (["+FULLRESYNC", id, offset, ..], _) => {
                let offset = offset.parse::<i64>().ok().and_then(|it| u64::try_from(it).ok());
                let offset = offset.ok_or_else(unexpected)?;
                self.spool.status().is_granted = true;
                if offset == 0 {
                    self.leave_offset_zero();
                }
                let file = self.snapshot(link);
                self.spool.status().snapshot_bytes = None;
                self.spool.push(Item::Snapshot(file?, (*id).to_owned(), offset));
                ((*id).to_owned(), offset)
            }
            (["+CONTINUE", new @ ..], Some((old, offset))) => {
                let id = new.first().map_or_else(|| old.clone(), |id| (*id).to_owned());
                self.spool.push(Item::Continued(id.clone()));
                (id, *offset)
            }
            _ => return Err(refusal(&reply)),
        };
        let (_, offset) = self.received.insert((id, offset));
        stream(link, self.spool, offset, || self.shard.check_stays_at(&address))
    }

    /// While a primary stands at offset 0, it takes the follower for up to date. A `WAIT` that
    /// cannot succeed adds a request for acknowledgements to the stream, and changes nothing else.
    fn leave_offset_zero(&self) {
        // Without it, the next ping of the primary has the same effect.
        _ = self.shard.contact().and_then(|mut it| it.connection.call(&["WAIT", "1000000", "1"]));
    }

    /// A snapshot begins with its length, or with a random mark that also ends it. Nothing follows
    /// that mark before the first acknowledgement.
    fn snapshot(&self, link: &mut BufReader<Link>) -> io::Result<File> {
        let header = line(link)?;
        let (mark, max) = match (header.strip_prefix("$EOF:"), header.strip_prefix('$')) {
            (Some(mark), _) => (mark.as_bytes(), u64::MAX),
            (_, Some(length)) => (&[][..], length.parse().map_err(|_| unexpected())?),
            _ => return Err(refusal(&header)),
        };
        let file = self.spool.create()?;
        let mut body = link.take(max);
        let mut length = 0;
        let mut tail = Vec::new();
        while length < max && (mark.is_empty() || tail != mark) {
            let bytes = body.fill_buf()?;
            let count = bytes.len();
            check_used(self.spool)?;
            if count == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            file.write_all_at(bytes, length).map_err(|error| self.spool.blame(&error))?;
            tail.extend_from_slice(&bytes[count.saturating_sub(mark.len())..]);
            tail.drain(..tail.len().saturating_sub(mark.len()));
            body.consume(count);
            length += count as u64;
            self.spool.status().snapshot_bytes = Some(length);
        }
        file.set_len(length - mark.len() as u64).map_err(|error| self.spool.blame(&error))?;
        Ok(file)
    }
}

/// Spools the stream, until `check` or the link fails.
fn stream(
    link: &mut BufReader<Link>,
    spool: &Arc<Spool>,
    offset: &mut u64,
    check: impl Fn() -> io::Result<()>,
) -> io::Result<Infallible> {
    let (Link::Plain(socket) | Link::Secured(_, socket)) = link.get_ref();
    socket.set_read_timeout(Some(ACK_EVERY))?;
    let mut heard = Instant::now();
    let mut acknowledged = None::<Instant>;
    loop {
        let mut status = spool.status();
        status.is_connected = true;
        status.received = *offset;
        drop(status);
        if acknowledged.is_none_or(|at| at.elapsed() >= ACK_EVERY) {
            acknowledged = Some(Instant::now());
            check().and_then(|()| check_used(spool))?;
            send(link, &["REPLCONF", "ACK", "0"])?;
        }
        match link.fill_buf() {
            Ok([]) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Ok(bytes) => {
                let count = bytes.len();
                spool.append(bytes)?;
                link.consume(count);
                *offset += count as u64;
                heard = Instant::now();
            }
            Err(it) if it.kind() == io::ErrorKind::WouldBlock && heard.elapsed() < SILENCE => (),
            Err(error) => return Err(error),
        }
    }
}

fn check_used(spool: &Arc<Spool>) -> io::Result<()> {
    if Arc::strong_count(spool) > 1 { Ok(()) } else { Err(io::Error::other("the feed has ended")) }
}

fn send(link: &mut BufReader<Link>, command: &[&str]) -> io::Result<()> {
    let mut bytes = Vec::new();
    put_command(&mut bytes, command);
    link.get_mut().write_all(&bytes)
}

/// The next line. A primary sends empty ones while it prepares a snapshot.
fn line(link: &mut BufReader<Link>) -> io::Result<String> {
    loop {
        let mut line = Vec::new();
        link.take(READ_BYTES as u64).read_until(b'\n', &mut line)?;
        if !line.ends_with(b"\n") {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        if !line.trim_ascii().is_empty() {
            return Ok(String::from_utf8_lossy(line.trim_ascii()).into_owned());
        }
    }
}

/// A node of Driftless refuses with a code that otherwise asks for timeout.
fn refusal(reply: &str) -> io::Error {
    let error = io::Error::other(reply.trim_start_matches('-'));
    if is_transient(&error) && !reply.contains("not supported") {
        return error;
    }
    io::Error::new(io::ErrorKind::Unsupported, format!("PSYNC is refused ({error})"))
}
