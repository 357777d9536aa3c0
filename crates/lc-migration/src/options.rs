//! The command lines of `lightcone import` and `lightcone export`.

#![allow(
    rustdoc::broken_intra_doc_links,
    reason = "the comments are help texts, in which brackets mark optional parts"
)]

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use lc_core::duration_ms;

use super::databases::parse_pair;

/// `lightcone import`.
#[derive(Args, Debug)]
pub struct ImportOptions {
    /// An RDB file, an append-only file or its directory, or - for standard input; a file may be compressed with gzip
    /// or zstd. Or a running Redis or Valkey: redis://[USER@]HOST:PORT, or rediss:// with TLS. For a cluster, any of
    /// its nodes.
    #[arg(long, value_name = "SOURCE")]
    pub from: String,
    /// The Redis listener of a Lightcone node: redis://[USER@]HOST:PORT, or rediss:// with TLS.
    #[arg(long, value_name = "URL")]
    pub to: String,
    /// Keep applying the source's writes until Ctrl-C or SIGTERM, which completes the cut-over.
    #[arg(long)]
    pub follow: bool,
    /// Scan a running source and follow its keyspace notifications, without trying replication first.
    #[arg(long)]
    pub scan: bool,
    /// Copy only this database, such as 3, or give it another number in Lightcone, such as 3:0. Can be repeated.
    /// Default: all databases, with their numbers.
    #[arg(long = "database", value_name = "NUMBER[:NEW]", value_delimiter = ',', value_parser = parse_pair)]
    pub databases: Vec<(u64, u64)>,
    /// Record the position in the source's replication stream in this file, and resume from it.
    #[arg(long, value_name = "FILE")]
    pub state: Option<PathBuf>,
    /// Delete the keys that Lightcone has and a running source lacks, also after a FLUSHALL or FLUSHDB there.
    #[arg(long)]
    pub delete_extra: bool,
    /// Do not wait for an earlier import through these nodes (comma-separated ids, in every shard). Safe only if that
    /// import had other keys, or all its writes have arrived.
    #[arg(long, value_name = "IDS", value_delimiter = ',')]
    pub ignore_nodes: Vec<u16>,
    /// Directory for temporary copies of the source's data. Default: the temporary directory.
    #[arg(long, value_name = "DIR")]
    pub spool: Option<PathBuf>,
    /// Options of both directions.
    #[command(flatten)]
    pub transfer: TransferOptions,
}

/// `lightcone export`.
#[derive(Args, Debug)]
pub struct ExportOptions {
    /// The Redis listener of a Lightcone node: redis://[USER@]HOST:PORT, or rediss:// with TLS.
    #[arg(long, value_name = "URL")]
    pub from: String,
    /// A new RDB file, or a running Redis or Valkey: redis://[USER@]HOST:PORT, or rediss:// with TLS. For a cluster,
    /// any of its nodes.
    #[arg(long, value_name = "DESTINATION")]
    pub to: String,
    /// The server that is to load the file. A redis-7.0 file cannot hold the expiry of hash fields.
    #[arg(long, value_name = "SERVER", value_enum, default_value = "redis-7.0")]
    pub format: Format,
    /// Options of both directions.
    #[command(flatten)]
    pub transfer: TransferOptions,
}

/// The version of an RDB file.
#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub enum Format {
    /// RDB version 10.
    #[value(name = "redis-7.0")]
    Redis70,
    /// RDB version 12.
    #[value(name = "redis-7.4")]
    Redis74,
    /// RDB version 14.
    #[value(name = "redis-8.8")]
    Redis88,
    /// RDB version 80.
    #[value(name = "valkey-9")]
    Valkey9,
}

/// The options that `import` and `export` share.
#[derive(Args, Debug)]
pub struct TransferOptions {
    /// Copy only keys that match this pattern, such as 'users:*'. Can be repeated. Default: all keys.
    #[arg(long = "match", value_name = "PATTERN")]
    pub patterns: Vec<String>,
    /// Leave out keys that match this pattern. Can be repeated.
    #[arg(long, value_name = "PATTERN")]
    pub exclude: Vec<String>,
    /// File with the password for --from on its first line.
    #[arg(long, value_name = "FILE")]
    pub from_password_file: Option<PathBuf>,
    /// File with the password for --to on its first line.
    #[arg(long, value_name = "FILE")]
    pub to_password_file: Option<PathBuf>,
    /// For rediss://: the CA certificate (PEM) that signed the certificate of --from.
    #[arg(long, value_name = "FILE")]
    pub from_authority: Option<PathBuf>,
    /// For rediss://: the CA certificate (PEM) that signed the certificate of --to.
    #[arg(long, value_name = "FILE")]
    pub to_authority: Option<PathBuf>,
    /// How long to retry while a server is unavailable.
    #[arg(long, value_name = "TIME", default_value = "30s", value_parser = duration_ms)]
    pub retry_for: u64,
    /// Print the progress and the result as JSON, one object per line.
    #[arg(long)]
    pub json: bool,
}

impl ImportOptions {
    pub(super) fn has_running_source(&self) -> bool {
        self.from.contains("://")
    }

    pub(super) fn spool_directory(&self) -> PathBuf {
        self.spool.clone().unwrap_or_else(std::env::temp_dir)
    }
}

impl TransferOptions {
    /// Whether the patterns select a key.
    pub(super) fn selects(&self, key: &[u8]) -> bool {
        let matches = |pattern: &String| lc_db::matches_pattern(pattern.as_bytes(), key);
        (self.patterns.is_empty() || self.patterns.iter().any(matches)) && !self.exclude.iter().any(matches)
    }
}
