//! Chooses the objects of a restore and claims their names. Refuses one that would lift a restriction.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use lc_sql_syntax::ast::{Name, ObjectKind};
use lc_sql_txn::{LockMode, Partition};
use lc_sql_types::{Error, Result, bail, error};

use super::Restore;
use crate::context::Context;
use crate::ddl::{check_first_regions, locality, lookup, names, namespace, text};
use crate::schema::{
    Column, ConstraintKind, Header, Locality, Namespace, Object, Oid, PUBLIC, RegionChange, Relation, Table,
    ZoneConfig, clip, encloses, is_temporary,
};
use crate::state::{DatabaseChange, IS_RESTORING, State};

/// Stands for the namespace of a restored table among the old oids.
const NEW_NAMESPACE: Oid = Oid::MAX;
/// Leaves a part of a generated name to the table.
const SUFFIX_BYTES_MAX: usize = 40;

/// What a restore creates.
#[derive(Default)]
pub(crate) struct Selection {
    /// With their new names and old oids.
    pub(super) objects: Vec<Object>,
    /// The objects that the database has already, by their old oids.
    pub(super) existing: BTreeMap<Oid, Oid>,
    /// The new ids in grants. `None` if all stay the same.
    pub(super) grant_ids: Option<BTreeMap<u64, u64>>,
    pub(super) drops_public: bool,
}

impl Selection {
    pub fn zones(&self) -> Vec<ZoneConfig> {
        let zone = |object: &Object| match object {
            Object::Table(table) => {
                if let Locality::Zone(zone) = &table.locality {
                    Some(zone.clone())
                } else {
                    None
                }
            }
            _ => None,
        };
        self.objects.iter().filter_map(zone).collect()
    }

    /// Makes an object a new one, with the privileges of the old.
    fn add(&mut self, cx: &mut Context, mut object: Object, (namespace, name): (Oid, &str)) -> Result<()> {
        let (new, old) = (names::header(cx, namespace, name)?, object.header_mut());
        self.grant_ids.get_or_insert_default().insert(old.grant_id, new.grant_id);
        // Ownership is a privilege, and so does not go back in time.
        let latest = cx.schema.objects().map(Object::header).find(|it| it.grant_id == old.grant_id).unwrap_or(old);
        let (owner, owner_key) = (latest.owner.clone(), latest.owner_key);
        // The copy has the old rows, so a later restriction of it must block a restore of the original too.
        let created_ms = old.created_ms;
        *old = Header { oid: old.oid, comment: old.comment.take(), owner, owner_key, created_ms, ..new };
        self.objects.push(object);
        Ok(())
    }
}

/// Returns the namespace of a restored table.
pub(crate) fn claim_name(cx: &mut Context, into: &Name) -> Result<Oid> {
    lookup::refresh(cx)?;
    let namespace = namespace::for_new(cx, into, false)?;
    if is_temporary(&cx.schema, namespace) {
        return Err(Error::unsupported("RESTORE into a temporary table"));
    }
    let claimed = names::claim(cx, ObjectKind::Table, namespace, &into.name);
    claimed.map(|()| namespace).map_err(|error| error.with_hint("Give the copy another name with INTO."))
}

impl Restore {
    /// One table with its own sequences, and the enums and sequences that the database no longer has.
    pub fn select_table(&self, cx: &mut Context, name: &Name, into: &Name) -> Result<Selection> {
        let namespace = claim_name(cx, into)?;
        lookup::check_database(cx, name)?;
        let found = self.old.find_relation(cx.session.search_path(), name.schema.as_deref(), &name.name);
        let old = match found.filter(|it| !is_temporary(&self.old, it.namespace())) {
            Some(Relation::Table(old)) if old.is_partitioned() => {
                return Err(Error::unsupported("RESTORE TABLE of a partitioned table")
                    .with_hint("Restore its partitions, or use RESTORE DATABASE."));
            }
            Some(Relation::Table(old)) if old.materialized.is_none() => old,
            Some(_) => bail!(WRONG_OBJECT_TYPE, "\"{}\" was not a table at that time", name.name),
            None => bail!(UNDEFINED_TABLE, "table \"{}\" did not exist at that time", name.name),
        };
        if old.locality != Locality::Primary {
            locality::lock_regions(cx, LockMode::AccessShare)?;
        }
        self.check_placement(cx, old)?;
        let mut selection = Selection { existing: [(NEW_NAMESPACE, namespace)].into(), ..Selection::default() };
        let (mut table, mut parts) = (without_other_parents(cx, old), PartNames::new(old, namespace, &into.name));
        for index in &mut table.indexes {
            index.name = parts.claim(cx, &index.name)?;
            let key = table.constraints.iter_mut().find(|it| it.index() == Some(index.oid));
            key.into_iter().for_each(|key| key.name.clone_from(&index.name));
        }
        let mut object = Object::from(table);
        let mut needed: BTreeSet<Oid> =
            old.columns.iter().filter_map(|it| lookup::definition_of(&self.old, it.declared().named())).collect();
        needed.extend(
            old.columns.iter().filter_map(|it| it.ty.definition()).chain(old.triggers.iter().map(|it| it.function)),
        );
        needed.extend(old.indexes.iter().flat_map(|index| self.old.extensions_of(index)));
        let collations = old.indexes.iter().flat_map(|it| &it.keys).map(|key| key.collation);
        needed.extend(collations.chain(old.columns.iter().map(|it| it.collation)).filter_map(|it| it.object()));
        needed.extend(text::queries_mut(&mut object).into_iter().flat_map(|it| it.objects.clone()));
        needed.extend(text::expressions_mut(&mut object).into_iter().flat_map(|it| it.objects.clone()));
        selection.add(cx, object, (NEW_NAMESPACE, &into.name))?;
        let is_owned =
            |it: &&Object| matches!(it, Object::Sequence(it) if it.owned_by.is_some_and(|it| it.0 == old.oid));
        for sequence in self.old.objects().filter(is_owned) {
            let name = parts.claim(cx, &sequence.header().name)?;
            selection.add(cx, sequence.clone(), (NEW_NAMESPACE, &name))?;
        }
        needed.retain(|oid| selection.objects.iter().all(|it| it.header().oid != *oid));
        needed.into_iter().try_for_each(|oid| self.find_or_add(cx, oid, &mut selection))?;
        self.follow_new_names(cx, namespace, &mut selection).map(|()| selection)
    }

    /// Rewrites the names in the table's expressions, such as that of its sequence.
    fn follow_new_names(&self, cx: &mut Context, namespace: Oid, selection: &mut Selection) -> Result<()> {
        let header = Header { oid: NEW_NAMESPACE, ..lookup::object(cx, namespace)?.header().clone() };
        let namespace = Object::from(Namespace { header, temporary: false });
        let renamed = self.old.with(selection.objects.iter().cloned().chain([namespace]));
        let before =
            Context { txn: cx.txn, snapshot: cx.snapshot.clone(), schema: self.old.clone(), session: cx.session };
        selection.objects.iter_mut().try_for_each(|object| text::follow_renames(&before, &renamed, object))
    }

    /// A table's expressions name what they need, so the object of that name stands for the old one.
    fn find_or_add(&self, cx: &mut Context, oid: Oid, selection: &mut Selection) -> Result<()> {
        let lacking = |what: String| {
            error!(UNDEFINED_OBJECT, "the table needs {what}, which the database lacks")
                .with_hint("Create it, or use RESTORE DATABASE.")
        };
        let Name { schema, name, .. } =
            text::qualified_name(&self.old, oid).ok_or_else(|| lacking("a schema".to_owned()))?;
        let (schema, old) = (schema.unwrap_or_default(), self.old.object(oid));
        if let Some(old) = old.filter(|it| !matches!(it, Object::Enum(_) | Object::Sequence(_))) {
            return self
                .find_unchanged(cx, old, selection)?
                .then_some(())
                .ok_or_else(|| lacking(format!("\"{schema}.{name}\" as it was then")));
        }
        let (namespace, found) = lookup::with_locks(cx, LockMode::AccessShare, |cx| {
            let namespace =
                cx.schema.find_namespace(&schema).ok_or_else(|| lacking(format!("schema \"{schema}\"")))?.oid;
            let found = match old {
                Some(Object::Enum(_)) => cx.schema.enum_in(namespace, &name).map(|it| it.oid),
                _ => cx.schema.relation_in(namespace, &name).map(Relation::oid),
            };
            Ok(((namespace, found), found.into_iter().chain([namespace]).collect()))
        })?;
        if let (Some(Object::Enum(then)), Some(now)) = (old, found.and_then(|oid| cx.schema.enum_type(oid)))
            && let Some(gone) = then.labels.iter().find(|it| now.labels.iter().all(|other| other.label != it.label))
        {
            return Err(lacking(format!("the value \"{}\" of type \"{name}\"", gone.label)));
        }
        let (mut object, kind) = match (found, old) {
            (Some(found), _) => return Ok(_ = selection.existing.insert(oid, found)),
            (None, Some(object @ Object::Enum(_))) => (object.clone(), ObjectKind::Type),
            (None, Some(object @ Object::Sequence(_))) => (object.clone(), ObjectKind::Sequence),
            (None, _) => return Err(lacking(format!("relation \"{name}\""))),
        };
        if let Object::Sequence(sequence) = &mut object {
            Arc::make_mut(sequence).owned_by = None;
        }
        names::claim(cx, kind, namespace, &name)?;
        let old_namespace = object.header().namespace;
        selection.existing.insert(old_namespace, namespace);
        selection.add(cx, object, (old_namespace, &name))
    }

    /// False unless the object still has its name and, if it is a type or table, the columns that it had.
    fn find_unchanged(&self, cx: &mut Context, old: &Object, selection: &mut Selection) -> Result<bool> {
        let (oid, shape) = (old.header().oid, |it: &Column| (it.id, it.name.clone(), it.ty));
        let found = lookup::with_locks(cx, LockMode::AccessShare, |cx| {
            let is_same = |now: &&Object| {
                now.header().grant_id == old.header().grant_id
                    && text::qualified_name(&cx.schema, now.header().oid) == text::qualified_name(&self.old, oid)
                    && now.columns().iter().map(shape).eq(old.columns().iter().map(shape))
            };
            let found = cx.schema.objects().find(is_same).map(|it| it.header().oid);
            Ok((found, Vec::from_iter(found)))
        })?;
        selection.existing.extend(found.map(|found| (oid, found)));
        Ok(found.is_some())
    }

    /// Every permanent object, for a database that has only its regions.
    pub fn select_all(&self, cx: &mut Context) -> Result<Selection> {
        lookup::refresh(cx)?;
        let initial = cx.schema.regions().map_or([PUBLIC; 3], |regions| [PUBLIC, regions.oid, regions.enum_type]);
        if cx.schema.objects().any(|it| !initial.contains(&it.header().oid)) {
            bail!(OBJECT_IN_USE, "another session has created objects in the new database");
        }
        let public = self.old.find_namespace("public").map(|it| (it.oid, PUBLIC));
        let enums = self.old.regions().zip(cx.schema.regions()).map(|(then, now)| (then.enum_type, now.enum_type));
        let is_copied = |object: &&Object| {
            let Header { oid, namespace, .. } = *object.header();
            let is_permanent = !is_temporary(&self.old, oid) && !is_temporary(&self.old, namespace);
            is_permanent && !matches!(object, Object::Regions(_)) && enums.is_none_or(|(then, _)| then != oid)
        };
        let mut objects: Vec<Object> = self.old.objects().filter(is_copied).cloned().collect();
        // The rows get new ids, which must not be taken for those of the original when they are erased.
        let created_ms = (cx.session.host.wall_micros() / 1000).unsigned_abs();
        objects.iter_mut().for_each(|object| object.header_mut().created_ms = created_ms);
        self.old.tables().try_for_each(|table| self.check_targets(cx, table))?;
        let (existing, drops_public) = (public.into_iter().chain(enums).collect(), public.is_none() && enums.is_none());
        Ok(Selection { objects, existing, grant_ids: None, drops_public })
    }

    /// The change that opens the restored database to clients.
    pub fn opening(&self) -> DatabaseChange {
        let mut settings = self.past.database.settings.clone();
        settings.remove(IS_RESTORING);
        DatabaseChange::Settings(settings)
    }

    /// The changes that create a database like the old one, without objects and closed to clients.
    pub fn plan_database(&self, session: &State) -> Result<(DatabaseChange, Vec<RegionChange>)> {
        (self.past.later_restriction)(None)
            .iter()
            .try_for_each(|why| Err(lifts_restriction(why).with_hint(SINGLE_TABLES)))?;
        let database = &self.past.database;
        let is_known = |owner: &String| session.directory().is_some_and(|it| it.rules(owner).is_some());
        let owner = Some(database.owner.clone()).filter(|owner| *owner != session.user && is_known(owner));
        let settings = database.settings.clone().into_iter().chain([(IS_RESTORING.to_owned(), "on".to_owned())]);
        let creation = DatabaseChange::CreateWith { owner, settings: settings.collect() };
        let Some(old) = self.old.regions() else { return Ok((creation, Vec::new())) };
        for table in self.old.tables() {
            let check = |source| self.require_within(table, source, old.placement_of(source));
            table.partitions.iter().try_for_each(check).map_err(|error| error.with_hint(SINGLE_TABLES))?;
        }
        let (region, regions) = (old.primary.clone(), Vec::from_iter(old.regions.iter().map(|it| it.name.clone())));
        let cluster = session.host.cluster().map(|cluster| cluster.regions()).unwrap_or_default();
        check_first_regions(&cluster, &region, &regions, old.survival)?;
        let supers =
            old.super_regions.iter().cloned().map(|it| RegionChange::AddSuper { name: it.name, regions: it.regions });
        Ok((
            creation,
            [RegionChange::SetPrimary { region, regions, survival: old.survival }].into_iter().chain(supers).collect(),
        ))
    }

    /// The rows must stay within their placement of that time, and within that of the table today.
    fn check_placement(&self, cx: &Context, table: &Table) -> Result<()> {
        self.check_targets(cx, table)?;
        let Some(now) = cx.schema.tables().find(|it| it.grant_id == table.grant_id) else {
            let why = (self.past.later_restriction)(Some(table.created_ms).filter(|ms| *ms > 0));
            return why.map_or(Ok(()), |why| Err(lifts_restriction(&why)));
        };
        let Some(regions) = cx.schema.regions().filter(|_| now.locality != table.locality) else { return Ok(()) };
        for source in table.partitions.iter() {
            let target = self.placement_for(cx, table, source)?;
            if !now.partitions.iter().all(|it| encloses(regions.placement_of(it), target.as_deref())) {
                return Err(lifts_restriction(&format!("table \"{}\" has a restricted locality now", now.name)));
            }
        }
        Ok(())
    }

    fn check_targets(&self, cx: &Context, table: &Table) -> Result<()> {
        let check = |source| self.require_within(table, source, self.placement_for(cx, table, source)?.as_deref());
        table.partitions.iter().try_for_each(check)
    }

    /// The regions that will store the rows of one partition; `None` is everywhere.
    fn placement_for(&self, cx: &Context, table: &Table, source: Partition) -> Result<Option<Vec<String>>> {
        Ok(match (self.target_of(&cx.schema, table, source)?, &table.locality) {
            (None, Locality::Zone(zone)) => zone.regions.clone(),
            (target, _) => {
                target.zip(cx.schema.regions()).and_then(|(it, regions)| regions.placement_of(it)).map(<[_]>::to_vec)
            }
        })
    }

    fn require_within(&self, table: &Table, source: Partition, target: Option<&[String]>) -> Result<()> {
        match self.past.restrictions.get(&source).filter(|allowed| !encloses(Some(allowed), target)) {
            None => Ok(()),
            Some(allowed) => {
                let target = target.map_or("every region".to_owned(), |regions| regions.join(", "));
                let rows = format!("rows of table \"{}\" are restricted to {}", table.name, allowed.join(", "));
                Err(lifts_restriction(&format!("{rows}, and their copies would be stored in {target}")))
            }
        }
    }
}

const SINGLE_TABLES: &str = "Restore a later time, or restore single tables into the existing database.";

fn lifts_restriction(why: &str) -> Error {
    error!(INSUFFICIENT_PRIVILEGE, "the restore would lift a restriction: {why}")
}

/// The parents have changed since, and a copy must not keep them from being deleted.
fn without_other_parents(cx: &mut Context, table: &Table) -> Table {
    let mut table = Table { partition_of: None, ..table.clone() };
    let oid = table.oid;
    let is_to_other = |kind: &ConstraintKind| matches!(kind, ConstraintKind::ForeignKey(key) if key.parent != oid);
    for constraint in table.constraints.extract_if(.., |it| is_to_other(&it.kind)) {
        cx.session.notice(error!(SUCCESSFUL_COMPLETION, "foreign key \"{}\" is not restored", constraint.name));
    }
    table
}

/// Names the indexes and sequences of a restored table after it.
struct PartNames {
    old_prefix: String,
    /// Has only the new name and namespace.
    table: Table,
    keeps_name: bool,
    taken: BTreeSet<String>,
}

impl PartNames {
    fn new(old: &Table, namespace: Oid, name: &str) -> PartNames {
        let header = Header { namespace, name: name.to_owned(), ..old.header.clone() };
        let table = Table { header, constraints: Vec::new(), ..old.clone() };
        PartNames { old_prefix: format!("{}_", old.name), table, keeps_name: name == old.name, taken: BTreeSet::new() }
    }

    fn claim(&mut self, cx: &mut Context, old: &str) -> Result<String> {
        let namespace = self.table.namespace;
        let mut name = old.to_owned();
        if self.keeps_name && cx.schema.relation_in(namespace, old).is_none() && !self.taken.contains(old) {
            names::claim(cx, ObjectKind::Index, namespace, old)?;
        } else {
            let suffix = clip(old.strip_prefix(&self.old_prefix).unwrap_or(old), SUFFIX_BYTES_MAX);
            name = names::for_relation(cx, &self.table, "", suffix)?;
            if self.taken.contains(&name) {
                name = names::for_relation(cx, &self.table, "", &format!("{suffix}_{}", self.taken.len()))?;
            }
        }
        self.taken.insert(name.clone());
        Ok(name)
    }
}
