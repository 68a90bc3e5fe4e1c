//! Deadlines of keys: EXPIRE, TTL and their relatives, GETEX, PERSIST.

use crate::command::eventual::Merging;
use crate::command::keys::generic;
use crate::command::run::{Apply, Done, Run, Stop, View};
use crate::command::spec::access::{ACCESS, RW, UPDATE};
use crate::command::spec::flag::{FAST, READONLY, WRITE};
use crate::command::spec::{Argument, EDIT, KEY, KeySpec, ONLY_KEY, Spec, TAKE};
use crate::command::texts;
use crate::command::types::numbers::integer;
use crate::command::types::strings::{return_text, string};
use crate::resp::{Args, Reply};
use crate::time::WallTime;

/// A command of the EXPIRE family.
const fn expire_row(name: &'static str, run: Run) -> Spec {
    generic(name, -3, run, WRITE | FAST).merges(Merging::Deadline).keys(EDIT)
}

/// A command of the TTL family.
const fn ttl_row(name: &'static str, run: Run) -> Spec {
    generic(name, 2, run, READONLY | FAST).keys(TAKE).arguments(ONLY_KEY)
}

/// When EXPIRE and its relatives set the deadline.
pub(super) const CONDITION: Argument = Argument::one_of(
    "condition",
    &[
        Argument::word("nx", "NX"),
        Argument::word("xx", "XX"),
        Argument::word("gt", "GT"),
        Argument::word("lt", "LT"),
    ],
)
.optional();

/// The deadlines that SET and GETEX take.
pub(super) const DEADLINES: [Argument; 4] = [
    Argument::integer("seconds").after("EX"),
    Argument::integer("milliseconds").after("PX"),
    Argument::unix_time("unix-time-seconds").after("EXAT"),
    Argument::unix_time("unix-time-milliseconds").after("PXAT"),
];

/// The option of GETEX and HGETEX.
pub(super) const DEADLINE_OR_PERSIST: Argument = Argument::one_of(
    "expiration",
    &[DEADLINES[0], DEADLINES[1], DEADLINES[2], DEADLINES[3], Argument::word("persist", "PERSIST")],
)
.optional();

/// The rows, by name.
pub(super) const ROWS: &[Spec] = &[
    expire_row(
        "expire",
        Run::Write(|args, apply, reply| expire(args, Unit::Seconds, apply, reply)),
    )
    .docs("generic", "1.0.0", "Sets the deadline of a key, in seconds from now.", "O(1)")
    .arguments(&[KEY, Argument::integer("seconds"), CONDITION]),
    expire_row(
        "expireat",
        Run::Write(|args, apply, reply| expire(args, Unit::AtSeconds, apply, reply)),
    )
    .docs("generic", "1.2.0", "Sets the deadline of a key to a Unix time.", "O(1)")
    .arguments(&[KEY, Argument::unix_time("unix-time-seconds"), CONDITION]),
    ttl_row("expiretime", Run::Read(expiretime)).docs(
        "generic",
        "7.0.0",
        "Returns the deadline of a key as a Unix time.",
        "O(1)",
    ),
    string("getex", -2, Run::Write(getex), WRITE | FAST)
        .returning()
        .rereading()
        .merges(Merging::Deadline)
        .keys(&[
            KeySpec::one(1, RW | ACCESS | UPDATE).notes("RW and UPDATE because it changes the TTL")
        ])
        .docs(
            "string",
            "6.2.0",
            "Returns the value of a key and sets or removes its deadline.",
            "O(1)",
        )
        .arguments(&[KEY, DEADLINE_OR_PERSIST]),
    generic("persist", 2, Run::Write(persist), WRITE | FAST)
        .merges(Merging::Deadline)
        .keys(&[KeySpec::one(1, RW | UPDATE)])
        .docs("generic", "2.2.0", "Removes the deadline of a key.", "O(1)")
        .arguments(&[KEY]),
    expire_row(
        "pexpire",
        Run::Write(|args, apply, reply| expire(args, Unit::Millis, apply, reply)),
    )
    .docs("generic", "2.6.0", "Sets the deadline of a key, in milliseconds from now.", "O(1)")
    .arguments(&[KEY, Argument::integer("milliseconds"), CONDITION]),
    expire_row(
        "pexpireat",
        Run::Write(|args, apply, reply| expire(args, Unit::AtMillis, apply, reply)),
    )
    .docs("generic", "2.6.0", "Sets the deadline of a key to a Unix time in milliseconds.", "O(1)")
    .arguments(&[KEY, Argument::unix_time("unix-time-milliseconds"), CONDITION]),
    ttl_row("pexpiretime", Run::Read(pexpiretime)).docs(
        "generic",
        "7.0.0",
        "Returns the deadline of a key as a Unix time in milliseconds.",
        "O(1)",
    ),
    ttl_row("pttl", Run::Read(pttl)).tips(&["nondeterministic_output"]).docs(
        "generic",
        "2.6.0",
        "Returns the time to live of a key in milliseconds.",
        "O(1)",
    ),
    ttl_row("ttl", Run::Read(ttl)).tips(&["nondeterministic_output"]).docs(
        "generic",
        "1.0.0",
        "Returns the time to live of a key in seconds.",
        "O(1)",
    ),
];

/// The unit of a number that says when a key ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unit {
    /// Seconds from now.
    Seconds,
    /// Milliseconds from now.
    Millis,
    /// Seconds since the Unix epoch.
    AtSeconds,
    /// Milliseconds since the Unix epoch.
    AtMillis,
}

impl Unit {
    /// The unit of an option of SET and GETEX.
    pub(super) fn of_option(option: &[u8]) -> Option<Self> {
        let is = |name: &[u8]| option.eq_ignore_ascii_case(name);
        if is(b"EX") {
            Some(Self::Seconds)
        } else if is(b"PX") {
            Some(Self::Millis)
        } else if is(b"EXAT") {
            Some(Self::AtSeconds)
        } else if is(b"PXAT") {
            Some(Self::AtMillis)
        } else {
            None
        }
    }

    /// The end that a number means. `None` if it is out of range.
    pub(super) fn end(self, number: i64) -> Option<End> {
        let millis = match self {
            Self::Seconds | Self::AtSeconds => number.checked_mul(1000)?,
            Self::Millis | Self::AtMillis => number,
        };
        match self {
            Self::Seconds | Self::Millis => {
                // A stamp has 48 bits of milliseconds.
                millis.checked_add(1 << 48)?;
                Some(End::After(millis))
            }
            Self::AtSeconds | Self::AtMillis => Some(End::At(millis)),
        }
    }
}

/// When a key ends, in milliseconds. A negative number ends it at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    /// A time to live, from the stamp of the entry.
    After(i64),
    /// A Unix time.
    At(i64),
}

impl End {
    /// The deadline that an entry with the stamp `now` sets.
    pub(super) fn deadline(self, now: WallTime) -> WallTime {
        let millis = match self {
            Self::After(span) => now.0.cast_signed().saturating_add(span),
            Self::At(moment) => moment,
        };
        WallTime(millis.max(0).cast_unsigned())
    }
}

/// The end for a command that stores a value. The number must be positive.
pub(super) fn end_of(unit: Unit, number: &[u8]) -> Result<End, Stop<'static>> {
    let number = integer(number)?;
    if number <= 0 {
        return Err(Stop::ExpireTime);
    }
    unit.end(number).ok_or(Stop::ExpireTime)
}

/// When EXPIRE sets a deadline.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Conditions {
    /// NX: only without a deadline.
    none_yet: bool,
    /// XX: only with a deadline.
    one_already: bool,
    /// GT: only a later one. No deadline counts as the latest.
    later: bool,
    /// LT: only an earlier one.
    earlier: bool,
}

impl Conditions {
    fn parse<'a>(args: &Args<'a>) -> Result<Self, Stop<'a>> {
        let mut conditions = Self::default();
        for option in args.iter().skip(3) {
            if !conditions.add(option) {
                return Err(Stop::ErrorAt(texts::UNSUPPORTED_OPTION, option));
            }
        }
        conditions.checked()
    }

    /// Refuses conditions that exclude each other.
    pub(super) fn checked(self) -> Result<Self, Stop<'static>> {
        let Self { none_yet, one_already, later, earlier } = self;
        if none_yet && (one_already || later || earlier) {
            return Err(texts::NX_AND_OTHERS.into());
        }
        if later && earlier {
            return Err(texts::GT_AND_LT.into());
        }
        Ok(self)
    }

    /// Adds the condition of this name. Returns whether there is one.
    pub(super) fn add(&mut self, name: &[u8]) -> bool {
        let Self { none_yet, one_already, later, earlier } = self;
        let names = [(b"NX", none_yet), (b"XX", one_already), (b"GT", later), (b"LT", earlier)];
        let named = names.into_iter().find(|(known, _)| name.eq_ignore_ascii_case(*known));
        named.map(|(_, condition)| *condition = true).is_some()
    }

    /// Whether a deadline may take the place of the old one.
    pub(super) fn allow(self, old: Option<WallTime>, new: WallTime) -> bool {
        match old {
            None => !self.one_already && !self.later,
            Some(old) => !(self.none_yet || self.later && new <= old || self.earlier && new >= old),
        }
    }
}

/// EXPIRE key number [NX | XX | GT | LT], and PEXPIRE, EXPIREAT, PEXPIREAT.
fn expire<'a>(args: &Args<'a>, unit: Unit, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let conditions = Conditions::parse(args)?;
    let end = unit.end(integer(args.at(2))?).ok_or(Stop::ExpireTime)?;
    let mut keys = apply.keys()?;
    let deadline = end.deadline(keys.now());
    let sets = keys.get(args.at(1)).is_some_and(|old| conditions.allow(old.expires_at, deadline));
    if sets {
        keys.end(args.at(1), Some(deadline));
    }
    reply.integer(sets.into());
    Ok(())
}

/// The change of GETEX to the deadline. Its time counts only if the key exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Change<'a> {
    Nothing,
    End(Unit, &'a [u8]),
    Persist,
}

impl<'a> Change<'a> {
    fn parse(args: &Args<'a>) -> Result<Self, &'static str> {
        // An option may be there twice: the last one counts.
        let mut persist = false;
        let mut ends = None::<(Unit, &[u8])>;
        let mut at = 2;
        while let Some(option) = args.get(at) {
            if option.eq_ignore_ascii_case(b"PERSIST") && ends.is_none() {
                persist = true;
            } else {
                let unit = Unit::of_option(option).ok_or(texts::SYNTAX)?;
                at += 1;
                let number = args.get(at).ok_or(texts::SYNTAX)?;
                if persist || ends.is_some_and(|(old, _)| old != unit) {
                    return Err(texts::SYNTAX);
                }
                ends = Some((unit, number));
            }
            at += 1;
        }
        Ok(match ends {
            Some((unit, number)) => Self::End(unit, number),
            None if persist => Self::Persist,
            None => Self::Nothing,
        })
    }
}

/// GETEX key [EX seconds | PX milliseconds | EXAT time | PXAT time | PERSIST].
fn getex<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let name = args.at(1);
    let change = Change::parse(args)?;
    let mut keys = apply.keys()?;
    let now = keys.now();
    let Some(value) = keys.get(name) else {
        reply.null();
        return Ok(());
    };
    let text = value.text()?;
    let old = value.expires_at;
    let (changes, new) = match change {
        Change::Nothing => (false, None),
        Change::End(unit, number) => (true, Some(end_of(unit, number)?.deadline(now))),
        Change::Persist => (old.is_some(), None),
    };
    return_text(&keys, text, reply)?;
    if changes {
        keys.end(name, new);
    }
    Ok(())
}

/// PERSIST key.
fn persist<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let mut keys = apply.keys()?;
    let ends = keys.get(args.at(1)).is_some_and(|value| value.expires_at.is_some());
    if ends {
        keys.end(args.at(1), None);
    }
    reply.integer(ends.into());
    Ok(())
}

/// Replies with a number made of the deadline: -1 without one, -2 without the key.
fn put_deadline<'a>(
    args: &Args<'a>,
    view: &View<'_>,
    reply: &mut Reply<'_>,
    number: impl FnOnce(WallTime) -> u64,
) -> Done<'a> {
    let value = view.look(args.at(1))?;
    reply.integer(match value.map(|value| value.expires_at) {
        None => -2,
        Some(None) => -1,
        Some(Some(at)) => number(at).cast_signed(),
    });
    Ok(())
}

/// EXPIRETIME key.
fn expiretime<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    put_deadline(args, view, reply, |at| (view.unix_time_of(at) + 500) / 1000)
}

/// PEXPIRETIME key.
fn pexpiretime<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    put_deadline(args, view, reply, |at| view.unix_time_of(at))
}

/// PTTL key.
fn pttl<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    put_deadline(args, view, reply, |at| view.reading.left_of(at))
}

/// TTL key.
fn ttl<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    put_deadline(args, view, reply, |at| (view.reading.left_of(at) + 500) / 1000)
}
