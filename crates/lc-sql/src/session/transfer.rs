//! Copies a session's state between the client's node and the primary. `docs/formats/sql-forwarding.md` has the format.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lc_sql_types::{Error, Result, Type};
use serde::{Deserialize, Serialize};

use super::block::Staleness;
use super::residency::Reported;
use super::{Border, Role, Session, Status};
use crate::state::settings::Layers;
use crate::state::{Prepared, Seed, SequenceValues};

/// With more changed statements, the next transfer has all of them.
const CHANGES_MAX: usize = 1000;

/// What the other copy of the session knows. The default is nothing.
#[derive(Default)]
pub(super) struct Transferred {
    settings: Option<Layers>,
    changed_statements: Option<BTreeSet<String>>,
    /// Whether a statement with a password has been parsed since the last transfer.
    pub has_new_password: bool,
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
    #[serde(default, skip_serializing_if = "Option::is_none")]
    staleness: Option<Staleness>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    savepoints: Vec<(String, Layers)>,
    /// The relations on which the sender must not get statements.
    #[serde(default, skip_serializing_if = "Reported::is_empty")]
    relations: Reported,
    settings: Option<Layers>,
    sequences: SequenceValues,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    seed: Option<Seed>,
    /// Whether `statements` replaces all others.
    complete: bool,
    statements: BTreeMap<String, Option<Source>>,
}

#[derive(Serialize, Deserialize)]
struct Source {
    /// `None` if only the client's node may have it.
    text: Option<Arc<str>>,
    /// The oid of each base type, and whether the parameter is an array of it.
    parameters: Vec<(u32, bool)>,
    results: Vec<u32>,
    from_sql: bool,
}

impl Changes {
    fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("the keys are strings or numbers")
    }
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

    /// After a fault of a primary: whether that was the one with those resources.
    pub fn has_lost_resources(&self) -> bool {
        self.routing.regions.is_none() || !self.txn.is_primary() || self.txn.has_lost_session_locks()
    }

    /// The changes since the last export or import, or with `is_first` the whole state.
    pub fn export(&mut self, is_first: bool, border: Option<&Border>) -> Vec<u8> {
        if is_first {
            self.transferred = Transferred::default();
        }
        let mut changes = Changes { relations: self.relations_to_report(), ..self.changes(usize::MAX) };
        for source in changes.statements.values_mut().flatten() {
            source.text.take_if(|text| border.is_some_and(|border| border.check_prepared(&self.state, text).is_err()));
        }
        self.mark_transferred();
        changes.encode()
    }

    /// The changes that are stored with a commit. They leave out a long unnamed statement, which clients use only once.
    /// `None` if they may have a statement with a password.
    pub fn export_for_commit(&self) -> Option<Vec<u8>> {
        let Transferred { changed_statements, has_new_password, .. } = &self.transferred;
        (changed_statements.is_some() && !has_new_password).then(|| self.changes(1024).encode())
    }

    fn changes(&self, unnamed_bytes_max: usize) -> Changes {
        let (state, changed) = (&self.state, self.transferred.changed_statements.as_ref());
        let source = |name: &String| {
            let it = state.prepared.get(name).filter(|it| !name.is_empty() || it.text.len() <= unnamed_bytes_max)?;
            let parameters = it.parameters.iter().map(|ty| (ty.code(), ty.is_array())).collect();
            let text = (!it.is_withheld).then(|| it.text.clone());
            Some(Source { text, parameters, results: it.result_oids.clone(), from_sql: it.from_sql })
        };
        let names: Vec<_> = changed.map_or_else(|| state.prepared.keys().collect(), |names| names.iter().collect());
        Changes {
            status: self.block.status,
            chained: self.block.is_chained,
            began: state.transaction_micros,
            staleness: self.block.staleness,
            savepoints: self.block.movable_savepoints(),
            relations: Reported::default(),
            settings: Some(state.settings.layers())
                .filter(|it| Some(*it) != self.transferred.settings.as_ref())
                .cloned(),
            sequences: state.sequences.clone(),
            seed: state.seed.get(),
            complete: changed.is_none(),
            statements: names.into_iter().map(|name| (name.clone(), source(name))).collect(),
        }
    }

    /// Continues from the other copy's export. This copy must not be pinned.
    pub fn import(&mut self, bytes: &[u8]) -> Result<()> {
        let changes: Changes = serde_json::from_slice(bytes)
            .map_err(|error| Error::internal(format!("invalid state of a session: {error}")))?;
        let settings = changes.settings.or(self.transferred.settings.take());
        self.rollback();
        (self.block.status, self.block.is_chained) = (changes.status, changes.chained);
        (self.state.transaction_micros, self.state.sequences) = (changes.began, changes.sequences);
        self.state.seed.set(changes.seed.or(self.state.seed.get()));
        if let Some(layers) = settings.filter(|layers| layers != self.state.settings.layers()) {
            self.state.settings = layers.into();
            self.state.process.activity.lock().application_name = self.state.application_name();
        }
        (self.block.staleness, self.residency.reported) = (changes.staleness, changes.relations);
        changes.savepoints.into_iter().for_each(|(name, settings)| self.push_savepoint(name, settings));
        self.routing.is_home_given = true;
        let mut statements = changes.statements;
        if changes.complete {
            self.state.prepared.keys().for_each(|name| _ = statements.entry(name.clone()).or_default());
        }
        for (name, source) in statements {
            if self.routing.role != Role::Client || source.as_ref().is_none_or(|it| it.text.is_some()) {
                self.replace_statement(&name, source.map(Prepared::from));
            }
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
            has_new_password: false,
        };
    }
}

impl From<Source> for Prepared {
    fn from(Source { text, parameters, results, from_sql }: Source) -> Prepared {
        let parameters =
            parameters.into_iter().map(|(code, is_array)| Type::from_code(code, is_array).unwrap_or(Type::UNKNOWN));
        let (is_withheld, text) = (text.is_none(), text.unwrap_or_default());
        Prepared { text, parameters: parameters.collect(), from_sql, is_withheld, result_oids: results, parsed: None }
    }
}
