//! The seams: disk, clock, randomness and threads, each with a real implementation and one that a test can steer.
//!
//! In:    the operating system.
//! Out:   [`Disk`], [`EncryptedDisk`], [`Clock`], [`Random`], [`spawn_thread`], [`raise_open_files_max`], [`memory_bytes`], [`read_text`]; [`MemoryDisk`], [`ManualClock`], [`SeededRandom`] for simulation.
//! Never: what the bytes mean; an async runtime; a second place that reads a clock or starts a thread.
//! Proof: tests beside each seam; memory_disk/tests.rs says what a crash may take.
//! Start: [`Disk`] in disk.rs.

mod clock;
mod disk;
mod encrypted_disk;
pub mod encryption;
mod error;
mod freeing;
mod memory;
mod memory_disk;
mod open_files;
mod random;
mod real_disk;
mod text_file;
mod thread;

pub use clock::{Clock, ManualClock, RealClock};
pub use disk::{Disk, DiskFile};
pub use encrypted_disk::EncryptedDisk;
pub use error::{Error, Result, is_passing};
pub use freeing::free_in_steps;
pub use memory::memory_bytes;
pub use memory_disk::MemoryDisk;
pub use open_files::raise_open_files_max;
pub use random::{Random, RealRandom, SeededRandom};
pub use real_disk::RealDisk;
pub use text_file::{about_path, list_lines, look_alike, read_first_line, read_text, text_of, unseen_character};
pub use thread::{lower_thread_priority, pause, run_in_background, spawn_thread, spawn_thread_with_stack, thread_time};
