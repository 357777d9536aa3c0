//! The dials of a SQL database's tables. Only SQL changes their placement, because constraints depend on it.

use lc_catalogue::{Alteration, Change};
use lc_db::Reply;
use lc_duty::NOTE_OF_SQL;
use lc_policy::{Placement, Policy, PolicyChange, sql_database, stranded_key};

use super::{Refusal, RefusalKind};
use crate::SqlNode;

impl SqlNode {
    /// Forgets a table's stranded writes. False if it had none. Safe to cancel.
    pub async fn drop_all_stranded(&self, table: &str) -> Result<bool, Refusal> {
        Ok(!matches!(self.0.of_notes(&[b"DEL".to_vec(), stranded_key(table)]).await?, Reply::Int(0)))
    }

    /// Changes a partition's table at `version`, once every node is ready. Returns the catalogue's version. If the future is
    /// dropped, the change may still be committed.
    pub async fn alter_partition(
        &self,
        user: &str,
        table: &str,
        version: u64,
        dials: PolicyChange,
    ) -> Result<u64, Refusal> {
        let (name, alteration, note) = (table.to_owned(), Alteration::Change(dials), format!("{NOTE_OF_SQL}{user}"));
        let change = Change::AlterTable { name, alteration, expect_version: Some(version), collapse: false, note };
        Ok(self.0.propose(change).await?.version)
    }
}

/// Checks an operator's change. This comes first, because the other checks would suggest useless remedies.
pub(super) fn check_dials(table: &str, placement: &Placement, new: &Policy) -> Result<(), Refusal> {
    if sql_database(table).is_some() && new.placement != *placement {
        let why = "the placement of a SQL database changes only by its super regions and by CONFIGURE ZONE";
        return Err(Refusal::new(RefusalKind::Policy, format!("table {table:?}: {why}")));
    }
    lc_catalogue::check_sql_dials(table, new).map_err(Refusal::of_catalogue)
}
