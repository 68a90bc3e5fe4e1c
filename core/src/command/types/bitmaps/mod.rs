//! Strings as bitmaps: SETBIT, BITCOUNT and their relatives. Bit 0 is the highest bit of the first
//! byte, and all bits beyond the end are 0.

mod combine;
mod fields;
mod overlay;

use core::ops::Range;

use crate::command::cost::Growth;
use crate::command::eventual::{Merging, Reason};
use crate::command::run::{Apply, Done, Run, View};
use crate::command::spec::access::{ACCESS, OW, RO, RW, UPDATE};
use crate::command::spec::category::BITMAP;
use crate::command::spec::flag::{DENYOOM, FAST, READONLY, WRITE};
use crate::command::spec::{Argument, CHANGE, KEY, KeySpec, Spec, TAKE};
use crate::command::texts;
use crate::command::types::bitmaps::overlay::Overlay;
use crate::command::types::numbers::{integer, length, parse_integer};
use crate::command::types::strings::STEP_BYTES;
use crate::command::types::substrings::LONGEST;
use crate::resp::{Args, Reply};
use crate::ring::Level;
use crate::store::Text;

const fn bitmap(name: &'static str, arity: i8, run: Run, flags: u32) -> Spec {
    Spec::new(name, arity, run, flags).categories(BITMAP).level(Level::FURTHER_COMMANDS)
}

const OFFSET: Argument = Argument::integer("offset");
const START: Argument = Argument::integer("start");
const END: Argument = Argument::integer("end");
const UNIT: Argument =
    Argument::one_of("unit", &[Argument::word("byte", "BYTE"), Argument::word("bit", "BIT")])
        .optional();
const LINEAR: &str = "O(N) where N is the number of bytes.";

/// The rows, by name.
pub(in crate::command) const ROWS: &[Spec] = &[
    bitmap("bitcount", -2, Run::Read(bitcount), READONLY)
        .keys(TAKE)
        .docs("bitmap", "2.6.0", "Counts the set bits of a string.", LINEAR)
        .arguments(&[KEY, Argument::block("range", &[START, END, UNIT]).optional()]),
    bitmap("bitfield", -2, Run::Write(fields::bitfield), WRITE | DENYOOM)
        .growing(Growth::Claimed)
        .merges(Merging::Varies(|args| {
            if fields::only_reads(args) { Merging::Nothing } else { WITHIN_A_STRING }
        }))
        .event("setbit")
        .keys(&[KeySpec::one(1, RW | ACCESS | UPDATE)
            .varies(
                |args| if fields::only_reads(args) { RO | ACCESS } else { RW | ACCESS | UPDATE },
            )
            .notes("It changes the key only with SET or INCRBY")])
        .docs("bitmap", "3.2.0", "Reads, sets and increments integers within a string.", EACH)
        .arguments(&[KEY, fields::OPERATIONS]),
    bitmap("bitfield_ro", -2, Run::Read(fields::bitfield_ro), READONLY | FAST)
        .keys(TAKE)
        .docs("bitmap", "6.0.0", "Reads integers within a string.", EACH)
        .arguments(&[KEY, fields::GET.optional().multiple()]),
    bitmap("bitop", -4, Run::Write(combine::bitop), WRITE | DENYOOM)
        .amplifying()
        .merges(Merging::Refused(Reason::Copies))
        .event("set")
        .keys(&[KeySpec::one(2, OW | UPDATE), KeySpec::rest(3, 1, RO | ACCESS)])
        .docs("bitmap", "2.6.0", "Combines strings bit by bit, and stores the result.", LINEAR)
        .arguments(&[
            combine::OPERATION,
            Argument::key("destkey", 0),
            Argument::key("key", 1).multiple(),
        ]),
    bitmap("bitpos", -3, Run::Read(bitpos), READONLY)
        .keys(TAKE)
        .docs("bitmap", "2.8.7", "Finds the first set or clear bit of a string.", LINEAR)
        .arguments(&[
            KEY,
            Argument::integer("bit"),
            Argument::block(
                "range",
                &[START, Argument::block("end-unit-block", &[END, UNIT]).optional()],
            )
            .optional(),
        ]),
    bitmap("getbit", 3, Run::Read(getbit), READONLY | FAST)
        .keys(TAKE)
        .docs("bitmap", "2.2.0", "Returns a bit of a string.", "O(1)")
        .arguments(&[KEY, OFFSET]),
    bitmap("setbit", 4, Run::Write(setbit), WRITE | DENYOOM)
        .growing(Growth::Claimed)
        .merges(WITHIN_A_STRING)
        .keys(CHANGE)
        .docs(
            "bitmap",
            "2.2.0",
            "Sets or clears a bit of a string, and returns the old bit.",
            "O(1)",
        )
        .arguments(&[KEY, OFFSET, Argument::integer("bit")]),
];

const EACH: &str = "O(1) for each integer.";
const WITHIN_A_STRING: Merging = Merging::Refused(Reason::Accumulates);

/// The offset of a bit, unless it is none or lies beyond the longest string.
fn offset(number: Option<i64>) -> Result<u64, &'static str> {
    let offset = number.and_then(|number| u64::try_from(number).ok());
    let offset = offset.filter(|offset| offset / 8 < LONGEST as u64);
    offset.ok_or("ERR bit offset is not an integer or out of range")
}

/// The number in up to 64 bits of a string. `byte` returns the byte at a place.
fn read_bits(bits: Range<u64>, byte: impl Fn(usize) -> u8) -> u64 {
    let all = bytes_of(&bits).fold(0, |all, at| all << 8 | u128::from(byte(at)));
    (all >> bits_behind(&bits) & mask(&bits)) as u64
}

/// The places of the bytes that hold some bits.
fn bytes_of(bits: &Range<u64>) -> Range<usize> {
    (bits.start / 8) as usize..bits.end.div_ceil(8) as usize
}

/// The number of further bits in the last of these bytes.
fn bits_behind(bits: &Range<u64>) -> u64 {
    bits.end.next_multiple_of(8) - bits.end
}

/// As many ones as there are bits.
fn mask(bits: &Range<u64>) -> u128 {
    (1 << (bits.end - bits.start)) - 1
}

/// GETBIT key offset.
fn getbit<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let at = offset(parse_integer(args.at(2)))?;
    let text = view.look_text(args.at(1))?;
    reply.count(text.map_or(0, |text| read_bits(at..at + 1, |at| text.byte(at))));
    Ok(())
}

/// SETBIT key offset bit.
fn setbit<'a>(args: &Args<'a>, apply: Apply<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let at = offset(parse_integer(args.at(2)))?;
    let bit = match args.at(3) {
        b"0" => 0,
        b"1" => 1,
        _ => return Err("ERR bit is not an integer or out of range".into()),
    };
    let mut keys = apply.keys()?;
    let mut overlay = Overlay::begin(&keys, args.at(1), at + 1)?;
    let old = overlay.read(at..at + 1);
    overlay.write(at..at + 1, bit);
    overlay.finish(&keys)?.store(&mut keys, args.at(1));
    reply.count(old);
    Ok(())
}

/// The part of a string that BITCOUNT and BITPOS look at.
#[derive(Clone, Copy, Debug)]
struct Window {
    /// Both ends are included. Numbers below zero count from the end of the string.
    first: i64,
    last: i64,
    /// The bits that each number counts: 8 or 1.
    unit: i64,
}

impl Window {
    const WHOLE: Self = Self { first: 0, last: -1, unit: 8 };

    fn unit(word: Option<&[u8]>) -> Result<i64, &'static str> {
        match word {
            Some(word) if word.eq_ignore_ascii_case(b"BIT") => Ok(1),
            Some(word) if !word.eq_ignore_ascii_case(b"BYTE") => Err(texts::SYNTAX),
            _ => Ok(8),
        }
    }

    /// Its bits in a string.
    fn bits(self, text: Text<'_>) -> Range<u64> {
        let len = length(text.len()) * 8 / self.unit;
        let place = |at: i64| if at < 0 { (len + at).max(0) } else { at };
        let end = place(self.last).saturating_add(1).min(len);
        let start = place(self.first).min(end);
        (start * self.unit).cast_unsigned()..(end * self.unit).cast_unsigned()
    }
}

/// BITCOUNT key [start end [BYTE | BIT]].
fn bitcount<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let window = match args.len() {
        2 => Window::WHOLE,
        4 | 5 => {
            let first = integer(args.at(2))?;
            let last = integer(args.at(3))?;
            Window { first, last, unit: Window::unit(args.get(4))? }
        }
        _ => return Err(texts::SYNTAX.into()),
    };
    let text = view.look_text(args.at(1))?.unwrap_or(Text::Whole(&[]));
    let is_reversed = window.last < window.first && window.first < 0;
    let bits = if is_reversed { 0..0 } else { window.bits(text) };
    let bytes = bytes_of(&bits);
    view.afford(bytes.len() / STEP_BYTES)?;
    let all: u64 = text.runs(bytes.start, bytes.end).map(|(_, run)| count_ones(run)).sum();
    let outside = [bytes.start as u64 * 8..bits.start, bits.end..bytes.end as u64 * 8];
    let ones = outside.map(|bits| read_bits(bits, |at| text.byte(at)).count_ones());
    reply.count(all - u64::from(ones[0] + ones[1]));
    Ok(())
}

/// Not every processor counts bits by itself. So adders first turn seven words into three, whose
/// bits count once, twice and four times (Harley and Seal).
fn count_ones(bytes: &[u8]) -> u64 {
    let add = |a: u64, b: u64, c: u64| (a ^ b ^ c, a & b | (a ^ b) & c);
    let words = bytes.as_chunks().0;
    let len = words.len() / 7;
    let parts: [_; 7] = core::array::from_fn(|part| &words[part * len..][..len]);
    let of_seven = |at: usize| {
        let word = |part: usize| u64::from_ne_bytes(parts[part][at]);
        let (first, first_carry) = add(word(0), word(1), word(2));
        let (second, second_carry) = add(word(3), word(4), word(5));
        let (ones, carry) = add(first, second, word(6));
        let (twos, fours) = add(first_carry, second_carry, carry);
        let [ones, twos, fours] = [ones, twos, fours].map(|bits| u64::from(bits.count_ones()));
        ones + 2 * twos + 4 * fours
    };
    let rest = bytes[7 * 8 * len..].iter().map(|byte| u64::from(byte.count_ones()));
    (0..len).map(of_seven).sum::<u64>() + rest.sum::<u64>()
}

/// BITPOS key bit [start [end [BYTE | BIT]]].
fn bitpos<'a>(args: &Args<'a>, view: &View<'_>, reply: &mut Reply<'_>) -> Done<'a> {
    let is_set = match integer(args.at(2))? {
        0 => false,
        1 => true,
        _ => return Err("ERR The bit argument must be 1 or 0.".into()),
    };
    if args.len() > 6 {
        return Err(texts::SYNTAX.into());
    }
    let first = args.get(3).map_or(Ok(0), integer)?;
    let unit = Window::unit(args.get(5))?;
    let last = args.get(4).map(integer).transpose()?;
    let Some(text) = view.look_text(args.at(1))? else {
        reply.integer(if is_set { -1 } else { 0 });
        return Ok(());
    };
    let bits = Window { first, last: last.unwrap_or(-1), unit }.bits(text);
    view.afford(bytes_of(&bits).len() / STEP_BYTES)?;
    // Without an end, the search goes on into the zeros behind the string.
    let behind = (!is_set && last.is_none() && !bits.is_empty()).then_some(bits.end);
    reply.integer(find(text, &bits, is_set).or(behind).map_or(-1, u64::cast_signed));
    Ok(())
}

/// The first of some bits that is set, or the first that is clear.
fn find(text: Text<'_>, bits: &Range<u64>, is_set: bool) -> Option<u64> {
    let Range { start, end } = bytes_of(bits);
    let other = if is_set { 0 } else { u8::MAX };
    let search = |(place, chunk): (usize, &[u8])| {
        let candidates = (place as u64..).zip(chunk).filter(|(_, byte)| **byte != other);
        candidates
            .flat_map(|(at, byte)| {
                (0..8)
                    .filter(move |bit| (byte << bit >= 128) == is_set)
                    .map(move |bit| at * 8 + bit)
            })
            .find(|bit| bits.contains(bit))
    };
    if is_set {
        return text.runs(start, end).find_map(search);
    }
    text.placed(start, end).find_map(search)
}
