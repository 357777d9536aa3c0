//! HTTP: raw bytes of a connection, through the server's own connection handling and routes, to the commands of a replica.
//! No request panics, hangs, or makes the server report an internal error.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use lc_db::Reply;
use lc_db::testing::{Replica, merging};
use lc_http::{BoxFuture, Call, Database, Done, InMemoryEndpoint, Inside, LinkEmulation, Problem, Receipt};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::runtime::{Builder, Runtime};

/// Bytes as a client sends them, before it closes its side.
///
/// # Panics
/// If the server answers 500, or does not end the connection.
pub fn run(data: &[u8]) {
    WORLD.with(|World { runtime, node, endpoint }| {
        *node.replica.lock().expect("no panic before") = furnished();
        let answer = runtime.block_on(async { tokio::time::timeout(TIMEOUT, converse(endpoint, data)).await });
        let answer = answer.expect("a connection whose client has closed comes to its end");
        let status = answer.strip_prefix(b"HTTP/1.1 ").and_then(|rest| rest.get(..3));
        assert_ne!(status, Some(b"500".as_slice()), "{}", answer.escape_ascii());
    });
}

async fn converse(endpoint: &InMemoryEndpoint, data: &[u8]) -> Vec<u8> {
    let (ours, theirs) = tokio::io::duplex(BUFFER_BYTES);
    let serving = endpoint.serve(theirs);
    let (mut from, mut to) = tokio::io::split(ours);
    let sending = async {
        // The server may close the connection before it has read everything.
        let _ = to.write_all(data).await;
        let _ = to.shutdown().await;
    };
    let mut answer = Vec::new();
    let (_, _, read) = tokio::join!(serving, sending, from.read_to_end(&mut answer));
    read.expect("a stream in memory can be read");
    answer
}

/// One replica behind the HTTP API, and no node: operators' actions are read and then refused.
struct Node {
    replica: Mutex<Replica>,
}

fn furnished() -> Replica {
    let mut replica = Replica::new(1).under(merging(&[("t", "siblings"), ("m", "max")]));
    for line in ["SET t:a 1", "HSET h f 1", "SADD s a", "ZADD z 1 a", "SET n 5"] {
        replica.run(line);
    }
    replica
}

impl Database for Node {
    fn call(&self, call: Call) -> BoxFuture<'_, Result<Done, lc_db::Error>> {
        Box::pin(async move {
            let words: Vec<&[u8]> = call.words.iter().map(Bytes::as_ref).collect();
            let reply: Reply = self.replica.lock().expect("no panic before").reply(&words);
            Ok(Done { reply, session: call.session, receipt: Receipt::default() })
        })
    }

    fn has_table(&self, name: &str) -> bool {
        matches!(name, "t" | "m")
    }
}

impl Inside for Node {
    fn health(&self) -> Result<(), String> {
        Ok(())
    }
    fn serves_reads(&self) -> Result<(), String> {
        Ok(())
    }
    fn status(&self) -> Value {
        json!({})
    }
    fn emulation_allowed(&self) -> bool {
        true
    }
    fn emulate(&self, link: &LinkEmulation) -> Result<(), Problem> {
        link.check().map_err(Problem::invalid)
    }
}

/// Made once: a router of all routes takes longer to make than most requests to answer.
struct World {
    /// Its time stands still while there is something to do, and jumps when there is nothing: a wait costs nothing.
    runtime: Runtime,
    node: Arc<Node>,
    endpoint: InMemoryEndpoint,
}

thread_local! {
    static WORLD: World = {
        let runtime = Builder::new_current_thread().enable_time().start_paused(true).build().expect("a runtime");
        let node = Arc::new(Node { replica: Mutex::new(Replica::new(1)) });
        let endpoint = InMemoryEndpoint::new(&lc_admin::API, node.clone(), Some(node.clone()), None);
        World { runtime, node, endpoint }
    };
}

/// Longer than every limit of the server.
const TIMEOUT: Duration = Duration::from_secs(600);
const BUFFER_BYTES: usize = 64 * 1024;
