//! The `cache` dial: a size limit above which a table's least used keys are evicted.

use std::fmt;
use std::str::FromStr;

use crate::text::Words;
use crate::{Dial, Error};

/// The `cache` dial. As text: `off`, `lru(512MiB)`, `lfu(2GB)`.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Cache {
    /// No key is ever evicted.
    #[default]
    Off,
    /// Above this many bytes, the least recently used keys are evicted.
    Lru(u64),
    /// Above this many bytes, the least frequently used keys are evicted.
    Lfu(u64),
}

impl Cache {
    /// The size limit; `None` if the table is not a cache.
    pub fn bytes_max(self) -> Option<u64> {
        match self {
            Cache::Off => None,
            Cache::Lru(bytes) | Cache::Lfu(bytes) => Some(bytes),
        }
    }

    /// The corresponding value of Redis' `maxmemory-policy`.
    pub fn redis_policy(self) -> &'static str {
        match self {
            Cache::Off => "noeviction",
            Cache::Lru(_) => "allkeys-lru",
            Cache::Lfu(_) => "allkeys-lfu",
        }
    }
}

impl fmt::Display for Cache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (rule, bytes) = match *self {
            Cache::Off => return f.write_str("off"),
            Cache::Lru(bytes) => ("lru", bytes),
            Cache::Lfu(bytes) => ("lfu", bytes),
        };
        let (unit, size) = UNITS.into_iter().find(|(_, size)| bytes.is_multiple_of(*size)).unwrap_or(("B", 1));
        write!(f, "{rule}({}{unit})", bytes / size)
    }
}

impl FromStr for Cache {
    type Err = Error;

    fn from_str(text: &str) -> Result<Cache, Error> {
        let words = Words::of(Dial::Cache, text)?;
        let rule = match (words.word.as_str(), words.argument) {
            ("off", None) => return Ok(Cache::Off),
            ("lru", _) => Cache::Lru,
            ("lfu", _) => Cache::Lfu,
            _ => return Err(words.unknown(&["off", "lru(512MiB)", "lfu(512MiB)"])),
        };
        let size = words.argument.unwrap_or_default();
        let (number, unit) = size.split_at(size.find(|letter: char| !letter.is_ascii_digit()).unwrap_or(size.len()));
        let unit = UNITS.into_iter().find(|(name, _)| name.eq_ignore_ascii_case(unit.trim()));
        let bytes = unit.and_then(|(_, size)| number.parse::<u64>().ok()?.checked_mul(size));
        let bytes = bytes.filter(|bytes| (64 << 10..=1 << 40).contains(bytes));
        bytes.map(rule).ok_or_else(|| words.wrong("give a size from 64KiB to 1024GiB, as in lru(512MiB)"))
    }
}

const UNITS: [(&str, u64); 7] = [
    ("GiB", 1 << 30),
    ("GB", 1_000_000_000),
    ("MiB", 1 << 20),
    ("MB", 1_000_000),
    ("KiB", 1 << 10),
    ("KB", 1000),
    ("B", 1),
];

#[cfg(test)]
mod tests {
    use super::Cache;

    #[test]
    fn a_limit_needs_a_unit_and_is_printed_as_it_is_read() {
        for text in ["off", "lru(512MiB)", "lfu(2GB)", "lru(100001B)"] {
            assert_eq!(text.parse::<Cache>().unwrap().to_string(), text);
        }
        assert_eq!("LFU( 100 mb )".parse(), Ok(Cache::Lfu(100_000_000)));
        for text in ["lru", "lru(512)", "lru(1KB)", "lru(99999999999GiB)", "fifo(1GB)", "off(1GB)"] {
            assert!(text.parse::<Cache>().is_err(), "{text}");
        }
    }
}
