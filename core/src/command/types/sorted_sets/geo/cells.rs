//! The geohashes that stand for points as scores.

use core::ops::Range;

use driftless_search::globe::{FINEST, LATITUDE, LONGITUDE, Point, WHOLE_LATITUDE};

use crate::store::Score;

/// The middle of the cell that a score names.
pub(super) fn point_at(score: Score) -> Point {
    let hash = (score.number() as i64).cast_unsigned();
    Point::amid(even_bits(hash >> 1), even_bits(hash))
}

/// The standard geohash, whose latitudes reach the poles. Its last letter carries no bits.
pub(super) fn text_of(point: Point) -> [u8; 11] {
    const LETTERS: &[u8; 32] = b"0123456789bcdefghjkmnpqrstuvwxyz";
    let north = WHOLE_LATITUDE.part_of(point.latitude, FINEST);
    let hash = Cell { north, ..Cell::of(point, FINEST) }.hash() >> 2 << 5;
    core::array::from_fn(|at| LETTERS[(hash >> (50 - 5 * at)) as usize % LETTERS.len()])
}

/// A part of each axis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Cell {
    pub(super) east: u32,
    pub(super) north: u32,
    pub(super) bits: u32,
}

impl Cell {
    /// The cell that a point lies in, with this many bits for each coordinate.
    pub(super) fn of(point: Point, bits: u32) -> Self {
        let east = LONGITUDE.part_of(point.longitude, bits);
        Self { east, north: LATITUDE.part_of(point.latitude, bits), bits }
    }

    /// The cell some steps further east and north. Both axes wrap around.
    pub(super) fn moved(self, east: i32, north: i32) -> Self {
        let step = |part: u32, by| match by {
            0 => part,
            _ => part.wrapping_add_signed(by) % (1 << self.bits),
        };
        Self { east: step(self.east, east), north: step(self.north, north), ..self }
    }

    /// The scores of the points within.
    #[expect(clippy::cast_precision_loss, reason = "only the ends of the axes exceed 52 bits")]
    pub(super) fn scores(self) -> Range<Score> {
        let score = |hash: u64| Score::new((hash << (2 * (FINEST - self.bits))) as f64);
        score(self.hash())..score(self.hash() + 1)
    }

    /// The bits of both parts in turns, the longitude first.
    fn hash(self) -> u64 {
        spread(self.east) << 1 | spread(self.north)
    }
}

/// The bits that are in use before and after each step of [`spread`].
const IN_USE: [u64; 6] = [
    0x0000_0000_FFFF_FFFF,
    0x0000_FFFF_0000_FFFF,
    0x00FF_00FF_00FF_00FF,
    0x0F0F_0F0F_0F0F_0F0F,
    0x3333_3333_3333_3333,
    0x5555_5555_5555_5555,
];

/// Puts a zero before each bit.
fn spread(number: u32) -> u64 {
    (0..5).fold(number.into(), |bits, step| (bits | bits << (16 >> step)) & IN_USE[step + 1])
}

/// The inverse of [`spread`].
fn even_bits(bits: u64) -> u32 {
    let gather = |bits: u64, step: usize| (bits | bits >> (16 >> step)) & IN_USE[step];
    (0..5).rev().fold(bits & IN_USE[5], gather) as u32
}
