//! Numbers of entries, and sets of them.
//!
//! A number is `epoch << 2 | n`, counted from epoch 1 at 0. There are 16, so a set of them is a `u16`, and its bits stand in the order of the numbers.

/// Stands for a region that is nobody, and for a number that is not there. As an epoch's end: not known yet.
pub const NONE: u8 = u8::MAX;

/// Epochs for which the model has numbers.
pub const EPOCHS: u8 = 4;

/// The most entries in one epoch, including its opening entry.
pub const PER_EPOCH: u8 = 4;

/// All entries of all epochs.
pub const ENTRIES: u8 = EPOCHS * PER_EPOCH;

pub fn epoch_of(number: u8) -> u8 {
    number / PER_EPOCH + 1
}

/// The number of an epoch's opening entry.
pub fn first_of(epoch: u8) -> u8 {
    (epoch - 1) * PER_EPOCH
}

/// The set of this number alone.
pub fn bit(number: u8) -> u16 {
    1 << number
}

/// The highest number of a set that is not empty. No region's rows ever are: the first epoch's opening entry is never rewound.
pub fn highest(set: u16) -> u8 {
    set.ilog2() as u8
}

/// The numbers of a set, lowest first.
pub fn numbers(set: u16) -> impl Iterator<Item = u8> {
    (0..ENTRIES).filter(move |number| set & bit(*number) != 0)
}

#[cfg(test)]
mod tests {
    use super::{ENTRIES, bit, epoch_of, first_of, highest, numbers};

    #[test]
    fn every_epoch_begins_where_the_one_before_has_no_space_left() {
        for number in 1..ENTRIES {
            let begins = epoch_of(number) != epoch_of(number - 1);
            assert_eq!(begins, number == first_of(epoch_of(number)), "{number}");
        }
    }

    #[test]
    fn a_set_gives_back_its_numbers_in_their_order() {
        let set = bit(9) | bit(0) | bit(15);
        assert_eq!(numbers(set).collect::<Vec<_>>(), [0, 9, 15]);
        assert_eq!(highest(set), 15);
    }
}
