//! The import creates no grants and no policies in a target that has the tables already. So those must not admit anybody
//! whom the source keeps out.

use std::collections::BTreeSet;

use serde::Deserialize;

use super::{Check, Problem};
use crate::error::Result;
use crate::source;
use crate::target::Target;

/// A row of `rights.sql`.
#[derive(Deserialize, PartialEq, Eq, PartialOrd, Ord)]
struct Rule {
    relation: String,
    what: String,
    /// `None` if the rule is for everybody.
    role: Option<String>,
    definition: String,
    /// True for a grant or a permissive policy. The other rules keep users out.
    admits: bool,
}

impl Rule {
    fn label(&self) -> String {
        let role = self.role.iter().map(|role| format!(" for {role}")).collect::<String>();
        format!("{}{role} on {}", self.what, self.relation)
    }
}

impl Check<'_> {
    /// The rules of a prepared target that are more generous than the source's. Roles that only the target has are the
    /// operator's choice.
    pub(super) async fn wider_rights(&mut self, target: &Target) -> Result<Option<Problem>> {
        let of_source = source::reading(self.source, async |source| source.records::<Rule>(RIGHTS).await).await?;
        let limited = self.source.column("SELECT rolname FROM pg_roles WHERE NOT rolsuper").await?;
        let limited = BTreeSet::from_iter(limited.into_iter().filter(|role| *role != target.endpoint.user));
        let mut session = target.open().await?;
        session.execute("SET search_path = ''").await?;
        let of_target = BTreeSet::from_iter(session.records::<Rule>(RIGHTS).await?);
        let of_source = BTreeSet::from_iter(of_source);

        let imported = BTreeSet::from_iter(self.schema.objects.iter().map(|it| &it.name));
        let has_rows = |name: &String| self.schema.tables.iter().any(|table| table.name == *name);
        let added = of_target.difference(&of_source).filter(|rule| {
            rule.admits && imported.contains(&rule.relation) && rule.role.as_ref().is_none_or(|it| limited.contains(it))
        });
        let missing = of_source.difference(&of_target).filter(|rule| !rule.admits && has_rows(&rule.relation));
        let labels = added.map(Rule::label).chain(missing.map(|rule| format!("no {}", rule.label())));
        Ok(self.difference("prepared-rights", labels))
    }
}

const RIGHTS: &str = include_str!("rights.sql");
