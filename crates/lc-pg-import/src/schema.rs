//! The schema of the source, as statements in an order in which they can run.

mod order;
mod table;

use std::collections::{BTreeMap, BTreeSet};

use lc_migration::TransferOptions;
use serde::Deserialize;
use xxhash_rust::xxh3::xxh3_64;

use crate::connection::Connection;
use crate::error::{Error, Result};
use crate::some_of;
pub(crate) use table::{Column, Table};

/// The objects that are imported.
#[derive(Default)]
pub(crate) struct Schema {
    /// Each comes after those that it needs.
    pub objects: Vec<Object>,
    /// Also the partitioned ones.
    pub tables: Vec<Table>,
    /// Objects that are not excluded themselves, but need one that is.
    pub left_out: Vec<String>,
    /// The patterns of `--match` that name no table, and those of `--exclude` that name no object.
    pub unmatched: Vec<String>,
    /// The roles that own objects or have privileges on them.
    pub roles: BTreeSet<String>,
    /// Privileges that Lightcone cannot have, by their name for `--accept`, each with the names of the objects.
    pub differences: BTreeMap<String, BTreeSet<String>>,
}

/// A row of `objects.sql`, or a table.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Object {
    /// The catalog and the oid.
    pub id: String,
    pub kind: Kind,
    /// What `--exclude` matches.
    pub name: String,
    /// `None` if Lightcone has nothing of this kind.
    pub sql: Option<String>,
    /// The table or view that it is a part of.
    pub relation: Option<String>,
    /// How deeply that table is nested in partitioned ones.
    pub depth: u32,
    /// The ids of other objects.
    pub needs: Vec<String>,
    /// The statements for its owner, grants and comments.
    pub access: Vec<String>,
    pub stage: Stage,
}

/// Objects are created in this order, unless one needs a later one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Kind(usize);

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Deserialize)]
pub(crate) enum Stage {
    #[default]
    BeforeRows,
    AfterRows,
    /// A trigger that is enabled for replicas must not fire while the import applies changes.
    AtCutOver,
}

#[derive(Deserialize)]
struct Access {
    id: String,
    sql: Option<String>,
    difference: Option<String>,
    roles: Vec<String>,
}

const KINDS: [(Stage, &[&str]); 4] = [
    (Stage::BeforeRows, &["schema", "extension", "collation", "type", "domain constraint", "function", "aggregate"]),
    (Stage::BeforeRows, &["table", "sequence", "sequence owner", "default", "partition", "row security"]),
    (
        Stage::AfterRows,
        &["key", "index", "check", "foreign key", "view", "materialized view", "refresh", "trigger", "policy"],
    ),
    (Stage::AtCutOver, &["trigger mode", "inheritance", "foreign table", "rule", "large objects", "other"]),
];

impl Kind {
    fn all() -> impl Iterator<Item = (Stage, &'static str)> {
        KINDS.iter().flat_map(|(stage, names)| names.iter().map(|name| (*stage, *name)))
    }

    fn entry(self) -> (Stage, &'static str) {
        Kind::all().nth(self.0).unwrap_or_default()
    }

    pub fn name(self) -> &'static str {
        self.entry().1
    }
}

impl TryFrom<String> for Kind {
    type Error = String;

    fn try_from(name: String) -> std::result::Result<Kind, String> {
        Kind::all().position(|kind| kind.1 == name).map(Kind).ok_or(name)
    }
}

impl Object {
    pub fn is(&self, kind: &str) -> bool {
        self.kind.name() == kind
    }

    pub fn label(&self) -> String {
        match self.kind.name() {
            "other" => self.name.clone(),
            kind => format!("{kind} {}", self.name),
        }
    }
}

impl Schema {
    /// Reads it in the connection's transaction. `--match` selects tables, and `--exclude` leaves out any object.
    pub async fn read(source: &mut Connection, selection: &TransferOptions) -> Result<Schema> {
        // Functions such as pg_get_viewdef fail if their object has been dropped since the snapshot.
        let racing = |error: Error| Error { is_temporary: error.is_temporary || error.code == "XX000", ..error };
        let mut objects: Vec<Object> = source.records(include_str!("schema/objects.sql")).await.map_err(racing)?;
        let mut tables: Vec<Table> = source.records(include_str!("schema/tables.sql")).await.map_err(racing)?;
        let access: Vec<Access> = source.records(include_str!("schema/access.sql")).await.map_err(racing)?;
        let dependencies = source.records(include_str!("schema/dependencies.sql")).await?;
        let kind = Kind::try_from("table".to_owned()).map_err(Error::fatal)?;
        objects.extend(tables.iter().map(|table| Object {
            id: table.id(),
            kind,
            name: table.name.clone(),
            sql: Some(table.definition()),
            ..Object::default()
        }));
        let names = |pattern: &String, name: &String| TransferOptions::names_object(pattern, name);
        let matching = selection.patterns.iter().filter(|pattern| !tables.iter().any(|it| names(pattern, &it.name)));
        let excluding = selection.exclude.iter().filter(|pattern| !objects.iter().any(|it| names(pattern, &it.name)));
        let unmatched = matching.chain(excluding).cloned().collect();
        let is_selected = |object: &Object| selection.selects_object(&object.name, object.is("table"));
        let (mut objects, left_out) = order::arrange(objects, &dependencies, is_selected);
        let places: BTreeMap<_, _> = objects.iter().enumerate().map(|(at, it)| (it.id.clone(), at)).collect();
        tables.retain(|table| places.contains_key(&table.id()));
        let mut schema = Schema { tables, left_out, unmatched, ..Schema::default() };
        for Access { id, sql, difference, roles } in access {
            let Some(object) = places.get(&id).map(|at| &mut objects[*at]) else { continue };
            object.access.extend(sql);
            schema.roles.extend(roles);
            if let Some(name) = difference {
                schema.differences.entry(name).or_default().insert(object.name.clone());
            }
        }
        Ok(Schema { objects, ..schema })
    }

    /// The tables that store rows.
    pub fn leaves(&self) -> impl Iterator<Item = &Table> {
        self.tables.iter().filter(|table| table.partition_key.is_none())
    }

    /// The tables whose changes the source can send.
    pub fn published(&self) -> impl Iterator<Item = &Table> {
        self.leaves().filter(|table| !table.is_unlogged)
    }

    /// A line for each object, which changes with its definition. Rows, oids and privileges do not affect it.
    pub fn definitions(&self) -> String {
        let line = |object: &Object| {
            let sql = object.sql.as_deref().filter(|_| !object.is("refresh")).unwrap_or_default();
            hash_line(sql, &object.label())
        };
        self.objects.iter().map(line).collect()
    }

    /// Whether it has these [definitions](Schema::definitions), except for some that come after the first `created`.
    pub fn lacks_only_later(&self, earlier: &str, created: usize) -> bool {
        let (present, known) = (self.definitions(), BTreeSet::from_iter(earlier.lines()));
        present.lines().take(created).eq(earlier.lines().take(created)) && present.lines().all(|it| known.contains(it))
    }

    /// Fails unless the schema still has these [definitions](Schema::definitions).
    pub fn require_unchanged(&self, earlier: &str) -> Result<()> {
        let present = self.definitions();
        let [before, now] = [earlier, &present].map(|text| BTreeSet::from_iter(text.lines()));
        let changed =
            BTreeSet::from_iter(before.symmetric_difference(&now).filter_map(|line| Some(line.split_once(' ')?.1)));
        if changed.is_empty() { Ok(()) } else { Err(changed_error(&some_of(changed))) }
    }
}

/// A line with the hash of a text, and the label of what it describes.
pub(crate) fn hash_line(text: &str, label: &str) -> String {
    format!("{:016x} {}\n", xxh3_64(text.as_bytes()), label.replace('\n', " "))
}

pub(crate) fn changed_error(objects: &str) -> Error {
    Error::fatal(format!("the schema of the source has changed since the import began: {objects}")).with_remedy(
        "run --abandon, drop the target database and start again. If you have only created an object, or changed \
         --match or --exclude, undo that or exclude the object, and resume",
    )
}
