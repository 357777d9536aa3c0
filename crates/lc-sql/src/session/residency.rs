//! Keeps the statements of a client inside the placements of the tables that they name.
//!
//! Their text and parameters have the values of rows. A statement is judged by the bare names in it, because the
//! client's node cannot plan it while the session has uncommitted DDL at another node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use lc_sql_syntax::ast::{AlterAction, Ddl, Locality, Statement};
use lc_sql_txn::{Partition, Partitions};
use lc_sql_types::{Error, Result, error};
use serde::{Deserialize, Serialize};

use super::{Role, Session};
use crate::catalog;
use crate::parse::executed;
use crate::schema::{Object, Oid, Regions, Schema};
use crate::state::{Parsed, State};

/// The restricted data that the client's region stores, according to one schema.
#[derive(Default)]
pub(super) struct Residency {
    schema: Weak<Schema>,
    regions: Option<Arc<Regions>>,
    partitions: Partitions,
    /// Those of them that have tables.
    pub occupied: Partitions,
    /// The tables and views with rows in those partitions.
    relations: BTreeMap<String, Partitions>,
    /// Their names, and those of the tables whose foreign keys lead to them.
    linked: BTreeMap<String, Partitions>,
    /// The partitions whose values this copy of the session may have got.
    used: Partitions,
    pub reported: Reported,
}

/// The names of relations as the session's other copy sees them, with its uncommitted DDL.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Reported {
    restricted: BTreeSet<String>,
    /// Those that the committed schema lacks.
    new: BTreeSet<String>,
}

impl Reported {
    pub fn is_empty(&self) -> bool {
        self.restricted.is_empty() && self.new.is_empty()
    }
}

/// The relations on which no statement may be sent to a region.
pub struct Border {
    region: String,
    relations: BTreeSet<String>,
    /// Whether the region may not have a new table in the primary region, because it has failed over to outside.
    excludes_new_tables: bool,
}

impl Residency {
    pub fn follow(&mut self, schema: &Arc<Schema>, session: &State) {
        if self.schema.as_ptr() == Arc::as_ptr(schema) {
            return;
        }
        (self.schema, self.regions) = (Arc::downgrade(schema), schema.regions().cloned());
        let all = self.regions.as_ref().map(|it| it.partitions()).unwrap_or_default();
        self.partitions = all.iter().filter(|it| self.placement(*it).contains(&session.region)).collect();
        let restricted = restricted_relations(schema, self.partitions);
        let name = |oid: Oid| Some(schema.relation(oid)?.name().to_owned());
        self.occupied = restricted.values().flat_map(|it| it.iter()).collect();
        self.relations.clear();
        self.linked.clear();
        for partition in self.occupied.iter() {
            let stored: Vec<_> = restricted.iter().filter(|it| it.1.contains(partition)).map(|it| *it.0).collect();
            for relation in stored.iter().copied().filter_map(name) {
                *self.relations.entry(relation).or_default() |= partition;
            }
            for relation in linked_relations(schema, stored).filter_map(name) {
                *self.linked.entry(relation).or_default() |= partition;
            }
        }
        self.follow_functions(schema, session);
        let placements = self.partitions.iter().map(|it| self.placement(it).to_vec()).collect();
        session.process.activity.lock().placements = placements;
    }

    /// A call, and a change of a table with triggers, reach the relations that the functions name.
    fn follow_functions(&mut self, schema: &Schema, session: &State) {
        if self.occupied.is_empty() {
            return;
        }
        for function in schema.functions() {
            let names = crate::stored::tables_of(schema, session, function);
            let [direct, linked] = [&self.relations, &self.linked].map(|known| {
                names.iter().filter_map(|it| known.get(it)).flat_map(|it| it.iter()).collect::<Partitions>()
            });
            let fires = |object: &&Object| object.triggers().iter().any(|it| it.function == function.oid);
            for name in schema
                .users_of(function.oid)
                .filter(fires)
                .flat_map(|it| {
                    [it.header()].into_iter().chain(schema.with_ancestors(it.header().oid).map(|it| &it.header))
                })
                .map(|it| it.name.clone())
                .chain([format!("{}()", function.name)])
            {
                *self.relations.entry(name.clone()).or_default() |= direct;
                *self.linked.entry(name).or_default() |= linked;
            }
        }
    }

    fn placement(&self, partition: Partition) -> &[String] {
        self.regions.as_ref().and_then(|it| it.placement_of(partition)).unwrap_or_default()
    }

    pub fn withheld_from(&self, region: &str) -> Partitions {
        self.partitions.iter().filter(|it| !self.placement(*it).iter().any(|inside| inside == region)).collect()
    }

    /// Whether all regions of `home` may store these partitions.
    pub fn encloses(&self, home: Partition, partitions: Partitions) -> bool {
        self.regions.as_ref().is_none_or(|regions| partitions.iter().all(|it| regions.is_within(home, it)))
    }

    /// The restricted partitions of the relations that the statements name.
    pub fn named_by(&self, statements: &[Parsed]) -> Partitions {
        partitions_of(&self.relations, statements)
    }

    /// Those, and the ones that foreign keys lead to.
    pub fn reached_by(&self, statements: &[Parsed]) -> Partitions {
        partitions_of(&self.linked, statements)
    }

    pub fn note_use(&mut self, parsed: &Parsed) {
        self.used |= partitions_of(&self.relations, std::slice::from_ref(parsed));
    }

    fn relations_withheld_from(&self, region: &str) -> BTreeSet<String> {
        let withheld = self.withheld_from(region);
        self.relations.iter().filter(|it| !(*it.1 & withheld).is_empty()).map(|it| it.0.clone()).collect()
    }
}

fn partitions_of(relations: &BTreeMap<String, Partitions>, statements: &[Parsed]) -> Partitions {
    let names = statements.iter().flat_map(|it| it.tables.iter());
    names.filter_map(|name| relations.get(name)).flat_map(|it| it.iter()).collect()
}

/// The tables and views that have rows in some of these partitions.
fn restricted_relations(schema: &Schema, partitions: Partitions) -> BTreeMap<Oid, Partitions> {
    let tables = partitions.iter().flat_map(|partition| schema.tables_in(partition));
    let mut pending: Vec<_> = tables.map(|table| (table.oid, table.partitions & partitions)).collect();
    let mut found = BTreeMap::<Oid, Partitions>::new();
    while let Some((oid, partitions)) = pending.pop() {
        let known = found.get(&oid).copied().unwrap_or_default();
        if known | partitions != known {
            found.insert(oid, known | partitions);
            let views = schema.users_of(oid).filter_map(|it| if let Object::View(it) = it { Some(it) } else { None });
            let readers = views.filter(|view| view.sources.iter().any(|source| source.relation == oid));
            pending.extend(readers.map(|view| (view.oid, partitions)));
            pending.extend(schema.table(oid).and_then(|table| table.parent()).map(|parent| (parent, partitions)));
        }
    }
    found
}

/// Adds the children, whose inserts read these relations, and the ancestors, whose changes can cascade to them.
fn linked_relations(schema: &Schema, mut pending: Vec<Oid>) -> impl Iterator<Item = Oid> {
    let children: Vec<_> = pending.iter().flat_map(|oid| schema.references_to(*oid)).map(|it| it.0.oid).collect();
    let mut found = BTreeSet::new();
    while let Some(oid) = pending.pop() {
        if let (true, Some(table)) = (found.insert(oid), schema.table(oid)) {
            let parents = table.foreign_keys().flat_map(|(_, key)| schema.with_partitions(key.parent));
            pending.extend(parents.map(|parent| parent.oid));
        }
    }
    found.into_iter().chain(children)
}

impl Border {
    fn check(&self, tables: &[String]) -> Result<()> {
        match tables.iter().find(|name| self.relations.contains(*name)) {
            Some(name) => Err(self.refusal(format_args!("the placement of \"{name}\" excludes that region"))),
            None => Ok(()),
        }
    }

    /// Fails if the text of a prepared statement must not be sent.
    pub(super) fn check_prepared(&self, session: &State, text: &str) -> Result<()> {
        let (script, _memory) = crate::parse::script(session, text)?;
        let mut statements = script.statements.iter().zip(&script.tables);
        statements
            .try_for_each(|((statement, _), tables)| if has_values(statement) { self.check(tables) } else { Ok(()) })
    }

    /// Whether DDL can give restricted rows a name that this border lacks.
    fn is_outdated_by(&self, ddl: &Ddl, tables: &[String]) -> bool {
        let may_restrict = |it: &Locality| match it {
            Locality::Global => false,
            Locality::RegionalByTable(None) => self.excludes_new_tables,
            _ => true,
        };
        match ddl {
            Ddl::CreateTable(table) => {
                table.partition_of.iter().any(|it| self.relations.contains(&it.0.name))
                    || table.locality.as_ref().map_or(self.excludes_new_tables, may_restrict)
            }
            Ddl::Alter { name, actions, .. } => actions.iter().any(|action| match action {
                AlterAction::SetLocality(locality) => may_restrict(locality),
                AlterAction::Rename(_) => self.relations.contains(&name.name),
                AlterAction::AttachPartition(table, _) => {
                    [name, table].iter().any(|it| self.relations.contains(&it.name))
                }
                action => matches!(action, AlterAction::ConfigureZone(_)),
            }),
            _ => self.check(tables).is_err(),
        }
    }

    fn refusal(&self, reason: impl std::fmt::Display) -> Error {
        error!(INSUFFICIENT_PRIVILEGE, "cannot send the statement to {}: {reason}", self.region)
            .with_detail("DDL, temporary tables and session-level advisory locks run at the database's main primary.")
            .with_hint("Use restricted tables in a separate query, transaction or connection.")
    }
}

fn new_name(ddl: &Ddl) -> Option<&String> {
    match ddl {
        Ddl::CreateTable(it) => Some(&it.name.name),
        Ddl::CreateTableAs(it) => Some(&it.name.name),
        Ddl::CreateView(it) => Some(&it.name.name),
        Ddl::CreateSequence { name, .. } => Some(&name.name),
        Ddl::Alter { actions, .. } => {
            actions.iter().find_map(|it| if let AlterAction::Rename(name) = it { Some(name) } else { None })
        }
        _ => None,
    }
}

/// Definitions are stored in every region.
fn has_values(statement: &Statement) -> bool {
    !matches!(statement, Statement::Ddl(ddl) if !matches!(**ddl, Ddl::CreateTableAs(_) | Ddl::Refresh { .. }))
}

impl Session {
    /// `None` if the region may have everything that the client's region may have.
    pub fn border(&mut self, region: &str) -> Result<Option<Border>> {
        // While this node repairs its replica, the last schema has to do.
        if let Err(error) = self.regional_scope()
            && (self.take_primary_fault().is_none() || self.residency.regions.is_none())
        {
            return Err(error);
        }
        let reported = &self.residency.reported.restricted;
        let is_outside = !reported.is_empty() || !self.residency.withheld_from(region).is_empty();
        let relations = || &self.residency.relations_withheld_from(region) | reported;
        let of_primary = self.residency.regions.as_ref().and_then(|it| it.placement_of_primary());
        let excludes_new_tables = of_primary.is_some_and(|placement| placement.iter().all(|it| it != region));
        Ok(is_outside.then(|| Border { region: region.to_owned(), relations: relations(), excludes_new_tables }))
    }

    /// Fails if a query must not be sent across the border. That includes one that cannot be parsed.
    pub fn check_text(&mut self, border: &Border, text: &str) -> Result<()> {
        let ((script, _memory), mut is_outdated) = (crate::parse::script(&self.state, text)?, false);
        let mut prepared = BTreeSet::new();
        for ((statement, _), tables) in script.statements.iter().zip(&script.tables) {
            let name = executed(statement).map(|(name, _)| name);
            let source = name.filter(|name| !prepared.contains(name));
            let source = source.map(|name| self.prepared(name).map(|it| it.text.clone())).transpose()?;
            if let Statement::Prepare { name, .. } = statement {
                prepared.insert(name);
            }
            if let Statement::Ddl(ddl) = statement {
                self.residency.reported.new.extend(new_name(ddl).cloned());
            }
            let outcome = match statement {
                Statement::Ddl(ddl) if !has_values(statement) => {
                    is_outdated |= border.is_outdated_by(ddl, tables);
                    continue;
                }
                _ if is_outdated && (name.is_some() || tables.iter().any(|it| !it.ends_with("()"))) => {
                    Err(border.refusal("an earlier statement of the query may restrict its tables"))
                }
                _ => source.map_or_else(|| border.check(tables), |it| border.check_prepared(&self.state, &it)),
            };
            // A block may create the tables that it names.
            let known = if let Statement::Do(_) = statement { tables } else { &script.ctes };
            let outcome = outcome.and_then(|()| self.check_known(tables, known));
            outcome.map_err(|refusal| self.check_not_failed().err().unwrap_or(refusal))?;
        }
        Ok(())
    }

    /// An unknown name may be that of a restricted table, misspelled.
    fn check_known(&self, tables: &[String], ctes: &[String]) -> Result<()> {
        let known: BTreeSet<_> = ctes.iter().chain(&self.residency.reported.new).collect();
        let exists = |name| self.state.schemas.last().has_relation_named(name) || catalog::table_named(name).is_some();
        match tables.iter().find(|&name| !name.ends_with("()") && !known.contains(name) && !exists(name.as_str())) {
            Some(name) => Err(error!(UNDEFINED_TABLE, "relation \"{name}\" does not exist")),
            None => Ok(()),
        }
    }

    /// Fails if the parameters of a prepared statement must not be sent across the border.
    pub fn check_statement(&mut self, border: &Border, name: &str) -> Result<()> {
        let text = self.prepared(name)?.text.clone();
        self.check_text(border, &text)
    }

    /// Whether the session's replies and statements may be stored in its home.
    pub fn may_store_receipt(&self) -> bool {
        self.residency.encloses(self.txn.home(), self.residency.used)
    }

    pub(super) fn relations_to_report(&mut self) -> Reported {
        let Role::Forwarded { region, .. } = &self.routing.role else { return Reported::default() };
        if self.routing.regions.is_none() || !self.is_pinned() {
            return Reported::default();
        }
        self.residency.follow(&self.state.schemas.last(), &self.state);
        Reported {
            restricted: self.residency.relations_withheld_from(region),
            new: self.state.schemas.uncommitted_names(),
        }
    }
}
