//! Advice for a table that the running cluster already has. Programs depend on its home, merge rule and placement, so
//! the planner never changes these. It only strengthens `ack` and `read` where a requirement of the plan needs that.

use lc_policy::{Ack, Dial, Durability, Measured, Placement, Policy, Preset, Read, Writers, explain};

use crate::answers::Answer;
use crate::distances::Distances;
use crate::{Plan, Table};

/// The dials that a running table should have.
pub(crate) struct Running {
    pub policy: Policy,
    /// `default` for a table that follows its cluster; otherwise the preset with the same five dials, or `custom`.
    pub preset: &'static str,
    pub why: Vec<String>,
    /// A `table alter` command, or a shell comment if there is nothing to change.
    pub command: String,
}

/// The dials of a table in the running cluster.
pub(crate) fn declared<'a>(plan: &'a Plan, table: &str) -> Option<&'a Policy> {
    plan.cluster.as_ref()?.tables.iter().find(|(name, _)| name == table).map(|(_, policy)| policy)
}

/// A region that the dials name and the plan lacks. The table then cannot be forecast as it runs.
pub(crate) fn region_outside<'a>(plan: &Plan, policy: &'a Policy) -> Option<&'a String> {
    let homes = if let Writers::Home(home) = &policy.writers { home.named() } else { &[] };
    let holders = if let Placement::Regions(names) = &policy.placement { names.as_slice() } else { &[] };
    homes.iter().chain(holders).find(|name| plan.region(name).is_none())
}

/// Keeps the `declared` dials. `fresh` has the dials that a new table with the same requirements would get.
pub(crate) fn advise(table: &Table, declared: &Policy, fresh: &Policy, distances: &Distances) -> Running {
    let topology = &distances.measured;
    let explained = |policy: &Policy| explain(policy, topology, &Measured::default());
    let mut policy = declared.clone();
    let mut why = vec!["the table is running, so it keeps its writers, merge rule and placement".to_owned()];
    let mut options = String::new();
    let mut strengthen = |policy: &mut Policy, stronger: Policy, dial: Dial, reason: &str| {
        if stronger.check(topology).is_ok() {
            why.push(format!("{dial}={}: {reason}", stronger.setting(dial)));
            options += &format!(" --{dial} '{}'", stronger.setting(dial));
            *policy = stronger;
        }
    };
    let may_lose_nothing = table.wishes.may_lose_s.as_ref().is_some_and(|wish| wish.value < 1.0);
    if may_lose_nothing && explained(&policy).write_acks < 2 && explained(fresh).write_acks > 1 {
        let stronger = Policy { ack: Ack::Regions(2), ..policy.clone() };
        strengthen(&mut policy, stronger, Dial::Ack, "the plan allows less to be lost than is unreplicated");
    }
    let now = explained(&policy);
    if table.read_latest && !now.sees_every_write {
        let quorum = u8::try_from((now.regions + 1).saturating_sub(now.write_acks)).unwrap_or(u8::MAX);
        let read = if policy.writers == Writers::Any { Read::Quorum(quorum) } else { Read::Strong };
        let stronger = Policy { read, ..policy.clone() };
        strengthen(&mut policy, stronger, Dial::Read, "every read must see the latest acknowledged write");
    }
    let name = &table.name;
    let command = match options.is_empty() {
        true => format!("# {name} keeps its dials"),
        false => format!("lightcone table alter {name}{options}"),
    };
    let is_same = |preset: &&Preset| {
        let dials = preset.policy(topology);
        let kind = |policy: &Policy| (policy.writers == Writers::Any, policy.consensus);
        kind(&dials) == kind(&policy)
            && [Dial::Ack, Dial::Merge, Dial::Read].iter().all(|dial| dials.setting(*dial) == policy.setting(*dial))
    };
    let preset = table.preset.into_iter().chain(Preset::ALL).find(is_same).map_or("custom", |preset| preset.name);
    let preset = if policy.durability == Durability::Auto { "default" } else { preset };
    Running { policy, preset, why, command }
}

/// The requirements that a running table could meet only by changing its meaning.
pub(crate) fn unmet(plan: &Plan, table: &Table, policy: &Policy, sees_every_write: bool) -> Vec<Answer> {
    let outside =
        plan.regions.iter().find(|region| policy.placement.holds(&region.name) && !table.may_lie_in(&region.name));
    let unmet = [
        (table.exact && policy.writers == Writers::Any && policy.durability == Durability::Manual).then(|| {
            (
                "exact",
                format!("every region executes writes; run `lightcone table alter {} --durability auto`", table.name),
            )
        }),
        outside.map(|region| ("stays_in", format!("{} stores the table; change its placement yourself", region.name))),
        (table.read_latest && !sees_every_write)
            .then(|| ("read_latest", "a read may miss an acknowledged write; change its dials yourself".to_owned())),
    ];
    let answer = |(wish, forecast): (&str, String)| Answer { wish: wish.to_owned(), is_met: false, forecast };
    unmet.into_iter().flatten().map(answer).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use lc_policy::{Policy, Region};
    use serde_json::{Value, json};

    use crate::{Advice, Cluster, Plan, forecast};

    const REGIONS: [&str; 3] = ["us-east", "eu-west", "ap-northeast"];

    /// The advice for a running table `t`, by a plan with these requirements, or else by the cluster's own plan.
    fn advice(dials: &Value, requirements: Option<&str>) -> (Advice, Policy) {
        let policy: Policy = serde_json::from_value(dials.clone()).expect("valid dials");
        let cluster = Cluster {
            asked: "us-east".to_owned(),
            regions: REGIONS.map(|name| Region { name: name.to_owned(), ..Region::default() }).into(),
            tables: vec![("t".to_owned(), policy.clone())],
            round_trips: BTreeMap::new(),
            staleness_ms: BTreeMap::new(),
            writes_per_s: BTreeMap::new(),
            entry_bytes: None,
            compression_percent: None,
            sizes: BTreeMap::new(),
            dns_ttl_s: None,
        };
        let regions = REGIONS.map(|name| format!("[regions.{name}]\nrequests_per_s = 100\n")).concat();
        let text = match requirements {
            Some(text) if text.contains("[regions.") => text.to_owned(),
            Some(requirements) => format!("{regions}[tables.t]\n{requirements}"),
            None => cluster.plan_text().expect("known regions"),
        };
        let plan = Plan { cluster: Some(cluster), ..Plan::parse(&text).expect("a valid plan") };
        (forecast(&plan).tables.remove(0), policy)
    }

    #[test]
    fn the_clusters_own_plan_changes_no_table() {
        for dials in [
            json!({}),
            json!({ "merge": "max" }),
            json!({ "merge": "json(items: union by sku, qty: max)", "ack": "all" }),
            json!({ "writers": "home(hash(us-east, eu-west, ap-northeast))" }),
            json!({ "writers": "home(segment(3))", "ack": "majority", "read": "strong" }),
            json!({ "writers": "home(eu-west)", "placement": ["eu-west"] }),
            json!({ "ack": "local", "read": "quorum(2)" }),
        ] {
            let (advice, declared) = advice(&dials, None);
            assert_eq!((advice.create.as_str(), &advice.policy), ("# t keeps its dials", &declared), "{dials}");
        }
    }

    #[test]
    fn a_requirement_strengthens_ack_and_read_only() {
        let (advice, declared) = advice(&json!({ "merge": "max" }), Some("may_lose_s = 0\nread_latest = true"));
        assert_eq!(advice.create, "lightcone table alter t --ack 'regions(2)' --read 'quorum(2)'");
        assert!(advice.fits && advice.policy.merge == declared.merge);
    }

    #[test]
    fn a_requirement_that_would_change_the_meaning_is_reported_as_unmet() {
        for (requirement, name) in [("exact = true", "exact"), ("stays_in = \"eu-west\"", "stays_in")] {
            let (advice, _) = advice(&json!({}), Some(requirement));
            assert_eq!(advice.create, "# t keeps its dials");
            assert!(!advice.fits && advice.answers.iter().any(|answer| answer.wish == name && !answer.is_met));
        }
    }

    #[test]
    fn a_plan_that_lacks_a_tables_regions_leaves_the_table_alone() {
        let plan = "[regions.us-east]\nusers = 1\n[tables.t]\n";
        let (advice, _) = advice(&json!({ "placement": ["eu-west", "us-east"] }), Some(plan));
        assert!(advice.create.starts_with("# t keeps its dials") && advice.create.contains("eu-west"));
    }
}
