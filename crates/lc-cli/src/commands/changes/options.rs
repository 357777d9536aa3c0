//! The options of `lightcone changes`.

use std::path::PathBuf;

use clap::Args;

use crate::client::options::EndpointOptions;

/// Options of `lightcone changes`.
#[derive(Args, Debug)]
pub struct ChangesOptions {
    /// The table.
    pub table: String,
    /// Keep printing new changes, and reconnect after failures. Otherwise the command ends once it has caught up.
    #[arg(long, short)]
    pub follow: bool,
    /// Without a cursor, begin with all records of the table. Implies --records.
    #[arg(long)]
    pub snapshot: bool,
    /// Also print the merged state of everything that has changed.
    #[arg(long)]
    pub records: bool,
    /// Merge the feeds of all shards. The cursor stays valid when shards are added or slots move.
    #[arg(long)]
    pub all_shards: bool,
    /// Resume after the line with this cursor.
    #[arg(long, value_name = "CURSOR", conflicts_with = "cursor_file")]
    pub cursor: Option<String>,
    /// Resume at the cursor in this file if it exists, and store the cursor of the last printed line there.
    #[arg(long, value_name = "FILE")]
    pub cursor_file: Option<PathBuf>,
    /// URLs of further nodes, which are tried in turn when a node fails. They get the same credentials.
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    pub fallback: Vec<String>,
    /// The node to ask first.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
}
