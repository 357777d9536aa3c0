//! Values whose stamp lies in the future, and writing them again with a current stamp.

use bytes::Bytes;
use lc_api::stamps::{RewrittenStamps, Stamp, Stamps};
use lc_core::Hlc;
use lc_crdt::Kind;
use lc_db::{Caller, Operation, Reply};
use lc_journal::Position;
use lc_member::AheadStamp;

use super::Refusal;
use super::conflicts::text_or_base64;
use crate::{Node, OPERATOR};

impl Node {
    /// Values stamped more than `ahead_ms` in the future, in row order, after `next` of the previous page. Scans the records in batches, so that clients
    /// are served in between. Dropping the future stops the scan.
    pub async fn stamps(
        &self,
        ahead_ms: u64,
        table: Option<&str>,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Stamps, Refusal> {
        if let Some(table) = table.filter(|table| !self.has_table(table) && *table != lc_policy::DEFAULT_TABLE) {
            return Err(Refusal::new(super::RefusalKind::NoSuchTable, format!("there is no table '{table}'")));
        }
        let mut from = after.map(row_of).transpose()?;
        let (now_ms, than) = self.later_than(ahead_ms);
        let mut found: Vec<Stamp> = Vec::new();
        for _ in 0..BATCHES_PER_PAGE {
            let most = limit - found.len();
            let batch =
                self.read_records(|member| member.stamps_ahead(than, table, from.as_deref(), (BATCH_ROWS, most)));
            let batch = batch.map_err(Refusal::unavailable)?;
            found.extend(batch.found.iter().map(|ahead| self.shown_stamp(ahead, now_ms)));
            from = batch.next;
            if from.is_none() || found.len() >= limit {
                break;
            }
            tokio::task::yield_now().await;
        }
        Ok(Stamps {
            stamps: found,
            next: from.map(|row| text_of(&row)),
            now_ms,
            node_ahead_ms: self.member.read().hlc().ms().saturating_sub(now_ms),
        })
    }

    /// Rewrites such values of these keys with stamps of this node's clock. If the future is dropped, some of them may still be rewritten.
    pub async fn rewrite_stamps(&self, keys: &[Bytes], ahead_ms: u64) -> Result<RewrittenStamps, Refusal> {
        let declared: Vec<&[u8]> = keys.iter().map(AsRef::as_ref).collect();
        lc_db::held_here(&self.tables(), &self.config.region, &declared)
            .map_err(|error| Refusal::new(super::RefusalKind::NotOffered, error.to_string()))?;
        let (mut rewritten, mut hidden, mut last) = (0, Vec::new(), None);
        for key in keys {
            loop {
                let than = self.later_than(ahead_ms).1;
                let found = self.read_records(|member| member.stamps_ahead_of(than, key, VALUES_PER_WRITE));
                let found = found.map_err(Refusal::unavailable)?;
                if found.is_empty() {
                    break;
                }
                let (done, end) = self.rewrite_found(key, found)?;
                (rewritten, last) = (rewritten + done, last.max(end));
                if done == 0 {
                    hidden.push(text_or_base64(key));
                    break;
                }
                tokio::task::yield_now().await;
            }
        }
        if let Some(last) = last {
            self.wakeup.urgent();
            self.durable(last).await.map_err(Refusal::unavailable)?;
        }
        let (now_ms, _) = self.later_than(0);
        let node_ahead_ms = self.member.read().hlc().ms().saturating_sub(now_ms);
        Ok(RewrittenStamps { rewritten, hidden, node_ahead_ms })
    }

    fn rewrite_found(&self, key: &[u8], found: Vec<AheadStamp>) -> Result<(u64, Option<Position>), Refusal> {
        let at: Vec<_> = found.into_iter().map(|ahead| ahead.at).collect();
        let operation = Operation { name: "timestamps rewrite", keys: &[key] };
        let rewrite = || self.member.write().rewrite_stamps(self.wall_ms(), self.seed(), &at);
        let (reply, end) =
            self.retry_write(Caller::system(OPERATOR), operation, rewrite).map_err(Refusal::unavailable)?;
        Ok((if let Reply::Int(count) = reply { count.unsigned_abs() } else { 0 }, end))
    }

    /// The current time: this node's clock, corrected by those of its peers. Takes the member's lock, so it must not be called with the member locked.
    pub fn right_ms(&self) -> u64 {
        self.member.read().right_ms(self.wall_ms())
    }

    /// The current time, and the last stamp that is not more than `ahead_ms` after it.
    fn later_than(&self, ahead_ms: u64) -> (u64, Hlc) {
        let now_ms = self.right_ms();
        (now_ms, Hlc(Hlc::from_ms(now_ms.saturating_add(ahead_ms)).0 | 0xffff))
    }

    fn shown_stamp(&self, ahead: &AheadStamp, now_ms: u64) -> Stamp {
        let AheadStamp { at, hlc, dot } = ahead;
        Stamp {
            table: self.tables().of_key(&at.key).name.clone(),
            key: text_or_base64(&at.key),
            kind: at.kind.name().to_owned(),
            field: (at.kind != Kind::String).then(|| text_or_base64(&at.field)),
            stamp: hlc.to_string(),
            at_ms: hlc.ms(),
            ahead_ms: hlc.ms().saturating_sub(now_ms),
            dot: format!("{}-{}", dot.replica.0, dot.seq),
            replica: dot.replica.to_string(),
            region: self.region_of(dot.replica.node().0),
        }
    }
}

/// A row's key as a cursor, in hexadecimal.
fn text_of(row: &[u8]) -> String {
    row.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn row_of(cursor: &str) -> Result<Vec<u8>, Refusal> {
    let wrong = || Refusal::invalid("after: invalid cursor; pass `next` of the previous page");
    let digits: Vec<u8> = cursor
        .chars()
        .map(|digit| digit.to_digit(16).and_then(|digit| u8::try_from(digit).ok()))
        .collect::<Option<_>>()
        .ok_or_else(wrong)?;
    if digits.is_empty() || digits.len() % 2 == 1 {
        return Err(wrong());
    }
    Ok(digits.as_chunks::<2>().0.iter().map(|pair| pair[0] << 4 | pair[1]).collect())
}

/// Rows scanned under one hold of the member's lock.
const BATCH_ROWS: usize = 1000;
/// A page scans 100,000 rows at most, which takes far less than the HTTP timeout.
const BATCHES_PER_PAGE: usize = 100;
const VALUES_PER_WRITE: usize = 256;

#[cfg(test)]
mod tests {
    use super::{row_of, text_of};

    #[test]
    fn a_cursor_is_a_row_and_nothing_else_is_one() {
        for row in [b"h".as_slice(), &[0, 255, 16], b"eabc"] {
            assert_eq!(row_of(&text_of(row)).as_deref(), Ok(row));
        }
        for wrong in ["", "6", "6g", "é0", "-1"] {
            assert!(row_of(wrong).is_err(), "{wrong}");
        }
    }
}
