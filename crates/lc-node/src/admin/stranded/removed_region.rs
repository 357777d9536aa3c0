//! Writes that only this region has. They matter when it was removed, or has lost its links for good.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use bytes::Bytes;
use lc_api::stranded_operations::{Operation, UnreplicatedOperation, UnreplicatedOperations};
use lc_api::values::ByteString;
use lc_core::{Dot, VersionVector};
use lc_crdt::{Address, Entry, Kind, Number, Op, score_of_value};
use lc_db::json::{Assembly, Change};
use lc_journal::Position;
use lc_member::changes::ErasedWrites;
use lc_policy::Tables;

use super::after_failover::readable::command;
use crate::admin::{Refusal, text_or_base64};
use crate::{Node, task};

/// The version vector that a node of another region has reported.
#[derive(Clone, Debug)]
pub(crate) struct Witness {
    pub region: String,
    pub has: VersionVector,
}

impl Node {
    /// Stranded writes from a position in the journal on, in journal order. `next` is where the next page begins, null at the end.
    pub async fn stranded(&self, after: Option<&str>) -> Result<UnreplicatedOperations, Refusal> {
        let wrong = || Refusal::invalid("after: invalid cursor; pass `next` of the previous page");
        let after = after.map(|after| after.parse().map_err(|_| wrong())).transpose()?;
        let elsewhere = self.elsewhere()?;
        let (job, from, end, is_whole) = {
            let member = self.member.read();
            let first = Position(member.journal_view().dropped_bytes);
            let from = after.map_or(first, Position).max(first);
            let job = member.prepare_backup_read(from, PIECE_BYTES).map_err(|_| wrong())?;
            (
                job,
                from,
                member.durable(),
                member.journal_after(&elsewhere.everywhere(&member.snapshot().applied)).is_some(),
            )
        };
        let read = task::spawn_blocking(move || {
            let mut writes = Vec::new();
            let next = job.run(|record| {
                writes.extend(elsewhere.stranded(record.payload));
                ControlFlow::Continue(())
            });
            next.map(|next| (writes, next))
        });
        let read = read.await.map_err(Refusal::unavailable)?;
        let (writes, next) = read.map_err(|error| Refusal::unavailable(format!("journal: {error}")))?;
        let next = (next > from && next < end).then(|| next.0.to_string());
        Ok(UnreplicatedOperations { writes, next, complete: is_whole })
    }

    fn elsewhere(&self) -> Result<Elsewhere, Refusal> {
        let known = self.known();
        let mut witnesses = self.control_plane.removal.witnesses();
        for (node, view) in self.member.read().snapshot().peers {
            if view.heard_at.is_some() {
                witnesses.push(Witness { region: self.region_of(node.0), has: view.have });
            }
        }
        let regions = known.peers.iter().map(|peer| peer.region.clone()).filter(|region| *region != self.config.region);
        let erased = ErasedWrites::of(&self.member.read()).map_err(Refusal::unavailable)?;
        Ok(Elsewhere { tables: known.tables.clone(), regions: regions.collect(), witnesses, erased })
    }
}

/// The writes that other regions have, as far as they have reported.
struct Elsewhere {
    tables: std::sync::Arc<Tables>,
    /// All other regions.
    regions: BTreeSet<String>,
    witnesses: Vec<Witness>,
    /// The journal keeps these writes until the purge. They are never shown.
    erased: ErasedWrites,
}

impl Elsewhere {
    /// The part of `applied` that other regions have, too.
    fn everywhere(&self, applied: &VersionVector) -> VersionVector {
        let most = |replica| self.witnesses.iter().map(|witness| witness.has.get(replica)).max().unwrap_or(0);
        applied.iter().map(|(replica, seq)| (replica, seq.min(most(replica)))).collect()
    }

    /// The operations of an entry that no other region is known to have.
    fn stranded(&self, entry: Bytes) -> Vec<UnreplicatedOperation> {
        // Every record was read when the journal was opened, so a record that does not decode was written by a later release.
        let Ok(entry) = Entry::decode(entry).map(Assembly::completed) else { return Vec::new() };
        let shown = |op: &Op| {
            let lacking = self.lacking(entry.dot, op.key())?;
            Some(UnreplicatedOperation {
                effect: line(op)?,
                table: op.key().map(|key| self.tables.of_key(key).name.clone()),
                command: command(op, entry.hlc),
                decided_ms: entry.hlc.ms(),
                dot: format!("{}-{}", entry.dot.replica.0, entry.dot.seq),
                elsewhere: lacking.to_owned(),
            })
        };
        let is_kept = |op: &&Op| op.key().is_none_or(|key| !self.erased.covers(key, &entry));
        entry.ops.iter().filter(is_kept).filter_map(shown).collect()
    }

    /// `None`: a region that should have the write has it. Otherwise whether it is certain that none has it.
    fn lacking(&self, dot: Dot, key: Option<&Bytes>) -> Option<&'static str> {
        let should_have = |region: &str| key.is_none_or(|key| self.tables.may_receive(region, key));
        let heard = || self.witnesses.iter().filter(|witness| should_have(&witness.region));
        if heard().any(|witness| witness.has.covers(dot)) {
            return None;
        }
        let is_heard = |region: &String| heard().any(|witness| witness.region == *region);
        let all = self.regions.iter().filter(|region| should_have(region)).all(is_heard);
        Some(if all { "no" } else { "unknown" })
    }
}

/// An operation in the format of docs/reference/recovery.md; `None`: it changes nothing here.
pub(crate) fn line(op: &Op) -> Option<Operation> {
    let of_key = |key: &Bytes, operation: &str| Operation {
        key: Some(text_or_base64(key)),
        operation: operation.to_owned(),
        ..Operation::default()
    };
    let of_kind = |key: &Bytes, kind: Kind, operation: &str| Operation {
        kind: Some(kind.name().to_owned()),
        ..of_key(key, operation)
    };
    let of_cell = |at: &Address, operation: &str| Operation {
        field: Some((at.kind != Kind::String).then(|| text_or_base64(&at.field))),
        ..of_kind(&at.key, at.kind, operation)
    };
    if let Some(change) = Change::of(op) {
        let line = of_kind(op.key()?, Kind::Json, change.action.name());
        let field = Some(Some(ByteString::Text(change.path())));
        return Some(Operation { field, value: Some(change.value.map(text_or_base64)), ..line });
    }
    if let Some(words) = lc_db::command_of_patch(op).filter(|_| !lc_db::is_bookkeeping(op)) {
        return Some(Operation {
            words: Some(words.iter().map(text_or_base64).collect()),
            ..of_key(&words[1], "command")
        });
    }
    Some(match op {
        _ if lc_db::is_bookkeeping(op) => return None,
        Op::Put { at, value, expires_ms, .. }
        | Op::PutOver { at, value, expires_ms, .. }
        | Op::Collapse { at, value, expires_ms, .. } => Operation {
            value: Some(shown_value(at.kind, value)),
            expires_ms: (at.kind == Kind::String).then_some(*expires_ms),
            ..of_cell(at, "set")
        },
        Op::Add { at, added } => {
            Operation { by: Some(number(added.after.minus(added.before))), ..of_cell(at, "increment") }
        }
        Op::Remove { at, .. } => of_cell(at, "remove"),
        Op::RemoveSpan { key, kind, .. } => of_kind(key, *kind, "remove several"),
        Op::Delete { key, .. } => of_key(key, "delete"),
        Op::Expire { key, at_ms } => Operation { expires_ms: Some(*at_ms), ..of_key(key, "expire") },
        Op::Clear { .. } => Operation { operation: "clear".to_owned(), ..Operation::default() },
        Op::Withheld { .. } | Op::Answered { .. } | Op::Anchor { .. } | Op::Note(_) => return None,
    })
}

fn shown_value(kind: Kind, value: &Bytes) -> Option<ByteString> {
    match kind {
        Kind::String | Kind::Hash | Kind::List | Kind::Stream | Kind::Group => Some(text_or_base64(value)),
        Kind::Bits | Kind::Registers | Kind::FieldExpiry | Kind::Quota | Kind::Map | Kind::Json => {
            Some(text_or_base64(value))
        }
        Kind::Set => None,
        Kind::Sorted => Some(ByteString::Text(number(Number::Float(score_of_value(value))))),
    }
}

/// A number as text: JSON parsers round integers above 2^53.
fn number(number: Number) -> String {
    match number {
        Number::Int(value) => value.to_string(),
        Number::Float(value) => value.to_string(),
        Number::Decimal(value) => value.to_string(),
    }
}

/// Bytes of journal that one page covers.
const PIECE_BYTES: usize = 1 << 20;

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use lc_core::{Dot, Hlc, ReplicaId, VersionVector};
    use lc_crdt::{Added, Address, Entry, Kind, Number, Op};
    use lc_policy::{Placement, Policy, Table, Tables};
    use serde_json::{Value, json};

    use super::{Elsewhere, Witness};

    fn vector(pairs: &[(u16, u64)]) -> VersionVector {
        pairs.iter().map(|&(replica, seq)| (ReplicaId(replica), seq)).collect()
    }

    /// This region is oslo, replica 2. The table `eu` lies in oslo and rome.
    fn elsewhere(witnesses: &[(&str, u64)]) -> Elsewhere {
        let placement = Placement::Regions(vec!["oslo".to_owned(), "rome".to_owned()]);
        let policy = Policy { placement, ..Policy::default() };
        let eu = Table { name: "eu".to_owned(), version: 2, policy, placement_version: 2, target: None };
        let witness = |&(region, seq): &(&str, u64)| Witness { region: region.to_owned(), has: vector(&[(2, seq)]) };
        Elsewhere {
            tables: Arc::new(Tables::new(2, vec![eu])),
            regions: ["lima", "rome"].map(str::to_owned).into(),
            witnesses: witnesses.iter().map(witness).collect(),
            erased: super::ErasedWrites::default(),
        }
    }

    fn entry(seq: u64, ops: Vec<Op>) -> Bytes {
        let dot = Dot::new(ReplicaId(2), seq);
        let mut bytes = Vec::new();
        Entry { dot, prev_seq: seq - 1, hlc: Hlc(5000 << 16), deps: VersionVector::new(), ops }.encode(&mut bytes);
        bytes.into()
    }

    fn put(key: &str, value: &str) -> Op {
        let at = Address::string(Bytes::copy_from_slice(key.as_bytes()));
        Op::Put { at, value: Bytes::copy_from_slice(value.as_bytes()), expires_ms: None, resets: Vec::new() }
    }

    #[test]
    fn what_a_region_that_should_have_it_has_is_not_stranded() {
        let write = |seq| entry(seq, vec![put("eu:a", "1"), put("b", "2")]);
        let of = |witnesses: &[(&str, u64)], seq| {
            let lines = elsewhere(witnesses).stranded(write(seq));
            lines
                .iter()
                .map(lc_api::to_json)
                .map(|line| (line["key"].to_string(), line["elsewhere"].to_string()))
                .collect::<Vec<_>>()
        };
        let said = |key: &str, elsewhere: &str| (format!("{key:?}"), format!("{elsewhere:?}"));
        assert_eq!(of(&[("lima", 9), ("rome", 9)], 9), []);
        // Lima has the entry without the operations on tables that it must not have.
        assert_eq!(of(&[("lima", 9), ("rome", 8)], 9), [said("eu:a", "no")]);
        assert_eq!(of(&[("lima", 8)], 9), [said("eu:a", "unknown"), said("b", "unknown")]);
        assert_eq!(of(&[("lima", 8), ("rome", 8)], 9), [said("eu:a", "no"), said("b", "no")]);
        assert_eq!(of(&[], 1), [said("eu:a", "unknown"), said("b", "unknown")]);
    }

    #[test]
    fn each_operation_is_one_line_that_says_what_it_did() {
        let member = Address { key: "board".into(), kind: Kind::Sorted, field: "ann".into() };
        let added = Added { before_seq: 0, before: Number::Int(3), after: Number::Int(5) };
        let ops = vec![
            put("a", "1"),
            Op::Add { at: Address::string("visits".into()), added },
            Op::Remove { at: member, resets: Vec::new() },
            Op::Expire { key: "a".into(), at_ms: Some(7000) },
            Op::Clear { resets: Vec::new() },
        ];
        let lines = elsewhere(&[]).stranded(entry(4, ops));
        let right = [
            json!({ "key": "a", "type": "string", "operation": "set", "field": null, "value": "1", "expires_ms": null }),
            json!({ "key": "visits", "type": "string", "operation": "increment", "field": null, "by": "2" }),
            json!({ "key": "board", "type": "zset", "operation": "remove", "field": "ann" }),
            json!({ "key": "a", "operation": "expire", "expires_ms": 7000 }),
            json!({ "operation": "clear" }),
        ];
        for (mut line, right) in lines.iter().map(lc_api::to_json).zip(right) {
            let line = line.as_object_mut().expect("an object");
            assert!(line.remove("command").is_some_and(|command| command.is_string()));
            let common = ["table", "decided_ms", "dot", "elsewhere"].map(|name| line.remove(name).expect(name));
            let table = if right["key"].is_null() { Value::Null } else { json!("default") };
            assert_eq!(common, [table, json!(5000), json!("2-4"), json!("unknown")]);
            assert_eq!(json!(line), right);
        }
    }
}
