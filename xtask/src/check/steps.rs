//! The steps in the order in which they run: what is quick and most often wrong comes first.

use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

use super::{cluster, model};
use crate::failure::{Failure, While};
use crate::form::Form;
use crate::setup::{cargo_deny, python};
use crate::tally::{Tally, counted};
use crate::{bench, clients, console, fuzz, graph, house, manual, process, runnable_docs, sim, stories, workspace};

/// One thing that CI runs; `cargo xtask check NAME` runs it alone.
pub struct Step {
    pub name: &'static str,
    pub purpose: &'static str,
    /// The step in the long form.
    pub long: Long,
    pub run: fn(Form) -> Result<Tally, Failure>,
}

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

pub const STEPS: &[Step] = &[
    Step { name: "format", purpose: "check formatting with rustfmt", long: Long::Same, run: |_| format() },
    Step {
        name: "graph",
        purpose: "check the dependencies between crates",
        long: Long::Same,
        run: |_| ruled(graph::check()),
    },
    Step {
        name: "house",
        purpose: "lint function length, names, crate docs and retired words in messages",
        long: Long::Same,
        run: |_| ruled(house::check()),
    },
    Step {
        name: "manual",
        purpose: "build the manual; check its links, search results and retired words",
        long: Long::Same,
        run: |_| ruled(manual::check()?),
    },
    Step { name: "python", purpose: "ruff's default rules on tests/", long: Long::Same, run: |_| python() },
    Step {
        name: "deny",
        purpose: "licences, banned crates and sources (deny.toml)",
        long: Long::Same,
        run: |_| deny(),
    },
    Step { name: "clippy", purpose: "clippy on all targets, warnings are errors", long: Long::Same, run: |_| clippy() },
    Step { name: "docs", purpose: "rustdoc, warnings are errors", long: Long::Only, run: |_| docs() },
    Step {
        name: "tests",
        purpose: "unit tests, command scripts, property tests, and the seed inputs of every fuzz target",
        long: Long::More("also the tests in long_form modules"),
        run: tests,
    },
    Step { name: "doctests", purpose: "examples in the documentation", long: Long::Only, run: |_| doctests() },
    Step {
        name: "fuzz",
        purpose: "run every fuzz target for 30 s; failing inputs become tests",
        long: Long::Only,
        run: |_| fuzz::check(),
    },
    Step { name: "build", purpose: "build the programs that later steps run", long: Long::Same, run: |_| build() },
    Step {
        name: "sim",
        purpose: "125 simulator runs",
        long: Long::More("630 runs, plus 130 with new seeds each day"),
        run: simulate,
    },
    Step {
        name: "model",
        purpose: "model-check the rules for failover, locks and read leases, and verify that omitted rules are detected",
        long: Long::More("larger clusters, and every rule omitted in turn"),
        run: model::check,
    },
    Step {
        name: "commands",
        purpose: "run the marked commands in README.md and docs/, and check their output",
        long: Long::Only,
        run: |_| runnable_docs::check(),
    },
    Step {
        name: "console",
        purpose: "check that the console's built files match its sources, and test each page in a browser",
        long: Long::Same,
        run: |_| console::check(),
    },
    Step {
        name: "flights",
        purpose: "replicate a sample of flight data across three regions, with a partition and a crash",
        long: Long::Only,
        run: |form| stories::check("flights", form),
    },
    Step {
        name: "presets",
        purpose: "check every preset's guarantees through a partition and a crash, and compare `table show` with \
            measured times",
        long: Long::Only,
        run: |form| stories::check("presets", form),
    },
    Step {
        name: "watching",
        purpose: "check that a partition raises alarms, and validate the dashboards and alert rules",
        long: Long::Only,
        run: |form| stories::check("watching", form),
    },
    Step {
        name: "crash",
        purpose: "five rounds of SIGKILL under load lose no writes, and the harness detects an injected loss",
        long: Long::More("thirty rounds"),
        run: |form| stories::check("crash", form),
    },
    Step {
        name: "zones",
        purpose: "kill one of a region's two nodes fifty times under load; writes in both zones survive, and clients \
            continue on the other node",
        long: Long::Only,
        run: |form| stories::check("zones", form),
    },
    Step {
        name: "homes",
        purpose: "home tables execute each write once or report an error, through partitions, moves, failovers and \
            region failure",
        long: Long::Only,
        run: |form| stories::check("homes", form),
    },
    Step {
        name: "orders",
        purpose: "a shop takes orders in three regions while its home region fails and returns; all regions end with \
            the same accounts",
        long: Long::Only,
        run: |form| stories::check("orders", form),
    },
    Step {
        name: "applications",
        purpose: "Redis applications (queues, locks, rate limits, pub/sub) keep working in two regions through two \
            partitions and a home failure",
        long: Long::Only,
        run: |form| stories::check("applications", form),
    },
    Step {
        name: "routing",
        purpose: "DNS, gateways, clients and edges follow drains, partitions and region failures",
        long: Long::Only,
        run: |form| stories::check("routing", form),
    },
    Step {
        name: "residency",
        purpose: "restricted data stays in its jurisdiction; users, encryption, erasure, the audit log and reports work",
        long: Long::Only,
        run: |form| stories::check("residency", form),
    },
    Step {
        name: "redis",
        purpose: "data moves between Redis and Lightcone, and Redis' tools and libraries work",
        long: Long::Only,
        run: |form| stories::check("redis", form),
    },
    Step {
        name: "changes",
        purpose: "a consumer of a change feed that changes region misses nothing",
        long: Long::Only,
        run: |form| stories::check("changes", form),
    },
    Step {
        name: "documents",
        purpose: "Yjs editors converge under partitions and kills, and merge functions give one value everywhere",
        long: Long::Only,
        run: |form| stories::check("documents", form),
    },
    Step {
        name: "quotas",
        purpose: "a bounded counter is never oversold, and a rate limit holds across regions",
        long: Long::Only,
        run: |form| stories::check("quotas", form),
    },
    Step {
        name: "remote",
        purpose: "a Moon does not stop a failover, and nodes that exchange only files converge",
        long: Long::Only,
        run: |form| stories::check("remote", form),
    },
    Step {
        name: "shards",
        purpose: "a cluster with shards looks like one to clients and operators, and a split loses no write",
        long: Long::Only,
        run: |form| stories::check("shards", form),
    },
    Step {
        name: "bucket",
        purpose: "with the feature `bucket`: records on SeaweedFS survive outages, killed servers and crashes",
        long: Long::Only,
        run: bucket,
    },
    Step {
        name: "disk",
        purpose: "a node with a full disk rejects writes, loses nothing and recovers automatically; the journal stays \
            small",
        long: Long::Only,
        run: |form| stories::check("disk", form),
    },
    Step {
        name: "backup",
        purpose: "restore a backup and its increments, taken under load, into other regions with the same digests",
        long: Long::Same,
        run: |form| stories::check("backup", form),
    },
    Step {
        name: "memory",
        purpose: "memory stays bounded with stalled clients, oversized requests and a slow peer",
        long: Long::Only,
        run: |form| stories::check("memory", form),
    },
    Step {
        name: "cluster",
        purpose: "the pytest suites in tests/cluster: failover, forwarding, placement and more, on real processes",
        long: Long::More("also the tests marked long"),
        run: cluster::check,
    },
    Step {
        name: "catchup",
        purpose: "regions converge by state transfer after a long outage, a join or a long partition",
        long: Long::More("also emptied regions, slow links and disk corruption"),
        run: |form| stories::check("catchup", form),
    },
    Step {
        name: "queues",
        purpose: "blocked clients are served in order and lose no job on disconnect; streams miss nothing; bad scripts \
            and subscribers are contained",
        long: Long::Same,
        run: |form| stories::check("queues", form),
    },
    Step {
        name: "neighbours",
        purpose: "a region's second node joins, becomes a voter when the first is killed, and restores the first node's \
            records",
        long: Long::More("also lose a majority of the voters at once"),
        run: |form| stories::check("neighbours", form),
    },
    Step {
        name: "machines",
        purpose: "follow the first-cluster guide on three machines, then rotate the CA without downtime",
        long: Long::Only,
        run: |form| stories::check("machines", form),
    },
    Step {
        name: "recovery",
        purpose: "destroy a cluster that was installed from the tarball, and restore it from S3 by the manual",
        long: Long::Only,
        run: |form| stories::check("recovery", form),
    },
    Step {
        name: "packages",
        purpose: "build the packages, install each outside the checkout, and run a cluster from it",
        long: Long::Only,
        run: |_| crate::package::check(),
    },
    Step {
        name: "upgrade",
        purpose: "open data directories written by earlier releases, and verify their contents",
        long: Long::More("build each earlier release, upgrade it to this release under load, and roll back"),
        run: |form| stories::check("upgrade", form),
    },
    Step {
        name: "compare",
        purpose: "compare the replies to random commands with Redis, except for documented differences",
        long: Long::More("200,000 commands"),
        run: |form| stories::check("compare", form),
    },
    Step {
        name: "clients",
        purpose: "redis-py's own tests, Node clients, redis-cli",
        long: Long::More("redis-benchmark, and redis-py's tests under RESP2 too"),
        run: clients::check,
    },
    Step {
        name: "bench",
        purpose: "run the benchmark end to end, without judging its results",
        long: Long::Only,
        run: |_| bench::check(),
    },
];

impl Step {
    /// Whether this step may run in parallel with its neighbours in the list. Such steps mostly wait, do not measure
    /// times, and have ports and folders of their own: `tests/README.md` lists the ports.
    pub fn is_parallel(&self, form: Form) -> bool {
        match self.name {
            "cluster" | "catchup" | "queues" | "neighbours" | "machines" => true,
            // The long form compiles earlier releases, which takes all cores.
            "upgrade" => form == Form::Short,
            _ => false,
        }
    }
}

fn format() -> Result<Tally, Failure> {
    verdict(process::cargo().args(["fmt", "--all", "--check", "--", "-l"]))
}

fn python() -> Result<Tally, Failure> {
    verdict(process::command(python::environment()?).args(["-m", "ruff", "check", "--quiet", "--no-cache", "tests"]))
}

fn deny() -> Result<Tally, Failure> {
    let binary = cargo_deny::binary()?;
    verdict(process::command(binary).args(["--all-features", "check", "licenses", "bans", "sources"]))
}

fn clippy() -> Result<Tally, Failure> {
    verdict(process::cargo_to("clippy").args(["--workspace", "--all-targets", "--", "--deny", "warnings"]))
}

fn docs() -> Result<Tally, Failure> {
    let mut command = process::cargo_to("doc");
    command.env("RUSTDOCFLAGS", "--deny warnings");
    verdict(command.args(["--workspace", "--no-deps", "--document-private-items"]))
}

/// Tests of the long form are told by the module they are in, which both runners see in their names: `.config/nextest.toml` has the rule.
fn tests(form: Form) -> Result<Tally, Failure> {
    let mut command = process::cargo();
    if process::on_path("cargo-nextest") {
        let profile = if form == Form::Long { "long" } else { "default" };
        command.args(["nextest", "run", "--profile", profile, "--cargo-profile", workspace::profile()]);
        // Also those that take longer than the short form has time for.
        command.args(["--workspace", "--no-fail-fast", "--status-level", "slow"]).args(process::profile_overrides());
    } else {
        command.args(["test", "--profile", workspace::profile(), "--all-targets", "--workspace", "--no-fail-fast"]);
        command.args(process::profile_overrides());
        if form == Form::Short {
            command.args(["--", "--skip", "long_form::"]);
        }
    }
    counted(&mut command)
}

/// No other step lints or tests the code behind the feature.
fn bucket(form: Form) -> Result<Tally, Failure> {
    let packages = ["--package", "lightcone", "--package", "lc-bucket", "--features", "lightcone/bucket"];
    let linted =
        verdict(process::cargo_to("clippy").args(packages).args(["--all-targets", "--", "--deny", "warnings"]))?;
    let tested = counted(process::cargo_to("test").args(packages).args(["--lib", "engine::"]))?;
    Ok(linted.and(&tested).and(&stories::check("bucket", form)?))
}

fn doctests() -> Result<Tally, Failure> {
    counted(process::cargo_to("test").args(["--workspace", "--doc", "--no-fail-fast"]))
}

fn build() -> Result<Tally, Failure> {
    process::build_programs().map(|()| Tally::passed(1))
}

/// Always the same worlds, so that a run that fails does so again. The long form adds some that nobody has seen yet; one that fails prints its seed.
fn simulate(form: Form) -> Result<Tally, Failure> {
    if form == Form::Short {
        let usual = worlds(&["--seeds", "70"])?.and(&worlds(&["--placement", "--seeds", "25"])?);
        return Ok(usual.and(&worlds(&["--homes", "--seeds", "30"])?));
    }
    let days = SystemTime::now().duration_since(UNIX_EPOCH).during("read the clock")?.as_secs() / 86_400;
    let new = (days * 1000).to_string();
    let usual = worlds(&["--seeds", "200"])?.and(&worlds(&["--placement", "--seeds", "60"])?);
    let usual = usual.and(&worlds(&["--homes", "--from", "401", "--seeds", "250"])?);
    let mut usual = usual.and(&worlds(&["--slices", "--seeds", "60"])?);
    for scenario in ["--placement", "--failover", "--transactions"] {
        usual = usual.and(&worlds(&[scenario, "--slices", "--seeds", "20"])?);
    }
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
