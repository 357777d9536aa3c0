//! The tables and keys of SQL databases. Database `shop` is the table `sql@shop`, a name that no other table can have.

use crate::{Cache, Dial, Durability, Home, Merge, Placement, Policy, Read, Rehome, Writers};

/// The number of the partition that stores a database's `GLOBAL` tables.
pub const SQL_GLOBAL_PARTITION: u8 = 1;

/// The name of a database's table.
pub fn sql_table(database: &str) -> String {
    format!("{PREFIX}{database}")
}

/// The name of a partition's table. Partition 0 is the database's own.
pub fn sql_partition_table(database: &str, partition: u8) -> String {
    if partition == 0 { sql_table(database) } else { format!("{PREFIX}{database}:{partition}") }
}

/// The inverse of [`sql_partition_table`].
pub fn sql_partition(table: &str) -> Option<(&str, u8)> {
    let name = table.strip_prefix(PREFIX)?;
    let Some((database, number)) = name.split_once(':') else { return Some((name, 0)) };
    Some((database, number.parse().ok().filter(|_| !number.starts_with(['0', '+']))?))
}

/// The database of which a table stores a partition, if it stores one.
pub fn sql_database(table: &str) -> Option<&str> {
    table.strip_prefix(PREFIX)?.split(':').next()
}

/// A key of a database's table. No client can name it.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SqlKey {
    /// Stands for the whole database in checks of rights, placement and primaries. It is never written, so an operation
    /// that declares it waits for no other write.
    Database,
    /// Named by the first op of an entry whose maps no snapshot can read yet.
    Unpublished,
    /// An ordered map.
    Map(u64),
}

impl SqlKey {
    /// The map of descriptors.
    pub const SCHEMA: SqlKey = SqlKey::Map(0);
    /// The blocks of a large commit that are not folded into their maps yet.
    pub const OVERLAY: SqlKey = SqlKey::Map(5);
    /// The record that commits those blocks.
    pub const OVERLAY_STATE: SqlKey = SqlKey::Map(6);

    /// Its stored form.
    pub fn in_table(self, table: &str) -> Vec<u8> {
        let name = match self {
            SqlKey::Database => String::new(),
            SqlKey::Unpublished => "u".to_owned(),
            SqlKey::Map(id) => id.to_string(),
        };
        [table.as_bytes(), b":", name.as_bytes(), SUFFIX].concat()
    }

    /// The inverse of [`SqlKey::in_table`].
    #[inline]
    pub fn parse(key: &[u8]) -> Option<(&[u8], SqlKey)> {
        let start = key.strip_suffix(SUFFIX).filter(|start| start.starts_with(PREFIX.as_bytes()))?;
        let colon = start.iter().rposition(|&byte| byte == b':').filter(|_| start.iter().all(|byte| *byte != 0))?;
        let parsed = match &start[colon + 1..] {
            b"" => SqlKey::Database,
            b"u" => SqlKey::Unpublished,
            digits => SqlKey::Map(str::from_utf8(digits).ok()?.parse().ok()?),
        };
        Some((&start[..colon], parsed))
    }
}

impl Policy {
    /// A dial whose setting a database's table cannot have. Constraints need one primary, and every row. Sessions
    /// choose their own read level, and are forwarded from any region.
    pub fn unfit_for_sql(&self) -> Option<Dial> {
        let checks = [
            (Dial::Writers, matches!(self.writers, Writers::Home(Home::Region(_) | Home::Unsaid))),
            (Dial::Merge, self.merge == Merge::Typed),
            (Dial::Within, self.residency.within.is_none()),
            (Dial::Placement, self.placement == Placement::Everywhere),
            (Dial::Read, self.read == Read::Strong),
            (Dial::Rehome, self.rehome == Rehome::Manual),
            (Dial::HashTags, !self.hash_tags),
            (Dial::Cache, self.cache == Cache::Off),
            (Dial::Durability, self.durability == Durability::Manual),
            (Dial::Partitioned, !self.residency.is_partitioned),
            (Dial::GlobalFields, self.residency.global_fields.is_empty()),
        ];
        checks.into_iter().find(|(_, fits)| !fits).map(|(dial, _)| dial)
    }
}

const PREFIX: &str = "sql@";
const SUFFIX: &[u8] = b"\0sql\0";

#[cfg(test)]
mod tests {
    use super::SqlKey;
    use crate::{KeyClass, client_key, mark_of, slot_of, stored_key};

    #[test]
    fn the_keys_of_a_database_share_a_slot_and_no_client_reaches_them() {
        for key in [SqlKey::Database, SqlKey::Unpublished, SqlKey::SCHEMA, SqlKey::Map(u64::MAX)] {
            let stored = key.in_table("sql@shop");
            assert_eq!(SqlKey::parse(&stored), Some((&b"sql@shop"[..], key)));
            assert_eq!((KeyClass::of(&stored), slot_of(&stored)), (KeyClass::Sql, slot_of(b"sql@shop")));
            assert_eq!(slot_of(&key.in_table("sql@shop:3")), slot_of(&stored));
            let of_client = stored_key(&stored);
            assert_eq!((KeyClass::of(&of_client), &*client_key(&of_client)), (KeyClass::Record, &*stored));
        }
    }

    #[test]
    fn the_stored_form_is_the_documented_one() {
        let keys = [SqlKey::Database, SqlKey::Unpublished, SqlKey::Map(17)].map(|key| key.in_table("sql@shop"));
        assert_eq!(keys, [&b"sql@shop:\0sql\0"[..], b"sql@shop:u\0sql\0", b"sql@shop:17\0sql\0"]);
    }

    #[test]
    fn similar_keys_of_clients_are_stored_as_they_are() {
        for key in [&b"sql.shop:17"[..], b"sql.shop:17\0sql\0", b"sql@shop:17"] {
            assert_eq!((KeyClass::of(key), &*stored_key(key)), (KeyClass::Record, key));
        }
        assert_eq!(KeyClass::of(&mark_of(b"sql@shop:1", b":1\0sql\0")), KeyClass::RequestId);
    }
}
