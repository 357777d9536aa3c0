//! Decrypted blocks in memory. A block stays for as long as it is used at least once in each generation.

use hashbrown::HashMap;
use parking_lot::Mutex;

use super::block::Block;

/// The number of a run, and an offset in its file.
pub(super) type BlockId = (u64, u64);

pub(super) struct BlockCache {
    shards: [Mutex<Shard>; SHARDS],
    generation_bytes: usize,
}

#[derive(Default)]
struct Shard {
    young: HashMap<BlockId, Block, foldhash::fast::FixedState>,
    old: HashMap<BlockId, Block, foldhash::fast::FixedState>,
    young_bytes: usize,
}

impl BlockCache {
    pub(super) fn new(bytes: usize) -> BlockCache {
        BlockCache { shards: Default::default(), generation_bytes: bytes / SHARDS / 2 }
    }

    pub(super) fn get(&self, id: BlockId) -> Option<Block> {
        let mut shard = self.shard(id).lock();
        if let Some(block) = shard.young.get(&id) {
            return Some(block.clone());
        }
        let block = shard.old.remove(&id)?;
        shard.put(id, block.clone(), self.generation_bytes);
        Some(block)
    }

    pub(super) fn put(&self, id: BlockId, block: &Block) {
        if block.bytes() <= self.generation_bytes {
            self.shard(id).lock().put(id, block.clone(), self.generation_bytes);
        }
    }

    fn shard(&self, (run, offset): BlockId) -> &Mutex<Shard> {
        &self.shards[((run ^ offset).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) as usize % SHARDS]
    }
}

impl Shard {
    fn put(&mut self, id: BlockId, block: Block, generation_bytes: usize) {
        if self.young_bytes + block.bytes() > generation_bytes {
            std::mem::swap(&mut self.young, &mut self.old);
            self.young.clear();
            self.young_bytes = 0;
        }
        self.young_bytes += block.bytes();
        self.young.insert(id, block);
    }
}

const SHARDS: usize = 16;
