//! What this server is made of: LOLWUT and MODULE. Tools ask for these when they connect.

use alloc::format;
use alloc::string::String;
use core::fmt::{self, Write as _};

use crate::command::connection::{Caller, Facts, VERSION, container, help};
use crate::command::run::Run;
use crate::command::spec::flag::{ADMIN, FAST, NOSCRIPT, READONLY};
use crate::command::spec::{Argument, Spec};
use crate::command::types::numbers::integer;
use crate::config;
use crate::resp::{Args, Reply};

/// The modules of Redis that libraries look for, with the versions whose replies are ours.
const MODULES: [(&str, u64); 2] = [("ReJSON", 20_803), ("search", 21_005)];

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    Spec::new("lolwut", -1, Run::Reply(lolwut), READONLY | FAST)
        .docs("server", "5.0.0", "Returns the version of the server, without a picture.", "O(1)")
        .arguments(&[Argument::integer("version").after("VERSION").optional()]),
    container("module").docs(
        "server",
        "4.0.0",
        "A container for commands on modules.",
        "Depends on subcommand.",
    ),
    help("module|help", "server", "5.0.0"),
    Spec::new("module|list", 2, Run::Reply(module_list), ADMIN | NOSCRIPT).docs(
        "server",
        "4.0.0",
        "Lists the modules of Redis whose commands are built in.",
        "O(1)",
    ),
];

/// LOLWUT [VERSION version].
fn lolwut(args: &Args<'_>, _: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    let version = args.get(2).filter(|_| args.at(1).eq_ignore_ascii_case(b"VERSION"));
    match version.map(integer) {
        Some(Err(text)) => reply.error(text),
        _ => reply
            .verbatim(&format!("Driftless ver. {}, as Redis ver. {VERSION}\n", config::VERSION)),
    }
}

/// MODULE LIST.
fn module_list(_: &Args<'_>, _: &mut Caller<'_, '_>, reply: &mut Reply<'_>) {
    reply.array(MODULES.len());
    for (name, version) in MODULES {
        reply.map(4);
        reply.bulk(b"name");
        reply.bulk(name.as_bytes());
        reply.bulk(b"ver");
        reply.count(version);
        reply.bulk(b"path");
        reply.bulk(b"");
        reply.bulk(b"args");
        reply.array(0);
    }
}

/// The same modules as a section of INFO.
pub(super) fn modules(_: &Facts<'_>, text: &mut String) -> fmt::Result {
    const REST: &str = "api=1,filters=0,usedby=[],using=[],options=[]";
    for (name, version) in MODULES {
        write!(text, "module:name={name},ver={version},{REST}\r\n")?;
    }
    Ok(())
}
