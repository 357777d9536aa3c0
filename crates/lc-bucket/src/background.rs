//! The threads that talk to the bucket. They are separate from the node's, all of which may be waiting for its lock.

use std::num::NonZero;

use tokio::runtime::{Builder, Handle, Runtime};

use crate::Error;

/// The threads end when this is dropped.
pub(crate) struct Background {
    pub handle: Handle,
    runtime: Option<Runtime>,
}

impl Background {
    pub(crate) fn start() -> Result<Background, Error> {
        let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
        let mut builder = Builder::new_multi_thread();
        builder.worker_threads((cores / 2).clamp(2, 8)).max_blocking_threads(16).thread_name("bucket").enable_all();
        let runtime = builder.build().map_err(|error| Error::Refused(format!("cannot start threads: {error}")))?;
        Ok(Background { handle: runtime.handle().clone(), runtime: Some(runtime) })
    }

    /// Blocks until a task has ended. Unlike `block_on`, this may be called from a task of another runtime.
    pub(crate) fn wait<T: Send + 'static>(&self, task: impl Future<Output = T> + Send + 'static) -> T {
        let (sender, receiver) = std::sync::mpsc::sync_channel(1);
        self.handle.spawn(async move { sender.send(task.await).is_ok() });
        receiver.recv().expect("the runtime outlives the task, which does not panic")
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        // An ordinary drop would wait for the threads, which a task must not do.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
