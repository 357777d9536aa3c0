//! Counts the clients' data that leaves this region, by the labels of frames.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use lc_catalogue::Catalogue;
use lc_core::NodeId;
use lc_member::bundles;
use lc_member::{Frame, Label, Outgoing, Outline, Outlines, wire};
use lc_policy::{KeyClass, Placement, Table, Tables, owner_key};

use crate::Node;

/// The frames that are counted together.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Route {
    pub to: Arc<str>,
    pub crosses_border: bool,
    /// A restricted table; empty for all data that is not counted by table.
    pub table: String,
    pub reason: &'static str,
}

/// The region of each node outside `here`, and whether the two regions have no jurisdiction in common.
pub(super) fn destinations(catalogue: &Catalogue, here: &str) -> BTreeMap<u16, (Arc<str>, bool)> {
    let crosses = |there: &str| match (catalogue.region(here), catalogue.region(there)) {
        (Some(here), Some(there)) => here.jurisdictions.is_disjoint(&there.jurisdictions),
        _ => true,
    };
    let others = catalogue.nodes().filter(|node| node.region != here);
    others.map(|node| (node.id.0, (node.region.as_str().into(), crosses(&node.region)))).collect()
}

impl Node {
    /// Counts a part of a bundle like the frame that a link would have carried.
    pub(crate) fn audit_bundle_part(&self, to: NodeId, part: &Bytes) {
        if self.audit.is_on() {
            self.audit_frame(&match bundles::Part::decode(part.clone()) {
                Ok(bundles::Part::Entries { frame, .. }) => Outgoing { to, frame, label: Label::Entries },
                _ => Outgoing { to, frame: part.clone(), label: Label::filtered_by(&self.tables()) },
            });
        }
    }

    /// Counts a frame that was handed to its link.
    pub(crate) fn audit_frame(&self, outgoing: &Outgoing) {
        if !self.audit.is_on() || outgoing.label == Label::Metadata {
            return;
        }
        let Some((to, crosses_border)) = self.audit.destinations.read().get(&outgoing.to.0).cloned() else { return };
        let (tables, length) = (self.tables(), outgoing.frame.len());
        let mut parts: BTreeMap<Part<'_>, usize> = BTreeMap::new();
        let mut add = |key: &[u8]| _ = parts.insert(part_of(&tables, key), length);
        let reason = match &outgoing.label {
            Label::Keys(keys) => {
                keys.samples(&tables).into_iter().for_each(add);
                "request"
            }
            Label::Transit(keys) => {
                keys.iter().for_each(|key| add(key));
                "fetch"
            }
            Label::AnyTable | Label::Metadata => "request",
            Label::Filtered { .. } => "transfer",
            Label::Entries => {
                // Decoding is not free, so only entries that can take a restricted table across a border are split.
                let may_cross =
                    |table: &Arc<Table>| table.receives(&to) || !table.policy.residency.global_fields.is_empty();
                if crosses_border && tables.restricted().iter().any(may_cross) {
                    parts = split_entries(&outgoing.frame, &self.outlines, &tables);
                }
                "replication"
            }
        };
        let mut totals = self.audit.totals.lock();
        let whole = parts.is_empty().then_some((("", false), length));
        for ((table, is_global), bytes) in parts.into_iter().chain(whole) {
            let reason = if is_global { "global_fields" } else { reason };
            let route = Route { to: to.clone(), crosses_border, table: table.to_owned(), reason };
            let sums = totals.flows.entry(route).or_default();
            *sums = (sums.0 + 1, sums.1 + bytes as u64);
        }
    }
}

/// The name of a restricted table, or else empty, and whether the data is a copy of its global fields.
type Part<'a> = (&'a str, bool);

fn part_of<'a>(tables: &'a Tables, key: &[u8]) -> Part<'a> {
    let table = tables.of_key(owner_key(key));
    let is_restricted = table.policy.placement != Placement::Everywhere;
    if is_restricted { (&table.name, KeyClass::test(key, KeyClass::is_global)) } else { ("", false) }
}

/// The bytes of a frame's entries by table. An entry with several tables counts for each.
fn split_entries<'a>(frame: &Bytes, outlines: &Outlines, tables: &'a Tables) -> BTreeMap<Part<'a>, usize> {
    let mut parts = BTreeMap::new();
    let Ok(Frame::Entries { entries, .. }) = wire::decode(frame.clone()) else { return parts };
    for bytes in entries {
        let length = bytes.len();
        let Ok(Outline { entry, .. }) = outlines.of(bytes, tables) else { continue };
        let mut names: Vec<Part<'_>> = entry.ops.iter().filter_map(|op| Some(part_of(tables, op.key()?))).collect();
        names.sort_unstable();
        names.dedup();
        names.into_iter().for_each(|name| *parts.entry(name).or_default() += length);
    }
    parts
}
