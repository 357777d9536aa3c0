//! Reads and writes the stored descriptors, and shares the decoded schema between sessions.
//!
//! A new version is made from a known one. Only the descriptors that commits or the own transaction have written since are
//! read, unless those are unknown. docs/internals/sql.md has the reasons.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use lc_sql_txn::{
    Direction, KeyRange, Partition, Partitions, Scan, SchemaCommit, SchemaVersion, Snapshot, StorageId, StoredMaps,
    Transaction,
};
use lc_sql_types::Result;
use parking_lot::Mutex;

use super::{Header, Namespace, Object, Oid, PUBLIC, REGIONS, Restrictions, Schema, encoding};
use crate::schema::Cluster;

static EMPTY: LazyLock<Arc<Schema>> = LazyLock::new(Arc::default);

/// The newest committed schema of a database that a session on this node has read.
#[derive(Default)]
pub struct SchemaCache(Mutex<Loaded>);

#[derive(Clone, Default)]
struct Loaded {
    version: Option<SchemaVersion>,
    commit: Option<SchemaCommit>,
    schema: Arc<Schema>,
}

/// A session's access to the schema. Descriptors are ordinary rows, so transactions and savepoints cover them.
pub(crate) struct SchemaReader {
    shared: Arc<SchemaCache>,
    last: Loaded,
    /// The own writes that `last` shows, in order. Each has the `own` of the version that it has made.
    own_writes: Vec<(u64, Oid)>,
    /// A count of granted locks, and a version that was the latest after them.
    checked: Option<(u64, SchemaVersion)>,
    /// With the version of the catalogue that has them.
    restrictions: (u64, Restrictions),
    /// [`Cluster::losses`] at that version.
    losses: Vec<(Partition, u32)>,
}

impl Loaded {
    fn committed(&self) -> Option<u64> {
        self.version.map(|version| version.committed)
    }

    /// The objects that the commits between this version and another one have written; `None` if they are unknown.
    fn committed_changes(&self, txn: &Transaction, other: &Loaded) -> Result<Option<Vec<Oid>>> {
        if self.committed() == other.committed() {
            return Ok(Some(Vec::new()));
        }
        // Another version with the same last commit has changed without one, for example by a repair of this node.
        let Some((own, other)) = self.commit.zip(other.commit).filter(|(own, other)| own != other) else {
            return Ok(None);
        };
        txn.schema_changes(own, other)?.map(|keys| keys.iter().map(|key| oid_of(key)).collect()).transpose()
    }
}

impl SchemaReader {
    pub fn new(shared: Arc<SchemaCache>) -> Self {
        let (last, own_writes, restrictions, losses) = Default::default();
        Self { shared, last, own_writes, checked: None, restrictions, losses }
    }

    /// The schema that the session has read or written last, or else the newest one on this node.
    pub fn last(&self) -> Arc<Schema> {
        if self.last.version.is_some() { self.last.schema.clone() } else { self.shared.0.lock().schema.clone() }
    }

    /// Shares the schema that the session has just committed, so that no other session has to decode it. With regions,
    /// that could wait for the DDL of other sessions.
    pub fn share_commit(&mut self, txn: &Transaction) {
        if !self.own_writes.is_empty() && self.last.schema.regions().is_none() && self.latest(txn).is_err() {
            // The commit has succeeded, and the next statement reads the schema again.
            txn.take_primary_fault();
        }
    }

    /// Lets go of the last schema, so that an idle session keeps no descriptors that others have replaced. One with the
    /// session's own DDL or restrictions stays, because the shared schema may lack those.
    pub fn release(&mut self) {
        if self.own_writes.is_empty() && self.last.version.is_some() && self.last.schema.regions().is_none() {
            self.last = Loaded { version: None, commit: None, schema: EMPTY.clone() };
        }
    }

    /// The names that the session's uncommitted DDL has given to relations.
    pub fn uncommitted_names(&self) -> BTreeSet<String> {
        let (own, committed) = (&self.last.schema, self.shared.0.lock().schema.clone());
        let names = self.own_writes.iter().filter_map(|(_, oid)| Some(own.relation(*oid)?.name()));
        names.filter(|name| !committed.has_relation_named(name)).map(str::to_owned).collect()
    }

    /// The schema that a snapshot sees.
    pub fn load(&mut self, txn: &Transaction, snapshot: &Snapshot) -> Result<Arc<Schema>> {
        let snapshot = &txn.with_fixed_schema(snapshot)?;
        let version = txn.schema_version(snapshot)?;
        if self.last.version == Some(version) {
            return Ok(self.last.schema.clone());
        }
        let shared = self.shared.0.lock().clone();
        if shared.version == Some(version) {
            (self.last, self.own_writes) = (shared, Vec::new());
            return Ok(self.restricted());
        }
        self.advance(txn, snapshot, shared)?;
        if version.own == 0 {
            let mut shared = self.shared.0.lock();
            if shared.version == Some(version) {
                // Another session was quicker.
                self.last = shared.clone();
            } else if shared.committed() < self.last.committed() {
                *shared = self.last.clone();
            }
        }
        Ok(self.restricted())
    }

    /// Makes a snapshot's schema from the session's last one, or from the shared one if that is nearer.
    fn advance(&mut self, txn: &Transaction, snapshot: &Snapshot, shared: Loaded) -> Result<()> {
        let kept = self.own_writes.partition_point(|(own, _)| txn.shows_own_schema_write(snapshot, *own));
        let added = own_writes(txn, snapshot, self.own_writes[..kept].last().map_or(0, |(own, _)| *own))?;
        let (known, undone) = match kept == 0 && shared.committed() > self.last.committed() {
            true => (&shared, &[][..]),
            false => (&self.last, &self.own_writes[kept..]),
        };
        let mut next = Loaded { version: Some(txn.schema_version(snapshot)?), ..known.clone() };
        if next.committed() != known.committed() {
            next.commit = txn.schema_commit(snapshot)?;
        }
        let changed = match known.committed_changes(txn, &next)? {
            Some(oids) => read_some(txn, snapshot, undone.iter().chain(&added).map(|it| it.1).chain(oids).collect())?,
            None => read_all(txn, snapshot, &known.schema)?,
        };
        for (oid, encoded) in changed {
            if known.schema.encoded(oid).map_or(&[][..], |known| known) != encoded {
                let object = if encoded.is_empty() { None } else { Some((encoding::decode(&encoded)?, encoded)) };
                Arc::make_mut(&mut next.schema).set(oid, object);
            }
        }
        self.last = next;
        self.own_writes.truncate(kept);
        self.own_writes.extend(added);
        Ok(())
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
            let stored = self.last.schema.encoded(REGIONS).cloned().unwrap_or_default();
            Arc::make_mut(&mut self.last.schema).set(REGIONS, Some((regions.into(), stored)));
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
        if let Some(old) = schema.encoded(oid) {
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
        // Without our second reference, further changes of the transaction copy nothing.
        let Loaded { version, commit, .. } = std::mem::take(&mut self.last);
        Arc::make_mut(schema).set(oid, object);
        let version = version.map(|version| SchemaVersion { own, ..version });
        self.last = Loaded { version, commit, schema: schema.clone() };
        self.own_writes.push((own, oid));
        Ok(())
    }
}

/// The objects that the transaction has written since its schema had this [`SchemaVersion::own`].
pub(crate) fn written_since(txn: &Transaction, own: u64) -> Result<BTreeSet<Oid>> {
    Ok(own_writes(txn, &Snapshot::latest(), own)?.into_iter().map(|(_, oid)| oid).collect())
}

fn own_writes(txn: &Transaction, snapshot: &Snapshot, after: u64) -> Result<Vec<(u64, Oid)>> {
    txn.own_schema_writes(snapshot, after).into_iter().map(|(own, key)| Ok((own, oid_of(&key)?))).collect()
}

fn oid_of(key: &[u8]) -> Result<Oid> {
    key.try_into().map(Oid::from_be_bytes).map_err(|_| encoding::corrupt())
}

/// The stored forms of some objects. That of a missing one is empty.
fn read_some(txn: &Transaction, snapshot: &Snapshot, oids: BTreeSet<Oid>) -> Result<BTreeMap<Oid, Bytes>> {
    let read = |oid: Oid| match txn.get(snapshot, StorageId::SCHEMA, &oid.to_be_bytes())? {
        // The value may be a slice of a large block.
        Some(encoded) => Ok((oid, Bytes::copy_from_slice(&encoded))),
        None if oid == PUBLIC => Ok((oid, encoding::encode(&initial_public()).into())),
        None => Ok((oid, Bytes::new())),
    };
    oids.into_iter().map(read).collect()
}

/// Reads all descriptors, and returns the stored forms that may differ from those of `known`.
fn read_all(txn: &Transaction, snapshot: &Snapshot, known: &Schema) -> Result<BTreeMap<Oid, Bytes>> {
    let mut changed = BTreeMap::new();
    let mut unseen = known.objects.iter().peekable();
    let mut scan = Scan::new(snapshot, StorageId::SCHEMA, KeyRange::all(), Direction::Forward);
    while let Some((key, encoded)) = scan.next(txn)? {
        let oid = oid_of(key)?;
        while let Some((dropped, _)) = unseen.next_if(|(other, _)| **other < oid) {
            changed.insert(*dropped, Bytes::new());
        }
        if unseen.next_if(|(other, _)| **other == oid).map_or(&[][..], |(_, (_, known))| known) != encoded {
            changed.insert(oid, Bytes::copy_from_slice(encoded));
        }
    }
    changed.extend(unseen.map(|(dropped, _)| (*dropped, Bytes::new())));
    changed.extend(read_some(txn, snapshot, [PUBLIC].into())?);
    Ok(changed)
}

impl Schema {
    /// The schema that a backup has.
    pub fn stored(maps: &dyn StoredMaps) -> Result<Schema> {
        let mut schema = Schema::default().with([initial_public()]);
        maps.for_each(StorageId::SCHEMA, &mut |key, encoded| {
            let oid = oid_of(key)?;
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
