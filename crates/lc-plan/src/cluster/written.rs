//! A plan's text for a running cluster, to begin with.

use std::fmt::Write;

use lc_policy::{DEFAULT_TABLE, Home, Placement, Policy, Read, Writers};

use super::Cluster;
use crate::{Error, Place};

impl Cluster {
    /// The plan that the cluster would have been made for: its regions with their present load, and its tables with what their dials say.
    pub fn plan_text(&self) -> Result<String, Error> {
        let mut text = format!(
            "# A plan for a running cluster, as measured by {}. Request rates assume that the measured writes \
             are a tenth of all requests.\n\
             # Replace them with peak-hour rates. `lightcone plan --example` explains every setting.\n\n\
             writes_percent = 10\n",
            self.asked
        );
        for region in &self.regions {
            let requests = self.writes_per_s.get(&region.name).copied().unwrap_or(0.0) * 10.0;
            // Writing to a String cannot fail.
            let _ = write!(
                text,
                "\n[regions.{}]\nrequests_per_s = {}\n{}",
                region.name,
                requests.round(),
                location(region)?
            );
            if !region.jurisdictions.is_empty() {
                let _ = writeln!(text, "jurisdictions = {:?}", region.jurisdictions);
            }
        }
        let is_used =
            |name: &str| name != DEFAULT_TABLE || self.sizes.get(name).is_some_and(|(records, _)| *records > 0);
        for (name, policy) in self.tables.iter().filter(|(name, _)| self.tables.len() == 1 || is_used(name)) {
            let _ = write!(text, "\n[tables.{}]\n{}", toml_key(name), wishes(policy, self.regions.len()));
            if let Some(&(records, bytes)) = self.sizes.get(name) {
                text += &self.size_text(records, bytes);
            }
        }
        if let Some(ttl_s) = self.dns_ttl_s {
            let _ = write!(text, "\n[figures]\ndns_ttl_s = {ttl_s}\n");
        }
        Ok(text)
    }

    /// The planner takes a record for the unit of a write. A table of large collections is written an element at a
    /// time, so it counts as many records of the measured size of a write.
    fn size_text(&self, records: u64, bytes: u64) -> String {
        let Some(each) = bytes.checked_div(records) else { return "records = 0\n".to_owned() };
        match self.entry_bytes.map(|bytes| bytes.ceil().max(1.0) as u64).filter(|write| each > write * COLLECTION_MIN) {
            Some(write) => format!(
                "# {records} keys of {each} bytes, counted in pieces of the size of an average write\n\
                 records = {}\nvalue_bytes = {write}\n",
                bytes / write
            ),
            None => format!("records = {records}\nvalue_bytes = {}\n", each.max(1)),
        }
    }
}

/// A dot in a bare key would start a nested section.
fn toml_key(name: &str) -> String {
    if name.contains('.') { format!("{name:?}") } else { name.to_owned() }
}

/// Coordinates, unless the region's name says them.
fn location(region: &lc_policy::Region) -> Result<String, Error> {
    let near = |place: &Place| region.distance_km(&place.located()).is_none_or(|km| km < NEAR_KM);
    if Place::of_region(&region.name).is_ok_and(|place| near(&place)) {
        return Ok(String::new());
    }
    match region.latitude.zip(region.longitude) {
        Some((latitude, longitude)) => Ok(format!("latitude = {latitude}\nlongitude = {longitude}\n")),
        None => Err(Error::Whole(format!(
            "the location of region '{}' is unknown; set latitude and longitude in the node.toml of its nodes",
            region.name
        ))),
    }
}

/// The wishes that a table's dials fulfil.
fn wishes(policy: &Policy, regions: usize) -> String {
    let mut text = String::new();
    let home = match &policy.writers {
        Writers::Home(Home::Region(home)) => format!("written_from = \"one-region\"\nhome = \"{home}\"\n"),
        Writers::Home(Home::Segment(_)) => "written_from = \"own-region\"\n".to_owned(),
        Writers::Home(_) => "written_from = \"one-region\"\n".to_owned(),
        Writers::Any => String::new(),
    };
    text += &home;
    if policy.consensus {
        text += "exact = true\n";
    }
    if let Placement::Regions(names) = &policy.placement {
        // Writing to a String cannot fail.
        let _ = writeln!(text, "stays_in = {names:?}");
    }
    let holders = if let Placement::Regions(names) = &policy.placement { names.len() } else { regions };
    let overlaps =
        matches!(policy.read, Read::Quorum(2..)) && policy.ack.needed(holders) + policy.read.answers() > holders;
    if policy.read == Read::Strong || overlaps {
        text += "read_latest = true\n";
    }
    // Records that lie in several regions are to outlive one of them.
    match (holders, policy.ack.needed(holders)) {
        (0 | 1, _) => {}
        (_, 0 | 1) => text += "may_lose_s = 1\n",
        _ => text += "may_lose_s = 0\n",
    }
    text
}

/// Records that are this many times larger than an average write count as collections.
const COLLECTION_MIN: u64 = 10;
/// Coordinates of the same city differ by less.
const NEAR_KM: f64 = 100.0;
