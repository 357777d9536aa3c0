//! `lightcone start`: runs one durable node without a configuration.
//!
//! The first start creates the same directory as `cluster init`, for a node that no other node can reach. Every start
//! saves its options in that directory's node.toml, and then continues as `lightcone server`.

mod connections;
pub(crate) mod options;
mod password;

use std::io::ErrorKind;
use std::net::SocketAddr;

use self::connections::Password;
use self::options::StartOptions;
use super::cluster;
use super::new_node::listeners::{self, Listeners, Unbound};
use super::new_node::{CONFIG, NewDirectory, Settings, StoppedNode, check_owner};
use crate::cli::ServerOptions;
use crate::server::readiness::Announcement;
use crate::{Error, server};

/// Runs the node. Dropping the future is like killing the process: no acknowledged write is lost.
pub async fn run(options: StartOptions) -> Result<(), Error> {
    let password = password::read(options.password_file.as_deref(), std::env::var_os(password::VARIABLE))?;
    let node = prepare(&options, password.as_deref())?;
    let describe = if options.json { connections::json } else { connections::text };
    let server = ServerOptions {
        config: node.path.join(CONFIG),
        exit_with_stdin: false,
        only_copy: false,
        give_up_lost_writes: false,
    };
    let announcement = Announcement {
        usual: describe(&node.path, &node.config, Password::OfNode),
        with_cluster_password: describe(&node.path, &node.config, Password::OfCluster),
    };
    server::run_and_announce(&server, Some(announcement)).await
}

/// Creates the directory or updates its settings. Every check comes before the first change.
fn prepare(options: &StartOptions, password: Option<&str>) -> Result<StoppedNode, Error> {
    server::logging::parse_filter("info")?;
    check_owner(&options.data)?;
    if !options.data.join(CONFIG).exists() {
        create(options, password)?;
    }
    let mut node = StoppedNode::open(&options.data)?;
    node.check_name("region", options.region.as_deref(), &node.config.node.region)?;
    node.check_name("cluster", options.cluster.as_deref(), &node.config.node.cluster)?;
    let saved = Listeners::of(&node.config);
    let wanted = with_options(saved, options);
    check(&wanted, &saved, password.is_some() || node.config.node.password.is_some())?;
    let mut document = node.document()?;
    wanted.write(&saved, &mut document);
    if password.is_some() {
        listeners::require_password(&mut document);
    }
    let host = (node.config.standalone && wanted.http_is_open()).then(|| listeners::client_host(wanted.http, None));
    node.save(&document, password, host.as_deref())?;
    Ok(node)
}

fn create(options: &StartOptions, password: Option<&str>) -> Result<(), Error> {
    let defaults = Listeners { sql: Some(listeners::loopback(SQL_PORT)), ..Listeners::DEFAULT };
    let wanted = with_options(defaults, options);
    NewDirectory::check_vacant(&options.data)?;
    check(&wanted, &defaults, password.is_some())?;
    let directory = NewDirectory::prepare_with_parents(&options.data)?;
    let region = options.region.as_deref().unwrap_or(REGION);
    cluster::create_standalone(directory, &Settings::standalone(wanted, password), region, options.cluster.clone())
}

/// The listeners after the options have replaced their ports and their IP address.
fn with_options(saved: Listeners, options: &StartOptions) -> Listeners {
    let moved = |address: SocketAddr, port: Option<u16>| {
        SocketAddr::new(options.listen.unwrap_or(address.ip()), port.unwrap_or(address.port()))
    };
    // The node of a cluster may have no SQL listener yet.
    let sql = saved.sql.or(options.sql_port.map(|_| saved.resp));
    Listeners {
        resp: moved(saved.resp, options.resp_port),
        http: moved(saved.http, options.http_port),
        sql: sql.map(|sql| moved(sql, options.sql_port)),
    }
}

fn check(wanted: &Listeners, saved: &Listeners, has_password: bool) -> Result<(), Error> {
    if wanted.clients_are_remote() && !saved.clients_are_remote() && !has_password {
        return Err(Error::Usage(format!(
            "--listen {}: other machines could connect, so the server needs a password; set {} or pass --password-file",
            wanted.resp.ip(),
            password::VARIABLE
        )));
    }
    wanted.check_distinct()?;
    let Some(Unbound { section, address, error }) = wanted.unbound().next() else { return Ok(()) };
    let (ip, port) = (address.ip(), address.port());
    Err(Error::Usage(match error.kind() {
        ErrorKind::AddrInUse => {
            format!("port {port} on {ip} is in use; stop the process that uses it, or pass another --{section}-port")
        }
        ErrorKind::PermissionDenied => {
            format!("this user may not listen on port {port}; pass another --{section}-port")
        }
        _ => format!("this machine cannot listen on {address} ({error}); pass another --listen"),
    }))
}

const SQL_PORT: u16 = 5432;
const REGION: &str = "local";

#[cfg(test)]
mod tests;
