//! Runs commands one after the other, and prints their replies.

use std::io::{self, ErrorKind, IsTerminal as _};
use std::thread::sleep;

use super::format::{Style, print};
use super::line::{begins, number};
use super::options::Options;
use super::stop::Stop;
use super::wire::{Target, Wire};
use crate::app::connect::resp::Reply;

/// Largest number of redirects that one command follows. Its last error is then the reply.
const MAX_REDIRECTS: usize = 16;
const SUBSCRIBING: [&str; 3] = ["subscribe", "psubscribe", "ssubscribe"];
const UNSUBSCRIBING: [&str; 3] = ["unsubscribe", "punsubscribe", "sunsubscribe"];
/// The commands whose reply is a text for people, which no style changes.
const TEXTS: [&str; 10] = [
    "client info",
    "client list",
    "cluster info",
    "cluster nodes",
    "info",
    "latency doctor",
    "latency graph",
    "lolwut",
    "memory doctor",
    "memory malloc-stats",
];
/// The type bytes of RESP3 that an [`Reply`] does not keep.
const PUSH: u8 = b'>';
const VERBATIM: u8 = b'=';

/// A connection, or one after the other.
pub(super) struct Session<'a> {
    options: &'a Options,
    /// It follows SELECT and redirects, so that a new connection goes on in the same place.
    target: Target,
    wire: Option<Wire>,
    is_in_transaction: bool,
}

struct Received {
    reply: Reply,
    type_byte: u8,
}

/// The contents of a MOVED or ASK error.
struct Redirect {
    is_ask: bool,
    slot: u16,
    /// Empty for the host of the present node.
    host: String,
    port: u16,
}

impl<'a> Session<'a> {
    /// A session that connects with its first command.
    pub(super) fn new(options: &'a Options) -> Self {
        Self { options, target: options.target.clone(), wire: None, is_in_transaction: false }
    }

    pub(super) fn over(wire: Wire, options: &'a Options) -> Self {
        Self { wire: Some(wire), ..Self::new(options) }
    }

    /// Connects, unless it is connected.
    pub(super) fn connect(&mut self) -> Result<&mut Wire, Stop> {
        let mut wire = match self.wire.take() {
            Some(wire) => return Ok(self.wire.insert(wire)),
            None => self.target.connect()?,
        };
        if self.is_in_transaction {
            // The rest of a transaction must not run by itself. A wrong command dooms it.
            wire.call(&["MULTI"])?;
            wire.call(&["GET"])?;
        }
        Ok(self.wire.insert(wire))
    }

    /// Goes on with another server.
    pub(super) fn move_to(&mut self, host: &str, port: u16) -> Result<(), Stop> {
        self.target = Target { host: host.to_owned(), port, socket: None, ..self.target.clone() };
        self.wire = None;
        self.connect().map(drop)
    }

    /// The text before a line on a terminal.
    pub(super) fn prompt(&self) -> String {
        if self.wire.is_none() {
            return "not connected> ".to_owned();
        }
        let keyspace = match self.target.keyspace {
            0 => String::new(),
            number => format!("[{number}]"),
        };
        let transaction = if self.is_in_transaction { "(TX)" } else { "" };
        format!("{}{keyspace}{transaction}> ", self.target.address())
    }

    /// Runs a command `count` times, or without end if that is negative. After a failure, the next
    /// command gets a new connection.
    pub(super) fn repeat(&mut self, command: &[Vec<u8>], count: i64) -> Result<(), Stop> {
        self.connect()?;
        for time in (0..).take_while(|time| *time != count) {
            if time > 0 {
                sleep(self.options.interval);
            }
            self.run(command).inspect_err(|_| self.wire = None)?;
        }
        Ok(())
    }

    fn run(&mut self, command: &[Vec<u8>]) -> Result<(), Stop> {
        let is_any = |names: &[&str]| names.iter().any(|name| begins(command, name));
        let Some(reply) = self.call_with_redirects(command)? else { return Ok(()) };
        if let Reply::Error(error) = &reply.reply
            && self.options.fails_on_error
        {
            return Err(Stop::failed(error));
        }
        let is_accepted = match &reply.reply {
            Reply::Error(_) => false,
            Reply::Simple(status) => status != "QUEUED",
            _ => true,
        };
        if is_any(&TEXTS) {
            print(&self.options.format.raw(&reply.reply))?;
        } else {
            self.show(&reply)?;
        }
        if is_accepted && (is_any(&SUBSCRIBING) || begins(command, "monitor")) {
            loop {
                self.show_next()?;
            }
        }
        if is_accepted && is_any(&UNSUBSCRIBING) {
            // Each further channel has a reply of its own.
            command.iter().skip(2).try_for_each(|_| self.show_next())?;
        }
        self.note(command, is_accepted)
    }

    /// `None` if the server has obeyed a SHUTDOWN.
    fn call_with_redirects(&mut self, command: &[Vec<u8>]) -> Result<Option<Received>, Stop> {
        for _ in (0..MAX_REDIRECTS).filter(|_| self.options.follows_redirects) {
            let reply = self.call(command)?;
            let Some(redirect) = reply.as_ref().and_then(|it| Redirect::of(&it.reply)) else {
                return Ok(reply);
            };
            let Redirect { is_ask, slot, host, port } = redirect;
            let host = if host.is_empty() { self.target.host.clone() } else { host };
            if self.options.command.is_empty() {
                say!("-> Redirected to slot [{slot}] located at {host}:{port}");
            }
            self.move_to(&host, port)?;
            if is_ask {
                self.connect()?.call(&["ASKING"])?;
            }
        }
        self.call(command)
    }

    fn call(&mut self, command: &[Vec<u8>]) -> Result<Option<Received>, Stop> {
        let mut about_channels = SUBSCRIBING.iter().chain(&UNSUBSCRIBING);
        let awaits_push = about_channels.any(|name| begins(command, name));
        self.connect()?.send(command).map_err(|error| Stop::broken_connection(&error))?;
        loop {
            match Received::receive(self.connect()?) {
                Ok(reply) if reply.type_byte != PUSH || awaits_push => return Ok(Some(reply)),
                Ok(push) if io::stdout().is_terminal() => self.show(&push)?,
                Ok(_) => (),
                Err(error) if begins(command, "shutdown") && is_hang_up(&error) => {
                    self.wire = None;
                    return Ok(None);
                }
                Err(error) => return Err(Stop::broken_connection(&error)),
            }
        }
    }

    fn show_next(&mut self) -> Result<(), Stop> {
        let reply = Received::receive(self.connect()?);
        self.show(&reply.map_err(|error| Stop::broken_connection(&error))?)
    }

    fn show(&self, Received { reply, type_byte }: &Received) -> Result<(), Stop> {
        let format = &self.options.format;
        if *type_byte == VERBATIM && format.style == Style::Typed {
            return print(&[format.raw(reply), b"\n".to_vec()].concat());
        }
        print(&format.reply(reply))
    }

    /// Follows the state of the session.
    fn note(&mut self, command: &[Vec<u8>], is_accepted: bool) -> Result<(), Stop> {
        match (command[0].to_ascii_lowercase().as_slice(), &command[1..]) {
            (b"exec" | b"discard", []) => self.is_in_transaction = false,
            _ if !is_accepted => (),
            (b"multi", []) => self.is_in_transaction = true,
            (b"select", [given]) => self.target.keyspace = number(given).unwrap_or(0),
            (b"reset", []) => {
                self.is_in_transaction = false;
                self.target.keyspace = 0;
            }
            (b"auth" | b"hello", _) => {
                if let Some(wire) = self.wire.as_mut().filter(|it| it.lacks_keyspace) {
                    wire.select(self.target.keyspace)?;
                }
            }
            _ => (),
        }
        Ok(())
    }
}

impl Received {
    fn receive(wire: &mut Wire) -> io::Result<Self> {
        let type_byte = wire.replies.peek()?;
        Ok(Self { reply: wire.replies.next()?, type_byte })
    }
}

impl Redirect {
    fn of(reply: &Reply) -> Option<Self> {
        let Reply::Error(text) = reply else { return None };
        let [code @ ("MOVED" | "ASK"), slot, address] = text.split(' ').collect::<Vec<_>>()[..]
        else {
            return None;
        };
        let (host, port) = address.rsplit_once(':')?;
        Some(Self {
            is_ask: code == "ASK",
            slot: slot.parse().ok()?,
            host: host.to_owned(),
            port: port.parse().ok()?,
        })
    }
}

fn is_hang_up(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset)
}
