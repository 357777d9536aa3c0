//! The catalogue as one list of changes, in the place of the group that agrees on them in a real cluster.

use std::sync::Arc;
use std::time::Duration;

use lc_catalogue::{
    Alteration, Catalogue, Change, ClusterId, Command, DatabaseChange, NodeClaim, Promotion, Refused, Secret,
    ShardChange,
};
use lc_core::{Level, NodeId};
use lc_duty::{Duty, Failovers, Handovers, Readiness, Situation};
use lc_policy::{Placement, Policy, PolicyChange, Shard, Tables};

use super::FailoverBug;
use crate::cluster::Machine;
use crate::layout::Layout;
use crate::rng::Rng;
use crate::settings::{node, region_name};

pub(super) struct Control {
    catalogue: Catalogue,
    /// The tables after each change.
    pub versions: Vec<Arc<Tables>>,
}

/// The dials of a table, each with its value.
pub(super) type Dials = Vec<(&'static str, String)>;

/// The dials of the scenario's own workload.
pub(super) fn dials(rng: &Rng, table: &str, regions: usize) -> Dials {
    let (ack, read) = if table == NEAR { ("local", "eventual") } else { ("regions(2)", "strong") };
    let home = match rng.below(4) {
        0 if table == NEAR => "home(hash)".to_owned(),
        1 if table == NEAR => "home(segment(2))".to_owned(),
        _ => format!("home({})", region_name(rng.below(regions as u64) as usize)),
    };
    // With the home as first successor, a second failover gives the table back to it.
    let is_first = home.starts_with("home(region") && rng.chance(60.0);
    let failover = if is_first { home.replace("home", "auto") } else { "auto".to_owned() };
    let failback = if rng.chance(30.0) { "auto" } else { "manual" };
    let fixed = [("failback", failback), ("ack", ack), ("read", read)].map(|(dial, value)| (dial, value.to_owned()));
    [("writers", home), ("failover", failover)].into_iter().chain(fixed).collect()
}

impl Control {
    pub(super) fn new(
        layout: Layout,
        tables: impl Iterator<Item = &'static str>,
        dials_of: impl Fn(&str) -> Dials,
    ) -> Control {
        let mut control = Control { catalogue: Catalogue::default(), versions: Vec::new() };
        let nodes: Vec<NodeId> = (0..layout.node_count()).map(node).collect();
        let claim = |index: usize| {
            let address = format!("10.0.0.{}:7379", index + 1);
            NodeClaim {
                instance: Some(index as u64),
                ..NodeClaim::new(node(index), &layout.region_name_of(index), &address)
            }
        };
        control.must(Change::Genesis {
            founding: None,
            cluster: "simulated".to_owned(),
            cluster_id: ClusterId([9; 16]),
            session_key: Secret::new([1; 32]),
            nodes: (0..layout.node_count()).map(claim).collect(),
        });
        control.must(Change::Level { level: Level::NEWEST.0, nodes: nodes.clone() });
        for name in tables {
            let dials = dials_of(name);
            let policy = Policy::from_words(dials.iter().map(|(dial, value)| (*dial, value.as_str())));
            let policy = policy.expect("dials of this world");
            match lc_policy::sql_partition(name) {
                Some((database, number)) => control.add_partition(database, number, policy, &nodes),
                None => control
                    .must_prepare(Change::CreateTable { name: name.to_owned(), policy, note: String::new() }, &nodes),
            }
        }
        control.versions = vec![Arc::new(control.catalogue.tables())];
        control
    }

    /// Makes a new catalogue that of one shard. All shards have the same nodes.
    pub(super) fn enable_shards(&mut self, own: &Shard, all: &[Shard]) {
        self.must(Change::Shard(ShardChange::Enable(own.clone())));
        for other in all.iter().filter(|other| other.number != own.number) {
            let mut hint = self.catalogue.shard_for_others().expect("shards are enabled");
            hint.slots = other.slots.clone();
            self.must(Change::Shard(ShardChange::Learn(other.number, hint)));
        }
        self.versions = vec![Arc::new(self.catalogue.tables())];
    }

    fn add_partition(&mut self, database: &str, number: u8, mut policy: Policy, nodes: &[NodeId]) {
        let placement = std::mem::replace(&mut policy.placement, Placement::Everywhere);
        let change = match number {
            0 => DatabaseChange::Create { owner: "default".to_owned(), policy: Box::new(policy), settings: [].into() },
            _ => DatabaseChange::AddPartition { number, policy: Box::new(policy) },
        };
        self.must(Change::Database { name: database.to_owned(), oid: 0, change });
        if placement != Placement::Everywhere {
            let dials = PolicyChange { placement: Some(placement), ..PolicyChange::default() };
            self.must_prepare(alter(&lc_policy::sql_partition_table(database, number), dials), nodes);
        }
    }

    fn must_prepare(&mut self, change: Change, nodes: &[NodeId]) {
        self.must(Change::Prepare { change: Box::new(change.clone()) });
        let version = self.catalogue.version();
        for node in nodes {
            self.must(Change::Ready { node: *node, version, decided: Some((node.0, 0)) });
        }
        self.must(Change::Prepared { version, change: Box::new(change) });
    }

    fn must(&mut self, change: Change) {
        self.apply(Duration::ZERO, &change).expect("a change at the beginning");
    }

    pub(super) fn last(&self) -> &Arc<Tables> {
        self.versions.last().expect("there is always one")
    }

    /// Adds a change to the list; returns whether it made a new version.
    pub(super) fn apply(&mut self, now: Duration, change: &Change) -> Result<bool, Refused> {
        let command =
            Command { at_ms: 1 + now.as_millis() as u64, actor: "simulated".to_owned(), change: change.clone() };
        let answer = self.catalogue.apply(&command)?;
        if answer.changed {
            self.versions.push(Arc::new(self.catalogue.tables()));
        }
        Ok(answer.changed)
    }

    /// The nodes that a change in preparation waits for; `None`: it is not in preparation any more.
    pub(super) fn awaited(&self, version: u64) -> Option<Vec<NodeId>> {
        self.catalogue.awaited(version)
    }

    /// The changes that a node's duties of failover, handover and readiness ask for. They see the newest catalogue.
    pub(super) fn due(&self, now: Duration, machine: &mut Machine) -> Vec<Change> {
        let Some(member) = &mut machine.member else { return Vec::new() };
        let situation = Situation {
            now,
            // No operator of this world leaves a preparation.
            wall_ms: 0,
            node: machine.settings.node,
            region: &machine.settings.region,
            catalogue: &self.catalogue,
            tables: &machine.tables,
        };
        let duties: [&mut dyn Duty; 3] = [&mut Failovers, &mut Handovers::default(), &mut Readiness];
        duties.into_iter().flat_map(|duty| duty.next(&situation, member).changes).collect()
    }

    /// True if the last change has replaced a primary.
    pub(super) fn has_promoted(&self) -> bool {
        matches!(self.versions.as_slice(), [.., before, after] if before.homes().discards != after.homes().discards)
    }

    /// Whether no place is about to be taken or changed.
    pub(super) fn is_settled(&self) -> bool {
        let is_open = |round: &lc_policy::Round| !round.fenced.is_empty();
        let homes = self.last().homes();
        self.last().preparing().is_none()
            && homes.handovers.is_empty()
            && homes.moving.is_empty()
            && !homes.rounds.values().any(is_open)
    }

    /// A seeded bug: a promotion as soon as a majority of regions have fenced the primary.
    pub(super) fn hasty_order(&self, bug: Option<FailoverBug>) -> Option<Change> {
        let (tables, regions) = (self.last(), self.catalogue.regions().len());
        let ready = |round: &lc_policy::Round| round.fenced.len() > regions / 2 && !round.is_enough;
        let (of, round) = tables.homes().rounds.iter().find(|(_, round)| ready(round))?;
        let primary = tables.primary(key(FAR, "n", 0).as_bytes()).ok()?
            == lc_policy::Primary::Node(*of, &self.catalogue.node(*of)?.region);
        let order =
            Promotion { of: *of, round: round.number, table: Some(FAR.to_owned()), to: None, accept_loss: true };
        (bug == Some(FailoverBug::MajorityIsEnough) && primary).then_some(Change::Promotion(order))
    }

    /// The homes and the rounds, for the trace.
    pub(super) fn shown(&self) -> String {
        let tables = self.last();
        let homes = tables.homes();
        let primary =
            |table: &str, number| tables.primary(key(table, "n", number).as_bytes()).map(|it| format!("{it:?}"));
        let in_progress = (tables.preparing().map(|it| it.version), &homes.handovers, &homes.moving);
        let primaries = format!("near {:?} and {:?}, far {:?}", primary(NEAR, 0), primary(NEAR, 1), primary(FAR, 0));
        format!("{primaries}, {:?}, in progress {in_progress:?}", homes.rounds)
    }
}

/// The change that gives a table another home.
pub(super) fn move_to(table: &str, region: &str) -> Change {
    let writers = format!("home({region})");
    alter(table, PolicyChange::from_words([("writers", writers.as_str())]).expect("a dial of this world"))
}

fn alter(table: &str, dials: PolicyChange) -> Change {
    Change::AlterTable {
        name: table.to_owned(),
        alteration: Alteration::Change(dials),
        expect_version: None,
        collapse: false,
        note: String::new(),
    }
}

/// A key of a table, for numbers or sets. Its second part names a region, which is its home where a table goes by that.
pub(super) fn key(table: &str, kind: &str, number: usize) -> String {
    format!("{table}:{}:{kind}{number}", region_name(number))
}

/// A key that has the same primary as every other key of its table and group, under each rule for homes.
pub(super) fn tagged_key(table: &str, group: usize, name: &str) -> String {
    format!("{table}:{}:{{{group}}}{name}", region_name(group))
}

/// The index of the primary for a table's queue and its first group of hashes; `None` during a planned move.
pub(super) fn primary_in(tables: &Tables, table: &str) -> Option<usize> {
    match tables.primary(tagged_key(table, 0, "").as_bytes()) {
        Ok(lc_policy::Primary::Node(node, _)) => Some(usize::from(node.0) - 1),
        _ => None,
    }
}

/// The table whose writes are acknowledged as soon as their home has them.
pub(super) const NEAR: &str = "near";
/// The table whose writes are acknowledged once another region has them, too, and whose reads show the latest of them.
pub(super) const FAR: &str = "far";
