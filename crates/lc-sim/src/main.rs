//! `lc-sim`: runs seeds, prints what they found.

mod catalogue;
mod failover;
mod kind;
mod placement;
mod quotas;
mod run;
mod sum;
mod transactions;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
// Links the server's allocator, which is faster than the system's.
use lc_alloc as _;
use lc_sim::{Bug, FaultKind, FaultKinds, ReplicationOptions, ReplicationScenario, Report};
use sum::Sum;

/// Runs the real member code in simulated clusters, one per seed.
#[derive(Parser)]
#[command(name = "sim")]
struct Options {
    /// How many seeds to run.
    #[arg(long, default_value_t = 100)]
    seeds: u64,
    /// First seed.
    #[arg(long, default_value_t = 1)]
    from: u64,
    /// Run this seed only and print its trace.
    #[arg(long)]
    seed: Option<u64>,
    /// Stop after this many seconds of real time; 0 for no limit.
    #[arg(long, default_value_t = 0)]
    seconds_max: u64,
    /// How long clients and faults are active in each run, in simulated seconds.
    #[arg(long, default_value_t = 20)]
    busy_seconds: u64,
    /// Number of regions; by default 3 to 5, depending on the seed.
    #[arg(long)]
    regions: Option<usize>,
    /// Nodes in each region; by default one or two, depending on the seed.
    #[arg(long, conflicts_with = "catalogue", value_parser = clap::value_parser!(u8).range(1..=4))]
    nodes_per_region: Option<u8>,
    /// Kinds of faults: `all`, `none`, a comma-separated list, or exclusions such as `-rot,-kill`.
    #[arg(long, default_value = "all", allow_hyphen_values = true)]
    faults: String,
    /// Simulations to run in parallel; by default one per core.
    #[arg(long)]
    jobs: Option<usize>,
    /// Start a repair from another node occasionally, although no records differ.
    #[arg(long)]
    repairs: bool,
    /// Give nodes tiny budgets, so that most commands run on snapshots and most entries are applied in slices.
    #[arg(long, conflicts_with = "catalogue")]
    slices: bool,
    /// Inject a seeded bug: a name, or `all` to see how many seeds it takes to find each.
    #[arg(long)]
    bug: Option<String>,
    /// Run the catalogue scenario instead: the catalogue and its Raft group.
    #[arg(long)]
    catalogue: bool,
    /// Run the placement scenario instead: tables that only some regions may hold.
    #[arg(long, conflicts_with = "catalogue")]
    placement: bool,
    /// Run the failover scenario instead: home tables whose primary fails.
    #[arg(long, visible_alias = "homes", conflicts_with_all = ["catalogue", "placement"])]
    failover: bool,
    /// Run the failover scenario with transactions over consensus tables, and check them for strict serializability.
    #[arg(long, conflicts_with_all = ["catalogue", "placement", "failover"])]
    transactions: bool,
    /// Run the quota scenario instead: a bounded counter and a rate limit. `--faults` is `all` or `none`.
    #[arg(long, conflicts_with_all = ["catalogue", "placement", "failover", "transactions"])]
    quotas: bool,
    /// Run the failover scenario with SQL sessions, and check their isolation, constraints and commits.
    #[arg(long, conflicts_with_all = ["catalogue", "placement", "failover", "transactions", "quotas"])]
    sql: bool,
    /// Run several shards, with transactions across them and moves of slots.
    #[arg(long, conflicts_with_all = ["catalogue", "placement", "failover", "transactions", "quotas", "sql"])]
    shards: bool,
    /// Simulate nothing: check a list-append history of real processes for strict serializability.
    #[arg(long, value_name = "FILE", exclusive = true)]
    history: Option<PathBuf>,
    /// Print as JSON.
    #[arg(long)]
    json: bool,
}

impl Options {
    /// For the command that repeats a run.
    fn slices_flag(&self) -> &'static str {
        if self.slices { " --slices" } else { "" }
    }
}

fn main() -> ExitCode {
    let options = Options::parse();
    if let Some(path) = &options.history {
        return transactions::check_history(path);
    }
    if options.transactions {
        return kind::start(&options, transactions::Transactions::<lc_sim::TransactionBug>::new(&options));
    }
    if options.sql {
        return kind::start(&options, transactions::Transactions::<lc_sim::SqlBug>::new(&options));
    }
    if options.shards {
        return kind::start(&options, transactions::Transactions::<lc_sim::ShardBug>::new(&options));
    }
    if options.quotas {
        return kind::start(&options, quotas::Quotas::new(&options));
    }
    if options.catalogue {
        return catalogue::start(&options);
    }
    if options.placement {
        return kind::start(&options, placement::Placements::new(&options));
    }
    if options.failover {
        return kind::start(&options, failover::Failovers::new(&options));
    }
    let faults = match FaultKinds::parse(&options.faults) {
        Ok(faults) => faults,
        Err(name) => {
            let all = FaultKind::ALL.map(FaultKind::name).join(", ");
            eprintln!("unknown fault {name:?}; the faults are: {all}");
            return ExitCode::from(2);
        }
    };
    let busy = Duration::from_secs(options.busy_seconds);
    let scenario = ReplicationOptions {
        regions: options.regions,
        nodes_per_region: options.nodes_per_region.map(usize::from),
        busy,
        faults,
        repairs: options.repairs,
        slices: options.slices,
        ..ReplicationOptions::default()
    };
    match (options.seed, options.bug.as_deref()) {
        (Some(seed), bug) => {
            one(seed, ReplicationOptions { keep_trace: true, bug: bug.and_then(Bug::named), ..scenario })
        }
        (None, Some("all")) => hunt(&options, &scenario, &Bug::ALL),
        (None, Some(name)) => match Bug::named(name) {
            Some(bug) => hunt(&options, &scenario, &[bug]),
            None => {
                eprintln!("unknown bug {name:?}; the bugs are: {}", Bug::ALL.map(|bug| format!("{bug:?}")).join(", "));
                ExitCode::from(2)
            }
        },
        (None, None) => many(&options, &scenario),
    }
}

fn one(seed: u64, scenario: ReplicationOptions) -> ExitCode {
    let report = ReplicationScenario::run(seed, &scenario);
    print!("{}", report.trace);
    print_violations(&report);
    println!("seed {seed}: trace {:032x}, {} violations", report.trace_hash, report.violations.len());
    exit(report.violations.is_empty())
}

fn many(options: &Options, scenario: &ReplicationOptions) -> ExitCode {
    let mut sum = Sum::default();
    let mut failed = 0;
    let took = run::each(options, scenario, |report| {
        sum.add(report);
        if !report.violations.is_empty() {
            failed += 1;
            print_violations(report);
            println!(
                "seed {} FAILED; see it with: cargo xtask sim --seed {} --busy-seconds {} --faults {}{}",
                report.seed,
                report.seed,
                options.busy_seconds,
                options.faults,
                options.slices_flag()
            );
        }
        failed
    });
    sum.print(options.json, failed, took);
    exit(failed == 0)
}

/// Runs seeds with each bug until it is found.
fn hunt(options: &Options, scenario: &ReplicationOptions, bugs: &[Bug]) -> ExitCode {
    run::hunt(options, bugs, |bug| {
        let scenario = ReplicationOptions { bug: Some(bug), ..scenario.clone() };
        run::first_violation(options, &scenario).map(|(seed, violation)| (seed, violation.checker))
    })
}

fn print_violations(report: &Report) {
    for violation in report.violations.iter().take(20) {
        println!("seed {}: {}: {}", report.seed, violation.checker, violation.what);
    }
}

fn exit(good: bool) -> ExitCode {
    if good { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
