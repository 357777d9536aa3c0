//! Free disk space. Below a reserve, clients may only delete data; replication, flushes and compaction use the reserve.
//! When the reserve is used up too, no data is accepted. Pending data is written as soon as there is space, without a
//! restart.

use lc_crdt::Op;
use lc_db::Part;
use lc_policy::{KeyClass, SqlKey};
use lc_repl::Time;

use crate::Error;
use crate::member::{Counters, Member};

/// The free space on the disk, as far as it is known.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct DiskSpace {
    /// Bytes that may still be written; `None` if the disk does not report that, or has no limit.
    pub free_bytes: Option<u64>,
    /// Why a write to the journal waits, if one does.
    pub journal_waits: Option<String>,
    /// Why a flush of rows waits, if one does.
    pub flush_waits: Option<String>,
    /// The operation that the disk has not completed for several seconds, if any.
    pub stalled: Option<&'static str>,
    /// Grows by about the size of the deleted SQL rows, once no long read keeps them in the store.
    pub removed_bytes: u64,
    low: bool,
    tight: bool,
    /// Whether the waiting write or flush lacks a system resource other than disk space.
    passing: bool,
    /// Bytes that must be free before client writes resume.
    enough_bytes: u64,
    looked_at: Option<Time>,
}

impl DiskSpace {
    /// Whether no data can be accepted from clients or peers, because pending data is already waiting for space.
    pub fn is_used_up(&self) -> bool {
        self.journal_waits.is_some() || self.flush_waits.is_some()
    }

    /// Whether only the reserve is left.
    pub fn is_low(&self) -> bool {
        self.low
    }

    /// Whether the dirty rows need at least half of the free space beyond the reserve. Then they should be flushed
    /// while they still fit.
    pub fn is_tight(&self) -> bool {
        self.tight || self.is_used_up()
    }

    /// Bytes that must be freed before client writes resume; 0 if none, or unknown.
    pub fn lacking_bytes(&self) -> u64 {
        let enough = if self.is_used_up() { self.enough_bytes.max(USED_UP_BYTES) } else { self.enough_bytes };
        self.free_bytes.map_or(0, |free| enough.saturating_sub(free))
    }

    /// Why clients' writes are refused, if they are.
    pub fn refuses(&self) -> Option<String> {
        if let Some(operation) = self.stalled {
            return Some(format!(
                "the disk does not respond: {operation} has not finished; this node refuses writes until it finishes"
            ));
        }
        let (free, lacking) = (self.free_bytes.unwrap_or(0), self.lacking_bytes());
        match self.journal_waits.as_ref().or(self.flush_waits.as_ref()) {
            Some(why) if self.passing => {
                Some(format!("{why}; reads continue, and writes resume once the error clears"))
            }
            // Space has been freed and the next attempt will find it, or the free space is unknown.
            Some(why) if lacking == 0 => {
                Some(format!("the disk is full ({why}); reads continue, and writes resume once space is free"))
            }
            Some(why) => Some(format!(
                "the disk is full ({why}); reads continue, and writes resume once {lacking} more bytes are free"
            )),
            None => self.low.then(|| {
                format!(
                    "the disk is nearly full: {free} bytes are free, and writes resume once {lacking} more are free \
                        (disk_reserve_bytes plus unflushed data); deletes are still accepted, and free space within \
                        about a minute"
                )
            }),
        }
    }

    fn refusal(&self) -> Option<lc_db::Error> {
        let has_space = self.stalled.is_some() || self.is_used_up() && self.passing;
        let kind = if has_space { lc_db::Error::Unavailable } else { lc_db::Error::DiskFull };
        self.refuses().map(kind)
    }

    fn waits(&mut self, error: Option<&Error>) -> Option<String> {
        if let Some(error) = error {
            self.passing = !error.is_full();
        }
        error.map(ToString::to_string)
    }

    /// When to measure again: a disk that is nearly full may be full within a second.
    fn look_again_after(&self, reserve_bytes: u64) -> Time {
        if self.is_near_reserve(reserve_bytes) { LOOK_EVERY_NEAR } else { LOOK_EVERY }
    }

    pub(crate) fn is_near_reserve(&self, reserve_bytes: u64) -> bool {
        self.free_bytes.is_some_and(|free| free < reserve_bytes.saturating_mul(4))
    }

    /// Records a measurement. Unflushed rows count as written, because without space for them clients could not even delete.
    fn look(&mut self, now: Time, free_bytes: Option<u64>, reserve_bytes: u64, dirty_bytes: u64) {
        self.looked_at = Some(now);
        self.free_bytes = free_bytes;
        // Writes resume only when somewhat more than the reserve is free, so that they do not flap.
        let needed = reserve_bytes.saturating_add(dirty_bytes);
        let to_go_on = needed.saturating_add(reserve_bytes / 16);
        self.low = free_bytes.is_some_and(|free| free < if self.low { to_go_on } else { needed });
        self.tight = free_bytes.is_some_and(|free| free < needed.saturating_add(dirty_bytes));
        self.enough_bytes = to_go_on;
    }

    fn refuse_for_space(&self, counters: &mut Counters) -> Result<(), lc_db::Error> {
        let Some(refusal) = self.refusal() else { return Ok(()) };
        counters.writes_without_space += 1;
        Err(refusal)
    }

    /// Refuses a write before it is tried.
    pub(crate) fn check_space(&self, counters: &mut Counters) -> Result<(), lc_db::Error> {
        if self.is_used_up() || self.stalled.is_some() { self.refuse_for_space(counters) } else { Ok(()) }
    }

    /// Refuses an executed write if space is low, unless its ops only delete data. A write of several entries is judged
    /// by its first part, and its other parts may use the reserve: a refusal would leave it half done.
    pub(crate) fn check_space_for(
        &self,
        counters: &mut Counters,
        ops: &[Op],
        (part, next): (Option<Part>, Option<Part>),
    ) -> Result<(), lc_db::Error> {
        if !self.is_low() || part.is_some() {
            return Ok(());
        }
        // The first part of a copy only empties and hides the destination.
        let begins_copy = next.is_some() && ops.iter().any(|op| matches!(op, Op::Expire { .. }));
        if begins_copy || !only_remove(ops) && !is_fold(ops) { self.refuse_for_space(counters) } else { Ok(()) }
    }

    /// Records whether the journal could be written, or why it waits.
    pub(crate) fn note_journal_error(&mut self, error: Option<&Error>) {
        self.journal_waits = self.waits(error);
    }

    /// Records whether rows could be flushed, or why they wait.
    pub(crate) fn note_flush_error(&mut self, error: Option<&Error>) {
        self.flush_waits = self.waits(error);
    }
}

impl Member {
    /// The free space on the disk, as far as it is known.
    pub fn space(&self) -> &DiskSpace {
        &self.upkeep.space
    }

    /// Measures the free space about once a second, and more often when little is left. A disk that does not report it
    /// counts as having space until a write fails.
    pub(crate) fn look_at_disk(&mut self, now: Time) {
        let every = self.upkeep.space.look_again_after(self.settings.disk.reserve_bytes);
        if self.upkeep.space.looked_at.is_some_and(|at| now.saturating_sub(at) < every && now >= at) {
            return;
        }
        let free = self.write_path.journal.free_space().ok().filter(|space| *space < u64::MAX);
        // Rows that are being flushed are known to fit, unless the flush is waiting for space.
        let table = &self.records.table;
        let waiting = if self.upkeep.space.flush_waits.is_some() { table.flushing_bytes() } else { 0 };
        let dirty_bytes = (table.dirty_bytes() + waiting) as u64;
        self.upkeep.space.look(now, free, self.settings.disk.reserve_bytes, dirty_bytes);
        if !self.records.histories.has_frozen() {
            self.upkeep.space.removed_bytes = self.records.removed_map_bytes;
        }
    }
}

/// True if a write removes data, and adds nothing but the progress of an erasure, a stream's totals, or its own stored
/// reply, which expires by itself.
fn only_remove(ops: &[Op]) -> bool {
    let is_reply = |op: &Op| op.key().is_some_and(|key| KeyClass::of(key).may_accompany_deletion());
    let is_note = |op: &Op| is_reply(op) || lc_db::is_stream_total(op);
    // `DROP TABLE` frees space by changing a database's descriptors and counters, which are small.
    let is_sql_metadata = |op: &Op| {
        matches!(op.key().and_then(|key| SqlKey::parse(key)), Some((_, SqlKey::Map(0..=3) | SqlKey::OVERLAY_STATE)))
    };
    let may_use_reserve = |op: &Op| op.key().is_some_and(|key| KeyClass::of(key).may_use_reserve());
    ops.iter().all(|op| removes(op) || is_sql_metadata(op) || may_use_reserve(op))
        || ops.iter().all(|op| removes(op) || is_note(op)) && !ops.iter().all(is_note)
}

/// True if a write moves rows from an overlay into their table. A deletion of one of them needs that first, and SQL starts no
/// other fold while space is short.
fn is_fold(ops: &[Op]) -> bool {
    ops.iter().any(|op| {
        matches!(op, Op::Remove { .. })
            && matches!(op.key().and_then(|key| SqlKey::parse(key)), Some((_, SqlKey::OVERLAY)))
    })
}

/// Whether an op leaves less data to keep. Its own entry is small, and the journal drops it in time.
fn removes(op: &Op) -> bool {
    matches!(
        op,
        Op::Remove { .. }
            | Op::Anchor { .. }
            | Op::RemoveSpan { .. }
            | Op::Delete { .. }
            | Op::Clear { .. }
            | Op::Expire { at_ms: Some(_), .. }
    )
}

/// Bytes that must be free even with a tiny reserve, because flushing rows takes more than their own size.
const USED_UP_BYTES: u64 = 8 << 20;
const LOOK_EVERY: Time = Time::from_secs(1);
const LOOK_EVERY_NEAR: Time = Time::from_millis(100);

#[cfg(test)]
mod tests {
    use super::{DiskSpace, Time};

    #[test]
    fn writes_resume_only_when_somewhat_more_than_the_reserve_is_free() {
        let mut space = DiskSpace::default();
        let mut free = |bytes: u64| {
            space.look(Time::ZERO, Some(bytes), 1600, 0);
            space.refuses().is_none()
        };
        assert_eq!(
            [2000, 1600, 1599, 1600, 1699, 1700, 1600].map(&mut free),
            [true, true, false, false, false, true, true]
        );
    }

    #[test]
    fn a_refusal_says_how_much_must_be_freed() {
        let mut space = DiskSpace::default();
        space.look(Time::ZERO, Some(100 << 20), 160 << 20, 0);
        assert_eq!(space.lacking_bytes(), 70 << 20);
        assert!(space.refuses().unwrap().contains("once 73400320 more are"));
        space.look(Time::ZERO, Some(170 << 20), 160 << 20, 0);
        assert_eq!((space.lacking_bytes(), space.refuses()), (0, None));
    }

    /// Regression: a full disk had no space for the dirty rows, and no client could delete anything while they waited.
    #[test]
    fn writes_stop_while_the_dirty_rows_still_fit() {
        let mut space = DiskSpace::default();
        space.look(Time::ZERO, Some(100 << 20), 16 << 20, 40 << 20);
        assert!(!space.is_tight() && !space.is_low());
        space.look(Time::ZERO, Some(90 << 20), 16 << 20, 40 << 20);
        assert!(space.is_tight() && !space.is_low());
        space.look(Time::ZERO, Some(50 << 20), 16 << 20, 40 << 20);
        assert_eq!((space.is_low(), space.lacking_bytes()), (true, 7 << 20));
        space.look(Time::ZERO, Some(20 << 20), 16 << 20, 0);
        assert!(!space.is_low(), "they were written");
    }

    #[test]
    fn a_disk_with_unknown_free_space_refuses_nothing_until_a_write_fails() {
        let mut space = DiskSpace::default();
        space.look(Time::ZERO, None, 1600, 0);
        assert_eq!(space.refuses(), None);
        space.flush_waits = Some("commit rows: the disk is full".to_owned());
        assert!(space.is_used_up() && space.refuses().unwrap().contains("commit rows"));
    }
}
