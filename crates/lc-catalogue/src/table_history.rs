//! A table and the kept versions of its dials.

use std::collections::VecDeque;

use lc_policy::{Placement, Policy};
use serde::{Deserialize, Serialize};

use crate::placements::Placed;
use crate::{Command, limits};

/// A declared table, or a dropped one that is still remembered, so that its version numbers continue if it is declared again.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TableHistory {
    name: String,
    /// Never empty; the last version is the current one.
    versions: VecDeque<Version>,
    forgotten: u64,
}

/// One version of a table.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Version {
    /// The version's number, 1 more than that of its predecessor.
    pub version: u64,
    /// The catalogue's version that created this one.
    pub catalogue_version: u64,
    /// The catalogue's version that last changed the placement or the target; 0: placed everywhere since the declaration.
    #[serde(default)]
    pub placement_version: u64,
    /// The dials, with the table's current placement; `None`: the table was dropped.
    pub policy: Option<Policy>,
    /// The placement once every region in this list has the records; `None`: the table is not moving.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub target: Option<Placement>,
    /// When the version was created, Unix ms by the proposer's clock.
    pub at_ms: u64,
    /// The proposer.
    pub actor: String,
    /// The reason for the change. Its length counts towards the history's size limit, on which all releases must agree, so the
    /// notes that the catalogue writes itself must keep their lengths.
    pub note: String,
}

impl TableHistory {
    /// A table with its first version.
    pub(crate) fn new(name: &str, first: Version) -> TableHistory {
        TableHistory { name: name.to_owned(), versions: VecDeque::from([first]), forgotten: 0 }
    }

    /// Each version that has changed some dials or dropped the table, after its predecessor. The oldest comes first.
    pub fn changes_of<T: PartialEq>(&self, dials: fn(&Policy) -> T) -> impl Iterator<Item = (&Version, &Version)> {
        let pairs = self.versions().zip(self.versions().skip(1));
        pairs.filter(move |(old, new)| old.policy.as_ref().map(dials) != new.policy.as_ref().map(dials))
    }

    /// The table's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The table's dials; `None`: the table was dropped.
    pub fn policy(&self) -> Option<&Policy> {
        self.latest().policy.as_ref()
    }

    /// The placement once every region in this list has the records; `None`: the table is not moving.
    pub fn target(&self) -> Option<&Placement> {
        self.latest().target.as_ref()
    }

    /// The table's dials and target; `None`: the table was dropped.
    pub(crate) fn placed(&self) -> Option<Placed> {
        Some(Placed { policy: self.policy()?.clone(), target: self.target().cloned() })
    }

    /// Whether any kept version has a target.
    pub(crate) fn has_targets(&self) -> bool {
        self.versions.iter().any(|version| version.target.is_some())
    }

    /// The number of the latest version.
    pub fn version(&self) -> u64 {
        self.latest().version
    }

    /// The current version.
    pub fn latest(&self) -> &Version {
        self.versions.back().expect("a table has a version from its first moment")
    }

    /// The first version after the table was last dropped, or the oldest kept one: when the table was last declared.
    pub fn created(&self) -> &Version {
        let declared = self.versions.iter().rev().take_while(|version| version.policy.is_some());
        declared.last().unwrap_or_else(|| self.latest())
    }

    /// All kept versions, the oldest first.
    pub fn versions(&self) -> impl ExactSizeIterator<Item = &Version> {
        self.versions.iter()
    }

    /// The number of older versions that were dropped.
    pub fn forgotten(&self) -> u64 {
        self.forgotten
    }

    pub(crate) fn push(&mut self, version: Version) {
        assert!(version.version == self.version() + 1, "versions of a table have no gaps");
        self.versions.push_back(version);
    }

    pub(crate) fn is_over_full(&self) -> bool {
        self.versions.len() > limits::VERSIONS_MAX
    }

    /// The oldest version, if it can be dropped. The dials in force cannot.
    pub(crate) fn oldest_spare(&self) -> Option<&Version> {
        let spare = self.versions.len() > 1 || self.policy().is_none();
        self.versions.front().filter(|_| spare)
    }

    /// Drops the oldest version; `false`: it was the last one, and the table itself has to be dropped from the catalogue.
    pub(crate) fn forget_oldest(&mut self) -> bool {
        if self.versions.len() > 1 {
            self.versions.pop_front();
            self.forgotten += 1;
            return true;
        }
        false
    }

    /// Upper bound for the encoded size of all versions.
    pub(crate) fn bytes(&self) -> usize {
        self.versions.iter().map(Version::bytes).sum()
    }

    /// Whether a decoded history is valid for a table of this name, in a catalogue of this version.
    pub(crate) fn is_whole(&self, name: &str, catalogue_version: u64) -> bool {
        let pairs = || self.versions.iter().zip(self.versions.iter().skip(1));
        let numbered = pairs()
            .all(|(a, b)| a.version.checked_add(1) == Some(b.version) && a.catalogue_version < b.catalogue_version);
        let first = self.versions.front().map_or(0, |first| first.version);
        let latest = self.versions.back().map_or(u64::MAX, |latest| latest.version.max(latest.catalogue_version));
        let count = (1..=limits::VERSIONS_MAX).contains(&self.versions.len());
        let placed = self.versions.iter().all(|version| {
            version.placement_version <= version.catalogue_version
                && (version.policy.is_some() || version.target.is_none())
        });
        self.name == name && count && numbered && placed && self.forgotten < first && latest <= catalogue_version
    }
}

impl Version {
    /// Whether `command` created this version, so that it was proposed again after a lost answer.
    pub(crate) fn is_of(&self, command: &Command) -> bool {
        self.at_ms == command.at_ms && self.actor == command.actor
    }

    /// Upper bound for the encoded size of the version.
    pub(crate) fn bytes(&self) -> usize {
        let encoded = serde_json::to_vec(self).expect("a version is plain data");
        encoded.len() + FRAMING_BYTES
    }
}

/// A table with one version adds its name twice, and the names of its fields.
const FRAMING_BYTES: usize = 2 * limits::TABLE_NAME_BYTES_MAX + 64;
