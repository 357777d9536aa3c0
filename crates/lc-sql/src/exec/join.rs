//! Nested loops, and the hash table that makes one a hash join.

use lc_sql_types::{Result, SqlState, Value, error, identical};

use super::row_set::RowSet;
use super::spill::{Sorter, by_hash};
use super::{Cursor, Inputs, Machine, State};
use crate::plan::node::{Hash, Join, Step};
use crate::rows::{Rows, Run, RunReader, Space, load};

/// The runs for which a lazy hash table filters its input instead.
const LAZY_RUNS: usize = 2;

/// The end of a chain of rows.
const END: u32 = u32::MAX;

#[derive(Clone, Copy, Default)]
pub(super) enum JoinState {
    #[default]
    Outer,
    Inner {
        matched: bool,
    },
    /// Returns the stored inner rows without a match, from this position on.
    Unmatched(usize),
}

impl Cursor {
    fn hash_state(&mut self) -> Option<&mut HashState> {
        if let State::Hash(state) = &mut self.state { Some(state) } else { None }
    }
}

impl JoinState {
    pub fn next(&mut self, join: &Join, inputs: &mut Inputs, m: &mut Machine) -> Result<bool> {
        if inputs.starting {
            *self = JoinState::Outer;
            if join.keeps[1]
                && let Step::Hash(hash) = &inputs.nodes[1].step
            {
                // The table is needed even if there is no outer row.
                let Cursor { state, inputs: cursors, .. } = &mut inputs.cursors[1];
                let mut table = if let State::Hash(table) = std::mem::take(state) { table } else { Box::default() };
                cursors.resize_with(1, Cursor::default);
                table.refresh(hash, &mut Inputs { nodes: &inputs.nodes[1].inputs, cursors, starting: true }, m)?;
                table.matched = vec![false; table.len()];
                *state = State::Hash(table);
            }
        }
        loop {
            match *self {
                JoinState::Outer if inputs.next(0, m)? => {
                    inputs.cursors[1].restart();
                    *self = JoinState::Inner { matched: false };
                }
                JoinState::Outer if join.keeps[1] => *self = JoinState::Unmatched(0),
                JoinState::Outer => return Ok(false),
                JoinState::Inner { .. } if inputs.next(1, m)? => {
                    if m.holds(&join.condition)? {
                        *self = JoinState::Inner { matched: true };
                        if join.keeps[1]
                            && let Some(table) = inputs.cursors[1].hash_state()
                        {
                            table.matched[table.current as usize] = true;
                        }
                        return Ok(true);
                    }
                }
                JoinState::Inner { matched } => {
                    *self = JoinState::Outer;
                    if join.keeps[0] && !matched {
                        m.clear(&join.nullable[1]);
                        return Ok(true);
                    }
                }
                JoinState::Unmatched(from) => {
                    let (Step::Hash(hash), Some(table)) = (&inputs.nodes[1].step, inputs.cursors[1].hash_state())
                    else {
                        return Ok(false);
                    };
                    m.clear(&join.nullable[0]);
                    let found = table.load_unmatched(from, hash, m)?;
                    *self = JoinState::Unmatched(found.map_or(from, |position| position + 1));
                    return Ok(found.is_some());
                }
            }
        }
    }
}

#[derive(Default)]
pub(super) struct HashState {
    keys: RowSet,
    /// The first and the last row with each key, and for each row the next with its key.
    chains: Vec<(u32, u32)>,
    links: Vec<u32>,
    rows: Rows,
    matched: Vec<bool>,
    /// The values of `Hash::depends` for which the rows were stored.
    stored_for: Option<Vec<Value>>,
    current: u32,
    runs: usize,
    /// Takes the place of `rows` if they do not fit into memory.
    spilled: Option<Box<Spilled>>,
}

/// Sorted by hash, so that a probe reads one block. Each row has its hash, its number, its keys and the saved slots.
struct Spilled {
    run: Run,
    reader: RunReader,
    row: Vec<Value>,
}

impl HashState {
    fn len(&self) -> usize {
        self.spilled.as_ref().map_or(self.rows.len(), |spilled| spilled.run.len)
    }

    /// Loads the first row without a match from a position on, and returns its position. Positions must ascend.
    fn load_unmatched(&mut self, from: usize, hash: &Hash, m: &mut Machine) -> Result<Option<usize>> {
        let Some(Spilled { run, reader, row }) = self.spilled.as_deref_mut() else {
            let position = from + self.matched[from..].iter().take_while(|matched| **matched).count();
            return Ok(self.rows.load(position, &hash.saved, &mut m.vars.slots).then_some(position));
        };
        if from == 0 {
            *reader = RunReader::default();
        }
        for position in from..run.len {
            m.tick()?;
            row.clear();
            if reader.next(run, row)? && !self.matched[row[1].as_int()? as usize] {
                load(row, &hash.saved, &mut m.vars.slots);
                return Ok(Some(position));
            }
        }
        Ok(None)
    }

    fn next_spilled(&mut self, hash: &Hash, is_first: bool, m: &mut Machine) -> Result<bool> {
        let Some(Spilled { run, reader, row }) = self.spilled.as_deref_mut() else { return Ok(false) };
        let wanted = self.keys.hash_of(&self.keys.key);
        if is_first {
            reader.seek(run, wanted)?;
        }
        while reader.next_with(run, wanted, row)? {
            if row[2..].starts_with(&self.keys.key) {
                self.current = row[1].as_int()? as u32;
                load(row, &hash.saved, &mut m.vars.slots);
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Moves the stored rows and the rest of the input to a file.
    #[cold]
    fn spill(&mut self, hash: &Hash, inputs: &mut Inputs, m: &mut Machine) -> Result<()> {
        let (mut sorter, mut row, mut count) = (Sorter::default(), Vec::new(), self.rows.len());
        for (key, &(mut at, _)) in self.chains.iter().enumerate() {
            let key = self.keys.rows.get(key);
            while at != END {
                row.splice(.., [Value::Int(self.keys.hash_of(key)), Value::Int(at.into())]);
                row.extend(key.iter().chain(self.rows.get(at as usize)).cloned());
                sorter.push(&row, &[], by_hash, m)?;
                at = self.links[at as usize];
            }
        }
        self.keys.clear(m);
        self.rows.clear(m);
        (self.chains, self.links) = Default::default();
        while inputs.next(0, m)? {
            self.keys.set_key(&hash.keys, m)?;
            let number =
                u32::try_from(count).map_err(|_| error!(PROGRAM_LIMIT_EXCEEDED, "a hash join has too many rows"))?;
            row.splice(.., [Value::Int(self.keys.hash_of(&self.keys.key)), Value::Int(number.into())]);
            row.append(&mut self.keys.key);
            sorter.push(&row, &hash.saved, by_hash, m)?;
            count += 1;
        }
        self.spilled = Some(Box::new(Spilled { run: sorter.into_searched_run(m)?, reader: RunReader::default(), row }));
        Ok(())
    }

    pub fn next(&mut self, hash: &Hash, inputs: &mut Inputs, m: &mut Machine) -> Result<bool> {
        if inputs.starting {
            self.runs += 1;
            if !hash.lazy || self.runs == LAZY_RUNS + 1 {
                match self.refresh(hash, inputs, m) {
                    // Without the table, the statement is only slower. A subquery cannot continue after an error.
                    Err(error)
                        if hash.lazy
                            && !hash.keys.iter().any(|key| key.has_subquery())
                            && error.state == SqlState::OUT_OF_MEMORY
                            && is_plain_scan(inputs) =>
                    {
                        self.reset(inputs, m)
                    }
                    outcome => outcome?,
                }
            }
            if self.stored_for.is_some() && self.len() == 0 {
                return Ok(false);
            }
            self.keys.set_key(&hash.probes, m)?;
            if self.keys.key.iter().any(Value::is_null) {
                return Ok(false);
            }
        }
        if self.stored_for.is_none() {
            return self.filter(hash, inputs, m);
        } else if self.spilled.is_some() {
            return self.next_spilled(hash, inputs.starting, m);
        }
        self.current = if inputs.starting {
            self.keys.find().map_or(END, |key| self.chains[key].0)
        } else {
            self.links[self.current as usize]
        };
        Ok(self.rows.load(self.current as usize, &hash.saved, &mut m.vars.slots))
    }

    fn filter(&self, hash: &Hash, inputs: &mut Inputs, m: &mut Machine) -> Result<bool> {
        'rows: while inputs.next(0, m)? {
            for (key, wanted) in hash.keys.iter().zip(&self.keys.key) {
                if m.eval(key)? != *wanted {
                    continue 'rows;
                }
            }
            return Ok(true);
        }
        Ok(false)
    }

    fn reset(&mut self, inputs: &mut Inputs, m: &mut Machine) {
        self.keys.clear(m);
        self.rows.clear(m);
        *self = HashState { runs: self.runs, ..HashState::default() };
        inputs.cursors[0].restart();
    }

    /// Stores the input, unless the stored rows are still valid.
    fn refresh(&mut self, hash: &Hash, inputs: &mut Inputs, m: &mut Machine) -> Result<()> {
        let current = hash.depends.iter().map(|slot| &m.vars.slots[*slot]);
        if self
            .stored_for
            .as_ref()
            .is_some_and(|stored| stored.iter().zip(current.clone()).all(|(a, b)| identical(a, b)))
        {
            return Ok(());
        }
        let current = current.cloned().collect();
        self.reset(inputs, m);
        while inputs.next(0, m)? {
            let row = self.rows.len() as u32;
            self.rows.push(&[], &hash.saved, m)?;
            self.links.push(END);
            self.keys.set_key(&hash.keys, m)?;
            match self.keys.insert(m)? {
                (_, true) => self.chains.push((row, row)),
                (key, false) => self.links[std::mem::replace(&mut self.chains[key].1, row) as usize] = row,
            }
            if m.should_spill(self.rows.bytes() + self.keys.rows.bytes()) {
                self.spill(hash, inputs, m)?;
                break;
            }
        }
        self.stored_for = Some(current);
        Ok(())
    }
}

fn is_plain_scan(inputs: &Inputs) -> bool {
    let node = &inputs.nodes[0];
    matches!(&node.step, Step::Scan(scan) if scan.paths.is_empty())
        && !node.filter.iter().any(|condition| condition.has_subquery())
}
