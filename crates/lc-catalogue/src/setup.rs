//! The services, DNS records and report definitions that a backup has beside its tables and users.

use std::collections::BTreeMap;

use lc_core::Level;
use lc_route::{Record, Service};
use serde::{Deserialize, Serialize};

use crate::{Catalogue, Database, Report, ReportDefinition, Traffic};

/// What operators have declared for good. Drains, weights, canaries, round trips and challenges describe a moment of the
/// old cluster, and the results of reports may show erased people, so these are left out.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Setup {
    /// The services, by name.
    pub services: BTreeMap<String, Service>,
    /// The permanent DNS records.
    pub records: Vec<Record>,
    /// The aggregate reports, by name.
    pub reports: BTreeMap<String, ReportDefinition>,
    /// The owners and settings of SQL databases. A restored cluster completes the deletion of dropped ones.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub databases: BTreeMap<String, Database>,
}

/// A database with the most partitions takes about 8 KiB.
const DATABASES_PER_PART: usize = 16;

impl Setup {
    /// It is empty below level 14, because earlier releases cannot restore it.
    pub(crate) fn of(
        level: Level,
        traffic: &Traffic,
        reports: &BTreeMap<String, Report>,
        databases: &BTreeMap<String, Database>,
    ) -> Setup {
        if level < Level::LIFECYCLE {
            return Setup::default();
        }
        let Traffic { services, records, weights: _, drains: _, canaries: _, latencies: _ } = traffic;
        Setup {
            services: services.clone(),
            databases: databases.clone(),
            records: records.iter().filter(|record| record.expires_ms.is_none()).cloned().collect(),
            reports: reports.iter().map(|(name, report)| (name.clone(), report.definition.clone())).collect(),
        }
    }

    /// Whether nothing is declared.
    pub fn is_empty(&self) -> bool {
        *self == Setup::default()
    }

    /// Splits this into parts that each fit into a command.
    pub fn parts(&self) -> Vec<Setup> {
        let services: Vec<(String, Service)> = self.services.clone().into_iter().collect();
        let of_services =
            |some: &[(String, Service)]| Setup { services: some.iter().cloned().collect(), ..Setup::default() };
        let databases = Vec::from_iter(self.databases.clone());
        let of_databases =
            |some: &[(String, Database)]| Setup { databases: some.iter().cloned().collect(), ..Setup::default() };
        let rest = Setup { services: BTreeMap::new(), databases: BTreeMap::new(), ..self.clone() };
        services
            .chunks(SERVICES_PER_PART)
            .map(of_services)
            .chain(databases.chunks(DATABASES_PER_PART).map(of_databases))
            .chain([rest])
            .filter(|part| !part.is_empty())
            .collect()
    }
}

impl Catalogue {
    /// Without the databases: a mere connection can create one, which must not keep a backup's setup out.
    pub(crate) fn setup(&self) -> Setup {
        Setup::of(self.level(), self.traffic(), self.reports(), &BTreeMap::new())
    }
}

/// At most 128 KiB. The records and reports together take at most 192 KiB, and a command may have 320 KiB.
const SERVICES_PER_PART: usize = 16;
