//! Makes the server of `lightcone start` the first node of a cluster. Only its settings and its certificate change.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use crate::Error;
use crate::cli::{InitOptions, NewNodeOptions};
use crate::commands::new_node::listeners::Listeners;
use crate::commands::new_node::{CONFIG, Settings, StoppedNode};
use crate::server::config::Document;

/// Whether `lightcone start` created this directory, and no other node can join it yet.
pub fn is_standalone(data: &Path) -> bool {
    let file = data.join(CONFIG);
    let document = lc_env::read_text(&file).ok().and_then(|text| Document::parse(&file, &text).ok());
    document.is_some_and(|document| document.get("", "standalone") == Some(&true.into()))
}

/// Listeners that the options do not name stay as they are, except that the HTTP API opens for joining nodes.
pub fn convert(options: &InitOptions) -> Result<(StoppedNode, Settings), Error> {
    if options.shard_of.is_some() {
        return Err(Error::Usage("--shard-of needs a directory that is empty or does not exist".to_owned()));
    }
    let mut node = StoppedNode::open(&options.node.data)?;
    node.check_name("region", Some(&options.region), &node.config.node.region)?;
    node.check_name("cluster", options.cluster.as_deref(), &node.config.node.cluster)?;
    let saved = Listeners::of(&node.config);
    let http =
        if saved.http_is_open() { saved.http } else { SocketAddr::from((Ipv4Addr::UNSPECIFIED, saved.http.port())) };
    let settings = Settings::of(&NewNodeOptions {
        resp: options.node.resp.or(Some(saved.resp)),
        http: options.node.http.or(Some(http)),
        sql: options.node.sql.or(saved.sql),
        ..options.node.clone()
    })?;
    settings.can_link()?;
    settings.can_listen()?;
    let mut document = node.document()?;
    document.remove("", "standalone");
    document.set("", "joined", true);
    settings.write_location(&mut document);
    settings.listeners.write(&saved, &mut document);
    node.save(&document, None, Some(&settings.host()))?;
    Ok((node, settings))
}
