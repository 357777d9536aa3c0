//! Executes the commands that a node of another shard forwards for one client.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use lc_core::wire::Reader;
use lc_db::{CarriedScripts, Error, Ownership, Receipt, RecordAccess, Reply, Session, Watch, Words};

use super::command_frames::{Call, Caller, Opening, Response};
use super::link::{COMMANDS, Link};
use super::stand_ins;
use crate::request::turn::Turn;
use crate::{ClientInfo, Connection, Node, Unreleased};

/// The session of one link.
pub(super) struct Executor {
    connection: Connection,
    session: Session,
    caller: Option<Arc<Caller>>,
    /// The client's transaction whose watches the session has.
    transaction: Option<u64>,
    /// Why the client's session token is not valid in this shard.
    bad_session: Option<Error>,
    /// How many of the next calls have been forwarded to their primary before their turn.
    forwarded_ahead: usize,
    unsent: Vec<Unsent>,
    unsent_bytes: usize,
}

/// A reply that waits until its write is durable and acknowledged.
struct Unsent {
    reply: Unreleased<Reply>,
    place: Option<usize>,
    wants_receipt: bool,
    resumed: Option<Words>,
}

impl Executor {
    pub(super) fn new(node: &Arc<Node>) -> Executor {
        let connection = node.connect(ClientInfo { address: "shard".to_owned(), ..ClientInfo::default() });
        let session = Session::new(connection.id());
        Executor {
            connection,
            session,
            caller: None,
            transaction: None,
            bad_session: None,
            forwarded_ahead: 0,
            unsent: Vec::new(),
            unsent_bytes: 0,
        }
    }

    /// Executes a frame of calls, and sends a response to each. An error ends the link.
    pub(super) async fn run(&mut self, link: &mut Link, frame: Bytes, is_member: bool) -> io::Result<()> {
        let mut reader = Reader::new(frame);
        let opening = Opening::decode(&mut reader).map_err(io::Error::other)?;
        let (subscriber, resumes, is_near) = (opening.subscriber, opening.resumes, self.is_near(link));
        self.open(opening);
        self.connection.begins(&mut self.session);
        let mut is_ready = is_member && matches!(self.connection.node.shards.ownership(), Ownership::Shard(_));
        let mut turn = Turn::default();
        while reader.remaining() > 0 {
            let call = Call::decode(&mut reader).map_err(io::Error::other)?;
            self.session.track_for(subscriber.filter(|_| call.caller.is_tracked));
            // The primary may have executed a forwarded call, so the sender must not be told to retry it.
            let is_executed = is_ready || self.forwarded_ahead > 0;
            self.forwarded_ahead = self.forwarded_ahead.saturating_sub(1);
            let may_look_ahead = is_near || self.connection.node.tables().restricted().is_empty();
            let rest = (is_ready && may_look_ahead && call.single_command().is_some()).then_some(&reader);
            let reply = if is_executed { self.call(link, &call, rest).await? } else { Unreleased::refusal(MOVED) };
            let is_moved = matches!(reply.peek(), Reply::Error(Error::Moved(_)));
            let resumed = call.single_command().filter(|_| is_moved).and_then(|words| self.moved_wait(words));
            // The slot may arrive at any moment, and a later command must not overtake one that the sender retries.
            is_ready &= !is_moved;
            self.unsent_bytes += reply.peek().bytes();
            let place = self.session.tally.current();
            let (wants_receipt, resumed) = (call.caller.wants_receipt, resumed.filter(|_| resumes));
            self.unsent.push(Unsent { reply, place, wants_receipt, resumed });
            // A receipt describes the last command.
            if self.unsent_bytes > UNSENT_BYTES_MAX || call.caller.wants_receipt {
                self.respond(link).await?;
            }
            turn.yield_if_over(&self.connection.node, reader.remaining() > 0).await;
        }
        self.respond(link).await?;
        let has_ended = self.session.closing || self.connection.killed();
        if has_ended { Err(io::ErrorKind::ConnectionAborted.into()) } else { Ok(()) }
    }

    fn is_near(&self, link: &Link) -> bool {
        link.peer.region() == self.connection.node.config.region
    }

    /// Whether the placements let the sender's region have this call executed here.
    fn is_allowed(&self, link: &Link, call: &Call) -> bool {
        let node = &self.connection.node;
        self.is_near(link) || call.may_run_in_either(&node.tables(), [link.peer.region(), &node.config.region])
    }

    fn moved_wait(&mut self, words: &Words) -> Option<Words> {
        let words: Vec<&[u8]> = words.iter().map(AsRef::as_ref).collect();
        self.session.take_moved_wait(&words, self.connection.host().now_ms())
    }

    fn open(&mut self, opening: Opening) {
        if opening.is_new_client {
            self.session.discard(&mut self.connection);
            (self.session, self.caller, self.transaction) = (Session::new(self.connection.id()), None, None);
        }
        if let Some(seen) = opening.session {
            let checked = (!seen.is_empty()).then(|| self.connection.node.member.read().check_session(&seen));
            self.bad_session = checked.and_then(Result::err);
            self.session.continue_session(seen);
        }
    }

    /// `rest` has the following calls, if they may be forwarded ahead.
    async fn call(&mut self, link: &mut Link, call: &Call, rest: Option<&Reader>) -> io::Result<Unreleased<Reply>> {
        // First, because later calls of the frame rely on these scripts.
        let commands = CarriedScripts::receive(&call.commands);
        let own = self.connection.node.shards.ownership();
        if call.slots.as_ref().is_some_and(|slots| !matches!(own, Ownership::Shard(shard) if shard.slots == *slots)) {
            return Ok(Unreleased::refusal(MOVED));
        }
        if !self.is_allowed(link, call) {
            let forbidden = stand_ins::forbidden(self.connection.node.shard_number(), link.peer.region());
            return Ok(Unreleased::refusal(Reply::Error(forbidden)));
        }
        if let Some(error) = &self.bad_session {
            return Ok(Unreleased::refusal(Reply::Error(error.clone())));
        }
        self.adopt(&call.caller);
        if let [words] = commands
            && let Some(number) = Session::watch_request(words)
        {
            if self.transaction.replace(number) != Some(number) {
                self.session.discard(&mut self.connection);
            }
            let words: Vec<&[u8]> = words.iter().map(AsRef::as_ref).collect();
            return Ok(self.connection.run(|connection| self.session.serve_watches(&words, connection)).await);
        }
        match call.watch {
            Watch::Begin(number) => {
                self.session.discard(&mut self.connection);
                self.transaction = Some(number);
            }
            Watch::Continue(number) if self.transaction != Some(number) => {
                let is_exec = commands.len() > 1;
                return Ok(Unreleased::refusal(if is_exec { Reply::NilArray } else { Reply::OK }));
            }
            Watch::Continue(_) | Watch::Unrelated => {}
        }
        let mut reply = Unreleased::refusal(Reply::Nil);
        for words in commands {
            reply = self.execute(link, words, call, rest).await?;
            if matches!(reply.peek(), Reply::Error(_)) && call.watch != Watch::Unrelated {
                self.session.discard(&mut self.connection);
                self.transaction = None;
                break;
            }
        }
        Ok(reply)
    }

    fn adopt(&mut self, caller: &Arc<Caller>) {
        if self.caller.as_ref().is_none_or(|it| (&it.user, it.is_trusted) != (&caller.user, caller.is_trusted)) {
            match caller.is_trusted {
                true => self.session.act_for(&caller.user),
                false => self.session.sign_in_as(&caller.user),
            }
            self.connection.host().set_client_user(self.connection.id(), &caller.user);
            self.caller = Some(caller.clone());
        }
        self.session.adopt(caller.database, caller.overrides);
    }

    async fn execute(
        &mut self,
        link: &mut Link,
        words: &Words,
        call: &Call,
        rest: Option<&Reader>,
    ) -> io::Result<Unreleased<Reply>> {
        let borrowed: Vec<&[u8]> = words.iter().map(AsRef::as_ref).collect();
        self.connection.count_commands(1);
        loop {
            if let Some(reply) = self.connection.step(|connection| self.session.execute(&borrowed, connection)) {
                return Ok(reply);
            }
            if let Some(rest) = rest.filter(|_| self.session.can_forward_ahead() && !self.session.has_looked_ahead()) {
                self.forward_ahead(&call.caller, rest.clone());
            }
            self.connection.worked(&mut self.session);
            if !self.session.is_waiting() {
                self.connection.wait().await;
                continue;
            }
            // The sender sends nothing while a command blocks, and closes the link when its client hangs up.
            let killed = self.connection.kill_signal();
            let has_ended = self.session.closing
                || tokio::select! {
                    biased;
                    _ = link.read_more() => true,
                    () = killed => true,
                    () = self.connection.wait() => false,
                };
            // A placement may have changed during the wait.
            if has_ended || !self.is_allowed(link, call) {
                self.connection.put_back(&mut self.session, words).await;
                return Err(io::ErrorKind::ConnectionAborted.into());
            }
        }
    }

    /// Forwards the commands behind one that waits for its primary, so that they share its round trip.
    fn forward_ahead(&mut self, caller: &Caller, mut rest: Reader) {
        while let Ok(next) = Call::decode(&mut rest)
            && *next.caller == *caller
            && let Some(words) = next.single_command()
        {
            let words: Vec<&[u8]> = words.iter().map(AsRef::as_ref).collect();
            if !self.session.forward_ahead(&words, &mut self.connection) {
                break;
            }
            self.forwarded_ahead += 1;
        }
    }

    /// Sends the replies so far, once everything that they claim is durable.
    async fn respond(&mut self, link: &mut Link) -> io::Result<()> {
        if self.unsent.is_empty() {
            return Ok(());
        }
        self.connection.worked(&mut self.session);
        let durable = self.connection.durable_vector(&self.session.caller.seen()).await;
        let mut seen = durable.clone().inspect_err(|error| self.session.tally.retract(error)).unwrap_or_default();
        for Unsent { reply, place, wants_receipt, resumed } in std::mem::take(&mut self.unsent) {
            let reply = match &durable {
                Ok(_) => {
                    self.connection.release(reply).await.inspect_err(|it| self.session.tally.fails(place, it)).into()
                }
                Err(error) => Reply::Error(error.clone()),
            };
            let receipt: Option<Receipt> = wants_receipt.then(|| self.connection.receipt());
            let response = Response { reply, seen: std::mem::take(&mut seen), receipt, resumed };
            link.put(COMMANDS, |out| response.encode(out));
        }
        self.unsent_bytes = 0;
        link.flush().await?;
        self.connection.answered(&mut self.session);
        Ok(())
    }
}

impl Drop for Executor {
    fn drop(&mut self) {
        self.session.discard(&mut self.connection);
    }
}

/// Makes the sender look for the owner again.
const MOVED: Reply = Reply::Error(Error::Moved(0));
const UNSENT_BYTES_MAX: usize = 1 << 20;
