//! The first start of a restored node: it declares its backup's tables in the catalogue.
//!
//! Until the catalogue has them, the node serves no clients and follows the tables in the file that the restore left.
//! So it never treats a restricted key as a key of `default`, and never deletes rows that are placed here. It
//! sends no records either. Afterwards every node reports how far it has merged the other nodes' backups.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use lc_catalogue::{Access, Catalogue, Change, NameRange, Origin, Restore, RestoredTable, limits};
use lc_core::NodeId;
use lc_env::Disk;
use lc_policy::{DEFAULT_TABLE, Homes, Tables, Writers};
use parking_lot::Mutex;

use crate::admin::Refusal;
use crate::{Error, Node};

/// The file in a restored data directory: a [`Restore`] as JSON. It is removed once the catalogue has its content.
pub(crate) const RESTORED_TABLES: &str = "restored-tables";
const DECLARING: &str = "it was restored from a backup, and the catalogue does not have the backup's \
     tables yet; this needs a majority of the nodes";
/// The condition that the tables wait for meanwhile.
const ACCEPTED: &str = "the catalogue has accepted this node's backup (`lightcone status` says why it has not)";
/// The reason of a cluster's first node that was restored in place, while it knows no other node.
pub(super) const ALONE: &str = "it was restored from a backup, and no other node of its cluster has connected; if none \
     is left, move its data directory away and run `lightcone restore --new-cluster`";
/// The remedy for a restored node whose id belongs to another data directory.
pub(super) const RESTORED_TWICE: &str = "if that directory is lost and the other nodes still wait for its backup, stop \
     all nodes and restore each of them again; if they serve clients, run `lightcone region reinitialize-node`, and \
     start this node with an empty data directory";

/// The tables of a restore that the catalogue may not have yet.
#[derive(Default)]
pub(crate) struct RestoredTables {
    restore: Restore,
    tables: Arc<Tables>,
    /// The version from which the catalogue has the tables; 0 if this node was not restored, or has declared them.
    declared_at: AtomicU64,
    /// A rejection of the backup, or a peer that is awaited. The node keeps trying.
    obstacle: Mutex<Option<String>>,
}

impl RestoredTables {
    pub(super) fn open(disk: &dyn Disk) -> Result<RestoredTables, Error> {
        if !disk.list()?.iter().any(|name| name == RESTORED_TABLES) {
            return Ok(RestoredTables::default());
        }
        let restore: Restore = serde_json::from_slice(&disk.read(RESTORED_TABLES)?).map_err(|error| {
            Error::Restore(format!("the file {RESTORED_TABLES} is corrupt ({error}); restore this node again"))
        })?;
        restore.numbering().adopt();
        let waiting = restore.tables.iter().map(|table| (table.name.clone(), ACCEPTED.to_owned())).collect();
        let tables = RestoredTable::tables(&restore.tables);
        let tables = Arc::new(tables.with_homes(Homes { waiting, ..Homes::default() }));
        Ok(RestoredTables { restore, tables, declared_at: AtomicU64::new(u64::MAX), obstacle: Mutex::default() })
    }

    /// The tables that are in force on this node.
    pub(super) fn or_those_of(&self, catalogue: &Catalogue) -> Arc<Tables> {
        if self.is_declared_in(catalogue) { Arc::new(catalogue.tables()) } else { self.tables.clone() }
    }

    /// Whether the catalogue has this node's backup, or the node was not restored.
    pub(crate) fn is_declared_in(&self, catalogue: &Catalogue) -> bool {
        catalogue.version() >= self.declared_at.load(Ordering::SeqCst)
    }

    /// The users that are in force on this node. Restored records must never be open to an unrestricted default user.
    pub(crate) fn access_or_that_of<'a>(&'a self, catalogue: &'a Catalogue) -> &'a Access {
        let is_declared = self.is_declared_in(catalogue);
        if is_declared || catalogue.access().is_configured() { catalogue.access() } else { &self.restore.access }
    }

    /// Why the node has not declared the tables yet.
    pub(super) fn why_pending(&self) -> String {
        self.obstacle.lock().clone().unwrap_or_else(|| DECLARING.to_owned())
    }

    /// Whether the node has yet to declare the tables.
    pub(crate) fn is_pending(&self) -> bool {
        self.declared_at.load(Ordering::SeqCst) > 0
    }
}

impl Node {
    /// A restored table with a home that has no primary yet, and the condition that it waits for.
    pub fn waiting_table(&self) -> Option<(String, String)> {
        let tables = self.tables();
        let has_home = |name: &str| tables.named(name).is_some_and(|table| table.policy.writers != Writers::Any);
        let waiting = tables.homes().waiting.iter().find(|(name, _)| has_home(name));
        waiting.map(|(name, awaited)| (name.clone(), awaited.clone()))
    }
}

/// Declares the tables of a restore, if there are any. Returns whether that is done; otherwise the caller retries.
pub(super) async fn declare(node: &Node) -> bool {
    let (control_plane, restored) = (&node.control_plane, &node.control_plane.restored);
    if !restored.is_pending() {
        return true;
    }
    // Nodes of earlier releases cannot read the command.
    let level = Change::Restore(Restore { origin: restored.restore.origin.clone(), ..Restore::default() }).level();
    if !control_plane.newcomer.founds && control_plane.catalogue().level() < level {
        return false;
    }
    let version = match propose(node, &restored.restore).await {
        Ok(version) => version,
        Err(refusal) => {
            // Its records and users may be ones that the cluster has erased or revoked.
            let why = format!("the catalogue rejected its restore: {}", refusal.text);
            if refusal.is_final() && refuse_clients(node, why) {
                tracing::error!(%refusal, "the catalogue rejected this node's backup");
            }
            return false;
        }
    };
    restored.declared_at.store(version, Ordering::SeqCst);
    // Applies the catalogue again, now with its own tables.
    control_plane.publish.send_modify(|_| {});
    let mut followed = control_plane.followed.subscribe();
    let _ = tokio::time::timeout(APPLY_TIMEOUT, followed.wait_for(|_| node.tables().version >= version)).await;
    if node.tables().version < version {
        return false;
    }
    if let Err(error) = control_plane.disk.remove(RESTORED_TABLES).and_then(|()| control_plane.disk.sync_dir()) {
        tracing::warn!(%error, "cannot remove {RESTORED_TABLES}; the next start declares the tables again");
    }
    restored.declared_at.store(0, Ordering::SeqCst);
    tracing::info!(tables = restored.restore.tables.len(), "the catalogue has the tables of the backup");
    true
}

/// Sets the reason for which a node that has yet to declare its tables refuses clients. Returns whether it is new.
pub(super) fn refuse_clients(node: &Node, why: String) -> bool {
    let is_new = node.control_plane.restored.obstacle.lock().replace(why.clone()).as_ref() != Some(&why);
    if is_new {
        let mut member = node.member.write();
        member.wait_with_writes(Some(why));
        member.wait_with_reads();
    }
    is_new
}

/// Reports this node's restored writes while a table or a node waits for them, until the node stops.
pub(super) async fn report_merges(node: Arc<Node>) {
    let control_plane = &node.control_plane;
    let mut published = control_plane.published.clone();
    while !node.is_stopping() {
        let catalogue = published.borrow_and_update().clone();
        let is_due = catalogue.is_merging_backups();
        if is_due && control_plane.has_place(&catalogue) && !control_plane.restored.is_pending() {
            let applied = node.member.read().backup_moment().vector;
            if let Some(report) = catalogue.merge_report(NodeId(node.config.node_id), &applied)
                && let Err(refusal) = control_plane.propose(node.wall_ms(), node.actor(), Change::Restore(report)).await
            {
                tracing::debug!(%refusal, "cannot report this node's restored writes; retrying");
            }
        }
        node.next_tick_or(if is_due { REPORT_INTERVAL } else { IDLE_INTERVAL }, published.changed()).await;
    }
}

/// Returns the version from which the catalogue has the tables.
async fn propose(node: &Node, restore: &Restore) -> Result<u64, Refusal> {
    let mut version = node.control_plane.restored.declared_at.load(Ordering::SeqCst);
    if version == u64::MAX {
        if node.control_plane.newcomer.founds {
            allow_elections(node).await.map_err(Refusal::of_group)?;
        }
        for part in parts(restore) {
            let change = Change::Restore(part);
            version = node.control_plane.propose(node.wall_ms(), node.actor(), change).await?.version;
        }
        // Founders start together, and another one may be about to report a later backup.
        if node.control_plane.newcomer.founds {
            node.control_plane.wait_for(version).await;
            wait_for_peers(node, restore).await?;
            version = version.max(node.control_plane.catalogue().version());
        }
    }
    Ok(version)
}

/// A founder registers only after its peers have reported, and must be able to replace a leader that fails until then.
/// After the barrier its log has the present membership, so it cannot elect itself under a former one.
async fn allow_elections(node: &Node) -> Result<(), lc_raft::Error> {
    let group = node.control_plane.group();
    group.read_barrier().await?;
    group.stand().await
}

/// Waits until the configured peers in the awaited regions have reported or were removed, and briefly for other nodes.
async fn wait_for_peers(node: &Node, restore: &Restore) -> Result<(), Refusal> {
    let control_plane = &node.control_plane;
    let is_awaited = |other: &&lc_catalogue::Node| {
        node.config.peers.iter().any(|peer| peer.node_id == other.id.0)
            && restore.origin.as_ref().is_some_and(|origin| origin.awaited.contains(&other.region))
    };
    let awaited =
        |catalogue: &Catalogue| catalogue.unreported_nodes().find(is_awaited).map(|it| (it.id.0, it.region.clone()));
    loop {
        let Some((id, region)) = awaited(&control_plane.catalogue()) else { break };
        let why = format!(
            "it was restored from a backup, and waits for that of node {id} in {region}, which may have later writes \
             and erasures; start that node, or see its alarms; to do without them, run `lightcone region remove-node \
             {id}`, or restore all nodes again with --wait-for none"
        );
        if node.is_stopping() {
            return Err(Refusal::unavailable(why));
        }
        refuse_clients(node, why);
        control_plane.wait_until(IDLE_INTERVAL, |catalogue| awaited(catalogue).is_none()).await;
    }
    control_plane.wait_until(FOUNDERS_TIMEOUT, |catalogue| catalogue.unreported_nodes().next().is_none()).await;
    Ok(())
}

/// Splits a restore into parts that each fit into a command.
fn parts(restore: &Restore) -> Vec<Restore> {
    let Restore { incarnations, tables, replaces, access, setup, origin, shard, plan, merged: _ } = restore;
    let of_all = Restore { incarnations: incarnations.clone(), origin: origin.clone(), ..Restore::default() };
    let common = Restore { replaces: replaces.clone(), ..of_all.clone() };
    let rest = Access { directory: Default::default(), ..access.clone() };
    let users = access.directory.parts(limits::COMMAND_BYTES_MAX / 2).into_iter();
    let users = users.map(|directory| Restore { access: Access { directory, ..rest.clone() }, ..of_all.clone() });
    let tables = batches(tables).into_iter().map(|(names, tables)| {
        let origin = origin.clone().map(|origin| Origin { table_names: Some(names), ..origin });
        Restore { tables, origin, access: rest.clone(), ..common.clone() }
    });
    let setup = setup.parts().into_iter().map(|setup| Restore { setup, ..of_all.clone() });
    // A database's tables would be deleted if the catalogue knew only its dropped predecessor.
    let (databases, setup): (Vec<_>, Vec<_>) = setup.partition(|part| !part.setup.databases.is_empty());
    let shard = shard.is_some().then(|| Restore { shard: shard.clone(), plan: plan.clone(), ..of_all.clone() });
    users.chain(databases).chain(tables).chain(setup).chain(shard).collect()
}

/// Splits the tables into at least one batch, each of which fits into a command. A batch has the tables in its range of
/// names, and repeats those that may enclose one of these names.
fn batches(tables: &[RestoredTable]) -> Vec<(NameRange, Vec<RestoredTable>)> {
    let size = |table: &RestoredTable| serde_json::to_vec(table).map_or(0, |json| json.len());
    let (default, mut named): (Vec<_>, Vec<_>) = tables.iter().cloned().partition(|table| table.name == DEFAULT_TABLE);
    named.sort_by(|a, b| a.name.cmp(&b.name));
    let (mut batches, mut from, mut batch) = (Vec::new(), String::new(), default);
    let mut bytes: usize = batch.iter().map(size).sum();
    for table in named {
        if bytes > limits::COMMAND_BYTES_MAX / 2 {
            batches.push((NameRange { from, until: Some(table.name.clone()) }, batch.clone()));
            from = table.name.clone();
            batch.retain(|earlier| earlier.name == DEFAULT_TABLE || from.starts_with(&earlier.name));
            bytes = batch.iter().map(size).sum();
        }
        bytes += size(&table);
        batch.push(table);
    }
    batches.push((NameRange { from, until: None }, batch));
    batches
}

const APPLY_TIMEOUT: Duration = Duration::from_secs(2);
const FOUNDERS_TIMEOUT: Duration = Duration::from_secs(10);
const REPORT_INTERVAL: Duration = Duration::from_millis(100);
/// How soon the task notices that the node has stopped.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use lc_catalogue::{Change, Command, Origin, Restore, RestoredTable, decode_command, encode_command, limits};

    use super::{batches, parts};

    #[test]
    fn the_most_tables_that_a_cluster_can_have_fit_into_commands() {
        let table = |name| RestoredTable { name, policy: Default::default(), heirs: Default::default() };
        let enclosing = ["default", "users"].map(|name| table(name.to_owned()));
        let partitions: Vec<_> = (2..limits::TABLES_MAX).map(|number| table(format!("users:{number:058}"))).collect();
        let tables = [&partitions[..], &enclosing[..]].concat();
        let (mut next, mut sent) = (Some(String::new()), Vec::new());
        for (names, batch) in batches(&tables) {
            assert!(sent.is_empty() || batch[2].name == names.from);
            assert_eq!((Some(names.from), &batch[..2]), (next, &enclosing[..]));
            sent.extend_from_slice(&batch[2..]);
            next = names.until;
        }
        assert_eq!((next, sent), (None, partitions));
        let origin = Origin { erasures: (0..u64::MAX).rev().take(Origin::ERASURES_MAX).collect(), ..Origin::default() };
        for part in parts(&Restore { tables, origin: Some(origin), ..Restore::default() }) {
            let change = Change::Restore(part);
            assert!(decode_command(&encode_command(&Command { at_ms: 1, actor: "a".to_owned(), change })).is_ok());
        }
        assert_eq!(batches(&[]).len(), 1);
    }
}
