//! `PFADD`, `PFCOUNT`, `PFMERGE`: estimate the number of distinct elements.

use lc_crdt::RowError;

use crate::arguments::Args;
use crate::hyperloglog::{BLOCKS, Registers};
use crate::{Arity, Command, Error, Group, KeySpec, Reply, Run, Txn, View};

pub(crate) static PFADD: Command = Command {
    name: "pfadd",
    arity: Arity::AtLeast(1),
    group: Group::HyperLogLog,
    keys: KeySpec::FIRST,
    syntax: "key [element ...]",
    summary: "Adds elements to a HyperLogLog; returns 1 if it changed.",
    concurrent: "The result counts the elements of all regions, each once. Changed registers survive a concurrent DEL.",
    run: Run::Write(add),
};

pub(crate) static PFCOUNT: Command = Command {
    name: "pfcount",
    keys: KeySpec::ALL,
    syntax: "key [key ...]",
    summary: "Estimates the number of distinct elements in the union of HyperLogLogs, with a standard error of 0.81%.",
    concurrent: "",
    run: Run::Read(|view, keys| Ok(Reply::Int(union(view, keys)?.count()))),
    ..PFADD
};

pub(crate) static PFMERGE: Command = Command {
    name: "pfmerge",
    keys: KeySpec::ALL,
    syntax: "destination [source ...]",
    summary: "Adds the elements of HyperLogLogs to another one.",
    concurrent: "The sources are read locally. The destination merges as with PFADD.",
    run: Run::Write(merge),
    ..PFADD
};

fn add(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let mut added = Registers::default();
    let blocks = args[1..].iter().map(|element| added.add(element)).collect();
    txn.raise_registers(args[0], &added, blocks).map(Reply::flag)
}

fn merge(txn: &mut Txn<'_>, keys: Args<'_>) -> Result<Reply, Error> {
    let all = txn.look_up(|view| union(view, keys))?;
    txn.raise_registers(keys[0], &all, (0..BLOCKS).collect()).map(|_| Reply::OK)
}

fn union(view: &View<'_>, keys: Args<'_>) -> Result<Registers, Error> {
    if keys.len() > BUDGETED_KEYS_MAX && view.has_budget() {
        return Err(RowError::OverBudget.into());
    }
    let mut all = Registers::default();
    for key in keys {
        view.registers(key)?.iter().for_each(|registers| all.merge(registers));
    }
    Ok(all)
}

/// Decoding more values takes too long to hold the node's lock.
const BUDGETED_KEYS_MAX: usize = 128;
