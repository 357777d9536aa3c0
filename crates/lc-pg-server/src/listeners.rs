//! Wakes the sessions that listen. One thread for each database with such sessions watches its queues of notifications, so
//! the sessions themselves sleep.

use std::collections::BTreeMap;
use std::io::{PipeReader, pipe};
use std::sync::{Arc, Weak};
use std::time::Duration;

use lc_pg::Wakeup;
use parking_lot::Mutex;

use crate::SqlServer;
use crate::sessions::{self, Client, Identity};
use crate::threads::{self, Origin};

const CHECK_EVERY: Duration = Duration::from_millis(5);

/// By the oid of the database.
#[derive(Default)]
pub(crate) struct Listeners(Mutex<BTreeMap<u32, Weak<Watch>>>);

/// The sessions of one database share it, and its thread ends with the last of them. It has a pipe whose other end the
/// thread closes at the next notification.
#[derive(Default)]
pub(crate) struct Watch(Mutex<Option<Arc<PipeReader>>>);

impl Watch {
    /// The watch of a session's database. It is started if there is none.
    pub fn of(server: &Arc<SqlServer>, Identity { database, oid, .. }: &Identity) -> Arc<Watch> {
        let mut all = server.listeners.0.lock();
        all.retain(|_, watch| watch.strong_count() > 0);
        all.get(oid).and_then(Weak::upgrade).unwrap_or_else(|| {
            let (watch, identity) = (Arc::default(), Identity::of_node(server, database.clone(), *oid));
            let own = Arc::downgrade(&watch);
            all.insert(*oid, own.clone());
            threads::spawn(server, Origin::Node, move |server| run(server, identity, &own));
            watch
        })
    }

    /// Without a thread, sessions find their notifications at the timeouts of their reads.
    pub fn next(&self) -> Wakeup {
        self.0.lock().clone().map_or(Wakeup::Never, Wakeup::Closed)
    }
}

fn run(server: &Arc<SqlServer>, identity: Identity, watch: &Weak<Watch>) {
    let own = watch.clone();
    let client = Client::Node(Box::new(move || own.strong_count() == 0));
    let Ok(session) = sessions::open(server, &Arc::new(identity), client) else { return };
    let mut _writer = None;
    session.watch_notifications(CHECK_EVERY, || {
        let (reader, writer) = pipe().ok().unzip();
        watch.upgrade().inspect(|watch| *watch.0.lock() = reader.map(Arc::new));
        _writer = writer;
    });
    watch.upgrade().inspect(|watch| *watch.0.lock() = None);
}
