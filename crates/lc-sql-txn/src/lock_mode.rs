//! PostgreSQL's eight lock modes. Its four modes for rows conflict as four of them do.

use crate::LockName;

/// How a session holds a lock. A later mode is not always stronger: [`LockMode::Share`] does not conflict with itself.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum LockMode {
    /// Reading a table.
    AccessShare,
    /// Locking some of its rows.
    RowShare,
    /// Changing some of its rows.
    RowExclusive,
    /// Changing its definition in a way that writers can ignore.
    ShareUpdateExclusive,
    /// Keeping its rows as they are.
    Share,
    /// The same, for one session at a time.
    ShareRowExclusive,
    /// Admitting only readers.
    Exclusive,
    /// Admitting nobody.
    AccessExclusive,
}

impl LockMode {
    /// In order.
    pub const ALL: [LockMode; 8] = [
        Self::AccessShare,
        Self::RowShare,
        Self::RowExclusive,
        Self::ShareUpdateExclusive,
        Self::Share,
        Self::ShareRowExclusive,
        Self::Exclusive,
        Self::AccessExclusive,
    ];

    /// Keeps a row and its keys.
    pub const FOR_KEY_SHARE: LockMode = Self::AccessShare;
    /// Keeps all values of a row.
    pub const FOR_SHARE: LockMode = Self::Share;
    /// For changing a row, except for its keys.
    pub const FOR_NO_KEY_UPDATE: LockMode = Self::Exclusive;
    /// For deleting a row, or changing its keys.
    pub const FOR_UPDATE: LockMode = Self::AccessExclusive;

    /// Whether two sessions cannot hold one lock in these modes at the same time.
    pub fn conflicts_with(self, other: LockMode) -> bool {
        self.conflicts() & other.bit() != 0
    }

    pub(crate) fn bit(self) -> u8 {
        1 << self as u8
    }

    /// The set of the modes with which it conflicts. The strongest is on the left.
    pub(crate) fn conflicts(self) -> u8 {
        match self {
            Self::AccessShare => 0b1000_0000,
            Self::RowShare => 0b1100_0000,
            Self::RowExclusive => 0b1111_0000,
            Self::ShareUpdateExclusive => 0b1111_1000,
            Self::Share => 0b1110_1100,
            Self::ShareRowExclusive => 0b1111_1100,
            Self::Exclusive => 0b1111_1110,
            Self::AccessExclusive => 0b1111_1111,
        }
    }

    /// The shared and the exclusive mode of a lock. Format level 14 has no others.
    pub(crate) fn of_level_14(name: &LockName) -> [LockMode; 2] {
        match name {
            LockName::Object(_) => [Self::RowExclusive, Self::AccessExclusive],
            LockName::Key(..) | LockName::Advisory { .. } => [Self::Share, Self::Exclusive],
        }
    }

    /// The one of those that stands for this mode.
    pub(crate) fn at_level_14(self, name: &LockName) -> LockMode {
        let is_object = matches!(name, LockName::Object(_));
        let first_exclusive = if is_object { Self::ShareUpdateExclusive } else { Self::ShareRowExclusive };
        Self::of_level_14(name)[usize::from(self >= first_exclusive)]
    }
}
