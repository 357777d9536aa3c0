//! The rows of a portal, and `DECLARE`, `FETCH` and `MOVE`.
//!
//! A cursor computes its rows on demand. One with `SCROLL` stores them at once, and one with `HOLD` at the commit.
//! One with neither `SCROLL` nor `NO SCROLL` keeps the rows that it has passed, and can go back, while they are few.

use std::sync::Arc;

use lc_sql_syntax::ast::{DeclareCursor, FetchDirection};
use lc_sql_txn::Snapshot;
use lc_sql_types::{Error, Result, VALUE_BYTES_MAX, Value, bail, error};

use super::portal::{Portal, Stage};
use super::{Formats, Outcome, Output, Scope, Session};
use crate::context::Context;
use crate::state::{CodeCursor, DeclaredCursor, Parsed, StoredRows};
use crate::statement::{Execution, Plan};

/// The most that a cursor without `SCROLL` keeps in order to go back. Most are read once, from a large table.
const PASSED_BYTES_MAX: usize = 4 << 20;

/// The portal whose columns and formats apply, and where the rows go.
type Destination<'a, 'b> = Option<(&'a Portal, &'a mut (dyn Output + 'b))>;

pub(super) struct Cursor {
    execution: Option<Execution>,
    scope: Scope,
    /// The rows after the first `skipped` that have been computed.
    stored: StoredRows,
    skipped: i64,
    /// The number of the current row: 0 before the first, and the row count + 1 after the last.
    position: i64,
    is_scrollable: bool,
    /// The count of an `INSERT`, `UPDATE` or `DELETE` that has ended.
    pub changed_rows: u64,
}

impl Cursor {
    pub fn running(execution: Execution, scope: Scope) -> Box<Cursor> {
        Box::new(Cursor { execution: Some(execution), ..Cursor::empty(scope) })
    }

    /// Rows that need no schema to be printed.
    pub fn of_rows(rows: Vec<Vec<Value>>) -> Box<Cursor> {
        let stored = StoredRows::of(rows);
        Box::new(Cursor { stored, ..Cursor::empty(Scope { snapshot: Snapshot::latest(), schema: Arc::default() }) })
    }

    fn empty(scope: Scope) -> Cursor {
        Cursor {
            execution: None,
            scope,
            stored: StoredRows::default(),
            skipped: 0,
            position: 0,
            is_scrollable: false,
            changed_rows: 0,
        }
    }

    /// Releases the execution's memory and snapshot.
    fn end_execution(&mut self) {
        self.changed_rows = self.execution.take().map_or(0, |execution| execution.count());
        self.scope.snapshot = Snapshot::latest();
    }

    fn store_rest(&mut self, cx: &mut Context) -> Result<()> {
        if let Some(execution) = &mut self.execution {
            while let Some(row) = execution.next(cx)? {
                self.stored.push(&cx.session.engine, row)?;
            }
            self.end_execution();
        }
        Ok(())
    }

    /// Moves by `distance` rows, or to the end, and visits each. Returns their number.
    fn walk(
        &mut self,
        cx: &mut Context,
        distance: i64,
        mut visit: impl FnMut(&Context, &[Value]) -> Result<()>,
    ) -> Result<u64> {
        if distance < 0 && !self.is_scrollable {
            return Err(error!(OBJECT_NOT_IN_PREREQUISITE_STATE, "cursor can only scan forward")
                .with_hint("Declare it with SCROLL."));
        }
        if let Some(execution) = self.execution.as_mut().filter(|_| distance > 0) {
            execution.lock_ahead(cx, distance as usize)?;
        }
        for count in 0..distance.unsigned_abs() {
            let is_ahead = distance > 0 && self.position == self.skipped + self.stored.rows.len() as i64;
            if let Some(execution) = self.execution.as_mut().filter(|_| is_ahead) {
                if let Some(row) = execution.next(cx)? {
                    self.position += 1;
                    self.is_scrollable = self.is_scrollable
                        && self.stored.push(&cx.session.engine, row).is_ok()
                        && self.stored.rows.bytes() <= PASSED_BYTES_MAX;
                    if !self.is_scrollable && (std::mem::replace(&mut self.skipped, self.position) == 0) {
                        self.stored = StoredRows::default();
                    }
                    visit(cx, row)?;
                    continue;
                }
                self.end_execution();
            }
            self.position =
                (self.position + distance.signum()).clamp(0, self.skipped + self.stored.rows.len() as i64 + 1);
            match usize::try_from(self.position - self.skipped - 1).ok().filter(|index| *index < self.stored.rows.len())
            {
                Some(index) => visit(cx, self.stored.rows.get(index)?)?,
                None => return Ok(count),
            }
        }
        Ok(distance.unsigned_abs())
    }

    /// The rows to skip, and then the rows to return. Negative numbers go backward.
    fn distances(&self, direction: FetchDirection) -> (i64, i64) {
        use FetchDirection::{Absolute, Backward, Forward, Relative};
        let offset = match direction {
            Forward(0) | Backward(0) => 0,
            Forward(count) => return (0, count),
            Backward(count) => return (0, -count),
            Absolute(..0) if !self.is_scrollable => -1,
            Absolute(number @ ..0) => (self.stored.rows.len() as i64 + 1 - self.position).saturating_add(number),
            Absolute(number) => number - self.position,
            Relative(offset) => offset,
        };
        match offset {
            0 if self.position == 0 => (0, 0),
            0.. => (offset - 1, 1),
            _ => (offset + 1, -1),
        }
    }
}

impl Session {
    /// Moves a cursor, and sends the rows that it passes.
    pub(super) fn send_rows(
        &mut self,
        cursor: &mut Cursor,
        distance: impl TryInto<i64>,
        mut to: Destination,
    ) -> Result<u64> {
        let mut cx = cursor.scope.clone().context(&self.txn, &mut self.state);
        let count = cursor.walk(&mut cx, distance.try_into().unwrap_or(i64::MAX), |cx, values| match &mut to {
            Some((portal, out)) => out.row(encode(cx, portal, values, &mut self.row)?, &self.row),
            None => Ok(()),
        });
        // A query that has started again may have a newer schema.
        cursor.scope.schema = cx.schema;
        self.row.clear();
        self.row.shrink_to(64 << 10);
        count
    }

    pub(super) fn declare(
        &mut self,
        parsed: &Arc<Parsed>,
        declared: &DeclareCursor,
        plan: &Arc<Plan>,
        values: Vec<Value>,
        scope: Scope,
    ) -> Result<Outcome> {
        if !declared.hold {
            self.require_block("DECLARE CURSOR")?;
        }
        let mut cursor = self.start(plan, values, scope, true)?;
        cursor.is_scrollable = declared.scroll.unwrap_or(!plan.locks);
        let shown = Arc::new(DeclaredCursor {
            name: declared.name.clone(),
            text: parsed.text.to_string(),
            is_held: declared.hold,
            is_binary: declared.binary,
            scrolls: cursor.is_scrollable,
            created_micros: self.state.statement_micros,
        });
        if declared.scroll == Some(true) {
            cursor.store_rest(&mut cursor.scope.clone().context(&self.txn, &mut self.state))?;
        }
        let mut portal =
            Portal::new(parsed.clone(), plan.columns.as_deref().map(Arc::from), Stage::Started(cursor, "SELECT"));
        (portal.is_held, portal.formats) = (declared.hold, Formats(vec![declared.binary.into()]));
        self.state.declared_cursors.retain(|it| it.strong_count() > 0);
        self.state.declared_cursors.push(Arc::downgrade(&shown));
        portal.shown = Some(shown);
        self.add_portal(&declared.name, portal)?;
        Ok(Outcome::Complete("DECLARE CURSOR".to_owned()))
    }

    /// Makes a cursor that stored code has opened one of the client's.
    pub(super) fn adopt_cursor(&mut self, name: &str) -> Result<()> {
        let Some(CodeCursor { columns, rows, position, is_forward_only, .. }) = self.state.code.cursors.remove(name)
        else {
            return Ok(());
        };
        let scope = Scope { snapshot: Snapshot::latest(), schema: self.state.schemas.last() };
        let cursor =
            Box::new(Cursor { stored: rows, position, is_scrollable: !is_forward_only, ..Cursor::empty(scope) });
        let parsed = self.parse("")?.pop().ok_or_else(|| Error::internal("an empty text has no statement"))?;
        self.add_portal(name, Portal::new(Arc::new(parsed), Some(columns), Stage::Started(cursor, "SELECT")))
    }

    /// `FETCH`, or `MOVE` if the statement's `portal` has no columns.
    pub(super) fn fetch(
        &mut self,
        name: &str,
        direction: FetchDirection,
        portal: &Portal,
        limit: Option<u64>,
        out: &mut dyn Output,
    ) -> Result<Outcome> {
        let (name, mut source) = self.portals.remove_entry(name).ok_or_else(|| missing(name))?;
        let (mut cursor, tag) = match std::mem::replace(&mut source.stage, Stage::Done) {
            Stage::Bound(plan, values, scope) if source.columns.is_some() => {
                (self.start(&plan, values, scope, true)?, "SELECT")
            }
            Stage::Started(cursor, tag) => (cursor, tag),
            _ => bail!(OBJECT_NOT_IN_PREREQUISITE_STATE, "portal \"{name}\" cannot be run"),
        };
        if cursor.is_scrollable && matches!(direction, FetchDirection::Absolute(..0)) {
            cursor.store_rest(&mut cursor.scope.clone().context(&self.txn, &mut self.state))?;
        }
        let ((skipped, distance), returns_rows) = (cursor.distances(direction), portal.columns.is_some());
        if returns_rows && limit.is_some_and(|limit| limit < distance.unsigned_abs()) {
            return Err(Error::unsupported("FETCH of more rows than the Execute message allows"));
        }
        self.send_rows(&mut cursor, skipped, None)?;
        let count = self.send_rows(&mut cursor, distance, returns_rows.then_some((portal, out)))?;
        source.stage = Stage::Started(cursor, tag);
        self.portals.insert(name, source);
        Ok(Outcome::Complete(format!("{} {count}", if returns_rows { "FETCH" } else { "MOVE" })))
    }

    pub(super) fn store_held_cursors(&mut self) -> Result<()> {
        for portal in self.portals.values_mut().filter(|portal| portal.is_held) {
            if let Stage::Started(cursor, _) = &mut portal.stage {
                cursor.store_rest(&mut cursor.scope.clone().context(&self.txn, &mut self.state))?;
            }
        }
        Ok(())
    }
}

pub(super) fn missing(name: &str) -> Error {
    error!(INVALID_CURSOR_NAME, "cursor \"{name}\" does not exist")
}

/// Returns the number of values.
fn encode(cx: &Context, portal: &Portal, values: &[Value], row: &mut Vec<u8>) -> Result<usize> {
    let columns = portal.columns.as_deref().unwrap_or_default();
    row.clear();
    for (position, (value, column)) in values.iter().zip(columns).enumerate() {
        row.extend((-1_i32).to_be_bytes());
        let start = row.len();
        match value {
            Value::Null => continue,
            _ if portal.formats.is_binary(position) => value.write_binary(column.ty, cx, row)?,
            _ => value.write_client_text(column.ty, cx, row)?,
        }
        if row.len() > VALUE_BYTES_MAX {
            bail!(
                PROGRAM_LIMIT_EXCEEDED,
                "a row of the result would exceed the limit of {} MiB",
                VALUE_BYTES_MAX >> 20
            );
        }
        let length = (row.len() - start) as u32;
        row[start - 4..start].copy_from_slice(&length.to_be_bytes());
    }
    Ok(columns.len().min(values.len()))
}
