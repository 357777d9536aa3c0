//! The steps of a server's start that can reject its configuration and change nothing on the machine. The server and
//! `lightcone config check` both run [`prepare`], so they cannot disagree.

use std::io::ErrorKind;
use std::net::{SocketAddr, UdpSocket};
use std::path::Path;
use std::sync::Arc;

use lc_net::{Identity, ListenerTls, NodeName};

use super::alarms::{Sender, Webhook};
use super::config::{Config, TlsFiles};
use super::dns::Dns;
use super::traces::Exporter;
use super::{logging, open_files};
use crate::Error;

/// What the server has loaded before it opens its listeners and its data directory.
pub struct Prepared {
    /// The receivers of alarms.
    pub webhooks: Vec<Arc<Webhook>>,
    /// The exporter of traces, if there is a collector.
    pub exporter: Option<Exporter>,
    /// TLS for the Redis listener.
    pub resp_tls: Option<ListenerTls>,
    /// TLS for the HTTP API.
    pub http_tls: Option<ListenerTls>,
    /// The name server.
    pub dns: Option<Dns>,
}

/// A single server has no peer to copy its records from, so it would serve an empty database as if nothing were wrong.
pub fn check_data_exists(config: &Config) -> Result<(), Error> {
    if !config.standalone || config.node.data_dir.exists() {
        return Ok(());
    }
    Err(Error::Usage(format!(
        "the data directory {} is missing; put it back, run `lightcone restore`, or create it to begin without data",
        config.node.data_dir.display()
    )))
}

/// The file beside node.toml in which `lightcone join` lists the tables that only a restore can bring to the node.
pub const TABLES_TO_RESTORE: &str = "tables-to-restore";

/// Refuses the first start of such a node without a restore: its tables would open empty, and no later restore could fill them.
pub fn check_is_restored(config_file: &Path, config: &Config) -> Result<(), Error> {
    let list = config_file.with_file_name(TABLES_TO_RESTORE);
    let Ok(tables) = lc_env::read_first_line(&list) else { return Ok(()) };
    if config.node.data_dir.exists() {
        // If the file stays, it only makes an operator who empties the node later confirm that.
        let _ = std::fs::remove_file(list);
        return Ok(());
    }
    Err(Error::Usage(format!(
        "this cluster was restored from a backup, and no other region stores these tables: {tables}; run `lightcone \
         restore --config {}` first, or delete {} to begin with these tables empty",
        config_file.display(),
        list.display()
    )))
}

/// Loads the files that a configuration names, and adapts the configuration to the limit of open files.
pub fn prepare(config: &mut Config) -> Result<Prepared, Error> {
    logging::parse_filter(&config.log_filter)?;
    open_files::fit(config)?;
    super::encryption::check(config)?;
    check_listeners(config.resp.listen, config.http.listen, config.sql.listen)?;
    check_data_exists(config)?;
    if config.standalone {
        // A node with the key admits others, which could not reach this one and would cost it its majority.
        config.node.authority_key_file = None;
        // A copy of its directory is a server of its own, unless both would write to the same storage elsewhere.
        config.node.only_copy = config.node.bucket.is_none() && config.archive.target.is_none();
    }
    let link = &config.node.link;
    let identity = Identity::load(&link.certificate_file, &link.key_file, &link.authority_file)?;
    identity.check_usable(&NodeName::new(&config.node.region, config.node.node_id)?)?;
    let exporter = Exporter::open(&config.traces)?;
    config.node.traces = exporter.as_ref().map(Exporter::trace_config);
    Ok(Prepared {
        webhooks: webhooks(config)?,
        exporter,
        resp_tls: config.resp.tls.as_ref().map(TlsFiles::load).transpose()?,
        http_tls: config.http.tls.as_ref().map(TlsFiles::load).transpose()?,
        dns: config.dns.as_ref().map(Dns::load).transpose()?,
    })
}

/// The webhooks of a configuration.
pub fn webhooks(config: &Config) -> Result<Vec<Arc<Webhook>>, Error> {
    config.alarms.webhooks.iter().map(|webhook| Webhook::open(webhook, Sender::of(&config.node))).collect()
}

/// Predicts the later steps of a start: binding the addresses and opening the data directory. The node may be
/// running, so a port that is in use and a directory that is locked are no errors.
pub fn check_machine(config: &Config) -> Result<(), Error> {
    let addresses = [("resp", config.resp.listen), ("http", config.http.listen), ("link", config.node.link.listen)];
    let addresses = addresses.into_iter().chain(config.sql.listen.map(|sql| ("sql", sql)));
    for (section, mut address) in addresses.chain(config.dns.as_ref().map(|dns| ("dns", dns.listen))) {
        let shown = address.to_string();
        address.set_port(0);
        UdpSocket::bind(address).map_err(|error| {
            Error::Usage(format!("{section}.listen = \"{shown}\": this machine cannot listen on this address: {error}"))
        })?;
    }
    check_directory(&config.node.data_dir)?;
    Ok(lc_node::check_data_owner(&config.node)?)
}

/// Checks that no two listeners have the same port.
pub fn check_listeners(resp: SocketAddr, http: SocketAddr, sql: Option<SocketAddr>) -> Result<(), Error> {
    let (resp, http) = (("resp", resp), ("http", http));
    check_ports(resp, http)?;
    sql.map_or(Ok(()), |sql| [resp, http].into_iter().try_for_each(|other| check_ports(other, ("sql", sql))))
}

fn check_ports((first, one): (&str, SocketAddr), (second, other): (&str, SocketAddr)) -> Result<(), Error> {
    let covers = |one: SocketAddr, other: SocketAddr| one.ip().is_unspecified() && (one.is_ipv6() || other.is_ipv4());
    let overlaps = one.ip() == other.ip() || covers(one, other) || covers(other, one);
    if overlaps && one.port() == other.port() && one.port() != 0 {
        return Err(Error::Usage(format!(
            "{first}.listen and {second}.listen both use port {}; change one",
            one.port()
        )));
    }
    Ok(())
}

/// The data directory must be writable, or else the directory in which the server will create it.
fn check_directory(data_dir: &Path) -> Result<(), Error> {
    let unusable = |why: String| Error::Usage(format!("data_dir = \"{}\": {why}", data_dir.display()));
    let existing = data_dir.ancestors().find(|path| path.exists()).unwrap_or(Path::new("."));
    if !existing.is_dir() {
        return Err(unusable(format!("{} is not a directory", existing.display())));
    }
    match tempfile::tempfile_in(existing) {
        // A node also starts on a full disk.
        Err(error) if !matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) => {
            Err(unusable(format!("cannot write to {}: {error}", existing.display())))
        }
        _ => Ok(()),
    }
}
