//! `/v1/users` and `/v1/roles`.

use serde::{Deserialize, Serialize};

/// The response to `GET /v1/users`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Users {
    /// All users, by name.
    pub users: Vec<User>,
    /// All roles, by name.
    pub roles: Vec<Role>,
}

/// One user.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct User {
    /// The name.
    pub name: String,
    /// Whether the user can sign in.
    pub enabled: bool,
    /// Whether this node accepts any password. It does not while a node has a password file.
    pub nopass: bool,
    /// The number of passwords. Those in the nodes' files count for the default user.
    pub passwords: usize,
    /// The names of the user's roles.
    pub roles: Vec<String>,
    /// The user's own rules.
    pub rules: String,
    /// The generated password, only in the response that created it. It is never shown again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<String>,
}

/// One role.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Role {
    /// The name.
    pub name: String,
    /// The rules.
    pub rules: String,
}

/// The body of `PUT /v1/users/{name}`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SetUser {
    /// Rules to apply, as the arguments of `ACL SETUSER`, such as `on`, `>PASSWORD`, `+@read` or `within:eu`.
    #[serde(default)]
    pub rules: Vec<String>,
    /// Whether to add a random password.
    #[serde(default)]
    pub generate_password: bool,
}

/// The body of `PUT /v1/roles/{name}`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct SetRole {
    /// The rules, which replace the role's earlier ones, such as `+@read` or `within:eu`.
    pub rules: Vec<String>,
}

/// The response to the deletion of a user or a role.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "DeletedName"))]
pub struct Deleted {
    /// Its name.
    pub name: String,
}
