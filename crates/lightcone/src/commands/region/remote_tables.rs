//! The tables that a remote region can write without the other regions: active-active ones that are placed everywhere.

use serde_json::{Value, json};

use crate::Error;
use crate::client::endpoint::NodeEndpoint;
use crate::output::shown::shown;

/// Creates an active-active table. One that exists must be fit for a remote region.
pub(crate) async fn create(endpoint: &NodeEndpoint, name: &str) -> Result<(), Error> {
    match tables(endpoint).await?.iter().find(|table| table["name"] == name) {
        Some(table) if is_writable(table) => Ok(()),
        Some(_) => Err(Error::Usage(format!(
            "a remote region could not write table {name}, which has a home or a restricted placement; name another \
             table, or run `lightcone table alter {name} --writers any --placement everywhere`"
        ))),
        None => {
            endpoint.ask("POST", "/v1/tables", Some(&json!({ "name": name, "writers": "any" })), &[]).await?;
            Ok(())
        }
    }
}

/// Names the tables that an invited region can write, or the command that creates one. Empty if the node does not
/// answer, because the invitation is valid anyway.
pub(super) async fn advice(endpoint: &NodeEndpoint, region: &str) -> String {
    let Ok(tables) = tables(endpoint).await else { return String::new() };
    let names: Vec<String> = tables.iter().filter(|table| is_writable(table)).map(|it| shown(&it["name"])).collect();
    match names.is_empty() {
        true => format!(
            "\n{region} cannot write any table by itself, because only a table's primary executes its writes. Create an \
             active-active table for it: lightcone table create TABLE --writers any\n"
        ),
        false => format!("\n{region} will write these tables locally: {}\n", names.join(", ")),
    }
}

async fn tables(endpoint: &NodeEndpoint) -> Result<Vec<Value>, Error> {
    Ok(endpoint.ask("GET", "/v1/tables", None, &[]).await?.list("tables")?)
}

/// A table with `durability=auto` gets a home when the remote node joins.
fn is_writable(table: &Value) -> bool {
    let dials = &table["policy"];
    dials["writers"] == "any" && dials["placement"] == "everywhere" && dials["durability"] != "auto"
}
