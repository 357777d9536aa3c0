//! The catalogs of extensions. Their types and functions are built in.

use lc_sql_types::Result;

use super::scan::Rows;
use crate::schema::{Oid, PG_CATALOG, SYSTEM_OWNER};

/// Every database has it, so it has no descriptor.
pub(crate) const PLPGSQL: &str = "plpgsql";
const PLPGSQL_OID: Oid = 13567;

/// The name, version and description of each extension that can be created.
pub(crate) const EXTENSIONS: [(&str, &str, &str); 11] = [
    (PLPGSQL, "1.0", "PL/pgSQL procedural language"),
    ("btree_gin", "1.3", "support for indexing common datatypes in GIN"),
    ("btree_gist", "1.7", "support for indexing common datatypes in GiST"),
    ("citext", "1.6", "data type for case-insensitive character strings"),
    ("hstore", "1.8", "data type for storing sets of (key, value) pairs"),
    ("ltree", "1.2", "data type for hierarchical tree-like structures"),
    ("pg_stat_statements", "1.10", "track planning and execution statistics of all SQL statements executed"),
    ("pg_trgm", "1.6", "text similarity measurement and index searching based on trigrams"),
    ("unaccent", "1.1", "text search dictionary that removes accents"),
    ("pgcrypto", "1.3", "cryptographic functions"),
    ("uuid-ossp", "1.1", "generate universally unique identifiers (UUIDs)"),
];

fn is_installed(rows: &Rows, name: &str) -> bool {
    name == PLPGSQL || rows.cx.schema.extension(name).is_some()
}

pub(super) fn installed(rows: &mut Rows) -> Result<()> {
    for (name, version, _) in EXTENSIONS {
        let found = rows.cx.schema.extension(name).map(|it| (it.oid, it.namespace, rows.cx.session.owner_of(it)));
        if let Some((oid, namespace, owner)) =
            found.or((name == PLPGSQL).then_some((PLPGSQL_OID, PG_CATALOG, SYSTEM_OWNER)))
        {
            row! { rows;
                oid: oid, extname: name, extowner: rows.owner(owner), extnamespace: namespace,
                extrelocatable: name != PLPGSQL, extversion: version,
            }
        }
    }
    Ok(())
}

pub(super) fn available(rows: &mut Rows) -> Result<()> {
    for (name, version, comment) in EXTENSIONS {
        let installed = is_installed(rows, name).then_some(version);
        row! { rows; name: name, default_version: version, installed_version: installed, comment: comment }
    }
    Ok(())
}

pub(super) fn versions(rows: &mut Rows) -> Result<()> {
    for (name, version, comment) in EXTENSIONS {
        row! { rows;
            name: name, version: version, installed: is_installed(rows, name), superuser: false, trusted: true,
            relocatable: name != PLPGSQL, schema: (name == PLPGSQL).then_some("pg_catalog"), comment: comment,
        }
    }
    Ok(())
}
