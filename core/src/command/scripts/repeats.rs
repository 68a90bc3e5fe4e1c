//! Changes of libraries by clients in cluster mode. Such a client sends each change to every
//! master, and fails if one of them refuses it. Here the first node already changes all partitions.
//!
//! So an engine sends `FUNCTION VIA node LOAD ...`, and each partition notes the nodes through
//! which its latest changes have come. That row is not in the table, so only an engine can send it.
//!
//! **Invariant: a refused change counts as done only if it is in effect, and once for each node.**
//! So a second load through the same node fails, as it does on a master of Redis.

use alloc::vec::Vec;

use crate::bytes::put_short;
use crate::command::run::{Apply, Done, Keys, Run};
use crate::command::scripts::functions::Change;
use crate::command::scripts::texts::{Sha, Shelf};
use crate::command::spec::Spec;
use crate::command::table::{CommandId, code_of, subcommand};
use crate::ids::NodeId;
use crate::resp::{Args, ArgsBuffer, Reply};
use crate::ring::Level;
use crate::store::Text;

/// Changes whose nodes a partition keeps. Clients may have this many on their way at once.
const MAX_NOTED: usize = 64;

const DELETE: CommandId = CommandId::named("function|delete");
const LOAD: CommandId = CommandId::named("function|load");
const RESTORE: CommandId = CommandId::named("function|restore");

const NAME: &str = "function|via";
const CONTAINER: &Spec = CommandId::named("function").spec();
const MALFORMED: &str = "ERR malformed change of libraries";

/// The row of such a change. The engine of the client has checked the command within.
pub(crate) static FUNCTION_VIA: Spec = Spec {
    name: NAME,
    arity: -5,
    run: Run::Write(via),
    level: Level::RELEASE_0_4,
    revision: None,
    code: code_of(NAME),
    ..*LOAD.spec()
};

impl Spec {
    /// Whether it is a change of libraries that may fail because it has just succeeded.
    #[inline]
    pub(crate) fn refuses_repeats(&self) -> bool {
        [DELETE, LOAD, RESTORE].contains(&self.id)
    }
}

/// The arguments of [`FUNCTION_VIA`] for such a change.
pub(crate) fn via_node<'a>(
    NodeId(node): NodeId,
    args: &Args<'_>,
    buffer: &'a mut ArgsBuffer,
    bytes: &'a mut Vec<u8>,
) -> Args<'a> {
    let head = [args.at(0), b"via", &node.to_le_bytes()];
    let words: Vec<&[u8]> = head.into_iter().chain(args.iter().skip(1)).collect();
    buffer.compose(bytes, &words)
}

/// Whether another engine has sent [`FUNCTION_VIA`].
pub(in crate::command) fn is_via(args: &Args<'_>) -> bool {
    FUNCTION_VIA.accepts(args.len())
        && args.at(0).eq_ignore_ascii_case(b"function")
        && args.at(1) == b"via"
}

/// FUNCTION VIA node subcommand argument [argument ...].
fn via<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let node: [u8; 4] = args.at(2).try_into().map_err(|_| MALFORMED)?;
    // The node takes the place of the name, which no function reads.
    let inner = args.part(2, args.len()).ok_or(MALFORMED)?;
    let spec = subcommand(CONTAINER, inner.at(1)).filter(|spec| spec.accepts(inner.len()));
    let change = match spec.map(|spec| spec.id) {
        Some(DELETE) => Change::of_delete(&inner),
        Some(LOAD) => Change::of_load(&inner)?,
        Some(RESTORE) => Change::of_restore(&inner)?,
        _ => return Err(MALFORMED.into()),
    };
    let mut keys = apply.keys()?;
    let mut words = Vec::new();
    args.iter().skip(3).for_each(|word| put_short(&mut words, word));
    let Sha(name) = Sha::of(&words);
    let outcome = match change.make(&mut keys) {
        Ok(()) => {
            note(&name, &node, &mut keys);
            Ok(())
        }
        Err(_) if change.is_in_effect(keys.store) && add_node(&name, node, &mut keys) => Ok(()),
        refused => refused,
    };
    change.reply(outcome, reply);
    Ok(())
}

/// Notes the first node of a change, and forgets the oldest changes.
fn note(name: &[u8], node: &[u8], keys: &mut Keys<'_>) {
    Shelf::Repeated.set(name, node, keys);
    let mut noted = Vec::new();
    Shelf::Repeated.each(keys.store, |name, value| noted.push((value.version, name.to_vec())));
    noted.sort_unstable();
    for (_, name) in noted.iter().rev().skip(MAX_NOTED) {
        Shelf::Repeated.remove(name, keys);
    }
}

/// Adds a further node to a noted change. Returns whether it has.
fn add_node(name: &[u8], node: [u8; 4], keys: &mut Keys<'_>) -> bool {
    let nodes = Shelf::Repeated.get(name, keys.store).map(Text::to_vec);
    let Some(nodes) = nodes.filter(|it| !it.as_chunks::<4>().0.contains(&node)) else {
        return false;
    };
    Shelf::Repeated.set(name, &[&nodes[..], &node].concat(), keys);
    true
}
