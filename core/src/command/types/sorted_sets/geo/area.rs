//! Circles and boxes on the Earth, and the cells that cover them.
//!
//! A search looks at the cell of the center and its eight neighbours, in the order of Redis. So
//! unsorted answers and `COUNT ANY` are the same as there.

use alloc::vec::Vec;
use core::ops::Range;

use driftless_search::globe::{FINEST, LATITUDE, LONGITUDE, Point, RADIANS_A_DEGREE, RADIUS};
use libm::{cos, sqrt};

use crate::command::types::sorted_sets::geo::cells::Cell;

/// Half the equator of the Web Mercator projection, in meters.
const HALF_EQUATOR: f64 = 20_037_726.37;
/// Beyond each of these latitudes, cells are so narrow that a search takes larger ones.
const POLAR: [f64; 2] = [66.0, 80.0];
/// The steps east and north to the cells of a search.
const AROUND: [(i32, i32); 9] =
    [(0, 0), (0, 1), (0, -1), (1, 0), (-1, 0), (1, 1), (-1, 1), (1, -1), (-1, -1)];

/// The form of an area, in meters.
#[derive(Clone, Copy, Debug)]
pub(super) enum Shape {
    Circle { radius: f64 },
    Box { width: f64, height: f64 },
}

/// A shape around a point.
#[derive(Clone, Copy, Debug)]
pub(super) struct Area {
    pub(super) center: Point,
    pub(super) shape: Shape,
}

impl Area {
    /// Meters from the center to a point, if that lies within.
    pub(super) fn distance_within(&self, point: Point) -> Option<f64> {
        match self.shape {
            Shape::Circle { radius } => {
                Some(self.center.distance(point)).filter(|it| *it <= radius)
            }
            Shape::Box { width, height } => {
                let abreast = Point { longitude: self.center.longitude, ..point };
                let is_within = point.north_south_distance(self.center) <= height / 2.0
                    && point.distance(abreast) <= width / 2.0;
                is_within.then(|| self.center.distance(point))
            }
        }
    }

    /// Different cells that together cover the area.
    pub(super) fn cells(&self) -> Vec<Cell> {
        let [longitudes, latitudes] = self.bounds();
        // Whether a cell reaches beyond the area in the direction of one of these steps.
        let passes = |cell: Cell, east: i32, north: i32| {
            let passes = |step, own: Range<f64>, area: &Range<f64>| match step {
                1 => own.end > area.end,
                -1 => own.start < area.start,
                _ => false,
            };
            passes(east, LONGITUDE.degrees(cell.east, cell.bits), &longitudes)
                || passes(north, LATITUDE.degrees(cell.north, cell.bits), &latitudes)
        };
        let mut middle = Cell::of(self.center, self.bits());
        let mut sides = AROUND[1..5].iter();
        if middle.bits > 1
            && !sides.all(|&(east, north)| passes(middle.moved(east, north), east, north))
        {
            middle = Cell::of(self.center, middle.bits - 1);
        }
        let mut cells = Vec::new();
        for (east, north) in AROUND {
            let cell = middle.moved(east, north);
            let is_needless = middle.bits > 1 && passes(middle, east, north);
            if !is_needless && !cells.contains(&cell) {
                cells.push(cell);
            }
        }
        cells
    }

    /// The bits of cells that are at least as wide as the area reaches.
    fn bits(&self) -> u32 {
        let mut reach = match self.shape {
            Shape::Circle { radius } => radius,
            Shape::Box { width, height } => sqrt(width * width + height * height) / 2.0,
        };
        if reach == 0.0 {
            return FINEST;
        }
        let mut doublings = 0_u32;
        while reach < HALF_EQUATOR {
            reach *= 2.0;
            doublings += 1;
        }
        let polar = POLAR.iter().filter(|latitude| self.center.latitude.abs() > **latitude);
        doublings.saturating_sub(1 + polar.count() as u32).clamp(1, FINEST)
    }

    /// The longitudes and the latitudes of the area. It is widest on the side of the nearer pole.
    fn bounds(&self) -> [Range<f64>; 2] {
        let Point { longitude, latitude } = self.center;
        let (east, north) = match self.shape {
            Shape::Circle { radius } => (radius, radius),
            Shape::Box { width, height } => (width / 2.0, height / 2.0),
        };
        let north = north / RADIUS / RADIANS_A_DEGREE;
        let widest = (latitude.abs() + north) * RADIANS_A_DEGREE;
        let east = east / RADIUS / cos(widest) / RADIANS_A_DEGREE;
        [longitude - east..longitude + east, latitude - north..latitude + north]
    }
}
