//! The `hash_tags` dial: whether a table also has the keys that begin with its name inside a Redis hash tag.
//!
//! Cluster clients need a hash tag to keep related keys in one slot, and libraries put it first: `{bull}:mail:1`, `{users:42}:cart`.

use crate::text::Words;
use crate::{Dial, Error, table_of};

/// The table that a key names in a leading hash tag: `bull` for `{bull}:mail` and for `{bull:mail}:1`.
pub fn tagged_table_of(key: &[u8]) -> Option<&[u8]> {
    tagged_name(table_of(key))
}

/// The same for the part of a key before its first `:`.
pub(crate) fn tagged_name(prefix: &[u8]) -> Option<&[u8]> {
    prefix.strip_prefix(b"{").map(|name| name.strip_suffix(b"}").unwrap_or(name))
}

pub(crate) fn parse(text: &str) -> Result<bool, Error> {
    let words = Words::of(Dial::HashTags, text)?;
    match (words.word.as_str(), words.argument) {
        ("on", None) => Ok(true),
        ("off", None) => Ok(false),
        _ => Err(words.unknown(&["on", "off"])),
    }
}

pub(crate) fn print(is_on: bool) -> &'static str {
    if is_on { "on" } else { "off" }
}

#[cfg(test)]
mod tests {
    use crate::{Policy, Table, Tables};

    #[test]
    fn a_hash_tag_may_end_with_the_name_of_the_home() {
        assert_eq!(crate::Home::Segment(2).of_key(b"{users:oslo}:1"), Some(b"oslo".as_slice()));
    }

    #[test]
    fn only_a_table_with_hash_tags_has_the_keys_that_name_it_in_braces() {
        let table = |name: &str, setting| {
            let policy = Policy::from_words([("hash_tags", setting)]).expect("valid");
            assert_eq!(
                policy.to_toml().contains("hash_tags"),
                setting == "on",
                "earlier releases do not know the dial"
            );
            Table { name: name.to_owned(), version: 1, policy, placement_version: 0, target: None }
        };
        let tables = Tables::new(1, vec![table("bull", "on"), table("old", "off")]);
        for key in ["bull:1", "{bull}:mail:1", "{bull:mail}:1", "{bull}:"] {
            assert_eq!(tables.of_key(key.as_bytes()).name, "bull", "{key}");
        }
        for key in ["{old}:1", "{bull}", "{bull}x:1", "{{bull}}:1", "bull}:1", "x{bull}:1", "{}:1", "{:1"] {
            assert_eq!(tables.of_key(key.as_bytes()).name, "default", "{key}");
        }
    }
}
