//! Picks a few of many keys, for checks that depend only on a key's table and primary.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::{KeyClass, Primary, Tables, Writers, owner_key};

impl Tables {
    /// A filter that passes the first key of each table, home and primary, in this shard and outside it.
    pub fn sample_filter<'k>(&'k self) -> impl FnMut(&'k [u8]) -> bool {
        let (mut seen, mut last) = (BTreeSet::new(), None);
        move |key| {
            let (table, class) = (self.of_key(key), KeyClass::of(key));
            let home = if let Writers::Home(home) = &table.policy.writers { home.of_key(key) } else { None };
            let (is_own, has_braces) = (self.shard().is_none_or(|shard| shard.owns(key)), key.starts_with(b"{"));
            // These determine the class of a client's key while no table is changing. Finding a primary is much slower.
            let traits = Some((Arc::as_ptr(table), home, is_own, has_braces, self.slot_moves().is_frozen(key)));
            let traits = traits.filter(|_| self.preparing().is_none() && class.is_client_data());
            if std::mem::replace(&mut last, traits) == traits && traits.is_some() {
                return false;
            }
            let primary = match self.primary(key) {
                Ok(Primary::Node(node, _)) => Ok(node),
                other => Err(other.ok().map(|primary| primary == Primary::Changing)),
            };
            // A failover discards a global copy with its record, and may exempt keys in braces and stranded writes.
            let owner = if class.is_global() { self.of_key(owner_key(key)) } else { table };
            let discard = (Arc::as_ptr(owner), has_braces, class.survives_failover());
            seen.insert((Arc::as_ptr(table), home, primary, class.is_client_data(), is_own, discard))
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::{Policy, Table, Tables};

    #[test]
    fn each_table_and_home_has_one_sample() {
        let policy = Policy::from_words([("writers", "home(segment(2))")]).unwrap();
        let table = Table { name: "t".to_owned(), version: 1, policy, placement_version: 0, target: None };
        let (tables, keys) = (Tables::new(1, vec![table]), ["a", "t:eu:1", "b", "t:us:1", "t:us:2", "t:eu:2", "u:1"]);
        let mut is_sample = tables.sample_filter();
        let samples: Vec<&str> = keys.into_iter().filter(|key| is_sample(key.as_bytes())).collect();
        assert_eq!(samples, ["a", "t:eu:1", "t:us:1"]);
    }
}
