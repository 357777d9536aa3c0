//! The clauses of partitioned tables.

use lc_sql_types::{Result, error};

use super::Parser;
use crate::ast::{AlterAction, BoundValues, IndexElement, ObjectKind, PartitionBound, Strategy};
use crate::syntax_error;

impl Parser<'_> {
    /// An optional `PARTITION BY`.
    pub(super) fn partition_by(&mut self) -> Result<Option<(Strategy, Vec<IndexElement>)>> {
        self.after("partition by", |p| {
            let strategy = match &*p.identifier()? {
                "range" => Strategy::Range,
                "list" => Strategy::List,
                "hash" => Strategy::Hash,
                other => return Err(error!(INVALID_PARAMETER_VALUE, "unrecognized partitioning strategy \"{other}\"")),
            };
            let (pos, keys) = (p.pos(), p.tuple(Self::index_element)?);
            if keys.iter().any(|key| key.descending || key.nulls_first) {
                return Err(syntax_error("a partition key cannot have a sort order", pos));
            }
            Ok((strategy, keys))
        })
    }

    pub(super) fn partition_bound(&mut self) -> Result<PartitionBound> {
        let pos = self.pos();
        if self.eat("default") {
            return Ok(PartitionBound { pos, values: BoundValues::Default });
        }
        Ok(PartitionBound { pos: self.expect("for values")?.pos(), values: self.bound_values()? })
    }

    fn bound_values(&mut self) -> Result<BoundValues> {
        if self.eat("in") {
            return self.tuple(Self::expr).map(BoundValues::List);
        } else if self.eat("from") {
            return Ok(BoundValues::Range { from: self.tuple(Self::expr)?, to: self.expect("to")?.tuple(Self::expr)? });
        }
        let pos = self.expect("with")?.pos();
        match self.tuple(|p| Ok((p.one_of(&[("modulus", true), ("remainder", false)])?, p.signed()?)))?[..] {
            [(true, modulus), (false, remainder)] | [(false, remainder), (true, modulus)] => {
                Ok(BoundValues::Hash { modulus: modulus.into(), remainder: remainder.into() })
            }
            _ => Err(syntax_error("a hash partition needs one modulus and one remainder", pos)),
        }
    }

    /// `ATTACH PARTITION` or `DETACH PARTITION`, if that follows.
    pub(super) fn partition_action(&mut self, kind: ObjectKind) -> Result<Option<AlterAction>> {
        if matches!(kind, ObjectKind::Table | ObjectKind::Index) && self.eat("attach partition") {
            let name = self.table_name()?;
            let bound = (kind == ObjectKind::Table).then(|| self.partition_bound()).transpose()?;
            return Ok(Some(AlterAction::AttachPartition(name, bound)));
        } else if kind != ObjectKind::Table || !self.eat("detach partition") {
            return Ok(None);
        }
        let name = self.table_name()?;
        let hint = "Leave out the word. A plain DETACH locks the table until its transaction ends.";
        self.refuse("DETACH PARTITION ...", &["concurrently", "finalize"]).map_err(|error| error.with_hint(hint))?;
        Ok(Some(AlterAction::DetachPartition(name)))
    }
}
