//! Replays one file of a recording through the core, turn by turn.

use std::collections::BTreeMap;
use std::io::BufRead;
use std::panic::{AssertUnwindSafe, catch_unwind};

use driftless_core::bytes::Malformed;
use driftless_core::cluster::{Cluster, ClusterOutputs};
use driftless_core::wal::WalError;
use driftless_core::{
    Engine, EngineId, FileContent, NodeId, Now, Outputs, Recovery, Span, Work, WorkDone,
};

use crate::digest::Digest;
use crate::entry::Entry;
use crate::file::{Blocks, ReadError};
use crate::input::Input;
use crate::recorder::number_work;

/// Replays an engine or a membership machine.
#[derive(Debug)]
pub struct Player<R> {
    blocks: Blocks<R>,
    block: Vec<u8>,
    /// Where the next entry of the block begins.
    at: usize,
    node: NodeId,
    engine: Option<EngineId>,
    settings: Vec<(String, String)>,
    machine: Machine,
    /// When the recovery began.
    begun: Option<Now>,
    /// The time since 1970 at which the monotonic clock showed 0.
    origin: u64,
    turns: u64,
    hash: u64,
}

#[derive(Debug)]
enum Machine {
    Recovery(Option<Box<Recovery>>),
    Engine(Box<Replayed>),
    Membership(Box<(Cluster, ClusterOutputs)>),
}

/// An engine, and what its driver would keep.
#[derive(Debug)]
struct Replayed {
    engine: Engine,
    out: Outputs,
    /// Work whose result no turn has taken yet.
    waiting: BTreeMap<u64, Work>,
    works: u64,
    /// Clients that have connected. No client has a higher number.
    clients: u32,
}

/// A step of a replay: a turn, or a part of the recovery.
#[derive(Debug)]
pub struct Played<'p> {
    /// The entries between the time and the digest.
    pub inputs: Vec<Entry<'p>>,
    /// The outputs of the replay.
    pub produced: Produced<'p>,
    /// How they differ from the recorded ones. The replay cannot go on after that.
    pub difference: Option<Difference>,
}

/// The machine after a step, and its outputs.
#[derive(Clone, Copy, Debug)]
pub enum Produced<'p> {
    /// The engine still reads its disk.
    Nothing,
    /// Those of an engine.
    Engine(&'p Engine, &'p Outputs),
    /// Those of a membership machine.
    Membership(&'p Cluster, &'p ClusterOutputs),
}

/// Why a replay does not go on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Difference {
    /// These kinds of outputs have other hashes than in the node.
    Outputs(Vec<&'static str>),
    /// The core has panicked with this message.
    Panic(String),
    /// Recovery has refused the disk.
    Refused(WalError),
    /// The node did not finish this turn, but the replay does.
    Unfinished,
}

/// What went wrong in a step.
enum Stop {
    Malformed,
    Differs(Difference),
}

impl From<Malformed> for Stop {
    fn from(Malformed: Malformed) -> Self {
        Self::Malformed
    }
}

impl From<WalError> for Stop {
    fn from(error: WalError) -> Self {
        Self::Differs(Difference::Refused(error))
    }
}

impl<R: BufRead> Player<R> {
    /// Reads the start of a file. `None` if the process ended before it had written that.
    pub fn open(file: R) -> Result<Option<Self>, ReadError> {
        let mut blocks = Blocks::open(file)?;
        let mut block = Vec::new();
        if !blocks.read(&mut block)? {
            return Ok(None);
        }
        let mut rest = block.as_slice();
        let start = guarded(|| match Entry::take(&mut rest)? {
            Entry::Engine(start) => {
                let node = start.config.node;
                let engine = start.config.engine;
                let now = start.now;
                let settings = start.settings().to_vec();
                let machine = Machine::Recovery(Some(Box::new(start.recovery()?)));
                Ok((node, Some(engine), settings, Some(now), machine))
            }
            Entry::Membership(start) => {
                let node = start.config.node;
                let out = ClusterOutputs::default();
                let cluster = Cluster::new(start.config, start.seed);
                Ok((node, None, Vec::new(), None, Machine::Membership(Box::new((cluster, out)))))
            }
            _ => Err(Stop::Malformed),
        });
        let start = start.ok().filter(|start| start.0.is_possible());
        let (node, engine, settings, begun, machine) =
            start.ok_or(ReadError::Malformed(blocks.offset()))?;
        let at = block.len() - rest.len();
        let origin = 0;
        let turns = 0;
        let hash = 0;
        Ok(Some(Self {
            blocks,
            block,
            at,
            node,
            engine,
            settings,
            machine,
            begun,
            origin,
            turns,
            hash,
        }))
    }

    /// The time of the next step since 1970, by the node's clocks. `None` at the end.
    pub fn next_time(&mut self) -> Result<Option<Span>, ReadError> {
        while self.at == self.block.len() {
            self.at = 0;
            if !self.blocks.read(&mut self.block)? {
                return Ok(None);
            }
        }
        let now = match Entry::take(&mut &self.block[self.at..]) {
            Ok(Entry::Turn(now)) => Some(now),
            Ok(Entry::Chunk { .. }) => self.begun,
            _ => None,
        };
        let now = now.ok_or(ReadError::Malformed(self.blocks.offset()))?;
        // The wall clock has whole milliseconds, so the latest origin is the most exact one.
        let wall = now.wall.0.saturating_mul(Span::millis(1).0);
        self.origin = self.origin.max(wall.saturating_sub(now.mono.0));
        Ok(Some(Span(self.origin.saturating_add(now.mono.0))))
    }

    /// Takes the step that [`Player::next_time`] has found.
    pub fn step(&mut self) -> Result<Played<'_>, ReadError> {
        let malformed = ReadError::Malformed(self.blocks.offset());
        let mut rest = &self.block[self.at..];
        let mut inputs = Vec::new();
        let outcome = guarded(|| match Entry::take(&mut rest)? {
            Entry::Chunk { bytes, unreadable, is_last } => {
                self.machine.feed(FileContent { bytes: bytes.into(), unreadable }, is_last)
            }
            Entry::Turn(now) => {
                let recorded = take_inputs(&mut rest, &mut inputs)?;
                self.turns += 1;
                let digest = self.machine.turn(now, &inputs)?;
                self.hash = digest.after(self.hash);
                match recorded.map(|recorded| recorded.differences(digest)) {
                    Some(kinds) if kinds.is_empty() => Ok(()),
                    Some(kinds) => Err(Stop::Differs(Difference::Outputs(kinds))),
                    None => Err(Stop::Differs(Difference::Unfinished)),
                }
            }
            _ => Err(Stop::Malformed),
        });
        self.at = self.block.len() - rest.len();
        let difference = match outcome {
            Ok(()) => None,
            Err(Stop::Differs(difference)) => Some(difference),
            Err(Stop::Malformed) => return Err(malformed),
        };
        Ok(Played { inputs, produced: self.machine.produced(), difference })
    }

    /// The machine, and the outputs of its latest turn.
    pub fn produced(&self) -> Produced<'_> {
        self.machine.produced()
    }

    /// The recorded node.
    pub fn node(&self) -> NodeId {
        self.node
    }

    /// The recorded engine; `None` for the membership machine.
    pub fn engine(&self) -> Option<EngineId> {
        self.engine
    }

    /// The settings that the node has started with, as CONFIG GET shows them.
    pub fn settings(&self) -> &[(String, String)] {
        &self.settings
    }

    /// The number of turns so far.
    pub fn turns(&self) -> u64 {
        self.turns
    }

    /// The hash of all outputs so far.
    pub fn hash(&self) -> u64 {
        self.hash
    }

    /// The bytes of the torn tail, once the replay has reached it.
    pub fn torn(&self) -> u64 {
        self.blocks.torn()
    }
}

/// Takes the inputs of a turn. Returns its digest, unless the node ended within the turn.
fn take_inputs<'a>(
    rest: &mut &'a [u8],
    inputs: &mut Vec<Entry<'a>>,
) -> Result<Option<Digest>, Malformed> {
    while !rest.is_empty() {
        match Entry::take(rest)? {
            Entry::Finished(digest) => return Ok(Some(digest)),
            input => inputs.push(input),
        }
    }
    Ok(None)
}

/// A panic of the core is a result: the recording of a crash should end with it.
fn guarded<T>(run: impl FnOnce() -> Result<T, Stop>) -> Result<T, Stop> {
    catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or(panic.downcast_ref::<&str>().copied()).unwrap_or_default();
        Err(Stop::Differs(Difference::Panic(text.to_owned())))
    })
}

impl Machine {
    fn feed(&mut self, chunk: FileContent<'_>, is_last: bool) -> Result<(), Stop> {
        match self {
            Self::Recovery(Some(recovery)) => Ok(recovery.feed_chunk(chunk, is_last)?),
            _ => Err(Stop::Malformed),
        }
    }

    fn turn(&mut self, now: Now, inputs: &[Entry<'_>]) -> Result<Digest, Stop> {
        match self {
            Self::Recovery(recovery) => {
                let recovery = recovery.take().filter(|_| inputs.is_empty()).ok_or(Malformed)?;
                let mut out = Outputs::default();
                let engine = recovery.finish(now, &mut out)?;
                let waiting = BTreeMap::new();
                let mut replayed = Replayed { engine, out, waiting, works: 0, clients: 0 };
                let digest = replayed.finish();
                *self = Self::Engine(Box::new(replayed));
                Ok(digest)
            }
            Self::Engine(replayed) => Ok(replayed.turn(now, inputs)?),
            Self::Membership(machine) => {
                let (cluster, out) = &mut **machine;
                out.clear();
                let mut turn = cluster.turn(now, out);
                for entry in inputs {
                    let Entry::MembershipInput(input) = entry else {
                        return Err(Stop::Malformed);
                    };
                    input.give(&mut turn);
                }
                turn.finish();
                Ok(Digest::of_membership(out))
            }
        }
    }

    fn produced(&self) -> Produced<'_> {
        match self {
            Self::Recovery(_) => Produced::Nothing,
            Self::Engine(replayed) => Produced::Engine(&replayed.engine, &replayed.out),
            Self::Membership(machine) => Produced::Membership(&machine.0, &machine.1),
        }
    }
}

impl Replayed {
    fn turn(&mut self, now: Now, inputs: &[Entry<'_>]) -> Result<Digest, Malformed> {
        self.out.clear();
        let mut turn = self.engine.turn(now, &mut self.out);
        for entry in inputs {
            match entry {
                // The engine keeps its clients in a vector.
                Entry::Input(Input::ClientOpened(id)) if id.0 > self.clients => {
                    return Err(Malformed);
                }
                Entry::Input(input) => {
                    let opens = matches!(input, Input::ClientOpened(_));
                    self.clients = self.clients.saturating_add(opens.into());
                    input.give(&mut turn);
                }
                Entry::WorkDone(number) => {
                    turn.work_done(self.waiting.remove(number).ok_or(Malformed)?.run());
                }
                Entry::Passed(bytes) => {
                    turn.work_done(WorkDone::decode_passed(bytes)?);
                }
                _ => return Err(Malformed),
            }
        }
        turn.finish();
        Ok(self.finish())
    }

    fn finish(&mut self) -> Digest {
        let first = self.works;
        number_work(&mut self.out, &mut self.works);
        let digest = Digest::of(&self.out);
        self.waiting.extend((first..).zip(self.out.work.drain(..)));
        digest
    }
}
