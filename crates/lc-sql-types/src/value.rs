//! Values in memory, with their order and hash.

use std::cmp::Ordering;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use crate::{Array, Error, Inet, Interval, Json, Numeric, Result, TimeTz, Type};

/// The most memory that a function may give to one value.
pub const VALUE_BYTES_MAX: usize = 64 << 20;

/// The deepest nesting of JSON containers, and of records. It bounds every recursion over a value.
pub(crate) const DEPTH_MAX: usize = 500;

/// A value of any type: 24 bytes, and cheap to clone.
///
/// `Eq`, `Ord` and `Hash` are those of `GROUP BY` and `ORDER BY`: NULL equals NULL and sorts last, `1.0` equals
/// `1.00`. They need no [`Type`], and hold across the types that share a variant. `types/form.rs` lists further types
/// that borrow one.
#[derive(Clone, Debug, Default)]
pub enum Value {
    /// NULL of any type.
    #[default]
    Null,
    /// `bool`.
    Bool(bool),
    /// The integers, `oid`, `xid`, the `reg*` types, and an enum's [rank](crate::EnumLabel::rank).
    Int(i64),
    /// `float8`, or a widened `float4`.
    Float(f64),
    /// `numeric`.
    Numeric(Numeric),
    /// `text`, `varchar`, `name`, `"char"`, `json`, `unknown`, `void` (empty), `pg_node_tree` and `aclitem`.
    Text(Arc<str>),
    /// `bpchar`, whose trailing spaces are ignored by comparisons.
    Padded(Arc<str>),
    /// `citext`, which is compared in lower case.
    Folded(Arc<str>),
    /// `bytea`.
    Bytes(Arc<[u8]>),
    /// `uuid`.
    Uuid([u8; 16]),
    /// Days since 2000-01-01. The least and the greatest number are the infinities.
    Date(i32),
    /// Microseconds since midnight.
    Time(i64),
    /// `timetz`.
    TimeTz(TimeTz),
    /// `timestamp` and `timestamptz`: microseconds since 2000-01-01, with infinities as for dates.
    Timestamp(i64),
    /// `interval`.
    Interval(Interval),
    /// `inet` and `cidr`.
    Inet(Inet),
    /// `jsonb`.
    Jsonb(Arc<Json>),
    /// An array, `int2vector` or `oidvector`.
    Array(Arc<Array>),
    /// An anonymous record, or a value of a composite type.
    Record(Arc<Record>),
}

const _: () = assert!(size_of::<Result<Value>>() == 24);

/// The names and types of a record's values.
pub type Fields = Arc<[(String, Type)]>;

/// A record. It carries the names and types of its fields, because [`Type::RECORD`] does not.
#[derive(Clone, Debug)]
pub struct Record {
    /// The name and type of each value.
    pub fields: Fields,
    /// The values.
    pub values: Vec<Value>,
    depth: usize,
    heap_bytes: usize,
}

macro_rules! accessors {
    ($($name:ident -> $ty:ty: $pattern:pat => $content:expr;)+) => {
        impl Value {$(
            /// The content, or an internal error for NULL and for other types.
            #[inline]
            pub fn $name(&self) -> Result<$ty> {
                match self {
                    $pattern => Ok($content),
                    _ => Err(mistyped()),
                }
            }
        )+}
    };
}

accessors! {
    as_bool -> bool: Value::Bool(x) => *x;
    as_int -> i64: Value::Int(x) => *x;
    as_float -> f64: Value::Float(x) => *x;
    as_numeric -> &Numeric: Value::Numeric(x) => x;
    as_str -> &str: Value::Text(x) | Value::Padded(x) | Value::Folded(x) => x;
    as_bytes -> &[u8]: Value::Bytes(x) => x;
    as_date -> i32: Value::Date(x) => *x;
    as_micros -> i64: Value::Time(x) | Value::Timestamp(x) => *x;
    as_timetz -> TimeTz: Value::TimeTz(x) => *x;
    as_interval -> Interval: Value::Interval(x) => *x;
    as_inet -> Inet: Value::Inet(x) => *x;
    as_jsonb -> &Json: Value::Jsonb(x) => x;
    as_array -> &Array: Value::Array(x) => x;
    as_record -> &Record: Value::Record(x) => x;
}

#[cold]
pub(crate) fn mistyped() -> Error {
    Error::internal("a value does not have the type of its expression")
}

/// Fails if a value of this size may not be made.
pub(crate) fn check_size(bytes: usize) -> Result<()> {
    if bytes > VALUE_BYTES_MAX {
        bail!(PROGRAM_LIMIT_EXCEEDED, "a value would exceed the limit of {} MiB", VALUE_BYTES_MAX >> 20);
    }
    Ok(())
}

/// Fails if a value may not be nested this deeply.
pub(crate) fn check_depth(depth: usize) -> Result<()> {
    if depth > DEPTH_MAX {
        bail!(STATEMENT_TOO_COMPLEX, "a value is nested more than {DEPTH_MAX} levels deep");
    }
    Ok(())
}

impl Value {
    /// A string.
    pub fn text(text: impl Into<Arc<str>>) -> Value {
        Value::Text(text.into())
    }

    /// An array whose subscripts start at 1.
    pub fn array(items: Vec<Value>) -> Value {
        Value::array_from(1, items)
    }

    /// An array whose subscripts start at `lower`: 0 for `int2vector` and `oidvector`.
    pub fn array_from(lower: i32, items: Vec<Value>) -> Value {
        Value::Array(Arc::new(Array { lower: if items.is_empty() { 1 } else { lower }, items, inner: Vec::new() }))
    }

    /// A record. Fails if it is too large or too deep, which a recursive query can cause.
    pub fn record(fields: Fields, values: Vec<Value>) -> Result<Value> {
        let depth = 1 + values.iter().map(Value::record_depth).max().unwrap_or(0);
        let heap_bytes = values.iter().map(Value::memory_bytes).sum();
        check_depth(depth)?;
        check_size(heap_bytes)?;
        Ok(Value::Record(Arc::new(Record { fields, values, depth, heap_bytes })))
    }

    fn record_depth(&self) -> usize {
        match self {
            Value::Record(record) => record.depth,
            Value::Array(array) => array.items.iter().map(Value::record_depth).max().unwrap_or(0),
            _ => 0,
        }
    }

    /// A `timestamptz` from microseconds since 1970.
    pub fn from_unix_micros(micros: i64) -> Value {
        Value::Timestamp(micros.saturating_add(crate::time::UNIX_EPOCH))
    }

    /// True for NULL.
    #[inline]
    pub fn is_null(&self) -> bool {
        matches!(self, Value::Null)
    }

    /// `None` for NULL.
    #[inline]
    pub fn non_null(&self) -> Option<&Value> {
        (!self.is_null()).then_some(self)
    }

    /// An estimate of the memory that the value takes, as if it shared nothing.
    #[inline]
    pub fn memory_bytes(&self) -> usize {
        const ALLOCATION: usize = 16;
        let heap = match self {
            Value::Text(text) | Value::Padded(text) | Value::Folded(text) => ALLOCATION + text.len(),
            Value::Bytes(bytes) => ALLOCATION + bytes.len(),
            Value::Numeric(number) => number.heap_bytes(),
            Value::Jsonb(json) => ALLOCATION + json.memory_bytes(),
            Value::Array(array) => {
                ALLOCATION + size_of::<Array>() + array.items.iter().map(Value::memory_bytes).sum::<usize>()
            }
            Value::Record(record) => ALLOCATION + size_of::<Record>() + record.heap_bytes,
            _ => 0,
        };
        size_of::<Value>() + heap
    }

    fn compare(&self, other: &Value) -> Ordering {
        match (self, other) {
            (Value::Text(a), Value::Text(b)) => a.cmp(b),
            (Value::Bool(a), Value::Bool(b)) => a.cmp(b),
            (Value::Float(a), Value::Float(b)) => sortable_float(*a).cmp(&sortable_float(*b)),
            (Value::Numeric(a), Value::Numeric(b)) => a.cmp(b),
            (Value::Padded(a), Value::Padded(b)) => unpadded(a).cmp(unpadded(b)),
            (Value::Folded(a), Value::Folded(b)) => folded(a).cmp(folded(b)),
            (Value::Bytes(a), Value::Bytes(b)) => a.cmp(b),
            (Value::Uuid(a), Value::Uuid(b)) => a.cmp(b),
            (Value::Date(a), Value::Date(b)) => a.cmp(b),
            (Value::Time(a), Value::Time(b)) | (Value::Timestamp(a), Value::Timestamp(b)) => a.cmp(b),
            (Value::TimeTz(a), Value::TimeTz(b)) => a.sort_key().cmp(&b.sort_key()),
            (Value::Interval(a), Value::Interval(b)) => a.span().cmp(&b.span()),
            (Value::Inet(a), Value::Inet(b)) => a.sort_key().cmp(&b.sort_key()),
            (Value::Jsonb(a), Value::Jsonb(b)) => (!a.is_empty_array(), a).cmp(&(!b.is_empty_array(), b)),
            (Value::Array(a), Value::Array(b)) => a.cmp(b),
            (Value::Record(a), Value::Record(b)) => a.values.cmp(&b.values),
            // Fields of records can differ in type, and sorting needs a total order even then.
            _ => (self.is_null(), crate::row::tag(self)).cmp(&(other.is_null(), crate::row::tag(other))),
        }
    }
}

pub(crate) fn unpadded(text: &str) -> &str {
    text.trim_end_matches(' ')
}

/// The characters by which a `citext` is compared.
pub(crate) fn folded(text: &str) -> impl Iterator<Item = char> {
    text.chars().filter_map(|letter| letter.to_lowercase().next())
}

/// A number with SQL's order of floats: the two zeros are equal, and NaN is above infinity.
pub(crate) fn sortable_float(float: f64) -> u64 {
    if float.is_nan() {
        u64::MAX
    } else if float < 0.0 {
        !float.to_bits()
    } else {
        float.to_bits() | 1 << 63
    }
}

impl Ord for Value {
    #[inline]
    fn cmp(&self, other: &Value) -> Ordering {
        match (self, other) {
            (Value::Int(a), Value::Int(b)) => a.cmp(b),
            _ => self.compare(other),
        }
    }
}

impl PartialOrd for Value {
    #[inline]
    fn partial_cmp(&self, other: &Value) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Value {
    #[inline]
    fn eq(&self, other: &Value) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Value {}

impl Hash for Value {
    fn hash<H: Hasher>(&self, state: &mut H) {
        match self {
            Value::Null => state.write_u8(0xfe),
            Value::Bool(x) => x.hash(state),
            Value::Int(x) | Value::Time(x) | Value::Timestamp(x) => x.hash(state),
            Value::Float(x) => sortable_float(*x).hash(state),
            Value::Numeric(x) => x.hash(state),
            Value::Text(x) => x.hash(state),
            Value::Padded(x) => unpadded(x).hash(state),
            Value::Folded(x) => folded(x).for_each(|letter| letter.hash(state)),
            Value::Bytes(x) => x.hash(state),
            Value::Uuid(x) => x.hash(state),
            Value::Date(x) => x.hash(state),
            Value::TimeTz(x) => x.sort_key().hash(state),
            Value::Interval(x) => x.span().hash(state),
            Value::Inet(x) => x.sort_key().hash(state),
            Value::Jsonb(x) => x.hash(state),
            Value::Array(x) => x.hash(state),
            Value::Record(x) => x.values.hash(state),
        }
    }
}

macro_rules! conversions {
    ($($variant:ident: $($ty:ty),+;)+) => {$($(
        impl From<$ty> for Value {
            #[inline]
            fn from(content: $ty) -> Value {
                Value::$variant(content.into())
            }
        }
    )+)+};
}

conversions! {
    Bool: bool;
    Int: i16, i32, i64, u32;
    Float: f64;
    Numeric: Numeric;
    Text: &str, String, Arc<str>;
    Bytes: &[u8], Vec<u8>;
    TimeTz: TimeTz;
    Interval: Interval;
    Inet: Inet;
    Jsonb: Json;
}

impl<T: Into<Value>> From<Option<T>> for Value {
    fn from(content: Option<T>) -> Value {
        content.map_or(Value::Null, Into::into)
    }
}

/// True if no function can tell the values apart. In contrast, `==` holds for `1.0` and `1.00`.
pub fn identical(a: &Value, b: &Value) -> bool {
    match (a, b) {
        (Value::Array(a), Value::Array(b)) if Arc::ptr_eq(a, b) => true,
        (Value::Jsonb(a), Value::Jsonb(b)) if Arc::ptr_eq(a, b) => true,
        (Value::Null | Value::Bool(_) | Value::Int(_) | Value::Text(_) | Value::Bytes(_), _) => a == b,
        (Value::Uuid(_) | Value::Date(_) | Value::Time(_) | Value::Timestamp(_), _) => a == b,
        _ => a == b && format!("{a:?}") == format!("{b:?}"),
    }
}
