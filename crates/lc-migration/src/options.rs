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
    /// A PostgreSQL database: postgresql://[USER@]HOST[:PORT]/DATABASE. Or an RDB file, an append-only file or its
    /// directory, or - for standard input; a file may be compressed with gzip or zstd. Or a running Redis or Valkey:
    /// redis://[USER@]HOST:PORT, or rediss:// with TLS. For a cluster, any of its nodes.
    #[arg(long, value_name = "SOURCE")]
    pub from: String,
    /// For PostgreSQL, a database in Lightcone, which is created if it is missing:
    /// postgresql://[USER@]HOST:PORT[,HOST:PORT]/DATABASE. Otherwise the Redis listener of a node:
    /// redis://[USER@]HOST:PORT, or rediss:// with TLS.
    #[arg(long, value_name = "URL", required_unless_present_any = ["check", "abandon"])]
    pub to: Option<String>,
    /// For PostgreSQL: list what would stop the import, suggest localities, and change nothing. It reads all rows,
    /// except with --schema-only.
    #[arg(long, conflicts_with = "abandon")]
    pub check: bool,
    /// For PostgreSQL: create the roles and the schema, so that you can set localities before you import the rows.
    #[arg(long, conflicts_with_all = ["follow", "abandon"])]
    pub schema_only: bool,
    /// For PostgreSQL: remove the replication slots and publications of all stopped imports from the source database,
    /// and let it take writes again after a cut-over.
    #[arg(long)]
    pub abandon: bool,
    /// For PostgreSQL: import although Lightcone differs in this way, or without this setting. --check gives the names.
    /// Can be repeated.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    pub accept: Vec<String>,
    /// Keep applying the source's writes. After Ctrl-C or SIGTERM, the import ends as soon as those writes have stopped.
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
    /// Delete the keys that Lightcone has and a running source lacks, also after a FLUSHALL or FLUSHDB there. For
    /// PostgreSQL: replace the rows that the target's tables have, unless the import can resume.
    #[arg(long)]
    pub delete_extra: bool,
    /// Keep the keys that a running source lacks, even if Lightcone seems to have an earlier import of it.
    #[arg(long, conflicts_with = "delete_extra")]
    pub keep_extra: bool,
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
    /// Copy only keys that match this pattern, such as 'users:*'. Can be repeated. Default: all keys. For PostgreSQL:
    /// only these tables, such as 'public.order*'.
    #[arg(long = "match", value_name = "PATTERN")]
    pub patterns: Vec<String>,
    /// Leave out keys that match this pattern. Can be repeated. For PostgreSQL: objects, and all that need them.
    #[arg(long, value_name = "PATTERN")]
    pub exclude: Vec<String>,
    /// File with the password for --from on its first line.
    #[arg(long, value_name = "FILE")]
    pub from_password_file: Option<PathBuf>,
    /// File with the password for --to on its first line.
    #[arg(long, value_name = "FILE")]
    pub to_password_file: Option<PathBuf>,
    /// For TLS: the CA certificate (PEM) that signed the certificate of --from.
    #[arg(long, value_name = "FILE")]
    pub from_authority: Option<PathBuf>,
    /// For TLS: the CA certificate (PEM) that signed the certificate of --to.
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
    /// A flag that is set, and means nothing for PostgreSQL.
    pub fn flag_for_redis(&self) -> Option<&'static str> {
        first_set([
            ("--scan", self.scan),
            ("--database", !self.databases.is_empty()),
            ("--keep-extra", self.keep_extra),
            ("--state", self.state.is_some()),
            ("--ignore-nodes", !self.ignore_nodes.is_empty()),
            ("--spool", self.spool.is_some()),
        ])
    }

    pub(super) fn flag_for_postgresql(&self) -> Option<&'static str> {
        first_set([
            ("--check", self.check),
            ("--schema-only", self.schema_only),
            ("--abandon", self.abandon),
            ("--accept", !self.accept.is_empty()),
        ])
    }

    pub(super) fn has_running_source(&self) -> bool {
        self.from.contains("://")
    }

    pub(super) fn spool_directory(&self) -> PathBuf {
        self.spool.clone().unwrap_or_else(std::env::temp_dir)
    }
}

impl TransferOptions {
    /// Whether the patterns select an object of PostgreSQL.
    pub fn selects_object(&self, name: &str, is_table: bool) -> bool {
        let matches = |pattern: &String| Self::names_object(pattern, name);
        (!is_table || self.patterns.is_empty() || self.patterns.iter().any(matches))
            && !self.exclude.iter().any(matches)
    }

    /// A pattern may leave out the schema `public`.
    pub fn names_object(pattern: &str, name: &str) -> bool {
        let names = [name, name.strip_prefix("public.").unwrap_or(name)];
        names.iter().any(|name| *name == pattern || lc_db::matches_pattern(pattern.as_bytes(), name.as_bytes()))
    }

    /// Whether the patterns select a key.
    pub(super) fn selects(&self, key: &[u8]) -> bool {
        let matches = |pattern: &String| lc_db::matches_pattern(pattern.as_bytes(), key);
        (self.patterns.is_empty() || self.patterns.iter().any(matches)) && !self.exclude.iter().any(matches)
    }
}

fn first_set<const N: usize>(flags: [(&'static str, bool); N]) -> Option<&'static str> {
    flags.into_iter().find_map(|(flag, is_set)| is_set.then_some(flag))
}
