//! The catalogs that are the same in every database: functions, operators, access methods and the like.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use lc_sql_types::{Body, Interval, Result, SearchConfig, Type, TypeKind, Volatility, Zone};

use super::scan::{Rows, vector};
use crate::routine::{Registry, Routine};
use crate::schema::{Index, IndexKey, Method, Oid, PG_CATALOG, SYSTEM_OWNER, Schema, operator_class};

pub(super) const HEAP: Oid = 2;
pub(super) const TABLESPACE: Oid = 1663;
pub(super) const INTERNAL_LANGUAGE: Oid = 12;
pub(super) const SQL_LANGUAGE: Oid = 14;
pub(super) const PLPGSQL_LANGUAGE: Oid = 13571;
pub(super) const LANGUAGES: [(Oid, &str); 3] =
    [(INTERNAL_LANGUAGE, "internal"), (SQL_LANGUAGE, "sql"), (PLPGSQL_LANGUAGE, "plpgsql")];

/// A row of `pg_proc`. Its oid is its position in [`PROCEDURES`], from 1.
pub(super) struct Procedure {
    pub name: String,
    pub args: &'static [Type],
    pub result: Type,
    pub extension: Option<&'static str>,
    body: Option<Body>,
    strict: bool,
    volatility: Volatility,
}

/// Begins with the conversions of each type. SQL cannot call those, but drivers choose a codec by their names.
pub(super) static PROCEDURES: LazyLock<Vec<Procedure>> = LazyLock::new(|| {
    let conversions = Type::BUILT_IN.iter().flat_map(|&ty| {
        let joined = matches!(ty.category(), 'A' | 'B' | 'N' | 'S' | 'X') && !matches!(ty, Type::NUMERIC | Type::MONEY)
            || matches!(
                ty,
                Type::BYTEA
                    | Type::CHAR
                    | Type::XID
                    | Type::XID8
                    | Type::TID
                    | Type::ACLITEM
                    | Type::TSVECTOR
                    | Type::TSQUERY
            );
        let name = match ty {
            Type::ANYARRAY | Type::ANYENUM => &ty.name()["any".len()..],
            Type::MONEY => "cash",
            _ if ty.subtype().is_some() => "range",
            _ => ty.name(),
        };
        [("in", ty), ("out", Type::TEXT), ("recv", ty), ("send", Type::BYTEA)].map(|(suffix, result)| {
            let name = [name, suffix].join(if joined { "" } else { "_" });
            let args: &[Type] = match (suffix, ty) {
                ("in", Type::ANYARRAY) => &[Type::CSTRING, Type::OID, Type::INT4],
                ("in", _) => &[Type::CSTRING],
                _ => &[],
            };
            Procedure {
                name,
                args,
                result,
                extension: ty.extension(),
                body: None,
                strict: true,
                volatility: Volatility::Stable,
            }
        })
    });
    let functions = lc_sql_types::functions().map(|function| Procedure {
        name: function.signature.name.to_owned(),
        args: &function.signature.args,
        result: function.signature.result,
        extension: function.extension,
        body: Some(function.body),
        strict: function.strict,
        volatility: function.volatility,
    });
    let routines = Routine::all().map(|&Routine { name, arguments, result, strict, volatility, .. }| Procedure {
        name: name.to_owned(),
        args: arguments,
        result,
        extension: None,
        body: None,
        strict,
        volatility,
    });
    conversions.chain(functions).chain(routines).collect()
});

impl Procedure {
    /// `None` if the database lacks its extension.
    pub fn namespace(&self, schema: &Schema) -> Option<Oid> {
        self.extension.map_or(Some(PG_CATALOG), |name| schema.extension(name).map(|it| it.namespace))
    }

    pub fn is_aggregate(&self) -> bool {
        matches!(self.body, Some(Body::Aggregate(_) | Body::OrderedSet(_)))
    }

    pub fn arguments(&self, separator: &str) -> String {
        Vec::from_iter(self.args.iter().map(Type::to_string)).join(separator)
    }

    pub fn returns_set(&self) -> bool {
        matches!(self.body, Some(Body::Set(_)))
    }
}

/// The functions that a database has, each with its oid and namespace.
pub(super) fn available(schema: &Schema) -> impl Iterator<Item = (&'static Procedure, Oid, Oid)> {
    PROCEDURES.iter().zip(1..).filter_map(|(it, oid)| Some((it, oid, it.namespace(schema)?)))
}

pub(super) fn procedure(oid: Oid) -> Option<&'static Procedure> {
    PROCEDURES.get(oid.checked_sub(1)? as usize)
}

/// The type whose functions serve this one.
fn generic(ty: Type) -> Type {
    match ty {
        _ if ty.is_array() => Type::ANYARRAY,
        _ if ty.kind() == TypeKind::Enum => Type::ANYENUM,
        _ if ty.is_row() => Type::RECORD,
        Type::REFCURSOR => Type::TEXT,
        _ => ty,
    }
}

pub(super) fn conversion_oids(ty: Type) -> [Oid; 4] {
    let before = Type::BUILT_IN.iter().take_while(|&&other| other != generic(ty)).count() as Oid;
    [1, 2, 3, 4].map(|number| 4 * before + number)
}

pub(super) fn procedures(rows: &mut Rows) -> Result<()> {
    for (procedure, oid, namespace) in available(&rows.cx.schema) {
        let kind = if procedure.is_aggregate() { "a" } else { "f" };
        let volatility = super::routines::volatility_code(procedure.volatility);
        row! { rows;
            oid: oid, proname: &*procedure.name, pronamespace: namespace, proowner: rows.role(SYSTEM_OWNER),
            prolang: INTERNAL_LANGUAGE, procost: 1.0, prokind: kind, proisstrict: procedure.strict,
            proretset: procedure.returns_set(), provolatile: volatility, proparallel: "u",
            pronargs: procedure.args.len() as i16, prorettype: procedure.result.oid(),
            proargtypes: vector(procedure.args.iter().map(|ty| ty.oid())), prosrc: &*procedure.name,
        }
    }
    Ok(())
}

pub(super) fn operators(rows: &mut Rows) -> Result<()> {
    for (signature, oid) in lc_sql_types::operators().map(|operator| &operator.signature).zip(1..) {
        let mut args = signature.args.iter().rev().map(|ty| ty.oid());
        let (right, left) = (args.next(), args.next());
        row! { rows;
            oid: oid, oprname: signature.name, oprnamespace: PG_CATALOG, oprowner: rows.role(SYSTEM_OWNER),
            oprkind: left.map_or("l", |_| "b"), oprleft: left.unwrap_or(0), oprright: right,
            oprresult: signature.result.oid(),
        }
    }
    Ok(())
}

/// The operator classes: name, type, whether it is the type's default, and the oids for B-trees and for hashing.
const CLASSES: &[(&str, Type, bool, [Oid; 2])] = &[
    ("array_ops", Type::ANYARRAY, true, [10000, 10001]),
    ("bool_ops", Type::BOOL, true, [10003, 10048]),
    ("bpchar_ops", Type::BPCHAR, true, [10004, 10005]),
    ("bpchar_pattern_ops", Type::BPCHAR, false, [4219, 10058]),
    ("bytea_ops", Type::BYTEA, true, [10006, 10049]),
    ("char_ops", Type::CHAR, true, [10007, 10008]),
    ("cidr_ops", Type::INET, false, [10009, 10010]),
    ("date_ops", Type::DATE, true, [3122, 10011]),
    ("enum_ops", Type::ANYENUM, true, [10069, 10070]),
    ("float4_ops", Type::FLOAT4, true, [10012, 10013]),
    ("float8_ops", Type::FLOAT8, true, [3123, 10014]),
    ("inet_ops", Type::INET, true, [10015, 10016]),
    ("int2_ops", Type::INT2, true, [1979, 10019]),
    ("int4_ops", Type::INT4, true, [1978, 10020]),
    ("int8_ops", Type::INT8, true, [3124, 10021]),
    ("interval_ops", Type::INTERVAL, true, [10022, 10023]),
    ("jsonb_ops", Type::JSONB, true, [10088, 10089]),
    ("name_ops", Type::NAME, true, [10028, 10029]),
    ("numeric_ops", Type::NUMERIC, true, [3125, 10030]),
    ("oid_ops", Type::OID, true, [1981, 10031]),
    ("text_ops", Type::TEXT, true, [3126, 10037]),
    ("text_pattern_ops", Type::TEXT, false, [4217, 10056]),
    ("time_ops", Type::TIME, true, [10038, 10039]),
    ("timestamp_ops", Type::TIMESTAMP, true, [3128, 10046]),
    ("timestamptz_ops", Type::TIMESTAMPTZ, true, [3127, 10040]),
    ("timetz_ops", Type::TIMETZ, true, [10041, 10042]),
    ("uuid_ops", Type::UUID, true, [10065, 10066]),
    ("varchar_ops", Type::TEXT, false, [10044, 10045]),
    ("varchar_pattern_ops", Type::TEXT, false, [4218, 10057]),
];

pub(super) fn operator_class(index: &Index, key: &IndexKey) -> Oid {
    if let Some(class) = index.class_of(key) {
        return class.oid;
    }
    ordered_class(key, index.method)
}

pub(super) fn ordered_class(key: &IndexKey, method: Method) -> Oid {
    let ty = match key.ty {
        Type::VARCHAR => Type::TEXT,
        Type::CIDR => Type::INET,
        Type::CITEXT => Type::TEXT,
        ty if ty.is_reg() => Type::OID,
        ty => generic(ty),
    };
    let class = CLASSES.iter().find(|&&(name, input, is_default, _)| {
        key.class.as_ref().map_or(is_default && input == ty, |class| class == name)
    });
    class.map_or(0, |(.., oids)| oids[usize::from(method == Method::Hash)])
}

pub(super) fn is_operator_class(oid: Oid) -> bool {
    CLASSES.iter().any(|(.., oids)| oids.contains(&oid)) || operator_class::CLASSES.iter().any(|class| class.oid == oid)
}

pub(super) fn operator_classes(rows: &mut Rows) -> Result<()> {
    for &(name, ty, is_default, oids) in CLASSES {
        for (oid, method) in oids.into_iter().zip([Method::BTree.oid(), Method::Hash.oid()]) {
            row! { rows;
                oid: oid, opcmethod: method, opcname: name, opcnamespace: PG_CATALOG,
                opcowner: rows.role(SYSTEM_OWNER), opcintype: ty.oid(), opcdefault: is_default,
            }
        }
    }
    for class in operator_class::CLASSES.iter() {
        let namespace =
            class.extension.map_or(Some(PG_CATALOG), |name| rows.cx.schema.extension(name).map(|it| it.namespace));
        let Some(namespace) = namespace else { continue };
        row! { rows;
            oid: class.oid, opcmethod: class.method.oid(), opcname: &*class.name, opcnamespace: namespace,
            opcowner: rows.role(SYSTEM_OWNER), opcintype: class.input.oid(), opcdefault: class.is_default,
        }
    }
    Ok(())
}

pub(super) fn access_methods(rows: &mut Rows) -> Result<()> {
    for (oid, name, kind) in [(HEAP, "heap", "t")].into_iter().chain(Method::ALL.map(|it| (it.oid(), it.name(), "i"))) {
        row! { rows; oid: oid, amname: name, amtype: kind }
    }
    Ok(())
}

pub(super) fn search_configurations(rows: &mut Rows) -> Result<()> {
    for config in SearchConfig::ALL {
        row! { rows; oid: config.oid, cfgname: config.name, cfgnamespace: PG_CATALOG, cfgowner: rows.role(SYSTEM_OWNER) }
    }
    Ok(())
}

pub(super) fn search_dictionaries(rows: &mut Rows) -> Result<()> {
    for (oid, name) in SearchConfig::ALL.iter().map(|config| config.dictionary()) {
        row! { rows; oid: oid, dictname: name, dictnamespace: PG_CATALOG, dictowner: rows.role(SYSTEM_OWNER) }
    }
    Ok(())
}

pub(super) fn languages(rows: &mut Rows) -> Result<()> {
    for (oid, name) in LANGUAGES {
        row! { rows;
            oid: oid, lanname: name, lanowner: rows.role(SYSTEM_OWNER), lanispl: oid == PLPGSQL_LANGUAGE,
            lanpltrusted: oid != INTERNAL_LANGUAGE,
        }
    }
    Ok(())
}

pub(super) fn tablespaces(rows: &mut Rows) -> Result<()> {
    row! { rows; oid: TABLESPACE, spcname: "pg_default", spcowner: rows.role(SYSTEM_OWNER) }
    Ok(())
}

pub(super) fn time_zones(rows: &mut Rows) -> Result<()> {
    for zone in Zone::names().iter().filter_map(|name| Zone::parse(name)) {
        let (abbreviation, seconds, is_dst) = zone.describe(rows.cx.session.transaction_micros);
        let offset = Interval { months: 0, days: 0, micros: i64::from(seconds) * 1_000_000 };
        row! { rows; name: zone.name(), abbrev: abbreviation, utc_offset: offset, is_dst: is_dst }
    }
    Ok(())
}

/// The abbreviations that some zone has now.
pub(super) fn zone_abbreviations(rows: &mut Rows) -> Result<()> {
    let zones = Zone::names().into_iter().filter_map(|name| Zone::parse(&name));
    let all = zones.map(|zone| zone.describe(rows.cx.session.transaction_micros));
    let distinct = BTreeMap::from_iter(all.map(|(name, seconds, is_dst)| (name.to_string(), (seconds, is_dst))));
    for (name, (seconds, is_dst)) in distinct.into_iter().filter(|it| it.0.starts_with(char::is_alphabetic)) {
        let offset = Interval { months: 0, days: 0, micros: i64::from(seconds) * 1_000_000 };
        row! { rows; abbrev: name, utc_offset: offset, is_dst: is_dst }
    }
    Ok(())
}
