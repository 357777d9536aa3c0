//! A data directory that is older than what its node had acknowledged must not use a dot twice. The node learns from its peers' vectors that its data is
//! old, and goes on as another replica.

use lc_core::{Dot, Level, NodeId, ReplicaId};

use super::ack_waiters::AckWaiters;
use super::{Member, Settled};
use crate::{Error, Identity};

impl Member {
    /// How often the node's data was reinitialized.
    pub fn incarnation(&self) -> u16 {
        self.identity.incarnation
    }

    /// Notes in the data directory that its records may need this level, so that no release opens it that does not read them. To be called before
    /// anything is written that does.
    ///
    /// # Errors
    /// It could not be made durable.
    pub fn raise_level(&mut self, level: Level) -> Result<(), Error> {
        if level > self.identity.level {
            let identity = Identity { level, ..self.identity.clone() };
            identity.write(self.disk.as_ref())?;
            self.identity = identity;
        }
        Ok(())
    }

    /// Peers in reach, and whether each of them has writes of this node that are missing here.
    pub fn own_writes_elsewhere(&self) -> Vec<(NodeId, bool)> {
        let applied = self.replicator.applied();
        // Writes of an earlier incarnation may still be on their way here. A later incarnation has none before this node begins it.
        let is_news = |(replica, seq): (ReplicaId, u64)| {
            replica.node() == self.settings.node && replica >= self.me && seq > applied.get(replica)
        };
        let told = self.replicator.peers().filter(|(_, peer)| peer.up);
        told.map(|(node, peer)| (node, peer.have.iter().any(is_news))).collect()
    }

    /// Executes writes as this incarnation from now on, if it is a later one; writes of the earlier one come from peers, like any replica's.
    /// A member that had refused writes because its data was too old takes them again.
    ///
    /// # Errors
    /// The new identity could not be made durable; the member goes on as it was.
    pub fn begin_incarnation(&mut self, incarnation: u16) -> Result<(), Error> {
        if incarnation <= self.identity.incarnation {
            return Ok(());
        }
        let mut identity = self.identity.clone();
        identity.begin_incarnation(self.disk.as_ref(), incarnation)?;
        // Acknowledgements of the earlier incarnation's writes cannot be told apart any more, because dots are compared by sequence alone.
        for (ticket, dot) in std::mem::take(&mut self.exchange.ack_waiters).into_tickets() {
            let error = lc_db::Error::Unavailable(format!(
                "the node was reinitialized while write {dot} waited for acknowledgements; the number of regions that \
                    have the write is unknown"
            ));
            self.exchange.requests.settle(ticket, Settled::Failed(error));
        }
        self.identity = identity;
        self.me = ReplicaId::new(self.settings.node, incarnation);
        self.write_path.last_seq = self.replicator.applied().get(self.me);
        self.write_path.next_seq = self.write_path.last_seq + 1;
        self.replicator.begin_incarnation(self.me);
        // A restored or copied directory can meet a peer before it learns that the operator has reinitialized it.
        self.counters.alarms -= u64::from(self.health.forget_stale_data());
        Ok(())
    }
}

impl AckWaiters {
    fn into_tickets(self) -> Vec<(super::Ticket, Dot)> {
        self.by_need.into_values().flatten().map(|hold| (hold.ticket, hold.dot)).collect()
    }
}
