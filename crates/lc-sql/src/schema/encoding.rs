//! The stored form of descriptors, as described in `docs/formats/sql-schema.md`.
//!
//! The two tables at the end fix the order of fields and the numbers of variants. A field in brackets is not stored,
//! and version 1 lacks those after a `+`.

use std::sync::Arc;

use lc_sql_syntax::ast::{Deferral, Event, ParameterMode, Privilege, Strategy, Timing, TriggerMode};
use lc_sql_txn::{Format, Partition, Partitions, StorageId, Transaction};
use lc_sql_types::{
    Collation, EnumLabel, Error, Result, Terms, Type, Value, Volatility, bail, decode_value, encode_value, error,
};

use super::{
    Action, Aggregate, Body, Bound, Column, ColumnDefault, Composite, Constraint, ConstraintKind, Declared, Domain,
    Edge, Enum, Expression, Extension, ForeignKey, Function, Header, Index, IndexKey, IndexPhase, KeySource, Locality,
    Materialized, Method, NamedCollation, Namespace, Object, Parameter, PartitionOf, Partitioning, Policy, Region,
    Regions, Rewrite, RowSecurity, Sequence, SourceColumn, Statistics, SuperRegion, Survival, Table, Trigger, View,
    ZoneConfig, invalid,
};

const VERSION_MAX: u8 = 3;

pub(crate) struct Output {
    bytes: Vec<u8>,
    version: u8,
    /// A field that this version lacks does not have its default value.
    is_incomplete: bool,
}

pub(crate) struct Input<'a> {
    bytes: &'a [u8],
    version: u8,
}

impl Output {
    /// Writes a field that version 2 has added.
    pub fn write_added<T: Stored + Default + PartialEq>(&mut self, field: &T) {
        self.write_since(2, field);
    }

    fn write_since<T: Stored + Default + PartialEq>(&mut self, version: u8, field: &T) {
        if self.version >= version { field.write(self) } else { self.is_incomplete |= *field != T::default() }
    }
}

impl Input<'_> {
    pub fn read_added<T: Stored + Default>(&mut self) -> Result<T> {
        self.read_since(2)
    }

    fn read_since<T: Stored + Default>(&mut self, version: u8) -> Result<T> {
        if self.version >= version { T::read(self) } else { Ok(T::default()) }
    }
}

/// Uses the lowest version that loses nothing.
pub(crate) fn encode(object: &impl Stored) -> Vec<u8> {
    let write = |version| {
        let mut out = Output { bytes: vec![version], version, is_incomplete: false };
        object.write(&mut out);
        out
    };
    (1..VERSION_MAX).map(write).find(|out| !out.is_incomplete).unwrap_or_else(|| write(VERSION_MAX)).bytes
}

/// Like [`encode`], but fails if some node of the cluster may not read the result.
pub(crate) fn encode_for(txn: &Transaction, object: &impl Stored) -> Result<Vec<u8>> {
    let bytes = encode(object);
    if bytes[0] > 1 {
        txn.require_format(if bytes[0] == 2 { Format::Level15 } else { Format::Level16 }, "this definition")?;
    }
    Ok(bytes)
}

pub(crate) fn decode<T: Stored>(bytes: &[u8]) -> Result<T> {
    let (&version, bytes) = bytes.split_first().ok_or_else(corrupt)?;
    if !(1..=VERSION_MAX).contains(&version) {
        bail!(DATA_CORRUPTED, "a descriptor has format version {version}, which this release cannot read");
    }
    let mut input = Input { bytes, version };
    let object = T::read(&mut input)?;
    if input.bytes.is_empty() { Ok(object) } else { Err(corrupt()) }
}

pub(crate) fn corrupt() -> Error {
    error!(DATA_CORRUPTED, "a descriptor of the schema is corrupt")
}

pub(crate) trait Stored: Sized {
    fn write(&self, out: &mut Output);
    fn read(input: &mut Input) -> Result<Self>;
}

macro_rules! integers {
    ($($ty:ty),+) => {$(
        impl Stored for $ty {
            fn write(&self, out: &mut Output) {
                out.bytes.extend(self.to_be_bytes());
            }

            fn read(input: &mut Input) -> Result<Self> {
                let (bytes, rest) = input.bytes.split_first_chunk().ok_or_else(corrupt)?;
                input.bytes = rest;
                Ok(Self::from_be_bytes(*bytes))
            }
        }
    )+};
}
integers!(u8, u16, u32, u64, i32, i64);

impl Stored for bool {
    fn write(&self, out: &mut Output) {
        u8::from(*self).write(out);
    }

    fn read(input: &mut Input) -> Result<Self> {
        Ok(u8::read(input)? != 0)
    }
}

fn write_list<T: Stored>(items: &[T], out: &mut Output) {
    (items.len() as u32).write(out);
    items.iter().for_each(|item| item.write(out));
}

impl<T: Stored> Stored for Vec<T> {
    fn write(&self, out: &mut Output) {
        write_list(self, out);
    }

    fn read(input: &mut Input) -> Result<Self> {
        (0..u32::read(input)?).map(|_| T::read(input)).collect()
    }
}

impl<T: Stored> Stored for Arc<[T]> {
    fn write(&self, out: &mut Output) {
        write_list(self, out);
    }

    fn read(input: &mut Input) -> Result<Self> {
        Vec::read(input).map(Arc::from)
    }
}

impl Stored for String {
    fn write(&self, out: &mut Output) {
        write_list(self.as_bytes(), out);
    }

    fn read(input: &mut Input) -> Result<Self> {
        String::from_utf8(Vec::read(input)?).map_err(|_| corrupt())
    }
}

impl<T: Stored> Stored for Option<T> {
    fn write(&self, out: &mut Output) {
        self.is_some().write(out);
        self.iter().for_each(|content| content.write(out));
    }

    fn read(input: &mut Input) -> Result<Self> {
        bool::read(input)?.then(|| T::read(input)).transpose()
    }
}

impl<T: Stored> Stored for Arc<T> {
    fn write(&self, out: &mut Output) {
        T::write(self, out);
    }

    fn read(input: &mut Input) -> Result<Self> {
        T::read(input).map(Arc::new)
    }
}

impl<T: Stored> Stored for Box<T> {
    fn write(&self, out: &mut Output) {
        T::write(self, out);
    }

    fn read(input: &mut Input) -> Result<Self> {
        T::read(input).map(Box::new)
    }
}

impl<A: Stored, B: Stored> Stored for (A, B) {
    fn write(&self, out: &mut Output) {
        self.0.write(out);
        self.1.write(out);
    }

    fn read(input: &mut Input) -> Result<Self> {
        Ok((A::read(input)?, B::read(input)?))
    }
}

impl Stored for Value {
    fn write(&self, out: &mut Output) {
        out.is_incomplete |= self.as_array().is_ok_and(|array| !array.inner.is_empty());
        encode_value(self, &mut out.bytes);
    }

    fn read(input: &mut Input) -> Result<Self> {
        decode_value(&mut input.bytes)
    }
}

impl Stored for Type {
    fn write(&self, out: &mut Output) {
        out.is_incomplete |= self.is_recent();
        (self.code(), self.is_array()).write(out);
    }

    fn read(input: &mut Input) -> Result<Self> {
        Type::from_code(u32::read(input)?, bool::read(input)?).ok_or_else(corrupt)
    }
}

impl Stored for Collation {
    fn write(&self, out: &mut Output) {
        self.to_stored().write(out);
    }

    fn read(input: &mut Input) -> Result<Self> {
        Collation::from_stored(&String::read(input)?).ok_or_else(corrupt)
    }
}

impl Stored for Partition {
    fn write(&self, out: &mut Output) {
        self.0.write(out);
    }

    fn read(input: &mut Input) -> Result<Self> {
        Some(u8::read(input)?).filter(|number| *number < Partition::COUNT).map(Partition).ok_or_else(corrupt)
    }
}

impl Stored for Index {
    fn write(&self, out: &mut Output) {
        self.oid.write(out);
        self.name.write(out);
        self.storage.write(out);
        self.keys.write(out);
        self.include.write(out);
        invalid::stored_predicate(self).write(out);
        let is_hash = self.method == Method::Hash;
        [self.unique, self.nulls_not_distinct, self.deferrable, is_hash].iter().for_each(|flag| flag.write(out));
        self.options.write(out);
        self.comment.write(out);
        out.write_added(&self.versions);
        out.write_added(&self.phase);
        out.write_added(&Some(self.method).filter(|it| !is_hash && *it != Method::BTree));
        out.write_added(&self.exclusion);
    }

    fn read(input: &mut Input) -> Result<Self> {
        let index = Index {
            oid: Stored::read(input)?,
            name: Stored::read(input)?,
            storage: Stored::read(input)?,
            keys: Stored::read(input)?,
            include: Stored::read(input)?,
            predicate: Stored::read(input)?,
            unique: Stored::read(input)?,
            nulls_not_distinct: Stored::read(input)?,
            deferrable: Stored::read(input)?,
            method: if bool::read(input)? { Method::Hash } else { Method::BTree },
            options: Stored::read(input)?,
            comment: Stored::read(input)?,
            versions: input.read_added()?,
            phase: input.read_added()?,
            is_invalid: false,
            exclusion: Vec::new(),
        };
        let method = input.read_added::<Option<Method>>()?.unwrap_or(index.method);
        Ok(invalid::recognize(Index { method, exclusion: input.read_added()?, ..index }))
    }
}

impl Stored for Partitioning {
    fn write(&self, out: &mut Output) {
        self.strategy.write(out);
        self.keys.write(out);
        out.write_since(3, &self.has_postgresql_hashes);
    }

    fn read(input: &mut Input) -> Result<Self> {
        Ok(Partitioning {
            strategy: Stored::read(input)?,
            keys: Stored::read(input)?,
            has_postgresql_hashes: input.read_since(3)?,
        })
    }
}

macro_rules! records {
    ($($name:ident { $($field:tt)+ } $(+ { $($added:ident)+ })? $([$unstored:ident])?)+) => {$(
        impl Stored for $name {
            fn write(&self, out: &mut $crate::schema::encoding::Output) {
                $(self.$field.write(out);)+
                $($(out.write_added(&self.$added);)+)?
            }

            fn read(input: &mut $crate::schema::encoding::Input) -> Result<Self> {
                Ok(Self {
                    $($field: Stored::read(input)?,)+
                    $($($added: input.read_added()?,)+)?
                    $($unstored: Default::default())?
                })
            }
        }
    )+};
}

macro_rules! variants {
    ($($name:ident { $($tag:literal $variant:ident $(($content:ident))? $({ $($field:ident)+ })?),+ })+) => {$(
        impl Stored for $name {
            fn write(&self, out: &mut $crate::schema::encoding::Output) {
                match self {
                    $(Self::$variant $(($content))? $({ $($field),+ })? => {
                        u8::write(&$tag, out);
                        $($content.write(out);)?
                        $($($field.write(out);)+)?
                    })+
                }
            }

            fn read(input: &mut $crate::schema::encoding::Input) -> Result<Self> {
                match u8::read(input)? {
                    $($tag => {
                        $(let $content = Stored::read(input)?;)?
                        Ok(Self::$variant $(($content))? $({ $($field: Stored::read(input)?),+ })?)
                    })+
                    _ => Err(corrupt()),
                }
            }
        }
    )+};
}

pub(crate) use {records, variants};

records! {
    StorageId { 0 }
    Partitions { 0 }
    Header { oid namespace name owner grant_id comment } + { owner_key created_ms }
    Namespace { header temporary }
    Table { header storage columns last_column indexes constraints options locality partitions } + {
        rewrites triggers skips_foreign_keys security materialized partitioning partition_of
    }
    PartitionOf { parent bound inherited }
    NamedCollation { header locale rules }
    Materialized { view is_populated }
    Rewrite { from before after changes }
    Column { id name ty typmod not_null default missing hidden comment } + { collation domain }
    Expression { sql columns objects }
    IndexKey { source ty descending nulls_first class } + { collation names_collation order terms }
    Constraint { oid name kind deferrable initially_deferred validated comment }
    ForeignKey { columns parent parent_columns parent_index match_full on_update on_delete }
    View { header columns query sources } + { options triggers }
    Composite { header columns }
    Domain { header value checks }
    Declared { ty typmod domain }
    Extension { header }
    Statistics { header table }
    Function {
        header is_procedure parameters result returns_set body volatility has_immutable_body is_strict is_definer
        is_public settings hints
    } [parsed]
    Parameter { name mode ty default }
    Aggregate { transition is_transition_strict finish state initial }
    Trigger {
        oid name timing events columns for_each_row condition function arguments old_table new_table deferral mode comment
    }
    RowSecurity { is_enabled is_forced policies }
    Policy { oid name is_restrictive command roles using check comment }
    SourceColumn { relation id name used }
    Sequence { header storage ty start increment min max cache cycle owned_by }
    Enum { header labels label_oids }
    EnumLabel { rank label }
    Regions { header enum_type primary survival regions super_regions zones } + { losses unchecked } [enforced]
    Region { name partition }
    SuperRegion { name regions }
    ZoneConfig { home regions }
}

variants! {
    Method { 0 BTree, 1 Hash, 2 Gin, 3 Gist, 4 SpGist, 5 Brin }
    Terms { 0 None, 1 Whole, 2 Elements, 3 JsonPaths, 4 JsonPathsAndKeys, 5 Lexemes, 6 Trigrams, 7 Path }
    Strategy { 0 Range, 1 List, 2 Hash }
    Bound { 0 Default, 1 List(it), 2 Range { from to }, 3 Hash { modulus remainder } }
    Edge { 0 Min, 1 At(it), 2 Max }
    IndexPhase { 0 Ready, 1 DeleteOnly, 2 WriteOnly }
    Object {
        1 Namespace(it), 2 Table(it), 3 View(it), 4 Sequence(it), 5 Enum(it), 6 Regions(it), 7 Composite(it),
        8 Domain(it), 9 Function(it), 10 Extension(it), 11 Statistics(it), 12 Collation(it)
    }
    Body { 1 Sql(it), 2 Plpgsql(it), 3 Query(it), 4 Aggregate(it) }
    ParameterMode { 0 In, 1 Out, 2 InOut, 3 Variadic, 4 Table }
    Volatility { 0 Immutable, 1 Stable, 2 Volatile }
    Timing { 0 Before, 1 After, 2 InsteadOf }
    Event { 0 Insert, 1 Delete, 2 Update, 3 Truncate }
    Deferral { 0 NotDeferrable, 1 InitiallyImmediate, 2 InitiallyDeferred }
    TriggerMode { 0 Origin, 1 Replica, 2 Always, 3 Disabled }
    Privilege {
        0 Select, 1 Insert, 2 Update, 3 Delete, 4 Truncate, 5 References, 6 Trigger, 7 Usage, 8 Create, 9 Connect,
        10 Temporary, 11 Execute
    }
    Locality { 0 Primary, 1 Global, 2 Region(it), 3 ByRow(it), 4 Zone(it) }
    Survival { 1 Zone, 2 Region }
    ColumnDefault { 0 Null, 1 Expression(it), 2 Identity { sequence always }, 3 Generated(it) }
    KeySource { 1 Column(it), 2 Expression(it) }
    ConstraintKind { 1 Check(it), 2 PrimaryKey { index }, 3 Unique { index }, 4 ForeignKey(it), 5 Exclusion { index } }
    Action { 0 Check, 1 Restrict, 2 Cascade, 3 SetNull, 4 SetDefault }
}
