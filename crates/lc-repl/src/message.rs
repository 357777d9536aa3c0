//! The messages between replicas.

use std::sync::Arc;

use bytes::Bytes;
use lc_core::{Hlc, ReplicaId, VersionVector};

use crate::{HeartbeatTimes, Known, Watermark};

/// The digest of the rows that both sides of a link may have, as the speaker has them.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Shared {
    /// The version vector of the speaker's applied entries.
    pub at: VersionVector,
    /// The digest of those rows.
    pub digest: u128,
    /// The catalogue's version that defines which rows both sides may have. Only digests of equal versions compare.
    pub placement: u64,
}

/// The entries in the speaker's journal, and whether it wants entries from other journals.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct JournalState {
    /// For each origin, the last sequence that the journal has dropped. A peer that lacks earlier entries needs records
    /// instead.
    pub begins_after: VersionVector,
    /// The speaker is receiving everything as records; entries would only be sent twice.
    pub paused: bool,
    /// The speaker refuses writes because its disk is nearly full, stalled or broken.
    pub is_read_only: bool,
}

/// A message between two replicas. Any of them may be lost, doubled or late.
#[expect(clippy::large_enum_variant, reason = "nearly all messages are of the largest kind, and none is kept")]
#[derive(Clone, PartialEq, Debug)]
pub enum Message {
    /// First on every connection: the speaker's replica and version vector.
    Hello {
        /// The speaker.
        replica: ReplicaId,
        /// The version vector of the speaker's durable entries.
        durable: VersionVector,
        /// The placement version that the speaker follows. It lacks the parts of these entries that this version
        /// withholds from its region.
        placement: u64,
        /// `None`: the speaker's release cannot send records by ranges.
        journal: Option<JournalState>,
    },
    /// Encoded entries of one origin, ascending without holes.
    Entries {
        /// Shared, because the same batch often goes to every peer.
        entries: Arc<[Bytes]>,
        /// A client waits until the receiver has reported these entries as durable.
        urgent: bool,
    },
    /// The speaker's version vector; sent when it changes and as a heartbeat.
    Have {
        /// The speaker's replica. A late message of an earlier connection is as good as any other.
        replica: ReplicaId,
        /// The version vector of the speaker's durable entries.
        durable: VersionVector,
        /// The placement version that the speaker follows. It lacks the parts of these entries that this version
        /// withholds from its region.
        placement: u64,
        /// The state of the speaker's journal; in heartbeats.
        journal: Option<JournalState>,
        /// The speaker's applied entries, with the digest of its rows; in heartbeats.
        applied: Option<Shared>,
        /// The speaker's clock.
        hlc: Hlc,
        /// The time at which the message was made, in a form that the receiver can use.
        heartbeat: HeartbeatTimes,
        /// The speaker's freshness claims about other origins; in heartbeats.
        known: Vec<Known>,
        /// Up to which moment keys have ended for the speaker, and the same as it has heard it from others; in
        /// heartbeats. Empty: the speaker's release does not report this.
        watermarks: Vec<Watermark>,
    },
    /// Asks for an origin's entries, because they do not reach the speaker. The request holds for a while, so it is
    /// repeated.
    Want {
        /// The replica that committed the entries.
        origin: ReplicaId,
        /// The sequence number before the first wanted entry.
        after: u64,
    },
    /// The speaker dropped entries of a stream for lack of capacity, and can take them now.
    Resend {
        /// The replica that wrote the entries.
        origin: ReplicaId,
        /// The speaker's last applied entry of that origin, which may not be durable yet.
        after: u64,
    },
}
