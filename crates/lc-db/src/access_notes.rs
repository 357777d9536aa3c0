//! Notes for the audit log: the keys of restricted tables that each user's commands have used.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use lc_policy::{Placement, Tables, client_key};
use parking_lot::Mutex;

use crate::arguments::Args;
use crate::permissions::{ScriptScope, keys};
use crate::{Command, Conditional, Error, UNKNOWN_USER};

/// What commands have done since the node last took the notes.
#[derive(Default)]
pub struct AccessNotes {
    /// Commands on restricted tables.
    pub tables: Vec<TableAccess>,
    /// Each refusal's user, command and error code.
    pub refusals: Vec<(String, &'static str, &'static str)>,
    /// Accesses that were counted without their keys, for lack of memory.
    pub keys_lost: u64,
    keys_bytes: usize,
}

/// One user's commands on one table.
#[derive(Default)]
pub struct TableAccess {
    /// The user.
    pub user: String,
    /// The table; `*` for commands that use keys without naming them.
    pub table: String,
    /// Keys that were read, written and refused.
    pub counts: [u64; 3],
    /// The keys that are to be recorded.
    pub keys: BTreeSet<Bytes>,
}

/// The circumstances of a command that is noted.
#[derive(Clone, Copy)]
pub(crate) struct Origin<'a> {
    pub user: &'a str,
    pub tables: &'a Tables,
    pub database: u8,
    /// Whether the keys themselves are noted.
    pub with_keys: bool,
    pub is_refused: bool,
    /// Keys that were noted already.
    pub noted: Args<'a>,
}

impl Origin<'_> {
    fn column(&self, writes: bool) -> usize {
        if self.is_refused { 2 } else { usize::from(writes) }
    }
}

impl AccessNotes {
    /// Notes the keys that a command uses.
    pub(crate) fn note(&mut self, origin: Origin<'_>, command: &Command, args: Args<'_>) {
        each_use(command, args, origin.database, &mut |key, writes| self.note_key(origin, key, writes));
        if let Some(need) = keys::needed_of_all(command, args, false) {
            let at = self.position(origin.user, "*");
            self.tables[at].counts[origin.column(need.writes())] += 1;
        }
    }

    pub(crate) fn note_key(&mut self, origin: Origin<'_>, key: &[u8], writes: bool) {
        let table = origin.tables.of_key(key);
        let is_restricted = table.policy.placement != Placement::Everywhere || table.target.is_some();
        if is_restricted && !origin.noted.contains(&key) {
            let at = self.position(origin.user, &table.name);
            self.tables[at].counts[origin.column(writes)] += 1;
            if origin.with_keys || origin.is_refused {
                self.add_key(at, &client_key(key));
            }
        }
    }

    fn position(&mut self, user: &str, table: &str) -> usize {
        self.tables.iter().position(|it| it.table == table && it.user == user).unwrap_or_else(|| {
            self.tables.push(TableAccess { user: user.to_owned(), table: table.to_owned(), ..TableAccess::default() });
            self.tables.len() - 1
        })
    }

    fn add_key(&mut self, at: usize, key: &[u8]) {
        let keys = &mut self.tables[at].keys;
        if keys.contains(key) {
            return;
        }
        if self.keys_bytes > KEYS_BYTES_MAX {
            self.keys_lost += 1;
        } else {
            self.keys_bytes += key.len() + KEY_OVERHEAD_BYTES;
            keys.insert(Bytes::copy_from_slice(key));
        }
    }

    fn append(&mut self, other: AccessNotes) {
        self.keys_lost += other.keys_lost;
        for access in other.tables {
            let at = self.position(&access.user, &access.table);
            self.tables[at].counts.iter_mut().zip(access.counts).for_each(|(sum, count)| *sum += count);
            access.keys.iter().for_each(|key| self.add_key(at, key));
        }
    }
}

/// The code of an error that the audit log records, also if a script raised it.
pub(crate) fn refusal_code(error: &Error) -> Option<&'static str> {
    let code = if let Error::Raised(line) = error { line.split(' ').next()? } else { error.code() };
    ["NOPERM", "ELSEWHERE"].into_iter().find(|known| *known == code)
}

/// Visits the keys of a command, each with whether the command may write it.
fn each_use(command: &Command, args: Args<'_>, database: u8, visit: &mut dyn FnMut(&[u8], bool)) {
    if command.name != "db:if" {
        return keys::each(command, args, database, &mut |at, key| {
            visit(key, keys::needed(command, args, at).writes())
        });
    }
    let mut uses = BTreeMap::<Vec<u8>, bool>::new();
    // An invalid transaction uses no key.
    let _ = Conditional::each_command(args, &mut |command, args| {
        each_use(command, args, database, &mut |key, writes| *uses.entry(key.to_vec()).or_default() |= writes);
        Ok(())
    });
    uses.iter().for_each(|(key, writes)| visit(key, *writes));
}

/// The keys that scripts have used without declaring them.
///
/// Only the node that runs a script learns of these keys, and it may run the script for another node, on any thread. So
/// these notes belong to the process, like the cache of scripts, and not to a connection.
#[derive(Default)]
pub struct ScriptAccess {
    is_on: AtomicBool,
    with_keys: AtomicBool,
    notes: Mutex<AccessNotes>,
}

/// The notes of this process.
pub static SCRIPT_ACCESS: LazyLock<ScriptAccess> = LazyLock::new(ScriptAccess::default);

impl ScriptAccess {
    /// Adopts the settings of the audit log.
    pub fn configure(&self, is_on: bool, with_keys: bool) {
        self.is_on.store(is_on, Ordering::Relaxed);
        self.with_keys.store(with_keys, Ordering::Relaxed);
    }

    /// Takes the notes.
    pub fn take(&self) -> AccessNotes {
        std::mem::take(&mut *self.notes.lock())
    }
}

/// The notes of one run of a script.
pub(crate) struct ScriptNotes<'a> {
    /// `None`: nothing is noted.
    origin: Option<Origin<'a>>,
    notes: AccessNotes,
}

impl<'a> ScriptNotes<'a> {
    /// The client's node has noted the `declared` keys.
    pub(crate) fn new(scope: &'a ScriptScope, tables: Option<&'a Tables>, declared: Args<'a>) -> ScriptNotes<'a> {
        let is_audited =
            |tables: &&Tables| !tables.restricted().is_empty() && SCRIPT_ACCESS.is_on.load(Ordering::Relaxed);
        let origin = tables.filter(is_audited).map(|tables| Origin {
            user: scope.user().unwrap_or(UNKNOWN_USER),
            tables,
            database: 0,
            with_keys: SCRIPT_ACCESS.with_keys.load(Ordering::Relaxed),
            is_refused: false,
            noted: declared,
        });
        ScriptNotes { origin, notes: AccessNotes::default() }
    }

    /// Notes a command that the script calls.
    pub(crate) fn note(&mut self, command: &Command, args: Args<'_>) {
        if let Some(origin) = self.origin {
            self.notes.note(origin, command, args);
        }
    }

    /// Hands the notes over, unless the script will run again. A script that fails may have put data into its error.
    pub(crate) fn finish(self, error: Option<&Error>) {
        let is_repeated =
            |error: &Error| !matches!(error, Error::Raised(_)) && (error.is_temporary() || error.is_over_budget());
        if !self.notes.tables.is_empty() && !error.is_some_and(is_repeated) {
            SCRIPT_ACCESS.notes.lock().append(self.notes);
        }
    }
}

const KEYS_BYTES_MAX: usize = 32 << 20;
const KEY_OVERHEAD_BYTES: usize = 64;

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::{AccessNotes, Origin, SCRIPT_ACCESS};
    use crate::testing::{Replica, placed, words};
    use crate::{Conditional, find};

    #[test]
    fn a_conditional_transaction_counts_each_key_once_and_as_written_only_if_it_may_write_it() {
        let commands = ["GET eu:1", "HLEN eu:1", "GET eu:2", "INCR eu:2", "BITFIELD eu:3 GET u8 0", "INCR open"];
        let then = commands.map(|line| words(line).into_iter().map(Bytes::from).collect()).to_vec();
        let words = Conditional { then, ..Conditional::default() }.words().unwrap();
        let args: Vec<&[u8]> = words[1..].iter().map(AsRef::as_ref).collect();
        let (tables, mut notes) = (placed(&[("eu", "oslo")]), AccessNotes::default());
        let origin =
            Origin { user: "ann", tables: &tables, database: 0, with_keys: true, is_refused: false, noted: &[] };
        notes.note(origin, find(&words[0]).unwrap(), &args);
        assert_eq!((notes.tables.len(), notes.tables[0].counts, notes.tables[0].keys.len()), (1, [2, 1, 0], 3));
    }

    #[test]
    fn a_script_notes_its_undeclared_keys_even_if_it_fails() {
        SCRIPT_ACCESS.configure(true, true);
        let mut oslo = Replica::new(1).under(placed(&[("eu", "oslo")])).in_region("oslo");
        let script = "redis.call('GET', KEYS[1]) redis.call('SET', 'eu:2', 1) error(redis.call('GET', 'eu:3'))";
        oslo.run(&format!("db:eval \"0\\nscripter\\nuser=+@all ~* &*\" \"{script}\" 1 eu:1"));
        let access = SCRIPT_ACCESS.take().tables.into_iter().find(|it| it.user == "scripter").expect("a note");
        assert_eq!((access.table.as_str(), access.counts), ("eu", [1, 1, 0]));
        assert_eq!(Vec::from_iter(access.keys), ["eu:2", "eu:3"]);
    }
}
