//! `lightcone backup`, `lightcone restore`, `lightcone restore-tables`.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};
use serde::{Deserialize, Serialize};

use super::retire::RetireOptions;
use crate::cli::EndpointOptions;

/// `lightcone backup`.
#[derive(Args, Debug)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub struct BackupOptions {
    /// Something else than taking a backup.
    #[command(subcommand)]
    pub action: Option<BackupAction>,
    /// The node to connect to. It must be in the region that is backed up.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
    /// The region.
    // The defaults of this and the next option only fill the fields beside a subcommand.
    #[arg(long, value_name = "NAME", required = true, default_value = "-", hide_default_value = true)]
    pub region: String,
    /// Directory for this region's backups. Each backup gets its own subdirectory.
    #[arg(long, value_name = "DIR", required = true, default_value = "-", hide_default_value = true)]
    pub to: PathBuf,
    /// Encrypt the backup, and keep its key in this directory. The backup of an encrypted node is always encrypted, and
    /// its key is by default in the folder `keys` of --to.
    #[arg(long, value_name = "DIR")]
    pub keys: Option<PathBuf>,
    /// Back up only the changes since the last backup in that directory. If the node no longer has all of those
    /// changes, the command takes a full backup and reports that.
    #[arg(long)]
    pub incremental: bool,
    /// Back up a node that cannot catch up with the other regions, such as the last survivor. The backup may lack
    /// acknowledged writes.
    #[arg(long)]
    pub allow_stale: bool,
    /// Rate limit, in megabytes per second. Default: unlimited.
    #[arg(long, value_name = "MB", value_parser = rate)]
    pub limit_mb_per_s: Option<f64>,
    /// The shard that is being backed up, if the cluster has several.
    #[arg(skip)]
    pub of_shard: Option<lc_node::Shard>,
}

/// The subcommands of `lightcone backup`.
#[derive(Subcommand, Debug)]
pub enum BackupAction {
    /// Destroy the keys of old backup chains, which makes every copy of those backups unreadable.
    Retire(RetireOptions),
}

/// `lightcone restore`.
// The plan for spares stores these fields by name.
#[derive(Args, Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RestoreOptions {
    /// An archive of continuous backup (a directory, or s3://BUCKET/PREFIX), a single backup, or a directory of backups
    /// from which the newest complete one is used. Default: the archive in the configuration.
    #[arg(long, value_name = "SOURCE")]
    pub from: Option<String>,
    /// Restore only the writes from before this time, such as '2026-03-01 14:30:00' (UTC) or 2026-03-01T15:30:00+01:00.
    /// Needs an archive. Default: everything in the archive.
    #[arg(long, value_name = "TIME", value_parser = lc_cli::time_argument::parse)]
    pub to_time: Option<u64>,
    /// The region whose archive is read. Default: the region that this node replaces.
    #[arg(long, value_name = "REGION")]
    pub source_region: Option<String>,
    /// The cluster whose archive is read, as `lightcone restore-points` lists it. Needed only if several clusters
    /// match.
    #[arg(long, value_name = "NAME")]
    pub source_cluster: Option<String>,
    /// The node or timeline whose archive is read, such as us-east.2. Needed only if an archive of an earlier release
    /// does not show which shard it has.
    #[arg(long, value_name = "NAME")]
    pub source_timeline: Option<String>,
    /// Also take these back to the restored time: restrictions, users, services. By default they are the latest that the archive
    /// or the directory of backups has. Every restored node must get the same value.
    #[arg(long, value_name = "WHAT", value_delimiter = ',')]
    pub roll_back: Vec<RollBack>,
    /// The regions that will be restored from their own backups, or `none`. Tables with a home accept no writes until
    /// those regions have merged. Only the first node's value counts. Default: all regions of the old cluster, or none
    /// if the archive is complete until --to-time. A node whose configuration names its peers serves no clients until
    /// those in these regions have started, by default all.
    #[arg(long, value_name = "REGIONS", value_delimiter = ',')]
    pub wait_for: Vec<String>,
    /// Begin a new cluster with the configuration of the old cluster's first node. Stop all old nodes first. Not needed
    /// after a new `lightcone cluster init`, or if the old cluster had one node.
    #[arg(long)]
    pub new_cluster: bool,
    /// The new node's configuration file. Its data directory must be empty or absent.
    #[arg(long, value_name = "FILE")]
    #[serde(skip)]
    pub config: PathBuf,
    /// The directory of the keys of encrypted backups. Default: the folder `keys` beside the backups.
    #[arg(long, value_name = "DIR")]
    pub keys: Option<PathBuf>,
    /// A TOML file whose `[encryption]` section has the key of the source, if that is not the node's own key. Can be
    /// repeated.
    #[arg(long, value_name = "FILE")]
    pub key_config: Vec<PathBuf>,
    /// Restore only this table. Can be repeated. Every restored node must get the same tables.
    #[arg(long, value_name = "NAME")]
    pub table: Vec<String>,
    /// The region in the backup that this node's region replaces. The node gets the tables whose placement allows that
    /// region, and its region takes that region's place in their dials. Default: the node's own region.
    #[arg(long, value_name = "REGION")]
    pub in_place_of: Option<String>,
    /// Allow the node to start without this table if its placement excludes this region or it is not in the backup. Can
    /// be repeated.
    #[arg(long, value_name = "NAME")]
    pub may_leave_out: Vec<String>,
    /// Restore a shard even if transactions across shards lose a part, or keep keys locked for a region that is left out.
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_partial_transactions: bool,
    /// Restore even if a later backup, or another region's archive, cannot be read. Rights that were revoked there
    /// come back, and its later restrictions are lost.
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ignore_unreadable: bool,
    /// A list from `lightcone erase export`, whose keys are left out. The list beside the backups or in the archive is
    /// always used. Can be repeated. Every restored node must get the same lists.
    #[arg(long, value_name = "FILE")]
    pub erasures: Vec<PathBuf>,
    /// Print the output as JSON.
    #[arg(long)]
    pub json: bool,
}

/// What a restore takes back in time only on request.
#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum RollBack {
    /// Placements and residency dials.
    Restrictions,
    /// Users, roles and the audit log's settings.
    Users,
    /// Services, DNS records and the definitions of reports.
    Services,
}

/// `lightcone restore-tables`.
#[derive(Args, Debug)]
pub struct RestoreTablesOptions {
    /// The node to connect to.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
    /// A backup that `lightcone backup` took, or a directory of such backups.
    #[arg(long, value_name = "DIR")]
    pub from: PathBuf,
    /// List the backup's tables without creating them.
    #[arg(long)]
    pub dry_run: bool,
}

/// In megabytes per second.
pub(super) const RATE_MIN: f64 = 0.1;

fn rate(text: &str) -> Result<f64, String> {
    match text.parse::<f64>() {
        // A piece is about 4 MiB, and a node that hears nothing for two minutes gives the backup up.
        Ok(number) if number.is_finite() && number >= RATE_MIN => Ok(number),
        _ => Err("must be a number, at least 0.1".to_owned()),
    }
}
