//! Round trips between the regions of a plan: the floor by light, and the one to expect.

use std::collections::BTreeMap;

use lc_policy::{Region, Topology};
use serde::Serialize;

use crate::Plan;
use crate::figures::tenths;

/// A pair of regions, and the time from one to the other and back.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct RoundTrip {
    /// A region.
    pub from: String,
    /// The other one.
    pub to: String,
    /// The way over the globe.
    pub km: f64,
    /// The least by light in fibre.
    pub floor_ms: f64,
    /// The time to expect.
    pub ms: f64,
    /// Where the expected time comes from.
    pub source: Source,
}

/// Where a round trip comes from, the best one first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Source {
    /// The running cluster measured it.
    Cluster,
    /// It was measured between the same places of a cloud.
    Cloud,
    /// Light needs less; real routes are longer.
    Estimate,
}

/// The regions with their round trips.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Distances {
    /// With the expected round trips, estimates among them.
    pub expected: Topology,
    /// With measured round trips only, and the regions in the order in which a cluster has them.
    pub measured: Topology,
    pub round_trips: Vec<RoundTrip>,
    /// For each region the others, the nearest first, with the expected round trip and its floor.
    others: BTreeMap<String, Vec<Other>>,
}

#[derive(Clone, PartialEq, Debug)]
struct Other {
    name: String,
    ms: f64,
    floor_ms: f64,
}

impl Distances {
    pub fn of(plan: &Plan) -> Distances {
        let regions: Vec<Region> = plan.regions.iter().map(located).collect();
        let mut round_trips = Vec::new();
        for (at, to) in plan.regions.iter().enumerate() {
            round_trips.extend(plan.regions[..at].iter().map(|from| round_trip(plan, from, to)));
        }
        let topology = |worst: Source| {
            let known = round_trips.iter().filter(|trip| trip.source <= worst);
            let rtt_ms = known.map(|trip| ((trip.from.clone(), trip.to.clone()), trip.ms)).collect();
            Topology { regions: regions.clone(), rtt_ms, ..Topology::default() }
        };
        let (expected, mut measured) = (topology(Source::Estimate), topology(Source::Cloud));
        measured.regions.sort_by(|one, other| one.name.cmp(&other.name));
        Distances { expected, measured, others: others(&round_trips), round_trips }
    }

    /// The expected round trip; 0 within a region.
    pub fn ms(&self, from: &str, to: &str) -> f64 {
        self.other(from, to).map_or(0.0, |other| other.ms)
    }

    /// The round trip by light; 0 within a region.
    pub fn floor_ms(&self, from: &str, to: &str) -> f64 {
        self.other(from, to).map_or(0.0, |other| other.floor_ms)
    }

    /// The other regions, the nearest first.
    pub fn nearest(&self, from: &str) -> impl Iterator<Item = &str> {
        self.others.get(from).into_iter().flatten().map(|other| other.name.as_str())
    }

    fn other(&self, from: &str, to: &str) -> Option<&Other> {
        self.others.get(from)?.iter().find(|other| other.name == to)
    }
}

fn others(round_trips: &[RoundTrip]) -> BTreeMap<String, Vec<Other>> {
    let mut others: BTreeMap<String, Vec<Other>> = BTreeMap::new();
    for trip in round_trips {
        for (from, to) in [(&trip.from, &trip.to), (&trip.to, &trip.from)] {
            let other = Other { name: to.clone(), ms: trip.ms, floor_ms: trip.floor_ms };
            others.entry(from.clone()).or_default().push(other);
        }
    }
    others.values_mut().for_each(|each| each.sort_by(|one, other| one.ms.total_cmp(&other.ms)));
    others
}

fn located(region: &crate::Region) -> Region {
    let jurisdictions = region.jurisdictions.clone();
    Region { jurisdictions, ..Region::at(&region.name, region.latitude, region.longitude) }
}

fn round_trip(plan: &Plan, from: &crate::Region, to: &crate::Region) -> RoundTrip {
    let (here, there) = (located(from), located(to));
    let km = here.distance_km(&there).unwrap_or_default();
    let floor_ms = here.floor_rtt_ms(&there).unwrap_or_default();
    let of_cluster = plan.cluster.as_ref().and_then(|cluster| cluster.rtt_ms(&from.name, &to.name));
    let of_cloud = from.place.as_ref().zip(to.place.as_ref()).and_then(|(from, to)| from.rtt_ms(to).ok());
    // A round trip that is borrowed from places nearby can be shorter than light needs between the regions themselves.
    let (ms, source) = match (of_cluster, of_cloud.filter(|ms| *ms >= floor_ms)) {
        (Some(ms), _) => (ms, Source::Cluster),
        (None, Some(ms)) => (ms, Source::Cloud),
        (None, None) => (estimate_ms(floor_ms), Source::Estimate),
    };
    let (from, to) = (from.name.clone(), to.name.clone());
    RoundTrip { from, to, km: km.round(), floor_ms: tenths(floor_ms), ms: tenths(ms), source }
}

/// Real routes are 1.2 to 2 times as long as the way over the globe; zones of one city are a millisecond apart.
pub(crate) fn estimate_ms(floor_ms: f64) -> f64 {
    (floor_ms * ROUTE_FACTOR).max(1.0)
}

const ROUTE_FACTOR: f64 = 1.6;

#[cfg(test)]
mod tests {
    use super::{Distances, Source};
    use crate::Plan;

    fn distances(text: &str) -> Distances {
        Distances::of(&Plan::parse(text).expect("a right plan"))
    }

    #[test]
    fn light_needs_one_ms_for_each_100_km_and_back() {
        // Paris to Tokyo, 9,712 km: 2 x 9,712 / 200 km per ms = 97.1 ms. Without a measurement: x 1.6 = 155.4 ms.
        let plan = "[regions.paris]\nlatitude = 48.857\nlongitude = 2.352\nusers = 1\n[regions.tokyo]\nlatitude = 35.68\nlongitude = 139.69\n";
        let trip = &distances(plan).round_trips[0];
        assert!((trip.floor_ms - trip.km / 100.0).abs() < 0.1 && (trip.km - 9712.0).abs() < 15.0, "{trip:?}");
        assert!((trip.ms - trip.floor_ms * 1.6).abs() < 0.2 && trip.source == Source::Estimate, "{trip:?}");
    }

    #[test]
    fn known_places_have_measured_round_trips_and_others_count_as_unmeasured() {
        let plan =
            "[regions.us-east]\nusers = 1\n[regions.eu-west]\n[regions.oslo]\nlatitude = 59.9\nlongitude = 10.7\n";
        let distances = distances(plan);
        let source = |from: &str, to: &str| {
            distances
                .round_trips
                .iter()
                .find(|trip| (trip.from.as_str(), trip.to.as_str()) == (from, to))
                .map(|trip| trip.source)
        };
        assert_eq!(source("us-east", "eu-west"), Some(Source::Cloud));
        assert_eq!(source("eu-west", "oslo"), Some(Source::Estimate));
        assert_eq!((distances.measured.rtt_ms.len(), distances.expected.rtt_ms.len()), (1, 3));
        assert_eq!(distances.nearest("oslo").collect::<Vec<_>>(), ["eu-west", "us-east"]);
    }
}
