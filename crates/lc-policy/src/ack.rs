//! The `ack` dial: the disks that hold a write before the client hears OK.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::text::{self, Words};
use crate::{Dial, Error};

/// The `ack` dial. Counts include the region and zone that execute the write. As text: `local`, `zones(2)`, `regions(2)`, `majority`, `all`, `leases`, `in-sync`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Ack {
    /// This node's disk.
    #[default]
    Local,
    /// The disks of nodes in this many zones of the executing region, the executing node's zone among them.
    Zones(u8),
    /// The disks of this many regions, the executing one among them.
    Regions(u8),
    /// More than half of the table's regions.
    Majority,
    /// Every region of the table.
    All,
    /// A majority, and every node that holds a read lease. Those nodes serve strong reads locally.
    Leases,
    /// Every node of the table's regions that [counts](crate::Homes::counts).
    InSync,
}

/// The copies of a write that its client waits for. A greater value protects from more: copies in other regions survive everything that copies in other
/// zones survive.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Copies {
    /// In this many zones of the executing region.
    Zones(usize),
    /// In this many regions.
    Regions(usize),
}

impl Copies {
    /// The disk of the executing node.
    pub const ONE: Copies = Copies::Zones(1);

    /// How many regions must have a copy.
    pub fn regions(self) -> usize {
        if let Copies::Regions(regions) = self { regions } else { 1 }
    }

    /// How many zones or regions have a copy.
    pub fn count(self) -> usize {
        match self {
            Copies::Zones(count) | Copies::Regions(count) => count,
        }
    }
}

impl Ack {
    /// The copies that a table with so many regions asks for, while all nodes count.
    pub fn copies(self, regions: usize) -> Copies {
        match self.needed(regions) {
            0 | 1 if self == Ack::InSync => Copies::Zones(2),
            0 | 1 => Copies::Zones(usize::from(self.zones())),
            needed => Copies::Regions(needed),
        }
    }

    /// How many zones of the executing region must hold the write.
    pub fn zones(self) -> u8 {
        if let Ack::Zones(zones) = self { zones.max(1) } else { 1 }
    }

    /// How many of `regions` must hold the write.
    pub fn needed(self, regions: usize) -> usize {
        match self {
            Ack::Local | Ack::Zones(_) => 1,
            Ack::Regions(count) => usize::from(count),
            Ack::Majority | Ack::Leases => regions / 2 + 1,
            Ack::All | Ack::InSync => regions.max(1),
        }
    }
}

impl fmt::Display for Ack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Ack::Local => f.write_str("local"),
            Ack::Zones(count) => write!(f, "zones({count})"),
            Ack::Regions(count) => write!(f, "regions({count})"),
            Ack::Majority => f.write_str("majority"),
            Ack::All => f.write_str("all"),
            Ack::Leases => f.write_str("leases"),
            Ack::InSync => f.write_str("in-sync"),
        }
    }
}

impl FromStr for Ack {
    type Err = Error;

    fn from_str(text: &str) -> Result<Ack, Error> {
        let words = Words::of(Dial::Ack, text)?;
        match (words.word.as_str(), words.argument) {
            ("local", None) => Ok(Ack::Local),
            ("regions", Some(count)) => words.count(count, ("executing", "region")).map(Ack::Regions),
            ("zones", Some(count)) => words.count(count, ("executing", "zone")).map(Ack::Zones),
            ("majority", None) => Ok(Ack::Majority),
            ("all", None) => Ok(Ack::All),
            ("leases", None) => Ok(Ack::Leases),
            ("in-sync", None) => Ok(Ack::InSync),
            _ => Err(words.unknown(SETTINGS)),
        }
    }
}

/// Every setting, as a person writes it.
const SETTINGS: &[&str] = &["local", "zones(n)", "regions(n)", "majority", "all", "leases", "in-sync"];

impl Serialize for Ack {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Ack {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Ack, D::Error> {
        text::deserialize(deserializer)
    }
}

#[cfg(test)]
mod tests {
    use super::{Ack, Copies};

    #[test]
    fn every_setting_is_read_as_it_is_printed() {
        for ack in [
            Ack::Local,
            Ack::Zones(1),
            Ack::Zones(2),
            Ack::Regions(1),
            Ack::Regions(2),
            Ack::Regions(255),
            Ack::Majority,
            Ack::All,
            Ack::Leases,
            Ack::InSync,
        ] {
            assert_eq!(ack.to_string().parse(), Ok(ack));
        }
        assert_eq!(" Regions( 3 ) ".parse(), Ok(Ack::Regions(3)));
    }

    #[test]
    fn a_wrong_setting_is_told_what_would_be_right() {
        for (text, why) in [
            ("regions(0)", "the executing region counts as one, so the minimum is regions(1)"),
            ("zones(0)", "the executing zone counts as one, so the minimum is zones(1)"),
            ("zones(two)", "must be a whole number of zones, such as zones(2)"),
            (
                "zone(2)",
                "unknown setting; did you mean zones(n)? settings: local, zones(n), regions(n), majority, all, leases, in-sync",
            ),
            ("regions(two)", "must be a whole number of regions, such as regions(2)"),
            ("regions(-1)", "must be a whole number of regions, such as regions(2)"),
            ("regions(300)", "too many regions"),
            ("regions", "write regions(n)"),
            ("regions(2", "a bracket is not closed"),
            ("local(1)", "write local"),
            (
                "majorty",
                "unknown setting; did you mean majority? settings: local, zones(n), regions(n), majority, all, leases, in-sync",
            ),
            (
                "region(2)",
                "unknown setting; did you mean regions(n)? settings: local, zones(n), regions(n), majority, all, leases, in-sync",
            ),
            ("strong", "unknown setting; settings: local, zones(n), regions(n), majority, all, leases, in-sync"),
            ("", "unknown setting; settings: local, zones(n), regions(n), majority, all, leases, in-sync"),
        ] {
            let error = text.parse::<Ack>().expect_err(text).to_string();
            assert_eq!(error, format!("ack={text}: {why}"));
        }
    }

    #[test]
    fn text_from_outside_is_short_and_plain_in_a_message() {
        let error = format!("loc\u{1b}[31m{}", "l".repeat(10_000)).parse::<Ack>().expect_err("no setting").to_string();
        assert!(error.len() < 400 && error.starts_with("ack=loc\u{fffd}[31ml"), "{error}");
    }

    #[test]
    fn what_is_needed_counts_the_executing_region() {
        let needed = |ack: Ack| [1, 2, 3, 4, 5].map(|regions| ack.needed(regions));
        assert_eq!(needed(Ack::Local), [1; 5]);
        assert_eq!(needed(Ack::Regions(2)), [2; 5]);
        assert_eq!(needed(Ack::Majority), [1, 2, 2, 3, 3]);
        assert_eq!(needed(Ack::All), [1, 2, 3, 4, 5]);
        assert_eq!(needed(Ack::Zones(3)), [1; 5]);
    }

    #[test]
    fn copies_in_other_regions_protect_from_more_than_copies_in_other_zones() {
        assert_eq!([Ack::Local, Ack::Regions(1), Ack::All].map(|ack| ack.copies(1)), [Copies::ONE; 3]);
        assert!(Ack::Local.copies(3) < Ack::Zones(2).copies(3) && Ack::Zones(9).copies(3) < Ack::Regions(2).copies(3));
    }
}
