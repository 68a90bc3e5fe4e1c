//! Points on the Earth and their distances, for GEO fields and for the GEO commands.
//!
//! Sines and roots come from `libm`, so all replicas compute the same bits. The formulas have the
//! order of operations of Redis, because the last digit decides about a point at an edge.
//! GEOSEARCHSTORE stores distances, so that order is part of the format of the log.

use core::f64::consts::PI;
use core::ops::{Range, RangeInclusive};

use libm::{asin, cos, sin, sqrt};

use crate::error::{Error, invalid};
use crate::words::parse_number;

/// The Earth is a sphere with this radius, in meters.
pub const RADIUS: f64 = 6_372_797.560_856;
/// The factor from degrees to radians.
pub const RADIANS_A_DEGREE: f64 = PI / 180.0;
/// The bits of each coordinate of a stored point. That is exact to less than a meter.
pub const FINEST: u32 = 26;

/// From west to east.
pub const LONGITUDE: Axis = Axis { end: 180.0 };
/// From south to north. The Web Mercator projection ends before the poles.
pub const LATITUDE: Axis = Axis { end: 85.051_128_78 };
/// The same up to the poles.
pub const WHOLE_LATITUDE: Axis = Axis { end: 90.0 };

/// The units of distances, with their meters.
const UNITS: [(&str, f64); 4] = [("m", 1.0), ("km", 1000.0), ("ft", 0.3048), ("mi", 1609.34)];
/// The bits of a part of an axis, which may lie behind the last one.
const PART_BITS: u32 = FINEST + 1;

/// The meters in a unit, whose case is ignored.
pub fn meters_in(unit: &[u8]) -> Option<f64> {
    let found = UNITS.iter().find(|(name, _)| unit.eq_ignore_ascii_case(name.as_bytes()));
    found.map(|(_, meters)| *meters)
}

/// The degrees from `-end` to `end`, cut into `2^bits` equal parts.
#[derive(Clone, Copy, Debug)]
pub struct Axis {
    end: f64,
}

impl Axis {
    pub(crate) fn contains(self, degrees: f64) -> bool {
        degrees.abs() <= self.end
    }

    /// The part that some degrees lie in. The end itself lies behind the last part.
    #[expect(clippy::cast_sign_loss, reason = "degrees before the axis are in the first part")]
    pub fn part_of(self, degrees: f64, bits: u32) -> u32 {
        ((degrees + self.end) / (2.0 * self.end) * f64::from(1 << bits)) as u32
    }

    /// The degrees of a part.
    pub fn degrees(self, part: u32, bits: u32) -> Range<f64> {
        let edge = |part: f64| part / f64::from(1 << bits) * (2.0 * self.end) - self.end;
        edge(part.into())..edge(f64::from(part) + 1.0)
    }

    fn middle_of(self, part: u32) -> f64 {
        let Range { start, end } = self.degrees(part, FINEST);
        start.midpoint(end).clamp(-self.end, self.end)
    }
}

/// A point on the Earth.
#[derive(Clone, Copy, Debug, Default)]
pub struct Point {
    /// Degrees east.
    pub longitude: f64,
    /// Degrees north.
    pub latitude: f64,
}

impl Point {
    /// Reads `longitude,latitude`. A space may take the place of the comma, and follow it.
    pub fn parse(text: &[u8]) -> Option<Self> {
        let (longitude, rest) = text.split_at(text.iter().position(|it| b", ".contains(it))?);
        let longitude = parse_number(longitude)?;
        let latitude = parse_number(rest[1..].trim_ascii_start())?;
        Some(Self { longitude, latitude }).filter(|point| point.is_valid())
    }

    /// The middle of two [finest](FINEST) parts of the axes.
    pub fn amid(east: u32, north: u32) -> Self {
        Self { longitude: LONGITUDE.middle_of(east), latitude: LATITUDE.middle_of(north) }
    }

    /// Whether it can be stored.
    pub fn is_valid(self) -> bool {
        LONGITUDE.contains(self.longitude) && LATITUDE.contains(self.latitude)
    }

    /// Meters between the latitudes of two points.
    pub fn north_south_distance(self, other: Self) -> f64 {
        RADIUS * (other.latitude * RADIANS_A_DEGREE - self.latitude * RADIANS_A_DEGREE).abs()
    }

    /// Meters along a great circle, by the haversine formula.
    pub fn distance(self, other: Self) -> f64 {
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

    /// Its parts of the axes as one number. Such codes sort from south to north.
    pub(crate) fn code(self) -> u64 {
        let north = LATITUDE.part_of(self.latitude, FINEST);
        u64::from(north) << PART_BITS | u64::from(LONGITUDE.part_of(self.longitude, FINEST))
    }

    /// The point that a code stands for.
    pub(crate) fn of_code(code: u64) -> Self {
        Self::amid((code % (1 << PART_BITS)) as u32, (code >> PART_BITS) as u32)
    }
}

/// The points within some meters of a center.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Circle {
    pub(crate) center: Point,
    pub(crate) radius: f64,
}

impl Circle {
    /// The circle of a query, whose radius is in some unit.
    pub(crate) fn checked(center: Point, radius: f64, unit: &[u8]) -> Result<Self, Error> {
        let unit = meters_in(unit);
        let unit = unit.ok_or_else(|| invalid!("Invalid GeoFilter unit: use m, km, ft or mi"))?;
        if !(LONGITUDE.contains(center.longitude) && WHOLE_LATITUDE.contains(center.latitude)) {
            return Err(invalid!("Invalid GeoFilter lat/lon: the longitude comes first"));
        }
        if radius.is_nan() || radius <= 0.0 {
            return Err(invalid!("Invalid GeoFilter radius: it must be above 0"));
        }
        Ok(Self { center, radius: radius * unit })
    }

    pub(crate) fn contains(self, point: Point) -> bool {
        self.center.distance(point) <= self.radius
    }

    /// The codes of all points at its latitudes.
    pub(crate) fn codes(self) -> RangeInclusive<u64> {
        let reach = self.radius / RADIUS / RADIANS_A_DEGREE;
        let code = |longitude, latitude: f64| {
            Point { longitude, latitude: latitude.clamp(-LATITUDE.end, LATITUDE.end) }.code()
        };
        let middle = self.center.latitude;
        code(-LONGITUDE.end, middle - reach)..=code(LONGITUDE.end, middle + reach)
    }
}
