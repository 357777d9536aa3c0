//! Converts policies and their explanations to the bodies of `lc-api`.

use lc_api::{policy as api, tables};
use lc_catalogue::Version;
use lc_member::Collapse;
use lc_policy::{Explanation, Measured, Offer, Placement, Policy};
use serde_json::json;

/// By way of the policy's own JSON, which alone knows the dials to leave out.
pub(super) fn policy(policy: &Policy) -> api::Policy {
    api::Policy::try_from(&json!(policy)).expect("a policy has every required dial")
}

pub(super) fn placement(placement: &Placement) -> api::Placement {
    match placement {
        Placement::Everywhere => api::Placement::Word(placement.to_string()),
        Placement::Regions(names) => api::Placement::Regions(names.clone()),
    }
}

pub(super) fn explanation(explanation: &Explanation) -> api::Explanation {
    api::Explanation::try_from(&json!(explanation)).expect("both types have the same fields")
}

pub(super) fn measured(of: Measured) -> tables::Measured {
    let Measured { unheld_writes, unheld_ms, unheld_at_least, entry_bytes, heartbeat_ms } = of;
    tables::Measured {
        unheld_writes,
        unheld_ms,
        unheld_at_least,
        entry_bytes,
        heartbeat_ms,
        locked_keys: None,
        lock_waits: None,
        lock_wait_ms: None,
    }
}

pub(super) fn preset(Offer { name, about, known_for, available, refusal, why, dials }: Offer) -> api::Preset {
    api::Preset {
        name: name.to_owned(),
        about: about.to_owned(),
        known_for: known_for.to_owned(),
        available,
        refusal,
        why: why.map(|why| why.name().to_owned()),
        dials: policy(&dials),
    }
}

pub(super) fn version(of: &Version) -> tables::Version {
    tables::Version {
        version: of.version,
        at_ms: of.at_ms,
        by: of.actor.clone(),
        note: of.note.clone(),
        policy: of.policy.as_ref().map(policy),
        target: of.target.as_ref().map(placement),
        dropped: of.policy.is_none(),
    }
}

pub(super) fn collapse(Collapse { keys, values, increments, collections }: Collapse) -> tables::Collapse {
    tables::Collapse { keys, values, increments, collections }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use lc_policy::{Dial, Measured, Policy, Region, Topology, explain};

    #[test]
    fn an_explanation_keeps_every_field() {
        let regions = ["kyiv", "oslo"].map(|name| Region { name: name.to_owned(), ..Region::default() }).into();
        let explained = explain(&Policy::default(), &Topology { regions, ..Topology::default() }, &Measured::default());
        assert!(!explained.floors.is_empty() && !explained.excludes.is_empty());
        assert_eq!(lc_api::to_json(&super::explanation(&explained)), serde_json::json!(explained));
    }

    #[test]
    fn the_bodies_have_every_dial() {
        let schemas = lc_api::schemas::all();
        let fields = |name: &str| {
            BTreeSet::from_iter(schemas[name]["properties"].as_object().expect("fields").keys().map(String::as_str))
        };
        let dials = BTreeSet::from(Dial::ALL.map(Dial::name));
        assert_eq!(fields("Policy"), dials);
        assert!(fields("NewTable").is_superset(&dials) && fields("TableChange").is_superset(&dials));
    }
}
