//! The changes of users that SQL statements make. A database can be in any shard, but shard 0 has the users.

use std::time::Duration;

use lc_acl::UserChange;
use lc_catalogue::AccessChange;

use super::Request;
use crate::SqlNode;
use crate::admin::Refusal;

const TIMEOUT: Duration = Duration::from_secs(30);

impl SqlNode {
    /// Changes users for the user `by`. If the future is dropped, the change may still be made.
    pub async fn change_users(&self, by: &str, mut change: UserChange, is_admin: bool) -> Result<(), Refusal> {
        let node = &self.0;
        if node.shard().is_none_or(|shard| shard.number == 0) {
            node.change_access(by, AccessChange::Users { change, is_admin }).await?;
            return node.push_definitions(&[], false).await;
        }
        crate::shards::discovery::poll_missing(node).await;
        let leader = node.shards.map.read().leader_of(0);
        let leader = leader.ok_or_else(|| Refusal::unavailable("shard 0, which has the users, is unreachable"))?;
        node.hash_passwords(&mut change)?;
        node.request_shard(&leader, &Request::ChangeUsers { by: by.to_owned(), change, is_admin }, TIMEOUT).await
    }
}
