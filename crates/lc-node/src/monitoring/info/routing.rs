//! `INFO routing`, `tables` and `peers`, which edges, failover clients and imports poll. A plain `INFO` omits them.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use lc_policy::{Placement, Table, Writers};
use lc_route::Health;

use crate::Node;
use crate::shards::invalidations;

impl Node {
    /// The text of one of these sections; `None` for any other name.
    pub(crate) fn routing_section(&self, name: &str) -> Option<String> {
        let mut lines = match name {
            "routing" => {
                let (health, lag_ms) = self.health_and_lag();
                let lag_ms = lag_ms.zip(invalidations::lag_ms(self)).map(|(own, others)| own.max(others));
                let mut lines =
                    vec!["# Routing".to_owned(), format!("region:{}", self.config.region), format!("health:{health}")];
                lines.extend(lag_ms.map(|lag_ms| format!("lag_ms:{lag_ms}")));
                lines.extend(self.lines_for_edges());
                lines
            }
            "caches" => return Some(format!("# Caches\r\n{}", self.cache_lines())),
            "peers" => return Some(crate::run_blocking(|| self.peers_section())),
            "tables" => vec!["# Tables".to_owned()],
            _ => return None,
        };
        let tables = self.tables();
        lines.push(format!("tables_version:{}", tables.version));
        if name == "tables" {
            let known = self.known();
            let peers = known.peers.iter().map(|peer| peer.region.as_str());
            let regions: BTreeSet<&str> = peers.chain([self.config.region.as_str()]).collect();
            lines.push(format!("regions:{}", Vec::from_iter(regions).join("|")));
            lines.extend(tables.iter().enumerate().map(|(number, table)| format!("table{number}:{}", fields(table))));
        }
        Some(lines.join("\r\n") + "\r\n")
    }

    fn lines_for_edges(&self) -> Vec<String> {
        let mut lines = vec![
            format!("format_level:{}", self.tables().level().0),
            format!("audited:{}", u8::from(self.access.policy().audited.is_some())),
            format!("users_version:{}", self.access.users_version.load(Ordering::SeqCst)),
            format!("erasures_version:{}", self.erasures_version().wrapping_add(invalidations::erasures_version(self))),
        ];
        // Clients measure their latency with this section, so it does not wait for a long command.
        let time_ms = self.member.try_read_for(Duration::from_millis(1)).map(|member| member.right_ms(self.wall_ms()));
        lines.extend(time_ms.map(|time_ms| format!("time_ms:{time_ms}")));
        lines
    }

    /// The node's health, and a bound on the age of its data for edges.
    pub(crate) fn health_and_lag(&self) -> (Health, Option<u64>) {
        let (health, lag_ms) = self.routing_health();
        // The routing lag leaves out the regions that this node cannot hear. An isolated node must count them.
        if matches!(health, Health::Degraded | Health::Down) || self.routes().borrow().isolated {
            let staleness = self.member.read().staleness_of_keys::<&[u8]>(self.now(), &[]);
            return (health, staleness.map(|staleness| staleness.as_millis() as u64));
        }
        (health, lag_ms.map(|lag_ms| lag_ms + LAG_SAMPLE_AGE_MS))
    }
}

fn fields(table: &Table) -> String {
    let policy = &table.policy;
    // While a placement changes, only the regions of both the old and the new one may have the table.
    let allows = |region: &&str| table.is_held_in(region) && table.target.iter().all(|target| target.holds(region));
    let regions = match (&policy.placement, &table.target) {
        (Placement::Regions(names), _) | (_, Some(Placement::Regions(names))) => {
            names.iter().map(String::as_str).filter(allows).collect::<Vec<_>>().join("|")
        }
        _ => "*".to_owned(),
    };
    format!(
        "name={},regions={regions},primary={},ack={},read={},hash_tags={},durability={}",
        table.name,
        u8::from(policy.writers != Writers::Any),
        policy.ack,
        policy.read,
        u8::from(policy.hash_tags),
        policy.durability
    )
}

/// The routing lag is measured this often.
const LAG_SAMPLE_AGE_MS: u64 = 100;
