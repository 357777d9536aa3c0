//! Chooses for each command of a replication stream whether it is sent on, or its keys are copied again instead.

use std::collections::{BTreeMap, BTreeSet};

use super::Key;
use super::resp::Reply;

/// A write of the source.
#[derive(Debug)]
pub(super) struct Write {
    /// The command's name in lower case, and its arguments.
    pub words: Vec<Vec<u8>>,
    pub database: u64,
    pub keys: Vec<Key>,
    /// The offset of its end in the stream.
    pub offset: u64,
}

impl Write {
    /// The write has no keys if Lightcone does not know the command.
    pub(super) fn new(mut words: Vec<Vec<u8>>, database: u64, offset: u64) -> Write {
        normalize(&mut words);
        let key = |database, name: &[u8]| Key { database, name: name.to_vec() };
        let texts: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
        let keys = match texts[..] {
            [b"move", name, to] => vec![key(database, name), key(number(to).unwrap_or(database), name)],
            [b"copy", from, to, ref options @ ..] => {
                let option = options.windows(2).rfind(|pair| pair[0].eq_ignore_ascii_case(b"db"));
                vec![key(database, from), key(option.and_then(|pair| number(pair[1])).unwrap_or(database), to)]
            }
            _ => lc_db::Access::of(&texts, 0).keys.iter().map(|name| key(database, name)).collect(),
        };
        Write { words, database, keys, offset }
    }

    pub(super) fn texts(&self) -> Vec<&[u8]> {
        self.words.iter().map(Vec::as_slice).collect()
    }

    pub(super) fn is_any(&self, names: &str) -> bool {
        is_among(&self.words[0], names)
    }

    /// The options of the commands that can write a value together with its expiry.
    fn options(&self) -> impl Iterator<Item = &Vec<u8>> {
        let first = match &self.words[0][..] {
            b"hsetex" => 2,
            b"set" => 3,
            b"restore" => 4,
            _ => self.words.len(),
        };
        self.words.iter().skip(first).take_while(|word| !is_among(word, "fields"))
    }

    pub(super) fn has_option(&self, names: &str) -> bool {
        self.options().any(|word| is_among(word, names))
    }

    /// The expiry that a repeatable write sets, Unix ms.
    pub(super) fn expires_ms(&self) -> Option<u64> {
        match self.is_any("pexpireat hpexpireat") {
            true => number(self.words.get(2)?),
            false => number(self.options().skip_while(|word| !is_among(word, "pxat")).nth(1)?),
        }
    }

    pub(super) fn has_relative_expiry(&self) -> bool {
        self.is_any("expire pexpire hexpire hpexpire setex psetex")
            || self.has_option("ex px")
            || self.is_any("restore") && self.words.get(2).is_some_and(|ttl| ttl != b"0") && !self.has_option("absttl")
    }

    /// Whether its result is independent of the earlier values of its keys.
    pub(super) fn replaces(&self) -> bool {
        self.is_any("del unlink mset set") && !self.has_option("keepttl nx xx")
    }

    pub(super) fn changed_keys(&self) -> impl Iterator<Item = &Key> {
        self.keys.iter().take(if self.stores() { 1 } else { usize::MAX })
    }

    /// Whether the command has the same effect in Lightcone, even if it is sent later. Those that compute a value from
    /// other keys do not, because such a key may have expired meanwhile. Nor do the relative expiries and scripts that
    /// Redis replicated before 7.0. Expiries are tracked only in the form that Redis replicates today.
    fn is_repeatable(&self) -> bool {
        !(self.stores()
            || self.is_any("sort georadius georadiusbymember eval evalsha restore")
            || self.is_any("expireat hexpireat getex hgetex msetex")
            || self.depends_on_json_module()
            || self.has_relative_expiry()
            || self.has_option("exat"))
    }

    /// The versions of the JSON module differ in what a filter or `..` selects, and in whether an emptied document stays.
    fn depends_on_json_module(&self) -> bool {
        let searches = |word: &Vec<u8>| word.windows(2).any(|it| it[0] == b'?' || it == b"..");
        self.words[0].starts_with(b"json.") && (self.is_any("json.del json.forget") || self.words.iter().any(searches))
    }

    /// Whether it changes only its first key, from the others.
    fn stores(&self) -> bool {
        self.words[0].ends_with(b"store") || self.is_any("bitop pfmerge")
    }

    /// Whether the reply shows that the command had its effect. The source replicates only commands that had one.
    pub(super) fn is_confirmed_by(&self, reply: &Reply) -> bool {
        match reply {
            Reply::Error(_) => false,
            Reply::Nil | Reply::Int(0) => !self
                .is_any("pexpireat persist lmove rpoplpush smove move copy renamenx setnx msetnx json.set json.merge"),
            Reply::Array(fields) if self.is_any("hpexpireat hpersist") => {
                fields.iter().all(|field| matches!(field, Reply::Int(1..)))
            }
            _ => true,
        }
    }
}

pub(super) fn number(text: &[u8]) -> Option<u64> {
    std::str::from_utf8(text).ok()?.parse().ok()
}

fn is_among(word: &[u8], names: &str) -> bool {
    names.split(' ').any(|name| name.as_bytes().eq_ignore_ascii_case(word))
}

/// Puts the name in lower case, and removes options that Lightcone lacks and that do not change the result: a source
/// replicates a conditional write only if its condition was met.
fn normalize(words: &mut Vec<Vec<u8>>) {
    words[0].make_ascii_lowercase();
    let (mut at, needless): (usize, &[(&str, usize)]) = match &words[0][..] {
        b"set" => (3, &[("ifeq ifne ifdeq ifdne", 2)]),
        b"xadd" | b"xtrim" => (2, &[("keepref", 1), ("idmpauto", 2), ("idmp", 3)]),
        _ => return,
    };
    while let Some(word) = words.get(at) {
        match needless.iter().find(|(names, _)| is_among(word, names)) {
            Some((_, count)) => drop(words.drain(at..words.len().min(at + count))),
            None if is_among(word, "nx xx get keepttl nomkstream") => at += 1,
            None if is_among(word, "ex px exat pxat limit maxlen minid") => {
                at += 2 + usize::from(words.get(at + 1).is_some_and(|next| is_among(next, "= ~")));
            }
            None => return,
        }
    }
}

/// The keys whose state in Lightcone is not the source's state at the current offset.
#[derive(Default)]
pub(super) struct Diverged {
    /// Keys that must be copied.
    pub pending: BTreeSet<Key>,
    /// Keys that were copied at a later offset, so they already have the writes up to it.
    ahead: BTreeMap<Key, u64>,
}

impl Diverged {
    /// Whether a write is to be sent. If not, its keys are covered by a copy. `is_allowed` is false for a write that may
    /// have been sent before.
    pub(super) fn admits(&mut self, write: &Write, is_allowed: bool) -> bool {
        let is_clean = |key: &Key| !self.pending.contains(key) && !self.has_from(key, write.offset);
        if is_allowed && write.is_repeatable() && write.keys.iter().all(is_clean) {
            return true;
        }
        for key in write.changed_keys() {
            if !self.has_from(key, write.offset) {
                self.pending.insert(key.clone());
            }
        }
        false
    }

    /// Records the outcomes of writes that were sent together. A failure spreads to all keys of later writes that use
    /// one of its keys.
    pub(super) fn sent<'a>(&mut self, outcomes: impl Iterator<Item = (&'a Write, bool)>) {
        let mut wrong = BTreeSet::new();
        for (write, is_confirmed) in outcomes {
            if !is_confirmed || write.keys.iter().any(|key| wrong.contains(key)) {
                wrong.extend(&write.keys);
            }
        }
        self.pending.extend(wrong.into_iter().cloned());
    }

    pub(super) fn copied(&mut self, key: Key, offset: u64) {
        self.ahead.insert(key, offset);
    }

    /// Whether a key's copy includes the write that ends at this offset.
    pub(super) fn has_from(&self, key: &Key, offset: u64) -> bool {
        self.ahead.get(key).is_some_and(|&copied_at| copied_at >= offset)
    }

    /// Forgets the copies that the stream has reached.
    pub(super) fn reach(&mut self, offset: u64) {
        self.ahead.retain(|_, copied_at| *copied_at > offset);
    }
}

/// Reorders writes so that few of them need a `SELECT`, which costs a round trip outside a table's home. Each key's
/// writes keep their order.
pub(super) fn grouped_by_database<T>(writes: Vec<(Write, T)>) -> Vec<(Write, T)> {
    if writes.iter().all(|(write, _)| write.database == writes[0].0.database) {
        return writes;
    }
    let mut groups: Vec<Vec<(Write, T)>> = Vec::new();
    let mut last_group_of = BTreeMap::<Key, usize>::new();
    for (write, rest) in writes {
        let earliest = write.keys.iter().filter_map(|key| last_group_of.get(key).copied()).max().unwrap_or(0);
        let at =
            (earliest..groups.len()).find(|at| groups[*at][0].0.database == write.database).unwrap_or(groups.len());
        if at == groups.len() {
            groups.push(Vec::new());
        }
        last_group_of.extend(write.keys.iter().map(|key| (key.clone(), at)));
        groups[at].push((write, rest));
    }
    groups.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use super::{Diverged, Key, Reply, Write, grouped_by_database};

    #[test]
    fn writes_are_grouped_by_database_unless_they_share_a_key() {
        let stream = [(0, "incr a"), (3, "del a"), (0, "incr b"), (0, "move a 3"), (3, "incr a"), (3, "incr c")];
        let write = |(database, line): (u64, &str)| Write::new(line.split(' ').map(Vec::from).collect(), database, 0);
        let grouped = grouped_by_database(stream.into_iter().map(write).zip(0..).collect::<Vec<(Write, u32)>>());
        assert_eq!(Vec::from_iter(grouped.iter().map(|(_, number)| *number)), [0, 2, 1, 5, 3, 4]);
    }

    fn write(line: &str, offset: u64) -> Write {
        Write::new(line.split(' ').map(Vec::from).collect(), 0, offset)
    }

    fn pending(diverged: &mut Diverged) -> Vec<String> {
        let keys = std::mem::take(&mut diverged.pending).into_iter();
        keys.map(|key| format!("{}/{}", key.database, key.name.escape_ascii())).collect()
    }

    #[test]
    fn a_copy_covers_the_writes_up_to_its_offset() {
        let mut diverged = Diverged::default();
        assert!(!diverged.admits(&write("incr a", 10), false) && !diverged.admits(&write("incr a", 20), true));
        assert_eq!(pending(&mut diverged), ["0/a"]);
        diverged.copied(Key { database: 0, name: b"a".to_vec() }, 40);
        assert!(!diverged.admits(&write("incr a", 30), true) && !diverged.admits(&write("move a 3", 40), true));
        assert!(diverged.admits(&write("incr a", 50), true) && !diverged.admits(&write("sunionstore u v w", 60), true));
        assert_eq!(pending(&mut diverged), ["0/u", "3/a"]);
    }

    #[test]
    fn a_document_is_copied_if_its_write_may_have_another_effect() {
        let lines = ["JSON.SET a $.x 1", "JSON.DEL b $.x", "JSON.SET c $..x 1"];
        assert_eq!(lines.map(|line| write(line, 1).is_repeatable()), [true, false, false]);
        assert!(!write(lines[0], 1).is_confirmed_by(&Reply::Nil));
    }

    #[test]
    fn a_failure_spreads_only_to_later_writes() {
        let writes = ["lmove early a left left", "rpush a x", "rename a b", "copy b c db 2", "incr other"];
        let (writes, mut diverged) = (writes.map(|line| write(line, 1)), Diverged::default());
        diverged.sent(writes.iter().zip([true, false, true, true, true]));
        assert_eq!(pending(&mut diverged), ["0/a", "0/b", "2/c"]);
    }
}
