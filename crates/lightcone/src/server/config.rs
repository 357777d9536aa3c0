//! A node's configuration: read from TOML and checked against the list of settings. Nothing is started if it is invalid.

mod archive;
mod bucket;
mod dns;
mod document;
mod encryption;
mod error;
mod files;
mod memory;
mod monitoring;
pub mod page;
mod reading;
mod role;
mod settings;
mod shard;
mod sql;

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use lc_db::Credential;
use lc_keys::open_to_others;
use lc_net::LinkShape;
use lc_node::{LinkConfig, Peer, Queues};

pub use archive::{ArchiveConfig, ArchiveTarget, load_archive_access};
pub use bucket::load_other_bucket;
pub use dns::DnsConfig;
pub use document::Document;
pub use encryption::load_provider;
pub use error::Error;
pub use files::{absent_archive, troubles};
use memory::Memory;
pub use monitoring::{AlarmsConfig, Format, TracesConfig, WebhookConfig};
pub use reading::is_label;
use reading::{File, Reading};
pub use role::load_with_role;

/// The configuration of `lightcone server`.
#[derive(Debug)]
pub struct Config {
    /// The node's configuration; its password is that of the RESP listener.
    pub node: lc_node::Config,
    /// Whether the node is a single server, which no other node can join.
    pub standalone: bool,
    /// The listener for Redis clients.
    pub resp: RespConfig,
    /// The HTTP listener.
    pub http: HttpConfig,
    /// The SQL server.
    pub sql: lc_pg_server::Settings,
    /// The name server, if there is one.
    pub dns: Option<DnsConfig>,
    /// Where alarms are sent.
    pub alarms: AlarmsConfig,
    /// Where traces of writes are sent.
    pub traces: TracesConfig,
    /// Continuous backup.
    pub archive: ArchiveConfig,
    /// The section `[archive]` as it is written, for the spares that inherit it.
    pub archive_settings: Option<serde_json::Value>,
    /// Where a spare stores its role.
    pub role_file: Option<PathBuf>,
    /// The holder of the region key, if the node is encrypted.
    pub encryption: Option<lc_keys::Provider>,
    /// How much tables may send to other regions.
    pub budgets: Vec<Budget>,
    /// Where the dev world that this node belongs to takes orders.
    pub world_port: Option<u16>,
    /// Filter for log messages.
    pub log_filter: String,
}

/// How much a table may send to other regions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Budget {
    /// The table.
    pub table: String,
    /// Bytes in a calendar month.
    pub bytes_per_month: u64,
}

/// The RESP listener.
#[derive(Debug)]
pub struct RespConfig {
    /// The address to listen on.
    pub listen: SocketAddr,
    /// A second address, for cluster clients.
    pub cluster_listen: Option<SocketAddr>,
    /// Bound for concurrent connections.
    pub clients_max: usize,
    /// An idle connection is closed after this time; `None`: never.
    pub idle_timeout: Option<Duration>,
    /// TCP keep-alive probes begin after this much silence; `None`: never.
    pub keepalive: Option<Duration>,
    /// Time limit for a client that sends only a part of a large request, or does not read its replies; `None`: none.
    pub stall_timeout: Option<Duration>,
    /// Memory for the large requests and replies of all clients together, bytes.
    pub buffers_bytes_max: usize,
    /// Bound for a request's size, bytes.
    pub request_bytes_max: usize,
    /// Bound for the number of words in a request.
    pub request_words_max: usize,
    /// Commands of one client that are executed before its replies are sent.
    pub pipeline_commands_max: usize,
    /// Size of replies after which they are sent before further commands are executed, bytes.
    pub pipeline_bytes_max: usize,
    /// The file with the node's password.
    pub password_file: Option<PathBuf>,
    /// TLS, if any.
    pub tls: Option<TlsFiles>,
}

/// The HTTP listener.
pub struct HttpConfig {
    /// The address to listen on.
    pub listen: SocketAddr,
    /// The token that requests must present; never logged.
    pub token: Option<String>,
    /// The file with the token.
    pub token_file: Option<PathBuf>,
    /// The token that is good for looking only; never logged.
    pub read_token: Option<String>,
    /// The file with that token.
    pub read_token_file: Option<PathBuf>,
    /// The token that is valid only for `/metrics`; never logged.
    pub metrics_token: Option<String>,
    /// The file with that token.
    pub metrics_token_file: Option<PathBuf>,
    /// Bound for concurrent connections.
    pub connections_max: usize,
    /// Memory for bodies in transit, bytes.
    pub bodies_bytes_max: usize,
    /// Time limit for a client that does not read its response; `None`: none.
    pub stall_timeout: Option<Duration>,
    /// TLS, if any.
    pub tls: Option<TlsFiles>,
}

impl std::fmt::Debug for HttpConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HttpConfig").field("listen", &self.listen).field("tls", &self.tls).finish_non_exhaustive()
    }
}

/// The files for TLS at a listener, PEM.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TlsFiles {
    /// The certificate that clients see.
    pub certificate: PathBuf,
    /// The certificate's key.
    pub key: PathBuf,
    /// The authority whose certificates clients must present; `None`: clients need no certificate.
    pub client_authority: Option<PathBuf>,
}

impl TlsFiles {
    /// Reads the files.
    pub fn load(&self) -> Result<lc_net::ListenerTls, lc_net::Error> {
        lc_net::ListenerTls::load(&self.certificate, &self.key, self.client_authority.as_deref())
    }

    /// All configured files.
    pub fn all(&self) -> Vec<&Path> {
        let authority = self.client_authority.as_deref();
        [self.certificate.as_path(), self.key.as_path()].into_iter().chain(authority).collect()
    }
}

/// Reads a configuration file, and the secrets in files that it names.
pub fn load(path: &Path) -> Result<Config, Error> {
    parse(path, &read_text(path)?)
}

fn read_text(path: &Path) -> Result<String, Error> {
    lc_env::read_text(path).map_err(|source| Error::Read { file: path.to_owned(), key: String::new(), source })
}

/// Parses a configuration; relative paths start at the directory of `path`.
pub fn parse(path: &Path, text: &str) -> Result<Config, Error> {
    let mut file = File::parse(path, text)?;
    role::complete(&mut file)?;
    of_file(&file)
}

fn of_file(file: &File) -> Result<Config, Error> {
    let memory = Memory::share(lc_env::memory_bytes(), file.section("storage").number("memory_percent")?);
    let bounds = bounds(&file.section("limits"))?;
    let resp = resp(&file.section("resp"), memory, &bounds)?;
    let password = secret(&file.section("resp"), "password_file")?;
    guard_clients(&file.section("resp"), resp.listen, &resp)?;
    let http = http(&file.section("http"), memory)?;
    let node = node(file, memory, &resp, bounds, password.map(Credential::new))?;
    guard_buffers(&file.section("resp"), &resp, &node.bounds)?;
    let world_port = file.section("").whole_if_any("world_port")?.map(|port| port as u16);
    let log_filter = file.section("log").text("filter")?;
    Ok(Config {
        sql: sql::sql(&file.section("sql"), &resp, &http, memory)?,
        standalone: standalone(&file.section(""), &node)?,
        node,
        resp,
        http,
        dns: dns::dns(&file.section("dns"))?,
        alarms: monitoring::alarms(file)?,
        traces: monitoring::traces(&file.section("traces"))?,
        archive: archive::archive(&file.section("archive"))?,
        encryption: encryption::provider(&file.section("encryption"))?,
        budgets: budgets(file)?,
        archive_settings: file.raw("archive").and_then(|section| serde_json::to_value(section).ok()),
        role_file: role::path(file)?,
        world_port,
        log_filter,
    })
}

fn node(
    file: &File,
    memory: Memory,
    resp: &RespConfig,
    bounds: lc_db::Bounds,
    password: Option<Credential>,
) -> Result<lc_node::Config, Error> {
    let (top, storage) = (file.section(""), file.section("storage"));
    let node_id = role::node_id(file)?;
    let peers = peers(file, node_id)?;
    let emulation = top.flag("emulation_allowed")?;
    let coordinates = coordinates(&top)?;
    Ok(lc_node::Config {
        node_id,
        region: top.text("region")?,
        cluster: top.text("cluster")?,
        data_dir: top.path("data_dir")?,
        link: link(&file.section("link"))?,
        shapes: shapes(file, emulation, &peers)?,
        shard: shard::shard(&file.section("shard"))?,
        remote: remote(&file.section("remote"))?,
        peers,
        memory_there_is_bytes: memory.there_is_bytes,
        memory_bytes: memory.own_bytes,
        // Replaced as soon as the process's limit for open files is known.
        table_files_max: 256,
        cache_bytes: storage.whole_if_any("cache_bytes")?.unwrap_or(memory.cache_bytes()) as usize,
        dirty_bytes_max: storage.whole_if_any("dirty_bytes_max")?.unwrap_or(memory.dirty_bytes_max()) as usize,
        journal_segment_bytes: storage.whole("journal_segment_bytes")?,
        disk_reserve_bytes: storage.whole("disk_reserve_bytes")?,
        journal_truncate: storage.flag("journal_truncate")?,
        journal_retain_bytes: storage.whole("journal_retain_bytes")?,
        journal_retain_s: storage.whole("journal_retain_s")?,
        changes_retain_s: storage.whole("changes_retain_s")?,
        recount_rows_per_second: storage.whole("recount_rows_per_second")?,
        catch_up_bytes_per_second: storage.whole("catch_up_bytes_per_second")?,
        queues: queues(&storage)?,
        script_time: Duration::from_millis(file.section("limits").whole("script_time_ms")?),
        bounds,
        shown: shown(resp),
        client_buffers_bytes_max: resp.buffers_bytes_max,
        clients_max: resp.clients_max,
        cluster_enabled: file.section("resp").flag("cluster_enabled")?,
        notices: notices(&file.section("resp"))?,
        password,
        requires_client_certificate: resp.tls.as_ref().is_some_and(|tls| tls.client_authority.is_some()),
        traces: None,
        max_offset_ms: file.section("clock").whole("max_offset_ms")?,
        emulation,
        authority_key_file: authority_key(&file.section("link"))?,
        latitude: coordinates.map(|(latitude, _)| latitude),
        longitude: coordinates.map(|(_, longitude)| longitude),
        jurisdictions: jurisdictions(&top)?,
        key_tables: top.text("keys")?.parse().map_err(|why: &str| top.together("keys", why))?,
        zone: top.text_if_any("zone")?.unwrap_or_default(),
        joined: top.flag("joined")?,
        only_copy: false,
        gives_up_lost_writes: false,
        has_archive: false,
        bucket: bucket::bucket(file)?,
        keys: None,
    })
}

fn standalone(top: &Reading<'_>, node: &lc_node::Config) -> Result<bool, Error> {
    let standalone = top.flag("standalone")?;
    if standalone && (node.joined || !node.peers.is_empty()) {
        return Err(top.together("standalone", "excludes `joined` and [[peers]]; use `lightcone cluster init`"));
    }
    Ok(standalone)
}

fn remote(section: &Reading<'_>) -> Result<Option<lc_node::RemoteConfig>, Error> {
    let delay = section.whole_if_any("delay_ms")?.map(Duration::from_millis);
    let Some(key_file) = section.path_if_any("key_file")? else {
        return delay.map_or(Ok(None), |_| Err(section.together("delay_ms", "requires key_file")));
    };
    match fs::metadata(&key_file).ok().and_then(|metadata| open_to_others(&key_file, &metadata)) {
        Some(what) => Err(section.together("key_file", what)),
        None => Ok(Some(lc_node::RemoteConfig { delay, key_file })),
    }
}

fn budgets(file: &File) -> Result<Vec<Budget>, Error> {
    let mut budgets: Vec<Budget> = Vec::new();
    for reading in file.sections("budgets") {
        let budget = Budget { table: reading.text("table")?, bytes_per_month: reading.whole("bytes_per_month")? };
        if budgets.iter().any(|other| other.table == budget.table) {
            return Err(reading.together("table", "this table already has a budget"));
        }
        budgets.push(budget);
    }
    Ok(budgets)
}

fn queues(storage: &Reading<'_>) -> Result<Queues, Error> {
    Ok(Queues {
        journal_pending_bytes_max: storage.whole("journal_pending_bytes_max")? as usize,
        journal_wait: Duration::from_millis(storage.whole("journal_wait_ms")?),
        journal_tail_bytes: storage.whole("journal_tail_bytes")? as usize,
        inbox_bytes_max: storage.whole("inbox_bytes_max")? as usize,
    })
}

fn bounds(limits: &Reading<'_>) -> Result<lc_db::Bounds, Error> {
    Ok(lc_db::Bounds {
        key_bytes_max: limits.whole("key_bytes_max")? as usize,
        field_bytes_max: limits.whole("field_bytes_max")? as usize,
        value_bytes_max: limits.whole("value_bytes_max")? as usize,
        reply_elements_max: limits.whole("reply_elements_max")? as usize,
        reply_bytes_max: limits.whole("reply_bytes_max")? as usize,
        ..lc_db::Bounds::default()
    })
}

/// The RESP listener's settings for `CONFIG GET`, under their names in Redis.
fn shown(resp: &RespConfig) -> Vec<(String, String)> {
    let seconds = |time: Option<Duration>| time.map_or(0, |time| time.as_secs());
    // Redis has three classes of clients, and only normal ones exist here. A client with this many bytes of unread replies gets no further ones, and
    // is closed if it reads too little of them in time.
    let normal = format!("normal 0 {} {}", resp.pipeline_bytes_max, seconds(resp.stall_timeout));
    [
        ("port", resp.listen.port().to_string()),
        ("bind", resp.listen.ip().to_string()),
        ("timeout", seconds(resp.idle_timeout).to_string()),
        ("tcp-keepalive", seconds(resp.keepalive).to_string()),
        ("client-query-buffer-limit", resp.request_bytes_max.to_string()),
        ("client-output-buffer-limit", format!("{normal} slave 0 0 0 pubsub 0 0 0")),
        ("lightcone-stall-timeout-ms", resp.stall_timeout.map_or(0, |time| time.as_millis()).to_string()),
        ("lightcone-request-words-max", resp.request_words_max.to_string()),
        ("lightcone-pipeline-commands-max", resp.pipeline_commands_max.to_string()),
        ("lightcone-pipeline-bytes-max", resp.pipeline_bytes_max.to_string()),
    ]
    .map(|(name, value)| (name.to_owned(), value))
    .to_vec()
}

/// Checks that the buffers for all clients can hold the largest request and reply. Otherwise such a request would wait in vain.
fn guard_buffers(reading: &Reading<'_>, resp: &RespConfig, bounds: &lc_db::Bounds) -> Result<(), Error> {
    let least = buffers_least(resp.request_bytes_max, bounds);
    if resp.buffers_bytes_max >= least {
        return Ok(());
    }
    let what =
        format!("must be at least request_bytes_max + limits.reply_bytes_max + 4 MiB; set it to {least} or more");
    Err(reading.together("buffers_bytes_max", what))
}

fn buffers_least(request_bytes_max: usize, bounds: &lc_db::Bounds) -> usize {
    request_bytes_max + bounds.reply_bytes_max + READ_BYTES
}

/// Degrees north and east. Either both are set or neither.
fn coordinates(top: &Reading<'_>) -> Result<Option<(f64, f64)>, Error> {
    match (top.number_if_any("latitude")?, top.number_if_any("longitude")?) {
        (Some(latitude), Some(longitude)) => Ok(Some((latitude, longitude))),
        (None, None) => Ok(None),
        (Some(_), None) => Err(top.together("latitude", "requires longitude")),
        (None, Some(_)) => Err(top.together("longitude", "requires latitude")),
    }
}

fn notices(resp: &Reading<'_>) -> Result<lc_db::Notices, Error> {
    let letters = resp.text("notify_keyspace_events")?;
    lc_db::Notices::parse(&letters).map_err(|why| resp.together("notify_keyspace_events", why.to_owned()))
}

/// Names separated by commas, sorted and without duplicates.
fn jurisdictions(top: &Reading<'_>) -> Result<Vec<String>, Error> {
    let Some(text) = top.text_if_any("jurisdictions")? else { return Ok(Vec::new()) };
    let mut names: Vec<String> = text.split(',').map(|name| name.trim().to_owned()).collect();
    if let Some(wrong) = names.iter().find(|name| !is_label(name)) {
        let right = "comma-separated names, each 1 to 40 of a-z, 0-9 and '-', such as \"eu, de\"";
        return Err(top.together("jurisdictions", format!("'{wrong}' is not a valid name; use {right}")));
    }
    names.sort();
    names.dedup();
    Ok(names)
}

fn link(link: &Reading<'_>) -> Result<LinkConfig, Error> {
    Ok(LinkConfig {
        listen: link.address("listen")?,
        advertise: link.host_if_any("advertise")?,
        certificate_file: link.path("certificate_file")?,
        key_file: link.path("key_file")?,
        authority_file: link.path("authority_file")?,
        coalesce_us: link.whole("coalesce_us")?,
        queue_bytes_max: link.whole("queue_bytes_max")? as usize,
        unread_bytes_max: link.whole("unread_bytes_max")? as usize,
    })
}

fn peers(file: &File, own: u16) -> Result<Vec<Peer>, Error> {
    let mut peers: Vec<Peer> = Vec::new();
    for reading in file.sections("peers") {
        let peer = Peer {
            node_id: reading.whole("node_id")? as u16,
            region: reading.text("region")?,
            zone: None,
            addresses: vec![reading.host("address")?],
        };
        if peer.node_id == own || peers.iter().any(|other| other.node_id == peer.node_id) {
            return Err(reading.together("node_id", "another node has this id; node ids must be unique"));
        }
        if peers.iter().any(|other| other.addresses == peer.addresses) {
            return Err(reading.together("address", "another peer has this address"));
        }
        peers.push(peer);
    }
    Ok(peers)
}

fn shapes(file: &File, allowed: bool, peers: &[Peer]) -> Result<Vec<(u16, LinkShape)>, Error> {
    let mut shapes = Vec::new();
    for reading in file.sections("emulation") {
        if !allowed {
            return Err(file.section("").together(
                "emulation_allowed",
                "[[emulation]] is for development only; set this to true or remove the section",
            ));
        }
        let peer = reading.whole("peer")? as u16;
        let Some(known) = peers.iter().find(|known| known.node_id == peer) else {
            return Err(reading.together("peer", "no [[peers]] entry has this node_id"));
        };
        if known.addresses.iter().any(|address| address.ip().is_none()) {
            return Err(reading.together(
                "peer",
                "network emulation requires the peer's address to be an IP address, not a hostname",
            ));
        }
        let shape = LinkShape {
            one_way: milliseconds(reading.number("one_way_ms")?),
            jitter: milliseconds(reading.number("jitter_ms")?),
            loss_percent: reading.number("loss_percent")?,
            bandwidth_bytes_per_s: reading.whole_if_any("bandwidth_bytes_per_s")?,
            cut: reading.flag("cut")?,
        };
        shapes.push((peer, shape));
    }
    Ok(shapes)
}

fn resp(resp: &Reading<'_>, memory: Memory, bounds: &lc_db::Bounds) -> Result<RespConfig, Error> {
    let request_bytes_max = resp.whole("request_bytes_max")? as usize;
    let buffers = memory.client_buffers_bytes_max(buffers_least(request_bytes_max, bounds) as u64);
    Ok(RespConfig {
        listen: resp.address("listen")?,
        cluster_listen: shard::cluster_listen(resp)?,
        clients_max: resp.whole("clients_max")? as usize,
        idle_timeout: time_out(resp, "idle_timeout_ms")?,
        stall_timeout: time_out(resp, "stall_timeout_ms")?,
        keepalive: time_out(resp, "keepalive_ms")?,
        buffers_bytes_max: resp.whole_if_any("buffers_bytes_max")?.unwrap_or(buffers) as usize,
        request_bytes_max,
        request_words_max: resp.whole("request_words_max")? as usize,
        pipeline_commands_max: resp.whole("pipeline_commands_max")? as usize,
        pipeline_bytes_max: resp.whole("pipeline_bytes_max")? as usize,
        password_file: resp.path_if_any("password_file")?,
        tls: tls(resp, resp.path_if_any("client_authority_file")?)?,
    })
}

/// A duration in milliseconds; 0 means never.
fn time_out(reading: &Reading<'_>, name: &str) -> Result<Option<Duration>, Error> {
    let ms = reading.whole(name)?;
    Ok((ms > 0).then(|| Duration::from_millis(ms)))
}

fn http(http: &Reading<'_>, memory: Memory) -> Result<HttpConfig, Error> {
    let bodies = memory.http_bodies_bytes_max();
    let config = HttpConfig {
        listen: http.address("listen")?,
        token: secret(http, "token_file")?,
        token_file: http.path_if_any("token_file")?,
        read_token: secret(http, "read_token_file")?,
        read_token_file: http.path_if_any("read_token_file")?,
        metrics_token: secret(http, "metrics_token_file")?,
        metrics_token_file: http.path_if_any("metrics_token_file")?,
        connections_max: http.whole("connections_max")? as usize,
        bodies_bytes_max: http.whole_if_any("bodies_bytes_max")?.unwrap_or(bodies) as usize,
        stall_timeout: time_out(http, "stall_timeout_ms")?,
        tls: tls(http, None)?,
    };
    if config.token.is_none() && config.read_token.is_some() {
        return Err(http.together("read_token_file", "requires token_file"));
    }
    if config.read_token.is_some() && config.read_token == config.token {
        return Err(
            http.together("read_token_file", "contains the same token as token_file; the two tokens must differ")
        );
    }
    if config.token.is_none() && config.metrics_token.is_some() {
        return Err(http.together("metrics_token_file", "requires token_file"));
    }
    if config.metrics_token.is_some() && [&config.token, &config.read_token].contains(&&config.metrics_token) {
        let what = "contains the same token as token_file or read_token_file; the tokens must differ";
        return Err(http.together("metrics_token_file", what));
    }
    if !config.listen.ip().is_loopback() {
        let lacks =
            lacking(&[(config.tls.is_none(), "certificate_file and key_file"), (config.token.is_none(), "token_file")]);
        if !lacks.is_empty() {
            return Err(http.together("listen", beyond_loopback("http", &lacks)));
        }
    }
    Ok(config)
}

/// Checks a listener that has the certificate and the password of `[resp]`.
fn guard_clients(reading: &Reading<'_>, listen: SocketAddr, resp: &RespConfig) -> Result<(), Error> {
    if listen.ip().is_loopback() {
        return Ok(());
    }
    let knows_clients =
        resp.password_file.is_some() || resp.tls.as_ref().is_some_and(|tls| tls.client_authority.is_some());
    let lacks = lacking(&[
        (resp.tls.is_none(), "certificate_file and key_file"),
        (!knows_clients, "password_file or client_authority_file"),
    ]);
    if lacks.is_empty() { Ok(()) } else { Err(reading.together("listen", beyond_loopback("resp", &lacks))) }
}

fn lacking(wanted: &[(bool, &'static str)]) -> String {
    let lacks: Vec<&str> = wanted.iter().filter(|(lacks, _)| *lacks).map(|(_, what)| *what).collect();
    lacks.join(", and ")
}

fn beyond_loopback(section: &str, lacks: &str) -> String {
    format!("other machines could connect to this address; add {lacks} to [{section}], or listen on 127.0.0.1")
}

fn tls(reading: &Reading<'_>, client_authority: Option<PathBuf>) -> Result<Option<TlsFiles>, Error> {
    match (reading.path_if_any("certificate_file")?, reading.path_if_any("key_file")?) {
        (Some(certificate), Some(key)) => Ok(Some(TlsFiles { certificate, key, client_authority })),
        (None, None) if client_authority.is_some() => {
            Err(reading.together("client_authority_file", "requires certificate_file and key_file"))
        }
        (None, None) => Ok(None),
        (Some(_), None) => Err(reading.together("certificate_file", "requires key_file")),
        (None, Some(_)) => Err(reading.together("key_file", "requires certificate_file")),
    }
}

/// The secret in the file named by a setting.
fn secret(reading: &Reading<'_>, name: &str) -> Result<Option<String>, Error> {
    let Some(path) = reading.path_if_any(name)? else { return Ok(None) };
    match read_secret(&path) {
        Ok(secret) => Ok(Some(secret)),
        Err(NoSecret::Unreadable(source)) => Err(reading.unreadable(name, path, source)),
        Err(NoSecret::Unfit(what)) => Err(reading.together(name, what)),
    }
}

/// Why a file contains no usable secret.
#[derive(Debug, thiserror::Error)]
pub enum NoSecret {
    /// The file cannot be read.
    #[error("cannot be read: {0}")]
    Unreadable(std::io::Error),
    /// The defect, and the remedy.
    #[error("{0}")]
    Unfit(String),
}

/// Reads a secret: the file's first line, without its line break. Files that other users can read are refused.
pub fn read_secret(path: &Path) -> Result<String, NoSecret> {
    let metadata = fs::metadata(path).map_err(|error| NoSecret::Unreadable(lc_env::about_path(path, error)))?;
    open_to_others(path, &metadata).map_or(Ok(()), |what| Err(NoSecret::Unfit(what)))?;
    match lc_env::read_first_line(path).map_err(NoSecret::Unreadable)? {
        secret if secret.is_empty() => {
            Err(NoSecret::Unfit("the file's first line is empty; it must contain the secret".to_owned()))
        }
        secret => Ok(secret),
    }
}

/// The path of the authority's key, which is read when the node starts. A file that other users can read is refused at once.
fn authority_key(link: &Reading<'_>) -> Result<Option<PathBuf>, Error> {
    let name = "authority_key_file";
    let Some(path) = link.path_if_any(name)? else { return Ok(None) };
    if let Ok(metadata) = fs::metadata(&path)
        && let Some(what) = open_to_others(&path, &metadata)
    {
        return Err(link.together(name, what));
    }
    Ok(Some(path))
}

fn milliseconds(ms: f64) -> Duration {
    Duration::from_secs_f64(ms / 1000.0)
}

/// Size of the RESP listener's reads from a large request.
const READ_BYTES: usize = 4 << 20;

#[cfg(test)]
mod tests;
