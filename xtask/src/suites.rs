//! The suites of `tests/`: programs that start real servers, break them, and judge what is left. One entry makes a folder there a task,
//! `cargo xtask NAME`, and gives `check` its step of that name.

mod previous;

use std::path::PathBuf;
use std::process::Command;

use crate::failure::{Failure, While};
use crate::form::Form;
use crate::setup::{conda, debian, node, python};
use crate::tally::{Tally, counted};
use crate::world::{DEFAULT_REGIONS, World};
use crate::{cargo, process, workspace};

/// A folder of `tests/` with a `run.py`, or with pytest files.
pub struct Suite {
    /// Its folder, its task, and its step.
    pub name: &'static str,
    /// Its line in the list of tasks.
    pub usage: &'static str,
    /// The regions of the dev cluster that it finds running; without regions it starts its servers itself.
    regions: &'static [&'static str],
    /// The arguments of the short form of the check. A pytest folder also gets `-m short`.
    short: &'static [&'static str],
    /// The arguments of the long form.
    long: &'static [&'static str],
    /// True if the folder is run by pytest instead of its own `run.py`. Its fixtures start the servers.
    is_pytest: bool,
    /// True if the suite keeps the servers so busy that it needs the release build, which has no debug assertions.
    needs_release_build: bool,
    /// Builds its programs, when it does not run as a step of the check.
    build: fn() -> Result<(), Failure>,
    /// Installs its tools, and names them in its command; it sees the arguments.
    prepare: fn(&[String], &mut Command) -> Result<(), Failure>,
}

pub const SUITES: &[Suite] = &[
    Suite {
        name: "flights",
        usage: "replicate a year of flight data across three regions, with a partition and a crash: --all, or --sample N",
        // Three regions of one country, because these flights are: each is the nearest one to some of the airports.
        regions: &["us-east", "us-central", "us-west"],
        long: &["--sample", "20000"],
        ..PLAIN
    },
    Suite {
        name: "presets",
        usage: "test every preset on one cluster, with a partition and a crash; --json FILE saves the measurements",
        regions: DEFAULT_REGIONS,
        ..PLAIN
    },
    Suite {
        name: "watching",
        usage: "test the overview, alarms, metrics, costs and dashboards while a region is partitioned",
        regions: DEFAULT_REGIONS,
        short: &["--short"],
        prepare: |arguments, command| {
            if !is_short(arguments) {
                command.arg("--promtool").arg(debian::promtool()?);
            }
            Ok(())
        },
        ..PLAIN
    },
    Suite {
        name: "crash",
        usage: "SIGKILL real servers at random times under load; --rounds N, --seed S, --json, --notices",
        short: &["--rounds", "5", "--notices"],
        long: &["--rounds", "30", "--notices"],
        ..PLAIN
    },
    Suite {
        name: "lifecycle",
        usage: "take random operators' steps on a cluster, and compare it with a model; --seeds N, --from S, --jobs N, \
            --steps NAMES, --upgrade, --json",
        short: &["--seeds", "1"],
        long: &["--seeds", "40", "--jobs", "2", "--upgrade"],
        prepare: previous::tell_latest,
        ..PLAIN
    },
    Suite {
        name: "zones",
        usage: "repeatedly kill one of a region's two nodes under load; --kills N, --seed S",
        long: &["--kills", "50"],
        ..PLAIN
    },
    Suite {
        name: "neighbours",
        usage: "a region's second node joins, replaces the first as a voter, and survives its failure; --short",
        short: &["--short"],
        ..PLAIN
    },
    Suite {
        name: "homes",
        usage: "test home tables through partitions, moves under load, failovers and region failure; --increments N, \
            --kills N, --seed S",
        is_pytest: true,
        ..PLAIN
    },
    Suite {
        name: "orders",
        usage: "a shop takes orders in three regions while its home region fails, fails over and returns; --days N",
        ..PLAIN
    },
    Suite {
        name: "queues",
        usage: "test lists, streams, scripts and pub/sub in three regions: blocking, disconnects, counters and bad input",
        ..PLAIN
    },
    Suite {
        name: "applications",
        usage: "run Redis applications (queues, locks, rate limits, pub/sub) in three regions, through two partitions \
            and a crash; --operations N, --only NAME…",
        needs_release_build: true,
        prepare: |_, command| {
            command.arg("--node").arg(node::applications()?);
            Ok(())
        },
        ..PLAIN
    },
    Suite {
        name: "routing",
        usage: "test health checks, DNS, gateways, client failover, edges, drains and canaries; -k NAME selects tests",
        is_pytest: true,
        build: cargo::build_test_programs,
        prepare: |arguments, command| {
            command.env("LIGHTCONE_NODE_MODULES", node::modules()?);
            command.env("LIGHTCONE_CLIENT_SHELL", workspace::program("examples/shell"));
            if is_short(arguments) {
                return debian::dig();
            }
            command.env("LIGHTCONE_PLAYWRIGHT", node::playwright()?);
            debian::routing_tools()
        },
        ..PLAIN
    },
    Suite {
        name: "bucket",
        usage: "test records in object storage on SeaweedFS: refusals, outages, clones and crashes; -k NAME selects tests",
        is_pytest: true,
        build: cargo::build_test_programs,
        prepare: |_, command| {
            command.env("WEED", conda::seaweedfs()?);
            Ok(())
        },
        ..PLAIN
    },
    Suite {
        name: "residency",
        usage: "test jurisdictions, global fields, users, encryption, erasure, audit and reports; -k NAME selects tests",
        is_pytest: true,
        ..PLAIN
    },
    Suite {
        name: "redis",
        usage: "test import and export, cache tables, data types and monitoring with Redis' tools; -k NAME selects tests",
        is_pytest: true,
        prepare: |arguments, command| match is_short(arguments) {
            true => Ok(()),
            false => debian::redis_tools().and_then(|()| conda::provide_redis_versions(command)),
        },
        ..PLAIN
    },
    Suite {
        name: "sql",
        usage: "compare SQL with PostgreSQL, and test its drivers, tools and frameworks; -k NAME selects tests",
        is_pytest: true,
        prepare: |arguments, command| {
            command.env("LIGHTCONE_POSTGRESQL", crate::setup::postgresql()?);
            command.env("LIGHTCONE_NODE_MODULES", node::modules()?);
            if !is_short(arguments) {
                command.env("ASYNCPG_SOURCES", python::sources("asyncpg")?);
                command.env("PG8000_SOURCES", python::sources("pg8000")?);
            }
            Ok(())
        },
        ..PLAIN
    },
    Suite { name: "remote", usage: "test remote regions and bundles; -k NAME selects tests", is_pytest: true, ..PLAIN },
    Suite {
        name: "changes",
        usage: "test change feeds through partitions, kills, failovers and erasures; -k NAME selects tests",
        is_pytest: true,
        prepare: |_, command| {
            command.env("LIGHTCONE_PLAYWRIGHT", node::playwright()?);
            Ok(())
        },
        ..PLAIN
    },
    Suite {
        name: "documents",
        usage: "test collaborative documents with Yjs clients and Chromium, and merge functions; -k NAME selects tests",
        is_pytest: true,
        prepare: |_, command| {
            command.env("EDITOR_DIR", node::editor()?);
            Ok(())
        },
        ..PLAIN
    },
    Suite {
        name: "quotas",
        usage: "test bounded counters and rate limits under partitions and kills; -k NAME selects tests",
        is_pytest: true,
        ..PLAIN
    },
    Suite {
        name: "shards",
        usage: "test forwarding, cluster clients, operations and splits of shards; -k NAME selects tests",
        is_pytest: true,
        prepare: |arguments, _| if is_short(arguments) { Ok(()) } else { node::modules().map(drop) },
        ..PLAIN
    },
    Suite {
        name: "volume",
        usage: "test commands on a million elements, and workloads that run for long; -k NAME selects tests",
        is_pytest: true,
        needs_release_build: true,
        ..PLAIN
    },
    Suite {
        name: "catchup",
        usage: "test state transfer to regions that are far behind, new or emptied; --short, --long, --json FILE, \
            SCENARIO…",
        build: cargo::build_test_programs,
        short: &["--short"],
        ..PLAIN
    },
    Suite {
        name: "disk",
        usage: "fill the small disk of a real server, in its own mount namespace; --long",
        short: &["--short"],
        long: &["--long"],
        ..PLAIN
    },
    Suite {
        name: "memory",
        usage: "test a real server's memory limits with clients that never read, stall, request too much or stay idle",
        short: &["--short"],
        ..PLAIN
    },
    Suite {
        name: "backup",
        usage: "back up a region under load, and restore it as a cluster of other regions",
        ..PLAIN
    },
    Suite {
        name: "compare",
        usage: "send random commands to Redis and to one region, and compare the replies; --seed N, --commands N",
        short: &["--commands", "6000"],
        long: &["--commands", "200000"],
        ..PLAIN
    },
    Suite {
        name: "machines",
        usage: "follow docs/start/first-cluster.md verbatim, with a separate shell for each of three machines",
        ..PLAIN
    },
    Suite {
        name: "recovery",
        usage: "follow the manual from the tarball to a cluster with continuous backup to S3, destroy it, and restore it",
        prepare: |_, command| {
            command.arg("--tarball").arg(crate::package::tarball_for_tests()?).arg("--weed").arg(conda::seaweedfs()?);
            Ok(())
        },
        ..PLAIN
    },
    Suite {
        name: "upgrade",
        usage: "build each earlier release and upgrade it to this release under load; --previous FILE uses a built \
            release, --golden needs none; --json",
        short: &["--golden"],
        build: cargo::build_test_programs,
        prepare: |arguments, command| {
            if conda::has_seaweedfs() {
                command.env("WEED", conda::seaweedfs()?);
            }
            previous::tell(arguments, command)
        },
        ..PLAIN
    },
];

const PLAIN: Suite = Suite {
    name: "",
    usage: "",
    regions: &[],
    short: &[],
    long: &[],
    is_pytest: false,
    needs_release_build: false,
    build: cargo::build_server,
    prepare: |_, _| Ok(()),
};

/// Whether the arguments select the short form, which needs fewer tools.
fn is_short(arguments: &[String]) -> bool {
    arguments == ["--short"] || arguments == ["-m", "short"]
}

/// The suite of this name.
pub fn named(name: &str) -> Option<&'static Suite> {
    SUITES.iter().find(|suite| suite.name == name)
}

/// The part of a suite that `check` runs, counted as the checks that its program makes.
pub fn check(name: &str, form: Form) -> Result<Tally, Failure> {
    let suite = named(name).ok_or_else(|| Failure::new(format!("there is no integration test {name}")))?;
    let arguments = match form {
        Form::Short => suite.short,
        Form::Long => suite.long,
    };
    let marked: &[&str] = if suite.is_pytest && form == Form::Short { &["-m", "short"] } else { &[] };
    let arguments: Vec<String> = marked.iter().chain(arguments).map(|&argument| argument.to_owned()).collect();
    // A folder of its own: `cargo xtask NAME` may run at the same time.
    let world = format!("{name}-check");
    suite.with_program(&world, &arguments, counted)
}

impl Suite {
    /// The whole suite, as a task; arguments go to its program.
    pub fn run(&self, arguments: &[String]) -> Result<(), Failure> {
        (self.build)()?;
        self.with_program(self.name, arguments, process::run)
    }

    /// Gives the ready command to `run`, and ends the world afterwards if the suite has one.
    fn with_program<T>(
        &self,
        world: &str,
        arguments: &[String],
        run: impl FnOnce(&mut Command) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        // The shared harness runs `redis-cli`.
        debian::redis()?;
        let mut command = process::command(python::environment()?);
        // The default SQL ports of a dev cluster would lie among the ports of other tests.
        command.env("LIGHTCONE_DEV_SQL_BASE", "off");
        let data = workspace::target().join("worlds").join(world);
        let server = if self.needs_release_build && workspace::chosen_server().is_none() {
            cargo::build_release_server()?
        } else {
            workspace::program("lightcone")
        };
        if self.is_pytest {
            std::fs::create_dir_all(&data).during(format!("create {}", workspace::shown(&data)))?;
            (self.prepare)(arguments, &mut command)?;
            command.env("LIGHTCONE", server);
            // `P` shows the output of passed tests, which has their measurements.
            command.args(["-u", "-m", "pytest", "-q", "--tb=short", "--color=no", "-rPfE", "--basetemp"]);
            return run(command.arg(data).arg(self.folder()).args(arguments));
        }
        command.arg("-u").arg(self.folder().join("run.py"));
        (self.prepare)(arguments, &mut command)?;
        if self.regions.is_empty() {
            command.arg("--binary").arg(server);
            command.arg("--data").arg(data);
            return run(command.args(arguments));
        }
        let world = World::start(world, self.regions, &[])?;
        run(command.arg("--world").arg(world.description()?).args(arguments))
    }

    fn folder(&self) -> PathBuf {
        workspace::root().join("tests").join(self.name)
    }
}

#[cfg(test)]
mod tests {
    use super::SUITES;

    #[test]
    fn every_folder_of_tests_with_a_program_is_a_suite() {
        let folders = std::fs::read_dir(crate::workspace::root().join("tests")).expect("the folder is there").flatten();
        let with_program = folders.filter(|folder| folder.path().join("run.py").exists());
        let mut found: Vec<String> =
            with_program.map(|folder| folder.file_name().to_string_lossy().into_owned()).collect();
        found.sort();
        let mut known: Vec<&str> = SUITES.iter().filter(|suite| !suite.is_pytest).map(|suite| suite.name).collect();
        known.sort_unstable();
        assert_eq!(found, known);
    }
}
