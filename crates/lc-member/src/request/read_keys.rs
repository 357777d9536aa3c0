//! The keys of a connection's last read, kept so that a receipt can report their staleness.

/// Keys in one buffer that is reused, so that a read allocates nothing.
#[derive(Default)]
pub(super) struct ReadKeys {
    bytes: Vec<u8>,
    ends: Vec<usize>,
}

impl ReadKeys {
    /// Replaces the keys. If they are too large, none are kept, which stands for all keys.
    pub(super) fn set(&mut self, keys: &[&[u8]]) {
        self.bytes.clear();
        self.ends.clear();
        if keys.iter().map(|key| key.len() + size_of::<usize>()).sum::<usize>() > BYTES_MAX {
            return;
        }
        for key in keys {
            self.bytes.extend_from_slice(key);
            self.ends.push(self.bytes.len());
        }
    }

    pub(super) fn get(&self) -> Vec<&[u8]> {
        let starts = std::iter::once(0).chain(self.ends.iter().copied());
        starts.zip(&self.ends).map(|(start, &end)| &self.bytes[start..end]).collect()
    }
}

/// Memory that an idle connection may keep for this.
const BYTES_MAX: usize = 8 << 10;
