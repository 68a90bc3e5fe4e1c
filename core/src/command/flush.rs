//! Recognizes FLUSHALL and FLUSHDB, which an operator may have to undo.

use crate::command::operation::command_of;
use crate::command::transaction::Transaction;
use crate::command::{CommandId, Scope, Spec, Step, WriteSet, each_command};
use crate::ids::Keyspace;
use crate::placement::KeyspaceSet;
use crate::resp::ArgsBuffer;

pub(super) const FLUSHALL: CommandId = CommandId::named("flushall");
const FLUSHDB: CommandId = CommandId::named("flushdb");

pub(crate) fn is_flush(spec: &Spec) -> bool {
    matches!(spec.id, FLUSHALL | FLUSHDB)
}

/// What the commands of clients in an operation of the log may do.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Effect {
    /// The keyspaces that they flush.
    pub(crate) flushed: KeyspaceSet,
    /// Whether there are other commands.
    pub(crate) writes: bool,
}

impl Effect {
    pub(crate) fn of(op: &[u8]) -> Self {
        if let Ok(Step::Finish(_, write_set)) = Step::take(op) {
            return Self::of_write_set(write_set);
        }
        let Some(command) = command_of(op) else { return Self::default() };
        if command.spec.scope != Scope::Exec {
            return Self::default().with(command.spec, command.keyspace);
        }
        let mut places = ArgsBuffer::default();
        let transaction = command.args(&mut places).and_then(|args| Transaction::parse(&args));
        let commands = transaction.iter().flat_map(|it| &it.commands);
        commands.fold(Self::default(), |effect, it| effect.with(it.spec, it.keyspace))
    }

    pub(crate) fn of_write_set(write_set: WriteSet<'_>) -> Self {
        let mut effect = Self::default();
        each_command(write_set.calls(), |it| effect = effect.with(it.spec, it.keyspace));
        effect
    }

    pub(crate) fn flushes_any(self, keyspaces: KeyspaceSet) -> bool {
        !self.flushed.among(keyspaces).is_empty()
    }

    fn with(self, spec: &Spec, keyspace: Keyspace) -> Self {
        match spec.id {
            FLUSHALL => Self { flushed: KeyspaceSet::ALL, ..self },
            FLUSHDB => Self { flushed: self.flushed.with(keyspace), ..self },
            _ => Self { writes: true, ..self },
        }
    }
}
