//! `FLUSHALL` and `FLUSHDB` when tables have a home, except on a single server: a series of ordinary writes, each at the primary of its keys.
//!
//! Each write deletes a bounded number of keys, and is acknowledged as its tables require before the next one begins. The
//! primary finds the keys, so the series also deletes those that have not replicated to the client's node yet.

use std::collections::BTreeSet;

use bytes::Bytes;
use lc_core::Level;
use lc_policy::{KeyClass, Primary, Shard, Table, Tables};

use super::{Engine, Session, refs};
use crate::arguments::{Args, database, int, is};
use crate::databases::{number_of, prefix};
use crate::forwarded_write::awaits_regions;
use crate::keyless::{Scope, may_clear};
use crate::{Arity, Command, Error, Group, KeySpec, ReadRequirement, Reply, Run, Txn, held_here};

/// Deletes the next keys of the shares that its keys stand for. The reply is the next cursor, or 0 at the end.
pub(crate) static FLUSH_SHARES: Command = Command {
    name: "db:flushshares",
    arity: Arity::AtLeast(3),
    group: Group::Keys,
    keys: KeySpec { first: 3, last: -1, step: 1 },
    syntax: "database|* cursor key [key ...]",
    summary: "",
    concurrent: "",
    run: Run::Write(delete_next),
};

/// The progress of one `FLUSHALL` or `FLUSHDB`.
pub(super) struct Flush {
    /// `None`: all databases.
    database: Option<u8>,
    /// A key of every share, to notice a change of the tables.
    shares: Vec<Vec<u8>>,
    /// The shard at the start. After a split, the remaining writes would miss the keys of the other half.
    shard: Option<Shard>,
    /// The shares that are not empty yet, grouped by primary and dials. The last group is in progress.
    groups: Vec<Vec<Bytes>>,
    cursor: i64,
    /// Set while the last write, which this node executed, waits for its acknowledgements.
    unacknowledged: Option<ReadRequirement>,
}

impl Session {
    /// Whether the current flush command takes several writes.
    pub(super) fn flushes_in_steps(&self, engine: &dyn Engine) -> bool {
        // One op for all keys would delete the second copy of moving slots too.
        let needs_steps =
            |it: &Tables| !may_clear(it) && it.level() >= Level::CONSENSUS || it.slot_moves().running.is_some();
        let begins = || self.queue.is_none() && !self.caller.routing.may_have_run() && needs_steps(&engine.tables());
        self.flush.is_some() || begins()
    }

    /// Begins or continues the flush.
    pub(super) fn flush(&mut self, command: &Command, args: Args<'_>, engine: &mut dyn Engine) -> Result<Reply, Error> {
        self.tally.begins(command, args, false);
        let mut flush = match self.flush.take() {
            Some(flush) => flush,
            None => Box::new(self.plan_flush(command, args, engine)?),
        };
        let partly = |why: String| format!("{} may have deleted only some keys: {why}", command.name.to_uppercase());
        match self.continue_flush(&mut flush, engine) {
            Ok(()) | Err(Error::Moved(_)) if engine.tables().shard() != flush.shard.as_ref() => {
                Err(Error::Unavailable(partly("the shard changed meanwhile; retry".to_owned())))
            }
            Ok(()) if share_keys(&engine.tables(), flush.database) == flush.shares => Ok(Reply::OK),
            Ok(()) => Err(Error::Unavailable(partly("a table changed meanwhile; retry".to_owned()))),
            Err(Error::Later) => {
                self.flush = Some(flush);
                Err(Error::Later)
            }
            Err(Error::NoHome(why)) => {
                Err(Error::NoHome(partly(format!("it runs as several commands, and one of them failed ({why})"))))
            }
            Err(Error::CrossHome(_)) => {
                Err(Error::Unavailable(partly("a primary changed meanwhile; retry".to_owned())))
            }
            Err(error) => Err(error),
        }
    }

    /// Makes every check that can refuse the flush before it deletes anything.
    fn plan_flush(&self, command: &Command, args: Args<'_>, engine: &dyn Engine) -> Result<Flush, Error> {
        if args.len() > 1 || args.iter().any(|word| !is(word, "async") && !is(word, "sync")) {
            return Err(Error::Syntax);
        }
        if self.caller.request_id.is_some() {
            return Err(Error::caller("a flush is several writes while a table has a home, so it cannot have an ID"));
        }
        let (tables, database) = (engine.tables(), (command.name == "flushdb").then_some(self.database));
        // Such a table has no share, so its keys would stay.
        let waiting = &tables.homes().waiting;
        if let Some((table, awaited)) = tables_of(&tables, database).find_map(|it| waiting.get_key_value(&it.name)) {
            return Err(awaits_regions(table, awaited));
        }
        let shares = share_keys(&tables, database);
        let mut groups: Vec<Vec<Bytes>> = Vec::new();
        for key in &shares {
            held_here(&tables, engine.region(), &[key])?;
            self.caller.dials(engine, &[key])?.ack_requirement(engine.region(), engine.zone_count())?;
            match groups.iter_mut().find(|group| are_alike(&tables, &group[0], key)) {
                Some(group) => group.push(Bytes::copy_from_slice(key)),
                None => groups.push(vec![Bytes::copy_from_slice(key)]),
            }
        }
        // Tables without a home go first: they do not depend on another region.
        groups.sort_by_key(|group| tables.primary(&group[0]) == Ok(Primary::Anybody));
        Ok(Flush { database, shares, shard: tables.shard().cloned(), groups, cursor: 0, unacknowledged: None })
    }

    fn continue_flush(&mut self, flush: &mut Flush, engine: &mut dyn Engine) -> Result<(), Error> {
        loop {
            if let Some(requirement) = &flush.unacknowledged {
                engine.require(requirement.clone())?;
                flush.unacknowledged = None;
            }
            let Some(group) = flush.groups.last() else { return Ok(()) };
            let database = flush.database.map_or("*".to_owned(), |number| number.to_string());
            let args = [&[database.into(), flush.cursor.to_string().into()], group.as_slice()].concat();
            flush.cursor = match self.run_by_dials(&FLUSH_SHARES, &refs(&args), engine)? {
                Reply::Int(cursor) => cursor,
                Reply::Error(error) => return Err(error),
                _ => return Err(Error::Unknown("the primary sent an unexpected reply to a flush".to_owned())),
            };
            // The next write is a new one for forwarding, although the client's command is the same.
            self.caller.routing.end(false);
            let (tables, keys) = (engine.tables(), refs(group));
            // A reply from another primary has already waited there.
            if !matches!(tables.primary(keys[0]), Ok(Primary::Node(node, _)) if node != engine.node()) {
                let ack = self.caller.dials(engine, &keys)?.ack_requirement(engine.region(), engine.zone_count())?;
                flush.unacknowledged = ack.map(|ack| ReadRequirement {
                    acknowledged: Some(Box::new(ack)),
                    keys: group.clone().into(),
                    ..ReadRequirement::default()
                });
            }
            if flush.cursor == 0 {
                flush.groups.pop();
            }
        }
    }
}

/// A key of every share that can have keys of the database.
fn share_keys(tables: &Tables, database: Option<u8>) -> Vec<Vec<u8>> {
    tables_of(tables, database).flat_map(|table| tables.share_keys(table)).collect()
}

/// The tables that can have keys of the database.
fn tables_of(tables: &Tables, database: Option<u8>) -> impl Iterator<Item = &Table> {
    database.map_or(Scope::AllDatabases, |number| Scope::Prefix(prefix(number))).tables(tables)
}

/// Whether one write can delete the keys of both shares, with the acknowledgements that each requires.
fn are_alike(tables: &Tables, one: &[u8], other: &[u8]) -> bool {
    let [(primary, policy), (other_primary, other_policy)] =
        [one, other].map(|key| (tables.primary(key), &tables.of_key(key).policy));
    primary == other_primary
        && primary != Ok(Primary::Changing)
        && (policy.ack, &policy.placement) == (other_policy.ack, &other_policy.placement)
}

fn delete_next(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let database = if args[0] == b"*" { None } else { Some(database(args[0])?) };
    let from = u32::try_from(int(args[1])?).map_err(|_| Error::Syntax)?;
    if from > 0 {
        // The previous step was full, so this one probably is too, and need not be tried under the lock first.
        txn.view().charge(EXAMINED_MAX)?;
    }
    let tables = txn.tables().ok_or(Error::Syntax)?;
    let shares: BTreeSet<_> = args[2..].iter().map(|key| tables.share_of(key)).collect();
    let (mut keys, mut bytes, mut examined, mut last, mut next) = (Vec::new(), 0, 0, from, 0);
    let mut collect = |hash: u32, key: &[u8], _: &lc_crdt::Head| {
        // A cursor is a hash, so keys with equal hashes stay together.
        if hash != last && (keys.len() >= DELETED_MAX || examined >= EXAMINED_MAX || bytes >= KEY_BYTES_MAX) {
            next = hash;
            return false;
        }
        (last, examined) = (hash, examined + 1);
        let is_flushed = database.is_none_or(|database| number_of(key) == database);
        if is_flushed && shares.contains(&tables.share_of(key)) {
            bytes += key.len();
            keys.push(Bytes::copy_from_slice(key));
        }
        true
    };
    // A key that is created meanwhile may stay, as between two steps. So the scan locks nothing in a long write.
    txn.in_scope(0, |txn| txn.view().each_key_of(KeyClass::is_flushed, from, &mut collect))?;
    for key in keys {
        txn.delete(&key)?;
    }
    Ok(Reply::Int(i64::from(next)))
}

/// Each write costs a round trip, and locks the keys that it deletes.
const DELETED_MAX: usize = 8192;
const EXAMINED_MAX: usize = 65_536;
/// Keeps the entry far below its limit when keys are long.
const KEY_BYTES_MAX: usize = 1 << 20;

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use lc_core::Level;
    use lc_policy::{Homes, Policy, Table, Tables};

    use crate::testing::Replica;

    #[test]
    fn a_flush_is_refused_while_a_restored_table_has_no_primary() {
        let mut paris = Replica::new(1);
        paris.run("MSET plain 1 orders:1 1");
        let policy = Policy::from_words([("writers", "home(eu-west)")]).unwrap();
        let table = Table { name: "orders".to_owned(), version: 1, policy, placement_version: 0, target: None };
        let homes =
            Homes { waiting: [("orders".to_owned(), "eu-west has joined".to_owned())].into(), ..Homes::default() };
        let mut paris = paris.under(Arc::new(Tables::new(1, vec![table]).at_level(Level::NEWEST).with_homes(homes)));
        for command in ["FLUSHDB", "FLUSHALL"] {
            assert!(paris.run(command).starts_with("UNAVAILABLE table orders was restored"), "{command}");
        }
        assert_eq!(paris.run("DBSIZE"), "2");
    }
}
