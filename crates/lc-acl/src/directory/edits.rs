//! The changes that SQL statements make. Users and roles share one namespace there.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Directory, UserChange, check_size};
use crate::{Error, Grants, Rules, Selector, SessionSettings, User};

/// A change of one user or role.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Edit {
    /// What happens to it.
    pub kind: EditKind,
    /// The user or role.
    pub name: String,
    /// Applied to its present rules.
    pub rules: Vec<String>,
}

/// A creation needs a free name, and the others one that exists.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[allow(missing_docs, reason = "named as in SQL")]
pub enum EditKind {
    CreateUser,
    CreateRole,
    Alter,
    /// The members of a role lose it.
    Drop,
}

impl EditKind {
    pub(super) fn verb(self) -> &'static str {
        match self {
            EditKind::CreateUser => "create user",
            EditKind::CreateRole => "create role",
            EditKind::Alter => "alter",
            EditKind::Drop => "drop",
        }
    }
}

/// Other rules come from an administrator, and can restrict the role's members, as `notransit` does.
fn has_only_grants(role: &Rules) -> bool {
    role.all().all(|selector| *selector == Selector::default())
}

impl Directory {
    /// The own rules of the user of this name, or else of the role.
    pub fn rules(&self, name: &str) -> Option<&Rules> {
        self.user(name).map(|user| &user.rules).or_else(|| self.roles.get(name))
    }

    /// A directory in which a role is an enabled user, for questions about its permissions.
    pub fn with_only_role(&self, name: &str) -> Directory {
        let user = |rules: &Rules| (name.to_owned(), User { on: true, rules: rules.clone(), ..User::default() });
        let public = self.roles.get_key_value(super::PUBLIC_ROLE).map(|(name, rules)| (name.clone(), rules.clone()));
        Directory { users: self.roles.get(name).map(user).into_iter().collect(), roles: public.into_iter().collect() }
    }

    /// The users and roles that have been granted a privilege in SQL.
    pub fn grantees(&self) -> impl Iterator<Item = (&str, &Grants)> {
        let all = self.users.iter().map(|(name, user)| (name, &user.rules)).chain(&self.roles);
        all.map(|(name, rules)| (name.as_str(), &rules.grants)).filter(|(_, grants)| !grants.is_empty())
    }

    /// Whether there is any such user or role.
    pub fn has_grants(&self) -> bool {
        self.grantees().next().is_some()
    }

    /// The edits that take back what these would do to this directory: new users and roles, grants, memberships and
    /// settings. A new password or a removal is final.
    pub fn undo(&self, edits: &[Edit]) -> Vec<Edit> {
        let Ok(after) = self.apply(&UserChange::Edit(edits.to_vec()), true) else { return Vec::new() };
        let names: BTreeSet<&String> = edits.iter().map(|edit| &edit.name).collect();
        let undo = |name: &String| {
            let (kind, rules) = match (self.rules(name), after.rules(name)?) {
                (None, _) => (EditKind::Drop, Vec::new()),
                (Some(old), new) => {
                    let roles = |of: &Directory| of.user(name).map(|user| user.roles.clone()).unwrap_or_default();
                    let (had, has) = (roles(self), roles(&after));
                    let lost = had.difference(&has).filter(|role| after.roles.contains_key(*role));
                    let mut rules = new.grants.without(&old.grants).rules(false);
                    rules.extend(old.grants.without(&new.grants).rules(true));
                    rules.extend(has.difference(&had).map(|role| format!("-role:{role}")));
                    rules.extend(lost.map(|role| format!("role:{role}")));
                    rules.extend(new.settings.rules_towards(&old.settings));
                    (EditKind::Alter, Some(rules).filter(|rules| !rules.is_empty())?)
                }
            };
            Some(Edit { kind, name: name.clone(), rules })
        };
        let mut all: Vec<Edit> = names.into_iter().filter_map(undo).collect();
        all.sort_by_key(|edit| edit.kind == EditKind::Drop);
        all
    }

    pub(super) fn edit(&mut self, Edit { kind, name, rules }: &Edit, is_admin: bool) -> Result<(), Error> {
        use EditKind::{Alter, CreateRole, CreateUser, Drop};
        let refuse = |why: &str| Err(Error::Change(format!("role \"{name}\" {why}")));
        // A privilege in SQL opens no route of the admin API.
        let is_role = self.user(name).is_none() && *kind != CreateUser;
        let is_of_sql = |rule: &String| Grants::is_rule(rule) || is_role && SessionSettings::is_rule(rule);
        let is_allowed = is_admin || *kind != Drop && rules.iter().all(is_of_sql);
        let mut revoked = rules.iter().filter_map(|rule| self.roles.get_key_value(rule.strip_prefix("-role:")?));
        if let Some((role, _)) = revoked.find(|(_, role)| !is_admin && !has_only_grants(role)) {
            return Err(Error::Change(format!("role \"{role}\" needs right:admin for this change")));
        }
        match (kind, self.user(name).is_some(), self.roles.get(name).cloned()) {
            (CreateUser, false, None) | (Alter, true, None) => {
                *self = self.apply(&UserChange::SetUser { name: name.clone(), rules: rules.clone() }, is_allowed)?;
            }
            (Drop, true, None) => *self = self.apply(&UserChange::DeleteUsers(vec![name.clone()]), is_admin)?,
            (CreateRole, false, role @ None) | (Alter, false, role @ Some(_)) if is_allowed => {
                let mut role = role.unwrap_or_default();
                rules.iter().try_for_each(|rule| role.apply(rule))?;
                check_size("role", name, &role)?;
                self.roles.insert(name.clone(), role);
            }
            (Drop, false, Some(role)) if is_admin || has_only_grants(&role) => {
                self.users.values_mut().for_each(|user| _ = user.roles.remove(name));
                self.roles.remove(name);
            }
            (CreateRole, false, None) | (Alter | Drop, false, Some(_)) => {
                return refuse("needs right:admin for this change");
            }
            (CreateUser | CreateRole, ..) => return refuse("already exists"),
            (Alter | Drop, false, None) => return refuse("does not exist"),
            (Alter | Drop, true, Some(_)) => {
                return refuse("is also the name of a user; use `lightcone user` or `lightcone role`");
            }
        }
        Ok(())
    }
}
