//! `lightcone certificate`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::cli::EndpointOptions;

/// `lightcone certificate`.
#[derive(Args, Debug)]
pub struct CertificateOptions {
    /// For `renew` on a node without the CA key: a node that has the key.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
    /// The local node's configuration file.
    #[arg(long, value_name = "FILE", global = true, default_value = "node.toml")]
    pub config: PathBuf,
    /// The action.
    #[command(subcommand)]
    pub action: CertificateAction,
}

/// Actions on certificates. A running node reloads changed files within seconds.
#[derive(Subcommand, Debug)]
pub enum CertificateAction {
    /// Show a node's certificates with their subjects, issuers and expiry dates.
    Show,
    /// Renew a node's link certificate and update its trusted CAs. Uses the local CA key, or a node that has the key
    /// (--at).
    Renew {
        /// Also generate a new private key. Use this if the old key may be compromised.
        #[arg(long)]
        new_key: bool,
    },
    /// CA rotation, step 1: create a new CA. It is trusted alongside the old CA but signs no certificates yet.
    AddAuthority,
    /// CA rotation, step 2, after renewing every node: start signing certificates with the new CA.
    SwitchAuthority,
    /// CA rotation, step 3, after renewing every node again: stop trusting the old CA.
    DropAuthority,
    /// Make this node the signer after the machine with the CA key was lost. Uses a copy of authority.key beside the
    /// configuration, or else creates a new CA.
    RecoverAuthority,
}
