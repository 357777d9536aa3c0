//! The store operations of a disk repair, which run without holding the member: opening a store with unreadable rows,
//! finding the lost records, and rewriting the others.

use std::cell::RefCell;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use lc_core::Span;
use lc_crdt::{Digest, Head, RowKind};
use lc_env::RealDisk;
use lc_env::encryption::Keys;
use lc_policy::KeyClass;
use lc_store::{EncryptedStore, Error, FjallOptions, FjallStore, Gap, Row, Store, survey};

use super::map_lengths::{MapLengths, put_placeholders};
use super::missing::{Missing, clipped, headless_maps, key_of_any};
use super::records::{ADOPTED_ROW, MISSING_ROW, PLACEHOLDERS_ROW, ROLLED_BACK_ROW, Records, STANDING_ROW, Standing};

/// The part of a store that cannot be read.
#[derive(Clone, Debug, Default)]
pub(crate) struct Lost {
    pub gaps: Vec<Gap>,
    /// Keys that had rows in the gaps.
    missing: Missing,
    /// Whether the node's local metadata may have been in the gaps.
    pub own: bool,
    /// Maps whose heads were in the gaps.
    headless: Vec<Vec<u8>>,
}

impl Lost {
    fn of(store: &dyn Store, gaps: Vec<Gap>) -> Result<Lost, Error> {
        let headless = headless_maps(store, &gaps)?;
        let missing = Missing::of(store, &gaps, &headless)?;
        let own = gaps.iter().any(|gap| gap.touches(OWN, Some(OWN_END)));
        Ok(Lost { gaps, missing, own, headless })
    }

    /// Marks the lost keys and elements as missing.
    pub(crate) fn mark(&self, records: &mut Records) {
        if !self.missing.is_empty() {
            records.miss(self.missing.spans().iter().cloned());
            put_placeholders(records, &self.headless);
        }
    }
}

/// How a store is to be rebuilt.
pub(crate) struct Plan {
    pub lost: Lost,
    /// The list that the store has. The rows of its whole keys are not copied.
    pub missing: Missing,
    /// Its other keys.
    pub maps: MapLengths,
    /// The store's checkpoint; the digest and key count are recomputed.
    pub standing: Standing,
    /// The node's local metadata, if the copy in the store is unreadable.
    pub notes: Option<Notes>,
}

/// The node's local metadata in the store, while no state transfer is in progress.
pub(crate) struct Notes {
    pub adopted: Option<Bytes>,
    pub missing: Missing,
}

/// Digest and number of keys of the rows that were written.
#[derive(Debug, Default)]
pub(crate) struct Sums {
    pub digest: Digest,
    pub keys: u64,
    pub maps: MapLengths,
}

/// Opens the record store in `dir` despite corruption, as long as every loss can be identified. Table files that cannot
/// be opened are rewritten from their readable rows. If that is not enough, and there are other regions, the whole
/// store is set aside: the node's local metadata comes from a copy, and all records are missing until other regions
/// have sent them. `alone` is true if there are no other regions.
///
/// # Errors
/// The error names the unreadable data that has no copy, and the remedy, or another reason why the store cannot be opened.
pub fn open_records(dir: &Path, options: &FjallOptions, alone: bool) -> Result<Arc<dyn Store>, crate::Error> {
    let why = match open_tables(dir, options) {
        Ok(store) => return finish_opening(store, alone),
        Err(error @ Error::Corrupt { .. }) if !alone => error,
        Err(error) => return Err(crate::Error::of_store(error)),
    };
    let notes = FjallStore::notes(dir).map_err(crate::Error::of_store)?;
    if !notes.is_some_and(|notes| are_enough(&notes)) {
        return Err(crate::Error::of_store(why));
    }
    FjallStore::put_aside(dir).map_err(crate::Error::of_store)?;
    finish_opening(open_tables(dir, options).map_err(crate::Error::of_store)?, alone)
}

/// Like [`open_records`], for an encrypted store.
///
/// # Errors
/// As [`open_records`].
pub fn open_encrypted_records(
    dir: &Path,
    keys: Arc<dyn Keys>,
    cache_bytes: u64,
    alone: bool,
) -> Result<Arc<dyn Store>, crate::Error> {
    let disk = RealDisk::open(dir)
        .map_err(|error| Error::Engine { doing: "open the record store", why: error.to_string() })?;
    let store = EncryptedStore::open(Arc::new(disk), keys, cache_bytes as usize, NOTES);
    finish_opening(store.map_err(crate::Error::of_store)?, alone)
}

fn open_tables(dir: &Path, options: &FjallOptions) -> Result<FjallStore, Error> {
    let store = FjallStore::open_repairing(dir, options, NOTES)?;
    // Rows that can be read in a gap may be older than the lost ones.
    if store.aside().gaps.iter().any(|gap| gap.touches(NOTES, Some(OWN_END))) {
        let why = "the table files that cannot be opened contain the node's local metadata".to_owned();
        return Err(Error::Corrupt { doing: "open the record store", why });
    }
    Ok(store)
}

/// Writes the metadata of a lost store into its empty replacement, in one commit. After a crash before that, the next
/// start tries again.
fn finish_opening(store: impl Store, alone: bool) -> Result<Arc<dyn Store>, crate::Error> {
    if let Some(notes) = store.aside().lost {
        let corrupted = |why: &str| Error::Corrupt { doing: "open the record store", why: why.to_owned() };
        if alone || !are_enough(&notes) {
            return Err(crate::Error::of_store(corrupted(
                "the whole store was set aside as corrupt, and there is no other region to copy it from",
            )));
        }
        let mut missing = Missing::default();
        missing.add([Span::all()]);
        let standing = standing_in(&notes).ok_or_else(|| corrupted("the copy of its metadata has no checkpoint"))?;
        let standing = Standing { digest: Digest::default(), keys: 0, ..standing };
        let kept =
            notes.into_iter().filter(|(row, _)| ![STANDING_ROW, MISSING_ROW, ROLLED_BACK_ROW].contains(&row.as_ref()));
        let mut rows: Vec<Row> = kept.collect();
        rows.push((Bytes::from_static(MISSING_ROW), missing.encode()));
        rows.push((Bytes::from_static(STANDING_ROW), standing.encode()));
        rows.sort();
        let rows: Vec<_> = rows.into_iter().map(|(row, value)| (row, Some(value))).collect();
        store.commit(&mut rows.iter())?;
    }
    Ok(Arc::new(store))
}

/// Whether a node can resume from its metadata alone. It cannot after an unfinished state transfer, because the
/// received records are lost and the remaining ones are unknown.
fn are_enough(notes: &[Row]) -> bool {
    standing_in(notes).is_some() && !notes.iter().any(|(row, _)| TRANSFER_ROWS.iter().any(|of| row.starts_with(of)))
}

fn standing_in(notes: &[Row]) -> Option<Standing> {
    let (_, bytes) = notes.iter().find(|(row, _)| row == STANDING_ROW)?;
    Standing::decode(bytes.clone()).ok()
}

/// The key count of the store that was set aside, according to the copied metadata.
pub(crate) fn keys_of_lost(store: &dyn Store) -> u64 {
    store.aside().lost.and_then(|notes| standing_in(&notes)).map_or(0, |standing| standing.keys)
}

/// Records that may be missing because table files were rewritten; `None` if no file was.
pub(crate) fn lost_at_opening(store: &dyn Store) -> Result<Option<Lost>, Error> {
    let gaps = store.aside().gaps;
    if gaps.is_empty() {
        return Ok(None);
    }
    // The metadata is intact, or the store would not have opened. The ledger may not be.
    match Lost::of(store, gaps.clone()) {
        // The corruption extends beyond these table files.
        Err(Error::Corrupt { .. }) => look(store, &gaps).map(Some),
        outcome => outcome.map(Some),
    }
}

/// Scans all rows, which takes at most a second for a million rows of 200 bytes. `known` lists gaps whose readable rows
/// cannot be trusted.
pub(crate) fn look(store: &dyn Store, known: &[Gap]) -> Result<Lost, Error> {
    let mut gaps = survey(store)?;
    gaps.extend_from_slice(known);
    Gap::join(&mut gaps);
    Lost::of(store, gaps)
}

/// Rewrites all readable rows except those of missing keys, which takes twice as long as a scan.
pub(crate) fn rebuild(store: &dyn Store, plan: &Plan) -> Result<Sums, Error> {
    let sums = RefCell::new(Sums { maps: plan.maps.clone(), ..Sums::default() });
    let is_missing = |row: &[u8]| key_of_any(row).is_some_and(|key| plan.missing.has_whole(key));
    let gaps = &plan.lost.gaps;
    let of_keys = |from: &'static [u8], to: Option<&'static [u8]>| {
        clipped(gaps, from, to)
            .into_iter()
            .flat_map(|(from, to)| store.look(&from, to.as_deref(), false))
            .filter(|row| row.as_ref().map_or(true, |(row, _)| !is_missing(row) && sums.borrow_mut().maps.keep(row)))
    };
    let heads = sums.borrow_mut().maps.read_heads(store)?;
    let records = with_heads(of_keys(b"", Some(OWN)), heads, |row| sums.borrow().maps.counted_head(row));
    let records = records.inspect(|row| {
        if let Ok((row, value)) = row {
            sums.borrow_mut().add(row, value);
        }
    });
    let standing = || {
        let Sums { digest, keys, .. } = *sums.borrow();
        Standing { digest, keys, ..plan.standing.clone() }.encode()
    };
    // Heads and elements are written before the metadata, so that their digest is known by then.
    let own = std::iter::once_with(|| own_rows(store, plan, standing())).flatten();
    let rows = records.chain(own).chain(of_keys(OWN_END, None));
    store.rebuild(Box::new(rows))?;
    Ok(sums.into_inner())
}

/// Merges sorted heads into sorted rows. `make` is called for a head once all rows before it were read.
fn with_heads(
    rows: impl Iterator<Item = Result<Row, Error>>,
    heads: Vec<Bytes>,
    make: impl Fn(Bytes) -> Option<Row>,
) -> impl Iterator<Item = Result<Row, Error>> {
    let (mut rows, mut heads) = (rows.peekable(), heads.into_iter().peekable());
    std::iter::from_fn(move || {
        let next = rows.peek();
        let is_due = |head: &Bytes| next.is_none_or(|next| next.as_ref().is_ok_and(|(row, _)| *head < *row));
        let head = std::iter::from_fn(|| heads.next_if(is_due)).find_map(&make);
        head.map(Ok).or_else(|| rows.next())
    })
}

/// The node's local rows. They fit in memory: the metadata is small, and the ledger has a size limit.
fn own_rows(store: &dyn Store, plan: &Plan, standing: Bytes) -> Vec<Result<Row, Error>> {
    let Some(notes) = &plan.notes else {
        let with_standing = |row: Result<Row, Error>| {
            let (row, value) = row?;
            let value = if row == STANDING_ROW { standing.clone() } else { value };
            Ok((row, value))
        };
        let is_kept = |row: &Result<Row, Error>| !row.as_ref().is_ok_and(|(row, _)| row == PLACEHOLDERS_ROW);
        return store.look(OWN, Some(OWN_END), false).filter(is_kept).map(with_standing).collect();
    };
    let adopted = notes.adopted.clone().map(|bytes| (ADOPTED_ROW, bytes));
    let missing = (!notes.missing.is_empty()).then(|| (MISSING_ROW, notes.missing.encode()));
    let rows = adopted.into_iter().chain(missing).chain([(STANDING_ROW, standing)]);
    rows.map(|(row, value)| Ok((Bytes::from_static(row), value))).collect()
}

impl Sums {
    fn add(&mut self, row: &[u8], value: &Bytes) {
        let kind = RowKind::of(row);
        if matches!(kind, RowKind::Head | RowKind::Element) {
            self.digest.replace(row, None, Some(value));
        }
        let exists = kind == RowKind::Head && Head::row_exists(value);
        self.keys += u64::from(exists && KeyClass::of(lc_crdt::head_of(row)).is_counted());
    }
}

/// The ledger's rows and the metadata lie between these.
const OWN: &[u8] = b"l";
const OWN_END: &[u8] = b"n";
/// The prefix of the metadata rows.
const NOTES: &[u8] = b"m\0";
/// The metadata rows of an unfinished state transfer.
const TRANSFER_ROWS: [&[u8]; 3] = [b"m\0catch-up", b"m\0context", b"m\0doubt"];
