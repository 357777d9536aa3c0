//! The conflict ledger for operators, and restoring a write that lost.

use std::sync::Arc;

use base64::prelude::{BASE64_STANDARD, Engine};
use lc_api::conflicts::{Conflict, Conflicts, CurrentValue, RestoredConflict, Side};
use lc_api::values::ByteString;
use lc_crdt::{Digest, Kind};
use lc_db::{Caller, Error, Operation, Txn, View};
use lc_member::ledger::{Cursor, Filter, KeptValue, LossId, LossRecord, PREVIEW_BYTES_MAX};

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
        // The id of a loss that is listed also serves as a cursor.
        let cursor = |after: &str| match after.parse::<LossId>() {
            Ok(_) => self.loss(after).map(|loss| loss.cursor),
            Err(_) => after.parse::<Cursor>().map_err(Refusal::invalid),
        };
        let after = after.map(cursor).transpose()?;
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

    fn loss(&self, id: &str) -> Result<LossRecord, Refusal> {
        let id = id.parse::<LossId>().map_err(Refusal::invalid)?;
        let record = self.read_records(|member| member.conflict(id)).map_err(Refusal::unavailable)?;
        record.ok_or_else(|| {
            Refusal::not_found(format!(
                "conflict {id} is not in this node's ledger; it may have been evicted by the age or size limit, so \
                 list from the beginning"
            ))
        })
    }

    /// The value that a restore would replace. Safe to cancel.
    pub async fn current_of_conflict(self: &Arc<Node>, id: &str) -> Result<CurrentValue, Refusal> {
        let record = self.loss(id)?;
        let mut connection = self.connect(ClientInfo { address: "operator".to_owned(), ..ClientInfo::default() });
        let (mut caller, keys) = (Caller::system(OPERATOR), [&record.key[..]]);
        let current = connection.perform(&mut caller, |caller, it| {
            caller.read(it, Operation { name: "conflicts show", keys: &keys }, |view| current_value(view, &record))
        });
        current.await.map_err(Refusal::unavailable)
    }

    /// Writes a lost value again: with `over`, only if that is the current value's context. If the future is dropped,
    /// the value may still be written.
    pub async fn restore_conflict(self: &Arc<Node>, id: &str, over: Option<&str>) -> Result<RestoredConflict, Refusal> {
        let record = self.loss(id)?;
        let mut connection = self.connect(ClientInfo { address: "operator".to_owned(), ..ClientInfo::default() });
        let (mut caller, keys) = (Caller::system(OPERATOR), [&record.key[..]]);
        let restored = connection.perform(&mut caller, |caller, it| {
            let operation = Operation { name: "conflicts restore", keys: &keys };
            let restore = |txn: &mut Txn<'_>| -> Result<bool, Error> {
                if let Some(over) = over
                    && current_value(&txn.view(), &record)?.context != over
                {
                    return Ok(false);
                }
                record.restore(txn).map(|_| true)
            };
            // The first check's error names the primary.
            match it.check_primary(&keys).and_then(|()| caller.write(it, operation, restore)) {
                Err(Error::Later) => Err(Error::Later),
                executed => Ok(executed),
            }
        });
        let executed = restored.await.map_err(|error| Refusal::new(RefusalKind::Unknown, error.to_string()))?;
        if !executed.map_err(Refusal::invalid)? {
            let text = "the key has changed since it was read, so nothing was restored; look at its current value";
            return Err(Refusal::new(RefusalKind::Conflict, text));
        }
        Ok(RestoredConflict { id: record.id.to_string(), key: text_or_base64(&record.key), field: field(&record) })
    }

    fn shown_loss(&self, loss: &LossRecord) -> Conflict {
        let side = |kept: &KeptValue| Side {
            dot: format!("{}-{}", kept.dot.replica.0, kept.dot.seq),
            region: self.region_of(kept.dot.replica.node().0),
            replica: kept.dot.replica.to_string(),
            at_ms: kept.hlc.ms(),
            value: text_or_base64(&kept.shown),
            value_bytes: kept.value_bytes,
            whole: kept.value.is_some(),
        };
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
            winner: side(&loss.winner),
            loser: side(&loss.loser),
        }
    }
}

fn current_value(view: &View<'_>, loss: &LossRecord) -> Result<CurrentValue, Error> {
    let (key, kind) = (&loss.key[..], view.kind(&loss.key)?);
    let is_same_kind = kind == Some(loss.kind);
    let value = match loss.kind {
        _ if !is_same_kind => None,
        Kind::String => view.string(key)?,
        Kind::Json => view.json_text(key)?,
        kind if view.element(key, kind, &loss.field)?.is_some() => view.element_text(key, kind, &loss.field)?,
        _ => None,
    };
    // A write to another field does not count as a change, but any write to a record of another type does.
    let mut context = Digest(if is_same_kind { 0 } else { view.key_state(key)? });
    context.replace(key, None, value.as_deref());
    Ok(CurrentValue {
        kind: kind.map(|kind| kind.name().to_owned()),
        whole: value.as_ref().is_none_or(|value| value.len() <= PREVIEW_BYTES_MAX),
        value: value.map(|value| text_or_base64(&value[..value.len().min(PREVIEW_BYTES_MAX)])),
        context: format!("{:032x}", context.0),
    })
}

fn field(loss: &LossRecord) -> Option<ByteString> {
    match loss.kind {
        Kind::String => None,
        Kind::Json => Some(ByteString::Text(lc_db::json::path_of(&loss.field))),
        _ => Some(text_or_base64(&loss.field)),
    }
}

pub(crate) fn text_or_base64(bytes: impl AsRef<[u8]>) -> ByteString {
    match std::str::from_utf8(bytes.as_ref()) {
        Ok(text) => ByteString::Text(text.to_owned()),
        Err(_) => ByteString::Bytes { base64: BASE64_STANDARD.encode(bytes.as_ref()) },
    }
}
