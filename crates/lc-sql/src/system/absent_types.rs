//! The types of PostgreSQL 15 that have a name and a row in `pg_type`, but no values of their own. A domain of
//! `information_schema` stands for its base type. The others cannot be used.

use std::sync::LazyLock;

use lc_sql_types::{Result, Type};

use super::NAMESPACES;
use super::scan::Rows;
use crate::schema::{Oid, SYSTEM_OWNER};

pub(crate) struct AbsentType {
    pub oid: Oid,
    pub name: &'static str,
    array: Oid,
    length: i16,
    kind: &'static str,
    category: &'static str,
    /// The base type of a domain.
    base: Oid,
    element: Oid,
    align: &'static str,
    storage: &'static str,
    collation: Oid,
}

static ALL: LazyLock<Vec<AbsentType>> = LazyLock::new(|| {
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

pub(super) fn name_of(oid: Oid) -> Option<String> {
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

pub(super) fn describe(rows: &mut Rows) -> Result<()> {
    for it in ALL.iter() {
        let (namespace, owner) = (NAMESPACES[usize::from(it.kind == "d")].0, rows.role(SYSTEM_OWNER));
        row! { rows;
            oid: it.oid, typname: it.name, typnamespace: namespace, typowner: owner, typlen: it.length,
            typbyval: matches!((it.length, it.align), (4, "i") | (8, "d")), typtype: it.kind,
            typcategory: it.category, typisdefined: true, typdelim: ",", typelem: it.element, typarray: it.array,
            typalign: it.align, typstorage: it.storage,
            typbasetype: it.domain_base().map_or(0, Type::oid), typtypmod: -1, typcollation: it.collation,
        }
        if it.array != 0 {
            row! { rows;
                oid: it.array, typname: format!("_{}", it.name), typnamespace: namespace, typowner: owner, typlen: -1, typtype: "b",
                typcategory: "A", typisdefined: true, typdelim: ",", typelem: it.oid,
                typalign: if it.align == "d" { "d" } else { "i" }, typstorage: "x", typtypmod: -1, typcollation: it.collation,
            }
        }
    }
    Ok(())
}
