//! A table that was dropped between two backups stays dropped, in either order of their reports.
//!
//! Its keys return to the enclosing table. A backup may also lack a table because that was created after it, and a restore
//! keeps such a table if it is restricted. So only a backup that knows the latest restrictions can lift one.

use lc_policy::{DEFAULT_TABLE, Policy, Tables, Writers, parent_of};

use super::{Age, NOTE, RestoredTable};
use crate::{Catalogue, Command, Origin, Refused, TableHistory};

impl Catalogue {
    /// Whether a later backup has shown that a table of this `backup` was dropped.
    pub(super) fn was_dropped_since(
        &self,
        table: &RestoredTable,
        (origin, age): (&Origin, Age),
        backup: &Tables,
    ) -> bool {
        let name = table.name.as_str();
        // A restricted partition needs its parent, and may be in the next part.
        let may_restrict = || {
            table.policy.restricts_more_than(&self.enclosing(name).1.policy)
                || backup.iter().any(|other| parent_of(&other.name) == Some(name))
                || origin.next_table().is_some_and(|next| next.starts_with(name))
        };
        age.moment.is_lt()
            && self.history(name).and_then(TableHistory::policy).is_none()
            && (age.others_know_restrictions || !may_restrict())
    }

    /// Drops the tables of earlier backups that this `backup` does not have.
    pub(super) fn drop_missing(
        &mut self,
        command: &Command,
        (origin, age): (&Origin, Age),
        backup: &Tables,
    ) -> Result<(), Refused> {
        let is_missing = |name: &&str| *name != DEFAULT_TABLE && origin.covers(name) && backup.named(name).is_none();
        let missing: Vec<String> =
            self.declared().map(TableHistory::name).filter(is_missing).map(str::to_owned).collect();
        // A partition sorts after its parent, and is dropped first.
        for name in missing.iter().rev() {
            if self.may_drop(name, &backup.named_or_enclosing(name).policy, age)? {
                self.record_from_backup(command, name, None, NOTE)?;
                self.restored.get_or_insert_default().waiting.remove(name);
                self.set_floor(name, Vec::new());
            }
        }
        Ok(())
    }

    /// `in_backup` are the dials of the table's keys in the backup.
    fn may_drop(&self, name: &str, in_backup: &Policy, age: Age) -> Result<bool, Refused> {
        let (enclosing, placed) = self.enclosing(name);
        let (old, new) =
            (self.with_replacements(&self.declared_table(name)?.1.policy), self.with_replacements(&placed.policy));
        let has_primary = |name, policy: &Policy| policy.writers != Writers::Any && !self.is_waiting(name);
        let keeps_primary = old.writers != new.writers && (has_primary(name, &old) || has_primary(enclosing, &new));
        let may_lift = age.knows_restrictions && !in_backup.restricts_more_than(&new);
        Ok(age.moment.is_gt()
            && self.has_restored_dials(name)
            && (may_lift || !old.restricts_more_than(&new))
            && !keeps_primary
            && self.partitions_of(name).next().is_none())
    }
}
