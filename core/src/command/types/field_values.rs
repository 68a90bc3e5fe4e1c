//! Commands on the values of fields that also end them: HGETDEL, HGETEX and HSETEX.

use alloc::vec::Vec;
use core::ops::Range;

use crate::command::budget::ELEMENT_BYTES;
use crate::command::cost::Growth;
use crate::command::eventual::{Merging, Reason};
use crate::command::expiry::{DEADLINE_OR_PERSIST, End, Unit};
use crate::command::run::{Apply, Done, Keys, Run, Stop};
use crate::command::spec::access::{ACCESS, DELETE, RW, UPDATE};
use crate::command::spec::flag::{DENYOOM, FAST, WRITE};
use crate::command::spec::{Argument, EDIT, KEY, KeySpec, Spec};
use crate::command::texts;
use crate::command::types::field_expiry::{EACH, FIELDS, LATEST, fields};
use crate::command::types::hashes::{find, hash, put, put_value};
use crate::command::types::numbers::{integer, natural};
use crate::command::types::strings::{EXPIRATION, STEP_BYTES};
use crate::resp::{Args, Reply};
use crate::ring::Level;
use crate::store::{EventClass, Field, Type};
use crate::time::WallTime;

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    hash("hgetdel", -5, Run::Write(hgetdel), WRITE | FAST)
        .returning()
        .level(Level::FURTHER_COMMANDS)
        .merges(Merging::Refused(Reason::Takes))
        .keys(&[KeySpec::one(1, RW | ACCESS | DELETE)])
        .docs("hash", "8.0.0", "Returns the values of fields and removes the fields.", EACH)
        .arguments(&[KEY, FIELDS]),
    hash("hgetex", -5, Run::Write(hgetex), WRITE | FAST)
        .growing(Growth::Arguments)
        .returning()
        .rereading()
        .level(Level::FURTHER_COMMANDS)
        .merges(Merging::Deadline)
        .keys(&[
            KeySpec::one(1, RW | ACCESS | UPDATE).notes("RW and UPDATE because it changes the TTL")
        ])
        .docs(
            "hash",
            "8.0.0",
            "Returns the values of fields and sets or removes their deadlines.",
            EACH,
        )
        .arguments(&[KEY, DEADLINE_OR_PERSIST, FIELDS]),
    hash("hsetex", -6, Run::Write(hsetex), WRITE | DENYOOM | FAST)
        .level(Level::FURTHER_COMMANDS)
        .merges(Merging::Varies(merging_of_hsetex))
        .event("hset")
        .keys(EDIT)
        .docs(
            "hash",
            "8.0.0",
            "Sets fields to values with a deadline, if the conditions are met.",
            EACH,
        )
        .arguments(&[
            KEY,
            Argument::one_of(
                "condition",
                &[Argument::word("fnx", "FNX"), Argument::word("fxx", "FXX")],
            )
            .optional(),
            EXPIRATION,
            Argument::block(
                "fields",
                &[
                    Argument::integer("numfields"),
                    Argument::block(
                        "data",
                        &[Argument::string("field"), Argument::string("value")],
                    )
                    .multiple(),
                ],
            )
            .after("FIELDS"),
        ]),
];

/// What a command does to the deadlines of its fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Expiration {
    Keep,
    Remove,
    Set(End),
}

impl Expiration {
    /// The deadline that it sets, if any.
    fn deadline(self, now: WallTime) -> Result<Option<WallTime>, Stop<'static>> {
        match self {
            Self::Set(end) if end.deadline(now) > LATEST => Err(Stop::ExpireTime),
            Self::Set(end) => Ok(Some(end.deadline(now))),
            Self::Keep | Self::Remove => Ok(None),
        }
    }
}

/// The arguments of HGETEX and HSETEX. Options may stand before or behind the fields.
#[derive(Clone, Debug, Default)]
pub(in crate::command) struct Options {
    /// The positions of the fields, with their values if the command sets them.
    pub(in crate::command) fields: Range<usize>,
    expiration: Option<Expiration>,
    /// FXX or FNX: whether all fields must exist, or none.
    must_exist: Option<bool>,
}

impl Options {
    pub(in crate::command) fn parse<'a>(args: &Args<'a>, sets: bool) -> Result<Self, Stop<'a>> {
        let mut options = Self::default();
        let mut at = 2;
        while let Some(word) = args.get(at) {
            let is = |name: &[u8]| word.eq_ignore_ascii_case(name);
            let unit = Unit::of_option(word);
            at += 1;
            if is(b"FIELDS") {
                at = options.add_fields(args, at, 1 + usize::from(sets))?;
            } else if unit.is_some() || is(if sets { b"KEEPTTL" } else { b"PERSIST" }) {
                options.add_expiration(unit, args.get(at), sets)?;
                at += usize::from(unit.is_some());
            } else if !(sets && (is(b"FXX") || is(b"FNX"))) {
                return Err(Stop::ErrorAt("ERR unknown argument: ", word));
            } else if options.must_exist.replace(is(b"FXX")).is_some() {
                return Err("ERR Only one of FXX or FNX arguments can be specified".into());
            }
        }
        if options.fields.is_empty() {
            return Err("ERR missing FIELDS argument".into());
        }
        Ok(options)
    }

    /// Reads the count at a position. Each field has `words` words. Returns the position behind.
    fn add_fields(
        &mut self,
        args: &Args<'_>,
        at: usize,
        words: usize,
    ) -> Result<usize, &'static str> {
        const TOO_FEW: &str = "ERR wrong number of arguments";
        if !self.fields.is_empty() {
            return Err("ERR FIELDS keyword specified multiple times");
        }
        if at + 1 >= args.len() {
            return Err(TOO_FEW);
        }
        let count = natural(args.at(at)).filter(|count| (1..1 << 31).contains(count));
        self.fields = at + 1..at + 1 + words * count.ok_or("ERR invalid number of fields")?;
        if self.fields.end > args.len() { Err(TOO_FEW) } else { Ok(self.fields.end) }
    }

    /// Reads a time and its number, or else KEEPTTL or PERSIST.
    fn add_expiration(
        &mut self,
        unit: Option<Unit>,
        number: Option<&[u8]>,
        sets: bool,
    ) -> Done<'static> {
        self.expiration = Some(match (self.expiration, unit) {
            (Some(_), _) if sets => {
                return Err(
                    "ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified"
                        .into(),
                );
            }
            (Some(_), _) => {
                return Err(
                    "ERR Only one of EX, PX, EXAT, PXAT or PERSIST arguments can be specified"
                        .into(),
                );
            }
            (None, Some(unit)) => match integer(number.ok_or("ERR missing expire time")?)? {
                ..0 => return Err(texts::NEGATIVE_TIME.into()),
                number => Expiration::Set(unit.end(number).ok_or(Stop::ExpireTime)?),
            },
            (None, None) if sets => Expiration::Keep,
            (None, None) => Expiration::Remove,
        });
        Ok(())
    }
}

/// Only FNX makes HSETEX depend on other replicas.
fn merging_of_hsetex(args: &Args<'_>) -> Merging {
    let claims = Options::parse(args, true).is_ok_and(|options| options.must_exist == Some(false));
    if claims { Merging::RefusedWith("FNX", Reason::Claims) } else { Merging::Assign }
}

/// HGETDEL key FIELDS numfields field [field ...].
fn hgetdel<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let mut keys = apply.keys()?;
    // Redis looks at the type first.
    keys.items(args.at(1), Type::Hash)?;
    let names: Vec<_> = fields(args, 2, texts::NUMFIELDS_POSITIVE)?.collect();
    get(args.at(1), &names, Expiration::Set(End::At(0)), &mut keys, reply)
}

/// HGETEX key [EX seconds | PX milliseconds | EXAT time | PXAT time | PERSIST] FIELDS numfields
/// field [field ...].
fn hgetex<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let mut keys = apply.keys()?;
    keys.items(args.at(1), Type::Hash)?;
    let Options { fields, expiration, .. } = Options::parse(args, false)?;
    let names: Vec<_> = fields.map(|at| args.at(at)).collect();
    get(args.at(1), &names, expiration.unwrap_or(Expiration::Keep), &mut keys, reply)
}

/// Replies with the values of fields, and changes their deadlines. A past one removes them.
fn get(
    name: &[u8],
    names: &[&[u8]],
    expiration: Expiration,
    keys: &mut Keys<'_>,
    reply: &mut Reply<'_>,
) -> Done<'static> {
    let now = keys.now();
    let items = keys.items(name, Type::Hash)?;
    let deadline = expiration.deadline(now)?;
    let found = names.iter().filter_map(|name| items?.get(name)).map(Field::of);
    let bytes: usize = found.map(|field| field.value.len() + ELEMENT_BYTES).sum();
    keys.afford(bytes / STEP_BYTES)?;
    keys.budget.claim(bytes)?;
    let removes = deadline.is_some_and(|at| at <= now);
    let event = if removes { "hdel" } else { deadline.map_or("hpersist", |_| "hexpire") };
    reply.array(names.len());
    keys.edit_as(event, name, Type::Hash, |hash| {
        let mut item = Vec::new();
        for name in names {
            let field = find(hash, name, now);
            put_value(field, reply);
            match field {
                Some(_) if removes => _ = hash.remove(name),
                Some(old)
                    if expiration != Expiration::Keep && deadline.or(old.expires_at).is_some() =>
                {
                    item.clear();
                    Field { expires_at: deadline, ..old }.put(&mut item);
                    hash.put(&item);
                }
                _ => {}
            }
        }
    })?;
    Ok(())
}

/// HSETEX key [FNX | FXX] [EX seconds | PX milliseconds | EXAT time | PXAT time | KEEPTTL] FIELDS
/// numfields field value [field value ...].
fn hsetex<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let name = args.at(1);
    let Options { fields, expiration, must_exist } = Options::parse(args, true)?;
    let pairs = || fields.clone().step_by(2).map(|at| (args.at(at), args.at(at + 1)));
    let mut keys = apply.keys()?;
    let now = keys.now();
    let expiration = expiration.unwrap_or(Expiration::Remove);
    let deadline = expiration.deadline(now)?;
    let future = deadline.filter(|at| *at > now);
    let sets = keys.edit(name, Type::Hash, |hash| {
        let fails = |wanted| pairs().any(|(name, _)| find(hash, name, now).is_some() != wanted);
        if must_exist.is_some_and(fails) {
            return false;
        }
        let mut item = Vec::new();
        for (name, value) in pairs() {
            let keeps = expiration == Expiration::Keep;
            let expires_at =
                if keeps { find(hash, name, now).and_then(|old| old.expires_at) } else { future };
            put(hash, Field { name, value, expires_at }, &mut item);
        }
        true
    })?;
    if sets && future.is_some() {
        keys.note(EventClass::Hash, "hexpire", keys.key(name));
    } else if sets && deadline.is_some() {
        keys.edit_as("hdel", name, Type::Hash, |hash| {
            pairs().for_each(|(name, _)| _ = hash.remove(name));
        })?;
    }
    reply.integer(sets.into());
    Ok(())
}
