//! The delays of links to distant peers. The timers of such a link grow with its delay.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::RwLock;

use crate::link::Limits;

/// The one-way delay of each distant peer. Other peers have none.
#[derive(Default)]
pub(crate) struct Delays(RwLock<HashMap<u16, Duration>>);

impl Delays {
    pub(crate) fn set(&self, delays: HashMap<u16, Duration>) {
        *self.0.write() = delays;
    }

    pub(crate) fn of(&self, peer: u16) -> Duration {
        self.0.read().get(&peer).copied().unwrap_or_default()
    }

    /// The delay to allow for a connection whose peer is not known yet.
    pub(crate) fn longest(&self) -> Duration {
        self.0.read().values().copied().max().unwrap_or_default()
    }
}

impl Limits {
    /// The limits of a link with this one-way delay. Each timeout gets three more round trips, so one packet may be lost.
    pub(crate) fn delayed(&self, delay: Duration) -> Limits {
        let (idle_timeout, dial_timeout) = (self.idle_timeout + delay * 6, self.dial_timeout + delay * 6);
        Limits { idle_timeout, dial_timeout, ..self.clone() }
    }
}
