//! The conflict ledger for operators, and restoring a write that lost.

use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use lc_api::conflicts::{Conflict, Conflicts, RestoredConflict, Side};
use lc_api::values::ByteString;
use lc_db::{Caller, Error, Operation};
use lc_member::ledger::{Cursor, Filter, KeptValue, LossId, LossRecord, NotACursor};

use super::{Refusal, RefusalKind};
use crate::{ClientInfo, Node, OPERATOR};

impl Node {
    /// Losing writes, oldest first, after a cursor.
    pub async fn conflicts(
        &self,
        table: Option<&str>,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Conflicts, Refusal> {
        let after = after.map(|after| self.cursor(after)).transpose()?;
        let filter = Filter { table, after, limit };
        let (page, wait) = self.read_records(|member| (member.conflicts(&filter), member.appended()));
        let page = page.map_err(Refusal::unavailable)?;
        // Wait until the losses are durable: after a crash, others could get their ids.
        self.wakeup.urgent();
        self.durable(wait).await.map_err(Refusal::unavailable)?;
        let conflicts = page.losses.iter().map(|loss| self.shown_loss(loss)).collect();
        let next = page.more.then(|| page.next.to_string());
        Ok(Conflicts { conflicts, next })
    }

    /// A cursor, or the id of a loss that is listed.
    fn cursor(&self, after: &str) -> Result<Cursor, Refusal> {
        let Ok(id) = after.parse::<LossId>() else {
            return after.parse().map_err(|error: NotACursor| Refusal::invalid(error.to_string()));
        };
        let record = self.read_records(|member| member.conflict(id)).map_err(Refusal::unavailable)?;
        record.map(|record| record.cursor).ok_or_else(|| {
            Refusal::not_found(format!("conflict {id} is not in this node's ledger; list from the beginning"))
        })
    }

    /// Writes a lost value again. If the future is dropped, the value may still be written.
    pub async fn restore_conflict(self: &Arc<Node>, id: &str) -> Result<RestoredConflict, Refusal> {
        let id: LossId =
            id.parse().map_err(|error: lc_member::ledger::NotALossId| Refusal::invalid(error.to_string()))?;
        let record = self.read_records(|member| member.conflict(id)).map_err(Refusal::unavailable)?;
        let record = record.ok_or_else(|| {
            Refusal::not_found(format!(
                "conflict {id} is not in this node's ledger; it may have been evicted by the age or size limit"
            ))
        })?;
        let mut connection = self.connect(ClientInfo { address: "operator".to_owned(), ..ClientInfo::default() });
        let (mut caller, keys) = (Caller::system(OPERATOR), [&record.key[..]]);
        let restored = connection.perform(&mut caller, |caller, it| {
            let operation = Operation { name: "conflicts restore", keys: &keys };
            // The first check's error names the primary.
            match it.check_primary(&keys).and_then(|()| caller.write(it, operation, |txn| record.restore(txn))) {
                Err(Error::Later) => Err(Error::Later),
                executed => Ok(executed),
            }
        });
        restored
            .await
            .map_err(|error| Refusal::new(RefusalKind::Unknown, error.to_string()))?
            .map_err(Refusal::invalid)?;
        Ok(RestoredConflict { id: id.to_string(), key: text_or_base64(&record.key), field: field(&record) })
    }

    fn shown_loss(&self, loss: &LossRecord) -> Conflict {
        Conflict {
            id: loss.id.to_string(),
            cursor: loss.cursor.to_string(),
            table: loss.table.clone(),
            key: text_or_base64(&loss.key),
            kind: loss.kind.name().to_owned(),
            field: field(loss),
            rule: loss.rule.clone(),
            clock_gap_ms: loss.clock_gap_ms,
            noted_ms: loss.noted_hlc.ms(),
            winner: self.side(&loss.winner),
            loser: self.side(&loss.loser),
        }
    }

    fn side(&self, kept: &KeptValue) -> Side {
        Side {
            dot: format!("{}-{}", kept.dot.replica.0, kept.dot.seq),
            region: self.region_of(kept.dot.replica.node().0),
            replica: kept.dot.replica.to_string(),
            at_ms: kept.hlc.ms(),
            value: text_or_base64(&kept.shown),
            value_bytes: kept.value_bytes,
            whole: kept.value.is_some(),
        }
    }
}

fn field(loss: &LossRecord) -> Option<ByteString> {
    match loss.kind {
        lc_crdt::Kind::String => None,
        lc_crdt::Kind::Json => Some(ByteString::Text(lc_db::json::path_of(&loss.field))),
        _ => Some(text_or_base64(&loss.field)),
    }
}

pub(crate) fn text_or_base64(bytes: impl AsRef<[u8]>) -> ByteString {
    match std::str::from_utf8(bytes.as_ref()) {
        Ok(text) => ByteString::Text(text.to_owned()),
        Err(_) => ByteString::Bytes { base64: BASE64_STANDARD.encode(bytes.as_ref()) },
    }
}
