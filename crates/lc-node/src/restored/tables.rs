//! The tables in a backup or an archive, as JSON.

use std::collections::{BTreeMap, BTreeSet};

use lc_catalogue::RestoredTable;
use lc_policy::{Home, Placement, Policy, Table, Tables, Writers, parent_of};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::Error;

#[derive(Deserialize)]
struct Listed {
    name: String,
    policy: Policy,
    #[serde(default)]
    version: u64,
    #[serde(default)]
    placement_version: u64,
    #[serde(default)]
    target: Option<Placement>,
    /// The home regions that the table had before a temporary primary took over.
    #[serde(default)]
    declared_homes: Option<Vec<String>>,
    #[serde(default)]
    heirs: BTreeMap<String, String>,
}

/// Lists the tables for a backup.
pub(crate) fn to_json(tables: &Tables) -> Value {
    let homes = tables.homes();
    let listed = tables.iter().map(|table| {
        let mut listed = json!({
            "name": table.name,
            "version": table.version,
            "placement_version": table.placement_version,
            "policy": table.policy,
            "target": table.target,
        });
        if let Some(declared) = homes.declared.get(&table.name) {
            listed["declared_homes"] = json!(declared);
        }
        // The heir of a region that is still in the cluster is only a temporary primary.
        let heirs = homes.heirs.get(&table.name).into_iter().flatten();
        let heirs: BTreeMap<_, _> = heirs.filter(|(gone, _)| !homes.nodes.contains_key(*gone)).collect();
        if !heirs.is_empty() {
            listed["heirs"] = json!(heirs);
        }
        listed
    });
    listed.collect()
}

/// The tables as they applied where the backup was taken.
pub(super) fn tables_of(json: &Value) -> Result<Tables, Error> {
    let table = |Listed { name, version, policy, placement_version, target, .. }| Table {
        name,
        version,
        policy,
        placement_version,
        target,
    };
    Ok(Tables::new(0, listed(json)?.into_iter().map(table).collect()))
}

/// The tables for the restored cluster: with their usual homes, and without unfinished changes of placement.
pub(super) fn declarations_of(json: &Value) -> Result<Vec<RestoredTable>, Error> {
    let table = |Listed { name, mut policy, declared_homes, heirs, .. }| {
        match (&mut policy.writers, declared_homes) {
            (Writers::Home(Home::Region(home)), Some(mut declared)) if declared.len() == 1 => {
                *home = declared.remove(0);
            }
            (Writers::Home(Home::Hash(homes)), Some(declared)) if declared.len() == homes.len() => *homes = declared,
            _ => {}
        }
        RestoredTable { name, policy, heirs }
    };
    Ok(listed(json)?.into_iter().map(table).collect())
}

/// The tables of an earlier time, without lifting a restriction that was made since. A table whose keys are restricted
/// more in `latest` gets all its dials from there, because its home and quorums must fit its placement. Also returns the
/// names of those tables.
pub fn keep_restrictions(earlier: &Value, latest: &Value) -> Result<(Value, Vec<String>), Error> {
    let (old, new) = (tables_of(earlier)?, tables_of(latest)?);
    let by_name = |json: &Value| -> BTreeMap<String, Value> {
        let entries = json.as_array().into_iter().flatten();
        entries.filter_map(|entry| Some((entry["name"].as_str()?.to_owned(), entry.clone()))).collect()
    };
    let (mut entries, latest, mut restricted) = (by_name(earlier), by_name(latest), Vec::new());
    for name in old.iter().chain(new.iter()).map(|table| table.name.as_str()).collect::<BTreeSet<_>>() {
        let (then, now) = (old.named_or_enclosing(name), new.named_or_enclosing(name));
        let mut policy = now.policy.clone();
        if now.name != name {
            // The table was dropped since, and its keys have the restrictions of the enclosing table.
            (policy.hash_tags, policy.residency.is_partitioned) = (then.policy.hash_tags, false);
        }
        let Some(mut entry) = latest.get(&now.name).filter(|_| policy.restricts_more_than(&then.policy)).cloned()
        else {
            continue;
        };
        (entry["name"], entry["policy"]) = (json!(name), json!(policy));
        entries.insert(name.to_owned(), entry);
        restricted.push(name.to_owned());
        if let Some((parent, entry)) = parent_of(name).and_then(|parent| latest.get_key_value(parent)) {
            entries.entry(parent.clone()).or_insert_with(|| entry.clone());
        }
    }
    Ok((entries.into_values().collect(), restricted))
}

fn listed(json: &Value) -> Result<Vec<Listed>, Error> {
    Vec::deserialize(json).map_err(|error| Error::Restore(format!("invalid tables in the backup: {error}")))
}

#[cfg(test)]
mod tests {
    use lc_policy::Policy;
    use serde_json::{Value, json};

    use super::{keep_restrictions, tables_of};

    fn tables(tables: &[(&str, &[(&str, &str)])]) -> Value {
        let policy = |words: &[(&str, &str)]| Policy::from_words(words.iter().copied()).expect("valid");
        tables.iter().map(|(name, words)| json!({ "name": name, "policy": policy(words) })).collect()
    }

    #[test]
    fn a_later_restriction_stays_and_other_changes_go_back_in_time() {
        let earlier =
            tables(&[("carts", &[("merge", "siblings")]), ("ids", &[("placement", "oslo")]), ("papers", &[])]);
        let latest = tables(&[
            ("carts", &[]),
            ("ids", &[]),
            ("papers", &[("placement", "rome"), ("within", "eu")]),
            ("users", &[]),
            ("users:eu", &[("placement", "rome")]),
            ("visits", &[]),
        ]);
        let (kept, restricted) = keep_restrictions(&earlier, &latest).expect("valid");
        assert_eq!(restricted, ["papers", "users:eu"]);
        let (kept, earlier) = (tables_of(&kept).expect("valid"), tables_of(&earlier).expect("valid"));
        for name in ["carts", "ids"] {
            assert_eq!(kept.named(name), earlier.named(name));
        }
        assert!(!kept.may_hold("oslo", b"papers:1") && !kept.may_hold("oslo", b"users:eu:1"));
        assert!(kept.named("visits").is_none());
    }

    #[test]
    fn a_dropped_table_has_the_restriction_of_the_default_table() {
        let (earlier, latest) = (tables(&[("papers", &[])]), tables(&[("default", &[("placement", "rome")])]));
        let (kept, restricted) = keep_restrictions(&earlier, &latest).expect("valid");
        assert_eq!(restricted, ["default", "papers"]);
        assert!(!tables_of(&kept).expect("valid").may_hold("oslo", b"papers:1"));
    }
}
