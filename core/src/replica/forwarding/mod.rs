//! Forwarding: a node takes commands for every partition, and sends them to the partition's leader.
//!
//! The [`Outbox`] of a partition sends commands in attempts. An attempt goes to one node in one
//! term, and counts its commands.
//!
//! **Invariant: a leader takes a prefix of each attempt, and each command in it once.**
//!
//! [`Receiver`](crate::context::Receiver) checks this at the leader. The first command that is
//! refused or lost ends the attempt, and the next attempt begins with that command. So no write
//! overtakes an earlier one.
//!
//! A write that a leader may have taken keeps its number in later attempts. All replicas keep the
//! [`Answers`] to numbered writes, as in RIFL (SOSP 2015). So a repeated write is applied once, and
//! its answer is the same. A refused write gives its number back, so a refusal must be true: a node
//! keeps its [`FormerReceivers`], and a refusal frees no number that was sent before a restart.
//!
//! A connection that stands loses nothing. So the outbox sends a command again only if the leader
//! changes, refuses it, or is silent for too long. It also does after the connection was reset. An
//! answer to a later command says nothing about earlier ones.

mod answers;
mod early;
mod former;
mod large_write;
mod no_leader;
mod outbox;
mod queue;
mod stranded;
mod write_order;

use core::hint::cold_path;

use crate::bytes::Malformed;
use crate::command::{self, Spec};
use crate::config::{Flaw, planted};
use crate::context::read_queue::is_swamped;
use crate::context::{Arrival, Context, Origin, Request, writes};
use crate::entry::Forwarded;
use crate::ids::{NodeId, PartitionId, Term};
use crate::message::{self, Answer, Fate, Forward, Message};
use crate::replica::write::step_down;
use crate::replica::{Replica, anyone_tells};
use crate::resp::{Args, ArgsBuffer};
use crate::ring::Level;
use crate::session::Sender;

pub(crate) use answers::{Answers, LARGE_ANSWER, Verdict};
pub(crate) use former::FormerReceivers;
pub(super) use no_leader::NO_LEADER;
pub(crate) use outbox::Outbox;
pub(crate) use queue::OVERTAKEN;
pub(crate) use stranded::Stranded;
pub(super) use write_order::WriteOrder;

/// Takes a command of this node's client. If the replica here cannot run it, the outbox sends it to
/// the leader.
pub(crate) fn dispatch(
    id: PartitionId,
    request: &Request<'_>,
    replica: Option<&mut Replica>,
    outbox: &mut Outbox,
    context: &mut Context<'_>,
) {
    let write = writes(request.spec);
    let Some(replica) = replica else { return outbox.accept(id, request, context) };
    if anyone_tells(request) && !replica.sparing.is_behind() {
        return replica.tell_changes(request, context);
    }
    step_down::all(replica, outbox, context);
    if !replica.recalled.is_empty() && replica.recalled.holds(request, context) {
        return;
    }
    let reads = !write && replica.base.raft.leads();
    let accepts = replica.base.serves();
    let accepts = planted!(accepts, context.config.bug, ReadsAfterOrder => accepts || reads);
    // Commands in the outbox came before this one.
    let is_next = accepts
        && outbox.may_be_passed()
        && !(write && (replica.base.is_proposing() || replica.holds.is_active()))
        && !context.is_early_watch(request.spec)
        && replica.backlog.has_room(context.config.node, request.spec, context);
    if write
        && moves_element(request.origin, request.spec)
        && !Flaw::PopWithoutNumber.active(context.flaw)
    {
        cold_path();
        outbox.push_unordered(request, context);
        if is_next {
            context.counts.forwarded -= 1;
            outbox.flush_into(replica, context);
        }
        return;
    }
    if replica.holds(request, is_next, context) {
        return;
    }
    if !is_next {
        outbox.accept(id, request, context);
    } else if write {
        replica.accept_write(request, context);
    } else {
        replica.accept_read(request, context);
    }
}

/// Whether a write takes an element for a waiting client, or puts one back. Only its reply has the
/// element. So it gets a number even at the leader, whose entry a snapshot may replace.
#[inline]
fn moves_element(origin: Origin, spec: &Spec) -> bool {
    origin.ticket().and_then(Sender::of) == Some(Sender::Pop) && !spec.may_wait_for_entries()
}

/// Takes a command of another node's client, or refuses it. Returns whether it was taken.
pub(crate) fn receive(
    from: NodeId,
    forward: &Forward<'_>,
    replica: Option<&mut Replica>,
    context: &mut Context<'_>,
) -> Result<bool, Malformed> {
    let mut buffer = ArgsBuffer::default();
    let command = open(forward, &mut buffer)?;
    let Forward { partition, life, attempt, id, proto, keyspace, .. } = *forward;
    let origin = Origin::Peer { node: from, life, attempt, id };
    let Some(replica) = replica else {
        context.not_taken(partition, origin, Fate::NotLeader, Term(0), None);
        return Ok(false);
    };
    let fate = if !replica.base.accepts() || replica.base.raft.term() != forward.term {
        Fate::NotLeader
    } else if command
        .as_ref()
        .is_none_or(|(spec, args)| is_busy(from, spec, args, replica, context))
    {
        Fate::Busy
    } else {
        Fate::Done
    };
    let term = replica.base.raft.term();
    let leader = replica.base.raft.leader();
    let receiver = replica.receivers.entry(from).or_default();
    match receiver.arrive((life, attempt), forward.place, context.config.bug) {
        Arrival::Next if fate == Fate::Done => receiver.take(id),
        Arrival::Next if fate == Fate::Busy => {
            receiver.refuse();
            say_busy(origin, replica, context);
            return Ok(false);
        }
        Arrival::Next => {
            receiver.refuse();
            context.not_taken(partition, origin, fate, term, leader);
            return Ok(false);
        }
        Arrival::Gap(first) => {
            let origin = Origin::Peer { node: from, life, attempt, id: first };
            context.not_taken(partition, origin, Fate::Gap, term, leader);
            return Ok(false);
        }
        Arrival::Late => return Ok(false),
    }
    let (spec, args) = command.expect("a command without arguments is refused");
    let write = forward.write.filter(|_| writes(spec));
    let local = write.is_some_and(|write| receiver.is_unbroken(write)) && forward.local;
    let local = local && context.forwards_local_writes();
    replica.demand.note_forwarded(from);
    let forwarded = forward.write.map(|sequence| Forwarded { node: from, sequence, proto });
    let request = Request { origin, spec, keyspace, proto, args, forwarded, local };
    if anyone_tells(&request) && !replica.sparing.is_behind() {
        replica.tell_changes(&request, context);
    } else if replica.holds(&request, true, context) {
        return Ok(true);
    } else if write.is_some() {
        replica.accept_write(&request, context);
    } else {
        replica.accept_read(&request, context);
    }
    Ok(true)
}

/// Returns a command to its node, with those of that node that are held before it.
#[cold]
fn say_busy(origin: Origin, replica: &mut Replica, context: &mut Context<'_>) {
    let Origin::Peer { node, life, attempt, id } = replica.held.return_before(origin) else {
        unreachable!("the commands come from another node");
    };
    let answer = Answer {
        partition: replica.base.id,
        life,
        attempt,
        id,
        fate: Fate::Busy,
        term: replica.base.raft.term(),
        leader: replica.base.raft.leader(),
        bytes: if large_write::advances(replica, context) { large_write::AT_WORK } else { &[] },
    };
    message::send(&mut context.out.sends, node.0, &Message::Answer(answer));
}

/// Decodes a forwarded command. `None` if the engine had no room for its arguments.
#[inline]
fn open<'a>(
    forward: &Forward<'a>,
    buffer: &'a mut ArgsBuffer,
) -> Result<Option<(&'static Spec, Args<'a>)>, Malformed> {
    if forward.args.is_empty() {
        return Ok(None);
    }
    let args = buffer.decode(forward.args)?;
    let spec = command::resolve_sent(&args).map_err(|_| Malformed)?;
    if writes(spec) && forward.write.is_none() || spec.id == command::RING_APPLY {
        return Err(Malformed);
    }
    Ok(Some((spec, args)))
}

/// Whether a leader cannot take a command of another node now.
#[inline]
fn is_busy(
    from: NodeId,
    spec: &Spec,
    args: &Args<'_>,
    replica: &Replica,
    context: &Context<'_>,
) -> bool {
    // Its node has waited for a level, and this one has not heard of it yet.
    let is_early = || {
        context.is_early_watch(spec)
            || command::may_multiply(spec)
                && writes(spec)
                && context.may_rise_to(Level::BOUNDED)
                && command::multiplies(spec, args)
    };
    (replica.holds_too_much_for(args, context) || replica.busy(from, writes(spec), context))
        && !replica.awaits(from, spec)
        || !replica.backlog.has_room(from, spec, context)
        || is_swamped(from, context)
        || replica.holds.is_active() && writes(spec)
        || !replica.base.serves()
        || is_early()
}
