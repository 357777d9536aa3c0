//! The places of known regions, and the round trips that were measured between them.

mod clouds;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use lc_policy::{Region, suggestion};
use serde::Deserialize;

use crate::Error;

/// A region, and the place in the table of measurements that it stands for.
#[derive(Clone, PartialEq, Debug)]
pub struct Place {
    /// The region's name, as given by the user.
    pub region: String,
    /// The place's name in the table, or the region's own location if no measured place is near it.
    pub measured_at: String,
    /// Degrees north.
    pub latitude: f64,
    /// Degrees east.
    pub longitude: f64,
}

impl Place {
    /// The place of a region, by its name at AWS, Google Cloud or Azure, or by a short name such as `eu-west`.
    pub fn of_region(region: &str) -> Result<Place, Error> {
        if let Some(place) = Place::of_cloud_region(region) {
            return Ok(place);
        }
        let short = SHORT_NAMES.iter().find(|(name, _)| *name == region).map(|(_, place)| *place);
        let known =
            COORDINATES.values().find(|place| Some(place.name.as_str()) == short || dashed(&place.name) == region);
        let known = known.or_else(|| COORDINATES.get(region));
        match known {
            Some(place) if MEASURED.knows(&place.name) => Ok(Place {
                region: region.to_owned(),
                measured_at: place.name.clone(),
                latitude: place.latitude,
                longitude: place.longitude,
            }),
            _ => {
                let names = region_names();
                let suggestion = suggestion(region, names.iter().map(String::as_str));
                Err(Error::UnknownRegion { name: region.to_owned(), suggestion, names: listed_names() })
            }
        }
    }

    /// A region of AWS or Google Cloud borrows the round trips of the nearest measured place, if one is close.
    fn of_cloud_region(region: &str) -> Option<Place> {
        let &(location, latitude, longitude, _) =
            clouds::LOCATIONS.iter().find(|(.., names)| names.contains(&region))?;
        let here = Region::at(region, latitude, longitude);
        let measured = COORDINATES.values().filter(|place| MEASURED.knows(&place.name));
        let distances = measured
            .filter_map(|place| Some((here.distance_km(&Region::at("", place.latitude, place.longitude))?, place)));
        let nearest =
            distances.filter(|(km, _)| *km < BORROWS_WITHIN_KM).min_by(|one, other| one.0.total_cmp(&other.0));
        let measured_at = nearest.map_or(location, |(_, place)| &place.name).to_owned();
        Some(Place { region: region.to_owned(), measured_at, latitude, longitude })
    }

    /// The measured round trip to another place, or else an estimate from the distance, ms.
    pub fn expected_rtt_ms(&self, other: &Place) -> f64 {
        self.rtt_ms(other).unwrap_or_else(|_| crate::distances::estimate_ms(self.floor_ms(other)))
    }

    /// The measured round trip to another place, ms; the average of both directions.
    pub fn rtt_ms(&self, other: &Place) -> Result<f64, Error> {
        let unknown = || Error::Unmeasured { from: self.measured_at.clone(), to: other.measured_at.clone() };
        MEASURED.rtt_ms(&self.measured_at, &other.measured_at).ok_or_else(unknown)
    }

    /// The round trip of light in fibre along the great circle, ms.
    pub fn floor_ms(&self, other: &Place) -> f64 {
        self.located().floor_rtt_ms(&other.located()).expect("every known place has its coordinates")
    }

    /// The region with its coordinates.
    pub fn located(&self) -> Region {
        Region::at(&self.region, self.latitude, self.longitude)
    }
}

/// The names of regions, the short ones first.
pub fn region_names() -> Vec<String> {
    let table =
        COORDINATES.values().map(|place| &place.name).filter(|name| MEASURED.knows(name)).map(|name| dashed(name));
    SHORT_NAMES
        .iter()
        .map(|(name, _)| (*name).to_owned())
        .chain(table)
        .chain(clouds::names().map(str::to_owned))
        .collect()
}

/// The known names, for a message.
pub(crate) fn listed_names() -> String {
    let short: Vec<&str> = SHORT_NAMES.iter().map(|(name, _)| *name).collect();
    format!("{}, or a region of AWS (eu-west-1), Google Cloud (europe-west4) or Azure (westeurope)", short.join(", "))
}

/// This distance changes a round trip by about 5 ms.
const BORROWS_WITHIN_KM: f64 = 300.0;

fn dashed(name: &str) -> String {
    name.to_ascii_lowercase().replace(' ', "-")
}

#[derive(Deserialize)]
struct Coordinates {
    #[serde(rename = "displayName")]
    name: String,
    #[serde(rename = "lat")]
    latitude: f64,
    #[serde(rename = "lon")]
    longitude: f64,
}

/// Round trips by source and destination.
struct Measured(BTreeMap<(String, String), f64>);

impl Measured {
    /// Parses a table with sources as rows and destinations as columns; empty cells are unknown.
    fn parse(text: &str) -> Measured {
        let mut lines = text.lines().map(|line| line.trim_start_matches('\u{feff}').split(',').map(str::trim));
        let columns: Vec<&str> = lines.next().into_iter().flatten().skip(1).collect();
        let mut measured = BTreeMap::new();
        for mut row in lines {
            let Some(from) = row.next() else { continue };
            for (to, cell) in columns.iter().zip(row) {
                if let Ok(rtt_ms) = cell.parse() {
                    measured.insert((from.to_owned(), (*to).to_owned()), rtt_ms);
                }
            }
        }
        Measured(measured)
    }

    fn knows(&self, name: &str) -> bool {
        self.0.keys().any(|(from, to)| from == name || to == name)
    }

    fn rtt_ms(&self, one: &str, other: &str) -> Option<f64> {
        let way = |from: &str, to: &str| self.0.get(&(from.to_owned(), to.to_owned())).copied();
        match (way(one, other), way(other, one)) {
            (Some(there), Some(back)) => Some((there + back) / 2.0),
            (there, back) => there.or(back),
        }
    }
}

static MEASURED: LazyLock<Measured> =
    LazyLock::new(|| Measured::parse(include_str!("../data/azure-inter-region-rtt-ms.csv")));

static COORDINATES: LazyLock<BTreeMap<String, Coordinates>> = LazyLock::new(|| {
    serde_json::from_str(include_str!("../data/azure-region-coordinates.json"))
        .expect("a test reads the file that is built in")
});

/// Short names, by continent; the names in the table work as well.
const SHORT_NAMES: &[(&str, &str)] = &[
    ("us-east", "East US"),
    ("us-central", "Central US"),
    ("us-north", "North Central US"),
    ("us-south", "South Central US"),
    ("us-west", "West US"),
    ("us-west-3", "West US 3"),
    ("ca-central", "Canada Central"),
    ("mx-central", "Mexico Central"),
    ("sa-east", "Brazil South"),
    ("eu-west", "West Europe"),
    ("eu-north", "Sweden Central"),
    ("eu-central", "Germany West Central"),
    ("ie-north", "North Europe"),
    ("uk-south", "UK South"),
    ("fr-central", "France Central"),
    ("ch-north", "Switzerland North"),
    ("it-north", "Italy North"),
    ("pl-central", "Poland Central"),
    ("no-east", "Norway East"),
    ("il-central", "Israel Central"),
    ("me-central", "UAE North"),
    ("af-south", "South Africa North"),
    ("in-central", "Central India"),
    ("in-south", "South India"),
    ("ap-southeast", "Southeast Asia"),
    ("ap-east", "East Asia"),
    ("ap-northeast", "Japan East"),
    ("jp-west", "Japan West"),
    ("kr-central", "Korea Central"),
    ("au-east", "Australia East"),
    ("nz-north", "New Zealand North"),
];

#[cfg(test)]
mod tests {
    use super::{COORDINATES, Place, SHORT_NAMES, region_names};

    fn place(region: &str) -> Place {
        Place::of_region(region).expect("a known region")
    }

    #[test]
    fn every_name_that_is_listed_is_a_place() {
        assert!(COORDINATES.len() > 50);
        for name in region_names() {
            assert_eq!(place(&name).region, name);
        }
        assert!(SHORT_NAMES.len() > 20);
    }

    #[test]
    fn a_name_of_the_table_works_in_lower_case_with_dashes() {
        assert_eq!(place("west-us-2").measured_at, "West US 2");
        let error = Place::of_region("us-aest").expect_err("a slip").to_string();
        assert!(error.starts_with("no region 'us-aest'; did you mean 'us-east'?\nregions: us-east, "), "{error}");
    }

    #[test]
    fn cloud_regions_have_their_own_location_and_the_round_trips_of_a_place_nearby() {
        for (region, measured_at) in
            [("eu-west-1", "North Europe"), ("asia-northeast1", "Japan East"), ("westeurope", "West Europe")]
        {
            assert_eq!(place(region).measured_at, measured_at);
        }
        let (virginia, calgary) = (place("us-east-1"), place("ca-west-1"));
        assert!((60.0..90.0).contains(&virginia.rtt_ms(&place("eu-west-1")).expect("measured")));
        // No measured place is near Calgary, which is 3,100 km away.
        assert!(virginia.rtt_ms(&calgary).is_err() && (45.0..55.0).contains(&virginia.expected_rtt_ms(&calgary)));
        let names = region_names();
        for name in super::clouds::names() {
            assert_eq!(names.iter().filter(|other| *other == name).count(), 1, "{name} has one meaning");
        }
    }

    #[test]
    fn round_trips_are_those_of_the_table() {
        let (east, west, japan) = (place("us-east"), place("eu-west"), place("ap-northeast"));
        let rtts = [east.rtt_ms(&west), west.rtt_ms(&japan), east.rtt_ms(&japan)].map(|rtt| rtt.expect("measured"));
        for (rtt, (least, most)) in rtts.into_iter().zip([(75.0, 95.0), (210.0, 250.0), (140.0, 175.0)]) {
            assert!((least..most).contains(&rtt), "{rtts:?}");
        }
        assert_eq!(east.rtt_ms(&west).expect("measured"), west.rtt_ms(&east).expect("measured"));
    }

    #[test]
    fn the_floor_is_the_way_over_the_globe_at_the_speed_of_light_in_fibre() {
        // London to Sydney: 16,994 km by the usual formula.
        let floor = place("uk-south").floor_ms(&place("au-east"));
        assert!((169.0..171.0).contains(&floor), "{floor}");
        assert_eq!(place("us-east").floor_ms(&place("us-east")), 0.0);
    }

    #[test]
    fn no_measurement_of_the_short_names_is_faster_than_light() {
        let places: Vec<Place> = SHORT_NAMES.iter().map(|(name, _)| place(name)).collect();
        for one in &places {
            for other in &places {
                if let (true, Ok(rtt)) = (one != other, one.rtt_ms(other)) {
                    // The coordinates are those of a nearby city, hence the margin of a few ms.
                    assert!(
                        rtt + 5.0 > one.floor_ms(other),
                        "{} {} {rtt} {}",
                        one.region,
                        other.region,
                        one.floor_ms(other)
                    );
                }
            }
        }
    }
}
