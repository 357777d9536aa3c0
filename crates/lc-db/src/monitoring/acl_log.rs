//! The latest refused commands and sign-ins.

use std::collections::VecDeque;

use parking_lot::Mutex;

use crate::Reply;

/// Equal refusals within a minute of each other share an entry.
#[derive(PartialEq)]
pub(crate) struct Refusal {
    /// `auth`, `command`, `key` or `channel`.
    pub reason: &'static str,
    /// `toplevel`, `multi` or `lua`.
    pub context: &'static str,
    pub object: Vec<u8>,
    pub user: String,
}

struct Entry {
    refusal: Refusal,
    id: i64,
    count: i64,
    /// The first client's line of `CLIENT LIST`.
    client: String,
    created_ms: u64,
    updated_ms: u64,
}

/// The entries, the newest first, and the next id.
#[derive(Default)]
pub(crate) struct AclLog(Mutex<(VecDeque<Entry>, i64)>);

impl AclLog {
    pub fn add(&self, mut refusal: Refusal, client: String, now_ms: u64) {
        refusal.object.truncate(OBJECT_BYTES_MAX);
        refusal.object.shrink_to_fit();
        let (entries, next_id) = &mut *self.0.lock();
        let same = entries.iter().position(|it| it.refusal == refusal && now_ms <= it.updated_ms + SHARED_WITHIN_MS);
        let entry = same.and_then(|at| entries.remove(at)).unwrap_or_else(|| {
            *next_id += 1;
            Entry { refusal, id: *next_id - 1, count: 0, client, created_ms: now_ms, updated_ms: now_ms }
        });
        entries.push_front(Entry { count: entry.count + 1, updated_ms: now_ms, ..entry });
        entries.truncate(LENGTH_MAX);
    }

    pub fn clear(&self) {
        self.0.lock().0.clear();
    }

    /// The reply to `ACL LOG`.
    pub fn newest(&self, count: usize, now_ms: u64) -> Reply {
        let fields = |it: &Entry| {
            Reply::fields([
                ("count", Reply::Int(it.count)),
                ("reason", Reply::bulk(it.refusal.reason)),
                ("context", Reply::bulk(it.refusal.context)),
                ("object", Reply::bulk(&it.refusal.object)),
                ("username", Reply::bulk(&it.refusal.user)),
                ("age-seconds", Reply::Double(now_ms.saturating_sub(it.updated_ms) as f64 / 1000.0)),
                ("client-info", Reply::bulk(&it.client)),
                ("entry-id", Reply::Int(it.id)),
                ("timestamp-created", Reply::Int(it.created_ms as i64)),
                ("timestamp-last-updated", Reply::Int(it.updated_ms as i64)),
            ])
        };
        Reply::Array(self.0.lock().0.iter().take(count).map(fields).collect())
    }
}

const LENGTH_MAX: usize = 128;
const OBJECT_BYTES_MAX: usize = 1024;
const SHARED_WITHIN_MS: u64 = 60_000;
