//! Starts the node's tasks. Tokio compiles its task machinery again for each type of future or closure, so these
//! functions box the work first.

use std::pin::Pin;
use std::sync::Arc;

use tokio::task::JoinHandle;

use crate::Node;

/// Like [`tokio::spawn`].
pub(crate) fn spawn<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(boxed(work))
}

/// Starts work that is dropped when the node stops, as a crash would end it.
pub(crate) fn spawn_until_stop<T>(node: &Arc<Node>, work: impl Future<Output = T> + Send + 'static) {
    spawn(until_stop(node.clone(), boxed(async { drop(work.await) })));
}

async fn until_stop(node: Arc<Node>, work: Pin<Box<dyn Future<Output = ()> + Send>>) {
    let stopped = node.stop_signal.notified();
    if !node.is_stopping() {
        tokio::select! {
            biased;
            () = stopped => {}
            () = work => {}
        }
    }
}

/// Like [`tokio::task::spawn_blocking`].
pub(crate) fn spawn_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> JoinHandle<T> {
    tokio::task::spawn_blocking(Box::new(work) as Box<dyn FnOnce() -> T + Send>)
}

/// For a task of another runtime or of a set.
pub(crate) fn boxed<T>(work: impl Future<Output = T> + Send + 'static) -> Pin<Box<dyn Future<Output = T> + Send>> {
    Box::pin(work)
}
