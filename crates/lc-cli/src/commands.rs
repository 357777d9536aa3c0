//! The commands. Each has a module of its name, with its command-line options in `options.rs`.

mod audit;
mod availability;
pub mod bundle;
mod canary;
mod changes;
mod conflicts;
mod cost;
mod drill;
mod home;
mod monitoring_options;
mod plan;
mod record;
mod repair;
mod report;
mod route;
mod rpo;
mod session;
mod stamps;
mod status;
mod stranded;
mod table;
pub mod top;
mod user;

use std::pin::Pin;

use clap::Subcommand;

use crate::Error;

/// A command. Each one is listed in `GROUPS` of `lightcone`. An alias is the name that an earlier release used.
#[derive(Subcommand, Debug)]
pub enum Command {
    /// Estimate the latency, capacity and cost of a deployment.
    ///
    /// For planned regions and tables, it also suggests dials, estimates failovers, and shows its calculations.
    Plan(plan::options::PlanOptions),
    /// Show a node's health and replication lag.
    Status(status::StatusOptions),
    /// Show live metrics of regions and links.
    Top(monitoring_options::TopOptions),
    /// Show each table's success rate.
    ///
    /// Covers all nodes. Exits with status 1 if a table is below the target.
    Availability(monitoring_options::AvailabilityOptions),
    /// Show a node's cross-region traffic and its cost, by table.
    Cost(monitoring_options::CostOptions),
    /// Create and change tables, and show their guarantees.
    Table(table::options::TableOptions),
    /// Move records between the partitions of a table.
    Record(record::options::RecordOptions),
    /// Move a table's home region, or fail over manually.
    Home(home::options::HomeOptions),
    /// List and restore writes that lost to a concurrent write.
    Conflicts(conflicts::options::ConflictsOptions),
    /// List and rewrite values with timestamps in the future.
    #[command(alias = "stamps")]
    Timestamps(stamps::options::StampsOptions),
    /// Replace a node's divergent records from another region.
    ///
    /// Writes continue meanwhile.
    Repair(repair::options::RepairOptions),
    /// Replicate with remote regions through files.
    ///
    /// The files are signed and encrypted.
    Bundle(bundle::BundleOptions),
    /// Declare services, and show where clients are routed.
    Route(route::options::RouteOptions),
    /// Return traffic to a region in steps, with automatic rollback.
    Canary(canary::options::CanaryOptions),
    /// Simulate a region failure and measure the failover.
    Drill(drill::options::DrillOptions),
    /// Show the writes that a region failure would lose now.
    ///
    /// RPO stands for recovery point objective.
    Rpo(rpo::options::RpoOptions),
    /// List, replay or drop writes that a failover discarded.
    ///
    /// It also exports the writes that only a removed region has.
    Stranded(stranded::options::StrandedOptions),
    /// Count records across regions without moving them.
    ///
    /// Only rounded figures of large groups leave a region.
    Report(report::options::ReportOptions),
    /// Print a table's changes as JSON lines.
    ///
    /// The changes can follow a snapshot of the table.
    Changes(changes::options::ChangesOptions),
    /// List, create, change and delete users.
    User(user::options::UserOptions),
    /// List, create, change and delete shared sets of permissions.
    Role(user::options::RoleOptions),
    /// Enable, verify and read the audit log.
    Audit(audit::options::AuditOptions),
    /// Rotate the key that signs session tokens.
    Session(session::options::SessionOptions),
}

/// Runs a command. The future is boxed, so that it is compiled with this crate instead of its caller.
pub fn run(command: Command) -> Pin<Box<dyn Future<Output = Result<(), Error>>>> {
    match command {
        Command::Plan(options) => Box::pin(plan::run(options)),
        Command::Status(options) => Box::pin(status::run(options)),
        Command::Top(options) => Box::pin(top::run(options)),
        Command::Availability(options) => Box::pin(availability::run(options)),
        Command::Cost(options) => Box::pin(cost::run(options)),
        Command::Table(options) => Box::pin(table::run(options)),
        Command::Record(options) => Box::pin(record::run(options)),
        Command::Home(options) => Box::pin(home::run(options)),
        Command::Conflicts(options) => Box::pin(conflicts::run(options)),
        Command::Timestamps(options) => Box::pin(stamps::run(options)),
        Command::Repair(options) => Box::pin(repair::run(options)),
        Command::Bundle(options) => Box::pin(bundle::run(options)),
        Command::Route(options) => Box::pin(route::run(options)),
        Command::Canary(options) => Box::pin(canary::run(options)),
        Command::Drill(options) => Box::pin(drill::run(options)),
        Command::Rpo(options) => Box::pin(rpo::run(options)),
        Command::Stranded(options) => Box::pin(stranded::run(options)),
        Command::Report(options) => Box::pin(report::run(options)),
        Command::Changes(options) => Box::pin(changes::run(options)),
        Command::User(options) => Box::pin(user::run(options)),
        Command::Role(options) => Box::pin(user::run_role(options)),
        Command::Audit(options) => Box::pin(audit::run(options)),
        Command::Session(options) => Box::pin(session::run(options)),
    }
}

/// For tests: the options of one command, from the words after its name.
#[cfg(test)]
fn parse<T: clap::Args>(words: &[&str]) -> Result<T, clap::Error> {
    let command = T::augment_args(clap::Command::new("lightcone").no_binary_name(true));
    T::from_arg_matches(&command.try_get_matches_from(words)?)
}
