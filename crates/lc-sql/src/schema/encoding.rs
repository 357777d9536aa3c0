//! The stored form of descriptors, as described in `docs/formats/sql-schema.md`.
//!
//! The two tables at the end fix the order of fields and the numbers of variants. A field in brackets is not stored.

use std::sync::Arc;

use lc_sql_txn::{Partition, Partitions, StorageId};
use lc_sql_types::{EnumLabel, Error, FIRST_USER_OID, Result, Type, Value, bail, decode_value, encode_value, error};

use super::{
    Action, Column, ColumnDefault, Constraint, ConstraintKind, Enum, Expression, ForeignKey, Header, Index, IndexKey,
    KeySource, Locality, Namespace, Object, Region, Regions, Sequence, SourceColumn, SuperRegion, Survival, Table,
    View, ZoneConfig,
};

const VERSION: u8 = 1;

pub(crate) fn encode(object: &impl Stored) -> Vec<u8> {
    let mut out = vec![VERSION];
    object.write(&mut out);
    out
}

pub(crate) fn decode<T: Stored>(mut input: &[u8]) -> Result<T> {
    let version = u8::read(&mut input)?;
    if version != VERSION {
        bail!(DATA_CORRUPTED, "a descriptor has format version {version}, which this release cannot read");
    }
    let object = T::read(&mut input)?;
    if input.is_empty() { Ok(object) } else { Err(corrupt()) }
}

pub(crate) fn corrupt() -> Error {
    error!(DATA_CORRUPTED, "a descriptor of the schema is corrupt")
}

pub(crate) trait Stored: Sized {
    fn write(&self, out: &mut Vec<u8>);
    fn read(input: &mut &[u8]) -> Result<Self>;
}

macro_rules! integers {
    ($($ty:ty),+) => {$(
        impl Stored for $ty {
            fn write(&self, out: &mut Vec<u8>) {
                out.extend(self.to_be_bytes());
            }

            fn read(input: &mut &[u8]) -> Result<Self> {
                let (bytes, rest) = input.split_first_chunk().ok_or_else(corrupt)?;
                *input = rest;
                Ok(Self::from_be_bytes(*bytes))
            }
        }
    )+};
}
integers!(u8, u16, u32, u64, i32, i64);

impl Stored for bool {
    fn write(&self, out: &mut Vec<u8>) {
        out.push(u8::from(*self));
    }

    fn read(input: &mut &[u8]) -> Result<Self> {
        Ok(u8::read(input)? != 0)
    }
}

fn write_list<T: Stored>(items: &[T], out: &mut Vec<u8>) {
    (items.len() as u32).write(out);
    items.iter().for_each(|item| item.write(out));
}

impl<T: Stored> Stored for Vec<T> {
    fn write(&self, out: &mut Vec<u8>) {
        write_list(self, out);
    }

    fn read(input: &mut &[u8]) -> Result<Self> {
        (0..u32::read(input)?).map(|_| T::read(input)).collect()
    }
}

impl<T: Stored> Stored for Arc<[T]> {
    fn write(&self, out: &mut Vec<u8>) {
        write_list(self, out);
    }

    fn read(input: &mut &[u8]) -> Result<Self> {
        Vec::read(input).map(Arc::from)
    }
}

impl Stored for String {
    fn write(&self, out: &mut Vec<u8>) {
        write_list(self.as_bytes(), out);
    }

    fn read(input: &mut &[u8]) -> Result<Self> {
        String::from_utf8(Vec::read(input)?).map_err(|_| corrupt())
    }
}

impl<T: Stored> Stored for Option<T> {
    fn write(&self, out: &mut Vec<u8>) {
        self.is_some().write(out);
        self.iter().for_each(|content| content.write(out));
    }

    fn read(input: &mut &[u8]) -> Result<Self> {
        bool::read(input)?.then(|| T::read(input)).transpose()
    }
}

impl<T: Stored> Stored for Arc<T> {
    fn write(&self, out: &mut Vec<u8>) {
        T::write(self, out);
    }

    fn read(input: &mut &[u8]) -> Result<Self> {
        T::read(input).map(Arc::new)
    }
}

impl<T: Stored> Stored for Box<T> {
    fn write(&self, out: &mut Vec<u8>) {
        T::write(self, out);
    }

    fn read(input: &mut &[u8]) -> Result<Self> {
        T::read(input).map(Box::new)
    }
}

impl<A: Stored, B: Stored> Stored for (A, B) {
    fn write(&self, out: &mut Vec<u8>) {
        self.0.write(out);
        self.1.write(out);
    }

    fn read(input: &mut &[u8]) -> Result<Self> {
        Ok((A::read(input)?, B::read(input)?))
    }
}

impl Stored for Value {
    fn write(&self, out: &mut Vec<u8>) {
        encode_value(self, out);
    }

    fn read(input: &mut &[u8]) -> Result<Self> {
        decode_value(input)
    }
}

impl Stored for Type {
    fn write(&self, out: &mut Vec<u8>) {
        (self.base().oid(), self.is_array()).write(out);
    }

    fn read(input: &mut &[u8]) -> Result<Self> {
        let (oid, is_array) = <(u32, bool)>::read(input)?;
        let base = if oid < FIRST_USER_OID { Type::from_oid(oid).ok_or_else(corrupt)? } else { Type::enumeration(oid) };
        Ok(if is_array { base.array() } else { base })
    }
}

impl Stored for Partition {
    fn write(&self, out: &mut Vec<u8>) {
        self.0.write(out);
    }

    fn read(input: &mut &[u8]) -> Result<Self> {
        Some(u8::read(input)?).filter(|number| *number < Partition::COUNT).map(Partition).ok_or_else(corrupt)
    }
}

macro_rules! records {
    ($($name:ident { $($field:tt)+ } $([$unstored:ident])?)+) => {$(
        impl Stored for $name {
            fn write(&self, out: &mut Vec<u8>) {
                $(self.$field.write(out);)+
            }

            fn read(input: &mut &[u8]) -> Result<Self> {
                Ok(Self { $($field: Stored::read(input)?,)+ $($unstored: Default::default())? })
            }
        }
    )+};
}

macro_rules! variants {
    ($($name:ident { $($tag:literal $variant:ident $(($content:ident))? $({ $($field:ident)+ })?),+ })+) => {$(
        impl Stored for $name {
            fn write(&self, out: &mut Vec<u8>) {
                match self {
                    $(Self::$variant $(($content))? $({ $($field),+ })? => {
                        out.push($tag);
                        $($content.write(out);)?
                        $($($field.write(out);)+)?
                    })+
                }
            }

            fn read(input: &mut &[u8]) -> Result<Self> {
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
    Header { oid namespace name owner grant_id comment }
    Namespace { header temporary }
    Table { header storage columns last_column indexes constraints options locality partitions }
    Column { id name ty typmod not_null default missing hidden comment }
    Expression { sql columns objects }
    Index { oid name storage keys include predicate unique nulls_not_distinct deferrable hash options comment }
    IndexKey { source ty descending nulls_first class }
    Constraint { oid name kind deferrable initially_deferred validated comment }
    ForeignKey { columns parent parent_columns parent_index match_full on_update on_delete }
    View { header columns query sources }
    SourceColumn { relation id name used }
    Sequence { header storage ty start increment min max cache cycle owned_by }
    Enum { header labels label_oids }
    EnumLabel { rank label }
    Regions { header enum_type primary survival regions super_regions zones } [enforced]
    Region { name partition }
    SuperRegion { name regions }
    ZoneConfig { home regions }
}

variants! {
    Object { 1 Namespace(it), 2 Table(it), 3 View(it), 4 Sequence(it), 5 Enum(it), 6 Regions(it) }
    Locality { 0 Primary, 1 Global, 2 Region(it), 3 ByRow(it), 4 Zone(it) }
    Survival { 1 Zone, 2 Region }
    ColumnDefault { 0 Null, 1 Expression(it), 2 Identity { sequence always }, 3 Generated(it) }
    KeySource { 1 Column(it), 2 Expression(it) }
    ConstraintKind { 1 Check(it), 2 PrimaryKey { index }, 3 Unique { index }, 4 ForeignKey(it) }
    Action { 0 Check, 1 Restrict, 2 Cascade, 3 SetNull, 4 SetDefault }
}
