//! `CREATE` for everything but tables; `DROP`, `TRUNCATE` and `COMMENT`.

use std::mem::discriminant;

use lc_sql_types::{Error, Result, SqlState};

use super::{Parser, name_from};
use crate::ast::{
    AlterAction, CollationSource, ColumnDef, CreateDomain, CreateIndex, CreateTableAs, CreateView, Ddl, Expr, ExprKind,
    Ident, IndexElement, Name, NamedOption, ObjectKind, Pos, RoleName, SequenceOption,
};
use crate::{syntax_error, unsupported};

#[rustfmt::skip]
const UNSUPPORTED_OBJECTS: &[&str] = &[
    "access method", "cast", "conversion", "database", "default conversion", "event trigger",
    "foreign data wrapper", "foreign table", "group", "language", "large object", "operator", "owned",
    "procedural language", "publication", "recursive view", "role", "rule", "server", "subscription", "system",
    "tablespace", "text search", "transform", "trusted", "user",
];

impl Parser<'_> {
    pub(super) fn object_kind(&mut self, verb: &str) -> Result<ObjectKind> {
        self.refuse(verb, UNSUPPORTED_OBJECTS)?;
        self.one_of(&[
            ("table", ObjectKind::Table),
            ("index", ObjectKind::Index),
            ("sequence", ObjectKind::Sequence),
            ("view", ObjectKind::View),
            ("type", ObjectKind::Type),
            ("schema", ObjectKind::Schema),
            ("domain", ObjectKind::Domain),
            ("extension", ObjectKind::Extension),
            ("statistics", ObjectKind::Statistics),
            ("collation", ObjectKind::Collation),
            ("materialized view", ObjectKind::MaterializedView),
            ("function", ObjectKind::Function),
            ("procedure", ObjectKind::Procedure),
            ("aggregate", ObjectKind::Aggregate),
            ("routine", ObjectKind::Routine),
            ("trigger", ObjectKind::Trigger),
            ("policy", ObjectKind::Policy),
        ])
    }

    pub(super) fn object_name(&mut self, kind: ObjectKind) -> Result<Name> {
        match kind {
            ObjectKind::Schema | ObjectKind::Extension => {
                Ok(Name { pos: self.pos(), name: self.identifier()?, ..Name::default() })
            }
            _ => self.name(),
        }
    }

    pub(super) fn create(&mut self) -> Result<Ddl> {
        let or_replace = self.eat("or replace");
        let temporary = self.persistence();
        self.refuse("CREATE", UNSUPPORTED_OBJECTS)?;
        match self.text() {
            "view" => self.skip().create_view(or_replace, temporary),
            "function" | "procedure" if !temporary => self.create_function(or_replace),
            "aggregate" if !temporary => self.skip().create_aggregate(or_replace),
            "trigger" | "constraint" if !temporary => self.create_trigger(or_replace),
            _ if or_replace => Err(self.unexpected()),
            "table" => self.skip().create_table(temporary),
            "sequence" => {
                let (if_not_exists, name) = (self.skip().eat("if not exists"), self.name()?);
                Ok(Ddl::CreateSequence { name, if_not_exists, temporary, options: self.sequence_options()? })
            }
            _ if temporary => Err(self.unexpected()),
            "materialized" => {
                let (if_not_exists, name) = (self.expect("materialized view")?.eat("if not exists"), self.name()?);
                self.table_from_query(name, if_not_exists)
                    .map(|it| Ddl::CreateTableAs(CreateTableAs { is_view: true, ..it }))
            }
            "schema" => self.skip().create_schema(),
            "domain" => self.skip().create_domain(),
            "extension" => self.skip().create_extension(),
            "statistics" => self.skip().create_statistics(),
            "collation" => {
                let (if_not_exists, name) = (self.skip().eat("if not exists"), self.name()?);
                let source = match self.after("from", Self::name)? {
                    Some(other) => CollationSource::Copy(other),
                    None => CollationSource::Options(self.tuple(Self::storage_option)?),
                };
                Ok(Ddl::CreateCollation { name, if_not_exists, source })
            }
            "policy" => self.skip().policy(true).map(Ddl::CreatePolicy),
            "type" => {
                let name = self.skip().name()?;
                if self.sees("as (") {
                    let columns = self.skip().unless("( )", |p| p.tuple(Self::attribute))?.unwrap_or_default();
                    return Ok(Ddl::CreateComposite { name, columns });
                } else if !self.eat("as enum") {
                    return Err(unsupported("a base type or range type", self.pos()));
                }
                Ok(Ddl::CreateEnum { name, labels: self.unless("( )", |p| p.tuple(Self::string))?.unwrap_or_default() })
            }
            _ => self.create_index().map(Ddl::CreateIndex),
        }
    }

    fn create_view(&mut self, or_replace: bool, temporary: bool) -> Result<Ddl> {
        let (name, columns) = (self.name()?, self.optional_tuple(Self::identifier)?);
        let mut options = self.after("with", |p| p.tuple(Self::storage_option))?.unwrap_or_default();
        let (query, pos) = (self.expect("as")?.query()?, self.pos());
        if self.eat("with") {
            let value =
                Some(self.choose(&[("local", "local"), ("cascaded", "cascaded")]).unwrap_or("cascaded").to_owned());
            self.expect("check option")?;
            options.push(NamedOption { name: "check_option".to_owned(), value, columns: Vec::new(), pos });
        }
        Ok(Ddl::CreateView(CreateView { name, or_replace, temporary, columns, options, query }))
    }

    /// A field of a composite type.
    pub(super) fn attribute(&mut self) -> Result<ColumnDef> {
        let (name, ty, collation) = (self.ident()?, self.type_name()?, self.column_collation()?);
        Ok(ColumnDef {
            name,
            ty,
            collation,
            not_null: false,
            default: None,
            identity: None,
            generated: None,
            hidden: false,
        })
    }

    fn create_domain(&mut self) -> Result<Ddl> {
        let (name, mut constraints) = (self.name()?, Vec::new());
        self.eat("as");
        let value = self.column_named(Ident { name: "value".to_owned(), pos: name.pos }, &mut constraints)?;
        if value.identity.is_some() || value.generated.is_some() || value.hidden {
            return Err(syntax_error("a domain can have only a default, NOT NULL and CHECK", name.pos));
        }
        Ok(Ddl::CreateDomain(Box::new(CreateDomain { value, name, constraints })))
    }

    /// Each extension has one version, which has the functions of the earlier ones.
    fn create_extension(&mut self) -> Result<Ddl> {
        let (if_not_exists, name, mut schema) = (self.eat("if not exists"), self.identifier()?, None);
        self.eat("with");
        while !self.at_end() {
            match self.one_of(&[("schema", 0), ("version", 1), ("cascade", 2)])? {
                0 => schema = Some(self.identifier()?),
                1 => drop(self.option_value()?),
                _ => {}
            }
        }
        Ok(Ddl::CreateExtension { name, if_not_exists, schema })
    }

    fn create_statistics(&mut self) -> Result<Ddl> {
        let (if_not_exists, name) = (self.eat("if not exists"), self.name()?);
        self.optional_tuple(|p| p.one_of(&[("ndistinct", ()), ("dependencies", ()), ("mcv", ())]))?;
        let columns = self.expect("on")?.list(Self::expr)?;
        Ok(Ddl::CreateStatistics { name, if_not_exists, columns, table: self.expect("from")?.name()? })
    }

    fn create_schema(&mut self) -> Result<Ddl> {
        let if_not_exists = self.eat("if not exists");
        let name = (!self.sees("authorization")).then(|| self.identifier()).transpose()?;
        let owner = self.after("authorization", Self::role)?.unwrap_or(RoleName::CurrentUser);
        self.refuse("CREATE SCHEMA ...", &["create", "grant"])?;
        let name = match (name, &owner) {
            (Some(name), _) => name,
            (None, RoleName::Named(owner)) => owner.clone(),
            _ => return Err(unsupported("CREATE SCHEMA without a name", Pos(0))),
        };
        Ok(Ddl::CreateSchema { name, if_not_exists, owner })
    }

    pub(super) fn role(&mut self) -> Result<RoleName> {
        if self.eat_any(&["current_user", "current_role"]) {
            return Ok(RoleName::CurrentUser);
        }
        if self.eat("session_user") { Ok(RoleName::SessionUser) } else { self.identifier().map(RoleName::Named) }
    }

    fn create_index(&mut self) -> Result<CreateIndex> {
        let unique = self.eat("unique");
        let concurrently = self.expect("index")?.eat("concurrently");
        let if_not_exists = self.eat("if not exists");
        Ok(CreateIndex {
            unique,
            concurrently,
            if_not_exists,
            name: (if_not_exists || !self.sees("on")).then(|| self.identifier()).transpose()?,
            table: self.expect("on")?.relation()?,
            method: self.after("using", Self::identifier)?,
            elements: self.tuple(Self::index_element)?,
            include: self.include()?,
            nulls_not_distinct: self.nulls_not_distinct(),
            options: self.storage_options()?,
            predicate: self.after("where", Self::expr)?,
        })
    }

    pub(super) fn include(&mut self) -> Result<Vec<String>> {
        Ok(self.after("include", |p| p.tuple(Self::identifier))?.unwrap_or_default())
    }

    pub(super) fn nulls_not_distinct(&mut self) -> bool {
        !self.eat("nulls distinct") && self.eat("nulls not distinct")
    }

    pub(super) fn index_element(&mut self) -> Result<IndexElement> {
        let expr = match self.text() {
            "(" => self.parens(Self::expr)?,
            _ if self.sees_function() => self.function()?,
            _ => Expr { pos: self.pos(), kind: ExprKind::Column(vec![self.identifier()?]) },
        };
        let collation = self.after("collate", Self::name)?;
        let operator_class = (self.sees_identifier() && !self.sees("nulls")).then(|| self.name()).transpose()?;
        let class_options =
            if operator_class.is_some() { self.optional_tuple(Self::storage_option)? } else { Vec::new() };
        let (descending, nulls_first) = self.direction(&[]);
        Ok(IndexElement { expr, collation, operator_class, class_options, descending, nulls_first })
    }

    /// An optional `WITH (...)`, and the tablespace, which must be the only one.
    pub(super) fn storage_options(&mut self) -> Result<Vec<NamedOption>> {
        let options = self.after("with", |p| p.tuple(Self::storage_option))?;
        let pos = self.pos();
        if self.eat_any(&["tablespace", "using index tablespace"]) && self.identifier()? != "pg_default" {
            return Err(unsupported("TABLESPACE", pos));
        }
        Ok(options.unwrap_or_default())
    }

    pub(super) fn storage_option(&mut self) -> Result<NamedOption> {
        let (pos, name) = (self.pos(), self.dotted(Self::label)?.join("."));
        Ok(NamedOption { name, value: self.after("=", Self::option_value)?, columns: Vec::new(), pos })
    }

    pub(super) fn sequence_options(&mut self) -> Result<Vec<SequenceOption>> {
        let mut options = Vec::new();
        while !self.at_end() && !self.sees(")") {
            self.add_sequence_option(&mut options)?;
        }
        Ok(options)
    }

    pub(super) fn add_sequence_option(&mut self, options: &mut Vec<SequenceOption>) -> Result<()> {
        let pos = self.pos();
        let option = match self.text() {
            "as" => SequenceOption::As(self.skip().type_name()?),
            "cache" => SequenceOption::Cache(self.skip().bigint()?),
            "minvalue" => SequenceOption::MinValue(Some(self.skip().bigint()?)),
            "maxvalue" => SequenceOption::MaxValue(Some(self.skip().bigint()?)),
            "sequence" => SequenceOption::Name(self.expect("sequence name")?.name()?),
            "owned" => SequenceOption::OwnedBy(self.expect("owned by")?.unless("none", Self::table_and_column)?),
            "restart" => {
                let given = self.skip().eat("with") || self.sees_number();
                SequenceOption::Restart(given.then(|| self.bigint()).transpose()?)
            }
            _ if self.eat_any(&["increment by", "increment"]) => SequenceOption::Increment(self.bigint()?),
            _ if self.eat_any(&["start with", "start"]) => SequenceOption::Start(self.bigint()?),
            _ if self.eat("no minvalue") => SequenceOption::MinValue(None),
            _ if self.eat("no maxvalue") => SequenceOption::MaxValue(None),
            _ => SequenceOption::Cycle(self.one_of(&[("cycle", true), ("no cycle", false)])?),
        };
        if options.iter().any(|earlier| discriminant(earlier) == discriminant(&option)) {
            return Err(syntax_error("conflicting or redundant options", pos));
        }
        options.push(option);
        Ok(())
    }

    fn bigint(&mut self) -> Result<i64> {
        let text = self.signed_number()?;
        let whole = !text.contains(['.', 'e']);
        let state = if whole { SqlState::NUMERIC_VALUE_OUT_OF_RANGE } else { SqlState::INVALID_TEXT_REPRESENTATION };
        text.parse().map_err(|_| Error::new(state, format!("value \"{text}\" does not fit type bigint")))
    }

    fn table_and_column(&mut self) -> Result<(Name, String)> {
        let (pos, mut parts) = (self.pos(), self.dotted(Self::identifier)?);
        match parts.pop() {
            Some(column) if !parts.is_empty() => Ok((name_from(parts, pos)?, column)),
            _ => Err(syntax_error("column name must be qualified", Pos(0))),
        }
    }

    pub(super) fn cascade(&mut self) -> bool {
        !self.eat("restrict") && self.eat("cascade")
    }

    pub(super) fn drop_objects(&mut self) -> Result<Ddl> {
        let kind = self.object_kind("DROP")?;
        let concurrently = kind == ObjectKind::Index && self.eat("concurrently");
        let if_exists = self.eat("if exists");
        if kind.is_routine() {
            let names = self.list(Self::routine_name)?;
            return Ok(Ddl::DropRoutines { kind, names, if_exists, cascade: self.cascade() });
        } else if matches!(kind, ObjectKind::Trigger | ObjectKind::Policy) {
            let (name, table, _) = (self.identifier()?, self.expect("on")?.name()?, self.cascade());
            return Ok(Ddl::DropMember { kind, table, name, if_exists });
        }
        let names = self.list(|p| p.object_name(kind))?;
        Ok(Ddl::Drop { kind, names, if_exists, cascade: self.cascade(), concurrently })
    }

    pub(super) fn refresh(&mut self) -> Result<Ddl> {
        let (concurrently, name) = (self.expect("materialized view")?.eat("concurrently"), self.name()?);
        Ok(Ddl::Refresh { name, concurrently, with_data: self.wants_data() })
    }

    pub(super) fn truncate(&mut self) -> Result<Ddl> {
        self.eat("table");
        let tables = self.list(Self::relation)?;
        let restart_identity = !self.eat("continue identity") && self.eat("restart identity");
        Ok(Ddl::Truncate { tables, restart_identity, cascade: self.cascade() })
    }

    pub(super) fn comment(&mut self) -> Result<Ddl> {
        let (kind, name, member) = if let Some((table, column)) = self.after("column", Self::table_and_column)? {
            (ObjectKind::Column, table, Some(column))
        } else if let Some(constraint) = self.after("constraint", Self::identifier)? {
            self.expect("on")?.eat("domain");
            (ObjectKind::Constraint, self.name()?, Some(constraint))
        } else {
            let kind = self.object_kind("COMMENT ON")?;
            if kind.is_routine() {
                let name = self.routine_name()?;
                let action = AlterAction::Comment(self.expect("is")?.unless("null", Self::string)?);
                return Ok(Ddl::AlterRoutine { kind, name, action });
            }
            let is_member = matches!(kind, ObjectKind::Trigger | ObjectKind::Policy);
            let member =
                is_member.then(|| self.identifier().and_then(|it| self.expect("on").map(|_| it))).transpose()?;
            (kind, self.object_name(kind)?, member)
        };
        Ok(Ddl::Comment { kind, name, member, text: self.expect("is")?.unless("null", Self::string)? })
    }
}
