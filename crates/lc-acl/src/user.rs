//! A user, and the rules that users and roles have in common.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{Error, Grants, ScramKeys, Selector, SessionSettings, password, scram};

/// The permissions of a user or a role. The places of `root` limit all of them, including those of a user's roles.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rules {
    /// The rules outside parentheses.
    pub root: Selector,
    /// The rules in parentheses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub selectors: Vec<Selector>,
    /// The privileges from SQL's `GRANT`.
    #[serde(default, skip_serializing_if = "Grants::is_empty")]
    pub grants: Grants,
    /// The defaults from SQL's `ALTER ROLE … SET`. They need format level 15.
    #[serde(default, skip_serializing_if = "SessionSettings::is_empty")]
    pub settings: SessionSettings,
}

impl Rules {
    /// The root selector, then the others.
    pub fn all(&self) -> impl Iterator<Item = &Selector> {
        std::iter::once(&self.root).chain(&self.selectors)
    }

    pub(crate) fn apply(&mut self, rule: &str) -> Result<(), Error> {
        if let Some(inner) = rule.strip_prefix('(').and_then(|rest| rest.strip_suffix(')')) {
            let selector = Selector::parse(inner)?;
            if !self.selectors.contains(&selector) {
                self.selectors.push(selector);
            }
        } else if rule.eq_ignore_ascii_case("clearselectors") {
            self.selectors.clear();
        } else if rule.eq_ignore_ascii_case("reset") {
            *self = Rules::default();
        } else if Grants::is_rule(rule) {
            self.grants.apply(rule)?;
        } else if SessionSettings::is_rule(rule) {
            self.settings.apply(rule)?;
        } else {
            self.root.apply(rule)?;
        }
        Ok(())
    }
}

impl fmt::Display for Rules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let selectors: String = self.selectors.iter().map(|selector| format!(" ({selector})")).collect();
        let grants: String =
            self.grants.rules(true).into_iter().chain(self.settings.rules()).map(|rule| format!(" {rule}")).collect();
        f.write_str(format!("{}{selectors}{grants}", self.root).trim_start())
    }
}

/// An account. A new one is disabled, and has no password and no permission.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct User {
    /// Whether the user can sign in.
    pub on: bool,
    /// Whether any password is accepted, on nodes that have no password themselves.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub nopass: bool,
    /// SHA-256 hashes, in hexadecimal.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub passwords: BTreeSet<String>,
    /// [`ScramKeys`] in hexadecimal, by the password's hash.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub verifiers: BTreeMap<String, String>,
    /// The roles, whose selectors count as further selectors of the user.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub roles: BTreeSet<String>,
    /// The user's own permissions.
    pub rules: Rules,
}

impl User {
    /// Whether this is one of the user's passwords.
    pub fn has_password(&self, shown: &[u8]) -> bool {
        let hash = password::hash(shown);
        self.passwords.iter().any(|known| password::is_same(known, &hash))
    }

    /// The verifiers of the user's passwords; `None` if some password has none.
    pub fn scram_keys(&self) -> Option<Vec<ScramKeys>> {
        self.passwords.iter().map(|hash| ScramKeys::parse(self.verifiers.get(hash)?)).collect()
    }

    /// Applies a rule whose password, if any, is hashed.
    pub(crate) fn apply(&mut self, rule: &str) -> Result<(), Error> {
        if let Some((hash, keys)) = scram::split_rule(rule) {
            self.verifiers.insert(hash.to_owned(), keys.to_owned());
            return self.apply(&format!("#{hash}"));
        }
        let lower = rule.to_ascii_lowercase();
        match (lower.as_str(), rule.split_once(':'), rule.split_at_checked(1)) {
            ("on" | "off", ..) => self.on = lower == "on",
            ("nopass" | "resetpass", ..) => (self.nopass, self.passwords) = (lower == "nopass", BTreeSet::new()),
            ("reset", ..) => *self = User::default(),
            ("resetroles", ..) => self.roles.clear(),
            // Redis' `ACL LIST` prints these. They concern RESTORE, which is not offered.
            ("sanitize-payload" | "skip-sanitize-payload", ..) => {}
            (_, Some(("role", name)), _) => _ = self.roles.insert(name.to_owned()),
            (_, Some(("-role", name)), _) => _ = self.roles.remove(name),
            (.., Some(("#" | "!", hash))) if !password::is_hash(hash) => {
                return Err(Error::rule(rule, "a password hash must be 64 lowercase hexadecimal digits"));
            }
            (.., Some(("#", hash))) => {
                self.passwords.insert(hash.to_owned());
                self.nopass = false;
            }
            (.., Some(("!", hash))) => {
                if !self.passwords.remove(hash) {
                    return Err(Error::rule(
                        rule,
                        "The password you are trying to remove from the user does not exist",
                    ));
                }
            }
            _ => self.rules.apply(rule)?,
        }
        Ok(())
    }
}
