//! The rows of `pg_type` for the types that have no values of their own.

use lc_sql_types::{Result, Type};

use super::scan::Rows;
use crate::catalog::NAMESPACES;
use crate::catalog::absent_types::ALL;
use crate::schema::SYSTEM_OWNER;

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
