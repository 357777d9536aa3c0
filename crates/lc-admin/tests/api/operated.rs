//! A real node of one region, for operators' actions. It cannot reach another region, so what needs one is refused.

use std::net::{SocketAddr, UdpSocket};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use lc_db::{Bounds, Notices};
use lc_net::{Authority, NodeName, SigningRequest};
use lc_node::{Config, LinkConfig, Queues};
use serde_json::{Value, json};
use tempfile::TempDir;

/// A node with its data directory, which lasts as long.
pub struct Operated {
    pub node: Arc<lc_node::Node>,
    _directory: TempDir,
}

impl Operated {
    /// Starts node 1 of cluster `shop`, in region `oslo`, with a table `users`.
    pub async fn start() -> Operated {
        let directory = tempfile::tempdir().expect("a directory");
        let node = lc_node::Node::start(config(directory.path())).await.expect("a node");
        while node.new_session(false).await.is_err() {
            // The first node founds its cluster right after its start.
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        node.create_table(&json!({ "name": "users" }), false).await.expect("declared");
        Operated { node, _directory: directory }
    }

    /// Admits node 2, in region `kyiv`. It never starts.
    pub async fn admit(&self) {
        let invitation = self.node.invite(&json!({ "region": "kyiv" })).await.expect("invited");
        self.node.join(&newcomer(&invitation["token"])).await.expect("admitted");
    }
}

/// The request of a node that joins with this token.
pub fn newcomer(token: &Value) -> Value {
    let (request, address) = (SigningRequest::generate().expect("a key"), free_address());
    let instance = format!("{:x}", address.port());
    json!({ "token": token, "csr": request.request_pem(), "link_address": address, "instance": instance })
}

/// An address for links on this machine that nobody uses.
fn free_address() -> SocketAddr {
    UdpSocket::bind("127.0.0.1:0").and_then(|socket| socket.local_addr()).expect("a free port")
}

fn config(directory: &Path) -> Config {
    let file = |name: &str| directory.join(name);
    let authority = Authority::generate("shop").expect("an authority");
    authority.write(&file("ca.pem"), &file("ca.key")).expect("written");
    let issued = authority.issue(&NodeName::new("oslo", 1).expect("a name")).expect("a certificate");
    issued.write(&file("node.pem"), &file("node.key")).expect("written");
    Config {
        node_id: 1,
        region: "oslo".to_owned(),
        cluster: "shop".to_owned(),
        data_dir: file("data"),
        link: LinkConfig {
            listen: free_address(),
            advertise: None,
            certificate_file: file("node.pem"),
            key_file: file("node.key"),
            authority_file: file("ca.pem"),
            coalesce_us: 0,
            queue_bytes_max: 16 << 20,
            unread_bytes_max: 1 << 20,
        },
        peers: Vec::new(),
        memory_there_is_bytes: None,
        memory_bytes: 256 << 20,
        table_files_max: 64,
        cache_bytes: 1 << 20,
        dirty_bytes_max: 1 << 20,
        journal_segment_bytes: 1 << 20,
        disk_reserve_bytes: 0,
        journal_truncate: true,
        journal_retain_bytes: 1 << 20,
        journal_retain_s: 60,
        changes_retain_s: 60,
        script_time: std::time::Duration::from_secs(5),
        recount_rows_per_second: 0,
        catch_up_bytes_per_second: 0,
        queues: Queues {
            journal_pending_bytes_max: 16 << 20,
            journal_wait: Duration::from_secs(5),
            journal_tail_bytes: 1 << 20,
            inbox_bytes_max: 16 << 20,
        },
        bounds: Bounds::default(),
        shown: Vec::new(),
        client_buffers_bytes_max: 16 << 20,
        clients_max: 100,
        shard: lc_node::ShardConfig::default(),
        cluster_enabled: false,
        notices: Notices::default(),
        password: None,
        requires_client_certificate: false,
        max_offset_ms: 60_000,
        traces: None,
        emulation: false,
        shapes: Vec::new(),
        authority_key_file: Some(file("ca.key")),
        latitude: None,
        longitude: None,
        jurisdictions: Vec::new(),
        key_tables: lc_policy::Keys::ActiveActive,
        zone: String::new(),
        joined: false,
        only_copy: false,
        gives_up_lost_writes: false,
        remote: None,
        has_archive: false,
        bucket: None,
        keys: None,
    }
}
