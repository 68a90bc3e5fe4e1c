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
//! [`Replies`] to numbered writes, as in RIFL (SOSP 2015). So a repeated write is applied once, and
//! its reply is the same. A refused write gives its number back, so a refusal must be true: a node
//! keeps its [`FormerReceivers`], and a refusal frees no number that was sent before a restart.
//!
//! A connection that stands loses nothing. So the outbox sends a command again only if the leader
//! changes, refuses it, or is silent for too long. It also does after the connection was reset. A
//! reply to a later command says nothing about earlier ones.
//!
//! This file has the two entrances: [`dispatch`] for a command of this node's client, and
//! [`receive`] for one that another node has forwarded. The sender's side is in:
//!
//! * `outbox`: chooses the node to ask, sends attempts, and takes their replies.
//! * `queue`: the commands of an outbox, and the numbers of its writes.
//! * `early`: replies that have overtaken the reply to an earlier read.
//! * `no_leader`: the errors for a command that has found no leader.
//! * `large_write`: keeps commands patient while a large write advances.
//! * `stranded`: commands whose partition a resharding has replaced.
//!
//! The side of the replicas is in:
//!
//! * `applied_once`: the replicated answers by which a repeated write is applied once.
//! * `former_receivers`: what deleted replicas have taken of each attempt.
//! * `fair_turns`: lets nodes take turns while the log is short of room.

mod applied_once;
mod early;
mod fair_turns;
mod former_receivers;
mod large_write;
mod no_leader;
mod outbox;
mod queue;
mod stranded;

use core::hint::cold_path;

use crate::bytes::Malformed;
use crate::command::{self, Spec};
use crate::context::read_queue::is_swamped;
use crate::context::{Arrival, Context, Origin, Receiver, Request, Shortage, writes};
use crate::entry::Forwarded;
use crate::ids::{NodeId, PartitionId, Term};
use crate::message::{self, Fate, Forward, ForwardReply, Manner, Message};
use crate::replica::write::step_down;
use crate::replica::{Replica, anyone_tells};
use crate::resp::{Args, ArgsBuffer};
use crate::session::Sender;

pub(crate) use applied_once::{LARGE_REPLY, Replies, Verdict};
pub(super) use fair_turns::WriteOrder;
pub(crate) use former_receivers::FormerReceivers;
pub(super) use no_leader::NEEDS_FULL_DISK;
pub(crate) use no_leader::NO_LEADER;
pub(crate) use outbox::Outbox;
pub(crate) use queue::OVERTAKEN;
pub(crate) use stranded::Stranded;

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
    // A command may skip the outbox only if no command there has to come before it.
    let may_skip = outbox.may_be_passed() && !context.shortages.has(Shortage::Log);
    let is_next = replica.base.serves()
        && may_skip
        && !(write && pauses_writes(replica))
        && !replica.waits_for_disk(request.spec, request.keyspace, &request.args, context)
        && replica.backlog.has_headroom(context.config.node, request.spec);

    // Only the outbox gives numbers, so such a write passes through it even at the leader.
    if write && moves_element(request.origin, request.spec) {
        cold_path();
        outbox.push_unordered(request, context);
        if is_next {
            // The outbox has counted the write as forwarded, but it stays on this node.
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

/// Whether a leader takes no write now: it is still proposing an earlier one, or a backup holds
/// writes back.
#[inline]
fn pauses_writes(replica: &Replica) -> bool {
    replica.base.is_proposing() || replica.holds.is_active()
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
    let Forward { partition, boot, attempt, id, proto, keyspace, .. } = *forward;
    let origin = Origin::Peer { node: from, boot, attempt, id };
    let Some(replica) = replica else {
        context.not_taken(partition, origin, Fate::NotLeader, Term(0), None);
        return Ok(false);
    };
    let waits_for_disk = command.as_ref().is_some_and(|(spec, args)| {
        // A write in doubt cannot be refused, and would hold up all commands behind it.
        let is_repeated = |it: &Receiver| forward.write.is_some_and(|write| it.has_taken(write));
        replica.waits_for_disk(spec, keyspace, args, context)
            && !(writes(spec) && replica.receivers.get(&from).is_some_and(is_repeated))
    });
    let fate = match fate_if_next(from, forward.term, command.as_ref(), replica, context) {
        Fate::Done if waits_for_disk => Fate::Busy,
        fate => fate,
    };
    let term = replica.base.raft.term();
    let leader = replica.base.raft.leader();
    let receiver = replica.receivers.entry(from).or_default();
    match receiver.arrive((boot, attempt), forward.place) {
        Arrival::Next if fate == Fate::Done => receiver.take(id),
        // A refusal ends the attempt, so that no later command of it overtakes this one.
        Arrival::Next if fate == Fate::Busy => {
            receiver.refuse();
            let gives_up = waits_for_disk && replica.has_given_up_on_disk(context);
            say_busy(origin, gives_up, replica, context);
            return Ok(false);
        }
        Arrival::Next => {
            receiver.refuse();
            context.not_taken(partition, origin, fate, term, leader);
            return Ok(false);
        }
        // An earlier command was lost, so the sender has to begin again with that one.
        Arrival::Gap(first) => {
            let origin = Origin::Peer { node: from, boot, attempt, id: first };
            context.not_taken(partition, origin, Fate::Gap, term, leader);
            return Ok(false);
        }
        // This command may have been taken before, so a refusal might not be true.
        Arrival::Late => return Ok(false),
    }
    let (spec, args) = command.expect("a command without arguments is refused");
    let write = forward.write.filter(|_| writes(spec));
    // The ack level `local` answers before the write is applied. That is right only if no earlier
    // write of its node is missing, because the replicas would refuse it then.
    let is_unbroken = write.is_some_and(|write| receiver.is_unbroken(write));
    let manner = match forward.manner {
        Manner::Local if write.is_none() => Manner::AfterWrites,
        Manner::Local if !is_unbroken => Manner::Usual,
        manner => manner,
    };
    replica.demand.note_forwarded(from);
    let forwarded = forward.write.map(|sequence| Forwarded { node: from, sequence, proto });
    let request = Request { origin, spec, keyspace, proto, args, forwarded, manner };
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

/// What becomes of a command if it is the next one of its attempt. [`Fate::Done`] means that this
/// replica takes it.
#[inline]
fn fate_if_next(
    from: NodeId,
    term: Term,
    command: Option<&(&'static Spec, Args<'_>)>,
    replica: &Replica,
    context: &Context<'_>,
) -> Fate {
    // An attempt is for the leader of one term. Another term may lack its earlier commands.
    if !replica.base.accepts() || replica.base.raft.term() != term {
        return Fate::NotLeader;
    }
    // The engine had no room for the arguments.
    let Some((spec, args)) = command else { return Fate::Busy };
    if is_busy(from, spec, args, replica, context) { Fate::Busy } else { Fate::Done }
}

/// Returns a command to its node, with those of that node that are held before it.
#[cold]
fn say_busy(refused: Origin, gives_up: bool, replica: &mut Replica, context: &mut Context<'_>) {
    let first = replica.held.return_before(refused);
    let Origin::Peer { node, boot, attempt, id } = first else {
        unreachable!("the commands come from another node");
    };
    let bytes = if gives_up && first == refused {
        no_leader::GIVE_UP
    } else if large_write::advances(replica, context) {
        large_write::AT_WORK
    } else {
        &[]
    };
    let reply = ForwardReply {
        partition: replica.base.id,
        boot,
        attempt,
        id,
        fate: Fate::Busy,
        term: replica.base.raft.term(),
        leader: replica.base.raft.leader(),
        bytes,
    };
    message::send(&mut context.out.sends, node.0, &Message::ForwardReply(reply));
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
    // A write without a number could be applied twice.
    let lacks_number = writes(spec) && forward.write.is_none();
    if lacks_number || spec.id == command::RING_APPLY {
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
    let is_full =
        replica.holds_too_much_for(args, context) || replica.busy(from, writes(spec), context);
    // The write of a woken client gets in anyway, because other commands wait for it.
    if is_full && !replica.awaits(from, spec) {
        return true;
    }
    if !replica.backlog.has_headroom(from, spec) || is_swamped(from, context) {
        return true;
    }
    let is_held_by_backup = replica.holds.is_active() && writes(spec);
    is_held_by_backup || !replica.base.serves()
}
