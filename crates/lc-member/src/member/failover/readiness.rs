//! Whether a node can be a primary. Nodes announce this in their lease heartbeats.

/// A node's ability to execute writes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Readiness {
    /// The node has not announced its state, because the cluster's format level is too low.
    #[default]
    Unknown,
    /// The node can become a primary at once.
    Ready,
    /// The node is healthy, but it is catching up or takes part in a drill.
    Busy,
    /// The node is stopping.
    Stopping,
    /// Only the disk's reserve is left, so the node accepts only writes that remove data.
    DiskLow,
    /// The node's clock is too far from those of its peers.
    ClockApart,
    /// The node's data directory is not confirmed, or is older than the writes that it has acknowledged.
    Unconfirmed,
    /// The disk has no space left for the journal or the records.
    DiskFull,
    /// The disk has not completed a write for several seconds.
    DiskStalled,
    /// The disk has reported an error. The node refuses writes until it is restarted.
    DiskFailed,
}

impl Readiness {
    /// Every value, in the order of the codes on the wire.
    const ALL: [Readiness; 10] = [
        Readiness::Unknown,
        Readiness::Ready,
        Readiness::Busy,
        Readiness::Stopping,
        Readiness::DiskLow,
        Readiness::ClockApart,
        Readiness::Unconfirmed,
        Readiness::DiskFull,
        Readiness::DiskStalled,
        Readiness::DiskFailed,
    ];

    pub(crate) fn code(self) -> u32 {
        self as u32
    }

    pub(crate) fn of_code(code: u32) -> Readiness {
        Readiness::ALL.get(code as usize).copied().unwrap_or_default()
    }

    /// True if the node can make nothing durable, so it cannot hand its tables over either.
    pub fn is_disk_down(self) -> bool {
        matches!(self, Readiness::DiskFull | Readiness::DiskStalled | Readiness::DiskFailed)
    }

    /// The reason why the node refuses writes, as the end of a sentence about the node; `None` if there is no such fault.
    pub fn fault(self) -> Option<&'static str> {
        match self {
            Readiness::Unknown | Readiness::Ready | Readiness::Busy | Readiness::Stopping => None,
            Readiness::DiskLow => Some("its disk is nearly full"),
            Readiness::ClockApart => Some("its clock is wrong"),
            Readiness::Unconfirmed => Some("its data directory is not confirmed"),
            Readiness::DiskFull => Some("its disk is full"),
            Readiness::DiskStalled => Some("its disk does not respond"),
            Readiness::DiskFailed => Some("its disk has failed"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Readiness;

    #[test]
    fn every_code_is_read_back_and_one_of_a_later_release_is_unknown() {
        for readiness in Readiness::ALL {
            assert_eq!(Readiness::of_code(readiness.code()), readiness);
        }
        assert_eq!((Readiness::DiskFailed.code(), Readiness::of_code(10)), (9, Readiness::Unknown));
    }
}
