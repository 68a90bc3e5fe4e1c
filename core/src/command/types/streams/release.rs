//! XNACK: a consumer gives entries back. They stay pending, and any consumer may claim them.

use alloc::vec::Vec;

use crate::command::cost::Growth;
use crate::command::run::{Apply, Done, Run};
use crate::command::spec::flag::{FAST, WRITE};
use crate::command::spec::{Argument, EDIT, KEY, Spec};
use crate::command::types::numbers::{integer, length, natural};
use crate::command::types::streams::pending::EACH_ID;
use crate::command::types::streams::{FATAL, GROUP, IDS, ids, is, no_key_or_group, row, shown};
use crate::resp::{Args, Reply};
use crate::ring::Level;

const MODES: &[Argument] = &[
    Argument::word("silent", "SILENT"),
    Argument::word("fail", "FAIL"),
    Argument::word("fatal", "FATAL"),
];
/// What each of these does to the count of deliveries.
const COUNTS: [fn(u64) -> u64; 3] = [|count| count.saturating_sub(1), |count| count, |_| FATAL];

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[row("xnack", -7, Run::Write(xnack), WRITE | FAST)
    .growing(Growth::Arguments)
    .level(Level::RELEASE_0_3)
    .keys(EDIT)
    .docs("stream", "8.8.0", "Releases pending entries, for any consumer to claim.", EACH_ID)
    .arguments(&[
        KEY,
        GROUP,
        Argument::one_of("mode", MODES),
        IDS,
        Argument::integer("count").after("RETRYCOUNT").optional(),
        Argument::word("force", "FORCE").optional(),
    ])];

/// XNACK key group SILENT | FAIL | FATAL IDS numids id [id ...] [RETRYCOUNT count] [FORCE].
fn xnack<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let name = args.at(1);
    let mut keys = apply.keys()?;
    let Some((_, group)) = keys.group(name, args.at(2))? else {
        return no_key_or_group(name, args.at(2), "", reply);
    };
    let mode = MODES.iter().position(|mode| is(args.at(3), mode.name));
    let count_after = COUNTS[mode.ok_or("ERR mode must be SILENT, FAIL, or FATAL")?];
    let mut places = None;
    let mut deliveries = None;
    let mut is_forced = false;
    let mut at = 4;
    while let Some(option) = args.get(at) {
        match args.get(at + 1) {
            _ if is(option, "FORCE") => (is_forced, at) = (true, at + 1),
            Some(count) if is(option, "RETRYCOUNT") => {
                let count = u64::try_from(integer(count)?);
                deliveries = Some(count.map_err(|_| "ERR Invalid RETRYCOUNT value, must be >= 0")?);
                at += 2;
            }
            Some(count) if is(option, "IDS") => {
                let count = natural(count).filter(|count| *count > 0);
                let count = count.ok_or("ERR numids must be a positive integer")?;
                at = places.insert(at + 2..count.saturating_add(at + 2)).end;
            }
            _ => {
                reply.error_bytes(&[b"ERR Unrecognized XNACK option '", shown(option), b"'"]);
                return Ok(());
            }
        }
    }
    if at > args.len() {
        return Err("ERR number of IDs doesn't match numids".into());
    }
    let places = places.ok_or("ERR syntax error, expected IDS keyword")?;
    let mut ids = places.map(|at| ids::exact(args.at(at))).collect::<Result<Vec<_>, _>>()?;
    keys.edit_stream(name, |edit| {
        ids.retain(|&id| {
            let before = match edit.stream().pending_at(group, id) {
                Some(pending) => pending.deliveries,
                None if is_forced && edit.stream().entry(id).is_some() => 0,
                None => return false,
            };
            edit.release(group, id, deliveries.unwrap_or_else(|| count_after(before)));
            true
        });
    });
    reply.integer(length(ids.len()));
    Ok(())
}
