//! A small client for the Redis protocol, with or without pipelining.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::ops::Range;
use std::time::Duration;

pub(crate) use driftless::reply::Reply;
use driftless::reply::{is_for_now, put_command};
use driftless_core::command::Counting;

use super::info::{self, Info};
use super::secure::{Link, Secure};

/// The words of a command, or a list of names.
pub(crate) type Words = Vec<Vec<u8>>;

/// Bytes of one read.
const READ_BYTES: usize = 64 << 10;
/// Bytes of commands that sockets surely have room for. More are sent by another thread.
const BUFFERED_BYTES: usize = 32 << 10;
/// Bytes of commands that share a round trip.
const SENT_BYTES: usize = 4 << 20;

/// A connection to a server.
#[derive(Debug)]
pub(crate) struct Connection {
    buffer: Vec<u8>,
    replies: Replies,
    /// How the commands of [`Connection::call`] count.
    counting: Counting,
}

/// The receiving half of a connection.
#[derive(Debug)]
pub(crate) struct Replies {
    stream: Link,
    /// Received bytes, and room for more.
    arrived: Vec<u8>,
    unparsed: Range<usize>,
}

impl Connection {
    /// Connects. `timeout` is the time limit for each reply.
    pub(crate) fn open(host: &str, port: u16, timeout: Duration) -> io::Result<Self> {
        Self::open_secure(&Secure::default(), host, port, timeout)
    }

    /// The same, with TLS if `secure` has it.
    pub(crate) fn open_secure(
        secure: &Secure,
        host: &str,
        port: u16,
        timeout: Duration,
    ) -> io::Result<Self> {
        secure.connect(host, port, timeout).map(Self::over)
    }

    /// Takes a link that is connected already.
    pub(crate) fn over(stream: Link) -> Self {
        let replies = Replies { stream, arrived: Vec::new(), unparsed: 0..0 };
        Self { buffer: Vec::new(), replies, counting: Counting::Counted }
    }

    /// Keeps its calls out of the node's statistics. A node allows that for a few commands only.
    pub(crate) fn uncounted(self) -> Self {
        Self { counting: Counting::Uncounted, ..self }
    }

    /// Lets its further calls count again.
    pub(crate) fn counted(self) -> Self {
        Self { counting: Counting::Counted, ..self }
    }

    /// Changes the time limit for each reply.
    pub(crate) fn set_timeout(&self, timeout: Duration) -> io::Result<()> {
        let socket = self.replies.socket();
        socket.set_read_timeout(Some(timeout))?;
        socket.set_write_timeout(Some(timeout))
    }

    /// Whether the server has closed the connection, as far as that shows without a wait.
    pub(crate) fn is_closed(&mut self) -> io::Result<bool> {
        self.replies.socket().set_nonblocking(true)?;
        let received = self.replies.receive();
        self.replies.socket().set_nonblocking(false)?;
        Ok(received.is_err_and(|error| !is_silence(&error)))
    }

    /// Sends a command and waits for its reply.
    pub(crate) fn call<A: AsRef<[u8]>>(&mut self, command: &[A]) -> io::Result<Reply> {
        if let Some(prefix) = self.counting.prefix() {
            let words = std::iter::once(prefix).chain(command.iter().map(AsRef::as_ref));
            match self.round_trip(&words.collect::<Vec<_>>())? {
                // Other servers know no prefix.
                Reply::Error(why) if why.starts_with("ERR unknown command") => {
                    self.counting = Counting::Counted;
                }
                reply => return Ok(reply),
            }
        }
        self.round_trip(command)
    }

    fn round_trip<A: AsRef<[u8]>>(&mut self, command: &[A]) -> io::Result<Reply> {
        self.buffer.clear();
        put_command(&mut self.buffer, command);
        self.replies.stream.write_all(&self.buffer)?;
        self.replies.stream.flush()?;
        self.replies.next().map_err(name_silence)
    }

    /// Sends a command again and again, with up to `max` unanswered, until `take` returns false.
    /// The replies after that one are dropped.
    pub(crate) fn repeat<A: AsRef<[u8]>>(
        &mut self,
        command: &[A],
        max: usize,
        mut take: impl FnMut(Reply) -> io::Result<bool>,
    ) -> io::Result<()> {
        self.buffer.clear();
        put_command(&mut self.buffer, command);
        assert!(max * self.buffer.len() <= BUFFERED_BYTES, "sockets have room for the commands");
        let mut open = 0;
        loop {
            // Each reply makes room for two more, so a short exchange has few needless commands.
            let more = (max - open).min(2);
            self.replies.stream.write_all(&self.buffer.repeat(more))?;
            self.replies.stream.flush()?;
            open += more - 1;
            if !take(self.replies.next()?)? {
                return (0..open).try_for_each(|_| self.replies.next().map(drop));
            }
        }
    }

    /// Sends all commands, then reads all replies. The commands must fit into the buffers of the
    /// sockets.
    pub(crate) fn call_all<C: AsRef<[A]>, A: AsRef<[u8]>>(
        &mut self,
        commands: impl IntoIterator<Item = C>,
    ) -> io::Result<Vec<Reply>> {
        self.buffer.clear();
        let mut count = 0;
        for command in commands {
            put_command(&mut self.buffer, command.as_ref());
            count += 1;
        }
        self.replies.stream.write_all(&self.buffer)?;
        self.replies.stream.flush()?;
        (0..count).map(|_| self.replies.next()).collect()
    }

    /// Runs any number of commands, many at a time, and passes on each reply.
    pub(crate) fn call_each<C: AsRef<[A]>, A: AsRef<[u8]>>(
        &mut self,
        commands: impl IntoIterator<Item = C>,
        mut take: impl FnMut(Reply) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut rest = commands.into_iter().peekable();
        while rest.peek().is_some() {
            self.buffer.clear();
            let mut count = 0;
            while let Some(command) = rest.next_if(|_| self.buffer.len() < SENT_BYTES) {
                put_command(&mut self.buffer, command.as_ref());
                count += 1;
            }
            self.replies.exchange(&self.buffer, |replies| {
                (0..count).try_for_each(|_| take(replies.next()?))
            })?;
        }
        Ok(())
    }

    /// The same, and collects the replies.
    pub(crate) fn call_many<C: AsRef<[A]>, A: AsRef<[u8]>>(
        &mut self,
        commands: impl IntoIterator<Item = C>,
    ) -> io::Result<Vec<Reply>> {
        let mut replies = Vec::new();
        self.call_each(commands, |reply| {
            replies.push(reply);
            Ok(())
        })?;
        Ok(replies)
    }

    /// Runs a command. An error reply becomes an error of the kind `Other`.
    pub(crate) fn ask<A: AsRef<[u8]>>(&mut self, command: &[A]) -> io::Result<Reply> {
        accepted(self.call(command)?)
    }

    /// The same for any number of commands.
    pub(crate) fn ask_all<C: AsRef<[A]>, A: AsRef<[u8]>>(
        &mut self,
        commands: impl IntoIterator<Item = C>,
    ) -> io::Result<Vec<Reply>> {
        self.call_many(commands)?.into_iter().map(accepted).collect()
    }

    /// The fields of a section of INFO.
    pub(crate) fn info(&mut self, section: &str) -> io::Result<Info> {
        let Reply::Bulk(text) = self.ask(&["INFO", section])? else { return Err(unexpected()) };
        Ok(info::parse(&String::from_utf8_lossy(&text)))
    }

    /// The same for a section that a hosted service may not know.
    pub(crate) fn info_if_any(&mut self, section: &str) -> io::Result<Info> {
        self.info(section).or_else(|error| {
            let text = error.to_string();
            if text.starts_with("ERR ") && !is_for_now(&text) {
                Ok(Info::new())
            } else {
                Err(error)
            }
        })
    }

    /// Selects a keyspace. Returns the next cursor, unless the scan is over, and a page of keys.
    pub(crate) fn scan(
        &mut self,
        keyspace: u64,
        cursor: &str,
    ) -> io::Result<(Option<String>, Words)> {
        self.scan_some(keyspace, cursor, 1_000)
    }

    /// The same with about `count` keys in a page.
    pub(crate) fn scan_some(
        &mut self,
        keyspace: u64,
        cursor: &str,
        count: usize,
    ) -> io::Result<(Option<String>, Words)> {
        let commands: [&[&str]; 2] =
            [&["SELECT", &keyspace.to_string()], &["SCAN", cursor, "COUNT", &count.to_string()]];
        let (next, keys) =
            self.ask_all(commands)?.pop().and_then(scanned).ok_or_else(unexpected)?;
        Ok(((next != "0").then_some(next), keys))
    }

    /// Splits the connection for two threads: one sends, one receives.
    pub(crate) fn split(self) -> io::Result<(Link, Replies)> {
        Ok((self.replies.stream.sender()?, self.replies))
    }
}

impl Replies {
    /// Sends commands while `receive` reads their replies. A server may read no more commands
    /// until those have left.
    fn exchange(
        &mut self,
        commands: &[u8],
        receive: impl FnOnce(&mut Self) -> io::Result<()>,
    ) -> io::Result<()> {
        if commands.len() <= BUFFERED_BYTES {
            self.stream.write_all(commands)?;
            return receive(self);
        }
        let mut sender = self.stream.sender()?;
        std::thread::scope(|scope| {
            // If it fails, so does the wait for a reply.
            scope.spawn(move || sender.write_all(commands));
            receive(self).inspect_err(|_| _ = self.socket().shutdown(Shutdown::Both))
        })
    }

    /// Waits for the next reply.
    pub(crate) fn next(&mut self) -> io::Result<Reply> {
        loop {
            if let Some((reply, used)) = Reply::parse(&self.arrived[self.unparsed.clone()])? {
                self.unparsed.start += used;
                return Ok(reply);
            }
            self.receive()?;
        }
    }

    /// Waits for the type byte of the next reply. It tells a push from an array.
    pub(crate) fn peek(&mut self) -> io::Result<u8> {
        while self.unparsed.is_empty() {
            self.receive()?;
        }
        Ok(self.arrived[self.unparsed.start])
    }

    /// Waits for more bytes.
    fn receive(&mut self) -> io::Result<()> {
        let end = self.unparsed.len();
        if self.unparsed.start > 0 {
            self.arrived.copy_within(std::mem::replace(&mut self.unparsed, 0..end), 0);
        }
        if end == self.arrived.len() {
            self.arrived.resize(READ_BYTES.max(2 * end), 0);
        }
        match self.stream.read(&mut self.arrived[end..])? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            count => self.unparsed.end += count,
        }
        Ok(())
    }

    pub(crate) fn socket(&self) -> &TcpStream {
        let (Link::Plain(socket) | Link::Secured(_, socket)) = &self.stream;
        socket
    }
}

/// Whether a time limit has run out.
pub(crate) fn is_silence(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut)
}

/// The system calls a socket's timeout "Resource temporarily unavailable".
pub(crate) fn name_silence(error: io::Error) -> io::Error {
    if error.kind() == io::ErrorKind::WouldBlock {
        io::Error::new(error.kind(), "no reply in time")
    } else {
        error
    }
}

fn accepted(reply: Reply) -> io::Result<Reply> {
    if let Reply::Error(text) = reply { Err(io::Error::other(text)) } else { Ok(reply) }
}

/// The error for a reply of the wrong shape.
pub(crate) fn unexpected() -> io::Error {
    io::Error::other("unexpected reply of the server")
}

/// The cursor and the names in a reply to SCAN.
pub(crate) fn scanned(reply: Reply) -> Option<(String, Vec<Vec<u8>>)> {
    let Reply::Array(parts) = reply else { return None };
    let bytes = |reply| match reply {
        Reply::Bulk(name) => Some(name),
        _ => None,
    };
    let mut parts = parts.into_iter();
    let next = String::from_utf8(parts.next().and_then(bytes)?).ok()?;
    let Reply::Array(found) = parts.next()? else { return None };
    Some((next, found.into_iter().filter_map(bytes).collect()))
}
