//! Tables and rows as JSON, for change feeds. It needs only stored bytes, and no session.

use std::sync::Arc;

use bytes::Bytes;
use lc_sql_txn::{StorageId, Transaction};
use lc_sql_types::{
    EnumLabel, Environment, Error, Moment, Result, Style, Type, Value, Zone, decode_row, encode_row, identical,
    write_json,
};
use serde_json::json;

use super::{Column, ColumnId, Object, Schema, Table, encoding};

/// One version of a table.
pub struct FeedTable {
    /// Stays the same when the table is renamed or rewritten.
    pub oid: u32,
    /// The map of its rows.
    pub storage: StorageId,
    /// The name of its schema.
    pub namespace: String,
    /// Its own name.
    pub name: String,
    /// The oid of the primary key's index.
    pub key: Option<u32>,
    table: Arc<Table>,
    names: Names,
}

impl FeedTable {
    /// The permanent tables that have rows, without materialized views, among all stored descriptors of a database.
    pub fn all<'a>(descriptors: impl Iterator<Item = &'a Bytes>) -> Result<Vec<FeedTable>> {
        let mut schema = Schema::default();
        for encoded in descriptors.filter(|encoded| !encoded.is_empty()) {
            let object: Object = encoding::decode(encoded)?;
            // A feed finds objects only by their oids, so it needs no lookups.
            schema.objects.insert_mut(object.header().oid, (object, encoded.clone()));
        }
        let schema = Arc::new(schema);
        let permanent = schema.tables().filter(|it| schema.namespace(it.namespace).is_none_or(|it| !it.temporary));
        let tables =
            permanent.filter(|table| table.materialized.is_none() && !table.is_partitioned()).map(|table| FeedTable {
                oid: table.oid,
                storage: table.storage,
                // Only `public` exists without being stored.
                namespace: schema.namespace(table.namespace).map_or("public", |it| &it.name).to_owned(),
                name: table.name.clone(),
                key: table.primary_key().map(|index| index.oid),
                table: table.clone(),
                names: Names(schema.clone()),
            });
        Ok(tables.collect())
    }

    /// A JSON array that describes the columns.
    pub fn columns(&self) -> Result<String> {
        let describe = |Column { id, name, ty, typmod, missing, .. }: &Column| {
            let enum_type = self.names.0.enum_type(ty.base().oid());
            let type_name = if ty.definition().is_some() { ty.display(&self.names) } else { ty.format(*typmod) };
            let (name, type_name, is_key) = (json!(name), json!(type_name), self.is_key(*id));
            let mut text = format!(r#"{{"id":{id},"name":{name},"type":{type_name},"key":{is_key}"#);
            if let Some(enum_type) = enum_type {
                let labels = enum_type.labels.iter().zip(&enum_type.label_oids);
                let labels: Vec<_> = labels.map(|(label, oid)| json!({ "id": oid, "name": label.label })).collect();
                text.extend([r#","labels":"#, &json!(labels).to_string()]);
            }
            if !missing.is_null() {
                text.push_str(r#","initial":"#);
                write_json(missing, *ty, ",", &self.names, &mut text)?;
            }
            Ok(text + "}")
        };
        Ok(format!("[{}]", self.table.columns.iter().map(describe).collect::<Result<Vec<_>>>()?.join(",")))
    }

    /// A stored row, or only its primary key, as a JSON object. Values have the form that `to_json` gives them.
    pub fn to_json(&self, stored: &[u8], only_key: bool) -> Result<String> {
        let columns = || self.table.columns.iter().filter(|column| !only_key || self.is_key(column.id));
        let wanted: Vec<_> = columns().map(|column| u32::from(column.id)).zip(0..).collect();
        let missing: Vec<_> = columns().map(|column| column.missing.clone()).collect();
        let mut row = missing.clone();
        decode_row(stored, &wanted, &mut row, &|at| missing[at].clone())?;
        let mut text = String::from("{");
        for (at, (column, value)) in columns().zip(&row).enumerate() {
            text.extend([if at > 0 { "," } else { "" }, &json!(column.name).to_string(), ":"]);
            write_json(value, column.ty, ",", &self.names, &mut text)?;
        }
        Ok(text + "}")
    }

    fn is_key(&self, column: ColumnId) -> bool {
        self.table.key_columns().any(|key| key == column)
    }
}

impl Table {
    /// Gives change feeds the primary key that a row loses: by its deletion, or by an update to `new`. Call it before
    /// the write to `storage`.
    pub(crate) fn note_lost_key(
        &self,
        txn: &Transaction,
        (storage, id): (StorageId, u64),
        old: &[Value],
        new: Option<&[Value]>,
    ) -> Result<()> {
        let positions = || self.key_columns().map(|column| self.position(column));
        if new.is_some_and(|new| positions().all(|at| identical(&old[at], &new[at]))) {
            return Ok(());
        }
        let (mut key, mut encoded) = (positions().collect::<Vec<_>>(), Vec::new());
        key.sort_unstable();
        encode_row(key.into_iter().map(|at| (u32::from(self.columns[at].id), &old[at])), &mut encoded);
        txn.note_previous(storage, &id.to_be_bytes(), &encoded)
    }

    pub(crate) fn key_columns(&self) -> impl Iterator<Item = ColumnId> {
        self.primary_key().into_iter().flat_map(|index| &index.keys).filter_map(|key| key.column())
    }
}

/// The default settings, and the names in one schema. Only the output of values may use it.
struct Names(Arc<Schema>);

impl Environment for Names {
    fn time_zone(&self) -> Zone {
        Zone::utc()
    }

    fn style(&self) -> Style {
        Style::default()
    }

    fn unix_micros(&self, _: Moment) -> i64 {
        unreachable!("the output of a value reads no clock")
    }

    fn random(&self) -> u64 {
        unreachable!("the output of a value is not random")
    }

    fn check_interrupt(&self) -> Result<()> {
        Ok(())
    }

    fn enum_labels(&self, oid: u32) -> Result<Arc<[EnumLabel]>> {
        self.0.enum_type(oid).map(|it| it.labels.clone()).ok_or_else(encoding::corrupt)
    }

    fn object_oid(&self, _: Type, _: &str) -> Result<u32> {
        Err(Error::internal("a change feed parses no values"))
    }

    fn object_name(&self, _: Type, oid: u32) -> Result<Option<String>> {
        Ok(self.0.object(oid).map(|object| object.header().name.clone()))
    }
}
