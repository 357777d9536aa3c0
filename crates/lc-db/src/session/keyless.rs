//! How a session routes the commands that use keys without naming them. The rules are in `keyless.rs` of this crate.

use bytes::Bytes;
use lc_policy::Read;

use super::{Engine, Session, refs};
use crate::arguments::Args;
use crate::caller::NO_LATEST;
use crate::commands::keyspace::dbsize;
use crate::consistency::Dials;
use crate::keyless::{Keyless, Scope, has_stand_ins};
use crate::{Command, Error, Reply};

/// The page with which a connection's last `SCAN` continues.
#[derive(PartialEq)]
pub(super) struct NextPage {
    cursor: Bytes,
    /// The primaries whose barrier the scan has passed.
    stand_ins: Vec<Bytes>,
}

impl Session {
    /// `DBSIZE`. It is a read if the count may depend on other nodes or uncommitted writes, or is not known yet.
    pub(super) fn count_keys(&mut self, engine: &mut dyn Engine) -> Result<Reply, Error> {
        let tables = engine.tables();
        if has_stand_ins(&tables) || self.caller.barrier.is_some() {
            return self.run_by_dials(&dbsize::AS_READ, &[], engine);
        }
        match engine.host().key_count().filter(|_| !tables.has_primaries()) {
            Some(count) => Ok(Reply::Int(count as i64)),
            None => engine.read(&[], &mut |view| dbsize::count(view, &[])),
        }
    }

    /// Runs a command outside a transaction. `keys` and `dials` are those that its arguments give.
    pub(super) fn run_keyless(
        &mut self,
        (command, args): (&'static Command, Args<'_>),
        keyless: Keyless<'_>,
        (keys, mut dials): (&[&[u8]], Dials),
        engine: &mut dyn Engine,
    ) -> Result<Reply, Error> {
        let tables = engine.tables();
        match keyless {
            _ if !has_stand_ins(&tables) && self.caller.barrier.is_none() => {}
            Keyless::Listing(scope) => return self.list((command, args), scope, (keys, dials), engine),
            Keyless::Script | Keyless::Libraries if !self.serves_other_region => {
                self.stand_ins = keyless.stand_ins(&tables, engine.region())?;
            }
            _ => {}
        }
        let stand_ins = self.stand_ins.clone();
        let keys = [keys, &refs(&stand_ins)].concat();
        if !stand_ins.is_empty() {
            dials = self.caller.dials(engine, &keys)?;
        }
        self.run_with_dials((command, args), &keys, &dials, engine)
    }

    /// Runs a listing on this node, behind a barrier.
    fn list(
        &mut self,
        (command, args): (&'static Command, Args<'_>),
        scope: Scope<'_>,
        (keys, mut dials): (&[&[u8]], Dials),
        engine: &mut dyn Engine,
    ) -> Result<Reply, Error> {
        let read = self.caller.levels().read;
        let stand_ins = scope.strong_shares(&engine.tables(), engine.region(), read);
        if read == Some(Read::Strong) && stand_ins.is_empty() && self.caller.barrier.is_none() {
            return Err(Error::caller(NO_LATEST));
        }
        if dials.read == Read::Strong || dials.read == Read::Eventual && !stand_ins.is_empty() {
            dials.read = Read::Session;
        }
        // A scan promises only the keys that exist from its start to its end, so its first page's barrier serves all.
        let is_scan = command.name == "scan";
        let is_next = |page: &NextPage| page.cursor == args[0] && page.stand_ins == stand_ins;
        let is_continued = is_scan && self.next_page.as_deref().is_some_and(is_next);
        self.caller.pass_barrier(engine, if is_continued { Vec::new() } else { stand_ins.clone() })?;
        let reply = self.run_with_dials((command, args), keys, &dials, engine)?;
        if is_scan {
            self.next_page = next_cursor(&reply).map(|cursor| Box::new(NextPage { cursor, stand_ins }));
        }
        Ok(reply)
    }

    /// Chooses the stand-ins of the queued transaction, which names `keys`.
    ///
    /// If it runs on a primary with strong reads, its listings get stand-ins too. A coordinator then has every earlier
    /// write of their primaries, because it locks these keys. Any other transaction lists behind a barrier.
    pub(super) fn route_keyless_queue(&mut self, engine: &mut dyn Engine, keys: &[&[u8]]) -> Result<(), Error> {
        let (tables, read) = (engine.tables(), self.caller.levels().read);
        if self.caller.barrier.is_some() {
            return self.caller.pass_barrier(engine, Vec::new());
        }
        self.usual = false;
        if !has_stand_ins(&tables) || self.serves_other_region || self.caller.routing.may_have_run() {
            return Ok(());
        }
        let (mut stand_ins, mut listed) = (Vec::new(), Vec::new());
        for queued in self.queue.iter().flatten() {
            match Keyless::of(queued.command, &refs(&queued.args)) {
                None => {}
                Some(Keyless::Listing(scope)) => listed.extend(scope.strong_shares(&tables, engine.region(), read)),
                Some(keyless) => stand_ins.extend(keyless.stand_ins(&tables, engine.region())?),
            }
        }
        if !listed.is_empty() {
            let all = [keys, &refs(&stand_ins)].concat();
            let dials = Dials::of(&tables, &all, self.caller.levels(), engine.region_count());
            if !all.is_empty() && dials.read == Read::Strong {
                stand_ins.append(&mut listed);
            }
        }
        for list in [&mut stand_ins, &mut listed] {
            list.sort_unstable();
            list.dedup();
        }
        self.stand_ins = stand_ins;
        if listed.is_empty() { Ok(()) } else { self.caller.pass_barrier(engine, listed) }
    }
}

/// The cursor in a reply of `SCAN`, unless the scan has ended.
fn next_cursor(reply: &Reply) -> Option<Bytes> {
    let Reply::Array(page) = reply else { return None };
    let Reply::Bulk(cursor) = page.first()? else { return None };
    (cursor != "0").then(|| cursor.clone())
}
