//! `lightcone audit`.

use std::ops::Range;
use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::Error;
use crate::client::options::EndpointOptions;
use crate::time_argument;

/// `lightcone audit`.
#[derive(Args, Debug)]
pub struct AuditOptions {
    /// The node to connect to.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
    /// The action.
    #[command(subcommand)]
    pub action: AuditAction,
}

/// Actions on the audit log.
#[derive(Subcommand, Debug)]
pub enum AuditAction {
    /// Start the audit log on all nodes, or change its settings.
    Enable {
        /// Days for which records are kept. At first: 400.
        #[arg(long, value_name = "DAYS")]
        retain_days: Option<u32>,
        /// Whether to record a fingerprint of every accessed key of a restricted table. At first: off.
        #[arg(long, value_name = "on|off", value_parser = clap::builder::BoolishValueParser::new(), hide_possible_values = true)]
        keys: Option<bool>,
    },
    /// Stop the audit log on all nodes. The records stay.
    Disable,
    /// Check that no node's log was edited or cut. Exits with status 1 unless every log is verified.
    Verify {
        /// Check a copy of a node's directory `audit` instead of a running cluster. Repeat it for each node.
        #[arg(long = "dir", value_name = "DIR")]
        directories: Vec<PathBuf>,
    },
    /// Print a report of flows across borders, access to restricted tables, refusals and changes. Exits with status 1
    /// unless every log is verified.
    Report {
        /// The period.
        #[command(flatten)]
        period: Period,
        /// Read a copy of a node's directory `audit` instead of a running cluster. Repeat it for each node.
        #[arg(long = "dir", value_name = "DIR")]
        directories: Vec<PathBuf>,
    },
    /// Print one node's records as JSON lines, oldest first.
    Log {
        /// The period.
        #[command(flatten)]
        period: Period,
        /// Only records of this user.
        #[arg(long, value_name = "NAME")]
        user: Option<String>,
        /// Only records with this key's fingerprint.
        #[arg(long, value_name = "KEY")]
        key: Option<String>,
    },
}

/// A period of the log; by default all of it.
#[derive(Args, Debug)]
pub struct Period {
    /// A calendar quarter in UTC, such as 2027-Q1.
    #[arg(long, value_name = "QUARTER", value_parser = quarter, conflicts_with_all = ["from", "to"])]
    quarter: Option<Range<u64>>,
    /// The start, such as 2027-01-01 or '2027-01-01 14:30:00' (UTC).
    #[arg(long, value_name = "TIME", value_parser = date_or_time)]
    from: Option<u64>,
    /// The end, which is not part of the period.
    #[arg(long, value_name = "TIME", value_parser = date_or_time)]
    to: Option<u64>,
}

impl Period {
    /// Unix ms.
    pub(super) fn range(&self) -> Result<Range<u64>, Error> {
        let range = self.quarter.clone().unwrap_or(self.from.unwrap_or(0)..self.to.unwrap_or(NO_END_MS));
        if range.is_empty() { Err(Error::Usage("--to must be after --from".to_owned())) } else { Ok(range) }
    }
}

fn date_or_time(text: &str) -> Result<u64, String> {
    time_argument::parse(&format!("{text} 00:00:00")).or_else(|_| time_argument::parse(text))
}

fn quarter(text: &str) -> Result<Range<u64>, String> {
    let range = || {
        let (year, number) = text.split_once("-Q")?;
        let (year, number) = (year.parse::<u32>().ok()?, number.parse::<u32>().ok().filter(|it| (1..=4).contains(it))?);
        let start =
            |index: u32| date_or_time(&format!("{}-{}-1", year.checked_add(index / 4)?, index % 4 * 3 + 1)).ok();
        Some(start(number - 1)?..start(number)?)
    };
    range().ok_or_else(|| "must be a year and a quarter, such as 2027-Q1".to_owned())
}

/// The node's default for the end of a period.
pub(super) const NO_END_MS: u64 = (1 << 53) - 1;

#[cfg(test)]
mod tests {
    use super::{date_or_time, quarter};

    #[test]
    fn a_quarter_ends_where_the_next_begins() {
        assert_eq!(quarter("2026-Q4"), Ok(date_or_time("2026-10-01").unwrap()..date_or_time("2027-01-01").unwrap()));
        assert!(["2026-Q0", "2026-Q5", "2026", "x-Q1", "99999-Q1"].iter().all(|text| quarter(text).is_err()));
    }
}
