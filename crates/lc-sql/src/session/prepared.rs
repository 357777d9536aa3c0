//! Prepared statements, and their cached plans.

use std::sync::Arc;

use lc_sql_syntax::ast::{Access, Statement, Transaction};
use lc_sql_types::{Error, Result, Type, bail, error};

use super::{Scope, Session, commands};
use crate::context::Context;
use crate::parse::{executed, has_plan};
use crate::state::{Parsed, Prepared, ResultColumn, Shape};
use crate::statement::Plan;

/// The text of a session's named statements. A plan takes about a hundred times as much memory.
const TEXT_BYTES_MAX: usize = 4 << 20;

/// The columns of a statement's rows, if it returns any.
pub(super) type Columns = Option<Arc<[ResultColumn]>>;

impl Parsed {
    /// The statement inside a `PREPARE`.
    pub(super) fn part(&self, statement: &Statement, text: &str) -> Parsed {
        let (tables, shape, memory) = (self.tables.clone(), Shape::new(0..text.len()), self.memory.clone());
        let text = Arc::<str>::from(text);
        Parsed { shown: text.clone(), text, statement: Some(statement.clone()), tables, shape, memory }
    }

    /// Whether the statement acts only on the session or the list of databases, so that any node can run it.
    pub(super) fn runs_anywhere(&self) -> bool {
        use Statement as S;
        self.statement.as_ref().is_none_or(|statement| match statement {
            S::Transaction(it) => !matches!(it, Transaction::Savepoint(_)),
            S::Access(it) => !matches!(**it, Access::Grant(_) | Access::Revoke(_) | Access::DefaultPrivileges { .. }),
            S::CreateDatabase { .. }
            | S::DropDatabase { .. }
            | S::RestoreDatabase { .. }
            | S::AlterDatabaseSet { .. }
            | S::AlterDatabaseOwner { .. }
            | S::Checkpoint => true,
            S::Set(_) | S::SetTransaction { .. } | S::Reset(_) | S::Show(_) | S::Discard(_) | S::Unlisten(_) => true,
            S::Deallocate(_) | S::Close(_) | S::Fetch { .. } | S::Listen(_) => true,
            S::Merge(_) | S::Call(_) | S::Do(_) | S::Notify { .. } | S::ImportSnapshot(_) => false,
            S::Query(_) | S::Insert(_) | S::Update(_) | S::Delete(_) | S::Explain { .. } | S::Execute { .. } => false,
            S::Ddl(_) | S::Copy(_) | S::SetConstraints { .. } | S::Lock { .. } | S::Vacuum { .. } => false,
            S::Prepare { .. } | S::DeclareCursor(_) | S::AlterDatabaseRegions { .. } | S::ViewQuery(_) => false,
        })
    }

    /// In a transaction block, it leaves an edit of the users on the node that runs it.
    pub(super) fn changes_users(&self) -> bool {
        matches!(self.statement, Some(Statement::Access(_)))
    }

    pub(super) fn has_plan(&self) -> bool {
        matches!(&self.statement, Some(statement) if has_plan(statement) || matches!(statement, Statement::DeclareCursor(_)))
    }

    /// With `infers`, the statement may use more parameters than are declared.
    pub(super) fn plan(&self, cx: &mut Context, declared: &[Type], infers: bool) -> Result<Planned> {
        let (plan, returns_rows) = match &self.statement {
            Some(Statement::DeclareCursor(it)) => {
                (Plan::prepare(cx, &Statement::Query(it.query.clone()), declared, infers)?, false)
            }
            Some(statement) => (Plan::prepare(cx, statement, declared, infers)?, true),
            None => return Err(Error::internal("an empty query has no plan")),
        };
        let columns = plan.columns.as_deref().filter(|_| returns_rows).map(Arc::from);
        Ok(Planned { plan, columns, search_path: cx.session.settings.search_path.clone() })
    }
}

#[derive(Clone)]
pub(super) struct Planned {
    pub plan: Arc<Plan>,
    pub columns: Columns,
    search_path: Arc<[String]>,
}

impl Planned {
    fn result_oids(&self) -> Vec<u32> {
        self.columns.iter().flat_map(|columns| columns.iter().map(|column| column.ty.oid())).collect()
    }
}

impl Session {
    /// Splits a text into its statements. An empty text gives one empty statement.
    pub(super) fn parse(&mut self, text: &str) -> Result<Vec<Parsed>> {
        let (script, memory) = crate::parse::script(&self.state, text)?;
        for (long, short) in script.truncated {
            self.state.notice(error!(NAME_TOO_LONG, "identifier \"{long}\" will be truncated to \"{short}\""));
        }
        let (text, memory) = (Arc::<str>::from(text), Arc::new(memory));
        let mut shown = text.clone();
        if script.statements.iter().any(|(statement, _)| crate::parse::has_password(statement)) {
            self.transferred.has_new_password = true;
            shown = lc_sql_syntax::normalize(&text).into();
        }
        let empty = script.statements.is_empty().then_some(((None, 0..0), Vec::new()));
        let statements = script.statements.into_iter().map(|it| (Some(it.0), it.1)).zip(script.tables).chain(empty);
        let parsed = |((statement, bytes), tables)| Parsed {
            text: text.clone(),
            shown: shown.clone(),
            statement,
            tables,
            shape: Shape::new(bytes),
            memory: memory.clone(),
        };
        Ok(statements.map(parsed).collect())
    }

    /// Whether a text has only `BEGIN`, statements on settings, and queries that change no rows.
    pub fn text_only_reads(&self, text: &str) -> Result<bool> {
        let (script, _memory) = crate::parse::script(&self.state, text)?;
        let schema = self.state.schemas.last();
        let may_write = |name: &str| name == "pg_notify" || schema.functions_named(name).next().is_some();
        let is_known = |name: &str| crate::callable::Callable::named(name).next().is_some();
        let mut calls = script.tables.iter().flatten().filter_map(|name| name.strip_suffix("()"));
        // A view can call a function too.
        let reads_views = script.tables.iter().flatten().any(|name| schema.has_view_with_code(name));
        let runs_code = reads_views || calls.any(|name| may_write(name) || !is_known(name));
        Ok(!runs_code
            && script.statements.iter().all(|(statement, _)| match statement {
                // Only the outermost `WITH` can write.
                Statement::Query(query) => {
                    query.with.iter().flat_map(|it| &it.ctes).all(|it| matches!(it.statement, Statement::Query(_)))
                }
                Statement::Set(_) | Statement::SetTransaction { .. } | Statement::Reset(_) | Statement::Show(_) => true,
                other => matches!(other, Statement::Transaction(Transaction::Begin { .. })),
            }))
    }

    /// Like [`Session::text_only_reads`], for a prepared statement.
    pub fn statement_only_reads(&mut self, name: &str) -> Result<bool> {
        let text = self.prepared(name)?.text.clone();
        self.text_only_reads(&text)
    }

    fn parse_one(&mut self, text: &str) -> Result<Arc<Parsed>> {
        let Ok([parsed]) = <[Parsed; 1]>::try_from(self.parse(text)?) else {
            bail!(SYNTAX_ERROR, "cannot insert multiple commands into a prepared statement");
        };
        Ok(Arc::new(parsed))
    }

    /// Prepares a statement. The types of parameters with the oid 0, and of further ones, are inferred.
    pub fn prepare(&mut self, name: &str, text: &str, oids: &[u32]) -> Result<()> {
        self.end_statement(None);
        if name.is_empty() {
            self.close_statement(name);
        }
        let parsed = self.parse_one(text)?;
        self.admit(parsed.statement.as_ref())?;
        self.show_active(&parsed);
        let mut type_of = |oid: u32| match Type::from_oid(oid).filter(|ty| ty.extension().is_none()) {
            None if oid != 0 => user_type(&self.context()?, oid),
            built_in => Ok(built_in.unwrap_or(Type::UNKNOWN)),
        };
        let declared = oids.iter().map(|oid| type_of(*oid)).collect::<Result<_>>()?;
        self.add_statement(name, parsed, declared, false)
    }

    pub(super) fn add_statement(
        &mut self,
        name: &str,
        parsed: Arc<Parsed>,
        declared: Vec<Type>,
        from_sql: bool,
    ) -> Result<()> {
        let planned = parsed.has_plan().then(|| self.resolve(|cx| parsed.plan(cx, &declared, true))).transpose()?;
        let planned = planned.map(|(planned, _)| planned);
        self.residency.note_use(&parsed);
        if self.state.prepared.contains_key(name) {
            bail!(DUPLICATE_PREPARED_STATEMENT, "prepared statement \"{name}\" already exists");
        } else if self.state.prepared_bytes + counted_bytes(name, &parsed.text) > TEXT_BYTES_MAX {
            bail!(
                PROGRAM_LIMIT_EXCEEDED,
                "the session's prepared statements would exceed {} MiB",
                TEXT_BYTES_MAX >> 20
            );
        }
        let parameters = planned.as_ref().map_or(declared, |it| it.plan.parameters.clone());
        let (text, result_oids) = (parsed.text.clone(), planned.as_ref().map(Planned::result_oids).unwrap_or_default());
        self.replace_statement(
            name,
            Some(Prepared { text, parameters, from_sql, is_withheld: false, result_oids, parsed: Some(parsed) }),
        );
        self.plans.extend(planned.map(|it| (name.to_owned(), it)));
        Ok(())
    }

    /// Forgets a prepared statement, if it exists.
    pub fn close_statement(&mut self, name: &str) {
        self.replace_statement(name, None);
    }

    pub(super) fn close_named_statements(&mut self) {
        let names: Vec<_> = self.state.prepared.keys().filter(|name| !name.is_empty()).cloned().collect();
        names.iter().for_each(|name| self.close_statement(name));
    }

    pub(super) fn replace_statement(&mut self, name: &str, new: Option<Prepared>) {
        let bytes = |it: &Option<Prepared>| it.as_ref().map_or(0, |it| counted_bytes(name, &it.text));
        self.state.prepared_bytes += bytes(&new);
        self.state.prepared_bytes -= bytes(&self.state.prepared.remove(name));
        self.state.prepared.extend(new.map(|it| (name.to_owned(), it)));
        self.plans.remove(name);
        self.transferred.note_statement(name);
    }

    pub(super) fn prepared(&mut self, name: &str) -> Result<&mut Prepared> {
        self.state.prepared.get_mut(name).ok_or_else(|| match name {
            "" => error!(INVALID_SQL_STATEMENT_NAME, "unnamed prepared statement does not exist"),
            _ => error!(INVALID_SQL_STATEMENT_NAME, "prepared statement \"{name}\" does not exist"),
        })
    }

    pub(super) fn parsed(&mut self, name: &str) -> Result<Arc<Parsed>> {
        let Prepared { parsed, text, is_withheld, .. } = self.prepared(name)?;
        if let Some(parsed) = parsed {
            return Ok(parsed.clone());
        } else if *is_withheld {
            bail!(INSUFFICIENT_PRIVILEGE, "statement \"{name}\" was prepared for a restricted table; prepare it again");
        }
        let text = text.clone();
        let parsed = self.parse_one(&text)?;
        Ok(self.prepared(name)?.parsed.insert(parsed).clone())
    }

    /// The plan of a prepared statement that has one, for the current schema.
    pub(super) fn current_plan(&mut self, name: &str) -> Result<(Planned, Scope)> {
        let (parsed, cached) = (self.parsed(name)?, self.plans.get(name).cloned());
        let scope = Scope::of(self.context()?);
        self.residency.note_use(&parsed);
        let mut cx = scope.context(&self.txn, &mut self.state);
        if let Some(cached) = cached
            && cached.search_path == cx.session.settings.search_path
            && cached.plan.is_current(&mut cx)?
        {
            return Ok((cached, Scope::of(cx)));
        }
        let declared = cx.session.prepared[name].parameters.clone();
        let (planned, scope) = (parsed.plan(&mut cx, &declared, false)?, Scope::of(cx));
        if self.prepared(name)?.result_oids != planned.result_oids() {
            let mut error = error!(FEATURE_NOT_SUPPORTED, "cached plan must not change result type");
            // asyncpg and JDBC recognize this error by its routine, and prepare the statement again.
            error.routine = Some("RevalidateCachedQuery");
            return Err(error);
        }
        self.plans.insert(name.to_owned(), planned.clone());
        Ok((planned, scope))
    }

    /// The plan of `outer`, which executes or explains the prepared statement `name`.
    pub(super) fn executed_plan(&mut self, outer: &Statement, name: &str) -> Result<(Planned, Scope)> {
        let Statement::Explain { options, .. } = outer else { return self.current_plan(name) };
        let (parsed, declared) = (self.parsed(name)?, self.prepared(name)?.parameters.clone());
        let statement = parsed.statement.clone().ok_or_else(|| Error::unsupported("EXPLAIN of an empty query"))?;
        let explain = Statement::Explain { options: options.clone(), statement: Box::new(statement) };
        self.resolve(|cx| parsed.part(&explain, &parsed.text).plan(cx, &declared, false))
    }

    /// The types of a prepared statement's parameters, and its columns if it returns rows.
    pub fn describe_statement(&mut self, name: &str) -> Result<(Vec<Type>, Columns)> {
        let parsed = self.parsed(name)?;
        self.admit(parsed.statement.as_ref())?;
        let columns = match parsed.statement.as_ref().and_then(|outer| Some((outer, executed(outer)?))) {
            _ if parsed.has_plan() => self.current_plan(name)?.0.columns,
            Some((outer, (name, _))) => self.executed_plan(outer, name)?.0.columns,
            None => self.columns_without_plan(&parsed),
        };
        Ok((self.prepared(name)?.parameters.clone(), columns))
    }

    pub(super) fn columns_without_plan(&self, parsed: &Parsed) -> Columns {
        match parsed.statement.as_ref()? {
            Statement::Show(name) => Some(commands::shown_columns(name.as_deref())),
            Statement::Fetch { cursor, is_move: false, .. } => self.portals.get(cursor)?.columns.clone(),
            _ => None,
        }
    }
}

/// The unnamed statement is not counted: there is only one.
fn counted_bytes(name: &str, text: &str) -> usize {
    if name.is_empty() { 0 } else { name.len() + text.len() + 32 }
}

fn user_type(cx: &Context, oid: u32) -> Result<Type> {
    let found = cx.schema.type_with_oid(oid).and_then(|ty| cx.schema.declared(ty, -1)).map(|it| it.ty);
    found.ok_or_else(|| Error::unsupported(format_args!("the type with OID {oid}")))
}
