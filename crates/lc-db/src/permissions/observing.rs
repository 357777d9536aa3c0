//! Which commands of other clients a user sees in `MONITOR` and `SLOWLOG`.

use bytes::Bytes;

use super::keys::Need;
use super::{Grant, Principal};
use crate::Command;
use crate::arguments::Args;

impl Principal {
    /// Whether `command` may show the user another client's command on these keys. `None`: that command may concern any
    /// key or channel.
    pub(crate) fn may_observe(&self, command: &Command, args: Args<'_>, keys: Option<&[Bytes]>) -> bool {
        let allows = |grant: &Grant| match keys {
            Some(keys) => keys.iter().all(|key| grant.allows_key(key, Need::Read)),
            None => grant.allows_all_keys(Need::Read) && grant.selector.channels == ["*"],
        };
        self.grants.iter().any(|grant| grant.check_name(command, args).is_ok() && allows(grant))
    }
}
