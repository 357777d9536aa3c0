//! SQL's types as PostgreSQL 15 has them: values, their text, binary and stored forms, casts, operators and functions.
//!
//! In:    values and types; the session's settings, clock and names through [`Environment`].
//! Out:   values, bytes, the overload that a call means, or an [`Error`] with a SQLSTATE.
//! Never: statements, tables or transactions; a clock or randomness of its own.
//! Proof: tests/sql_types (properties of the encodings); tests/sql/cases at the root compares with PostgreSQL.
//! Start: [`Value`] in value.rs, [`Type`] in types.rs, then [`Function`] in functions.rs.

#[macro_use]
mod error;

mod array;
mod binary;
mod cast;
mod cast_bounds;
mod collation;
mod encoding;
mod environment;
mod functions;
mod inet;
mod json;
mod jsonpath;
mod key;
pub mod keyword;
mod numeric;
mod partition_hash;
mod pattern;
mod resolve;
mod row;
mod rule_set;
mod scanner;
mod search;
mod terms;
mod text;
mod time;
mod trigrams;
mod types;
mod typmod;
mod value;

pub use array::{Array, Dimension};
pub use cast::{Cast, Coercion, can_cast};
pub use collation::{Collation, Letters};
pub use encoding::Encoding;
pub use environment::{EnumLabel, Environment, Moment, Style};
pub use error::{Error, ErrorFields, Result, SqlState};
pub use functions::comparisons::Comparison;
pub use functions::{Accumulator, Body, Call, Function, Rows, Sorted, Volatility};
pub use functions::{functions, functions_named, operators, parameter_names};
pub use inet::Inet;
pub use json::Json;
pub use json::convert::{json_to_fields, write_value as write_json};
pub use json::document::jsonb_subscript;
pub use json::edit::jsonb_assign;
pub use key::{KeyOrder, can_decode_key, decode_key, encode_key};
pub use keyword::{quote_ident, quote_literal};
pub use numeric::Numeric;
pub use partition_hash::{can_partition_by_hash, partition_hash};
pub use pattern::{like_prefix, regex_prefix};
pub use resolve::{Resolved, Signature, common_type, resolve_function, resolve_operator};
pub use row::{decode_row, decode_value, encode_row, encode_value};
pub use rule_set::RuleSet;
pub use search::config::SearchConfig;
pub use terms::{TermQuery, Terms};
pub use text::{parse_bool, truncate_name, utf8};
pub use time::TimeTz;
pub use time::interval::Interval;
pub use time::zone::Zone;
pub use types::hstore::{hstore_assign, hstore_get};
pub use types::{FIRST_USER_OID, Type, TypeKind};
pub use value::{Fields, Record, VALUE_BYTES_MAX, Value, identical};
