//! Replies to pipelined requests that have written nothing, and so have no entry that could carry them to the next primary.
//!
//! In the pipeline `GET n`, `INCR n`, a failover may keep the increment while both replies are lost. The sender retries both,
//! and a second execution of the read would see the increment. So the entry of a write also stores the replies to the
//! requests between it and the pipeline's previous write. A failover keeps or discards them together.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

/// The replies of one sender, by request id, until it has confirmed them. A clone shares them.
#[derive(Clone, Default)]
pub(super) struct UnstoredReplies(Arc<BTreeMap<u64, Unstored>>);

#[derive(Clone)]
struct Unstored {
    /// The previous request of its pipeline.
    after: Option<u64>,
    mark: Bytes,
    reply: Bytes,
}

impl UnstoredReplies {
    /// Adds an encoded reply, and the key under which it is to be stored.
    pub(super) fn insert(&mut self, id: u64, after: Option<u64>, mark: Bytes, reply: Bytes) {
        // Ids grow along a pipeline. A peer that broke this rule could otherwise make `before` loop.
        let after = after.filter(|after| *after < id);
        Arc::make_mut(&mut self.0).insert(id, Unstored { after, mark, reply });
    }

    pub(super) fn forget_below(&mut self, id: u64) {
        if self.0.first_key_value().is_some_and(|(first, _)| *first < id) {
            let replies = Arc::make_mut(&mut self.0);
            *replies = replies.split_off(&id);
        }
    }

    /// The keys and replies that the write behind the request `after` must store. Replies beyond the limit are empty, which
    /// fails their retries.
    pub(super) fn before(&self, after: Option<u64>) -> impl Iterator<Item = (Bytes, Bytes)> {
        let find = |id: Option<u64>| self.0.get(&id?);
        let mut free_bytes = STORED_BYTES_MAX;
        std::iter::successors(find(after), move |unstored| find(unstored.after)).map(move |unstored| {
            let left = free_bytes.checked_sub(unstored.reply.len());
            free_bytes = left.unwrap_or(free_bytes);
            (unstored.mark.clone(), left.map(|_| unstored.reply.clone()).unwrap_or_default())
        })
    }
}

/// For one entry. Every node caches these replies, and larger ones would evict those of other writes.
const STORED_BYTES_MAX: usize = 256 << 10;

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::{STORED_BYTES_MAX, UnstoredReplies};

    fn stored(replies: &UnstoredReplies, after: u64) -> Vec<(u8, usize)> {
        replies.before(Some(after)).map(|(mark, reply)| (mark[0], reply.len())).collect()
    }

    #[test]
    fn a_write_stores_the_unconfirmed_replies_since_the_previous_write_of_its_pipeline() {
        let mut replies = UnstoredReplies::default();
        // Request 2 has written, and request 4 is of another connection.
        for (id, after, bytes) in [(1, None, 1), (3, Some(2), 2), (4, None, 3), (5, Some(3), STORED_BYTES_MAX)] {
            replies.insert(id, after, Bytes::from(vec![id as u8]), Bytes::from(vec![0; bytes]));
        }
        assert_eq!(stored(&replies, 5), [(5, STORED_BYTES_MAX), (3, 0)]);
        assert_eq!(stored(&replies, 3), [(3, 2)]);
        assert_eq!(stored(&replies, 2), []);
        replies.forget_below(4);
        assert_eq!(stored(&replies, 5), [(5, STORED_BYTES_MAX)]);
    }
}
