//! Points on the Earth, and the geohashes that stand for them as scores.
//!
//! Sines and roots come from `libm`, so all replicas compute the same bits. The formulas have the
//! order of operations of Redis, because the last digit decides about a point at an edge.

use core::f64::consts::PI;
use core::ops::Range;

use libm::{asin, cos, sin, sqrt};

use crate::store::Score;

/// The Earth is a sphere with this radius, in meters.
pub(super) const RADIUS: f64 = 6_372_797.560_856;
pub(super) const RADIANS_A_DEGREE: f64 = PI / 180.0;
/// The bits of each coordinate in a score.
pub(super) const FINEST: u32 = 26;

pub(super) const LONGITUDE: Axis = Axis { end: 180.0 };
/// The Web Mercator projection ends before the poles.
pub(super) const LATITUDE: Axis = Axis { end: 85.051_128_78 };

/// The degrees from `-end` to `end`, cut into `2^bits` equal parts.
#[derive(Clone, Copy, Debug)]
pub(super) struct Axis {
    end: f64,
}

impl Axis {
    fn contains(self, degrees: f64) -> bool {
        degrees.abs() <= self.end
    }

    /// The part that some degrees lie in. The end itself lies behind the last part.
    #[expect(clippy::cast_sign_loss, reason = "the degrees are on the axis")]
    fn part_of(self, degrees: f64, bits: u32) -> u32 {
        ((degrees + self.end) / (2.0 * self.end) * f64::from(1 << bits)) as u32
    }

    /// The degrees of a part.
    pub(super) fn degrees(self, part: u32, bits: u32) -> Range<f64> {
        let edge = |part: f64| part / f64::from(1 << bits) * (2.0 * self.end) - self.end;
        edge(part.into())..edge(f64::from(part) + 1.0)
    }

    fn middle_of(self, part: u32) -> f64 {
        let Range { start, end } = self.degrees(part, FINEST);
        start.midpoint(end).clamp(-self.end, self.end)
    }
}

/// A point, in degrees.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Point {
    pub(super) longitude: f64,
    pub(super) latitude: f64,
}

impl Point {
    /// The middle of the cell that a score names.
    pub(super) fn of(score: Score) -> Self {
        let hash = (score.number() as i64).cast_unsigned();
        let east = even_bits(hash >> 1);
        let north = even_bits(hash);
        Self { longitude: LONGITUDE.middle_of(east), latitude: LATITUDE.middle_of(north) }
    }

    /// Whether a score can stand for it.
    pub(super) fn is_valid(self) -> bool {
        LONGITUDE.contains(self.longitude) && LATITUDE.contains(self.latitude)
    }

    /// The cell that it lies in, with this many bits for each coordinate.
    pub(super) fn cell(self, bits: u32) -> Cell {
        let east = LONGITUDE.part_of(self.longitude, bits);
        Cell { east, north: LATITUDE.part_of(self.latitude, bits), bits }
    }

    /// The standard geohash, whose latitudes reach the poles. Its last letter carries no bits.
    pub(super) fn to_text(self) -> [u8; 11] {
        const LETTERS: &[u8; 32] = b"0123456789bcdefghjkmnpqrstuvwxyz";
        let north = Axis { end: 90.0 }.part_of(self.latitude, FINEST);
        let hash = Cell { north, ..self.cell(FINEST) }.hash() >> 2 << 5;
        core::array::from_fn(|at| LETTERS[(hash >> (50 - 5 * at)) as usize % LETTERS.len()])
    }

    /// Meters between the latitudes of two points.
    pub(super) fn north_south_distance(self, other: Self) -> f64 {
        RADIUS * (other.latitude * RADIANS_A_DEGREE - self.latitude * RADIANS_A_DEGREE).abs()
    }

    /// Meters along a great circle, by the haversine formula.
    pub(super) fn distance(self, other: Self) -> f64 {
        let [east, other_east, north, other_north] =
            [self.longitude, other.longitude, self.latitude, other.latitude]
                .map(|degrees| degrees * RADIANS_A_DEGREE);
        let across = sin((other_east - east) / 2.0);
        if across == 0.0 {
            return self.north_south_distance(other);
        }
        let along = sin((other_north - north) / 2.0);
        let haversine = along * along + cos(north) * cos(other_north) * across * across;
        2.0 * RADIUS * asin(sqrt(haversine).min(1.0))
    }
}

/// A part of each axis.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Cell {
    pub(super) east: u32,
    pub(super) north: u32,
    pub(super) bits: u32,
}

impl Cell {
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
