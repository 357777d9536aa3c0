//! Permissions outside the node that has computed them: in an edge, or with a script on another node.

use lc_acl::Selector;

use super::{Grant, Principal};
use crate::arguments::Args;
use crate::commands::server::acl;
use crate::{Command, Error};

impl Principal {
    /// The user's name, and a further line `OWNER=RULES` for each selector that applies on this node.
    pub(crate) fn to_text(&self) -> String {
        let grants: String = self.grants.iter().map(|grant| format!("\n{}={}", grant.owner, grant.selector)).collect();
        format!("{}{grants}", self.name)
    }

    /// Parses the reply to `ACL EDGE`; `None` if it is malformed.
    pub fn from_text(text: &str) -> Option<Principal> {
        let mut lines = text.split('\n');
        let name = lines.next()?;
        let grant = |line: &str| {
            let (owner, rules) = line.split_once('=')?;
            Some(Grant { selector: Selector::parse(rules).ok()?, owner: owner.to_owned() })
        };
        let grants: Vec<Grant> = lines.map(grant).collect::<Option<_>>()?;
        let is_unrestricted = grants.iter().any(Grant::allows_everything);
        Some(Principal { name: name.into(), grants, is_unrestricted, ..Principal::default() })
    }

    /// Whether the user may run a command, whose arity must be right.
    pub fn allows(&self, command: &Command, args: Args<'_>, database: u8) -> bool {
        self.check(command, args, database).is_ok()
    }

    /// Fails unless the user may act for others. `+@all` is not enough, or many users could put other names into the
    /// audit log. A superuser could change those users' passwords anyway.
    pub(crate) fn check_edge(&self) -> Result<(), Error> {
        let has_rule = |grant: &Grant| {
            grant.selector.commands.iter().any(|(allows, name)| *allows && name == "acl|edge")
                && grant.check_name(&acl::COMMAND, &[b"edge".as_slice()]).is_ok()
        };
        if self.is_superuser || self.grants.iter().any(has_rule) {
            return Ok(());
        }
        Err(Error::NoPerm(format!(
            "User {} has no permissions to act as an edge: that needs +acl|edge, or +@all ~* &* in every region",
            self.name
        )))
    }
}
