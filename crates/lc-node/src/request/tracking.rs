//! Starts and stops `CLIENT TRACKING`. The member reports changes only while some client tracks keys.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use lc_db::{Error, Tracker, TrackingOptions};
use lc_member::Member;

use crate::Node;
use crate::shards::invalidations;

/// The node's tracker.
#[derive(Default)]
pub(crate) struct Tracking {
    pub tracker: Arc<Tracker>,
    /// Whether the member has the tracker, so that closing a connection usually takes no lock.
    is_used: AtomicBool,
}

impl Node {
    pub(crate) fn add_tracking_client(&self, id: u64, options: &TrackingOptions) -> Result<(), Error> {
        if options.all_shards {
            invalidations::check_offered(self)?;
        }
        let tracker = &self.tracking.tracker;
        let mut member = self.member.write();
        // Set before the target is looked up, so that a target that disconnects now tells the tracker.
        self.tracking.is_used.store(true, Ordering::SeqCst);
        let queue = |id| self.clients.of(id).map(|client| client.invalidations.clone());
        let (own, target) = queue(id)
            .zip(queue(options.redirect.unwrap_or(id)))
            .ok_or(Error::caller("The client ID you want redirect to does not exist"))?;
        tracker.start(id, options, own, target);
        if member.tracker().is_none() {
            member.set_tracker(self.wall_ms(), Some(tracker.clone()));
        }
        drop(member);
        invalidations::subscribe_to_all(self);
        Ok(())
    }

    /// `remove` is [`Tracker::stop`] or [`Tracker::disconnected`].
    pub(crate) fn remove_tracking_client(&self, id: u64, remove: fn(&Tracker, u64)) {
        if !self.tracking.is_used.load(Ordering::SeqCst) {
            return;
        }
        remove(&self.tracking.tracker, id);
        if self.tracking.tracker.client_count() > 0 {
            return;
        }
        let mut member = self.member.write();
        if self.tracking.tracker.client_count() == 0 {
            member.set_tracker(0, None);
            self.tracking.is_used.store(false, Ordering::SeqCst);
        }
    }
}

/// Runs a client's write, so that a client with `NOLOOP` gets no invalidation for it.
pub(crate) fn as_writer<T>(member: &mut Member, client: u64, write: impl FnOnce(&mut Member) -> T) -> T {
    member.tracker().inspect(|tracker| tracker.set_writer(Some(client)));
    let outcome = write(member);
    member.tracker().inspect(|tracker| tracker.set_writer(None));
    outcome
}
