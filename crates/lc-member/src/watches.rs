//! Keys that clients watch for `EXEC`, and whether a client can have noticed a change since.
//!
//! A change is what Redis takes for one: every write of a string or a hash field, even with the value it had, but no member added to a set
//! that has it, no score set to what it was, and no removal of what had ended before.

use bytes::Bytes;
use hashbrown::HashMap;
use lc_crdt::{Cell, Kind, RowKind, element_prefix, key_of_row};
use lc_db::WatchStamp;

use crate::member::storage::records::life_of;

/// Only watched keys are kept, so an idle table costs nothing on a write.
#[derive(Default)]
pub(crate) struct Watches {
    keys: HashMap<Bytes, Watched, foldhash::fast::RandomState>,
    version: u64,
}

#[derive(Default)]
struct Watched {
    clients: usize,
    changed_at: u64,
    /// When a key with an end was last removed as a whole: for a client that watched it after its end, nothing happened.
    gone_at: u64,
}

/// How clients that watch a key take a change of one of its rows.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Change {
    /// A client can notice it.
    Noticeable,
    /// A key is gone that had an end; whoever saw it after that cannot notice it.
    Gone,
}

impl Watches {
    /// Starts watching; `head` is the key's row as it stands.
    pub(crate) fn watch(&mut self, key: &[u8], head: Option<&Bytes>, now_ms: u64) -> WatchStamp {
        self.keys.entry(Bytes::copy_from_slice(key)).or_default().clients += 1;
        WatchStamp::new(self.version, life_of(head).1, now_ms)
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &Bytes> {
        self.keys.keys()
    }

    pub(crate) fn unwatch(&mut self, key: &[u8]) {
        if let Some(watched) = self.keys.get_mut(key) {
            watched.clients -= 1;
            if watched.clients == 0 {
                self.keys.remove(key);
            }
        }
    }

    /// How the clients that watch a row's key take its change; `None`: they cannot notice it, or there are none.
    pub(crate) fn change_of(&self, row: &[u8], old: Option<&Bytes>, new: Option<&Bytes>) -> Option<(Bytes, Change)> {
        if self.keys.is_empty() {
            return None;
        }
        let (key, _) = self.keys.get_key_value(key_of_row(row)?)?;
        let change = match RowKind::of(row) {
            RowKind::Head => change_of_head(old, new),
            RowKind::Element => change_of_element(key, row, old, new),
            RowKind::Index | RowKind::Other => None,
        };
        change.map(|change| (key.clone(), change))
    }

    /// Notes what [`Watches::change_of`] found.
    pub(crate) fn changed(&mut self, key: &[u8], change: Change) {
        self.version += 1;
        if let Some(watched) = self.keys.get_mut(key) {
            match change {
                Change::Noticeable => watched.changed_at = self.version,
                Change::Gone => watched.gone_at = self.version,
            }
        }
    }

    /// Whether the client that got this stamp would read at `now_ms` what it would have read then.
    pub(crate) fn unchanged(&self, key: &[u8], since: WatchStamp, now_ms: u64) -> bool {
        let Some(watched) = self.keys.get(key) else { return false };
        let gone = !since.ended && watched.gone_at > since.version;
        watched.changed_at <= since.version && !gone && !since.ends_by(now_ms)
    }
}

fn change_of_head(old: Option<&Bytes>, new: Option<&Bytes>) -> Option<Change> {
    let ((before, end), (after, _)) = (life_of(old), life_of(new));
    match (before, after) {
        (false, false) => None,
        (true, false) if end.is_some() => Some(Change::Gone),
        (true, true) if old == new => None,
        _ => Some(Change::Noticeable),
    }
}

/// Elements that come or go change the length in the head.
fn change_of_element(key: &[u8], row: &[u8], old: Option<&Bytes>, new: Option<&Bytes>) -> Option<Change> {
    let (old, new) = (old?, new?);
    let score = |cell: &Bytes| Cell::decode(cell.clone()).ok()?.score();
    let noticeable = match () {
        () if row.starts_with(&element_prefix(key, Kind::Set)) => false,
        () if row.starts_with(&element_prefix(key, Kind::Sorted)) => score(old) != score(new),
        () => old != new,
    };
    noticeable.then_some(Change::Noticeable)
}

#[cfg(test)]
mod tests {
    use super::{Change, Watches};

    #[test]
    fn only_the_watched_key_counts_and_each_client_by_its_own_stamp() {
        let mut watches = Watches::default();
        let early = watches.watch(b"a", None, 0);
        watches.changed(b"b", Change::Noticeable);
        assert!(watches.unchanged(b"a", early, 0));
        watches.changed(b"a", Change::Noticeable);
        let late = watches.watch(b"a", None, 0);
        assert!(!watches.unchanged(b"a", early, 0) && watches.unchanged(b"a", late, 0));
        watches.unwatch(b"a");
        watches.unwatch(b"a");
        assert!(watches.keys.is_empty());
    }
}
