//! `CREATE TABLE`, with the definitions of columns and constraints.

use lc_sql_types::Result;

use super::Parser;
use crate::ast::{
    ColumnDef, Constraint, ConstraintKind, CreateIndex, CreateTable, CreateTableAs, Ddl, Deferral, ForeignKey, Ident,
    Identity, KeyConstraint, Like, Name, NamedOption, OnCommit, Pos, ReferentialAction, Statement, TypeName,
    split_operator,
};
use crate::{syntax_error, unsupported};

const LIKE_PARTS: [&str; 9] =
    ["comments", "compression", "constraints", "defaults", "generated", "identity", "indexes", "statistics", "storage"];

impl Parser<'_> {
    pub(super) fn create_table(&mut self, temporary: bool) -> Result<Ddl> {
        let (if_not_exists, name) = (self.eat("if not exists"), self.name()?);
        self.refuse("CREATE TABLE ...", &["of"])?;
        let parent = self.after("partition of", Self::table_name)?;
        if parent.is_none() && (!self.sees("(") || matches!(self.peek(2).text, "," | ")")) {
            return self
                .table_from_query(name, if_not_exists)
                .map(|it| Ddl::CreateTableAs(CreateTableAs { temporary, ..it }));
        }
        let (mut columns, mut constraints, mut like) = (Vec::new(), Vec::new(), Vec::new());
        let element = |p: &mut Self| {
            match p.table_constraint()? {
                Some(constraint) => constraints.push(constraint),
                None if parent.is_some() => {
                    let (name, ty) =
                        (p.ident()?, TypeName { name: Name::default(), modifiers: Vec::new(), array: false });
                    p.eat("with options");
                    columns.push(p.column_of_type(name, ty, &mut constraints)?)
                }
                None if p.eat("like") => like.push(p.like(columns.len())?),
                None => columns.push(p.column(&mut constraints)?),
            }
            Ok(())
        };
        if self.sees("(") {
            self.unless("( )", |p| p.parens(|p| p.list(element)))?;
        }
        let partition_of =
            parent.map(|parent| self.partition_bound().map(|bound| Box::new((parent, bound)))).transpose()?;
        let (partition_by, (options, on_commit)) = (self.partition_by()?, self.table_options()?);
        Ok(Ddl::CreateTable(CreateTable {
            name,
            if_not_exists,
            temporary,
            columns,
            constraints,
            like,
            options,
            on_commit,
            locality: self.after("locality", Self::locality)?,
            partition_of,
            partition_by,
        }))
    }

    pub(super) fn table_from_query(&mut self, name: Name, if_not_exists: bool) -> Result<CreateTableAs> {
        let (columns, (options, on_commit)) = (self.optional_tuple(Self::identifier)?, self.table_options()?);
        self.refuse("CREATE TABLE AS with", &["locality"])?;
        self.expect("as")?.refuse("CREATE TABLE AS", &["execute"])?;
        let (query, with_data) = (self.query()?, self.wants_data());
        Ok(CreateTableAs {
            name,
            if_not_exists,
            temporary: false,
            columns,
            options,
            query,
            with_data,
            is_view: false,
            on_commit,
        })
    }

    pub(super) fn wants_data(&mut self) -> bool {
        self.eat("with data") || !self.eat("with no data")
    }

    pub(super) fn select_into(&mut self) -> Result<()> {
        let pos = self.pos();
        if self.eat("into") {
            let temporary = self.persistence();
            self.eat("table");
            let name = self.name()?;
            if self.depth > 1 || self.into.replace((name, temporary)).is_some() {
                return Err(syntax_error("SELECT ... INTO is not allowed here", pos));
            }
        }
        Ok(())
    }

    /// Turns `SELECT … INTO` into `CREATE TABLE AS`.
    pub(super) fn place_into(&mut self, statement: Statement) -> Result<Statement> {
        match (self.into.take(), statement) {
            (None, statement) => Ok(statement),
            (Some((name, temporary)), Statement::Query(query)) => {
                let (columns, options, on_commit, if_not_exists) = Default::default();
                let table = CreateTableAs {
                    name,
                    if_not_exists,
                    temporary,
                    columns,
                    options,
                    query,
                    with_data: true,
                    is_view: false,
                    on_commit,
                };
                Ok(Statement::Ddl(Box::new(Ddl::CreateTableAs(table))))
            }
            (Some((name, _)), _) => Err(syntax_error("SELECT ... INTO is not allowed here", name.pos)),
        }
    }

    /// Whether the next words ask for a temporary object. An `UNLOGGED` one is as durable as any other.
    pub(super) fn persistence(&mut self) -> bool {
        !self.eat("unlogged")
            && self.eat_any(&["temp", "temporary", "local temp", "local temporary", "global temp", "global temporary"])
    }

    fn like(&mut self, at: usize) -> Result<Like> {
        let (table, mut including) = (self.name()?, Vec::new());
        while let Some(include) = self.choose(&[("including", true), ("excluding", false)]) {
            let chosen = self.unless("all", |p| p.one_of(&LIKE_PARTS.map(|part| (part, part))))?;
            let applies = |part: &&str| chosen.is_none_or(|chosen| chosen == *part);
            including.retain(|part| !applies(part));
            including.extend(LIKE_PARTS.into_iter().filter(|part| include && applies(part)));
        }
        Ok(Like { table, at, including })
    }

    fn table_options(&mut self) -> Result<(Vec<NamedOption>, Option<OnCommit>)> {
        self.eat("using heap");
        self.eat("without oids");
        let options = self.storage_options()?;
        self.refuse("CREATE TABLE ...", &["inherits", "using", "on commit delete rows"])?;
        let actions = [("preserve rows", OnCommit::PreserveRows), ("drop", OnCommit::Drop)];
        Ok((options, self.after("on commit", |p| p.one_of(&actions))?))
    }

    pub(super) fn column(&mut self, constraints: &mut Vec<Constraint>) -> Result<ColumnDef> {
        let name = self.ident()?;
        self.column_named(name, constraints)
    }

    pub(super) fn column_named(&mut self, name: Ident, constraints: &mut Vec<Constraint>) -> Result<ColumnDef> {
        let ty = self.type_name()?;
        self.column_of_type(name, ty, constraints)
    }

    fn column_of_type(&mut self, name: Ident, ty: TypeName, constraints: &mut Vec<Constraint>) -> Result<ColumnDef> {
        let mut column = ColumnDef {
            name,
            ty,
            collation: None,
            not_null: false,
            default: None,
            identity: None,
            generated: None,
            hidden: false,
        };
        let mut nullable = false;
        self.after("compression", Self::label)?;
        while !matches!(self.text(), "," | ")" | ";" | "") {
            let (pos, name) = (self.pos(), self.after("constraint", Self::identifier)?);
            let conflict = |what, column: &ColumnDef| {
                Err(syntax_error(format!("conflicting {what} declarations for column \"{}\"", column.name.name), pos))
            };
            let has_value = column.default.is_some() || column.identity.is_some() || column.generated.is_some();
            match self.text() {
                "default" | "generated" if has_value => return conflict("DEFAULT/GENERATED", &column),
                "default" => column.default = Some(self.skip().restricted_expr()?),
                "generated" if self.eat("generated always as (") => {
                    column.generated = Some(self.expr()?);
                    self.expect(") stored")?;
                }
                "generated" => (column.identity, column.not_null) = (Some(self.identity()?), true),
                "collate" if column.collation.is_none() => column.collation = self.column_collation()?,
                "null" => nullable = self.eat("null"),
                "not" if self.eat("not visible") => column.hidden = true,
                "not" if !self.sees("not deferrable") => column.not_null = self.expect("not null").map(|_| true)?,
                _ => {
                    let kind = self.constraint_kind(Some(&column.name.name))?;
                    let deferral = if matches!(kind, ConstraintKind::Check(_)) {
                        Deferral::NotDeferrable
                    } else {
                        self.deferral()?
                    };
                    constraints.push(Constraint { name, kind, deferral, not_valid: false, pos });
                }
            }
            if nullable && column.not_null {
                return conflict("NULL/NOT NULL", &column);
            }
        }
        Ok(column)
    }

    /// An optional `COLLATE`. Errors point at the keyword.
    pub(super) fn column_collation(&mut self) -> Result<Option<Name>> {
        let pos = self.pos();
        self.after("collate", |p| Ok(Name { pos, ..p.name()? }))
    }

    pub(super) fn generated_always(&mut self) -> Result<bool> {
        self.expect("generated")?.one_of(&[("always", true), ("by default", false)])
    }

    pub(super) fn identity(&mut self) -> Result<Identity> {
        let always = self.generated_always()?;
        let options =
            if self.expect("as identity")?.sees("(") { self.parens(Self::sequence_options)? } else { Vec::new() };
        Ok(Identity { always, options })
    }

    /// A constraint, if one comes next instead of a column.
    pub(super) fn table_constraint(&mut self) -> Result<Option<Constraint>> {
        let (pos, name) = (self.pos(), self.after("constraint", Self::identifier)?);
        let excludes = self.sees("exclude (") || self.sees("exclude using");
        if name.is_none() && !excludes && !matches!(self.text(), "check" | "unique" | "primary" | "foreign") {
            return Ok(None);
        }
        let kind = if excludes { self.skip().exclusion() } else { self.constraint_kind(None) }?;
        let (not_valid, deferral) = (self.eat("not valid"), self.deferral()?);
        let not_valid = not_valid || self.eat("not valid");
        match kind {
            ConstraintKind::Check(_) if deferral != Deferral::NotDeferrable => {
                Err(unsupported("a deferrable CHECK", Pos(0)))
            }
            ConstraintKind::Key(_) | ConstraintKind::Exclusion(..) if not_valid => {
                Err(unsupported("NOT VALID for a key", Pos(0)))
            }
            _ => Ok(Some(Constraint { name, kind, deferral, not_valid, pos })),
        }
    }

    fn exclusion(&mut self) -> Result<ConstraintKind> {
        let method = self.after("using", Self::identifier)?;
        let (elements, operators) = self
            .tuple(|p| Ok((p.index_element()?, split_operator(&p.expect("with")?.operator()?).1.to_owned())))?
            .into_iter()
            .unzip();
        let (include, options) = (self.include()?, self.storage_options()?);
        let predicate = self.after("where", |p| p.parens(Self::expr))?;
        let index = CreateIndex { method, elements, include, options, predicate, ..CreateIndex::default() };
        Ok(ConstraintKind::Exclusion(index.into(), operators))
    }

    /// `column` is the column after which the constraint is written.
    fn constraint_kind(&mut self, column: Option<&str>) -> Result<ConstraintKind> {
        match (self.text(), column) {
            ("check", _) => {
                let condition = self.skip().parens(Self::expr)?;
                self.refuse("", &["no inherit"])?;
                Ok(ConstraintKind::Check(condition))
            }
            ("primary" | "unique", _) => self.key(column).map(ConstraintKind::Key),
            (_, Some(column)) => self.references(vec![column.to_owned()]),
            (_, None) => {
                self.expect("foreign key")?.tuple(Self::identifier).and_then(|columns| self.references(columns))
            }
        }
    }

    fn key(&mut self, column: Option<&str>) -> Result<KeyConstraint> {
        let primary = self.one_of(&[("primary key", true), ("unique", false)])?;
        let mut key = KeyConstraint { primary, ..KeyConstraint::default() };
        if column.is_none() && self.eat("using index") {
            return Ok(KeyConstraint { using_index: Some(self.identifier()?), ..key });
        }
        key.nulls_not_distinct = !primary && self.nulls_not_distinct();
        match column {
            Some(column) => key.columns.push(column.to_owned()),
            None => (key.columns, key.include) = (self.tuple(Self::identifier)?, self.include()?),
        }
        key.options = self.storage_options()?;
        Ok(key)
    }

    fn references(&mut self, columns: Vec<String>) -> Result<ConstraintKind> {
        let (table, referenced) = (self.expect("references")?.name()?, self.optional_tuple(Self::identifier)?);
        self.refuse("", &["match partial"])?;
        let match_full = !self.eat("match simple") && self.eat("match full");
        let mut on_delete = self.after("on delete", Self::referential_action)?;
        let on_update = self.after("on update", Self::referential_action)?;
        if on_delete.is_none() {
            on_delete = self.after("on delete", Self::referential_action)?;
        }
        let [on_delete, on_update] = [on_delete, on_update].map(|action| action.unwrap_or(ReferentialAction::NoAction));
        Ok(ConstraintKind::ForeignKey(ForeignKey { columns, table, referenced, match_full, on_delete, on_update }))
    }

    fn referential_action(&mut self) -> Result<ReferentialAction> {
        self.refuse("a column list after", &["set null (", "set default ("])?;
        self.one_of(&[
            ("no action", ReferentialAction::NoAction),
            ("restrict", ReferentialAction::Restrict),
            ("cascade", ReferentialAction::Cascade),
            ("set null", ReferentialAction::SetNull),
            ("set default", ReferentialAction::SetDefault),
        ])
    }

    pub(super) fn deferral(&mut self) -> Result<Deferral> {
        let choices = [("deferrable", true), ("not deferrable", false)];
        let (first, mut pos) = (self.choose(&choices), self.pos());
        let deferred = self.after("initially", |p| p.one_of(&[("deferred", true), ("immediate", false)]))?;
        let deferrable = first.or_else(|| {
            pos = self.pos();
            self.choose(&choices)
        });
        match (deferrable, deferred) {
            (Some(false), Some(true)) => {
                Err(syntax_error("constraint declared INITIALLY DEFERRED must be DEFERRABLE", pos))
            }
            (_, Some(true)) => Ok(Deferral::InitiallyDeferred),
            (Some(true), _) => Ok(Deferral::InitiallyImmediate),
            _ => Ok(Deferral::NotDeferrable),
        }
    }
}
