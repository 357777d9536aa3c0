//! Copies a session's state between the client's node and the primary. `docs/formats/sql-forwarding.md` has the format.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lc_sql_types::{Error, Result, Type};
use serde::{Deserialize, Serialize};

use super::prepared::Prepared;
use super::settings::Layers;
use super::{Session, Status};
use crate::sequence::SequenceValues;

/// With more changed statements, the next transfer has all of them.
const CHANGES_MAX: usize = 1000;

/// What the other copy of the session knows. The default is nothing.
#[derive(Default)]
pub(super) struct Transferred {
    settings: Option<Layers>,
    changed_statements: Option<BTreeSet<String>>,
}

impl Transferred {
    pub fn note_statement(&mut self, name: &str) {
        self.changed_statements.take_if(|names| names.insert(name.to_owned()) && names.len() > CHANGES_MAX);
    }
}

#[derive(Serialize, Deserialize)]
struct Changes {
    status: Status,
    chained: bool,
    began: i64,
    settings: Option<Layers>,
    sequences: SequenceValues,
    /// Whether `statements` replaces all others.
    complete: bool,
    statements: BTreeMap<String, Option<Source>>,
}

#[derive(Serialize, Deserialize)]
struct Source {
    text: Arc<str>,
    /// The oid of each base type, and whether the parameter is an array of it.
    parameters: Vec<(u32, bool)>,
    results: Vec<u32>,
    from_sql: bool,
}

impl Session {
    /// Whether the session has something on this node that cannot be transferred.
    pub fn is_pinned(&self) -> bool {
        self.has_local_transaction() || self.has_resources()
    }

    /// Whether the transaction may have writes, locks or a snapshot on this node.
    pub fn has_local_transaction(&self) -> bool {
        self.block.is_pinned
    }

    /// Whether the session has advisory locks, temporary tables or cursors that outlive transactions.
    pub fn has_resources(&self) -> bool {
        self.txn.has_session_locks() || self.state.temporary.is_some() || self.portals.values().any(|it| it.is_held)
    }

    /// The changes since the last export or import, or with `is_first` the whole state.
    pub fn export(&mut self, is_first: bool) -> Vec<u8> {
        if is_first {
            self.transferred = Transferred::default();
        }
        let changes = self.changes(usize::MAX);
        self.mark_transferred();
        changes
    }

    /// The changes that are stored with a commit. They leave out a long unnamed statement, which clients use only once.
    pub fn export_for_commit(&self) -> Vec<u8> {
        self.changes(1024)
    }

    fn changes(&self, unnamed_bytes_max: usize) -> Vec<u8> {
        let (state, changed) = (&self.state, self.transferred.changed_statements.as_ref());
        let source = |name: &String| {
            let it = state.prepared.get(name).filter(|it| !name.is_empty() || it.text.len() <= unnamed_bytes_max)?;
            let parameters = it.parameters.iter().map(|ty| (ty.base().oid(), ty.is_array())).collect();
            Some(Source { text: it.text.clone(), parameters, results: it.result_oids.clone(), from_sql: it.from_sql })
        };
        let names: Vec<_> = changed.map_or_else(|| state.prepared.keys().collect(), |names| names.iter().collect());
        let changes = Changes {
            status: self.block.status,
            chained: self.block.is_chained,
            began: state.transaction_micros,
            settings: Some(state.settings.layers())
                .filter(|it| Some(*it) != self.transferred.settings.as_ref())
                .cloned(),
            sequences: state.sequences.clone(),
            complete: changed.is_none(),
            statements: names.into_iter().map(|name| (name.clone(), source(name))).collect(),
        };
        serde_json::to_vec(&changes).expect("the keys are strings or numbers")
    }

    /// Continues from the other copy's export. This copy must not be pinned.
    pub fn import(&mut self, bytes: &[u8]) -> Result<()> {
        let changes: Changes = serde_json::from_slice(bytes)
            .map_err(|error| Error::internal(format!("invalid state of a session: {error}")))?;
        let settings = changes.settings.or(self.transferred.settings.take());
        self.rollback();
        (self.block.status, self.block.is_chained) = (changes.status, changes.chained);
        (self.state.transaction_micros, self.state.sequences) = (changes.began, changes.sequences);
        if let Some(layers) = settings.filter(|layers| layers != self.state.settings.layers()) {
            self.state.settings = layers.into();
            self.state.process.activity.lock().application_name = self.state.application_name();
        }
        if changes.complete {
            (self.state.prepared, self.state.prepared_bytes) = (BTreeMap::new(), 0);
        }
        for (name, source) in changes.statements {
            self.replace_statement(&name, source.map(Prepared::from));
        }
        self.mark_transferred();
        Ok(())
    }

    /// Continues from [`Session::export_for_commit`], after that commit has succeeded.
    pub fn import_committed(&mut self, bytes: &[u8]) -> Result<()> {
        self.import(bytes).map(|()| self.end_transaction(true))
    }

    fn mark_transferred(&mut self) {
        self.transferred = Transferred {
            settings: Some(self.state.settings.layers().clone()),
            changed_statements: Some(BTreeSet::new()),
        };
    }
}

impl From<Source> for Prepared {
    fn from(Source { text, parameters, results, from_sql }: Source) -> Prepared {
        let base = |oid| Type::from_oid(oid).unwrap_or(Type::enumeration(oid));
        let parameters =
            parameters.into_iter().map(|(oid, is_array)| if is_array { base(oid).array() } else { base(oid) });
        Prepared { text, parameters: parameters.collect(), from_sql, result_oids: results, parsed: None, planned: None }
    }
}
