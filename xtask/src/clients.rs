//! Clients that others wrote, against a region that is not the home of the keys: `tests/clients/`.

use std::process::Command;

use crate::failure::Failure;
use crate::form::Form;
use crate::job::Job;
use crate::setup::{debian, node, python};
use crate::tally::{Tally, counted};
use crate::world::{DEFAULT_REGIONS, Region, World};
use crate::{cargo, process, workspace};

/// A client, and the command that tries it on a region.
type Client = (&'static str, fn(&Region) -> Result<Command, Failure>);

const CLIENTS: &[Client] = &[
    ("redis-cli", redis_cli),
    ("redis-benchmark", redis_benchmark),
    ("node", node_clients),
    ("node-cluster", node_cluster_clients),
    ("redis-py", redis_py),
    ("redis-py-cluster", redis_py_cluster),
];

/// All clients, or those that are named; what follows `--` goes to the client's test program.
pub fn run(arguments: &[String]) -> Result<(), Failure> {
    cargo::build_server()?;
    let (named, passed_on) = split(arguments);
    let tally = try_all(named, passed_on)?;
    if tally.failed == 0 { Ok(()) } else { Err(Failure::new(format!("{} failed", tally.failed))) }
}

/// All clients. The short form leaves out redis-benchmark, and runs redis-py's tests under RESP3 only.
pub fn jobs(form: Form) -> Result<Vec<Job>, Failure> {
    debian::redis()?;
    node::modules()?;
    python::sources("redis")?;
    let is_short = form == Form::Short;
    let clients = CLIENTS.iter().rev().filter(|(name, _)| !is_short || *name != "redis-benchmark");
    let job = |client: &'static Client| {
        let passed_on = Vec::from_iter((is_short && client.0 == "redis-py").then(|| "--short".to_owned()));
        Job::new(client.0, move || try_one(client, &passed_on))
    };
    Ok(clients.map(job).collect())
}

fn split(arguments: &[String]) -> (&[String], &[String]) {
    let end = arguments.iter().position(|argument| argument == "--");
    end.map_or((arguments, &[]), |end| (&arguments[..end], &arguments[end + 1..]))
}

fn try_all(named: &[String], passed_on: &[String]) -> Result<Tally, Failure> {
    if let Some(unknown) = named.iter().find(|name| !CLIENTS.iter().any(|(client, _)| client == name)) {
        return Err(Failure::new(format!("unknown client {unknown}")));
    }
    debian::redis()?;
    let mut tally = Tally::default();
    for client in CLIENTS.iter().filter(|(name, _)| named.is_empty() || named.iter().any(|n| n == name)) {
        println!("--- {}", client.0);
        let tried = try_one(client, passed_on);
        if let Err(failure) = &tried {
            println!("{failure}");
        }
        tally = tally.and(&tried.unwrap_or(Tally::failure()));
    }
    Ok(tally)
}

/// In a world of its own: one that an earlier client spoiled would blame the next one.
fn try_one((name, command): &Client, passed_on: &[String]) -> Result<Tally, Failure> {
    let world = World::start(&format!("clients-{name}"), DEFAULT_REGIONS, &["--rtt-scale", "0", "--jitter-ms", "0"])?;
    // The first region is the home, so the second forwards every command on keys.
    counted(command(&world.regions[1])?.args(passed_on))
}

fn redis_cli(region: &Region) -> Result<Command, Failure> {
    program("redis_cli.sh", region)
}

fn redis_benchmark(region: &Region) -> Result<Command, Failure> {
    program("redis_benchmark.sh", region)
}

fn program(script: &str, region: &Region) -> Result<Command, Failure> {
    let mut command = process::command("bash");
    command.arg(workspace::root().join("tests/clients").join(script)).arg(region.resp_port.to_string());
    Ok(command)
}

fn node_clients(region: &Region) -> Result<Command, Failure> {
    node_program("smoke.mjs", region)
}

fn node_cluster_clients(region: &Region) -> Result<Command, Failure> {
    node_program("cluster.mjs", region)
}

fn node_program(script: &str, region: &Region) -> Result<Command, Failure> {
    let dir = node::modules()?;
    let mut command = process::command("node");
    command.arg(dir.join(script)).arg(region.resp_port.to_string());
    Ok(command)
}

fn redis_py(region: &Region) -> Result<Command, Failure> {
    let sources = python::sources("redis")?;
    let mut command = process::command(python::environment()?);
    command.arg("-u").arg(workspace::root().join("tests/clients/redis_py.py")).arg("--sources").arg(sources);
    command.args(["--port", &region.resp_port.to_string()]);
    Ok(command)
}

fn redis_py_cluster(region: &Region) -> Result<Command, Failure> {
    let mut command = process::command(python::environment()?);
    command.arg("-u").arg(workspace::root().join("tests/clients/redis_py_cluster.py"));
    command.arg(region.resp_port.to_string());
    Ok(command)
}
