//! `lightcone report`.

use clap::{Args, Subcommand};
use lc_core::duration_ms;

use crate::client::options::EndpointOptions;

/// `lightcone report`.
#[derive(Args, Debug)]
pub struct ReportOptions {
    /// The node to connect to.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
    /// The action.
    #[command(subcommand)]
    pub action: ReportAction,
}

/// Actions on aggregate reports.
#[derive(Subcommand, Debug)]
pub enum ReportAction {
    /// Declare a report, and show its first results.
    Create {
        /// The report's name.
        name: String,
        /// A table to count, with its partitions. Can be repeated.
        #[arg(long, value_name = "NAME", required = true)]
        table: Vec<String>,
        /// The field of a hash, or the member of a JSON object, whose values name the groups. Default: one group.
        #[arg(long, value_name = "FIELD")]
        group_by: Option<String>,
        /// The field to add up in each group.
        #[arg(long, value_name = "FIELD")]
        sum: Option<String>,
        /// The most that one record adds to a sum, so that no outlier stands out. Default: unlimited.
        #[arg(long, value_name = "N", requires = "sum")]
        clamp: Option<u64>,
        /// The field that identifies a record's person, such as the customer of an order. Required, unless you pass
        /// --one-record-per-person.
        #[arg(long, value_name = "FIELD")]
        person: Option<String>,
        /// Count each record as another person. Pass this only if nobody has several records in a table.
        #[arg(long, conflicts_with = "person")]
        one_record_per_person: bool,
        /// Withhold groups that have fewer people in a table or partition. At least 5. Default: 20.
        #[arg(long, value_name = "N")]
        min_group: Option<u32>,
        /// Round counts to a multiple of this. Default: 10, or --min-group if that is less.
        #[arg(long, value_name = "N")]
        round_to: Option<u32>,
        /// The interval between two computations. At least 1m. Default: 1h.
        #[arg(long, value_name = "TIME", value_parser = duration_ms)]
        every: Option<u64>,
    },
    /// Show a report's latest results. Exits with status 1 if a table has no result.
    Show {
        /// The report's name.
        name: String,
    },
    /// List the reports.
    List,
    /// Compute a report again now, and show the results.
    Refresh {
        /// The report's name.
        name: String,
    },
    /// Remove a report and its results.
    Drop {
        /// The report's name.
        name: String,
    },
}
