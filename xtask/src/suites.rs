//! The suites of `tests/`: tests that start real servers, break them, and judge what is left. One entry makes a folder
//! there a task, `cargo xtask NAME`, and gives the check the jobs of its step.

mod previous;
mod pytest;

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::failure::Failure;
use crate::form::Form;
use crate::job::Job;
use crate::setup::{self, conda, debian, node, python};
use crate::{package, process, programs, workspace};

/// A folder of `tests/`.
pub struct Suite {
    /// Its folder, its task, and its step.
    pub name: &'static str,
    /// Its line in the list of tasks.
    pub usage: &'static str,
    /// For a folder with a `run.py`: the arguments of each job of the check. The other folders have pytest files.
    runs: Option<fn(Form) -> Vec<String>>,
    /// True if the suite keeps the servers so busy that it always needs the release build.
    needs_release_build: bool,
    /// Installs its tools, and names them in its command. It sees the arguments.
    prepare: Prepare,
}

type Prepare = fn(&[String], &mut Command) -> Result<(), Failure>;

pub const SUITES: &[Suite] = &[
    suite(
        "applications",
        "run Redis applications (queues, locks, rate limits, pub/sub) through partitions and a crash",
    )
    .on_release_build()
    .prepare(|_, command| {
        debian::sidekiq().and_then(|()| set(command, "LIGHTCONE_APPLICATIONS", node::applications()))
    }),
    suite("backup", "back up a region under load, and restore it as a cluster of other regions"),
    suite("bucket", "test records in object storage on SeaweedFS: refusals, outages, clones and crashes")
        .prepare(|_, command| set(command, "WEED", conda::seaweedfs())),
    suite("catchup", "test state transfer to regions that are far behind, new or emptied"),
    suite("changes", "test change feeds through partitions, kills, failovers and erasures")
        .prepare(|_, command| set(command, "LIGHTCONE_PLAYWRIGHT", node::playwright())),
    suite("cluster", "test failover, forwarding, placement, a single node and more").prepare(cluster),
    suite(
        "compare",
        "send random commands to Redis and to a region outside the home, and compare the replies; --seed N, --commands N, \
         --keys KIND",
    )
    .runs(|form| match form {
        Form::Short => vec!["--commands 6000".to_owned()],
        Form::Long | Form::Soak => vec!["--commands 100000 --keys consistent active-active".to_owned()],
    }),
    suite("crash", "SIGKILL real servers at random times under load; --rounds N, --seed S, --json, --notices")
        .runs(|form| vec![format!("--rounds {} --notices", if form == Form::Short { 5 } else { 30 })]),
    suite("disk", "fill the small disk of a real server, in its own mount namespace"),
    suite("documents", "test collaborative documents with Yjs clients and Chromium, and merge functions")
        .prepare(|_, command| set(command, "EDITOR_DIR", node::editor())),
    suite("drivers", "run the example on each driver's page of the manual").prepare(|_, command| {
        debian::drivers()?;
        set(command, "LIGHTCONE_NODE_MODULES", node::modules())
    }),
    suite("flights", "replicate flight data across three regions, with a partition and a crash"),
    suite("homes", "test home tables through partitions, moves under load, failovers and region failure"),
    suite(
        "lifecycle",
        "take random operators' steps on a cluster, and compare it with a model; --seeds N, --from S, --jobs N, \
         --steps NAMES, --upgrade, --json",
    )
    .runs(|form| match form {
        Form::Short => vec!["--seeds 1".to_owned()],
        Form::Long => (1..=24).map(lifecycle_seed).collect(),
        Form::Soak => (25..=40).map(lifecycle_seed).collect(),
    })
    .prepare(|arguments, command| {
        set(command, "LIGHTCONE_POSTGRESQL", setup::postgresql())?;
        previous::tell_latest(arguments, command)
    }),
    suite("machines", "follow docs/start/first-cluster.md verbatim, with a separate shell for each of three machines")
        .prepare(|_, _| debian::psql()),
    suite("memory", "test a real server's memory limits with clients that never read, stall or request too much"),
    suite("neighbours", "a region's second node joins, replaces the first as a voter, and survives its failure"),
    suite("orders", "a shop takes orders in three regions while its home region fails, fails over and returns"),
    suite("presets", "test every preset with a partition and a crash"),
    suite("queues", "test lists, streams, scripts and pub/sub in three regions: blocking, disconnects and bad input"),
    suite("quotas", "test bounded counters and rate limits under partitions and kills"),
    suite(
        "recovery",
        "follow the manual from the tarball to a cluster that archives to S3, destroy it, and restore it",
    )
    .prepare(|_, command| {
        debian::psql()?;
        set(command, "LIGHTCONE_TARBALL", package::tarball_for_tests())?;
        set(command, "WEED", conda::seaweedfs())
    }),
    suite("redis", "test import and export, cache tables, data types and monitoring with Redis' tools").prepare(
        |arguments, command| match is_short(arguments) {
            true => Ok(()),
            false => debian::redis_tools().and_then(|()| conda::provide_redis_versions(command)),
        },
    ),
    suite("remote", "test remote regions and bundles"),
    suite("residency", "test jurisdictions, global fields, users, encryption, erasure, audit and reports"),
    suite("routing", "test health checks, DNS, gateways, client failover, edges, drains and canaries").prepare(routing),
    suite("shards", "test forwarding, cluster clients, operations and splits of shards")
        .prepare(|arguments, _| if is_short(arguments) { Ok(()) } else { node::modules().map(drop) }),
    suite("sql", "compare SQL with PostgreSQL, and test its drivers, tools and frameworks").prepare(sql),
    suite("upgrade", "open the data of each earlier release, and upgrade a cluster from it under load")
        .prepare(upgrade),
    suite("volume", "test commands on a million elements, and workloads that run for long").on_release_build(),
    suite("watching", "test the overview, alarms, metrics, costs and dashboards while a region is partitioned")
        .prepare(
            |arguments, command| {
                if is_short(arguments) { Ok(()) } else { set(command, "PROMTOOL", debian::promtool()) }
            },
        ),
    suite("zones", "repeatedly kill one of a region's two nodes under load"),
];

fn lifecycle_seed(seed: u32) -> String {
    format!("--from {seed} --seeds 1 --upgrade")
}

fn cluster(arguments: &[String], _: &mut Command) -> Result<(), Failure> {
    debian::psql()?;
    if is_short(arguments) { Ok(()) } else { debian::alertmanager() }
}

fn routing(arguments: &[String], command: &mut Command) -> Result<(), Failure> {
    set(command, "LIGHTCONE_NODE_MODULES", node::modules())?;
    command.env("LIGHTCONE_CLIENT_SHELL", programs::tool("examples/shell"));
    if is_short(arguments) {
        return debian::dig();
    }
    set(command, "LIGHTCONE_PLAYWRIGHT", node::playwright())?;
    debian::routing_tools()
}

fn sql(arguments: &[String], command: &mut Command) -> Result<(), Failure> {
    set(command, "LIGHTCONE_POSTGRESQL", setup::postgresql())?;
    set(command, "LIGHTCONE_NODE_MODULES", node::modules())?;
    if is_short(arguments) {
        return Ok(());
    }
    debian::sql_frameworks()?;
    set(command, "POSTGRESQL_NEWEST", conda::postgresql(18))?;
    set(command, "FRAMEWORKS_NODE", node::frameworks())?;
    set(command, "FRAMEWORKS_PYTHON", python::frameworks())?;
    set(command, "ASYNCPG_SOURCES", python::sources("asyncpg"))?;
    set(command, "PG8000_SOURCES", python::sources("pg8000"))
}

fn upgrade(arguments: &[String], command: &mut Command) -> Result<(), Failure> {
    if conda::has_seaweedfs() {
        set(command, "WEED", conda::seaweedfs())?;
    }
    if is_short(arguments) { Ok(()) } else { previous::tell(command) }
}

/// Names an installed tool in the command's environment.
fn set(command: &mut Command, variable: &str, tool: Result<PathBuf, Failure>) -> Result<(), Failure> {
    command.env(variable, tool?);
    Ok(())
}

/// The arguments of pytest that select the short form, which needs fewer tools.
const SHORT: [&str; 2] = ["-m", "short"];

fn is_short(arguments: &[String]) -> bool {
    arguments.windows(2).any(|pair| pair == SHORT)
}

/// The suite of this name.
pub fn named(name: &str) -> Option<&'static Suite> {
    SUITES.iter().find(|suite| suite.name == name)
}

/// Installs the suite's tools, and returns the part of it that the check runs.
pub fn jobs(name: &str, form: Form, needs_assertions: bool) -> Result<Vec<Job>, Failure> {
    let suite = named(name).ok_or_else(|| Failure::new(format!("there is no integration test {name}")))?;
    let server = if needs_assertions { programs::server_with_assertions() } else { suite.server()? };
    // A folder of its own: `cargo xtask NAME` may run at the same time.
    let data = data_folder(&format!("{name}-check"));
    let Some(runs) = suite.runs else {
        let selection = match form {
            Form::Short => SHORT,
            Form::Long => ["-m", "not soak"],
            Form::Soak => ["-m", "soak"],
        };
        let arguments = selection.map(str::to_owned);
        return pytest::jobs(&suite.command(&server, &data, &arguments)?, &suite.folder(), &data);
    };
    let job = |line: String| {
        let arguments: Vec<String> = line.split(' ').map(str::to_owned).collect();
        Ok(Job::of_command(line, suite.command(&server, &data, &arguments)?))
    };
    runs(form).into_iter().map(job).collect()
}

/// Runs a file of measurements in a suite's folder, and shows its output.
pub fn measure(name: &str, file: &str) -> Result<(), Failure> {
    let suite = named(name).ok_or_else(|| Failure::new(format!("there is no suite {name}")))?;
    let (data, arguments) = (data_folder(name), ["-s".to_owned()]);
    let mut command = suite.command(&programs::server(), &data, &arguments)?;
    pytest::select(&mut command, &suite.folder().join(file), &data)?;
    process::run(&mut command)
}

const fn suite(name: &'static str, usage: &'static str) -> Suite {
    Suite { name, usage, runs: None, needs_release_build: false, prepare: |_, _| Ok(()) }
}

impl Suite {
    /// The whole suite, as a task; arguments go to pytest or to its program.
    pub fn run(&self, arguments: &[String]) -> Result<(), Failure> {
        programs::build_for_tests()?;
        let data = data_folder(self.name);
        let mut command = self.command(&self.server()?, &data, arguments)?;
        if self.runs.is_none() {
            // `P` shows the output of passed tests, which has their measurements.
            pytest::select(command.arg("-rPfE"), &self.folder(), &data)?;
        }
        process::run(&mut command)
    }

    const fn runs(self, runs: fn(Form) -> Vec<String>) -> Suite {
        Suite { runs: Some(runs), ..self }
    }

    const fn on_release_build(self) -> Suite {
        Suite { needs_release_build: true, ..self }
    }

    const fn prepare(self, prepare: Prepare) -> Suite {
        Suite { prepare, ..self }
    }

    fn server(&self) -> Result<PathBuf, Failure> {
        if self.needs_release_build { programs::optimised_server() } else { Ok(programs::server()) }
    }

    /// The command of the suite's program, or of pytest without its files.
    fn command(&self, server: &Path, data: &Path, arguments: &[String]) -> Result<Command, Failure> {
        // The shared harness runs `redis-cli`.
        debian::redis()?;
        let mut command = process::command(python::environment()?);
        // The default SQL ports of a dev cluster would lie among the ports of other tests.
        command.env("LIGHTCONE_DEV_SQL_BASE", "off").env("LIGHTCONE", server).arg("-u");
        match self.runs {
            Some(_) => command.arg(self.folder().join("run.py")).arg("--binary").arg(server).arg("--data").arg(data),
            None => command.args(["-m", "pytest", "-q", "--tb=short", "--color=no"]),
        };
        (self.prepare)(arguments, command.args(arguments))?;
        Ok(command)
    }

    fn folder(&self) -> PathBuf {
        workspace::root().join("tests").join(self.name)
    }
}

fn data_folder(name: &str) -> PathBuf {
    workspace::target().join("worlds").join(name)
}

#[cfg(test)]
mod tests {
    use super::{SUITES, named};
    use crate::workspace;

    #[test]
    fn every_folder_with_tests_is_a_suite_of_the_right_kind() {
        for file in workspace::files_under(&["tests"], "py") {
            let shown = workspace::shown(&file);
            let ["tests", folder, name] = shown.split('/').collect::<Vec<_>>()[..] else { continue };
            if folder != "packages" && (name == "run.py" || name.starts_with("test_")) {
                let suite = named(folder).unwrap_or_else(|| panic!("{shown} is in no suite"));
                assert_eq!(suite.runs.is_some(), name == "run.py", "{shown}");
            }
        }
    }

    #[test]
    fn every_suite_is_a_step_of_the_check() {
        SUITES.iter().for_each(|suite| assert!(crate::check::has_step(suite.name), "{}", suite.name));
    }
}
