//! A table's merge function: its Lua source, and what this process has learned by running it.
//!
//! This crate cannot run Lua. `lc-db` passes the interpreter to [`MergeFunction::merge`] when a string is read.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use bytes::Bytes;
use xxhash_rust::xxh3::Xxh3;

use crate::Sibling;

/// The function of a table with `merge=lua(…)`. Two functions are equal if their sources are.
pub struct MergeFunction {
    source: String,
    bytecode: OnceLock<Vec<u8>>,
    memory: Mutex<Memory>,
}

/// The reads in this process for which a function has failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FunctionFailures {
    /// Their number.
    pub count: u64,
    /// When [`MergeFunction::failures`] first reported the last one, in Unix ms.
    pub last_ms: u64,
    /// How the last one failed, without any key or value.
    pub cause: &'static str,
}

#[derive(Default)]
struct Memory {
    /// Results by a hash of their inputs, so that a key that is read often runs the function once.
    results: HashMap<u128, Result<Bytes, &'static str>>,
    result_bytes: usize,
    failures: Option<FunctionFailures>,
    has_new_failure: bool,
}

impl MergeFunction {
    /// A function that has not been compiled yet.
    pub fn new(source: &str) -> MergeFunction {
        MergeFunction { source: source.to_owned(), bytecode: OnceLock::new(), memory: Mutex::default() }
    }

    /// The Lua source.
    pub fn source(&self) -> &str {
        &self.source
    }

    /// The compiled source. `compile` is called until it has succeeded once.
    pub fn bytecode<E>(&self, compile: impl FnOnce(&str) -> Result<Vec<u8>, E>) -> Result<&[u8], E> {
        if let Some(bytecode) = self.bytecode.get() {
            return Ok(bytecode);
        }
        let bytecode = compile(&self.source)?;
        Ok(self.bytecode.get_or_init(|| bytecode))
    }

    /// The value that a reader sees: the result of `run`, or the newest value if `run` fails. `None` without siblings.
    ///
    /// `run` gets the siblings oldest first. It is called only if their values differ.
    pub fn merge(
        &self,
        key: &[u8],
        siblings: &[Sibling],
        run: impl FnOnce(&[&Sibling]) -> Result<Bytes, &'static str>,
    ) -> Option<Bytes> {
        let Some(versions) = MergeFunction::inputs(siblings) else {
            return siblings.first().map(|sibling| sibling.value.clone());
        };
        let hash = hash_of(key, &versions);
        let known = self.memory().results.get(&hash).cloned();
        let result = known.unwrap_or_else(|| {
            let result = run(&versions);
            self.memory().remember(hash, result.clone());
            result
        });
        match result {
            Ok(value) => Some(value),
            Err(cause) => {
                self.memory().note_failure(cause);
                versions.last().map(|newest| newest.value.clone())
            }
        }
    }

    /// The siblings in the order in which every node passes them to a function. `None` if their values do not differ.
    pub fn inputs(siblings: &[Sibling]) -> Option<Vec<&Sibling>> {
        siblings.windows(2).any(|pair| pair[0].value != pair[1].value).then(|| {
            let mut versions: Vec<&Sibling> = siblings.iter().collect();
            versions.sort_by_key(|sibling| (sibling.hlc, sibling.dot));
            versions
        })
    }

    /// The failures so far. Reads have no clock, so failures since the previous call get the time `now_ms`.
    pub fn failures(&self, now_ms: u64) -> Option<FunctionFailures> {
        let mut memory = self.memory();
        let is_new = std::mem::take(&mut memory.has_new_failure);
        let failures = memory.failures.as_mut()?;
        if is_new {
            failures.last_ms = now_ms;
        }
        Some(*failures)
    }

    fn memory(&self) -> MutexGuard<'_, Memory> {
        self.memory.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Memory {
    fn remember(&mut self, hash: u128, result: Result<Bytes, &'static str>) {
        let bytes = RESULT_COST_BYTES + result.as_ref().map_or(0, Bytes::len);
        if self.result_bytes + bytes > RESULT_BYTES_MAX {
            (self.results, self.result_bytes) = (HashMap::new(), 0);
        }
        self.result_bytes += bytes;
        self.results.insert(hash, result);
    }

    fn note_failure(&mut self, cause: &'static str) {
        let count = self.failures.map_or(0, |failures| failures.count) + 1;
        self.failures = Some(FunctionFailures { count, last_ms: 0, cause });
        self.has_new_failure = true;
    }
}

impl PartialEq for MergeFunction {
    fn eq(&self, other: &MergeFunction) -> bool {
        self.source == other.source
    }
}

impl fmt::Debug for MergeFunction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("MergeFunction").field(&self.source).finish()
    }
}

/// A hash of everything that a function can see.
fn hash_of(key: &[u8], versions: &[&Sibling]) -> u128 {
    let mut hash = Xxh3::new();
    let parts = versions.iter().map(|version| (version.hlc.ms(), version.value.as_ref()));
    for (time_ms, bytes) in std::iter::once((0, key)).chain(parts) {
        hash.update(&time_ms.to_le_bytes());
        hash.update(&(bytes.len() as u64).to_le_bytes());
        hash.update(bytes);
    }
    hash.digest128()
}

/// The memory for one function's results. All are dropped when it is full.
const RESULT_BYTES_MAX: usize = 8 << 20;
/// The memory of a result beside its value.
const RESULT_COST_BYTES: usize = 96;
