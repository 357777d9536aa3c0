//! The records and the other regions, as any caller sees them.

use std::sync::Arc;

use lc_core::{NodeId, VersionVector};
use lc_policy::Tables;

use crate::{AckRequirement, Again, Error, Forwardable, Host, ReadRequirement, Receipt, RemoteFetch, Reply, Txn, View};

/// The place where operations run: a node, a simulated node, or a replica in a test. No method has a default, so that the
/// simulator cannot skip a path by omission.
pub trait RecordAccess {
    /// The node, apart from its records.
    fn host(&self) -> &dyn Host;

    /// Runs a read at one moment. `keys` are the keys that it looks at; empty: it may look at all keys.
    fn read(&mut self, keys: &[&[u8]], run: &mut dyn FnMut(&View<'_>) -> Result<Reply, Error>) -> Result<Reply, Error>;

    /// Runs a read that shows the latest write of its keys, on their primary or under a read lease; [`Error::NoHome`]: this node
    /// has neither lease. The reply waits for `ack_requirement` if that asks for more copies than the keys' tables do.
    fn read_latest(
        &mut self,
        keys: &[&[u8]],
        ack_requirement: Option<AckRequirement>,
        run: &mut dyn FnMut(&View<'_>) -> Result<Reply, Error>,
    ) -> Result<Reply, Error>;

    /// Runs a write as one entry; an error leaves nothing behind.
    fn write(&mut self, run: &mut dyn FnMut(&mut Txn<'_>) -> Result<Reply, Error>) -> Result<Reply, Error>;

    /// Makes the reads and writes of this execution run on a snapshot at once.
    fn expect_long(&mut self);

    /// Until this is called with `None`, reads list only keys of the pattern's table. Their replies need not wait for
    /// uncommitted writes to other tables.
    fn list_only(&mut self, pattern: Option<&[u8]>);

    /// Whether every table is local and typed. Then commands need none of the following methods.
    fn all_plain(&self) -> bool;

    /// The tables and their dials.
    fn tables(&self) -> Arc<Tables>;

    /// How many regions the cluster has.
    fn region_count(&self) -> usize;

    /// Whether this region has other nodes.
    fn has_neighbours(&self) -> bool;

    /// How many zones of this region have nodes.
    fn zone_count(&self) -> usize;

    /// The region of this node.
    fn region(&self) -> &str;

    /// This node.
    fn node(&self) -> NodeId;

    /// Whether this node is the primary of these keys, and no other node can have replaced it. A write that changes nothing would not find out otherwise.
    fn check_primary(&mut self, keys: &[&[u8]]) -> Result<(), Error>;

    /// The vector of everything that is applied here.
    fn applied(&self) -> VersionVector;

    /// Asks for the conditions that a command needs. [`Error::Later`] means that they are not met yet: the same command
    /// must be executed again later, and then this returns `Ok`, with the reply if another region ran the command.
    fn require(&mut self, requirement: ReadRequirement) -> Result<Option<Reply>, Error>;

    /// Has the primary execute a write, and waits in the same way. `None`: this node is the primary.
    fn forward(&mut self, write: Forwardable) -> Result<Option<Reply>, Error>;

    /// Has a region that stores the tables execute a request, and waits in the same way. `None`: it cannot be sent.
    fn fetch(&mut self, fetch: RemoteFetch) -> Result<Option<Reply>, Error>;

    /// The last forwarded write with its earlier outcome, if its primary has failed and this node has been promoted.
    fn again(&self) -> Option<Again>;

    /// Passes a write on although an earlier command of the connection still waits; false: it has to wait for its turn.
    fn forward_ahead(&mut self, write: Forwardable) -> bool;

    /// The reply to the first write that was forwarded ahead of its turn and has no reply yet, as [`RecordAccess::require`] gives it.
    fn next_ahead(&mut self) -> Result<Option<Reply>, Error>;

    /// Whether every entry in `vector` is applied here. Once true, this stays true.
    fn has_applied(&self, vector: &VersionVector) -> bool;

    /// Sets the acknowledgements that the next write waits for before its reply is sent, if it writes anything.
    fn ack_requirement(&mut self, ack_requirement: AckRequirement);

    /// Takes the entries that the last answer showed beyond those applied here. Later reads of the session must include
    /// them.
    fn take_seen(&mut self) -> VersionVector;

    /// How the last command was answered.
    fn receipt(&mut self) -> Receipt;

    /// The last command was refused: the next receipt must not be that of the one before.
    fn refused(&mut self);

    /// A token for everything that this connection may have written or seen; `seen` holds the entries that it saw in
    /// other regions.
    fn session_token(&mut self, seen: &VersionVector) -> Result<String, Error>;

    /// The version vector in a token. An error if the token is from another cluster, or names writes that cannot exist.
    fn open_token(&mut self, token: &[u8]) -> Result<VersionVector, Error>;
}
