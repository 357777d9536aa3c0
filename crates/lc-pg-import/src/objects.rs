//! Creates the schema's objects in the target.

use crate::connection::Connection;
use crate::error::{Error, Result};
use crate::import::Attempt;
use crate::schema::{Object, Schema, Stage};
use crate::target::{State, Target};
use crate::{literal, sequences};

impl Attempt<'_> {
    /// Creates the missing objects up to the end of a stage.
    pub async fn create_objects(&mut self, stage: Stage) -> Result<()> {
        let (objects, report) = (&self.schema.objects, &self.import.report);
        let end = if self.state.is_prepared { 0 } else { objects.partition_point(|it| it.stage <= stage) };
        let large = Vec::from_iter(self.schema.tables.iter().filter(|it| it.bytes > SMALL_BYTES_MAX).map(|it| it.id()));
        let is_slow = |it: &Object| it.is("refresh") || it.relation.as_ref().is_some_and(|id| large.contains(id));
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
            let has_rows = !self.import.options.schema_only;
            self.target.step(("created", &old, &new), async |target| create(target, batch, has_rows).await).await?;
            self.state.created += batch.len();
            report.progress().has_advanced = true;
        }
        report.counts().created = self.state.created;
        Ok(())
    }

    pub async fn advance_sequences(&mut self) -> Result<()> {
        let sequences = sequences::list(&mut self.source, &self.schema).await?;
        sequences::advance(&mut self.source, &mut self.target, &sequences, self.state.has_sequences).await?;
        self.state.has_sequences = true;
        self.target.execute(&State::assignment(&[("sequences", "true")])).await
    }

    /// Fills the materialized views that the source has filled. Logical replication does not carry their rows.
    pub async fn refresh_views(&mut self) -> Result<()> {
        for view in views_to_fill(&self.schema, &mut self.target).await? {
            self.target.execute(&format!("{REFRESH}{view}")).await.map_err(|error| error.about(view))?;
        }
        Ok(())
    }
}

/// The materialized views that are filled at the source, and exist in the target.
pub(crate) async fn views_to_fill<'a>(schema: &'a Schema, target: &mut Target) -> Result<Vec<&'a str>> {
    let mut views = Vec::new();
    for view in schema.objects.iter().filter_map(|it| it.sql.as_deref()?.strip_prefix(REFRESH)) {
        let exists = format!("SELECT relkind = 'm' FROM pg_class WHERE oid = to_regclass({})", literal(view));
        if target.retrying(async |target| target.value(&exists).await).await? == "t" {
            views.push(view);
        }
    }
    Ok(views)
}

async fn create(target: &mut Connection, objects: &[Object], has_rows: bool) -> Result<()> {
    for object in objects.iter().filter(|it| has_rows || !it.is("refresh")) {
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
