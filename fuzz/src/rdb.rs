//! RDB files and `DUMP` payloads: any bytes give a value or an error, and a value survives being written again.

use lc_db::Reply;
use lc_db::testing::Replica;
use lc_rdb::{Dialect, Item, Reader, dump, restore};

/// Reads the input as a file. Each value is dumped, decoded, restored into a replica and dumped again.
///
/// # Panics
/// If a value changes on the way, or a replica dumps what cannot be decoded.
pub fn run(data: &[u8]) {
    let _ = restore(data, BYTES_MAX);
    let Ok(mut reader) = Reader::new(data, BYTES_MAX) else { return };
    while let Ok(Some(item)) = reader.next_item() {
        let Item::Record(lc_rdb::Record { value: Ok(value), .. }) = item else { continue };
        let payload = dump(&value, Dialect::Redis);
        let again = restore(&payload, 8 * BYTES_MAX).expect("a payload that was just written");
        assert_eq!(dump(&again, Dialect::Redis), payload);
        let _ = value.difference(&again);
        let mut replica = Replica::new(1);
        if replica.reply(&[b"RESTORE", b"key", b"0", &payload]) == Reply::OK
            && let Reply::Bulk(dumped) = replica.reply(&[b"DUMP", b"key"])
        {
            restore(&dumped, 8 * BYTES_MAX).expect("a replica's own payload");
        }
    }
}

const BYTES_MAX: usize = 1 << 20;
