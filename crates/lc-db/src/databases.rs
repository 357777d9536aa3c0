//! Databases 1 to 15: number n has the keys of the table `dbn`, and shows them without that prefix. So each has dials of its own.
//!
//! A command is translated when it comes in, and its reply when it leaves. In between, on disks and on links there are only keys of tables.

use std::borrow::Cow;
use std::sync::LazyLock;

use bytes::Bytes;
use lc_policy::{FUNCTIONS_KEY, KeyClass, Primary, client_key};

use crate::arguments::{Args, database, is};
use crate::channel_scope::literal_prefix;
use crate::command_spec::{Command, Group, Run};
use crate::commands::key_positions;
use crate::commands::keyspace::rename;
use crate::commands::scripts::{eval, fcall, function};
use crate::commands::server::memory;
use crate::commands::transactions::conditional;
use crate::keyless::{Scope, has_stand_ins, may_clear};
use crate::{Arity, Error, KeySpec, Part, Reply, Txn, View, check_clears};

/// A command as it runs on the keys of a table.
pub(crate) struct Named {
    pub(crate) command: &'static Command,
    pub(crate) args: Vec<Bytes>,
}

/// Translates a command of a client that has selected a database.
pub(crate) fn named(command: &'static Command, args: Args<'_>, number: u8) -> Result<Named, Error> {
    let mut words: Vec<Bytes> = args.iter().map(|arg| Bytes::copy_from_slice(arg)).collect();
    let prefix = prefix(number);
    let with_prefix = |word: &[u8]| Bytes::from([prefix, word].concat());
    let instead = |command, first: Bytes, rest: Vec<Bytes>| {
        Ok(Named { command, args: std::iter::once(first).chain(rest).collect() })
    };
    match command.name {
        "move" => return moved(args, number),
        "copy" => return copied(command, words, number),
        "flushdb" => return instead(&FLUSH, prefix.into(), words),
        "memory" if matches!(args, [sub] if is(sub, "stats")) => {
            return Ok(Named { command: &memory::STATS, args: Vec::new() });
        }
        "dbsize" if number > 0 => return instead(&COUNT, prefix.into(), words),
        "randomkey" if number > 0 => return instead(&RANDOM, prefix.into(), words),
        "eval" | "eval_ro" | "evalsha" | "evalsha_ro" | "fcall" | "fcall_ro" if number > 0 => {
            let (command, text) = eval::within_database(command, args)?;
            words[0] = text;
            add_prefix(command, &mut words, 1, prefix);
            return instead(command, Bytes::from(number.to_string()), words);
        }
        _ if number == 0 => return Ok(Named { command, args: words }),
        "keys" => words[0] = with_prefix(&words[0]),
        // The last MATCH counts.
        "scan" => match words.iter().skip(1).step_by(2).rposition(|word| is(word, "match")) {
            Some(option) if 2 * option + 2 < words.len() => words[2 * option + 2] = with_prefix(&words[2 * option + 2]),
            _ => words.extend([Bytes::from_static(b"MATCH"), with_prefix(b"*")]),
        },
        "sort" | "sort_ro" => {
            add_prefix(command, &mut words, 0, prefix);
            for at in 1..words.len().saturating_sub(1) {
                if (is(&words[at], "by") || is(&words[at], "get")) && words[at + 1].contains(&b'*') {
                    words[at + 1] = with_prefix(&words[at + 1]);
                }
            }
        }
        _ => add_prefix(command, &mut words, 0, prefix),
    }
    Ok(Named { command, args: words })
}

/// A command that answers with this error.
pub(crate) fn refused(error: &Error) -> Named {
    Named { command: &REFUSED, args: vec![error.line().into()] }
}

/// Adds the prefix to the keys among `words`. The command itself sees `before` more words in front of them.
fn add_prefix(command: &Command, words: &mut [Bytes], before: usize, prefix: &[u8]) {
    let all: Vec<&[u8]> = std::iter::repeat_n(b"".as_slice(), before).chain(words.iter().map(AsRef::as_ref)).collect();
    // The command itself reports a wrong number of keys.
    let positions = key_positions(command, &all).unwrap_or_default();
    for at in positions {
        words[at - before] = [prefix, &words[at - before]].concat().into();
    }
}

fn moved(args: Args<'_>, number: u8) -> Result<Named, Error> {
    let to = database(args[1])?;
    if to == number {
        return Err(Error::caller("source and destination objects are the same"));
    }
    let key = |number| Bytes::from([prefix(number), args[0]].concat());
    Ok(Named { command: &rename::MOVE_KEY, args: vec![key(number), key(to)] })
}

fn copied(command: &'static Command, mut words: Vec<Bytes>, number: u8) -> Result<Named, Error> {
    let mut to = number;
    let mut at = 2;
    while at < words.len() {
        if is(&words[at], "db") && at + 1 < words.len() {
            to = database(&words[at + 1])?;
            words.drain(at..at + 2);
        } else {
            at += 1;
        }
    }
    for (word, number) in words.iter_mut().zip([number, to]) {
        *word = [prefix(number), word].concat().into();
    }
    Ok(Named { command, args: words })
}

/// Whether a command has to be translated in database 0, too: it may name another one, mean this one alone, or
/// concern the node.
pub(crate) fn names_another(command: &Command) -> bool {
    matches!(command.name, "copy" | "flushdb" | "move" | "memory")
}

/// Gives the keys that a reply names the form in which the client knows them: without the prefix, and not escaped.
pub(crate) fn unnamed(command: &Command, reply: Reply, number: u8) -> Reply {
    if number == 0 && !matches!(reply, Reply::Array(_) | Reply::Named(_)) {
        return reply;
    }
    let prefix = prefix(number);
    let key = |reply: Reply| match reply {
        Reply::Bulk(key) if key.starts_with(prefix) => match client_key(&key[prefix.len()..]) {
            Cow::Borrowed(_) => Reply::Bulk(key.slice(prefix.len()..)),
            Cow::Owned(name) => Reply::Bulk(name.into()),
        },
        other => other,
    };
    let names_key = command.group == Group::Blocking && !matches!(command.name, "blmove" | "brpoplpush");
    match (command.name, reply) {
        ("keys", Reply::Array(keys)) => Reply::Array(keys.into_iter().map(key).collect()),
        ("scan", Reply::Array(page)) => Reply::Array(
            page.into_iter()
                .map(|part| match part {
                    Reply::Array(keys) => Reply::Array(keys.into_iter().map(key).collect()),
                    cursor => cursor,
                })
                .collect(),
        ),
        (_, Reply::Error(error)) => Reply::Error(unnamed_error(error, number)),
        (RANDOM_NAME, reply) => key(reply),
        (_, Reply::Named(streams)) => {
            Reply::Named(streams.into_iter().map(|(name, entries)| (key(name), entries)).collect())
        }
        (name, Reply::Array(mut parts)) if (names_key || matches!(name, "lmpop" | "zmpop")) && !parts.is_empty() => {
            parts[0] = key(std::mem::replace(&mut parts[0], Reply::Nil));
            Reply::Array(parts)
        }
        (_, reply) => reply,
    }
}

/// Removes the prefix from the key that one of Redis' errors names.
pub(crate) fn unnamed_error(error: Error, number: u8) -> Error {
    match error {
        Error::Raised(line) if line.starts_with("NOGROUP") && number > 0 => {
            Error::Raised(line.replacen(&format!("'db{number}:"), "'", 1))
        }
        other => other,
    }
}

/// Whether a listing in database 0 shows a key. It shows those of another database, and the hash with the function
/// libraries, only if its pattern begins with their table's prefix.
pub(crate) fn is_listed(key: &[u8], pattern: &[u8]) -> bool {
    let is_named = || literal_prefix(pattern).contains(&b':');
    number_of(key) == 0 && key != FUNCTIONS_KEY || is_named()
}

/// The prefix of the keys of a database; database 0 has none.
pub(crate) fn prefix(number: u8) -> &'static [u8] {
    static PREFIXES: LazyLock<Vec<String>> =
        LazyLock::new(|| (1..COUNT_OF_DATABASES).map(|number| format!("db{number}:")).collect());
    number.checked_sub(1).map_or(b"", |at| PREFIXES[usize::from(at)].as_bytes())
}

/// The database that a key belongs to.
pub(crate) fn number_of(key: &[u8]) -> u8 {
    let number = lc_policy::table_of(key).strip_prefix(b"db").and_then(|digits| std::str::from_utf8(digits).ok());
    let number =
        number.and_then(|digits| digits.parse().ok()).filter(|number| (1..COUNT_OF_DATABASES).contains(number));
    number.filter(|number| key.starts_with(prefix(*number))).unwrap_or(0)
}

/// Databases 0 to 15, as Redis has them unless it is told otherwise.
pub(crate) const COUNT_OF_DATABASES: u8 = 16;

/// Commands that clients send by other names: the first argument is a prefix. A name with a colon is no client's.
pub(crate) static INTERNAL: &[&Command] = &[
    &FLUSH,
    &COUNT,
    &RANDOM,
    &REFUSED,
    &conditional::COMMAND,
    &rename::MOVE_KEY,
    &eval::EVAL_IN,
    &eval::EVAL_RO_IN,
    &fcall::FCALL_IN,
    &fcall::FCALL_RO_IN,
];

static COUNT: Command = Command {
    name: "db:size",
    arity: Arity::Exactly(1),
    group: Group::Keys,
    keys: KeySpec::FIRST,
    syntax: "prefix",
    summary: "",
    concurrent: "",
    run: Run::Read(|view, args| view.key_count(number_of(args[0])).map(|count| Reply::Int(count as i64))),
};

static RANDOM: Command = Command {
    name: RANDOM_NAME,
    run: Run::Read(|view, args| {
        let (place, mut found) = (view.random(1 << 32) as u32, Reply::Nil);
        for from in [place, 0] {
            if found == Reply::Nil {
                each_key_with(view, args[0], from, &mut |key| {
                    found = Reply::bulk(key);
                    false
                })?;
            }
        }
        Ok(found)
    }),
    ..COUNT
};

static FLUSH: Command = Command {
    name: "db:flush",
    arity: Arity::AtLeast(1),
    syntax: "prefix [ASYNC | SYNC]",
    run: Run::Write(flush),
    ..COUNT
};

static REFUSED: Command = Command {
    name: "db:refused",
    keys: KeySpec::NONE,
    syntax: "error",
    run: Run::Read(|_, args| Err(Error::Raised(String::from_utf8_lossy(args[0]).into_owned()))),
    ..COUNT
};

const RANDOM_NAME: &str = "db:randomkey";

fn each_key_with(view: &View<'_>, prefix: &[u8], from: u32, visit: &mut dyn FnMut(&[u8]) -> bool) -> Result<(), Error> {
    view.each_listed_key(from, &mut |_, key, _| !key.starts_with(prefix) || visit(key))
}

/// Removes the keys of one database. Many keys take several entries.
fn flush(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    if args.len() > 2 || args[1..].iter().any(|word| !is(word, "async") && !is(word, "sync")) {
        return Err(Error::Syntax);
    }
    let of_database = number_of(args[0]);
    if is_flushed_in_one_entry(txn, Scope::Prefix(args[0]))? {
        return txn.in_scope(1 << of_database, |txn| delete_keys(txn, Some(of_database)));
    }
    if of_database == 0 && txn.part().is_none() && !txn.in_scope(0, |txn| has_other_databases(txn))? {
        // The other databases have to stay empty until the write is committed.
        txn.in_scope(!1, |_| ());
        if function::clear_all_other_keys(txn)? {
            return Ok(Reply::OK);
        }
    }
    txn.in_scope(1 << of_database, |txn| delete_keys(txn, Some(of_database)))
}

/// Removes the keys of all databases.
pub(crate) fn flush_all(txn: &mut Txn<'_>) -> Result<Reply, Error> {
    if !is_flushed_in_one_entry(txn, Scope::AllDatabases)?
        && txn.part().is_none()
        && function::clear_all_other_keys(txn)?
    {
        return Ok(Reply::OK);
    }
    txn.in_scope(u16::MAX, |txn| delete_keys(txn, None))
}

/// Whether this is a flush in a transaction or script while tables have homes. It names each key that it deletes, because
/// a failover discards the writes of a table by their keys.
fn is_flushed_in_one_entry(txn: &Txn<'_>, scope: Scope<'_>) -> Result<bool, Error> {
    match txn.tables().filter(|tables| has_stand_ins(tables) && !may_clear(tables) && !txn.runs_alone()) {
        Some(tables) => txn.check_flushes(tables, scope).map(|()| true),
        None => Ok(false),
    }
}

/// `None` stands for all databases.
fn delete_keys(txn: &mut Txn<'_>, of_database: Option<u8>) -> Result<Reply, Error> {
    let from = if let Some(Part::From(from)) = txn.part() { from } else { 0 };
    let (mut keys, mut bytes, mut last, mut next) = (Vec::new(), 0, from, None);
    let (capacity, length_max) = (txn.bounds().copy_entry_bytes, txn.part_length_max());
    txn.view().each_key(from, &mut |hash, key, _| {
        // No entry begins at another database's key. An empty last entry would not wait for acknowledgements.
        if of_database.is_some_and(|number| number_of(key) != number) || !KeyClass::of(key).is_flushed() {
            return true;
        }
        // The next entry begins with a hash, so keys with equal ones stay together.
        if (bytes > capacity || keys.len() >= length_max) && hash != last {
            next = Some(Part::From(hash));
            return false;
        }
        last = hash;
        bytes += key.len() + DELETE_BYTES;
        keys.push(Bytes::copy_from_slice(key));
        true
    })?;
    for key in keys {
        txn.delete(&key)?;
    }
    if next.is_some() && !txn.runs_alone() {
        return Err(Error::caller(
            "the flush deletes too many keys for one write; send it outside of a transaction or script",
        ));
    }
    next.map_or(Ok(()), |next| txn.go_on_with(next))?;
    Ok(Reply::OK)
}

/// Whether emptying database 0 has to spare anything. A table with dials of its own counts without keys, too: these may be in other regions.
///
/// # Errors
/// A table of database 0 has a home, so no single write can empty the database.
fn has_other_databases(txn: &Txn<'_>) -> Result<bool, Error> {
    let mut has_others = false;
    if let Some(tables) = txn.tables() {
        for key in tables.iter().map(|table| [table.name.as_bytes(), b":"].concat()) {
            has_others |= number_of(&key) > 0;
            if number_of(&key) == 0 && tables.primary(&key) != Ok(Primary::Anybody) {
                check_clears(tables)?;
            }
        }
    }
    txn.view().each_key(0, &mut |_, key, _| {
        has_others |= number_of(key) > 0;
        !has_others
    })?;
    Ok(has_others)
}

/// About what a deletion takes in an entry beside its key.
const DELETE_BYTES: usize = 16;

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    fn paris() -> Replica {
        let mut paris = Replica::new(1);
        paris.run("MSET a zero b zero");
        assert_eq!(paris.run("SELECT 1"), "OK");
        paris.run("MSET a one c one");
        paris
    }

    #[test]
    fn a_wrong_database_within_a_transaction_fails_with_exec() {
        let mut paris = paris();
        paris.run("MULTI");
        assert_eq!((paris.run("COPY a b DB 100"), paris.run("MOVE a 1")), ("QUEUED".into(), "QUEUED".into()));
        let replies = paris.run("EXEC");
        assert!(replies.contains("DB index") && replies.contains("are the same"), "{replies}");
        paris.run("MULTI");
        assert_eq!((paris.run("RPOP a 1 2"), paris.run("GET a")), ("QUEUED".into(), "QUEUED".into()));
        assert_eq!(paris.run("EXEC"), "[ERR wrong number of arguments for 'rpop' command one]");
    }

    #[test]
    fn commands_count_for_the_table_of_their_database() {
        let mut paris = paris();
        paris.counted_for();
        paris.run("GET a");
        paris.run("EVAL \"return redis.call('GET', KEYS[1])\" 1 a");
        assert_eq!(paris.counted_for(), ["db1"]);
    }

    #[test]
    fn a_database_has_keys_of_its_own() {
        let mut paris = paris();
        assert_eq!((paris.run("MGET a b c"), paris.run("DBSIZE")), ("[one nil one]".into(), "2".into()));
        assert_eq!((paris.run("KEYS c*"), paris.run("KEYS b")), ("[c]".into(), "[]".into()));
        assert_eq!(
            (paris.run("SCAN 0 COUNT 100 MATCH a"), paris.run("SCAN 0 COUNT 100 TYPE hash")),
            ("[0 [a]]".into(), "[0 []]".into())
        );
        assert!(["a", "c"].contains(&paris.run("RANDOMKEY").as_str()));
        paris.run("RPUSH jobs 2 1");
        assert_eq!(
            (paris.run("BLPOP none jobs 0"), paris.run("LMPOP 1 jobs LEFT")),
            ("[jobs 2]".into(), "[jobs [1]]".into())
        );
        paris.run("RPUSH jobs 2 1");
        paris.run("MSET weight_1 2 weight_2 1");
        assert_eq!(
            (paris.run("SORT jobs BY weight_* STORE done"), paris.run("LRANGE done 0 -1")),
            ("2".into(), "[2 1]".into())
        );
        assert_eq!(
            (paris.run("SELECT 0"), paris.run("GET db1:c"), paris.run("EXISTS done")),
            ("OK".into(), "one".into(), "0".into())
        );
        assert_eq!(paris.run("SELECT 16"), "ERR DB index is out of range");
        paris.run("SELECT 2");
        paris.run("RESET");
        assert_eq!(paris.run("GET b"), "zero");
    }

    #[test]
    fn scripts_and_transactions_stay_within_it() {
        let mut paris = paris();
        assert_eq!(
            paris.run(
                "EVAL \"redis.call('SET', 'x' .. KEYS[1], ARGV[1]) return {KEYS[1], redis.call('KEYS', 'x*')}\" 1 a v"
            ),
            "[a [xa]]"
        );
        assert_eq!(
            (paris.run("GET xa"), paris.run("EVAL_RO \"return redis.call('GET', 'c')\" 0")),
            ("v".into(), "one".into())
        );
        for line in ["MULTI", "GET a", "SELECT 0", "GET a", "KEYS b"] {
            paris.run(line);
        }
        assert_eq!((paris.run("EXEC"), paris.run("GET a")), ("[one OK zero [b]]".into(), "zero".into()));
        for line in ["MULTI", "SELECT 1", "DISCARD"] {
            paris.run(line);
        }
        assert_eq!(paris.run("GET a"), "zero");
        paris.run("SELECT 1");
        assert_eq!(paris.run("WITH ACK local GET a"), "one");
    }

    #[test]
    fn keys_are_moved_copied_and_flushed_between_databases() {
        let mut paris = paris();
        assert_eq!(
            (paris.run("MOVE c 0"), paris.run("MOVE a 0"), paris.run("MOVE none 0")),
            ("1".into(), "0".into(), "0".into())
        );
        assert_eq!(paris.run("COPY a x DB 2"), "1");
        assert_eq!(
            (paris.run("FLUSHDB"), paris.run("DBSIZE"), paris.run("SELECT 2")),
            ("OK".into(), "0".into(), "OK".into())
        );
        assert_eq!(
            (paris.run("KEYS *"), paris.run("SELECT 0"), paris.run("MGET a b c")),
            ("[x]".into(), "OK".into(), "[zero zero one]".into())
        );
        assert_eq!((paris.run("FLUSHDB ASYNC"), paris.run("KEYS db2:*")), ("OK".into(), "[db2:x]".into()));
        assert_eq!(
            ["KEYS *", "SCAN 0", "DBSIZE", "RANDOMKEY"].map(|line| paris.run(line)),
            ["[]", "[0 []]", "0", "nil"]
        );
        assert_eq!((paris.run("FLUSHALL"), paris.run("DBSIZE")), ("OK".into(), "0".into()));
        assert_eq!(paris.run("MOVE a 0"), "ERR source and destination objects are the same");
    }
}
