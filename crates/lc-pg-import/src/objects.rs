//! Creates the schema's objects in the target, and fills its materialized views.

use std::cell::RefCell;

use crate::connection::Connection;
use crate::error::{Error, Result};
use crate::import::Attempt;
use crate::schema::{Object, Stage};
use crate::target::{State, Target};
use crate::versions::{Verified, Version, Versions};
use crate::{literal, sequences};

/// Fills a materialized view. Logical replication does not carry its rows.
pub(crate) struct Refresh<'a> {
    view: &'a Version,
    /// The statements for the settings that its owner has at the source.
    settings: String,
}

impl Attempt<'_> {
    /// The objects that the import has still to create.
    pub fn missing_objects(&self) -> &[Object] {
        if self.state.is_prepared { &[] } else { &self.schema.objects[self.state.created..] }
    }

    /// Creates the missing objects up to the end of a stage.
    pub async fn create_objects(&mut self, stage: Stage) -> Result<()> {
        let (objects, report) = (&self.schema.objects, &self.import.report);
        let end = if self.state.is_prepared { 0 } else { objects.partition_point(|it| it.stage <= stage) };
        let large = Vec::from_iter(self.schema.tables.iter().filter(|it| it.bytes > SMALL_BYTES_MAX).map(|it| it.id()));
        let is_slow = |it: &Object| it.relation.as_ref().is_some_and(|id| large.contains(id));
        report.counts().objects = objects.len();
        while self.state.created < end {
            let start = self.state.created;
            report.counts().created = start;
            let count = objects[start..end]
                .iter()
                .take(AT_ONCE)
                .take_while(|it| stage != Stage::AfterRows || !is_slow(it))
                .count();
            let batch = &objects[start..start + count.max(1)];
            let (old, new) = (start.to_string(), (start + batch.len()).to_string());
            let work = async |target: &mut Connection| create(target, batch).await;
            self.target.step(State::BEGIN_DDL, ("created", &old, &new), work).await?;
            self.state.created += batch.len();
            report.progress().has_advanced = true;
        }
        report.counts().created = self.state.created;
        Ok(())
    }

    pub async fn advance_sequences(&mut self) -> Result<()> {
        let sequences = sequences::list(&mut self.source, &self.schema).await?;
        sequences::advance(&mut self.source, &mut self.target, &sequences).await
    }

    /// The materialized views that the source has filled since this process did, each after those that it reads.
    pub fn outdated_views<'v>(&self, versions: &'v Versions) -> Vec<Refresh<'v>> {
        let version = |it: &Object| versions.get(&it.id.strip_prefix("refresh/")?.parse::<u32>().ok()?);
        let mut verified = self.import.verified.borrow_mut();
        let views = self.schema.objects.iter().filter_map(version).filter(|view| verified.is_outdated(view));
        views.map(|view| Refresh { view, settings: self.settings.for_refresh(&view.owner) }).collect()
    }
}

pub(crate) async fn refresh(target: &mut Target, all: &[Refresh<'_>], verified: &RefCell<Verified>) -> Result<()> {
    for Refresh { view, settings } in all {
        if is_materialized(target, &view.ident).await? {
            let mut session = target.writer();
            session.adopt(settings);
            let refreshed = session.execute(&format!("{REFRESH}{}", view.ident)).await;
            refreshed.map_err(|error| error.about(&view.ident))?;
        }
        verified.borrow_mut().record(view);
    }
    Ok(())
}

/// A prepared target may lack a materialized view, or have a plain one instead.
pub(crate) async fn is_materialized(target: &mut Target, view: &str) -> Result<bool> {
    let query = format!("SELECT relkind = 'm' FROM pg_class WHERE oid = to_regclass({})", literal(view));
    Ok(target.retrying(async |target| target.value(&query).await).await? == "t")
}

pub(crate) async fn create(target: &mut Connection, objects: &[Object]) -> Result<()> {
    for object in objects.iter().filter(|it| !it.is("refresh")) {
        let statements = crate::joined(object.sql.iter().chain(&object.access), ";\n");
        let explain = |error: Error| match error.lacks_right() || error.message.contains("role \"") {
            true => error.with_remedy("import as a superuser, who can create the roles and assign the owners"),
            false => error,
        };
        target.execute(&statements).await.map_err(|error| explain(error).about(object.label()))?;
    }
    Ok(())
}

pub(crate) const REFRESH: &str = "REFRESH MATERIALIZED VIEW ";
/// Objects in one transaction. An index or a constraint of a larger table has its own, so that a failure repeats little.
const AT_ONCE: usize = 50;
const SMALL_BYTES_MAX: u64 = 1 << 20;
