//! The HTTP API of a dev cluster's node. Requests carry its token, so that they also work once clients need a password.

use std::path::{Path, PathBuf};

use crate::Error;
use crate::client::endpoint::NodeEndpoint;
use crate::client::http::{Target, Trust};
use crate::server::operator_token;

/// Where a node listens, and where it keeps its token.
#[derive(Clone)]
pub(crate) struct NodeApi {
    pub port: u16,
    data_dir: PathBuf,
}

impl NodeApi {
    /// `directory` is the one with the node's node.toml.
    pub fn new(port: u16, directory: &Path) -> NodeApi {
        NodeApi { port, data_dir: directory.join("data") }
    }

    pub fn target(&self) -> Target {
        Target::local(self.port).with_token(operator_token::read(&self.data_dir))
    }

    pub fn endpoint(&self) -> Result<NodeEndpoint, Error> {
        let token_file = Some(operator_token::file_in(&self.data_dir)).filter(|file| file.exists());
        let url = format!("http://127.0.0.1:{}", self.port);
        Ok(NodeEndpoint::at("--http-base", &url, Trust::Nobody, token_file.as_deref())?)
    }
}
