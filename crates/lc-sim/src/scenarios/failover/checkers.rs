//! Invariants that must hold once everything has settled: each committed write counts once or is listed as stranded.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use lc_core::Dot;
use lc_crdt::{Entry, Kind, Op, element_row};
use lc_db::{End, Reply, pushed_at};
use lc_policy::{KeyClass, id_of_mark, stranded_key};

use super::control::{FAR, NEAR, key};
use super::workload::{About, number_of};
use super::{FailoverScenario, writes};
use crate::clients::words;
use crate::cluster::Calls;
use crate::cluster::call::Call;

/// A committed write of a client.
pub(super) struct Executed {
    pub dot: Dot,
    key: String,
    /// The name of the client's write; `None`: a pop, or an element that was put back.
    pub name: Option<String>,
    is_increment: bool,
    pub is_discarded: bool,
}

impl FailoverScenario {
    pub(super) fn check_rest(&mut self) {
        let standing = self.standing();
        let all: Vec<Executed> = standing.iter().filter_map(|dot| self.read_executed(&self.executed[dot])).collect();
        self.report.stranded = all.iter().filter(|one| one.is_discarded).count() as u64;
        self.check_acknowledged(&all);
        self.check_twice(&all);
        self.check_refused(&all);
        self.check_atomicity(&all);
        self.check_order(&all);
        self.check_pops(&all);
        self.check_numbers(&all);
        self.check_stranded(&all);
        self.check_equal();
    }

    /// The client's write in an entry; `None`: it is a member's own.
    fn read_executed(&self, entry: &Entry) -> Option<Executed> {
        let of_client = |op: &&Op| op.key().is_some_and(|key| KeyClass::of(key).is_client_data());
        let op = entry.ops.iter().find(of_client)?;
        let key = op.key()?;
        // Stored replies and the names of keyspace events have marks too, but no client has chosen their ids.
        let records = entry.ops.iter().filter(|op| !matches!(op, Op::Answered { .. }));
        let id = records.filter_map(|op| op.key()).find_map(|key| id_of_mark(key));
        let member = match op {
            Op::Put { at, value, .. } if at.kind == Kind::List => {
                (pushed_at(&at.field, entry.hlc) == Some(End::Right)).then_some(value.as_ref())
            }
            Op::Put { at, .. } | Op::Add { at, .. } => Some(at.field.as_ref()),
            _ => None,
        };
        Some(Executed {
            dot: entry.dot,
            key: text(key),
            name: id.or(member).map(text),
            is_increment: matches!(op, Op::Add { .. }),
            is_discarded: self.control.last().is_discarded(key, entry.dot),
        })
    }

    /// Acknowledged writes count. Those that only their home had to hold may be stranded instead.
    fn check_acknowledged(&mut self, all: &[Executed]) {
        let mut fates: BTreeMap<&str, BTreeSet<bool>> = BTreeMap::new();
        for one in all {
            fates.entry(one.name.as_deref().unwrap_or_default()).or_default().insert(one.is_discarded);
        }
        let mut found = Vec::new();
        for write in self.writes.iter().filter(|write| write.acknowledged.is_some()) {
            let fate = fates.get(write.name.as_str());
            let (counts, is_discarded) =
                (fate.is_some_and(|fate| fate.contains(&false)), fate.is_some_and(|fate| fate.contains(&true)));
            self.report.stranded_acknowledged += u64::from(!counts && is_discarded);
            // A member that was there already makes no entry.
            let was_there = matches!(write.kind, writes::Kind::Add { .. }) && write.acknowledged == Some(0);
            if !counts && !was_there && (write.is_held() || !is_discarded) {
                let fate = if is_discarded { "is discarded" } else { "is in no journal" };
                found.push(format!("{} on {} was acknowledged and {fate}", write.name, write.key));
            }
        }
        found.into_iter().for_each(|what| self.sim.violation("acknowledged", what));
    }

    /// No request is carried out twice.
    fn check_twice(&mut self, all: &[Executed]) {
        let mut counted: BTreeMap<&str, Dot> = BTreeMap::new();
        let mut found = Vec::new();
        for one in all.iter().filter(|one| !one.is_discarded) {
            if let Some(name) = &one.name
                && let Some(other) = counted.insert(name, one.dot)
            {
                found.push(format!("{name} on {} counts as {other} and as {}", one.key, one.dot));
            }
        }
        found.into_iter().for_each(|what| self.sim.violation("twice", what));
    }

    /// A write whose client was told that it was not applied does not count.
    fn check_refused(&mut self, all: &[Executed]) {
        let refused: BTreeSet<&String> =
            self.writes.iter().filter(|write| write.is_refused).map(|write| &write.name).collect();
        let applied = all.iter().filter(|one| !one.is_discarded).filter_map(|one| {
            let name = one.name.as_ref().filter(|name| refused.contains(name))?;
            Some(format!("{name} on {} was refused and counts as {}", one.key, one.dot))
        });
        applied.collect::<Vec<_>>().into_iter().for_each(|what| self.sim.violation("refused", what));
    }

    /// Every counter is the number of increments that count.
    fn check_numbers(&mut self, all: &[Executed]) {
        for key in [NEAR, FAR].iter().flat_map(|table| [0, 1].map(|number| key(table, "n", number))) {
            let counts = |one: &&Executed| one.key == key && one.is_increment && !one.is_discarded;
            let counted = all.iter().filter(counts).count() as i64;
            for index in 0..self.places.len() {
                let line = words(&format!("WITH READ eventual GET {key}"));
                let tables = self.places[index].machine.tables.clone();
                let mut call = Call::new(About::Any, Vec::new(), self.sim.now, tables);
                let line: Vec<&[u8]> = line.iter().map(Vec::as_slice).collect();
                let reply = self.with_client(index, &mut call, |session, client| session.execute(&line, client));
                let shown = match &reply {
                    Some(Reply::Bulk(text)) => number_of(text),
                    Some(Reply::Nil) => 0,
                    _ => i64::MIN,
                };
                if shown != counted {
                    let what = format!("{index} shows {reply:?} for {key}, and {counted} increments count");
                    self.sim.violation("counted", what);
                }
            }
        }
    }

    /// Every discarded write is listed as stranded, in every region, and nothing else is.
    fn check_stranded(&mut self, all: &[Executed]) {
        let mut expected: BTreeSet<Vec<u8>> = BTreeSet::new();
        for one in all.iter().filter(|one| one.is_discarded) {
            let table = one.key.split(':').next().unwrap_or_default();
            let name = format!("{}-{}", one.dot.replica.0, one.dot.seq);
            expected.insert(element_row(&stranded_key(table), Kind::Hash, name.as_bytes()));
        }
        let prefixes = [NEAR, FAR].map(|table| {
            let mut row = element_row(&stranded_key(table), Kind::Hash, b"");
            row.truncate(row.len() - FIELD_HASH_BYTES);
            row
        });
        let mut found = Vec::new();
        for (index, place) in self.places.iter().enumerate() {
            let Some(member) = &place.machine.member else { continue };
            let mut listed = BTreeSet::new();
            let read = member.each_row(&mut |row, _| {
                if prefixes.iter().any(|prefix| row.starts_with(prefix)) {
                    listed.insert(row.to_vec());
                }
            });
            if let Err(error) = read {
                found.push(format!("{index}: {error}"));
            }
            let missing = expected.difference(&listed).next().map(|row| (row, "does not list"));
            let extra = listed.difference(&expected).next().map(|row| (row, "wrongly lists"));
            for (row, wrongly) in missing.into_iter().chain(extra) {
                found.push(format!("{index} {wrongly} {:?}", Bytes::copy_from_slice(row)));
            }
        }
        found.into_iter().for_each(|what| self.sim.violation("stranded", what));
    }

    pub(super) fn check_equal(&mut self) {
        // A flush takes the rows of a bulk removal out of the digest. If it fails, the digests differ.
        self.places.iter_mut().for_each(|place| drop(place.machine.flush()));
        let digests: Vec<Option<u128>> = self
            .places
            .iter()
            .map(|place| place.machine.member.as_ref().map(|member| member.snapshot().digest))
            .collect();
        // No other table can have a restricted placement.
        let holders = self.holders_of(self.sql.as_ref().and_then(|sql| sql.tables.last()).unwrap_or(&FAR));
        let are_alike = |one: &usize, other: &usize| holders.contains(one) == holders.contains(other);
        let differs = |one: usize| (0..one).any(|other| are_alike(&one, &other) && digests[one] != digests[other]);
        if (0..digests.len()).any(differs) {
            self.sim.violation("digests", format!("{digests:x?}"));
        }
    }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// The bytes between the key and the field in the row of a hash's field.
pub(super) const FIELD_HASH_BYTES: usize = 4;
