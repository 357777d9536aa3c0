//! `/health`, `/status`, and the routes that Redis Enterprise's clients expect.

use serde::{Deserialize, Serialize};

use crate::values::Object;

/// A successful health check. Load balancers compare it as text, so it never gains a field.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Health {
    /// Always the same.
    #[cfg_attr(test, schemars(extend("enum" = ["ok"])))]
    pub status: String,
}

/// The node's status, as `lightcone status --json` prints it.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Status(pub Object);

/// This API's description in OpenAPI 3.1.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Description(pub Object);

/// The response of `GET /v1/bdbs`: the cluster, as its only database.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Databases(pub Vec<Database>);

/// A database, as Redis Enterprise describes it.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Database {
    /// Always 1.
    pub uid: u32,
    /// The cluster's name.
    pub name: String,
    /// The hosts of the nodes.
    pub endpoints: Vec<Endpoint>,
}

/// A host that serves a database.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Endpoint {
    /// Its name or IP address.
    pub dns_name: String,
    /// The same, as a list.
    pub addr: Vec<String>,
}
