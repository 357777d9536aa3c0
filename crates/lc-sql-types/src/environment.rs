//! What casts and functions need from the session and the schema.

use std::sync::Arc;

use crate::{Encoding, Fields, Result, Type, Zone};

/// The settings, clock, randomness and names of a running statement.
pub trait Environment {
    /// The setting `TimeZone`.
    fn time_zone(&self) -> Zone;
    /// The settings that affect text forms.
    fn style(&self) -> Style;
    /// Another setting, if it has a value.
    fn setting(&self, _name: &str) -> Option<&str> {
        None
    }

    /// Whether the database has created an extension.
    fn has_extension(&self, _name: &str) -> bool {
        true
    }

    /// Whether `hashtext` has its results from before format level 16, instead of PostgreSQL's.
    fn has_md5_hashes(&self) -> Result<bool> {
        Ok(false)
    }

    /// A time in microseconds since 1970.
    fn unix_micros(&self, moment: Moment) -> i64;
    /// 64 random bits. They must be unpredictable, because UUIDs are made of them.
    fn random(&self) -> u64;
    /// The bits for `random()`, which are repeatable after `setseed`.
    fn seeded_random(&self) -> u64 {
        self.random()
    }
    /// Fails if the statement was cancelled or has timed out. Long loops call it.
    fn check_interrupt(&self) -> Result<()>;
    /// The labels of an enum, ordered by rank.
    fn enum_labels(&self, oid: u32) -> Result<Arc<[EnumLabel]>>;
    /// The fields of a composite type.
    fn fields(&self, ty: Type) -> Result<Fields> {
        bail!(UNDEFINED_OBJECT, "type with OID {} does not exist", ty.oid())
    }

    /// The input of the `reg*` type `ty`. `name` is as typed: it can be quoted and qualified, but is not a number.
    fn object_oid(&self, ty: Type, name: &str) -> Result<u32>;
    /// The output of the `reg*` type `ty`, quoted and qualified as needed. Not called for built-in types.
    fn object_name(&self, ty: Type, oid: u32) -> Result<Option<String>>;
}

/// The times that a statement can ask for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// The start of the transaction.
    Transaction,
    /// The start of the statement.
    Statement,
    /// The present.
    Clock,
}

/// The settings that affect text forms. Dates are always written in the ISO style.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Style {
    /// `extra_float_digits`.
    pub extra_float_digits: i32,
    /// `DateStyle` contains `DMY`.
    pub day_first: bool,
    /// `DateStyle` contains `YMD`.
    pub year_first: bool,
    /// `IntervalStyle` is `iso_8601` instead of `postgres`.
    pub iso_intervals: bool,
    /// `bytea_output` is `escape` instead of `hex`.
    pub escape_bytea: bool,
    /// `client_encoding`, which also applies to the strings in binary forms.
    pub encoding: Encoding,
}

impl Default for Style {
    fn default() -> Style {
        Style {
            extra_float_digits: 1,
            day_first: false,
            year_first: false,
            iso_intervals: false,
            escape_bytea: false,
            encoding: Encoding::UTF8,
        }
    }
}

/// One value of an enum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EnumLabel {
    /// What rows and indexes store. It never changes, so labels are added and renamed without a rewrite.
    pub rank: i64,
    /// The text form.
    pub label: String,
}

impl EnumLabel {
    /// The distance between appended labels. It can be halved 44 times, and allows half a million labels.
    pub const RANK_STEP: i64 = 1 << 44;

    /// The rank of a new label, given those of its neighbours.
    pub fn rank_between(previous: Option<i64>, next: Option<i64>) -> Result<i64> {
        let rank = match (previous, next) {
            (Some(previous), Some(next)) => (previous.abs_diff(next) > 1).then(|| previous.midpoint(next)),
            (None, Some(next)) => next.checked_sub(Self::RANK_STEP),
            (previous, None) => previous.unwrap_or(0).checked_add(Self::RANK_STEP),
        };
        rank.ok_or_else(|| error!(PROGRAM_LIMIT_EXCEEDED, "too many enum labels were added at this position"))
    }
}
