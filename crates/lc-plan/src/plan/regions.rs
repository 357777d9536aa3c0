//! The regions of a plan.

use lc_policy::suggestion;

use super::{Figures, Region};
use crate::document::{Range, Section};
use crate::{Error, Place, region_names};

/// Reads every region, and the regions that take its load.
pub(super) fn read(section: Option<&Section>, figures: &Figures) -> Result<Vec<Region>, Error> {
    let sections = section.map(Section::sections).transpose()?.unwrap_or_default();
    if sections.is_empty() {
        let missing = "the plan has no regions; add a section such as [regions.us-east] with requests_per_s = 1000";
        return Err(match section {
            Some(section) => Error::at(section.line, missing),
            None => Error::Whole(missing.to_owned()),
        });
    }
    if let Some(further) = sections.get(REGIONS_MAX) {
        return Err(Error::at(further.line, format!("a plan has at most {REGIONS_MAX} regions")));
    }
    let mut regions =
        sections.iter().map(|section| region(section, figures)).collect::<Result<Vec<Region>, Error>>()?;
    for (at, section) in sections.iter().enumerate() {
        regions[at].lost_to = lost_to(section, &regions)?;
    }
    if regions.iter().all(|region| region.requests_per_s == 0.0) && !sections.iter().any(|section| says_load(section)) {
        let missing = "no region has any load; add requests_per_s = 1000, or users = 10000";
        return Err(Error::at(sections[0].line, missing));
    }
    Ok(regions)
}

fn says_load(section: &Section) -> bool {
    ["requests_per_s", "users"].iter().any(|name| matches!(section.number(name, Range::Amount), Ok(Some(_))))
}

fn region(section: &Section, figures: &Figures) -> Result<Region, Error> {
    section.only(REGION)?;
    check_name(section)?;
    let requests = section.number("requests_per_s", Range::Amount)?;
    let users = section.number("users", Range::Amount)?;
    let requests_per_s = match (requests, users) {
        (Some(_), Some(users)) => {
            let both = "users and requests_per_s both set the load; keep one of them";
            return Err(Error::at(users.line, both));
        }
        (Some(requests), None) => requests.value,
        (None, Some(users)) => users.value * figures.requests_per_user_per_s,
        (None, None) => 0.0,
    };
    let (place, latitude, longitude) = location(section)?;
    let jurisdictions = section.words("jurisdictions")?.map(|given| given.value).unwrap_or_default();
    let capacity_per_s = section.number("capacity_per_s", Range::Positive)?.map(|given| given.value);
    let name = section.name.clone();
    Ok(Region { name, latitude, longitude, place, jurisdictions, requests_per_s, capacity_per_s, lost_to: Vec::new() })
}

/// Coordinates of its own go before those of the known region with this name.
fn location(section: &Section) -> Result<(Option<Place>, f64, f64), Error> {
    let latitude = section.number("latitude", Range::Between(-90.0, 90.0))?;
    let longitude = section.number("longitude", Range::Between(-180.0, 180.0))?;
    match (latitude, longitude) {
        (Some(latitude), Some(longitude)) => {
            // The known place's own coordinates, as the console writes them, keep its measured round trips.
            let is_there = |place: &Place| {
                (place.latitude - latitude.value).abs() < 0.1 && (place.longitude - longitude.value).abs() < 0.1
            };
            Ok((Place::of_region(&section.name).ok().filter(is_there), latitude.value, longitude.value))
        }
        (Some(half), None) => Err(Error::at(half.line, "latitude requires longitude")),
        (None, Some(half)) => Err(Error::at(half.line, "longitude requires latitude")),
        (None, None) => {
            let place = Place::of_region(&section.name).map_err(|_| unknown(section))?;
            let (latitude, longitude) = (place.latitude, place.longitude);
            Ok((Some(place), latitude, longitude))
        }
    }
}

fn unknown(section: &Section) -> Error {
    let names = region_names();
    let near = suggestion(&section.name, names.iter().map(String::as_str));
    let what = format!(
        "the location of region '{}' is unknown{near}\nadd latitude and longitude, or use one of: {}",
        section.name,
        crate::places::listed_names()
    );
    Error::at(section.line, what)
}

/// The same rule as for the regions of a cluster, where names stand in certificates.
fn check_name(section: &Section) -> Result<(), Error> {
    let name = &section.name;
    let fits = name.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
        && (1..=NAME_BYTES_MAX).contains(&name.len())
        && !name.starts_with('-')
        && !name.ends_with('-');
    match fits {
        true => Ok(()),
        false => {
            let right = format!("invalid region name '{name}': use at most {NAME_BYTES_MAX} letters, digits and -");
            Err(Error::at(section.line, right))
        }
    }
}

/// Shares of a region's load, as `lost_to = { eu-west = 60, ap-northeast = 40 }`.
fn lost_to(section: &Section, regions: &[Region]) -> Result<Vec<(String, f64)>, Error> {
    let Some(shares) = section.section("lost_to")? else { return Ok(Vec::new()) };
    let others: Vec<&str> =
        regions.iter().map(|region| region.name.as_str()).filter(|name| *name != section.name).collect();
    shares.only(&others)?;
    let share = |name: &&str| Ok(shares.number(name, Range::Percent)?.map(|given| ((*name).to_owned(), given.value)));
    let given = others.iter().filter_map(|name| share(name).transpose()).collect::<Result<Vec<_>, Error>>()?;
    let sum: f64 = given.iter().map(|(_, percent)| percent).sum();
    match (sum - 100.0).abs() < 0.01 {
        true => Ok(given),
        false => Err(Error::at(
            shares.line,
            format!("the shares of lost_to add up to {sum} percent, but must add up to 100"),
        )),
    }
}

const REGION: &[&str] =
    &["requests_per_s", "users", "latitude", "longitude", "jurisdictions", "capacity_per_s", "lost_to"];
/// As many as a cluster can have nodes.
const REGIONS_MAX: usize = 63;
const NAME_BYTES_MAX: usize = 40;
