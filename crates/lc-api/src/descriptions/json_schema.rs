//! Turns the output of `schemars` into the schemas of the OpenAPI description.

use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, SchemaGenerator};
use serde_json::{Map, Value, json};

/// A collection of bodies.
pub(super) struct Schemas {
    /// All types, as they are written.
    written: SchemaGenerator,
    /// The types of requests, as they are read. More of their fields are optional.
    read: SchemaGenerator,
    /// The optional fields that `lc-http` adds: the schema's name, the field's name, and the field's schema.
    added: Vec<(String, &'static str, Value)>,
}

impl Schemas {
    pub(super) fn new() -> Schemas {
        let settings = || SchemaSettings::draft2020_12().with(|it| it.definitions_path = "/components/schemas".into());
        let (written, read) = (settings().for_serialize(), settings().for_deserialize());
        Schemas { written: written.into_generator(), read: read.into_generator(), added: Vec::new() }
    }

    pub(super) fn request<T: JsonSchema>(&mut self) {
        self.written.subschema_for::<T>();
        self.read.subschema_for::<T>();
    }

    pub(super) fn response<T: JsonSchema>(&mut self) {
        self.written.subschema_for::<T>();
    }

    /// A response that gets the cluster's name if the request was a change.
    pub(super) fn response_to_change<T: JsonSchema>(&mut self) {
        self.response::<T>();
        let cluster = json!({ "type": "string", "description": "The cluster's name, in the response to a change." });
        self.added.push((T::schema_name().into(), "cluster", cluster));
    }

    /// An item that gets its shard's number when the lists of several shards are joined.
    pub(super) fn item_of_shard<T: JsonSchema>(&mut self) {
        let shard = json!({ "type": "integer", "description": "Its shard, if the cluster has several." });
        self.added.push((T::schema_name().into(), "shard", shard));
    }

    /// The schemas of what a node sends.
    pub(super) fn as_sent(&self) -> Map<String, Value> {
        let mut schemas = self.written.definitions().clone();
        schemas.values_mut().for_each(simplify);
        for (name, field, schema) in &self.added {
            schemas[name]["properties"][field] = schema.clone();
        }
        schemas
    }

    /// The same, except that a request may leave out the fields that have defaults.
    pub(super) fn for_openapi(&self) -> Map<String, Value> {
        let mut schemas = self.as_sent();
        for (name, read) in self.read.definitions() {
            copy_required(read, &mut schemas[name]);
        }
        schemas
    }
}

/// Removes what only Rust programs care about, and the `null` of fields that are left out instead of being null.
fn simplify(schema: &mut Value) {
    let Some(keywords) = schema.as_object_mut() else {
        *schema = json!({});
        return;
    };
    keywords.remove("format");
    // A default that is empty says nothing.
    let empty = [json!(null), json!(false), json!(0), json!(0.0), json!(""), json!([]), json!({})];
    keywords.retain(|keyword, value| keyword != "default" || !empty.contains(value));
    if let Some(Value::String(text)) = keywords.get_mut("description") {
        *text = text.replace('\n', " ").replace(". `None`", ". Null").replace("`None`", "null");
    }
    // The variants of an untagged enum exclude each other.
    if let Some(variants) = keywords.remove("anyOf") {
        keywords.insert("oneOf".to_owned(), variants);
    }
    let required = required_of(schema);
    for (name, field) in schema.get_mut("properties").and_then(Value::as_object_mut).into_iter().flatten() {
        simplify(field);
        let is_nullable = field.as_object_mut().and_then(|keywords| keywords.remove("nullable")).is_some();
        if !is_nullable && !required.contains(name) {
            remove_null(field);
        }
    }
    for keyword in ["items", "additionalProperties"] {
        schema.get_mut(keyword).filter(|inner| **inner != false).into_iter().for_each(simplify);
    }
    for keyword in ["oneOf", "prefixItems"] {
        schema.get_mut(keyword).and_then(Value::as_array_mut).into_iter().flatten().for_each(simplify);
    }
    if let Some(keywords) = schema.as_object_mut() {
        keywords.retain(|keyword, value| keyword != "additionalProperties" || *value != json!({}));
    }
}

fn remove_null(schema: &mut Value) {
    if let Some([kind, null]) = schema["type"].as_array().map(Vec::as_slice)
        && null == "null"
    {
        schema["type"] = kind.clone();
    } else if let Some([Value::Object(other), null]) = schema["oneOf"].clone().as_array().map(Vec::as_slice)
        && null["type"] == "null"
    {
        let keywords = schema.as_object_mut().expect("it has a keyword");
        keywords.remove("oneOf");
        keywords.extend(other.clone());
    }
}

fn copy_required(from: &Value, to: &mut Value) {
    if to.get("properties").is_some() {
        to["required"] = json!(required_of(from));
    }
    let variants = to.get_mut("oneOf").and_then(Value::as_array_mut).into_iter().flatten();
    for (from, to) in from["oneOf"].as_array().into_iter().flatten().zip(variants) {
        copy_required(from, to);
    }
}

pub(super) fn required_of(schema: &Value) -> Vec<String> {
    serde_json::from_value(schema["required"].clone()).unwrap_or_default()
}

/// Changes an object's schema so that it also accepts a `T`, which is a struct or `()`.
pub(super) fn widen<T: JsonSchema>(schema: &mut Value) {
    let mut other = T::json_schema(&mut Schemas::new().written).to_value();
    simplify(&mut other);
    let in_both = required_of(schema).into_iter().filter(|name| required_of(&other).contains(name));
    schema["required"] = in_both.collect();
    if other["type"] != schema["type"] {
        schema["type"] = json!([schema["type"], other["type"]]);
    }
    for (name, field) in other["properties"].as_object().into_iter().flatten() {
        let known = &mut schema["properties"][name];
        if known.is_null() {
            *known = field.clone();
        } else if known != field {
            *known = json!({ "anyOf": [known, field] });
        }
    }
}

/// The schemas as JSON, with one line for each field.
pub(super) fn print(schemas: &Map<String, Value>) -> String {
    let one = |(name, schema): (&String, &Value)| {
        let mut keywords = schema.as_object().expect("a schema is an object").clone();
        let Some(Value::Object(fields)) = keywords.remove("properties") else { return format!("\"{name}\":{schema}") };
        let fields: Vec<String> = fields.iter().map(|(name, field)| format!("  \"{name}\":{field}")).collect();
        let keywords = Value::Object(keywords).to_string();
        format!("\"{name}\":{},\"properties\":{{\n{}}}}}", &keywords[..keywords.len() - 1], fields.join(",\n"))
    };
    format!("{{\n{}\n}}\n", schemas.iter().map(one).collect::<Vec<_>>().join(",\n"))
}
