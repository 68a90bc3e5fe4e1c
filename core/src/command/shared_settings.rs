//! The settings of the whole cluster, of which there is one: `notify-keyspace-events`.
//!
//! Each partition stores it in a hidden keyspace. Engines turn CONFIG SET and CONFIG GET into the
//! commands here if they name this setting.

use alloc::vec::Vec;

use crate::command::connection::OPERATOR;
use crate::command::run::{Apply, Done, Run, Stop, View};
use crate::command::scope::{Merge, Scope};
use crate::command::spec::flag::WRITE;
use crate::command::spec::{Argument, Spec};
use crate::resp::{Args, Reply};
use crate::store::{EVENTS, EVENTS_SETTING, EventClasses};

/// The rows, by name.
pub(super) const ROWS: &[Spec] = &[
    Spec::new("config|getshared", -2, Run::Read(get), OPERATOR)
        .scope(Scope::ReadUsers)
        .docs(
            "server",
            "0.1.0",
            "Returns `notify-keyspace-events`, and repeats the pairs in the command.",
            "O(N) where N is the number of settings in the command.",
        )
        .arguments(&[Argument::block(
            "data",
            &[Argument::string("parameter"), Argument::string("value")],
        )
        .optional()
        .multiple()]),
    Spec::new("config|setshared", -4, Run::Write(set), OPERATOR | WRITE)
        .scope(Scope::EveryWrite(Merge::AllOk))
        .docs(
            "server",
            "0.1.0",
            "Sets `notify-keyspace-events` on all nodes. It takes no other parameter.",
            "O(1)",
        )
        .arguments(&[Argument::string("parameter"), Argument::string("value")]),
];

const ALONE: &str = "ERR CONFIG SET failed (possibly related to argument 'notify-keyspace-events') - it concerns all nodes: set it by itself";
const OTHER: &str =
    "ERR CONFIG SETSHARED takes only notify-keyspace-events: use CONFIG SET for other parameters";
const LETTER: &str = "ERR CONFIG SET failed (possibly related to argument 'notify-keyspace-events') - Invalid event class character. Use 'Ag$lshzxeKEtmdn'.";

/// CONFIG GETSHARED [parameter value ...]: adds the setting to those that the engine has found.
fn get<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let events = view.store.event_classes().text();
    let mut found: Vec<(&[u8], &[u8])> = (2..args.len().saturating_sub(1))
        .step_by(2)
        .map(|at| (args.at(at), args.at(at + 1)))
        .collect();
    found.push((EVENTS.as_bytes(), events.as_bytes()));
    found.sort_unstable();
    reply.map(found.len());
    for (name, value) in found {
        reply.bulk(name);
        reply.bulk(value);
    }
    Ok(())
}

/// CONFIG SETSHARED parameter value. An empty value removes the setting, so that writes cost no
/// more than before.
fn set<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let mut names = args.iter().skip(2).step_by(2);
    if !names.any(|name| name.eq_ignore_ascii_case(EVENTS.as_bytes())) {
        return Err(Stop::Error(OTHER));
    }
    // A CONFIG SET with further settings arrives here too.
    if args.len() != 4 {
        return Err(Stop::Error(ALONE));
    }
    let text = EventClasses::parse(args.at(3)).ok_or(LETTER)?.text();
    let keys = apply.keys()?;
    let version = keys.applying.version;
    if text.is_empty() {
        keys.store.remove(EVENTS_SETTING, version);
    } else {
        keys.store.set(EVENTS_SETTING, text.as_bytes(), None, version);
    }
    reply.ok();
    Ok(())
}
