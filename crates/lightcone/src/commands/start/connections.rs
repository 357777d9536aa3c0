//! How clients connect to a started node. The commands read the password from its file, so they never show it.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use serde_json::json;

use crate::commands::new_node::listeners::{advertised, client_host, url_authority};
use crate::commands::new_node::operator::{self, quoted};
use crate::server::config::Config;
use crate::server::operator_token;

/// What a client needs for one protocol.
struct Connection {
    url: String,
    /// For a shell.
    command: String,
}

/// The password that the default user needs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Password {
    /// The one in the node's file, or none if it has no such file.
    OfNode,
    /// One that another node or a statement has set. The clients ask for it.
    OfCluster,
}

/// For people; `path` is the node's directory.
pub fn text(path: &Path, config: &Config, needed: Password) -> String {
    let token = token_file(config, needed).map(|file| format!(" (the token is in {})", file.display()));
    let lines = [
        ("SQL", sql(config, needed).map(|sql| sql.command)),
        ("Redis", Some(redis(config, needed).command)),
        ("Console", Some(operator::url_of(config) + &token.unwrap_or_default())),
        ("CLI", Some(format!(". {} && lightcone status", word(&path.join(operator::NAME))))),
    ];
    let lines: String = lines.into_iter().filter_map(|(name, how)| Some(format!("  {name:<8} {}\n", how?))).collect();
    let (region, path) = (&config.node.region, path.display());
    format!("Lightcone is ready in region {region}, with its data in {path}\n\n{lines}\n{}\n", exposure(config, needed))
}

/// Names each listener for clients that other machines can reach.
fn exposure(config: &Config, needed: Password) -> String {
    let listeners = [
        ("SQL", config.sql.listen, &config.resp.tls),
        ("Redis", Some(config.resp.listen), &config.resp.tls),
        ("HTTP", Some(config.http.listen), &config.http.tls),
    ];
    let open = listeners.into_iter().filter_map(|(name, address, tls)| {
        let address = address.filter(|address| !address.ip().is_loopback())?;
        Some(format!("{name} on {address} {} TLS", if tls.is_some() { "with" } else { "without" }))
    });
    match open.collect::<Vec<_>>().join(", ") {
        open if !open.is_empty() => format!("Other machines can connect to {open}."),
        _ if needed == Password::OfCluster => {
            "Clients need the cluster's password, and can connect on loopback only.".into()
        }
        _ if config.node.password.is_some() => "Clients can connect on loopback only; --listen changes that.".into(),
        _ => "Clients need no password, and can connect on loopback only. Set LIGHTCONE_PASSWORD to add one.".into(),
    }
}

/// For programs, as one line.
pub fn json(path: &Path, config: &Config, needed: Password) -> String {
    let connection = |Connection { url, command }| json!({ "url": url, "command": command });
    let file = |path: Option<&Path>| path.map(|path| path.display().to_string());
    let said = json!({
        "node_id": config.node.node_id,
        "region": config.node.region,
        "cluster": config.node.cluster,
        "data": file(Some(path)),
        "sql": sql(config, needed).map(connection),
        "redis": connection(redis(config, needed)),
        "console": operator::url_of(config),
        "authority": file(authority(config)),
        "password_file": file(password_file(config, needed)),
        "token_file": file(token_file(config, needed).as_deref()),
    });
    format!("{said}\n")
}

fn sql(config: &Config, needed: Password) -> Option<Connection> {
    let (host, port) = endpoint(config, config.sql.listen?);
    let query = if config.resp.tls.is_some() { "?sslmode=require" } else { "" };
    // The CA signs only this cluster's nodes, so `verify-ca` suffices under any host name.
    let tls = authority(config).map(|file| format!("PGSSLMODE=verify-ca PGSSLROOTCERT={} ", word(file)));
    let variables = password(config, needed, "PGPASSWORD") + &tls.unwrap_or_default();
    Some(Connection {
        url: format!("postgresql://default@{}/postgres{query}", url_authority(&host, port)),
        command: format!("{variables}psql -h {host} -p {port} -U default -d postgres"),
    })
}

fn redis(config: &Config, needed: Password) -> Connection {
    let (host, port) = endpoint(config, config.resp.listen);
    let (scheme, tls) = if config.resp.tls.is_some() { ("rediss", " --tls") } else { ("redis", "") };
    let authority = authority(config).map(|file| format!(" --cacert {}", word(file))).unwrap_or_default();
    let (variable, ask) =
        (password(config, needed, "REDISCLI_AUTH"), if needed == Password::OfCluster { " --askpass" } else { "" });
    Connection {
        url: format!("{scheme}://{}", url_authority(&host, port)),
        command: format!("{variable}redis-cli -h {host} -p {port}{tls}{authority}{ask}"),
    }
}

fn endpoint(config: &Config, listen: SocketAddr) -> (String, u16) {
    (client_host(listen, advertised(config)), listen.port())
}

/// The CA that clients must trust, if the listeners present the node's own certificate.
fn authority(config: &Config) -> Option<&Path> {
    let link = &config.node.link;
    (config.resp.tls.as_ref()?.certificate == link.certificate_file).then_some(link.authority_file.as_path())
}

fn password_file(config: &Config, needed: Password) -> Option<&Path> {
    config.resp.password_file.as_deref().filter(|_| needed == Password::OfNode)
}

/// The file with the token that the console needs, if it needs one.
fn token_file(config: &Config, needed: Password) -> Option<PathBuf> {
    let is_closed = needed == Password::OfCluster || config.node.password.is_some();
    config.http.token_file.clone().or_else(|| is_closed.then(|| operator_token::file_in(&config.node.data_dir)))
}

fn password(config: &Config, needed: Password, variable: &str) -> String {
    password_file(config, needed).map(|file| format!("{variable}=\"$(cat {})\" ", word(file))).unwrap_or_default()
}

fn word(path: &Path) -> String {
    quoted(&path.display().to_string())
}
