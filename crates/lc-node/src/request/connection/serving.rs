//! The steps around a client's command: a pause before it, the wait of `WAIT`, and its statistics afterwards.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use lc_core::VersionVector;
use lc_db::{Call, Engine, Error, RecordAccess, ReplicaWait, Reply, Run, Session, SlowEntry, put_back};
use lc_member::{MayWait, Runtime, Wait};

use super::{Connection, Unreleased};
use crate::request::clients::NOT_UNBLOCKED;
use crate::request::waiting::Awaited;

/// The state of the current command, and the writes that `WAIT` covers.
#[derive(Default)]
pub(super) struct Serving {
    /// When the current command was first executed, if it has to be executed again.
    since: Option<Duration>,
    /// The time that the commands of the current batch have taken.
    pub busy: Duration,
    /// The entries that other nodes have named in their answers to the current command.
    pub seen: VersionVector,
    /// The connection's forwarded writes.
    forwarded: VersionVector,
    /// The tables with a restricted placement that the connection has written to.
    restricted: BTreeSet<String>,
    has_written_in_other_shard: bool,
}

impl Connection {
    /// A [`Connection::step`] of a Redis client's command. A result of `None` stands for
    /// [`Connection::deferred_reply`], and occurs only if `may_defer` is set.
    #[inline]
    pub fn serve(
        &mut self,
        session: &mut Session,
        words: &[&[u8]],
        may_defer: bool,
    ) -> Option<Unreleased<Option<Reply>>> {
        self.step(|connection| connection.execute_monitored(session, words, may_defer))
    }

    /// Ends the blocking command of a client that has disconnected. If its primary has just taken an element, that is put
    /// back. If the future is dropped, the element may be lost.
    pub async fn put_back(&mut self, session: &mut Session, words: &[Bytes]) {
        if session.waits_elsewhere() {
            self.request.cancel(&mut self.runtime);
            self.wait().await;
            session.give_up();
            let taken = self.run_command(session, words).await;
            for words in put_back(words, taken.peek()) {
                drop(self.run_command(session, &words).await);
            }
        }
    }

    /// Like [`Connection::execute`], for a client's command.
    #[inline]
    pub(crate) fn execute_monitored(
        &mut self,
        session: &mut Session,
        words: &[&[u8]],
        may_defer: bool,
    ) -> Option<Reply> {
        let (call, now, since) = (Call::parse(words, session), self.node.now(), self.serving.since.take());
        if since.is_none()
            && (self.node.observation.is_paused(now, true) || self.runtime.woke_clients_at.is_some())
            && let Some(wait) =
                self.pause(call.as_ref(), session, now).or_else(|| self.yield_to_woken(call.as_ref(), session, now))
        {
            return Some(Reply::Error(self.request.suspend(wait)));
        }
        // A blocked client waits for as long as it likes, so that time is not the command's.
        let began = since.filter(|_| !session.is_waiting()).unwrap_or(now);
        session.waits_for_replicas = false;
        let mut reply = self.execute(session, call.as_ref(), words, may_defer);
        if let Some(wait) = call.as_ref().and_then(ReplicaWait::of)
            && matches!(reply, Some(Reply::Int(_) | Reply::Array(_)))
        {
            reply = Some(self.answer_wait(wait, since.unwrap_or(now), now).into());
            session.waits_for_replicas = reply.is_later();
        }
        let error = if let Some(Reply::Error(error)) = &reply { Some(error) } else { None };
        if let Some(call) = &call {
            if self.node.observation.has_monitors() && since.is_none() && !error.is_some_and(Call::is_rejected_by) {
                self.node.show_to_monitors(call, &self.client);
            }
            if !self.all_plain() || self.forwarder.is_some() {
                self.note_write(call, reply.as_ref());
            }
        }
        match error {
            Some(Error::Later) => self.serving.since = since.or(Some(now)),
            _ => {
                let ended = self.node.now();
                self.serving.busy += ended.saturating_sub(now);
                self.record(call.as_ref(), session, ended.saturating_sub(began), reply.as_ref());
            }
        }
        reply
    }

    /// Whether the commands since [`Connection::worked`] have taken so long that other connections have to get a turn,
    /// or the client has to wait after a sign-in.
    #[inline]
    pub fn is_turn_over(&self) -> bool {
        self.serving.busy >= crate::request::turn::TURN_MAX || self.client.is_delayed()
    }

    /// The wait for the end of `CLIENT PAUSE`, if that applies to the command.
    #[cold]
    fn pause(&self, call: Option<&Call<'_>>, session: &Session, now: Duration) -> Option<Wait<Awaited>> {
        let call = call.filter(|call| self.client.is_redis() && call.name() != ("client", "unpause"))?;
        let writes = match call.command().name {
            "exec" => session.has_queued_writes(),
            name => call.may_write() || name.ends_with("publish"),
        };
        self.is_paused(now, writes).then_some(Wait::Pause { writes })
    }

    /// Also records the answer for `INFO`.
    pub(super) fn is_paused(&self, now: Duration, writes: bool) -> bool {
        let is_paused = self.node.observation.is_paused(now, writes);
        self.client.is_paused.store(is_paused, Ordering::Relaxed);
        is_paused
    }

    /// The wait for the blocked clients that an earlier write has woken, as Redis serves those first. Within a pipeline
    /// only reads wait, so that its writes still share one sync.
    #[cold]
    fn yield_to_woken(&mut self, call: Option<&Call<'_>>, session: &Session, now: Duration) -> Option<Wait<Awaited>> {
        let reads = session.queued().is_none() && call.is_some_and(|call| matches!(call.command().run, Run::Read(_)));
        if reads || self.serving.busy.is_zero() {
            if self.client.is_redis() && self.awaits_woken_clients(now) {
                return Some(Wait::WokenClients);
            }
            self.runtime.woke_clients_at = None;
        }
        None
    }

    pub(super) fn awaits_woken_clients(&self, now: Duration) -> bool {
        self.runtime.woke_clients_at.is_some_and(|at| now < at + YIELD_MAX)
            && self.runtime.member().has_woken(self.id())
    }

    #[inline]
    fn record(&self, call: Option<&Call<'_>>, session: &Session, took: Duration, reply: Option<&Reply>) {
        let (node, monitoring) = (&self.node, &self.node.observation.monitoring);
        monitoring.note_latency("command", took, || node.wall_ms());
        if monitoring.record(self.client.id, call, took, reply)
            && let Some(call) = call
        {
            let (excerpt, address) = (call.for_slow_log(&node.tables()), self.client.address().to_owned());
            monitoring.log_slow(SlowEntry {
                at_ms: node.wall_ms(),
                took,
                excerpt,
                address,
                name: session.name.clone(),
            });
        }
    }

    /// Notes where a write went, unless it is an ordinary one on this node.
    fn note_write(&mut self, call: &Call<'_>, reply: Option<&Reply>) {
        let seen = std::mem::take(&mut self.serving.seen);
        if !call.may_write() {
            return;
        }
        self.serving.forwarded.merge(&seen);
        let is_forwarded = reply.is_none() || self.forwarder.as_ref().is_some_and(|forwarder| forwarder.is_waiting());
        self.serving.has_written_in_other_shard |= is_forwarded;
        if !matches!(reply, Some(Reply::Error(error)) if error.fault() == lc_core::Fault::Caller) {
            self.serving.restricted.extend(call.restricted_tables(&self.node.tables()));
        }
    }

    #[cold]
    fn answer_wait(&mut self, wait: ReplicaWait, began: Duration, now: Duration) -> Result<Reply, Error> {
        let until = wait.timeout.map(|timeout| began.saturating_add(timeout));
        let count = self.replica_count()?;
        if count < wait.replicas && until.is_none_or(|until| now < until) && !self.is_unblocked()? {
            return Err(self.request.suspend(Wait::Replicas { wanted: wait.replicas, until }));
        }
        // A forwarded write is applied here, but may not be durable here yet.
        self.request.session_vector(&self.runtime.member(), &VersionVector::new());
        Ok(wait.reply(count))
    }

    /// The number of other nodes that have all of the connection's writes.
    fn replica_count(&self) -> Result<usize, Error> {
        let tables = self.node.tables();
        let written: Vec<_> = self.serving.restricted.iter().filter_map(|name| tables.named(name)).collect();
        if self.serving.has_written_in_other_shard || written.iter().any(|table| !table.is_held_in(self.region())) {
            return Err(Error::caller(
                "this connection has written keys of another shard, or of a table that this region does not store, \
                 and this node cannot count their copies; use WITH ACK or the dial ack",
            ));
        }
        let mut writes = self.serving.forwarded.clone();
        self.runtime.last_write.into_iter().for_each(|dot| writes.raise(dot.replica, dot.seq));
        let holds = |region: &str| written.iter().all(|table| table.is_held_in(region));
        self.runtime.member().replica_count(&writes, &holds)
    }

    pub(super) fn awaits_replicas(&self, wanted: usize) -> bool {
        self.client.unblocked.load(Ordering::Relaxed) == NOT_UNBLOCKED
            && self.replica_count().is_ok_and(|count| count < wanted)
    }
}

/// A woken client may itself be held up, by a pause or by replies that it does not read.
const YIELD_MAX: Duration = Duration::from_millis(250);
