//! Keeps the sockets polled while one thread of the runtime is busy.
//!
//! Only one of tokio's idle threads waits on the sockets, and it runs the task that it was woken for itself. Until that
//! task yields, the other threads sleep and no socket is read. Any new task wakes one of them, which then takes over the
//! sockets. Tokio's own remedy, `enable_eager_driver_handoff`, is unstable, and wakes a second thread for every request.

use std::sync::mpsc::{SyncSender, sync_channel};

use tokio::runtime::Handle;

use crate::request::turn::TURN_MAX;

/// Its thread ends when this is dropped.
pub(crate) struct Watchdog(SyncSender<()>);

impl Watchdog {
    pub(crate) fn start(runtime: Handle) -> Watchdog {
        let (sender, armed) = sync_channel(1);
        drop(lc_env::spawn_thread("watchdog", move || {
            for () in armed {
                lc_env::pause(TURN_MAX);
                drop(runtime.spawn(async {}));
            }
        }));
        Watchdog(sender)
    }

    /// Call before work whose duration a client determines. Another thread polls the sockets within two turns.
    pub(crate) fn arm(&self) {
        // If the channel is full, the watchdog is armed already.
        let _ = self.0.try_send(());
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::Watchdog;

    #[test]
    fn a_task_that_does_not_yield_holds_up_no_other() {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
        let (watchdog, (sender, receiver)) = (Watchdog::start(runtime.handle().clone()), super::sync_channel(1));
        let busy = runtime.spawn(async move {
            let timer = tokio::spawn(async move {
                tokio::time::sleep(Duration::from_millis(400)).await;
                sender.send(())
            });
            // Both threads fall asleep. The one that polls timers and sockets continues here.
            tokio::time::sleep(Duration::from_millis(100)).await;
            watchdog.arm();
            (receiver.recv_timeout(Duration::from_secs(20)), timer).0
        });
        assert_eq!(runtime.block_on(busy).unwrap(), Ok(()));
    }
}
