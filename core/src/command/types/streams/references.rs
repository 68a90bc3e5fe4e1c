//! Removing entries with regard to the groups that still refer to them: XDELEX and XACKDEL.

use alloc::vec::Vec;
use core::ops::Range;

use crate::command::run::{Apply, Done, Keys, Run, Stop};
use crate::command::spec::access::{DELETE, RW, UPDATE};
use crate::command::spec::flag::{FAST, WRITE};
use crate::command::spec::{Argument, KEY, KeySpec, Spec};
use crate::command::texts;
use crate::command::types::numbers::natural;
use crate::command::types::streams::{GROUP, IDS, ids, is, put_each, row};
use crate::resp::{Args, Reply};
use crate::ring::Level;
use crate::store::{Stream, StreamEdit, StreamId};

pub(super) const POLICY: Argument = Argument::one_of(
    "condition",
    &[
        Argument::word("keepref", "KEEPREF"),
        Argument::word("delref", "DELREF"),
        Argument::word("acked", "ACKED"),
    ],
)
.optional();

const EACH: &str = "O(G*log(N)) for each id, where G is the number of groups.";

/// The replies for an id.
const MISSING: i64 = -1;
const REMOVED: i64 = 1;
const STILL_NEEDED: i64 = 2;

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    row(
        "xackdel",
        -6,
        Run::Write(|args, to, reply| remove(args, args.get(2), to, reply)),
        WRITE | FAST,
    )
    .level(Level::RELEASE_0_3)
    .keys(&[KeySpec::one(1, RW | UPDATE | DELETE)])
    .docs("stream", "8.2.0", "Acknowledges entries and removes them.", EACH)
    .arguments(&[KEY, GROUP, POLICY, IDS]),
    row("xdelex", -5, Run::Write(|args, to, reply| remove(args, None, to, reply)), WRITE | FAST)
        .level(Level::RELEASE_0_3)
        .keys(&[KeySpec::one(1, RW | DELETE)])
        .docs("stream", "8.2.0", "Removes entries, with regard to consumer groups.", EACH)
        .arguments(&[KEY, POLICY, IDS]),
];

/// What the removal of an entry means for groups.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Policy {
    /// It stays pending.
    #[default]
    Keep,
    /// It stops being pending.
    Delete,
    /// It is only removed once all groups have read and acknowledged it.
    Acked,
}

impl Policy {
    pub(super) fn named(word: &[u8]) -> Option<Self> {
        let at = POLICY.arguments.iter().position(|known| is(word, known.name))?;
        Some([Self::Keep, Self::Delete, Self::Acked][at])
    }

    /// Claims the time to look at all groups for this many entries.
    pub(super) fn afford(
        self,
        entries: usize,
        stream: Stream<'_>,
        keys: &Keys<'_>,
    ) -> Result<(), Stop<'static>> {
        let groups = if self == Self::Keep { 0 } else { stream.groups().len() };
        keys.afford(entries.saturating_mul(1 + groups))
    }

    /// Whether an entry has to stay.
    pub(super) fn spares(self, id: StreamId, stream: Stream<'_>) -> bool {
        self == Self::Acked
            && stream.groups().any(|(_, it)| it.last_id < id || stream.pending_at(it, id).is_some())
    }

    /// Updates the groups for an entry that goes.
    pub(super) fn detach(self, id: StreamId, edit: &mut StreamEdit<'_, '_>) {
        if self == Self::Delete {
            let groups: Vec<_> = edit.stream().groups().map(|(_, group)| group).collect();
            for group in groups {
                edit.acknowledge(group, id);
            }
        }
    }
}

/// Reads the options from position `at` on: the policy, and the positions of the ids.
fn parse(args: &Args<'_>, mut at: usize) -> Result<(Policy, Range<usize>), &'static str> {
    let mut policy = None;
    let mut places = None;
    while let Some(option) = args.get(at) {
        if let Some(named) = Policy::named(option).filter(|_| policy.is_none()) {
            policy = Some(named);
            at += 1;
            continue;
        }
        let count = args.get(at + 1).filter(|_| is(option, "IDS")).ok_or(texts::SYNTAX)?;
        let count = natural(count).filter(|count| *count > 0);
        let count = count.ok_or("ERR Number of IDs must be a positive integer")?;
        at = places.insert(at + 2..count.saturating_add(at + 2)).end;
    }
    if at > args.len() {
        return Err("ERR The `numids` parameter must match the number of arguments");
    }
    Ok((policy.unwrap_or_default(), places.ok_or(texts::SYNTAX)?))
}

/// XDELEX key [KEEPREF | DELREF | ACKED] IDS numids id [id ...]. XACKDEL has a group behind the
/// key, and only takes the ids that are pending there.
fn remove<'a>(
    args: &Args<'a>,
    group_name: Option<&[u8]>,
    apply: Apply<'_>,
    reply: &mut Reply<'_>,
) -> Done<'a> {
    let name = args.at(1);
    let mut keys = apply.keys()?;
    let stream = keys.stream(name)?;
    let (policy, places) = parse(args, 2 + usize::from(group_name.is_some()))?;
    let group = stream.and_then(|stream| stream.group(group_name?));
    let Some(stream) = stream.filter(|_| group.is_some() == group_name.is_some()) else {
        put_each(places, reply, |_, reply| reply.integer(MISSING));
        return Ok(());
    };
    let ids = places.map(|at| ids::exact(args.at(at))).collect::<Result<Vec<_>, _>>()?;
    policy.afford(ids.len(), stream, &keys)?;
    reply.array(ids.len());
    let has_removed = keys.edit_stream(name, |edit| {
        let before = edit.stream().len();
        for id in ids {
            reply.integer(if group.is_some_and(|group| !edit.acknowledge(group, id)) {
                MISSING
            } else if policy.spares(id, edit.stream()) {
                STILL_NEEDED
            } else {
                policy.detach(id, edit);
                if edit.remove(id) || group.is_some() { REMOVED } else { MISSING }
            });
        }
        edit.stream().len() < before
    });
    if has_removed {
        keys.note_stream("xdel", name);
    }
    Ok(())
}
