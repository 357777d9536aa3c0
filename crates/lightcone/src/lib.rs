//! The binary: configuration, command line, wiring. It has no database logic.
//!
//! The release build does not optimise this crate. Code that runs for each request or each key belongs in another one.
//!
//! In:    arguments, node.toml, signals.
//! Out:   a running node; a dev world on one machine, and faults in it; backups and restores; a node that joins.
//! Never: a command that only speaks HTTP (lc-cli), the meaning of a command, the content of a record, the frames on a link.
//! Proof: config/tests.rs, unit tests beside each file; the black-box tests start this binary.
//! Start: `main` below, then server.rs for a node and dev.rs for a world.

mod archive;
mod cli;
mod client;
mod commands;
mod dev;
mod error;
mod output;
#[cfg(test)]
mod reference;
mod server;

use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use lc_env::{Clock, RealClock};
use tokio::runtime::Builder;

use crate::cli::{Cli, Command, ConfigAction};
use crate::error::Error;
use commands::{alarms, backup, certificate, cluster, dashboards, join, region, restore, shell_help};
use dev::fault;
use server::config;

/// Runs the command that the process' arguments name.
pub fn main() -> ExitCode {
    let command = Cli::read().command;
    match run(command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("lightcone: {error}");
            ExitCode::from(error.exit_code())
        }
    }
}

fn run(command: Command) -> Result<(), Error> {
    match command {
        Command::Cluster(options) => cluster::run(&options),
        // One thread for each core that the process may use.
        Command::Server(options) => on(Builder::new_multi_thread(), server::run(&options)),
        Command::Start(options) => on(Builder::new_multi_thread(), commands::start::run(*options)),
        Command::Gateway(options) => on(Builder::new_multi_thread(), commands::gateway::run(*options)),
        Command::Dev(options) => on(Builder::new_current_thread(), dev::run(options)),
        Command::Edge(options) => on(Builder::new_multi_thread(), commands::edge::run(options)),
        Command::Documents(options) => on(Builder::new_multi_thread(), commands::docs::run(*options)),
        Command::Fault(options) => on(Builder::new_current_thread(), fault::run(options)),
        Command::Alarms(options) => on(Builder::new_current_thread(), alarms::run(options)),
        Command::Dashboards(options) => dashboards::run(&options),
        Command::Region(options) => on(Builder::new_current_thread(), region::run(options)),
        Command::Shard(options) => on(Builder::new_current_thread(), commands::shard::run(options)),
        Command::Bucket(options) => on(Builder::new_current_thread(), commands::bucket::run(options)),
        Command::Erase(options) => on(Builder::new_current_thread(), commands::erase::run(options)),
        Command::Certificate(options) => on(Builder::new_current_thread(), certificate::run(options)),
        Command::Encryption(options) => on(Builder::new_current_thread(), commands::keys::run(options)),
        Command::Backup(options) => on(Builder::new_current_thread(), backup::run(options)),
        Command::RestorePoints(options) => on(Builder::new_current_thread(), commands::archive::run(options)),
        Command::Restore(options) => on(Builder::new_multi_thread(), restore::run(options)),
        Command::RestoreTables(options) => on(Builder::new_current_thread(), restore::tables::declare_tables(options)),
        Command::Import(options) => on(Builder::new_multi_thread(), commands::migration::import(*options)),
        Command::Export(options) => on(Builder::new_current_thread(), commands::migration::export(*options)),
        Command::Join(options) => on(Builder::new_current_thread(), join::run(options)),
        Command::Config(options) => config_action(&options.action),
        Command::Completions(options) => shell_help::completions(&options),
        Command::Man(options) => shell_help::man(&options),
        Command::Client(command) => on(Builder::new_current_thread(), async { Ok(lc_cli::run(command).await?) }),
    }
}

fn on(mut builder: Builder, work: impl Future<Output = Result<(), Error>>) -> Result<(), Error> {
    let runtime = builder.enable_all().build().map_err(Error::system("start the runtime"))?;
    let outcome = runtime.block_on(work);
    // Remaining tasks have no more output, and a blocked thread must not keep the process alive.
    runtime.shutdown_timeout(SHUTDOWN_MAX);
    outcome
}

fn config_action(action: &ConfigAction) -> Result<(), Error> {
    match action {
        ConfigAction::Example => print!("{}", config::page::example()),
        ConfigAction::Reference => print!("{}", config::page::document()),
        ConfigAction::Check { file, json } => check_config(file, *json)?,
    }
    Ok(())
}

fn check_config(file: &Path, as_json: bool) -> Result<(), Error> {
    let mut config = config::load(file)?;
    let warnings = config::troubles(&config, RealClock::default().wall_ms());
    warnings.iter().for_each(|warning| eprintln!("warning: {warning}"));
    server::startup::prepare(&mut config)?;
    server::startup::check_machine(&config)?;
    let (node_id, region) = (config.node.node_id, &config.node.region);
    if as_json {
        println!("{}", serde_json::json!({ "node_id": node_id, "region": region, "warnings": warnings }));
    } else {
        println!("{}", memory_line(&config));
        println!("{} is valid: {} in {region}", file.display(), commands::new_node::title(node_id));
    }
    Ok(())
}

/// The memory bounds, and whether they follow from this machine's memory or from the configuration.
fn memory_line(config: &config::Config) -> String {
    let node = &config.node;
    let there_is = node.memory_there_is_bytes.map_or("unknown".to_owned(), |bytes| format!("{} MiB", bytes >> 20));
    format!(
        "memory available: {there_is}; cache_bytes = {}, dirty_bytes_max = {}, resp.buffers_bytes_max = {}, \
         http.bodies_bytes_max = {}",
        node.cache_bytes, node.dirty_bytes_max, config.resp.buffers_bytes_max, config.http.bodies_bytes_max
    )
}

const SHUTDOWN_MAX: Duration = Duration::from_secs(2);
