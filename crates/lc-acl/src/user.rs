//! A user, and the rules that users and roles have in common.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{Error, Grants, Salt, ScramKeys, Selector, SessionSettings, password, scram};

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
    /// Each is the text of [`ScramKeys`], which needs format level 16, or an unsalted SHA-256 hash in hexadecimal.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub passwords: BTreeSet<String>,
    /// The [`ScramKeys`] of unsalted passwords in hexadecimal, by their hashes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub verifiers: BTreeMap<String, String>,
    /// The roles, whose selectors count as further selectors of the user.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub roles: BTreeSet<String>,
    /// The user's own permissions.
    pub rules: Rules,
}

impl User {
    /// Whether this is one of the user's passwords. Takes a few milliseconds.
    #[cfg(test)]
    pub(crate) fn has_password(&self, shown: &[u8]) -> bool {
        self.has_unsalted_password(shown) || !ScramKeys::matching(&self.salted_passwords(), shown).is_empty()
    }

    /// Whether the user has the unsalted hash of this password.
    pub fn has_unsalted_password(&self, shown: &[u8]) -> bool {
        let hash = password::hash(shown);
        self.passwords.iter().any(|known| password::is_same(known, &hash))
    }

    /// The other passwords.
    pub fn salted_passwords(&self) -> Vec<ScramKeys> {
        self.passwords.iter().filter_map(|text| ScramKeys::parse(text)).collect()
    }

    /// The keys of all passwords of this user, whose name is `name`; `None` if some password has none.
    pub fn scram_keys(&self, name: &str) -> Option<Vec<ScramKeys>> {
        self.passwords.iter().map(|text| self.keys_of(name, text)).collect()
    }

    /// The salt of the user's passwords, if one of them has keys.
    pub fn salt(&self, name: &str) -> Option<Salt> {
        self.passwords.iter().find_map(|text| Some(self.keys_of(name, text)?.salt))
    }

    fn keys_of(&self, name: &str, text: &str) -> Option<ScramKeys> {
        ScramKeys::parse(text).or_else(|| ScramKeys::of_verifier(name, self.verifiers.get(text)?))
    }

    /// Applies a rule.
    pub(crate) fn apply(&mut self, rule: &str) -> Result<(), Error> {
        // A SQL transaction previews its edits before their passwords are hashed.
        if let Some(password) = password::in_rule(rule).filter(|_| rule.starts_with('>')) {
            return self.apply(&format!("#{}", password::hash(&password)));
        }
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
            (.., Some(("#" | "!", hash))) if !password::is_hash(hash) && ScramKeys::parse(hash).is_none() => {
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
