//! `COPY`: a second key with the same value. `RENAME` is a copy that removes its source.
//!
//! Cost: every element is read and written. A collection that does not fit into one entry takes several; other
//! regions see the copy once the last one has arrived.

use bytes::Bytes;
use lc_core::Level;
use lc_core::limits::{COPY_BYTES_MAX, COPY_ENTRY_BYTES, ENTRY_BYTES_MAX};
use lc_crdt::{Cell, Kind};

use crate::arguments::{Args, is};
use crate::json::text::Json;
use crate::view::text_of;
use crate::{Arity, Command, CopyMarker, Error, Expiry, Group, KeySpec, Part, Reply, Run, Txn, View};

pub(crate) static COMMAND: Command = Command {
    name: "copy",
    arity: Arity::AtLeast(2),
    group: Group::Keys,
    keys: KeySpec::TWO,
    syntax: "source destination [DB destination-db] [REPLACE]",
    summary: "Copies a value of any type, up to 64 MiB, with its expiry; returns 1 if it did. Commands on the two keys wait while a large value is written. Values above 12 MiB cannot be copied inside MULTI.",
    concurrent: "Replicates as a DEL and new writes at the destination, which other regions apply atomically. Above 12 \
        MiB, the destination is missing in other regions until all of it has arrived, and writes to it there get \
        UNAVAILABLE. Increments become plain values in the copy. \
        Concurrent writes to the source in other regions are not copied.",
    run: Run::Write(run),
};

fn run(txn: &mut Txn<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let (source, destination) = (args[0], args[1]);
    let replace = parse(&args[2..])?;
    if source == destination {
        return Err(Error::caller("source and destination objects are the same"));
    }
    let outcome = Transfer { source, destination, replace, removes_source: false }.run(txn)?;
    Ok(Reply::flag(outcome == Outcome::Done))
}

fn parse(mut words: Args<'_>) -> Result<bool, Error> {
    let mut replace = false;
    // `databases.rs` has taken out the option DB.
    while let Some((word, rest)) = words.split_first() {
        if !is(word, "replace") {
            return Err(Error::Syntax);
        }
        (replace, words) = (true, rest);
    }
    Ok(replace)
}

/// One `COPY` or `RENAME` between two different keys.
pub(crate) struct Transfer<'a> {
    pub(crate) source: &'a [u8],
    pub(crate) destination: &'a [u8],
    /// Whether a value at the destination is replaced.
    pub(crate) replace: bool,
    pub(crate) removes_source: bool,
}

#[derive(PartialEq, Eq, Debug)]
pub(crate) enum Outcome {
    Done,
    NoSource,
    DestinationTaken,
}

impl Transfer<'_> {
    pub(crate) fn run(&self, txn: &mut Txn<'_>) -> Result<Outcome, Error> {
        // RENAME does not count as a read, nor do further entries of the same copy.
        let counts = !self.removes_source && txn.part().is_none();
        let head = if counts { txn.look_up(|view| view.head(self.source)) } else { txn.view().head(self.source) };
        let Some(head) = head? else { return Ok(Outcome::NoSource) };
        let Some(kind) = head.kind() else { return Ok(Outcome::NoSource) };
        if kind == Kind::Quota {
            return Err(crate::quotas::not_copyable());
        }
        if txn.part().is_none() && !self.replace && txn.view().exists(self.destination)? {
            return Ok(Outcome::DestinationTaken);
        }
        txn.check_string(self.destination, b"")?;
        match (kind, txn.part()) {
            (Kind::Json, _) => self.put_document(txn, head.expires_ms())?,
            (_, Some(part)) => self.put_part(txn, kind, part, head.expires_ms())?,
            (Kind::String, None) => self.put_string(txn, head.expires_ms())?,
            (_, None) => self.put_collection(txn, kind, head.expires_ms())?,
        }
        Ok(Outcome::Done)
    }

    fn put_document(&self, txn: &mut Txn<'_>, expires_ms: Option<u64>) -> Result<(), Error> {
        let document = txn.view().json(self.source)?.unwrap_or(Json::NULL);
        txn.put_json(self.destination, &document, expires_ms)?;
        if txn.next_part().is_none() { self.end(txn) } else { Ok(()) }
    }

    fn put_string(&self, txn: &mut Txn<'_>, expires_ms: Option<u64>) -> Result<(), Error> {
        let text = txn.view().string(self.source)?.unwrap_or_default();
        txn.delete(self.destination)?;
        txn.set_string(self.destination, &text, expires_ms.map_or(Expiry::Never, Expiry::At))?;
        self.end(txn)
    }

    /// Writes a whole collection, or the beginning of one that needs several entries.
    fn put_collection(&self, txn: &mut Txn<'_>, kind: Kind, expires_ms: Option<u64>) -> Result<(), Error> {
        // The first release takes a hidden key for an expired one, and removes the parts that it has received.
        if txn.level() == Level::FIRST {
            let page = self.only_page(txn, kind)?;
            return self.put_whole(txn, kind, page, expires_ms);
        }
        let page = self.page(txn, kind, 0, usize::MAX)?;
        let source_bytes = if self.removes_source { txn.deletion_bytes(self.source)? } else { 0 };
        let deletions = txn.deletion_bytes(self.destination)?.max(source_bytes);
        if page.next.is_none() && page.bytes + 2 * deletions <= txn.bounds().copy_entry_bytes {
            return self.put_whole(txn, kind, page, expires_ms);
        }
        let bytes = total_bytes(&txn.view(), self.source, kind)?.max(deletions);
        if bytes > COPY_BYTES_MAX || deletions > COPY_ENTRY_BYTES {
            return Err(Error::TooLarge { what: "copied value", bytes, max: COPY_BYTES_MAX });
        }
        txn.begin_copy(self.destination)?;
        txn.check_elements(self.destination, kind, [])
    }

    fn put_whole(&self, txn: &mut Txn<'_>, kind: Kind, page: Page, expires_ms: Option<u64>) -> Result<(), Error> {
        txn.delete(self.destination)?;
        txn.check_elements(self.destination, kind, [])?;
        self.put_page(txn, kind, page)?;
        self.put_groups(txn, kind)?;
        if expires_ms.is_some() {
            txn.expire(self.destination, expires_ms)?;
        }
        self.end(txn)
    }

    fn put_part(&self, txn: &mut Txn<'_>, kind: Kind, part: Part, expires_ms: Option<u64>) -> Result<(), Error> {
        let Part::From(hash) = part else {
            self.put_groups(txn, kind)?;
            txn.show(self.destination, expires_ms)?;
            return self.end(txn);
        };
        // Each part of an ordered collection steps over the elements of all earlier parts, so their number is limited.
        let length = if kind.is_ordered() { txn.view().length(self.source, kind)? as usize } else { 0 };
        let page = self.page(txn, kind, hash, txn.part_length_max().max(length / ORDERED_PARTS))?;
        let next = page.next.map_or(Part::Last, Part::From);
        self.put_page(txn, kind, page)?;
        txn.mark_copy(self.destination, CopyMarker::Unfinished)?;
        txn.go_on_with(next)
    }

    /// Writes elements, and the expiry times of those that are fields.
    fn put_page(&self, txn: &mut Txn<'_>, kind: Kind, page: Page) -> Result<(), Error> {
        let mut expiring = Vec::new();
        if self.has_field_expiry(txn, kind)? {
            for (field, _) in &page.elements {
                expiring.extend(txn.view().field_expiry(self.source, field)?.map(|at_ms| (field.clone(), at_ms)));
            }
        }
        page.put(txn, self.destination, kind)?;
        expiring.into_iter().try_for_each(|(field, at_ms)| txn.expire_field(self.destination, &field, Some(at_ms)))
    }

    fn has_field_expiry(&self, txn: &Txn<'_>, kind: Kind) -> Result<bool, Error> {
        Ok(kind == Kind::Hash && txn.view().length(self.source, Kind::FieldExpiry)? > 0)
    }

    /// Copies the state of a stream's consumer groups.
    fn put_groups(&self, txn: &mut Txn<'_>, kind: Kind) -> Result<(), Error> {
        if kind != Kind::Stream {
            return Ok(());
        }
        let mut known = Vec::new();
        txn.view().each_element(self.source, Kind::Group, 0, &mut |_, name, cell| {
            known.extend(copied(Kind::Group, &cell).map(|value| (Bytes::copy_from_slice(name), value)));
            true
        })?;
        known.into_iter().try_for_each(|(name, value)| txn.put_copied(self.destination, Kind::Group, &name, value))
    }

    /// All elements of the source, unless they are certain to exceed one entry.
    fn only_page(&self, txn: &Txn<'_>, kind: Kind) -> Result<Page, Error> {
        let page = Page::read(&txn.view(), self.source, kind, 0, (self.destination.len(), COPY_BYTES_MAX, usize::MAX))?;
        if page.next.is_some() || page.bytes > ENTRY_BYTES_MAX {
            let what = "until every node is upgraded, a copy";
            return Err(Error::TooLarge { what, bytes: page.bytes, max: ENTRY_BYTES_MAX });
        }
        Ok(page)
    }

    /// The elements of the source, from this hash on, that fit into one entry of the destination.
    fn page(&self, txn: &Txn<'_>, kind: Kind, from: u32, length_max: usize) -> Result<Page, Error> {
        // An expiry takes two more ops, each with the key and the field.
        let capacity = txn.bounds().copy_entry_bytes / if self.has_field_expiry(txn, kind)? { 5 } else { 1 };
        Page::read(&txn.view(), self.source, kind, from, (self.destination.len() + ELEMENT_BYTES, capacity, length_max))
    }

    fn end(&self, txn: &mut Txn<'_>) -> Result<(), Error> {
        if self.removes_source { txn.evict(self.source).map(drop) } else { Ok(()) }
    }
}

/// The elements that one entry takes.
struct Page {
    elements: Vec<(Bytes, Bytes)>,
    /// About how many bytes they take in an entry.
    bytes: usize,
    /// The hash of the first element that is left.
    next: Option<u32>,
}

impl Page {
    /// `each` is what an element takes beside its field and value, `capacity` what all of them may take; at least one is read.
    fn read(
        view: &View<'_>,
        key: &[u8],
        kind: Kind,
        from: u32,
        (each, capacity, length_max): (usize, usize, usize),
    ) -> Result<Page, Error> {
        let mut page = Page { elements: Vec::new(), bytes: 0, next: None };
        let mut last = None;
        view.each_element(key, kind, from, &mut |hash, field, cell| {
            let Some(value) = copied(kind, &cell) else { return true };
            let bytes = each + field.len() + value.len();
            // The next entry begins with a hash, so elements with equal hashes stay together.
            let is_full = page.bytes + bytes > capacity || page.elements.len() >= length_max;
            if is_full && last.is_some_and(|last| last != hash) {
                page.next = Some(hash);
                return false;
            }
            last = Some(hash);
            page.bytes += bytes;
            page.elements.push((Bytes::copy_from_slice(field), value));
            true
        })?;
        Ok(page)
    }

    fn put(self, txn: &mut Txn<'_>, key: &[u8], kind: Kind) -> Result<(), Error> {
        self.elements.into_iter().try_for_each(|(field, value)| match kind {
            // Elements of a list get new positions, which are short again.
            Kind::List => txn.push_copied(key, value),
            _ => txn.put_copied(key, kind, &field, value),
        })
    }
}

/// The value with which an element is put elsewhere; a counter becomes a plain value.
fn copied(kind: Kind, cell: &Cell) -> Option<Bytes> {
    match kind {
        Kind::Sorted => cell.score().map(|score| Bytes::copy_from_slice(&score.to_bits().to_le_bytes())),
        Kind::Set => Some(Bytes::new()),
        _ => cell.visible().map(text_of),
    }
}

/// The size of all fields and values of a collection.
fn total_bytes(view: &View<'_>, key: &[u8], kind: Kind) -> Result<usize, Error> {
    let mut total = 0;
    view.each_element(key, kind, 0, &mut |_, field, cell| {
        total += field.len() + copied(kind, &cell).map_or(0, |value| value.len());
        true
    })?;
    Ok(total)
}

/// More than an element takes in an entry beside its key, field and value.
const ELEMENT_BYTES: usize = 16;
const ORDERED_PARTS: usize = 16;

#[cfg(test)]
mod tests {
    use crate::testing::{Replica, settle};

    #[test]
    fn every_type_is_copied_with_its_expiry() {
        let mut paris = Replica::new(1);
        for (fill, read) in [
            ("INCRBY a 5", "GET b"),
            ("HSET a f 1 g 2", "HGETALL b"),
            ("RPUSH a x y x", "LRANGE b 0 -1"),
            ("SADD a x y", "SMEMBERS b"),
            ("ZADD a 1.5 x 2 y", "ZRANGE b 0 -1 WITHSCORES"),
        ] {
            paris.run("FLUSHALL");
            paris.run(fill);
            paris.run("EXPIRE a 9");
            assert_eq!(paris.run("COPY a b"), "1");
            assert_eq!(paris.run(read), paris.run(&read.replace(" b", " a")), "{fill}");
            assert_eq!((paris.run("TTL a"), paris.run("TTL b")), ("9".into(), "9".into()));
        }
    }

    #[test]
    fn a_destination_is_only_replaced_on_request() {
        let mut paris = Replica::new(1);
        paris.run("SET a 1");
        paris.run("SADD b x");
        paris.run("EXPIRE b 5");
        assert_eq!(paris.run("COPY a b"), "0");
        assert_eq!(paris.run("COPY none b REPLACE"), "0");
        assert_eq!(paris.run("COPY a b DB 0 REPLACE"), "1");
        assert_eq!((paris.run("GET b"), paris.run("TTL b")), ("1".into(), "-1".into()));
        assert_eq!(paris.run("COPY a a"), "ERR source and destination objects are the same");
        assert_eq!(paris.run("COPY a c DB 16"), "ERR DB index is out of range");
        assert_eq!(paris.run("COPY a c DB"), "ERR syntax error");
    }

    /// A hash of 16 MiB with an end, at Paris.
    fn album() -> Replica {
        let mut paris = Replica::new(1);
        let large = "x".repeat(4 << 20);
        for field in ["a", "b", "c", "d"] {
            paris.run(&format!("HSET album {field} {large}"));
        }
        paris.run("EXPIRE album 900");
        paris
    }

    #[test]
    fn a_value_of_several_entries_is_shown_to_other_regions_by_the_last_one() {
        for (line, left) in [("COPY album other", "1"), ("RENAME album other", "0"), ("RENAMENX album other", "0")] {
            let (mut paris, mut tokyo) = (album(), Replica::new(2));
            tokyo.pull(&paris);
            let before = paris.journal.len();
            assert!(!paris.run(line).contains(' '), "{line}");
            assert!(paris.journal.len() > before + 3, "the copy has several entries");
            for entry in &paris.journal[before..] {
                assert_eq!((tokyo.run("EXISTS other"), tokyo.run("EXISTS album")), ("0".into(), "1".into()), "{line}");
                tokyo.receive(entry);
            }
            for replica in [&mut paris, &mut tokyo] {
                assert_eq!(
                    [replica.run("HLEN other"), replica.run("TTL other"), replica.run("EXISTS album")],
                    ["4", "900", left]
                );
                assert_eq!(replica.run("HSTRLEN other d"), (4 << 20).to_string());
            }
            assert_eq!(paris.rows.digest(), tokyo.rows.digest());
        }
    }

    #[test]
    fn a_list_of_several_entries_is_hidden_until_the_last_one() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        (0..4).for_each(|number| drop(paris.run(&format!("RPUSH tracks {number}{}", "x".repeat(4 << 20)))));
        paris.run("COPY tracks other");
        for entry in &paris.journal {
            assert_eq!(tokyo.run("EXISTS other"), "0");
            tokyo.receive(entry);
        }
        assert_eq!(tokyo.run("LLEN other"), "4");
        assert!((0..4).all(|number| tokyo.run(&format!("LINDEX other {number}")).starts_with(&number.to_string())));
    }

    /// Paris after `RENAME album other`, and a replica that has only the first entries of that command.
    fn partly_renamed(id: u16, entries: usize) -> (Replica, Replica) {
        let (mut paris, mut other) = (album(), Replica::new(id));
        let before = paris.journal.len();
        paris.run("RENAME album other");
        paris.journal[..before + entries].iter().for_each(|entry| other.receive(entry));
        (paris, other)
    }

    fn tables_with_writers(writers: &str) -> lc_policy::Tables {
        let policy = lc_policy::Policy::from_words([("writers", writers)]).expect("valid");
        let table = lc_policy::Table { name: "default".into(), version: 1, policy, placement_version: 0, target: None };
        let homes = lc_policy::Homes { nodes: [("paris".into(), lc_core::NodeId(1))].into(), ..Default::default() };
        lc_policy::Tables::new(1, vec![table]).at_level(lc_core::Level::NEWEST).with_homes(homes)
    }

    const WRITES: [(&str, &str); 9] = [
        ("HSET other e 1", "HLEN other"),
        ("HINCRBY other e 1", "HLEN other"),
        ("SADD other e", "SCARD other"),
        ("ZADD other 1 e", "ZCARD other"),
        ("RPUSH other e", "LLEN other"),
        ("XADD other * e 1", "XLEN other"),
        ("SET other 1 KEEPTTL", "GET other"),
        ("INCR other", "GET other"),
        ("SETBIT other 7 1", "BITCOUNT other"),
    ];

    #[test]
    fn a_copy_that_is_arriving_can_be_neither_changed_nor_cut() {
        for entries in [1, 2] {
            let (paris, mut tokyo) = partly_renamed(2, entries);
            let deletions = ["DEL other", "FLUSHALL", "COPY album other", "SUNIONSTORE other none"];
            for line in WRITES.map(|(write, _)| write).into_iter().chain(deletions) {
                assert!(tokyo.run(line).starts_with("UNAVAILABLE a large COPY"), "{line}");
            }
            tokyo.pull(&paris);
            assert_eq!(paris.rows.digest(), tokyo.rows.digest());
            assert_eq!(["HSET other e 1", "HLEN other"].map(|line| tokyo.run(line)), ["1", "5"]);
        }
    }

    #[test]
    fn a_write_replaces_an_interrupted_copy_on_the_same_node_and_at_a_new_primary() {
        for (id, writers) in [(1, "any"), (2, "home(paris)")] {
            for (write, count) in WRITES {
                let (_, mut replica) = partly_renamed(id, 2);
                replica.tables = tables_with_writers(writers).into();
                let reply = replica.run(write);
                assert_eq!([count, "TTL other"].map(|line| replica.run(line)), ["1", "-1"], "{write}: {reply}");
            }
        }
    }

    #[test]
    fn beside_the_first_release_a_copy_has_one_entry_or_is_refused() {
        let mut paris = album().at_level(lc_core::Level::FIRST);
        paris.run("SET other old");
        for line in ["COPY album other REPLACE", "RENAME album other"] {
            assert!(paris.run(line).starts_with("TOOLARGE until every node is upgraded"), "{line}");
        }
        assert_eq!(["HLEN album", "GET other"].map(|line| paris.run(line)), ["4", "old"]);
        // 11.5 MiB: that release copies it, and later levels use several entries.
        paris.run(&format!("HSET album c {} d x", "x".repeat(7 << 19)));
        paris.journal.clear();
        assert_eq!(["RENAME album other", "HLEN other", "TTL other"].map(|line| paris.run(line)), ["OK", "4", "900"]);
        assert_eq!(paris.journal.len(), 1);
    }

    #[test]
    fn each_entry_of_a_copy_has_a_marker() {
        use crate::CopyMarker::{self, Last, Unfinished};
        let mut paris = album();
        paris.journal.clear();
        paris.run("RENAME album other");
        let markers: Vec<_> = paris.journal.iter().map(|entry| entry.ops.iter().find_map(CopyMarker::of)).collect();
        assert_eq!(markers, [Unfinished, Unfinished, Unfinished, Last].map(Some));
    }

    #[test]
    fn only_a_deletion_frees_the_destination_of_a_node_that_stays_down() {
        let (_, mut tokyo) = partly_renamed(2, 2);
        tokyo.now_ms += 601_000;
        assert!(tokyo.run("HSET other e 1").starts_with("UNAVAILABLE"));
        assert_eq!(["DEL other", "HSET other e 1", "HLEN other"].map(|line| tokyo.run(line)), ["0", "1", "1"]);
    }

    #[test]
    fn a_value_beyond_every_limit_or_within_a_transaction_is_refused_and_left_as_it_was() {
        let mut paris = album();
        paris.run("MULTI");
        paris.run("COPY album other");
        assert!(paris.run("EXEC").contains("send the command outside the transaction"));
        let large = "x".repeat(8 << 20);
        (0..7).for_each(|field| drop(paris.run(&format!("HSET album {field} {large}"))));
        for line in ["COPY album other", "RENAME album other", "RENAMENX album other"] {
            assert!(paris.run(line).starts_with("TOOLARGE copied value of 75497"), "{line}");
            assert_eq!((paris.run("HLEN album"), paris.run("EXISTS other")), ("11".into(), "0".into()));
        }
    }

    #[test]
    fn a_value_of_several_entries_replaces_no_key_of_a_consensus_table() {
        let mut paris = album();
        paris.run("SET other old");
        let plain = std::mem::replace(&mut paris.tables, tables_with_writers("consensus(paris)").into());
        for line in ["COPY album other REPLACE", "RENAME album other"] {
            let reply = paris.run(line);
            assert!(reply.contains("delete the destination first"), "{line}: {reply}");
        }
        assert_eq!(paris.run("COPY album new"), "1");
        paris.tables = plain;
        assert_eq!(paris.run("STRLEN other"), "3");
    }

    #[test]
    fn an_increment_made_meanwhile_is_not_in_the_copy() {
        let (mut paris, mut tokyo) = (Replica::new(1), Replica::new(2));
        paris.run("INCRBY a 5");
        tokyo.pull(&paris);
        paris.run("COPY a b");
        tokyo.run("INCR a");
        settle(&mut [&mut paris, &mut tokyo]);
        assert_eq!((paris.run("MGET a b"), tokyo.run("MGET a b")), ("[6 5]".into(), "[6 5]".into()));
    }
}
