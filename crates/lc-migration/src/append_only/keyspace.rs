//! Executes the commands of an append-only file as Redis does while it loads one: no key expires.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use lc_db::{Reply, Scratch};
use lc_rdb::{Stream, Value, Writer};

use super::Omissions;
use crate::replay::{Write, number};
use crate::{Content, Key, Lookup, VALUE_BYTES_MAX, fatal};

#[derive(Default)]
pub(super) struct Keyspace {
    databases: BTreeMap<u64, Database>,
    functions: Scratch,
    problems: BTreeSet<String>,
}

#[derive(Default)]
struct Database {
    scratch: Scratch,
    /// Every key that was written, with the cause if its value is unknown.
    keys: BTreeMap<Vec<u8>, Option<String>>,
}

impl Keyspace {
    fn database(&mut self, number: u64) -> &mut Database {
        self.databases.entry(number).or_default()
    }

    pub(super) fn put(&mut self, key: &Key, lookup: Lookup) {
        let database = self.database(key.database);
        let failure = lookup.and_then(|content| database.put(&key.name, content)).err();
        database.keys.insert(key.name.clone(), failure);
    }

    pub(super) fn change_functions(&mut self, words: &[&[u8]]) {
        let failure = self.functions.execute(words, PAST_MS).err();
        self.problems.extend(failure.map(|error| format!("function libraries: {}", error.line())));
    }

    pub(super) fn apply(&mut self, write: &Write, now_ms: u64) {
        match (&write.texts()[..], &write.keys[..]) {
            ([b"script" | b"ping" | b"publish" | b"pfcount" | b"xidmprecord" | b"xcfgset", ..], _) => {}
            (words @ [b"function", ..], _) => self.change_functions(words),
            ([b"flushall", ..], _) => self.databases.clear(),
            ([b"flushdb", ..], _) => _ = self.databases.remove(&write.database),
            ([b"swapdb", one, other], _) => {
                let Some((one, other)) = number(one).zip(number(other)) else { return self.refuse(write) };
                let swapped = [(other, self.databases.remove(&one)), (one, self.databases.remove(&other))];
                self.databases.extend(swapped.into_iter().filter_map(|(number, database)| Some((number, database?))));
            }
            ([b"move" | b"copy" | b"rename" | b"renamenx", ..], [from, to]) if from != to => {
                let lookup = self.database(from.database).get(&from.name);
                self.put(to, lookup);
                if !write.is_any("copy") {
                    self.put(from, Ok(None));
                }
            }
            ([b"msetex", _, rest @ ..], keys) if rest.len() >= 2 * keys.len() => {
                let (pairs, options) = rest.split_at(2 * keys.len());
                for pair in pairs.chunks(2) {
                    let options = options.iter().filter(|option| !option.eq_ignore_ascii_case(b"nx"));
                    let words = [b"set".to_vec()].into_iter().chain(pair.iter().chain(options).map(|it| it.to_vec()));
                    self.apply(&Write::new(words.collect(), write.database, write.offset), now_ms);
                }
            }
            // A rewrite creates an empty stream like this. Its `XSETID` may then lower the id, which Lightcone refuses.
            ([b"xadd", _, b"MAXLEN", b"0", b"0-1", b"x", b"y"], [key]) => {
                self.put(key, Ok(Some(Content { value: Value::Stream(Stream::default()), expires_ms: None })));
            }
            ([b"eval" | b"evalsha" | b"trimslots", ..], _) | (_, []) => self.refuse(write),
            _ => self.database(write.database).apply(write, now_ms),
        }
    }

    /// Reports a command that may change keys which it does not name.
    fn refuse(&mut self, write: &Write) {
        self.problems.insert(not_replayed(write, "its keys are unknown, so any imported key may be outdated"));
    }

    pub(super) fn save(mut self, mut writer: Writer<impl io::Write>) -> io::Result<Omissions> {
        let listed = self.functions.execute(&[b"function", b"list", b"withcode"], PAST_MS);
        let Ok(Reply::Array(libraries)) = listed else { return Err(fatal("the functions cannot be listed")) };
        for library in libraries {
            if let Reply::Map(fields) = library
                && let Some((_, Reply::Bulk(code))) = fields.iter().find(|it| it.0 == Reply::bulk("library_code"))
            {
                writer.library(code)?;
            }
        }
        let mut keys = BTreeMap::new();
        for (number, mut database) in self.databases {
            for (name, failure) in std::mem::take(&mut database.keys) {
                match failure.map_or_else(|| database.get(&name), Err) {
                    Ok(Some(Content { value, expires_ms })) => writer.record(number, &name, expires_ms, &value)?,
                    Ok(None) => {}
                    Err(cause) => _ = keys.insert(Key { database: number, name }, cause),
                }
            }
        }
        writer.finish().map(|_| Omissions { keys, problems: self.problems })
    }
}

impl Database {
    fn run(&mut self, words: &[&[u8]]) -> Result<Reply, String> {
        self.scratch.execute(words, PAST_MS).map_err(|error| error.line())
    }

    fn failure(&self, name: &[u8]) -> Option<String> {
        self.keys.get(name).cloned().flatten()
    }

    /// A failure spreads to the keys that are computed from a failed one, and ends when a key is replaced.
    fn apply(&mut self, write: &Write, now_ms: u64) {
        let inherited = write.keys.iter().find_map(|key| self.failure(&key.name)).filter(|_| !write.replaces());
        let failure = inherited.or_else(|| {
            let at_ms = self.time_for(write, now_ms);
            let cause = match self.scratch.execute(&write.texts(), at_ms) {
                Err(error) => error.line(),
                Ok(Reply::Nil) if write.is_any("json.set json.merge") => "it has no effect here".to_owned(),
                Ok(_) if write.is_any("json.del json.forget") && self.is_empty_document(&write.keys[0].name) => {
                    "only some versions of Redis delete an emptied document".to_owned()
                }
                Ok(_) => return None,
            };
            Some(not_replayed(write, &cause))
        });
        self.keys.extend(write.changed_keys().map(|key| (key.name.clone(), failure.clone())));
    }

    fn is_empty_document(&mut self, name: &[u8]) -> bool {
        ["json.objlen", "json.arrlen"].iter().any(|it| matches!(self.run(&[it.as_bytes(), name]), Ok(Reply::Int(0))))
    }

    /// Relative expiries count from now. Consumer groups store times, so they get the latest at which their key exists.
    fn time_for(&mut self, write: &Write, now_ms: u64) -> u64 {
        if !write.is_any("xclaim xgroup") {
            return if write.has_relative_expiry() { now_ms } else { PAST_MS };
        }
        match self.run(&[b"pexpiretime", &write.keys[0].name]) {
            Ok(Reply::Int(at_ms @ 1..)) => now_ms.min(at_ms as u64 - 1),
            _ => now_ms,
        }
    }

    fn put(&mut self, name: &[u8], content: Option<Content>) -> Result<(), String> {
        let Some(content) = content.and_then(|it| it.at(PAST_MS)) else { return self.run(&[b"del", name]).map(drop) };
        let mut failure = None;
        content.restore(name, &mut |words| failure = failure.take().or_else(|| self.run(words).err()))?;
        failure.map_or(Ok(()), Err)
    }

    fn get(&mut self, name: &[u8]) -> Lookup {
        self.failure(name).map_or(Ok(()), Err)?;
        let (mut whole, mut cursor) = (None::<Content>, Vec::new());
        while let Reply::Array(reply) = self.run(&[b"dumppart", name, &cursor])?
            && let [Reply::Bulk(next), Reply::Bulk(payload), Reply::Int(expiry)] = &reply[..]
        {
            let value = lc_rdb::restore(payload, VALUE_BYTES_MAX).map_err(|error| error.to_string())?;
            match &mut whole {
                Some(content) => _ = content.value.append(value),
                None => whole = Some(Content { value, expires_ms: u64::try_from(*expiry).ok() }),
            }
            if next.is_empty() {
                break;
            }
            cursor = next.to_vec();
        }
        Ok(whole)
    }
}

fn not_replayed(write: &Write, cause: &str) -> String {
    let name = write.words[0].to_ascii_uppercase();
    format!("{} cannot be replayed ({cause}); import an RDB file or the running server", name.escape_ascii())
}

/// A time before every real expiry, and after those with which a copy in parts hides its key.
const PAST_MS: u64 = 1_000_000_000_000;
