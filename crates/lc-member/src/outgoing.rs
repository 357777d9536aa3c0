//! A frame for another node, the label that says which data it carries, and the placement check that every frame passes.

use bytes::Bytes;
use lc_core::NodeId;
use lc_db::{ForwardedWrite, KeyList};
use lc_policy::{Table, Tables, table_prefix};

use crate::outline::Outlines;
use crate::placement::first_withheld;
use crate::wire::{self, Frame};

/// A frame for a peer.
#[derive(Clone, PartialEq, Debug)]
pub struct Outgoing {
    /// The node that gets it.
    pub to: NodeId,
    /// The frame's bytes.
    pub frame: Bytes,
    /// The clients' data in it.
    pub label: Label,
}

/// The clients' data that a frame carries. There is no default: the code that builds a frame must say.
#[derive(Clone, PartialEq, Debug)]
pub enum Label {
    /// No keys, values or channel names: heartbeats, leases, votes, the catalogue, metrics.
    Metadata,
    /// Keys or values of the tables of these keys. One key for each table is enough.
    Keys(KeyList),
    /// The reply to a request for these keys from a region that need not store their tables. The receiver stores nothing.
    Transit(Vec<Bytes>),
    /// Keys or values of any table, such as the reply to `SCAN`.
    AnyTable,
    /// Journal entries. The check reads their keys from the frame.
    Entries,
    /// Data from which the sender has removed the tables that the receiver must not have.
    Filtered {
        /// [`Tables::placement_version`] of the tables that the sender filtered by.
        placement: u64,
    },
}

/// Why a frame must not be sent.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Withheld {
    /// The frame carries data of this table.
    #[error("the placement of table {0} excludes the receiver's region")]
    Table(String),
    /// The frame was filtered by an earlier placement.
    #[error("a placement has changed since the frame was built")]
    Outdated,
    /// The frame is labelled as entries, and they cannot be decoded.
    #[error("the frame's entries cannot be decoded")]
    Unreadable,
}

impl Label {
    /// The label of a command with these keys, or of its reply. A command without keys may read any table.
    pub fn of_command(keys: &[impl AsRef<[u8]>]) -> Label {
        if keys.is_empty() { Label::AnyTable } else { Label::of_keys(keys) }
    }

    /// The label of these keys and their values. Keeps only the prefixes, which select the tables.
    pub fn of_keys(keys: &[impl AsRef<[u8]>]) -> Label {
        Label::Keys(prefixes(keys).into())
    }

    /// Like [`Label::of_command`]. Many keys are shared with the list, because they can have as many prefixes.
    pub(crate) fn of_list(keys: &KeyList) -> Label {
        if keys.is_sampled() { Label::Keys(keys.clone()) } else { Label::of_command(keys) }
    }

    /// The label of a forwarded write, or of its reply.
    pub(crate) fn of_write(write: &ForwardedWrite) -> Label {
        match write.commands.shared_keys().filter(|_| write.other_keys().next().is_none()) {
            Some(keys) => Label::of_list(keys),
            None => Label::of_command(&write.keys()),
        }
    }

    /// The label of a reply that the residency dials of these keys' tables allow to leave their placement.
    pub fn in_transit(keys: &[impl AsRef<[u8]>]) -> Label {
        Label::Transit(prefixes(keys))
    }

    /// The label of data that was just filtered by these tables.
    pub fn filtered_by(tables: &Tables) -> Label {
        Label::Filtered { placement: tables.placement_version() }
    }
}

fn prefixes(keys: &[impl AsRef<[u8]>]) -> Vec<Bytes> {
    let mut prefixes: Vec<&[u8]> = keys.iter().map(|key| table_prefix(key.as_ref())).collect();
    prefixes.sort_unstable();
    prefixes.dedup();
    prefixes.into_iter().map(Bytes::copy_from_slice).collect()
}

impl Outgoing {
    /// A frame without keys, values or channel names.
    pub fn metadata(to: NodeId, frame: Bytes) -> Outgoing {
        Outgoing { to, frame, label: Label::Metadata }
    }

    /// The placement check: whether this frame may go to a node in `region`.
    ///
    /// Senders leave out restricted data themselves, because only they can tell their clients why. This check is the
    /// backstop, so a refusal means a bug or a placement that changed while the frame waited.
    pub fn check_placement(&self, outlines: &Outlines, tables: &Tables, region: &str) -> Result<(), Withheld> {
        let Some(excluded) = tables.not_received_in(region).next() else { return Ok(()) };
        let withheld = |table: &Table| Withheld::Table(table.name.clone());
        match &self.label {
            Label::Metadata => Ok(()),
            Label::AnyTable => Err(withheld(excluded)),
            Label::Keys(keys) => match keys.samples(tables).into_iter().find(|key| !tables.may_receive(region, key)) {
                Some(key) => Err(withheld(tables.of_key(key))),
                None => Ok(()),
            },
            Label::Transit(keys) => {
                let mut outside = keys.iter().map(|key| tables.of_key(key)).filter(|table| !table.receives(region));
                outside.find(|table| !table.policy.residency.allows_transit()).map_or(Ok(()), |it| Err(withheld(it)))
            }
            Label::Filtered { placement } if *placement == tables.placement_version() => Ok(()),
            Label::Filtered { .. } => Err(Withheld::Outdated),
            Label::Entries => {
                let Ok(Frame::Entries { entries, .. }) = wire::decode(self.frame.clone()) else {
                    return Err(Withheld::Unreadable);
                };
                entries.into_iter().try_for_each(|bytes| {
                    let entry = outlines.of(bytes, tables).map_err(|_| Withheld::Unreadable)?.entry;
                    first_withheld(&entry, tables, region).map_or(Ok(()), |key| Err(withheld(tables.of_key(key))))
                })
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use lc_core::{Dot, Hlc, NodeId, ReplicaId, VersionVector};
    use lc_crdt::{Address, Entry, Op};
    use lc_policy::{Placement, Policy, Table, Tables};
    use lc_repl::Message;

    use super::{KeyList, Label, Outgoing, Outlines, Withheld};
    use crate::{placement, wire};

    fn check(label: Label, frame: Bytes, region: &str) -> Result<(), Withheld> {
        let policy = Policy { placement: Placement::Regions(vec!["paris".to_owned()]), ..Policy::default() };
        let table = Table { name: "eu".to_owned(), version: 1, policy, placement_version: 7, target: None };
        Outgoing { to: NodeId(2), frame, label }.check_placement(
            &Outlines::default(),
            &Tables::new(7, vec![table]),
            region,
        )
    }

    fn many_keys(last: &str) -> KeyList {
        KeyList::copied(&[vec![b"open:1".as_slice(); 1000], vec![last.as_bytes()]].concat())
    }

    fn entries(key: &'static str) -> Bytes {
        let at = Address::string(Bytes::from_static(key.as_bytes()));
        let ops = vec![Op::Put { at, value: Bytes::new(), expires_ms: None, resets: Vec::new() }];
        let entry = Entry { dot: Dot::new(ReplicaId(1), 3), prev_seq: 2, hlc: Hlc(9), deps: VersionVector::new(), ops };
        wire::encode(&Message::Entries { entries: vec![placement::encoded(entry).1].into(), urgent: false })
    }

    #[test]
    fn a_frame_with_restricted_data_goes_only_to_the_regions_of_its_table() {
        let restricted = Err(Withheld::Table("eu".to_owned()));
        for (label, frame, outside) in [
            (Label::Metadata, Bytes::new(), Ok(())),
            (Label::of_command(&["open:1", "eu"]), Bytes::new(), Ok(())),
            (Label::of_command(&["open:1", "eu:1"]), Bytes::new(), restricted.clone()),
            (Label::of_list(&many_keys("open:2")), Bytes::new(), Ok(())),
            (Label::of_list(&many_keys("eu:1")), Bytes::new(), restricted.clone()),
            (Label::in_transit(&["eu:1"]), Bytes::new(), restricted.clone()),
            (Label::of_command(&[""; 0]), Bytes::new(), restricted.clone()),
            (Label::Filtered { placement: 7 }, Bytes::new(), Ok(())),
            (Label::Filtered { placement: 6 }, Bytes::new(), Err(Withheld::Outdated)),
            (Label::Entries, entries("open:1"), Ok(())),
            (Label::Entries, entries("eu:1"), restricted.clone()),
            (Label::Entries, Bytes::new(), Err(Withheld::Unreadable)),
        ] {
            assert_eq!(check(label.clone(), frame.clone(), "paris"), Ok(()), "{label:?}");
            assert_eq!(check(label.clone(), frame, "tokyo"), outside, "{label:?}");
        }
    }
}
