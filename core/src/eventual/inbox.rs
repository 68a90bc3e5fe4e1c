//! The commands that other nodes forward to an eventual partition. It takes a prefix of each
//! attempt, and each command once.

use alloc::collections::BTreeMap;

use crate::bytes::Malformed;
use crate::command::{self, Scope, Spec};
use crate::context::{Arrival, Context, Origin, Receiver, Request};
use crate::eventual::uses_keys;
use crate::ids::{NodeId, PartitionId, Term};
use crate::message::{Command, Fate, Manner};
use crate::resp::ArgsBuffer;
use crate::ring::Level;
use crate::time::Instant;

/// The attempts of other nodes. They outlast the replica, so that no command runs twice.
#[derive(Debug, Default)]
pub(super) struct Inbox {
    receivers: BTreeMap<NodeId, Receiver>,
    /// When to tell those nodes that their commands still run.
    report_at: Option<Instant>,
}

/// Whether the replica here can run a forwarded command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Readiness {
    Ready,
    /// It can run no command now.
    Busy,
    /// This command has to wait. The refusal names this node, which lets the sender go on with
    /// other clients.
    Held,
    /// No replica here takes commands.
    Absent,
}

impl Readiness {
    fn fate(self) -> Fate {
        match self {
            Self::Ready => Fate::Done,
            Self::Busy | Self::Held => Fate::Busy,
            Self::Absent => Fate::NotLeader,
        }
    }
}

impl Inbox {
    /// Whether a node has sent commands to this boot.
    pub(super) fn knows(&self, node: NodeId) -> bool {
        self.receivers.contains_key(&node)
    }

    /// Returns whether a command has to run now. Refuses it if the replica is not ready.
    pub(super) fn admits(
        &mut self,
        from: NodeId,
        partition: PartitionId,
        command: &Command<'_>,
        readiness: Readiness,
        context: &mut Context<'_>,
    ) -> bool {
        let Command { boot, attempt, place, id, .. } = *command;
        if command.receiver != context.boot {
            return false;
        }
        let fate = readiness.fate();
        let is_late = fate == Fate::Done && context.now.wall >= command.until;
        let fate = if is_late { Fate::Busy } else { fate };
        let receiver = self.receivers.entry(from).or_default();
        let (id, fate) = match receiver.arrive((boot, attempt), place) {
            Arrival::Next if fate == Fate::Done => {
                receiver.take(id);
                let next = context.now.mono.plus(context.config.timing.resend_every);
                self.report_at.get_or_insert(next);
                return true;
            }
            Arrival::Next => {
                receiver.refuse();
                (id, fate)
            }
            Arrival::Gap(first) => (first, Fate::Gap),
            Arrival::Late => return false,
        };
        let origin = Origin::Peer { node: from, boot, attempt, id };
        let serves = readiness == Readiness::Held;
        context.not_taken(partition, origin, fate, Term(0), serves.then_some(context.config.node));
        false
    }

    /// Tells each node now and then that its oldest command among `waiting` is not lost.
    pub(super) fn report_running(
        &mut self,
        partition: PartitionId,
        waiting: impl Iterator<Item = Origin>,
        context: &mut Context<'_>,
    ) {
        if self.report_at.take_if(|at| *at <= context.now.mono).is_none() {
            return;
        }
        let mut oldest = BTreeMap::new();
        for origin in waiting {
            if let Origin::Peer { node, boot, attempt, id } = origin {
                let known = oldest.entry((node, boot, attempt)).or_insert(id);
                *known = id.min(*known);
            }
        }
        for ((node, boot, attempt), id) in oldest {
            let origin = Origin::Peer { node, boot, attempt, id };
            context.not_taken(partition, origin, Fate::Running, Term(0), None);
            self.report_at = Some(context.now.mono.plus(context.config.timing.resend_every));
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.report_at
    }
}

/// Tells other nodes that the replica here takes no more commands, by a refusal that belongs to no
/// attempt. Otherwise a node that is idle now could send a write just as this one stops.
pub(super) fn announce_stop(partition: PartitionId, context: &mut Context<'_>) {
    let ring = context.ring;
    let me = context.config.node;
    if !context.begun {
        return;
    }
    for node in ring.nodes().filter(|node| *node != me) {
        if let Some(peer) = context.peers.peer(node).filter(|_| context.peers.connected(node)) {
            let origin = Origin::Peer { node, boot: peer.boot, attempt: 0, id: 0 };
            context.not_taken(partition, origin, Fate::NotLeader, Term(0), Some(me));
        }
    }
}

/// Reads a forwarded command. It must be one that an eventual keyspace allows.
pub(super) fn open<'a>(
    from: NodeId,
    command: &Command<'a>,
    buffer: &'a mut ArgsBuffer,
) -> Result<Request<'a>, Malformed> {
    let Command { boot, attempt, id, proto, keyspace, .. } = *command;
    let args = buffer.decode(command.args)?;
    let spec = command::resolve_sent(&args).map_err(|_| Malformed)?;
    // The sender may have a newer ring, with a higher level.
    let is_of_keys = |spec: &Spec| uses_keys(spec, Level::RELEASE_0_8);
    let has_only_keys = match spec.scope {
        Scope::Exec => command::queued_in(&args)?.iter().all(|queued| is_of_keys(queued.spec)),
        _ => is_of_keys(spec),
    };
    if !has_only_keys || command::refusal_in_eventual(spec, &args).is_some() {
        return Err(Malformed);
    }
    let origin = Origin::Peer { node: from, boot, attempt, id };
    Ok(Request { origin, spec, keyspace, proto, args, forwarded: None, manner: Manner::Usual })
}
