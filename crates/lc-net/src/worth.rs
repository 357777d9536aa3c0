//! Determines which large frames are compressed, and which are sent uncompressed.

/// The recent benefit of compression.
///
/// Compression costs about 4 ns a byte here and another 0.5 ns at the reader, whether it saves anything or not: for a million records of random bytes it
/// cost more than reading them. So large frames are compressed as a trial now and then, and while trials save little, the others are sent
/// uncompressed. On a slow line every saved byte saves time, so all frames are compressed there.
#[derive(Debug)]
pub(crate) struct Worth {
    saves: bool,
    left_alone: u32,
}

impl Worth {
    /// Begins with compression, because nothing is known yet.
    pub(crate) fn new() -> Worth {
        Worth { saves: true, left_alone: 0 }
    }

    /// Whether a frame of this size is sent uncompressed, over a line with this bandwidth. If not, and the frame is large, report the result to
    /// [`Worth::tried`].
    pub(crate) fn leaves_alone(&mut self, frame_bytes: usize, line_bytes_per_s: u64) -> bool {
        let alone = is_large(frame_bytes)
            && !self.saves
            && line_bytes_per_s >= FAST_LINE_BYTES_PER_S
            && self.left_alone < TRY_AFTER;
        if alone {
            self.left_alone += 1;
        }
        alone
    }

    /// Records the size of a large frame before and after compression.
    pub(crate) fn tried(&mut self, frame_bytes: usize, compressed_bytes: usize) {
        self.left_alone = 0;
        self.saves = compressed_bytes + frame_bytes / SAVED_PART <= frame_bytes;
    }
}

/// Small frames are cheap to compress, and earlier frames help to compress them.
pub(crate) fn is_large(frame_bytes: usize) -> bool {
    frame_bytes >= LARGE_BYTES
}

const LARGE_BYTES: usize = 16 * 1024;
/// Compression must save at least this part of a frame.
const SAVED_PART: usize = 8;
/// 64 Mbit/s: on a slower line, sending a byte takes more time than compressing and decompressing it.
const FAST_LINE_BYTES_PER_S: u64 = 8_000_000;
/// One frame is tried after this many uncompressed ones, which costs less than 2 % of trying all.
const TRY_AFTER: u32 = 63;

#[cfg(test)]
mod tests {
    use super::Worth;

    const FAST: u64 = 100_000_000;

    #[test]
    fn small_frames_are_always_compressed() {
        let mut worth = Worth::new();
        worth.tried(1 << 20, 1 << 20);
        assert!(!worth.leaves_alone(1000, FAST));
    }

    #[test]
    fn large_ones_go_as_they_are_once_one_saved_little_and_are_tried_again_now_and_then() {
        let mut worth = Worth::new();
        assert!(!worth.leaves_alone(1 << 18, FAST));
        worth.tried(1 << 18, (1 << 18) - 20_000);
        assert_eq!((0..200).filter(|_| !worth.leaves_alone(1 << 18, FAST)).count(), 200 - 63);
        worth.tried(1 << 18, 1 << 18);
        let mut tried = 0;
        for _ in 0..640 {
            if !worth.leaves_alone(1 << 18, FAST) {
                tried += 1;
                worth.tried(1 << 18, 1 << 18);
            }
        }
        assert_eq!(tried, 10);
        worth.tried(1 << 18, 200_000);
        assert!(!worth.leaves_alone(1 << 18, FAST), "it saves again");
    }

    #[test]
    fn on_a_slow_line_all_are_compressed() {
        let mut worth = Worth::new();
        worth.tried(1 << 18, 1 << 18);
        assert!(!worth.leaves_alone(1 << 18, 1_000_000));
        assert!(worth.leaves_alone(1 << 18, FAST));
    }
}
