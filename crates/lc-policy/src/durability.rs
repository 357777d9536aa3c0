//! The `durability` dial, with which a key table follows its cluster, and the dials that a request leaves open.
//!
//! A table with `durability=auto` behaves like one Redis. On a single server it has `writers=any`, which costs nothing
//! and gives the same results. The catalogue gives it a home in the step that admits a second node, and from then on its
//! `ack` and `failover` are the [strongest](crate::Strength) that its placement allows.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::consensus::is_enough;
use crate::text::Words;
use crate::{Ack, Dial, Error, Failback, Failover, Home, Placement, Policy, PolicyChange, Read, Topology, Writers};

/// A write that times out has an unknown outcome, which job queues handle badly. So it outlasts a slow moment of a peer.
const PRIMARY_ACK_TIMEOUT_MS: u64 = 10_000;

/// The `durability` dial. As text: `manual`, `auto`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Durability {
    /// `writers`, `ack` and `failover` stay as they were set.
    #[default]
    Manual,
    /// They follow the number of regions and zones that store the table.
    Auto,
}

/// The dials with which a cluster's `default` table and its new key tables begin.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Keys {
    /// `durability=auto`.
    #[default]
    Consistent,
    /// `writers=any`, `ack=local` and `read=session`. A request changes only the dials that it names.
    ActiveActive,
}

/// What the open dials of a request depend on, besides the table itself.
pub struct Site<'a> {
    /// The cluster's regions.
    pub topology: &'a Topology,
    /// True for a single server, where a table needs no home.
    pub is_single_server: bool,
    /// The region that has received the request.
    pub asked: &'a str,
    /// The home of the table that has the keys now, which is preferred if the new placement includes it.
    pub home: Option<&'a str>,
    /// The regions that store the keys now.
    pub placement: &'a Placement,
}

impl Policy {
    /// The same table with a primary in `home`, strong reads unless it has chosen others, and failback.
    #[must_use]
    pub fn with_primary(&self, home: Home) -> Policy {
        let read = if self.read == Read::default() { Read::Strong } else { self.read };
        let is_chosen = self.ack_timeout_ms != Policy::default().ack_timeout_ms;
        let ack_timeout_ms = if is_chosen { self.ack_timeout_ms } else { PRIMARY_ACK_TIMEOUT_MS };
        Policy { writers: Writers::Home(home), read, ack_timeout_ms, failback: Failback::Auto, ..self.clone() }
    }

    /// The same table without the `ack` and the strong reads that it got by following its cluster.
    pub(crate) fn without_following(&self) -> Policy {
        let read = if self.read == Read::Strong { Read::default() } else { self.read };
        Policy { ack: Ack::Local, read, durability: Durability::Manual, ..self.clone() }
    }

    /// The guarantees of one Redis that these dials do not give, each as a sentence without its full stop.
    pub fn gives_up(&self) -> Vec<&'static str> {
        let (is_active_active, is_auto) = (self.writers == Writers::Any, self.durability == Durability::Auto);
        let is_quorum = matches!(self.read, Read::Quorum(2..));
        let losses = [
            (!is_auto && is_active_active, "two nodes can grant the same lock, or pop the same job"),
            (!is_auto && self.ack == Ack::Local, "the loss of a node can lose its last acknowledged writes"),
            (
                self.read != Read::Strong && !is_quorum && !(is_auto && is_active_active),
                "a read can miss a write that another node has acknowledged",
            ),
            (!is_auto && !self.consensus, "its ack and failover stay as they are when the cluster grows"),
        ];
        losses.into_iter().filter_map(|(applies, loss)| applies.then_some(loss)).collect()
    }

    /// The dials of a table that follows its cluster, lowered to what `topology` still allows. Other tables keep theirs.
    #[must_use]
    pub fn fitted_to(&self, topology: &Topology) -> Policy {
        let strongest = self.strongest(topology);
        let needs_other_copies = self.strength() == strongest.strength() && strongest.improves_on(self);
        let is_too_strong = self.strength() > strongest.strength() || needs_other_copies;
        if self.durability == Durability::Auto && is_too_strong { strongest } else { self.clone() }
    }
}

impl PolicyChange {
    /// Whether the request for a new table chooses `writers=any`, by name or by a merge rule without a home.
    pub fn chooses_active_active(&self) -> bool {
        self.writers == Some(Writers::Any) || self.merge.is_some() && !self.needs_home() && self.durability.is_none()
    }

    /// Like [`PolicyChange::apply`], for a table that follows its cluster or begins to. The dials that the request leaves
    /// open are the strongest possible. A request that chooses the durability itself ends the following.
    ///
    /// # Errors
    /// The request asks for `durability=auto`, and also for a dial that this would override.
    pub fn apply_following(&self, base: &Policy, site: &Site<'_>) -> Result<Policy, String> {
        let leaves_consensus = base.consensus && !self.consensus && self.keeps_home_of(base);
        let chooses = self.ack.is_some() || self.failover == Some(Failover::Manual) || leaves_consensus;
        let durability = self.durability.unwrap_or(if chooses { Durability::Manual } else { Durability::Auto });
        let needs_no_home = site.is_single_server && durability == Durability::Auto && !self.needs_home();
        if self.writers == Some(Writers::Any) || base.writers == Writers::Any && needs_no_home && !chooses {
            let durability = if self.writers.is_none() { Some(durability) } else { self.durability };
            return Ok(PolicyChange { durability, ..self.clone() }.apply(base));
        }

        // Choose the home.
        let gains_home = base.writers == Writers::Any;
        let mut policy = self.apply(&if gains_home { base.with_primary(Home::Unsaid) } else { base.clone() });
        let stored = Policy { placement: site.placement_meanwhile(&policy.placement), ..policy.clone() };
        let is_named = self.writers.as_ref().is_some_and(|it| *it != Writers::Home(Home::Unsaid));
        let is_outside = |home: &str| !is_named && !stored.placement.holds(home);
        if matches!(&policy.writers, Writers::Home(Home::Region(home)) if is_outside(home))
            || policy.writers == Writers::Home(Home::Unsaid)
        {
            let home = site.home.filter(|home| stored.placement.holds(home));
            let home = home.or_else(|| stored.nearest_region(site.topology, site.asked));
            policy.writers = Writers::Home(home.map_or(Home::Unsaid, |home| Home::Region(home.to_owned())));
        }

        // Fit `ack` and `failover` to the placement, where the request leaves them open.
        let strongest = Policy { writers: policy.writers.clone(), ..stored }.strongest(site.topology);
        if gains_home || base.durability == Durability::Manual || policy.placement != *site.placement {
            policy.consensus = strongest.consensus || self.consensus;
            policy.ack = self.ack.unwrap_or(strongest.ack);
            policy.failover = self.failover.clone().unwrap_or(strongest.failover.clone());
        }
        if !self.consensus && (leaves_consensus || !is_enough(policy.ack) || !policy.failover.is_auto()) {
            policy.consensus = false;
        }
        if durability == Durability::Auto && chooses && policy.strength() < strongest.strength() {
            return Err("durability=auto chooses ack and failover by itself; leave them out".to_owned());
        }
        Ok(Policy { durability, ..policy })
    }

    /// Whether the request names a dial that only a table with a home can have.
    fn needs_home(&self) -> bool {
        matches!(self.writers, Some(Writers::Home(_)))
            || self.read == Some(Read::Strong)
            || self.failover.as_ref().is_some_and(Failover::is_auto)
            || self.failback == Some(Failback::Auto)
            || self.rehome.is_some_and(|rehome| rehome.window().is_some())
    }
}

impl Site<'_> {
    /// The regions of `wanted` that have the records already. Until the others have them too, the dials must fit these.
    fn placement_meanwhile(&self, wanted: &Placement) -> Placement {
        let names = || self.topology.regions.iter().map(|region| &region.name).filter(|name| wanted.holds(name));
        let kept: Vec<String> = names().filter(|name| self.placement.holds(name)).cloned().collect();
        if kept.is_empty() || kept.len() == names().count() { wanted.clone() } else { Placement::Regions(kept) }
    }
}

impl fmt::Display for Durability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Durability::Manual => "manual",
            Durability::Auto => "auto",
        })
    }
}

impl FromStr for Durability {
    type Err = Error;

    fn from_str(text: &str) -> Result<Durability, Error> {
        let words = Words::of(Dial::Durability, text)?;
        match (words.word.as_str(), words.argument) {
            ("manual", None) => Ok(Durability::Manual),
            ("auto", None) => Ok(Durability::Auto),
            _ => Err(words.unknown(&["manual", "auto"])),
        }
    }
}

impl fmt::Display for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Keys::Consistent => "consistent",
            Keys::ActiveActive => "active-active",
        })
    }
}

impl FromStr for Keys {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Keys, &'static str> {
        let mut all = [Keys::Consistent, Keys::ActiveActive].into_iter();
        all.find(|keys| keys.to_string() == text).ok_or("must be consistent or active-active")
    }
}

#[cfg(test)]
mod tests;
