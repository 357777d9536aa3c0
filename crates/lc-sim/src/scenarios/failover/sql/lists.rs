//! Transactions that append to lists and read them, for [`crate::checkers::isolation`].
//!
//! Clients use one batch of lists at a time. Each new batch begins without rows, so inserts race with predicates.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use lc_sql_txn::Isolation;
use lc_sql_types::{Result, SqlState};

use super::SqlBug;
use super::client::{Client, Rows};
use crate::checkers::isolation::{Step, Transaction};

/// The table of each list of a batch.
const SLOTS: [&str; 8] = ["placed", "placed", "by_row", "by_row", "by_row", "by_row", "moving", "everywhere"];
const BATCH: i64 = SLOTS.len() as i64;
const BATCH_MS: u128 = 1400;

enum Statement {
    Append {
        list: i64,
        returns: bool,
    },
    /// Appends only if the row exists, and may give it another region.
    Update {
        list: i64,
        region: Option<String>,
    },
    /// Appends, and returns to a savepoint.
    Undo {
        list: i64,
    },
    Get {
        list: i64,
        locking: &'static str,
    },
    /// Reads lists of one batch, by their ids or by the index of batches.
    Search {
        lists: Range<i64>,
        by_batch: bool,
    },
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    Block(Isolation),
    /// One statement, at READ COMMITTED.
    Autocommit,
    FollowerRead,
}

impl Client {
    pub(super) fn use_lists(&mut self, level: Isolation) {
        let lists = self.visible_lists();
        let (form, statements) = match self.fiber.below(12) {
            0 => (Form::FollowerRead, vec![Statement::Search { lists, by_batch: true }]),
            1 => (Form::Block(level), vec![Statement::Search { lists, by_batch: true }]),
            _ => (Form::Block(level), (0..=self.fiber.below(4)).map(|_| self.a_statement(&lists)).collect()),
        };
        self.route(|client| client.record(form, &statements));
    }

    pub(super) fn append_to_hot_row(&mut self, level: Isolation) {
        let Range { end, .. } = self.visible_lists();
        let list = end - if end / BATCH % 2 == 0 { 2 } else { 3 };
        let statement = [match self.fiber.below(6) {
            choice @ 0..2 => Statement::Append { list, returns: choice == 0 },
            2 | 3 => Statement::Get { list, locking: " FOR SHARE" },
            _ => Statement::Update { list, region: None },
        }];
        // Transactions are serializable only among those of that level.
        let form = if level == Isolation::Serializable { Form::Block(level) } else { Form::Autocommit };
        self.route(|client| client.record(form, &statement));
    }

    pub(super) fn read_all_lists(&mut self) {
        for batch in 0..=(super::BUSY.as_millis() / BATCH_MS) as i64 {
            let search =
                [true, false].map(|by_batch| Statement::Search { lists: batch * BATCH..(batch + 1) * BATCH, by_batch });
            self.insist_on_route(|client| client.record(Form::Block(Isolation::RepeatableRead), &search));
        }
    }

    /// The current batch, without the lists that the client's region may not have.
    fn visible_lists(&self) -> Range<i64> {
        let mut world = self.fiber.world();
        let first = (world.sim.now.as_millis() / BATCH_MS) as i64 * BATCH;
        let is_outside = world.sql().is_restricted() && self.region >= Some(super::REGIONS);
        first + if is_outside { 2 } else { 0 }..first + BATCH
    }

    fn a_statement(&self, lists: &Range<i64>) -> Statement {
        let [list, other] = [(); 2].map(|()| lists.start + self.fiber.below(lists.end.abs_diff(lists.start)) as i64);
        let can_move = self.has_localities() && table_of(list) == "by_row";
        match self.fiber.below(20) {
            choice @ 0..5 => Statement::Append { list, returns: choice == 0 },
            choice @ 5..9 => Statement::Update { list, region: (can_move && choice > 6).then(|| self.a_region()) },
            9 => Statement::Undo { list },
            10 => Statement::Get { list, locking: " FOR UPDATE" },
            11..15 => Statement::Get { list, locking: "" },
            choice => Statement::Search { lists: list.min(other)..list.max(other) + 1, by_batch: choice > 17 },
        }
    }

    pub(super) fn begin(&mut self, level: Isolation) -> Result<()> {
        let name = match (level, self.fiber.world().sql().bug) {
            (Isolation::ReadCommitted, _) | (_, Some(SqlBug::RepeatableReadWeakened)) => "READ COMMITTED",
            (Isolation::RepeatableRead, _) | (_, Some(SqlBug::SerializableWeakened)) => "REPEATABLE READ",
            (Isolation::Serializable, _) => "SERIALIZABLE",
        };
        self.query(&format!("BEGIN ISOLATION LEVEL {name}")).map(drop)
    }

    /// Runs a transaction, and adds it to the history.
    fn record(&mut self, form: Form, statements: &[Statement]) -> Result<()> {
        let (began, mut steps) = (self.fiber.world().unique_number(), Vec::new());
        let round_trips = self.session().transaction().round_trips();
        let outcome = self.transact(form, statements, &mut steps);
        let is_unknown = outcome.as_ref().is_err_and(|error| error.state == SqlState::TRANSACTION_RESOLUTION_UNKNOWN);
        let is_committed = (!is_unknown).then_some(outcome.is_ok());
        let is_spanning = self.session().transaction().round_trips() != round_trips;
        let mut world = self.fiber.world();
        world.report.transactions += u64::from(outcome.is_ok());
        world.report.spanning += u64::from(outcome.is_ok() && is_spanning);
        let (number, ended) = (world.sql().history.len(), world.unique_number());
        world.sim.note(format_args!("T{number} of client {} is committed: {is_committed:?}; {steps:?}", self.id));
        world.sql().history.push(Transaction {
            steps,
            is_committed,
            began,
            ended,
            is_stale: form == Form::FollowerRead,
        });
        outcome
    }

    fn transact(&mut self, form: Form, statements: &[Statement], steps: &mut Vec<Step>) -> Result<()> {
        match form {
            Form::Block(level) => self.begin(level)?,
            Form::Autocommit => return self.execute(&statements[0], steps),
            Form::FollowerRead => _ = self.query("BEGIN AS OF SYSTEM TIME follower_read_timestamp()")?,
        }
        for statement in statements {
            match self.execute(statement, steps) {
                // This node does not have the tables yet.
                Err(error) if error.state == SqlState::UNDEFINED_TABLE && form == Form::FollowerRead => {}
                outcome => outcome.map(|()| self.think(10))?,
            }
        }
        let has_written = steps.iter().any(|step| matches!(step, Step::Append { .. }));
        if has_written && self.fiber.below(3) == 0 {
            self.commit_with_receipt()
        } else {
            self.query("COMMIT").map(drop)
        }
    }

    fn execute(&mut self, statement: &Statement, steps: &mut Vec<Step>) -> Result<()> {
        let began = self.fiber.world().unique_number();
        let element = began as i64;
        let (lists, rows) = match *statement {
            Statement::Append { list, returns } => {
                steps.push(Step::Append { list, element });
                let returning = if returns { " RETURNING id, elements" } else { "" };
                (list..list + i64::from(returns), self.query(&(upsert(list, element) + returning))?)
            }
            Statement::Update { list, ref region } => {
                steps.push(Step::Append { list, element });
                let (table, region) = (table_of(list), region.as_ref().map(|it| format!(", crdb_region = '{it}'")));
                let changes = format!("elements = elements || ' {element}'{}", region.unwrap_or_default());
                if self.update(&format!("UPDATE {table} SET {changes} WHERE id = {list}"))? {
                    return Ok(());
                }
                steps.pop();
                (list..list + 1, Vec::new())
            }
            Statement::Undo { list } => {
                return self.query(&format!("SAVEPOINT s; {}; ROLLBACK TO s", upsert(list, element))).map(drop);
            }
            Statement::Get { list, locking } => {
                let table = table_of(list);
                (list..list + 1, self.query(&format!("SELECT id, elements FROM {table} WHERE id = {list}{locking}"))?)
            }
            Statement::Search { ref lists, by_batch } => (lists.clone(), self.query(&search(lists, by_batch))?),
        };
        steps.extend((!lists.is_empty()).then(|| Step::Read { began, lists: self.lists_of(lists, &rows) }));
        Ok(())
    }

    fn lists_of(&self, lists: Range<i64>, rows: &Rows) -> BTreeMap<i64, Vec<i64>> {
        let mut found: BTreeMap<_, _> = rows.iter().map(|row| (row[0], row[1..].to_vec())).collect();
        self.check("unique keys", found.len() == rows.len(), || format!("a list has two rows: {rows:?}"));
        lists.for_each(|list| _ = found.entry(list).or_default());
        found
    }
}

fn table_of(list: i64) -> &'static str {
    SLOTS[(list % BATCH) as usize]
}

fn upsert(list: i64, element: i64) -> String {
    let (table, batch) = (table_of(list), list / BATCH);
    format!(
        "INSERT INTO {table} AS t VALUES ({list}, {batch}, '{element}') \
         ON CONFLICT (id) DO UPDATE SET elements = t.elements || ' {element}'"
    )
}

fn search(lists: &Range<i64>, by_batch: bool) -> String {
    let Range { start, end } = lists;
    let predicate =
        if by_batch { format!("batch = {}", start / BATCH) } else { format!("id >= {start} AND id < {end}") };
    let tables: BTreeSet<&str> = lists.clone().map(table_of).collect();
    let select = |table| format!("SELECT id, elements FROM {table} WHERE {predicate}");
    tables.into_iter().map(select).collect::<Vec<_>>().join(" UNION ALL ")
}
