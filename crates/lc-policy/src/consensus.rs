//! Consensus tables: the dials that `writers=consensus` implies and requires, and the choice of a home.
//!
//! A consensus table is a table with a home, `ack=majority` and `failover=auto` whose dials cannot be weakened, not even
//! by one request. So a failover never discards an acknowledged write.

use lc_core::Dot;

use crate::contradiction::{Problem, contradiction};
use crate::{Ack, Dial, Failover, Home, Policy, REGIONS_FOR_FAILOVER, Read, Region, Tables, Topology, Writers};

impl Policy {
    /// The dials that a table gets when it becomes a consensus table, unless the request names others.
    pub(crate) fn with_consensus_defaults(&self) -> Policy {
        Policy {
            ack: if is_enough(self.ack) { self.ack } else { Ack::Majority },
            failover: Failover::Auto(self.failover.successors().to_vec()),
            read: if self.read == Read::default() { Read::Strong } else { self.read },
            ..self.clone()
        }
    }

    /// Gives a consensus table without a home the region that was `asked`, or else the nearest region of its placement.
    #[must_use]
    pub fn with_chosen_home(self, topology: &Topology, asked: &str) -> Policy {
        if !self.consensus || self.writers != Writers::Home(Home::Unsaid) {
            return self;
        }
        match self.nearest_region(topology, asked) {
            Some(home) => Policy { writers: Writers::Home(Home::Region(home.to_owned())), ..self },
            None => self,
        }
    }

    /// The region of the placement that is nearest to `asked`.
    pub(crate) fn nearest_region<'a>(&self, topology: &'a Topology, asked: &str) -> Option<&'a str> {
        let km = |region: &Region| topology.region(asked).and_then(|asked| asked.distance_km(region));
        let rank = |region: &&Region| (region.name != asked, km(region).map_or(u64::MAX, |km| km as u64));
        self.regions(topology).into_iter().min_by_key(rank).map(|region| region.name.as_str())
    }
}

impl Tables {
    /// Whether a discarded write to this table is listed as stranded. A discarded write to a consensus table is not,
    /// because it was never acknowledged.
    pub fn lists_as_stranded(&self, table: &str, dot: Dot) -> bool {
        !self.named(table).is_some_and(|table| table.policy.consensus)
            || self.homes().before_consensus.get(table).is_some_and(|before| before.covers(dot))
    }
}

/// `regions(n)` is not enough, because it stops being a majority when regions join.
pub(crate) fn is_enough(ack: Ack) -> bool {
    matches!(ack, Ack::Majority | Ack::All | Ack::Leases)
}

pub(crate) fn has_three_regions(policy: &Policy, topology: &Topology) -> Option<Problem> {
    let count = policy.region_count(topology);
    if !policy.consensus || count >= REGIONS_FOR_FAILOVER {
        return None;
    }
    let reason = format!(
        "needs {REGIONS_FOR_FAILOVER} regions, so that a majority remains when one fails, but the table has {count}; \
            writers=home makes a plain home table, which needs fewer"
    );
    contradiction(Dial::Writers, reason, Policy { consensus: false, ..policy.clone() })
}

pub(crate) fn commits_by_majority(policy: &Policy, _: &Topology) -> Option<Problem> {
    if !policy.consensus || is_enough(policy.ack) {
        return None;
    }
    let reason = "writers=consensus commits a write once a majority of the table's regions has it, however many regions \
        join later; for another ack, also set writers=home";
    contradiction(Dial::Ack, reason.to_owned(), Policy { ack: Ack::Majority, ..policy.clone() })
}

pub(crate) fn fails_over(policy: &Policy, _: &Topology) -> Option<Problem> {
    if !policy.consensus || policy.failover.is_auto() {
        return None;
    }
    let reason =
        "writers=consensus replaces a failed primary automatically; for manual failover, also set writers=home";
    contradiction(Dial::Failover, reason.to_owned(), Policy { failover: Failover::Auto(Vec::new()), ..policy.clone() })
}

#[cfg(test)]
mod tests {
    use crate::{Dial, Policy, PolicyChange, Region, Topology};

    fn change(words: &str) -> PolicyChange {
        PolicyChange::from_words(words.split_whitespace().filter_map(|pair| pair.split_once('='))).expect("valid")
    }

    fn after(changes: &[&str]) -> Policy {
        changes.iter().fold(Policy::default(), |policy, words| change(words).apply(&policy))
    }

    fn shown(policy: &Policy) -> String {
        [Dial::Writers, Dial::Ack, Dial::Read, Dial::Failover].map(|dial| policy.setting(dial)).join(" ")
    }

    #[test]
    fn consensus_implies_the_dials_that_are_not_given() {
        for (changes, expected) in [
            (&["writers=consensus"][..], "consensus majority strong auto"),
            (&["writers=consensus(hash) read=session ack=all"], "consensus(hash) all session auto"),
            (
                &["writers=home(oslo) read=bounded(5s)", "writers=consensus"],
                "consensus(oslo) majority bounded(5s) auto",
            ),
            (
                &["writers=home(oslo) ack=all failover=auto(rome)", "writers=consensus"],
                "consensus(oslo) all strong auto(rome)",
            ),
        ] {
            assert_eq!(shown(&after(changes)), expected);
        }
    }

    #[test]
    fn a_move_keeps_consensus_and_a_bare_home_ends_it() {
        for (words, expected) in [
            ("writers=home(rome)", "consensus(rome) majority strong auto"),
            ("read=session", "consensus(oslo) majority session auto"),
            ("writers=home", "home(oslo) majority strong auto"),
            ("writers=any read=session", "any majority session manual"),
        ] {
            assert_eq!(shown(&after(&["writers=consensus(oslo)", words])), expected);
        }
    }

    #[test]
    fn policies_and_changes_survive_json() {
        for words in ["writers=consensus", "writers=consensus(segment(2)) read=session failover=manual", "writers=home"]
        {
            let (change, policy) = (change(words), after(&[words]));
            assert_eq!(serde_json::from_value::<PolicyChange>(serde_json::json!(change)).expect("valid"), change);
            assert_eq!(serde_json::from_value::<Policy>(serde_json::json!(policy)).expect("valid"), policy);
        }
    }

    #[test]
    fn the_chosen_home_is_the_asked_region_or_the_nearest_inside_the_placement() {
        let placed = vec![
            Region::at("tokyo", 35.68, 139.69),
            Region::at("dublin", 53.35, -6.26),
            Region::at("virginia", 38.95, -77.45),
            Region::at("oslo", 59.91, 10.75),
        ];
        let unplaced = placed.iter().map(|region| Region { name: region.name.clone(), ..Region::default() }).collect();
        let [placed, unplaced] = [placed, unplaced].map(|regions| Topology { regions, ..Topology::default() });
        let home =
            |words: &str, topology, asked| after(&[words]).with_chosen_home(topology, asked).setting(Dial::Writers);
        assert_eq!(home("writers=consensus", &placed, "tokyo"), "consensus(tokyo)");
        assert_eq!(home("writers=consensus placement=tokyo,dublin,virginia", &placed, "oslo"), "consensus(dublin)");
        assert_eq!(home("writers=consensus", &unplaced, "oslo"), "consensus(oslo)");
        assert_eq!(home("writers=consensus placement=tokyo,dublin,virginia", &unplaced, "oslo"), "consensus(tokyo)");
        assert_eq!(home("writers=consensus(tokyo)", &placed, "oslo"), "consensus(tokyo)");
        assert_eq!(home("writers=home", &placed, "oslo"), "home");
    }
}
