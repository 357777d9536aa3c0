//! Keeps links and lease heartbeats alive while one long operation holds the member's lock. The rules are in [`lc_member::Heartbeats`].
//!
//! Every worker of the main runtime may be waiting for that lock, so the links have a runtime of their own. No task on it may wait for the lock.

use std::num::NonZero;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use lc_core::NodeId;
use lc_member::{Heartbeats, Pace};
use tokio::runtime::{Builder, Handle, Runtime};

use crate::Node;

/// The threads of the links. They end when this is dropped.
pub(crate) struct LinkRuntime {
    pub handle: Handle,
    runtime: Option<Runtime>,
}

impl LinkRuntime {
    pub(crate) fn start() -> LinkRuntime {
        let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
        let mut builder = Builder::new_multi_thread();
        builder.worker_threads((cores / 2).clamp(1, THREADS_MAX)).thread_name("links").enable_all();
        let runtime = builder.build().expect("a node that is starting can create threads and file descriptors");
        LinkRuntime { handle: runtime.handle().clone(), runtime: Some(runtime) }
    }
}

impl Drop for LinkRuntime {
    fn drop(&mut self) {
        // An ordinary drop would wait for the threads, which a task must not do.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// Takes the peers' heartbeats as soon as a link has read them.
pub(crate) struct Receiver {
    pub node: Weak<Node>,
    pub heartbeats: Heartbeats,
}

impl lc_net::Express for Receiver {
    fn take(&self, peer: u16, frame: &Bytes) -> bool {
        // During a drill the frame goes the usual way, and is dropped there.
        let node = self.node.upgrade().filter(|node| !node.drills.away.is_away());
        node.is_some_and(|node| self.heartbeats.receive(node.now(), NodeId(peer), frame))
    }
}

/// Sends heartbeats whenever the member is blocked, until the node stops.
pub(crate) async fn stand_in(node: Arc<Node>, heartbeats: Heartbeats) {
    while !node.is_stopping() {
        let mut frames = Vec::new();
        let interval = heartbeats.stand_in(node.now(), lc_script::take_progress(), &mut frames);
        node.send(frames);
        // After work has come, the interval is that of a resting member until its next tick.
        node.activity.sleep(node.now(), interval.min(Pace::Watchful.interval()), interval).await;
    }
}

/// One link uses one thread at a time, and a node has few links.
const THREADS_MAX: usize = 8;
