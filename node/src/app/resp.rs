//! A small client for the Redis protocol, with or without pipelining.

use std::io::{self, Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::ops::Range;
use std::time::Duration;

pub(crate) use driftless::answer::Answer;
use driftless::answer::{is_for_now, put_command};
use driftless_core::command::Counting;

use super::cli::scanned;
use super::replay::Words;
use super::secure::{Link, Secure};
use super::status::{self, Info};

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
    answers: Answers,
    /// How the commands of [`Connection::call`] count.
    counting: Counting,
}

/// The receiving half of a connection.
#[derive(Debug)]
pub(crate) struct Answers {
    stream: Link,
    /// Received bytes, and room for more.
    arrived: Vec<u8>,
    unparsed: Range<usize>,
}

impl Connection {
    /// Connects. `patience` is the time limit for each answer.
    pub(crate) fn open(host: &str, port: u16, patience: Duration) -> io::Result<Self> {
        Self::open_secure(&Secure::default(), host, port, patience)
    }

    /// The same, with TLS if `secure` has it.
    pub(crate) fn open_secure(
        secure: &Secure,
        host: &str,
        port: u16,
        patience: Duration,
    ) -> io::Result<Self> {
        secure.connect(host, port, patience).map(Self::over)
    }

    /// Takes a link that is connected already.
    pub(crate) fn over(stream: Link) -> Self {
        let answers = Answers { stream, arrived: Vec::new(), unparsed: 0..0 };
        Self { buffer: Vec::new(), answers, counting: Counting::Counted }
    }

    /// Keeps its calls out of the node's statistics. A node allows that for a few commands only.
    pub(crate) fn uncounted(self) -> Self {
        Self { counting: Counting::Uncounted, ..self }
    }

    /// Lets its further calls count again.
    pub(crate) fn counted(self) -> Self {
        Self { counting: Counting::Counted, ..self }
    }

    /// Changes the time limit for each answer.
    pub(crate) fn set_patience(&self, patience: Duration) -> io::Result<()> {
        let socket = self.answers.socket();
        socket.set_read_timeout(Some(patience))?;
        socket.set_write_timeout(Some(patience))
    }

    /// Whether the server has closed the connection, as far as that shows without a wait.
    pub(crate) fn is_closed(&mut self) -> io::Result<bool> {
        self.answers.socket().set_nonblocking(true)?;
        let received = self.answers.receive();
        self.answers.socket().set_nonblocking(false)?;
        Ok(received.is_err_and(|error| !is_silence(&error)))
    }

    /// Sends a command and waits for its answer.
    pub(crate) fn call<A: AsRef<[u8]>>(&mut self, command: &[A]) -> io::Result<Answer> {
        if let Some(prefix) = self.counting.prefix() {
            let words = std::iter::once(prefix).chain(command.iter().map(AsRef::as_ref));
            match self.round_trip(&words.collect::<Vec<_>>())? {
                // Other servers know no prefix.
                Answer::Error(why) if why.starts_with("ERR unknown command") => {
                    self.counting = Counting::Counted;
                }
                answer => return Ok(answer),
            }
        }
        self.round_trip(command)
    }

    fn round_trip<A: AsRef<[u8]>>(&mut self, command: &[A]) -> io::Result<Answer> {
        self.buffer.clear();
        put_command(&mut self.buffer, command);
        self.answers.stream.write_all(&self.buffer)?;
        self.answers.stream.flush()?;
        self.answers.next().map_err(name_silence)
    }

    /// Sends a command again and again, with up to `most` unanswered, until `take` returns false.
    /// The answers after that one are dropped.
    pub(crate) fn repeat<A: AsRef<[u8]>>(
        &mut self,
        command: &[A],
        most: usize,
        mut take: impl FnMut(Answer) -> io::Result<bool>,
    ) -> io::Result<()> {
        self.buffer.clear();
        put_command(&mut self.buffer, command);
        assert!(most * self.buffer.len() <= BUFFERED_BYTES, "sockets have room for the commands");
        let mut open = 0;
        loop {
            // Each answer makes room for two more, so a short exchange has few needless commands.
            let more = (most - open).min(2);
            self.answers.stream.write_all(&self.buffer.repeat(more))?;
            self.answers.stream.flush()?;
            open += more - 1;
            if !take(self.answers.next()?)? {
                return (0..open).try_for_each(|_| self.answers.next().map(drop));
            }
        }
    }

    /// Sends all commands, then reads all answers. The commands must fit into the buffers of the
    /// sockets.
    pub(crate) fn call_all<C: AsRef<[A]>, A: AsRef<[u8]>>(
        &mut self,
        commands: impl IntoIterator<Item = C>,
    ) -> io::Result<Vec<Answer>> {
        self.buffer.clear();
        let mut count = 0;
        for command in commands {
            put_command(&mut self.buffer, command.as_ref());
            count += 1;
        }
        self.answers.stream.write_all(&self.buffer)?;
        self.answers.stream.flush()?;
        (0..count).map(|_| self.answers.next()).collect()
    }

    /// Runs any number of commands, many at a time, and passes on each answer.
    pub(crate) fn call_each<C: AsRef<[A]>, A: AsRef<[u8]>>(
        &mut self,
        commands: impl IntoIterator<Item = C>,
        mut take: impl FnMut(Answer) -> io::Result<()>,
    ) -> io::Result<()> {
        let mut rest = commands.into_iter().peekable();
        while rest.peek().is_some() {
            self.buffer.clear();
            let mut count = 0;
            while let Some(command) = rest.next_if(|_| self.buffer.len() < SENT_BYTES) {
                put_command(&mut self.buffer, command.as_ref());
                count += 1;
            }
            self.answers.exchange(&self.buffer, |answers| {
                (0..count).try_for_each(|_| take(answers.next()?))
            })?;
        }
        Ok(())
    }

    /// The same, and collects the answers.
    pub(crate) fn call_many<C: AsRef<[A]>, A: AsRef<[u8]>>(
        &mut self,
        commands: impl IntoIterator<Item = C>,
    ) -> io::Result<Vec<Answer>> {
        let mut answers = Vec::new();
        self.call_each(commands, |answer| {
            answers.push(answer);
            Ok(())
        })?;
        Ok(answers)
    }

    /// Runs a command. An error reply becomes an error of the kind `Other`.
    pub(crate) fn ask<A: AsRef<[u8]>>(&mut self, command: &[A]) -> io::Result<Answer> {
        accepted(self.call(command)?)
    }

    /// The same for any number of commands.
    pub(crate) fn ask_all<C: AsRef<[A]>, A: AsRef<[u8]>>(
        &mut self,
        commands: impl IntoIterator<Item = C>,
    ) -> io::Result<Vec<Answer>> {
        self.call_many(commands)?.into_iter().map(accepted).collect()
    }

    /// The fields of a section of INFO.
    pub(crate) fn info(&mut self, section: &str) -> io::Result<Info> {
        let Answer::Bulk(text) = self.ask(&["INFO", section])? else { return Err(unexpected()) };
        Ok(status::parse(&String::from_utf8_lossy(&text)))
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
    pub(crate) fn split(self) -> io::Result<(Link, Answers)> {
        Ok((self.answers.stream.sender()?, self.answers))
    }
}

impl Answers {
    /// Sends commands while `receive` reads their answers. A server may read no more commands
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
            // If it fails, so does the wait for an answer.
            scope.spawn(move || sender.write_all(commands));
            receive(self).inspect_err(|_| _ = self.socket().shutdown(Shutdown::Both))
        })
    }

    /// Waits for the next answer.
    pub(crate) fn next(&mut self) -> io::Result<Answer> {
        loop {
            if let Some((answer, used)) = Answer::parse(&self.arrived[self.unparsed.clone()])? {
                self.unparsed.start += used;
                return Ok(answer);
            }
            self.receive()?;
        }
    }

    /// Waits for the type byte of the next answer. It tells a push from an array.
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
pub(super) fn name_silence(error: io::Error) -> io::Error {
    if error.kind() == io::ErrorKind::WouldBlock {
        io::Error::new(error.kind(), "no reply in time")
    } else {
        error
    }
}

fn accepted(answer: Answer) -> io::Result<Answer> {
    if let Answer::Error(text) = answer { Err(io::Error::other(text)) } else { Ok(answer) }
}

/// The error for a reply of the wrong shape.
pub(crate) fn unexpected() -> io::Error {
    io::Error::other("unexpected reply of the server")
}
