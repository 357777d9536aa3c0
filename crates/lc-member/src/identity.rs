//! The node that a data directory belongs to, so that a configuration cannot pick up another node's journal.

use lc_core::{Level, NodeId, Numbering, ReplicaId};
use lc_env::Disk;

use crate::Error;

/// Cluster, node and incarnation, as kept in the file `identity`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Identity {
    /// Name of the cluster.
    pub cluster: String,
    /// The node.
    pub node: NodeId,
    /// How often the node's data was reinitialized.
    pub incarnation: u16,
    /// The first sequence number that could be used after the last crash.
    pub first_seq: u64,
    /// The sequence numbers that the latest crashes skipped: no write has one between the two.
    pub skipped: Vec<(u64, u64)>,
    /// The level that a release must read to read the records.
    pub level: Level,
}

impl Identity {
    /// The replica that executes writes under this identity.
    pub fn replica(&self) -> ReplicaId {
        ReplicaId::new(self.node, self.incarnation)
    }

    /// The identity of reinitialized data.
    pub(crate) fn new(cluster: &str, node: NodeId, incarnation: u16) -> Identity {
        Identity {
            cluster: cluster.to_owned(),
            node,
            incarnation,
            first_seq: 1,
            skipped: Vec::new(),
            level: Level::FIRST,
        }
    }

    /// How many writes this replica executed after one sequence and up to another.
    pub fn writes_between(&self, after: u64, last: u64) -> u64 {
        // Earlier releases did not note what a crash skipped; the last time it was this, unless the previous process executed no write.
        let unnoted = [(self.first_seq.saturating_sub(SEQ_SKIP + 1), self.first_seq)];
        let skipped = if self.skipped.is_empty() && self.first_seq > SEQ_SKIP { &unnoted[..] } else { &self.skipped };
        let within = |&(before, next): &(u64, u64)| next.min(last + 1).saturating_sub(before.max(after) + 1);
        last.saturating_sub(after).saturating_sub(skipped.iter().map(within).sum())
    }

    /// Reads the identity of a data directory, or writes the first one; tells whether it is new.
    pub(crate) fn open(disk: &dyn Disk, cluster: &str, node: NodeId) -> Result<(Identity, bool), Error> {
        if let Some(stored) = Identity::read(disk, cluster, node)? {
            Numbering::needed_for(node, stored.incarnation).adopt();
            return Ok((stored, false));
        }
        let fresh = Identity::new(cluster, node, 0);
        fresh.write(disk)?;
        Ok((fresh, true))
    }

    /// Reads the identity of a data directory; `None` if the directory is new.
    ///
    /// # Errors
    /// The directory belongs to another node, or has a format that this release cannot read.
    pub fn read(disk: &dyn Disk, cluster: &str, node: NodeId) -> Result<Option<Identity>, Error> {
        let fresh = Identity::new(cluster, node, 0);
        let names = disk.list().map_err(|source| Error::Disk { doing: "list the data directory", source })?;
        if !names.iter().any(|name| name == FILE) {
            return Ok(None);
        }
        let bytes = disk.read(FILE).map_err(|source| Error::Disk { doing: "read identity", source })?;
        let found = String::from_utf8_lossy(&bytes).into_owned();
        if let Some(version) = found.lines().next().and_then(|line| line.strip_prefix("lightcone "))
            && !(1..=VERSION).any(|known| version == known.to_string())
        {
            return Err(Error::Format { file: FILE, found: version.to_owned(), known: VERSION });
        }
        match Identity::parse(&found) {
            Some(identity) if identity.level > Level::NEWEST => {
                let found = format!("{VERSION}, level {}", identity.level.0);
                Err(Error::Format { file: FILE, found, known: VERSION })
            }
            Some(identity) if identity.cluster == cluster && identity.node == node => Ok(Some(identity)),
            Some(other) => Err(Error::Identity { found: other.spoken(), expected: fresh.spoken() }),
            None => Err(Error::Identity {
                found: format!("an unreadable identity ({:?})", found.trim()),
                expected: fresh.spoken(),
            }),
        }
    }

    /// Begins again after a crash: skips every sequence number that may have been used without its entry becoming durable, and remembers that before the
    /// first new one is used. A process may end before any of its entries is durable, so the number at which the last one began counts as much as the last
    /// durable one.
    pub(crate) fn begin_after_crash(&mut self, disk: &dyn Disk, last_seq: u64) -> Result<(), Error> {
        self.skip(last_seq, self.first_seq.max(last_seq + 1) + SEQ_SKIP);
        self.write(disk)
    }

    /// Uses no sequence number up to this one from now on; the last one used is `last_seq`.
    pub(crate) fn pass_over(&mut self, disk: &dyn Disk, last_seq: u64, upto: u64) -> Result<(), Error> {
        let mut next = self.clone();
        next.skip(last_seq, self.first_seq.max(upto + 1));
        next.write(disk)?;
        *self = next;
        Ok(())
    }

    fn skip(&mut self, last_seq: u64, first_seq: u64) {
        self.first_seq = first_seq;
        // A process that executed no write only extends the last range.
        self.skipped.retain(|(before, _)| *before < last_seq);
        if self.skipped.len() >= SKIPPED_MAX {
            self.skipped.remove(0);
        }
        self.skipped.push((last_seq, self.first_seq));
    }

    /// Continues as another replica. The earlier one may have executed more writes than are here, so none of its sequence numbers is used
    /// again.
    pub(crate) fn begin_incarnation(&mut self, disk: &dyn Disk, incarnation: u16) -> Result<(), Error> {
        (self.incarnation, self.first_seq) = (incarnation, 1);
        self.skipped.clear();
        self.write(disk)
    }

    pub(crate) fn write(&self, disk: &dyn Disk) -> Result<(), Error> {
        disk.write_atomic(FILE, self.text().as_bytes())
            .map_err(|source| Error::Disk { doing: "write identity", source })
    }

    fn text(&self) -> String {
        let Identity { cluster, node, incarnation, first_seq, skipped, level } = self;
        // A release that reads only version 1 reads only the first level, and passes over the later lines.
        let (version, last) = match *level > Level::FIRST {
            true => (VERSION, format!("level {}\n", level.0)),
            false => (1, String::new()),
        };
        let skipped: String =
            skipped.iter().map(|(before, next)| format!("skipped-between {before} {next}\n")).collect();
        format!(
            "lightcone {version}\ncluster {cluster}\nnode {}\nincarnation {incarnation}\nfirst-seq {first_seq}\n{last}{skipped}",
            node.0
        )
    }

    fn spoken(&self) -> String {
        format!("node {} of cluster {:?}", self.node.0, self.cluster)
    }

    fn parse(text: &str) -> Option<Identity> {
        let mut lines = text.lines();
        let mut next = |name: &str| lines.next()?.strip_prefix(name)?.strip_prefix(' ').map(str::to_owned);
        let has_level = next("lightcone")? != "1";
        let cluster = next("cluster")?;
        let node = NodeId(next("node")?.parse().ok()?);
        let incarnation =
            next("incarnation")?.parse().ok().filter(|it| *it <= Numbering::Legacy.incarnation_max(node))?;
        let first_seq = next("first-seq")?.parse().ok()?;
        let level = if has_level { Level(next("level")?.parse().ok()?) } else { Level::FIRST };
        // Later lines only help to count, and later releases may add others.
        let skipped = lines.filter_map(|line| {
            let (before, next) = line.strip_prefix("skipped-between ")?.split_once(' ')?;
            Some((before.parse().ok()?, next.parse().ok()?))
        });
        Some(Identity { cluster, node, incarnation, first_seq, level, skipped: skipped.collect() })
    }
}

const FILE: &str = "identity";
/// The format of the file, and so of the directory around it. 2: the records are of a later level than the first.
const VERSION: u32 = 2;
/// More entries than can wait to become durable: a journal record takes at least 32 bytes of at most 64 MiB.
pub(crate) const SEQ_SKIP: u64 = 1 << 22;
/// Crashes that are remembered: a peer that lacks writes from before more of them seems to lack more than it does.
const SKIPPED_MAX: usize = 16;

#[cfg(test)]
mod tests {
    use lc_core::{Level, NodeId};
    use lc_env::{Disk, MemoryDisk};

    use super::{FILE, Identity};
    use crate::Error;

    /// The file as earlier releases wrote it, byte for byte.
    const GOLDEN_1: &str = "lightcone 1\ncluster shop\nnode 3\nincarnation 2\nfirst-seq 4194339\n";

    /// The file beside records that need level 5.
    const GOLDEN_2: &str = "lightcone 2\ncluster shop\nnode 3\nincarnation 2\nfirst-seq 4194339\nlevel 5\n";

    fn opened(text: &str) -> Result<(Identity, bool), Error> {
        let disk = MemoryDisk::new();
        disk.write_atomic(FILE, text.as_bytes()).expect("the disk has space");
        Identity::open(&disk, "shop", NodeId(3))
    }

    #[test]
    fn the_file_of_an_earlier_release_is_read_and_written_alike() {
        let (identity, fresh) = opened(GOLDEN_1).expect("this release reads version 1");
        let right = Identity { first_seq: 4_194_339, ..Identity::new("shop", NodeId(3), 2) };
        assert_eq!((&identity, fresh), (&right, false));
        assert_eq!(identity.text(), GOLDEN_1);
        let risen = Identity { level: Level(5), ..identity };
        assert_eq!(risen.text(), GOLDEN_2);
        assert_eq!(opened(GOLDEN_2).expect("this release reads version 2"), (risen, false));
    }

    #[test]
    fn the_file_of_a_later_release_is_called_by_its_version() {
        let said = opened(&GOLDEN_1.replace("lightcone 1", "lightcone 3")).expect_err("a later one").to_string();
        assert!(said.starts_with("identity in the data directory has format \"3\"; this release reads 2"), "{said}");
        let said = opened(&GOLDEN_2.replace("level 5", "level 99")).expect_err("a later one").to_string();
        assert!(said.contains("\"2, level 99\""), "{said}");
        assert!(matches!(opened("something else"), Err(Error::Identity { .. })));
    }
    #[test]
    fn what_crashes_skipped_is_no_write() {
        let disk = MemoryDisk::new();
        let (mut identity, _) = Identity::open(&disk, "shop", NodeId(3)).expect("a new one");
        assert_eq!(identity.writes_between(2, 10), 8);
        identity.begin_after_crash(&disk, 10).expect("the disk has space");
        let first = identity.first_seq;
        assert_eq!((identity.writes_between(7, first), identity.writes_between(10, 10)), (4, 0));
        // One process executed no write, and the next executed five.
        identity.begin_after_crash(&disk, 10).expect("the disk has space");
        let second = identity.first_seq;
        identity.begin_after_crash(&disk, second + 4).expect("the disk has space");
        let third = identity.first_seq;
        let (identity, _) = Identity::open(&disk, "shop", NodeId(3)).expect("the same one");
        assert_eq!(identity.writes_between(7, third), 3 + 5 + 1);
        assert_eq!(identity.writes_between(second, third), 4 + 1);
        // An earlier release read the first five lines, and noted nothing more.
        let (earlier, _) = opened(GOLDEN_1).expect("this release reads version 1");
        assert_eq!(earlier.writes_between(30, 4_194_340), 4 + 2);
    }
}
