//! The leader's choice of the members that vote.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use openraft::type_config::TypeConfigExt;
use openraft::{ChangeMembers, RaftMetrics};

use super::{Group, Member, leader_requests};
use crate::Error;
use crate::frame::Verdict;
use crate::type_config::Types;

impl Group {
    /// Lets a node receive the log without a vote. Only the leader can do this. Has no effect on a member.
    ///
    /// # Errors
    /// [`Error::NoLeader`] if this member does not lead, otherwise as [`Group::propose`].
    pub async fn add_learner(&self, node: u16) -> Result<(), Error> {
        self.in_time(self.member.learn(node)).await
    }

    /// Makes exactly these members the voters; the others learn. Only the leader can do this.
    ///
    /// The change uses joint consensus: until it is committed, it needs a majority of the present voters and one of the new voters. So it never needs more
    /// members than the larger of the two groups does by itself.
    ///
    /// # Errors
    /// [`Error::NoLeader`] if this member does not lead, [`Error::Refused`] if one of `voters` is no member, otherwise as [`Group::propose`].
    pub async fn set_voters(&self, voters: BTreeSet<u16>) -> Result<(), Error> {
        self.in_time(self.member.elect(voters)).await
    }

    async fn in_time(&self, change: impl Future<Output = Result<Verdict, Error>> + Send) -> Result<(), Error> {
        let timeout_ms = self.member.settings.propose_timeout_ms;
        let verdict =
            Types::timeout(Duration::from_millis(timeout_ms), change).await.unwrap_or(Ok(Verdict::Unknown))?;
        verdict.outcome(timeout_ms).map(drop)
    }
}

impl Member {
    async fn learn(&self, node: u16) -> Result<Verdict, Error> {
        match self.core.add_learner(node, (), false).await {
            Ok(_) => Ok(leader_requests::done()),
            Err(error) => self.not_written(error),
        }
    }

    async fn elect(&self, voters: BTreeSet<u16>) -> Result<Verdict, Error> {
        match self.core.change_membership(ChangeMembers::ReplaceAllVoters(voters), true).await {
            Ok(_) => Ok(leader_requests::done()),
            Err(error) => self.not_written(error),
        }
    }
}

/// The members that follow this leader, and the age of the last message that each has confirmed. Members that lack more than `lag_max` entries are left out.
pub(super) fn heard(metrics: &RaftMetrics<Types>, lag_max: u64) -> BTreeMap<u16, Duration> {
    let (now, last) = (Types::now(), metrics.last_log_index.unwrap_or(0));
    let has = |node: &u16| metrics.replication.as_ref()?.get(node)?.as_ref().map(|has| has.index);
    let follows = |node: &u16| has(node).is_some_and(|has| last.saturating_sub(has) <= lag_max);
    let confirmed = metrics.heartbeat.iter().flatten().filter(|(node, _)| follows(node));
    let age = |sent| openraft::Instant::saturating_duration_since(&now, sent);
    confirmed.filter_map(|(node, sent)| Some((*node, age(*sent.as_deref()?)))).collect()
}
