//! The checks that wait for the end of a statement or transaction. A long queue keeps its earlier ones in a file.

use std::ops::Range;

use lc_sql_txn::{Partition, TemporaryFile};
use lc_sql_types::{Error, Result, Value, decode_value, encode_value};

use super::Engine;
use crate::memory::Reservation;
use crate::schema::{Oid, RowId};

#[derive(Clone)]
pub(crate) struct Check {
    /// For [`CheckKind::NewKey`], the index; for [`CheckKind::Trigger`], the trigger.
    pub constraint: Oid,
    pub kind: CheckKind,
}

#[derive(Clone)]
pub(crate) enum CheckKind {
    /// The row may conflict with another in the index of a deferrable constraint.
    Unique(RowId),
    /// The row has a new key in an invalid unique index.
    NewKey(RowId),
    /// The row's parent was missing or locked.
    Child(RowId),
    Parent(Removal),
    Trigger(RowEvent),
}

/// A referenced key that was deleted, changed to `new`, or moved to a narrower placement.
#[derive(Clone)]
pub(crate) struct Removal {
    pub old: Vec<Value>,
    pub new: Option<Vec<Value>>,
    pub from: Partition,
    /// The row's new partition, if it has kept the key.
    pub kept_in: Option<Partition>,
    /// Whether the children that it deletes are erased.
    pub erases: bool,
}

/// A change for which a trigger is still to fire.
#[derive(Clone)]
pub(crate) struct RowEvent {
    pub old: Option<Vec<Value>>,
    pub new: Option<Vec<Value>>,
    pub partition: Partition,
}

/// Checks in the order of their arrival. Those in memory count against the memory of queries.
#[derive(Default)]
pub(crate) struct Queue {
    spilled: Option<Box<Spilled>>,
    /// The number of checks in the file.
    base: usize,
    recent: Vec<Check>,
    memory: Option<Reservation>,
}

struct Spilled {
    file: Box<dyn TemporaryFile>,
    /// For each block of the file, the positions of its checks that have not been undone.
    blocks: Vec<Range<usize>>,
}

impl Queue {
    pub fn len(&self) -> usize {
        self.base + self.recent.len()
    }

    pub fn truncate(&mut self, len: usize) {
        self.recent.truncate(len.saturating_sub(self.base));
        self.base = self.base.min(len);
        for block in self.spilled.iter_mut().flat_map(|it| it.blocks.iter_mut().rev()).take_while(|it| it.end > len) {
            *block = block.start.min(len)..len;
        }
    }

    pub fn push(&mut self, engine: &Engine, check: Check) -> Result<()> {
        let values = match &check.kind {
            CheckKind::Parent(Removal { old, new, .. }) => {
                old.iter().chain(new.iter().flatten()).map(Value::memory_bytes).sum()
            }
            CheckKind::Trigger(RowEvent { old, new, .. }) => {
                old.iter().chain(new).flatten().map(Value::memory_bytes).sum()
            }
            CheckKind::Unique(_) | CheckKind::NewKey(_) | CheckKind::Child(_) => 0,
        };
        let memory = self.memory.get_or_insert_with(|| Reservation::new(&engine.memory));
        memory.grow(size_of::<Check>() + values)?;
        self.recent.push(check);
        match &engine.spill {
            Some(spill) if memory.used() > spill.memory_bytes / 8 => self.spill(&*spill.files),
            _ => Ok(()),
        }
    }

    #[cold]
    fn spill(&mut self, files: &dyn lc_sql_txn::TemporaryFiles) -> Result<()> {
        let spilled = match &mut self.spilled {
            Some(spilled) => spilled,
            none => none.insert(Box::new(Spilled { file: files.create()?, blocks: Vec::new() })),
        };
        let mut block = Vec::new();
        self.recent.iter().for_each(|check| check.encode(&mut block));
        // A block that fails still has a number.
        let outcome = spilled.file.append(&block);
        let end = self.base + if outcome.is_ok() { std::mem::take(&mut self.recent).len() } else { 0 };
        spilled.blocks.push(std::mem::replace(&mut self.base, end)..end);
        outcome.map(|()| self.memory = None)
    }

    /// Visits the checks with their positions.
    pub fn for_each(&self, mut visit: impl FnMut(usize, &Check) -> Result<()>) -> Result<()> {
        if let Some(Spilled { file, blocks }) = self.spilled.as_deref() {
            let mut block = Vec::new();
            for (number, positions) in blocks.iter().enumerate().filter(|(_, positions)| !positions.is_empty()) {
                file.read(number, &mut block)?;
                let bytes = &mut &block[..];
                positions.clone().try_for_each(|at| visit(at, &Check::decode(bytes)?))?;
            }
        }
        self.recent.iter().zip(self.base..).try_for_each(|(check, at)| visit(at, check))
    }
}

impl Check {
    fn encode(&self, out: &mut Vec<u8>) {
        let mut numbers = |numbers: &[i64]| numbers.iter().for_each(|number| encode_value(&Value::Int(*number), out));
        numbers(&[self.constraint.into()]);
        match &self.kind {
            CheckKind::Unique(id) => numbers(&[0, *id as i64]),
            CheckKind::NewKey(id) => numbers(&[1, *id as i64]),
            CheckKind::Child(id) => numbers(&[2, *id as i64]),
            CheckKind::Trigger(RowEvent { old, new, partition }) => {
                let width = old.iter().chain(new).next().map_or(0, Vec::len);
                numbers(&[4, width as i64, old.is_some().into(), new.is_some().into(), partition.0.into()]);
                old.iter().chain(new).flatten().for_each(|value| encode_value(value, out));
            }
            CheckKind::Parent(Removal { old, new, from, kept_in, erases }) => {
                numbers(&[3, old.len() as i64, new.is_some().into(), from.0.into(), (*erases).into()]);
                numbers(&[kept_in.map_or(-1, |partition| partition.0.into())]);
                old.iter().chain(new.iter().flatten()).for_each(|value| encode_value(value, out));
            }
        }
    }

    fn decode(bytes: &mut &[u8]) -> Result<Check> {
        let mut number = || decode_value(bytes)?.as_int();
        let (constraint, tag, first) = (number()? as Oid, number()?, number()?);
        let kind = match tag {
            0 => CheckKind::Unique(first as RowId),
            1 => CheckKind::NewKey(first as RowId),
            2 => CheckKind::Child(first as RowId),
            3 => {
                let (has_new, from, erases) = (number()? != 0, Partition(number()? as u8), number()? != 0);
                let kept_in = u8::try_from(number()?).ok().map(Partition);
                let mut values = || (0..first).map(|_| decode_value(bytes)).collect::<Result<Vec<_>>>();
                CheckKind::Parent(Removal {
                    old: values()?,
                    new: has_new.then(values).transpose()?,
                    from,
                    kept_in,
                    erases,
                })
            }
            4 => {
                let (has_old, has_new, partition) = (number()? != 0, number()? != 0, Partition(number()? as u8));
                let mut row =
                    |exists: bool| exists.then(|| (0..first).map(|_| decode_value(bytes)).collect()).transpose();
                CheckKind::Trigger(RowEvent { old: row(has_old)?, new: row(has_new)?, partition })
            }
            _ => return Err(Error::internal("a temporary file is corrupt")),
        };
        Ok(Check { constraint, kind })
    }
}
