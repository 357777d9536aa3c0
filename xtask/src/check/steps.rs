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
    Step { name: "format", purpose: "rustfmt would change nothing", long: Long::Same, run: |_| format() },
    Step { name: "graph", purpose: "the crate graph is as drawn", long: Long::Same, run: |_| ruled(graph::check()) },
    Step {
        name: "house",
        purpose: "functions fit a screen, names say something, doors have cards",
        long: Long::Same,
        run: |_| ruled(house::check()),
    },
    Step {
        name: "manual",
        purpose: "the manual builds, its links hold, its search finds the right pages, and it has no retired word",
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
    Step { name: "docs", purpose: "rustdoc, warnings are errors", long: Long::Same, run: |_| docs() },
    Step {
        name: "tests",
        purpose: "unit tests, scripts, laws, and the seeds of every fuzz target",
        long: Long::More("those in modules called long_form, too"),
        run: tests,
    },
    Step { name: "doctests", purpose: "examples in the documentation", long: Long::Only, run: |_| doctests() },
    Step {
        name: "fuzz",
        purpose: "every fuzz target for half a minute; what they find becomes a test",
        long: Long::Only,
        run: |_| fuzz::check(),
    },
    Step { name: "build", purpose: "the programs that the next steps run", long: Long::Same, run: |_| build() },
    Step {
        name: "sim",
        purpose: "160 worlds of the simulator",
        long: Long::More("260, and 130 that are new each day"),
        run: simulate,
    },
    Step {
        name: "model",
        purpose: "the rules for home tables in every order of events of small worlds, and twelve of them left out",
        long: Long::More("larger worlds, and every rule left out"),
        run: model::check,
    },
    Step {
        name: "commands",
        purpose: "the marked commands of README.md and docs/ do what they say",
        long: Long::Same,
        run: |_| runnable_docs::check(),
    },
    Step {
        name: "console",
        purpose: "the web console is what its sources become, and each of its pages works in a browser",
        long: Long::Same,
        run: |_| console::check(),
    },
    Step {
        name: "flights",
        purpose: "a sample of flights through three regions, with a cut and a kill",
        long: Long::Only,
        run: |form| stories::check("flights", form),
    },
    Step {
        name: "presets",
        purpose: "every preset keeps its promises through a cut and a kill, and `table show` agrees with the clock",
        long: Long::Same,
        run: |form| stories::check("presets", form),
    },
    Step {
        name: "watching",
        purpose: "a cut is seen and told of, dashboards and alert rules are right",
        long: Long::Same,
        run: |form| stories::check("watching", form),
    },
    Step {
        name: "crash",
        purpose: "five rounds of SIGKILL under load lose nothing, and the harness notices a loss",
        long: Long::More("thirty rounds"),
        run: |form| stories::check("crash", form),
    },
    Step {
        name: "zones",
        purpose: "one of a region's two nodes is killed four times under load: what both zones had stays, and clients go on at the neighbour",
        long: Long::More("fifty times"),
        run: |form| stories::check("zones", form),
    },
    Step {
        name: "homes",
        purpose: "one region decides a table's writes: each is done once or its client hears otherwise, through cuts, moves, take-overs and its loss",
        long: Long::More("10,000 increments, and the home is killed fifty times instead of three"),
        run: |form| stories::check("homes", form),
    },
    Step {
        name: "orders",
        purpose: "a shop takes orders in three regions while the one that decides is lost and comes back, and every region has the same books",
        long: Long::Only,
        run: |form| stories::check("orders", form),
    },
    Step {
        name: "applications",
        purpose: "queues, locks, rate limits and live pages of Redis programs go on in two regions through two cuts and the loss of their home",
        long: Long::Only,
        run: |form| stories::check("applications", form),
    },
    Step {
        name: "disk",
        purpose: "a full disk refuses writes clearly, loses nothing, and takes them again by itself; the journal stays small",
        long: Long::More("all keys of a full disk are deleted"),
        run: |form| stories::check("disk", form),
    },
    Step {
        name: "backup",
        purpose: "a backup under load and its increments become a cluster of other regions with the same digests",
        long: Long::Same,
        run: |form| stories::check("backup", form),
    },
    Step {
        name: "memory",
        purpose: "clients that never read, stop half-way or ask for too much, and a slow peer, cost a bounded part of memory each",
        long: Long::Same,
        run: |form| stories::check("memory", form),
    },
    Step {
        name: "cluster",
        purpose: "the pytest suites in tests/cluster: failover, forwarding, placement and more, on real processes",
        long: Long::More("the tests marked long, too"),
        run: cluster::check,
    },
    Step {
        name: "catchup",
        purpose: "regions away for longer than journals reach back, new ones and both sides of a long cut end equal",
        long: Long::More("emptied ones, slow lines, and whatever may rot"),
        run: |form| stories::check("catchup", form),
    },
    Step {
        name: "queues",
        purpose: "clients wait in turn and lose no job by hanging up; streams miss nothing; bad scripts and subscribers harm nobody",
        long: Long::Same,
        run: |form| stories::check("queues", form),
    },
    Step {
        name: "neighbours",
        purpose: "a region's second machine joins, votes once the first one is killed, and gives it its records back",
        long: Long::More("most machines that vote are lost at once"),
        run: |form| stories::check("neighbours", form),
    },
    Step {
        name: "machines",
        purpose: "the page about the first three machines leads to a cluster, whose authority is then replaced without a stop",
        long: Long::Same,
        run: |form| stories::check("machines", form),
    },
    Step {
        name: "upgrade",
        purpose: "data directories that earlier releases wrote are opened, and hold what they held",
        long: Long::More("each earlier release is built, and is upgraded to this one under load, and back"),
        run: |form| stories::check("upgrade", form),
    },
    Step {
        name: "compare",
        purpose: "random commands with all their options are answered as Redis answers them, but for what is documented",
        long: Long::More("200,000 commands"),
        run: |form| stories::check("compare", form),
    },
    Step {
        name: "clients",
        purpose: "redis-py's own tests, Node clients, redis-cli",
        long: Long::More("redis-benchmark"),
        run: clients::check,
    },
    Step {
        name: "bench",
        purpose: "the benchmark runs end to end; its numbers are not judged",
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
        command.args(["--workspace", "--no-fail-fast", "--status-level", "slow"]);
    } else {
        command.args(["test", "--profile", workspace::profile(), "--all-targets", "--workspace", "--no-fail-fast"]);
        if form == Form::Short {
            command.args(["--", "--skip", "long_form::"]);
        }
    }
    counted(&mut command)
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
        let usual = worlds(&["--seeds", "120"])?.and(&worlds(&["--placement", "--seeds", "40"])?);
        return Ok(usual.and(&worlds(&["--homes", "--seeds", "45"])?));
    }
    let days = SystemTime::now().duration_since(UNIX_EPOCH).during("read the clock")?.as_secs() / 86_400;
    let new = (days * 1000).to_string();
    let usual = worlds(&["--seeds", "200"])?.and(&worlds(&["--placement", "--seeds", "60"])?);
    let usual = usual.and(&worlds(&["--homes", "--from", "401", "--seeds", "250"])?);
    let unseen = worlds(&["--from", &new, "--seeds", "100"])?;
    Ok(usual.and(&unseen).and(&worlds(&["--placement", "--from", &new, "--seeds", "30"])?))
}

/// One verdict for all seeds; each that failed counts.
fn worlds(arguments: &[&str]) -> Result<Tally, Failure> {
    let (status, lines) = process::run_remembering(sim::simulator().args(arguments))?;
    let failed = lines.iter().rev().find_map(|line| line.strip_prefix("failed ")?.trim().parse::<u64>().ok());
    let Some(failed) = failed else {
        return Err(Failure::new(format!("the simulator did not say how many seeds failed, and ended with {status}")));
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
            println!("{looked_at} looked at");
            Ok(Tally::passed(1))
        }
        Err(findings) => {
            findings.iter().for_each(|finding| println!("{finding}"));
            Ok(Tally { passed: 0, failed: findings.len() as u64, skipped: 0, ..Tally::default() })
        }
    }
}
