//! Sessions without a client. They hold locks and run tasks for other nodes' transactions, and clean up after those.

use std::time::Duration;

use bytes::Bytes;
use lc_sql_txn::{Partition, Partitions, Served, Waiter};

use super::Session;
use crate::table;

impl Session {
    /// Does the work of this node's primaries that no client waits for, until the session is ended.
    pub fn maintain(mut self, interval: Duration, may_delete_maps: impl Fn() -> bool) {
        let process = self.state.process.clone();
        process.activity.lock().is_hidden = true;
        while process.check_interrupt().is_ok() {
            let has_more = if may_delete_maps() {
                self.txn.maintain()
            } else {
                self.txn.maintain_locks();
                false
            };
            self.end_moves(lc_sql_txn::LockWait::NoWait);
            process.park(if has_more { Duration::ZERO } else { interval });
            self.begin_request();
        }
    }

    /// Answers a coordinator's requests. `exchange` sends the last reply, if there is one, and waits for the next
    /// request. It returns `None` once the link is closed. Its second argument tells whether the session has locks.
    /// `has_request` tells whether the next request has arrived.
    pub fn participate(
        mut self,
        partition: Partition,
        has_request: &dyn Fn() -> bool,
        mut exchange: impl FnMut(Option<Bytes>, bool) -> Option<Bytes>,
    ) {
        // The coordinator's session has the same number, and stands for both.
        self.state.process.activity.lock().is_hidden = true;
        self.txn.set_home(partition);
        let mut reply = None;
        while let Some(request) = exchange(reply, self.txn.has_locks()) {
            self.begin_request();
            self.state.transaction_micros = self.state.statement_micros;
            reply = Some(match self.txn.serve(&request, has_request) {
                Served::Reply(reply) => reply,
                Served::Task(task) => {
                    let scope = self.txn.current_in(Partitions::NONE).and_then(|snapshot| self.scope_of(snapshot));
                    let result =
                        scope.and_then(|it| table::run_task(&mut it.context(&self.txn, &mut self.state), &task));
                    self.take_notices();
                    self.state.meter.accesses.take();
                    self.txn.finish_task(result)
                }
            });
        }
    }
}
