//! Integers of any width within a bitmap: BITFIELD.

use alloc::vec::Vec;
use core::ops::Range;

use crate::command::run::{Apply, Done, View};
use crate::command::spec::Argument;
use crate::command::texts;
use crate::command::types::bitmaps::overlay::Overlay;
use crate::command::types::bitmaps::{OFFSET, offset, read_bits};
use crate::command::types::numbers::{integer, parse_integer};
use crate::resp::{Args, Reply};
use crate::store::Text;

const ENCODING: Argument = Argument::string("encoding");
pub(super) const GET: Argument = Argument::block("get-block", &[ENCODING, OFFSET]).after("GET");
const OVERFLOW: Argument = Argument::one_of(
    "overflow-block",
    &[Argument::word("wrap", "WRAP"), Argument::word("sat", "SAT"), Argument::word("fail", "FAIL")],
)
.after("OVERFLOW")
.optional();
const CHANGE: Argument = Argument::one_of(
    "write-operation",
    &[
        Argument::block("set-block", &[ENCODING, OFFSET, Argument::integer("value")]).after("SET"),
        Argument::block("incrby-block", &[ENCODING, OFFSET, Argument::integer("increment")])
            .after("INCRBY"),
    ],
);
pub(super) const OPERATIONS: Argument =
    Argument::one_of("operation", &[GET, Argument::block("write", &[OVERFLOW, CHANGE])])
        .optional()
        .multiple();

/// An integer within a string.
#[derive(Clone, Copy, Debug)]
struct Field {
    offset: u64,
    width: u32,
    is_signed: bool,
}

impl Field {
    /// Reads a type such as `u8`, and an offset in bits or, after `#`, in fields.
    fn parse(encoding: &[u8], place: &[u8]) -> Result<Self, &'static str> {
        let (is_signed, width) = match encoding {
            [b'i', digits @ ..] => (true, parse_integer(digits)),
            [b'u', digits @ ..] => (false, parse_integer(digits)),
            _ => (false, None),
        };
        let width = width.filter(|width| (1..=63 + i64::from(is_signed)).contains(width)).ok_or(
            "ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported \
             but i64 is.",
        )?;
        let offset = offset(match place {
            [b'#', digits @ ..] => parse_integer(digits).and_then(|it| it.checked_mul(width)),
            digits => parse_integer(digits),
        })?;
        Ok(Self { offset, width: width.cast_unsigned() as u32, is_signed })
    }

    fn bits(self) -> Range<u64> {
        self.offset..self.offset + u64::from(self.width)
    }

    /// The number that the lowest of these bits mean.
    fn number(self, bits: u64) -> i64 {
        let unused = 64 - self.width;
        let high = bits << (64 - self.width);
        if self.is_signed { high.cast_signed() >> unused } else { (high >> unused).cast_signed() }
    }

    /// The number that the field takes in place of a wanted one. `None` if it stays as it is.
    fn fit(self, wanted: i128, overflow: Overflow) -> Option<i64> {
        let max = (1 << (self.width - u32::from(self.is_signed))) - 1;
        let min = if self.is_signed { -max - 1 } else { 0 };
        match overflow {
            Overflow::Wrap => Some(self.number(wanted.cast_unsigned() as u64)),
            Overflow::Fail if !(min..=max).contains(&wanted) => None,
            Overflow::Saturate | Overflow::Fail => Some(wanted.clamp(min, max) as i64),
        }
    }
}

/// What happens to a number that does not fit into its field.
#[derive(Clone, Copy, Debug)]
enum Overflow {
    Wrap,
    Saturate,
    Fail,
}

impl Overflow {
    fn parse(word: &[u8]) -> Result<Self, &'static str> {
        let all = [("WRAP", Self::Wrap), ("SAT", Self::Saturate), ("FAIL", Self::Fail)];
        let found = all.into_iter().find(|(name, _)| word.eq_ignore_ascii_case(name.as_bytes()));
        found.map(|(_, overflow)| overflow).ok_or("ERR Invalid OVERFLOW type specified")
    }
}

/// What a command does with a field.
#[derive(Clone, Copy, Debug)]
enum Action {
    Get,
    Set(i64, Overflow),
    Add(i64, Overflow),
}

impl Action {
    fn writes(self) -> bool {
        !matches!(self, Self::Get)
    }

    /// Returns the reply: the old number, or the sum. `None` after an overflow that fails.
    fn run(self, field: Field, overlay: &mut Overlay<'_>) -> Option<i64> {
        let old = field.number(overlay.read(field.bits()));
        let new = match self {
            Self::Get => return Some(old),
            Self::Set(new, overflow) if field.is_signed => field.fit(new.into(), overflow),
            // As in Redis, a negative number is a very large one here.
            Self::Set(new, overflow) => field.fit(new.cast_unsigned().into(), overflow),
            Self::Add(more, overflow) => field.fit(i128::from(old) + i128::from(more), overflow),
        }?;
        overlay.write(field.bits(), new.cast_unsigned());
        Some(if matches!(self, Self::Set(..)) { old } else { new })
    }
}

fn parse(args: &Args<'_>) -> Result<Vec<(Field, Action)>, &'static str> {
    let mut all = Vec::new();
    let mut overflow = Overflow::Wrap;
    let mut at = 2;
    while let Some(word) = args.get(at) {
        let is = |name: &[u8], more| word.eq_ignore_ascii_case(name) && at + more < args.len();
        let field = || Field::parse(args.at(at + 1), args.at(at + 2));
        at += if is(b"GET", 2) {
            all.push((field()?, Action::Get));
            3
        } else if is(b"SET", 3) {
            all.push((field()?, Action::Set(integer(args.at(at + 3))?, overflow)));
            4
        } else if is(b"INCRBY", 3) {
            all.push((field()?, Action::Add(integer(args.at(at + 3))?, overflow)));
            4
        } else if is(b"OVERFLOW", 1) {
            overflow = Overflow::parse(args.at(at + 1))?;
            2
        } else {
            return Err(texts::SYNTAX);
        };
    }
    Ok(all)
}

/// Whether BITFIELD has nothing but GET and OVERFLOW, each with enough arguments.
pub(super) fn only_reads(args: &Args<'_>) -> bool {
    let mut at = 2;
    while let Some(word) = args.get(at) {
        at += match word {
            word if word.eq_ignore_ascii_case(b"GET") => 3,
            word if word.eq_ignore_ascii_case(b"OVERFLOW") => 2,
            _ => return false,
        };
    }
    at == args.len()
}

/// BITFIELD key [GET encoding offset | [OVERFLOW WRAP | SAT | FAIL] SET | INCRBY encoding offset
/// number] ...
pub(super) fn bitfield<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let all = parse(args)?;
    let written = all.iter().filter(|(_, action)| action.writes());
    let bits = written.map(|(field, _)| field.bits().end).max().unwrap_or(0);
    let mut keys = apply.keys()?;
    let mut overlay = Overlay::begin(&keys, args.at(1), bits)?;
    let replies: Vec<_> =
        all.iter().map(|(field, action)| action.run(*field, &mut overlay)).collect();
    overlay.finish(&keys)?.store(&mut keys, args.at(1));
    reply.array(replies.len());
    for response in replies {
        match response {
            Some(number) => reply.integer(number),
            None => reply.null(),
        }
    }
    Ok(())
}

/// `BITFIELD_RO` key [GET encoding offset ...].
pub(super) fn bitfield_ro<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let all = parse(args)?;
    if all.iter().any(|(_, action)| action.writes()) {
        return Err("ERR BITFIELD_RO only supports the GET subcommand".into());
    }
    let text = view.look_text(args.at(1))?.unwrap_or(Text::Whole(&[]));
    view.afford(all.len())?;
    reply.array(all.len());
    for (field, _) in all {
        reply.integer(field.number(read_bits(field.bits(), |at| text.byte(at))));
    }
    Ok(())
}
