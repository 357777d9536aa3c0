//! The recommendation for a table: its preset, the dials that come of it, their promises and costs, and the command that declares it.

use lc_policy::{DEFAULT_TABLE, Dial, Explanation, Home, Measured, Policy, Preset, Topology, Why, Writers, explain};
use serde::Serialize;

use crate::answers::{Answer, answers};
use crate::capacity::growth;
use crate::choice::{Choice, choice};
use crate::distances::Distances;
use crate::failover::{Failover, failover};
use crate::latency::{Expected, expected};
use crate::money::entry_bytes;
use crate::{Plan, Table, running};

/// The recommendation for one table.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct Advice {
    /// The table.
    pub table: String,
    /// The preset; `default` for the default dials, and `custom` for a running table whose dials match none.
    pub preset: &'static str,
    /// The home region of the whole table, if it has one.
    pub home: Option<String>,
    /// The reasons, the most important one first.
    pub why: Vec<String>,
    /// The command that creates the table or strengthens a running one, or a shell comment if there is nothing to do.
    pub create: String,
    /// Whether everything that was wished for is to be expected.
    pub fits: bool,
    /// Each wish with the forecast for it.
    pub answers: Vec<Answer>,
    /// Presets that the regions of the plan cannot support.
    pub not_yet: Vec<NotYet>,
    /// The dials.
    pub policy: Policy,
    /// The same that `table show` tells, for the cluster of the plan.
    pub explanation: Explanation,
    /// The time that clients of each region wait.
    pub latencies: Vec<Expected>,
    /// The loss of a region.
    pub failover: Failover,
    /// Writes of all regions, with growth.
    pub writes_per_s: f64,
}

/// A preset that cannot be kept, and the nearest that can.
#[derive(Clone, PartialEq, Debug, Serialize)]
pub struct NotYet {
    /// The preset.
    pub preset: &'static str,
    /// The reason against it.
    pub reason: String,
    /// Whether that may change.
    pub why: Why,
    /// The preset that comes nearest.
    pub nearest: &'static str,
}

/// The recommendation for a table of the plan.
pub(crate) fn advice(plan: &Plan, table: &Table, distances: &Distances) -> Advice {
    let (choice, mut not_yet) = kept(plan, table, distances);
    // The default table has no hash tags, and a new table has them.
    let mut policy = Policy { hash_tags: table.name != DEFAULT_TABLE, ..choice.policy(distances) };
    let (mut preset, mut create, mut why) = (choice.name(), create(&table.name, &choice), choice.why);
    let declared = running::declared(plan, &table.name);
    match declared.map(|declared| (declared, running::region_outside(plan, declared))) {
        None => {}
        Some((_, Some(region))) => {
            create = format!("# {} keeps its dials; add {region} to the plan to forecast it as it runs", table.name);
        }
        Some((declared, None)) => {
            let running = running::advise(table, declared, &policy, distances);
            (policy, preset, why, create) = (running.policy, running.preset, running.why, running.command);
            not_yet.clear();
        }
    }
    let measured = Measured { entry_bytes: Some(entry_bytes(plan, table).round() as u64), ..Measured::default() };
    let explanation = explain(&policy, &distances.measured, &measured);
    let latencies = expected(plan, &policy, distances);
    let failover = failover(plan, table, &policy, &explanation, distances);
    let mut answers = answers(plan, table, &latencies, &failover);
    if declared.is_some() {
        answers.extend(running::unmet(plan, table, &policy, explanation.sees_every_write));
    }
    let writes_per_s = plan.regions.iter().map(|region| table.writes_per_s(region)).sum::<f64>() * growth(plan);
    Advice {
        table: table.name.clone(),
        preset,
        home: if let Writers::Home(Home::Region(home)) = &policy.writers { Some(home.clone()) } else { None },
        create,
        why,
        fits: answers.iter().all(|answer| answer.is_met),
        answers,
        not_yet,
        policy,
        explanation,
        latencies,
        failover,
        writes_per_s,
    }
}

/// The choice, or the nearest that the regions support, and the refused one.
fn kept(plan: &Plan, table: &Table, distances: &Distances) -> (Choice, Vec<NotYet>) {
    let topology = &distances.measured;
    let wanted = choice(plan, table, distances);
    let (Some(preset), Err(refusal)) = (wanted.preset, wanted.policy(distances).check(topology)) else {
        return (wanted, Vec::new());
    };
    let nearest = nearest(preset, &topology.clone().within(wanted.dials.placement.as_ref()));
    let not_yet = NotYet { preset: preset.name, reason: refusal.reason, why: refusal.why, nearest: nearest.name };
    let instead = Table { preset: Some(nearest), ..table.clone() };
    let mut choice = choice(plan, &instead, distances);
    choice.why[0] = format!("the closest match to {}, which these regions cannot support", preset.name);
    (choice, vec![not_yet])
}

/// The available preset that shares most promises with another one. The freshness of reads and a single primary count double: applications rely on them.
fn nearest(asked: &'static Preset, topology: &Topology) -> &'static Preset {
    let asked = asked.policy(topology);
    let has_primary = |policy: &Policy| policy.writers != Writers::Any;
    let likeness = |preset: &&'static Preset| {
        let other = preset.policy(topology);
        let differs = |dial: Dial| asked.setting(dial) != other.setting(dial);
        2 * usize::from(!differs(Dial::Read))
            + 2 * usize::from(has_primary(&asked) == has_primary(&other))
            + [Dial::Ack, Dial::Merge, Dial::Placement].into_iter().filter(|dial| !differs(*dial)).count()
    };
    Preset::ALL
        .iter()
        .filter(|preset| preset.is_available(topology))
        .max_by_key(likeness)
        .expect("full-geode has no needs")
}

/// The command that declares the table. Brackets are quoted for the shell.
fn create(table: &str, choice: &Choice) -> String {
    // The default table is there from the beginning.
    let action = if table == DEFAULT_TABLE { "alter" } else { "create" };
    let mut command = format!("lightcone table {action} {table}");
    if let Some(preset) = choice.preset {
        command += &format!(" --preset {}", preset.name);
    }
    for dial in choice.dials.dials() {
        let setting = choice.dials.apply(&Policy::default()).setting(dial);
        let (option, setting) = match (dial, &choice.dials.writers) {
            (Dial::Writers, Some(Writers::Home(home))) => ("home", home.to_string()),
            (Dial::Placement, _) => ("placement", setting.trim_matches(['[', ']']).replace(' ', "")),
            _ => (dial.name(), setting),
        };
        let quote = if setting.contains('(') { "'" } else { "" };
        command += &format!(" --{option} {quote}{setting}{quote}");
    }
    command
}

#[cfg(test)]
mod tests {
    use lc_policy::{Measured, Preset, Why, explain};

    use super::{Advice, advice};
    use crate::Plan;
    use crate::distances::Distances;

    const REGIONS: &str = "[regions.us-east]\nrequests_per_s = 900\n[regions.eu-west]\nrequests_per_s = 500\n[regions.ap-northeast]\nrequests_per_s = 100\n";

    fn of(table: &str) -> (Advice, Distances) {
        let plan = Plan::parse(&format!("{REGIONS}[tables.orders]\n{table}")).expect("a right plan");
        let distances = Distances::of(&plan);
        (advice(&plan, &plan.tables[0], &distances), distances)
    }

    /// A table that `table create` declares with the same preset is explained with the same numbers.
    #[test]
    fn every_preset_is_explained_as_lc_policy_does() {
        for preset in Preset::ALL {
            let (advice, distances) = of(&format!("preset = \"{}\"", preset.name));
            let topology = &distances.measured;
            if !preset.is_available(topology) {
                assert_eq!(advice.not_yet[0].preset, preset.name);
                continue;
            }
            assert_eq!((advice.preset, advice.not_yet.len()), (preset.name, 0));
            let explained =
                explain(&advice.policy, topology, &Measured { entry_bytes: Some(540), ..Measured::default() });
            assert_eq!(advice.explanation, explained, "{}", preset.name);
            assert_eq!(advice.policy.check(topology), Ok(()));
            let asked = preset.policy_at(topology, Some("us-east"));
            assert_eq!((advice.policy.ack, advice.policy.read), (asked.ack, asked.read), "{}", preset.name);
        }
    }

    #[test]
    fn a_consensus_table_gets_a_home_and_needs_three_regions() {
        let (advice, _) = of("preset = \"External\"");
        assert_eq!(advice.create, "lightcone table create orders --preset external --home us-east");
        assert!(advice.policy.consensus && advice.not_yet.is_empty());
        let (advice, _) = of("preset = \"external\"\nstays_in = [\"eu-west\", \"us-east\"]");
        assert_eq!((advice.not_yet[0].preset, advice.not_yet[0].why), ("external", Why::Contradiction));
        assert!(!advice.policy.consensus);
    }

    #[test]
    fn a_plan_without_requirements_gets_majority_commits_and_strong_reads() {
        let (advice, _) = of("");
        assert_eq!(advice.create, "lightcone table create orders --home us-east --durability auto");
        assert!(advice.preset == "default" && advice.policy.consensus && advice.explanation.sees_every_write);
    }

    #[test]
    fn the_command_has_every_dial_that_differs_from_the_preset() {
        let (advice, _) = of("may_lose_s = 0\nconflicts_percent = 1\nstays_in = [\"eu-west\", \"US-East\"]");
        assert_eq!(
            advice.create,
            "lightcone table create orders --preset crdt --ack 'regions(2)' --placement eu-west,us-east"
        );
    }
}
