//! The certificate problems that gateways report. A gateway repeats its report for as long as the problem lasts.

use std::collections::BTreeMap;
use std::time::Duration;

use lc_api::routing::CertificateReport;

use crate::Node;
use crate::admin::Refusal;

/// The latest problem of each service and region, with the time of its report.
#[derive(Default)]
pub(super) struct Problems(BTreeMap<(String, String), (Duration, CertificateReport)>);

impl Problems {
    /// A region may have several gateways. A warning of one does not hide a critical problem of another.
    fn add(&mut self, now: Duration, report: CertificateReport) {
        self.expire(now);
        let key = (report.service.clone(), report.region.clone());
        if self.0.get(&key).is_none_or(|(_, known)| report.critical || !known.critical) {
            self.0.insert(key, (now, report));
        }
    }

    fn current(&mut self, now: Duration) -> Vec<CertificateReport> {
        self.expire(now);
        self.0.values().map(|(_, report)| report.clone()).collect()
    }

    fn expire(&mut self, now: Duration) {
        self.0.retain(|_, (at, _)| now < *at + LIFETIME);
    }
}

impl Node {
    /// Takes a gateway's report. One without a problem changes nothing.
    pub fn report_certificate(&self, report: CertificateReport) -> Result<(), Refusal> {
        let Some(problem) = &report.problem else { return Ok(()) };
        if problem.chars().count() > PROBLEM_CHARS_MAX || problem.contains(char::is_control) {
            return Err(Refusal::invalid(format!("problem: must be one line of up to {PROBLEM_CHARS_MAX} characters")));
        }
        let map = self.route_map();
        if !map.services.contains_key(&report.service) || !map.regions.contains_key(&report.region) {
            return Err(Refusal::invalid("service, region: must name a service and a region of this cluster"));
        }
        self.routing.certificates.lock().add(self.now(), report);
        Ok(())
    }

    /// The recent reports that have a problem, one for each service and region.
    pub fn certificate_problems(&self) -> Vec<CertificateReport> {
        self.routing.certificates.lock().current(self.now())
    }
}

/// A gateway reports every 3 s, or every 8 s while one of its nodes is silent.
const LIFETIME: Duration = Duration::from_secs(20);
const PROBLEM_CHARS_MAX: usize = 1000;

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use lc_api::routing::CertificateReport;

    use super::Problems;

    #[test]
    fn the_worst_problem_of_a_region_counts_until_it_is_no_longer_reported() {
        let report = |critical| CertificateReport { critical, ..CertificateReport::default() };
        let (mut problems, at) = (Problems::default(), Duration::from_secs);
        problems.add(at(0), report(false));
        problems.add(at(1), report(true));
        problems.add(at(20), report(false));
        assert_eq!(problems.current(at(20)), [report(true)]);
        problems.add(at(21), report(false));
        assert_eq!(problems.current(at(40)), [report(false)]);
        assert!(problems.current(at(41)).is_empty());
    }
}
