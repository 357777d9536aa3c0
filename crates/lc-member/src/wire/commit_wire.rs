//! The bytes of commit reports. Only nodes from [`lc_core::Level::CONSENSUS`] on know them.

use lc_core::{Dot, VersionVector};
use lc_db::Among;
use lc_policy::Copies;

use super::{FrameError, pairs, vector};

/// The copies that commit a write.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct CommitRule {
    /// How many regions or zones must have the write durably.
    pub copies: Copies,
    /// The regions that count.
    pub among: Among,
    /// Whether every holder of a read lease must have the write too.
    pub has_leases: bool,
    /// Whether every node that counts must have the write, whatever `copies` says.
    pub is_in_sync: bool,
}

/// A node's commit points, and its part in the read leases between it and the receiver.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct CommitReport {
    /// The catalogue's version of the last failover or change of placement that the sender knows.
    pub placement: u64,
    /// For each rule, the entries that the sender knows to be committed.
    pub points: Vec<(CommitRule, VersionVector)>,
    /// The receiver's last entry that the sender has applied.
    pub applied: Option<Dot>,
    /// Requests a read lease: the sender's process, and the send time by its own clock in ns.
    pub request: Option<(u64, u64)>,
    /// Grants a read lease.
    pub grant: Option<ReadGrant>,
}

/// A primary's grant of a read lease.
#[derive(Clone, PartialEq, Debug)]
pub struct ReadGrant {
    /// The request that it answers.
    pub request: (u64, u64),
    /// The primary's entries that the holder must have applied.
    pub after: VersionVector,
    /// The version of the primary's catalogue, which the holder must have too.
    pub version: u64,
}

pub(super) fn of(report: &CommitReport) -> CommitMessage {
    let point = |(rule, committed): &(CommitRule, VersionVector)| PointMessage {
        copies: rule.copies.count() as u32,
        in_zones: matches!(rule.copies, Copies::Zones(_)),
        among: rule.among.as_deref().unwrap_or_default().to_vec(),
        has_leases: rule.has_leases,
        is_in_sync: rule.is_in_sync,
        committed: pairs(committed),
    };
    let lease = |(process, sent_ns)| LeaseMessage { process, sent_ns, ..LeaseMessage::default() };
    let grant =
        |grant: &ReadGrant| LeaseMessage { after: pairs(&grant.after), version: grant.version, ..lease(grant.request) };
    CommitMessage {
        placement: report.placement,
        points: report.points.iter().map(point).collect(),
        applied: report.applied.map_or_else(Vec::new, |dot| vec![dot.replica.0.into(), dot.seq]),
        request: report.request.map(lease),
        grant: report.grant.as_ref().map(grant),
    }
}

pub(super) fn decoded(message: CommitMessage) -> Result<CommitReport, FrameError> {
    let point = |point: PointMessage| {
        let copies = if point.in_zones { Copies::Zones } else { Copies::Regions }(point.copies as usize);
        let among = (!point.among.is_empty()).then(|| point.among.into());
        Ok((
            CommitRule { copies, among, has_leases: point.has_leases, is_in_sync: point.is_in_sync },
            vector(&point.committed)?,
        ))
    };
    let grant = |grant: LeaseMessage| {
        let request = (grant.process, grant.sent_ns);
        vector(&grant.after).map(|after| ReadGrant { request, after, version: grant.version })
    };
    Ok(CommitReport {
        placement: message.placement,
        points: message.points.into_iter().map(point).collect::<Result<_, FrameError>>()?,
        applied: vector(&message.applied)?.iter().next().map(|(replica, seq)| Dot::new(replica, seq)),
        request: message.request.map(|request| (request.process, request.sent_ns)),
        grant: message.grant.map(grant).transpose()?,
    })
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct CommitMessage {
    #[prost(uint64, tag = "1")]
    placement: u64,
    #[prost(message, repeated, tag = "2")]
    points: Vec<PointMessage>,
    /// A replica and a sequence number, or nothing.
    #[prost(uint64, repeated, tag = "3")]
    applied: Vec<u64>,
    #[prost(message, optional, tag = "4")]
    request: Option<LeaseMessage>,
    #[prost(message, optional, tag = "5")]
    grant: Option<LeaseMessage>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct PointMessage {
    #[prost(uint32, tag = "1")]
    copies: u32,
    #[prost(bool, tag = "2")]
    in_zones: bool,
    /// Empty: all regions.
    #[prost(string, repeated, tag = "3")]
    among: Vec<String>,
    #[prost(bool, tag = "4")]
    has_leases: bool,
    #[prost(uint64, repeated, tag = "5")]
    committed: Vec<u64>,
    #[prost(bool, tag = "6")]
    is_in_sync: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
struct LeaseMessage {
    #[prost(fixed64, tag = "1")]
    process: u64,
    #[prost(uint64, tag = "2")]
    sent_ns: u64,
    /// Only in a grant, like the next field.
    #[prost(uint64, repeated, tag = "3")]
    after: Vec<u64>,
    #[prost(uint64, tag = "4")]
    version: u64,
}

#[cfg(test)]
mod tests {
    use lc_core::{Dot, ReplicaId, VersionVector};
    use lc_policy::Copies;

    use super::super::{Frame, decode, encode_commit};
    use super::{CommitReport, CommitRule, ReadGrant};

    #[test]
    fn a_report_is_read_as_it_was_written() {
        let vector: VersionVector = [(ReplicaId(1), 7), (ReplicaId(3), 1 << 41)].into_iter().collect();
        let among = Some(["oslo".to_owned(), "rome".to_owned()].into());
        let report = CommitReport {
            placement: 9,
            points: vec![
                (CommitRule { copies: Copies::Regions(2), among, has_leases: true, is_in_sync: false }, vector.clone()),
                (
                    CommitRule { copies: Copies::Zones(3), among: None, has_leases: false, is_in_sync: true },
                    VersionVector::new(),
                ),
            ],
            applied: Some(Dot::new(ReplicaId(2), 5)),
            request: Some((1 << 60, 4)),
            grant: Some(ReadGrant { request: (3, 8), after: vector, version: 11 }),
        };
        for report in [report, CommitReport::default()] {
            assert!(matches!(decode(encode_commit(&report)), Ok(Frame::Commit(read)) if read == report));
        }
    }
}
