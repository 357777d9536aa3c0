//! `lightcone server`: runs one node with its listeners until it is told to stop.

pub(crate) mod alarms;
pub(crate) mod archiver;
pub(crate) mod config;
pub(crate) mod dns;
pub(crate) mod encryption;
pub(crate) mod listeners;
pub(crate) mod logging;
pub(crate) mod metrics;
pub(crate) mod open_files;
pub(crate) mod operator_token;
pub(crate) mod readiness;
pub(crate) mod reload;
mod spare;
pub(crate) mod sql;
pub(crate) mod startup;
pub(crate) mod stop_signal;
pub(crate) mod traces;

use std::future::Future;
use std::path::Path;
use std::sync::Arc;

use lc_db::Credential;
use lc_net::ListenerTls;
use lc_node::Node;
use lc_resp_server::Listeners as RespListeners;
use tokio::sync::watch;

use crate::Error;
use crate::cli::ServerOptions;
use crate::client::http::Target;
use alarms::Watcher;
use archiver::Archiver;
use config::{Config, HttpConfig, RespConfig, TlsFiles};
use listeners::Operated;
use readiness::Announcement;
use reload::{LinkCertificate, ListenerCertificate, Reloads, Secret, Source};
use startup::Prepared;
use traces::Exporter;

/// Runs a node. Dropping the future half-way is like killing the process: no acknowledged write is lost.
pub async fn run(options: &ServerOptions) -> Result<(), Error> {
    run_and_announce(options, None).await
}

/// Like [`run`], and prints the announcement once the node serves clients.
pub async fn run_and_announce(options: &ServerOptions, announcement: Option<Announcement>) -> Result<(), Error> {
    lc_alloc::release_in_background();
    // Installed first, so that SIGHUP does not end a node that is still starting.
    let hangups = stop_signal::hangups()?;
    let config = config::load(&options.config)?;
    logging::start(&config.log_filter)?;
    logging::stop_on_panic();
    let mut stop = Box::pin(stop_signal::of_node(options.exit_with_stdin)?);
    let mut config = tokio::select! {
        config = wait_until_startable(&options.config, config) => config?,
        _ = &mut stop => return Ok(()),
    };
    let Prepared { webhooks, exporter, resp_tls, http_tls, dns } = startup::prepare(&mut config)?;
    let encryption = encryption::Encryption::start(&options.config, &mut config).await?;
    let Config { node, resp, http, sql, alarms, archive, archive_settings, budgets, world_port, .. } = config;
    let spans = exporter.map(Exporter::start);
    let (only_copy, gives_up_lost_writes) = (options.only_copy || node.only_copy, options.give_up_lost_writes);
    let node = lc_node::Config { only_copy, gives_up_lost_writes, has_archive: archive.target.is_some(), ..node };
    let certificates = [
        certificate("resp certificate", resp.tls.as_ref(), resp_tls.as_ref()),
        certificate("http certificate", http.tls.as_ref(), http_tls.as_ref()),
    ];
    let password = secret("resp password", resp.password_file.as_deref(), node.password.clone());
    // The listeners' ports are bound first, so that a port in use is reported before the journal is replayed.
    let sql_listener = sql::open(&sql, resp_tls.clone())?;
    let resp_listener = open_resp(&resp, resp_tls).await?;
    let http_listener = open_http(&http, http_tls).await?;
    let dns_listener = dns.as_ref().map(dns::Dns::bind).transpose()?;
    let node = Node::start(node).await?;
    let http_listener = http_listener.with_generated_token(operator_token::of_node(&http, &node.config().data_dir));
    lc_node::growth::set_server_settings(&node, archive_settings, sql.listen.is_some());
    node.set_listeners(resp.listen, http.listen);
    node.set_cluster_listener(resp.cluster_listen.unwrap_or(resp.listen));
    dns.as_ref().zip(dns_listener).map(|(dns, listener)| dns.start(listener, &node)).transpose()?;
    let of_links: Box<dyn Source> = Box::new(LinkCertificate(node.clone()));
    let read = certificates.into_iter().chain([password]).chain(tokens(&http, &http_listener)).chain([Some(of_links)]);
    let reloads = Reloads::new(read.flatten().collect());
    tokio::spawn(reloads.clone().run(hangups));
    logging::tell_of_start(&node, resp.listen, http.listen);
    readiness::tell();
    tokio::spawn(readiness::announce(node.clone(), announcement));
    let archiver = archive.target.map(|target| Archiver::start(node.clone(), target));
    let sql = lc_pg_server::SqlServer::start(node.clone(), sql, archiver.clone().map(|it| it as _));
    let watcher = Watcher::new(node.clone(), sql.clone(), reloads.clone(), archiver.clone(), budgets, alarms, webhooks);
    tokio::spawn(watcher.clone().run());
    let inside = Operated {
        node: node.clone(),
        sql,
        reloads,
        archiver: archiver.clone(),
        watcher: watcher.clone(),
        spans,
        encryption,
        dns,
        world: world_port.map(Target::local),
    };
    let mut is_alone = false;
    let stop = async {
        is_alone = stop.await == stop_signal::Stop::Signal;
        if is_alone {
            node.hand_over().await;
        }
    };
    serve(&node, resp_listener, sql_listener, (http_listener, inside), stop).await;
    shut_down(&node, &watcher, archiver.as_deref(), is_alone).await;
    Ok(())
}

async fn wait_until_startable(file: &Path, config: Config) -> Result<Config, Error> {
    startup::check_is_restored(file, &config)?;
    encryption::wait_for_credentials(&config).await;
    spare::stand_by(file, config).await
}

/// `is_alone`: whether the other nodes keep running.
async fn shut_down(node: &Arc<Node>, watcher: &Arc<Watcher>, archiver: Option<&Archiver>, is_alone: bool) {
    tracing::info!("stopping");
    watcher.save_at_stop().await;
    if is_alone {
        node.drain().await;
    }
    if let Some(archiver) = archiver {
        archiver.finish().await;
    }
    node.stop().await;
    tracing::info!("stopped");
}

async fn serve(
    node: &Arc<Node>,
    resp: RespListeners,
    sql: Option<lc_pg_server::Listener>,
    (http, inside): (lc_http::Listener, Operated),
    stop: impl Future<Output = ()>,
) {
    let (told, stopped) = watch::channel(false);
    let stopped = || {
        let mut stopped = stopped.clone();
        async move {
            // An error means that the sender below is gone, which has the same meaning.
            let _ = stopped.wait_for(|stopped| *stopped).await;
        }
    };
    let resp = resp.serve(node.clone(), Box::pin(stopped()));
    let sql = sql::serve(inside.sql.clone(), sql, stopped());
    let http = http.with_database(Arc::new(node.clone())).serve(Arc::new(inside), stopped());
    let stop = async {
        stop.await;
        told.send_replace(true);
    };
    tokio::join!(resp, sql, http, stop);
}

async fn open_resp(config: &RespConfig, tls: Option<ListenerTls>) -> Result<RespListeners, Error> {
    let limits = lc_resp::Limits {
        request_bytes_max: config.request_bytes_max,
        words_max: config.request_words_max,
        ..lc_resp::Limits::CLIENT
    };
    let settings = lc_resp::Settings {
        clients_max: config.clients_max,
        idle_timeout: config.idle_timeout,
        stall_timeout: config.stall_timeout,
        keepalive: config.keepalive,
        buffers_bytes_max: config.buffers_bytes_max,
        limits,
        pipeline_commands_max: config.pipeline_commands_max,
        pipeline_bytes_max: config.pipeline_bytes_max,
    };
    Ok(RespListeners::open(config.listen, config.cluster_listen, tls, settings).await?)
}

async fn open_http(config: &HttpConfig, tls: Option<ListenerTls>) -> Result<lc_http::Listener, Error> {
    let settings = lc_http::Settings {
        token: config.token.clone(),
        read_token: config.read_token.clone(),
        metrics_token: config.metrics_token.clone(),
        connections_max: config.connections_max,
        bodies_bytes_max: config.bodies_bytes_max,
        stall_timeout: config.stall_timeout,
    };
    Ok(lc_http::Listener::open(&lc_admin::API, config.listen, settings).await?.with_tls(tls))
}

fn certificate(name: &'static str, files: Option<&TlsFiles>, tls: Option<&ListenerTls>) -> Option<Box<dyn Source>> {
    Some(Box::new(ListenerCertificate { name, files: files?.clone(), tls: tls?.clone() }))
}

fn tokens(http: &HttpConfig, listener: &lc_http::Listener) -> [Option<Box<dyn Source>>; 3] {
    [
        secret("http token", http.token_file.as_deref(), listener.token()),
        secret("http read token", http.read_token_file.as_deref(), listener.read_token()),
        secret("http metrics token", http.metrics_token_file.as_deref(), listener.metrics_token()),
    ]
}

fn secret(name: &'static str, file: Option<&Path>, in_use: Option<Credential>) -> Option<Box<dyn Source>> {
    Some(Box::new(Secret { name, file: file?.to_owned(), in_use: in_use? }))
}
