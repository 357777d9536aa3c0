//! `lightcone table`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::client::options::EndpointOptions;

/// `lightcone table`.
#[derive(Args, Debug)]
pub struct TableOptions {
    /// The node to connect to.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
    /// The action.
    #[command(subcommand)]
    pub action: TableAction,
}

/// Actions on tables.
#[derive(Subcommand, Debug)]
pub enum TableAction {
    /// List all tables and their dials.
    List,
    /// Show a table's dials with their guarantees, costs and restrictions, and its measurements.
    Show {
        /// The table.
        name: String,
    },
    /// Create a table. Keys that start with its name followed by ':' then belong to it.
    ///
    /// By default its keys behave as in one Redis. --writers any, or --merge without a home, makes it active-active.
    Create {
        /// The table's name: the part of its keys before the first ':'. A name such as users:eu creates a partition of
        /// the table users, which starts with that table's dials.
        name: String,
        /// The table's dials. Omitted dials are the strongest that its placement allows.
        #[command(flatten)]
        dials: Box<DialOptions>,
        /// Show the resulting table and how many concurrent values of existing keys it would collapse, without creating
        /// it.
        #[arg(long)]
        dry_run: bool,
        /// Confirm collapsing the values that --dry-run counts. Each key keeps one of its concurrent values, and the
        /// rest move to the conflict ledger.
        #[arg(long)]
        collapse: bool,
    },
    /// Change a table's dials online. Writes in progress finish under the old dials.
    Alter {
        /// The table.
        name: String,
        /// The dials to change.
        #[command(flatten)]
        dials: Box<DialOptions>,
        /// Show the changes and how many concurrent values they would collapse, without applying them.
        #[arg(long)]
        dry_run: bool,
        /// Apply the change only if the table is still at this version.
        #[arg(long, value_name = "N")]
        expect_version: Option<u64>,
        /// Confirm collapsing the values that --dry-run counts. Each key keeps one of its concurrent values, and the
        /// rest move to the conflict ledger.
        #[arg(long)]
        collapse: bool,
    },
    /// Drop a table's definition. Its keys are kept and then belong to `default`.
    Drop {
        /// The table.
        name: String,
    },
    /// Show every version of a table's dials.
    History {
        /// The table.
        name: String,
    },
    /// List the named presets of dials, or print one preset as a file for --policy.
    Presets {
        /// The preset to print as TOML.
        name: Option<String>,
    },
}

/// The dials in text form. Options override the policy file, which overrides the preset.
#[derive(Args, Clone, Default, Debug)]
pub struct DialOptions {
    /// Where writes are executed: home, at one primary; consensus, which also commits in a majority of regions; or any,
    /// in every region, so that locks and queues do not work.
    #[arg(long, value_name = "WHO")]
    pub writers: Option<String>,
    /// The home region: a region name for the whole table, 'segment(2)' for the region named in each key (as in
    /// users:eu-west:42), hash to spread keys over all regions, or auto, which is short for --rehome auto.
    #[arg(long, value_name = "REGION")]
    pub home: Option<String>,
    /// Where a write must be durable before it is acknowledged: local, zones(N), regions(N), majority, all, leases or in-sync.
    #[arg(long, value_name = "WHO")]
    pub ack: Option<String>,
    /// How concurrent writes are merged: typed, lww, siblings, max, min, union, or rules such as 'json(items: union by
    /// sku, qty: max)'.
    #[arg(long, value_name = "RULE")]
    pub merge: Option<String>,
    /// Merge concurrent writes with the Lua function in this file. With --dry-run, run it over the current conflicts.
    #[arg(long, value_name = "FILE", conflicts_with = "merge")]
    pub merge_file: Option<PathBuf>,
    /// Where the table's data may be stored: everywhere, or a comma-separated list of regions.
    #[arg(long, value_name = "REGIONS")]
    pub placement: Option<String>,
    /// Read consistency level: eventual, causal, session, bounded(500ms), quorum(R) or strong.
    #[arg(long, value_name = "LEVEL")]
    pub read: Option<String>,
    /// With auto, the default for a new table, it behaves like one Redis: it has a home, and the strongest --ack and
    /// --failover that its placement allows, also as the cluster grows. With manual, they stay as they are.
    #[arg(long, value_name = "HOW")]
    pub durability: Option<String>,
    /// Failover mode: auto (another node takes over within seconds of the primary's failure) or manual.
    #[arg(long, value_name = "HOW")]
    pub failover: Option<String>,
    /// Comma-separated regions that automatic failover tries first.
    #[arg(long, value_name = "REGIONS", conflicts_with = "failover")]
    pub successors: Option<String>,
    /// Whether the table returns to its home after a failover: auto, once the node there is healthy and has caught up, or manual.
    #[arg(long, value_name = "HOW")]
    pub failback: Option<String>,
    /// Whether the home follows the writes: auto moves it to a region that has had most writes for 5 minutes, or for
    /// the time in 'auto(20m)'; manual keeps it where it is.
    #[arg(long, value_name = "HOW")]
    pub rehome: Option<String>,
    /// Whether keys that begin with `{NAME}:` or `{NAME:` belong to the table: on, the default for a new table, or off.
    #[arg(long, value_name = "HOW")]
    pub hash_tags: Option<String>,
    /// The jurisdiction that the table must never leave, such as eu, or anywhere. Without --placement, the table is
    /// placed in the regions of that jurisdiction.
    #[arg(long, value_name = "JURISDICTION")]
    pub within: Option<String>,
    /// Refuse writes to keys that are in none of the table's partitions. Turn it off with --partitioned=off.
    #[arg(long, value_name = "HOW", num_args = 0..=1, require_equals = true, default_missing_value = "on")]
    pub partitioned: Option<String>,
    /// Comma-separated hash fields that are copied to every region, or none. All other data stays in the placement.
    #[arg(long, value_name = "FIELDS")]
    pub global_fields: Option<String>,
    /// What a region outside the placement does with a command on other data: refuse, or forward it and store nothing.
    #[arg(long, value_name = "HOW")]
    pub outside: Option<String>,
    /// The keys whose global fields are copied, which reveals their names: opaque (numeric, UUID or hexadecimal ids) or
    /// any.
    #[arg(long, value_name = "WHICH")]
    pub key_names: Option<String>,
    /// Make the table a cache that deletes keys above a size: 'lru(512MiB)' evicts the least recently used ones,
    /// 'lfu(512MiB)' the least frequently used ones. off, the default, evicts nothing.
    #[arg(long, value_name = "HOW")]
    pub cache: Option<String>,
    /// The tables that `lightcone home move` moves together with this one.
    #[arg(skip)]
    pub with: Vec<String>,
    /// Start from a preset. See `lightcone table presets`.
    #[arg(long, value_name = "PRESET")]
    pub preset: Option<String>,
    /// Start from the dials in a file, in the format that `lightcone table presets PRESET` prints.
    #[arg(long, value_name = "FILE")]
    pub policy: Option<PathBuf>,
    /// Maximum size of the table's conflict ledger, in bytes.
    #[arg(long, value_name = "BYTES")]
    pub ledger_bytes_max: Option<u64>,
    /// How long the conflict ledger keeps losing writes, such as 30d, 12h, 15m or 90s.
    #[arg(long, value_name = "AGE")]
    pub ledger_age_max: Option<String>,
    /// How long a write waits for acknowledgements from other regions, in milliseconds.
    #[arg(long, value_name = "MS")]
    pub ack_timeout_ms: Option<u64>,
    /// How long a read waits for other regions, in milliseconds.
    #[arg(long, value_name = "MS")]
    pub wait_ms: Option<u64>,
}
