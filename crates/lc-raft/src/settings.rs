//! The settings of a group's member.

use std::sync::Arc;

use lc_env::{Random, RealRandom};
use openraft::{Config, SnapshotPolicy, StepDownPolicy};

use crate::{DiskWork, Error};

/// Times and bounds. The defaults suit round trips of up to 300 ms.
#[derive(Clone)]
pub struct Settings {
    /// The id of this member, never 0.
    pub me: u16,
    /// The number of the group, for nodes that are in several: members ignore frames of other groups.
    pub group: u64,
    /// Interval between heartbeats of an idle leader. Must be longer than the largest round trip: openraft forgets a heartbeat after this time, and a
    /// leader whose heartbeats are never answered in time holds no lease while idle. New entries are sent without waiting for a heartbeat.
    pub heartbeat_ms: u64,
    /// A member calls an election when it has not heard a leader for `election_ms_max` (the leader's lease) and then for a random time between the
    /// two bounds. Two members that do so within a round trip split the votes and try again, so the bounds should be several round trips apart.
    /// `election_ms_min` is also the time limit for a vote.
    pub election_ms_min: u64,
    /// See `election_ms_min`.
    pub election_ms_max: u64,
    /// Time limit for a proposal or a read barrier, including forwarding and waiting for a leader.
    pub propose_timeout_ms: u64,
    /// Time limit for a change of members, including the newcomer's catching up.
    pub member_timeout_ms: u64,
    /// An append or a vote counts as lost after this time without an answer, and a forwarded read after twice that.
    /// Must be longer than a round trip and a sync.
    pub answer_timeout_ms: u64,
    /// Time limit for sending a snapshot.
    pub snapshot_timeout_ms: u64,
    /// A snapshot is made after this many entries ...
    pub snapshot_after_entries: u64,
    /// ... or this many bytes of entries.
    pub snapshot_after_bytes: u64,
    /// Entries that are kept although a snapshot contains them, for followers that are slightly behind.
    pub keep_entries: u64,
    /// Largest command.
    pub command_bytes_max: usize,
    /// Largest snapshot of the machine; a larger one is not made. At most 8 MiB, so that it fits a frame.
    pub snapshot_bytes_max: usize,
    /// The leader refuses proposals while its log is larger: something keeps snapshots from being made.
    pub log_bytes_max: u64,
    /// Bound for this node's proposals in progress, in bytes, with 512 added for each.
    pub proposals_bytes_max: usize,
    /// Bound for peers' requests in progress, counted likewise; requests beyond it are dropped as if lost.
    pub inbound_bytes_max: usize,
    /// Size of a segment of the log's journal.
    pub segment_bytes: u64,
    /// Seeds election timeouts and the ids of requests.
    pub random: Arc<dyn Random>,
    /// The thread that waits for the disk.
    pub disk_work: DiskWork,
    /// A member that starts without files does not stand for election before [`Group::stand`](crate::Group::stand) or
    /// [`Group::bootstrap`](crate::Group::bootstrap) is called. Set this where a member may come back without its disk: while the log is sent to it, it sees
    /// former members, and where it was once the only one, it would elect itself.
    pub newcomers_wait: bool,
}

impl Settings {
    /// The defaults for member `me`.
    pub fn new(me: u16) -> Settings {
        Settings {
            me,
            group: 0,
            heartbeat_ms: 400,
            election_ms_min: 600,
            election_ms_max: 1000,
            propose_timeout_ms: 5000,
            member_timeout_ms: 60_000,
            answer_timeout_ms: 1000,
            snapshot_timeout_ms: 60_000,
            snapshot_after_entries: 1000,
            snapshot_after_bytes: 8 << 20,
            keep_entries: 200,
            command_bytes_max: 1 << 20,
            snapshot_bytes_max: SNAPSHOT_BYTES_MAX,
            log_bytes_max: 128 << 20,
            proposals_bytes_max: 32 << 20,
            inbound_bytes_max: 64 << 20,
            segment_bytes: 4 << 20,
            random: Arc::new(RealRandom),
            disk_work: DiskWork::Blocking,
            newcomers_wait: false,
        }
    }

    /// The settings of openraft.
    pub(crate) fn config(&self) -> Result<Config, Error> {
        self.check()?;
        let config = Config {
            cluster_name: "lightcone".to_owned(),
            heartbeat_interval: self.heartbeat_ms,
            election_timeout_min: self.election_ms_min,
            election_timeout_max: self.election_ms_max,
            install_snapshot_timeout: self.snapshot_timeout_ms,
            max_payload_entries: ENTRIES_PER_APPEND,
            replication_lag_threshold: self.snapshot_after_entries,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(self.snapshot_after_entries),
            max_in_snapshot_log_to_keep: self.keep_entries,
            // Long enough for the followers to learn that the change is committed.
            removed_leader_step_down: StepDownPolicy::After(self.heartbeat_ms),
            // A member that was cut off must not force an election on a healthy group when it returns.
            enable_pre_vote: Some(true),
            // A leader sends entries before they are durable here. If it lost them in a crash and continued to lead in the same term, it would
            // write other entries in their
            // place: two different entries with the same term and index.
            enable_leader_restore: Some(false),
            // A learner may return with an empty disk. By default that is a panic on the leader.
            allow_log_reversion: Some(true),
            backoff: Some("50ms 100ms ...1s".to_owned()),
            ..Config::default()
        };
        config.validate().map_err(|error| Error::Settings { why: error.to_string() })
    }

    fn check(&self) -> Result<(), Error> {
        let wrong = [
            (self.me == 0, "member 0 does not exist"),
            (self.heartbeat_ms == 0, "heartbeat_ms is 0"),
            (self.snapshot_after_entries == 0, "snapshot_after_entries is 0"),
            (self.command_bytes_max > COMMAND_BYTES_LIMIT, "command_bytes_max is above 8 MiB"),
            (self.snapshot_bytes_max > SNAPSHOT_BYTES_MAX, "snapshot_bytes_max is above 8 MiB"),
            (
                self.inbound_bytes_max < INBOUND_BYTES_MIN,
                "inbound_bytes_max is below 16 MiB, less than the largest frame",
            ),
            (
                self.proposals_bytes_max < 2 * self.command_bytes_max,
                "proposals_bytes_max is below two of the largest commands",
            ),
        ];
        match wrong.iter().find(|(is_wrong, _)| *is_wrong) {
            Some((_, why)) => Err(Error::Settings { why: (*why).to_owned() }),
            None => Ok(()),
        }
    }
}

/// A snapshot is sent in one frame, and links carry frames of up to 12 MiB.
pub(crate) const SNAPSHOT_BYTES_MAX: usize = 8 << 20;
/// A command must fit in one frame and in one record of the journal, each of up to 12 MiB.
const COMMAND_BYTES_LIMIT: usize = 8 << 20;
const INBOUND_BYTES_MIN: usize = 16 << 20;
/// Entries per append; the log's reader bounds their bytes.
const ENTRIES_PER_APPEND: u64 = 512;

#[cfg(test)]
mod tests {
    use super::Settings;

    #[test]
    fn the_defaults_are_in_order_and_contradictions_are_refused() {
        assert!(Settings::new(1).config().is_ok());
        assert!(Settings::new(0).config().is_err());
        let silent = Settings { heartbeat_ms: 3000, ..Settings::new(1) };
        assert!(silent.config().is_err(), "an election would come before the first heartbeat");
    }
}
