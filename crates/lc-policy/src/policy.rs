//! A table's policy: one setting of each dial.

use std::fmt::Write;

use lc_crdt::Merge;
use serde::ser::SerializeMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::{
    Ack, Cache, Dial, Durability, Error, Failback, Failover, Placement, PolicyChange, REGIONS_FOR_FAILOVER, Read,
    Region, Rehome, Residency, Topology, Writers, hash_tags, merge_text,
};

/// One setting of each dial, and limits for the data kept beside the records.
#[derive(Clone, PartialEq, Debug)]
pub struct Policy {
    /// Where a write may be executed.
    pub writers: Writers,
    /// True for `writers=consensus`: a table with a home whose every write is committed by a majority of regions.
    pub consensus: bool,
    /// The regions that hold a write before the client hears OK.
    pub ack: Ack,
    /// The rule that merges concurrent writes.
    pub merge: Merge,
    /// Where the bytes may be.
    pub placement: Placement,
    /// How fresh a read must be.
    pub read: Read,
    /// Conflict ledger: bytes kept.
    pub ledger_bytes_max: u64,
    /// Conflict ledger: age kept, s.
    pub ledger_age_max_s: u64,
    /// How long a write waits for other regions, ms.
    pub ack_timeout_ms: u64,
    /// How long a read waits for other regions, ms.
    pub wait_ms: u64,
    /// The fate of writes when the home region is lost.
    pub failover: Failover,
    /// Whether the table returns to its home after a failover.
    pub failback: Failback,
    /// Whether the table has the keys that begin with `{name}:` or `{name:`.
    pub hash_tags: bool,
    /// Whether the home follows the writes.
    pub rehome: Rehome,
    /// The jurisdiction that the table must stay in, and what other regions may do with its records.
    pub residency: Residency,
    /// The size above which the least used keys are evicted.
    pub cache: Cache,
    /// Whether `writers`, `ack` and `failover` follow the cluster.
    pub durability: Durability,
}

/// The meaning of a stored policy that leaves dials out, so it must not change. New tables get
/// [other dials](PolicyChange::apply_following).
impl Default for Policy {
    fn default() -> Policy {
        Policy {
            writers: Writers::default(),
            consensus: false,
            ack: Ack::default(),
            merge: Merge::default(),
            placement: Placement::default(),
            read: Read::default(),
            ledger_bytes_max: 16 << 20,
            ledger_age_max_s: 30 * 24 * 3600,
            ack_timeout_ms: 2000,
            wait_ms: 1000,
            failover: Failover::default(),
            failback: Failback::default(),
            hash_tags: false,
            rehome: Rehome::default(),
            residency: Residency::default(),
            cache: Cache::Off,
            durability: Durability::Manual,
        }
    }
}

impl Policy {
    /// From a TOML document of `dial = setting` lines; dials that it does not name keep their defaults.
    pub fn from_toml(text: &str) -> Result<Policy, Error> {
        PolicyChange::from_toml(text).map(|change| change.apply(&Policy::default()))
    }

    /// From pairs of a dial's name and its setting; dials that are not named keep their defaults.
    pub fn from_words<'a>(words: impl IntoIterator<Item = (&'a str, &'a str)>) -> Result<Policy, Error> {
        PolicyChange::from_words(words).map(|change| change.apply(&Policy::default()))
    }

    /// The document that [`Policy::from_toml`] reads as this policy.
    pub fn to_toml(&self) -> String {
        let mut text = String::new();
        for dial in Dial::ALL.into_iter().filter(|&dial| self.says(dial)) {
            let setting = match (dial, &self.placement) {
                (Dial::Placement, Placement::Regions(names)) => toml::Value::from(names.clone()).to_string(),
                _ if self.number(dial).is_some() => self.setting(dial),
                _ => toml::Value::from(self.setting(dial)).to_string(),
            };
            // Writing to a String cannot fail.
            let _ = writeln!(text, "{dial} = {setting}");
        }
        text
    }

    /// One dial's setting in words, as [`PolicyChange::set`] takes it.
    pub fn setting(&self, dial: Dial) -> String {
        match dial {
            Dial::Writers => self.writers.print(self.consensus),
            Dial::Ack => self.ack.to_string(),
            Dial::Merge => merge_text::print(&self.merge),
            Dial::Placement => self.placement.to_string(),
            Dial::Read => self.read.to_string(),
            Dial::LedgerBytesMax => self.ledger_bytes_max.to_string(),
            Dial::LedgerAgeMaxS => self.ledger_age_max_s.to_string(),
            Dial::AckTimeoutMs => self.ack_timeout_ms.to_string(),
            Dial::WaitMs => self.wait_ms.to_string(),
            Dial::Failover => self.failover.to_string(),
            Dial::Failback => self.failback.to_string(),
            Dial::Rehome => self.rehome.to_string(),
            Dial::Cache => self.cache.to_string(),
            Dial::Durability => self.durability.to_string(),
            Dial::HashTags => hash_tags::print(self.hash_tags).to_owned(),
            Dial::Within | Dial::Partitioned | Dial::GlobalFields | Dial::Outside | Dial::KeyNames => {
                self.residency.setting(dial)
            }
        }
    }

    /// Whether the dial stands in documents and JSON. Earlier releases do not know `failover`, `failback` and `hash_tags`, so their defaults are left out.
    fn says(&self, dial: Dial) -> bool {
        match dial {
            Dial::Failover => self.failover != Failover::Manual || self.consensus,
            Dial::Failback => self.failback != Failback::Manual,
            Dial::HashTags => self.hash_tags,
            Dial::Rehome => self.rehome != Rehome::Manual,
            Dial::Cache => self.cache != Cache::Off,
            Dial::Durability => self.durability != Durability::Manual,
            Dial::Within | Dial::Partitioned | Dial::GlobalFields | Dial::Outside | Dial::KeyNames => {
                self.residency.setting(dial) != Residency::default().setting(dial)
            }
            _ => true,
        }
    }

    /// Whether a failover discards the same writes of a primary in tables with these two policies. One entry can then
    /// change both tables without locks.
    pub fn fails_over_with(&self, other: &Policy) -> bool {
        self.ack != Ack::Local
            && (self.ack, &self.placement, self.failover.is_auto())
                == (other.ack, &other.placement, other.failover.is_auto())
    }

    /// The dials whose settings differ in `other`.
    pub fn differences(&self, other: &Policy) -> Vec<Dial> {
        Dial::ALL.into_iter().filter(|&dial| self.setting(dial) != other.setting(dial)).collect()
    }

    /// The dials of a table that gets a home, where nothing else was said: failover is automatic if the cluster allows it and the table has a successor.
    #[must_use]
    pub fn with_auto_failover(self, topology: &Topology) -> Policy {
        // The only region that has a table has no successor elsewhere. It should not stop when it is partitioned, so it must be able to hold the lease alone.
        let holders: usize = self.regions(topology).iter().map(|region| region.nodes).sum();
        let has_neighbour = topology.regions.len() < REGIONS_FOR_FAILOVER && holders * 2 >= topology.node_count();
        let is_able = topology.allows_failover() && (self.region_count(topology) > 1 || has_neighbour);
        match self.writers {
            Writers::Home(_) if is_able && !self.failover.is_auto() => {
                Policy { failover: Failover::Auto(Vec::new()), ..self }
            }
            _ => self,
        }
    }

    /// N: how many regions hold the table's records. A cluster without a description counts as one region.
    pub fn region_count(&self, topology: &Topology) -> usize {
        match &self.placement {
            Placement::Everywhere => topology.regions.len().max(1),
            Placement::Regions(names) => {
                // Sorted, so that a name given twice stands beside itself.
                let repeated = names.windows(2).filter(|pair| pair[0] == pair[1]).count();
                names.len() - repeated
            }
        }
    }

    /// The regions of the cluster that hold the table's records.
    pub fn regions<'a>(&self, topology: &'a Topology) -> Vec<&'a Region> {
        topology.regions.iter().filter(|region| self.placement.holds(&region.name)).collect()
    }

    /// The regions of the cluster that never get the table's bytes, and so refuse its clients.
    pub fn not_held_in(&self, topology: &Topology) -> Vec<String> {
        let outside = topology.regions.iter().filter(|region| !self.placement.holds(&region.name));
        outside.map(|region| region.name.clone()).collect()
    }

    /// The value of a limit; `None` for the five dials.
    pub(crate) fn number(&self, dial: Dial) -> Option<u64> {
        match dial {
            Dial::LedgerBytesMax => Some(self.ledger_bytes_max),
            Dial::LedgerAgeMaxS => Some(self.ledger_age_max_s),
            Dial::AckTimeoutMs => Some(self.ack_timeout_ms),
            Dial::WaitMs => Some(self.wait_ms),
            Dial::Writers
            | Dial::Ack
            | Dial::Merge
            | Dial::Placement
            | Dial::Read
            | Dial::Failover
            | Dial::Failback
            | Dial::Rehome
            | Dial::Cache
            | Dial::Durability
            | Dial::HashTags
            | Dial::Within
            | Dial::Partitioned
            | Dial::GlobalFields
            | Dial::Outside
            | Dial::KeyNames => None,
        }
    }

    pub(crate) fn serialize_dials<S: Serializer>(
        &self,
        serializer: S,
        dials: impl Iterator<Item = Dial>,
    ) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(None)?;
        for dial in dials {
            match (dial, self.number(dial)) {
                (Dial::Placement, _) => map.serialize_entry(dial.name(), &self.placement)?,
                (_, Some(number)) => map.serialize_entry(dial.name(), &number)?,
                (_, None) => map.serialize_entry(dial.name(), &self.setting(dial))?,
            }
        }
        map.end()
    }
}

impl Serialize for Policy {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.serialize_dials(serializer, Dial::ALL.into_iter().filter(|&dial| self.says(dial)))
    }
}

impl<'de> Deserialize<'de> for Policy {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Policy, D::Error> {
        PolicyChange::deserialize(deserializer).map(|change| change.apply(&Policy::default()))
    }
}

#[cfg(test)]
mod tests {
    use super::Policy;
    use crate::{Ack, Dial, Placement, Read};

    const DOCUMENT: &str = "\
writers = \"any\"
ack = \"regions(2)\"
merge = \"lww\"
placement = [\"eu-west\", \"us-east\"]
read = \"bounded(5s)\"
ledger_bytes_max = 1048576
ledger_age_max_s = 3600
ack_timeout_ms = 500
wait_ms = 0
";

    #[test]
    fn a_document_is_read_as_it_is_printed() {
        let policy = Policy::from_toml(DOCUMENT).expect("right");
        assert_eq!(policy.to_toml(), DOCUMENT);
        assert_eq!(policy.read, Read::Bounded(5000));
        let default = Policy::default();
        assert_eq!(Policy::from_toml(&default.to_toml()), Ok(default.clone()));
        assert_eq!(Policy::from_toml(""), Ok(default));
    }

    #[test]
    fn words_json_and_toml_say_the_same() {
        let policy = Policy::from_toml(DOCUMENT).expect("right");
        let words: Vec<(&str, String)> = Dial::ALL.map(|dial| (dial.name(), policy.setting(dial))).into();
        assert_eq!(Policy::from_words(words.iter().map(|(dial, text)| (*dial, text.as_str()))), Ok(policy.clone()));
        let json = serde_json::to_string(&policy).expect("JSON");
        assert!(
            json.starts_with(r#"{"writers":"any","ack":"regions(2)","merge":"lww","placement":["eu-west""#),
            "{json}"
        );
        assert_eq!(serde_json::from_str::<Policy>(&json).expect("its own JSON"), policy);
    }

    #[test]
    fn a_wrong_line_is_named_with_what_would_be_right() {
        for (text, why) in [
            (
                "ack = \"all\"\nraed = \"session\"\n",
                "policy, line 2: unknown dial 'raed'; did you mean 'read'? dials: ",
            ),
            (
                "ack = \"all\"\n\nread = \"sesion\"\n",
                "policy, line 3: read=sesion: unknown setting; did you mean session?",
            ),
            ("read = \"quorum(0)\"", "policy, line 1: read=quorum(0): the local region counts as one"),
            ("read = \"bounded(500)\"", "policy, line 1: read=bounded(500): the unit is missing"),
            ("wait_ms = 1e3", "policy, line 1: wait_ms=1000.0: must be text, a whole number or a list of names"),
            ("ack = \"all\"\nack = \"local\"", "policy, line 2: duplicate key"),
            ("[tables.carts]\nack = \"all\"", "policy, line 1: unknown dial 'tables'; dials: "),
            (
                "ack = \"all\"\nplacement = [1]",
                "policy, line 2: placement=[1]: must be text, a whole number or a list of",
            ),
            ("ack = ", "policy, line 1: "),
        ] {
            let error = Policy::from_toml(text).expect_err(text).to_string();
            assert!(error.starts_with(why), "{error}");
        }
        let long = "#".repeat(70_000);
        assert_eq!(
            Policy::from_toml(&long).expect_err("long").to_string(),
            "the policy has 70000 bytes; the limit is 65536"
        );
        let twice = Policy::from_words([("ack", "all"), ("ack", "local")]);
        assert_eq!(twice.expect_err("twice").to_string(), "ack is set twice");
    }

    #[test]
    fn what_differs_is_named() {
        let one = Policy::default();
        let other = Policy { ack: Ack::All, placement: Placement::Regions(Vec::new()), ..Policy::default() };
        assert_eq!(one.differences(&other), [Dial::Ack, Dial::Placement]);
        assert_eq!(one.differences(&one), []);
    }
}
