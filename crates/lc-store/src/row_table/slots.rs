//! The rows of a layer, by number.
//!
//! The rows lie in blocks, so that growth never moves a million of them at once.

use super::packed::Packed;

pub(super) struct Slot {
    pub row: Packed,
    /// No older layer has a visible row with this key, nor does the store. Removing the row needs no tombstone.
    pub is_new: bool,
    /// The row is not cached after its flush, because no client of this node has asked for it.
    pub skips_cache: bool,
}

#[derive(Default)]
pub(super) struct Slots {
    /// All blocks but the last are full. The first one grows, so that a small layer takes little memory.
    blocks: Vec<Vec<Option<Slot>>>,
    count: u32,
    vacant: Vec<u32>,
}

impl Slots {
    /// Stores a row and returns its number.
    pub(super) fn insert(&mut self, slot: Slot) -> u32 {
        if let Some(number) = self.vacant.pop() {
            *self.place(number) = Some(slot);
            return number;
        }
        let number = self.count;
        self.count = number.checked_add(1).expect("so many rows take more memory than there is");
        if self.blocks.len() <= block_of(number) {
            self.blocks.push(Vec::with_capacity(if self.blocks.is_empty() { 0 } else { BLOCK_ROWS }));
        }
        self.blocks[block_of(number)].push(Some(slot));
        number
    }

    pub(super) fn remove(&mut self, number: u32) {
        *self.place(number) = None;
        self.vacant.push(number);
    }

    pub(super) fn get(&self, number: u32) -> &Slot {
        self.blocks[block_of(number)][number as usize % BLOCK_ROWS].as_ref().expect(IN_USE)
    }

    pub(super) fn get_mut(&mut self, number: u32) -> &mut Slot {
        self.place(number).as_mut().expect(IN_USE)
    }

    pub(super) fn key(&self, number: u32) -> &[u8] {
        self.get(number).row.key()
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Slot> {
        self.blocks.iter().flatten().flatten()
    }

    fn place(&mut self, number: u32) -> &mut Option<Slot> {
        &mut self.blocks[block_of(number)][number as usize % BLOCK_ROWS]
    }
}

fn block_of(number: u32) -> usize {
    number as usize / BLOCK_ROWS
}

const BLOCK_ROWS: usize = 2048;
const IN_USE: &str = "the indexes name only slots that are in use";
