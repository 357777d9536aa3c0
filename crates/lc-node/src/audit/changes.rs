//! Describes changes of the catalogue for the audit log.

use std::collections::BTreeMap;

use lc_audit::Event;
use lc_catalogue::growth::{GrowthChange, Progress};
use lc_catalogue::{AccessChange, Catalogue, Change, DatabaseChange, TrafficChange, decode_command};
use lc_policy::Policy;
use serde_json::Value;

use super::Audit;

/// Records a command that has changed the catalogue. Every node does, so that one node's loss hides no change.
pub(crate) fn note_change(audit: &Audit, command: &[u8], before: Option<&Primaries>, after: &Catalogue) {
    let Ok(command) = decode_command(command) else { return };
    let failovers = before.map(|primaries| primaries.describe_changes(after)).unwrap_or_default();
    for detail in describe(&command.change, after).into_iter().chain(failovers) {
        let event = Event::new("policy", detail).user(&command.actor);
        audit.push_event(command.at_ms, Event { version: Some(after.version()), ..event });
    }
}

/// The primaries of each table, in words.
pub(crate) struct Primaries(BTreeMap<String, String>);

impl Primaries {
    /// `None` unless the command may complete a failover or a handover, which only its effect shows.
    pub(crate) fn before(command: &[u8], catalogue: &Catalogue) -> Option<Primaries> {
        let change = decode_command(command).ok()?.change;
        matches!(change, Change::Fence { .. } | Change::Promotion(_) | Change::Primary(_))
            .then(|| Primaries::of(catalogue))
    }

    fn of(catalogue: &Catalogue) -> Primaries {
        let (tables, mut primaries) = (catalogue.tables(), BTreeMap::new());
        for table in tables.iter() {
            let nodes = catalogue
                .active_nodes()
                .filter(|it| tables.homes().is_primary(&table.name, &table.policy, &it.region, it.id));
            let names: Vec<String> = nodes.map(|it| format!("node {} in {}", it.id.0, it.region)).collect();
            primaries.insert(table.name.clone(), names.join(" and "));
        }
        Primaries(primaries)
    }

    fn describe_changes(&self, after: &Catalogue) -> Vec<String> {
        let describe = |(table, new): (String, String)| {
            let old = self.0.get(&table).filter(|old| **old != new)?;
            Some(format!("change the primary of table {table} from {old} to {new}"))
        };
        Primaries::of(after).0.into_iter().filter_map(describe).collect()
    }
}

/// `None` for the nodes' routine steps.
fn describe(change: &Change, after: &Catalogue) -> Option<String> {
    let dials = |name: &str| {
        let Some(history) = after.history(name) else { return String::new() };
        let Some(policy) = history.policy() else { return String::new() };
        let dials = policy.differences(&Policy::default()).into_iter();
        let mut words: Vec<String> = dials.map(|dial| format!("{dial}={}", policy.setting(dial))).collect();
        words.extend(history.target().map(|target| format!("(moving to {target})")));
        if words.is_empty() { "default dials".to_owned() } else { words.join(" ") }
    };
    Some(match change {
        Change::RegisterNode(_) | Change::Prepare { .. } | Change::Ready { .. } | Change::CallOff { .. } => {
            return None;
        }
        Change::Fence { .. } | Change::Reopen { .. } | Change::Primary(_) => return None,
        Change::Traffic(TrafficChange::Latencies(_) | TrafficChange::EndStep { .. }) => return None,
        Change::Shard(lc_catalogue::ShardChange::Learn(..) | lc_catalogue::ShardChange::Copied(_)) => return None,
        Change::Shard(lc_catalogue::ShardChange::Access(_)) => "copy the users and roles of shard 0".to_owned(),
        Change::Growth(change) => describe_growth(change, after)?,
        Change::SlotMove(_) => {
            let is_commit =
                |it: &&lc_policy::SlotMove| it.phase == lc_policy::MovePhase::Committed && it.reported.is_empty();
            let moved = after.slot_moves().running.as_ref().filter(is_commit)?;
            format!("move slots {} {} shard {}", moved.slots, if moved.is_source { "to" } else { "from" }, moved.peer)
        }
        Change::Split(_) => {
            let split = after.split().filter(|split| split.is_committed)?;
            format!("split shard {}: slots {} go to shard {}", split.kept.number, split.new.slots, split.new.number)
        }
        Change::Prepared { change, .. } => return describe(change, after),
        Change::MoveHomes { changes } => {
            changes.iter().filter_map(|it| describe(it, after)).collect::<Vec<_>>().join("; ")
        }
        Change::CreateTable { name, .. } => format!("create table {name}: {}", dials(name)),
        Change::AlterTable { name, .. } => format!("alter table {name}: {}", dials(name)),
        Change::Database { name, change, .. } => match change {
            DatabaseChange::Create { .. } => format!("create database {name}: {}", dials(&lc_policy::sql_table(name))),
            DatabaseChange::Settings(_) => format!("change the settings of database {name}"),
            DatabaseChange::Owner(owner) => format!("give database {name} to {owner}"),
            DatabaseChange::Drop => format!("drop database {name}"),
            DatabaseChange::AddPartition { number, .. } => {
                let table = lc_policy::sql_partition_table(name, *number);
                format!("create table {table}: {}", dials(&table))
            }
            DatabaseChange::Deleted { .. }
            | DatabaseChange::Seal(_)
            | DatabaseChange::PurgeLater
            | DatabaseChange::PartitionDeleted(_)
            | DatabaseChange::MoveBegins(_)
            | DatabaseChange::DatedMoveBegins(..)
            | DatabaseChange::MovesEnded(_) => {
                return None;
            }
        },
        Change::Access(AccessChange::Users { change, .. }) => change.describe(),
        Change::Access(AccessChange::NodePassword { node, keys }) => {
            format!("{} the password of node {node}", if keys.is_some() { "set" } else { "remove" })
        }
        Change::Access(AccessChange::Audit(audit)) if audit.enabled => {
            let keys = if audit.keys { "with" } else { "without" };
            format!("enable the audit log, {keys} key fingerprints; keep it for {} days", audit.retain_days)
        }
        Change::Access(AccessChange::Audit(_)) => "disable the audit log".to_owned(),
        Change::Erasure(step) => match super::erasures::describe(step, after) {
            Some(text) => text,
            None => outline(&serde_json::to_value(change).ok()?),
        },
        other => outline(&serde_json::to_value(other).ok()?),
    })
}

fn describe_growth(change: &GrowthChange, after: &Catalogue) -> Option<String> {
    Some(match change {
        GrowthChange::AddSpare { address, .. } => format!("add spare {address}"),
        GrowthChange::RemoveSpare { address } => format!("remove spare {address}"),
        GrowthChange::Admit(spare) => format!("admit spare {} as a node in {}", spare.address, spare.region),
        GrowthChange::Begin { id, plan } => format!("begin operation {id}: shard {}", plan.kind),
        GrowthChange::Report { id, step, progress: Progress::Done } => {
            format!("operation {id}: {}", after.growth().operations.last()?.plan.steps.get(*step)?)
        }
        GrowthChange::Cancel(id) => format!("cancel operation {id}"),
        GrowthChange::Automatic(is_on) => format!("set balance={}", if *is_on { "auto" } else { "manual" }),
        GrowthChange::Forget(number) => format!("remove shard {number}"),
        GrowthChange::Report { .. } | GrowthChange::Seat(..) | GrowthChange::Reserve { .. } => return None,
    })
}

/// The names of a change's variants, and those of its fields that are known to hold no secret.
fn outline(change: &Value) -> String {
    let Some(fields) = change.as_object() else { return String::new() };
    let part = |(name, value): (&String, &Value)| match name.as_str() {
        "name" | "table" | "region" | "node" | "of" | "to" | "jurisdictions" | "level" => {
            (!value.is_null()).then(|| format!("{name}={}", value.to_string().replace('"', "")))
        }
        _ if name.starts_with(char::is_uppercase) => {
            let spaced = name.chars().flat_map(|c| c.is_uppercase().then_some(' ').into_iter().chain(c.to_lowercase()));
            Some(format!("{} {}", spaced.collect::<String>(), outline(value)).trim().to_owned())
        }
        _ => None,
    };
    fields.iter().filter_map(part).collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use lc_catalogue::{Catalogue, Change, Secret};

    use super::describe;

    #[test]
    fn a_change_without_a_description_of_its_own_shows_no_secret() {
        let described = |change| describe(&change, &Catalogue::default()).unwrap();
        assert_eq!(
            described(Change::RotateSessionKey { secret: Secret::new([7; 32]), replaces: 1 }),
            "rotate session key"
        );
        assert_eq!(described(Change::RemoveRegion { region: "oslo".to_owned() }), "remove region region=oslo");
    }
}
