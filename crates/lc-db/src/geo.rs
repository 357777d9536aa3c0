//! Positions as 52-bit geohashes, distances, and the ranges of geohashes that cover an area. The constants are Redis'.

use std::collections::BTreeSet;
use std::f64::consts::FRAC_PI_2;
use std::ops::Range;

use crate::Error;
use crate::arguments::{float, is};

/// In degrees.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) struct Point {
    pub longitude: f64,
    pub latitude: f64,
}

impl Point {
    pub(crate) fn parse(longitude: &[u8], latitude: &[u8]) -> Result<Point, Error> {
        let (longitude, latitude) = (float(longitude)?, float(latitude)?);
        if longitude.abs() > LONGITUDE_MAX || latitude.abs() > LATITUDE_MAX {
            return Err(Error::caller(format!("invalid longitude,latitude pair {longitude:.6},{latitude:.6}")));
        }
        Ok(Point { longitude, latitude })
    }

    /// The centre of a score's cell.
    pub(crate) fn of_score(score: f64) -> Point {
        let centre = |shift: u32, max: f64| {
            let index = (0..32).fold(0, |index, bit| index | (score as u64 >> (2 * bit + shift) & 1) << bit);
            let edge = |index: u64| -max + index as f64 / CELLS * (2.0 * max);
            ((edge(index) + edge(index + 1)) / 2.0).clamp(-max, max)
        };
        Point { longitude: centre(1, LONGITUDE_MAX), latitude: centre(0, LATITUDE_MAX) }
    }

    pub(crate) fn score(self) -> u64 {
        interleave(index(self.longitude, LONGITUDE_MAX), index(self.latitude, LATITUDE_MAX))
    }

    /// The standard geohash, whose latitudes reach the poles. As in Redis, the eleventh character is always 0.
    pub(crate) fn geohash(self) -> Vec<u8> {
        let bits = interleave(index(self.longitude, LONGITUDE_MAX), index(self.latitude, 90.0));
        let digits = (0..10).map(|at| b"0123456789bcdefghjkmnpqrstuvwxyz"[(bits >> (47 - 5 * at) & 31) as usize]);
        digits.chain(*b"0").collect()
    }

    /// The haversine distance, in metres.
    pub(crate) fn distance(self, other: Point) -> f64 {
        let (from, to) = (self.latitude.to_radians(), other.latitude.to_radians());
        let across = ((other.longitude.to_radians() - self.longitude.to_radians()) / 2.0).sin();
        if across == 0.0 {
            return EARTH_RADIUS_M * (to - from).abs();
        }
        let along = ((to - from) / 2.0).sin();
        2.0 * EARTH_RADIUS_M * (along * along + from.cos() * to.cos() * across * across).sqrt().min(1.0).asin()
    }
}

/// In metres.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Shape {
    Circle { radius: f64 },
    Box { width: f64, height: f64 },
}

impl Shape {
    pub(crate) fn contains(self, centre: Point, point: Point) -> bool {
        match self {
            Shape::Circle { radius } => centre.distance(point) <= radius,
            Shape::Box { width, height } => {
                let corner = Point { longitude: centre.longitude, latitude: point.latitude };
                corner.distance(centre) <= height / 2.0 && corner.distance(point) <= width / 2.0
            }
        }
    }

    /// Ascending ranges of scores that contain every point of the shape, also across the date line and the poles.
    pub(crate) fn cover(self, centre: Point) -> Vec<Range<u64>> {
        let (across, along) = match self {
            Shape::Circle { radius } => (radius, radius),
            Shape::Box { width, height } => (width / 2.0, height / 2.0),
        };
        let reach = (along / EARTH_RADIUS_M).to_degrees() + MARGIN;
        let (south, north) =
            ((centre.latitude - reach).max(-LATITUDE_MAX), (centre.latitude + reach).min(LATITUDE_MAX));
        // By the haversine formula, the longitudes differ most at the latitude that is nearest to a pole.
        let sine = (across / EARTH_RADIUS_M / 2.0).min(FRAC_PI_2).sin() / north.max(-south).to_radians().cos();
        let reach = 2.0 * sine.min(1.0).asin().to_degrees() + MARGIN;
        let turns = [-360.0, 0.0, 360.0].map(|turn| (centre.longitude + turn - reach, centre.longitude + turn + reach));
        let columns = turns.into_iter().filter(|(west, east)| *west <= LONGITUDE_MAX && *east >= -LONGITUDE_MAX);
        let columns: Vec<_> = columns.map(|(west, east)| [west, east].map(|it| index(it, LONGITUDE_MAX))).collect();
        let rows = [south, north].map(|latitude| index(latitude, LATITUDE_MAX));
        let fits =
            |shift: u32| columns.iter().chain([&rows]).all(|[from, to]| (to >> shift) - (from >> shift) < SIDE_MAX);
        let shift = (0..STEPS).find(|shift| fits(*shift)).unwrap_or(STEPS);
        let coarse = |[from, to]: [u64; 2]| from >> shift..=to >> shift;
        let columns = columns.iter().copied().flat_map(coarse);
        let cells: BTreeSet<u64> = columns.flat_map(|x| coarse(rows).map(move |y| interleave(x, y))).collect();
        let cells: Vec<u64> = cells.into_iter().collect();
        let runs = cells.chunk_by(|one, next| one + 1 == *next);
        runs.map(|run| run[0] << (2 * shift)..(run[0] + run.len() as u64) << (2 * shift)).collect()
    }
}

/// The metres in a unit.
pub(crate) fn unit(text: &[u8]) -> Result<f64, Error> {
    let units = [("m", 1.0), ("km", 1000.0), ("ft", 0.3048), ("mi", 1609.34)];
    let found = units.into_iter().find(|(name, _)| is(text, name));
    found.map(|(_, metres)| metres).ok_or(Error::caller("unsupported unit provided. please use M, KM, FT, MI"))
}

/// The column or row of a coordinate in `-max..=max`.
fn index(degrees: f64, max: f64) -> u64 {
    ((degrees.clamp(-max, max) + max) / (2.0 * max) * CELLS) as u64
}

fn interleave(column: u64, row: u64) -> u64 {
    (0..=STEPS).fold(0, |bits, bit| bits | (column >> bit & 1) << (2 * bit + 1) | (row >> bit & 1) << (2 * bit))
}

const STEPS: u32 = 26;
const CELLS: f64 = (1u64 << STEPS) as f64;
const LONGITUDE_MAX: f64 = 180.0;
/// The limit of the Web Mercator projection.
const LATITUDE_MAX: f64 = 85.051_128_78;
const EARTH_RADIUS_M: f64 = 6_372_797.560_856;
/// In degrees: more than any rounding error.
const MARGIN: f64 = 1e-6;
/// Cells along each side of a cover. More cells mean more seeks, and fewer members outside the shape.
const SIDE_MAX: u64 = 4;
