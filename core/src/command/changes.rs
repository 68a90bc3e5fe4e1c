//! CHANGES: the changes in a partition since a place from an earlier reply.

use alloc::vec::Vec;

use crate::command::eventual::{Merging, Reason};
use crate::command::glob;
use crate::command::keys::generic;
use crate::command::run::{Done, Run, View};
use crate::command::scan::Filter;
use crate::command::scope::Scope;
use crate::command::spec::flag::READONLY;
use crate::command::spec::{Argument, Spec};
use crate::command::texts;
use crate::command::types::numbers::parse_integer;
use crate::command::types::strings::put_text;
use crate::ids::Keyspace;
use crate::resp::{Args, Proto, Reply};
use crate::store::{Change, ChangeKind, Version};

/// The row.
pub(super) const ROWS: &[Spec] = &[generic("changes", -3, Run::Read(changes), READONLY)
    .merges(Merging::Refused(Reason::Follows))
    .scope(Scope::Changes)
    .tips(&["nondeterministic_output", "request_policy:special"])
    .docs(
        "generic",
        "0.1.0",
        "Returns the changes in a partition since a place from an earlier answer. $ is now.",
        "O(N) where N is the number of changes since then.",
    )
    .arguments(&[
        Argument::integer("partition"),
        Argument::string("place"),
        Argument::pattern("pattern").after("MATCH").optional(),
        Argument::integer("count").after("COUNT").optional(),
    ])];

/// Changes that one reply holds without COUNT.
const COUNT: usize = 1_000;
/// Bytes after which a reply ends. The client asks again for more.
const BYTES: usize = 1 << 20;
/// Bytes of a reply before its changes, at most.
const HEAD_BYTES: usize = 48;

/// The whole writes that a reply begins with.
#[derive(Clone, Copy, Debug)]
struct Writes {
    last: Version,
    /// The number of their changes, and the bytes of these.
    count: usize,
    bytes: usize,
}

/// The arguments of CHANGES, without the partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ChangesOptions<'a> {
    /// Return changes later than this. `None` asks for the place of the newest change alone.
    pub(crate) after: Option<Version>,
    /// Names must match this glob.
    pub(crate) pattern: Option<&'a [u8]>,
    /// About how many changes to return.
    pub(crate) count: usize,
}

impl<'a> ChangesOptions<'a> {
    /// Reads the arguments behind the partition. `Err` is the error to reply with.
    pub(crate) fn parse(args: &Args<'a>) -> Result<Self, &'static str> {
        let after = match args.at(2) {
            b"$" => None,
            place => Some(Version(parse_place(place).ok_or(texts::INVALID_PLACE)?)),
        };
        let mut filter = Filter { pattern: None, count: COUNT };
        filter.parse(args, 3, |_, _| Err(texts::SYNTAX))?;
        let Filter { pattern, count } = filter;
        Ok(Self { after, pattern, count })
    }
}

/// A place is an integer of RESP, so it has 63 bits.
fn parse_place(text: &[u8]) -> Option<u64> {
    parse_integer(text).and_then(|place| u64::try_from(place).ok())
}

/// CHANGES partition place [MATCH pattern] [COUNT count]. Replies with the place to ask from next,
/// and an array of changes. Each change is an array:
///
/// 1. its place,
/// 2. what happened,
/// 3. the key,
/// 4. the string, the type of a collection, or null,
/// 5. the deadline in milliseconds since the Unix epoch, or -1.
///
/// A reply holds all changes of a write or none. It ends before a write that would outgrow its
/// bound, unless that is the first. A place that the store no longer remembers is an error.
fn changes<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let options = ChangesOptions::parse(args)?;
    let changes = view.store.changes();
    if !changes.kept() {
        return Err("ERR changes are not remembered here".into());
    }
    let after = options.after.unwrap_or(changes.last());
    let Some(later) = changes.since(after) else {
        reply.error_format(format_args!(
            "GONE changes after {} are not remembered, only those after {}",
            after.0,
            changes.before().0
        ));
        return Ok(());
    };
    // A replica that lags may be asked from a place that it has not reached yet.
    let mut next = after.max(changes.last());
    let mut encoded = Vec::new();
    let mut count = 0;
    let mut last = after;
    let headroom = reply.bound().left().saturating_sub(HEAD_BYTES);
    let mut earlier = Writes { last, count, bytes: 0 };
    for change in later {
        let full = count >= options.count || encoded.len() >= BYTES.min(headroom + 1);
        let whole = change.version != last;
        if full && whole {
            next = last;
            break;
        }
        if whole {
            earlier = Writes { last, count, bytes: encoded.len() };
        }
        last = change.version;
        if concerns(&change, view.keyspace, &options) {
            put(&change, reply.proto(), &mut encoded);
            count += 1;
        }
        if encoded.len() > headroom && earlier.count > 0 {
            next = earlier.last;
            count = earlier.count;
            encoded.truncate(earlier.bytes);
            break;
        }
    }
    reply.array(2);
    reply.integer(next.0.cast_signed());
    reply.array(count);
    reply.raw(&encoded);
    Ok(())
}

fn concerns(change: &Change<'_>, keyspace: Keyspace, options: &ChangesOptions<'_>) -> bool {
    let named = |glob| glob::matches(glob, change.key.name, false);
    change.key.keyspace == keyspace
        && (change.kind == ChangeKind::Cleared || options.pattern.is_none_or(named))
}

fn put(change: &Change<'_>, proto: Proto, out: &mut Vec<u8>) {
    let mut reply = Reply::new(out, proto);
    reply.array(5);
    reply.integer(change.version.0.cast_signed());
    reply.bulk(match change.kind {
        ChangeKind::Set => b"set",
        ChangeKind::Expiry => b"expiry",
        ChangeKind::Removed => b"removed",
        ChangeKind::Expired => b"expired",
        ChangeKind::Cleared => b"cleared",
        ChangeKind::Edited => b"edited",
    });
    reply.bulk(change.key.name);
    match change.value {
        Some(value) => put_text(value, &mut reply),
        None => reply.null(),
    }
    reply.integer(change.expires_at.map_or(-1, |at| at.0.cast_signed()));
}
