//! Where bytes may be: which parts of an entry a region may have, checked before the entry leaves and again before it is kept.

use std::borrow::Cow;
use std::sync::Arc;

use bytes::Bytes;
use lc_crdt::{Entry, Op};
use lc_policy::{KeyClass, Table, Tables, sql_database};

use crate::settings::Settings;

/// Tables that only this region has, though others may be getting them. Records of other regions say nothing about these tables.
#[derive(Debug, Default)]
pub(crate) struct Alone {
    tables: Arc<Tables>,
    names: Vec<String>,
}

impl Alone {
    /// The tables that `region` has alone among all `regions` of the cluster.
    pub(crate) fn of<'a>(tables: &Arc<Tables>, region: &str, regions: impl Iterator<Item = &'a str>) -> Alone {
        let others: Vec<&str> = regions.filter(|other| *other != region).collect();
        let nobody_else =
            |table: &&Arc<Table>| table.receives(region) && !others.iter().any(|other| table.is_held_in(other));
        let names = tables.restricted().iter().filter(nobody_else).map(|table| table.name.clone()).collect();
        Alone { tables: tables.clone(), names }
    }

    /// The tables that a node has alone. With a second node in its region there are none, because a state transfer
    /// between the two has to include them.
    pub(crate) fn of_node(tables: &Arc<Tables>, settings: &Settings) -> Alone {
        let has_neighbour = settings.peers.iter().any(|peer| peer.region == settings.region);
        if has_neighbour { Alone::default() } else { Alone::of(tables, &settings.region, settings.regions()) }
    }

    pub(crate) fn has(&self, key: &[u8]) -> bool {
        !self.names.is_empty() && self.names.contains(&self.tables.of_key(key).name)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.names.is_empty()
    }

    /// Whether a table of this name is one of these.
    pub(crate) fn names(&self, table: &[u8]) -> bool {
        self.names.iter().any(|name| name.as_bytes() == table)
    }

    /// An entry without its ops on these tables. No other region is asked about them, because the question would reveal their keys.
    pub(crate) fn without<'a>(&self, entry: &'a Entry) -> Cow<'a, Entry> {
        let is_of_others = |op: &Op| op.key().is_none_or(|key| !self.has(key));
        if self.names.is_empty() || entry.ops.iter().all(is_of_others) {
            return Cow::Borrowed(entry);
        }
        let ops = entry.ops.iter().filter(|op| is_of_others(op)).cloned().collect();
        Cow::Owned(Entry { ops, ..entry.clone() })
    }

    /// Whether the region `from` holds every table of which `region` gets anything, but for these.
    pub(crate) fn can_refill_others(&self, from: &str, region: &str) -> bool {
        let holds =
            |table: &Arc<Table>| !table.receives(region) || table.is_held_in(from) || self.names.contains(&table.name);
        self.tables.restricted().iter().all(holds)
    }
}

/// The entry as a region of this name may have it: ops on tables that are not placed there give way to a note that there
/// were some. The note tells nothing but the table's name.
pub(crate) fn entry_for<'a>(entry: &'a Entry, tables: &Tables, region: &str) -> Cow<'a, Entry> {
    let kept = |key: &Bytes| tables.may_receive(region, key);
    let whole = !tables.filters_entries_for(region) || first_withheld(entry, tables, region).is_none();
    if whole {
        return Cow::Borrowed(entry);
    }
    let (mut ops, mut withheld): (Vec<Op>, Vec<Op>) = (Vec::new(), Vec::new());
    let mut withhold = |key: &Bytes| {
        let table = tables.placing(key);
        let mut name = table.name.clone();
        if sql_database(&name).is_some() && KeyClass::of(key).survives_failover() {
            name.push(SURVIVES_FAILOVER);
        }
        let note = Op::Withheld { table: name.into(), version: table.placement_version };
        if !withheld.contains(&note) {
            withheld.push(note);
        }
    };
    for op in &entry.ops {
        match op {
            Op::Clear { resets } => {
                resets.iter().filter(|reset| !kept(&reset.at.key)).for_each(|reset| withhold(&reset.at.key));
                let resets = resets.iter().filter(|reset| kept(&reset.at.key)).cloned().collect();
                ops.push(Op::Clear { resets });
            }
            op => match op.key() {
                Some(key) if !kept(key) => withhold(key),
                _ => ops.push(op.clone()),
            },
        }
    }
    ops.extend(withheld.into_iter().filter(|note| !entry.ops.contains(note)));
    Cow::Owned(Entry { dot: entry.dot, prev_seq: entry.prev_seq, hlc: entry.hlc, deps: entry.deps.clone(), ops })
}

/// The entry without the parts that a region must not have, and its bytes; `None`: the entry goes as it is.
pub(crate) fn stripped(entry: &Entry, tables: &Tables, region: &str) -> Option<(Entry, Bytes)> {
    match entry_for(entry, tables, region) {
        Cow::Owned(stripped) => Some(encoded(stripped)),
        Cow::Borrowed(_) => None,
    }
}

/// An entry with its bytes.
pub(crate) fn encoded(entry: Entry) -> (Entry, Bytes) {
    let mut bytes = Vec::new();
    entry.encode(&mut bytes);
    (entry, bytes.into())
}

/// The first key in an entry that a region must not have.
pub(crate) fn first_withheld<'a>(entry: &'a Entry, tables: &Tables, region: &str) -> Option<&'a Bytes> {
    let is_withheld = |key: &&Bytes| !tables.may_receive(region, key);
    entry.ops.iter().find_map(|op| match op {
        Op::Clear { resets } => resets.iter().map(|reset| &reset.at.key).find(is_withheld),
        op => op.key().filter(is_withheld),
    })
}

/// Whether an entry that was stripped for some region lacks parts that a region of this name should have.
pub(crate) fn lacks_for(entry: &Entry, tables: &Tables, region: &str) -> bool {
    notes(entry).any(|(table, _)| needs(entry, tables, region, table))
}

/// Whether a receiver in this region knows why the entry comes without some of its ops: it has the version of the
/// catalogue by which they were withheld, and does not need them.
pub(crate) fn is_understood(entry: &Entry, tables: &Tables, region: &str) -> bool {
    notes(entry).all(|(table, version)| version <= tables.version && !needs(entry, tables, region, table))
}

/// An entry of a departed node, as it goes from the region `here` to `region`, which should have more of it. Its notes get the current placement version,
/// which says that no more of the entry is here. A note stays as it is if `here` has been given the table since the entry came, because its records may
/// contain the missing part. It stays, too, if the sender merely does not know yet that the receiver should have this table.
pub(crate) fn all_there_is(mut entry: Entry, tables: &Tables, here: &str, region: &str) -> Entry {
    for op in &mut entry.ops {
        if let Op::Withheld { table, version } = op
            && holds(tables, region, table)
        {
            let table = table_named(tables, table);
            if !table.is_held_in(here) || *version >= table.placement_version {
                *version = tables.placement_version();
            }
        }
    }
    entry
}

/// Joins the parts that two regions have of an entry. A part that neither has stays a note.
pub(crate) fn unite(entry: &mut Entry, other: &Entry) {
    let lacks = |of: &Entry, table: &[u8]| notes(of).any(|(noted, _)| noted == table);
    let noted = |op: &Op| matches!(op, Op::Withheld { table, .. } if !lacks(other, table));
    entry.ops.retain(|op| !noted(op));
    // The same op may stand there twice, as in a transaction that counts up twice.
    let mut known = entry.ops.clone();
    for op in other.ops.iter().filter(|op| !matches!(op, Op::Withheld { .. })) {
        if let Some(at) = known.iter().position(|has| has == op) {
            known.swap_remove(at);
            continue;
        }
        let clear = entry.ops.iter_mut().find_map(|has| match has {
            Op::Clear { resets } => Some(resets),
            _ => None,
        });
        match (op, clear) {
            (Op::Clear { resets }, Some(has)) => {
                let new: Vec<_> = resets.iter().filter(|reset| !has.contains(reset)).cloned().collect();
                has.extend(new);
            }
            _ => entry.ops.push(op.clone()),
        }
    }
}

/// Whether the sender of an entry that lacks something for this region had no more of it itself, by the placements that hold here.
pub(crate) fn is_all_there_is(entry: &Entry, tables: &Tables, region: &str) -> bool {
    let placed = tables.placement_version();
    notes(entry)
        .all(|(table, version)| version <= tables.version && (version >= placed || !holds(tables, region, table)))
}

/// Whether a region of this name has no records of the parts that this entry lacks for the region `lacks`, or only records that will give way to others:
/// it does not hold these tables, or is still being given them.
pub(crate) fn is_without(entry: &Entry, tables: &Tables, region: &str, lacks: &str) -> bool {
    notes(entry).all(|(table, _)| !holds(tables, lacks, table) || !table_named(tables, table).is_held_in(region))
}

/// The tables that were left out of an entry, each with the catalogue version that was used.
pub(crate) fn notes(entry: &Entry) -> impl Iterator<Item = (&[u8], u64)> {
    entry.ops.iter().filter_map(|op| match op {
        Op::Withheld { table, version } => Some((table.as_ref(), *version)),
        _ => None,
    })
}

/// Whether a region must get the ops behind a note. Discarded ops of a SQL partition are not needed. Only the failed
/// primary may have them, and its successor would wait for it with every entry that depends on this one.
fn needs(entry: &Entry, tables: &Tables, region: &str, table: &[u8]) -> bool {
    let is_discarded = |name: &str| {
        let ranges = tables.homes().discards.get(entry.anchor().unwrap_or(name));
        sql_database(name).is_some() && ranges.is_some_and(|ranges| ranges.iter().any(|range| range.has(entry.dot)))
    };
    holds(tables, region, table) && !std::str::from_utf8(table).is_ok_and(is_discarded)
}

fn holds(tables: &Tables, region: &str, table: &[u8]) -> bool {
    table_named(tables, table).receives(region)
}

/// The table of this name. Keys of a table that is not declared any more belong to its parent or the default table.
fn table_named<'a>(tables: &'a Tables, table: &[u8]) -> &'a Arc<Table> {
    let name = std::str::from_utf8(table).unwrap_or_default().trim_end_matches(SURVIVES_FAILOVER);
    tables.departed(name.as_bytes()).unwrap_or_else(|| tables.named_or_enclosing(name))
}

/// Follows the name of a SQL partition in the note for keys whose writes no failover discards.
const SURVIVES_FAILOVER: char = '\0';

#[cfg(test)]
mod tests {
    use std::borrow::Cow;
    use std::sync::Arc;

    use bytes::Bytes;
    use lc_core::{Dot, Hlc, ReplicaId, VersionVector};
    use lc_crdt::{Address, ElementReset, Entry, Number, Op, Reset};
    use lc_policy::{Placement, Policy, SlotMoves, Table, Tables};

    use super::{Alone, all_there_is, entry_for, is_all_there_is, is_understood, is_without, lacks_for, unite};

    fn tables(version: u64) -> Tables {
        let placement = Placement::Regions(vec!["paris".to_owned(), "rome".to_owned()]);
        let policy = Policy { placement, ..Policy::default() };
        Tables::new(
            version,
            vec![Table { name: "eu".to_owned(), version: 1, policy, placement_version: 7, target: None }],
        )
    }

    fn put(key: &'static str) -> Op {
        let at = Address::string(Bytes::from_static(key.as_bytes()));
        Op::Put { at, value: Bytes::from_static(b"secret"), expires_ms: None, resets: Vec::new() }
    }

    fn entry(ops: Vec<Op>) -> Entry {
        Entry { dot: Dot::new(ReplicaId(1), 3), prev_seq: 2, hlc: Hlc(9), deps: VersionVector::new(), ops }
    }

    fn note() -> Op {
        Op::Withheld { table: Bytes::from_static(b"eu"), version: 7 }
    }

    #[test]
    fn what_a_region_may_not_have_gives_way_to_one_note() {
        let whole = entry(vec![put("eu:1"), put("all"), put("eu:2")]);
        assert!(matches!(entry_for(&whole, &tables(7), "paris"), Cow::Borrowed(_)));
        let stripped = entry_for(&whole, &tables(7), "tokyo").into_owned();
        assert_eq!(stripped, entry(vec![put("all"), note()]));
        let mut bytes = Vec::new();
        stripped.encode(&mut bytes);
        assert!(!bytes.windows(4).any(|window| window == b"eu:1"));
        assert_eq!(Entry::decode(bytes.into()), Ok(stripped.clone()));
        // Passed on to a similar region, the entry stays as it is.
        assert_eq!(entry_for(&stripped, &tables(7), "tokyo").into_owned(), stripped);
    }

    #[test]
    fn old_entries_of_a_database_keep_their_placement_after_it_has_left_the_shard() {
        let (mut moves, paris) = (SlotMoves::default(), Placement::Regions(vec!["paris".to_owned()]));
        moves.departed.entry("shop".to_owned()).or_default().placements.insert(2, paris);
        let tables = Tables::default().with_slot_moves(moves);
        let whole = entry(vec![put("sql@shop:2:9\0sql\0"), put("sql@shop:2:of a client")]);
        assert!(matches!(entry_for(&whole, &tables, "paris"), Cow::Borrowed(_)));
        let stripped = entry_for(&whole, &tables, "tokyo").into_owned();
        assert_eq!(stripped.ops, [whole.ops[1].clone(), Op::Withheld { table: "sql@shop:2".into(), version: 0 }]);
        assert!(is_understood(&stripped, &tables, "tokyo") && lacks_for(&stripped, &tables, "paris"));
    }

    #[test]
    fn a_clear_tells_no_key_of_a_table_that_is_not_there() {
        let reset = |key: &'static str| ElementReset {
            at: Address::string(Bytes::from_static(key.as_bytes())),
            reset: Reset { replica: ReplicaId(2), seq: 1, total: Number::Int(1) },
        };
        let whole = entry(vec![Op::Clear { resets: vec![reset("eu:1"), reset("all")] }]);
        let stripped = entry_for(&whole, &tables(7), "tokyo").into_owned();
        assert_eq!(stripped.ops, [Op::Clear { resets: vec![reset("all")] }, note()]);
    }

    #[test]
    fn a_stripped_entry_is_for_those_only_who_know_why_and_lack_nothing() {
        let stripped = entry(vec![note()]);
        assert!(is_understood(&stripped, &tables(7), "tokyo"));
        assert!(!is_understood(&stripped, &tables(6), "tokyo"), "the catalogue here is older");
        assert!(!is_understood(&stripped, &tables(7), "paris"), "it should have come whole");
        assert!(lacks_for(&stripped, &tables(7), "paris") && !lacks_for(&stripped, &tables(7), "tokyo"));
        assert!(!is_understood(&stripped, &Tables::default(), "tokyo"));
    }

    #[test]
    fn parts_of_an_entry_make_it_whole_and_an_op_that_stands_twice_stays_twice() {
        let of = |table: &'static str| Op::Withheld { table: Bytes::from_static(table.as_bytes()), version: 7 };
        let mut one = entry(vec![put("eu:1"), put("eu:1"), put("all"), of("us")]);
        unite(&mut one, &entry(vec![put("all"), put("us:1"), put("us:1"), of("eu")]));
        assert_eq!(one, entry(vec![put("eu:1"), put("eu:1"), put("all"), put("us:1"), put("us:1")]));
        let mut neither = entry(vec![put("all"), of("eu")]);
        unite(&mut neither, &entry(vec![of("eu"), put("all")]));
        assert_eq!(neither, entry(vec![put("all"), of("eu")]), "nobody has it");
    }

    #[test]
    fn only_who_knows_the_receivers_placements_says_that_there_is_no_more() {
        let (whole, part) = (entry(vec![put("eu:1")]), entry(vec![note()]));
        assert!(is_all_there_is(&all_there_is(part.clone(), &tables(8), "tokyo", "paris"), &tables(8), "paris"));
        let newer = Tables::new(9, vec![]).placed_since(9);
        assert!(!is_all_there_is(&part, &newer, "paris"), "by older placements it was left out for this region");
        assert!(is_without(&part, &tables(7), "tokyo", "paris") && !is_without(&part, &tables(7), "rome", "paris"));
        assert!(is_all_there_is(&whole, &tables(7), "paris"));
        let given_since = all_there_is(
            entry(vec![Op::Withheld { table: Bytes::from_static(b"eu"), version: 5 }]),
            &tables(8),
            "rome",
            "paris",
        );
        assert!(!is_all_there_is(&given_since, &tables(8), "paris"), "rome's records may have more");
    }

    #[test]
    fn a_table_that_no_other_region_has_is_left_out_of_what_others_can_give() {
        let tables = Arc::new(tables(7));
        let alone = |region: &str, regions: [&'static str; 3]| Alone::of(&tables, region, regions.into_iter());
        let (one, two) = (alone("paris", ["paris", "tokyo", "oslo"]), alone("paris", ["paris", "tokyo", "rome"]));
        assert!(one.has(b"eu:1") && !one.has(b"all") && one.can_refill_others("tokyo", "paris"));
        assert!(
            !two.has(b"eu:1") && !two.can_refill_others("tokyo", "paris") && two.can_refill_others("rome", "paris")
        );
        assert_eq!(one.without(&entry(vec![put("eu:1"), put("all")])).into_owned(), entry(vec![put("all")]));
    }
}
