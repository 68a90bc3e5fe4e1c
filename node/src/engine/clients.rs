//! The clients of one engine: reads their commands and sends their answers.

use std::sync::Arc;

use driftless_core::resp::{ArgsBuffer, ParseError, Parsed, parse, parse_more};
use driftless_core::{Admission, ClientId, Turn};
use slab::Slab;
use tokio::sync::OwnedSemaphorePermit;

use super::arena::Arena;
use super::connection::{Connection, READ_BYTES, ReadOutcome, Stream};
use crate::inbox::{ReadyQueue, Token};
use crate::runtime_settings::ClientLimits;

/// Above this many bytes of unread answers, no more commands of a client are read.
const PAUSE_BYTES: usize = 1 << 20;
/// While commands of a client wait, this many bytes of them are read, to notice a disconnect.
const HALTED_BYTES: usize = 64 << 10;
/// A subscriber with more unread bytes than this is disconnected when the next message comes.
const SUBSCRIBER_BYTES: usize = 32 << 20;
/// For a larger command the parser's progress is kept, so that no byte is parsed twice.
const PARTIAL_BYTES: usize = 64 << 10;
/// A larger buffer for answers is freed after use.
const KEEP_REPLY_BYTES: usize = 16 << 10;

/// Commands of one client in one turn, so that others are served too.
const MOST_COMMANDS: usize = 1_024;
/// After this many bytes of commands, the other clients wait for the next turn.
const MOST_BYTES: usize = 1 << 20;

/// The clients of one engine.
#[derive(Debug)]
pub(super) struct Clients {
    limits: ClientLimits,
    open: Slab<Client>,
    args: ArgsBuffer,
    /// New clients, each with whether it is in cluster mode. The engine learns of them in the next
    /// turn.
    opened: Vec<(u32, bool)>,
    gone: Vec<u32>,
    arrived: Vec<(u32, Source)>,
    /// Clients that send no more. The engine learns of them after their last command.
    ended: Vec<u32>,
    /// Clients with commands that wait for a later turn.
    halted: Vec<u32>,
    /// At least one of them can continue.
    resume: bool,
    /// Bytes of commands that the engine has taken in this turn.
    taken: usize,
    /// The node is about to end, and the engine gets no more commands.
    pub(super) stopped: bool,
    /// Bytes received and sent, and clients refused, since the start of the process.
    pub(super) received: u64,
    pub(super) sent: u64,
    pub(super) refused: u64,
}

/// A client that has just connected.
#[derive(Debug)]
pub(super) struct NewClient {
    pub(super) stream: Stream,
    /// The client's share of the connection limit, if another thread has accepted it.
    pub(super) place: Option<OwnedSemaphorePermit>,
    /// Whether the client sends each command to the leader of its key.
    pub(super) in_cluster_mode: bool,
}

impl NewClient {
    /// A client that the engine has accepted itself. It forwards commands for other leaders.
    pub(super) fn direct(stream: Stream) -> Self {
        Self { stream, place: None, in_cluster_mode: false }
    }
}

#[derive(Debug)]
struct Client {
    /// `None` once the connection is lost. The engine learns of that in the next turn.
    connection: Option<Connection>,
    /// Some of its commands wait for a later turn.
    halted: bool,
    /// It sends no more, or it has broken the protocol.
    ended: bool,
    /// It disconnects after its last answer.
    closing: bool,
    /// Bytes that must be there before its next command is parsed again.
    needs: usize,
    /// The parser's progress in a large command.
    partial: Option<Box<ArgsBuffer>>,
    /// The client's share of the connection limit, if another thread has accepted it.
    _place: Option<OwnedSemaphorePermit>,
}

#[derive(Clone, Copy, Debug)]
enum Source {
    Arena(usize, usize),
    Unused,
}

/// Why some commands of a client were not taken.
enum Halt {
    /// The next one is incomplete. It needs at least this many bytes.
    Incomplete(usize),
    /// The engine refused the next one for now.
    Busy,
    /// The client has used up its share of this turn.
    Enough,
    Broken(ParseError),
}

impl Client {
    fn new(connection: Connection, place: Option<OwnedSemaphorePermit>) -> Self {
        Self {
            connection: Some(connection),
            halted: false,
            ended: false,
            closing: false,
            needs: 0,
            partial: None,
            _place: place,
        }
    }
}

impl Clients {
    /// An engine without clients.
    pub(super) fn new(limits: ClientLimits) -> Self {
        Self {
            limits,
            open: Slab::new(),
            args: ArgsBuffer::default(),
            opened: Vec::new(),
            gone: Vec::new(),
            arrived: Vec::new(),
            ended: Vec::new(),
            halted: Vec::new(),
            resume: false,
            taken: 0,
            stopped: false,
            received: 0,
            sent: 0,
            refused: 0,
        }
    }

    /// Changes the limits.
    pub(super) fn set_limits(&mut self, limits: ClientLimits) {
        self.limits = limits;
    }

    /// Whether the next turn has input from clients.
    pub(super) fn has_input(&self) -> bool {
        let whole = |&id: &u32| self.open.get(id as usize).is_none_or(|client| !client.halted);
        self.resume
            || self.ended.iter().any(whole)
            || !(self.opened.is_empty() && self.gone.is_empty() && self.arrived.is_empty())
    }

    /// Adds a client, or refuses it if there are too many.
    pub(super) fn open(&mut self, client: NewClient, ready_queue: &Arc<ReadyQueue>) {
        let NewClient { stream, place, in_cluster_mode } = client;
        let full = self.open.len() >= self.limits.count;
        let entry = self.open.vacant_entry();
        let id = entry.key() as u32;
        let waker = ready_queue.waker(Token::Client(id));
        let mut connection = Connection::new(stream, waker.clone());
        if full {
            self.refused += 1;
            let _ = connection.send(b"-ERR max number of clients reached\r\n");
            connection.close();
            return;
        }
        entry.insert(Client::new(connection, place));
        self.opened.push((id, in_cluster_mode));
        // Its first command may be waiting already.
        waker.notify();
    }

    /// Sends waiting answers to a client and reads its commands. Returns whether to call this again
    /// without waiting for readiness.
    pub(super) fn gather(&mut self, id: u32, arena: &mut Arena) -> bool {
        let Some(client) = self.open.get_mut(id as usize) else { return false };
        let Some(connection) = &mut client.connection else { return false };
        connection.ready().reset();
        if connection.unsent_len() > 0 {
            let flushed = connection.flush();
            if flushed.is_err() || (client.closing && connection.unsent_len() == 0) {
                self.lose(id);
                return false;
            }
        }
        if client.closing || connection.unsent_len() > PAUSE_BYTES {
            return false;
        }
        self.resume |= client.halted;
        // Without unused bytes, a halted client goes on in the next turn.
        let kept = connection.unused.len();
        if client.ended || (client.halted && !(1..HALTED_BYTES).contains(&kept)) {
            return false;
        }
        if !arena.has_room(READ_BYTES) {
            return true;
        }
        let (arrived, more) = connection.read(arena);
        match arrived {
            ReadOutcome::Nothing => (),
            ReadOutcome::InArena(start) => {
                self.received += (arena.len() - start) as u64;
                self.arrived.push((id, Source::Arena(start, arena.len())));
            }
            ReadOutcome::InUnused => {
                self.received += (connection.unused.len() - kept) as u64;
                if !client.halted {
                    self.arrived.push((id, Source::Unused));
                }
            }
            ReadOutcome::Ended => {
                client.ended = true;
                self.ended.push(id);
            }
            ReadOutcome::Lost => self.lose(id),
        }
        more
    }

    /// The address of a client; empty if it is gone.
    pub(super) fn peer(&self, id: u32) -> String {
        let connection = self.open.get(id as usize).and_then(|client| client.connection.as_ref());
        connection.map(|connection| connection.addresses().0).unwrap_or_default()
    }

    /// Passes everything that was read to the engine. Appends the clients to read again to `again`.
    pub(super) fn submit(&mut self, turn: &mut Turn<'_>, arena: &Arena, again: &mut Vec<Token>) {
        for (id, in_cluster_mode) in self.opened.drain(..) {
            turn.client_opened(ClientId(id));
            if in_cluster_mode {
                turn.client_in_cluster_mode(ClientId(id));
            }
            if let Some(Some(connection)) =
                self.open.get(id as usize).map(|client| &client.connection)
            {
                let (peer, local) = connection.addresses();
                turn.client_address(ClientId(id), &peer, &local);
                if connection.is_local() {
                    turn.client_within(ClientId(id));
                }
            }
        }
        (self.resume, self.taken) = (false, 0);
        for id in std::mem::take(&mut self.halted) {
            let Some(client) = self.open.get_mut(id as usize) else { continue };
            if client
                .connection
                .as_ref()
                .is_some_and(|connection| connection.unsent_len() > PAUSE_BYTES)
            {
                self.halted.push(id);
                continue;
            }
            client.halted = false;
            self.feed(turn, id, arena, Source::Unused);
            if self.open.get(id as usize).is_some_and(|client| !client.halted) {
                again.push(Token::Client(id));
            }
        }
        let mut arrived = std::mem::take(&mut self.arrived);
        for (id, source) in arrived.drain(..) {
            self.feed(turn, id, arena, source);
        }
        self.arrived = arrived;
        for id in std::mem::take(&mut self.ended) {
            match self.open.get(id as usize) {
                Some(client) if client.halted => {
                    turn.client_waits_no_longer(ClientId(id));
                    self.ended.push(id);
                }
                Some(_) => turn.client_ended(ClientId(id), None),
                None => (),
            }
        }
        for id in self.gone.drain(..) {
            turn.client_gone(ClientId(id));
            self.open.remove(id as usize);
        }
    }

    /// Passes the commands of one client to the engine.
    fn feed(&mut self, turn: &mut Turn<'_>, id: u32, arena: &Arena, source: Source) {
        let Some(client) = self.open.get_mut(id as usize) else { return };
        let Some(connection) = &mut client.connection else { return };
        let most = self.limits.command_bytes;
        let client_id = ClientId(id);
        // A client may have been read twice in this turn, and halted after the first time.
        let source = match source {
            Source::Arena(start, end) if !connection.unused.is_empty() => {
                connection.unused.extend_from_slice(&arena.bytes()[start..end]);
                Source::Unused
            }
            source => source,
        };
        if client.halted || self.stopped {
            return;
        }
        let halt = match source {
            Source::Arena(start, end) if self.taken >= MOST_BYTES => {
                connection.unused.extend_from_slice(&arena.bytes()[start..end]);
                Halt::Enough
            }
            Source::Arena(start, end) => {
                let bytes = &arena.bytes()[start..end];
                let (used, halt) = request_all(turn, client_id, bytes, &mut self.args, most);
                self.taken += used;
                connection.unused.extend_from_slice(&bytes[used..]);
                halt
            }
            Source::Unused if connection.unused.len() < client.needs => return,
            Source::Unused if self.taken >= MOST_BYTES => Halt::Enough,
            Source::Unused => {
                let mut partial = client.partial.take();
                let resumed = partial.is_some();
                let args = partial.as_deref_mut().unwrap_or(&mut self.args);
                let (used, halt) = if resumed {
                    resume(turn, client_id, &connection.unused, args, most)
                } else {
                    request_all(turn, client_id, &connection.unused, args, most)
                };
                if let (Halt::Incomplete(_), true) =
                    (&halt, connection.unused.len() - used > PARTIAL_BYTES)
                {
                    client.partial =
                        Some(partial.unwrap_or_else(|| Box::new(std::mem::take(&mut self.args))));
                }
                self.taken += used;
                connection.used(used);
                halt
            }
        };
        client.halted = matches!(halt, Halt::Busy | Halt::Enough);
        client.needs = 0;
        if client.halted {
            self.halted.push(id);
        }
        match halt {
            Halt::Incomplete(at_least) => {
                client.needs = at_least;
                if at_least > PARTIAL_BYTES {
                    connection.expect(at_least);
                }
            }
            Halt::Busy => (),
            Halt::Enough => self.resume = true,
            Halt::Broken(error) => {
                client.ended = true;
                turn.client_ended(client_id, Some(&error.to_string()));
            }
        }
    }

    /// Sends an answer, or a message in a channel.
    pub(super) fn reply(
        &mut self,
        id: u32,
        bytes: &mut Vec<u8>,
        is_subscriber: impl FnOnce() -> bool,
    ) {
        let Some(client) = self.open.get_mut(id as usize) else { return };
        let Some(connection) = &mut client.connection else { return };
        if connection.unsent_len() > SUBSCRIBER_BYTES && is_subscriber() {
            let (address, _) = connection.addresses();
            tracing::warn!(address, "disconnected a subscriber that does not read its messages");
            return self.lose(id);
        }
        self.sent += bytes.len() as u64;
        let sent = connection.send_buffer(bytes);
        // Unread answers may have been the reason for halting it.
        self.resume |= client.halted && connection.unsent_len() <= PAUSE_BYTES;
        if bytes.capacity() > KEEP_REPLY_BYTES {
            *bytes = Vec::new();
        }
        if sent.is_err() {
            self.lose(id);
        } else if connection.unsent_len() > self.limits.output_bytes {
            tracing::warn!(client = id, "disconnected a client that does not read its answers");
            self.lose(id);
        }
    }

    /// Disconnects a client once its answers are sent.
    pub(super) fn close(&mut self, id: u32) {
        let Some(client) = self.open.get_mut(id as usize) else { return };
        client.closing = true;
        if client.connection.as_ref().is_some_and(|connection| connection.unsent_len() == 0) {
            self.lose(id);
        }
    }

    fn lose(&mut self, id: u32) {
        let client = &mut self.open[id as usize];
        if let Some(connection) = client.connection.take() {
            connection.close();
            self.gone.push(id);
        }
        self.ended.retain(|&ended| ended != id);
        if client.halted {
            client.halted = false;
            self.halted.retain(|&halted| halted != id);
        }
    }
}

/// Continues parsing a large command, then takes the commands behind it.
fn resume(
    turn: &mut Turn<'_>,
    client: ClientId,
    bytes: &[u8],
    args: &mut ArgsBuffer,
    most: usize,
) -> (usize, Halt) {
    match parse_more(bytes, args, most) {
        Ok(Parsed::Incomplete { at_least }) => (0, Halt::Incomplete(at_least)),
        Err(error) => (bytes.len(), Halt::Broken(error)),
        Ok(Parsed::Command { used }) => {
            if turn.request(client, &args.args(bytes)) == Admission::Busy {
                return (0, Halt::Busy);
            }
            let (more, halt) = request_all(turn, client, &bytes[used..], args, most);
            (used + more, halt)
        }
    }
}

fn request_all(
    turn: &mut Turn<'_>,
    client: ClientId,
    bytes: &[u8],
    args: &mut ArgsBuffer,
    most: usize,
) -> (usize, Halt) {
    let mut used = 0;
    for _ in 0..MOST_COMMANDS {
        match parse(&bytes[used..], args, most) {
            Ok(Parsed::Incomplete { at_least }) => return (used, Halt::Incomplete(at_least)),
            Err(error) => return (bytes.len(), Halt::Broken(error)),
            Ok(Parsed::Command { used: count }) => {
                let command = args.args(&bytes[used..]);
                if !command.is_empty() && turn.request(client, &command) == Admission::Busy {
                    return (used, Halt::Busy);
                }
                used += count;
            }
        }
    }
    (used, Halt::Enough)
}
