//! The catalogue's questions to lc-policy: whether the existing regions can keep a table's dials.

use std::collections::{BTreeMap, BTreeSet};

use lc_core::Level;
use lc_policy::{Drain, Policy, PolicyChange, Topology, Why};

use crate::{Alteration, Node, Refused, Region, limits};

/// The regions in the form that policies need.
pub(crate) fn topology_of(regions: &BTreeMap<String, Region>, nodes: &BTreeMap<u16, Node>, level: Level) -> Topology {
    let zones = |region: &Region| -> Vec<String> {
        let here = nodes.values().filter(|node| node.is_active() && node.region == region.name);
        here.filter_map(Node::zone_name).collect::<BTreeSet<_>>().into_iter().collect()
    };
    // Earlier releases refuse failover=auto in fewer than three regions, however many nodes there are.
    let counted = |region: &Region| {
        nodes.values().filter(|node| level >= Level::HANDOVER && node.is_active() && node.region == region.name).count()
    };
    let region = |region: &Region| lc_policy::Region {
        name: region.name.clone(),
        latitude: region.coordinates.map(|coordinates| coordinates.latitude()),
        longitude: region.coordinates.map(|coordinates| coordinates.longitude()),
        jurisdictions: region.jurisdictions.iter().cloned().collect(),
        zones: zones(region),
        nodes: counted(region),
    };
    let lacks_in_sync = level < Level::SAFE_DEFAULTS;
    Topology { regions: regions.values().map(region).collect(), lacks_in_sync, ..Topology::default() }
}

/// The regions without their locations. Members must reach the same results, so they use this: distances are computed from sines and cosines,
/// whose last digits differ from machine to machine.
pub(crate) fn placeless_topology_of(
    regions: &BTreeMap<String, Region>,
    nodes: &BTreeMap<u16, Node>,
    level: Level,
) -> Topology {
    let mut topology = topology_of(regions, nodes, level);
    for region in &mut topology.regions {
        (region.latitude, region.longitude) = (None, None);
    }
    topology
}

/// Checks that a table may be declared with these dials.
pub(crate) fn check(table: &str, policy: &Policy, topology: &Topology) -> Result<(), Refused> {
    check_encoding(policy)?;
    policy.check(topology).map_err(|refusal| Refused::Policy {
        table: table.to_owned(),
        not_yet: refusal.why == Why::NotYet,
        why: refusal.to_string(),
    })
}

/// A table's dials after an alteration.
pub(crate) fn altered(policy: &Policy, alteration: &Alteration) -> Policy {
    match alteration {
        Alteration::Change(change) => change.apply(policy),
        Alteration::Replace(policy) => policy.clone(),
    }
}

/// The change of merge rule between two policies, if it reduces several values to one.
pub(crate) fn drain(old: &Policy, new: &Policy) -> Option<Drain> {
    PolicyChange::drain(old, new)
}

/// Checks that the policy is small, and that a snapshot restores it unchanged. Numbers out of bounds would not be.
pub(crate) fn check_encoding(policy: &Policy) -> Result<(), Refused> {
    let json = serde_json::to_vec(policy).expect("a policy is plain data");
    if json.len() > limits::POLICY_BYTES_MAX {
        let right = format!("the limit is {} bytes", limits::POLICY_BYTES_MAX);
        return Err(Refused::bounds("policy", format!("{} bytes as JSON", json.len()), right));
    }
    match serde_json::from_slice::<Policy>(&json) {
        Ok(read) if read == *policy => Ok(()),
        Ok(_) => Err(Refused::bounds(
            "policy",
            "changes when it is stored and read back",
            "it must be written in its canonical form",
        )),
        Err(error) => Err(Refused::bounds("policy", "cannot be read back", error)),
    }
}
