//! Every bound that a client or a peer can meet, with where the number comes from.

/// Largest key. Key and field stand together in a row's key, which the store bounds to 65,535 bytes.
pub const KEY_BYTES_MAX: usize = 16 * 1024;
/// How much longer the key of a note beside a record is than the record's.
pub const MARK_BYTES_MAX: usize = 64;
/// Largest field or member of a collection.
pub const FIELD_BYTES_MAX: usize = 32 * 1024;
/// Largest value. Redis allows 512 MB; a value must fit a link frame and a journal record with space to spare.
pub const VALUE_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Largest entry: one write or one transaction, encoded.
pub const ENTRY_BYTES_MAX: usize = 12 * 1024 * 1024;
/// Largest value of an element that is read from a peer or a disk. A stranded write is one element, and has a whole entry.
pub const ELEMENT_BYTES_MAX: usize = ENTRY_BYTES_MAX;
/// Largest collection that `COPY` and `RENAME` take. They write it in several entries, all of which wait for the disk together.
pub const COPY_BYTES_MAX: usize = 64 * 1024 * 1024;
/// How much of a copy goes into one entry.
pub const COPY_ENTRY_BYTES: usize = 11 * 1024 * 1024;
/// Most replicas in one vector; a longer vector from a peer is refused. Twice the number of node ids.
pub const REPLICAS_MAX: usize = 2048;
/// Most concurrent values of one cell that are read from a peer or a disk. A node adds no value beyond
/// [`SIBLINGS_WRITTEN_MAX`], and a shard has at most 127 nodes at a time.
pub const SIBLINGS_MAX: usize = 128 * SIBLINGS_WRITTEN_MAX;
/// From this many concurrent values of one key on, a node accepts only writes that replace some of them.
pub const SIBLINGS_WRITTEN_MAX: usize = 64;
/// Most keys, members or pairs in one reply, unless configured otherwise. With their overhead they take some 100 MiB.
pub const REPLY_ELEMENTS_MAX: usize = 1024 * 1024;
/// Most bytes in one reply, unless configured otherwise: the same as for one request.
pub const REPLY_BYTES_MAX: usize = 64 * 1024 * 1024;
