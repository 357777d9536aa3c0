//! Invitations, and admitting nodes by them.

use std::collections::BTreeSet;

use lc_core::{Level, NodeId, Numbering};

use super::membership::check_claim;
use super::{Catalogue, Done};
use crate::{Command, Coordinates, Invitation, NodeClaim, Outcome, Refused, Remote, TokenHash, Used, limits, names};

/// A node that presents an invitation's token.
pub(super) struct Newcomer<'a> {
    pub instance: u64,
    pub address: &'a str,
    pub coordinates: &'a Option<Coordinates>,
    pub jurisdictions: &'a BTreeSet<String>,
}

impl Catalogue {
    pub(super) fn invite(
        &mut self,
        command: &Command,
        token_hash: TokenHash,
        region: &str,
        (node, remote): (Option<NodeId>, Option<&Remote>),
        expires_ms: u64,
    ) -> Result<Done, Refused> {
        names::check_place("region", region)?;
        node.map_or(Ok(()), Refused::check_node_id)?;
        if let Some(made) = self.invitations.get(&token_hash) {
            let same = made.region == region
                && node.is_none_or(|node| node == made.node)
                && made.expires_ms == expires_ms
                && made.used.is_none()
                && made.revoked_ms.is_none();
            return if same {
                Ok(Done::unchanged(invited(made)))
            } else {
                Err(Refused::InvitationExists { node: made.node.0, region: made.region.clone() })
            };
        }
        if expires_ms <= command.at_ms {
            return Err(Refused::bounds("invitation", "already expired", "it must expire in the future"));
        }
        self.check_remote_region(region, remote)?;
        let node = self.free_node_id(node, remote.is_some(), command.at_ms)?;
        self.check_capacity_for(node)?;
        let invitation = Invitation {
            token_hash,
            region: region.to_owned(),
            node,
            expires_ms,
            invited_ms: command.at_ms,
            used: None,
            revoked_ms: None,
            remote: remote.cloned(),
        };
        let outcome = invited(&invitation);
        self.invitations.insert(token_hash, invitation);
        self.forget_closed(command.at_ms);
        Ok(Done::changed(outcome))
    }

    pub(super) fn consume_invitation(
        &mut self,
        command: &Command,
        token_hash: &TokenHash,
        newcomer: &Newcomer<'_>,
    ) -> Result<Done, Refused> {
        let invitation = self.invitations.get(token_hash).ok_or(Refused::NoInvitation)?.clone();
        let node = invitation.node;
        let outcome = Outcome::Joined { node, region: invitation.region.clone() };
        if let Some(used) = &invitation.used {
            if self.node(node).is_some_and(|node| !node.is_active()) {
                return Err(Refused::Left { node: node.0 });
            }
            if used.instance == newcomer.instance {
                return Ok(Done::unchanged(outcome));
            }
        }
        check_open(&invitation, command.at_ms)?;
        // The node's data directory does not exist yet: the first directory that registers gets the id.
        let claim = NodeClaim {
            coordinates: *newcomer.coordinates,
            jurisdictions: newcomer.jurisdictions.clone(),
            ..NodeClaim::new(node, &invitation.region, newcomer.address)
        };
        check_claim(&claim, self.numbering_max())?;
        self.check_address_free(&claim)?;
        if self.node(node).is_some() {
            return Err(Refused::NodeTaken { node: node.0 });
        }
        self.check_new_node(&claim)?;
        self.check_capacity_for(node)?;
        self.check_remote_region(&invitation.region, invitation.remote.as_ref())?;
        self.admit(command.at_ms, &claim);
        if invitation.remote.is_some() {
            self.regions.remove(&invitation.region);
            self.nodes.entry(node.0).and_modify(|node| node.remote = invitation.remote);
        } else {
            self.stop_counting(node.0, lc_policy::Absence::Joining);
        }
        let invitation = self.invitations.get_mut(token_hash).expect("found above");
        invitation.used = Some(Used { instance: newcomer.instance, at_ms: command.at_ms });
        Ok(Done::changed(outcome))
    }

    pub(super) fn revoke_invitation(&mut self, command: &Command, token_hash: &TokenHash) -> Result<Done, Refused> {
        let invitation = self.invitations.get_mut(token_hash).ok_or(Refused::NoInvitation)?;
        if invitation.used.is_some() {
            return Err(Refused::InvitationSpent { node: invitation.node.0 });
        }
        let outcome = Outcome::Revoked { node: invitation.node, region: invitation.region.clone() };
        if invitation.revoked_ms.is_some() {
            return Ok(Done::unchanged(outcome));
        }
        // An expired invitation is revoked too: by the clock of another admitting node it may still be open.
        invitation.revoked_ms = Some(command.at_ms);
        self.forget_closed(command.at_ms);
        Ok(Done::changed(outcome))
    }

    /// Checks that every node can read this id, and that the cluster may have one more node.
    pub(super) fn check_capacity_for(&self, node: NodeId) -> Result<(), Refused> {
        if node.0 > self.node_id_max() {
            let need = match self.numbering() {
                Numbering::Standard => "every node to run a release that supports them",
                Numbering::Legacy => "a cluster in which no node was reinitialized more than 511 times",
            };
            let right = format!("ids above {} need {need}", NodeId::SHORT_MAX);
            return Err(Refused::bounds("node id", node.0, right));
        }
        if self.storing_nodes().count() >= limits::ACTIVE_NODES_MAX {
            let right = format!("it has at most {} nodes at a time; remove a node first", limits::ACTIVE_NODES_MAX);
            return Err(Refused::Full { what: "the cluster".to_owned(), right });
        }
        self.check_replica_count()
    }

    /// Checks that version vectors can hold one more replica.
    pub(super) fn check_replica_count(&self) -> Result<(), Refused> {
        let count: usize = self.nodes.values().map(|node| usize::from(node.incarnation) + 1).sum();
        // Releases c1fe62a and 9eb22f9 have no such limit, and their logs must give the same catalogue here.
        if count < limits::REPLICAS_MAX || self.level() < Level::HANDOVER {
            return Ok(());
        }
        let right = format!("it can add and reinitialize nodes {} times in its lifetime", limits::REPLICAS_MAX);
        Err(Refused::Full { what: "the cluster".to_owned(), right })
    }

    fn node_id_max(&self) -> u16 {
        let has_long_ids = self.level() >= Level::CONSENSUS && self.numbering() == Numbering::Standard;
        if has_long_ids { NodeId::MAX } else { NodeId::SHORT_MAX }
    }

    /// Checks that no invitation reserves this id.
    pub(super) fn check_not_reserved(&self, node: NodeId, at_ms: u64) -> Result<(), Refused> {
        match self.reserved(node, at_ms) {
            Some(invitation) => Err(Refused::Reserved { node: node.0, region: invitation.region.clone() }),
            None => Ok(()),
        }
    }

    fn reserved(&self, node: NodeId, at_ms: u64) -> Option<&Invitation> {
        self.invitations().find(|invitation| invitation.node == node && invitation.is_open(at_ms))
    }

    /// The requested id, or the lowest one that was never used and is not reserved.
    pub(super) fn free_node_id(&self, wanted: Option<NodeId>, is_remote: bool, at_ms: u64) -> Result<NodeId, Refused> {
        if let Some(node) = wanted {
            match self.node(node) {
                Some(known) if known.is_active() => return Err(Refused::NodeTaken { node: node.0 }),
                Some(_) => return Err(Refused::Left { node: node.0 }),
                None => self.check_not_reserved(node, at_ms)?,
            }
            return Ok(node);
        }
        // A remote node writes before it has registered, so it cannot get a new incarnation of a restored node's id.
        // Below this level the log must give the same catalogue as in release 7458f05.
        let restored = self.restored.as_ref().filter(|_| is_remote && self.level() >= Level::LIFECYCLE);
        let ids = (1..=self.node_id_max()).map(NodeId);
        let mut ids = ids.filter(|node| restored.is_none_or(|restored| !restored.has_writes_of(*node)));
        ids.find(|node| self.node(*node).is_none() && self.reserved(*node, at_ms).is_none())
            .ok_or(Refused::NoNodeIdLeft { max: self.node_id_max() })
    }

    /// Drops all but the last few of the expired and revoked invitations.
    fn forget_closed(&mut self, at_ms: u64) {
        let closed = |invitation: &&Invitation| invitation.used.is_none() && !invitation.is_open(at_ms);
        let mut closed: Vec<(u64, TokenHash)> = self
            .invitations()
            .filter(closed)
            .map(|invitation| (invitation.expires_ms, invitation.token_hash))
            .collect();
        closed.sort_unstable();
        let surplus = closed.len().saturating_sub(limits::EXPIRED_INVITATIONS_MAX);
        for (_, token_hash) in &closed[..surplus] {
            self.invitations.remove(token_hash);
        }
    }
}

/// Checks that an invitation can still be used.
pub(super) fn check_open(invitation: &Invitation, at_ms: u64) -> Result<(), Refused> {
    match () {
        () if invitation.used.is_some() => Err(Refused::InvitationUsed { node: invitation.node.0 }),
        () if invitation.revoked_ms.is_some() => Err(Refused::InvitationRevoked),
        () if invitation.is_open(at_ms) => Ok(()),
        () => Err(Refused::InvitationExpired { ago_s: (at_ms - invitation.expires_ms) / 1000 }),
    }
}

fn invited(invitation: &Invitation) -> Outcome {
    Outcome::Invited { node: invitation.node, region: invitation.region.clone(), expires_ms: invitation.expires_ms }
}

#[cfg(test)]
mod tests;
