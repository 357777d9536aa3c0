//! The JSON Schemas of all bodies, for the OpenAPI description. A unit test in `descriptions.rs` generates them.

use serde_json::{Map, Value, json};

/// All schemas, by the names that routes use.
pub fn all() -> Map<String, Value> {
    serde_json::from_str(include_str!("schemas.json")).expect("the generated file is a JSON object")
}

/// A reference to a schema.
pub fn reference(name: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{name}") })
}
