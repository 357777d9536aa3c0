//! The types of PostgreSQL 15 that have a name and a row in `pg_type`, but no values of their own. A domain of
//! `information_schema` stands for its base type. The others cannot be used.

use std::sync::LazyLock;

use lc_sql_types::Type;

use crate::schema::Oid;

pub(crate) struct AbsentType {
    pub oid: Oid,
    pub name: &'static str,
    pub array: Oid,
    pub length: i16,
    pub kind: &'static str,
    pub category: &'static str,
    /// The base type of a domain.
    pub base: Oid,
    pub element: Oid,
    pub align: &'static str,
    pub storage: &'static str,
    pub collation: Oid,
}

pub(crate) static ALL: LazyLock<Vec<AbsentType>> = LazyLock::new(|| {
    let parse = |line: &'static str| {
        let [oid, name, array, length, kind, category, base, element, align, storage, collation] =
            Vec::from_iter(line.split(' ')).try_into().ok()?;
        let [oid, array, base, element, collation] =
            [oid, array, base, element, collation].map(|it| it.parse().unwrap_or(0));
        Some(AbsentType {
            oid,
            name,
            array,
            length: length.parse().ok()?,
            kind,
            category,
            base,
            element,
            align,
            storage,
            collation,
        })
    };
    include_str!("absent_types.txt").lines().filter_map(parse).collect()
});

pub(crate) fn absent_type(name: &str) -> Option<&'static AbsentType> {
    ALL.iter().find(|it| it.name == name)
}

pub(crate) fn name_of(oid: Oid) -> Option<String> {
    let found = ALL.iter().find(|it| oid != 0 && [it.oid, it.array].contains(&oid))?;
    let name = found.name;
    let schema = if found.kind == "d" { "information_schema." } else { "" };
    Some(format!("{schema}{name}{}", if found.array == oid { "[]" } else { "" }))
}

impl AbsentType {
    /// The type for which a domain stands.
    pub fn domain_base(&self) -> Option<Type> {
        Type::from_oid(self.base).filter(|_| self.kind == "d")
    }
}
