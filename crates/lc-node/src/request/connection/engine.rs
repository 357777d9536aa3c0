//! The accesses that an operation makes through its connection. [`lc_member::Request`] has their rules.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use lc_core::{NodeId, VersionVector};
use lc_db::{
    AckRequirement, Again, Engine, Error, Forwardable, Host, ReadRequirement, Receipt, RecordAccess, RemoteFetch,
    Reply, Turn, Txn, View, WatchStamp,
};
use lc_policy::Tables;

use super::Connection;
use super::driver::FETCH_TIMEOUT;
use crate::request::clients::{NOT_UNBLOCKED, WITH_ERROR};

impl RecordAccess for Connection {
    fn host(&self) -> &dyn Host {
        self.node.as_ref()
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
        self.node.member.write().check_is_primary(self.node.now(), keys)
    }

    fn write(&mut self, run: &mut dyn FnMut(&mut Txn<'_>) -> Result<Reply, Error>) -> Result<Reply, Error> {
        self.request.write(&mut self.runtime, &[], run).map(|reply| reply.unwrap_or(Reply::Nil))
    }

    fn all_plain(&self) -> bool {
        self.node.plain.load(Ordering::Relaxed)
    }

    fn tables(&self) -> Arc<Tables> {
        self.node.tables()
    }

    fn region_count(&self) -> usize {
        self.node.region_count()
    }

    fn has_neighbours(&self) -> bool {
        self.node.has_neighbours()
    }

    fn zone_count(&self) -> usize {
        self.node.zone_count()
    }

    fn node(&self) -> NodeId {
        NodeId(self.node.config.node_id)
    }

    fn applied(&self) -> VersionVector {
        self.node.member.read().session_vector(&VersionVector::new()).0
    }

    fn region(&self) -> &str {
        &self.node.config.region
    }

    fn require(&mut self, requirement: ReadRequirement) -> Result<Option<Reply>, Error> {
        self.request.require(&mut self.runtime, requirement)
    }

    fn again(&self) -> Option<Again> {
        self.request.again()
    }

    fn forward(&mut self, write: Forwardable) -> Result<Option<Reply>, Error> {
        self.request.forward(&mut self.runtime, write)
    }

    fn fetch(&mut self, fetch: RemoteFetch) -> Result<Option<Reply>, Error> {
        self.request.ask(|_| Some(self.node.start_fetch(fetch)))
    }

    fn forward_ahead(&mut self, write: Forwardable) -> bool {
        self.request.forward_ahead(&mut self.runtime, write)
    }

    fn next_ahead(&mut self) -> Result<Option<Reply>, Error> {
        self.request.next_ahead()
    }

    fn has_applied(&self, vector: &VersionVector) -> bool {
        self.node.member.read().has_applied(vector)
    }

    fn ack_requirement(&mut self, ack_requirement: AckRequirement) {
        self.request.ack_requirement(ack_requirement);
    }

    fn take_seen(&mut self) -> VersionVector {
        let seen = self.request.take_seen();
        self.serving.seen.merge(&seen);
        seen
    }

    fn receipt(&mut self) -> Receipt {
        if let Some(receipt) = self.forwarder.as_mut().and_then(|forwarder| forwarder.receipt.take()) {
            return receipt;
        }
        let node = &self.node;
        let staleness = |keys: &[&[u8]]| node.member.read().staleness_of_keys(node.now(), keys);
        self.request.receipt(&node.config.region, |other| node.region_of(other.0), staleness)
    }

    fn refused(&mut self) {
        self.request.refused();
    }

    fn session_token(&mut self, seen: &VersionVector) -> Result<String, Error> {
        let vector = self.request.session_vector(&self.node.member.read(), seen);
        let mut parts = self.forwarder.as_ref().map(|forwarder| forwarder.seen().clone()).unwrap_or_default();
        parts.entry(self.node.shard_number()).or_default().merge(&vector);
        self.node.seal_parts(&parts)
    }

    fn open_token(&mut self, token: &[u8]) -> Result<VersionVector, Error> {
        let parts = self.node.open_parts(token)?;
        let vector = parts.get(&self.node.shard_number()).cloned().unwrap_or_default();
        self.node.member.read().check_session(&vector)?;
        if self.node.has_other_shards() {
            self.forwarder().resume(parts);
        }
        Ok(vector)
    }
}

impl Engine for Connection {
    fn write_if_unchanged(
        &mut self,
        watched: &[(Bytes, WatchStamp)],
        run: &mut dyn FnMut(&mut Txn<'_>) -> Result<Reply, Error>,
    ) -> Result<Option<Reply>, Error> {
        self.request.write(&mut self.runtime, watched, run)
    }

    fn publish(&mut self, message: lc_db::Message) -> usize {
        if !self.request.wrote_uncommitted() {
            return self.node.publish_message(&message);
        }
        let receivers = self.node.receiver_count(&message);
        self.request.publish_later(&mut self.node.member.write(), message);
        receivers
    }

    fn watch(&mut self, key: &[u8]) -> WatchStamp {
        if self.node.config.bucket.is_some() {
            // WATCH cannot run again, so the thread waits.
            let fetches = self.node.member.read().fetch_heads(&[key]);
            fetches.iter().take(1).for_each(|fetch| crate::run_blocking(|| fetch.wait_for(FETCH_TIMEOUT)));
        }
        lc_store::without_waiting(|| self.node.member.write().watch(self.node.wall_ms(), key)).0
    }

    fn unwatch(&mut self, keys: &[(Bytes, WatchStamp)]) {
        if keys.is_empty() {
            return;
        }
        let mut member = self.node.member.write();
        keys.iter().for_each(|(key, _)| member.unwatch(key));
    }

    fn is_unchanged(&mut self, watched: &[(Bytes, WatchStamp)]) -> bool {
        self.node.member.read().is_unchanged(self.node.wall_ms(), watched)
    }

    fn key_state(&mut self, key: &[u8]) -> Result<u128, Error> {
        self.request.key_state(&mut self.runtime, key)
    }

    fn is_free(&mut self, keys: &[&[u8]]) -> bool {
        self.node.member.write().is_free(self.request.place(), keys)
    }

    fn join_wait_queue(&mut self, keys: &[&[u8]], left_ms: Option<u64>, takes: bool) -> Result<Turn, Error> {
        if self.is_unblocked()? {
            return Ok(Turn::Over);
        }
        Ok(self.request.join_wait_queue(&mut self.runtime, keys, left_ms, takes))
    }

    fn is_in_line(&self) -> bool {
        self.request.place().is_some()
    }

    fn is_unblocked(&mut self) -> Result<bool, Error> {
        match self.client.unblocked.swap(NOT_UNBLOCKED, Ordering::Relaxed) {
            NOT_UNBLOCKED => Ok(false),
            WITH_ERROR => Err(Error::Raised("UNBLOCKED client unblocked via CLIENT UNBLOCK".to_owned())),
            _ => Ok(true),
        }
    }

    fn leave_wait_queue(&mut self) {
        self.request.leave_wait_queue(&mut self.runtime);
        self.client.is_blocked.store(false, Ordering::Relaxed);
        self.client.unblocked.store(NOT_UNBLOCKED, Ordering::Relaxed);
    }
}
