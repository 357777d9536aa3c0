//! The alarms about routing.

use super::Finding;
use crate::alarm::{Kind, Severity};

/// The routing state that needs an operator.
#[derive(Clone, Debug, Default)]
pub struct RoutingProblems {
    /// The regions that have weight 0 after the rollback of a canary, each with the reason.
    pub rollbacks: Vec<(String, String)>,
    /// The services with endpoints that fail their probe, each with these endpoints and their regions.
    pub failing_probes: Vec<(String, Vec<String>)>,
    /// The drained regions.
    pub drained: Vec<String>,
    /// The certificate problems of gateways: `SERVICE@REGION`, the problem, and whether it is critical.
    pub gateway_certificates: Vec<(String, String, bool)>,
    /// The shards to which this node routes commands.
    pub shards: crate::Shards,
    /// The regions whose latest report is older than half of the time that a remote region may stay out of contact.
    pub overdue: Vec<String>,
    /// The remote regions with blocked writes, a wrong clock or outdated records, each with the reason and the remedy.
    pub blocked: Vec<(String, String, String)>,
}

pub(super) fn findings(routing: &RoutingProblems) -> impl Iterator<Item = Finding> + '_ {
    let rollbacks = routing.rollbacks.iter().map(|(region, why)| {
        let text = format!("the canary of {region} was rolled back, and the region has weight 0: {why}");
        let action = format!("fix the cause, then run `lightcone canary start {region}`: docs/routing/drain.md");
        Finding::new(Kind::Canary, Severity::Warning, region, text, &action)
    });
    let drains = routing.drained.iter().map(|region| {
        let text = format!("{region} is drained, so other regions serve its users");
        let action = format!("when the maintenance is over, run `lightcone region undrain {region}`");
        Finding::new(Kind::Drain, Severity::Warning, region, text, &action)
    });
    let blocked = routing.blocked.iter();
    let blocked =
        blocked.map(|(region, why, action)| Finding::new(Kind::Remote, Severity::Warning, region, why.clone(), action));
    let overdue = routing.overdue.iter().filter(|region| routing.blocked.iter().all(|(other, ..)| other != *region));
    let overdue = overdue.map(|region| {
        let text = format!("{region} has not reported for more than half of the permitted absence");
        Finding::new(Kind::Remote, Severity::Warning, region, text, "exchange bundles: docs/operate/remote-regions.md")
    });
    let probes = routing.failing_probes.iter().map(|(service, endpoints)| {
        let text = format!("service {service}: these endpoints fail their probe: {}", endpoints.join(", "));
        let action = format!("`lightcone route show {service}` shows the regions that serve its users");
        Finding::new(Kind::Probe, Severity::Warning, service, text, &action)
    });
    let certificates = routing.gateway_certificates.iter().map(|(subject, problem, is_critical)| {
        let severity = if *is_critical { Severity::Critical } else { Severity::Warning };
        let action = "fix the cause; the gateway repeats its order by itself: docs/routing/certificates.md";
        Finding::new(Kind::Certificate, severity, subject, format!("{subject}: {problem}"), action)
    });
    rollbacks.chain(certificates).chain(probes).chain(drains).chain(blocked).chain(overdue)
}
