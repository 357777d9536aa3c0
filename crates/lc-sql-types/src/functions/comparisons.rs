//! The six comparison operators.

use std::cmp::Ordering;

use super::{Definition, ok, scalar};

/// An operator that tests the order of two values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Comparison {
    /// `=`
    Eq,
    /// `<>`
    Ne,
    /// `<`
    Lt,
    /// `<=`
    Le,
    /// `>`
    Gt,
    /// `>=`
    Ge,
}

impl Comparison {
    pub(super) fn from_symbol(symbol: &str) -> Option<Comparison> {
        Some(match symbol {
            "=" => Comparison::Eq,
            "<>" => Comparison::Ne,
            "<" => Comparison::Lt,
            "<=" => Comparison::Le,
            ">" => Comparison::Gt,
            ">=" => Comparison::Ge,
            _ => return None,
        })
    }

    /// The result for operands in this order.
    #[inline]
    pub fn holds(self, order: Ordering) -> bool {
        match self {
            Comparison::Eq => order.is_eq(),
            Comparison::Ne => order.is_ne(),
            Comparison::Lt => order.is_lt(),
            Comparison::Le => order.is_le(),
            Comparison::Gt => order.is_gt(),
            Comparison::Ge => order.is_ge(),
        }
    }
}

const ORDERED: &str = "int4 int8 text int2 bool float4 float8 numeric bpchar name char bytea oid oidvector uuid date \
    time timetz timestamp timestamptz interval inet jsonb anyarray anyenum record tid xid8 citext \
    bit varbit money macaddr tsvector tsquery int4range int8range numrange tsrange tstzrange daterange hstore ltree";
const BYTEWISE: &str = "(text, text) bool; (bpchar, bpchar) bool";
/// Different types are compared directly only if they share a variant of `Value`.
const PAIRS: &str = "($, $) bool; (int2, int4) bool; (int2, int8) bool; (int4, int2) bool; (int4, int8) bool; \
    (int8, int2) bool; (int8, int4) bool; (float4, float8) bool; (float8, float4) bool; \
    (name, text) bool; (text, name) bool";

pub(super) const TABLE: &[Definition] = &[
    scalar("~<~", BYTEWISE, |_, a| ok(a[0] < a[1])),
    scalar("~<=~", BYTEWISE, |_, a| ok(a[0] <= a[1])),
    scalar("~>~", BYTEWISE, |_, a| ok(a[0] > a[1])),
    scalar("~>=~", BYTEWISE, |_, a| ok(a[0] >= a[1])),
    scalar("=", PAIRS, |c, a| ok(c.collation.equals(&a[0], &a[1]))).over(ORDERED),
    scalar("<>", PAIRS, |c, a| ok(!c.collation.equals(&a[0], &a[1]))).over(ORDERED),
    scalar("<", PAIRS, |c, a| ok(c.collation.compare(&a[0], &a[1]).is_lt())).over(ORDERED),
    scalar("<=", PAIRS, |c, a| ok(c.collation.compare(&a[0], &a[1]).is_le())).over(ORDERED),
    scalar(">", PAIRS, |c, a| ok(c.collation.compare(&a[0], &a[1]).is_gt())).over(ORDERED),
    scalar(">=", PAIRS, |c, a| ok(c.collation.compare(&a[0], &a[1]).is_ge())).over(ORDERED),
    scalar("=", "(xid, xid) bool; (xid, int4) bool; (aclitem, aclitem) bool", |_, a| ok(a[0] == a[1])),
    scalar("<>", "(xid, xid) bool; (xid, int4) bool", |_, a| ok(a[0] != a[1])),
];
