//! Recognizes FLUSHALL and FLUSHDB, which an operator may have to undo.

use crate::command::operation::command_of;
use crate::command::transaction::Transaction;
use crate::command::{CommandId, Scope, Spec, Step};
use crate::resp::ArgsBuffer;

pub(super) const FLUSHALL: CommandId = CommandId::named("flushall");
const FLUSHDB: CommandId = CommandId::named("flushdb");

pub(crate) fn is_flush(spec: &Spec) -> bool {
    matches!(spec.id, FLUSHALL | FLUSHDB)
}

/// Whether an operation of the log is a flush, or a transaction or piece with one.
pub(crate) fn has_flush(op: &[u8]) -> bool {
    if let Ok(Step::Finish(_, piece)) = Step::take(op) {
        return piece.keys().is_none();
    }
    let Some(command) = command_of(op) else { return false };
    if command.spec.scope != Scope::Exec {
        return is_flush(command.spec);
    }
    let mut places = ArgsBuffer::default();
    let transaction = command.args(&mut places).and_then(|args| Transaction::parse(&args));
    transaction.is_ok_and(|it| it.commands.iter().any(|queued| is_flush(queued.spec)))
}
