//! `lightcone encryption`: shows and rotates a node's encryption keys.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use lc_api::keys::{KeyStatus, Rotation};
use lc_api::to_json;
use lc_keys::{Provider, Secret, WrappedKey};

use crate::Error;
use crate::cli::EndpointOptions;
use crate::client::endpoint::{Body, NextSteps, NodeEndpoint};
use crate::output::shown::printable;
use crate::output::terminal;
use crate::output::text_table::TextTable;
use crate::output::utc::utc;
use crate::server::config;

/// `lightcone encryption`.
#[derive(Args, Debug)]
pub struct KeysOptions {
    /// The node to connect to.
    #[command(flatten)]
    pub endpoint: EndpointOptions,
    /// The action.
    #[command(subcommand)]
    pub action: KeysAction,
}

/// The action of `lightcone encryption`.
#[derive(Subcommand, Debug)]
pub enum KeysAction {
    /// Show the node's region key, the bytes under each data key, and the bytes that are not encrypted.
    Status,
    /// Protect the node's data keys with the region key that its configuration file names now.
    Rotate {
        /// Also create a new data key, and encrypt all of the node's data again in the background.
        #[arg(long)]
        data: bool,
        /// Wait until all data is under the current data key, and show the progress.
        #[arg(long)]
        wait: bool,
    },
}

/// Sends the request and prints the keys. Dropping the future does not stop the node's background work.
pub async fn run(options: KeysOptions) -> Result<(), Error> {
    let endpoint = NodeEndpoint::open(&options.endpoint)?;
    let body = match options.action {
        KeysAction::Status => endpoint.ask("GET", "/v1/keys", None, &[]).await?,
        KeysAction::Rotate { data, wait } => {
            let body = endpoint.ask("POST", "/v1/keys/rotate", Some(&to_json(&Rotation { data })), NEXT_STEPS).await?;
            if wait { wait_until_encrypted(&endpoint).await? } else { body }
        }
    };
    terminal::print(&if options.endpoint.json { format!("{}\n", body.text) } else { text(&body.parse()?) })
}

async fn wait_until_encrypted(endpoint: &NodeEndpoint) -> Result<Body, Error> {
    let mut shown = String::new();
    loop {
        let body = endpoint.ask("GET", "/v1/keys", None, &[]).await?;
        let status: KeyStatus = body.parse()?;
        if status.state == "encrypted" {
            return Ok(body);
        }
        if summary(&status) != shown {
            shown = summary(&status);
            eprintln!("{shown}");
        }
        tokio::time::sleep(POLL).await;
    }
}

fn summary(status: &KeyStatus) -> String {
    let earlier = status.data_keys.iter().filter(|key| !key.current);
    let earlier_bytes: u64 = earlier.map(|key| key.records_bytes + key.journal_bytes + key.catalogue_bytes).sum();
    let state = match status.state.as_str() {
        "off" => format!("not encrypted ({} bytes of plaintext)", status.plaintext_bytes),
        "encrypting" => format!("encrypting, {} bytes of plaintext are left", status.plaintext_bytes),
        "rotating" => format!("rotating, {earlier_bytes} bytes are left under earlier data keys"),
        other => printable(other),
    };
    format!("node {} in {}: {state}", status.node, printable(&status.region))
}

fn text(status: &KeyStatus) -> String {
    let (Some(provider), Some(key), Some(rotated_ms)) = (&status.provider, &status.region_key, status.rotated_ms)
    else {
        return format!("{}\n", summary(status));
    };
    let version = status.region_key_version.map(|version| format!(", version {version}")).unwrap_or_default();
    let mut table = TextTable::new(["data key", "created (UTC)", "records (bytes)", "journal", "catalogue"]);
    for key in &status.data_keys {
        let name = format!("{}{}", key.id, if key.current { " (current)" } else { "" });
        let sizes = [key.records_bytes, key.journal_bytes, key.catalogue_bytes].map(|bytes| bytes.to_string());
        table.row([name, utc(key.created_ms)].into_iter().chain(sizes));
    }
    let region_key = printable(&format!("{provider} key {key}{version}"));
    let note = if status.state == "encrypted" { "" } else { JOURNAL_NOTE };
    let table = table.text(terminal::bold());
    format!("{}\nregion key: {region_key}, since {} UTC\n{table}{note}", summary(status), utc(rotated_ms))
}

/// The providers with which a command reads backups: the node's own, and those in the files of `--key-config`.
pub fn providers(own: Option<&Provider>, files: &[PathBuf]) -> Result<Vec<Provider>, Error> {
    let others = files.iter().map(|file| Ok(config::load_provider(file)?));
    others.chain(own.cloned().map(Ok)).collect()
}

/// Unwraps a key with the first provider that can. The future is safe to drop.
pub async fn unwrap_with(providers: &[Provider], wrapped: &WrappedKey) -> Result<Secret, Error> {
    let mut first_error = None;
    for provider in providers.iter().filter(|provider| provider.name() == wrapped.provider) {
        match provider.unwrap(wrapped).await {
            Ok(key) => return Ok(key),
            Err(error) => first_error = first_error.or(Some(error)),
        }
    }
    let configured = "no such provider in [encryption]".to_owned();
    Err(first_error.unwrap_or(lc_keys::Error::WrongKey { needed: wrapped.to_string(), configured }).into())
}

const NEXT_STEPS: NextSteps<'static> = &[
    ("not_found", "see docs/operate/encryption.md"),
    ("unavailable", "the node continues with its current keys; retry once the key service works"),
];
const JOURNAL_NOTE: &str = "earlier journal segments are deleted once every node and the archive have their entries\n";
const POLL: Duration = Duration::from_secs(1);
