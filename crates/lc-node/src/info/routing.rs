//! `INFO routing` and `INFO tables`, which edges and failover clients poll. They are not part of a plain `INFO`.

use lc_policy::{Placement, Table, Writers};

use crate::Node;

impl Node {
    /// The text of one of these sections; `None` for any other name.
    pub(crate) fn routing_section(&self, name: &str) -> Option<String> {
        let mut lines = match name {
            "routing" => {
                let (health, lag_ms) = self.health_and_lag();
                let mut lines =
                    vec!["# Routing".to_owned(), format!("region:{}", self.config.region), format!("health:{health}")];
                lines.extend(lag_ms.map(|lag_ms| format!("lag_ms:{lag_ms}")));
                lines
            }
            "tables" => vec!["# Tables".to_owned()],
            _ => return None,
        };
        let tables = self.tables();
        lines.push(format!("tables_version:{}", tables.version));
        if name == "tables" {
            lines.extend(tables.iter().enumerate().map(|(number, table)| format!("table{number}:{}", fields(table))));
        }
        Some(lines.join("\r\n") + "\r\n")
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
        "name={},regions={regions},primary={},ack={},read={},hash_tags={}",
        table.name,
        u8::from(policy.writers != Writers::Any),
        policy.ack,
        policy.read,
        u8::from(policy.hash_tags)
    )
}

impl Node {
    fn health_and_lag(&self) -> (&'static str, Option<u128>) {
        let member = self.member.read();
        let health = if member.readable().is_ok() && member.health().writable().is_ok() { "healthy" } else { "down" };
        (health, member.staleness_of_keys::<&[u8]>(self.now(), &[]).map(|lag| lag.as_millis()))
    }
}
