//! Gives inputs to the core, and notes them if the node records.

use std::fmt::Debug;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use driftless_core::cluster::{Cluster, ClusterOutputs};
use driftless_core::wal::WalError;
use driftless_core::{
    ClientId, Engine, FileContent, Instant, NodeId, Now, Outputs, Recovery, Span, Turn, WorkDone,
};

use crate::digest::Digest;
use crate::entry::Entry;
use crate::input::{Input, MembershipInput};

/// A block ends with the turn that reaches this size, or this age.
const BLOCK_BYTES: usize = 256 << 10;
const BLOCK_AGE: Span = Span::millis(100);

/// Takes the blocks of one file.
pub trait Sink: Debug + Send {
    /// Takes the next block, or returns false and takes no more. It must not wait, unless
    /// `may_wait` is set: the engine still reads its disk then.
    fn take(&mut self, block: Vec<u8>, may_wait: bool) -> bool;
}

/// The recorder of an engine or of a membership machine. The default records nothing, and costs a
/// branch for each input.
#[derive(Debug, Default)]
pub struct Recorder(Option<Box<Active>>);

#[derive(Debug)]
struct Active {
    sink: Box<dyn Sink>,
    block: Vec<u8>,
    /// The time of the latest turn, and when the block should end.
    now: Instant,
    due: Instant,
    works: u64,
}

impl Recorder {
    /// A recorder that fills `sink`.
    pub fn new(sink: Box<dyn Sink>) -> Self {
        let now = Instant(0);
        let due = Instant(0);
        Self(Some(Box::new(Active { sink, block: Vec::new(), now, due, works: 0 })))
    }

    /// Whether it records.
    pub fn is_on(&self) -> bool {
        self.0.is_some()
    }

    /// Notes the first entry.
    pub fn start(&mut self, entry: impl FnOnce() -> Entry<'static>) {
        self.note(entry);
    }

    /// [`Recovery::feed_chunk`].
    pub fn feed_chunk(
        &mut self,
        recovery: &mut Recovery,
        chunk: FileContent<'_>,
        is_last: bool,
    ) -> Result<(), WalError> {
        self.note(|| Entry::Chunk { bytes: &chunk.bytes, unreadable: chunk.unreadable, is_last });
        self.end_block(true);
        recovery.feed_chunk(chunk, is_last)
    }

    /// [`Recovery::finish`].
    pub fn finish_recovery(
        &mut self,
        recovery: Recovery,
        now: Now,
        out: &mut Outputs,
    ) -> Result<Engine, WalError> {
        self.begin(now);
        let engine = recovery.finish(now, out)?;
        self.finish(out);
        Ok(engine)
    }

    /// Takes a turn of an engine. `inputs` gives it its inputs.
    #[inline]
    pub fn turn(
        &mut self,
        engine: &mut Engine,
        now: Now,
        out: &mut Outputs,
        inputs: impl FnOnce(&mut RecordedTurn<'_>),
    ) {
        self.begin(now);
        let mut recorded = RecordedTurn { turn: engine.turn(now, out), recorder: self };
        inputs(&mut recorded);
        recorded.turn.finish();
        self.finish(out);
    }

    /// Takes a turn of a membership machine.
    pub fn membership_turn<'a>(
        &mut self,
        cluster: &mut Cluster,
        now: Now,
        out: &mut ClusterOutputs,
        inputs: impl IntoIterator<Item = MembershipInput<'a>>,
    ) {
        self.begin(now);
        let mut turn = cluster.turn(now, out);
        for input in inputs {
            self.note(|| Entry::MembershipInput(input));
            input.give(&mut turn);
        }
        turn.finish();
        self.note(|| Entry::Finished(Digest::of_membership(out)));
        self.end_block(false);
    }

    #[inline(always)]
    fn note<'a>(&mut self, entry: impl FnOnce() -> Entry<'a>) {
        if let Some(active) = &mut self.0 {
            std::hint::cold_path();
            entry().put(&mut active.block);
        }
    }

    #[inline]
    fn begin(&mut self, now: Now) {
        if let Some(active) = &mut self.0 {
            active.now = now.mono;
            Entry::Turn(now).put(&mut active.block);
        }
    }

    #[inline]
    fn finish(&mut self, out: &mut Outputs) {
        if let Some(active) = &mut self.0 {
            number_work(out, &mut active.works);
            Entry::Finished(Digest::of(out)).put(&mut active.block);
            self.end_block(false);
        }
    }

    /// Hands the block over if it is large or old enough.
    fn end_block(&mut self, may_wait: bool) {
        let Some(active) = &mut self.0 else { return };
        if active.block.len() < BLOCK_BYTES && active.now < active.due {
            return;
        }
        active.due = active.now.plus(BLOCK_AGE);
        let next = Vec::with_capacity(active.block.len().min(2 * BLOCK_BYTES));
        if !active.sink.take(std::mem::replace(&mut active.block, next), may_wait) {
            self.0 = None;
        }
    }
}

/// After a panic, the last block ends with the inputs that have caused it.
impl Drop for Active {
    fn drop(&mut self) {
        if !self.block.is_empty() {
            self.sink.take(std::mem::take(&mut self.block), false);
        }
    }
}

/// Numbers the work of a turn, from `next` on. Work that only frees memory is done here: it may
/// share pages with the store, and no turn would tell when another thread has released them.
pub(crate) fn number_work(out: &mut Outputs, next: &mut u64) {
    for work in out.work.extract_if(.., |work| work.only_frees()) {
        work.run();
    }
    for work in &mut out.work {
        work.set_number(*next);
        *next += 1;
    }
}

/// A turn that takes no input without its recorder.
#[derive(Debug)]
pub struct RecordedTurn<'t> {
    turn: Turn<'t>,
    recorder: &'t mut Recorder,
}

impl<'t> RecordedTurn<'t> {
    /// The turn, for questions that change nothing.
    pub fn ask(&self) -> &Turn<'t> {
        &self.turn
    }

    /// Gives an input.
    #[inline(always)]
    pub fn give(&mut self, input: &Input<'_>) {
        self.recorder.note(|| Entry::Input(input.clone()));
        input.give(&mut self.turn);
    }

    /// [`Turn::work_done`].
    pub fn work_done(&mut self, done: WorkDone) {
        if let Some(active) = &mut self.recorder.0 {
            if let Some(number) = done.number() {
                Entry::WorkDone(number).put(&mut active.block);
            } else {
                let bytes = done.encode_passed().expect("all work of this engine has a number");
                Entry::Passed(&bytes).put(&mut active.block);
            }
        }
        self.turn.work_done(done);
    }

    /// [`Turn::receive`]. Of an incomplete frame, only one byte is noted: the engine learns from it
    /// no more than that the node lives, and gets the frame again later.
    #[inline]
    pub fn receive(&mut self, from: NodeId, bytes: &[u8]) -> usize {
        let used = self.guarded(Input::Receive(from, bytes), |turn| turn.receive(from, bytes));
        let noted = || &bytes[..bytes.len().min(used + 1)];
        self.recorder.note(|| Entry::Input(Input::Receive(from, noted())));
        used
    }

    /// Gives commands at the start of `bytes`. `request` parses them and calls [`Turn::request`].
    /// It returns the bytes of the commands that it has offered, the bytes for
    /// [`Turn::client_sent`], and a result of its own.
    #[inline]
    pub fn commands<R>(
        &mut self,
        client: ClientId,
        bytes: &[u8],
        request: impl FnOnce(&mut Turn<'_>) -> (usize, usize, R),
    ) -> (usize, R) {
        let input = |offered: usize, sent: usize| {
            let bytes = &bytes[..offered.max(sent)];
            Input::Commands { client, offered, sent, bytes }
        };
        let (offered, sent, result) = self.guarded(input(bytes.len(), bytes.len()), request);
        self.recorder.note(|| Entry::Input(input(offered, sent)));
        self.turn.client_sent(client, &bytes[..sent]);
        (sent, result)
    }

    /// Gives an input that can be noted only afterwards. If the core panics, `whole` is noted.
    #[inline(always)]
    fn guarded<R>(&mut self, whole: Input<'_>, give: impl FnOnce(&mut Turn<'_>) -> R) -> R {
        catch_unwind(AssertUnwindSafe(|| give(&mut self.turn))).unwrap_or_else(|panic| {
            self.recorder.note(|| Entry::Input(whole));
            resume_unwind(panic)
        })
    }
}
