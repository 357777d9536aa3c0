//! `CREATE DATABASE … TEMPLATE`. It is a restore that reads a snapshot of the running database instead of an archive.

use std::collections::BTreeMap;

use lc_sql_txn::{Direction, Format, KeyRange, Partition, Scan, SequenceState, Snapshot, StorageId, StoredMaps, Visit};
use lc_sql_types::{Error, Result, bail};

use super::Session;
use crate::state::{DatabaseChange, DatabaseInfo, DatabaseLocale, IS_RESTORING, Past};

struct Template {
    session: Session,
    snapshot: Snapshot,
}

impl StoredMaps for Template {
    fn for_each(&self, storage: StorageId, visit: &mut Visit<'_>) -> Result<()> {
        let mut scan = Scan::new(&self.snapshot, storage, KeyRange::all(), Direction::Forward);
        while let Some((key, value)) = scan.next(&self.session.txn)? {
            visit(key, value)?;
        }
        Ok(())
    }

    fn position_of(&self, sequence: StorageId, reserved: SequenceState) -> Result<SequenceState> {
        let txn = &self.session.txn;
        Ok(if txn.is_primary() { txn.sequence_state(sequence)?.unwrap_or(reserved) } else { reserved })
    }
}

impl Session {
    /// The session's database, with all commits so far.
    pub fn into_template(mut self, database: DatabaseInfo) -> Result<Past> {
        self.begin_request();
        if self.regional_scope()?.is_some() {
            return Err(Error::unsupported("a template with regions").with_hint("Use RESTORE DATABASE ... INTO."));
        }
        let snapshot = self.txn.snapshot_at_any_node()?;
        Ok(Past {
            database,
            time_ms: 0,
            maps: Box::new(Template { session: self, snapshot }),
            stored: Partition::MAIN.into(),
            restrictions: Default::default(),
            later_restriction: Box::new(|_| None),
            is_complete: true,
        })
    }

    /// The copy has the template's objects, privileges on them and locale, but neither its owner nor its settings.
    pub(super) fn copy_template(
        &self,
        name: &str,
        mut template: DatabaseInfo,
        owner: Option<String>,
        locale: &BTreeMap<String, String>,
    ) -> Result<()> {
        self.txn.require_format(Format::Level15, "a template database")?;
        let settings = DatabaseLocale::take(&mut template.settings);
        if !locale.is_empty() && *locale != settings {
            bail!(INVALID_PARAMETER_VALUE, "the new locale differs from that of the template database");
        }
        let closed = settings.clone().into_iter().chain([(IS_RESTORING.to_owned(), "on".to_owned())]).collect();
        let contents = DatabaseChange::Restore { source: template.name, time_ms: None };
        let creation = DatabaseChange::CreateWith { owner, settings: closed };
        self.create_filled(name, creation, vec![contents], DatabaseChange::Settings(settings))
    }
}
