//! The commands that one node executes for another. They can have a million words, and a node clones them and reads
//! their keys while it holds its lock.

use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use lc_crdt::RowError;
use lc_policy::Tables;

use crate::consistency::keys_of;
use crate::session::WAIT_ELSEWHERE_MS;
use crate::{KeyList, View, commands};

/// Commands, each with its name and arguments. A clone shares them.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct ForwardedCommands(Arc<Shared>);

#[derive(PartialEq, Debug, Default)]
struct Shared {
    commands: Vec<Vec<Bytes>>,
    /// Only for large commands.
    summary: Option<Summary>,
}

/// The results of reading all words.
#[derive(PartialEq, Debug)]
struct Summary {
    word_count: usize,
    keys: KeyList,
    wait: Option<Duration>,
}

impl ForwardedCommands {
    /// The keys of all commands, in order.
    pub fn keys(&self) -> Vec<&[u8]> {
        self.shared_keys().map_or_else(|| find_keys(self), |keys| keys.slices().collect())
    }

    /// Like [`KeyList::samples`].
    pub fn sample_keys(&self, tables: &Tables) -> Vec<&[u8]> {
        self.shared_keys().map_or_else(|| find_keys(self), |keys| keys.samples(tables))
    }

    /// The keys, which large commands share with the list.
    pub fn key_list(&self) -> KeyList {
        self.shared_keys().cloned().unwrap_or_else(|| KeyList::copied(&find_keys(self)))
    }

    /// The keys of large commands.
    pub fn shared_keys(&self) -> Option<&KeyList> {
        self.0.summary.as_ref().map(|summary| &summary.keys)
    }

    /// Counts the parsing of many words against the budget of a view.
    pub(crate) fn charge(&self, view: &View<'_>) -> Result<(), RowError> {
        view.charge(self.0.summary.as_ref().map_or(0, |summary| summary.word_count / WORDS_PER_LOOKUP))
    }

    /// How long the primary lets a single blocking command wait. `None` for all other commands.
    pub(crate) fn wait(&self) -> Option<Duration> {
        self.0.summary.as_ref().map_or_else(|| find_wait(self), |summary| summary.wait)
    }
}

impl From<Vec<Vec<Bytes>>> for ForwardedCommands {
    fn from(commands: Vec<Vec<Bytes>>) -> ForwardedCommands {
        let word_count = commands.iter().map(Vec::len).sum();
        let summary = (word_count > FEW_WORDS_MAX).then(|| Summary {
            word_count,
            keys: KeyList::copied(&find_keys(&commands)),
            wait: find_wait(&commands),
        });
        ForwardedCommands(Arc::new(Shared { commands, summary }))
    }
}

impl Deref for ForwardedCommands {
    type Target = [Vec<Bytes>];

    fn deref(&self) -> &[Vec<Bytes>] {
        &self.0.commands
    }
}

fn find_keys(commands: &[Vec<Bytes>]) -> Vec<&[u8]> {
    commands.iter().flat_map(|words| keys_of(words)).collect()
}

fn find_wait(commands: &[Vec<Bytes>]) -> Option<Duration> {
    let [words] = commands else { return None };
    let command = commands::find(words.first()?).filter(|command| commands::can_wait(command))?;
    let args: Vec<&[u8]> = words[1..].iter().map(AsRef::as_ref).collect();
    let timeout = command.arity.allows(args.len()).then(|| commands::block_timeout(command, &args))?.ok()??;
    Some(Duration::from_millis(timeout.ms.map_or(WAIT_ELSEWHERE_MS, |ms| ms.min(WAIT_ELSEWHERE_MS))))
}

const FEW_WORDS_MAX: usize = 256;
/// Words that are parsed in the time of one lookup.
const WORDS_PER_LOOKUP: usize = 4;

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::ForwardedCommands;
    use crate::testing::Replica;
    use crate::{Reply, View};

    #[test]
    fn large_commands_have_the_keys_of_small_ones() {
        for members in [1, 1000, 30_000] {
            let words = |line: String| line.split(' ').map(|word| Bytes::from(word.to_owned())).collect();
            let lines = [format!("SADD set{}", " member".repeat(members)), "MSET  1 b 2".to_owned()];
            let commands = ForwardedCommands::from(lines.map(words).to_vec());
            assert_eq!(commands.keys(), ["set", "", "b"].map(str::as_bytes));
            assert_eq!(commands.shared_keys().is_some(), members > 1);
            let charge = &mut |view: &View<'_>| Ok(commands.charge(view).map(|()| Reply::OK)?);
            let is_brief = View::new(&Replica::new(1).rows, 0, 0).read_briefly(charge).is_some();
            assert_eq!(is_brief, members <= 1000, "parsing counts against the budget");
        }
    }
}
