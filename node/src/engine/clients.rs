//! The clients of one engine: reads their commands and sends their replies.

mod disconnects;
mod ends;
mod places;
mod replay;
mod replies;
mod sockets;

use std::collections::BTreeSet;
use std::sync::Arc;

use driftless_core::command::connection::Buffered;
use driftless_core::resp::ArgsBuffer;
use driftless_core::{ClientId, Instant, Span, Standing};
use driftless_recording::{Input, RecordedTurn};
use slab::Slab;
use tokio::sync::OwnedSemaphorePermit;

use super::arena::Arena;
use super::backlog::{Backlog, Stall};
use super::connection::{Connection, READ_BYTES, ReadOutcome, Reading, State};
use super::input_claim::InputClaim;
use super::io_threads::IoThreads;
use super::requests::{Halt, request_all, resume};
use super::stream::Stream;
use crate::admission::Counted;
use crate::inbox::{Inbox, Token};
use crate::log::Eviction;
use crate::memory::{Claim, Pool};
use crate::net::Prelude;
use crate::runtime_settings::ClientLimits;
use disconnects::Disconnects;
pub(super) use places::Places;
use replay::Replay;

/// For a larger command the parser's progress is kept, so that no byte is parsed twice.
const PARTIAL_BYTES: usize = 64 << 10;
/// A client whose commands have this many bytes is read in larger chunks.
const LARGE_COMMAND: usize = 1 << 10;
/// Time between two searches for clients that have stalled.
const STALLS_EVERY: Span = Span::millis(1_000);

/// After this many bytes of commands, the other clients wait for the next turn.
const MAX_BYTES: usize = 1 << 20;

/// The clients of one engine.
#[derive(Debug)]
pub(super) struct Clients {
    limits: ClientLimits,
    places: Places,
    /// The node's memory for requests.
    pool: Arc<Pool>,
    pub(super) threads: IoThreads,
    disconnects: Option<Disconnects>,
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
    /// Those that the last turn has taken commands from.
    served: BTreeSet<u32>,
    /// At least one of them can continue.
    resume: bool,
    /// Clients whose buffers have changed. The engine learns of that in the next turn.
    resized: Vec<u32>,
    /// When to search for clients that have stalled, if any may have.
    stalls_due: Option<Instant>,
    sweep: sockets::Sweep,
    /// Bytes of commands that the engine has taken in this turn.
    taken: usize,
    /// The node is about to end, and the engine gets no more commands.
    pub(super) stopped: bool,
    /// Bytes received and sent since the start of the process.
    pub(super) received: u64,
    pub(super) sent: u64,
}

/// A client that has just connected.
#[derive(Debug)]
pub(super) struct NewClient {
    pub(super) stream: Stream,
    /// The client's share of the connection limit, if another thread has accepted it.
    pub(super) place: Option<OwnedSemaphorePermit>,
    /// Whether the client sends each command to the leader of its key.
    pub(super) in_cluster_mode: bool,
    pub(super) prelude: Option<Box<Prelude>>,
}

impl NewClient {
    /// A client that the engine has accepted itself. It forwards commands for other leaders.
    pub(super) fn direct(stream: Stream) -> Self {
        Self { stream, place: None, in_cluster_mode: false, prelude: None }
    }
}

#[derive(Debug)]
struct Client {
    /// `None` once the connection is lost. The engine learns of that in the next turn.
    connection: Option<Connection>,
    input: InputClaim,
    /// It has broken the protocol, and may still be sending that command.
    is_refused: bool,
    /// Some of its commands wait for a later turn.
    halted: bool,
    /// It sends no more, or it has broken the protocol.
    ended: bool,
    /// Its standing when bytes of it last had to wait.
    standing: Standing,
    stall: Stall,
    /// Its buffers, as the engine knows them; `None` while it is in [`Clients::resized`].
    reported: Option<Buffered>,
    /// It disconnects after its last reply.
    closing: bool,
    /// Bytes that must be there before its next command is parsed again.
    needs: usize,
    /// The parser's progress in a large command.
    partial: Option<Box<ArgsBuffer>>,
    replay: Option<Box<Replay>>,
    /// Its place among the clients of the engine, if it needs one.
    _counted: Option<Counted>,
    /// The client's share of the connection limit, if another thread has accepted it.
    _place: Option<OwnedSemaphorePermit>,
}

#[derive(Clone, Copy, Debug)]
enum Source {
    Arena(usize, usize),
    Unused,
}

impl Client {
    fn new(
        connection: Connection,
        counted: Option<Counted>,
        place: Option<OwnedSemaphorePermit>,
        claim: Claim,
    ) -> Self {
        Self {
            input: InputClaim::new(claim, &connection),
            is_refused: false,
            connection: Some(connection),
            halted: false,
            ended: false,
            standing: Standing::Stranger,
            stall: Stall::default(),
            reported: Some(Buffered::default()),
            closing: false,
            needs: 0,
            partial: None,
            replay: None,
            _counted: counted,
            _place: place,
        }
    }

    /// Whether its commands wait until it has read more replies.
    fn is_behind(&self, limits: ClientLimits) -> bool {
        self.connection.as_ref().is_some_and(|connection| {
            Backlog::of(connection, self.standing, limits.output_bytes).holds_commands()
        })
    }

    /// Whether it gets no more replies.
    fn is_broken(&self) -> bool {
        self.connection.as_ref().is_some_and(Connection::is_broken)
    }

    /// Whether all its commands are taken, and no more will come.
    fn is_through(&self) -> bool {
        self.ended && !self.halted
    }

    /// Whether only the client can end its wait, and has not read anything for too long.
    fn has_stalled(&mut self, limits: ClientLimits, now: Instant) -> bool {
        let Some(connection) = &self.connection else { return false };
        let backlog = Backlog::of(connection, self.standing, limits.output_bytes);
        if self.closing || (backlog.holds_commands() && !backlog.has_headroom()) {
            return self.stall.is_hopeless(connection.buffered().drained, now);
        }
        self.stall = Stall::default();
        false
    }
}

impl Clients {
    /// An engine without clients.
    pub(super) fn new(
        limits: ClientLimits,
        places: Places,
        pool: Arc<Pool>,
        threads: IoThreads,
    ) -> Self {
        Self {
            pool,
            disconnects: if threads.is_empty() { None } else { Disconnects::new() },
            threads,
            limits,
            places,
            open: Slab::new(),
            args: ArgsBuffer::default(),
            opened: Vec::new(),
            gone: Vec::new(),
            arrived: Vec::new(),
            ended: Vec::new(),
            halted: Vec::new(),
            served: BTreeSet::new(),
            resume: false,
            resized: Vec::new(),
            stalls_due: None,
            sweep: sockets::Sweep::default(),
            taken: 0,
            stopped: false,
            received: 0,
            sent: 0,
        }
    }

    /// Changes the limits.
    pub(super) fn set_limits(&mut self, limits: ClientLimits) {
        self.limits = limits;
    }

    /// Whether the next turn has input from clients.
    pub(super) fn has_input(&self) -> bool {
        let whole = |&id: &u32| self.open.get(id as usize).is_none_or(Client::is_through);
        self.resume
            || self.ended.iter().any(whole)
            || !(self.opened.is_empty() && self.gone.is_empty() && self.arrived.is_empty())
    }

    /// Adds a client, or refuses it if there are too many.
    pub(super) fn open(&mut self, client: NewClient, inbox: &Arc<Inbox>) {
        let counted = match self.places.take(&client, self.limits.count) {
            Ok(counted) => counted,
            Err(limit) => return self.turn_away(client, limit, inbox),
        };
        let NewClient { stream, place, in_cluster_mode, prelude } = client;
        let entry = self.open.vacant_entry();
        let id = entry.key() as u32;
        let waker = inbox.ready_queue().waker(Token::Client(id));
        if let Some(disconnects) = &mut self.disconnects {
            disconnects.open(id, stream.socket());
        }
        let connection = Connection::new(stream, waker.clone());
        let owner = Arc::default();
        let [own, of_thread] = [(); 2].map(|()| self.pool.claim(Arc::clone(&owner)));
        let Ok(connection) = connection.relayed(&mut self.threads, of_thread) else { return };
        entry.insert(Client::new(connection, counted, place, own));
        self.opened.push((id, in_cluster_mode));
        if let Some(prelude) = prelude {
            self.begin_with(id, *prelude);
        }
        // Its first command may be waiting already.
        waker.notify();
    }

    /// Sends waiting replies to a client and reads its commands. Returns whether to call this again
    /// without waiting for readiness.
    pub(super) fn gather(&mut self, id: u32, arena: &mut Arena) -> bool {
        let more = self.exchange(id, arena);
        if !more && let Some(client) = self.open.get(id as usize) {
            client.input.note_polled();
        }
        self.note_buffers(id);
        more
    }

    fn exchange(&mut self, id: u32, arena: &mut Arena) -> bool {
        let Some(client) = self.open.get_mut(id as usize) else { return false };
        let Some(connection) = &mut client.connection else { return false };
        connection.ready().reset();
        if client.input.owner().is_evicted() {
            self.evict(id, Eviction::Stalled);
            return false;
        }
        if connection.unsent_len() > 0 {
            if connection.flush().is_err() {
                self.hang_up(id, State::Unwritable);
                return false;
            }
            // Other clients may wait for the headroom of these replies.
            self.resume |= connection.unsent_len() == 0;
        }
        if client.closing {
            if connection.unsent_len() == 0 {
                self.lose(id);
            }
            return false;
        }
        let backlog = Backlog::of(connection, client.standing, self.limits.output_bytes);
        let is_behind = backlog.holds_commands();
        self.resume |= client.halted && !is_behind;
        // Without unused bytes, a halted client goes on in the next turn.
        let kept = connection.unused.len();
        let has_enough =
            is_behind || (client.halted && !(1..client.input.halted_bytes()).contains(&kept));
        // Only further reads show whether a client that waits has hung up.
        let reads_ahead =
            (is_behind || client.standing == Standing::Waiting) && backlog.has_headroom();
        if client.ended || (has_enough && !reads_ahead) {
            return false;
        }
        if !arena.has_headroom(READ_BYTES) {
            return true;
        }
        let read = if has_enough {
            client.input.headroom_ahead(connection).map(|()| connection.read_ahead(arena))
        } else {
            let headroom =
                client.input.headroom(connection, client.needs, self.limits.command_bytes);
            headroom.map(|max| connection.read(arena, max))
        };
        let Some(Reading { outcome: arrived, may_have_more: more }) = read else { return false };
        match arrived {
            ReadOutcome::Nothing => (),
            ReadOutcome::InArena(start) => {
                self.received += (arena.len() - start - kept) as u64;
                self.arrived.push((id, Source::Arena(start, arena.len())));
            }
            ReadOutcome::InUnused => {
                self.received += (connection.unused.len() + connection.ahead_len()) as u64
                    - (kept + backlog.ahead) as u64;
                if !client.halted {
                    self.arrived.push((id, Source::Unused));
                }
            }
            ReadOutcome::Ahead(count) => self.received += count as u64,
            ReadOutcome::Ended => {
                // Behind the commands that were read ahead, another read finds the end again.
                client.ended = backlog.ahead == 0;
                if !self.ended.contains(&id) {
                    self.ended.push(id);
                }
            }
            ReadOutcome::Lost => self.hang_up(id, State::Unreadable),
        }
        more
    }

    /// Notes whether the buffers of a client differ from those that the engine knows.
    fn note_buffers(&mut self, id: u32) {
        let Some(client) = self.open.get_mut(id as usize) else { return };
        let Some(connection) = &mut client.connection else { return };
        if client.input.counts(connection) {
            let is_own_wait = client.standing == Standing::Waiting || connection.unsent_len() > 0;
            client.input.count(connection, client.needs, client.halted && !is_own_wait);
        }
        connection.note_blocked(client.halted && client.standing == Standing::Waiting);
        let buffered = connection.buffered();
        let has_changed = |known: &mut Buffered| *known != buffered || connection.shared_sent() > 0;
        if client.reported.take_if(has_changed).is_some() {
            self.resized.push(id);
        }
    }

    /// Disconnects the clients that would wait for ever, if it is time to search for them.
    pub(super) fn close_stalled(&mut self, now: Instant) {
        if self.stalls_due.take_if(|due| *due <= now).is_none() {
            return;
        }
        let has_unread = |client: &Client| client.connection.iter().any(|it| it.unsent_len() > 0);
        let mut stalled = Vec::new();
        for (id, client) in self.open.iter_mut().filter(|(_, client)| has_unread(client)) {
            self.stalls_due = Some(now.plus(STALLS_EVERY));
            stalled.extend(client.has_stalled(self.limits, now).then_some(id as u32));
        }
        for id in stalled {
            self.evict(id, Eviction::UnreadReplies);
        }
    }

    /// The address of a client; empty if it is gone.
    pub(super) fn peer(&self, id: u32) -> String {
        let connection = self.open.get(id as usize).and_then(|client| client.connection.as_ref());
        connection.map_or_default(|connection| connection.addresses().0)
    }

    /// Passes everything that was read to the engine. Appends the clients to read again to `again`.
    pub(super) fn submit(
        &mut self,
        turn: &mut RecordedTurn<'_>,
        arena: &Arena,
        again: &mut Vec<Token>,
    ) {
        for (id, in_cluster_mode) in self.opened.drain(..) {
            turn.give(&Input::ClientOpened(ClientId(id)));
            if in_cluster_mode {
                turn.give(&Input::ClientInClusterMode(ClientId(id)));
            }
            if let Some(Some(connection)) =
                self.open.get(id as usize).map(|client| &client.connection)
            {
                let (peer, local) = connection.addresses();
                turn.give(&Input::ClientAddress(ClientId(id), peer, local));
                if connection.is_of_node() {
                    turn.give(&Input::ClientOfNode(ClientId(id)));
                } else if connection.is_local() {
                    turn.give(&Input::ClientWithin(ClientId(id)));
                }
            }
        }
        for id in self.resized.drain(..) {
            let Some(client) = self.open.get_mut(id as usize) else { continue };
            client.reported = client.connection.as_ref().map(Connection::buffered);
            turn.give(&Input::ClientBuffered(ClientId(id), client.reported.unwrap_or_default()));
            let sent = client.connection.as_mut().map(Connection::take_shared_sent);
            if let Some(count @ 1..) = sent {
                turn.give(&Input::SharedSent(ClientId(id), count));
            }
        }
        self.resume = false;
        self.taken = 0;
        // The first clients may take all room, so each gets to be the first.
        let served = std::mem::take(&mut self.served);
        self.halted.sort_by_key(|id| served.contains(id));
        for id in std::mem::take(&mut self.halted) {
            let Some(client) = self.open.get_mut(id as usize) else { continue };
            if client.is_behind(self.limits) {
                self.halted.push(id);
                continue;
            }
            client.halted = false;
            let before = self.taken;
            self.feed(turn, id, arena, Source::Unused);
            self.served.extend((self.taken > before).then_some(id));
            self.note_buffers(id);
            if self.open.get(id as usize).is_some_and(|client| !client.halted) {
                again.push(Token::Client(id));
            }
        }
        let mut arrived = std::mem::take(&mut self.arrived);
        for (id, source) in arrived.drain(..) {
            self.feed(turn, id, arena, source);
            self.note_buffers(id);
        }
        self.arrived = arrived;
        self.submit_ends(turn);
    }

    /// Passes the commands of one client to the engine.
    fn feed(&mut self, turn: &mut RecordedTurn<'_>, id: u32, arena: &Arena, source: Source) {
        let Some(client) = self.open.get_mut(id as usize) else { return };
        let Some(connection) = &mut client.connection else { return };
        let max = self.limits.command_bytes;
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
        if client.replay.is_some() {
            return self.feed_greetings(turn, id);
        }
        let halt = match source {
            Source::Arena(start, end) if self.taken >= MAX_BYTES => {
                connection.unused.extend_from_slice(&arena.bytes()[start..end]);
                Halt::Enough
            }
            Source::Arena(start, end) => {
                let bytes = &arena.bytes()[start..end];
                let (used, halt) = request_all(turn, client_id, bytes, &mut self.args, max);
                self.taken += used;
                connection.unused.extend_from_slice(&bytes[used..]);
                halt
            }
            Source::Unused if connection.unused.len() < client.needs => return,
            Source::Unused if self.taken >= MAX_BYTES => Halt::Enough,
            Source::Unused => {
                let mut partial = client.partial.take();
                let resumed = partial.is_some();
                let args = partial.as_deref_mut().unwrap_or(&mut self.args);
                let (used, halt) = if resumed {
                    resume(turn, client_id, &connection.unused, args, max)
                } else {
                    request_all(turn, client_id, &connection.unused, args, max)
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
        self.halt(turn, id, &halt);
    }

    /// Notes why the engine has taken no further command of a client.
    fn halt(&mut self, turn: &mut RecordedTurn<'_>, id: u32, halt: &Halt) {
        let client = &mut self.open[id as usize];
        let client_id = ClientId(id);
        let connection = client.connection.as_mut().expect("its commands were just taken");
        client.halted = matches!(halt, Halt::Busy(_) | Halt::Enough);
        client.needs = 0;
        if client.halted {
            self.halted.push(id);
            connection.has_large_commands = false;
            let before = std::mem::replace(&mut client.standing, turn.ask().standing(client_id));
            if client.standing == Standing::Waiting && before != Standing::Waiting {
                connection.ready().notify();
            }
        }
        if !connection.unused.is_empty() {
            client.input.owner().protect(turn.ask().is_protected(client_id));
        }
        // The engine must know in this turn that the pipeline goes on. `Busy` has told it.
        if !connection.unused.is_empty() && !matches!(halt, Halt::Busy(_)) {
            let buffered = *client.reported.insert(connection.buffered());
            turn.give(&Input::ClientBuffered(client_id, buffered));
        }
        match *halt {
            Halt::Incomplete(at_least) => {
                client.needs = at_least;
                connection.has_large_commands |= at_least >= LARGE_COMMAND;
            }
            Halt::Busy(_) => (),
            Halt::Enough => self.resume = true,
            Halt::Broken(ref error) => {
                client.ended = true;
                client.is_refused = true;
                turn.give(&Input::ClientEnded(client_id, Some(error.to_string())));
            }
        }
    }
}
