//! Checks the rules for failover, locks, read leases, shards and SQL in every order of events in small clusters.
//! README.md has the rules.
//!
//! In:    `check` the rules, or `break` some of them, with the size of the world: `regions=3 ack=2 writes=1 restarts=1 ...`
//! Out:   how many worlds were seen, and the shortest way to the first that breaks a promise.
//! Never: rows, commands, raft, bytes; anything of the program that is shipped.
//! Proof: `break all`: the model notices every mistake in mistake.rs, except those that are harmless.
//! Start: `Rules::steps` in rules.rs, then `broken` in promises.rs.

mod copies;
mod dials;
mod explorer;
mod healing;
mod locks;
mod mistake;
mod numbering;
mod promises;
mod protocol;
mod read_leases;
mod rules;
mod shard_transactions;
mod slot_moves;
mod split;
mod sql;
mod world;

use std::process::ExitCode;

use clap::{Parser, Subcommand, ValueEnum};
use explorer::Seen;
use protocol::Weakening;

/// Looks at every order of events in small worlds of home tables.
#[derive(Parser)]
#[command(name = "lc-model", after_help = [dials::HELP, copies::HELP, locks::HELP, read_leases::HELP, shard_transactions::HELP, slot_moves::HELP, split::HELP, sql::HELP].join("\n\n"))]
struct Options {
    /// The protocol to check.
    #[arg(long, global = true, value_enum, default_value = "failover")]
    model: Protocol,
    #[command(subcommand)]
    task: Task,
}

#[derive(Clone, Copy, ValueEnum)]
enum Protocol {
    Failover,
    Copies,
    Locks,
    ReadLeases,
    ShardTransactions,
    SlotMoves,
    Split,
    Sql,
}

#[derive(Subcommand)]
enum Task {
    /// Look for a world in which the rules break a promise.
    Check {
        /// The size of the world and of the search.
        dials: Vec<String>,
    },
    /// Leave out rules, one at a time, each in the smallest world in which that shows, and expect that a promise breaks.
    Break {
        /// Names of mistakes, or `all`, and dials that overrule those of the mistakes.
        #[arg(required = true)]
        words: Vec<String>,
    },
}

fn main() -> ExitCode {
    let Options { model, task } = Options::parse();
    let done = match model {
        Protocol::Failover => run::<mistake::Mistake>(&task),
        Protocol::Copies => run::<copies::Mistake>(&task),
        Protocol::Locks => run::<locks::Mistake>(&task),
        Protocol::ReadLeases => run::<read_leases::Mistake>(&task),
        Protocol::ShardTransactions => run::<shard_transactions::Mistake>(&task),
        Protocol::SlotMoves => run::<slot_moves::Mistake>(&task),
        Protocol::Split => run::<split::Mistake>(&task),
        Protocol::Sql => run::<sql::Mistake>(&task),
    };
    match done {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(complaint) => {
            eprintln!("lc-model: {complaint}");
            ExitCode::from(2)
        }
    }
}

fn run<M: Weakening>(task: &Task) -> Result<bool, String> {
    match task {
        Task::Check { dials } => check::<M>(dials),
        Task::Break { words } => break_rules::<M>(words),
    }
}

/// Returns whether the rules kept all promises.
fn check<M: Weakening>(words: &[String]) -> Result<bool, String> {
    println!("the rules, {}", words.join(" "));
    let seen = M::explore(&words.iter().map(String::as_str).collect::<Vec<_>>(), None)?;
    print_seen(&seen, true);
    Ok(total(&[seen.flaw.is_none()]))
}

/// Returns whether each mistake was noticed, and each harmless one was not.
fn break_rules<M: Weakening>(words: &[String]) -> Result<bool, String> {
    let (dials, names): (Vec<&str>, Vec<&str>) = words.iter().map(String::as_str).partition(|word| word.contains('='));
    let mistakes = match names[..] {
        ["all"] => M::value_variants().to_vec(),
        [] => return Err("name a mistake, or `all`".to_owned()),
        _ => names.iter().map(|name| named(name)).collect::<Result<_, _>>()?,
    };
    let mut verdicts = Vec::new();
    for mistake in &mistakes {
        let parameters: Vec<&str> = mistake.parameters().split_whitespace().chain(dials.iter().copied()).collect();
        println!("{mistake:?} ({}): {}", mistake.parameters(), mistake.says());
        let seen = M::explore(&parameters, Some(*mistake))?;
        print_seen(&seen, mistakes.len() == 1);
        let objection = objection(*mistake, &seen);
        if let Some(objection) = objection {
            println!("FAILED {mistake:?}: {objection}");
        }
        verdicts.push(objection.is_none());
    }
    Ok(total(&verdicts))
}

fn named<M: Weakening>(name: &str) -> Result<M, String> {
    M::from_str(name, false).map_err(|_| {
        let all: Vec<String> = M::value_variants().iter().map(|mistake| format!("{mistake:?}")).collect();
        format!("there is no mistake {name}; there are: {}", all.join(", "))
    })
}

/// The reason why a search does not end as it should, if there is one.
fn objection(mistake: impl Weakening, seen: &Seen) -> Option<&'static str> {
    match (mistake.is_harmless(), &seen.flaw) {
        (false, None) => Some("the model does not notice it"),
        (true, Some(_)) => Some("it is marked as harmless, and breaks a promise"),
        // A flaw might be in the worlds that are left.
        (true, None) if !seen.is_all => Some("the search ended before all worlds were seen; give it more seconds"),
        _ => None,
    }
}

fn print_seen(seen: &Seen, with_steps: bool) {
    let extent = if seen.is_all { "all" } else { "first" };
    println!("    {extent} {} worlds, depth {}, progress tried from {}", seen.worlds, seen.depth, seen.healed);
    let Some(flaw) = &seen.flaw else { return };
    println!("    FOUND after {} steps: {}", flaw.steps.len(), flaw.says);
    for step in flaw.steps.iter().filter(|_| with_steps) {
        let with = step.with.map(|with| format!(", {with}")).unwrap_or_default();
        println!("        {}: {}{with}", step.event, step.region);
    }
}

/// Prints the line by which `cargo xtask check` counts. Returns whether all went well.
fn total(verdicts: &[bool]) -> bool {
    let failed = verdicts.iter().filter(|is_well| !**is_well).count();
    println!("total: {} passed, {failed} failed", verdicts.len() - failed);
    failed == 0
}
