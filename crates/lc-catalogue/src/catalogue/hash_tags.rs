//! Turning `hash_tags` on for an existing table, which moves keys such as `{name}:1` from `default` into it.
//!
//! For these keys that is a change of placement and of primary, so it is prepared like one.

use lc_policy::{DEFAULT_TABLE, Placement, Policy};

use super::Catalogue;
use crate::placements::Placed;
use crate::{Change, Refused};

impl Catalogue {
    /// The table as it is now, if the change turns its `hash_tags` on.
    pub(super) fn tagged_by(&self, change: &Change) -> Option<Placed> {
        let Change::AlterTable { name, alteration, .. } = change else { return None };
        let (_, old) = self.declared_table(name).ok()?;
        (!old.policy.hash_tags && self.altered(&old, alteration).policy.hash_tags).then_some(old)
    }

    /// Whether the change moves keys to fewer regions.
    pub(super) fn restricts_tagged_keys(&self, change: &Change) -> bool {
        self.tagged_by(change).is_some_and(|table| table.policy.placement != Placement::Everywhere)
    }

    /// Refuses a change of `hash_tags` after which some region would lack keys that it must have.
    pub(super) fn check_hash_tags(&self, name: &str, old: &Placed, new: &Placed) -> Result<(), Refused> {
        let default = self.default_placed();
        let lacks = |region: &String| old.policy.placement.holds(region) && !default.policy.placement.holds(region);
        let why = match (old.policy.hash_tags, new.policy.hash_tags) {
            (false, false) | (true, true) => return Ok(()),
            (true, false) => {
                "hash_tags cannot be turned off, because keys would leave the table's placement; drop the table instead"
            }
            _ if name == DEFAULT_TABLE => {
                "hash_tags is for named tables: the default table has all keys that no other table has"
            }
            _ if new.wanted() != Policy { hash_tags: true, ..old.wanted() } => {
                "turn hash_tags on in a change of its own, without other dials"
            }
            _ if old.target.is_some() || default.target.is_some() => {
                "hash_tags cannot be turned on while this table or the default table changes its placement; retry afterwards"
            }
            _ if self.regions.keys().any(lacks) => {
                "hash_tags cannot be turned on: its keys are in the default table now, whose placement lacks some of this table's regions; widen that placement first"
            }
            _ => return Ok(()),
        };
        Err(Refused::Policy { table: name.to_owned(), why: why.to_owned(), not_yet: false })
    }

    /// Notes that the table's failovers so far discarded no write of a tagged key, because those keys were in `default`.
    pub(super) fn exempt_tagged_keys_from_discards(&mut self, name: &str) {
        if let Some(discards) = self.primaries.discards.get(name) {
            self.primaries.untagged_discards.insert(name.to_owned(), discards.len());
        }
    }
}

#[cfg(test)]
mod tests {
    use lc_core::{Level, NodeId};
    use lc_policy::Primary;

    use crate::catalogue::failovers::tests::prepared;
    use crate::catalogue::testing::{alter, apply, create, three_regions};
    use crate::{Catalogue, Change, Refused};

    const ON: (&str, &str) = ("hash_tags", "on");

    fn with_table(words: &[(&str, &str)]) -> Catalogue {
        let mut catalogue = three_regions();
        let nodes = [1, 2, 3].map(NodeId).to_vec();
        apply(&mut catalogue, 11, Change::Level { level: Level::HANDOVER.0, nodes }).expect("never refused");
        prepared(&mut catalogue, 20, &create("bull", words));
        catalogue
    }

    #[test]
    fn tagged_keys_change_placement_and_primary_by_a_preparation() {
        let mut catalogue = with_table(&[("placement", "oslo,paris"), ("writers", "home(oslo)")]);
        let (change, before) = (alter("bull", &[ON], None), catalogue.tables());
        assert!(matches!(apply(&mut catalogue, 30, change.clone()), Err(Refused::NotPrepared { .. })));
        let mut preparing = catalogue.clone();
        apply(&mut preparing, 30, Change::Prepare { change: Box::new(change.clone()) }).expect("valid");
        assert_eq!(preparing.tables().primary(b"{bull}:1"), Ok(Primary::Changing));
        assert!(preparing.tables().preparing().is_some_and(|preparing| preparing.placement_changes));
        prepared(&mut catalogue, 31, &change);
        let after = catalogue.tables();
        assert!(before.may_hold("kyiv", b"{bull}:1") && !after.may_hold("kyiv", b"{bull}:1"));
        assert!(after.placement_version() > before.placement_version());
        assert_eq!(after.primary(b"{bull}:1"), Ok(Primary::Node(NodeId(2), "oslo")));
        assert_eq!(Catalogue::restore(&catalogue.snapshot()), Ok(catalogue));
    }

    #[test]
    fn changes_that_would_misplace_tagged_keys_are_refused() {
        let why = |catalogue: &mut Catalogue, change| apply(catalogue, 40, change).expect_err("refused").to_string();
        let mut catalogue = with_table(&[("ack", "local")]);
        assert!(why(&mut catalogue, alter("default", &[ON], None)).contains("for named tables"));
        assert!(why(&mut catalogue, alter("bull", &[ON, ("ack", "all")], None)).contains("a change of its own"));
        prepared(&mut catalogue, 30, &alter("default", &[("placement", "oslo")], None));
        assert!(why(&mut catalogue, alter("bull", &[ON], None)).contains("widen that placement first"));
        assert!(
            why(&mut with_table(&[ON]), alter("bull", &[("hash_tags", "off")], None)).contains("cannot be turned off")
        );
        assert!(
            why(&mut three_regions(), create("bull", &[ON])).contains("not yet"),
            "earlier releases do not know it"
        );
    }
}
