//! `lightcone backup retire`: destroys the keys of old backup chains.

use std::path::PathBuf;

use clap::Args;
use lc_core::duration_ms;
use lc_env::{Clock, RealClock};
use serde_json::json;

use super::chain_keys::{self, Chain};
use crate::Error;
use crate::output::terminal;
use crate::output::text_table::TextTable;
use crate::output::utc::utc;

/// `lightcone backup retire`.
#[derive(Args, Debug)]
pub struct RetireOptions {
    /// The directory of the backups' keys.
    #[arg(long, value_name = "DIR", required_unless_present = "from", conflicts_with = "from")]
    pub keys: Option<PathBuf>,
    /// A directory of backups that were taken without --keys.
    #[arg(long, value_name = "DIR")]
    pub from: Option<PathBuf>,
    /// Retire the chains whose last backup is older than this.
    #[arg(long, value_name = "TIME", default_value = "30d", value_parser = duration_ms)]
    pub older_than: u64,
    /// Instead, retire the chains whose full backup began before this time, such as '2026-03-01 14:30:00' (UTC).
    #[arg(long, value_name = "TIME", conflicts_with = "older_than", value_parser = lc_cli::time_argument::parse)]
    pub started_before: Option<u64>,
    /// Also retire a region's newest chain, which leaves the region without a readable backup.
    #[arg(long)]
    pub including_newest: bool,
    /// List the chains without destroying any key.
    #[arg(long)]
    pub dry_run: bool,
}

/// What happens to a chain.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Verdict {
    Retire,
    Keep,
    /// It is due, but is its region's only current backup.
    KeepNewest,
}

/// Destroys the keys, and lists all chains.
pub fn run(options: &RetireOptions, json: bool) -> Result<(), Error> {
    let directory = chain_keys::directory(options.keys.as_deref(), &options.from.clone().unwrap_or_default());
    if !directory.is_dir() {
        let why = "only encrypted backups have keys, and other backups must be deleted instead";
        return Err(Error::Usage(format!("{} is not a directory of keys; {why}", directory.display())));
    }
    let (chains, now_ms) = (chain_keys::list(&directory)?, RealClock::default().wall_ms());
    let mut table = TextTable::new(["chain", "backups", "from (UTC)", "until", "result"]);
    let (mut retired, mut kept) = (Vec::new(), Vec::new());
    for chain in &chains {
        let verdict = judge(chain, &chains, options, now_ms);
        let result = match verdict {
            Verdict::Retire if options.dry_run => "would be retired",
            Verdict::Retire => chain_keys::destroy(&directory, chain).map(|()| "retired")?,
            Verdict::Keep => "kept",
            Verdict::KeepNewest => "kept as the region's newest chain; take a full backup first",
        };
        let times = [utc(chain.started_ms), utc(chain.last_ms)];
        table.row([chain.id.clone(), chain.backups.to_string()].into_iter().chain(times).chain([result.to_owned()]));
        if verdict == Verdict::Retire { retired.push(chain) } else { kept.push(chain) }
    }
    terminal::print(&match (json, chains.is_empty()) {
        (true, _) => format!("{}\n", json!({ "dry_run": options.dry_run, "retired": retired, "kept": kept })),
        (false, true) => format!("{} has no keys\n", directory.display()),
        (false, false) => table.text(terminal::bold()),
    })
}

fn judge(chain: &Chain, all: &[Chain], options: &RetireOptions, now_ms: u64) -> Verdict {
    let is_due = match options.started_before {
        Some(before_ms) => chain.started_ms < before_ms,
        None => chain.last_ms.saturating_add(options.older_than) <= now_ms,
    };
    let supersedes = |other: &Chain| {
        (&other.cluster, &other.region) == (&chain.cluster, &chain.region) && other.last_ms > chain.last_ms
    };
    match (is_due, options.including_newest || all.iter().any(supersedes)) {
        (false, _) => Verdict::Keep,
        (true, true) => Verdict::Retire,
        (true, false) => Verdict::KeepNewest,
    }
}

#[cfg(test)]
mod tests {
    use super::{Chain, RetireOptions, Verdict, judge};

    #[test]
    fn old_chains_are_retired_but_never_a_regions_newest_one() {
        let chain = |region: &str, started_ms, last_ms| {
            let (id, cluster, region) = (String::new(), "shop".to_owned(), region.to_owned());
            Chain { id, cluster, region, started_ms, last_ms, backups: 2 }
        };
        let all = [chain("eu", 0, 10), chain("us", 5, 10), chain("eu", 20, 80), chain("eu", 90, 90)];
        let verdicts = |started_before, including_newest| {
            let options = RetireOptions {
                keys: None,
                from: None,
                older_than: 50,
                started_before,
                including_newest,
                dry_run: false,
            };
            all.each_ref().map(|chain| judge(chain, &all, &options, 100))
        };
        let (retire, keep, newest) = (Verdict::Retire, Verdict::Keep, Verdict::KeepNewest);
        assert_eq!(verdicts(None, false), [retire, newest, keep, keep]);
        assert_eq!(verdicts(Some(30), false), [retire, newest, retire, keep]);
        assert_eq!(verdicts(None, true), [retire, retire, keep, keep]);
    }
}
