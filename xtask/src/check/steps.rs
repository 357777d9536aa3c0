//! The steps in the order in which they start: the quick lints, then all compilation, then the tests. The pool's longest
//! steps come first.

use super::inputs::Input::{self, Crates, Folder, Program, Sources};
use super::step::Long::{self, More, Neither, Only};
use super::step::Schedule::{Alone, Background, Pool};
use super::step::{Scope, Step};
use super::{model, rust, simulation};
use crate::failure::Failure;
use crate::form::Form;
use crate::job::Job;
use crate::setup::{conda, python};
use crate::tally::{Tally, verdict};
use crate::{
    bench, clients, console, features, fuzz, graph, house, manual, package, process, programs, runnable_docs, suites,
};

/// The step that builds the programs with debug assertions.
pub const BUILD: &str = "build";
/// The step that builds the server for the long form.
pub const RELEASE: &str = "release";
/// The steps whose programs later steps run.
pub const BUILDING: [&str; 2] = [BUILD, RELEASE];
/// The steps that together compile every dependency of the short form.
pub const COMPILING: [&str; 3] = [BUILD, "clippy", "test-build"];

const SERVER: Input = Input::SERVER;
const MANUAL: Input = Folder("docs");
const PACKAGING: Input = Folder("packaging");
/// Rust tests compare the manual's generated pages and examples, and read SQL cases and the console's generated types.
const RUST_TESTS: &[Input] = &[Crates, MANUAL, PACKAGING, Folder("tests/sql/cases"), Folder("console")];
/// The short form of these suites has the quickest fault test of each feature.
const ALL_TESTS: Long = More("all its tests");

pub const STEPS: &[Step] = &[
    Step::single("format", "check formatting with rustfmt", |_| rust::format()).reads(&[Crates]),
    Step::single("graph", "check the dependencies between crates, and their features", |_| {
        ruled(graph::check().and_then(|edges| Ok(edges + features::check()?)))
    })
    .reads(&[Crates]),
    Step::single("house", "lint function length, names, crate docs, retired words, sizes and layers", |_| {
        ruled(house::check())
    }),
    Step::single("manual", "build the manual; check its links, length, search results and retired words", |_| {
        ruled(manual::check()?)
    }),
    Step::single("python", "ruff's default rules on tests/ and examples/", |_| python())
        .reads(&[Folder("tests"), Folder("examples")]),
    Step::single("deny", "licences, banned crates and sources (deny.toml)", |_| deny()).reads(&[Crates]),
    Step::single(BUILD, "build the programs that later steps run", |_| built(programs::build_with_assertions()))
        .reads(&[Crates]),
    Step::single(
        RELEASE,
        "build the optimised server that the long form tests",
        |_| built(programs::build_optimised()),
    )
    .long(Only)
    .reads(&[Sources("lightcone")]),
    Step::single("clippy", "clippy on all targets, warnings are errors", |scope| rust::clippy(scope.form))
        .long(More("also without the feature `bucket`"))
        .reads(&[Crates]),
    Step::single("test-build", "compile the Rust tests", |_| rust::build_tests()).reads(RUST_TESTS),
    Step::single("docs", "rustdoc, warnings are errors", |_| rust::docs()).long(Only).reads(&[Crates]),
    Step::single("doctests", "examples in the documentation", |_| rust::doctests()).long(Only).reads(&[Crates]),
    Step::single("tests", "unit tests, command scripts, property tests, and every fuzz target's seeds", rust::tests)
        .long(More("also the tests in long_form modules, except the simulator's"))
        .reads(RUST_TESTS),
    Step::pooled("sim-tests", "the simulator's long_form tests find every seeded bug", |_| simulation::test_jobs())
        .long(Only)
        .schedule(Background)
        .reads(&[Sources("lc-sim"), Folder(simulation::TESTS)]),
    Step::pooled("sim", "73 simulator runs", |scope| simulation::jobs(scope.form))
        .long(More("300 runs"))
        .soak("831 runs, and 130 with new seeds each day")
        .schedule(Background)
        .reads(&[Program("lc-sim")]),
    Step::single("model", "model-check the protocols' rules, and verify that omitted rules are detected", |scope| {
        model::check(scope.form)
    })
    .long(More("more faults"))
    .soak("large clusters, and every failover rule omitted in turn")
    .schedule(Background)
    .reads(&[Program("lc-model")]),
    Step::pooled("commands", "run the marked commands in README.md and docs/, and check their output", |_| {
        runnable_docs::jobs()
    })
    .long(Only)
    .with_assertions()
    .reads(&[SERVER, MANUAL, Folder("README.md"), Folder("examples")]),
    Step::suite("compare", "compare the replies to random commands with Redis, except for documented differences")
        .long(More("200,000 commands"))
        .reads(&[SERVER, MANUAL]),
    Step::suite("upgrade", "open the data of earlier releases, and verify its contents")
        .long(More("upgrade each earlier release to this one under load, and roll back")),
    Step::suite("crash", "five rounds of SIGKILL under load lose no writes, and the harness detects an injected loss")
        .long(More("thirty rounds"))
        .with_assertions(),
    Step::suite("lifecycle", "random restores, splits, removals, erasures and faults lose no data and leak none")
        .long(More("24 seeds, six of which begin with the previous release"))
        .soak("16 further seeds")
        .with_assertions(),
    Step::suite(
        "sql",
        "SQL has PostgreSQL's results; psql, pgbench, Django, SQLAlchemy and node-postgres run unchanged",
    )
    .long(More("all its tests, with eleven frameworks and applications, and the suites of asyncpg and pg8000"))
    .reads(&[SERVER, Folder("examples")]),
    Step::suite("cluster", "failover, forwarding, placement, a single node and more").long(ALL_TESTS).reads(&[
        SERVER,
        Program("lc-sim"),
        MANUAL,
    ]),
    Step::pooled("bucket", "records on SeaweedFS survive outages, killed servers and crashes", bucket)
        .long(ALL_TESTS)
        .soak("twenty rounds of crashes with a new seed"),
    Step::suite("homes", "home tables execute each write once or report an error, through partitions and failovers")
        .long(ALL_TESTS),
    Step::suite("shards", "a cluster with shards looks like one to clients and operators, and a split loses no write")
        .long(ALL_TESTS),
    Step::pooled("clients", "redis-py's own tests, Node clients, redis-cli", |scope| clients::jobs(scope.form))
        .long(More("redis-benchmark, and redis-py's tests under RESP2 too")),
    Step::pooled("console", "the console's built files match its sources, and each page works in a browser", |_| {
        console::jobs()
    })
    .reads(&[SERVER, Folder("console")]),
    Step::suite("zones", "kill one of a region's two nodes fifty times under load; no write is lost").long(Only),
    Step::suite(
        "applications",
        "Redis applications (queues, locks, rate limits) work through partitions and a failover",
    )
    .long(Only),
    Step::suite("residency", "restricted data stays in its jurisdiction; users, encryption, erasure and audit work")
        .long(ALL_TESTS)
        .reads(&[SERVER, MANUAL]),
    Step::suite("routing", "DNS, gateways, clients and edges follow drains, partitions and region failures")
        .long(ALL_TESTS)
        .reads(&[SERVER, Program("lightcone-client"), MANUAL, Folder("examples")]),
    Step::suite("redis", "data moves between Redis and Lightcone, and Redis' tools and libraries work")
        .long(ALL_TESTS)
        .reads(&[SERVER, MANUAL]),
    Step::suite("catchup", "regions converge by state transfer after a long outage, a join or a long partition")
        .long(More("also emptied regions, slow links and disk corruption")),
    Step::single(
        "packages",
        "build the packages, install each outside the checkout, and run a cluster from it",
        |_| package::check(),
    )
    .long(Only)
    .schedule(Pool)
    .reads(&[SERVER, MANUAL, PACKAGING, Folder("README.md")]),
    Step::suite("recovery", "destroy a cluster that was installed from the tarball, and restore it by the manual")
        .long(Only)
        .reads(&[SERVER, MANUAL, PACKAGING]),
    Step::suite("machines", "follow the first-cluster guide on three machines, then rotate the CA without downtime")
        .long(Only)
        .reads(&[SERVER, MANUAL]),
    Step::suite("drivers", "the manual's example for each driver runs as written").long(Only).reads(&[SERVER, MANUAL]),
    Step::suite("presets", "every preset keeps its guarantees through a partition and a crash").long(Only),
    Step::suite("orders", "a shop takes orders in three regions while its home region fails and returns").long(Only),
    Step::suite("flights", "replicate a sample of flight data across three regions, with a partition and a crash")
        .long(Only),
    Step::suite("changes", "a consumer of a change feed that changes region misses nothing")
        .long(ALL_TESTS)
        .reads(&[SERVER, MANUAL]),
    Step::suite("documents", "Yjs editors converge under partitions and kills, and merge functions give one value")
        .long(ALL_TESTS)
        .reads(&[SERVER, Folder("examples")]),
    Step::suite("quotas", "a bounded counter is never oversold, and a rate limit holds across regions").long(ALL_TESTS),
    Step::suite("remote", "a Moon does not stop a failover, and nodes that exchange only files converge")
        .long(ALL_TESTS),
    Step::suite("queues", "blocked clients are served in order and lose no job; streams miss nothing").long(ALL_TESTS),
    Step::suite("neighbours", "a region's second node joins, replaces the first as a voter, and restores its records")
        .long(More("also lose a majority of the voters at once")),
    Step::suite("backup", "restore a backup and its increments, taken under load, into other regions").long(ALL_TESTS),
    Step::suite("disk", "a node with a full disk rejects writes, loses nothing and recovers").long(ALL_TESTS),
    Step::suite("memory", "memory stays bounded with stalled clients, oversized requests and a slow peer")
        .long(ALL_TESTS),
    Step::suite("watching", "a partition raises alarms").long(More("also validate the dashboards and alert rules")),
    Step::suite("volume", "commands on a million elements delay no other client, and steady workloads keep their cost")
        .long(Only)
        .schedule(Alone),
    Step::single("bench", "run the benchmark end to end, without judging its results", |_| bench::check())
        .long(Only)
        .reads(&[SERVER, Program("lc-bench")]),
    Step::single("fuzz", "run the fuzz targets; failing inputs become tests", |_| fuzz::check())
        .long(Neither)
        .soak("30 s each")
        .reads(&[Crates]),
];

/// The step of this name.
pub fn named(name: &str) -> Option<&'static Step> {
    STEPS.iter().find(|step| step.name == name)
}

fn python() -> Result<Tally, Failure> {
    let ruff = ["-m", "ruff", "check", "--quiet", "--no-cache", "examples", "tests"];
    verdict(process::command(python::environment()?).args(ruff))
}

fn deny() -> Result<Tally, Failure> {
    verdict(process::command(conda::cargo_deny()?).args(["--all-features", "check", "licenses", "bans", "sources"]))
}

fn built(result: Result<(), Failure>) -> Result<Tally, Failure> {
    result.map(|()| Tally::passed(1))
}

fn bucket(scope: &Scope) -> Result<Vec<Job>, Failure> {
    if scope.form == Form::Short && !conda::has_seaweedfs() {
        println!("bucket is skipped: the tests need SeaweedFS; put `weed` or `micromamba` on the path");
        return Ok(vec![Job::new("", || Ok(Tally { skipped: 1, ..Tally::default() }))]);
    }
    suites::jobs("bucket", scope.form, false)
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
