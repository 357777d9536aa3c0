//! One reading of the node for the alarms.

use lc_core::Level;
use lc_node::{Node, Status};
use lc_route::RouteMap;
use lc_watch::{
    BrokenDisk, Budget, Certificate, Peer, PoppedTwice, Reading, RoutingProblems, Shortfall, TemporaryPrimary,
    UncountedNode,
};

use super::month::Month;
use crate::server::config;
use crate::server::reload::{FileStatus, Reloads};

pub fn of(node: &Node, reloads: &Reloads, budgets: &[config::Budget], month: &Month) -> Reading {
    let (status, commands) = (node.status(), node.commands());
    let shortfalls = node.shortfalls(&status).into_iter().map(|(table, text)| Shortfall { table, text });
    let budgets = budgets.iter().map(|budget| Budget {
        table: budget.table.clone(),
        sent_bytes: month.of(&budget.table).bytes,
        budget_bytes: budget.bytes_per_month,
    });
    let popped = node.popped_twice().into_iter();
    let files = reloads.status();
    let routes = node.routes().borrow().clone();
    let to_others = status.peers.iter().filter(|peer| peer.region != status.region);
    Reading {
        now_ms: node.right_ms(),
        uptime_s: status.uptime_s,
        peers: peers(node, &status),
        commands: commands.all,
        latency_buckets: node.latency_buckets(),
        writes: status.counters.entries_decided,
        writes_failed: commands.writes_failed,
        conflicts: status.counters.conflicts,
        wan_sent_bytes: to_others.map(|peer| peer.wire_sent_bytes).sum(),
        keys: status.keys,
        clients: status.clients as u64,
        resident_bytes: status.memory.resident_bytes,
        disk_free_bytes: status.disk.free_bytes,
        disk_reserve_bytes: status.disk.reserve_bytes,
        disk_refuses: status.disk.refuses.clone(),
        clock_trouble: status.clock.trouble.clone(),
        invariants_broken: status.counters.alarms,
        damage: status.disk.mending.as_ref().and_then(|mending| mending.trouble.clone()),
        differing: status.diverged.iter().map(|other| other.region.clone()).collect(),
        certificates: files.iter().filter_map(certificate).collect(),
        files_not_taken: files.iter().filter_map(not_taken).collect(),
        shortfalls: shortfalls.collect(),
        budgets: budgets.collect(),
        popped_twice: popped
            .map(|(table, of)| PoppedTwice { table, elements: of.elements, last_ms: of.last_ms })
            .collect(),
        merge_failures: node.merge_failures().into_iter().map(|(table, it)| (table, it.cause, it.last_ms)).collect(),
        has_leader: status.control_plane.leader.is_some() || node.config().remote.is_some(),
        waiting_table: node.waiting_table(),
        removed_voter: status.control_plane.warning.clone(),
        two_clusters: node.two_clusters(),
        data_dir: node.config().data_dir.display().to_string(),
        disk_failure: status.disk.failure.clone(),
        bucket_outage: node.bucket_outage(),
        refuses_writes: (!status.takes_writes).then(|| status.trouble.clone()),
        broken_disks: broken_disks(&status),
        temporary_primaries: temporary_primaries(&status, &routes),
        uncounted_nodes: uncounted_nodes(node),
        routing: RoutingProblems {
            rollbacks: node.rollbacks(),
            failing_probes: failing_probes(&routes),
            drained: drained(&status, &routes),
            gateway_certificates: gateway_certificates(node),
            shards: shards(node),
            overdue: overdue(node),
            blocked: blocked(node),
        },
        oldest_lock_ms: status.homes.as_ref().map_or(0, |homes| homes.transactions.oldest_lock_ms),
        stranded_writes: node.stranded_counts(),
        clients_refused: status.pressure.clients_refused,
        sign_ins_failed: node.sign_ins().failures(),
        conflicts_by_table: node.conflict_counts(),
        ..Reading::default()
    }
}

fn gateway_certificates(node: &Node) -> Vec<(String, String, bool)> {
    let reports = node.certificate_problems().into_iter();
    reports.map(|it| (format!("{}@{}", it.service, it.region), it.problem.unwrap_or_default(), it.critical)).collect()
}

fn overdue(node: &Node) -> Vec<String> {
    let nodes = node.remote_regions().nodes.into_iter();
    nodes.filter(|it| it.report_age_ms.is_some_and(|age| age > it.absence_max_ms / 2)).map(|it| it.region).collect()
}

/// Over links, a region that stores the write's tables passes it on within a round trip.
fn blocked(node: &Node) -> Vec<(String, String, String)> {
    let regions = node.remote_regions();
    let problems = regions.problems.into_iter().map(|it| (it.region, it.text, it.action));
    let blocked = regions.blocked.into_iter().filter(|it| it.age_ms >= 10_000);
    blocked.map(|it| (it.region.clone(), it.to_string(), it.action())).chain(problems).collect()
}

fn shards(node: &Node) -> lc_watch::Shards {
    lc_watch::Shards {
        own: node.shard().filter(|_| node.has_other_shards()).map(|shard| shard.number),
        problems: node.shard_problems().into_iter().map(|it| (it.subject, it.text, it.is_outage)).collect(),
    }
}

fn broken_disks(status: &Status) -> Vec<BrokenDisk> {
    let broken = status.peers.iter().filter_map(|peer| {
        Some(BrokenDisk { node: peer.node_id, region: peer.region.clone(), fault: peer.disk_fault?.to_owned() })
    });
    broken.collect()
}

/// A drained region's endpoints may be stopped on purpose.
fn failing_probes(routes: &RouteMap) -> Vec<(String, Vec<String>)> {
    let failing = routes.services.keys().filter_map(|service| {
        let mut endpoints = Vec::new();
        for (name, region) in routes.regions.iter().filter(|(_, region)| !region.drained) {
            let failing = region.services.get(service).into_iter().flat_map(|state| &state.failing);
            endpoints.extend(failing.map(|endpoint| format!("{endpoint} in {name}")));
        }
        (!endpoints.is_empty()).then(|| (service.clone(), endpoints))
    });
    failing.collect()
}

/// Alarms are stored, and an earlier release could not read this kind after a rollback.
fn drained(status: &Status, routes: &RouteMap) -> Vec<String> {
    let is_upgraded = status.control_plane.level >= Level::LIFECYCLE.0;
    routes.regions.iter().filter(|(_, region)| is_upgraded && region.drained).map(|(name, _)| name.clone()).collect()
}

fn uncounted_nodes(node: &Node) -> Vec<UncountedNode> {
    let all = node.uncounted_nodes().into_iter();
    all.map(|it| UncountedNode { node: it.node, is_joining: it.is_joining, text: it.text }).collect()
}

/// The tables of a drained region are elsewhere on purpose.
fn temporary_primaries(status: &Status, routes: &RouteMap) -> Vec<TemporaryPrimary> {
    let all = status.homes.iter().flat_map(|homes| &homes.temporary_primaries).cloned();
    let all = all.filter(|it| routes.regions.get(&it.home).is_none_or(|home| !home.drained));
    let all = all.map(|it| TemporaryPrimary {
        table: it.table,
        home: it.home,
        home_node: it.home_node,
        region: it.region,
        node: it.node,
        returns: it.returns,
        move_to: it.move_to,
    });
    all.collect()
}

fn certificate(file: &FileStatus) -> Option<Certificate> {
    Some(Certificate { name: file.name.to_owned(), days_left: file.days_left? })
}

fn not_taken(file: &FileStatus) -> Option<(String, String)> {
    Some((file.name.to_owned(), file.not_taken.clone()?))
}

fn peers(node: &Node, status: &Status) -> Vec<Peer> {
    let (sent_packets, linked) = (node.sent_packets(), lc_node::linked_during_restore(node));
    let peers = status.peers.iter().map(|peer| Peer {
        node: peer.node_id,
        region: peer.region.clone(),
        is_neighbour: peer.region == status.region,
        is_up: peer.up || linked.contains(&peer.node_id),
        lag_ms: peer.staleness_ms,
        silent_ms: peer.silent_ms,
        sent_packets: sent_packets.get(&peer.node_id).copied().unwrap_or(0),
        lost_packets: peer.lost_packets,
    });
    peers.collect()
}
