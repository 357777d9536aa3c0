//! `INSERT`, `UPDATE`, `DELETE` and `COPY`.

use lc_sql_types::Result;

use super::Parser;
use crate::ast::{
    Alias, Assignment, ConflictAction, ConflictTarget, Copy, CopySource, Delete, Expr, ExprKind, Insert, Merge,
    MergeAction, MergeWhen, NamedOption, OnConflict, Overriding, Query, QueryBody, Statement, TableRef, Target, Update,
    With,
};
use crate::lexer::Kind;
use crate::{syntax_error, unsupported};

impl Parser<'_> {
    /// A query, `INSERT`, `UPDATE` or `DELETE`.
    pub(super) fn preparable(&mut self) -> Result<Statement> {
        self.nested(|p| {
            let (pos, with) = (p.pos(), p.after("with", Self::with)?);
            match p.text() {
                "insert" => p.expect("insert into")?.insert(with).map(Statement::Insert),
                "update" => p.skip().update(with).map(Statement::Update),
                "delete" => p.expect("delete from")?.delete(with, false).map(Statement::Delete),
                "erase" => p.expect("erase from")?.delete(with, true).map(Statement::Delete),
                "merge" => p.expect("merge into")?.merge(with).map(Statement::Merge),
                _ => p.query_after(with, pos).map(Statement::Query),
            }
        })
    }

    fn insert(&mut self, with: Option<With>) -> Result<Box<Insert>> {
        let table = TableRef { name: self.table_name()?, alias: self.after("as", Self::identifier)?.map(plain_alias) };
        let columns = match self.kind() {
            Kind::OpenQuery => Vec::new(),
            _ => self.optional_tuple(|p| match p.peek(1).text {
                "[" | "." => Err(unsupported("INSERT into a part of a column", p.pos())),
                _ => p.ident(),
            })?,
        };
        let overriding = self.overriding()?;
        let defaults = columns.is_empty() && overriding.is_none() && self.eat("default values");
        let source = if defaults { None } else { Some(self.query()?) };
        let on_conflict = self.sees("on").then(|| self.on_conflict()).transpose()?;
        let returning = self.list_after("returning", Self::select_item)?;
        Ok(Box::new(Insert { with, table, columns, overriding, source, on_conflict, returning }))
    }

    fn on_conflict(&mut self) -> Result<OnConflict> {
        let pos = self.pos();
        let target = match self.expect("on conflict")?.text() {
            "(" => Some(ConflictTarget::Index {
                elements: self.tuple(Self::index_element)?,
                predicate: self.after("where", Self::expr)?,
            }),
            _ => self.after("on constraint", Self::identifier)?.map(ConflictTarget::Constraint),
        };
        let update = self.expect("do")?.unless("nothing", |p| {
            let assignments = p.expect("update")?.assignments()?;
            Ok(ConflictAction::Update { assignments, filter: p.after("where", Self::expr)? })
        })?;
        Ok(OnConflict { target, action: update.unwrap_or(ConflictAction::Nothing), pos })
    }

    fn update(&mut self, with: Option<With>) -> Result<Box<Update>> {
        Ok(Box::new(Update {
            with,
            table: self.changed_table()?,
            assignments: self.assignments()?,
            from: self.sources("from")?,
            filter: self.changed_rows()?,
            returning: self.list_after("returning", Self::select_item)?,
        }))
    }

    fn delete(&mut self, with: Option<With>, erases: bool) -> Result<Box<Delete>> {
        Ok(Box::new(Delete {
            erases,
            with,
            table: self.changed_table()?,
            using: self.sources("using")?,
            filter: self.changed_rows()?,
            returning: self.list_after("returning", Self::select_item)?,
        }))
    }

    fn merge(&mut self, with: Option<With>) -> Result<Box<Merge>> {
        let (table, source) = (self.changed_table()?, self.expect("using")?.joins()?);
        let (condition, mut clauses) = (self.expect("on")?.expr()?, Vec::<MergeWhen>::new());
        while clauses.is_empty() || self.sees("when") {
            let pos = self.pos();
            let is_matched = self.one_of(&[("when matched", true), ("when not matched", false)])?;
            if clauses.iter().any(|earlier| earlier.is_matched == is_matched && earlier.condition.is_none()) {
                return Err(syntax_error("unreachable WHEN clause specified after unconditional WHEN clause", pos));
            }
            let condition = self.after("and", Self::expr)?;
            let action = match self.expect("then")?.text() {
                "update" if is_matched => MergeAction::Update(self.skip().assignments()?),
                "delete" if is_matched => self.expect("delete").map(|_| MergeAction::Delete)?,
                "insert" if !is_matched => MergeAction::Insert(self.skip().merged_insert(table.clone())?),
                _ => self.expect("do nothing").map(|_| MergeAction::Nothing)?,
            };
            clauses.push(MergeWhen { is_matched, condition, action });
        }
        Ok(Box::new(Merge { with, table, source, condition, clauses }))
    }

    fn merged_insert(&mut self, table: TableRef) -> Result<Box<Insert>> {
        let columns = self.optional_tuple(Self::ident)?;
        let overriding = self.overriding()?;
        let row = self.unless("default values", |p| p.expect("values")?.tuple(Self::expr))?;
        let source = row.map(|row| Box::new(Query::new(QueryBody::Values(vec![row]))));
        Ok(Box::new(Insert {
            with: None,
            table,
            columns,
            overriding,
            source,
            on_conflict: None,
            returning: Vec::new(),
        }))
    }

    fn overriding(&mut self) -> Result<Option<Overriding>> {
        self.after("overriding", |p| {
            p.one_of(&[("system value", Overriding::System), ("user value", Overriding::User)])
        })
    }

    fn changed_table(&mut self) -> Result<TableRef> {
        let name = self.relation()?;
        Ok(TableRef { name, alias: if self.sees("set") { None } else { self.alias_name()?.map(plain_alias) } })
    }

    fn changed_rows(&mut self) -> Result<Option<Expr>> {
        self.refuse("", &["where current of"])?;
        self.after("where", Self::expr)
    }

    fn assignments(&mut self) -> Result<Vec<Assignment>> {
        let mut assignments = Vec::new();
        self.expect("set")?.list(|p| {
            if !p.sees("(") {
                assignments.push(Assignment::Value(p.target()?, p.expect("=")?.expr()?));
                return Ok(());
            }
            let (targets, source) = (p.tuple(Self::target)?, p.expect("=")?.expr()?);
            match source.kind {
                ExprKind::Subquery(query) => assignments.push(Assignment::Query(targets, query)),
                ExprKind::Row(values) if values.iter().any(is_star) => {
                    assignments.push(Assignment::Row(targets, values))
                }
                ExprKind::Row(values) if values.len() == targets.len() => {
                    assignments.extend(targets.into_iter().zip(values).map(|(to, value)| Assignment::Value(to, value)));
                }
                ExprKind::Row(_) => {
                    return Err(syntax_error("number of columns does not match number of values", source.pos));
                }
                _ => {
                    return Err(unsupported(
                        "assigning to several columns without a subquery or ROW()",
                        source.start(),
                    ));
                }
            }
            Ok(())
        })?;
        Ok(assignments)
    }

    fn target(&mut self) -> Result<Target> {
        let (column, field) = (self.ident()?, self.after(".", Self::label)?);
        let target =
            Target { column, subscripts: if field.is_none() { self.subscripts()? } else { Vec::new() }, field };
        if self.sees(".") || self.sees("[") {
            Err(unsupported("a part of a part of a column as the target of SET", target.column.pos))
        } else {
            Ok(target)
        }
    }

    pub(super) fn copy(&mut self) -> Result<Statement> {
        let mut options = Vec::new();
        if self.sees("binary") {
            options.extend(self.old_copy_option()?);
        }
        let source = match self.text() {
            "(" => CopySource::Statement(self.parens(Self::preparable)?),
            _ => CopySource::Table { name: self.table_name()?, columns: self.optional_tuple(Self::identifier)? },
        };
        let from_client = matches!(source, CopySource::Table { .. }) && self.eat("from");
        if !from_client {
            self.expect("to")?;
        }
        if self.sees_string() || self.sees("program") {
            return Err(unsupported("COPY with a file or program on the server", self.pos()));
        }
        self.one_of(&[("stdin", ()), ("stdout", ())])?;
        self.eat("with");
        if self.sees("(") {
            options.extend(self.tuple(Self::utility_option)?);
        } else {
            while let Some(option) = self.old_copy_option()? {
                options.push(option);
            }
        }
        let filter = if from_client { self.after("where", Self::expr)? } else { None };
        Ok(Statement::Copy(Box::new(Copy { source, from_client, options, filter })))
    }

    fn old_copy_option(&mut self) -> Result<Option<NamedOption>> {
        let (pos, mut columns) = (self.pos(), Vec::new());
        let (name, value) = match self.text() {
            "binary" | "csv" => ("format", Some(self.label()?)),
            "freeze" | "header" => (self.advance(), None),
            name @ ("delimiter" | "null" | "quote" | "escape" | "encoding") => {
                self.skip().eat("as");
                (name, Some(self.string()?))
            }
            "force" if self.eat("force quote *") => ("force_quote", Some("*".to_owned())),
            "force" => {
                let names = [("quote", "force_quote"), ("not null", "force_not_null"), ("null", "force_null")];
                let name = self.skip().one_of(&names)?;
                columns = self.list(Self::identifier)?;
                (name, None)
            }
            _ => return Ok(None),
        };
        Ok(Some(NamedOption { name: name.to_owned(), value, columns, pos }))
    }
}

fn is_star(expr: &Expr) -> bool {
    matches!(expr.kind, ExprKind::Star(_) | ExprKind::Field { field: None, .. })
}

fn plain_alias(name: String) -> Alias {
    Alias { name, columns: Vec::new() }
}
