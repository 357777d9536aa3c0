//! HyperLogLog with Redis' hash function, estimator and string format, so that values can move between both servers.
//!
//! Sources: MurmurHash64A (Appleby); Ertl, "New cardinality estimation algorithms for HyperLogLog sketches" (2017).
//!
//! A patch raises registers of one block, and patches merge to the maximum of each register. It holds either one byte
//! for each register, or triples: an index of 2 bytes, big-endian, and a value.

use bytes::Bytes;

use crate::Error;

pub(crate) const BLOCK_REGISTERS: usize = 1024;
pub(crate) const BLOCKS: u32 = (REGISTERS / BLOCK_REGISTERS) as u32;

/// All registers of a HyperLogLog.
pub(crate) struct Registers(Vec<u8>);

impl Default for Registers {
    fn default() -> Registers {
        Registers(vec![0; REGISTERS])
    }
}

impl Registers {
    /// Reads Redis' dense or sparse format.
    pub(crate) fn decode(text: &[u8]) -> Result<Registers, Error> {
        match text.split_at_checked(HEADER_BYTES) {
            Some(([b'H', b'Y', b'L', b'L', DENSE, ..], body)) if body.len() == DENSE_BYTES => {
                let words = body.as_chunks::<3>().0.iter().map(|&[a, b, c]| u32::from_le_bytes([a, b, c, 0]));
                Ok(Registers(words.flat_map(|word| [0, 6, 12, 18].map(|shift| (word >> shift & 63) as u8)).collect()))
            }
            Some(([b'H', b'Y', b'L', b'L', SPARSE, ..], body)) => Registers::decode_sparse(body)
                .ok_or_else(|| Error::Raised("INVALIDOBJ Corrupted HLL object detected".to_owned())),
            _ => Err(Error::Raised("WRONGTYPE Key is not a valid HyperLogLog string value.".to_owned())),
        }
    }

    fn decode_sparse(body: &[u8]) -> Option<Registers> {
        let (mut registers, mut bytes) = (Vec::with_capacity(REGISTERS), body.iter());
        while let Some(&byte) = bytes.next().filter(|_| registers.len() <= REGISTERS) {
            let (value, run) = match byte >> 6 {
                0 => (0, usize::from(byte)),
                1 => (0, usize::from(byte & 63) << 8 | usize::from(*bytes.next()?)),
                _ => ((byte >> 2 & 31) + 1, usize::from(byte & 3)),
            };
            registers.resize(registers.len() + run + 1, value);
        }
        (registers.len() == REGISTERS).then_some(Registers(registers))
    }

    /// Redis' format, sparse if that is short. The cached count is marked as outdated.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let (format, body) = self.encode_sparse().map_or_else(|| (DENSE, self.encode_dense()), |body| (SPARSE, body));
        [&b"HYLL"[..], &[format], &[0; 10], &[0x80], &body].concat()
    }

    fn encode_dense(&self) -> Vec<u8> {
        let word = |four: &[u8; 4]| four.iter().rev().fold(0u32, |word, value| word << 6 | u32::from(*value));
        self.0.as_chunks::<4>().0.iter().flat_map(|four| word(four).to_le_bytes().into_iter().take(3)).collect()
    }

    fn encode_sparse(&self) -> Option<Vec<u8>> {
        let mut body = Vec::new();
        for run in self.0.chunk_by(|one, next| one == next) {
            match (run[0], run.len() - 1) {
                (0, more @ ..64) => body.push(more as u8),
                (0, more) => body.extend((0x4000 | more as u16).to_be_bytes()),
                (value @ ..=32, _) => {
                    body.extend(run.chunks(4).map(|it| 0x80 | (value - 1) << 2 | (it.len() - 1) as u8))
                }
                _ => return None,
            }
        }
        (HEADER_BYTES + body.len() <= SPARSE_BYTES_MAX).then_some(body)
    }

    pub(crate) fn block(&self, block: u32) -> &[u8] {
        &self.0[block as usize * BLOCK_REGISTERS..][..BLOCK_REGISTERS]
    }

    /// Applies the patches of a block.
    pub(crate) fn apply(&mut self, block: u32, patches: &[Bytes]) {
        if let Some(registers) = self.0.chunks_mut(BLOCK_REGISTERS).nth(block as usize) {
            apply(patches, registers);
        }
    }

    /// Counts an element. Returns the block of its register.
    pub(crate) fn add(&mut self, element: &[u8]) -> u32 {
        let hash = murmur(element);
        let (index, rank) = (hash as usize % REGISTERS, (hash >> INDEX_BITS | 1 << RANK_BITS).trailing_zeros() + 1);
        self.0[index] = self.0[index].max(rank as u8);
        (index / BLOCK_REGISTERS) as u32
    }

    pub(crate) fn merge(&mut self, other: &Registers) {
        self.0.iter_mut().zip(&other.0).for_each(|(own, other)| *own = (*own).max(*other));
    }

    /// The estimated number of distinct elements.
    pub(crate) fn count(&self) -> i64 {
        let mut histogram = [0.0; 64];
        self.0.iter().for_each(|value| histogram[usize::from(*value)] += 1.0);
        let all = REGISTERS as f64;
        let top = all * tau((all - histogram[RANK_BITS + 1]) / all);
        let sum = histogram[1..=RANK_BITS].iter().rev().fold(top, |sum, count| (sum + count) * 0.5);
        (0.5 * std::f64::consts::LOG2_E * all * all / (sum + all * sigma(histogram[0] / all))).round() as i64
    }
}

/// Ertl's correction for registers that are 0.
fn sigma(mut x: f64) -> f64 {
    if x == 1.0 {
        return f64::INFINITY;
    }
    let (mut weight, mut sum, mut before) = (1.0, x, -1.0);
    while sum != before {
        x *= x;
        (before, sum, weight) = (sum, sum + x * weight, 2.0 * weight);
    }
    sum
}

/// Ertl's correction for registers that have the highest value.
fn tau(mut x: f64) -> f64 {
    if x == 0.0 || x == 1.0 {
        return 0.0;
    }
    let (mut weight, mut sum, mut before) = (1.0, 1.0 - x, -1.0);
    while sum != before {
        (x, weight) = (x.sqrt(), 0.5 * weight);
        (before, sum) = (sum, sum - (1.0 - x).powi(2) * weight);
    }
    sum / 3.0
}

fn apply(patches: &[Bytes], block: &mut [u8]) {
    let mut raise = |index: usize, value: u8| block[index] = block[index].max(value & 63);
    for patch in patches {
        if patch.len() == BLOCK_REGISTERS {
            patch.iter().enumerate().for_each(|(index, value)| raise(index, *value));
            continue;
        }
        for &[high, low, value] in patch.as_chunks::<3>().0 {
            raise(usize::from(u16::from_be_bytes([high, low])) % BLOCK_REGISTERS, value);
        }
    }
}

/// The patch that raises a block's registers from `old` to at least `new`; empty if none is higher.
pub(crate) fn patch(old: &[u8], new: &[u8]) -> Vec<u8> {
    let raised = || old.iter().zip(new).map(|(old, new)| if new > old { *new } else { 0 });
    let triples = (0u16..).zip(raised()).filter(|(_, value)| *value > 0);
    let triples: Vec<u8> = triples.flat_map(|(index, value)| [(index >> 8) as u8, index as u8, value]).collect();
    if triples.len() < BLOCK_REGISTERS { triples } else { raised().collect() }
}

/// One patch with the maximum of each register.
pub(crate) fn compact(patches: &[Bytes]) -> Vec<u8> {
    let mut block = [0; BLOCK_REGISTERS];
    apply(patches, &mut block);
    patch(&[0; BLOCK_REGISTERS], &block)
}

/// Elements that raise the same registers as a patch. The original elements are not stored.
pub(crate) fn elements_of_patch(block: u32, patch: &Bytes) -> Vec<Bytes> {
    let mut registers = [0; BLOCK_REGISTERS];
    apply(std::slice::from_ref(patch), &mut registers);
    let raised = (u64::from(block) * BLOCK_REGISTERS as u64..).zip(registers).filter(|(_, rank)| *rank > 0);
    let hashes = raised.map(|(index, rank)| index | (1u64 << INDEX_BITS) << (rank - 1));
    hashes.map(|hash| Bytes::copy_from_slice(&element_with_hash(hash))).collect()
}

fn murmur(data: &[u8]) -> u64 {
    let (words, rest) = data.as_chunks::<8>();
    let mut hash = SEED ^ (data.len() as u64).wrapping_mul(FACTOR);
    for word in words {
        let word = mix(u64::from_le_bytes(*word).wrapping_mul(FACTOR)).wrapping_mul(FACTOR);
        hash = (hash ^ word).wrapping_mul(FACTOR);
    }
    if !rest.is_empty() {
        hash = (hash ^ rest.iter().rev().fold(0, |word, byte| word << 8 | u64::from(*byte))).wrapping_mul(FACTOR);
    }
    mix(mix(hash).wrapping_mul(FACTOR))
}

/// Inverts [`murmur`] for elements of 8 bytes.
fn element_with_hash(hash: u64) -> [u8; 8] {
    let state = mix(mix(hash).wrapping_mul(INVERSE)).wrapping_mul(INVERSE);
    let word = state ^ SEED ^ FACTOR.wrapping_mul(8);
    mix(word.wrapping_mul(INVERSE)).wrapping_mul(INVERSE).to_le_bytes()
}

/// Its own inverse.
fn mix(word: u64) -> u64 {
    word ^ word >> 47
}

const SEED: u64 = 0xadc8_3b19;
const FACTOR: u64 = 0xc6a4_a793_5bd1_e995;
/// `FACTOR * INVERSE` is 1 modulo 2^64.
const INVERSE: u64 = 0x5f7a_0ea7_e59b_19bd;
const INDEX_BITS: usize = 14;
const RANK_BITS: usize = 64 - INDEX_BITS;
const REGISTERS: usize = 1 << INDEX_BITS;
const HEADER_BYTES: usize = 16;
const DENSE_BYTES: usize = REGISTERS * 6 / 8;
/// The default of Redis' `hll-sparse-max-bytes`.
const SPARSE_BYTES_MAX: usize = 3000;
const DENSE: u8 = 0;
const SPARSE: u8 = 1;
