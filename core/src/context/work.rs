//! Work that other threads do outside of turns, and its results.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::command::LongResult;
use crate::context::Context;
use crate::ids::{NodeId, PartitionId};
use crate::message::{Answer, Ticket, open_answer};
use crate::outputs::Work;
use crate::ring::Change;

/// A turn frees buffers up to this size by itself.
const FREED_AT_ONCE: usize = 4 << 20;

/// Something that was done outside of turns.
#[derive(Debug)]
pub(crate) enum Done {
    /// A command of a partition has run.
    Command { partition: PartitionId, number: u64, result: Box<LongResult> },
    /// Another engine of this node has the answer for a client here.
    Answer { ticket: Ticket, bytes: Vec<u8> },
    /// The long answer of another node is decoded.
    Opened { from: NodeId, answer: Result<(Answer<'static>, Vec<u8>), Malformed> },
    /// The planner has a plan, or nothing to do.
    Plan(Option<Change>),
    /// Memory is freed.
    Freed,
}

/// Lets another thread decode a long answer.
pub(crate) fn open_apart(from: NodeId, frame: Vec<u8>, context: &mut Context<'_>) {
    let open = move || Done::Opened { from, answer: open_answer(frame) };
    context.out.work.push(Work::new(open));
}

/// Lets another thread free long buffers: the system needs a millisecond for about 10 MB.
pub(super) fn free_apart(buffers: Vec<Vec<u8>>, work: &mut Vec<Work>) {
    if buffers.iter().any(|buffer| buffer.capacity() > FREED_AT_ONCE) {
        work.push(Work::new(move || {
            drop(buffers);
            Done::Freed
        }));
    }
}
