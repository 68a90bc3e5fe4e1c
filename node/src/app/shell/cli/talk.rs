//! Runs commands one after the other and shows their replies.

use std::io::{self, ErrorKind, IsTerminal as _, Read as _, Write as _};
use std::mem::replace;
use std::thread::sleep;
use std::time::Duration;

use driftless::reply::put_command;
use driftless_core::command::spec::flag::{ADMIN, READONLY};
use driftless_core::command::{Scope, resolve};
use driftless_core::resp::{ArgsBuffer, parse};

use super::super::show;
use super::{Cli, connect, connect_to_any};
use crate::app::connect::resp::scanned;
use crate::app::connect::resp::{Connection, Reply, is_silence};
use crate::app::connect::server::Server;

/// Largest number of MOVED errors that one command follows.
const MAX_MOVES: usize = 5;

/// A connection to a node, or to one after the other.
pub(super) struct Talk {
    pub(super) cli: Cli,
    connection: Connection,
    /// Whether a MULTI is open.
    is_in_transaction: bool,
}

impl Talk {
    pub(super) fn new(cli: Cli, connection: Connection) -> Self {
        Self { cli, connection, is_in_transaction: false }
    }

    /// Runs the command of the command line as often as wanted. Returns whether it never failed.
    pub(super) fn repeat(&mut self) -> io::Result<bool> {
        let words = self.cli.command.iter().map(|word| word.clone().into_encoded_bytes());
        let mut command: Vec<Vec<u8>> = words.collect();
        if self.cli.last_from_stdin {
            let mut last = Vec::new();
            io::stdin().lock().read_to_end(&mut last)?;
            command.push(last);
        }
        let mut well = true;
        for time in 0..self.cli.repeat {
            if time > 0 {
                sleep(Duration::try_from_secs_f64(self.cli.interval).unwrap_or_default());
            }
            well &= self.say(&command)?;
        }
        Ok(well)
    }

    /// Runs a command and shows its reply. Returns whether it succeeded.
    fn say(&mut self, command: &[Vec<u8>]) -> io::Result<bool> {
        let reply = self.call(command).map_err(|it| if is_silence(&it) { silent() } else { it })?;
        self.show(command, &reply)?;
        Ok(!matches!(reply, Reply::Error(_)))
    }

    /// The same, with a new connection if the old one is broken. The command is not repeated if it
    /// may have written or may still run, or would run outside of its transaction.
    pub(super) fn say_again(&mut self, command: &[Vec<u8>]) -> io::Result<bool> {
        let was_closed = self.connection.is_closed()?;
        let first =
            if was_closed { Err(ErrorKind::UnexpectedEof.into()) } else { self.call(command) };
        let reply = first.or_else(|error| {
            let has_arrived = !was_closed && error.kind() != ErrorKind::NotConnected;
            self.connection = connect_to_any(&mut self.cli)?;
            if self.is_in_transaction {
                // The commands up to EXEC must not run one by one. A wrong one dooms them all.
                self.connection.call_all([["MULTI"], ["GET"]])?;
                if command[0].eq_ignore_ascii_case(b"exec") {
                    self.connection.call(&["DISCARD"])?;
                    self.is_in_transaction = false;
                    return Err(io::Error::other(format!("{error}: EXEC may have run or not")));
                }
            } else if is_silence(&error) {
                return Err(silent());
            } else if has_arrived && !is_repeatable(command) {
                return Err(io::Error::other(format!("{error}: the command may have run or not")));
            }
            self.call(command)
        })?;
        self.note(command, &reply);
        self.show(command, &reply)?;
        Ok(!matches!(reply, Reply::Error(_)))
    }

    /// Follows the state of the session, which a new connection must have too. Otherwise a FLUSHDB
    /// would hit another keyspace.
    fn note(&mut self, command: &[Vec<u8>], reply: &Reply) {
        let is_done = matches!(reply, Reply::Simple(text) if text != "QUEUED");
        match (command[0].to_ascii_lowercase().as_slice(), &command[1..]) {
            (b"select", [number]) if is_done => {
                let number = str::from_utf8(number).ok().and_then(|it| it.parse().ok());
                self.cli.keyspace = number.unwrap_or(self.cli.keyspace);
            }
            (b"multi", []) if is_done => self.is_in_transaction = true,
            (b"exec" | b"discard" | b"reset", []) => self.is_in_transaction = false,
            _ => (),
        }
    }

    /// Shows the names of all keys, one a line.
    pub(super) fn scan(&mut self) -> io::Result<bool> {
        let mut cursor = "0".to_owned();
        let mut out = io::BufWriter::new(io::stdout().lock());
        loop {
            let pattern = self.cli.pattern.clone();
            let reply = self.connection.call(&["SCAN", &cursor, "MATCH", &pattern])?;
            if let Reply::Error(error) = reply {
                return Err(io::Error::other(error));
            }
            let (next, names) = scanned(reply).ok_or(ErrorKind::InvalidData)?;
            for name in names {
                out.write_all(&name)?;
                out.write_all(b"\n")?;
            }
            if next == "0" {
                out.flush()?;
                return Ok(true);
            }
            cursor = next;
        }
    }

    /// Sends a command to the node, and on to the node in a MOVED error with `-c`.
    fn call(&mut self, command: &[Vec<u8>]) -> io::Result<Reply> {
        let mut reply = self.connection.call(command)?;
        for _ in 0..MAX_MOVES {
            let Some((slot, host, port)) = moved(&reply).filter(|_| self.cli.follow) else {
                break;
            };
            if self.is_typed() {
                say!("-> Redirected to slot [{slot}] located at {host}:{port}");
            }
            let leader = Server { host, port, ..self.cli.nodes.current.clone() };
            let before = replace(&mut self.cli.nodes.current, leader);
            self.connection = connect(&self.cli).map_err(|error| {
                let leader = replace(&mut self.cli.nodes.current, before).address();
                io::Error::new(ErrorKind::NotConnected, format!("redirected to {leader}: {error}"))
            })?;
            reply = self.connection.call(command)?;
        }
        Ok(reply)
    }

    /// Whether replies are shown with their types.
    fn is_typed(&self) -> bool {
        !self.cli.json && (self.cli.no_raw || io::stdout().is_terminal() && !self.cli.raw)
    }

    fn show(&self, command: &[Vec<u8>], reply: &Reply) -> io::Result<()> {
        let shown = match reply {
            _ if self.cli.json => format!("{}\n", reply.to_json()).into_bytes(),
            Reply::Bulk(_) if tells_text(command) => show::bare(reply),
            _ if self.is_typed() => show::typed(reply).into_bytes(),
            _ => show::bare(reply),
        };
        let mut out = io::stdout().lock();
        out.write_all(&shown)?;
        out.flush()
    }
}

/// The slot, host and port of a MOVED error.
fn moved(reply: &Reply) -> Option<(String, String, u16)> {
    let Reply::Error(text) = reply else { return None };
    let (slot, address) = text.strip_prefix("MOVED ")?.split_once(' ')?;
    let (host, port) = address.rsplit_once(':')?;
    Some((slot.to_owned(), host.to_owned(), port.parse().ok()?))
}

/// Whether the reply is a text of several lines for people.
fn tells_text(command: &[Vec<u8>]) -> bool {
    let word = |at: usize| command.get(at).map(|word| word.to_ascii_lowercase());
    let name = word(0).unwrap_or_default();
    let what = word(1).unwrap_or_default();
    match name.as_slice() {
        b"info" => true,
        b"client" => matches!(what.as_slice(), b"info" | b"list"),
        b"cluster" => matches!(what.as_slice(), b"info" | b"nodes"),
        _ => false,
    }
}

/// Whether a command only reads, or only concerns its own connection.
fn is_repeatable(command: &[Vec<u8>]) -> bool {
    let mut bytes = Vec::new();
    let mut buffer = ArgsBuffer::default();
    put_command(&mut bytes, command);
    parse(&bytes, &mut buffer, usize::MAX).is_ok()
        && resolve(&buffer.args(&bytes)).is_ok_and(|spec| {
            spec.has(READONLY) || spec.scope == Scope::Connection && !spec.has(ADMIN)
        })
}

fn silent() -> io::Error {
    io::Error::other("the server is silent: the command may still run")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moved_errors_name_an_address() {
        let to = |text: &str| moved(&Reply::Error(text.to_owned()));
        let there = Some(("7".to_owned(), "::1".to_owned(), 7_380));
        assert_eq!(to("MOVED 7 ::1:7380"), there);
        assert_eq!(to("ERR MOVED 7 ::1:7380"), None);
        assert_eq!(to("MOVED 7 nowhere"), None);
    }
}
