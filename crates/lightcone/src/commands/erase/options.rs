//! `lightcone erase`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use lc_core::duration_ms;

use crate::cli::EndpointOptions;

/// `lightcone erase`.
#[derive(Args, Debug)]
#[command(subcommand_negates_reqs = true)]
pub struct EraseOptions {
    /// The node to connect to. Its region must hold the keys' tables.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
    /// The keys, at most 1000. Put `--` before a key that has the name of an action.
    #[arg(value_name = "KEY", required_unless_present = "keys_from")]
    pub keys: Vec<String>,
    /// A file with further keys, one on each line, or - for standard input. Keeps them out of the shell's history.
    #[arg(long, value_name = "FILE")]
    pub keys_from: Option<PathBuf>,
    /// Purge the nodes' files now, and wait for that. Default: within a day, together with other erasures.
    #[arg(long)]
    pub now: bool,
    /// A directory of backups, an archive, or a directory above such places. The output lists the backups that still
    /// contain the keys. `erase`, `erase purge` and `erase export` also store the list of erased keys there. Can be repeated.
    #[arg(long, value_name = "DIR", global = true)]
    pub backups: Vec<String>,
    /// A TOML file, such as a node's configuration, whose `[archive]` section has the endpoint and the credentials for
    /// --backups s3://BUCKET/PREFIX.
    #[arg(long, value_name = "FILE", global = true)]
    pub config: Option<PathBuf>,
    /// The directory of the backups' keys, which records the retired chains. Default: the folder `keys` of the backups.
    #[arg(long, value_name = "DIR", global = true)]
    pub backup_keys: Option<std::path::PathBuf>,
    /// Return as soon as the erasure or the purge has started.
    #[arg(long, global = true)]
    pub no_wait: bool,
    /// Stop waiting after this time, and exit with status 1. The nodes continue.
    #[arg(long, value_name = "TIME", default_value = "10m", value_parser = duration_ms, global = true)]
    pub timeout: u64,
    /// Another action than a new erasure.
    #[command(subcommand)]
    pub action: Option<EraseAction>,
}

/// Actions on erasures.
#[derive(Subcommand, Debug)]
pub enum EraseAction {
    /// List the erasures, or show what one of them still waits for.
    Status {
        /// The erasure's id.
        id: Option<String>,
    },
    /// Purge the nodes' files now, for every unfinished erasure, narrowed placement and deleted SQL row.
    Purge,
    /// Store the list of erased keys in each place of --backups, or else print it for `restore --erasures`.
    Export,
}
