//! Records that another region fetches a restricted table, before any of its data leaves. The counts follow each minute
//! and can be lost in a crash, but this event cannot.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use lc_audit::{Content, Event};
use lc_db::Error;

use crate::{Node, task};

impl Node {
    /// Returns once the log durably says that `region` fetches the tables of these keys. Safe to cancel.
    pub(crate) async fn audit_fetch(self: &Arc<Node>, region: &str, keys: &[&[u8]]) -> Result<(), Error> {
        if !self.audit.is_on() {
            return Ok(());
        }
        let (tables, mut written) = (self.tables(), self.audit.fetch_events.lock().await);
        let withheld = keys.iter().map(|key| tables.of_key(key)).filter(|table| !table.is_held_in(region));
        let mut due: BTreeSet<_> = withheld.map(|table| (region.to_owned(), table.name.clone())).collect();
        due.retain(|pair| written.get(pair).is_none_or(|at| self.now() >= *at + REPEAT_AFTER));
        if due.is_empty() {
            return Ok(());
        }
        let (node, now_ms) = (self.clone(), self.wall_ms());
        let event = |(region, table): &(String, String)| {
            let detail = format!("{region} fetches records");
            (now_ms, Content::Event(Event::new("fetch", detail).table(table)))
        };
        let events: Vec<_> = due.iter().map(event).collect();
        let appended = task::spawn_blocking(move || node.with_log(|log| log.append(now_ms, &events))).await;
        appended.ok().flatten().ok_or_else(|| Error::Unavailable(NOT_RECORDED.to_owned()))?;
        written.extend(due.into_iter().map(|pair| (pair, self.now())));
        Ok(())
    }
}

const REPEAT_AFTER: Duration = Duration::from_secs(3600);
const NOT_RECORDED: &str = "the table's region cannot write its audit log, and sends no restricted data until it can; \
    the command was not executed";
