//! Clients and their open commands. Answers leave in the order of the commands, whichever partition
//! answers first.

mod channels;
mod crossings;
mod gather;
mod handed_writes;
mod headroom;
mod joined;
mod kept;
mod messages;
mod order;
mod parking;
mod pause;
mod recent_errors;
mod replies;
mod retries;
mod sender;
mod sent;
mod standing;
mod tally;
mod unconfirmed;
mod written;

use alloc::boxed::Box;
use alloc::collections::{BTreeSet, VecDeque};
use alloc::vec::Vec;

use crate::command::connection::Connection;
use crate::command::{CommandId, Counting, Merge, Retry, Scope};
use crate::config::Limits;
use crate::ids::ClientId;
use crate::message::Ticket;
use crate::outputs::{Buffers, Outputs};
use crate::reply_budget::ReplyBudget;
use crate::resp::Proto;
use crate::session::gather::Gather;
pub(crate) use crate::session::gather::PARTIAL;
use crate::time::Instant;

pub(crate) use headroom::{COMMAND_BYTES, ClientShare, Holding, NAME_BYTES, NO_HEADROOM};
pub(crate) use kept::{Form, Kept, Route, Undone, Words};
pub(crate) use order::{Order, Path, Unsent};
pub(crate) use parking::Parked;
pub use recent_errors::RecentError;
pub(crate) use retries::{LOST, UNKNOWN};
pub(crate) use sender::{ENGINE, Sender};
pub use standing::Standing;
pub use tally::AcrossCounts;
pub(crate) use tally::{REREAD, Slow, UNCOUNTED_READ};

use channels::Channels;
use crossings::Crossings;
use joined::Joined;
use kept::Keeping;
use parking::Parking;
pub(crate) use pause::Pause;
use retries::Pipeline;
use sent::Sent;
use tally::Tally;
use unconfirmed::Unconfirmed;
use written::WrittenPartitions;

/// Open commands of a new client, at most.
const FIRST_OPEN: usize = 16;

/// The clients of one engine.
#[derive(Debug, Default)]
pub(crate) struct Sessions {
    clients: Vec<Option<Client>>,
    generation: u32,
    count: usize,
    /// Takes answers whose client has left.
    lost: Vec<u8>,
    /// Answers that the engine has asked for, instead of the clients.
    caught: Vec<(Ticket, Vec<u8>)>,
    /// Clients whose EXEC has commands left, and none that is parked.
    resumed: BTreeSet<ClientId>,
    /// Clients whose parked command has all earlier replies out, until its owner knows.
    notices: BTreeSet<ClientId>,
    /// Clients whose next unsent command has all earlier replies out.
    turns: BTreeSet<ClientId>,
    /// Clients with commands that were handed back.
    resending: BTreeSet<ClientId>,
    /// Clients whose next reply is long, and waits for the next turn.
    long: Vec<ClientId>,
    /// Clients whose next reply is an error that libraries retry.
    refused: BTreeSet<ClientId>,
    /// Clients that keep many bytes for the slow log.
    keepers: BTreeSet<ClientId>,
    /// Whether the next turn has work at once.
    pub(crate) urgent: bool,
    pub(crate) tally: Tally,
    pub(crate) crossings: Crossings,
    pub(crate) channels: Channels,
    pub(crate) pause: Pause,
    pub(crate) headroom: ClientShare,
    pub(crate) unconfirmed: Unconfirmed,
    pub(crate) handed_writes: handed_writes::HandedWrites,
}

/// The kind of a command, for statistics and limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// It reads keys.
    Read,
    /// It may change keys.
    Write,
    /// It uses no keys.
    Other,
}

impl Kind {
    /// The number of kinds.
    pub const COUNT: usize = 3;
    /// All kinds.
    pub const ALL: [Self; Self::COUNT] = [Self::Read, Self::Write, Self::Other];
}

/// One client.
#[derive(Debug)]
pub(crate) struct Client {
    pub(crate) connection: Connection,
    number: u32,
    generation: u32,
    /// The number of the command in the first slot.
    first: u64,
    /// Open commands, oldest first.
    slots: VecDeque<Slot>,
    /// Answers that wait for earlier ones.
    stash: Vec<u8>,
    messages: messages::Messages,
    /// The number of slots that are answered and wait for earlier ones.
    stashed: usize,
    /// The number of open reads.
    pub(crate) reads: usize,
    /// Bytes in the replies to parts of split commands.
    gathered: usize,
    /// Bytes in the long replies that wait.
    long_bytes: usize,
    pub(crate) elsewhere: headroom::Elsewhere,
    reply_budget: ReplyBudget,
    sent: Sent,
    pipeline: Pipeline,
    pub(crate) joined: Joined,
    pub(crate) written: WrittenPartitions,
    /// No replica can count some of its writes: a leader has lost one of level `local`, or an
    /// eventual replica has left without telling their dots.
    pub(crate) has_lost_writer: bool,
    parking: Parking,
    pub(crate) keeping: Keeping,
    pub(crate) order: Order,
    /// The number after that of its last write.
    writes_until: u64,
    /// A script or a transaction of it has got `UNKNOWN`, so its messages may be lost.
    pub(crate) has_lost_script: bool,
    /// The client is closed once all its commands are answered.
    pub(crate) closing: bool,
    /// It is closed without its unread answers.
    killed: bool,
    /// Its connection is broken, so its replies are dropped.
    pub(crate) is_unreachable: bool,
    /// It has closed while the users were not known, so it changes nothing any more.
    pub(crate) has_given_up: bool,
    /// It has logged in while the engine may have missed a change of the users.
    pub(crate) has_unsure_login: bool,
    /// The driver keeps a command of it, and offers that again after the next reply.
    refused: bool,
    /// It does not count as silent until then, although it begins no command.
    pub(crate) active_until: Instant,
}

#[derive(Debug)]
struct Slot {
    /// The client wants no reply.
    mute: bool,
    /// `None` if the command does not exist or may not run.
    command: Option<CommandId>,
    kind: Kind,
    counting: Counting,
    /// The number of the request that has opened it: see [`Sent`].
    request: u64,
    /// When the command was taken.
    begun: Instant,
    /// Its reply is the next part of the one before it.
    continues: bool,
    /// It goes to eventual partitions only.
    is_eventual: bool,
    state: State,
}

#[derive(Debug)]
enum State {
    Waiting,
    /// It is parked, and its owner takes the reply.
    Caught,
    /// It may be handed back. The flag says whether any other reply is caught.
    Kept(Box<Kept>, bool),
    HandedBack(Box<Kept>, Retry),
    /// Answered, with these bytes of the stash.
    Ready(usize, usize),
    /// Answered with many bytes, which are not copied.
    Long(Vec<u8>),
    /// Answered with an error that libraries retry: see [`retries`].
    Refused(Vec<u8>),
    Split(Box<Gather>),
}

impl Slot {
    /// Whether its reply goes to the client as it is.
    #[inline(always)]
    fn is_plain(&self) -> bool {
        !self.mute && !self.continues && matches!(self.state, State::Waiting)
    }

    /// Whether its command is a script or a transaction.
    fn may_publish_later(&self) -> bool {
        self.command.is_some_and(|id| id.spec().runs_script() || id.spec().scope == Scope::Exec)
    }

    /// Whether it has no reply yet.
    fn is_open(&self) -> bool {
        !matches!(self.state, State::Ready(..) | State::Long(_) | State::Refused(_))
    }
}

impl Sessions {
    pub(crate) fn open(&mut self, client: ClientId, connection: Connection, budget: usize) {
        let at = client.0 as usize;
        if at >= self.clients.len() {
            self.clients.resize_with(at + 1, || None);
        }
        assert!(self.clients[at].is_none(), "{client:?} is open already");
        self.generation += 1;
        self.count += 1;
        self.clients[at] = Some(Client {
            connection,
            number: client.0,
            generation: self.generation,
            first: 0,
            slots: VecDeque::new(),
            stash: Vec::new(),
            messages: <_>::default(),
            stashed: 0,
            reads: 0,
            gathered: 0,
            long_bytes: 0,
            elsewhere: headroom::Elsewhere::default(),
            reply_budget: ReplyBudget::new(budget, FIRST_OPEN),
            sent: Sent::default(),
            pipeline: Pipeline::default(),
            joined: Joined::default(),
            written: WrittenPartitions::default(),
            has_lost_writer: false,
            parking: Parking::default(),
            keeping: Keeping::default(),
            order: Order::default(),
            writes_until: 0,
            has_lost_script: false,
            closing: false,
            killed: false,
            is_unreachable: false,
            has_given_up: false,
            has_unsure_login: false,
            refused: false,
            active_until: Instant::default(),
        });
    }

    pub(crate) fn close(&mut self, client: ClientId) {
        if self.clients.get_mut(client.0 as usize).and_then(Option::take).is_some() {
            self.count -= 1;
            self.tally.forget(client);
            self.resumed.remove(&client);
            self.notices.remove(&client);
            self.turns.remove(&client);
            self.resending.remove(&client);
        }
    }

    /// A turn begins.
    pub(crate) fn begin_turn(&mut self, now: Instant) {
        self.urgent = false;
        self.channels.delivered = 0;
        self.tally.begin_turn(now);
    }

    pub(crate) fn count(&self) -> usize {
        self.count
    }

    pub(crate) fn client(&self, client: ClientId) -> Option<&Client> {
        self.clients.get(client.0 as usize)?.as_ref()
    }

    pub(crate) fn client_mut(&mut self, client: ClientId) -> Option<&mut Client> {
        self.clients.get_mut(client.0 as usize)?.as_mut()
    }

    /// All clients, by number.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (ClientId, &Client)> {
        let numbered = self.clients.iter().enumerate();
        numbered.filter_map(|(at, client)| Some((ClientId(at as u32), client.as_ref()?)))
    }

    /// All clients, by number.
    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = (ClientId, &mut Client)> {
        let numbered = self.clients.iter_mut().enumerate();
        numbered.filter_map(|(at, client)| Some((ClientId(at as u32), client.as_mut()?)))
    }

    /// Opens a command, and so gives it a place in the order of replies.
    #[inline(always)]
    pub(crate) fn begin(
        &mut self,
        client: ClientId,
        mute: bool,
        kind: Kind,
        command: Option<CommandId>,
    ) -> Ticket {
        self.open_slot(client, None, mute, kind, command)
    }

    /// Opens a command for an earlier request, or else for a new one.
    #[inline(always)]
    fn open_slot(
        &mut self,
        client: ClientId,
        request: Option<u64>,
        mute: bool,
        kind: Kind,
        command: Option<CommandId>,
    ) -> Ticket {
        let begun = self.tally.now();
        let state = self.client_mut(client).expect("only a client that is open asks");
        let request = request.unwrap_or_else(|| {
            state.pipeline.offer(state.slots.is_empty(), true, begun);
            state.sent.next_number()
        });
        let sequence = state.first + state.slots.len() as u64;
        state.slots.push_back(Slot {
            mute,
            command,
            kind,
            counting: Counting::Counted,
            request,
            begun,
            continues: false,
            is_eventual: false,
            state: State::Waiting,
        });
        state.reads += usize::from(kind == Kind::Read);
        if kind == Kind::Write {
            state.writes_until = sequence + 1;
        }
        Ticket { client, generation: state.generation, sequence, part: 0 }
    }

    /// Opens a command behind an open one, whose reply it continues. Its client wants both, or
    /// none.
    pub(crate) fn begin_behind(
        &mut self,
        ticket: Ticket,
        kind: Kind,
        command: Option<CommandId>,
    ) -> Ticket {
        let (mute, request) = self.slot(ticket).map_or((true, 0), |slot| (slot.mute, slot.request));
        let ticket = self.open_slot(ticket.client, Some(request), mute, kind, command);
        self.slot(ticket).expect("it was just opened").continues = true;
        ticket
    }

    /// Moves the newest command one place back. Its reply waits until its old ticket is answered,
    /// which the client does not see.
    pub(crate) fn step_back(&mut self, ticket: Ticket) -> Ticket {
        let slot = self.slot(ticket).expect("it was just opened");
        let mute = slot.mute;
        let kind = slot.kind;
        let command = slot.command.take();
        slot.mute = true;
        slot.kind = Kind::Other;
        let request = Some(slot.request);
        let counting = core::mem::replace(&mut slot.counting, Counting::Uncounted);
        let ticket = self.open_slot(ticket.client, request, mute, kind, command);
        self.set_counting(ticket, counting);
        ticket
    }

    /// Whether the command behind an open one was carried out; `None` while it has no reply.
    pub(crate) fn next_has_run(&self, ticket: Ticket) -> Option<bool> {
        let client = self.client(ticket.client)?;
        match client.slots.get((ticket.sequence + 1 - client.first) as usize)?.state {
            State::Ready(start, end) => Some(!client.stash[start..end].starts_with(b"-")),
            State::Long(_) => Some(true),
            State::Refused(_) => Some(false),
            _ => None,
        }
    }

    pub(crate) fn has_caught(&self) -> bool {
        !self.caught.is_empty()
    }

    /// The replies to the engine itself, and to parked commands.
    #[cold]
    pub(crate) fn take_caught(&mut self) -> Vec<(Ticket, Vec<u8>)> {
        let mut caught = core::mem::take(&mut self.caught);
        caught.retain(|(ticket, _)| ticket.client == ENGINE || self.is_open(*ticket));
        self.urgent |= !caught.is_empty();
        caught
    }

    /// The reply to a command will come in `parts`. `order` has for each key the part that it is
    /// in. `None` if the client has left.
    pub(crate) fn split(
        &mut self,
        ticket: Ticket,
        merge: Merge,
        proto: Proto,
        parts: usize,
        order: Vec<u16>,
    ) -> Option<&mut Gather> {
        let state = &mut self.slot(ticket)?.state;
        let mut gather = Gather::new(merge, proto, parts, order);
        gather.is_caught = matches!(state, State::Caught);
        *state = State::Split(gather.into());
        if let State::Split(gather) = state { Some(gather) } else { None }
    }

    /// Writes a reply, or a part of one. It leaves after all earlier replies of the client.
    pub(crate) fn reply(
        &mut self,
        ticket: Ticket,
        buffers: &mut Buffers,
        closes: &mut Vec<ClientId>,
        write: impl FnOnce(&mut Vec<u8>),
    ) {
        self.lost.clear();
        let current = self
            .clients
            .get_mut(ticket.client.0 as usize)
            .and_then(Option::as_mut)
            .filter(|client| client.generation == ticket.generation);
        let Some(client) = current else {
            write(&mut self.lost);
            if ticket.client == ENGINE {
                self.headroom.take(self.lost.len());
                self.caught.push((ticket, core::mem::take(&mut self.lost)));
                self.urgent = true;
            }
            return;
        };
        let at = ticket.sequence.checked_sub(client.first).expect("it is answered once") as usize;
        let slot = &mut client.slots[at];
        // The driver does not see a muted answer.
        self.urgent |= slot.mute && core::mem::take(&mut client.refused);
        if matches!(slot.state, State::Kept(..)) {
            let mut bytes = core::mem::take(&mut self.lost);
            write(&mut bytes);
            return self.reply_to_kept(ticket, bytes, buffers, closes);
        }
        if matches!(slot.state, State::Caught) {
            slot.state = State::Waiting;
            let mut bytes = Vec::new();
            write(&mut bytes);
            self.headroom.take(bytes.len());
            self.caught.push((ticket, bytes));
            self.urgent = true;
            return;
        }
        if let State::Split(gather) = &mut slot.state {
            client.gathered -= gather.bytes();
            self.headroom.take(gather.add(ticket.part, write));
            client.gathered += gather.bytes();
            if !gather.complete() {
                return;
            }
            let State::Split(gather) = core::mem::replace(&mut slot.state, State::Waiting) else {
                return;
            };
            client.gathered -= gather.bytes();
            if gather.is_caught {
                gather.merge(self.headroom.spare(), &mut self.lost);
                self.urgent = true;
                return self.caught.push((ticket, core::mem::take(&mut self.lost)));
            }
            // Without the reply of a leader, a client would not know what it is subscribed to.
            if gather.lacks_leader() {
                client.closing = true;
                client.messages.behind = u64::MAX;
            }
            let spare = self.headroom.spare();
            let counts = (&mut self.tally, &mut self.headroom);
            client.put(at, buffers, &mut self.lost, counts, |out| gather.merge(spare, out));
        } else {
            client.put(at, buffers, &mut self.lost, (&mut self.tally, &mut self.headroom), write);
        }
        if client.closing || client.stashed > 0 || client.awaits_replies() {
            self.after_reply(ticket.client, closes);
        }
    }

    /// Gives a long reply, without a copy.
    pub(crate) fn reply_to_long(&mut self, ticket: Ticket, reply: Vec<u8>, out: &mut Outputs) {
        if Retry::of(&reply).is_none() {
            self.settle_if_kept(ticket);
        }
        let plain = self.slot(ticket).is_some_and(|slot| slot.is_plain());
        if ticket.client != ENGINE && !self.is_open(ticket) {
            return;
        }
        if !plain {
            let write = |bytes: &mut Vec<u8>| bytes.extend_from_slice(&reply);
            return self.reply(ticket, &mut out.replies, &mut out.closes, write);
        }
        let at = ticket.client.0 as usize;
        let client = self.clients[at].as_mut().expect("it has the slot");
        let place = (ticket.sequence - client.first) as usize;
        self.headroom.take(reply.len());
        client.put_long(place, reply, &mut out.replies, &mut self.tally);
        self.after_reply(ticket.client, &mut out.closes);
    }

    /// Goes on with long replies. Each waits until its client's buffer is empty.
    pub(crate) fn send_long_replies(&mut self, out: &mut Outputs) {
        if self.long.is_empty() {
            return;
        }
        let now = self.tally.now();
        for client in core::mem::take(&mut self.long) {
            if let Some(state) = self.client_mut(client) {
                state.pipeline.extend(now);
                state.drain(&mut out.replies);
                self.after_reply(client, &mut out.closes);
            }
        }
    }

    /// Closes a client that has all its replies, or notes that its next one needs a turn.
    fn after_reply(&mut self, id: ClientId, closes: &mut Vec<ClientId>) {
        self.review_behind(id);
        self.review_turn(id);
        let Some(client) = self.client(id) else { return };
        match client.slots.front() {
            None if client.closing => closes.push(id),
            Some(Slot { state: State::Long(_), .. }) => {
                self.long.push(id);
                self.urgent = true;
            }
            Some(Slot { state: State::Refused(_), .. }) => {
                self.refused.insert(id);
                self.urgent = true;
            }
            Some(_) | None => {}
        }
    }

    /// The time in which a command only waited does not count in statistics.
    pub(crate) fn begin_now(&mut self, ticket: Ticket, now: Instant) {
        if let Some(slot) = self.slot(ticket) {
            slot.begun = now;
        }
    }

    /// Sets how the reply to a command that was just opened counts.
    #[inline(always)]
    pub(crate) fn set_counting(&mut self, ticket: Ticket, counting: Counting) {
        if counting != Counting::Counted {
            self.slot(ticket).expect("it was just opened").counting = counting;
        }
    }

    /// A command goes to eventual partitions only, so no resharding waits for it.
    pub(crate) fn note_eventual(&mut self, ticket: Ticket) {
        if let Some(slot) = self.slot(ticket) {
            slot.is_eventual = true;
        }
    }

    /// Whether all earlier commands of the client are answered.
    pub(crate) fn is_first(&self, ticket: Ticket) -> bool {
        let client = self.client(ticket.client);
        client.is_some_and(|client| {
            client.generation == ticket.generation && client.first == ticket.sequence
        })
    }

    /// Whether the client of a command is still connected.
    pub(crate) fn is_open(&self, ticket: Ticket) -> bool {
        self.client(ticket.client).is_some_and(|client| client.generation == ticket.generation)
    }

    /// Whether the client of an open command has sent a write after it.
    pub(crate) fn writes_after(&self, ticket: Ticket) -> bool {
        let client = self.client(ticket.client);
        client.filter(|client| client.generation == ticket.generation).is_some_and(|client| {
            let next = (ticket.sequence + 1).saturating_sub(client.first) as usize;
            client.slots.iter().skip(next).any(|slot| slot.kind == Kind::Write)
        })
    }

    fn slot(&mut self, ticket: Ticket) -> Option<&mut Slot> {
        let client = self.client_mut(ticket.client)?;
        if client.generation != ticket.generation {
            return None;
        }
        let at = ticket.sequence.checked_sub(client.first)? as usize;
        client.slots.get_mut(at)
    }
}

impl Client {
    /// The number of open commands.
    pub(crate) fn pending(&self) -> usize {
        self.slots.len()
    }

    /// Whether a command waits until the earlier replies are out.
    #[inline(always)]
    fn awaits_replies(&self) -> bool {
        self.parking.is_behind || !self.order.unsent.is_empty()
    }

    /// Whether all replies before that to an open command are out.
    fn is_next(&self, ticket: Ticket) -> bool {
        // A write of level `all` has a slot before its own, which waits for it.
        self.slots[0].request == self.slots[(ticket.sequence - self.first) as usize].request
    }

    /// The number of open commands without a reply, except those on eventual keys.
    pub(crate) fn unanswered(&self) -> usize {
        self.slots.iter().filter(|slot| slot.is_open() && !slot.is_eventual).count()
    }

    /// Whether the client may open another command. Its replies that wait here, and those expected
    /// for its open commands, have limits.
    pub(crate) fn has_headroom(&self, buffers: &Buffers, limits: &Limits) -> bool {
        if self.slots.len() >= limits.client_pending {
            return false;
        }
        let held = buffers.len(self.number) + self.stash.len() + self.gathered;
        self.reply_budget.fits(self.slots.len(), held, limits.client_bytes)
    }
}
