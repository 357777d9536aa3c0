//! Applies changes of users, roles and the audit log's settings.

use std::collections::BTreeSet;

use lc_acl::ScramKeys;
use lc_core::{Level, NodeId};

use super::{Catalogue, Done};
use crate::{Access, AccessChange, Audit, NodePassword, Outcome, Refused};

impl Catalogue {
    /// Users, roles and the audit log's settings.
    pub fn access(&self) -> &Access {
        &self.access
    }

    pub(super) fn change_access(&mut self, change: &AccessChange) -> Result<Done, Refused> {
        if self.level() < Level::CONSENSUS {
            return Err(refused("users and the audit log need every node to run a release that supports them"));
        }
        if self.level() < change.level() {
            return Err(refused("this rule needs every node to run a release that supports it"));
        }
        let mut after = self.access.clone();
        match change {
            AccessChange::Users { change, is_admin } => {
                change
                    .rules()
                    .iter()
                    .flat_map(|rule| rule.split(' '))
                    .try_for_each(|rule| self.check_place_rule(rule))?;
                after.directory = after.directory.apply(change, *is_admin).map_err(refused)?;
                if let Some(is_replaced) = change.replaces_node_passwords() {
                    after.node_passwords.values_mut().for_each(|password| password.is_replaced = is_replaced);
                }
            }
            AccessChange::NodePassword { node, keys } => return Ok(self.set_node_password(*node, *keys)),
            AccessChange::Audit(audit) if !(1..=RETAIN_DAYS_MAX).contains(&audit.retain_days) => {
                return Err(refused(format!("retain_days = {}: must be 1 to {RETAIN_DAYS_MAX}", audit.retain_days)));
            }
            AccessChange::Audit(audit) => {
                let secret = after.audit.as_ref().unwrap_or(audit).secret.clone();
                after.audit = Some(Audit { secret, ..audit.clone() });
            }
        }
        let changed = after != self.access;
        self.access = after;
        self.restored.iter_mut().for_each(|restored| restored.has_own_access |= changed);
        Ok(Done { changed, outcome: Outcome::Noted })
    }

    /// The password of a removed node stays until this is called, so that a removal never opens the other nodes.
    fn set_node_password(&mut self, node: u16, keys: Option<ScramKeys>) -> Done {
        let mut after = self.access.node_passwords.clone();
        // A new node may have a copy of a file whose password was replaced.
        let is_replaced = after.values().any(|known| known.is_replaced && Some(known.keys) == keys);
        after.retain(|id, _| *id != node && self.node(NodeId(*id)).is_some_and(crate::Node::is_active));
        after.extend(keys.map(|keys| (node, NodePassword { keys, is_replaced })));
        let changed = after != self.access.node_passwords;
        self.access.node_passwords = after;
        Done { changed, outcome: Outcome::Noted }
    }

    /// Refuses a rule that names an unknown region or jurisdiction.
    fn check_place_rule(&self, rule: &str) -> Result<(), Refused> {
        let lower = rule.trim_start_matches('(').trim_end_matches(')').to_ascii_lowercase();
        let (kind, name, known): (_, _, BTreeSet<&str>) = match lower.split_once(':') {
            Some(("region", name)) => ("region", name, self.regions.keys().map(String::as_str).collect()),
            Some(("within", name)) => {
                ("jurisdiction", name, self.regions().flat_map(|it| &it.jurisdictions).map(String::as_str).collect())
            }
            _ => return Ok(()),
        };
        if known.contains(name) {
            return Ok(());
        }
        let known = if known.is_empty() { "none".to_owned() } else { Vec::from_iter(known).join(", ") };
        Err(refused(lc_acl::Error::rule(&lower, format!("unknown {kind}; the cluster has: {known}"))))
    }
}

fn refused(why: impl ToString) -> Refused {
    Refused::Access { why: why.to_string() }
}

const RETAIN_DAYS_MAX: u32 = 36_500;

#[cfg(test)]
mod tests {
    use lc_acl::{ScramKeys, UserChange};
    use lc_core::{Level, NodeId};

    use crate::catalogue::testing::{apply, three_regions};
    use crate::{AccessChange, Catalogue, Change};

    fn set(rule: &str) -> Change {
        let change = UserChange::SetUser { name: "ann".to_owned(), rules: vec!["on".to_owned(), rule.to_owned()] };
        Change::Access(AccessChange::Users { change, is_admin: true })
    }

    #[test]
    fn a_reset_of_the_default_user_replaces_node_passwords_until_their_files_change() {
        let mut catalogue = three_regions();
        let [old, new] = [b"old", b"new"].map(|password| Some(ScramKeys::derive([1; 16], password)));
        let publish = |node, keys| Change::Access(AccessChange::NodePassword { node, keys });
        let of_default = |rule: &str| {
            let change = UserChange::SetUser { name: "default".to_owned(), rules: vec![rule.to_owned()] };
            Change::Access(AccessChange::Users { change, is_admin: true })
        };
        assert!(apply(&mut catalogue, 20, publish(1, old)).is_err());
        let nodes = [1, 2, 3].map(NodeId).to_vec();
        apply(&mut catalogue, 21, Change::Level { level: Level::SAFE_DEFAULTS.0, nodes }).unwrap();
        for (change, replaced) in [
            (publish(1, old), &[false][..]),
            (set("resetpass"), &[false]),
            (of_default("resetpass"), &[true]),
            (publish(2, old), &[true, true]),
            (publish(1, new), &[false, true]),
            (of_default("nopass"), &[false, false]),
            (publish(2, None), &[false]),
        ] {
            apply(&mut catalogue, 22, change).unwrap();
            assert_eq!(Vec::from_iter(catalogue.access().node_passwords.values().map(|it| it.is_replaced)), replaced);
            assert_eq!(Catalogue::restore(&catalogue.snapshot()).as_ref(), Ok(&catalogue));
        }
        let backed_up = catalogue.backup_parts().access.node_passwords;
        assert_eq!(Vec::from_iter(backed_up.values().map(|it| Some(it.keys))), [new]);
    }

    #[test]
    fn users_need_the_format_level_and_known_places_and_survive_a_snapshot() {
        let mut catalogue = three_regions();
        assert!(apply(&mut catalogue, 20, set("+get")).is_err());
        let nodes = [1, 2, 3].map(NodeId).to_vec();
        apply(&mut catalogue, 21, Change::Level { level: Level::CONSENSUS.0, nodes }).unwrap();
        for rule in ["within:mars", "(+get region:mars)"] {
            let refused = apply(&mut catalogue, 22, set(rule)).unwrap_err().to_string();
            assert!(refused.contains(":mars': unknown") && catalogue.access().is_empty(), "{refused}");
        }
        let early = apply(&mut catalogue, 22, set("(RIGHT:gateway)")).unwrap_err().to_string();
        assert!(early.contains("every node"), "{early}");
        let region = format!("region:{}", catalogue.regions().next().unwrap().name);
        assert!(apply(&mut catalogue, 23, set(&region)).unwrap().changed);
        assert!(!apply(&mut catalogue, 24, set(&region)).unwrap().changed);
        assert_eq!(Catalogue::restore(&catalogue.snapshot()), Ok(catalogue));
    }
}
