//! The steps in the order in which they start: the quick lints first, and the longest of the parallel steps before the others.

use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

use super::{cluster, model};
use crate::failure::{Failure, While};
use crate::form::Form;
use crate::setup::{conda, python};
use crate::tally::{Tally, counted};
use crate::{
    bench, cargo, clients, console, fuzz, graph, house, manual, package, process, runnable_docs, sim, suites, workspace,
};
use Long::{More, Only, Same};

/// One thing that CI runs; `cargo xtask check NAME` runs it alone.
pub struct Step {
    pub name: &'static str,
    pub purpose: &'static str,
    /// The step in the long form.
    pub long: Long,
    pub schedule: Schedule,
    /// Whether the step runs the programs of the step `build`.
    pub needs_programs: bool,
    /// `None` runs the suite of the same name.
    task: Option<Task>,
}

type Task = fn(Form) -> Result<Tally, Failure>;

/// How a step of the long form differs from that of the short one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Long {
    /// Not at all.
    Same,
    /// It does more: a phrase for the list.
    More(&'static str),
    /// Only the long form has this step.
    Only,
}

/// How a step shares the machine with its neighbours in the list.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Schedule {
    Alone,
    /// The step mostly waits, and has ports and folders of its own: `tests/README.md` lists the ports.
    Parallel,
    /// The step only computes. It gets the processor time that the parallel steps leave.
    Background,
}

/// The step that builds the programs.
pub const BUILD: &str = "build";
/// The steps that together compile every dependency of the short form.
pub const COMPILING: [&str; 3] = [BUILD, "clippy", "test-build"];

pub const STEPS: &[Step] = &[
    lint("format", "check formatting with rustfmt", Same, |_| format()),
    lint("graph", "check the dependencies between crates", Same, |_| ruled(graph::check())),
    lint("house", "lint function length, names, crate docs, retired words and method counts", Same, |_| {
        ruled(house::check())
    }),
    lint("manual", "build the manual; check its links, search results and retired words", Same, |_| {
        ruled(manual::check()?)
    }),
    lint("python", "ruff's default rules on tests/ and examples/", Same, |_| python()),
    lint("deny", "licences, banned crates and sources (deny.toml)", Same, |_| deny()),
    lint(BUILD, "build the programs that later steps run", Same, |_| {
        cargo::build_test_programs().map(|()| Tally::passed(1))
    }),
    lint("release", "build the server as users do, for the steps volume and applications", Only, |_| {
        cargo::build_release_server().map(|_| Tally::passed(1))
    }),
    lint("clippy", "clippy on all targets, warnings are errors", More("also without the feature `bucket`"), clippy)
        .in_background(),
    lint("test-build", "compile the Rust tests", Same, |_| build_tests()).in_background(),
    task("sim", "125 simulator runs", More("731 runs, plus 130 with new seeds each day"), simulate).in_background(),
    task(
        "model",
        "model-check the rules for failover, locks and read leases, and verify that omitted rules are detected",
        More("larger clusters, and every rule omitted in turn"),
        model::check,
    )
    .in_background(),
    lint("docs", "rustdoc, warnings are errors", Only, |_| docs()).in_background(),
    lint("doctests", "examples in the documentation", Only, |_| doctests()).in_background(),
    task(
        "cluster",
        "the pytest files in tests/cluster: failover, forwarding, placement and more",
        More("also the tests marked long"),
        cluster::check,
    )
    .in_parallel(),
    task(
        "clients",
        "redis-py's own tests, Node clients, redis-cli",
        More("redis-benchmark, and redis-py's tests under RESP2 too"),
        clients::check,
    )
    .in_parallel(),
    task(
        "console",
        "check that the console's built files match its sources, and test each page in a browser",
        Same,
        |_| console::check(),
    )
    .in_parallel(),
    suite(
        "sql",
        "SQL has PostgreSQL's results; psql, pgbench, Django, SQLAlchemy and node-postgres run unchanged",
        More("all its tests, with the suites of asyncpg and pg8000"),
    ),
    suite(
        "catchup",
        "regions converge by state transfer after a long outage, a join or a long partition",
        More("also emptied regions, slow links and disk corruption"),
    ),
    suite(
        "crash",
        "five rounds of SIGKILL under load lose no writes, and the harness detects an injected loss",
        More("thirty rounds"),
    ),
    suite(
        "lifecycle",
        "random restores, splits, removals, erasures and faults lose no data and leak none",
        More("forty seeds, ten of which begin with the previous release"),
    ),
    suite(
        "residency",
        "restricted data stays in its jurisdiction; users, encryption, erasure, the audit log and reports work",
        ALL_TESTS,
    ),
    suite("routing", "DNS, gateways, clients and edges follow drains, partitions and region failures", ALL_TESTS),
    suite(
        "upgrade",
        "open the data of earlier releases, and verify its contents",
        More("build each earlier release, upgrade it to this release under load, and roll back"),
    ),
    suite(
        "queues",
        "blocked clients are served in order and lose no job; streams miss nothing; bad scripts are contained",
        Same,
    ),
    suite(
        "neighbours",
        "a region's second node joins, replaces the first as a voter, and restores its records",
        More("also lose a majority of the voters at once"),
    ),
    suite(
        "backup",
        "restore a backup and its increments, taken under load, into other regions with the same digests",
        Same,
    ),
    suite(
        "compare",
        "compare the replies to random commands with Redis, except for documented differences",
        More("200,000 commands"),
    ),
    suite(
        "shards",
        "a cluster with shards looks like one to clients and operators, and a split loses no write",
        ALL_TESTS,
    ),
    suite(
        "homes",
        "home tables execute each write once or report an error, through partitions, moves and failovers",
        ALL_TESTS,
    ),
    task("bucket", "records on SeaweedFS survive outages, killed servers and crashes", ALL_TESTS, bucket).in_parallel(),
    suite("redis", "data moves between Redis and Lightcone, and Redis' tools and libraries work", ALL_TESTS),
    suite("changes", "a consumer of a change feed that changes region misses nothing", ALL_TESTS),
    suite(
        "documents",
        "Yjs editors converge under partitions and kills, and merge functions give one value everywhere",
        ALL_TESTS,
    ),
    suite("quotas", "a bounded counter is never oversold, and a rate limit holds across regions", ALL_TESTS),
    suite("remote", "a Moon does not stop a failover, and nodes that exchange only files converge", ALL_TESTS),
    suite("disk", "a node with a full disk rejects writes, loses nothing and recovers automatically", ALL_TESTS),
    suite("memory", "memory stays bounded with stalled clients, oversized requests and a slow peer", ALL_TESTS),
    suite("watching", "a partition raises alarms", More("also validate the dashboards and alert rules")),
    suite(
        "zones",
        "kill one of a region's two nodes fifty times under load; no write is lost, and clients continue",
        Only,
    ),
    suite("flights", "replicate a sample of flight data across three regions, with a partition and a crash", Only),
    suite("presets", "every preset keeps its guarantees through a partition and a crash", Only),
    suite("volume", "commands on a million elements delay no other client, and steady workloads keep their cost", Only)
        .alone(),
    suite("orders", "a shop takes orders in three regions while its home region fails and returns", Only).alone(),
    suite(
        "applications",
        "Redis applications (queues, locks, rate limits, pub/sub) work through partitions and a home failure",
        Only,
    )
    .alone(),
    lint(
        "tests",
        "unit tests, command scripts, property tests, and the seed inputs of every fuzz target",
        More("also the tests in long_form modules"),
        tests,
    ),
    suite("machines", "follow the first-cluster guide on three machines, then rotate the CA without downtime", Only)
        .alone(),
    suite(
        "recovery",
        "destroy a cluster that was installed from the tarball, and restore it from S3 by the manual",
        Only,
    )
    .alone(),
    task("commands", "run the marked commands in README.md and docs/, and check their output", Only, |_| {
        runnable_docs::check()
    }),
    task("packages", "build the packages, install each outside the checkout, and run a cluster from it", Only, |_| {
        package::check()
    }),
    lint("fuzz", "run every fuzz target for 30 s; failing inputs become tests", Only, |_| fuzz::check()),
    task("bench", "run the benchmark end to end, without judging its results", Only, |_| bench::check()),
];

/// The short form of these suites has the quickest fault test of each feature.
const ALL_TESTS: Long = More("all its tests");

/// The step of this name.
pub fn named(name: &str) -> Option<&'static Step> {
    STEPS.iter().find(|step| step.name == name)
}

/// A step that needs only the sources.
const fn lint(name: &'static str, purpose: &'static str, long: Long, task: Task) -> Step {
    Step { name, purpose, long, schedule: Schedule::Alone, needs_programs: false, task: Some(task) }
}

/// A step that runs the programs.
const fn task(name: &'static str, purpose: &'static str, long: Long, task: Task) -> Step {
    Step { needs_programs: true, ..lint(name, purpose, long, task) }
}

/// A step that runs the folder `tests/NAME`.
const fn suite(name: &'static str, purpose: &'static str, long: Long) -> Step {
    Step { name, purpose, long, schedule: Schedule::Parallel, needs_programs: true, task: None }
}

impl Step {
    pub fn run(&self, form: Form) -> Result<Tally, Failure> {
        self.task.map_or_else(|| suites::check(self.name, form), |task| task(form))
    }

    const fn alone(self) -> Step {
        Step { schedule: Schedule::Alone, ..self }
    }

    const fn in_parallel(self) -> Step {
        Step { schedule: Schedule::Parallel, ..self }
    }

    const fn in_background(self) -> Step {
        Step { schedule: Schedule::Background, ..self }
    }
}

fn format() -> Result<Tally, Failure> {
    verdict(cargo::command().args(["fmt", "--all", "--check", "--", "-l"]))
}

fn python() -> Result<Tally, Failure> {
    let ruff = ["-m", "ruff", "check", "--quiet", "--no-cache", "examples", "tests"];
    verdict(process::command(python::environment()?).args(ruff))
}

fn deny() -> Result<Tally, Failure> {
    verdict(process::command(conda::cargo_deny()?).args(["--all-features", "check", "licenses", "bans", "sources"]))
}

fn clippy(form: Form) -> Result<Tally, Failure> {
    let strict = ["--all-targets", "--keep-going", "--", "--deny", "warnings"];
    let with_bucket = verdict(cargo::in_workspace("clippy").args(strict))?;
    if form == Form::Short {
        return Ok(with_bucket);
    }
    let without = ["clippy", "--profile", workspace::profile(), "--package", "lightcone", "--package", "lc-bucket"];
    Ok(with_bucket.and(&verdict(cargo::command().args(without).args(strict))?))
}

fn docs() -> Result<Tally, Failure> {
    let mut command = cargo::in_workspace("doc");
    verdict(command.env("RUSTDOCFLAGS", "--deny warnings").args(["--no-deps", "--document-private-items"]))
}

fn build_tests() -> Result<Tally, Failure> {
    verdict(cargo::in_workspace("build").arg("--tests"))
}

/// Tests of the long form are in modules called `long_form`; `.config/nextest.toml` has the rule.
fn tests(form: Form) -> Result<Tally, Failure> {
    if !process::on_path("cargo-nextest") {
        let skip: &[&str] = if form == Form::Short { &["--skip", "long_form::"] } else { &[] };
        return counted(cargo::in_workspace("test").args(["--tests", "--no-fail-fast", "--"]).args(skip));
    }
    let profile = if form == Form::Long { "long" } else { "default" };
    let mut command = cargo::command();
    command.args(["nextest", "run", "--profile", profile, "--cargo-profile", workspace::profile(), "--tests"]);
    // `slow` also shows the tests that take longer than the short form has time for.
    counted(command.args(cargo::workspace_options()).args(["--no-fail-fast", "--status-level", "slow"]))
}

fn bucket(form: Form) -> Result<Tally, Failure> {
    if form == Form::Short && !conda::has_seaweedfs() {
        println!("skipped: the tests need SeaweedFS; put `weed` or `micromamba` on the path");
        return Ok(Tally { skipped: 1, ..Tally::default() });
    }
    suites::check("bucket", form)
}

fn doctests() -> Result<Tally, Failure> {
    counted(cargo::in_workspace("test").args(["--doc", "--no-fail-fast"]))
}

/// Always the same worlds, so that a run that fails does so again. The long form adds some that nobody has seen yet; one that fails prints its seed.
fn simulate(form: Form) -> Result<Tally, Failure> {
    if form == Form::Short {
        let usual = worlds(&["--seeds", "70"])?.and(&worlds(&["--placement", "--seeds", "25"])?);
        let usual = usual.and(&worlds(&["--sql", "--seeds", "4"])?);
        let usual = usual.and(&worlds(&["--shards", "--regions", "3", "--nodes-per-region", "1", "--seeds", "4"])?);
        return Ok(usual.and(&worlds(&["--homes", "--seeds", "30"])?));
    }
    let days = SystemTime::now().duration_since(UNIX_EPOCH).during("read the clock")?.as_secs() / 86_400;
    let new = (days * 1000).to_string();
    let usual = worlds(&["--seeds", "200"])?.and(&worlds(&["--placement", "--seeds", "60"])?);
    let usual = usual.and(&worlds(&["--homes", "--from", "401", "--seeds", "250"])?);
    let mut usual = usual.and(&worlds(&["--slices", "--seeds", "60"])?);
    for scenario in ["--placement", "--failover", "--transactions", "--sql"] {
        usual = usual.and(&worlds(&[scenario, "--slices", "--seeds", "20"])?);
    }
    usual = usual.and(&worlds(&["--sql", "--seeds", "40"])?).and(&worlds(&["--shards", "--seeds", "30"])?);
    usual = usual.and(&worlds(&["--shards", "--slices", "--regions", "3", "--seeds", "10"])?);
    usual = usual.and(&worlds(&["--quotas", "--seeds", "100"])?);
    usual = usual.and(&worlds(&["--regions", "20", "--nodes-per-region", "1", "--seeds", "1"])?);
    let unseen = worlds(&["--from", &new, "--seeds", "100"])?;
    Ok(usual.and(&unseen).and(&worlds(&["--placement", "--from", &new, "--seeds", "30"])?))
}

/// One verdict for all seeds; each that failed counts.
fn worlds(arguments: &[&str]) -> Result<Tally, Failure> {
    let (status, lines) = process::run_remembering(sim::simulator().args(arguments))?;
    let failed = lines.iter().rev().find_map(|line| line.strip_prefix("failed ")?.trim().parse::<u64>().ok());
    let Some(failed) = failed else {
        return Err(Failure::new(format!(
            "the simulator exited with {status} without reporting how many seeds failed"
        )));
    };
    if failed == 0 {
        process::succeeded(status, "the simulator")?;
    }
    Ok(Tally { passed: u64::from(failed == 0), failed, skipped: 0, ..Tally::default() })
}

/// Success or failure is all there is to know.
fn verdict(command: &mut Command) -> Result<Tally, Failure> {
    process::run(command).map(|()| Tally::passed(1))
}

/// Findings of our own rules, one per line.
fn ruled(result: Result<usize, Vec<String>>) -> Result<Tally, Failure> {
    match result {
        Ok(looked_at) => {
            println!("{looked_at} checked");
            Ok(Tally::passed(1))
        }
        Err(findings) => {
            findings.iter().for_each(|finding| println!("{finding}"));
            Ok(Tally { passed: 0, failed: findings.len() as u64, skipped: 0, ..Tally::default() })
        }
    }
}
