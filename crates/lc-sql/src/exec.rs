//! The executor: pulls rows through a planned tree.
//!
//! The tree is shared and never changes. The state of an execution is a tree of [`Cursor`]s of the same shape and the
//! [`Variables`]. Neither borrows anything, so a portal can keep them between messages.
//!
//! Each call of [`Cursor::next`] sets the slots of one row, and returns whether there was one. The `UPDATE` from
//! [`plan`](crate::plan) runs like this on the row `(7, 10)`:
//!
//! ```text
//! Modify.next
//!   Scan.next    finds the key 7 in the index, and reads its row: #0 = 7, #1 = 10, #2 = its id -> true
//!   computes the new row (7, 8), locks the old one, and passes both to the table's writer      -> true
//! Modify.next
//!   Scan.next    finds no further entry                                                        -> false
//!                                                                                              -> false
//! ```
//!
//! The client gets `UPDATE 1`. The scan reads the statement's snapshot. If the lock reveals that another transaction has
//! changed the row since, the statement runs again on a new snapshot at READ COMMITTED, and fails at higher levels.

mod aggregate;
mod combine;
mod eval;
mod footprint;
mod join;
mod locked_rows;
mod modify;
mod row_set;
mod scan;
mod sort;
mod spill;
mod subplan;
mod window;

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::time::Duration;

use lc_sql_txn::{Partition, Snapshot};
use lc_sql_types::{Result, Value};

pub(crate) use footprint::Footprint;
pub(crate) use locked_rows::LockedRows;

use crate::context::Context;
use crate::expr::{Evaluator, Expr, Slot};
use crate::memory::Reservation;
use crate::plan::Program;
use crate::plan::node::{Node, Step, Subplan};
use crate::schema::Oid;
use crate::state::Target;
use crate::table::Writer;

/// The steps of work between two checks for interrupts.
const TICKS_PER_CHECK: u32 = 256;

/// The values that the operators of one execution share.
#[derive(Default)]
pub(crate) struct Variables {
    slots: Vec<Value>,
    caches: Vec<Option<Value>>,
    operand: Value,
    memory: Option<Reservation>,
    /// The size of the largest result so far of each expression that has had a large one, by its address.
    large_results: BTreeMap<usize, usize>,
    ticks: u32,
    /// The writers that have run. Their foreign keys are checked when the whole statement has.
    writers: Vec<Writer>,
    /// The tables of these writers, each by the slot of its first column.
    targets: Vec<(Slot, Target)>,
    /// Set if stored code or a function with side effects can get rows that then fail a filter.
    pub exposes_rejected_rows: bool,
    pub parameters: Vec<Value>,
    pub subplans: Vec<subplan::State>,
    /// The tables that were locked for the sake of row locks.
    pub entered: BTreeSet<(Oid, Partition)>,
    /// Set if the plan's only locking step runs as the client fetches rows.
    pub locked_rows: Option<LockedRows>,
    /// A lookup must not return a row that a commit in progress has moved to an unread partition.
    pub checks_moves: bool,
    /// Cursors measure their time.
    pub timed: bool,
}

/// Everything that an operator or an expression works with.
pub(crate) struct Machine<'a, 'c> {
    pub cx: &'a mut Context<'c>,
    pub snapshot: &'a Snapshot,
    pub subplans: &'a [Subplan],
    pub vars: &'a mut Variables,
    /// The values of `Op::Column`.
    pub row: &'a [Value],
}

/// The state of one node.
#[derive(Default)]
pub(crate) struct Cursor {
    state: State,
    phase: Phase,
    pub inputs: Vec<Cursor>,
    /// Totals for `EXPLAIN ANALYZE`: runs, rows, rows that failed the filter, and the time to first rows and in all.
    pub runs: u64,
    pub rows: u64,
    pub rejected: u64,
    pub times: [Duration; 2],
}

#[derive(Clone, Copy, Default, PartialEq)]
enum Phase {
    #[default]
    Starting,
    Running,
    Ended,
}

/// Made at a node's first run, and kept so that later runs reuse its buffers.
#[derive(Default)]
enum State {
    #[default]
    None,
    Position(usize),
    Scan(Box<scan::TableState>),
    System(Box<scan::SystemState>),
    Functions(Box<scan::FunctionState>),
    Join(join::JoinState),
    Hash(Box<join::HashState>),
    Aggregate(Box<aggregate::State>),
    Window(Box<window::State>),
    Sort(Box<sort::SortState>),
    Limit(sort::LimitState),
    Distinct(Box<spill::SeenRows>),
    Combine(Box<combine::State>),
    Modify(Box<modify::State>),
}

/// The inputs of a step during one request for a row.
struct Inputs<'a> {
    nodes: &'a [Node],
    cursors: &'a mut [Cursor],
    /// This is the first request of a run. The inputs have been restarted.
    starting: bool,
}

impl Inputs<'_> {
    #[inline]
    fn next(&mut self, input: usize, m: &mut Machine) -> Result<bool> {
        self.cursors[input].next(&self.nodes[input], m)
    }
}

impl Evaluator for Context<'_> {
    fn evaluate(&mut self, expr: &Expr, row: &[Value]) -> Result<Value> {
        Machine { cx: self, snapshot: &Snapshot::latest(), subplans: &[], vars: &mut Variables::default(), row }
            .eval(expr)
    }

    fn evaluate_with(&mut self, expr: &Expr, parameters: &[Value]) -> Result<Value> {
        let vars = &mut Variables { parameters: parameters.to_vec(), ..Variables::default() };
        Machine { cx: self, snapshot: &Snapshot::latest(), subplans: &[], vars, row: &[] }.eval(expr)
    }
}

impl Variables {
    pub fn new(program: &Program, parameters: Vec<Value>, timed: bool) -> Variables {
        let subplans = program.subplans.iter().map(|_| subplan::State::default()).collect();
        Variables {
            slots: vec![Value::Null; program.slots],
            caches: vec![None; program.caches],
            subplans,
            parameters,
            timed,
            ..Variables::default()
        }
    }
}

impl Machine<'_, '_> {
    /// Every loop over rows calls this.
    #[inline]
    fn tick(&mut self) -> Result<()> {
        self.vars.ticks = (self.vars.ticks + 1) % TICKS_PER_CHECK;
        if self.vars.ticks == 0 { self.cx.check_interrupts() } else { Ok(()) }
    }

    #[inline]
    fn restore(&mut self, slots: &[Slot], values: &[Value]) {
        slots.iter().zip(values).for_each(|(slot, value)| self.vars.slots[*slot] = value.clone());
    }

    fn clear(&mut self, slots: &[Slot]) {
        slots.iter().for_each(|slot| self.vars.slots[*slot] = Value::Null);
    }

    fn assign<'e>(&mut self, values: impl Iterator<Item = (&'e Slot, &'e Expr)>) -> Result<bool> {
        for (slot, expr) in values {
            self.vars.slots[*slot] = self.eval(expr)?;
        }
        Ok(true)
    }
}

impl Cursor {
    /// Makes the next request start a new run.
    fn restart(&mut self) {
        self.phase = Phase::Starting;
    }

    /// Sets the node's slots to its next row. False at the end of the run.
    #[inline]
    pub fn next(&mut self, node: &Node, m: &mut Machine) -> Result<bool> {
        if m.vars.timed { self.next_timed(node, m) } else { self.next_match(node, m) }
    }

    #[cold]
    fn next_timed(&mut self, node: &Node, m: &mut Machine) -> Result<bool> {
        let (is_later_row, start) = (self.phase != Phase::Starting, m.cx.session.now());
        let found = self.next_match(node, m);
        let elapsed = m.cx.session.now().saturating_sub(start);
        self.times[usize::from(is_later_row)..].iter_mut().for_each(|total| *total += elapsed);
        found
    }

    fn next_match(&mut self, node: &Node, m: &mut Machine) -> Result<bool> {
        while self.phase != Phase::Ended {
            m.tick()?;
            let starting = mem::replace(&mut self.phase, Phase::Running) == Phase::Starting;
            if starting {
                self.runs += 1;
                self.inputs.resize_with(node.inputs.len(), Cursor::default);
                self.inputs.iter_mut().for_each(Cursor::restart);
            }
            if !self.state.step(
                &node.step,
                &mut Inputs { nodes: &node.inputs, cursors: &mut self.inputs, starting },
                m,
            )? {
                self.phase = Phase::Ended;
            } else if m.holds(&node.filter)? {
                if let State::Scan(scan) = &self.state {
                    scan.note_row(m);
                }
                self.rows += 1;
                return Ok(true);
            } else {
                self.rejected += 1;
            }
        }
        Ok(false)
    }
}

impl State {
    #[inline]
    fn step(&mut self, step: &Step, inputs: &mut Inputs, m: &mut Machine) -> Result<bool> {
        macro_rules! state {
            ($variant:ident) => {
                loop {
                    match self {
                        State::$variant(state) => break state,
                        _ => *self = State::$variant(Default::default()),
                    }
                }
            };
        }
        let starting = inputs.starting;
        let advance = |position: &mut usize| {
            *position = if starting { 0 } else { *position + 1 };
            *position
        };
        match step {
            Step::Unit => Ok(starting),
            Step::Values { slots, rows } => {
                rows.get(advance(state!(Position))).map_or(Ok(false), |row| m.assign(slots.iter().zip(row)))
            }
            Step::Scan(scan) => state!(Scan).next(scan, starting, m),
            Step::System(scan) => state!(System).next(scan, starting, m),
            Step::Cte { id, args, slots, .. } => m.read_cte(*id, args, advance(state!(Position)), slots),
            Step::WorkTable { id, slots, .. } => {
                m.vars.subplans[*id].work.load(advance(state!(Position)), slots, &mut m.vars.slots)
            }
            Step::Functions(functions) => state!(Functions).next(functions, inputs, m),
            Step::Map(values) => Ok(inputs.next(0, m)? && m.assign(values.iter().map(|(slot, expr)| (slot, expr)))?),
            Step::Gate(conditions) => Ok((!starting || m.holds(conditions)?) && inputs.next(0, m)?),
            Step::Join(join) => state!(Join).next(join, inputs, m),
            Step::Hash(hash) => state!(Hash).next(hash, inputs, m),
            Step::Aggregate(aggregate) => state!(Aggregate).next(aggregate, inputs, m),
            Step::Window(window) => state!(Window).next(window, inputs, m),
            Step::Sort(sort) => state!(Sort).next(sort, inputs, m),
            Step::Distinct(keys) => combine::next_distinct(state!(Distinct), keys, inputs, m),
            Step::Limit(limit) => state!(Limit).next(limit, inputs, m),
            Step::Combine(combine) => state!(Combine).next(combine, inputs, m),
            Step::Lock(locks) => modify::next_locked(locks, inputs, m),
            Step::Modify(modify) => state!(Modify).next(modify, inputs, m),
        }
    }
}
