//! Reads and writes the stored descriptors, and shares the decoded schema between sessions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use lc_sql_txn::{
    Direction, KeyRange, Partition, Partitions, Scan, SchemaVersion, Snapshot, StorageId, StoredMaps, Transaction,
};
use lc_sql_types::Result;
use parking_lot::Mutex;

use super::{Header, Namespace, Object, Oid, PUBLIC, REGIONS, Restrictions, Schema, encoding};
use crate::schema::Cluster;

/// The newest committed schema of a database that a session on this node has read.
#[derive(Default)]
pub struct SchemaCache(Mutex<Loaded>);

#[derive(Clone, Default)]
struct Loaded {
    version: Option<SchemaVersion>,
    schema: Arc<Schema>,
}

/// A session's access to the schema. Descriptors are ordinary rows, so transactions and savepoints cover them.
pub(crate) struct SchemaReader {
    shared: Arc<SchemaCache>,
    last: Loaded,
    /// A count of granted locks, and a version that was the latest after them.
    checked: Option<(u64, SchemaVersion)>,
    /// With the version of the catalogue that has them.
    restrictions: (u64, Restrictions),
    /// [`Cluster::losses`] at that version.
    losses: Vec<(Partition, u32)>,
}

impl SchemaReader {
    pub fn new(shared: Arc<SchemaCache>) -> Self {
        Self { shared, last: Loaded::default(), checked: None, restrictions: Default::default(), losses: Vec::new() }
    }

    /// The schema that the session has read or written last.
    pub fn last(&self) -> &Arc<Schema> {
        &self.last.schema
    }

    /// The names that the session's uncommitted DDL has given to relations.
    pub fn uncommitted_names(&self) -> BTreeSet<String> {
        if self.last.version.is_none_or(|version| version.own == 0) {
            return BTreeSet::new();
        }
        let (own, committed) = (self.last(), self.shared.0.lock().schema.clone());
        let names = own.objects.keys().filter_map(|oid| Some(own.relation(*oid)?.name()));
        names.filter(|name| !committed.has_relation_named(name)).map(str::to_owned).collect()
    }

    /// The schema that a snapshot sees.
    pub fn load(&mut self, txn: &Transaction, snapshot: &Snapshot) -> Result<Arc<Schema>> {
        let version = txn.schema_version(snapshot)?;
        if self.last.version == Some(version) {
            return Ok(self.last.schema.clone());
        }
        let shared = self.shared.0.lock().clone();
        if shared.version == Some(version) {
            self.last = shared;
            return Ok(self.restricted());
        }
        let committed = |loaded: &Loaded| loaded.version.map(|version| version.committed);
        let nearest = if committed(&shared) > committed(&self.last) { &shared } else { &self.last };
        self.last = Loaded { version: Some(version), schema: read(txn, snapshot, &nearest.schema)? };
        let mut shared = self.shared.0.lock();
        if version.own == 0 && committed(&shared) < committed(&self.last) {
            *shared = self.last.clone();
        }
        drop(shared);
        Ok(self.restricted())
    }

    /// Makes the last schema and later ones show the cluster's restrictions; without a cluster, only their own.
    pub fn follow(&mut self, cluster: Option<&dyn Cluster>) -> Arc<Schema> {
        let version = cluster.map_or(0, Cluster::version);
        if version == self.restrictions.0 {
            return self.last.schema.clone();
        }
        self.restrictions = (version, cluster.map(Cluster::restrictions).unwrap_or_default());
        self.losses = cluster.map(Cluster::losses).unwrap_or_default();
        self.restricted()
    }

    /// The partitions whose rows on this node come from a backup, and do not fit the last schema yet.
    pub fn unrecovered(&self) -> Partitions {
        let schema = &self.last.schema;
        let Some(regions) = schema.regions().filter(|_| !self.losses.is_empty()) else { return Partitions::NONE };
        let has_unchecked = regions.unchecked.iter().any(|oid| schema.table(*oid).is_some());
        self.losses.iter().filter(|loss| has_unchecked || !regions.losses.contains(loss)).map(|loss| loss.0).collect()
    }

    fn restricted(&mut self) -> Arc<Schema> {
        if let Some(regions) = self.last.schema.regions().and_then(|it| it.restricted_by(&self.restrictions.1)) {
            Arc::make_mut(&mut self.last.schema).objects.insert(REGIONS, regions.into());
        }
        self.last.schema.clone()
    }

    /// The schema with all committed changes, at any isolation level. Use it after taking a lock.
    pub fn latest(&mut self, txn: &Transaction) -> Result<Arc<Schema>> {
        if self.last.version == Some(txn.schema_version(&Snapshot::latest())?) {
            return Ok(self.last.schema.clone());
        }
        self.load(txn, &txn.current()?)
    }

    /// Like `latest`, but asks the storage only once after each new lock: nobody else changes a locked object.
    pub fn since_last_lock(&mut self, txn: &Transaction, snapshot: &Snapshot) -> Result<Arc<Schema>> {
        let is_checked = self.checked == self.last.version.map(|version| (txn.object_grants(), version));
        let own = txn.schema_version(&txn.refreshed(snapshot))?.own;
        if !is_checked || self.last.version.is_none_or(|version| version.own != own) {
            self.latest(txn)?;
            self.checked = self.last.version.map(|version| (txn.object_grants(), version));
        }
        Ok(self.last.schema.clone())
    }

    /// Stores or removes an object that the transaction has locked or created, and brings `schema` up to date.
    pub fn write(
        &mut self,
        txn: &Transaction,
        schema: &mut Arc<Schema>,
        oid: Oid,
        object: Option<Object>,
    ) -> Result<()> {
        *schema = self.latest(txn)?;
        if let Some(old) = schema.encoded.get(&oid) {
            txn.note_previous(StorageId::SCHEMA, &oid.to_be_bytes(), old)?;
        }
        let encoded = object.as_ref().map(|object| encoding::encode_for(txn, object)).transpose()?;
        let object = object.zip(encoded.map(Bytes::from));
        match &object {
            Some((_, encoded)) => txn.put(StorageId::SCHEMA, &oid.to_be_bytes(), encoded)?,
            None if oid == PUBLIC => txn.put(StorageId::SCHEMA, &oid.to_be_bytes(), &[])?,
            None => txn.remove(StorageId::SCHEMA, &oid.to_be_bytes())?,
        }
        let own = txn.schema_version(&Snapshot::latest())?.own;
        // Without our second reference, further changes of the transaction need no copy.
        let version = std::mem::take(&mut self.last).version.map(|version| SchemaVersion { own, ..version });
        Arc::make_mut(schema).set(oid, object);
        self.last = Loaded { version, schema: schema.clone() };
        Ok(())
    }
}

/// Reads all descriptors, but decodes only those that differ from `known`.
fn read(txn: &Transaction, snapshot: &Snapshot, known: &Arc<Schema>) -> Result<Arc<Schema>> {
    let mut changed = BTreeMap::new();
    let mut unseen = known.encoded.iter().peekable();
    let mut scan = Scan::new(snapshot, StorageId::SCHEMA, KeyRange::all(), Direction::Forward);
    while let Some((key, encoded)) = scan.next(txn)? {
        let oid = Oid::from_be_bytes(key.try_into().map_err(|_| encoding::corrupt())?);
        while let Some((dropped, _)) = unseen.next_if(|(other, _)| **other < oid) {
            changed.insert(*dropped, Bytes::new());
        }
        if unseen.next_if(|(other, _)| **other == oid).map_or(&[][..], |(_, known)| known) != encoded {
            changed.insert(oid, Bytes::copy_from_slice(encoded));
        }
    }
    changed.extend(unseen.map(|(dropped, _)| (*dropped, Bytes::new())));
    if txn.get(snapshot, StorageId::SCHEMA, &PUBLIC.to_be_bytes())?.is_none() {
        changed.insert(PUBLIC, encoding::encode(&initial_public()).into());
    }
    let mut schema = known.clone();
    for (oid, encoded) in changed.into_iter().filter(|(oid, encoded)| known.encoded.get(oid) != Some(encoded)) {
        let object = if encoded.is_empty() { None } else { Some((encoding::decode(&encoded)?, encoded)) };
        Arc::make_mut(&mut schema).set(oid, object);
    }
    Ok(schema)
}

impl Schema {
    /// The schema that a backup has.
    pub fn stored(maps: &dyn StoredMaps) -> Result<Schema> {
        let mut schema = Schema::default().with([initial_public()]);
        maps.for_each(StorageId::SCHEMA, &mut |key, encoded| {
            let oid = Oid::from_be_bytes(key.try_into().map_err(|_| encoding::corrupt())?);
            let object = (!encoded.is_empty()).then(|| encoding::decode(encoded)).transpose()?;
            schema.set(oid, object.map(|object| (object, Bytes::new())));
            Ok(())
        })?;
        Ok(schema)
    }

    /// A copy with more or other objects, which only serves to look names up.
    pub fn with(&self, objects: impl IntoIterator<Item = Object>) -> Schema {
        let mut schema = self.clone();
        objects.into_iter().for_each(|object| schema.set(object.header().oid, Some((object, Bytes::new()))));
        schema
    }
}

/// A new database stores nothing, but has this namespace.
fn initial_public() -> Object {
    let comment = Some("standard public schema".to_owned());
    let header = Header {
        oid: PUBLIC,
        namespace: 0,
        name: "public".into(),
        owner: "pg_database_owner".into(),
        grant_id: 0,
        owner_key: 0,
        created_ms: 0,
        comment,
    };
    Namespace { header, temporary: false }.into()
}
