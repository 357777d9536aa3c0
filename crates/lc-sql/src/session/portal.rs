//! Portals: statements with their parameters, which run at once or some rows at a time.

use std::sync::Arc;

use bytes::Bytes;
use lc_sql_syntax::ast::{Expr, Statement};
use lc_sql_txn::Partitions;
use lc_sql_types::{Error, Result, Type, Value, bail, error};

use super::confirmation::{Confirmed, confirmed};
use super::cursor::Cursor;
use super::prepared::{Columns, Planned};
use super::{Scope, Session, Status};
use crate::context::Context;
use crate::expr::{Clause, RowExpr};
use crate::memory::Reservation;
use crate::parse::executed;
use crate::state::{Parsed, ResultColumn};
use crate::statement::{Command, Execution, Plan};

const PORTALS_MAX: usize = 1000;

/// Receives what a statement sends to its client. A call may block until the client has read earlier data.
pub trait Output {
    /// A row of `count` values. Each has a 32-bit length, which is -1 for NULL.
    fn row(&mut self, count: usize, values: &[u8]) -> Result<()>;
    /// A `COPY` begins.
    fn begin_copy(&mut self, is_from_client: bool, is_binary: bool, column_count: usize) -> Result<()>;
    /// A row of `COPY TO`, or `None` at its end.
    fn copy_data(&mut self, data: Option<&[u8]>) -> Result<()>;
}

/// How an execution has ended.
#[derive(Debug, PartialEq, Eq)]
pub enum Outcome {
    /// With this command tag.
    Complete(String),
    /// At its limit of rows.
    Suspended,
    /// The query was empty.
    Empty,
    /// The client is to send data for [`Session::copy_data`].
    CopyIn,
}

/// The protocol's format codes: none for text, one for all values, or one for each.
#[derive(Clone, Debug, Default)]
pub struct Formats(pub Vec<i16>);

impl Formats {
    /// Whether the value at this position is in binary form.
    pub fn is_binary(&self, position: usize) -> bool {
        self.0.get(position).or(self.0.first()) == Some(&1)
    }

    fn check(&self, count: usize) -> Result<()> {
        if self.0.len() > 1 && self.0.len() != count {
            bail!(PROTOCOL_VIOLATION, "bind message has {} formats for {count} values", self.0.len());
        } else if let Some(code) = self.0.iter().find(|code| !matches!(code, 0 | 1)) {
            bail!(INVALID_PARAMETER_VALUE, "unsupported format code: {code}");
        }
        Ok(())
    }
}

pub(super) struct Portal {
    pub parsed: Arc<Parsed>,
    pub columns: Columns,
    pub formats: Formats,
    pub stage: Stage,
    /// `WITH HOLD`.
    pub is_held: bool,
    /// The savepoints before its creation; `None` once its transaction has committed.
    pub savepoint_count: Option<u64>,
    /// Keeps a cursor in `pg_cursors`.
    pub shown: Option<Arc<crate::state::DeclaredCursor>>,
    /// Where the rows are that the arguments of `EXECUTE` have read.
    read_by_arguments: Partitions,
    /// For the parameters of a named portal.
    memory: Option<Reservation>,
}

pub(super) enum Stage {
    /// A statement without a plan that has not run yet.
    Unplanned,
    Bound(Arc<Plan>, Vec<Value>, Scope),
    /// The rows of a statement, and the beginning of its tag.
    Started(Box<Cursor>, &'static str),
    Done,
}

impl Portal {
    pub fn new(parsed: Arc<Parsed>, columns: Columns, stage: Stage) -> Portal {
        Portal {
            parsed,
            columns,
            formats: Formats::default(),
            stage,
            is_held: false,
            savepoint_count: None,
            shown: None,
            read_by_arguments: Partitions::NONE,
            memory: None,
        }
    }

    pub fn outlives_transaction(&mut self, is_committed: bool) -> bool {
        self.savepoint_count.take().is_none() || self.is_held && is_committed
    }
}

impl Session {
    /// Parses a simple query. Pass each statement to [`Session::open`], and execute the unnamed portal.
    pub fn begin_query(&mut self, text: &str) -> Result<Vec<Parsed>> {
        self.end_statement(None);
        self.close_statement("");
        let statements = self.parse(text)?;
        self.route_script(&statements)?;
        Ok(statements)
    }

    /// Makes a statement of a simple query the unnamed portal.
    pub fn open(&mut self, parsed: Parsed, is_alone: bool) -> Result<()> {
        self.close_portal("");
        let parsed = Arc::new(parsed);
        self.enter_statement(&parsed)?;
        self.block.has_several |= !is_alone;
        let mut portal = if parsed.has_plan() {
            let (Planned { plan, columns, .. }, scope) =
                self.with_read_locks(|it| it.resolve(|cx| parsed.plan(cx, &[], false)))?;
            Portal::new(parsed, columns, Stage::Bound(plan, Vec::new(), scope))
        } else {
            self.bind_without_plan(parsed)?
        };
        if let Some(Statement::Fetch { cursor, .. }) = &portal.parsed.statement {
            portal.formats = self.portals.get(cursor).map(|it| it.formats.clone()).unwrap_or_default();
        }
        self.add_portal("", portal)
    }

    /// Creates a portal from a prepared statement and the values of its parameters.
    pub fn bind(
        &mut self,
        name: &str,
        statement: &str,
        (formats, values): (&Formats, &[Option<Bytes>]),
        results: Formats,
    ) -> Result<()> {
        if name.is_empty() {
            self.close_portal(name);
        }
        let (parsed, given, wanted) =
            (self.parsed(statement)?, values.len(), self.prepared(statement)?.parameters.len());
        if given != wanted {
            bail!(
                PROTOCOL_VIOLATION,
                "bind message supplies {given} parameters, but prepared statement \"{statement}\" requires {wanted}"
            );
        }
        formats.check(given)?;
        self.enter_statement(&parsed)?;
        let portal = if parsed.has_plan() {
            let (Planned { plan, columns, .. }, scope) = self.with_read_locks(|it| it.current_plan(statement))?;
            let mut cx = scope.context(&self.txn, &mut self.state);
            let values = values.iter().zip(&plan.parameters).enumerate();
            let values = values
                .map(|(at, (bytes, ty))| decode(&cx, bytes.as_deref(), *ty, formats.is_binary(at)))
                .collect::<Result<Vec<_>>>()?;
            Portal::new(parsed, columns, Stage::Bound(plan.for_values(&mut cx, &values)?, values, Scope::of(cx)))
        } else {
            self.bind_without_plan(parsed)?
        };
        portal.columns.as_ref().map_or(Ok(()), |columns| results.check(columns.len()))?;
        self.add_portal(name, Portal { formats: results, ..portal })
    }

    fn bind_without_plan(&mut self, parsed: Arc<Parsed>) -> Result<Portal> {
        let (columns, stage) = match parsed.statement.as_ref().and_then(|outer| Some((outer, executed(outer)?))) {
            Some((outer, (name, arguments))) => self.bind_arguments(outer, name, arguments)?,
            None => (self.columns_without_plan(&parsed), Stage::Unplanned),
        };
        Ok(Portal { read_by_arguments: self.state.reads.rows().all(), ..Portal::new(parsed, columns, stage) })
    }

    fn bind_arguments(&mut self, outer: &Statement, name: &str, arguments: &[Expr]) -> Result<(Columns, Stage)> {
        self.route_execute(name)?;
        let (Planned { plan, columns, .. }, scope) = self.with_read_locks(|it| it.executed_plan(outer, name))?;
        if arguments.len() != plan.parameters.len() {
            bail!(SYNTAX_ERROR, "wrong number of parameters for prepared statement \"{name}\"");
        }
        let mut cx = scope.context(&self.txn, &mut self.state);
        let evaluate = |(argument, ty): (&Expr, &Type)| {
            RowExpr::bind(&mut cx, argument, None, Clause::Argument, Some((*ty, -1)))?.eval(&mut cx, &[])
        };
        let values = arguments.iter().zip(&plan.parameters).map(evaluate).collect::<Result<Vec<_>>>()?;
        Ok((columns, Stage::Bound(plan.for_values(&mut cx, &values)?, values, Scope::of(cx))))
    }

    pub(super) fn add_portal(&mut self, name: &str, mut portal: Portal) -> Result<()> {
        self.route(name, &portal)?;
        if self.portals.contains_key(name) {
            bail!(DUPLICATE_CURSOR, "cursor \"{name}\" already exists");
        } else if !name.is_empty() && self.portals.len() >= PORTALS_MAX {
            bail!(PROGRAM_LIMIT_EXCEEDED, "a session can have at most {PORTALS_MAX} open cursors");
        } else if !name.is_empty() {
            let values = if let Stage::Bound(_, values, _) = &portal.stage { &values[..] } else { &[] };
            let bytes = name.len() + portal.parsed.text.len() + values.iter().map(Value::memory_bytes).sum::<usize>();
            portal.memory.insert(Reservation::new(self.state.memory())).grow(bytes)?;
        }
        portal.savepoint_count = Some(self.block.savepoint_count);
        self.portals.insert(name.to_owned(), portal);
        Ok(())
    }

    /// Forgets a portal, if it exists.
    pub fn close_portal(&mut self, name: &str) {
        self.portals.remove(name);
    }

    /// A portal's columns and their formats, if it returns rows.
    pub fn describe_portal(&self, name: &str) -> Result<Option<(&[ResultColumn], &Formats)>> {
        let portal = self.portals.get(name).ok_or_else(|| self.missing_portal(name))?;
        Ok(portal.columns.as_deref().map(|columns| (columns, &portal.formats)))
    }

    fn missing_portal(&self, name: &str) -> Error {
        self.check_not_failed().err().unwrap_or_else(|| error!(INVALID_CURSOR_NAME, "portal \"{name}\" does not exist"))
    }

    /// Runs a portal until it ends or has sent `limit` rows.
    pub fn execute(&mut self, name: &str, limit: Option<u64>, out: &mut dyn Output) -> Result<Outcome> {
        let (name, mut portal) = self.portals.remove_entry(name).ok_or_else(|| self.missing_portal(name))?;
        self.enter_statement(&portal.parsed)?;
        self.state.reads.add_rows(portal.read_by_arguments, None);
        self.routing.is_home_given = false;
        let txn = self.txn.clone();
        let outcome = confirmed(&txn, self.run(&mut portal, limit, &mut Confirmed { txn: &txn, out }))?;
        self.state.meter.has_run = true;
        if self.block.status != Status::Idle {
            self.block.has_several = true;
            self.portals.insert(name, portal);
        }
        Ok(outcome)
    }

    fn run(&mut self, portal: &mut Portal, limit: Option<u64>, out: &mut dyn Output) -> Result<Outcome> {
        let parsed = portal.parsed.clone();
        let Some(statement) = &parsed.statement else { return Ok(Outcome::Empty) };
        let (mut cursor, tag) = match (std::mem::replace(&mut portal.stage, Stage::Done), statement) {
            (Stage::Bound(plan, values, scope), Statement::DeclareCursor(cursor)) => {
                return self.declare(&parsed, cursor, &plan, values, scope);
            }
            (Stage::Bound(plan, values, scope), _) => {
                (self.start(&plan, values, scope, limit.is_some())?, tag_of(&plan))
            }
            (Stage::Started(cursor, tag), _) => (cursor, tag),
            (Stage::Unplanned, Statement::Fetch { cursor, direction, .. }) => {
                return self.fetch(cursor, *direction, portal, limit, out);
            }
            (Stage::Unplanned, Statement::Show(name)) => (self.show(name.as_deref())?, "SHOW"),
            (Stage::Unplanned, Statement::Copy(copy)) => return self.start_copy(copy, out),
            (Stage::Unplanned, _) => return self.run_command(&parsed, statement).map(Outcome::Complete),
            (Stage::Done, _) => bail!(OBJECT_NOT_IN_PREREQUISITE_STATE, "portal cannot be run"),
        };
        let limit = limit.filter(|_| portal.columns.is_some()).unwrap_or(u64::MAX);
        let sent = self.send_rows(&mut cursor, limit, Some((&*portal, out)))?;
        let outcome = match tag {
            _ if sent == limit => Outcome::Suspended,
            "SHOW" | "EXPLAIN" | "CALL" | "DO" | "NOTIFY" | "SET" => Outcome::Complete(tag.to_owned()),
            _ if portal.columns.is_some() => Outcome::Complete(format!("{tag} {sent}")),
            _ => return Ok(Outcome::Complete(format!("{tag} {}", cursor.changed_rows))),
        };
        portal.stage = Stage::Started(cursor, tag);
        Ok(outcome)
    }

    /// `is_partial` says that the client may not fetch all rows.
    pub(super) fn start(
        &mut self,
        plan: &Arc<Plan>,
        values: Vec<Value>,
        scope: Scope,
        is_partial: bool,
    ) -> Result<Box<Cursor>> {
        let mut cx = scope.context(&self.txn, &mut self.state);
        if plan.locks || !plan.writes.is_empty() || plan.runs_code {
            // Other portals may have written since this one was bound.
            cx.snapshot = cx.txn.refreshed(&cx.snapshot);
        }
        let start = if is_partial { Execution::open } else { Execution::start };
        let execution = start(&mut cx, plan, values)?;
        Ok(Cursor::running(execution, Scope::of(cx)))
    }
}

fn tag_of(plan: &Plan) -> &'static str {
    match plan.command {
        Command::Select => "SELECT",
        Command::Insert => "INSERT 0",
        Command::Update => "UPDATE",
        Command::Delete => "DELETE",
        Command::Merge => "MERGE",
        Command::Call => "CALL",
        Command::Do => "DO",
        Command::Notify => "NOTIFY",
        Command::Set => "SET",
        Command::Explain => "EXPLAIN",
    }
}

fn decode(cx: &Context, bytes: Option<&[u8]>, ty: Type, is_binary: bool) -> Result<Value> {
    match bytes {
        None => Ok(Value::Null),
        Some(bytes) if is_binary => Value::from_binary(bytes, ty, cx),
        Some(bytes) => Value::from_text(&cx.session.style().encoding.decode(bytes)?, ty, cx),
    }
}
