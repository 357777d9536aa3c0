//! `lightcone edge`: checks the command line, and runs an edge until it is told to stop.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use lc_edge::{Address, Listener, Settings, WriteBehindSettings};
use lc_env::encryption::Keys;
use lc_env::{Clock, Disk, RealClock, RealDisk};
use lc_keys::{Context, DirectoryKeys, KEYS_FILE};
use lc_net::VisitorTls;

use crate::Error;
use crate::server::{config, logging, stop_signal};

pub(crate) mod options;

use options::EdgeOptions;

/// Dropping the future loses no acknowledged write.
pub async fn run(options: EdgeOptions) -> Result<(), Error> {
    let stop = stop_signal::of_node(options.serving.exit_with_stdin)?;
    let key_config = options.key_config.clone();
    let mut settings = settings(options)?;
    if let Some(queue) = &mut settings.write_behind {
        queue.keys = queue_keys(&queue.directory, key_config.as_deref()).await?;
    }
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
    if !(MAX_AGE_MS_MIN..=MAX_AGE_MS_MAX).contains(&options.permissions_max_age) {
        return usage("--permissions-max-age must be at least 500ms and at most 365d");
    }
    if options.user.as_deref() == Some("default") {
        return usage("--user must not be default; leave the option out to sign in as the default user");
    }
    if !options.listen.ip().is_loopback() && (options.serving.key_file.is_none() || options.password_file.is_none()) {
        return usage("a non-loopback --listen address requires --certificate-file, --key-file and --password-file");
    }
    let authority = options.authority.as_deref().map(VisitorTls::load).transpose()?;
    let parse =
        |url: &String| Address::parse(url, authority.as_ref()).map_err(|why| Error::Usage(format!("--of: {why}")));
    Ok(Settings {
        listen: options.listen,
        tls: options.serving.tls()?,
        nodes: options.of.iter().map(parse).collect::<Result<_, _>>()?,
        password: options.password_file.as_deref().map(read_password).transpose()?,
        user: options.user,
        permissions_max_age: Duration::from_millis(options.permissions_max_age),
        patterns: options.cache,
        cache_bytes: options.cache_bytes as usize,
        ttl: options.ttl.map(Duration::from_millis),
        max_age: Duration::from_millis(max_age_ms),
        serve_stale: options.serve_stale,
        caches_strong: options.cache_strong,
        counts_as: options.counts_as,
        // Without patterns, the writes that an earlier run has queued are still replayed.
        write_behind: options.data.map(|directory| WriteBehindSettings {
            patterns: options.write_behind,
            directory,
            keys: None,
            bytes_max: options.write_behind_bytes as usize,
        }),
    })
}

/// Unlocks or creates the keys of the queue. Each start wraps them with the newest region key.
async fn queue_keys(directory: &Path, key_config: Option<&Path>) -> Result<Option<Arc<dyn Keys>>, Error> {
    let Some(file) = key_config else {
        return match directory.join(KEYS_FILE).exists() {
            true => Err(Error::Usage(format!("the queue in {} is encrypted; pass --key-config", directory.display()))),
            false => Ok(None),
        };
    };
    let (provider, now_ms) = (config::load_provider(file)?, RealClock::default().wall_ms());
    let disk = RealDisk::open(directory).map_err(lc_keys::Error::from)?;
    disk.lock().map_err(lc_keys::Error::from)?;
    let mut keys = match DirectoryKeys::open(&disk, &provider).await? {
        Some(keys) => keys,
        None => DirectoryKeys::create(&provider, Context::from([("purpose".into(), "edge".into())]), now_ms).await?,
    };
    keys.rotate(&disk, &provider, false, now_ms).await?;
    Ok(Some(keys.keyring() as Arc<dyn Keys>))
}

pub(super) fn read_password(path: &Path) -> Result<String, Error> {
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
