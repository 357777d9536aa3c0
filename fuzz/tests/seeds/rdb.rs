//! Seeds of RDB files. The reader returns each value before it reaches the checksum, so mutations get far.

use lc_db::Reply;
use lc_db::testing::Replica;
use lc_rdb::{Dialect, Field, Value, Writer};

use crate::Seed;

pub fn seeds() -> Vec<Seed> {
    let mut replica = Replica::new(1);
    let lines = "SET a 1;RPUSH b x y;SADD c x;ZADD d 1.5 x;XADD e 1-1 f v;XADD e 2-0 g w;XGROUP CREATE e g 0;\
        XREADGROUP GROUP g me COUNT 1 STREAMS e >";
    lines.split(';').for_each(|line| _ = replica.run(line));
    let mut file = |dialect| {
        let mut writer = Writer::new(Vec::new(), Some(dialect)).expect("memory");
        for key in [b"a", b"b", b"c", b"d", b"e"] {
            let Reply::Bulk(payload) = replica.reply(&[b"DUMP", key]) else { panic!("the key exists") };
            writer.record(1, key, Some(5), &lc_rdb::restore(&payload, 1 << 20).expect("valid")).expect("memory");
        }
        let field = Field { name: b"f".to_vec(), value: b"v".to_vec(), expires_ms: Some(1 << 42) };
        writer.record(0, b"h", None, &Value::Hash(vec![field])).expect("memory");
        writer.finish().expect("memory")
    };
    vec![
        ("rdb", "redis", file(Dialect::Redis)),
        ("rdb", "valkey", file(Dialect::Valkey)),
        ("rdb", "compact", COMPACT.to_vec()),
    ]
}

/// A ziplist, a zipmap, an intset, a listpack, a compressed string and a module's value.
const COMPACT: &[u8] = b"REDIS0011\x0a\x01a\x16\x16\0\0\0\x12\0\0\0\x04\0\0\x01a\x03\xf3\x02\xfe\xfb\x03\x01b\xff\
    \x09\x01b\x08\x01\x01f\x01\x01v?\xff\x0b\x01c\x0a\x02\0\0\0\x01\0\0\0\x07\0\
    \x11\x01d\x0c\x0c\0\0\0\x02\0\x81m\x02\x05\x01\xff\0\x01e\xc3\x06\x0c\x01ab\xe0\x01\x01\x07\x01f\x01\x05\x02{}\0\xff";
