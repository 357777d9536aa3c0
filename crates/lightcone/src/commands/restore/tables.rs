//! `lightcone restore-tables`: creates the tables of a backup that a cluster lacks.

use serde_json::{Value, json};

use crate::Error;
use crate::cli::RestoreTablesOptions;
use crate::client::endpoint::NodeEndpoint;
use crate::commands::backup::manifest::newest;
use crate::output::terminal;

/// Declares those tables of a backup that are not declared yet.
pub async fn declare_tables(options: RestoreTablesOptions) -> Result<(), Error> {
    let backup = newest(&options.from)?
        .ok_or_else(|| Error::Usage(format!("{} contains no complete backup", options.from.display())))?;
    let endpoint = NodeEndpoint::open(&options.endpoint)?;
    let known = endpoint.ask("GET", "/v1/tables", None, &[]).await?.json()?;
    let exists = |name: &str| known["tables"].as_array().into_iter().flatten().any(|table| table["name"] == name);
    let mut refused = Vec::new();
    for table in backup.manifest.tables.as_array().into_iter().flatten() {
        let name = table["name"].as_str().unwrap_or_default();
        // No dial of the default table was ever changed.
        if name == DEFAULT && table["version"] == 0 {
            continue;
        }
        let outcome = match name != DEFAULT && exists(name) {
            true => Ok(EXISTS.to_owned()),
            false if options.dry_run => Ok("would be created".to_owned()),
            false => declare(&endpoint, name, table).await,
        };
        match outcome {
            Ok(done) => terminal::print(&format!("table {name}: {done}\n"))?,
            Err(error) => refused
                .push(format!("table {name}: {error}\n  placement in the backup: {}", table["policy"]["placement"])),
        }
    }
    match refused.is_empty() {
        true => Ok(()),
        false => Err(Error::Asked(format!(
            "{}\ncreate these tables manually: their dials may need regions or nodes that this cluster does not have",
            refused.join("\n")
        ))),
    }
}

async fn declare(endpoint: &NodeEndpoint, name: &str, table: &Value) -> Result<String, Error> {
    let mut body = table["policy"].clone();
    let (verb, path, done) = match name {
        DEFAULT => ("PATCH", "/v1/tables/default", "dials updated"),
        _ => {
            body["name"] = json!(name);
            body["restored"] = json!(true);
            ("POST", "/v1/tables", "created")
        }
    };
    match endpoint.ask(verb, path, Some(&body), &[]).await {
        Ok(body) => {
            Ok(done.to_owned() + &body.cluster().map_or(String::new(), |cluster| format!(" in cluster {cluster}")))
        }
        Err(error) if error.has_code("already_exists") => Ok(EXISTS.to_owned()),
        Err(error) => Err(error.into()),
    }
}

const DEFAULT: &str = "default";
const EXISTS: &str = "already exists and was not changed";
