//! `lightcone region`.

use clap::{Args, Subcommand};
use lc_core::duration_ms;

use crate::cli::EndpointOptions;

/// `lightcone region`.
#[derive(Args, Debug)]
pub struct RegionOptions {
    /// The node to connect to.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
    /// The action.
    #[command(subcommand)]
    pub action: RegionAction,
}

/// Actions on regions.
#[derive(Subcommand, Debug)]
pub enum RegionAction {
    /// List all regions and their nodes.
    List,
    /// Create a one-time token that lets one node join the cluster in this region.
    Invite {
        /// The region: 1 to 40 characters from a-z, 0-9 and '-'.
        region: String,
        /// Lifetime of the token, in seconds. If omitted, the node's default applies.
        #[arg(long, value_name = "S", value_parser = clap::value_parser!(u64).range(1..=2_592_000))]
        expires_s: Option<u64>,
        /// Add a remote region: one node that stores the tables placed everywhere, and counts in no vote or quorum.
        #[arg(long)]
        remote: bool,
        /// The one-way delay of the remote region's links, such as 1300ms; at most 10s. Without it the region has no
        /// links, and replicates only through bundles.
        #[arg(long, value_name = "TIME", requires = "remote", value_parser = duration_ms)]
        delay: Option<u64>,
        /// How long journals keep the writes that the remote region has not confirmed. Default: 90d.
        #[arg(long, value_name = "TIME", requires = "remote", value_parser = duration_ms)]
        absence_max: Option<u64>,
        /// Create this active-active table, unless it exists. A remote region writes locally only to such tables.
        #[arg(long, value_name = "TABLE", requires = "remote")]
        table: Option<String>,
    },
    /// Set the legal jurisdictions that apply to a region. They replace those in its nodes' configuration files.
    Set {
        /// The region.
        region: String,
        /// All its jurisdictions, separated by commas, such as eu,nl. An empty value removes them.
        #[arg(long, value_name = "NAMES")]
        jurisdictions: String,
    },
    /// List open, used, expired and revoked invitations. Their tokens are never shown again.
    Invitations,
    /// Revoke an unused invitation.
    Uninvite {
        /// The invitation's id (not its token), as shown by `region invitations`.
        #[arg(value_name = "ID")]
        invitation: String,
    },
    /// Move a region's traffic and primaries to other regions, and wait until it is safe to stop. Replication and
    /// voting continue. The drain continues if this command is interrupted.
    Drain {
        /// The region.
        region: String,
        /// Exit with status 1 if the drain is not complete after this time.
        #[arg(long, value_name = "TIME", default_value = "10m", value_parser = duration_ms)]
        timeout: u64,
        /// Return as soon as the drain has started.
        #[arg(long, conflicts_with = "timeout")]
        no_wait: bool,
    },
    /// End a drain: the region's traffic and primaries return.
    Undrain {
        /// The region.
        region: String,
    },
    /// Set the percentage of its clients that a region takes, in all services. Aborts the region's canary.
    Weight {
        /// The region.
        region: String,
        /// From 0 to 100.
        #[arg(value_parser = clap::value_parser!(u32).range(0..=100))]
        weight: u32,
    },
    /// Continue without the other of two nodes or regions, after it has crashed.
    ///
    /// The node at --at takes over the tables with ack=in-sync, and commits without the unreachable nodes. No acknowledged
    /// write is lost. These nodes stay in the cluster, and count again once they have caught up. Never run this command on
    /// both sides of a partition.
    ContinueAlone,
    /// Remove a region and all its nodes from the cluster.
    Remove {
        /// The region.
        region: String,
        /// If the removed region has failed permanently: recreate the tables that only it stored, empty, in the given
        /// region.
        #[arg(long, value_name = "REGION")]
        anew_in: Option<String>,
        /// Use if the region has failed permanently, and with it more than half of the nodes. Reinitializes the control
        /// plane from the state of the node at --at. Prompts for the cluster's name.
        #[arg(long)]
        without_majority: bool,
        /// The cluster's name, to skip the prompt in scripts.
        #[arg(long, value_name = "NAME", requires = "without_majority")]
        cluster: Option<String>,
    },
    /// Remove a node from the cluster. Removing a region's last node also removes the region.
    RemoveNode {
        /// The node's id, as shown by `region list`.
        #[arg(value_name = "ID", value_parser = clap::value_parser!(u16).range(1..=1023))]
        node: u16,
        /// Use if more than half of the voting nodes, including this node, have failed permanently. Reinitializes the
        /// control plane from the state of the node at --at. Prompts for the cluster's name.
        #[arg(long)]
        without_majority: bool,
        /// The cluster's name, to skip the prompt in scripts.
        #[arg(long, value_name = "NAME", requires = "without_majority")]
        cluster: Option<String>,
    },
    /// Reinitialize a node as a new incarnation.
    ///
    /// Use this if its data directory was restored from a backup or is a copy.
    #[command(alias = "renew-node")]
    ReinitializeNode {
        /// The node's id, as shown by `region list`.
        #[arg(value_name = "ID", value_parser = clap::value_parser!(u16).range(1..=1023))]
        node: u16,
    },
}
