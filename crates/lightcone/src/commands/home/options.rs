//! `lightcone home`.

use clap::{Args, Subcommand};

use crate::cli::{DialOptions, DoorOptions, TableAction, TableOptions};

/// `lightcone home`.
#[derive(Args, Debug)]
pub struct HomeOptions {
    /// Which node to ask.
    #[command(flatten)]
    pub door: DoorOptions,
    /// The action.
    #[command(subcommand)]
    pub action: HomeAction,
}

/// Actions on homes.
#[derive(Subcommand, Debug)]
pub enum HomeAction {
    /// Let another region decide a table's writes, without losing one: writes wait while it takes over, for a few round trips.
    Move {
        /// The table.
        table: String,
        /// The region that decides from then on; or 'segment(2)' or hash, as for `lightcone table create --home`.
        #[arg(long, value_name = "REGION")]
        to: String,
    },
    /// Fail over by hand, when the primary is unreachable or cannot write. Only for tables with --failover manual, or where too few nodes are left.
    Take {
        /// The table.
        table: String,
        /// The region that decides from then on.
        #[arg(long, value_name = "REGION")]
        to: String,
        /// The lost region, where several decide for the table.
        #[arg(long, value_name = "REGION")]
        from: Option<String>,
        /// Agree that writes may be lost that other regions had acknowledged, too.
        #[arg(long)]
        accept_loss: bool,
    },
}

impl HomeOptions {
    /// The change of a table's dials that does the same as a move.
    pub fn into_table(self) -> TableOptions {
        let (HomeAction::Move { table: name, to } | HomeAction::Take { table: name, to, .. }) = self.action;
        let dials = Box::new(DialOptions { home: Some(to), ..DialOptions::default() });
        let action = TableAction::Alter { name, dials, dry_run: false, expect_version: None, collapse: false };
        TableOptions { door: self.door, action }
    }
}
