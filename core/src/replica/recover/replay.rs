//! Applies committed entries before the first turn, so that a long log need not fit into memory
//! beside the keys. No client waits for these entries. The result is that of
//! [`crate::replica::apply`], and the replica begins as if it had a snapshot of it.

use alloc::vec::Vec;
use core::cell::Cell;

use crate::bytes::Reader;
use crate::command::{self, Applied, Applying, Interpreter, ScriptWrite};
use crate::config::EngineConfig;
use crate::entry::{self, Entry, Kind, Operation};
use crate::ids::Index;
use crate::raft::Log;
use crate::replica::apply::prefetch;
use crate::replica::forwarding::{LARGE_REPLY, Verdict};
use crate::replica::read::changes::version_of;
use crate::replica::snapshot::format::Snapshot;
use crate::replica::verify_batch;
use crate::resp::{ArgsBuffer, Bounded};

/// Bytes of replies to forwarded writes that a partition may always keep.
const KEPT_BYTES: usize = 2 << 20;

const READABLE: &str = "entries are read before they enter the log";

/// Applies the first entry of a log and drops it, or all entries of its first batch. Returns false
/// if they are not all committed.
pub(in crate::replica) fn advance(
    state: &mut Snapshot,
    interpreter: &mut Interpreter,
    log: &mut Log,
    committed: Index,
    config: &EngineConfig,
) -> bool {
    let read = |index| entry::decode(log.entry(index).expect("it is held").1).expect(READABLE);
    let mut known = (log.before().0 + 1..=committed.min(log.last()).0).map(Index);
    let Some(last) = known.find(|index| read(*index).kind != Kind::Part) else { return false };
    let Entry { kind, stamp, body } = read(last);
    state.stamp = stamp;
    match kind {
        Kind::Batch => apply_batch(state, interpreter, last, body, config),
        Kind::Rest => {
            let parts = (log.before().0 + 1..=last.0).map(|index| read(Index(index)).body);
            let batch = parts.collect::<Vec<_>>().concat();
            if verify_batch(&batch).is_ok() {
                apply_batch(state, interpreter, last, &batch, config);
            }
        }
        // Parts without their rest have no effect.
        Kind::Open | Kind::Config | Kind::Check | Kind::Part => {}
    }
    log.release(last);
    true
}

/// Applies the operations of a batch whose last entry is at `index`.
fn apply_batch(
    state: &mut Snapshot,
    interpreter: &mut Interpreter,
    index: Index,
    batch: &[u8],
    config: &EngineConfig,
) {
    let Snapshot { store, replies, stamp, .. } = state;
    let mut reader = Reader::new(batch);
    let mut buffer = ArgsBuffer::default();
    let mut response = Vec::new();
    for place in 0..u32::MAX {
        prefetch(place, &batch[batch.len() - reader.len()..], store);
        let operation = entry::take_operation(&mut reader).expect(READABLE);
        let Some(Operation { forwarded, bytes }) = operation else { break };
        // The log may hold a forwarded write several times, and only one of them counts.
        if forwarded.is_some_and(|it| replies.judge(it.node, it.sequence) != Verdict::Fresh) {
            continue;
        }
        response.clear();
        let max = config.limits.result_bytes;
        let reply = &mut forwarded
            .map_or(Bounded::nowhere(), |it| Bounded::new(&mut response, it.proto, max));
        let now = stamp.wall();
        let version = version_of(index, place);
        let visited = &Cell::new(0);
        let applying = Applying { now, version, steps: usize::MAX, visited };
        let applied =
            command::apply_within(bytes, applying, (store, &mut buffer), reply, &mut |_, _| ());
        let applied = applied.expect(READABLE);
        assert!(!matches!(applied, Applied::Later | Applied::Long), "there is no limit of steps");
        if matches!(applied, Applied::Script) {
            let state = (&mut *store, &mut *interpreter);
            let effects = ScriptWrite::default().resume(
                bytes,
                (applying, *stamp),
                usize::MAX,
                state,
                &mut buffer,
                reply,
            );
            assert!(effects.is_some(), "there is no limit of steps");
        }
        if let Some(forwarded) = forwarded {
            // Its node may still send the write again, and then needs this reply.
            replies.record(forwarded.node, forwarded.sequence, &response, applying.version);
            if response.len() > LARGE_REPLY {
                replies.shed((config.limits.result_bytes / 8).max(KEPT_BYTES));
            }
        }
    }
    // No client has subscribed yet, and no turn has to stay short.
    store.take_events();
    store.free(usize::MAX);
}
