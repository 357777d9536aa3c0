//! `lightcone certificate`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::cli::DoorOptions;

/// `lightcone certificate`.
#[derive(Args, Debug)]
pub struct CertificateOptions {
    /// For `renew` at a node without the authority's key: a node that has it.
    #[command(flatten)]
    pub door: DoorOptions,
    /// The configuration of the node on this machine.
    #[arg(long, value_name = "FILE", global = true, default_value = "node.toml")]
    pub config: PathBuf,
    /// The action.
    #[command(subcommand)]
    pub action: CertificateAction,
}

/// Actions on certificates. A running node takes changed files within seconds.
#[derive(Subcommand, Debug)]
pub enum CertificateAction {
    /// Show the certificates of a node: whose they are, who signed them, how long they hold.
    Show,
    /// Get a new certificate for a node's links, from its own authority's key or from a node that has it (--at), and whom to trust.
    Renew {
        /// Make a new private key, too: the old one may have been seen.
        #[arg(long)]
        new_key: bool,
    },
    /// To replace the authority, first: make a new one, which is trusted from then on beside the old one and signs nobody yet.
    AddAuthority,
    /// Then, once every node was renewed: let the new authority sign.
    SwitchAuthority,
    /// At last, once every node was renewed again: no longer trust the old authority.
    DropAuthority,
}
