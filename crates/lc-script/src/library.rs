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

#[derive(Default)]
struct Texts {
    by_name: HashMap<Bytes, Bytes>,
    /// The name of each text. Every run remembers its script, and finding it here takes far less time than its SHA-1.
    names: HashMap<Bytes, Bytes>,
    /// The texts, the oldest first.
    order: VecDeque<Bytes>,
    bytes: usize,
}

static TEXTS: LazyLock<Mutex<Texts>> = LazyLock::new(Mutex::default);

/// Remembers a text; returns its name. The oldest ones make room.
pub fn remember(text: &[u8]) -> Bytes {
    let mut texts = TEXTS.lock();
    let Texts { by_name, names, order, bytes } = &mut *texts;
    if let Some(name) = names.get(text) {
        return name.clone();
    }
    let (name, text) = (Bytes::from(sha1_of(text)), Bytes::copy_from_slice(text));
    *bytes += text.len() + TEXT_COST_BYTES;
    by_name.insert(name.clone(), text.clone());
    names.insert(text.clone(), name.clone());
    order.push_back(text);
    while *bytes > BYTES_MAX
        && order.len() > 1
        && let Some(oldest) = order.pop_front()
    {
        *bytes -= oldest.len() + TEXT_COST_BYTES;
        by_name.remove(&names.remove(&oldest).unwrap_or_default());
    }
    name
}

/// The text of this name, in any case.
pub fn find(name: &[u8]) -> Option<Bytes> {
    TEXTS.lock().by_name.get(name.to_ascii_lowercase().as_slice()).cloned()
}

/// Forgets all texts.
pub fn forget_all() {
    *TEXTS.lock() = Texts::default();
}

const BYTES_MAX: usize = 64 << 20;
/// Memory of a text beside its bytes.
const TEXT_COST_BYTES: usize = 400;

#[cfg(test)]
mod tests {
    use super::{BYTES_MAX, find, forget_all, remember, sha1_of};

    #[test]
    fn texts_are_found_by_their_name_until_newer_ones_need_the_room() {
        assert_eq!(sha1_of(b"return 1"), "e0e1f9fabfc9d4800c877a703b823ac0578ff8db");
        let name = remember(b"return 1");
        assert_eq!(find(&name.to_ascii_uppercase()).as_deref(), Some(b"return 1".as_slice()));
        for number in 0..4_u8 {
            remember(&vec![number; BYTES_MAX / 3]);
        }
        assert_eq!(find(&name), None);
        assert!(find(sha1_of(&vec![3; BYTES_MAX / 3]).as_bytes()).is_some());
        forget_all();
        assert_eq!(find(sha1_of(&vec![3; BYTES_MAX / 3]).as_bytes()), None);
    }
}
