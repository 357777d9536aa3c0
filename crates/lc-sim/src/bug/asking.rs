//! Mistakes in the questions that a client asks of its member, and in the answers that it hears.

use std::time::Duration;

use lc_core::VersionVector;
use lc_db::{AckRequirement, ReadRequirement};
use lc_member::{Member, Settled};
use lc_policy::Copies;

use super::Bug;
use crate::cluster::client::Mistake;

impl Mistake for Option<Bug> {
    fn require(&self, mut requirement: ReadRequirement, member: &Member, now: Duration) -> ReadRequirement {
        match self {
            Some(Bug::UnknownStalenessIsZero) if member.staleness(now).is_none() => requirement.fresh_ms = None,
            Some(Bug::QuorumOneShort) => {
                requirement.quorum = requirement.quorum.map(|regions| regions - 1).filter(|&regions| regions > 1);
            }
            _ => {}
        }
        requirement
    }

    fn ack_requirement(&self, mut ack_requirement: AckRequirement) -> AckRequirement {
        ack_requirement.copies = match (ack_requirement.copies, self) {
            (Copies::Regions(count), Some(Bug::HoldReleasedEarly)) => Copies::Regions(count - 1),
            (Copies::Zones(count), Some(Bug::HoldReleasedEarly)) => Copies::Zones(count - 1),
            (Copies::Zones(count), Some(Bug::ZoneElsewhereCounts)) => Copies::Regions(count),
            (copies, _) => copies,
        };
        ack_requirement
    }

    fn settled(&self, settled: Settled) -> Settled {
        match settled {
            Settled::Merged(_, delivered) if *self == Some(Bug::MergedRecordsIgnored) => Settled::Here(delivered),
            settled => settled,
        }
    }

    fn seen(&self, seen: VersionVector) -> VersionVector {
        if *self == Some(Bug::SeenForgotten) { VersionVector::new() } else { seen }
    }

    fn resumed(&self, seen: VersionVector) -> VersionVector {
        if *self == Some(Bug::SessionForgottenAtMove) { VersionVector::new() } else { seen }
    }
}
