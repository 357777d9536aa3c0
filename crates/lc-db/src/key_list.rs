//! The keys of a request that waits for another node. A node checks them at every tick while it holds its lock. Most
//! checks depend only on a key's table and primary, so they need only a sample of each.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use bytes::Bytes;
use lc_policy::Tables;
use parking_lot::Mutex;

/// Keys in the order of their request. A clone shares them and their samples.
#[derive(Clone, Default)]
pub struct KeyList(Option<Arc<Shared>>);

struct Shared {
    keys: Vec<Bytes>,
    /// A version of the tables, and the indexes of the samples under that version.
    samples: Mutex<Option<(u64, Vec<usize>)>>,
}

impl KeyList {
    /// Copies keys.
    pub fn copied(keys: &[&[u8]]) -> KeyList {
        in_one_buffer(keys).collect::<Vec<Bytes>>().into()
    }

    /// Whether the keys are so many that [`KeyList::samples`] leaves some out.
    pub fn is_sampled(&self) -> bool {
        self.len() > UNSAMPLED_KEYS_MAX
    }

    /// The first key of each table, home and primary, or all keys if they are few. Only the first call for a version
    /// of the tables reads every key.
    pub fn samples(&self, tables: &Tables) -> Vec<&[u8]> {
        let Some(shared) = self.0.as_ref().filter(|_| self.is_sampled()) else { return self.slices().collect() };
        let mut samples = shared.samples.lock();
        samples.take_if(|(version, _)| *version != tables.version);
        let (_, indexes) = samples.get_or_insert_with(|| {
            let mut is_sample = tables.sample_filter();
            (tables.version, (0..self.len()).filter(|&index| is_sample(&self[index])).collect())
        });
        indexes.iter().map(|&index| self[index].as_ref()).collect()
    }

    /// All keys.
    pub fn slices(&self) -> impl ExactSizeIterator<Item = &[u8]> {
        self.iter().map(AsRef::as_ref)
    }
}

/// Copies words into one allocation, because a node frees them while it holds its lock.
pub(crate) fn in_one_buffer<'a>(words: &'a [&[u8]]) -> impl Iterator<Item = Bytes> + 'a {
    let mut buffer = Bytes::from(words.concat());
    words.iter().map(move |word| buffer.split_to(word.len()))
}

impl From<Vec<Bytes>> for KeyList {
    fn from(keys: Vec<Bytes>) -> KeyList {
        KeyList(Some(Arc::new(Shared { keys, samples: Mutex::new(None) })))
    }
}

impl Deref for KeyList {
    type Target = [Bytes];

    fn deref(&self) -> &[Bytes] {
        self.0.as_ref().map_or(&[], |shared| &shared.keys)
    }
}

impl PartialEq for KeyList {
    fn eq(&self, other: &KeyList) -> bool {
        **self == **other
    }
}

impl fmt::Debug for KeyList {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        (**self).fmt(formatter)
    }
}

/// For so few keys, picking samples would take longer than it saves.
const UNSAMPLED_KEYS_MAX: usize = 256;

#[cfg(test)]
mod tests {
    use lc_policy::{Policy, Table, Tables};

    use super::KeyList;

    fn tables(version: u64, names: &[&str]) -> Tables {
        let table = |name: &&str| Table {
            name: (*name).to_owned(),
            version,
            policy: Policy::default(),
            placement_version: 0,
            target: None,
        };
        Tables::new(version, names.iter().map(table).collect())
    }

    #[test]
    fn the_samples_follow_a_change_of_the_tables() {
        let keys: Vec<String> = ["a", "b"].iter().flat_map(|it| (0..500).map(move |at| format!("{it}:{at}"))).collect();
        let list = KeyList::copied(&keys.iter().map(String::as_bytes).collect::<Vec<_>>());
        assert_eq!(list.samples(&tables(1, &[])), [b"a:0"]);
        assert_eq!(list.clone().samples(&tables(2, &["b"])), [b"a:0", b"b:0"]);
        assert_eq!(list.samples(&tables(3, &[])), [b"a:0"]);
    }

    #[test]
    fn few_keys_are_their_own_samples() {
        let keys = ["a", "", "a"].map(str::as_bytes);
        assert_eq!(KeyList::copied(&keys).samples(&tables(1, &[])), keys);
        assert_eq!(KeyList::default(), KeyList::copied(&[]));
    }
}
