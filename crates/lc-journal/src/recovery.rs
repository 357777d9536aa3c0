//! Opening a journal at a start: verify and index all records, cut a torn last write, refuse anything else that is wrong.

mod scan;

use std::collections::VecDeque;
use std::sync::Arc;

use lc_env::Disk;

use crate::format::{BEGINNING_FILE, Beginning, Highest, raise};
use crate::format::{HeaderError, SEGMENT_HEADER_BYTES, decode_header, encode_header, segment_first, segment_name};
use crate::held::{Damage, Held};
use crate::index::Index;
use crate::segment::{Failed, Segment};
use crate::truncation::remove_all;
use crate::{Error, Position};
use scan::{later_write, scan};

/// The report of [`crate::Journal::open`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Recovery {
    /// How many entries there are, all of them durable now.
    pub records: u64,
    /// Bytes of a torn last write that were cut; none of it had been acknowledged.
    pub cut_bytes: u64,
    /// Whether the last write was that of [`crate::Journal::close_clean`]. True for a new journal.
    pub clean_shutdown: bool,
    /// Damaged records that are held elsewhere and were passed over.
    pub damage: Vec<Damage>,
}

pub(crate) struct Recovered {
    pub segments: VecDeque<Segment>,
    pub index: Index,
    /// For the records that were dropped in earlier truncations.
    pub dropped: Highest,
    /// For all records.
    pub highest: Highest,
    pub report: Recovery,
    /// Where the last write begins.
    last_write: u64,
}

pub(crate) fn recover(disk: &dyn Disk, held: &Held) -> Result<Recovered, Error> {
    let mut firsts: Vec<u64> = disk.list()?.iter().filter_map(|name| segment_first(name)).collect();
    firsts.sort_unstable();
    let beginning = beginning(disk, &mut firsts)?;
    let dropped = beginning.as_ref().map(|beginning| beginning.dropped.clone()).unwrap_or_default();
    let mut found = Recovered {
        segments: VecDeque::new(),
        index: Index::after(&dropped),
        highest: dropped.clone(),
        dropped,
        last_write: 0,
        report: Recovery { clean_shutdown: true, ..Recovery::default() },
    };
    // Earlier releases truncated without a note of the records that were there.
    let untold = beginning.is_none() && firsts.first().is_some_and(|&first| first > 0);
    for (number, &first) in firsts.iter().enumerate() {
        let next = firsts.get(number + 1).copied();
        check_follows(&found, first)?;
        let segment = open_segment(disk, first)?;
        match header(&segment, next.is_none(), held)? {
            Header::Unused => drop_unused(disk, first, number == 0)?,
            Header::Damaged => {
                found.report.damage.push(Damage { file: segment.name(), offset: 0, bytes: 0 });
                read_segment(&mut found, segment, next, held, untold)?;
            }
            Header::Whole => read_segment(&mut found, segment, next, held, untold)?,
        }
    }
    match found.segments.back() {
        // Records that are held elsewhere were durable.
        Some(newest) => write_again(disk, newest, found.last_write.max(held.before.0))?,
        None if held.before > Position(0) => {
            return Err(Error::Gap { file: segment_name(0), found: Position(0), expected: held.before });
        }
        None => found.segments.push_back(Segment::create(disk, 0).map_err(Failed::into_error)?),
    }
    Ok(found)
}

/// The note of where the journal begins, if it was ever truncated. Removes older segments that a crash left behind, however many.
fn beginning(disk: &dyn Disk, firsts: &mut Vec<u64>) -> Result<Option<Beginning>, Error> {
    let bytes = match disk.read(BEGINNING_FILE) {
        Err(error) if error.is_missing() => return Ok(None),
        read => read?,
    };
    let file = BEGINNING_FILE.to_owned();
    let beginning = Beginning::decode(&bytes).map_err(|error| match error {
        HeaderError::Version(version) => Error::Version { file: file.clone(), version },
        HeaderError::Broken => Error::Corrupt { file, offset: 0 },
    })?;
    let left: Vec<String> =
        firsts.iter().filter(|first| **first < beginning.first).map(|first| segment_name(*first)).collect();
    remove_all(disk, &left)?;
    firsts.retain(|first| *first >= beginning.first);
    match firsts.first() {
        Some(first) if *first == beginning.first => Ok(Some(beginning)),
        first => Err(Error::Gap {
            file: first.map_or(BEGINNING_FILE.to_owned(), |first| segment_name(*first)),
            found: Position(first.copied().unwrap_or(0)),
            expected: Position(beginning.first),
        }),
    }
}

/// Makes the found records durable. Those that the last process wrote but could not sync may be in the page cache only, and a failed sync has
/// left them there as if they were clean. Once they are written again, the next sync covers them.
fn write_again(disk: &dyn Disk, newest: &Segment, last_write: u64) -> Result<(), Error> {
    let start = last_write.clamp(newest.first, newest.end);
    let mut bytes = vec![0; (newest.end - start) as usize];
    let filled = newest.file().read_at(newest.offset(start), &mut bytes)?;
    newest.file().write_at(newest.offset(start), &bytes[..filled])?;
    newest.file().write_at(0, &encode_header(newest.first))?;
    newest.file().sync()?;
    // The file's name is synced, too: the last process may have ended before it was safe.
    Ok(disk.sync_dir()?)
}

fn check_follows(found: &Recovered, first: u64) -> Result<(), Error> {
    match found.segments.back() {
        Some(before) if before.end != first => {
            Err(Error::Gap { file: segment_name(first), found: Position(first), expected: Position(before.end) })
        }
        _ => Ok(()),
    }
}

fn open_segment(disk: &dyn Disk, first: u64) -> Result<Segment, Error> {
    let name = segment_name(first);
    if first > POSITION_MAX {
        return Err(Error::Corrupt { file: name, offset: 0 });
    }
    let file = disk.open(&name)?;
    let file_bytes = file.len()?;
    Ok(Segment { first, end: first, open: Some(file), file_bytes, before: Arc::default() })
}

enum Header {
    Whole,
    /// The header is lost, and with it nothing: the file's name says the same.
    Damaged,
    /// The segment was begun and never used, which only the newest can be.
    Unused,
}

fn header(segment: &Segment, newest: bool, held: &Held) -> Result<Header, Error> {
    let in_use = segment.first < held.before.0;
    let mut header = [0; SEGMENT_HEADER_BYTES as usize];
    let filled = match segment.file().read_at(0, &mut header) {
        Err(lc_env::Error::Io { .. }) if in_use => 0,
        read => read?,
    };
    match decode_header(&header[..filled]) {
        Ok(said) if said == segment.first && filled == header.len() => Ok(Header::Whole),
        Err(HeaderError::Version(version)) => Err(Error::Version { file: segment.name(), version }),
        _ if in_use => Ok(Header::Damaged),
        // The header is made durable before the first record is written, so records mean that it was whole once.
        _ if newest && later_write(segment, segment.first)?.is_none() => Ok(Header::Unused),
        _ => Err(Error::Corrupt { file: segment.name(), offset: 0 }),
    }
}

fn drop_unused(disk: &dyn Disk, first: u64, alone: bool) -> Result<(), Error> {
    // The only segment of a journal that was truncated had been in use.
    if alone && first != 0 {
        return Err(Error::Corrupt { file: segment_name(first), offset: 0 });
    }
    disk.remove(&segment_name(first))?;
    disk.sync_dir()?;
    Ok(())
}

/// Reads a segment, behind which another begins at `next` if it is not the newest.
fn read_segment(
    found: &mut Recovered,
    mut segment: Segment,
    next: Option<u64>,
    held: &Held,
    untold: bool,
) -> Result<(), Error> {
    segment.before = Arc::new(found.highest.clone());
    let scanned = scan(&segment, held.before.0.min(next.unwrap_or(u64::MAX)), |position, head| {
        if head.first_of_write {
            found.last_write = position;
        }
        found.report.clean_shutdown = head.kind == crate::format::Kind::CleanShutdown;
        if head.kind.is_entry() {
            found.report.records += 1;
            found.index.note(head.replica, head.seq, position);
            if untold && !found.highest.contains_key(&head.replica) && head.seq > 0 {
                found.dropped.insert(head.replica, head.seq - 1);
            }
            raise(&mut found.highest, head.replica, head.seq);
        }
    })?;
    segment.end = scanned.end;
    note_damage(found, &segment, &scanned.damaged, held);
    if !scanned.zeros_follow {
        // Only bytes of the very last write may be wrong, because nobody was told that this one is durable.
        if next.is_some() || later_write(&segment, segment.end)?.is_some() {
            return Err(Error::Corrupt { file: segment.name(), offset: segment.offset(segment.end) });
        }
        found.report.cut_bytes = cut(&mut segment)?;
        found.report.clean_shutdown = false;
    }
    if let Some(before) = found.segments.back_mut() {
        before.open = None;
    }
    found.segments.push_back(segment);
    Ok(())
}

/// Nobody knows which records were in the damage. So all records that are held elsewhere may have been among them.
fn note_damage(found: &mut Recovered, segment: &Segment, damaged: &[(u64, u64)], held: &Held) {
    let Some(&(_, last)) = damaged.last() else { return };
    let damage =
        |&(from, to): &(u64, u64)| Damage { file: segment.name(), offset: segment.offset(from), bytes: to - from };
    found.report.damage.extend(damaged.iter().map(damage));
    found.report.clean_shutdown &= last < segment.end;
    held.upto.iter().for_each(|(&replica, &seq)| raise(&mut found.highest, replica, seq));
}

/// Removes the bytes after the last whole record; returns how many there were, trailing zeros not counted.
fn cut(segment: &mut Segment) -> Result<u64, Error> {
    let rest = scan::rest(segment, segment.end)?;
    let torn = rest.iter().rposition(|byte| *byte != 0).map_or(0, |last| last as u64 + 1);
    let keep = segment.offset(segment.end);
    segment.file().truncate(keep)?;
    segment.file_bytes = keep;
    Ok(torn)
}

/// No journal gets this far in a thousand years; positions below it can be added to without a look.
const POSITION_MAX: u64 = 1 << 62;
