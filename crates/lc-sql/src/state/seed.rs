//! The numbers of `random()` after `setseed`. They are PostgreSQL 15's: xoroshiro128**, seeded by splitmix64.

use serde::{Deserialize, Serialize};

/// The state of the generator.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Seed([u64; 2]);

impl Seed {
    pub fn new(mut number: u64) -> Seed {
        Seed([(); 2].map(|()| {
            number = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
            let mixed = (number ^ number >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
            let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
            mixed ^ mixed >> 31
        }))
    }

    /// 64 bits, and the next state.
    pub fn draw(self) -> (u64, Seed) {
        let (first, mixed) = (self.0[0], self.0[0] ^ self.0[1]);
        let next = [first.rotate_left(24) ^ mixed ^ mixed << 16, mixed.rotate_left(37)];
        (first.wrapping_mul(5).rotate_left(7).wrapping_mul(9), Seed(next))
    }
}
