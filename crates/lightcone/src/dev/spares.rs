//! `lightcone dev --spares`. Spares join as an operator would add them, and the cluster chooses their ids and shards.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde_json::json;
use tokio::process::Command;

use super::node_api::NodeApi;
use super::plan::Member;
use super::remote::program;
use crate::Error;

/// Adds a machine to the cluster of the node at `api`. Returns the id that its invitation names.
pub(super) async fn join(
    api: &NodeApi,
    invitation: &serde_json::Value,
    (directory, link_port): (&Path, u16),
    options: &[&str],
) -> Result<u64, Error> {
    let node = api.endpoint()?;
    let invited = node.ask("POST", "/v1/invitations", Some(invitation), &[]).await?.json()?;
    let mut join = Command::new(program()?);
    join.args(["join", "--to", &node.shown(), "--token", invited["token"].as_str().unwrap_or_default()]).args(options);
    join.args(["--link-address", &format!("127.0.0.1:{link_port}"), "--data"]).arg(directory);
    let output = join.output().await.map_err(Error::system("run lightcone join"))?;
    if !output.status.success() {
        return Err(Error::Asked(String::from_utf8_lossy(&output.stderr).into_owned()));
    }
    let (file, node_id) = (directory.join(JOINED), invited["node_id"].as_u64().unwrap_or_default());
    fs::write(&file, json!((node_id, link_port)).to_string())
        .map_err(Error::system(format!("write {}", file.display())))?;
    Ok(node_id)
}

/// The invitation's id and the link port of a machine that an earlier run has added.
pub(super) fn joined(directory: &Path) -> Option<(u64, u16)> {
    serde_json::from_slice(&fs::read(directory.join(JOINED)).ok()?).ok()
}

/// The node id that the cluster has given to a spare.
pub(super) fn assigned_id(spare: &Member) -> Option<u16> {
    let role: toml::Table =
        fs::read_to_string(spare.directory.join(crate::commands::new_node::ROLE)).ok()?.parse().ok()?;
    role.get("node_id")?.as_integer()?.try_into().ok()
}

/// The ids of the nodes in a node's present shard, by link port; `None` if it does not respond.
pub(super) async fn ids_by_port(member: &Member) -> Option<BTreeMap<u16, u16>> {
    let target = member.api().target();
    let answer = target.ask("GET", "/v1/regions", None, std::time::Duration::from_secs(2)).await.ok()?;
    let listed: serde_json::Value = serde_json::from_str(&answer.body).ok()?;
    let nodes = listed["regions"].as_array()?.iter().filter_map(|region| region["nodes"].as_array()).flatten();
    let ids = nodes.filter(|node| node["state"] != "left").map(|node| {
        Some((node["address"].as_str()?.rsplit(':').next()?.parse().ok()?, node["node_id"].as_u64()? as u16))
    });
    ids.collect()
}

const JOINED: &str = "dev-node";
