//! The shards that a route concerns. `docs/operate/shards.md` lists them for operators.

use super::merge::Merge;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Scope {
    /// The route runs commands, and each goes to the shard of its keys.
    Keys,
    /// The node that is asked, or a node of the shard that the request names.
    Node,
    /// The node that is asked. The request cannot be relayed.
    Direct,
    /// Any node answers for the whole cluster.
    Cluster,
    /// A change that shard 0 makes and the others copy.
    Definition,
    /// Only shard 0 knows the answer.
    First,
    /// All shards, unless the request names one.
    Every(Merge),
    /// The request must name a shard, because the answer of one shard would pass for that of the cluster.
    Named,
    /// The feature cannot span shards, for this reason.
    Refused(&'static str),
}
