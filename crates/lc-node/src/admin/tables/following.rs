//! The dials that a request about a key table leaves open. `durability.rs` in `lc-policy` has the rule.

use lc_catalogue::{Alteration, Catalogue};
use lc_core::Level;
use lc_policy::{Durability, Keys, Policy, PolicyChange, Site, Table, Topology, Writers, sql_database};

use super::super::{Refusal, RefusalKind};

/// A request to create or alter a table, without a preset.
pub(super) struct Request<'a> {
    pub catalogue: &'a Catalogue,
    pub topology: &'a Topology,
    /// The region that has received the request.
    pub asked: &'a str,
    /// The table that has the keys now: the altered one, or the parent of a new one, or `default`.
    pub source: &'a Table,
    pub dials: &'a PolicyChange,
}

impl Request<'_> {
    /// The dials of a new table that starts from `base`, if it follows its cluster or has chosen only its durability.
    pub(super) fn created(&self, base: &Policy, is_partition: bool) -> Result<Option<Policy>, Refusal> {
        let follows = match is_partition {
            true => base.durability == Durability::Auto || self.gains_home(base),
            false => self.has_safe_defaults() && !self.dials.chooses_active_active(),
        };
        self.applied_if(follows, base)
    }

    /// The dials of an existing table, if it follows its cluster or begins to. A table that gains a home is like a new one.
    pub(super) fn altered(&self, current: &Policy) -> Result<Option<Policy>, Refusal> {
        self.applied_if(current.durability == Durability::Auto || self.gains_home(current), current)
    }

    fn applied_if(&self, follows: bool, base: &Policy) -> Result<Option<Policy>, Refusal> {
        if !follows && self.dials.durability != Some(Durability::Auto) || sql_database(&self.source.name).is_some() {
            return Ok(None);
        }
        let site = Site {
            topology: self.topology,
            is_single_server: self.catalogue.is_single_server(),
            asked: self.asked,
            home: self.catalogue.default_home(),
            placement: &self.source.policy.placement,
        };
        let policy = self.dials.apply_following(base, &site);
        policy.map(Some).map_err(|why| Refusal::new(RefusalKind::Policy, why))
    }

    fn gains_home(&self, base: &Policy) -> bool {
        let follows_writes = self.dials.rehome.is_some_and(|rehome| rehome.window().is_some());
        let asks_for_home = follows_writes || matches!(self.dials.writers, Some(Writers::Home(_)));
        self.has_safe_defaults() && base.writers == Writers::Any && asks_for_home
    }

    fn has_safe_defaults(&self) -> bool {
        self.catalogue.keys() == Keys::Consistent && self.catalogue.level() >= Level::SAFE_DEFAULTS
    }
}

/// The alteration that gives a table the dials `new`. It names the home, and so ends a failover, only if the request
/// does or the home changes.
pub(super) fn alteration(dials: PolicyChange, old: &Policy, new: &Policy) -> Alteration {
    if dials.apply(old) == *new {
        return Alteration::Change(dials);
    }
    let names_home = dials.writers.is_some() && !dials.keeps_home_of(old);
    let change = PolicyChange::between(old, new).filter(|_| !names_home);
    change.map_or_else(|| Alteration::Replace(new.clone()), Alteration::Change)
}

/// The guarantees that `new` lacks and `old` had. `None` for SQL databases, whose statements choose their dials.
pub(super) fn given_up(table: &str, old: Option<&Policy>, new: &Policy) -> Option<Vec<String>> {
    let before = old.map(Policy::gives_up).unwrap_or_default();
    let lost = new.gives_up().into_iter().filter(|loss| !before.contains(loss));
    sql_database(table).is_none().then(|| lost.map(str::to_owned).collect())
}
