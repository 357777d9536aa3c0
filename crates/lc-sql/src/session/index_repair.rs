//! Finds and rebuilds the indexes that other rules or lost disks have made unusable. The main primary does this without a client.

use std::time::Duration;

use lc_sql_txn::Partition;
use lc_sql_types::{Result, RuleSet};

use super::Session;
use crate::context::Context;
use crate::{ddl, table};

/// New writers queue behind a rebuild that waits for a long transaction, so it gives up soon.
const LOCK_TIMEOUT: Duration = Duration::from_secs(1);

impl Session {
    /// The oid and qualified name of each index that this node cannot use but can rebuild. That includes the partitioned
    /// tables whose rows are placed by an earlier `hashtext`.
    pub fn unusable_indexes(&mut self) -> Result<Vec<(u32, String)>> {
        self.in_own_transaction(|cx| {
            let (schema, format, mut found) = (cx.schema.clone(), cx.txn.format()?, Vec::new());
            for table in schema.tables().filter(|table| table::may_need_repair(table)) {
                let Some(namespace) = schema.namespace(table.namespace).filter(|it| !it.temporary) else { continue };
                // A table whose definition this release cannot bind must not keep the others from being repaired.
                let Ok(rules) = table::rules(cx, table) else { continue };
                let unusable = table.indexes.iter().zip(&rules.indexes).filter(|(_, rules)| {
                    !rules.is_usable && rules.rule_sets.iter().all(|it| format >= table::format_of(*it))
                });
                found.extend(unusable.map(|(index, _)| (index.oid, format!("{}.{}", namespace.name, index.name))));
                if format >= table::format_of(RuleSet::TextHashes)
                    && table.parent().is_none()
                    && ddl::tables_with_md5_hashes(cx, table).is_ok_and(|tables| !tables.is_empty())
                {
                    found.push((table.oid, format!("{}.{}", namespace.name, table.name)));
                }
            }
            Ok(found)
        })
    }

    /// Rebuilds one of them, and commits. Fails with 23505 if it is unique, and its rows now have duplicates.
    pub fn repair_index(&mut self, oid: u32) -> Result<()> {
        if self.in_own_transaction(|cx| Ok(cx.schema.table(oid).is_some()))? {
            return self.in_own_transaction(|cx| ddl::rehash(cx, oid));
        } else if self.unattended(None, |session| session.repair_online(oid))? {
            return Ok(());
        }
        self.in_own_transaction(|cx| ddl::repair_index(cx, oid))
    }

    /// Makes the indexes invalid whose restricted partitions have lost all their disks; each has a number for its last
    /// loss. Returns the tables, and then the constraints, for [`Session::check_after_loss`].
    pub fn note_losses(&mut self, losses: &[(Partition, u32)]) -> Result<(Vec<u32>, Vec<u32>)> {
        self.in_own_transaction(|cx| {
            let unchecked = ddl::lost_disks::distrust(cx, losses)?;
            Ok(unchecked.into_iter().partition(|oid| cx.schema.table(*oid).is_some()))
        })
    }

    /// Brings back the rows of a rewritten table, or checks a constraint again. Returns what the operator must know.
    pub fn check_after_loss(&mut self, oid: u32) -> Result<Vec<String>> {
        let (mut faults, is_violated) = match self.in_own_transaction(|cx| ddl::lost_disks::check(cx, oid)) {
            Err(error) if matches!(&error.state.code()[..2], "22" | "23" | "42") => (Vec::new(), true),
            checked => (checked?, false),
        };
        faults.extend(self.in_own_transaction(|cx| ddl::lost_disks::finish(cx, oid, is_violated))?);
        Ok(faults)
    }

    fn in_own_transaction<T>(&mut self, work: impl FnOnce(&mut Context) -> Result<T>) -> Result<T> {
        self.unattended(Some(LOCK_TIMEOUT), |session| work(&mut session.schema_context()?))
    }

    fn unattended<T>(
        &mut self,
        lock_timeout: Option<Duration>,
        work: impl FnOnce(&mut Session) -> Result<T>,
    ) -> Result<T> {
        self.state.process.activity.lock().is_hidden = true;
        self.begin_request();
        self.require_primary()?;
        // At the database's default level, every write during the wait for the lock could fail the rebuild.
        self.state.set("transaction_isolation", Some("read committed"), true)?;
        self.txn.set_lock_timeout(lock_timeout);
        let outcome = work(self);
        self.state.meter.accesses.take();
        match outcome {
            Ok(_) => self.commit(None)?,
            Err(_) => self.rollback(),
        }
        outcome
    }
}
