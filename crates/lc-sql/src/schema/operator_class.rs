//! The access methods, and the operator classes of those other than B-tree and hash.

use std::sync::LazyLock;

use lc_sql_types::{Terms, Type, TypeKind};

use super::{Index, IndexKey, Method, Oid, Schema};

pub(crate) struct Class {
    pub oid: Oid,
    pub method: Method,
    pub name: String,
    pub input: Type,
    pub is_default: bool,
    pub extension: Option<&'static str>,
    pub terms: Terms,
}

/// The oids change between releases, and must not be stored.
const FIRST_OID: Oid = 11_000;
const SCALARS: &str = "int2 int4 int8 float4 float8 numeric money oid date time timetz timestamp timestamptz interval \
    macaddr inet text bpchar name char bytea bit varbit uuid bool anyenum";
const RANGES: [Type; 6] =
    [Type::INT4RANGE, Type::INT8RANGE, Type::NUMRANGE, Type::TSRANGE, Type::TSTZRANGE, Type::DATERANGE];

pub(crate) static CLASSES: LazyLock<Vec<Class>> = LazyLock::new(|| {
    use Method::{Brin, Gin, Gist, SpGist};
    let mut all = Vec::new();
    let mut add = |method, name: &str, input, is_default, extension, terms| {
        let (oid, name) = (FIRST_OID + all.len() as Oid, format!("{name}_ops"));
        all.push(Class { oid, method, name, input, is_default, extension, terms });
    };
    add(Gin, "array", Type::ANYARRAY, true, None, Terms::Elements);
    add(Gin, "jsonb", Type::JSONB, true, None, Terms::JsonPathsAndKeys);
    add(Gin, "jsonb_path", Type::JSONB, false, None, Terms::JsonPaths);
    for method in [Gin, Gist] {
        add(method, "tsvector", Type::TSVECTOR, true, None, Terms::Lexemes);
        add(method, &format!("{}_trgm", method.name()), Type::TEXT, false, Some("pg_trgm"), Terms::Trigrams);
        add(method, &format!("{}_hstore", method.name()), Type::HSTORE, true, Some("hstore"), Terms::JsonPathsAndKeys);
    }
    add(Gist, "gist_ltree", Type::LTREE, true, Some("ltree"), Terms::Path);
    add(Gist, "gist__ltree", Type::LTREE.array(), true, Some("ltree"), Terms::None);
    add(Gist, "tsquery", Type::TSQUERY, true, None, Terms::None);
    add(Gist, "point", Type::POINT, true, None, Terms::None);
    add(Gist, "inet", Type::INET, false, None, Terms::Whole);
    add(SpGist, "quad_point", Type::POINT, true, None, Terms::None);
    add(SpGist, "kd_point", Type::POINT, false, None, Terms::None);
    add(SpGist, "text", Type::TEXT, true, None, Terms::Whole);
    add(SpGist, "inet", Type::INET, true, None, Terms::Whole);
    add(Brin, "inet_inclusion", Type::INET, true, None, Terms::Whole);
    for range in RANGES {
        [(Gist, "range"), (SpGist, "range"), (Brin, "range_inclusion")]
            .into_iter()
            .for_each(|(method, name)| add(method, name, range, true, None, Terms::Whole));
    }
    for ty in SCALARS.split_whitespace().filter_map(Type::from_name) {
        let name = ty.name().trim_start_matches("any");
        add(Gin, name, ty, true, Some("btree_gin"), Terms::Whole);
        add(
            Gist,
            &format!("gist_{}", name.replace("money", "cash").replace("varbit", "vbit")),
            ty,
            true,
            Some("btree_gist"),
            Terms::Whole,
        );
        let has_ranges = !["money", "bool", "enum"].contains(&name);
        for kind in ["minmax", "minmax_multi", "bloom"].into_iter().filter(|_| has_ranges) {
            add(Brin, &format!("{name}_{kind}"), ty, kind == "minmax" && ty != Type::INET, None, Terms::Whole);
        }
    }
    all
});

impl Schema {
    /// The extensions that have an index's operator classes.
    pub fn extensions_of(&self, index: &Index) -> impl Iterator<Item = Oid> {
        index.keys.iter().filter_map(move |key| Some(self.extension(index.class_of(key)?.extension?)?.oid))
    }
}

impl Method {
    pub const ALL: [Method; 6] = [Method::BTree, Method::Hash, Method::Gin, Method::Gist, Method::SpGist, Method::Brin];

    pub fn name(self) -> &'static str {
        ["btree", "hash", "gin", "gist", "spgist", "brin"][self as usize]
    }

    pub fn oid(self) -> Oid {
        [403, 405, 2742, 783, 4000, 3580][self as usize]
    }

    /// Whether its classes are among [`CLASSES`].
    pub fn has_classes(self) -> bool {
        !matches!(self, Method::BTree | Method::Hash)
    }
}

impl Class {
    /// The class of this name, or else the default one, if it accepts the type.
    pub fn find(method: Method, ty: Type, name: Option<&str>) -> Option<&'static Class> {
        let input = match ty {
            Type::VARCHAR | Type::CITEXT => Type::TEXT,
            Type::CIDR => Type::INET,
            _ if ty.is_array() => Type::ANYARRAY,
            _ if ty.kind() == TypeKind::Enum => Type::ANYENUM,
            _ => ty,
        };
        let is_meant = |it: &&Class| name.map_or(it.is_default, |name| it.name == name);
        CLASSES.iter().filter(is_meant).find(|it| it.method == method && [ty, input].contains(&it.input))
    }
}

impl IndexKey {
    /// The name of its operator class, unless that is the default, and the parameters after it.
    pub fn class_parts(&self) -> Option<(&str, &str)> {
        self.class.as_ref().map(|class| class.split_at(class.find(' ').unwrap_or(class.len())))
    }
}

impl Index {
    pub fn class_of(&self, key: &IndexKey) -> Option<&'static Class> {
        Class::find(self.method, key.ty, key.class_parts().map(|it| it.0))
    }
}
