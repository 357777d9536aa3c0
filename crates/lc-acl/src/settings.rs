//! The defaults of a user's SQL sessions, and their rule: `setting:DATABASE:NAME:VALUE`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{Error, Grants};

/// By [database](Grants::database) or [`Grants::CLUSTER`], and by name.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SessionSettings(BTreeMap<String, BTreeMap<String, String>>);

/// A rule is one word.
fn escape(text: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-,/".contains(&byte);
    text.bytes()
        .map(|byte| if is_plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") })
        .collect()
}

fn unescape(text: &str) -> Option<String> {
    let mut parts = text.split('%');
    let mut bytes = parts.next()?.as_bytes().to_vec();
    for part in parts {
        let (code, rest) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(code, 16).ok()?);
        bytes.extend(rest.bytes());
    }
    String::from_utf8(bytes).ok()
}

impl SessionSettings {
    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Each database with its settings.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &BTreeMap<String, String>)> {
        self.0.iter().map(|(database, settings)| (database.as_str(), settings))
    }

    /// Those for all databases, then those for this one, which override them.
    pub fn in_database(&self, database: &str) -> impl Iterator<Item = (&String, &String)> {
        [self.0.get(Grants::CLUSTER), self.0.get(database)].into_iter().flatten().flatten()
    }

    /// The rule that sets a value, or else removes it.
    pub fn rule(database: &str, name: &str, value: Option<&str>) -> String {
        match value {
            Some(value) => format!("setting:{database}:{}:{}", escape(name), escape(value)),
            None => format!("-setting:{database}:{}", escape(name)),
        }
    }

    pub(crate) fn rules(&self) -> impl Iterator<Item = String> {
        self.iter().flat_map(|(database, all)| all.iter().map(move |it| Self::rule(database, it.0, Some(it.1))))
    }

    /// The rules that turn these settings into others.
    pub(crate) fn rules_towards(&self, other: &SessionSettings) -> Vec<String> {
        let removals = self.iter().flat_map(|(database, all)| all.keys().map(move |it| Self::rule(database, it, None)));
        removals.chain(other.rules()).filter(|_| self != other).collect()
    }

    pub(crate) fn is_rule(rule: &str) -> bool {
        matches!(rule.split_once(':'), Some(("setting" | "-setting", _)))
    }

    pub(crate) fn apply(&mut self, rule: &str) -> Result<(), Error> {
        let invalid = || Error::rule(rule, "Syntax error; use ALTER ROLE ... SET in SQL");
        let text = |escaped| unescape(escaped).ok_or_else(invalid);
        match rule.split(':').collect::<Vec<_>>()[..] {
            _ if !rule.bytes().all(|byte| byte.is_ascii_graphic()) => return Err(invalid()),
            ["setting", database, name, value] => {
                self.0.entry(database.to_owned()).or_default().insert(text(name)?, text(value)?);
            }
            ["-setting", database, name] => _ = self.0.entry(database.to_owned()).or_default().remove(&text(name)?),
            _ => return Err(invalid()),
        }
        self.0.retain(|_, settings| !settings.is_empty());
        Ok(())
    }
}
