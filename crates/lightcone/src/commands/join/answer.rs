//! The cluster's answer to a node that it admits, and the checks of that answer.

use std::fmt::Write;
use std::path::Path;

use lc_net::{Address, Fingerprint, Identity, NodeName, SigningRequest};
use lc_node::admin::Invitation;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::Error;
use crate::commands::new_node::{Member, Settings, title};
use crate::commands::region::overlap_lost;

/// The answer to `POST /v1/join`.
#[derive(Debug, Deserialize)]
pub struct Admitted {
    /// The node's id.
    pub node_id: u16,
    /// The node's region.
    pub region: String,
    /// The cluster's name.
    pub cluster: String,
    /// The node's certificate, PEM.
    pub certificate: String,
    /// The authority that signed it, PEM.
    pub authority: String,
    /// The existing nodes.
    pub peers: Vec<Peer>,
    /// Tables whose quorums do not overlap any more with the additional region; nodes of earlier releases do not send this.
    #[serde(default)]
    pub overlap_lost: Value,
    /// Restored tables that no other region stores.
    #[serde(default)]
    pub tables_to_restore: Vec<String>,
    /// Set if the region is a remote one.
    pub remote: Option<Remote>,
}

/// The settings of a remote region.
#[derive(Debug, Deserialize)]
pub struct Remote {
    /// The one-way delay of its links; `None`: it has no links.
    pub delay_ms: Option<u64>,
    /// The key of its bundles.
    pub key: String,
}

/// The file with the key of a remote node's bundles.
pub const BUNDLE_KEY: &str = "bundle.key";

/// The section `[remote]`.
pub fn remote_toml(delay_ms: Option<u64>) -> String {
    let delay = delay_ms.map(|ms| format!("delay_ms = {ms}\n")).unwrap_or_default();
    format!("\n[remote]\nkey_file = \"{BUNDLE_KEY}\"\n{delay}")
}

/// An existing node of the cluster.
#[derive(Debug, Deserialize)]
pub struct Peer {
    /// The node's id.
    pub node_id: u16,
    /// The node's region.
    pub region: String,
    /// The current address of the node's links (UDP).
    address: String,
    /// The host name of that address, if the node has one.
    name: Option<String>,
}

impl Peer {
    /// The address to put into the configuration.
    pub fn place(&self) -> &str {
        self.name.as_ref().unwrap_or(&self.address)
    }
}

impl Admitted {
    /// Parses the answer of the node at `from`.
    pub fn read(answer: &Value, from: &str) -> Result<Admitted, Error> {
        let strange = |error: String| {
            let text =
                format!("{from} sent an invalid join response ({error}); check that it runs a compatible version");
            Error::Asked(text)
        };
        let admitted = Admitted::deserialize(answer).map_err(|error| strange(error.to_string()))?;
        for peer in &admitted.peers {
            // The address will be written to a file, so make sure that it is one.
            peer.place().parse::<Address>().map_err(|error| strange(format!("address {:?}: {error}", peer.place())))?;
        }
        Ok(admitted)
    }

    /// Checks that the token belongs to this cluster, and that the certificate is for this node's key and name.
    pub fn check(&self, invitation: &Invitation, request: &SigningRequest, now_ms: u64) -> Result<(), Error> {
        let authority = Fingerprint::of_certificate(&self.authority)?;
        if !invitation.is_of(&authority) {
            return Err(Error::Asked(format!(
                "the server presented the CA {authority}, but the token is for {}...; it belongs to another \
                 cluster, or the connection was intercepted. Its response was ignored",
                invitation.authority()
            )));
        }
        let identity = Identity::from_pem(&self.certificate, &request.key_pem(), &self.authority)?;
        let name = NodeName::new(&self.region, self.node_id)?;
        if *identity.name() != name {
            return Err(Error::Asked(format!("the certificate is for {}, but this node is {name}", identity.name())));
        }
        identity.check(now_ms)?;
        Ok(())
    }

    /// The node's identity, as the node at `from` reported it.
    pub fn member<'a>(&'a self, from: &'a str) -> Member<'a> {
        let peer = |peer: &'a Peer| (peer.node_id, peer.region.as_str(), peer.place());
        Member {
            node_id: self.node_id,
            region: &self.region,
            cluster: &self.cluster,
            joined: true,
            from,
            peers: self.peers.iter().map(peer).collect(),
        }
    }

    /// The node's identity and the command that starts it, for people.
    pub fn text(&self, path: &Path, settings: &Settings) -> String {
        let mut text = format!("{} of cluster {}, in region {}\n", title(self.node_id), self.cluster, self.region);
        for peer in &self.peers {
            // Writing to a String cannot fail.
            let _ = writeln!(text, "  peer {} in {} at {}", peer.node_id, peer.region, peer.place());
        }
        text += &self.beside();
        text += &settings.endpoints();
        let path = path.display();
        let _ = write!(
            text,
            "The node's configuration, certificate and key are in {path}. Review node.toml, then start the \
             node as a service:\n\n    cp {path}/lightcone.service /etc/systemd/system/ && systemctl enable \
             --now lightcone\n\nor in the foreground:\n\n    lightcone server --config {path}/node.toml\n\
             "
        );
        if !self.tables_to_restore.is_empty() {
            let _ = write!(
                text,
                "\nThis cluster was restored from a backup, and no other region stores these tables: {}\n\
                 The node starts only once you have restored it:\n\n    lightcone restore --config \
                 {path}/node.toml --to-time TIME\n\nFor a one-time backup, pass --from BACKUP instead of --to-time.\n",
                self.tables_to_restore.join(", ")
            );
        }
        if self.remote.as_ref().is_some_and(|remote| remote.delay_ms.is_none()) {
            let region = &self.region;
            let _ = write!(
                text,
                "\nThe node serves clients once it has imported its first bundle. Write one in another region:\n\n    \
                 lightcone bundle export --for {region} --full --to DIR\n"
            );
        }
        text + &overlap_lost(&self.overlap_lost, &self.region)
    }

    /// The ids of the region's other nodes.
    fn neighbours(&self) -> Vec<u16> {
        self.peers.iter().filter(|peer| peer.region == self.region).map(|peer| peer.node_id).collect()
    }

    /// Tells the operator that the region exists already, and when the new node is of use.
    fn beside(&self) -> String {
        let nodes: Vec<String> = self.neighbours().iter().map(u16::to_string).collect();
        if nodes.is_empty() {
            return String::new();
        }
        format!(
            "Region {} already exists, so this node joins {} there. It first copies the region's records; \
             until then it refuses clients, and /health reports that.\n\
             ",
            self.region,
            nodes.join(", ")
        )
    }

    /// The same details for programs.
    pub fn json(&self, path: &Path, settings: &Settings) -> String {
        let config = path.join("node.toml").display().to_string();
        let said = json!({
            "node_id": self.node_id, "region": self.region, "cluster": self.cluster, "config": config,
            "neighbours": self.neighbours(), "overlap_lost": self.overlap_lost,
            "tables_to_restore": self.tables_to_restore, "console": settings.url(), "sql": settings.sql_address(),
        });
        format!("{said}\n")
    }
}
