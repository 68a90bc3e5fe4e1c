//! The twin of an operation with scripts, which builds its large reply once more.
//!
//! A script does not name its keys beforehand. So while its receiver has no room, each call first
//! shares the keys that it is about to use. Scripts are deterministic, so a second run on these
//! *originals* makes the same calls.
//!
//! **Invariant: a twin gives the reply of the first run, or none.** It compares their hashes.

use alloc::vec::Vec;

use xxhash_rust::xxh3::xxh3_64;

use crate::command::long::{LongCommand, keys_of};
use crate::command::operation::{command_of, names_its_keys};
use crate::command::run::Applying;
use crate::command::scope::Scope;
use crate::command::scripts::{Interpreter, ScriptWrite, export_texts};
use crate::command::transaction::{Queued, Transaction};
use crate::ids::Key;
use crate::resp::{ArgsBuffer, Bounded, Proto};
use crate::store::{CLOSED, KeySet, SCRIPT_TIME, Store};
use crate::time::Stamp;

/// An operation that uses more keys has no twin.
const MAX_KEYS: usize = 4 << 10;
/// No holder counts the Lua heap of a twin. It may have these bytes, and as many times its reply.
const FREE_HEAP: usize = 1 << 20;
const REPLY_COPIES: usize = 3;
/// Bytes that a key takes beside its name and its value.
const KEY_BYTES: usize = 96;

const APPLIED: &str = "the operation was read when it was applied";

/// The keys that an operation has used, as they were before it.
#[derive(Debug)]
pub(crate) struct Originals {
    store: Store,
    /// Their names, and those of the missing ones.
    names: KeySet,
    /// Whether these are all that a second run needs.
    is_complete: bool,
    /// The largest Lua heap that was seen.
    heap: u64,
}

/// What a twin needs beside its operation and its keys.
#[derive(Debug)]
pub(in crate::command) struct Rerun {
    names: KeySet,
    /// From [`export_texts`].
    texts: Vec<u8>,
    stamp: Stamp,
    reply_hash: u64,
}

impl Originals {
    /// Begins just before an operation.
    pub(crate) fn new(op: &[u8], store: &Store) -> Self {
        let mut buffer = ArgsBuffer::default();
        let Queued { spec, args, .. } = decode(op, &mut buffer);
        let watched =
            (spec.scope == Scope::Exec).then(|| Transaction::parse(&args).expect(APPLIED).watched);
        let watched = watched.iter().flatten().map(|(key, _)| *key);
        let names = watched.clone().map(|key| (key.keyspace, key.name.to_vec())).collect();
        let mut part = store.part(watched.chain([SCRIPT_TIME, CLOSED]));
        part.remember_changes(0, store.changes().last());
        Self { store: part, names, is_complete: true, heap: 0 }
    }

    /// A command of the operation is about to run.
    pub(super) fn add(&mut self, Queued { spec, keyspace, args }: &Queued<'_>, store: &Store) {
        self.is_complete &= names_its_keys(spec, args);
        keys_of(spec, args, *keyspace).for_each(|key| self.add_key(key, store));
    }

    pub(super) fn add_key(&mut self, key: Key<'_>, store: &Store) {
        self.is_complete &= self.names.len() < MAX_KEYS;
        if self.is_complete && self.names.insert((key.keyspace, key.name.to_vec())) {
            self.store.share_key(key, store);
        }
    }

    pub(super) fn note_heap(&mut self, bytes: u64) {
        self.heap = self.heap.max(bytes);
    }

    /// The twin of an operation that has just given this `reply`, if it can have one.
    pub(crate) fn into_twin(
        self,
        op: &[u8],
        (applying, stamp): (Applying<'_>, Stamp),
        (reply, proto): (&[u8], Proto),
        store: &Store,
    ) -> Option<LongCommand> {
        if !self.is_complete || self.heap > (FREE_HEAP + REPLY_COPIES * reply.len()) as u64 {
            return None;
        }
        let mut texts = Vec::new();
        decode(op, &mut ArgsBuffer::default()).each_within(|Queued { spec, args, .. }| {
            if spec.runs_script() {
                export_texts(spec.name.as_bytes(), args.at(1), store, &mut texts);
            }
        });
        let rerun = Rerun { names: self.names, texts, stamp, reply_hash: xxh3_64(reply) };
        Some(LongCommand::script_twin(op, proto, applying, self.store, rerun))
    }
}

impl Rerun {
    pub(in crate::command) fn keys(&self) -> impl Iterator<Item = Key<'_>> {
        self.names.iter().map(|(keyspace, name)| Key { keyspace: *keyspace, name })
    }

    /// Its memory, without the values of its keys.
    pub(in crate::command) fn memory(&self) -> usize {
        self.texts.len() + self.keys().map(|key| KEY_BYTES + 2 * key.name.len()).sum::<usize>()
    }

    /// Runs the operation on its originals. Returns its reply, which may have `max` bytes.
    pub(in crate::command) fn run(
        &self,
        op: &[u8],
        applying: Applying<'_>,
        mut store: Store,
        (proto, max): (Proto, usize),
    ) -> Option<Vec<u8>> {
        store.import(&self.texts, applying.version).ok()?;
        let state = (&mut store, &mut Interpreter::default());
        let mut bytes = Vec::new();
        let buffer = &mut ArgsBuffer::default();
        let reply = &mut Bounded::new(&mut bytes, proto, max);
        ScriptWrite::default().resume(
            op,
            (applying, self.stamp),
            usize::MAX,
            state,
            buffer,
            reply,
        )?;
        bytes.shrink_to_fit();
        (xxh3_64(&bytes) == self.reply_hash).then_some(bytes)
    }
}

fn decode<'a>(op: &'a [u8], buffer: &'a mut ArgsBuffer) -> Queued<'a> {
    let command = command_of(op).expect(APPLIED);
    Queued {
        spec: command.spec,
        keyspace: command.keyspace,
        args: command.args(buffer).expect(APPLIED),
    }
}
