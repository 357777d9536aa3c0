//! The commands of a forwarded write. They can have a million words, and a node clones them and reads their keys while
//! it holds its lock.

use std::ops::Deref;
use std::sync::Arc;

use bytes::Bytes;

use crate::consistency::keys_of;

/// Commands, each with its name and arguments. A clone shares them.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct ForwardedCommands(Arc<Shared>);

#[derive(PartialEq, Debug, Default)]
struct Shared {
    commands: Vec<Vec<Bytes>>,
    word_count: usize,
    /// Only for large commands: all their keys in one buffer, and the length of each.
    keys: Option<(Vec<u8>, Vec<usize>)>,
}

impl ForwardedCommands {
    /// The keys of all commands, in order.
    pub(crate) fn keys(&self) -> Vec<&[u8]> {
        let Some((buffer, lengths)) = &self.0.keys else { return find_keys(self) };
        let mut rest = buffer.as_slice();
        lengths.iter().filter_map(|&length| rest.split_off(..length)).collect()
    }

    /// The number of words, if reading them all takes noticeable time.
    pub(crate) fn many_words(&self) -> Option<usize> {
        self.0.keys.as_ref().map(|_| self.0.word_count)
    }
}

impl From<Vec<Vec<Bytes>>> for ForwardedCommands {
    fn from(commands: Vec<Vec<Bytes>>) -> ForwardedCommands {
        let word_count = commands.iter().map(Vec::len).sum();
        let keys = (word_count > FEW_WORDS_MAX).then(|| {
            let keys = find_keys(&commands);
            (keys.concat(), keys.iter().map(|key| key.len()).collect())
        });
        ForwardedCommands(Arc::new(Shared { commands, word_count, keys }))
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

const FEW_WORDS_MAX: usize = 256;

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::ForwardedCommands;

    #[test]
    fn large_commands_have_the_keys_of_small_ones() {
        for members in [1, 1000] {
            let words = |line: String| line.split(' ').map(|word| Bytes::from(word.to_owned())).collect();
            let lines = [format!("SADD set{}", " member".repeat(members)), "MSET  1 b 2".to_owned()];
            let commands = ForwardedCommands::from(lines.map(words).to_vec());
            assert_eq!(commands.keys(), ["set", "", "b"].map(str::as_bytes));
            assert_eq!(commands.many_words(), (members > 1).then_some(members + 7));
        }
    }
}
