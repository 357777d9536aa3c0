//! Writes that lost: noted as they lose, listed, put back; and a search for values that a change of a table's rule would make lose.

use bytes::Bytes;
use lc_crdt::{Cell, Head, Kind, StoredHead, head_of, head_span};
use lc_db::{Expiry, Reply, Txn};
use lc_policy::{KeyClass, Tables};

use super::Member;
use super::storage::records::{Lost, Records};
use crate::Error;
use crate::ledger::{Bounds, Filter, Ledger, Loss, LossId, LossRecord, Noted, Page, Totals};

/// Values of a table that a rule for single values could not keep.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Collapse {
    /// Keys with several values or with increments beside their value.
    pub keys: u64,
    /// Values of these keys that would lose.
    pub values: u64,
    /// Replicas' increments that would become part of a plain value.
    pub increments: u64,
    /// Hashes, sets and sorted sets, which a rule for strings cannot hold.
    pub collections: u64,
}

/// A part of a table that was searched for such values.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Conflicts {
    /// The values that were found.
    pub found: Collapse,
    /// Keys that [`Conflicts::collapse`] would change.
    pub keys: Vec<Bytes>,
    /// Where to go on; `None` at the end.
    pub next: Option<Vec<u8>>,
}

impl Records {
    fn collapsible_among(
        &self,
        is_wanted: &dyn Fn(&[u8]) -> bool,
        from: Option<&[u8]>,
        limit: usize,
    ) -> Result<Conflicts, Error> {
        let (start, end) = head_span(0);
        let (mut looked, mut outcome, mut bad) = (0, Conflicts::default(), None);
        let stopped_at = self.scan_briefly(from.unwrap_or(&start), &end, &mut |row, bytes| {
            if looked >= limit {
                outcome.next = Some(row.to_vec());
                return false;
            }
            looked += 1 + lc_crdt::size_cost(bytes) as usize;
            let key = head_of(row);
            if is_wanted(key) {
                match Head::decode(bytes.clone()) {
                    Ok(head) => outcome.look_at(key, &head),
                    Err(malformed) => bad = Some(malformed),
                }
            }
            bad.is_none()
        })?;
        outcome.next = outcome.next.or(stopped_at);
        match bad {
            Some(source) => Err(Error::Malformed { what: "head row", source }),
            None => Ok(outcome),
        }
    }
}

impl Member {
    /// Losing writes, oldest first.
    pub fn conflicts(&self, filter: &Filter<'_>) -> Result<Page, Error> {
        self.ledger.list(&self.records.table, filter)
    }

    /// One losing write.
    pub fn conflict(&self, id: LossId) -> Result<Option<LossRecord>, Error> {
        self.ledger.get(&self.records.table, id)
    }

    /// The ledger's totals, by table.
    pub fn conflict_totals(&self) -> Vec<(String, Totals)> {
        self.ledger.totals()
    }

    /// Searches up to `limit` keys of a table, from `from` on, for values that a rule for single values would make lose.
    pub fn collapsible(&self, table: &str, from: Option<&[u8]>, limit: usize) -> Result<Conflicts, Error> {
        self.records.collapsible_among(&|key| belongs(&self.tables, key, table), from, limit)
    }

    /// Like [`Member::collapsible`], for a table that is about to get `hash_tags`.
    pub fn collapsible_with_tags(&self, table: &str, from: Option<&[u8]>, limit: usize) -> Result<Conflicts, Error> {
        let is_tagged = |key: &[u8]| lc_policy::tagged_table_of(key) == Some(table.as_bytes());
        self.records.collapsible_among(&|key| belongs(&self.tables, key, table) || is_tagged(key), from, limit)
    }

    /// The concurrent values and increments of a key's string.
    pub fn string_cell(&self, key: &[u8]) -> Result<Cell, Error> {
        Ok(StoredHead::read(&self.records, key)?.head.string)
    }

    /// Writes losses that have just happened into the ledger, beside the rows that changed.
    pub(super) fn note_conflicts(&mut self) {
        if self.records.lost.is_empty() {
            return;
        }
        if self.records.is_remote {
            return self.note_remote_losses();
        }
        match note_lost(&mut self.records, &self.settings.region, &mut self.ledger) {
            Ok(new) => self.counters.conflicts += new,
            // A ledger that cannot be read is a record of the past, and no reason to stop.
            Err(_) if self.upkeep.disk_repair.met_corruption(&self.records) => {}
            Err(error) => self.health.fail(format!("conflict ledger: {error}")),
        }
    }

    /// Forgets losses that are older than their table keeps them.
    pub(super) fn forget_old_conflicts(&mut self, wall_ms: u64) {
        if wall_ms.saturating_sub(self.upkeep.evicted_ms) < EVICT_EVERY_MS && wall_ms >= self.upkeep.evicted_ms {
            return;
        }
        self.upkeep.evicted_ms = wall_ms;
        let (tables, region) = (self.tables.clone(), self.settings.region.clone());
        let (evicted, fetches) = lc_store::without_waiting(|| {
            self.ledger.evict(&mut self.records.table, wall_ms, &|table| bounds(&tables, &region, table))
        });
        if let Err(error) = evicted
            && fetches.is_empty()
            && !self.upkeep.disk_repair.met_corruption(&self.records)
        {
            self.health.fail(format!("conflict ledger: {error}"));
        }
    }
}

impl LossRecord {
    /// Writes the value that lost once more, as a new write over the current value.
    pub fn restore(&self, txn: &mut Txn<'_>) -> Result<Reply, lc_db::Error> {
        let Some(value) = &self.loser.value else {
            return Err(lc_db::Error::caller(format!("the value of conflict {} was too large to be stored", self.id)));
        };
        match self.kind {
            Kind::String => txn.set_string(&self.key, value, self.expiry(txn)?)?,
            Kind::Json => txn.restore_in_json(&self.key, &self.field, value)?,
            kind => drop(txn.put_element(&self.key, kind, &self.field, value)?),
        }
        Ok(Reply::OK)
    }

    /// The key's present expiry, or else the one with which the losing value was written.
    fn expiry(&self, txn: &Txn<'_>) -> Result<Expiry, lc_db::Error> {
        let has_expiry = txn.view().head(&self.key)?.is_some_and(|head| head.expires_ms().is_some());
        match self.loser.expires_ms.filter(|_| !has_expiry) {
            None => Ok(Expiry::Keep),
            Some(at_ms) if at_ms > txn.view().now_ms() => Ok(Expiry::At(at_ms)),
            Some(_) => Err(lc_db::Error::caller(format!("the value of conflict {} has expired", self.id))),
        }
    }
}

impl Conflicts {
    /// Collapses each of these keys to one value. Replies with the number of keys that have changed.
    pub fn collapse(txn: &mut Txn<'_>, keys: &[Bytes]) -> Result<Reply, lc_db::Error> {
        keys.iter().map(|key| txn.collapse(key).map(i64::from)).sum::<Result<_, _>>().map(Reply::Int)
    }

    fn look_at(&mut self, key: &[u8], head: &Head) {
        let (values, increments) = (head.string.siblings.len(), head.string.counts.len());
        self.found.collections += u64::from(head.has_elements());
        if values > 1 || increments > 0 {
            self.found.keys += 1;
            self.found.values += values.saturating_sub(1) as u64;
            self.found.increments += increments as u64;
            self.keys.push(Bytes::copy_from_slice(key));
        }
    }
}

/// Takes losses that have just happened into the ledger; returns how many were new.
pub(super) fn note_lost(records: &mut Records, region: &str, ledger: &mut Ledger) -> Result<u64, Error> {
    let mut new = 0;
    for lost in std::mem::take(&mut records.lost) {
        new += u64::from(note_loss(records, region, ledger, &lost)?);
    }
    Ok(new)
}

/// Takes one loss into the ledger; returns whether it was new. An error changes nothing.
pub(super) fn note_loss(records: &mut Records, region: &str, ledger: &mut Ledger, lost: &Lost) -> Result<bool, Error> {
    let bounds = bounds(&records.tables, region, &lost.table);
    let loss = Loss { table: &lost.table, at: &lost.at, loser: &lost.loser, winner: &lost.winner, rule: lost.rule };
    Ok(ledger.note(&mut records.table, &loss, bounds)? == Noted::New)
}

/// How much of a table's losses is kept here: nothing in a region that must not have the table.
fn bounds(tables: &lc_policy::Tables, region: &str, table: &str) -> Bounds {
    let table = tables.named_or_enclosing(table);
    if !table.is_held_in(region) {
        return Bounds { bytes_max: 0, age_max_ms: 0 };
    }
    let policy = &table.policy;
    Bounds { bytes_max: policy.ledger_bytes_max, age_max_ms: policy.ledger_age_max_s.saturating_mul(1000) }
}

const EVICT_EVERY_MS: u64 = 1000;

/// Whether a key belongs to a table, or would by its prefix if the table were declared.
pub(super) fn belongs(tables: &Tables, key: &[u8], table: &str) -> bool {
    let present = &tables.of_key(key).name;
    let is_in_partition = lc_policy::parent_of(present).is_some() || KeyClass::of(key).is_global();
    present == table || !is_in_partition && lc_policy::names_table(key, table, false)
}
