//! `lightcone home`.

use clap::{Args, Subcommand};

use crate::client::options::EndpointOptions;
use crate::commands::table::options::{DialOptions, TableAction, TableOptions};

/// `lightcone home`.
#[derive(Args, Debug)]
pub struct HomeOptions {
    /// The node to connect to.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
    /// The action.
    #[command(subcommand)]
    pub action: HomeAction,
}

/// Actions on home regions.
#[derive(Subcommand, Debug)]
pub enum HomeAction {
    /// Move a table's home to another region without losing writes.
    ///
    /// Writes wait for about one round trip during the handover.
    Move {
        /// The table.
        table: String,
        /// The new home: a region, 'segment(2)' or hash, as for `lightcone table create --home`.
        #[arg(long, value_name = "REGION")]
        to: String,
        /// Comma-separated tables that move at the same moment, so that transactions over them continue.
        #[arg(long, value_name = "TABLES", value_delimiter = ',')]
        with: Vec<String>,
    },
    /// Fail over manually when the primary is unreachable or cannot write.
    ///
    /// Only for tables with --failover manual, or when too few nodes remain for automatic failover.
    #[command(alias = "take")]
    Failover {
        /// The table.
        table: String,
        /// The region of the new primary.
        #[arg(long, value_name = "REGION")]
        to: String,
        /// The failed region, if the table has several home regions.
        #[arg(long, value_name = "REGION")]
        from: Option<String>,
        /// Accept that even writes that other regions had acknowledged may be lost.
        #[arg(long)]
        accept_loss: bool,
    },
}

impl HomeOptions {
    /// The change of a table's dials that does the same as a move.
    pub fn into_table(self) -> TableOptions {
        let with = if let HomeAction::Move { with, .. } = &self.action { with.clone() } else { Vec::new() };
        let (HomeAction::Move { table: name, to, .. } | HomeAction::Failover { table: name, to, .. }) = self.action;
        let dials = Box::new(DialOptions { home: Some(to), with, ..DialOptions::default() });
        let action = TableAction::Alter { name, dials, dry_run: false, expect_version: None, collapse: false };
        TableOptions { endpoint: self.endpoint, action }
    }
}
