//! Commands on the node, as scripts see them. All replicas must get the same reply.

use alloc::format;

use crate::command::connection::VERSION;
use crate::command::spec::Spec;
use crate::command::types::numbers::integer;
use crate::resp::{Args, Reply};

/// WAIT and WAITAOF cannot wait in a script, so they vouch for no copy.
pub(super) fn wait(
    spec: &Spec,
    args: &Args<'_>,
    reply: &mut Reply<'_>,
) -> Result<(), &'static str> {
    args.iter().skip(1).try_for_each(|word| integer(word).map(drop))?;
    if spec.name == "waitaof" {
        reply.array(2);
        reply.integer(0);
    }
    reply.integer(0);
    Ok(())
}

/// INFO shows the version, by which scripts choose their commands.
pub(super) fn info(args: &Args<'_>, reply: &mut Reply<'_>) -> Result<(), &'static str> {
    if !args.iter().skip(1).all(|section| section.eq_ignore_ascii_case(b"server")) {
        return Err("ERR a script can read only the server section of INFO");
    }
    reply.verbatim(&format!("# Server\r\nredis_version:{VERSION}\r\n"));
    Ok(())
}
