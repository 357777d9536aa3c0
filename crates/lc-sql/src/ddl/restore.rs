//! Creates objects as the archive has them: `selection.rs` chooses and checks them, and this file copies them.
//!
//! The copies get new oids, storage and row ids, and their indexes are built again. So it does not matter what the
//! database has used since, or whether it is the same one.

mod renumbering;
mod selection;

use std::collections::BTreeMap;
use std::sync::Arc;

use lc_sql_txn::Partition;
use lc_sql_types::{Result, error};

use self::renumbering::Renumbering;
pub(crate) use self::selection::{Selection, claim_name};
use super::{RegionPlan, locality, lookup, placement};
use crate::access;
use crate::context::Context;
use crate::grants::copy_grants;
use crate::schema::{Locality, Object, PUBLIC, Schema, Table, ZoneConfig};
use crate::state::{Past, State, Use};
use crate::table::{RowCopy, build_index, copy_partition, rules, validate_constraint};

/// A database at the restored time.
pub(crate) struct Restore {
    past: Past,
    old: Arc<Schema>,
}

/// Creates the partition for a zone configuration.
pub(crate) fn place_zone(cx: &mut Context, zone: &ZoneConfig) -> Result<()> {
    RegionPlan::with_zone(cx, zone)?.place(cx)
}

impl Restore {
    /// Without a time, it reads a template.
    pub fn open(session: &State, database: &str, time_ms: Option<u64>) -> Result<Restore> {
        let past = match time_ms {
            Some(time_ms) => session.host.past(database, time_ms, &|| session.check_interrupts())?,
            None => session.host.template(database)?,
        };
        Ok(Restore { old: Arc::new(Schema::stored(&*past.maps)?), past })
    }

    pub fn copy(&self, cx: &mut Context, selection: Selection) -> Result<()> {
        let renumbering = Renumbering::new(cx, &selection)?;
        let (positions, mut tables) = (self.past.maps.sequences()?, Vec::new());
        if selection.drops_public {
            cx.session.schemas.write(cx.txn, &mut cx.schema, PUBLIC, None)?;
        }
        for old in &selection.objects {
            let mut new = renumbering.copy_of(cx, old)?;
            match (old, &mut new) {
                (Object::Sequence(old), Object::Sequence(new)) => {
                    positions.get(&old.storage).into_iter().try_for_each(|it| cx.txn.set_sequence(new.storage, *it))?
                }
                (Object::Table(old), Object::Table(new)) => {
                    renumbering.change_bound(&self.old, &cx.schema, old, Arc::make_mut(new));
                    place(cx, Arc::make_mut(new))?;
                    tables.push((&**old, Table::clone(new)));
                }
                _ => {}
            }
            store(cx, new)?;
        }
        placement::check_definitions(&cx.schema)?;
        self.fill(cx, &tables, &renumbering)?;
        tables.into_iter().try_for_each(|(_, table)| finish(cx, table))?;
        // Each partition may come from another archive.
        for table in cx.schema.clone().tables().filter(|it| self.old.regions().is_some() && renumbering.is_copy(it.oid))
        {
            let mut keys = table.foreign_keys().filter(|(constraint, _)| constraint.validated);
            keys.try_for_each(|(constraint, _)| validate_constraint(cx, table, constraint))?;
        }
        copy_grants(cx, &self.past.database, |id| {
            selection.grant_ids.as_ref().map_or(Some(id), |ids| ids.get(&id).copied())
        })
    }

    fn fill(&self, cx: &mut Context, tables: &[(&Table, Table)], renumbering: &Renumbering) -> Result<()> {
        let mut copies = BTreeMap::<Partition, Vec<RowCopy>>::new();
        for (from, into) in tables {
            let numbers = renumbering.values(&self.old, &cx.schema, from);
            for source in from.partitions.iter() {
                let target = self.target_of(&cx.schema, from, source)?.or(into.partitions.first());
                let copy = RowCopy { from: Table::clone(from), source, into: into.clone(), numbers: numbers.clone() };
                copies.entry(target.unwrap_or(Partition::MAIN)).or_default().push(copy);
            }
        }
        let mut is_complete = true;
        cx.session.attempt = Default::default();
        for (target, copies) in copies {
            is_complete &= copy_partition(cx, &self.past, target, copies)?;
        }
        if !is_complete {
            let warning = error!(WARNING, "the archive may lack the last writes before that time");
            cx.session.warning(warning.with_hint("`lightcone restore-points` shows until when it is complete."));
        }
        Ok(())
    }

    /// The partition that has a table's rows of `source` in `schema`. `None` for a zone configuration.
    fn target_of(&self, schema: &Schema, table: &Table, source: Partition) -> Result<Option<Partition>> {
        let region = match (&table.locality, self.old.regions()) {
            (Locality::Zone(_), _) => return Ok(None),
            (Locality::Region(_) | Locality::ByRow(_), Some(old)) => old.home_of(source),
            _ => return Ok(Some(source)),
        };
        let found = schema.regions().and_then(|regions| regions.partition_of(region));
        found.map(Some).ok_or_else(|| {
            error!(
                UNDEFINED_OBJECT,
                "table \"{}\" had rows in region \"{region}\", which the database lacks", table.name
            )
            .with_hint("Add the region, or use RESTORE DATABASE.")
        })
    }
}

/// Gives a new table the partitions that its locality has in this database.
fn place(cx: &mut Context, table: &mut Table) -> Result<()> {
    if let Locality::Zone(zone) = &table.locality {
        let plan = RegionPlan::with_zone(cx, zone)?;
        plan.place(cx).and_then(|()| plan.store(cx))?;
    }
    match table.locality.clone() {
        Locality::Primary => Ok(()),
        other => locality::assign(cx, table, other),
    }
}

/// Unlike other new objects, a copy gets no default privileges.
fn store(cx: &mut Context, object: Object) -> Result<()> {
    cx.check_interrupts()?;
    cx.session.schemas.write(cx.txn, &mut cx.schema, object.header().oid, Some(object))
}

/// Builds the indexes of a filled table, and checks that its expressions are valid here.
fn finish(cx: &mut Context, mut table: Table) -> Result<()> {
    access::note(cx, &table, table.partitions, Use::Write);
    for at in 0..table.indexes.len() {
        let mut index = table.indexes[at].clone();
        build_index(cx, &table, &mut index)?;
        table.indexes[at] = index;
    }
    let oid = table.oid;
    store(cx, table.into())?;
    let stored = Arc::new(lookup::table(cx, oid)?);
    rules(cx, &stored).map(drop)
}
