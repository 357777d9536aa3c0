//! How long each measurement is.

use std::path::PathBuf;
use std::time::Duration;

use crate::bench::Load;
use crate::failure::Failure;

/// Sizes of one run.
pub struct Plan {
    /// Keys on each side.
    pub keys: u64,
    /// Turns of each side per load.
    pub repetitions: u32,
    /// Length of the stream of writes whose arrival is watched.
    pub lag_seconds: u64,
    /// Length of one measurement of GETs.
    pub gets_seconds: u64,
    /// How long a node is left alone before its memory is read.
    pub idle: Duration,
    /// Whether docs/reference/benchmarks.md gets the table.
    pub write: bool,
    /// A built program to measure, instead of a release build.
    pub binary: Option<PathBuf>,
    /// `None` measures everything.
    pub only: Option<Part>,
    /// The command that made it, for the page.
    pub command: String,
    durable_requests: u64,
    pipelined_requests: u64,
}

/// Rows that can be measured alone, to compare two builds in a few minutes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Part {
    Throughput,
    Instructions,
    /// TPC-H and TPC-C beside PostgreSQL. They are no part of the table.
    Sql,
}

impl Plan {
    /// Understands `--short`, `--write`, `--only PART`, `--binary FILE` and `--repetitions N`.
    pub fn parse(arguments: &[String]) -> Result<Self, Failure> {
        let mut plan = Self::full();
        let mut words = arguments.iter();
        while let Some(word) = words.next() {
            match word.as_str() {
                "--short" => plan = Self { write: plan.write, binary: plan.binary, only: plan.only, ..Self::short() },
                "--write" => plan.write = true,
                "--only" => match words.next().map(String::as_str) {
                    Some("throughput") => plan.only = Some(Part::Throughput),
                    Some("instructions") => plan.only = Some(Part::Instructions),
                    Some("sql") => plan.only = Some(Part::Sql),
                    _ => return Err(Failure::new("--only needs `throughput`, `instructions` or `sql`")),
                },
                "--binary" => {
                    let file = words.next().and_then(|file| std::fs::canonicalize(file).ok());
                    plan.binary = Some(file.ok_or_else(|| Failure::new("--binary needs an existing file"))?);
                }
                "--repetitions" => {
                    let count = words.next().and_then(|count| count.parse().ok()).filter(|count| *count > 0);
                    plan.repetitions = count.ok_or_else(|| Failure::new("--repetitions needs a number"))?;
                }
                _ => {
                    return Err(Failure::new(format!(
                        "unknown option {word}; the options are --short, --write, --only PART, --binary FILE and --repetitions N"
                    )));
                }
            }
        }
        if plan.write && plan.only.is_some() {
            return Err(Failure::new("--write replaces the whole table, so it cannot be combined with --only"));
        }
        plan.command = std::iter::once("cargo xtask bench")
            .chain(arguments.iter().map(String::as_str))
            .collect::<Vec<_>>()
            .join(" ");
        Ok(plan)
    }

    fn full() -> Self {
        Self {
            keys: 1_000_000,
            repetitions: 5,
            lag_seconds: 30,
            gets_seconds: 8,
            idle: Duration::from_secs(10),
            write: false,
            binary: None,
            only: None,
            command: String::new(),
            durable_requests: 100_000,
            pipelined_requests: 1_000_000,
        }
    }

    fn short() -> Self {
        Self {
            keys: 100_000,
            repetitions: 2,
            lag_seconds: 5,
            gets_seconds: 3,
            idle: Duration::from_secs(3),
            durable_requests: 20_000,
            pipelined_requests: 200_000,
            ..Self::full()
        }
    }

    /// Just enough to see that every part works.
    pub fn smallest() -> Self {
        Self {
            keys: 10_000,
            repetitions: 1,
            lag_seconds: 2,
            gets_seconds: 1,
            idle: Duration::from_secs(1),
            durable_requests: 5_000,
            pipelined_requests: 50_000,
            command: "cargo xtask check bench".to_owned(),
            ..Self::full()
        }
    }

    /// Each connection waits for each OK.
    pub fn set_durable(&self) -> Load {
        let title = "SET, no pipelining, durable before OK";
        Load { title, command: &["set"], requests: self.durable_requests, depth: 1, target: 1.0 }
    }

    /// The commands on which queues, chats and locks rest, each connection waiting for each answer.
    pub fn of_applications(&self) -> [Load; 4] {
        let load = |title, command| Load { title, command, requests: self.durable_requests, depth: 1, target: 0.8 };
        [
            load("LPUSH, no pipelining, durable before OK", &["lpush"]),
            Load { target: 0.9, ..load("RPOP, no pipelining, durable before OK", &["rpop"]) },
            load("PUBLISH, no pipelining", &["PUBLISH", "news", "an order has come"]),
            load(
                "EVAL of a SET and a GET, no pipelining, durable before OK",
                &["EVAL", SCRIPT, "1", "key:__rand_int__", "1"],
            ),
        ]
    }

    /// The loads whose instructions are counted.
    pub fn counted(&self) -> [Load; 5] {
        let load =
            |title, command| Load { title, command, requests: self.durable_requests / 2, depth: 16, target: 0.0 };
        [
            load("SET", &["set"]),
            load("GET", &["get"]),
            load("LPUSH", &["lpush"]),
            load("RPOP", &["rpop"]),
            load("EVAL of a SET and a GET", &["EVAL", SCRIPT, "1", "key:__rand_int__", "1"]),
        ]
    }

    /// Sixteen SETs per round trip.
    pub fn set_pipelined(&self) -> Load {
        let title = "SET, pipeline 16, durable before OK";
        Load { title, command: &["set"], requests: self.pipelined_requests, depth: 16, target: 1.2 }
    }

    /// Sixteen GETs per round trip.
    pub fn get_pipelined(&self) -> Load {
        Load {
            title: "GET, pipeline 16",
            command: &["get"],
            requests: self.pipelined_requests * 2,
            depth: 16,
            target: 1.3,
        }
    }
}

const SCRIPT: &str = "redis.call('SET', KEYS[1], ARGV[1]) return redis.call('GET', KEYS[1])";
