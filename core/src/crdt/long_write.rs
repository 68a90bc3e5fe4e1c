//! Writes that take longer than a turn may. A transaction pauses between its commands, and a long
//! command runs on another thread, on a part of the view that shares large values.
//!
//! **Invariant: nothing else uses the view or changes the records until the write ends**, because
//! the replica [is busy](Crdt::is_busy). So its result is the same wherever it pauses.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::cell::Cell;

use crate::command::{
    Applying, Budget, Notes, Queued, SavedBudget, Spec, Stop, items_for, keys_of, names_its_keys,
};
use crate::crdt::Crdt;
use crate::dots::Actor;
use crate::effort::{self, Task};
use crate::ids::{Key, Keyspace};
use crate::resp::{ArgsBuffer, Bound, Proto, Reply};
use crate::rope::Bytes;
use crate::store::{KeySet, Store, Version};
use crate::time::WallTime;

/// The rest of a write.
#[derive(Debug)]
pub(super) struct LongWrite {
    /// Never empty.
    commands: VecDeque<Command>,
    progress: Progress,
    /// The items that a command may visit within a turn.
    steps: usize,
    /// Whether the first command is left to another thread, and its work until that takes it.
    is_apart: bool,
    work: Option<Box<WriteApart>>,
}

/// What the earlier commands of a write leave to the next one.
#[derive(Clone, Debug)]
pub(super) struct Progress {
    /// The number of these commands, and the bytes of their replies.
    pub(super) place: usize,
    pub(super) replied: usize,
    pub(super) reply: Bound,
    pub(super) budget: SavedBudget,
}

/// A command that owns its arguments.
#[derive(Clone, Debug)]
struct Command {
    spec: &'static Spec,
    keyspace: Keyspace,
    args: Bytes,
    proto: Proto,
}

/// A command with all that it needs, and later its result. Any thread can run it.
#[derive(Debug)]
pub(crate) struct WriteApart {
    command: Command,
    progress: Progress,
    keys: KeySet,
    part: Store,
    /// The actor and the version name it.
    actor: Actor,
    version: Version,
    now: WallTime,
    notes: Notes,
    reply: Vec<u8>,
}

impl LongWrite {
    /// A write has stopped before one of its commands.
    #[cold]
    pub(super) fn new(
        write: &Queued<'_>,
        proto: Proto,
        progress: Progress,
        steps: usize,
    ) -> Box<Self> {
        let mut commands = VecDeque::new();
        let mut header = Vec::new();
        let reply = &mut Reply::new(&mut header, proto);
        _ = write.unfold(reply, |&Queued { spec, keyspace, args }, place, reply| {
            if place >= progress.place {
                let bytes = args.encoded();
                commands.push_back(Command {
                    spec,
                    keyspace,
                    args: bytes.into(),
                    proto: reply.proto(),
                });
            }
            Ok(())
        });
        assert!(!commands.is_empty(), "the command that has stopped is left");
        Box::new(Self { commands, progress, steps, is_apart: false, work: None })
    }
}

impl Command {
    fn queued<'a>(&'a self, buffer: &'a mut ArgsBuffer) -> Queued<'a> {
        let args = buffer.decode(&self.args).expect("it was encoded here");
        Queued { spec: self.spec, keyspace: self.keyspace, args }
    }
}

impl Progress {
    /// Runs the next command, and returns its reply. A long one changes nothing.
    fn run(
        &mut self,
        (command, proto): (&Queued<'_>, Proto),
        target: (&mut Store, &mut Notes),
        applying: Applying<'_>,
    ) -> Result<Vec<u8>, Stop<'static>> {
        let mut bytes = Vec::new();
        let reply = &mut self.reply.resume(&mut bytes);
        reply.set_proto(proto);
        if command.runs_after(self.replied, reply) {
            let mut budget = self.budget.resume();
            run((command, self.place), target, applying, &mut budget, reply)?;
            self.budget = budget.save();
        }
        self.reply = reply.bound();
        self.place += 1;
        self.replied += bytes.len();
        Ok(bytes)
    }
}

/// Runs the command at a place of its write. A long one changes nothing, not even the budget.
#[inline]
pub(super) fn run(
    (command, place): (&Queued<'_>, usize),
    (store, notes): (&mut Store, &mut Notes),
    applying: Applying<'_>,
    budget: &mut Budget,
    reply: &mut Reply<'_>,
) -> Result<(), Stop<'static>> {
    if items_in(command) > applying.steps {
        return Err(Stop::Long);
    }
    let before = budget.clone();
    command
        .run(place, store, applying, budget, Some(notes), reply)
        .inspect_err(|_| *budget = before)
}

/// The items that a command visits at least.
#[inline]
pub(super) fn items_in(command: &Queued<'_>) -> usize {
    command.args.len() + items_for(command.args.extent())
}

impl WriteApart {
    pub(crate) fn run(&mut self) {
        let mut buffer = ArgsBuffer::default();
        let steps = usize::MAX;
        let visited = &Cell::new(0);
        let applying = Applying { now: self.now, version: self.version, steps, visited };
        let command = self.command.queued(&mut buffer);
        let target = (&mut self.part, &mut self.notes);
        self.reply =
            self.progress.run((&command, self.command.proto), target, applying).expect(UNLIMITED);
    }

    /// Another store with its keys, which shares their pages.
    pub(crate) fn shared_keys(&self) -> Store {
        self.part.part(borrowed(&self.keys))
    }
}

impl Crdt {
    /// Whether a write waits for another thread.
    pub(crate) fn is_apart(&self) -> bool {
        self.long_write.as_ref().is_some_and(|write| write.is_apart)
    }

    /// The work for that thread, once.
    pub(crate) fn take_work(&mut self) -> Option<Box<WriteApart>> {
        self.long_write.as_mut()?.work.take()
    }

    /// Takes the result of that work, unless the write had to end without it.
    pub(crate) fn rejoin(&mut self, done: WriteApart) {
        let WriteApart { progress, keys, mut part, actor, version, notes, reply, .. } = done;
        let is_awaited = (actor, version) == (self.actor(), self.state.view.version);
        let Some(mut write) = self.long_write.take_if(|_| is_awaited) else { return };
        assert!(write.is_apart && self.notes.is_empty(), "no command has run meanwhile");
        self.state.view.store.rejoin(&mut part, version, borrowed(&keys));
        write.progress = progress;
        self.notes = notes;
        self.end_command(write, &reply);
    }

    /// What the last write has added to its reply since it has paused, or since the last call.
    pub(crate) fn take_late_reply(&mut self) -> Vec<u8> {
        core::mem::take(&mut self.late_reply)
    }

    /// Runs further commands of the last write, for about one turn.
    pub(super) fn resume_write(&mut self) {
        let mut items = 0;
        while self.notes.is_empty()
            && self.state.purges.is_empty()
            && let Some(write) = self.long_write.take_if(|it| !it.is_apart && items < it.steps)
        {
            let steps = write.steps;
            items += self.run_next(write, steps) + self.record(steps);
        }
    }

    /// Runs all of them here, even one that another thread has got.
    #[cold]
    pub(super) fn finish_write(&mut self) {
        while let Some(write) = self.long_write.take() {
            self.record(usize::MAX);
            self.run_next(write, usize::MAX);
        }
    }

    /// Runs the next command, or leaves it to another thread. Returns the visited items.
    fn run_next(&mut self, mut write: Box<LongWrite>, steps: usize) -> usize {
        let command = write.commands[0].clone();
        let mut buffer = ArgsBuffer::default();
        let queued @ Queued { spec, keyspace, args } = command.queued(&mut buffer);
        let keys = || keys_of(spec, &args, keyspace);
        // To hand over many keys takes as long as to write them.
        let may_leave = names_its_keys(spec, &args) && keys().nth(steps).is_none();
        let _task =
            effort::begin(
                || if may_leave { Task::EventualWrite } else { Task::EventualTransaction },
            );
        let steps = if may_leave { steps } else { usize::MAX };
        let visited = &Cell::new(0);
        let applying @ Applying { now, version, .. } = self.begin_command(&queued, steps, visited);
        let target = (&mut self.state.view.store, &mut self.notes);
        if let Ok(reply) = write.progress.run((&queued, command.proto), target, applying) {
            self.end_command(write, &reply);
            return items_in(&queued) + visited.get();
        }
        assert!(steps < usize::MAX, "{UNLIMITED}");
        write.is_apart = true;
        write.work = Some(Box::new(WriteApart {
            command: command.clone(),
            progress: write.progress.clone(),
            keys: keys().map(|key| (key.keyspace, key.name.to_vec())).collect(),
            part: self.view().part(keys()),
            actor: self.actor(),
            version,
            now,
            notes: Notes::default(),
            reply: Vec::new(),
        }));
        self.long_write = Some(write);
        0
    }

    fn end_command(&mut self, mut write: Box<LongWrite>, reply: &[u8]) {
        self.late_reply.extend_from_slice(reply);
        write.commands.pop_front();
        write.is_apart = false;
        write.work = None;
        self.long_write = Some(write).filter(|write| !write.commands.is_empty());
    }
}

fn borrowed(keys: &KeySet) -> impl Iterator<Item = Key<'_>> {
    keys.iter().map(|(keyspace, name)| Key { keyspace: *keyspace, name })
}

const UNLIMITED: &str = "a command without a limit of steps runs to its end";
