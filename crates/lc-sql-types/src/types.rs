//! The types, with the oids and names that PostgreSQL gives them.

pub(crate) mod bits;
pub(crate) mod form;
pub(crate) mod hstore;
pub(crate) mod ltree;
pub(crate) mod macaddr;
pub(crate) mod money;
pub(crate) mod point;
pub(crate) mod range;

use std::fmt;

use crate::Environment;

/// The lowest oid of an object that a user creates.
pub const FIRST_USER_OID: u32 = 16384;

const COMPOSITE: u32 = 1 << 31;
const DOMAIN: u32 = 1 << 30;
/// Added to the oid of a composite type or domain, it gives that of the array.
const ARRAY_OF: u32 = 1 << 30;

/// A type, without its modifier. The constants can be used as patterns.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Type {
    /// The type's oid; for an array, that of its elements. The top bits mark composite types and domains.
    base: u32,
    array: bool,
}

/// How a type is defined.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TypeKind {
    /// One of [`Type::BUILT_IN`].
    BuiltIn,
    /// A user's enum.
    Enum,
    /// The row of a table or view, or a type from `CREATE TYPE … AS (…)`.
    Composite,
    /// Only declarations have it. An expression has the type on which the domain is based.
    Domain,
    /// An array of a type of another kind.
    Array,
}

struct Facts {
    array_oid: u32,
    name: &'static str,
    sql_name: &'static str,
    length: i16,
    category: char,
}

macro_rules! types {
    ($($constant:ident $oid:literal $array:literal $name:literal $sql:literal $length:literal $category:literal;)+) => {
        impl Type {
            $(#[doc = $sql] pub const $constant: Type = Type { base: $oid, array: false };)+

            /// The built-in types, without their arrays.
            pub const BUILT_IN: &[Type] = &[$(Type::$constant),+];

            fn facts(self) -> &'static Facts {
                match self.base {
                    $($oid => {
                        &Facts { array_oid: $array, name: $name, sql_name: $sql, length: $length, category: $category }
                    })+
                    COMPOSITE.. => &Facts { array_oid: 0, name: "record", sql_name: "record", length: -1, category: 'C' },
                    _ => &Facts { array_oid: 0, name: "enum", sql_name: "enum", length: 4, category: 'E' },
                }
            }
        }
    };
}

types! {
    BOOL 16 1000 "bool" "boolean" 1 'B';
    BYTEA 17 1001 "bytea" "bytea" -1 'U';
    CHAR 18 1002 "char" "\"char\"" 1 'Z';
    NAME 19 1003 "name" "name" 64 'S';
    INT8 20 1016 "int8" "bigint" 8 'N';
    INT2 21 1005 "int2" "smallint" 2 'N';
    INT2VECTOR 22 1006 "int2vector" "int2vector" -1 'A';
    INT4 23 1007 "int4" "integer" 4 'N';
    REGPROC 24 1008 "regproc" "regproc" 4 'N';
    TEXT 25 1009 "text" "text" -1 'S';
    OID 26 1028 "oid" "oid" 4 'N';
    TID 27 1010 "tid" "tid" 6 'U';
    XID 28 1011 "xid" "xid" 4 'U';
    OIDVECTOR 30 1013 "oidvector" "oidvector" -1 'A';
    JSON 114 199 "json" "json" -1 'U';
    PG_NODE_TREE 194 0 "pg_node_tree" "pg_node_tree" -1 'Z';
    CIDR 650 651 "cidr" "cidr" -1 'I';
    FLOAT4 700 1021 "float4" "real" 4 'N';
    FLOAT8 701 1022 "float8" "double precision" 8 'N';
    UNKNOWN 705 0 "unknown" "unknown" -2 'X';
    INET 869 1041 "inet" "inet" -1 'I';
    ACLITEM 1033 1034 "aclitem" "aclitem" 12 'U';
    BPCHAR 1042 1014 "bpchar" "character" -1 'S';
    VARCHAR 1043 1015 "varchar" "character varying" -1 'S';
    DATE 1082 1182 "date" "date" 4 'D';
    TIME 1083 1183 "time" "time without time zone" 8 'D';
    TIMESTAMP 1114 1115 "timestamp" "timestamp without time zone" 8 'D';
    TIMESTAMPTZ 1184 1185 "timestamptz" "timestamp with time zone" 8 'D';
    INTERVAL 1186 1187 "interval" "interval" 16 'T';
    TIMETZ 1266 1270 "timetz" "time with time zone" 12 'D';
    NUMERIC 1700 1231 "numeric" "numeric" -1 'N';
    REFCURSOR 1790 2201 "refcursor" "refcursor" -1 'U';
    REGPROCEDURE 2202 2207 "regprocedure" "regprocedure" 4 'N';
    REGOPER 2203 2208 "regoper" "regoper" 4 'N';
    REGOPERATOR 2204 2209 "regoperator" "regoperator" 4 'N';
    REGCLASS 2205 2210 "regclass" "regclass" 4 'N';
    REGTYPE 2206 2211 "regtype" "regtype" 4 'N';
    RECORD 2249 2287 "record" "record" -1 'P';
    CSTRING 2275 1263 "cstring" "cstring" -2 'P';
    ANY 2276 0 "any" "\"any\"" 4 'P';
    ANYARRAY 2277 0 "anyarray" "anyarray" -1 'P';
    VOID 2278 0 "void" "void" 4 'P';
    TRIGGER 2279 0 "trigger" "trigger" 4 'P';
    INTERNAL 2281 0 "internal" "internal" 8 'P';
    ANYELEMENT 2283 0 "anyelement" "anyelement" 4 'P';
    ANYNONARRAY 2776 0 "anynonarray" "anynonarray" 4 'P';
    UUID 2950 2951 "uuid" "uuid" 16 'U';
    ANYENUM 3500 0 "anyenum" "anyenum" 4 'P';
    JSONB 3802 3807 "jsonb" "jsonb" -1 'U';
    REGNAMESPACE 4089 4090 "regnamespace" "regnamespace" 4 'N';
    REGROLE 4096 4097 "regrole" "regrole" 4 'N';
    REGCOLLATION 4191 4192 "regcollation" "regcollation" 4 'N';
    XID8 5069 271 "xid8" "xid8" 8 'U';
    ANYCOMPATIBLE 5077 0 "anycompatible" "anycompatible" 4 'P';
    ANYCOMPATIBLEARRAY 5078 0 "anycompatiblearray" "anycompatiblearray" -1 'P';
    CITEXT 15000 15001 "citext" "citext" -1 'S';
    POINT 600 1017 "point" "point" 16 'G';
    MONEY 790 791 "money" "money" 8 'N';
    MACADDR 829 1040 "macaddr" "macaddr" 6 'U';
    BIT 1560 1561 "bit" "bit" -1 'V';
    VARBIT 1562 1563 "varbit" "bit varying" -1 'V';
    TSVECTOR 3614 3643 "tsvector" "tsvector" -1 'U';
    TSQUERY 3615 3645 "tsquery" "tsquery" -1 'U';
    REGCONFIG 3734 3735 "regconfig" "regconfig" 4 'N';
    REGDICTIONARY 3769 3770 "regdictionary" "regdictionary" 4 'N';
    INT4RANGE 3904 3905 "int4range" "int4range" -1 'R';
    NUMRANGE 3906 3907 "numrange" "numrange" -1 'R';
    TSRANGE 3908 3909 "tsrange" "tsrange" -1 'R';
    TSTZRANGE 3910 3911 "tstzrange" "tstzrange" -1 'R';
    DATERANGE 3912 3913 "daterange" "daterange" -1 'R';
    INT8RANGE 3926 3927 "int8range" "int8range" -1 'R';
    JSONPATH 4072 4073 "jsonpath" "jsonpath" -1 'U';
    HSTORE 15002 15003 "hstore" "hstore" -1 'U';
    LTREE 15004 15005 "ltree" "ltree" -1 'U';
    LQUERY 15006 15007 "lquery" "lquery" -1 'U';
    LTXTQUERY 15008 15009 "ltxtquery" "ltxtquery" -1 'U';
}

impl Type {
    /// A user's enum. Its array type has the next oid.
    pub const fn enumeration(oid: u32) -> Type {
        Type { base: oid, array: false }
    }

    /// The type of the rows of the relation with this oid.
    pub const fn composite(oid: u32) -> Type {
        Type { base: oid | COMPOSITE, array: false }
    }

    /// A user's domain.
    pub const fn domain(oid: u32) -> Type {
        Type { base: oid | DOMAIN, array: false }
    }

    /// The number under which the type, or that of an array's elements, is stored.
    pub fn code(self) -> u32 {
        self.base
    }

    /// The reverse of [`Type::code`] and [`Type::is_array`].
    pub fn from_code(base: u32, array: bool) -> Option<Type> {
        let ty = if base < FIRST_USER_OID { Type::from_oid(base)? } else { Type { base, array: false } };
        Some(if array { ty.array() } else { ty })
    }

    /// The oid of the user's object that defines the type, or the elements of an array.
    pub fn definition(self) -> Option<u32> {
        (self.base >= FIRST_USER_OID).then_some(self.base & !(COMPOSITE | DOMAIN))
    }

    /// The same kind of type, defined by another object.
    pub fn with_definition(self, oid: u32) -> Type {
        Type { base: oid | self.base & (COMPOSITE | DOMAIN), ..self }
    }

    /// The objects that may define the type with this oid.
    pub fn definitions_of(oid: u32) -> [u32; 2] {
        [oid & !ARRAY_OF, oid.wrapping_sub(1)]
    }

    /// The extension without which a built-in type has no name.
    pub fn extension(self) -> Option<&'static str> {
        match self.base() {
            Type::CITEXT | Type::HSTORE | Type::LTREE => Some(self.name()),
            Type::LQUERY | Type::LTXTQUERY => Some("ltree"),
            _ => None,
        }
    }

    /// The array of this type. As in PostgreSQL, the array of an array is the same type.
    pub const fn array(self) -> Type {
        Type { base: self.base, array: true }
    }

    /// The built-in type or array with this oid.
    pub fn from_oid(oid: u32) -> Option<Type> {
        Type::BUILT_IN.iter().flat_map(|ty| [*ty, ty.array()]).find(|ty| oid != 0 && ty.oid() == oid)
    }

    /// The built-in type with this `pg_type.typname`, such as `int4` or `_int4`.
    pub fn from_name(name: &str) -> Option<Type> {
        let find = |name| Type::BUILT_IN.iter().copied().find(|ty| ty.name() == name);
        find(name).or_else(|| find(name.strip_prefix('_')?).map(Type::array).filter(|ty| ty.oid() != 0))
    }

    /// The oid, or 0 for the array of a type that has none.
    pub fn oid(self) -> u32 {
        match self.array {
            false => self.base & !(COMPOSITE | DOMAIN),
            true if self.base >= DOMAIN => self.base().oid() | ARRAY_OF,
            true if self.base >= FIRST_USER_OID => self.base.wrapping_add(1),
            true => self.facts().array_oid,
        }
    }

    /// `pg_type.typname` of a built-in type; for an array, that of its elements.
    pub fn name(self) -> &'static str {
        self.facts().name
    }

    /// The name in messages. Unlike `Display`, this knows the names of users' types.
    pub fn display(self, env: &dyn Environment) -> String {
        let name = self.definition().map_or(Ok(None), |oid| env.object_name(Type::REGTYPE, oid));
        name.ok().flatten().map_or_else(|| self.to_string(), |name| name + if self.array { "[]" } else { "" })
    }

    /// `pg_type.typlen`.
    pub fn length(self) -> i16 {
        if self.array { -1 } else { self.facts().length }
    }

    /// `pg_type.typcategory`.
    pub fn category(self) -> char {
        if self.array { 'A' } else { self.facts().category }
    }

    /// `pg_type.typispreferred`.
    pub fn is_preferred(self) -> bool {
        matches!(
            self,
            Type::BOOL
                | Type::TEXT
                | Type::OID
                | Type::FLOAT8
                | Type::INET
                | Type::TIMESTAMPTZ
                | Type::INTERVAL
                | Type::VARBIT
        )
    }

    /// The type of the elements of an array, an `int2vector` or an `oidvector`.
    pub fn element(self) -> Option<Type> {
        match self {
            Type::INT2VECTOR => Some(Type::INT2),
            Type::OIDVECTOR => Some(Type::OID),
            _ => self.array.then_some(self.base()),
        }
    }

    /// The type without `[]`.
    pub fn base(self) -> Type {
        Type { base: self.base, array: false }
    }

    /// True for arrays, but not for the two vector types.
    pub fn is_array(self) -> bool {
        self.array
    }

    /// How the type is defined. The kind of an array says nothing about its elements: ask its [`base`](Type::base).
    pub fn kind(self) -> TypeKind {
        match self {
            Type { array: true, .. } => TypeKind::Array,
            Type { base: COMPOSITE.., .. } => TypeKind::Composite,
            Type { base: DOMAIN.., .. } => TypeKind::Domain,
            Type { base: FIRST_USER_OID.., .. } => TypeKind::Enum,
            _ => TypeKind::BuiltIn,
        }
    }

    /// True for `record` and for composite types.
    pub fn is_row(self) -> bool {
        self == Type::RECORD || self.kind() == TypeKind::Composite
    }

    /// True for the types that stand for those of a call's arguments.
    pub fn is_polymorphic(self) -> bool {
        self != Type::ANY && self.name().starts_with("any")
    }

    /// True for `int2`, `int4` and `int8`.
    pub fn is_integer(self) -> bool {
        matches!(self, Type::INT2 | Type::INT4 | Type::INT8)
    }

    /// True for `text`, `varchar`, `bpchar` and `name`.
    pub fn is_string(self) -> bool {
        matches!(self, Type::TEXT | Type::VARCHAR | Type::BPCHAR | Type::NAME)
    }

    /// True for `regclass` and the other oids that print as names.
    pub fn is_reg(self) -> bool {
        !self.array && self.name().starts_with("reg")
    }

    /// True for the types that no column can have.
    pub fn is_pseudo(self) -> bool {
        matches!(self.facts().category, 'P' | 'X')
    }

    /// True if values can be sorted, grouped and indexed.
    pub fn is_ordered(self) -> bool {
        !matches!(self.base(), Type::JSON | Type::VOID | Type::XID | Type::ACLITEM | Type::REFCURSOR)
            && !matches!(self.base(), Type::POINT | Type::JSONPATH | Type::LQUERY | Type::LTXTQUERY)
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        write!(f, "{}{}", self.facts().sql_name, if self.array { "[]" } else { "" })
    }
}
