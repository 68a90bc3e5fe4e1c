//! Bounds the memory of the large commands that other nodes are forwarding here in pieces.
//!
//! Each node may always send a command of its part of the links' share. For a larger one, the first
//! piece decides. Without room, its partition refuses it at once, and its other pieces are skipped.
//!
//! **Invariant: the larger commands take at most that share and one item, however many nodes send
//! them.**

use alloc::collections::BTreeMap;

use crate::context::Context;
use crate::engine::partitions::Partitions;
use crate::ids::NodeId;
use crate::message::{self, Message, Piece};
use crate::time::Instant;

/// The large commands on their way in, by sender.
#[derive(Debug, Default)]
pub(super) struct Intake(BTreeMap<NodeId, Transfer>);

#[derive(Debug)]
struct Transfer {
    /// The number of its frame.
    number: u64,
    /// Its memory, unless it is skipped.
    bytes: Option<usize>,
    heard_at: Instant,
}

/// What becomes of a piece.
pub(super) enum Verdict<'a> {
    Keep,
    Skip,
    /// Its partition gets this command without arguments, and refuses it.
    Refuse(Message<'a>),
}

impl Intake {
    pub(super) fn screen<'a>(
        &mut self,
        from: NodeId,
        piece: &Piece<'a>,
        partitions: &Partitions,
        context: &Context<'_>,
    ) -> Verdict<'a> {
        let now = context.now.mono;
        if piece.from > 0 {
            return self.follow(from, piece, now);
        }
        self.0.remove(&from);
        let bytes = message::length_of(piece.bytes);
        if piece.last || bytes <= context.peer_bytes().min(context.link_share()) {
            return Verdict::Keep;
        }
        let Some(command) = message::head_of_command(piece.bytes) else { return Verdict::Keep };
        // A sender that has fallen silent must not keep the others out.
        let goes_on =
            |it: &&Transfer| now.since(it.heard_at) < context.config.timing.usual_silence();
        let held: usize = self.0.values().filter(goes_on).filter_map(|it| it.bytes).sum();
        let is_untimely = || {
            context.books.heap().is_critical()
                || is_out_of_turn(from, &command, partitions, context)
        };
        let fits = held < context.link_share() && !(bytes > context.link_share() && is_untimely());
        let bytes = fits.then_some(bytes);
        self.0.insert(from, Transfer { number: piece.number, bytes, heard_at: now });
        if fits { Verdict::Keep } else { Verdict::Refuse(command) }
    }

    /// A later piece shares the fate of the first.
    fn follow(&mut self, from: NodeId, piece: &Piece<'_>, now: Instant) -> Verdict<'static> {
        let Some(transfer) = self.0.get_mut(&from).filter(|it| it.number == piece.number) else {
            return Verdict::Keep;
        };
        transfer.heard_at = now;
        if transfer.bytes.is_none() {
            return Verdict::Skip;
        }
        if piece.last {
            self.0.remove(&from);
        }
        Verdict::Keep
    }
}

/// Whether the log will take a write of another node first. This one would only block its way.
fn is_out_of_turn(
    from: NodeId,
    command: &Message<'_>,
    partitions: &Partitions,
    context: &Context<'_>,
) -> bool {
    let Message::Forward(forward) = command else { return false };
    let replica = partitions.get(forward.partition).and_then(|it| it.replica.as_ref());
    replica.and_then(|it| it.next_remote_writer(context)).is_some_and(|next| next != from)
}
