//! The values of modules.
//!
//! A body is a [`ModuleId`], then fields that each begin with their kind, then 0. The values that
//! this module reads and writes have one field, which is a string.

use alloc::borrow::Cow;
use alloc::string::String;
use alloc::vec::Vec;

use crate::bytes::Malformed;
use crate::rdb::payload::end_payload;
use crate::rdb::{Payload, Sink, Source, Version, ensure, put_length};

/// The byte that stands in the place of a [`Form`](super::Form) before the value of a module.
pub const MODULE: u8 = 7;
/// The first version with such values.
const SINCE: Version = Version(8);

/// The kinds of fields.
const END: u64 = 0;
const SIGNED: u64 = 1;
const UNSIGNED: u64 = 2;
const FLOAT: u64 = 3;
const DOUBLE: u64 = 4;
const STRING: u64 = 5;

const LETTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
const NAME_LETTERS: u32 = 9;
const LETTER_BITS: u32 = 6;
const ENCODING_BITS: u32 = 10;

/// Names the type of a module, and the version of its encoding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ModuleId(u64);

impl ModuleId {
    /// The id of a name of nine letters. Panics for another name, so it belongs into a constant.
    pub const fn new(name: &str, encoding: u16) -> Self {
        assert!(name.len() == NAME_LETTERS as usize && encoding >> ENCODING_BITS == 0);
        let mut bits = 0;
        let mut at = 0;
        while at < name.len() {
            let mut letter = 0;
            while LETTERS[letter] != name.as_bytes()[at] {
                letter += 1;
            }
            bits = bits << LETTER_BITS | letter as u64;
            at += 1;
        }
        Self(bits << ENCODING_BITS | encoding as u64)
    }

    /// The id that a body begins with, as a length.
    pub fn of_number(number: u64) -> Self {
        Self(number)
    }

    /// The inverse of [`Self::of_number`].
    pub fn number(self) -> u64 {
        self.0
    }

    /// Whether both name the same type.
    pub(crate) fn has_name_of(self, other: Self) -> bool {
        self.0 >> ENCODING_BITS == other.0 >> ENCODING_BITS
    }

    /// The name that TYPE replies with.
    pub fn name(self) -> String {
        let letter = |at| LETTERS[(self.0 >> (ENCODING_BITS + LETTER_BITS * at)) as usize % 64];
        (0..NAME_LETTERS).rev().map(letter).map(char::from).collect()
    }

    /// The version of the encoding.
    pub fn encoding(self) -> u16 {
        self.0 as u16 % (1 << ENCODING_BITS)
    }
}

impl<'a> Source<'a> {
    /// Reads the fields behind a [`ModuleId`], which have to be one string.
    pub fn module_string<S: Sink>(&mut self, sink: &mut S) -> Result<Cow<'a, [u8]>, S::Error> {
        ensure(self.length()? == STRING)?;
        let string = self.string(sink)?;
        ensure(self.length()? == END)?;
        Ok(string)
    }

    /// Passes what modules have attached to a key: a count, and for each a class and fields.
    pub(super) fn skip_attachments(&mut self) -> Result<(), Malformed> {
        for _ in 0..self.length()? {
            self.bytes(4)?;
            loop {
                match self.length()? {
                    END => break,
                    SIGNED | UNSIGNED => self.length().map(drop),
                    FLOAT => self.bytes(4).map(drop),
                    DOUBLE => self.bytes(8).map(drop),
                    STRING => self.skip_string(),
                    _ => Err(Malformed),
                }?;
            }
        }
        Ok(())
    }
}

impl<'a> Payload<'a> {
    /// The id and the fields, if this is the value of a module.
    pub fn module(self) -> Option<(ModuleId, Source<'a>)> {
        id_in(self.value).ok()
    }
}

/// The id at the start of a payload, whose checksum is not checked. `Err` for other values.
pub(crate) fn id_in(payload: &[u8]) -> Result<(ModuleId, Source<'_>), Malformed> {
    let mut source = Source::new(payload);
    ensure(source.byte()? == MODULE)?;
    Ok((ModuleId(source.length()?), source))
}

/// Appends the payload of a module's value that is one string.
pub fn put_module_payload(out: &mut Vec<u8>, id: ModuleId, string: &[u8]) {
    let start = out.len();
    let [before, behind] = module_frame(id, string.len() as u64);
    out.push(MODULE);
    out.extend(before);
    out.extend_from_slice(string);
    out.extend(behind);
    end_payload(out, start, SINCE);
}

/// The bytes of such a body before and behind a string of `len` bytes.
pub fn module_frame(id: ModuleId, len: u64) -> [Vec<u8>; 2] {
    [&[id.0, STRING, len][..], &[END]].map(|numbers| {
        let mut out = Vec::new();
        for number in numbers {
            put_length(&mut out, *number);
        }
        out
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_has_the_bits_that_redis_writes() {
        let id = ModuleId::new("ReJSON-RL", 3);
        assert_eq!(id, ModuleId::of_number(0x45E2_5238_DF91_2C03));
        assert_eq!((id.name().as_str(), id.encoding()), ("ReJSON-RL", 3));
    }
}
