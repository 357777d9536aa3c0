//! Reads global copies: for clients outside a table's placement, and to compare them with their records.

use std::collections::BTreeMap;

use bytes::Bytes;
use lc_crdt::Kind;
use lc_policy::{Placement, Table, global_copy_key};

use super::View;
use crate::arguments::Args;
use crate::crossing::named_fields;
use crate::{Command, Error, Reply, Run};

/// The field of a copy that holds its record's type. No global field has an empty name.
pub(crate) const TYPE_FIELD: &[u8] = b"";

/// The content of a global copy.
#[derive(PartialEq, Eq, Default)]
pub(crate) struct GlobalCopy {
    pub fields: BTreeMap<Bytes, Bytes>,
    pub expires_ms: Option<u64>,
}

impl View<'_> {
    pub(crate) fn stored_copy(&self, key: &[u8]) -> Result<Option<GlobalCopy>, Error> {
        let copy = global_copy_key(key);
        let Some(head) = self.head(&copy)? else { return Ok(None) };
        Ok(Some(GlobalCopy { fields: self.pairs(&copy)?.into_iter().collect(), expires_ms: head.expires_ms() }))
    }

    /// The copy that a key of `table` should have.
    pub(crate) fn wanted_copy(&self, table: &Table, key: &[u8]) -> Result<Option<GlobalCopy>, Error> {
        let Some(head) = self.head(key)?.filter(|_| table.has_global_copy(key)) else { return Ok(None) };
        let kind = head.kind().unwrap_or(Kind::String);
        let mut fields = BTreeMap::from([(Bytes::from_static(TYPE_FIELD), Bytes::from_static(kind.name().as_bytes()))]);
        for field in table.policy.residency.global_fields.iter().filter(|_| kind == Kind::Hash) {
            let value = self.element_text(key, Kind::Hash, field.as_bytes())?;
            fields.extend(value.map(|value| (Bytes::from(field.clone()), value)));
        }
        Ok(Some(GlobalCopy { fields, expires_ms: head.expires_ms() }))
    }

    /// Whether the global copy of a key of `table` differs from the record, or exists although it should not.
    pub fn has_stale_copy(&self, table: &Table, key: &[u8]) -> Result<bool, Error> {
        // A record is hidden while a large value is copied into it, and so is its global copy.
        let is_hidden = self.stored_head(key)?.is_some_and(|head| head.is_hidden());
        Ok(!is_hidden && self.stored_copy(key)? != self.wanted_copy(table, key)?)
    }

    /// Whether `region` has recorded that its copies of `table` follow the table's present dials.
    pub fn has_finished_copies(&self, table: &Table, region: &str) -> Result<bool, Error> {
        Ok(self.field(&table.copy_status_key(), region.as_bytes())? == copy_status(table))
    }

    /// Answers a read of one key's global data from its copy. `None` while some region of the table may have records
    /// whose fields are not copied yet: the copy would show them as missing.
    pub(crate) fn read_copy(&self, table: &Table, command: &Command, args: Args<'_>) -> Result<Option<Reply>, Error> {
        let (Run::Read(run), Placement::Regions(regions)) = (command.run, &table.policy.placement) else {
            return Ok(None);
        };
        let (fields, status_key) = (named_fields(command, args).unwrap_or_default(), table.copy_status_key());
        for region in regions {
            let Some(status) = self.field(&status_key, region.as_bytes())? else { return Ok(None) };
            let mut words = status.split(|byte| *byte == b',');
            let covers_key = words.next() == Some(ANY_KEYS.as_bytes()) || table.has_opaque_id(args[0]);
            if !covers_key || !fields.iter().all(|field| words.clone().any(|word| word == *field)) {
                return Ok(None);
            }
        }
        let copy = global_copy_key(args[0]);
        let kind = self.field(&copy, TYPE_FIELD)?;
        if command.name == "type" {
            let mut names = Kind::COLLECTIONS.into_iter().chain([Kind::String]).map(Kind::name);
            let name = names.find(|name| kind.as_deref() == Some(name.as_bytes()));
            return Ok(Some(Reply::Word(name.unwrap_or("none"))));
        }
        if !fields.is_empty() && kind.is_some_and(|kind| kind != Kind::Hash.name()) {
            return Err(Error::WrongType);
        }
        run(self, &[&[copy.as_slice()], &args[1..]].concat()).map(Some)
    }
}

/// A region's entry in [`Table::copy_status_key`] once it has copied all records: the `key_names` dial and the fields,
/// separated by commas. `None` if the table has no global fields.
pub(crate) fn copy_status(table: &Table) -> Option<Bytes> {
    let residency = &table.policy.residency;
    let keys = if residency.allows_any_keys { ANY_KEYS } else { "opaque" };
    (!residency.global_fields.is_empty()).then(|| format!("{keys},{}", residency.global_fields.join(",")).into())
}

const ANY_KEYS: &str = "any";
