//! The number of keys in each of the databases 1 to 15. Database 0 has the rest, so its writes change nothing here.
//!
//! The counts are stored with the checkpoint. A store without them is counted once after the start, a range at a time.

use bytes::Bytes;
use lc_core::wire::{self, Malformed, Reader};
use lc_crdt::{expiry_of, head_of, head_span};
use lc_policy::KeyClass;

use super::{Records, life_of};

/// The counts of one database.
#[derive(Clone, Copy, Default)]
pub(super) struct Counts {
    pub keys: u64,
    /// Keys that have expired and are not removed yet, as [`super::Ended`] counts them.
    pub expired: u64,
    /// Rows of the expiry index and the sum of their times, as [`super::Ends`] counts them.
    pub expiring: u64,
    pub expiry_sum_ms: u128,
}

/// The counts by database. Index 0 has the keys that no database shows: function libraries, the replies of retried
/// forwarded writes, and the request ids of databases 1 to 15.
#[derive(Clone, Copy, Default)]
pub(super) struct ByDatabase([Counts; COUNT]);

/// The key counts in a checkpoint. They are valid only beside a checkpoint with the same total.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) struct StoredCounts {
    total: u64,
    keys: [u64; COUNT],
}

pub(super) struct Databases {
    counts: ByDatabase,
    /// The counts before the current write, if it has changed any.
    before: Option<ByDatabase>,
    /// The first head row that was not counted yet; `None` if all were.
    place: Option<Vec<u8>>,
}

impl ByDatabase {
    /// The counts that include a key; `None` for database 0.
    pub(super) fn of(&mut self, key: &[u8]) -> Option<&mut Counts> {
        index_of(key).map(|index| &mut self.0[index])
    }

    /// Counts an added or removed row of the expiry index.
    pub(super) fn count_expiry(&mut self, row: &[u8], is_added: bool) {
        let (at_ms, key) = expiry_of(row);
        let Some(counts) = self.of(key) else { return };
        let (sum_ms, at_ms) = (counts.expiry_sum_ms, u128::from(at_ms));
        counts.expiring = counts.expiring.saturating_add_signed(if is_added { 1 } else { -1 });
        counts.expiry_sum_ms = if is_added { sum_ms + at_ms } else { sum_ms.saturating_sub(at_ms) };
    }
}

#[inline]
fn index_of(key: &[u8]) -> Option<usize> {
    if KeyClass::test(key, |class| matches!(class, KeyClass::Functions | KeyClass::ForwardedReply)) {
        return Some(0);
    }
    if !key.starts_with(b"db") {
        return None;
    }
    let (number, class) = (usize::from(lc_db::Txn::database_of(key)), KeyClass::of(key));
    // The total already leaves out a table's own hashes.
    (number > 0 && !class.is_table_state()).then(|| if class.is_listed() { number } else { 0 })
}

impl StoredCounts {
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        [self.total].iter().chain(&self.keys).for_each(|count| wire::put_varint(out, *count));
        out.push(COUNTING_RULE);
    }

    /// `None` if the keys were counted by another rule.
    pub(super) fn decode(reader: &mut Reader) -> Result<Option<StoredCounts>, Malformed> {
        let mut stored = StoredCounts { total: reader.varint("keys")?, keys: [0; COUNT] };
        for count in &mut stored.keys {
            *count = reader.varint("keys of a database")?;
        }
        Ok((reader.remaining() > 0 && reader.byte("counting rule")? == COUNTING_RULE).then_some(stored))
    }
}

impl Databases {
    /// The counts of a store with `total` keys.
    pub(super) fn new(total: u64, stored: Option<StoredCounts>) -> Databases {
        let stored = stored.filter(|stored| stored.total == total);
        let keys = stored.map_or([0; COUNT], |stored| stored.keys);
        let counts = ByDatabase(keys.map(|keys| Counts { keys, ..Counts::default() }));
        Databases { counts, before: None, place: (stored.is_none() && total > 0).then(|| head_span(0).0) }
    }

    pub(super) fn begin(&mut self) {
        self.before = None;
    }

    pub(super) fn undo(&mut self) {
        self.counts = self.before.take().unwrap_or(self.counts);
    }

    fn change(&mut self) -> &mut ByDatabase {
        self.before.get_or_insert(self.counts);
        &mut self.counts
    }

    /// Accounts for a changed head row, by which the totals of keys and of expired keys have changed so much.
    #[inline]
    pub(super) fn head_changed(&mut self, row: &[u8], keys: i64, expired: i64) {
        let Some(index) = (keys != 0 || expired != 0).then(|| index_of(head_of(row))).flatten() else { return };
        let is_counted = self.place.as_ref().is_none_or(|place| row < place.as_slice());
        let counts = &mut self.change().0[index];
        counts.keys = counts.keys.saturating_add_signed(if is_counted { keys } else { 0 });
        counts.expired = counts.expired.saturating_add_signed(expired);
    }

    /// Accounts for an added or removed row of the expiry index.
    pub(super) fn expiry_changed(&mut self, row: &[u8], is_added: bool) {
        if index_of(expiry_of(row).1).is_some() {
            self.change().count_expiry(row, is_added);
        }
    }

    /// All keys were removed.
    pub(super) fn clear(&mut self) {
        *self.change() = ByDatabase::default();
    }

    /// The expired keys are counted again.
    pub(super) fn forget_expired(&mut self) {
        self.counts.0.iter_mut().for_each(|counts| counts.expired = 0);
    }

    /// Adds what a scan has counted.
    pub(super) fn add(&mut self, found: &ByDatabase) {
        for (counts, found) in self.counts.0.iter_mut().zip(&found.0) {
            (counts.keys, counts.expired) = (counts.keys + found.keys, counts.expired + found.expired);
            counts.expiring += found.expiring;
            counts.expiry_sum_ms += found.expiry_sum_ms;
        }
    }
}

impl Records {
    /// Continues counting the keys, for at most `rows_max` rows.
    pub(crate) fn count_databases(&mut self, rows_max: usize) {
        let Some(place) = &self.databases.place else { return };
        let (mut found, mut next, mut left) = (ByDatabase::default(), None, rows_max);
        let scanned = self.scan_briefly(place, &head_span(0).1, &mut |row: &[u8], value: &Bytes| {
            if left == 0 {
                next = Some(row.to_vec());
                return false;
            }
            left = left.saturating_sub(1 + lc_crdt::size_cost(value) as usize);
            if let Some(counts) = found.of(head_of(row)) {
                counts.keys += u64::from(life_of(Some(value)).0 && KeyClass::test(head_of(row), KeyClass::is_counted));
            }
            true
        });
        // Unreadable rows are counted once they can be read again.
        if let Ok(stopped_at) = scanned {
            self.databases.add(&found);
            self.databases.place = next.or(stopped_at);
        }
    }

    /// The counts for the next checkpoint; `None` while they are incomplete.
    pub(crate) fn stored_counts(&self) -> Option<StoredCounts> {
        let keys = self.databases.counts.0.map(|counts| counts.keys);
        self.databases.place.is_none().then_some(StoredCounts { total: self.keys, keys })
    }

    /// The number of keys in each database, as [`Records::living_keys`]; `None` while they are being counted.
    pub(crate) fn keys_by_database(&self) -> Option<[u64; COUNT]> {
        let mut keys = self.databases.counts.0.map(|counts| counts.keys.saturating_sub(counts.expired));
        keys[0] = self.living_keys().saturating_sub(keys.iter().sum());
        self.databases.place.is_none().then_some(keys)
    }

    /// For each database, the number of keys with an expiry and their average expiry time in Unix ms; `None` while
    /// they are being counted.
    pub(crate) fn expiries_by_database(&self) -> Option<[(u64, u64); COUNT]> {
        self.ends.known()?;
        let mut all = self.databases.counts.0;
        let (expiring, expiry_sum_ms) = self.ends.sums();
        all[0] = Counts {
            keys: 0,
            expired: self.ended.keys.saturating_sub(all.iter().map(|counts| counts.expired).sum()),
            expiring: expiring.saturating_sub(all.iter().map(|counts| counts.expiring).sum()),
            expiry_sum_ms: expiry_sum_ms.saturating_sub(all.iter().map(|counts| counts.expiry_sum_ms).sum()),
        };
        Some(all.map(|counts| {
            let average_ms = counts.expiry_sum_ms.checked_div(u128::from(counts.expiring)).unwrap_or(0);
            (counts.expiring.saturating_sub(counts.expired), u64::try_from(average_ms).unwrap_or(u64::MAX))
        }))
    }
}

const COUNT: usize = 16;
/// Follows the stored counts. Without it, they include the replies of forwarded writes in database 0.
const COUNTING_RULE: u8 = 1;

#[cfg(test)]
mod tests {
    use lc_core::wire::Reader;

    use super::{COUNT, StoredCounts, index_of};

    #[test]
    fn the_reply_of_a_retried_write_counts_in_no_database() {
        for key in [b"job".as_slice(), b"db1:job", b"dbx"] {
            assert_eq!(index_of(&lc_policy::mark_of_question(key, 7, 9)), Some(0));
        }
        assert_eq!([b"job".as_slice(), b"db1:job"].map(index_of), [None, Some(1)]);
    }

    #[test]
    fn counts_without_the_rule_are_counted_again() {
        let (counts, mut bytes) = (StoredCounts { total: 3, keys: [1; COUNT] }, Vec::new());
        counts.encode(&mut bytes);
        assert_eq!(StoredCounts::decode(&mut Reader::new(bytes.clone().into())), Ok(Some(counts)));
        bytes.pop();
        assert_eq!(StoredCounts::decode(&mut Reader::new(bytes.into())), Ok(None));
    }
}
