//! `lightcone import --from postgresql://…`. It is a subscriber of the source and an ordinary SQL client of a node, so
//! privileges and placements apply to it as to any application. `docs/internals/sql-import.md` explains the design.
//!
//! In:    the command line; the catalogs, rows and logical replication stream of a PostgreSQL database.
//! Out:   statements for Lightcone; a publication, a slot and a block of writes at the source; progress
//!        and a result on the terminal.
//! Never: keeps state in a file; prints a password; runs another program.
//! Proof: unit tests beside the files; tests/sql/test_import*.py with real servers.
//! Start: [`import()`], then `import.rs`, which has the steps in their order.

mod check;
mod compare;
mod connection;
mod copy;
mod cut_over;
mod endpoint;
mod error;
mod follow;
mod following;
mod import;
mod localities;
mod objects;
mod pgoutput;
mod report;
mod retry;
mod roles;
mod schema;
mod sequences;
mod settings;
mod sign_in;
mod source;
mod statements;
mod target;
mod trial;
mod versions;

use lc_migration::{BoxFuture, ImportOptions, Process};

/// Whether `--from` names a PostgreSQL server.
pub fn is_postgresql(url: &str) -> bool {
    endpoint::after_scheme(url).is_some()
}

/// Runs an import, its check or its removal. If the future is dropped, the same command resumes the import.
pub fn import(options: ImportOptions, process: Process) -> BoxFuture<Result<(), lc_migration::Error>> {
    Box::pin(import::run(options, process))
}

fn identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// Every session has `standard_conforming_strings`.
fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

fn joined(parts: impl IntoIterator<Item = impl AsRef<str>>, separator: &str) -> String {
    parts.into_iter().map(|part| part.as_ref().to_owned()).collect::<Vec<_>>().join(separator)
}

/// The first few names, and how many more there are.
fn some_of(names: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let mut names = names.into_iter();
    let shown = joined(names.by_ref().take(10), ", ");
    match names.count() {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}
