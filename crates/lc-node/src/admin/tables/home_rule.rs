//! Refuses a home rule under which existing keys would have no home, and so could no longer be written or deleted.

use lc_policy::{Home, Policy, Table, Writers, names_table, parent_of};

use super::super::{Refusal, RefusalKind};
use crate::Node;

impl Node {
    /// Checks the keys that table `name` would have under `policy`. `source` is the table that stores them now.
    pub(super) async fn check_home_rule(&self, name: &str, policy: &Policy, source: &Table) -> Result<(), Refusal> {
        // Every other rule gives every key a home.
        let Writers::Home(home @ Home::Segment(number)) = &policy.writers else { return Ok(()) };
        if source.name == name && source.policy.writers == policy.writers {
            return Ok(());
        }
        if !source.is_held_in(&self.config.region) {
            let text = format!(
                "table {name:?}: {} does not store its keys, so it cannot check them against home({home}); send this \
                 change to a region that stores them",
                self.config.region
            );
            return Err(Refusal::new(RefusalKind::NotOffered, text));
        }
        let (tables, topology) = (self.tables(), self.topology());
        let regions: Vec<&str> = policy.regions(&topology).into_iter().map(|region| region.name.as_str()).collect();
        // The keys of a removed region have the home of its heir.
        let removed = tables.homes().heirs.get(name).into_iter().flat_map(|heirs| heirs.keys());
        let homes: Vec<&str> = regions.iter().copied().chain(removed.map(String::as_str)).collect();
        let belongs = |key: &[u8]| {
            let present = &tables.of_key(key).name;
            present == name || parent_of(present).is_none() && names_table(key, name, policy.hash_tags)
        };
        let fits = |key: &[u8]| home.of_key(key).is_some_and(|named| homes.iter().any(|it| it.as_bytes() == named));
        let (mut count, mut examples) = (0_u64, Vec::new());
        self.visit_all_rows(false, &mut |key, _, is_record| {
            if is_record && belongs(key) && !fits(key) {
                count += 1;
                if examples.len() < EXAMPLES {
                    examples.push(format!("\"{}\"", key[..key.len().min(EXAMPLE_BYTES)].escape_ascii()));
                }
            }
        })
        .await?;
        if count == 0 {
            return Ok(());
        }
        let text = format!(
            "table {name:?}: home({home}) needs one of {} in segment {number} of every key. {count} of its keys would \
             have no home and could not be written, such as {}; rename or delete them, or use one home region or `hash`",
            regions.join(", "),
            examples.join(", ")
        );
        Err(Refusal::new(RefusalKind::Policy, text))
    }
}

const EXAMPLES: usize = 3;
const EXAMPLE_BYTES: usize = 100;
