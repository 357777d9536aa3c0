//! Makes the scripts that a client's node knows usable in every shard. Script caches belong to one process, and a plain
//! client cannot choose the process that runs its command.

use std::collections::BTreeSet;

use bytes::Bytes;
use lc_script::{Limits, library};

use crate::Words;
use crate::arguments::is;
use crate::commands::consistency::with::command_of;

/// The scripts that one batch of forwarded commands has carried so far.
#[derive(Default)]
pub struct CarriedScripts(BTreeSet<Bytes>);

impl CarriedScripts {
    /// The `SCRIPT LOAD` commands to put before these commands: one for each script that they name, that this node
    /// knows, and that the batch does not carry yet. Also caches the scripts that they contain, as running them would.
    pub fn loads_for(&mut self, commands: &[Words]) -> Vec<Words> {
        let mut loads = Vec::new();
        for (name, script) in commands.iter().filter_map(|words| name_and_first_argument(words)) {
            if is(name, "evalsha") || is(name, "evalsha_ro") {
                let text = library::find(script).filter(|_| self.0.insert(Bytes::copy_from_slice(script)));
                loads.extend(text.map(|text| vec![Bytes::from_static(SCRIPT), Bytes::from_static(LOAD), text]));
            } else if (is(name, "eval") || is(name, "eval_ro"))
                && !library::has_text(script)
                && lc_script::check(script, Limits::default()).is_ok()
            {
                library::remember(script);
            }
        }
        loads
    }

    /// Caches the scripts that another shard has put before its commands, and returns those commands. The scripts are
    /// no commands of the client, so they need no permission. A client's own `SCRIPT LOAD` comes alone.
    pub fn receive(mut commands: &[Words]) -> &[Words] {
        while let [first, rest @ ..] = commands
            && let [name, subcommand, text] = &first[..]
            && !rest.is_empty()
            && (&name[..], &subcommand[..]) == (SCRIPT, LOAD)
        {
            library::remember(text);
            commands = rest;
        }
        commands
    }
}

fn name_and_first_argument(words: &[Bytes]) -> Option<(&[u8], &[u8])> {
    let mut at = 0;
    while is(words.get(at)?, "with") {
        let options: Vec<&[u8]> = words[at + 1..].iter().map(AsRef::as_ref).collect();
        at = words.len() - command_of(&options).ok()?.len();
    }
    Some((&words[at][..], &words.get(at + 1)?[..]))
}

const SCRIPT: &[u8] = b"SCRIPT";
const LOAD: &[u8] = b"LOAD";

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use lc_script::library::{has_text, sha1_of};

    use super::CarriedScripts;
    use crate::Words;

    fn words(line: &str) -> Words {
        line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()
    }

    #[test]
    fn a_batch_carries_each_known_script_once_and_the_receiver_takes_it_off() {
        let mut carried = CarriedScripts::default();
        let evalsha = [words(&format!("WITH ACK local EVALSHA {} 1 key", sha1_of(b"return(7)")))];
        assert!(carried.loads_for(&evalsha).is_empty());
        assert!(carried.loads_for(&[words("EVAL return(7) 1 key"), words("EVAL return( 1 key")]).is_empty());
        assert!(!has_text(b"return("));
        assert_eq!(carried.loads_for(&evalsha), [words("SCRIPT LOAD return(7)")]);
        assert!(carried.loads_for(&evalsha).is_empty());

        let sent = [words("SCRIPT LOAD return(8)"), words("SCRIPT LOAD return(9)")];
        assert_eq!(CarriedScripts::receive(&sent), &sent[1..]);
        assert_eq!([b"return(8)", b"return(9)"].map(|text| has_text(text)), [true, false]);
    }
}
