//! An operator gives the place of a lost home region to another one.

use std::time::Duration;

use lc_api::failover::TakenOver;
use lc_catalogue::{Change, Promotion};
use lc_core::NodeId;
use lc_policy::{Home, Table, Writers};
use serde_json::Value;

use super::{Refusal, RefusalKind};
use crate::Node;

impl Node {
    /// Lets a region execute a table's writes in place of a lost one. `body` is a `TakeOver`.
    pub async fn take_home(&self, name: &str, body: &Value) -> Result<TakenOver, Refusal> {
        let text = |field: &str| body[field].as_str().map(str::to_owned);
        let to = text("to").ok_or_else(|| Refusal::invalid("to: required; name the new home region"))?;
        let accept_loss = body["accept_loss"].as_bool().unwrap_or(false);
        let tables = self.tables();
        let table = tables.named(name).filter(|table| table.name == name);
        let table =
            table.ok_or_else(|| Refusal::new(RefusalKind::NoSuchTable, format!("there is no table {name:?}")))?;
        let from = match text("from") {
            Some(from) => from,
            None => home_of(table)?,
        };
        let Some((region, of)) = tables.homes().node_in(name, &from) else {
            return Err(Refusal::not_found(format!("there is no region {from:?}")));
        };
        // A table whose move is unfinished waits for its previous primary.
        let previous = tables.homes().moving.get(name).map(|moving| NodeId(moving.from));
        let of = previous.filter(|node| !self.is_linked(*node) || self.cannot_write(*node)).unwrap_or(of);
        if self.is_linked(of) && !self.cannot_write(of) {
            let why = format!(
                "{region} is reachable and may still be executing writes; `lightcone home move {name} --to \
                 {to}` moves the home without losing writes"
            );
            return Err(Refusal::conflict(why));
        }
        let from = self.region_of(of.0);
        let (began, mut requested) = (self.now(), None);
        loop {
            let latest = self.tables();
            let is_replaced =
                latest.named(name).is_some_and(|it| !latest.homes().is_primary(name, &it.policy, &from, of));
            // The catalogue accepts and ignores a promotion whose round has ended, so only its effect counts.
            if is_replaced && latest.homes().discards.get(name) != tables.homes().discards.get(name) {
                return Ok(TakenOver { table: name.to_owned(), home: to, instead_of: from, accept_loss });
            }
            // The automatic failover of other tables ends a round, and the request with it.
            let round = latest.homes().round_of(of);
            if requested.replace(round) != Some(round) {
                self.propose(Change::Depose { of }).await?;
            }
            let take = Promotion { of, round, table: Some(name.to_owned()), to: Some(to.clone()), accept_loss };
            let refused = match self.preview(&Change::Promotion(take.clone())) {
                Ok(_) => self.propose(Change::Promotion(take)).await.err(),
                Err(refusal) => Some(refusal),
            };
            if let Some(refused) = refused.filter(|_| self.now().saturating_sub(began) >= TIMEOUT) {
                // The others may take the lost node's entries again.
                let _ = self.propose(Change::Reopen { of, round }).await;
                return Err(refused);
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// True if a node runs, but has a fault that makes it refuse writes.
    fn cannot_write(&self, node: NodeId) -> bool {
        let member = self.member.read();
        let is_own = node.0 == self.config.node_id;
        let readiness = if is_own { Some(member.readiness()) } else { member.readiness_of(self.now(), node) };
        readiness.is_some_and(|readiness| readiness.fault().is_some())
    }

    pub(crate) fn is_linked(&self, node: NodeId) -> bool {
        // A failed node's link times out seconds after its lease heartbeats stop.
        if self.member.read().silent_for(self.now(), node).is_some_and(|silence| silence > LOST_AFTER) {
            return false;
        }
        node.0 == self.config.node_id || self.links.stats().iter().any(|link| link.up && link.node_id == node.0)
    }
}

/// The only region that executes the table's writes.
fn home_of(table: &Table) -> Result<String, Refusal> {
    match &table.policy.writers {
        Writers::Home(Home::Region(name)) => Ok(name.clone()),
        Writers::Home(_) => Err(Refusal::invalid(format!(
            "table {:?} has several home regions; also name the failed region (from)",
            table.name
        ))),
        _ => Err(Refusal::invalid(format!("table {:?} has no home: every region executes its writes", table.name))),
    }
}

const LOST_AFTER: Duration = Duration::from_millis(1000);
/// Promises to the lost node run out after a second, and the others report what they have.
const TIMEOUT: Duration = Duration::from_secs(8);
const PAUSE: Duration = Duration::from_millis(100);
