//! The texts of scripts that clients name by their SHA-1, as `EVALSHA` does. They are known to this process only; a client that is told `NOSCRIPT` sends the text.

use std::collections::VecDeque;
use std::sync::LazyLock;

use bytes::Bytes;
use foldhash::HashMap;
use parking_lot::Mutex;
use sha1::{Digest, Sha1};

/// The SHA-1 of a text, in hexadecimal.
pub fn sha1_of(text: &[u8]) -> String {
    Sha1::digest(text).iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Texts within one memory limit. The oldest one that has not been used lately is evicted.
#[derive(Default)]
struct Pool {
    /// Each text, and whether it was used since it last came up for eviction.
    by_name: HashMap<Bytes, (Bytes, bool)>,
    /// The name of each text. Every run remembers its script, and finding it here takes far less time than its SHA-1.
    names: HashMap<Bytes, Bytes>,
    /// The names, the oldest first.
    order: VecDeque<Bytes>,
    bytes: usize,
}

/// Scripts that a client has loaded are kept apart, so that no number of `EVAL` commands evicts them.
#[derive(Default)]
struct Texts {
    loaded: Pool,
    evaluated: Pool,
}

static TEXTS: LazyLock<Mutex<Texts>> = LazyLock::new(Mutex::default);

impl Pool {
    fn insert(&mut self, text: &[u8], bytes_max: usize) -> Bytes {
        if let Some(name) = self.names.get(text) {
            return name.clone();
        }
        let (name, text) = (Bytes::from(sha1_of(text)), Bytes::copy_from_slice(text));
        self.bytes += text.len() + TEXT_COST_BYTES;
        while self.bytes > bytes_max
            && let Some(oldest) = self.order.pop_front()
        {
            if self.by_name.get_mut(&oldest).is_some_and(|(_, is_used)| std::mem::take(is_used)) {
                self.order.push_back(oldest);
            } else if let Some((text, _)) = self.by_name.remove(&oldest) {
                self.bytes -= text.len() + TEXT_COST_BYTES;
                self.names.remove(&text);
            }
        }
        self.by_name.insert(name.clone(), (text.clone(), false));
        self.names.insert(text, name.clone());
        self.order.push_back(name.clone());
        name
    }

    fn find(&mut self, name: &[u8]) -> Option<Bytes> {
        let (text, is_used) = self.by_name.get_mut(name)?;
        *is_used = true;
        Some(text.clone())
    }
}

/// Remembers the text of a script that has run; returns its name.
pub fn remember(text: &[u8]) -> Bytes {
    let mut texts = TEXTS.lock();
    let loaded = texts.loaded.names.get(text).cloned();
    loaded.unwrap_or_else(|| texts.evaluated.insert(text, EVALUATED_BYTES_MAX))
}

/// Remembers a text for `SCRIPT LOAD`; returns its name.
pub fn load(text: &[u8]) -> Bytes {
    TEXTS.lock().loaded.insert(text, LOADED_BYTES_MAX)
}

/// The text of this name, in any case.
pub fn find(name: &[u8]) -> Option<Bytes> {
    let (name, mut texts) = (name.to_ascii_lowercase(), TEXTS.lock());
    texts.loaded.find(&name).or_else(|| texts.evaluated.find(&name))
}

/// Whether this text is known.
pub fn has_text(text: &[u8]) -> bool {
    let texts = TEXTS.lock();
    texts.loaded.names.contains_key(text) || texts.evaluated.names.contains_key(text)
}

/// Forgets all texts.
pub fn forget_all() {
    *TEXTS.lock() = Texts::default();
}

const LOADED_BYTES_MAX: usize = 48 << 20;
const EVALUATED_BYTES_MAX: usize = 16 << 20;
/// Memory of a text beside its bytes.
const TEXT_COST_BYTES: usize = 400;

#[cfg(test)]
mod tests {
    use super::{EVALUATED_BYTES_MAX, find, forget_all, load, remember, sha1_of};

    #[test]
    fn only_unused_texts_that_nobody_loaded_make_space() {
        assert_eq!(sha1_of(b"return 1"), "e0e1f9fabfc9d4800c877a703b823ac0578ff8db");
        let (loaded, used, unused) = (load(b"return 1"), remember(b"return 2"), remember(b"return 3"));
        for number in 0..6_u8 {
            assert_eq!(find(&used.to_ascii_uppercase()).as_deref(), Some(b"return 2".as_slice()));
            remember(&vec![number; EVALUATED_BYTES_MAX / 4]);
        }
        assert_eq!([&loaded, &used, &unused].map(|name| find(name).is_some()), [true, true, false]);
        forget_all();
        assert_eq!((find(&loaded), find(&used)), (None, None));
    }
}
