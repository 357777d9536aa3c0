//! A client's way to a simulated member: the part of a node's connection, without locks and tasks. Both run [`lc_member::Request`].

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_core::{NodeId, VersionVector};
use lc_db::{
    AckRequirement, Again, Bounds, Engine, Error, Host, ReadRequirement, Reply, SessionKey, Token, Turn, Txn, View,
    WatchStamp,
};
use lc_journal::Position;
use lc_member::{Member, Outgoing, Request, Settings, Settled};
use lc_policy::Tables;

use crate::cluster::waits::{Line, Waits};
use crate::settings::zone_count;

/// An `lc_db::Engine` on a simulated member, for one execution.
pub(crate) struct Client<'a> {
    pub member: &'a mut Member,
    pub request: &'a mut Request,
    pub waits: &'a mut Waits,
    pub out: &'a mut Vec<Outgoing>,
    pub tables: Arc<Tables>,
    pub settings: &'a Settings,
    pub regions: usize,
    pub now: Duration,
    pub wall_ms: u64,
    pub seed: u64,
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
    pub(super) fn execute_write<T>(
        &mut self,
        run: impl FnOnce(&mut Member, u64, u64) -> (Result<T, Error>, Option<Position>),
    ) -> Result<T, Error> {
        let (wall_ms, seed) = (self.wall_ms, self.seed);
        let outcome = self.request.write(self.member, self.now, |member| run(member, wall_ms, seed));
        match outcome {
            Err(full @ Error::JournalFull { .. }) => Err(self.request.wait_for_journal(self.now, &full)),
            outcome => outcome,
        }
    }
}

impl Engine for Client<'_> {
    fn host(&self) -> &dyn Host {
        self
    }

    fn read(&mut self, keys: &[&[u8]], run: &mut dyn FnMut(&View<'_>) -> Result<Reply, Error>) -> Result<Reply, Error> {
        let outcome = self.request.read(self.member, (self.wall_ms, self.seed), keys, run);
        self.request.hold_read(self.member, self.now);
        self.wait_if_locked(outcome)
    }

    fn read_latest(
        &mut self,
        keys: &[&[u8]],
        ack_requirement: Option<AckRequirement>,
        run: &mut dyn FnMut(&View<'_>) -> Result<Reply, Error>,
    ) -> Result<Reply, Error> {
        let moment = (self.wall_ms, self.seed);
        let outcome = self.request.read_latest(self.member, self.now, moment, (keys, ack_requirement), run);
        self.request.hold_read(self.member, self.now);
        self.wait_if_locked(outcome)
    }

    fn list_only(&mut self, pattern: Option<&[u8]>) {
        self.request.list_only(pattern);
    }

    /// Simulated clients do not subscribe.
    fn publish(&mut self, _message: lc_db::Message) -> usize {
        0
    }

    fn check_primary(&mut self, keys: &[&[u8]]) -> Result<(), Error> {
        self.member.check_is_primary(self.now, keys)
    }

    fn write(&mut self, run: &mut dyn FnMut(&mut Txn<'_>) -> Result<Reply, Error>) -> Result<Reply, Error> {
        self.write_of_any_length(&[], run).map(|reply| reply.unwrap_or(Reply::Nil))
    }

    fn write_if_unchanged(
        &mut self,
        watched: &[(Bytes, WatchStamp)],
        run: &mut dyn FnMut(&mut Txn<'_>) -> Result<Reply, Error>,
    ) -> Result<Option<Reply>, Error> {
        self.write_of_any_length(watched, run)
    }

    fn watch(&mut self, key: &[u8]) -> WatchStamp {
        self.member.watch(self.wall_ms, key)
    }

    fn unwatch(&mut self, keys: &[(Bytes, WatchStamp)]) {
        keys.iter().for_each(|(key, _)| self.member.unwatch(key));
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
        self.member.session_vector(&VersionVector::new()).0
    }

    fn is_unchanged(&mut self, watched: &[(Bytes, WatchStamp)]) -> bool {
        self.member.is_unchanged(self.wall_ms, watched)
    }

    fn key_state(&mut self, key: &[u8]) -> Result<u128, Error> {
        self.wait_if_locked(self.member.key_state(self.wall_ms, key))
    }

    fn require(&mut self, requirement: ReadRequirement) -> Result<Option<Reply>, Error> {
        let (member, now, out, mistake) = (&mut *self.member, self.now, &mut *self.out, self.mistake);
        self.request.require(requirement, |requirement| {
            let requirement = mistake.require(requirement, member, now);
            member.require(now, requirement, out)
        })
    }

    fn again(&self) -> Option<Again> {
        self.request.again()
    }

    fn forward_ahead(&mut self, requirement: ReadRequirement) -> bool {
        let ticket = self.request.forward_ahead(self.member, self.now, requirement, self.out);
        self.waits.ahead.extend(ticket);
        ticket.is_some()
    }

    fn next_ahead(&mut self) -> Result<Option<Reply>, Error> {
        self.request.require(ReadRequirement::default(), |_| self.waits.ahead.pop_front())
    }

    fn is_free(&mut self, keys: &[&[u8]]) -> bool {
        self.member.is_free(self.waits.line.as_ref().map(|line| line.ticket), keys)
    }

    fn join_wait_queue(&mut self, keys: &[&[u8]], left_ms: Option<u64>, takes: bool) -> Result<Turn, Error> {
        let ticket = self.waits.line.as_ref().map(|line| line.ticket);
        let (ticket, runs_again) = self.member.join_wait_queue(self.now, ticket, keys, takes);
        let until = left_ms.map(|left_ms| self.now + Duration::from_millis(left_ms));
        self.waits.line = Some(Line { ticket, is_blocked: !runs_again, until });
        Ok(if runs_again { Turn::Again } else { Turn::Later })
    }

    fn is_in_line(&self) -> bool {
        self.waits.line.is_some()
    }

    /// Simulated clients never send `CLIENT UNBLOCK`.
    fn is_unblocked(&mut self) -> Result<bool, Error> {
        Ok(false)
    }

    /// Simulated clients ask for no receipts.
    fn receipt(&mut self) -> lc_db::Receipt {
        lc_db::Receipt::default()
    }

    fn refused(&mut self) {
        self.request.refused();
    }

    fn leave_wait_queue(&mut self) {
        self.waits.leave_wait_queue(self.member);
    }

    fn has_applied(&self, vector: &VersionVector) -> bool {
        self.member.has_applied(vector)
    }

    fn ack_requirement(&mut self, ack_requirement: AckRequirement) {
        self.request.ack_requirement(self.mistake.ack_requirement(ack_requirement));
    }

    fn take_seen(&mut self) -> VersionVector {
        self.mistake.seen(self.request.take_seen())
    }

    fn session_token(&mut self, seen: &VersionVector) -> Result<String, Error> {
        let (vector, wait) = self.member.session_vector(seen);
        // The token must not name a write that a crash could still take away.
        self.request.must_wait(wait);
        Ok(Token::seal(&vector, &SessionKey::new(SECRET)))
    }

    fn open_token(&mut self, token: &[u8]) -> Result<VersionVector, Error> {
        let vector = Token::open(token, &[SessionKey::new(SECRET)])?;
        self.member.check_session(&vector)?;
        Ok(self.mistake.resumed(vector))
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
    fn now_ms(&self) -> u64 {
        self.wall_ms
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
    fn authenticate(&self, _user: &[u8], _password: &[u8]) -> bool {
        false
    }
    fn clients(&self) -> Vec<(u64, String)> {
        Vec::new()
    }
    fn kill_client(&self, _id: u64) -> bool {
        false
    }
}
