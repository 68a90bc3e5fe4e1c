//! `HyperLogLog`: a string with a header and 16,384 registers, in the two encodings of Redis.
//!
//! The estimate is algorithm 6 of Ertl, <https://arxiv.org/abs/1702.01284>.

use std::collections::BTreeMap;

use super::args::{Args, Parsed, require};
use super::{Bytes, Commands, Expected, Keys, Outcome};

pub(super) const COMMANDS: Commands = &[("pfadd", add), ("pfcount", count), ("pfmerge", merge)];

const REGISTERS: usize = 1 << 14;
const HEADER: usize = 16;
const DENSE_BYTES: usize = HEADER + REGISTERS * 6 / 8;
const MAX_SPARSE: usize = 3_000;

#[derive(Default)]
struct Sketch {
    /// The registers that are not 0.
    registers: BTreeMap<usize, u8>,
    is_dense: bool,
}

impl Sketch {
    /// The union of some keys. `None` if other commands have changed the bytes of one.
    fn of(names: &[Bytes], keys: &Keys<'_>) -> Parsed<Option<Self>> {
        let mut union = Self::default();
        for name in names {
            let Some(bytes) = keys.find::<Bytes>(name)? else { continue };
            let has_header = bytes.len() >= HEADER && bytes.starts_with(b"HYLL");
            let is_sketch =
                has_header && (bytes[4] == 1 || bytes[4] == 0 && bytes.len() == DENSE_BYTES);
            require(is_sketch, "WRONGTYPE Key is not a valid HyperLogLog string value.")?;
            let Some(sketch) = Self::decode(&bytes).filter(|it| it.encode() == bytes) else {
                return Ok(None);
            };
            if union.registers.is_empty() && !union.is_dense {
                union = sketch;
                continue;
            }
            union.is_dense |= sketch.is_dense;
            sketch.registers.into_iter().for_each(|(at, value)| _ = union.raise(at, value));
        }
        Ok(Some(union))
    }

    /// Returns whether the register has changed.
    fn raise(&mut self, at: usize, value: u8) -> bool {
        let rises = value > self.registers.get(&at).copied().unwrap_or(0);
        self.registers.extend(rises.then_some((at, value)));
        rises
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let is_dense = bytes[4] == 0;
        let mut at = 0;
        let mut body = &bytes[HEADER..];
        let mut registers = Vec::new();
        while !body.is_empty() {
            let (values, count, used) = match *body {
                [a, b, c, ..] if is_dense => {
                    let bits = u32::from_le_bytes([a, b, c, 0]);
                    ([0, 6, 12, 18].map(|shift| (bits >> shift & 63) as u8), 4, 3)
                }
                [code @ 0..64, ..] => ([0; 4], usize::from(code) + 1, 1),
                [code @ 64..128, low, ..] => {
                    ([0; 4], usize::from(code - 64) * 256 + usize::from(low) + 1, 2)
                }
                [code @ 128..=255, ..] => ([(code >> 2 & 31) + 1; 4], usize::from(code & 3) + 1, 1),
                _ => return None,
            };
            registers.extend((at..at + count).zip(values).filter(|(_, value)| *value > 0));
            at += count;
            body = &body[used..];
        }
        let is_valid = at == REGISTERS && registers.iter().all(|(_, value)| *value <= 51);
        is_valid.then(|| Self { registers: registers.into_iter().collect(), is_dense })
    }

    /// The header has no valid count, because PFCOUNT stores none.
    fn encode(&self) -> Bytes {
        let header = |encoding| [&b"HYLL"[..], &[encoding], &[0; 10], &[128]].concat();
        let mut bytes = header(1);
        let mut next = 0;
        for (&at, &value) in self.registers.iter().chain([(&REGISTERS, &0)]) {
            match at - next {
                0 => {}
                zeros @ 1..=64 => bytes.push(zeros as u8 - 1),
                zeros => bytes.extend((0x4000 + zeros as u16 - 1).to_be_bytes()),
            }
            let code = 128 | value.saturating_sub(1) << 2;
            match bytes.last_mut() {
                _ if value == 0 => {}
                Some(last) if at == next && at > 0 && (code..code + 3).contains(last) => *last += 1,
                _ => bytes.push(code),
            }
            next = at + 1;
        }
        if !self.is_dense && bytes.len() <= MAX_SPARSE {
            return bytes;
        }
        let mut quads = vec![0_u32; REGISTERS / 4];
        self.registers
            .iter()
            .for_each(|(at, value)| quads[at / 4] |= u32::from(*value) << (at % 4 * 6));
        header(0)
            .into_iter()
            .chain(quads.iter().flat_map(|it| it.to_le_bytes().into_iter().take(3)))
            .collect()
    }

    /// No register gets the highest value with a likely hash, so Ertl's term for those is 0.
    fn estimate(&self) -> i64 {
        let all = f64::from(REGISTERS as u32);
        let mut empty = 1.0 - f64::from(self.registers.len() as u32) / all;
        let mut sigma = empty;
        let mut factor = 1.0;
        for _ in 0..64 {
            empty *= empty;
            sigma += empty * factor;
            factor *= 2.0;
        }
        let sum: f64 = self.registers.values().map(|value| 0.5_f64.powi((*value).into())).sum();
        (0.5 / std::f64::consts::LN_2 * all * all / (sum + all * sigma)).round() as i64
    }
}

/// `MurmurHash64A` with the seed of Redis.
fn hash(element: &[u8]) -> u64 {
    let scale = |number: u64| number.wrapping_mul(0xC6A4_A793_5BD1_E995);
    let mix = |number: u64| scale(number ^ number >> 47);
    let (words, tail) = element.as_chunks();
    let mut hash = 0xADC8_3B19 ^ scale(element.len() as u64);
    for word in words {
        hash = scale(hash ^ mix(scale(u64::from_le_bytes(*word))));
    }
    if !tail.is_empty() {
        hash = scale(hash ^ tail.iter().rfold(0, |sum, byte| sum << 8 | u64::from(*byte)));
    }
    mix(hash) ^ mix(hash) >> 47
}

fn add(mut args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let name = args.words(1)?;
    let Some(mut sketch) = Sketch::of(name, keys)? else { return Ok(keys.unsure()) };
    let mut changes = !keys.has(&name[0]);
    for hash in args.rest().iter().map(|element| hash(element)) {
        let value = (hash >> 14 | 1 << 50).trailing_zeros() + 1;
        changes |= sketch.raise(hash as usize % REGISTERS, value as u8);
    }
    keys.update(&name[0], sketch.encode());
    Ok(Expected::flag(changes))
}

fn count(args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    Ok(Sketch::of(args.rest(), keys)?.map_or(Expected::Any, |it| Expected::Integer(it.estimate())))
}

fn merge(args: Args<'_>, keys: &mut Keys<'_>) -> Outcome {
    let Some(sketch) = Sketch::of(args.rest(), keys)? else { return Ok(keys.unsure()) };
    keys.update(&args.rest()[0], sketch.encode());
    Ok(Expected::OK)
}
