//! REPLCONF and SYNC, as far as `redis-cli --rdb` and `driftless follow` need them. For SYNC, the
//! engine only checks the request, and closes the client. The driver then keeps the connection, and
//! sends a backup on it.

use alloc::vec::Vec;

use crate::command::connection::{Caller, Effect};
use crate::command::table::CommandId;
use crate::resp::{Args, ArgsBuffer, Reply};

pub(super) const NO_REPLICATION: &str =
    "ERR replication of Redis is not supported: this cluster replicates by itself";
/// After this code, a replica waits for a second. After ERR, it reconnects at once.
pub(super) const NO_STREAM: &str =
    "NOMASTERLINK replication of Redis is not supported: this cluster replicates by itself";
const NO_RIGHTS: &str = "NOPERM SYNC sends a backup, which needs +backup +acl|list %R~*";
const BACKUP_BEGIN: CommandId = CommandId::named("backup|begin");

/// How far a client has come in asking for an RDB file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RdbRequest {
    None,
    /// It has said that it wants no stream of writes.
    Announced,
    Granted,
}

/// REPLCONF capa name, REPLCONF rdb-only 1, and REPLCONF import 1.
pub(super) fn replconf(args: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let is = |option: &[u8]| args.len() == 3 && args.at(1).eq_ignore_ascii_case(option);
    if is(b"rdb-only") && args.at(2) == b"1" && !caller.connection.within {
        caller.connection.rdb = RdbRequest::Announced;
    } else if is(b"import") && args.at(2) == b"1" && !caller.connection.within {
        caller.connection.is_importer = true;
    } else if !is(b"capa") {
        return reply.error(NO_REPLICATION);
    }
    reply.ok();
}

/// SYNC.
pub(super) fn sync(_: &Args<'_>, caller: &mut Caller<'_, '_>, reply: &mut Reply<'_>) -> Effect {
    let mut buffer = ArgsBuffer::default();
    let mut bytes = Vec::new();
    let backup = buffer.compose(&mut bytes, &[b"BACKUP", b"BEGIN"]);
    let default = caller.facts.users.default_account();
    let user = &caller.connection.account.as_ref().unwrap_or(default).user;
    if caller.connection.rdb == RdbRequest::None {
        reply.error(NO_REPLICATION);
    } else if user.check(BACKUP_BEGIN.spec(), &backup).is_err() {
        reply.error(NO_RIGHTS);
    } else {
        caller.connection.rdb = RdbRequest::Granted;
        // A primary sends empty lines while it prepares the file.
        reply.raw(b"\n");
        return Effect::Close;
    }
    Effect::None
}
