//! Points on Earth and the distances between them.

use serde::{Deserialize, Serialize};

/// A point on Earth.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub struct Location {
    /// Degrees north.
    pub latitude: f64,
    /// Degrees east.
    pub longitude: f64,
}

impl Location {
    /// The great-circle distance to `other`.
    pub fn distance_km(self, other: Location) -> f64 {
        let point = |at: Location| lc_policy::Region::at("", at.latitude, at.longitude);
        point(self).distance_km(&point(other)).unwrap_or(f64::INFINITY)
    }

    /// Whether both numbers are within their ranges.
    pub fn is_valid(self) -> bool {
        self.latitude.abs() <= 90.0 && self.longitude.abs() <= 180.0
    }
}
