//! `lightcone import` and `lightcone export`. Both are ordinary Redis clients of a node, so users, placements, limits
//! and shards apply to them as to any application. `docs/internals/import.md` explains the design.
//!
//! In:    the command line; an RDB or append-only file, or the keys and the replication stream of a server.
//! Out:   commands to a server, or an RDB file; progress and a result on the terminal.
//! Never: reads a node's data directory; knows the RDB format (lc-rdb).
//! Proof: unit tests beside the files; tests/redis/test_import*.py with real servers.
//! Start: [`import()`] and [`export()`].

mod append_only;
mod checkpoint;
mod connection;
mod cut_over;
mod databases;
mod earlier_writes;
mod expiry;
mod export;
mod files;
mod follower;
mod import;
mod options;
mod read_back;
mod replay;
mod replication;
mod report;
mod resp;
mod scanning;
mod snapshot;
mod source;
mod spool;
mod target;
mod verification;

use std::fmt;
use std::io;
use std::pin::Pin;

use lc_rdb::Value;

pub use options::{ExportOptions, ImportOptions, TransferOptions};

/// A boxed future is compiled, and optimised, with the crate that boxes it.
pub type BoxFuture<T> = Pin<Box<dyn Future<Output = T>>>;

/// The standard output and the signals of the program.
#[derive(Clone, Copy)]
pub struct Process {
    /// Writes to standard output.
    pub print: fn(&str) -> Result<(), Error>,
    /// Returns a future that resolves at the next Ctrl-C or SIGTERM.
    pub stop_signal: fn() -> Result<BoxFuture<()>, Error>,
}

/// A failed import or export.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The command line is invalid.
    #[error("{0}")]
    Usage(String),
    /// Any other cause.
    #[error("{0}")]
    Failed(String),
}

/// Runs an import. If the future is dropped, the import can be repeated or resumed.
pub fn import(options: ImportOptions, process: Process) -> BoxFuture<Result<(), Error>> {
    Box::pin(import::run(options, process))
}

/// Runs an export. If the future is dropped, no file is left.
pub fn export(options: ExportOptions, process: Process) -> BoxFuture<Result<(), Error>> {
    Box::pin(export::run(options, process))
}

/// A key of a Redis database.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
struct Key {
    database: u64,
    name: Vec<u8>,
}

/// The contents of a key.
#[derive(Clone, PartialEq, Debug)]
struct Content {
    value: Value,
    expires_ms: Option<u64>,
}

/// The result of reading a key: its contents, that it does not exist, or why it cannot be read.
type Lookup = Result<Option<Content>, String>;

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (shown, rest) = self.name.split_at(self.name.len().min(SHOWN_BYTES_MAX));
        let more = if rest.is_empty() { "" } else { "..." };
        write!(f, "key \"{}{more}\" of database {}", shown.escape_ascii(), self.database)
    }
}

/// Whether this is a name under which Lightcone's database 0 shows something else.
fn is_alias(database: u64, name: &[u8]) -> bool {
    let mut prefixes = (1..).map_while(lc_db::database_prefix);
    database == 0 && (name == b"lightcone:functions" || prefixes.any(|prefix| name.starts_with(prefix)))
}

/// An error that a retry will not resolve.
fn fatal(why: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, why.into())
}

fn is_fatal(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::InvalidInput
}

const SHOWN_BYTES_MAX: usize = 100;
/// The allowance for the difference between two clocks.
const CLOCK_ERROR_MS: u64 = 2000;
const DATABASES: u64 = 16;
/// Several connections keep the node busy while the next page is read.
const CONNECTIONS: usize = 4;
/// Keys or commands in one pipeline.
const BATCH_LENGTH: usize = 1000;
/// A pipeline is sent once it has this many bytes.
const BATCH_BYTES: usize = 4 << 20;
/// The memory that one key may take.
const VALUE_BYTES_MAX: usize = (u32::MAX / 2) as usize;
