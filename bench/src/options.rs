//! `--name NUMBER` pairs; every option of this program is a number.

use std::collections::BTreeMap;

use crate::Failure;

/// The numbers given on the command line.
pub struct Options(BTreeMap<String, u64>);

impl Options {
    /// Refuses anything that is not a `--name NUMBER` pair.
    pub fn parse(arguments: &[String]) -> Result<Self, Failure> {
        let mut numbers = BTreeMap::new();
        for pair in arguments.chunks(2) {
            let [name, value] = pair else { return Err(format!("{} needs a number", pair[0]).into()) };
            let name = name.strip_prefix("--").ok_or_else(|| format!("`{name}` is not an option"))?;
            numbers.insert(name.to_owned(), value.parse().map_err(|_| format!("--{name} needs a number"))?);
        }
        Ok(Self(numbers))
    }

    /// An option that must be there.
    pub fn needed(&self, name: &str) -> Result<u64, Failure> {
        self.0.get(name).copied().ok_or_else(|| format!("--{name} is missing").into())
    }

    /// An option with a default.
    pub fn or(&self, name: &str, default: u64) -> u64 {
        self.0.get(name).copied().unwrap_or(default)
    }

    /// A port that may be absent.
    pub fn optional_port(&self, name: &str) -> Result<Option<u16>, Failure> {
        self.0.contains_key(name).then(|| self.port(name)).transpose()
    }

    /// A port that must be there.
    pub fn port(&self, name: &str) -> Result<u16, Failure> {
        Ok(u16::try_from(self.needed(name)?)?)
    }
}
