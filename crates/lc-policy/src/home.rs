//! Which region is a record's home, and so executes its writes.

mod shares;

use std::fmt;

use lc_core::Slot;

use crate::text::Words;
use crate::{Dial, Error};

/// The rule that gives each key of a table the name of its home region. As text: `eu-west`, `segment(2)`, `hash`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub enum Home {
    /// Nobody has said it yet, as in a preset.
    #[default]
    Unsaid,
    /// One region for the whole table.
    Region(String),
    /// The region that this part of the key names, counted from 1: for `segment(2)`, `users:eu-west:42` has its home in
    /// eu-west.
    Segment(u8),
    /// Spread over these regions by the slot of the key. The list stays when a region joins, so that no key moves. An
    /// empty list stands for the regions that the table has when it is declared.
    Hash(Vec<String>),
}

impl Home {
    /// The name of the key's home region; `None`: the key has no such part. The name may be of no region.
    pub fn of_key<'a>(&'a self, key: &'a [u8]) -> Option<&'a [u8]> {
        match self {
            Home::Unsaid => None,
            Home::Region(name) => Some(name.as_bytes()),
            Home::Segment(number) => {
                let segment = key.split(|&byte| byte == b':').nth(usize::from(*number).checked_sub(1)?)?;
                // The segment may close a leading hash tag, as in `{users:eu-west}:42`.
                Some(segment.strip_suffix(b"}").filter(|_| key.starts_with(b"{")).unwrap_or(segment))
            }
            Home::Hash(names) => names.get(Home::position(key, names.len())).map(|name| name.as_bytes()),
        }
    }

    /// All that the rule uses of a key: nothing, a region's name, or its slot. Unlike the home, this is the same in
    /// every shard and after every failover.
    pub fn selector(&self, key: &[u8]) -> String {
        match self {
            Home::Unsaid | Home::Region(_) => String::new(),
            Home::Segment(_) => String::from_utf8_lossy(self.of_key(key).unwrap_or_default()).into_owned(),
            Home::Hash(_) => Slot::of(key).number().to_string(),
        }
    }

    /// The home of the keys with this [selector](Home::selector).
    pub fn of_selector<'a>(&'a self, selector: &'a str) -> Option<&'a str> {
        match self {
            Home::Unsaid => None,
            Home::Region(name) => Some(name),
            Home::Segment(_) => Some(selector),
            Home::Hash(names) => Some(names.get(Home::position_of_slot(selector.parse().ok()?, names.len()))?),
        }
    }

    /// The position of a key's home in a `hash` rule over `count` regions.
    pub(crate) fn position(key: &[u8], count: usize) -> usize {
        Home::position_of_slot(Slot::of(key).number(), count)
    }

    fn position_of_slot(slot: u16, count: usize) -> usize {
        usize::from(slot) * count / usize::from(Slot::COUNT)
    }

    /// The regions that the rule names.
    pub fn named(&self) -> &[String] {
        match self {
            Home::Region(name) => std::slice::from_ref(name),
            Home::Hash(names) => names,
            Home::Unsaid | Home::Segment(_) => &[],
        }
    }

    /// The same rule after `gone` was removed from the cluster: `heir` takes its place.
    #[must_use]
    pub fn inherited(&self, gone: &str, heir: &str) -> Home {
        self.partly_inherited(gone, heir, |_| true)
    }

    /// Like [`Home::inherited`], but only at the positions in [`Home::named`] that satisfy `moves`.
    #[must_use]
    pub fn partly_inherited(&self, gone: &str, heir: &str, moves: impl Fn(usize) -> bool) -> Home {
        let renamed =
            |(place, name): (usize, &String)| if name == gone && moves(place) { heir } else { name }.to_owned();
        match self {
            Home::Region(name) => Home::Region(renamed((0, name))),
            Home::Hash(names) => Home::Hash(names.iter().enumerate().map(renamed).collect()),
            Home::Unsaid | Home::Segment(_) => self.clone(),
        }
    }

    /// Reads the argument of `home(...)`.
    pub(crate) fn parse(words: &Words<'_>, text: &str) -> Result<Home, Error> {
        let inner = Words::of(Dial::Writers, text)?;
        match (inner.word.as_str(), inner.argument) {
            ("segment", Some(number)) => match number.parse::<u8>() {
                Ok(number) if number > 0 => Ok(Home::Segment(number)),
                _ => Err(words.wrong("key segments are numbered from 1, as in home(segment(2)) for users:eu-west:42")),
            },
            ("segment", None) => {
                Err(words.wrong("specify the key segment that names the region, as in home(segment(2))"))
            }
            ("hash", None) => Ok(Home::Hash(Vec::new())),
            ("hash", Some(names)) => {
                // Each place counts: a region stands twice where it has taken another one's place.
                Ok(Home::Hash(names.split(',').map(|name| name.trim().to_owned()).collect()))
            }
            (_, None) if !text.trim().is_empty() => Ok(Home::Region(text.trim().to_owned())),
            _ => Err(words.wrong("write home(eu-west), home(segment(2)) or home(hash)")),
        }
    }
}

impl fmt::Display for Home {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Home::Unsaid => Ok(()),
            Home::Region(name) => f.write_str(name),
            Home::Segment(number) => write!(f, "segment({number})"),
            Home::Hash(names) if names.is_empty() => f.write_str("hash"),
            Home::Hash(names) => write!(f, "hash({})", names.join(", ")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Home;

    #[test]
    fn each_key_has_a_home_by_its_tables_rule() {
        let name =
            |home: &Home, key: &str| home.of_key(key.as_bytes()).map(|name| String::from_utf8_lossy(name).into_owned());
        assert_eq!(name(&Home::Region("oslo".to_owned()), "orders:1").as_deref(), Some("oslo"));
        assert_eq!(name(&Home::Segment(2), "users:kyiv:42").as_deref(), Some("kyiv"));
        assert_eq!(name(&Home::Segment(2), "users"), None);
        let hash = Home::Hash(vec!["kyiv".to_owned(), "oslo".to_owned(), "rome".to_owned()]);
        let homes: Vec<String> = (0..300).filter_map(|number| name(&hash, &format!("jobs:{number}"))).collect();
        for region in ["kyiv", "oslo", "rome"] {
            let share = homes.iter().filter(|home| *home == region).count();
            assert!((60..140).contains(&share), "{region} is home of {share} of 300 keys");
        }
        let (one, other) = (name(&hash, "jobs:{7}:a"), name(&hash, "jobs:{7}:b"));
        assert_eq!(one, other, "keys with one tag have one home");
    }

    #[test]
    fn an_heir_takes_the_place_of_a_region_that_is_gone() {
        let hash = Home::Hash(vec!["kyiv".to_owned(), "oslo".to_owned()]);
        assert_eq!(hash.inherited("oslo", "rome").to_string(), "hash(kyiv, rome)");
        assert_eq!(Home::Region("oslo".to_owned()).inherited("oslo", "rome").to_string(), "rome");
        assert_eq!(Home::Region("kyiv".to_owned()).inherited("oslo", "rome").to_string(), "kyiv");
    }
}
