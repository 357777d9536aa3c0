//! The changes of users that wait for their transaction's commit.
//!
//! They become one change of the catalogue, directly before the rows are committed. So a client never sees a commit
//! without them. If that commit then fails, a second change undoes them.

use std::sync::Arc;

use lc_acl::{Directory, Edit, EditKind, Grants, UserChange};
use lc_sql_types::{Error, Result, bail, error};

use super::{Access, State};

/// Every node applies each edit to a copy of all users.
pub(crate) const EDITS_MAX: usize = 100;
/// Of the 8 KiB of a user or role, only a superuser can fill the rest.
const OWNERS_BYTES_MAX: usize = 7 << 10;

#[derive(Default)]
pub(crate) struct PendingEdits {
    edits: Vec<Edit>,
    /// Once they are applied: the edits that undo them.
    undo: Vec<Edit>,
}

impl PendingEdits {
    pub fn len(&self) -> usize {
        self.edits.len()
    }

    /// Many grants to one role become one edit.
    fn merged(&self) -> Vec<Edit> {
        let mut merged: Vec<Edit> = Vec::new();
        for edit in &self.edits {
            let is_grant = edit.kind == EditKind::Alter && edit.rules.iter().all(|rule| Grants::is_rule(rule));
            match merged.iter_mut().rfind(|earlier| earlier.name == edit.name) {
                Some(earlier) if is_grant && earlier.kind != EditKind::Drop => {
                    earlier.rules.extend_from_slice(&edit.rules)
                }
                _ => merged.push(edit.clone()),
            }
        }
        merged
    }
}

impl State {
    /// All users and roles, as the transaction has left them.
    pub fn directory(&self) -> Option<Arc<Directory>> {
        self.access().map(Access::directory)
    }

    /// Keeps edits for the commit.
    pub fn defer_user_edits(&mut self, edits: Vec<Edit>) -> Result<()> {
        self.check_user_edits(&edits)?;
        self.user_edits.edits.extend(edits);
        access(self).map(|access| access.preview(self.user_edits.merged()))
    }

    /// Forgets all edits after the first `count`.
    pub fn truncate_user_edits(&mut self, count: usize) {
        self.user_edits.undo.clear();
        if count < self.user_edits.len() {
            self.user_edits.edits.truncate(count);
            self.access().inspect(|access| access.preview(self.user_edits.merged()));
        }
    }

    /// Fails if the edits are invalid, or leave a superuser no space in the rules of some role.
    pub fn check_user_edits(&self, edits: &[Edit]) -> Result<()> {
        let before = self.directory().unwrap_or_default();
        let after = before.apply(&UserChange::Edit(edits.to_vec()), true);
        let after = after.map_err(|why| error!(INVALID_PARAMETER_VALUE, "{why}"))?;
        let size = |of: &Directory, name: &str| of.rules(name).map_or(0, |rules| rules.to_string().len());
        let is_overfull = |it: &&Edit| size(&after, &it.name) > size(&before, &it.name).max(OWNERS_BYTES_MAX);
        match edits.iter().find(is_overfull).filter(|_| !self.is_superuser()) {
            Some(Edit { name, .. }) => Err(error!(PROGRAM_LIMIT_EXCEEDED, "role \"{name}\" has too many privileges")
                .with_hint("Grant them to another role, or use a key pattern such as ~sql@shop:public.*.")),
            None => Ok(()),
        }
    }

    pub fn apply_user_edits(&mut self) -> Result<()> {
        if self.user_edits.edits.is_empty() {
            return Ok(());
        }
        let edits = self.user_edits.merged();
        if edits.len() > EDITS_MAX {
            bail!(PROGRAM_LIMIT_EXCEEDED, "a transaction can change at most {EDITS_MAX} roles");
        }
        access(self)?.preview(Vec::new());
        self.user_edits.undo = access(self)?.directory().undo(&edits);
        access(self)?.change_users(edits)
    }

    pub fn undo_user_edits(&mut self) {
        let undo = std::mem::take(&mut self.user_edits.undo);
        if !undo.is_empty()
            && let Err(why) = access(self).and_then(|access| access.change_users(undo))
        {
            let warning = error!(WARNING, "the transaction's changes of roles and privileges are still in force");
            self.warning(warning.with_detail(why.message.clone()));
        }
    }
}

pub(crate) fn access(state: &State) -> Result<&dyn Access> {
    state.access().ok_or_else(|| Error::unsupported("changing users without a cluster"))
}

pub(crate) fn edit(kind: EditKind, name: &str, rules: Vec<String>) -> Edit {
    Edit { kind, name: name.to_owned(), rules }
}
