//! The catalogue itself: its state, the application of commands, and the view for the data path.

mod access;
mod admission;
mod arrivals;
mod counting;
pub(crate) mod databases;
mod declarations;
mod erasures;
mod failovers;
pub(crate) mod following;
mod growth;
mod handovers;
mod hash_tags;
mod home_moves;
pub(crate) mod homes;
mod levels;
mod membership;
#[cfg(test)]
mod moves;
pub(crate) mod parts;
mod preparations;
mod remotes;
mod reports;
mod residency;
pub(crate) mod restores;
mod sharding;
mod slot_moves;
mod splits;
#[cfg(test)]
mod testing;
mod traffic;
mod witnesses;
#[cfg(test)]
mod zones;

use std::collections::BTreeMap;

use lc_core::{Level, NodeId};
use lc_policy::{Homes, Keys, Table, Tables, Topology};
use serde::{Deserialize, Serialize};

use crate::{
    Answer, Change, ClusterId, Command, Invitation, Node, Outcome, Refused, Region, Secret, SessionKey, SessionKeys,
    TableHistory, TokenHash, Traffic, dials, format, limits, names, placements,
};

/// Regions, nodes, tables, invitations and keys of one cluster. The same commands in the same order produce the same catalogue on every member.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Catalogue {
    version: u64,
    cluster: Option<Cluster>,
    regions: BTreeMap<String, Region>,
    nodes: BTreeMap<u16, Node>,
    tables: BTreeMap<String, TableHistory>,
    /// The highest version of any table whose history was dropped completely. Tables declared later begin above it.
    forgotten_version: u64,
    invitations: BTreeMap<TokenHash, Invitation>,
    /// The table placement for which nodes are getting ready.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    preparation: Option<preparations::Preparation>,
    /// Nodes that have a table's records while their region still waits for others.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    arrivals: arrivals::Arrivals,
    /// The format level; 0: the cluster's first one.
    #[serde(default, skip_serializing_if = "levels::is_first")]
    level: u32,
    /// The primaries of tables with homes.
    #[serde(rename = "deciders", default, skip_serializing_if = "homes::Primaries::is_empty")]
    primaries: homes::Primaries,
    /// Present if the cluster was restored from a backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    restored: Option<restores::Restored>,
    /// Present in a shard that has accepted a backup, or was created after an erasure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    shard_erasures: Option<restores::ShardErasures>,
    /// The unfinished erasures and the latest finished ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    erasures: Vec<crate::Erasure>,
    /// The aggregate reports.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    reports: BTreeMap<String, crate::Report>,
    /// The SQL databases, besides their tables.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    databases: BTreeMap<String, crate::Database>,
    /// See [`Tables::sealed`].
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    sealed: lc_policy::LastEntries,
    /// Services, weights, drains, canaries and latencies.
    #[serde(default, skip_serializing_if = "Traffic::is_empty")]
    traffic: Traffic,
    /// Users, roles and the audit log's settings.
    #[serde(default, skip_serializing_if = "crate::Access::is_empty")]
    access: crate::Access,
    /// Present once shards are enabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    sharding: Option<crate::Sharding>,
    /// The running split of this shard, and the completed ones.
    #[serde(default, skip_serializing_if = "crate::split::Splits::is_empty")]
    splits: crate::split::Splits,
    /// The running move of slots from or to this shard, and the ended ones.
    #[serde(default, skip_serializing_if = "lc_policy::SlotMoves::is_empty")]
    slot_moves: lc_policy::SlotMoves,
    /// The spares, the operations on shards, and the removed shards.
    #[serde(default, skip_serializing_if = "crate::growth::Growth::is_empty")]
    growth: crate::growth::Growth,
    /// Size of all tables' versions when encoded, bytes.
    #[serde(skip)]
    versions_bytes: usize,
}

/// Details set at the cluster's founding, and the cluster's signing keys.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cluster {
    /// The cluster's name.
    pub name: String,
    /// Random id, which tells the cluster from others of the same name.
    pub id: ClusterId,
    /// When the cluster was founded, Unix ms.
    pub founded_ms: u64,
    /// Keys that sign session tokens.
    pub session_keys: SessionKeys,
    /// The dials with which new key tables begin.
    #[serde(default, skip_serializing_if = "is_consistent")]
    pub keys: Keys,
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde gives a reference")]
fn is_consistent(keys: &Keys) -> bool {
    *keys == Keys::Consistent
}

/// The result of a change, and whether the catalogue differs.
struct Done {
    changed: bool,
    outcome: Outcome,
}

impl Catalogue {
    /// Applies one command, completely or not at all.
    ///
    /// # Errors
    /// The reason for a refusal. It may come as a surprise to the proposer, because the catalogue may have changed since the proposer looked at it.
    pub fn apply(&mut self, command: &Command) -> Result<Answer, Refused> {
        names::check_actor(command)?;
        self.check_not_divided(command)?;
        if self.changes_primary(&command.change) && self.clone().carry_out(command)?.changed {
            return Err(preparations::not_prepared_for(&command.change));
        }
        let premises = self.move_premises(&command.change)?;
        let return_premises = self.return_premises();
        let narrowed = self.narrowed_by_moves(&command.change);
        let Done { changed, outcome } = self.carry_out(command)?;
        if changed {
            self.give_first_homes(command);
            self.follow_move(command, premises);
            self.follow_returns(return_premises, command.at_ms);
            self.version += 1;
            self.purge_after(command, narrowed);
            self.end_waits();
            self.end_split_after(&command.change);
        }
        Ok(Answer { version: self.version, changed, outcome })
    }

    /// Applies an encoded command and returns the encoded answer. Never panics, whatever the bytes.
    pub fn apply_bytes(&mut self, command: &[u8]) -> Vec<u8> {
        format::encode_answer(&format::decode_command(command).and_then(|command| self.apply(&command)))
    }

    /// The answer that `command` would get now; changes nothing. Proposers call this first: it also checks the distances between regions. `apply` leaves
    /// those out because their last digits differ from machine to machine.
    ///
    /// # Errors
    /// As [`Catalogue::apply`], and [`Refused::Policy`] for dials that the speed of light rules out.
    pub fn preview(&self, command: &Command) -> Result<Answer, Refused> {
        names::check_actor(command)?;
        let mut after = self.clone();
        let Done { changed, outcome } = after.carry_out(command)?;
        let answer = Answer { version: self.version + u64::from(changed), changed, outcome };
        if answer.changed {
            self.check_distances(command)?;
        }
        Ok(answer)
    }

    /// The whole catalogue, encoded as docs/formats/catalogue.md says. Contains the session keys, so it must not leave the cluster's nodes.
    pub fn snapshot(&self) -> Vec<u8> {
        format::encode_snapshot(self)
    }

    /// Decodes a snapshot.
    ///
    /// # Errors
    /// [`Refused::Newer`] for a snapshot of a later release; [`Refused::Malformed`] for one that no catalogue can have produced.
    pub fn restore(bytes: &[u8]) -> Result<Catalogue, Refused> {
        let mut catalogue = format::decode_snapshot(bytes)?;
        levels::check_known(catalogue.level())?;
        if let Some(why) = catalogue.flaw() {
            return Err(Refused::Malformed { why: format!("snapshot: {why}") });
        }
        catalogue.versions_bytes = catalogue.tables.values().map(TableHistory::bytes).sum();
        Ok(catalogue)
    }

    /// Grows with each command that changed something; 0: the cluster has not been founded.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// The format level: every node can read it, so nodes may write it.
    pub fn level(&self) -> Level {
        Level(self.level).max(Level::FIRST)
    }

    /// The cluster's name, id and keys; `None`: it has not been founded.
    pub fn cluster(&self) -> Option<&Cluster> {
        self.cluster.as_ref()
    }

    /// Keys whose session tokens are valid; the first one signs. Empty before the cluster is founded.
    pub fn session_keys(&self) -> Vec<SessionKey> {
        self.cluster.iter().flat_map(|cluster| cluster.session_keys.all().cloned()).collect()
    }

    /// Every region, by name.
    pub fn regions(&self) -> impl ExactSizeIterator<Item = &Region> {
        self.regions.values()
    }

    /// The region of this name.
    pub fn region(&self, name: &str) -> Option<&Region> {
        self.regions.get(name)
    }

    /// All nodes by id, including removed ones.
    pub fn nodes(&self) -> impl ExactSizeIterator<Item = &Node> {
        self.nodes.values()
    }

    /// The nodes that count in votes, quorums and preparations, by id: all that are neither removed nor remote.
    pub fn active_nodes(&self) -> impl Iterator<Item = &Node> {
        self.nodes().filter(|node| node.is_active() && node.remote.is_none())
    }

    /// The node with this id, even if it was removed.
    pub fn node(&self, id: NodeId) -> Option<&Node> {
        self.nodes.get(&id.0)
    }

    /// The nodes that a node links to, by id: all others that were not removed.
    pub fn peers_of(&self, id: NodeId) -> impl Iterator<Item = &Node> {
        self.active_nodes().filter(move |node| node.id != id)
    }

    /// All remembered invitations: open, used, revoked and expired ones.
    pub fn invitations(&self) -> impl ExactSizeIterator<Item = &Invitation> {
        self.invitations.values()
    }

    /// The invitation with this [`Invitation::id`].
    pub fn invitation_of_id(&self, id: &str) -> Option<&Invitation> {
        self.invitations().find(|invitation| invitation.id() == id)
    }

    /// The invitation whose token has this hash.
    pub fn invitation(&self, token_hash: &TokenHash) -> Option<&Invitation> {
        self.invitations.get(token_hash)
    }

    /// The kept versions of a table, even if it was dropped.
    pub fn history(&self, table: &str) -> Option<&TableHistory> {
        self.tables.get(table)
    }

    /// Every table that is declared, by name.
    pub fn declared(&self) -> impl Iterator<Item = &TableHistory> {
        self.tables.values().filter(|table| table.policy().is_some())
    }

    /// The tables in the form that the data path uses.
    pub fn tables(&self) -> Tables {
        let table = |table: &TableHistory| {
            let policy = table.policy()?.clone();
            let (placement_version, target) = (table.latest().placement_version, table.target().cloned());
            Some(Table { name: table.name().to_owned(), version: table.version(), policy, placement_version, target })
        };
        // Dropped tables count as well: their keys have been placed like those of `default` since.
        let placed = self.tables.values().map(|table| table.latest().placement_version).max();
        // A remote node has its late writes in its rows until it learns of the home.
        let placed = placed.max(self.primaries.remote_cutoffs.last().map(|cutoff| cutoff.version));
        let tables = Tables::new(self.version, self.tables.values().filter_map(table).collect());
        let preparing = self.preparation.as_ref().map(|preparation| preparation.shown(self));
        let homes = self.homes();
        let homes = Homes {
            replaceable: self.replaceable(),
            rounds: self.rounds(),
            discards: self.discards(),
            untagged_discards: self.primaries.untagged_discards.clone(),
            handovers: self.primaries.handovers.iter().map(|(node, it)| (NodeId(*node), it.clone())).collect(),
            moving: self.primaries.moving.clone(),
            witnesses: self.witnesses(),
            confirmers: self.confirmers(),
            temporary: self.temporary(&homes),
            declared: self.primaries.declared.clone(),
            waiting: self.waits(),
            hides_waiting: self.hides_waiting_tables(),
            unmerged: self.unmerged_writes(),
            ..homes
        };
        tables
            // Nodes that know of a failover discard writes that other nodes still have, so their records are not comparable.
            .placed_since(placed.unwrap_or(0).max(self.primaries.taken_at))
            .while_preparing(preparing)
            .while_draining(self.preparation.as_ref().and_then(|preparation| preparation.drains.clone()))
            .at_level(self.level())
            .with_homes(homes)
            .with_remotes(self.remotes())
            .in_shard(self.shard())
            .with_splits(self.shown_splits())
            .with_slot_moves(self.slot_moves.clone())
            .with_sealed(&self.sealed)
    }

    /// Whether any kept version of any table has a target placement.
    pub(crate) fn has_targets(&self) -> bool {
        self.tables.values().any(TableHistory::has_targets)
    }

    /// Whether nodes are getting ready for a table's new placement.
    pub(crate) fn is_preparing(&self) -> bool {
        self.preparation.is_some()
    }

    /// The regions in the form that policies need. Round-trip times are added by the node, which measures them.
    pub fn topology(&self) -> Topology {
        Topology { filled: self.filled_regions(), ..dials::topology_of(&self.regions, &self.nodes, self.level()) }
    }

    fn carry_out(&mut self, command: &Command) -> Result<Done, Refused> {
        match &command.change {
            Change::Genesis { cluster, cluster_id, session_key, nodes, founding } => {
                self.begin(command, cluster, *cluster_id, session_key, (nodes, *founding))
            }
            _ if self.cluster.is_none() => Err(Refused::NotFounded),
            Change::RegisterNode(claim) => self.register(command, claim),
            Change::CreateTable { name, policy, note } => self.create_table(command, name, policy, note),
            Change::AlterTable { name, alteration, expect_version, collapse, note } => {
                let terms = declarations::Terms { expect_version: *expect_version, collapse: *collapse, note };
                self.alter_table(command, name, alteration, &terms)
            }
            Change::DropTable { name, expect_version, note } => {
                let terms = declarations::Terms { expect_version: *expect_version, collapse: true, note };
                self.drop_table(command, name, &terms)
            }
            Change::Arrived { table, region, node, placement_version } => {
                self.arrive(command, table, region, *node, *placement_version)
            }
            Change::Prepare { change } => self.prepare(command, change),
            Change::Ready { node, version, decided } => Ok(self.note_ready(*node, *version, *decided)),
            Change::CallOff { version } => Ok(self.call_off(*version)),
            Change::Prepared { version, change } => self.carry_out_prepared(command, *version, change),
            Change::Invite { token_hash, region, node, expires_ms } => {
                self.invite(command, *token_hash, region, (*node, None), *expires_ms)
            }
            Change::InviteRemote { token_hash, region, expires_ms, remote } => {
                self.invite(command, *token_hash, region, (None, Some(remote)), *expires_ms)
            }
            Change::ConsumeInvitation { token_hash, instance, address, coordinates, jurisdictions } => {
                let newcomer = admission::Newcomer { instance: *instance, address, coordinates, jurisdictions };
                self.consume_invitation(command, token_hash, &newcomer)
            }
            Change::RevokeInvitation { token_hash } => self.revoke_invitation(command, token_hash),
            Change::RemoveRegion { region } => self.remove_region(command, region, None),
            Change::LoseRegion { region, anew_in } => self.remove_region(command, region, Some(anew_in)),
            Change::RemoveNode { node } => self.remove_node(command, *node),
            Change::RenewNode { node, replaces } => self.renew_node(*node, *replaces),
            Change::RotateSessionKey { secret, replaces } => self.rotate_session_key(command, secret, *replaces),
            Change::Depose { of } => self.depose(*of),
            Change::Fence { node, of, round, has, live } => {
                let fenced = self.fence(*node, *of, *round, *has);
                Ok(self.promote_if_all_fenced(command, (*of, *round), live).unwrap_or(fenced))
            }
            Change::MoveHomes { changes } => self.move_homes(command, changes),
            Change::Promotion(take) => self.promote(command, take),
            Change::Reopen { of, round } => Ok(self.reopen(*of, *round)),
            Change::Primary(step) => self.primary_step(command, step),
            Change::Erasure(change) => self.change_erasures(command, change),
            Change::Report(change) => self.change_reports(command, change),
            Change::Database { name, oid, change } => self.change_database(command, name, *oid, change),
            Change::Restore(restore) => self.add_restore(command, restore),
            Change::Access(change) => self.change_access(change),
            Change::Shard(change) => self.change_sharding(change),
            Change::SlotMove(step) => self.step_move(command, step),
            Change::Split(change) => self.change_split(command, change),
            Change::Growth(change) => self.change_growth(change, command.at_ms),
            Change::Traffic(change) => self.change_traffic(command, change),
            Change::SetJurisdictions { region, jurisdictions } => self.set_jurisdictions(region, jurisdictions),
            Change::Level { level, nodes } => Ok(self.raise_level(command, *level, nodes)),
        }
    }

    fn rotate_session_key(&mut self, command: &Command, secret: &Secret, replaces: u64) -> Result<Done, Refused> {
        let keys = &mut self.cluster.as_mut().ok_or(Refused::NotFounded)?.session_keys;
        let current = keys.current();
        if current.secret == *secret {
            return Ok(Done::unchanged(Outcome::Rotated { key_id: current.id }));
        }
        if current.id != replaces {
            return Err(Refused::KeyChanged { current: current.id, replaces });
        }
        if keys.all().any(|key| key.secret == *secret) {
            return Err(Refused::KeyReused);
        }
        keys.rotate(secret.clone(), command.at_ms);
        Ok(Done::changed(Outcome::Rotated { key_id: keys.current().id }))
    }

    /// An inconsistency that no sequence of commands can have produced, if there is one. Covers everything that other code relies on.
    fn flaw(&self) -> Option<&'static str> {
        let nodes_fit = self.nodes.iter().all(|(id, node)| *id == node.id.0 && Refused::check_node_id(node.id).is_ok());
        let regions_match = self.regions.iter().all(|(name, region)| *name == region.name)
            && self.active_nodes().all(|node| self.regions.contains_key(&node.region))
            && self.regions.keys().all(|name| self.active_nodes().any(|node| node.region == *name));
        let placed = |table: &TableHistory| {
            table.placed().filter(|_| !self.is_waiting(table.name())).is_none_or(|placed| {
                placements::is_known(&placed.policy.placement, &self.regions)
                    && placed.target.as_ref().is_none_or(|target| placements::is_known(target, &self.regions))
            })
        };
        let on_its_way = |table: &TableHistory| {
            table
                .placed()
                .is_none_or(|placed| placed.target.is_none() || placed.arriving(&self.regions).next().is_some())
        };
        let tables_fit = self.tables.iter().all(|(name, table)| table.is_whole(name, self.version));
        let default_there = self.history(lc_policy::DEFAULT_TABLE).is_some_and(|table| table.policy().is_some());
        let invitations_fit = self.invitations.iter().all(|(hash, invitation)| {
            *hash == invitation.token_hash && Refused::check_node_id(invitation.node).is_ok()
        });
        let begun = self.cluster.is_some();
        let checks = [
            (self.version <= VERSION_MAX, "version out of bounds"),
            (self.forgotten_version <= self.version, "forgotten version out of bounds"),
            (begun == (self.version > 0), "a version but no cluster"),
            (begun || *self == Catalogue::default(), "content before the cluster was initialized"),
            (self.level == 0 || self.level > Level::FIRST.0, "an explicit format level that must be implicit"),
            (begun != self.nodes.is_empty(), "no nodes"),
            (nodes_fit, "a node id out of bounds"),
            (regions_match, "regions and nodes do not match"),
            (tables_fit, "inconsistent versions of a table"),
            (self.tables.values().all(placed), "a table in an unknown region"),
            (self.tables.values().all(on_its_way), "a table that is moving to its current placement"),
            (self.arrivals_fit(), "an arrival of a region that is not being added"),
            (!begun || default_there, "no default table"),
            (self.declared().count() <= limits::TABLES_MAX, "too many tables"),
            (invitations_fit, "an inconsistent invitation"),
            (
                self.preparation.as_ref().is_none_or(|preparation| preparation.is_whole(self)),
                "an inconsistent preparation",
            ),
        ];
        checks.into_iter().find(|(fine, _)| !fine).map(|(_, why)| why)
    }
}

impl Done {
    fn changed(outcome: Outcome) -> Done {
        Done { changed: true, outcome }
    }

    fn unchanged(outcome: Outcome) -> Done {
        Done { changed: false, outcome }
    }
}

/// Enough for one change each microsecond for 285 years. A snapshot's version must be below it, so that increments never overflow.
const VERSION_MAX: u64 = 1 << 53;

#[cfg(test)]
mod tests;
