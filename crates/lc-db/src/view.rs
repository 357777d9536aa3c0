//! Reads records as clients see them: merged, and without expired keys.

use std::cell::Cell as StdCell;

use bytes::Bytes;
use lc_core::VersionVector;
use lc_core::limits::ENTRY_BYTES_MAX;
use lc_crdt::{
    Cell, Digest, Head, KeyRows, Kind, Merge, Rows, Visible, element_of, element_prefix, element_row, head_of,
    head_row, head_span, past, score_bytes, score_of, score_prefix, score_row,
};

use lc_policy::{KeyClass, Tables, client_key};

use crate::coordination::{Isolation, is_routed_with};
use crate::quotas::QuotaContext;
use crate::{AttemptId, Capacity, Error, VersionedMaps};

mod budget;
mod field_expiry;
pub(crate) mod global_copies;
pub(crate) mod json;
mod lists;
pub(crate) mod patches;
mod streams;
pub(crate) mod unmerged;
mod usage;

/// How many of the keys that were read existed, and how many did not.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Lookups {
    /// Keys that existed.
    pub hits: u64,
    /// Keys that did not exist.
    pub misses: u64,
}

impl Lookups {
    /// Adds the counts of another reader.
    pub fn add(&mut self, other: Lookups) {
        self.hits += other.hits;
        self.misses += other.misses;
    }
}

/// The records at one moment.
pub struct View<'a> {
    rows: &'a dyn Rows,
    now_ms: u64,
    random: StdCell<u64>,
    tables: Option<&'a Tables>,
    /// Tables whose keys are left out of key listings.
    unlisted: &'a [String],
    /// See [`crate::ForwardedWrite::stand_ins`].
    stand_ins: &'a [Bytes],
    is_forwarded: bool,
    /// The budget for gathered data; `None`: the caller limits it.
    capacity: Option<&'a Capacity>,
    beyond: Option<Box<Beyond>>,
    attempt: Option<&'a AttemptId>,
    isolation: Isolation,
    quotas: Option<&'a QuotaContext>,
    maps: Option<&'a dyn VersionedMaps>,
    lookups: StdCell<Lookups>,
    /// The addresses of the last keys that were looked up, so that a command that reads a key twice counts it once.
    looked_up: StdCell<[usize; KEYS_REMEMBERED]>,
}

/// How far the records that a command looks at are ahead of the applied version vector. During a state transfer some
/// keys are ahead of others.
#[derive(Clone, PartialEq, Debug)]
pub enum Beyond {
    /// All records are at this version vector.
    Even(VersionVector),
    /// The records are at different version vectors, so that together they could show an effect without its cause.
    Uneven,
}

/// A span of scores in a sorted set, both ends included. Callers skip members at ends that they exclude.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct ScoreSpan {
    /// Lowest score.
    pub from: f64,
    /// Highest score.
    pub to: f64,
}

impl ScoreSpan {
    /// Every member.
    pub const ALL: ScoreSpan = ScoreSpan { from: f64::NEG_INFINITY, to: f64::INFINITY };
}

impl<'a> View<'a> {
    /// A view of `rows` at `now_ms`; `seed` is for commands that pick at random.
    #[inline]
    pub fn new(rows: &'a dyn Rows, now_ms: u64, seed: u64) -> View<'a> {
        View {
            rows,
            now_ms,
            random: StdCell::new(seed),
            tables: None,
            unlisted: &[],
            stand_ins: &[],
            is_forwarded: false,
            capacity: None,
            beyond: None,
            attempt: None,
            isolation: Isolation::Weak,
            quotas: None,
            maps: None,
            lookups: StdCell::default(),
            looked_up: StdCell::default(),
        }
    }

    /// Sets how far the records are ahead of the applied version vector.
    #[inline]
    pub fn ahead(self, beyond: Option<Beyond>) -> View<'a> {
        View { beyond: beyond.map(Box::new), ..self }
    }

    /// How far the records are ahead of the applied version vector; usually `None`.
    pub fn beyond(&self) -> Option<&Beyond> {
        self.beyond.as_deref()
    }

    /// Offers the versions of SQL databases.
    #[inline]
    pub fn with_maps(self, maps: &'a dyn VersionedMaps) -> View<'a> {
        View { maps: Some(maps), ..self }
    }

    /// The versions of SQL databases. Only a read that holds the node's lock has them.
    pub fn maps(&self) -> Option<&'a dyn VersionedMaps> {
        self.maps
    }

    /// Applies the merge rules of these tables.
    #[inline]
    pub fn under(self, tables: &'a Tables) -> View<'a> {
        View { tables: tables.affect_views().then_some(tables), ..self }
    }

    /// See [`lc_policy::SlotMoves::arrival_of`].
    pub(crate) fn arrival_of(&self, key: &[u8]) -> u64 {
        self.tables.map_or(0, |tables| tables.slot_moves().arrival_of(key))
    }

    /// The same view, with this budget for gathered data.
    pub fn within<'b>(&'b self, capacity: &'b Capacity) -> View<'b> {
        View { capacity: Some(capacity), ..self.leaving_out(self.unlisted) }
    }

    /// The same view, whose key listings leave out the tables with these names.
    pub(crate) fn leaving_out<'b>(&'b self, unlisted: &'b [String]) -> View<'b> {
        let random = StdCell::new(self.random.get());
        let View { tables, stand_ins, is_forwarded, capacity, attempt, isolation, quotas, maps, .. } = *self;
        let new = View::new(self.rows, self.now_ms, 0);
        View { random, tables, unlisted, stand_ins, is_forwarded, capacity, attempt, isolation, quotas, maps, ..new }
    }

    /// Sets the stand-ins by which the command was routed.
    pub(crate) fn routed_by(self, stand_ins: &'a [Bytes]) -> View<'a> {
        View { stand_ins, ..self }
    }

    pub(crate) fn stand_ins(&self) -> &'a [Bytes] {
        self.stand_ins
    }

    /// Runs a read that was routed by these stand-ins.
    pub(crate) fn with_stand_ins<T>(&self, stand_ins: &[Bytes], read: impl FnOnce(&View<'_>) -> T) -> T {
        let view = self.leaving_out(self.unlisted).routed_by(stand_ins);
        let outcome = read(&view);
        self.add_lookups(view.lookups());
        outcome
    }

    /// Sets whether the command comes from a client of another node.
    pub(crate) fn forwarded(self, is_forwarded: bool) -> View<'a> {
        View { is_forwarded, ..self }
    }

    pub(crate) fn is_forwarded(&self) -> bool {
        self.is_forwarded
    }

    /// The limits of the reply that is being gathered.
    pub(crate) fn reply_bounds(&self) -> Option<crate::Bounds> {
        self.capacity?.bounds()
    }

    /// Sets how current the values must be.
    pub(crate) fn isolated(self, isolation: Isolation) -> View<'a> {
        View { isolation, ..self }
    }

    pub(crate) fn isolation(&self) -> Isolation {
        self.isolation
    }

    /// Sets the transaction over several primaries that is reading.
    pub fn in_attempt(self, attempt: Option<&'a AttemptId>) -> View<'a> {
        View { attempt, ..self }
    }

    /// Sets the node's state for quotas.
    #[inline]
    pub fn with_quotas(self, quotas: Option<&'a QuotaContext>) -> View<'a> {
        View { quotas, ..self }
    }

    pub(crate) fn rows(&self) -> &'a dyn Rows {
        self.rows
    }

    pub(crate) fn quotas(&self) -> Option<&'a QuotaContext> {
        self.quotas
    }

    /// The transaction over several primaries that is reading.
    pub(crate) fn attempt(&self) -> Option<AttemptId> {
        self.attempt.copied()
    }

    /// False if no transaction has locked any key.
    pub(crate) fn may_have_locks(&self) -> bool {
        self.tables.is_some() && self.rows.may_have_locks()
    }

    /// Leaves the tables with these names out of key listings.
    pub(crate) fn unlisting(self, unlisted: &'a [String]) -> View<'a> {
        View { unlisted, ..self }
    }

    /// The declared tables; `None`: all of them are plain.
    pub(crate) fn tables(&self) -> Option<&'a Tables> {
        self.tables
    }

    /// Limits gathered data to this budget.
    pub(crate) fn with_capacity(self, capacity: &'a Capacity) -> View<'a> {
        View { capacity: Some(capacity), ..self }
    }

    /// The limits for one page of a scan, in elements and bytes.
    pub(crate) fn page_limits(&self) -> (usize, usize) {
        self.capacity.map_or((usize::MAX, usize::MAX), Capacity::page)
    }

    /// Charges the budget for one more element of `bytes` bytes. To be called before the element is kept.
    pub fn take(&self, bytes: usize) -> Result<(), Error> {
        self.capacity.map_or(Ok(()), |capacity| capacity.take(bytes))
    }

    /// The table of the first key that a command may not use if it was routed by the keys `named`: the table has dials
    /// of its own, and those of no named key cover them.
    pub(crate) fn table_beyond(&self, keys: &[&[u8]], named: &[&[u8]]) -> Option<&'a str> {
        let tables = self.tables?;
        let is_known = |key: &&&[u8]| {
            let table = tables.of_key(key);
            table.is_plain()
                || named
                    .iter()
                    .any(|named| tables.of_key(named).name == table.name || is_routed_with(tables, key, named))
        };
        keys.iter().find(|key| !is_known(key)).map(|key| tables.of_key(key).name.as_str())
    }

    /// The rule by which values of this key merge.
    pub fn merge_of(&self, key: &[u8]) -> &'a Merge {
        self.tables.map_or(&Merge::Typed, |tables| &tables.of_key(key).policy.merge)
    }

    /// Unix milliseconds of this moment.
    pub fn now_ms(&self) -> u64 {
        self.now_ms
    }

    /// A number below `bound` (at least 1), from the seed.
    pub fn random(&self, bound: usize) -> usize {
        // SplitMix64 (Steele et al., 2014): a single multiply-xor chain per number is good enough for picking members.
        let state = self.random.get().wrapping_add(0x9e37_79b9_7f4a_7c15);
        self.random.set(state);
        let mixed = (state ^ state >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ mixed >> 31) % bound.max(1) as u64) as usize
    }

    /// How many of the keys read through this view existed.
    pub fn lookups(&self) -> Lookups {
        self.lookups.get()
    }

    /// Adds lookups made through another view of the same command.
    pub(crate) fn add_lookups(&self, others: Lookups) {
        let mut lookups = self.lookups.get();
        lookups.add(others);
        self.lookups.set(lookups);
    }

    /// When a key of a cache table was last used, Unix ms, and its access counter.
    pub(crate) fn usage_of(&self, key: &[u8]) -> Option<(u64, u8)> {
        self.rows.key_usage()?.of_key(key, self.now_ms)
    }

    pub(crate) fn note_lookup(&self, key: &[u8], found: bool) {
        let (place, mut looked_up) = (key.as_ptr() as usize, self.looked_up.get());
        if looked_up.contains(&place) {
            return;
        }
        if found && let Some(usage) = self.rows.key_usage() {
            usage.accessed(key, self.now_ms);
        }
        looked_up.rotate_right(1);
        looked_up[0] = place;
        self.looked_up.set(looked_up);
        self.add_lookups(Lookups { hits: u64::from(found), misses: u64::from(!found) });
    }

    /// The number of keys in a database. Keys that have expired and are not removed yet may be counted.
    pub fn key_count(&self, database: u8) -> Result<u64, Error> {
        if let Some(counts) = self.rows.key_counts().filter(|_| database == 0 || self.unlisted.is_empty()) {
            return Ok(counts[usize::from(database)]);
        }
        let mut count = 0;
        self.each_listed_key(0, &mut |_, key, _| {
            count += u64::from(crate::databases::number_of(key) == database && key != lc_policy::FUNCTIONS_KEY);
            true
        })?;
        Ok(count)
    }

    /// The head of a key that exists and has not expired.
    pub fn head(&self, key: &[u8]) -> Result<Option<Head>, Error> {
        let head = self.stored_head(key)?.unwrap_or_default();
        Ok(self.is_live(key, &head)?.then_some(head))
    }

    /// Whether the key with this stored head exists and has not expired. Counts as a lookup.
    pub(crate) fn is_live(&self, key: &[u8], head: &Head) -> Result<bool, Error> {
        let is_live = head.exists() && !head.expired(self.now_ms) && !self.has_only_expired_fields(key, head)?;
        self.note_lookup(key, is_live);
        Ok(is_live)
    }

    /// A number that stands for the state of a key: equal wherever the key has the same rows. 0: the key does not exist or has ended.
    /// It reads all the key's elements, unless they exceed an entry. Then the state is that of the head alone, and only
    /// the primary's record of recent writes shows a change of an element.
    pub fn key_state(&self, key: &[u8]) -> Result<u128, Error> {
        let head = View::new(self.rows, self.now_ms, 0).head(key)?;
        if head.is_none() {
            return Ok(0);
        }
        let mut bytes = Vec::new();
        match KeyRows::read(self.rows, key, ENTRY_BYTES_MAX) {
            Ok(rows) => rows.encode(&mut bytes),
            Err(lc_crdt::ReadError::TooLarge { .. }) => {
                bytes.extend(self.rows.get(&head_row(key))?.unwrap_or_default())
            }
            Err(lc_crdt::ReadError::Rows(error)) => return Err(Error::Rows(error)),
        }
        let mut digest = Digest::default();
        digest.replace(key, None, Some(&bytes));
        Ok(digest.0.max(1))
    }

    /// The head as stored, expired or not.
    pub fn stored_head(&self, key: &[u8]) -> Result<Option<Head>, Error> {
        match self.rows.get(&head_row(key))? {
            Some(bytes) => Ok(Some(Head::decode(bytes).map_err(lc_crdt::RowError::from)?)),
            None => Ok(None),
        }
    }

    /// The type of a key; `None` if the key does not exist.
    pub fn kind(&self, key: &[u8]) -> Result<Option<Kind>, Error> {
        Ok(self.head(key)?.and_then(|head| head.kind()))
    }

    /// Whether a key exists.
    pub fn exists(&self, key: &[u8]) -> Result<bool, Error> {
        Ok(self.head(key)?.is_some())
    }

    /// The head of a key of this kind; `None` if the key does not exist, `WRONGTYPE` if it has another kind.
    pub fn head_of_kind(&self, key: &[u8], kind: Kind) -> Result<Option<Head>, Error> {
        let head = self.head(key)?;
        head.iter().try_for_each(|head| check_kind(head, kind))?;
        Ok(head)
    }

    /// The value of a string key; a counter as text.
    pub fn string(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let Some(row) = self.rows.get(&head_row(key))? else {
            self.note_lookup(key, false);
            return Ok(None);
        };
        if let Some(value) = Head::plain_string(row) {
            self.note_lookup(key, true);
            return Ok(Some(value));
        }
        match self.head_of_kind(key, Kind::String)? {
            Some(head) if head.has_patches() => self.patched_string(key, &head).map(Some),
            head => Ok(head.and_then(|head| self.unpatched(key, &head))),
        }
    }

    /// The number of elements in a collection; 0 if the key does not exist.
    pub fn length(&self, key: &[u8], kind: Kind) -> Result<u64, Error> {
        let Some(head) = self.head_of_kind(key, kind)? else { return Ok(0) };
        Ok(head.length(kind).saturating_sub(self.expired_fields(key, kind, &head)?.len() as u64))
    }

    /// The cell of an element, checking the key's kind and expiry.
    pub fn element(&self, key: &[u8], kind: Kind, field: &[u8]) -> Result<Option<Cell>, Error> {
        match self.head_of_kind(key, kind)? {
            Some(head) if kind == Kind::Hash && self.has_field_expired(key, &head, field)? => Ok(None),
            Some(_) => self.element_unchecked(key, kind, field),
            None => Ok(None),
        }
    }

    /// The cell of an element of a key whose head was checked before; saves reading it again.
    pub fn element_unchecked(&self, key: &[u8], kind: Kind, field: &[u8]) -> Result<Option<Cell>, Error> {
        match self.rows.get(&element_row(key, kind, field))? {
            Some(bytes) => Ok(Some(Cell::decode(bytes).map_err(lc_crdt::RowError::from)?)),
            None => Ok(None),
        }
    }

    /// The value of an element of a key whose head was checked before; a counter as text.
    pub fn element_text(&self, key: &[u8], kind: Kind, field: &[u8]) -> Result<Option<Bytes>, Error> {
        Ok(self.element_unchecked(key, kind, field)?.and_then(|cell| cell.visible()).map(text_of))
    }

    /// The value of a hash field; a counter as text.
    pub fn field(&self, key: &[u8], field: &[u8]) -> Result<Option<Bytes>, Error> {
        Ok(self.element(key, Kind::Hash, field)?.and_then(|cell| cell.visible()).map(text_of))
    }

    /// Whether a set has a member.
    pub fn is_member(&self, key: &[u8], member: &[u8]) -> Result<bool, Error> {
        Ok(self.element(key, Kind::Set, member)?.is_some())
    }

    /// The score of a sorted-set member.
    pub fn score(&self, key: &[u8], member: &[u8]) -> Result<Option<f64>, Error> {
        Ok(self.element(key, Kind::Sorted, member)?.and_then(|cell| cell.score()))
    }

    /// Visits the elements of a collection in the order of their hashes, from `cursor` (0: all), until `visit` returns
    /// false. Passes (hash, field, cell). A missing key has no elements; `WRONGTYPE` if the key has another kind. Elements
    /// of ordered kinds are numbered in place of a hash.
    pub fn each_element(
        &self,
        key: &[u8],
        kind: Kind,
        cursor: u32,
        visit: &mut dyn FnMut(u32, &[u8], Cell) -> bool,
    ) -> Result<(), Error> {
        let Some(head) = self.head_of_kind(key, kind)? else { return Ok(()) };
        let (prefix, expired) = (element_prefix(key, kind), self.expired_fields(key, kind, &head)?);
        let mut from = prefix.clone();
        if !kind.is_ordered() {
            from.extend_from_slice(&cursor.to_be_bytes());
        }
        let (mut bad, mut number) = (None, 0);
        self.rows.scan(&from, &past(&prefix), &mut |row, bytes| {
            let (mut place, field) = element_of(row, prefix.len());
            if kind.is_ordered() {
                (place, number) = (number, number + 1);
                if place < cursor {
                    return true;
                }
            }
            let cell = Cell::decode(bytes.clone()).map_err(|malformed| bad = Some(malformed));
            cell.is_ok_and(|cell| expired.contains(field) || visit(place, field, cell))
        })?;
        bad.map_or(Ok(()), |malformed| Err(Error::Rows(malformed.into())))
    }

    /// The hash, name and cell of all elements of a small collection, if all were written just now.
    pub(crate) fn recent_elements(&self, key: &[u8], kind: Kind) -> Option<Vec<(u32, Vec<u8>, Cell)>> {
        const LENGTH_MAX: u64 = 128;
        let head = self.head_of_kind(key, kind).ok()??;
        if head.length(kind) > LENGTH_MAX || head.length(Kind::FieldExpiry) > 0 {
            return None;
        }
        let prefix = element_prefix(key, kind);
        let rows = self.rows.recent(&prefix, &past(&prefix));
        let element = |(row, bytes): (Vec<u8>, Bytes)| {
            let (hash, name) = element_of(&row, prefix.len());
            Some((hash, name.to_vec(), Cell::decode(bytes).ok()?))
        };
        (rows.len() as u64 == head.length(kind)).then(|| rows.into_iter().map(element).collect())?
    }

    /// Visits the elements of a key that have increments, including hidden and expired ones.
    pub(crate) fn each_counted_element(
        &self,
        key: &[u8],
        kind: Kind,
        visit: &mut dyn FnMut(&[u8], &Cell),
    ) -> Result<(), Error> {
        let prefix = element_prefix(key, kind);
        let mut bad = None;
        self.rows.scan(&prefix, &past(&prefix), &mut |row, bytes| {
            // Nearly all elements are one plain value, which the first byte of the row shows.
            if Cell::is_plain_row(bytes) {
                return true;
            }
            match Cell::decode(bytes.clone()) {
                Ok(cell) if cell.counts.is_empty() => {}
                Ok(cell) => visit(element_of(row, prefix.len()).1, &cell),
                Err(malformed) => bad = Some(malformed),
            }
            bad.is_none()
        })?;
        bad.map_or(Ok(()), |malformed| Err(Error::Rows(malformed.into())))
    }

    /// All members or fields of a collection, unordered.
    pub fn fields(&self, key: &[u8], kind: Kind) -> Result<Vec<Bytes>, Error> {
        let (mut fields, mut full) = (Vec::new(), Ok(()));
        self.each_element(key, kind, 0, &mut |_, field, _| {
            full = self.take(field.len());
            fields.push(Bytes::copy_from_slice(field));
            full.is_ok()
        })?;
        full.map(|()| fields)
    }

    /// All (field, value) of a hash, unordered.
    pub fn pairs(&self, key: &[u8]) -> Result<Vec<(Bytes, Bytes)>, Error> {
        let (mut pairs, mut full) = (Vec::new(), Ok(()));
        self.each_element(key, Kind::Hash, 0, &mut |_, field, cell| {
            if let Some(value) = cell.visible().map(text_of) {
                full = self.take(field.len() + value.len());
                pairs.push((Bytes::copy_from_slice(field), value));
            }
            full.is_ok()
        })?;
        full.map(|()| pairs)
    }

    /// Visits sorted-set members within `span`, by score then member, ascending, until `visit` answers false.
    pub fn each_score(
        &self,
        key: &[u8],
        span: ScoreSpan,
        visit: &mut dyn FnMut(f64, &[u8]) -> bool,
    ) -> Result<(), Error> {
        self.each_score_from(key, span, b"", visit)
    }

    /// Like [`View::each_score`], but skips members with the lowest score that sort before `member`.
    pub fn each_score_from(
        &self,
        key: &[u8],
        span: ScoreSpan,
        member: &[u8],
        visit: &mut dyn FnMut(f64, &[u8]) -> bool,
    ) -> Result<(), Error> {
        if self.head_of_kind(key, Kind::Sorted)?.is_none() {
            return Ok(());
        }
        let (from, to) = (score_row(key, span.from, member), past_score(key, span.to));
        Ok(self.rows.scan(&from, &to, &mut each_score_row(key, visit))?)
    }

    /// Like [`View::each_score`], descending.
    pub fn each_score_back(
        &self,
        key: &[u8],
        span: ScoreSpan,
        visit: &mut dyn FnMut(f64, &[u8]) -> bool,
    ) -> Result<(), Error> {
        self.scan_scores_back(key, &score_row(key, span.from, b""), &past_score(key, span.to), visit)
    }

    /// Like [`View::each_score_back`], but skips members with the highest score that sort after `member`.
    pub fn each_score_back_from(
        &self,
        key: &[u8],
        span: ScoreSpan,
        member: &[u8],
        visit: &mut dyn FnMut(f64, &[u8]) -> bool,
    ) -> Result<(), Error> {
        let mut to = score_row(key, span.to, member);
        to.push(0);
        self.scan_scores_back(key, &score_row(key, span.from, b""), &to, visit)
    }

    fn scan_scores_back(
        &self,
        key: &[u8],
        from: &[u8],
        to: &[u8],
        visit: &mut dyn FnMut(f64, &[u8]) -> bool,
    ) -> Result<(), Error> {
        if self.head_of_kind(key, Kind::Sorted)?.is_none() {
            return Ok(());
        }
        Ok(self.rows.scan_back(from, to, &mut each_score_row(key, visit))?)
    }

    /// All (member, score) of a sorted set, ascending.
    pub fn scores(&self, key: &[u8], span: ScoreSpan) -> Result<Vec<(Bytes, f64)>, Error> {
        let (mut scores, mut full) = (Vec::new(), Ok(()));
        self.each_score(key, span, &mut |score, member| {
            full = self.take(member.len());
            scores.push((Bytes::copy_from_slice(member), score));
            full.is_ok()
        })?;
        full.map(|()| scores)
    }

    /// Like [`View::each_key`], for a reply that names the keys: passes them as clients know them, and skips tables
    /// that the reply may not reveal.
    pub(crate) fn each_listed_key(
        &self,
        cursor: u32,
        visit: &mut dyn FnMut(u32, &[u8], &Head) -> bool,
    ) -> Result<(), Error> {
        let tables = self.tables.filter(|_| !self.unlisted.is_empty());
        self.each_key(cursor, &mut |hash, key, head| {
            tables.is_some_and(|tables| self.unlisted.contains(&tables.of_key(key).name))
                || visit(hash, &client_key(key), head)
        })
    }

    /// Visits keys that exist and have not expired, in the order of their hashes, from `cursor` (0: all), until `visit`
    /// returns false. Passes (hash, key, head).
    pub fn each_key(&self, cursor: u32, visit: &mut dyn FnMut(u32, &[u8], &Head) -> bool) -> Result<(), Error> {
        self.each_key_of(KeyClass::is_listed, cursor, visit)
    }

    /// Like [`View::each_key`], for the classes of keys that `includes` accepts.
    pub(crate) fn each_key_of(
        &self,
        includes: impl Fn(KeyClass) -> bool,
        cursor: u32,
        visit: &mut dyn FnMut(u32, &[u8], &Head) -> bool,
    ) -> Result<(), Error> {
        let (from, to) = head_span(cursor);
        // After a split, and during a move, another shard's keys are stored here until they have been removed.
        let shard = self.tables.and_then(Tables::shard).filter(|shard| !shard.slots.is_all());
        let is_hidden = |key: &[u8]| !includes(KeyClass::of(key)) || shard.is_some_and(|shard| !shard.owns(key));
        let mut bad = None;
        self.rows.scan(&from, &to, &mut |row, bytes| match Head::decode(bytes.clone()) {
            Ok(head) if matches!(self.has_only_expired_fields(head_of(row), &head), Ok(true)) => true,
            Ok(head) if head.exists() && !head.expired(self.now_ms) && !is_hidden(head_of(row)) => {
                let hash = row.get(1..5).and_then(|bytes| bytes.try_into().ok()).map_or(0, u32::from_be_bytes);
                visit(hash, head_of(row), &head)
            }
            Ok(_) => true,
            Err(malformed) => {
                bad = Some(malformed);
                false
            }
        })?;
        bad.map_or(Ok(()), |malformed| Err(Error::Rows(malformed.into())))
    }
}

/// More keys than nearly all commands read at a time.
const KEYS_REMEMBERED: usize = 4;

/// `WRONGTYPE` if a key has a value of another kind.
pub(crate) fn check_kind(head: &Head, kind: Kind) -> Result<(), Error> {
    if head.kind().is_none_or(|other| other.is_shown_as(kind)) { Ok(()) } else { Err(Error::WrongType) }
}

/// Adapts a visitor of (score, member) to the rows of a sorted set's index.
fn each_score_row(key: &[u8], visit: &mut dyn FnMut(f64, &[u8]) -> bool) -> impl FnMut(&[u8], &Bytes) -> bool {
    let prefix = score_prefix(key).len();
    move |row, _| {
        let (score, member) = score_of(row, prefix);
        visit(score, member)
    }
}

/// The text of a visible value, as a client reads it.
pub(crate) fn text_of(visible: Visible) -> Bytes {
    match visible {
        Visible::Text(bytes) => bytes,
        Visible::Number(number) => Bytes::from(number.to_string()),
    }
}

/// The first possible index row after all members with `score`. It also exists for positive infinity, the highest
/// score.
fn past_score(key: &[u8], score: f64) -> Vec<u8> {
    let mut row = score_prefix(key);
    row.extend_from_slice(&u64::from_be_bytes(score_bytes(score)).saturating_add(1).to_be_bytes());
    row
}
