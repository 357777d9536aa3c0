//! `lightcone session`.

use clap::{Args, Subcommand};

use crate::client::options::EndpointOptions;

/// `lightcone session`.
#[derive(Args, Debug)]
pub struct SessionOptions {
    /// The node to connect to.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
    /// The action.
    #[command(subcommand)]
    pub action: SessionAction,
}

/// Actions on sessions.
#[derive(Subcommand, Debug)]
pub enum SessionAction {
    /// Rotate the signing key of session tokens in all regions. Tokens signed with the previous key stay valid until
    /// the next rotation. Older tokens become invalid.
    RotateKey,
}
