//! Everything that a running statement can reach.

use std::sync::Arc;

use lc_sql_txn::{Format, Snapshot, Transaction};
use lc_sql_types::{EnumLabel, Environment, Fields, Moment, Result, Style, Type, Zone, error};

use crate::memory::Reservation;
use crate::schema::{Oid, Schema};
use crate::state::State;

pub(crate) struct Context<'a> {
    pub txn: &'a Transaction,
    /// The statement's snapshot. An execution keeps the one that it started with.
    pub snapshot: Snapshot,
    /// Replaced by DDL, and by a statement that finds a newer schema after locking its tables.
    pub schema: Arc<Schema>,
    pub session: &'a mut State,
}

/// The text of `regclass` and the other types that name an object. `system/names.rs` implements it.
pub(crate) trait ObjectNames {
    fn reg_input(&self, ty: Type, name: &str) -> Result<Oid>;
    /// `None` if no object has the oid.
    fn reg_output(&self, ty: Type, oid: Oid) -> Result<Option<String>>;
}

impl Context<'_> {
    /// Fails if the statement was cancelled or has timed out, or if its client is gone.
    pub fn check_interrupts(&self) -> Result<()> {
        self.session.check_interrupts()
    }

    /// Fails in a read-only transaction, unless the table or sequence is a temporary one of this session.
    pub fn check_read_write(&self, command: &str, relation: Oid) -> Result<()> {
        self.session.check_read_write(command).or_else(|error| {
            let namespace = self.schema.relation(relation).and_then(|it| self.schema.namespace(it.namespace()));
            if namespace.is_some_and(|it| self.session.temporary.as_ref() == Some(&it.name)) {
                Ok(())
            } else {
                Err(error)
            }
        })
    }

    /// A context whose snapshot and schema can change without affecting this one.
    pub fn fork(&mut self) -> Context<'_> {
        Context { txn: self.txn, snapshot: self.snapshot.clone(), schema: self.schema.clone(), session: self.session }
    }

    /// An empty reservation of the node's memory.
    pub fn reserve(&self) -> Reservation {
        Reservation::new(self.session.memory())
    }
}

impl Environment for Context<'_> {
    fn time_zone(&self) -> Zone {
        self.session.time_zone()
    }

    fn style(&self) -> Style {
        self.session.style()
    }

    fn setting(&self, name: &str) -> Option<&str> {
        self.session.settings.get(name).ok()
    }

    fn has_extension(&self, name: &str) -> bool {
        self.schema.extension(name).is_some()
    }

    fn has_md5_hashes(&self) -> Result<bool> {
        Ok(self.session.code.routes_by_md5 || self.txn.format()? < Format::Level16)
    }

    fn unix_micros(&self, moment: Moment) -> i64 {
        match moment {
            Moment::Transaction => self.session.transaction_micros,
            Moment::Statement => self.session.statement_micros,
            Moment::Clock => self.session.host.wall_micros(),
        }
    }

    fn random(&self) -> u64 {
        self.session.host.random()
    }

    fn seeded_random(&self) -> u64 {
        let Some((bits, next)) = self.session.seed.get().map(|seed| seed.draw()) else { return self.random() };
        self.session.seed.set(Some(next));
        bits
    }

    fn check_interrupt(&self) -> Result<()> {
        self.check_interrupts()
    }

    fn enum_labels(&self, oid: u32) -> Result<Arc<[EnumLabel]>> {
        let labels = self.schema.enum_type(oid).map(|descriptor| descriptor.labels.clone());
        labels.ok_or_else(|| error!(UNDEFINED_OBJECT, "type with OID {oid} does not exist"))
    }

    fn fields(&self, ty: Type) -> Result<Fields> {
        self.schema.fields(ty).ok_or_else(|| error!(WRONG_OBJECT_TYPE, "record type has not been registered"))
    }

    fn object_oid(&self, ty: Type, name: &str) -> Result<u32> {
        self.reg_input(ty, name)
    }

    fn object_name(&self, ty: Type, oid: u32) -> Result<Option<String>> {
        self.reg_output(ty, oid)
    }
}
