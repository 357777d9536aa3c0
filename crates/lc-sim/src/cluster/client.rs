//! A client's way to a simulated member: the part of a node's connection, without locks and tasks. Both run [`lc_member::Request`].

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_core::{NodeId, VersionVector};
use lc_db::{
    AckRequirement, Again, Bounds, Engine, Error, Forwardable, Host, ReadRequirement, RecordAccess, RemoteFetch, Reply,
    SessionKey, Token, Turn, Txn, View, WatchStamp,
};
use lc_member::{MayWait, Member, Request, Settings, Settled, Step, Ticket};
use lc_policy::Tables;

use crate::cluster::waits::SimulatedRuntime;
use crate::settings::zone_count;

/// An `lc_db::Engine` on a simulated member, for one execution.
pub(crate) struct Client<'a> {
    pub runtime: SimulatedRuntime<'a>,
    pub request: &'a mut Request,
    pub tables: Arc<Tables>,
    pub settings: &'a Settings,
    pub regions: usize,
    pub mistake: &'a dyn Mistake,
}

/// Changes that a seeded bug makes to a client's questions to its member, and to the answers. By default none.
pub(crate) trait Mistake {
    fn require(&self, requirement: ReadRequirement, _member: &Member, _now: Duration) -> ReadRequirement {
        requirement
    }

    fn ack_requirement(&self, ack_requirement: AckRequirement) -> AckRequirement {
        ack_requirement
    }

    /// The outcome that the member has settled for a command.
    fn settled(&self, settled: Settled) -> Settled {
        settled
    }

    /// The vector that another region's answer has shown.
    fn seen(&self, seen: VersionVector) -> VersionVector {
        seen
    }

    /// The vector of a session that comes from another region.
    fn resumed(&self, seen: VersionVector) -> VersionVector {
        seen
    }
}

impl Client<'_> {
    /// Executes an operation once. Returns its result and its hold, unless it waits.
    pub(crate) fn step<R: MayWait>(&mut self, operation: impl FnOnce(&mut Self) -> R) -> Option<(R, Option<Ticket>)> {
        let result = operation(self);
        let (done, wait, durable) = match self.request.finish(result) {
            Step::Done { result, durable, hold } => (Some((result, hold)), None, durable),
            Step::Wait { wait, durable } => (None, Some(wait), durable),
        };
        let waits = &mut *self.runtime.waits;
        (waits.command, waits.durable) = (wait, waits.durable.max(durable));
        waits.executed(self.runtime.member);
        done
    }
}

impl RecordAccess for Client<'_> {
    fn host(&self) -> &dyn Host {
        self
    }

    fn read(&mut self, keys: &[&[u8]], run: &mut dyn FnMut(&View<'_>) -> Result<Reply, Error>) -> Result<Reply, Error> {
        self.request.read(&mut self.runtime, keys, run)
    }

    fn read_latest(
        &mut self,
        keys: &[&[u8]],
        ack_requirement: Option<AckRequirement>,
        run: &mut dyn FnMut(&View<'_>) -> Result<Reply, Error>,
    ) -> Result<Reply, Error> {
        self.request.read_latest(&mut self.runtime, keys, ack_requirement, run)
    }

    fn expect_long(&mut self) {
        self.request.expect_long();
    }

    fn list_only(&mut self, pattern: Option<&[u8]>) {
        self.request.list_only(pattern);
    }

    fn check_primary(&mut self, keys: &[&[u8]]) -> Result<(), Error> {
        self.runtime.member.check_is_primary(self.runtime.now, keys)
    }

    fn write(&mut self, run: &mut dyn FnMut(&mut Txn<'_>) -> Result<Reply, Error>) -> Result<Reply, Error> {
        self.request.write(&mut self.runtime, &[], run).map(|reply| reply.unwrap_or(Reply::Nil))
    }

    fn all_plain(&self) -> bool {
        self.tables.all_plain()
    }

    fn tables(&self) -> Arc<Tables> {
        self.tables.clone()
    }

    fn region_count(&self) -> usize {
        self.regions
    }

    fn has_neighbours(&self) -> bool {
        self.settings.peers.iter().any(|peer| peer.region == self.settings.region)
    }

    fn zone_count(&self) -> usize {
        zone_count(self.settings)
    }

    fn region(&self) -> &str {
        &self.settings.region
    }

    fn node(&self) -> NodeId {
        self.settings.node
    }

    fn applied(&self) -> VersionVector {
        self.runtime.member.session_vector(&VersionVector::new()).0
    }

    fn require(&mut self, requirement: ReadRequirement) -> Result<Option<Reply>, Error> {
        let requirement = self.mistake.require(requirement, self.runtime.member, self.runtime.now);
        self.request.require(&mut self.runtime, requirement)
    }

    fn again(&self) -> Option<Again> {
        self.request.again()
    }

    fn forward(&mut self, write: Forwardable) -> Result<Option<Reply>, Error> {
        self.request.forward(&mut self.runtime, write)
    }

    /// Only a real node sends these requests.
    fn fetch(&mut self, _fetch: RemoteFetch) -> Result<Option<Reply>, Error> {
        Ok(None)
    }

    fn forward_ahead(&mut self, write: Forwardable) -> bool {
        self.request.forward_ahead(&mut self.runtime, write)
    }

    fn next_ahead(&mut self) -> Result<Option<Reply>, Error> {
        self.request.next_ahead()
    }

    /// Simulated clients ask for no receipts.
    fn receipt(&mut self) -> lc_db::Receipt {
        lc_db::Receipt::default()
    }

    fn refused(&mut self) {
        self.request.refused();
    }

    fn has_applied(&self, vector: &VersionVector) -> bool {
        self.runtime.member.has_applied(vector)
    }

    fn ack_requirement(&mut self, ack_requirement: AckRequirement) {
        self.request.ack_requirement(self.mistake.ack_requirement(ack_requirement));
    }

    fn take_seen(&mut self) -> VersionVector {
        self.mistake.seen(self.request.take_seen())
    }

    fn session_token(&mut self, seen: &VersionVector) -> Result<String, Error> {
        Ok(Token::seal(&self.request.session_vector(self.runtime.member, seen), &SessionKey::new(SECRET)))
    }

    fn open_token(&mut self, token: &[u8]) -> Result<VersionVector, Error> {
        let vector = Token::open(token, &[SessionKey::new(SECRET)])?;
        self.runtime.member.check_session(&vector)?;
        Ok(self.mistake.resumed(vector))
    }
}

impl Engine for Client<'_> {
    fn write_if_unchanged(
        &mut self,
        watched: &[(Bytes, WatchStamp)],
        run: &mut dyn FnMut(&mut Txn<'_>) -> Result<Reply, Error>,
    ) -> Result<Option<Reply>, Error> {
        self.request.write(&mut self.runtime, watched, run)
    }

    /// Simulated clients do not subscribe.
    fn publish(&mut self, _message: lc_db::Message) -> usize {
        0
    }

    fn watch(&mut self, key: &[u8]) -> WatchStamp {
        self.runtime.member.watch(self.runtime.wall_ms, key)
    }

    fn unwatch(&mut self, keys: &[(Bytes, WatchStamp)]) {
        keys.iter().for_each(|(key, _)| self.runtime.member.unwatch(key));
    }

    fn is_unchanged(&mut self, watched: &[(Bytes, WatchStamp)]) -> bool {
        self.runtime.member.is_unchanged(self.runtime.wall_ms, watched)
    }

    fn key_state(&mut self, key: &[u8]) -> Result<u128, Error> {
        self.request.key_state(&mut self.runtime, key)
    }

    fn is_free(&mut self, keys: &[&[u8]]) -> bool {
        self.runtime.member.is_free(self.request.place(), keys)
    }

    fn join_wait_queue(&mut self, keys: &[&[u8]], left_ms: Option<u64>, takes: bool) -> Result<Turn, Error> {
        Ok(self.request.join_wait_queue(&mut self.runtime, keys, left_ms, takes))
    }

    fn is_in_line(&self) -> bool {
        self.request.place().is_some()
    }

    /// Simulated clients never send `CLIENT UNBLOCK`.
    fn is_unblocked(&mut self) -> Result<bool, Error> {
        Ok(false)
    }

    fn leave_wait_queue(&mut self) {
        self.request.leave_wait_queue(&mut self.runtime);
    }
}

/// The writes that a session with this token has seen.
pub(crate) fn seen_by(token: &[u8]) -> Option<VersionVector> {
    Token::open(token, &[SessionKey::new(SECRET)]).ok()
}

const SECRET: [u8; lc_db::SECRET_BYTES] = [7; lc_db::SECRET_BYTES];

/// Simulated clients ask nothing about the node but its time and its limits.
impl Host for Client<'_> {
    /// Small collections need several entries here when they are copied, as large ones do in a node.
    fn bounds(&self) -> Bounds {
        Bounds { copy_entry_bytes: 64, ..Bounds::default() }
    }
    fn ownership(&self) -> lc_db::Ownership {
        self.tables.shard().cloned().map(lc_db::Ownership::Shard).unwrap_or_default()
    }
    fn now_ms(&self) -> u64 {
        self.runtime.wall_ms
    }
    fn info(&self, _section: Option<&str>) -> String {
        String::new()
    }
    fn config(&self) -> Vec<(String, String)> {
        Vec::new()
    }
    fn set_config(&self, name: &str, _value: &str) -> Result<(), Error> {
        Err(Error::caller(format!("{name} cannot be changed in a simulation")))
    }
    fn reset_statistics(&self) {}
    fn password_required(&self) -> bool {
        false
    }
    fn authenticate(&self, _client: u64, _user: &str, _password: &[u8]) -> bool {
        false
    }
    fn clients(&self) -> Vec<(u64, String)> {
        Vec::new()
    }
    fn kill_client(&self, _id: u64) -> bool {
        false
    }
}
