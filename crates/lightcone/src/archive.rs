//! The archive of continuous backup: where it is stored, its objects, and how they are found.
//!
//! `server/archiver.rs` writes an archive, and `commands/restore/from_archive.rs` reads it. docs/formats/archive.md
//! describes the format.

mod directory;
pub mod encryption;
pub mod listing;
pub mod objects;
pub mod periods;
pub mod store;
