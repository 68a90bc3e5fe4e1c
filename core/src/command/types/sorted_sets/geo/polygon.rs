//! The polygons of BYPOLYGON, an option of Valkey. Their edges are straight in degrees.

use alloc::vec::Vec;

use driftless_search::globe::{FINEST, Point, RADIANS_A_DEGREE};
use libm::{atan2, cos, sin, sqrt};

use crate::command::types::numbers::parse_integer;
use crate::command::types::sorted_sets::geo::cells::Cell;
use crate::command::types::sorted_sets::geo::{Wrong, parse_point};

/// At least three vertices.
#[derive(Clone, Debug)]
pub(super) struct Polygon(Vec<Point>);

impl Polygon {
    /// Reads as many vertices as `count` says.
    pub(super) fn parse(count: &[u8], words: &[&[u8]]) -> Result<Self, Wrong> {
        let count = parse_integer(count).ok_or("ERR invalid number of vertices")?;
        let count = usize::try_from(count).ok().filter(|count| *count >= 3);
        let pairs = count.and_then(|count| words.as_chunks::<2>().0.get(..count));
        let pairs = pairs.ok_or("ERR GEOSEARCH BYPOLYGON must have at least 3 vertices")?;
        pairs
            .iter()
            .map(|[east, north]| parse_point(east, north))
            .collect::<Result<_, _>>()
            .map(Self)
    }

    pub(super) fn vertices(&self) -> usize {
        self.0.len()
    }

    /// The point above the mean of its vertices in space. Distances count from there.
    pub(super) fn center(&self) -> Point {
        let mut sum = [0.0; 3];
        let mut count = 0.0;
        for vertex in &self.0 {
            let [east, north] = [vertex.longitude, vertex.latitude].map(|it| it * RADIANS_A_DEGREE);
            sum[0] += cos(north) * cos(east);
            sum[1] += cos(north) * sin(east);
            sum[2] += sin(north);
            count += 1.0;
        }
        let [x, y, z] = sum.map(|it| it / count);
        let [longitude, latitude] =
            [atan2(y, x), atan2(z, sqrt(x * x + y * y))].map(|it| it / RADIANS_A_DEGREE);
        Point { longitude, latitude }
    }

    /// The smallest cells of which two by two cover it.
    pub(super) fn cells(&self) -> Vec<Cell> {
        let corner = |pick: fn(f64, f64) -> f64| {
            self.0.iter().fold(self.0[0], |corner, it| Point {
                longitude: pick(corner.longitude, it.longitude),
                latitude: pick(corner.latitude, it.latitude),
            })
        };
        let min = corner(f64::min);
        let max = corner(f64::max);
        let mut sizes = (0..=FINEST).rev().map(|bits| (Cell::of(min, bits), Cell::of(max, bits)));
        let fitting =
            sizes.find(|(from, to)| to.east <= from.east + 1 && to.north <= from.north + 1);
        let (from, to) = fitting.expect("without bits, a cell is the whole Earth");
        let column = |east| (from.north..=to.north).map(move |north| Cell { east, north, ..from });
        (from.east..=to.east).flat_map(column).collect()
    }

    /// Whether an odd number of edges lies east of a point.
    pub(super) fn contains(&self, Point { longitude, latitude }: Point) -> bool {
        let crossed = self.0.iter().cycle().skip(1).zip(&self.0).filter(|(from, to)| {
            let east = to.longitude - from.longitude;
            let north = to.latitude - from.latitude;
            (from.latitude > latitude) != (to.latitude > latitude)
                && longitude < east * (latitude - from.latitude) / north + from.longitude
        });
        crossed.count() % 2 == 1
    }
}
