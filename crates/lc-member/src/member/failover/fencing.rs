//! The file `seals`: the nodes whose entries this one takes no more until the round is over in which it has said so. Without it, a restart with an older copy of
//! the catalogue could take an entry that this node has reported as missing, and its client would hear OK for a write that is about to be void.

use std::collections::BTreeMap;
use std::fmt::Write;

use lc_core::NodeId;
use lc_env::Disk;

use crate::Error;

/// For each sealed node the round.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Seals {
    rounds: BTreeMap<NodeId, u64>,
}

impl Seals {
    pub(crate) fn open(disk: &dyn Disk) -> Result<Seals, Error> {
        let names = disk.list().map_err(|source| Error::Disk { doing: "list the data directory", source })?;
        if !names.iter().any(|name| name == FILE) {
            return Ok(Seals::default());
        }
        let bytes = disk.read(FILE).map_err(|source| Error::Disk { doing: "read seals", source })?;
        let text = String::from_utf8_lossy(&bytes);
        let found = text.lines().next().and_then(|line| line.strip_prefix("lightcone ")).unwrap_or_default();
        if found != VERSION.to_string() {
            return Err(Error::Format { file: FILE, found: found.to_owned(), known: VERSION });
        }
        let seal = |line: &str| {
            let (node, round) = line.strip_prefix("sealed ")?.split_once(' ')?;
            Some((NodeId(node.parse().ok()?), round.parse().ok()?))
        };
        Ok(Seals { rounds: text.lines().filter_map(seal).collect() })
    }

    /// The round in which a node is sealed.
    pub(crate) fn round_of(&self, node: NodeId) -> Option<u64> {
        self.rounds.get(&node).copied()
    }

    pub(crate) fn seal(&mut self, disk: &dyn Disk, node: NodeId, round: u64) -> Result<(), Error> {
        let mut next = self.clone();
        next.rounds.insert(node, round);
        disk.write_atomic(FILE, next.text().as_bytes())
            .map_err(|source| Error::Disk { doing: "write seals", source })?;
        *self = next;
        Ok(())
    }

    fn text(&self) -> String {
        let mut text = format!("lightcone {VERSION}\n");
        for (node, round) in &self.rounds {
            // Writing to a String cannot fail.
            let _ = writeln!(text, "sealed {} {round}", node.0);
        }
        text
    }
}

const FILE: &str = "seals";
const VERSION: u32 = 1;

#[cfg(test)]
mod tests {
    use lc_core::NodeId;
    use lc_env::{Disk, MemoryDisk};

    use super::{FILE, Seals};

    #[test]
    fn a_seal_survives_a_restart() {
        let disk = MemoryDisk::new();
        let mut seals = Seals::open(&disk).expect("none");
        assert_eq!(seals, Seals::default());
        seals.seal(&disk, NodeId(2), 5).expect("room for it");
        seals.seal(&disk, NodeId(7), 0).expect("room for it");
        assert_eq!(disk.read(FILE).expect("written"), b"lightcone 1\nsealed 2 5\nsealed 7 0\n");
        let read = Seals::open(&disk).expect("its own format");
        assert_eq!((read.round_of(NodeId(2)), read.round_of(NodeId(3))), (Some(5), None));
        disk.write_atomic(FILE, b"lightcone 2\n").expect("room for it");
        assert!(Seals::open(&disk).is_err(), "a later release");
    }
}
