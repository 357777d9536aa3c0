//! Tables, users, routing and the keys of session tokens are changed in shard 0, and every other shard copies them.
//!
//! Shard 0 pushes a change and waits for the copies. Each shard's leader also compares in the background, so a shard
//! that was unreachable catches up. Only a leader copies, one version at a time, so an older version never wins.
//! A shard 0 that was founded again first adopts the newest copy (`adoption`).

mod adoption;
mod difference;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use lc_catalogue::{Change, Copied, Edition, ErasureChange, ShardChange};
use lc_core::Level;
use parking_lot::Mutex;
use tokio::task::JoinSet;

pub(super) use self::difference::Definitions;
use super::generations;
use super::requests::{Request, while_alive};
use crate::Node;
use crate::admin::{Refusal, RefusalKind, long_requests};

/// The state of a shard that copies.
#[derive(Default)]
pub(super) struct Copier {
    /// The edition that was copied last. Locked while copying.
    latest: tokio::sync::Mutex<Edition>,
    trouble: Mutex<Option<String>>,
}

impl Copier {
    /// Why the last attempt to copy has failed.
    pub(super) fn trouble(&self) -> Option<String> {
        self.trouble.lock().clone()
    }
}

/// Compares with shard 0 whenever either catalogue has changed.
pub(super) async fn follow(node: Arc<Node>) {
    let mut compared = None;
    while !node.is_stopping() {
        tokio::time::sleep(INTERVAL).await;
        let catalogue = node.control_plane.catalogue();
        if catalogue.shard().is_none_or(|shard| shard.number == 0) || !node.leads_catalogue() {
            let failure = adoption::adopt_if_due(&node).await.err();
            // A shard 0 that serves its own definitions has no problem with a shard that has not started yet.
            let trouble = failure.as_ref().filter(|_| catalogue.awaits_definitions());
            *node.shards.copier.trouble.lock() =
                trouble.map(|why| format!("cannot adopt the newest definitions: {why}"));
            compared = None;
            continue;
        }
        let (source, addresses) = {
            let map = node.shards.map.read();
            (map.shards.get(&0).map(|first| first.version), map.addresses(0, true))
        };
        let versions = Some((source, catalogue.version()));
        let Some(address) = addresses.first().filter(|_| versions != compared) else { continue };
        let Ok(definitions) = node.request_shard(address, &Request::Definitions, FETCH_MAX).await else { continue };
        match node.copy_definitions(&definitions, &[]).await {
            Ok(_) => compared = versions,
            Err(_) => tokio::time::sleep(RETRY_PAUSE).await,
        }
    }
}

impl Node {
    /// This shard's definitions, if it is shard 0.
    pub(super) fn definitions(&self) -> Result<Definitions, Refusal> {
        self.check_can_publish()?;
        let catalogue = self.control_plane.catalogue();
        let definitions = Definitions::of(&catalogue).filter(|_| catalogue.shard().is_some_and(|it| it.number == 0));
        definitions.ok_or_else(|| Refusal::unavailable("this node is not in shard 0"))
    }

    /// Makes this shard's definitions equal to `source`, and returns the version of its catalogue. The tables in `homes`
    /// get shard 0's home even if that has not changed. If the future is dropped, the next call completes the copy.
    pub(super) async fn copy_definitions(&self, source: &Definitions, homes: &[String]) -> Result<u64, Refusal> {
        self.check_is_restored()?;
        let mut latest = self.shards.copier.latest.lock().await;
        let catalogue = self.control_plane.catalogue();
        let sharding = catalogue.sharding().filter(|it| it.shard.number != 0 && self.leads_catalogue());
        let copied = &sharding.ok_or_else(|| Refusal::unavailable(NOT_THE_LEADER))?.copied;
        let (edition, own) = (source.edition(), catalogue.edition().max(*latest));
        if ![0, edition.generation].contains(&own.generation) && !source.is_reconciled {
            *self.shards.copier.trouble.lock() = Some(NOT_ADOPTED.to_owned());
            return Err(Refusal::unavailable(NOT_ADOPTED));
        }
        if edition < own {
            return self.shards.copier.trouble().map_or(Ok(catalogue.version()), |why| Err(Refusal::unavailable(why)));
        }
        if let Err(why) = self.require_erasures(source).await.and_then(|()| generations::check_accepted(self)) {
            *self.shards.copier.trouble.lock() = Some(why.clone());
            return Err(Refusal::unavailable(why));
        }
        *latest = edition;
        let changes = source.changes_for(&catalogue, homes);
        let (has_changes, mut failure) = (!changes.is_empty(), self.copy_changes(changes).await.err());
        // Around an election two leaders propose the same changes, and the catalogue refuses the duplicates.
        if failure.is_some() && self.control_plane.group().read_barrier().await.is_ok() {
            if !self.leads_catalogue() {
                return Err(Refusal::unavailable(NOT_THE_LEADER));
            }
            failure = failure.filter(|_| !source.changes_for(&self.control_plane.catalogue(), homes).is_empty());
        }
        let cluster = source.cluster.clone().filter(|_| catalogue.level() >= Level::LIFECYCLE);
        let now = Copied { generation: edition.generation, version: edition.version, homes: source.homes(), cluster };
        let is_new = (copied.generation, copied.version) != (now.generation, now.version);
        if failure.is_some() && copied.version > 0 && is_new {
            // A restored shard 0 must see that the changes which did succeed are newer than its backup.
            let partial = Copied { homes: copied.homes.clone(), ..now.clone() };
            let _ = self.copy_change(Change::Shard(ShardChange::Copied(partial))).await;
        }
        if failure.is_none() && (has_changes || *copied != Copied { version: copied.version, ..now.clone() }) {
            failure = self.copy_change(Change::Shard(ShardChange::Copied(now))).await.err().map(|it| it.text);
        }
        self.shards.copier.trouble.lock().clone_from(&failure);
        failure.map_or(Ok(self.control_plane.catalogue().version()), |why| Err(Refusal::unavailable(why)))
    }

    /// Makes a new shard require the erasures that another shard knows. It stays closed if a node's restore lacks one.
    async fn require_erasures(&self, other: &Definitions) -> Result<(), String> {
        let catalogue = self.control_plane.catalogue();
        for required in other.required_erasures() {
            if catalogue.copied().is_none() && catalogue.must_require(&required).map_err(|why| why.to_string())? {
                self.copy_change(Change::Erasure(ErasureChange::Require(required))).await.map_err(|it| it.text)?;
            }
        }
        Ok(())
    }

    /// Until a restored shard has declared the tables of its backup, a comparison would take them for dropped.
    fn check_is_restored(&self) -> Result<(), Refusal> {
        let is_pending = self.control_plane.restored.is_pending();
        if is_pending { Err(Refusal::unavailable("the shard is still being restored")) } else { Ok(()) }
    }

    /// Fails while this is a restored shard whose definitions may be outdated. It neither publishes nor changes them.
    pub fn check_can_publish(&self) -> Result<(), Refusal> {
        self.check_is_restored()?;
        if !self.control_plane.catalogue().awaits_definitions() {
            return Ok(());
        }
        Err(Refusal::unavailable(
            "shard 0 was restored, and has not adopted the newest definitions of the other shards yet; nothing was \
             changed, see `lightcone shard list`",
        ))
    }

    /// Returns the first failure. One change that this shard refuses must not hold back the others, least of all that of
    /// a user.
    async fn copy_changes(&self, changes: Vec<(String, Change)>) -> Result<(), String> {
        let mut failure = None;
        for (what, change) in changes {
            if let Err(refusal) = self.copy_change(change).await {
                failure.get_or_insert(format!("cannot copy {what}: {refusal}"));
            }
        }
        failure.map_or(Ok(()), Err)
    }

    async fn copy_change(&self, change: Change) -> Result<(), Refusal> {
        let command = lc_catalogue::Command { at_ms: self.right_ms(), actor: self.actor(), change };
        let drains = self.control_plane.catalogue().drain_of(&command).is_some();
        let table = match &command.change {
            Change::CreateTable { name, .. } | Change::AlterTable { name, .. } => Some(name.clone()),
            _ => None,
        };
        self.propose(command.change).await?;
        if let Some(table) =
            table.filter(|table| drains && self.tables().named_or_enclosing(table).is_held_in(&self.config.region))
            && let Err(refusal) = self.collapse_table(&table).await
        {
            tracing::warn!(table, %refusal, "copied a table's merge rule, but did not collapse its values");
        }
        Ok(())
    }

    /// On shard 0, returns once every other shard has its definitions; elsewhere, at once. `homes` names the tables whose
    /// home the operator has set, and `is_long` gives the shards time to collapse a table's values. If the future is dropped,
    /// the shards copy in the background.
    pub async fn push_definitions(&self, homes: &[String], is_long: bool) -> Result<(), Refusal> {
        let node = self.shards.running.get().and_then(|(_, node)| node.upgrade()).filter(|_| self.has_other_shards());
        let Some((node, definitions)) = node.and_then(|node| Some((node, self.definitions().ok()?))) else {
            return Ok(());
        };
        let request = Arc::new(Request::Copy { definitions: Box::new(definitions), homes: homes.to_vec() });
        let (mut pushes, limit) = (JoinSet::new(), if is_long { long_requests::LIMIT } else { COPY_MAX });
        for number in self.shard_numbers().into_iter().filter(|number| *number != 0) {
            let (node, request) = (node.clone(), request.clone());
            pushes.spawn(async move { (number, node.push_to(number, &request, limit).await) });
        }
        let outcomes: BTreeMap<u16, Result<(), Refusal>> = pushes.join_all().await.into_iter().collect();
        let Some((number, refusal)) = outcomes.into_iter().find_map(|(number, it)| Some((number, it.err()?))) else {
            return Ok(());
        };
        let text = format!(
            "shard 0 has the change, but shard {number} has not copied this or an earlier one ({refusal}); it keeps \
             trying, and `lightcone shard list` shows when it has succeeded"
        );
        Err(Refusal::new(RefusalKind::Unknown, text))
    }

    async fn push_to(&self, number: u16, request: &Request, limit: Duration) -> Result<(), Refusal> {
        let mut deadline = self.now() + LEADER_MAX;
        let version: u64 = loop {
            let (leader, time_left) = (self.shards.map.read().leader_of(number), deadline.saturating_sub(self.now()));
            let outcome = match leader {
                Some(address) => while_alive(self, &address, self.request_shard(&address, request, limit)).await,
                None => Err(Refusal::new(RefusalKind::Unreachable, "it is unreachable, or has no leader")),
            };
            // A former leader answers only after its collapse of a table, which must not use up the time for an election.
            if outcome.as_ref().is_err_and(|it| it.text == NOT_THE_LEADER) {
                deadline = self.now() + time_left;
            }
            match outcome {
                Err(it) if it.kind == RefusalKind::Unreachable && self.now() < deadline => {}
                outcome => break outcome?,
            }
            self.shards.poll_now.notify_one();
            tokio::time::sleep(INTERVAL).await;
        };
        // The operator's next command in this region should find the change in force.
        let neighbours = self.shards.map.read().addresses(number, false);
        for address in neighbours.iter().filter(|address| !self.is_silent(address)) {
            let _ = self.request_shard::<()>(address, &Request::Await { version }, FETCH_MAX).await;
        }
        Ok(())
    }
}

/// Part of the protocol between shards, whose refusals have no kind.
pub(super) const NOT_THE_LEADER: &str = "its leader has changed";
const NOT_ADOPTED: &str = "keeps its definitions until the new shard 0 has adopted those of all shards";
const INTERVAL: Duration = Duration::from_millis(200);
const RETRY_PAUSE: Duration = Duration::from_secs(2);
const FETCH_MAX: Duration = Duration::from_secs(5);
/// Long enough for an election.
const LEADER_MAX: Duration = Duration::from_secs(5);
/// Long enough for the move of a home.
const COPY_MAX: Duration = Duration::from_secs(15);
