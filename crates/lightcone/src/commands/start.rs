//! `lightcone start`: runs one durable node without a configuration, and creates its directory at the first start.

pub(crate) mod options;

use std::net::{Ipv4Addr, SocketAddr};

use self::options::StartOptions;
use crate::cli::{InitOptions, NewNodeOptions, ServerOptions};
use crate::{Error, server};

/// Runs the node. Dropping the future is like killing the process: no acknowledged write is lost.
pub async fn run(options: StartOptions) -> Result<(), Error> {
    let config = options.data.join("node.toml");
    if !config.exists() {
        let local = |port: u16| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let node = NewNodeOptions {
            data: options.data,
            link_address: local(7379).into(),
            link_listen: None,
            resp: None,
            http: Some(local(8379)),
            latitude: None,
            longitude: None,
            jurisdictions: None,
            zone: None,
        };
        let region = "local".to_owned();
        super::cluster::init(&InitOptions { region, cluster: None, shard_of: None, node, json: false })?;
    }
    server::run(&ServerOptions { config, exit_with_stdin: false, only_copy: false }).await
}
