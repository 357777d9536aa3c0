//! Why a change of users or roles is refused.

/// A refused change. Nothing of it was applied.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Error {
    /// One rule is invalid. The wording follows Redis, because client libraries match on it.
    #[error("Error in ACL SETUSER modifier '{rule}': {why}")]
    Rule {
        /// The rule, shortened. Never a password or its hash.
        rule: String,
        /// The problem.
        why: String,
    },
    /// The change as a whole is invalid.
    #[error("{0}")]
    Change(String),
}

impl Error {
    /// The error for an invalid rule.
    pub fn rule(rule: &str, why: impl Into<String>) -> Error {
        let shown = match rule.find(['>', '<', '#', '!']) {
            Some(at) => format!("{}...", &rule[..=at]),
            None => rule.to_owned(),
        };
        Error::Rule { rule: shown.chars().filter(|c| !c.is_control()).take(80).collect(), why: why.into() }
    }
}
