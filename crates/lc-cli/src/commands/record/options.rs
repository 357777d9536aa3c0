//! `lightcone record`.

use clap::{Args, Subcommand};

use crate::client::options::EndpointOptions;

/// `lightcone record`.
#[derive(Args, Debug)]
pub struct RecordOptions {
    /// The node to connect to.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
    /// The action.
    #[command(subcommand)]
    pub action: RecordAction,
}

/// Actions on records.
#[derive(Subcommand, Debug)]
pub enum RecordAction {
    /// Move records to another partition of their table, which changes their keys. Connect to a region that stores
    /// them. If the command is interrupted, repeat it for the remaining keys.
    Move {
        /// The keys, such as users:eu:42 orders:eu:42.
        #[arg(required = true, value_name = "KEY")]
        keys: Vec<String>,
        /// The partition, such as users:us. A name without a table, such as us, applies to the table of each key.
        #[arg(long, value_name = "PARTITION")]
        to: String,
        /// Overwrite a different record under the new key.
        #[arg(long)]
        replace: bool,
        /// Then start an erasure of the old keys, which removes their values from journals, store files and restores.
        #[arg(long)]
        erase: bool,
    },
}
