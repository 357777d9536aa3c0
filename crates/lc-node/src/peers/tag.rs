//! The first byte of each frame that a node handles itself. `docs/formats/link.md` describes the rest.

use bytes::Bytes;

macro_rules! tags {
    ($($(#[$doc:meta])* $name:ident = $byte:literal,)*) => {
        /// The kind of a frame. The bytes up to 9 are reserved for `lc-member`.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub(crate) enum Tag {
            $($(#[$doc])* $name = $byte,)*
        }

        impl Tag {
            /// `None` for the member's frames and for unknown ones.
            pub(crate) fn of(frame: &[u8]) -> Option<Tag> {
                match frame.first()? {
                    $($byte => Some(Tag::$name),)*
                    _ => None,
                }
            }
        }
    };
}

tags! {
    /// A frame of the Raft group, after the number of the sender's data directory.
    Raft = 10,
    /// The receiver's node id belongs to another data directory.
    IdRefused = 11,
    /// Asks the receiver to propose the sender's registration.
    Register = 12,
    /// The answer to a registration where no cluster is known.
    NoCluster = 13,
    Drill = 14,
    /// Describes the sender's Raft group.
    Group = 15,
    /// The first snapshot of a reinitialized Raft group.
    GroupSnapshot = 16,
    Message = 18,
    Subscriptions = 19,
    ReportRequest = 20,
    Report = 21,
    Command = 22,
    CommandReply = 23,
    MessageCount = 24,
    Query = 25,
    QueryReply = 26,
    Health = 27,
    Split = 28,
    /// A frame of the control plane, or of the SQL server, on its way through other nodes.
    Relay = 31,
    /// A frame of the SQL server.
    Sql = 32,
    /// Like `Raft`, with the sender's incarnation.
    ReinitializedRaft = 33,
    /// The replay or the drop of a stranded write.
    Stranded = 34,
    StrandedReply = 35,
    Fetch = 60,
    FetchReply = 61,
    Remote = 70,
}

impl Tag {
    /// A frame of this tag and a value as JSON.
    pub(crate) fn with_json(self, value: &impl serde::Serialize) -> Bytes {
        let mut frame = vec![self as u8];
        // Writing plain data to a vector cannot fail.
        let _ = serde_json::to_writer(&mut frame, value);
        frame.into()
    }

    pub(crate) fn is_raft(self) -> bool {
        matches!(self, Tag::Raft | Tag::ReinitializedRaft)
    }

    /// Whether the frame concerns the Raft group or its membership.
    pub(super) fn concerns_group(self) -> bool {
        self.is_raft()
            || matches!(self, Tag::IdRefused | Tag::Register | Tag::NoCluster | Tag::Group | Tag::GroupSnapshot)
    }
}
