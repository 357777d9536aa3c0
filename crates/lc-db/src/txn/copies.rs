//! Refuses the commands and scripts that would copy restricted data into a table with a wider placement.
//!
//! A command such as `COPY` or `SUNIONSTORE` names its sources and its destination. Whatever a script writes after it has
//! read a key counts as a copy of that key. The commands of `MULTI` cannot pass values to each other.

use lc_core::Level;
use lc_policy::{Table, Tables};

use super::Txn;
use crate::Error;
use crate::arguments::Args;
use crate::command_spec::{Command, Group};
use crate::commands::argument_keys;
use crate::permissions::keys::{Need, needed};
use crate::reply_scope::is_within;

/// Where the values of the next command can come from, besides its own keys.
#[derive(Default)]
pub(super) enum Sources<'a> {
    /// From the client.
    #[default]
    Arguments,
    /// From the tables that the running script has read.
    Script(Vec<&'a Table>),
    /// From any table, because the running script has the flag `copy-restricted`.
    Any,
}

impl<'a> Txn<'a> {
    /// Runs a script or a function. With `may_copy`, it has the flag `copy-restricted`.
    pub(crate) fn in_script<T>(&mut self, may_copy: bool, script: impl FnOnce(&mut Self) -> T) -> T {
        self.sources = if may_copy { Sources::Any } else { Sources::Script(Vec::new()) };
        let outcome = script(self);
        self.sources = Sources::Arguments;
        outcome
    }

    /// Every command of an entry passes this before it runs.
    #[inline]
    pub(crate) fn check_copies(&mut self, command: &Command, args: Args<'_>) -> Result<(), Error> {
        match self.tables_to_check() {
            Some(tables) if command.group != Group::Scripts => self.check_keys(tables, command, args),
            _ => Ok(()),
        }
    }

    /// Fails if a script may not publish on a channel, whose name chooses a table like a key.
    pub(crate) fn check_channel(&self, channel: &[u8]) -> Result<(), Error> {
        let Some(tables) = self.tables_to_check() else { return Ok(()) };
        self.read_by_script().iter().try_for_each(|source| require_within(tables.of_key(channel), source))
    }

    /// Nodes of earlier releases refuse the flag, so nobody could allow a copy below level 16.
    #[inline]
    fn tables_to_check(&self) -> Option<&'a Tables> {
        let applies =
            self.has_placements && self.level >= Level::SAFE_DEFAULTS && !matches!(self.sources, Sources::Any);
        self.catalogue.filter(|tables| applies && !tables.restricted().is_empty())
    }

    fn read_by_script(&self) -> &[&'a Table] {
        if let Sources::Script(read) = &self.sources { read } else { &[] }
    }

    fn check_keys(&mut self, tables: &'a Tables, command: &Command, args: Args<'_>) -> Result<(), Error> {
        if matches!(command.name, "del" | "unlink") {
            return Ok(());
        }
        let mut uses: Vec<(&Table, Need)> = Vec::new();
        for (at, key) in argument_keys(command, args).into_iter().enumerate() {
            let (table, need) = (tables.of_key(key), needed(command, args, at));
            if !uses.iter().any(|it| it.0.name == table.name && it.1 == need) {
                uses.push((table, need));
            }
        }
        let read = || uses.iter().filter(|(_, need)| matches!(need, Need::Read | Need::Both));
        for (destination, need) in uses.iter().filter(|(_, need)| need.writes()) {
            // `LMPOP` and its kind read and write each of their keys, but move nothing between them.
            let own = read().filter(|(_, other)| other != need).map(|(table, _)| table);
            own.chain(self.read_by_script()).try_for_each(|source| require_within(destination, source))?;
        }
        if let Sources::Script(earlier) = &mut self.sources {
            for (table, _) in read() {
                if earlier.iter().all(|known| known.name != table.name) {
                    earlier.push(table);
                }
            }
        }
        Ok(())
    }
}

fn require_within(destination: &Table, source: &Table) -> Result<(), Error> {
    if is_within(destination, source) {
        return Ok(());
    }
    Err(Error::caller(format!(
        "this would copy data of table {}, which has placement={}, into table {}, which other regions store; it was not \
         applied. Restrict that table too, or use a script with the flag copy-restricted",
        source.name, source.policy.placement, destination.name
    )))
}

#[cfg(test)]
mod tests {
    use crate::testing::{Replica, placed};

    const REFUSAL: &str = "would copy data of table papers";

    fn oslo() -> Replica {
        let tables = placed(&[("papers", "oslo,rome"), ("scans", "oslo"), ("db1", "oslo")]);
        let mut oslo = Replica::new(1).under(tables).in_region("oslo");
        for line in ["SET papers:s SECRET", "RPUSH papers:l 1 2 3", "SADD papers:m a", "ZADD papers:z 1 a"] {
            oslo.run(line);
        }
        oslo.run("PFADD papers:p a");
        oslo.run("GEOADD papers:g 10 60 a");
        oslo
    }

    #[test]
    fn a_command_copies_only_within_the_placement() {
        for line in [
            "COPY papers:s @",
            "RENAME papers:s @",
            "RENAMENX papers:s @",
            "LMOVE papers:l @ LEFT LEFT",
            "RPOPLPUSH papers:l @",
            "BLMOVE papers:l @ LEFT LEFT 1",
            "SORT papers:l STORE @",
            "SMOVE papers:m @ a",
            "SUNIONSTORE @ open:m papers:m",
            "SINTERSTORE @ papers:m",
            "SDIFFSTORE @ papers:m",
            "ZUNIONSTORE @ 2 open:z papers:z",
            "ZRANGESTORE @ papers:z 0 -1",
            "BITOP OR @ papers:s",
            "PFMERGE @ papers:p",
            "GEOSEARCHSTORE @ papers:g FROMMEMBER a BYRADIUS 1 km",
            "GEORADIUS papers:g 10 60 1 km STORE @",
        ] {
            let mut oslo = oslo();
            let reply = oslo.run(&line.replace('@', "open:1"));
            assert!(reply.contains(REFUSAL), "{line}: {reply}");
            assert_eq!(oslo.run("EXISTS open:1"), "0", "{line}");
            let reply = oslo.run(&line.replace('@', "scans:1"));
            assert_eq!(oslo.run("EXISTS scans:1"), "1", "{line}: {reply}");
        }
    }

    #[test]
    fn a_key_does_not_leave_a_restricted_database() {
        let mut oslo = oslo();
        oslo.run("SET db1:k SECRET");
        oslo.run("SELECT 1");
        for line in ["MOVE k 0", "COPY k k DB 0"] {
            assert!(oslo.run(line).contains("would copy data of table db1"), "{line}");
        }
    }

    #[test]
    fn commands_that_pass_no_value_between_their_keys_are_not_refused() {
        let mut oslo = oslo();
        for line in ["LMPOP 2 open:l papers:l LEFT", "MSET papers:1 a open:1 b", "DEL papers:1 open:1"] {
            assert!(!oslo.run(line).contains(REFUSAL), "{line}");
        }
        ["MULTI", "GET papers:s", "SET open:1 public"].iter().for_each(|line| drop(oslo.run(line)));
        oslo.run("EXEC");
        assert_eq!(oslo.run("GET open:1"), "public");
    }

    #[test]
    fn a_script_that_has_read_restricted_data_needs_the_flag_to_write_elsewhere() {
        let mut oslo = oslo();
        let mut run = |text: &str| oslo.run(&format!("EVAL \"{text}\" 2 papers:s open:1"));
        let copy = "return redis.call('SET', KEYS[2], redis.call('GET', KEYS[1]))";
        assert!(run(copy).contains(REFUSAL));
        assert!(run("return redis.call('PUBLISH', 'news', redis.call('GET', KEYS[1]))").contains(REFUSAL));
        assert_eq!(run("redis.call('INCR', KEYS[2]) return redis.call('GET', KEYS[1])"), "SECRET");
        assert_eq!(run(&format!("#!lua flags=copy-restricted\n{copy}")), "OK");
        assert!(oslo.run("COPY papers:s open:2").contains(REFUSAL));
    }
}
