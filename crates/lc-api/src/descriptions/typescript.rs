//! Prints JSON Schemas as TypeScript types, in the layout of the console's formatter.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use super::json_schema::required_of;

/// The declarations of the named schemas, and of all that they refer to.
pub(super) fn print<'a>(schemas: &Map<String, Value>, names: impl Iterator<Item = &'a str>) -> String {
    let mut printer = Printer { wanted: names.map(str::to_owned).collect() };
    let mut declarations = BTreeMap::new();
    while let Some(name) = printer.wanted.pop_first() {
        declarations.entry(name).or_insert_with_key(|name| printer.declaration(type_name(name), &schemas[name]));
    }
    format!("{HEADER}\n{}", declarations.into_values().collect::<Vec<_>>().join("\n"))
}

const HEADER: &str =
    "// Generated from the types in crates/lc-api by `UPDATE=1 cargo xtask test lc-api`. Do not edit.\n";

struct Printer {
    /// The schemas that may still need a declaration.
    wanted: BTreeSet<String>,
}

impl Printer {
    fn declaration(&mut self, name: &str, schema: &Value) -> String {
        let comment = comment("", schema);
        let Some(fields) = schema["properties"].as_object() else {
            return format!("{comment}export type {name} = {};\n", self.type_of(schema));
        };
        let line = |(name, field): (&String, &Value)| {
            format!("{}  {};\n", self::comment("  ", field), self.field(schema, name))
        };
        format!("{comment}export interface {name} {{\n{}}}\n", fields.iter().map(line).collect::<String>())
    }

    fn field(&mut self, object: &Value, name: &str) -> String {
        let quote = if name.contains('-') { "\"" } else { "" };
        let mark = if required_of(object).iter().any(|required| required == name) { "" } else { "?" };
        format!("{quote}{name}{quote}{mark}: {}", self.type_of(&object["properties"][name]))
    }

    fn type_of(&mut self, schema: &Value) -> String {
        if let Some(name) = schema["$ref"].as_str().and_then(|path| path.rsplit('/').next()) {
            self.wanted.insert(name.to_owned());
            return type_name(name).to_owned();
        }
        let alternatives: Vec<String> = match (&schema["oneOf"], &schema["enum"], &schema["type"]) {
            (Value::Array(variants), _, _) => variants.iter().map(|variant| self.type_of(variant)).collect(),
            (_, Value::Array(words), _) => words.iter().map(Value::to_string).collect(),
            (_, _, Value::Array(kinds)) => kinds.iter().map(|kind| self.type_of_kind(kind, schema)).collect(),
            (_, _, kind) => vec![self.type_of_kind(kind, schema)],
        };
        alternatives.join(" | ")
    }

    fn type_of_kind(&mut self, kind: &Value, schema: &Value) -> String {
        match (kind.as_str(), &schema["prefixItems"], &schema["properties"]) {
            (None, _, _) => "unknown".to_owned(),
            (Some("integer"), _, _) => "number".to_owned(),
            (Some("array"), Value::Array(items), _) => {
                format!("[{}]", items.iter().map(|item| self.type_of(item)).collect::<Vec<_>>().join(", "))
            }
            (Some("array"), _, _) => match self.type_of(&schema["items"]) {
                item if item.contains(" | ") && !item.ends_with("[]") => format!("({item})[]"),
                item => format!("{item}[]"),
            },
            (Some("object"), _, Value::Object(fields)) => {
                format!("{{ {} }}", fields.keys().map(|name| self.field(schema, name)).collect::<Vec<_>>().join("; "))
            }
            (Some("object"), _, _) => format!("Record<string, {}>", self.type_of(&schema["additionalProperties"])),
            (Some(kind), _, _) => kind.to_owned(),
        }
    }
}

/// `Record` is a type of TypeScript itself.
fn type_name(schema: &str) -> &str {
    if schema == "Record" { "StoredRecord" } else { schema }
}

fn comment(indent: &str, schema: &Value) -> String {
    schema["description"].as_str().map(|text| format!("{indent}/** {text} */\n")).unwrap_or_default()
}
