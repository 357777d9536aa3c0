//! `lightcone edge`: checks the command line, and runs an edge until it is told to stop.

use std::path::Path;
use std::time::Duration;

use lc_edge::{Address, Listener, Settings, WriteBehindSettings};
use lc_net::{DoorTls, VisitorTls};

use crate::Error;
use crate::server::{logging, stop_signal};

pub(crate) mod options;

use options::EdgeOptions;

/// Dropping the future loses no acknowledged write.
pub async fn run(options: EdgeOptions) -> Result<(), Error> {
    let stop = stop_signal::of_node(options.exit_with_stdin)?;
    let settings = settings(options)?;
    logging::start("info")?;
    logging::stop_on_panic();
    lc_env::raise_open_files_max();
    let listener = Listener::open(settings).await.map_err(|error| Error::Asked(error.to_string()))?;
    let address = listener.address().map_err(Error::system("read the edge's address"))?;
    tracing::info!(%address, "the edge is listening");
    tokio::select! {
        error = listener.serve() => Err(Error::Asked(error.to_string())),
        _ = stop => Ok(()),
    }
}

fn settings(options: EdgeOptions) -> Result<Settings, Error> {
    let usage = |text: &str| Err(Error::Usage(text.to_owned()));
    let max_age_ms = options.max_age.unwrap_or(options.ttl.unwrap_or(0).saturating_add(MAX_AGE_MS));
    if !(MAX_AGE_MS_MIN..=MAX_AGE_MS_MAX).contains(&max_age_ms) {
        return usage("--max-age must be at least 500ms, and --max-age and --ttl at most 365d");
    }
    if options.ttl.is_some_and(|ttl_ms| ttl_ms == 0 || ttl_ms > max_age_ms) {
        return usage("--ttl must be above 0 and at most --max-age");
    }
    if !options.listen.ip().is_loopback() && (options.key_file.is_none() || options.password_file.is_none()) {
        return usage("a non-loopback --listen address requires --certificate-file, --key-file and --password-file");
    }
    let authority = options.authority.as_deref().map(VisitorTls::load).transpose()?;
    let parse =
        |url: &String| Address::parse(url, authority.as_ref()).map_err(|why| Error::Usage(format!("--of: {why}")));
    let certificate = options.certificate_file.zip(options.key_file);
    Ok(Settings {
        listen: options.listen,
        tls: certificate.map(|(certificate, key)| DoorTls::load(&certificate, &key, None)).transpose()?,
        nodes: options.of.iter().map(parse).collect::<Result<_, _>>()?,
        password: options.password_file.as_deref().map(read_password).transpose()?,
        patterns: options.cache,
        cache_bytes: options.cache_bytes as usize,
        ttl: options.ttl.map(Duration::from_millis),
        max_age: Duration::from_millis(max_age_ms),
        serve_stale: options.serve_stale,
        counts_as: options.counts_as,
        // Without patterns, the writes that an earlier run has queued are still replayed.
        write_behind: options.data.map(|directory| WriteBehindSettings {
            patterns: options.write_behind,
            directory,
            bytes_max: options.write_behind_bytes as usize,
        }),
    })
}

fn read_password(path: &Path) -> Result<String, Error> {
    let option = format!("--password-file {}", path.display());
    match lc_env::read_first_line(path).map_err(Error::system(option.clone()))? {
        password if password.is_empty() => Err(Error::Usage(format!("{option}: the first line is empty"))),
        password => Ok(password),
    }
}

const MAX_AGE_MS: u64 = 5000;
/// Heartbeats alone make the data a few hundred milliseconds old.
const MAX_AGE_MS_MIN: u64 = 500;
const MAX_AGE_MS_MAX: u64 = 366 * 86_400_000;
