//! The rows of the truth tables.

/// One table: a type and its rows.
pub struct Table {
    /// Its heading.
    pub name: &'static str,
    /// The rule behind all its rows.
    pub about: &'static str,
    /// Its rows.
    pub rows: &'static [Row],
}

/// One case.
pub struct Row {
    /// Commands that every region has seen.
    pub before: &'static [&'static str],
    /// The commands of region A.
    pub a: &'static [&'static str],
    /// The concurrent commands of region B.
    pub b: &'static [&'static str],
    /// The commands that read the result.
    pub show: &'static [&'static str],
}

const fn row(
    before: &'static [&'static str],
    a: &'static [&'static str],
    b: &'static [&'static str],
    show: &'static [&'static str],
) -> Row {
    Row { before, a, b, show }
}

const GROUP: &[&str] = &["XADD x 1-0 f v", "XGROUP CREATE x g 0"];
const DELIVERED: &[&str] = &["XADD x 1-0 f v", "XGROUP CREATE x g 0", "XREADGROUP GROUP g a STREAMS x >"];
const DOCUMENT: &[&str] = &["JSON.GET d"];
const EXPIRING: &str = "HSETEX h EX 100 FIELDS 1 f 1";
const COUNTS: &str = r#"EVAL "return redis.call('INCR', 'n')" 0"#;
const TAKES_ONE: &str = r#"EVAL "if redis.call('GET', 'n') ~= '0' then redis.call('DECR', 'n') end" 0"#;
const RELEASES: &str = r#"EVAL "if redis.call('GET', 'lock') == 'a' then redis.call('DEL', 'lock') end" 0"#;

/// Tables declared in every region, with their `merge` dials.
pub const RULES: &[(&str, &str)] = &[
    ("lww", "lww"),
    ("siblings", "siblings"),
    ("max", "max"),
    ("min", "min"),
    ("union", "union"),
    ("cart", "json(items: union by sku (qty: max))"),
];

/// Every table.
pub const TABLES: &[Table] = &[
    Table {
        name: "Strings",
        about: "A string is a register: of two concurrent values, reads return the one with the highest timestamp. `APPEND` and\n`SETRANGE` write the whole resulting value. A `DEL` removes the values that it saw, and a concurrent value survives.",
        rows: &[
            row(&[], &["SET k a"], &["SET k b"], &["GET k"]),
            row(&["SET k old"], &["SET k a"], &["SET k b"], &["GET k"]),
            row(&["SET k old"], &["SET k a"], &["DEL k"], &["GET k"]),
            row(&["SET k old"], &["DEL k"], &["DEL k"], &["GET k"]),
            row(&["SET k ab"], &["APPEND k cd"], &["APPEND k ef"], &["GET k"]),
            row(&["SET k ab"], &["APPEND k cd"], &["SET k x"], &["GET k"]),
            row(&[], &["SETNX k a"], &["SETNX k b"], &["GET k"]),
            row(&["SET k old"], &["GETDEL k"], &["SET k new"], &["GET k"]),
            row(&["SET k old"], &["SET k a", "SET k aa"], &["SET k b"], &["GET k"]),
        ],
    },
    Table {
        name: "Counters",
        about: "Increments add up. A `SET` replaces the value and the increments that it saw. Concurrent increments are added to the new\nvalue. After a `DEL`, only concurrent increments remain. If the visible value is not a number, it hides the increments\nuntil a write that saw both replaces them.",
        rows: &[
            row(&[], &["INCR n"], &["INCR n"], &["GET n"]),
            row(&["SET n 10"], &["INCRBY n 5"], &["DECRBY n 2"], &["GET n"]),
            row(&["SET n 10"], &["SET n 100"], &["INCR n"], &["GET n"]),
            row(&["INCRBY n 10"], &["SET n 100"], &["INCR n"], &["GET n"]),
            row(&["INCRBY n 10"], &["DEL n"], &["INCR n"], &["GET n"]),
            row(&["SET n 10"], &["DEL n"], &["INCR n"], &["GET n"]),
            row(&["INCRBY n 10"], &["DEL n", "INCR n"], &["INCR n"], &["GET n"]),
            row(&["INCRBY n 10"], &["SET n 1"], &["SET n 2"], &["GET n"]),
            row(&["INCRBY n 10"], &["INCRBYFLOAT n 0.5"], &["INCR n"], &["GET n"]),
            row(&["INCRBY n 10"], &["APPEND n 5"], &["INCR n"], &["GET n"]),
            row(&["INCRBY n 10"], &["SET n text"], &["INCR n"], &["GET n"]),
            row(&["INCRBY n 10"], &["GETSET n 0"], &["GETSET n 0"], &["GET n"]),
        ],
    },
    Table {
        name: "Hashes",
        about: "Each field merges independently, as a string or a counter. `HDEL` removes the versions of the field that it saw. `DEL`\nremoves all fields that it saw.",
        rows: &[
            row(&[], &["HSET h f a"], &["HSET h f b"], &["HGETALL h"]),
            row(&[], &["HSET h f a"], &["HSET h g b"], &["HGETALL h"]),
            row(&["HSET h f old g 1"], &["HSET h f new"], &["HDEL h f"], &["HGETALL h"]),
            row(&["HSET h f old g 1"], &["HDEL h f"], &["HDEL h f g"], &["HGETALL h", "EXISTS h"]),
            row(&["HSET h n 10"], &["HINCRBY h n 5"], &["HINCRBY h n 2"], &["HGETALL h"]),
            row(&["HSET h n 10"], &["HINCRBY h n 5"], &["HSET h n 100"], &["HGETALL h"]),
            row(&["HSET h n 10"], &["HINCRBY h n 5"], &["HDEL h n"], &["HGETALL h"]),
            row(&["HSET h n 10"], &["HINCRBYFLOAT h n 0.5"], &["HINCRBY h n 1"], &["HGETALL h"]),
            row(&["HSET h f 1 g 2"], &["HSET h f 9"], &["DEL h"], &["HGETALL h"]),
            row(&["HSET h f 1 g 2"], &["HINCRBY h f 1"], &["DEL h"], &["HGETALL h"]),
            row(&[], &["HSETNX h f a"], &["HSETNX h f b"], &["HGETALL h"]),
        ],
    },
    Table {
        name: "Expiry of hash fields",
        about: "The latest of concurrent expiry times wins. `HSET` and `HPERSIST` count as \"never\", so a value that an `HEXPIRE` had\nnot seen does not expire. Increments expire with their field.",
        rows: &[
            row(&["HSET h f 1"], &["HEXPIRE h 100 FIELDS 1 f"], &["HEXPIRE h 200 FIELDS 1 f"], &["HTTL h FIELDS 1 f"]),
            row(&[EXPIRING], &["HEXPIRE h 50 FIELDS 1 f"], &["HPERSIST h FIELDS 1 f"], &["HTTL h FIELDS 1 f"]),
            row(&["HSET h f 1"], &["HEXPIRE h 100 FIELDS 1 f"], &["HSET h f 2"], &["HGET h f", "HTTL h FIELDS 1 f"]),
            row(&["HSET h f 1"], &["HEXPIRE h 100 FIELDS 1 f"], &["HINCRBY h f 2"], &["HGET h f", "HTTL h FIELDS 1 f"]),
            row(&["HSET h f 1"], &["HEXPIRE h 100 FIELDS 1 f"], &["HDEL h f"], &["EXISTS h"]),
            row(&[], &[EXPIRING], &["HSETEX h EX 200 FIELDS 1 f 2"], &["HGET h f", "HTTL h FIELDS 1 f"]),
            row(&["HSET h g 1"], &[EXPIRING], &["DEL h"], &["HGETALL h", "HTTL h FIELDS 1 f"]),
            row(&["HSET h f 1"], &["HEXPIRE h 100 FIELDS 1 f"], &["EXPIRE h 200"], &["HTTL h FIELDS 1 f", "TTL h"]),
        ],
    },
    Table {
        name: "Bitmaps",
        about: "Bits merge independently, and lie over the string. Of concurrent writes to one bit or one `BITFIELD` field, the write\nthat saw more changes wins, and then that of the higher replica. A command that changes no bit writes nothing. `SET`\nand `DEL` remove the bits that they saw, with [one exception](../guides/data-types.md#compaction).",
        rows: &[
            row(&[], &["SETBIT b 1 1"], &["SETBIT b 7 1"], &["GET b", "BITCOUNT b"]),
            row(&["SETBIT b 1 1"], &["SETBIT b 1 0"], &["SETBIT b 2 1"], &["GETBIT b 1", "GETBIT b 2"]),
            row(&[], &["SETBIT b 1 1", "SETBIT b 1 0"], &["SETBIT b 1 1"], &["GETBIT b 1"]),
            row(&["SETBIT b 1 1"], &["DEL b"], &["SETBIT b 2 1"], &["GETBIT b 1", "GETBIT b 2"]),
            row(&["SETBIT b 1 1"], &["SET b a"], &["SETBIT b 6 1"], &["GET b"]),
            row(&[], &["BITFIELD b SET u8 0 3"], &["BITFIELD b SET u8 0 4"], &["BITFIELD b GET u8 0"]),
            row(&[], &["BITFIELD b SET u4 0 3"], &["BITFIELD b SET u4 4 4"], &["BITFIELD b GET u4 0 GET u4 4"]),
            row(&[], &["BITFIELD b INCRBY u8 0 1"], &["BITFIELD b INCRBY u8 0 1"], &["BITFIELD b GET u8 0"]),
            row(&[], &["SETBIT b 1 1"], &["HSET b f 1"], &["TYPE b"]),
        ],
    },
    Table {
        name: "HyperLogLog",
        about: "Each register merges to its maximum, so the result counts the union of all regions' elements.",
        rows: &[
            row(&[], &["PFADD p a b"], &["PFADD p b c"], &["PFCOUNT p"]),
            row(&["PFADD q a b"], &["PFMERGE p q"], &["PFADD p c"], &["PFCOUNT p"]),
            row(&["PFADD p a b"], &["DEL p"], &["PFADD p c"], &["PFCOUNT p"]),
            row(&["PFADD p a"], &["SET p text"], &["PFADD p b"], &["GET p"]),
        ],
    },
    Table {
        name: "Geo",
        about: "A position is the score of a sorted-set member, and merges as with `ZADD`. Coordinates of two writes never mix.",
        rows: &[
            row(&[], &["GEOADD g 13.4 52.5 a"], &["GEOADD g 2.35 48.85 b"], &["GEODIST g a b KM"]),
            row(&[], &["GEOADD g 13.4 52.5 a"], &["GEOADD g 2.35 48.85 a"], &["GEOHASH g a"]),
            row(&["GEOADD g 13.4 52.5 a"], &["ZREM g a"], &["GEOADD g 2.35 48.85 a"], &["GEOHASH g a"]),
        ],
    },
    Table {
        name: "Lists",
        about: "A push is ordered after all elements that its region had seen, so each region's elements keep their order. Pushes from\ntwo regions are interleaved by time, but the elements of one command stay together. Elements that `LPOP`, `LREM`,\n`LTRIM` or `DEL` did not see survive. If two regions pop an element concurrently, it is returned twice and removed once.\nPut jobs that must run only once in a table with a home.",
        rows: &[
            row(&["RPUSH l x"], &["RPUSH l a1 a2"], &["RPUSH l b1 b2"], &["LRANGE l 0 -1"]),
            row(&["RPUSH l x"], &["LPUSH l a1 a2"], &["LPUSH l b1 b2"], &["LRANGE l 0 -1"]),
            row(&["RPUSH l x y"], &["LPOP l"], &["LPOP l"], &["LRANGE l 0 -1"]),
            row(&["RPUSH l x y"], &["LPOP l"], &["RPUSH l z"], &["LRANGE l 0 -1"]),
            row(&["RPUSH l x y"], &["LSET l 0 a"], &["LSET l 0 b"], &["LRANGE l 0 -1"]),
            row(&["RPUSH l x y"], &["LSET l 0 a"], &["LPOP l"], &["LRANGE l 0 -1"]),
            row(&["RPUSH l x y"], &["LREM l 0 x"], &["RPUSH l x"], &["LRANGE l 0 -1"]),
            row(&["RPUSH l x y z"], &["LTRIM l 0 1"], &["LTRIM l 1 2"], &["LRANGE l 0 -1"]),
            row(&["RPUSH l x y"], &["LTRIM l 0 0"], &["RPUSH l z"], &["LRANGE l 0 -1"]),
            row(&["RPUSH l x y"], &["LINSERT l BEFORE y a"], &["LINSERT l BEFORE y b"], &["LRANGE l 0 -1"]),
            row(
                &["RPUSH l x"],
                &["LMOVE l m LEFT RIGHT"],
                &["LMOVE l n LEFT RIGHT"],
                &["EXISTS l", "LRANGE m 0 -1", "LRANGE n 0 -1"],
            ),
            row(&["RPUSH l x"], &["LMOVE l m LEFT RIGHT"], &["LMOVE l m LEFT RIGHT"], &["LRANGE m 0 -1"]),
            row(&["RPUSH l x"], &["DEL l"], &["RPUSH l y"], &["LRANGE l 0 -1"]),
        ],
    },
    Table {
        name: "Sets",
        about: "Add wins: a member that is added while another region removes it survives, even if it was already in the set. If two\nregions pop a member concurrently, it is returned twice and removed once.",
        rows: &[
            row(&[], &["SADD s m"], &["SADD s m"], &["SMEMBERS s"]),
            row(&[], &["SADD s m"], &["SADD s n"], &["SMEMBERS s"]),
            row(&["SADD s m"], &["SADD s m"], &["SREM s m"], &["SMEMBERS s"]),
            row(&["SADD s m n"], &["SREM s m"], &["SREM s m"], &["SMEMBERS s"]),
            row(&["SADD s m n"], &["SREM s m"], &["SREM s n"], &["SMEMBERS s", "EXISTS s"]),
            row(&["SADD s m"], &["SADD s n"], &["DEL s"], &["SMEMBERS s"]),
            row(&["SADD s m"], &["SPOP s"], &["SPOP s"], &["SMEMBERS s"]),
            row(&["SADD s m"], &["SPOP s"], &["SADD s m"], &["SMEMBERS s"]),
            row(&["SADD s m"], &["SMOVE s t m"], &["SMOVE s u m"], &["SMEMBERS s", "SMEMBERS t", "SMEMBERS u"]),
            row(&["SADD s m"], &["SMOVE s t m"], &["SREM s m"], &["SMEMBERS s", "SMEMBERS t"]),
            row(&["SADD s m", "SADD t o"], &["SUNIONSTORE t s"], &["SADD t n"], &["SMEMBERS t"]),
        ],
    },
    Table {
        name: "Sorted sets",
        about: "A score merges like a counter: `ZADD` sets it, and `ZINCRBY` adds to it. Membership merges as in a set: a member\nsurvives if its score is set or incremented while another region removes it.",
        rows: &[
            row(&["ZADD z 1 m"], &["ZADD z 5 m"], &["ZADD z 7 m"], &["ZRANGE z 0 -1 WITHSCORES"]),
            row(&["ZADD z 1 m"], &["ZADD z 5 m"], &["ZADD z 7 n"], &["ZRANGE z 0 -1 WITHSCORES"]),
            row(&["ZADD z 1 m"], &["ZADD z 5 m"], &["ZINCRBY z 2 m"], &["ZSCORE z m"]),
            row(&["ZADD z 1 m"], &["ZINCRBY z 5 m"], &["ZINCRBY z 2 m"], &["ZSCORE z m"]),
            row(&[], &["ZINCRBY z 5 m"], &["ZADD z INCR 2 m"], &["ZSCORE z m"]),
            row(&["ZADD z 1 m"], &["ZADD z 5 m"], &["ZREM z m"], &["ZSCORE z m"]),
            row(&["ZADD z 1 m"], &["ZADD z 1 m"], &["ZREM z m"], &["ZSCORE z m"]),
            row(&["ZADD z 1 m"], &["ZINCRBY z 5 m"], &["ZREM z m"], &["ZSCORE z m"]),
            row(&["ZADD z 5 m"], &["ZADD z GT 6 m"], &["ZADD z GT 9 m"], &["ZSCORE z m"]),
            row(&["ZADD z 1 m 2 n"], &["ZPOPMIN z"], &["ZPOPMIN z"], &["ZRANGE z 0 -1"]),
            row(&["ZADD z 1 m 2 n"], &["ZPOPMIN z"], &["ZPOPMAX z"], &["ZRANGE z 0 -1"]),
            row(&["ZADD z 1 m 2 n"], &["ZREMRANGEBYSCORE z 0 5"], &["ZADD z 3 o"], &["ZRANGE z 0 -1"]),
            row(&["ZADD z 1 m"], &["ZADD z 2 n"], &["DEL z"], &["ZRANGE z 0 -1"]),
            row(&[], &["ZADD z inf m"], &["ZINCRBY z -inf m"], &["ZSCORE z m"]),
        ],
    },
    Table {
        name: "Streams",
        about: "All entries are kept, ordered by id. If two entries have the same explicit id, the latest wins. Generated ids never\ncollide. Trimming removes only the entries that it saw.",
        rows: &[
            row(&["XADD x 1-0 f a"], &["XADD x 2-0 f b"], &["XADD x 3-0 f c"], &["XRANGE x - +"]),
            row(&[], &["XADD x 1-0 f a"], &["XADD x 1-0 f b"], &["XRANGE x - +"]),
            row(&["XADD x 1-0 f a", "XADD x 2-0 f b"], &["XTRIM x MAXLEN 1"], &["XADD x 3-0 f c"], &["XRANGE x - +"]),
            row(&["XADD x 1-0 f a"], &["XDEL x 1-0"], &["XADD x 2-0 f b"], &["XRANGE x - +"]),
            row(&["XADD x 1-0 f a"], &["DEL x"], &["XADD x 2-0 f b"], &["XRANGE x - +"]),
        ],
    },
    Table {
        name: "Consumer groups",
        about: "Each region delivers every entry once to its own consumers. In a table with a home, an entry is delivered once across\nall regions. The pending entries list is replicated, so any region can acknowledge or claim an entry. `XACK`\nacknowledges only the deliveries that it saw.",
        rows: &[
            row(GROUP, &["XREADGROUP GROUP g a STREAMS x >"], &["XREADGROUP GROUP g b STREAMS x >"], &["XPENDING x g"]),
            row(
                GROUP,
                &["XREADGROUP GROUP g a STREAMS x >", "XACK x g 1-0"],
                &["XREADGROUP GROUP g b STREAMS x >"],
                &["XPENDING x g"],
            ),
            row(DELIVERED, &["XACK x g 1-0"], &["XACK x g 1-0"], &["XPENDING x g"]),
            row(DELIVERED, &["XACK x g 1-0"], &["XCLAIM x g b 0 1-0"], &["XPENDING x g"]),
            row(DELIVERED, &["XCLAIM x g c 0 1-0"], &["XCLAIM x g b 0 1-0"], &["XPENDING x g"]),
        ],
    },
    Table {
        name: "JSON documents",
        about: "Each value of a [document](../guides/json.md) merges by itself: members as hash fields, numbers as counters, and arrays\nas lists. A value that replaces an object or an array wins against concurrent changes inside the old one.",
        rows: &[
            row(&[r#"JSON.SET d $ {"a":0}"#], &["JSON.SET d $.a 1"], &["JSON.SET d $.b 2"], DOCUMENT),
            row(&[r#"JSON.SET d $ {"a":0}"#], &["JSON.SET d $.a 1"], &["JSON.SET d $.a 2"], DOCUMENT),
            row(&["JSON.SET d $ {}"], &["JSON.SET d $.a 1"], &["JSON.SET d $.b 2"], DOCUMENT),
            row(&[], &[r#"JSON.SET d $ {"a":[1,2]}"#], &[r#"JSON.SET d $ {"b":[3]}"#], DOCUMENT),
            row(&[r#"JSON.SET d $ {"n":10}"#], &["JSON.NUMINCRBY d $.n 1"], &["JSON.NUMINCRBY d $.n 0.5"], DOCUMENT),
            row(&[r#"JSON.SET d $ {"n":10}"#], &["JSON.SET d $.n 20"], &["JSON.NUMINCRBY d $.n 1"], DOCUMENT),
            row(&[r#"JSON.SET d $ {"n":10}"#], &["JSON.SET d $.n null"], &["JSON.NUMINCRBY d $.n 1"], DOCUMENT),
            row(&[r#"JSON.SET d $ {"n":10}"#], &["JSON.DEL d $.n"], &["JSON.NUMINCRBY d $.n 1"], DOCUMENT),
            row(&[r#"JSON.SET d $ {"n":10}"#], &["JSON.NUMMULTBY d $.n 2"], &["JSON.NUMMULTBY d $.n 3"], DOCUMENT),
            row(&["JSON.SET d $ [0]"], &["JSON.ARRAPPEND d $ 1 2"], &["JSON.ARRAPPEND d $ 3 4"], DOCUMENT),
            row(&["JSON.SET d $ [0,9]"], &["JSON.ARRINSERT d $ 1 1 2"], &["JSON.ARRINSERT d $ 1 3 4"], DOCUMENT),
            row(&["JSON.SET d $ [1,2]"], &["JSON.ARRINSERT d $ 0 0"], &["JSON.SET d $[1] 7"], DOCUMENT),
            row(&["JSON.SET d $ [1,2]"], &["JSON.ARRPOP d"], &["JSON.ARRPOP d"], DOCUMENT),
            row(&["JSON.SET d $ [1,2]"], &["JSON.CLEAR d"], &["JSON.ARRAPPEND d $ 3"], DOCUMENT),
            row(&[r#"JSON.SET d $ {"o":{"a":1}}"#], &[r#"JSON.SET d $.o {"b":2}"#], &["JSON.SET d $.o.c 3"], DOCUMENT),
            row(
                &[r#"JSON.SET d $ {"o":{"a":1}}"#],
                &[r#"JSON.MERGE d $.o {"a":null,"b":2}"#],
                &["JSON.SET d $.o.a 3"],
                DOCUMENT,
            ),
            row(
                &["JSON.SET d $ {}"],
                &[r#"JSON.MERGE d $ {"o":{"a":1}}"#],
                &[r#"JSON.MERGE d $ {"o":{"b":2}}"#],
                DOCUMENT,
            ),
            row(&[r#"JSON.SET d $ [{"a":1,"b":2},3]"#], &["JSON.DEL d $[0]"], &["JSON.SET d $[0].a 4"], DOCUMENT),
            row(&["JSON.SET d $ [10,3]"], &["JSON.DEL d $[0]"], &["JSON.NUMINCRBY d $[0] 1"], DOCUMENT),
            row(&[r#"JSON.SET d $ {"o":{"a":1},"n":0}"#], &["JSON.DEL d"], &["JSON.SET d $.o.c 3"], DOCUMENT),
        ],
    },
    Table {
        name: "Expiry",
        about: "Among concurrent expiries, the latest expiry time wins, and no expiry counts as the latest. A plain `SET` sets the key\nto have no expiry. Creating a collection does not affect the expiry. Setting an expiry does not preserve a key that\nanother region deletes, and a key that is created later does not inherit that expiry. A write that survives a deletion\nkeeps the expiry that it has seen, unless the key gets another one.",
        rows: &[
            row(&["SET k v"], &["EXPIRE k 100"], &["EXPIRE k 200"], &["TTL k"]),
            row(&["SET k v EX 50"], &["EXPIRE k 10"], &["EXPIRE k 5"], &["TTL k"]),
            row(&["SET k v EX 50"], &["EXPIRE k 100"], &["PERSIST k"], &["TTL k"]),
            row(&["SET k v EX 50"], &["EXPIRE k 100"], &["SET k w"], &["GET k", "TTL k"]),
            row(&["SET k v EX 50"], &["EXPIRE k 100"], &["SET k w EX 30"], &["GET k", "TTL k"]),
            row(&["SET k v EX 50"], &["EXPIRE k 100"], &["SET k w KEEPTTL"], &["GET k", "TTL k"]),
            row(&["SET k v"], &["EXPIRE k 100"], &["DEL k"], &["GET k", "TTL k"]),
            row(&["SET k v"], &["EXPIRE k 100"], &["DEL k", "SADD k m"], &["SMEMBERS k", "TTL k"]),
            row(&["SET k v"], &["EXPIRE k 100"], &["EXPIRE k 0"], &["GET k", "TTL k"]),
            row(&[], &["SET k a EX 100"], &["SET k b EX 200"], &["GET k", "TTL k"]),
            row(&[], &["SET k a EX 100"], &["SET k b"], &["GET k", "TTL k"]),
            row(&["HSET h f 1"], &["HSET h g 2"], &["EXPIRE h 100"], &["HGETALL h", "TTL h"]),
            row(&["HSET h f 1", "EXPIRE h 100"], &["HSET h g 2"], &["DEL h"], &["HGETALL h", "TTL h"]),
            row(&["HSET h f 1", "EXPIRE h 100"], &["HSET h g 2"], &["EXPIRE h 10"], &["TTL h"]),
            row(&["HSET h f 1", "EXPIRE h 100"], &["HSET h g 2"], &["DEL h", "HSET h e 3"], &["HGETALL h", "TTL h"]),
            row(&["INCRBY n 5"], &["INCR n"], &["EXPIRE n 100"], &["GET n", "TTL n"]),
            row(&["SET k v EX 50"], &["PERSIST k"], &["SET k w EX 30"], &["GET k", "TTL k"]),
        ],
    },
    Table {
        name: "Whole keys",
        about: "`DEL`, `RENAME`, `COPY` and `FLUSHALL` act on the data that their region had seen. A concurrent write in another region\nstays under the key that it was written to.",
        rows: &[
            row(&["SET k v"], &["RENAME k l"], &["SET k w"], &["GET k", "GET l"]),
            row(&["SET k v"], &["RENAME k l"], &["SET l w"], &["GET k", "GET l"]),
            row(&["INCRBY n 5"], &["RENAME n m"], &["INCR n"], &["GET n", "GET m"]),
            row(&["SET k v"], &["RENAME k l"], &["RENAME k m"], &["GET k", "GET l", "GET m"]),
            row(&["SET k v"], &["RENAME k l"], &["DEL k"], &["GET k", "GET l"]),
            row(&["SADD s m"], &["COPY s t"], &["SADD s n"], &["SMEMBERS s", "SMEMBERS t"]),
            row(&["SET k v", "SET l v"], &["FLUSHALL"], &["SET k w"], &["GET k", "GET l"]),
            row(&["INCRBY n 5"], &["FLUSHALL"], &["INCR n"], &["GET n"]),
            row(&["HSET h f 1 g 2"], &["FLUSHALL"], &["HSET h f 9"], &["HGETALL h"]),
            row(&["SET k v"], &["FLUSHALL"], &["FLUSHALL"], &["DBSIZE"]),
            row(&["SET k v"], &["FLUSHALL"], &["EXPIRE k 100"], &["GET k", "DBSIZE"]),
        ],
    },
    Table {
        name: "Two types under one key",
        about: "Both values are kept. Reads return the type that comes first in this order: string, hash, set, sorted set, list, stream, JSON. The other\nvalue becomes visible when the first is removed. A `DEL` or `SET` that saw both values removes both.",
        rows: &[
            row(&[], &["SET k v"], &["HSET k f 1"], &["TYPE k", "GET k"]),
            row(&[], &["SADD k m"], &["ZADD k 1 m"], &["TYPE k", "SMEMBERS k"]),
            row(&[], &["HSET k f 1"], &["SADD k m"], &["TYPE k", "HGETALL k"]),
            row(&["SET k v"], &["DEL k", "HSET k f 1"], &["SET k w"], &["TYPE k", "GET k"]),
            row(&["SET k v"], &["DEL k", "HSET k f 1"], &["GET k"], &["TYPE k", "HGETALL k"]),
            row(&["SADD k m"], &["DEL k", "ZADD k 1 m"], &["SREM k m"], &["TYPE k", "ZRANGE k 0 -1"]),
            row(&["SADD k m"], &["SET k v"], &["SADD k n"], &["TYPE k", "GET k"]),
        ],
    },
    Table {
        name: "Transactions",
        about: "A transaction is one journal entry, so every region applies it atomically. All its changes share one timestamp, and each\nmerges by its own rule.",
        rows: &[
            row(&[], &["MULTI", "SET k a", "SET l a", "EXEC"], &["SET k b"], &["GET k", "GET l"]),
            row(
                &[],
                &["MULTI", "SET k a", "SET l a", "EXEC"],
                &["MULTI", "SET k b", "SET l b", "EXEC"],
                &["GET k", "GET l"],
            ),
            row(
                &["MSET x 100 y 0"],
                &["MULTI", "DECRBY x 30", "INCRBY y 30", "EXEC"],
                &["MULTI", "DECRBY x 20", "INCRBY y 20", "EXEC"],
                &["GET x", "GET y"],
            ),
            row(
                &["SADD s m"],
                &["MULTI", "SREM s m", "SADD t m", "EXEC"],
                &["SADD s m"],
                &["SMEMBERS s", "SMEMBERS t"],
            ),
            row(&["INCRBY n 5"], &["MULTI", "GET n", "DEL n", "INCRBY n 1", "EXEC"], &["INCRBY n 10"], &["GET n"]),
            row(
                &["SET k v"],
                &["MULTI", "DEL k", "SET l v", "EXEC"],
                &["MULTI", "DEL l", "SET k w", "EXEC"],
                &["GET k", "GET l"],
            ),
        ],
    },
    Table {
        name: "Scripts",
        about: "A script is a transaction. It reads the data of its own region, and other regions receive its writes, not its source.\nTwo regions can therefore both grant a lock, or both admit the last request under a rate limit. Put such keys in a table\nwith a home.",
        rows: &[
            row(&[], &[COUNTS], &[COUNTS], &["GET n"]),
            row(&["SET n 1"], &[TAKES_ONE], &[TAKES_ONE], &["GET n"]),
            row(&["SET lock a"], &[RELEASES], &["SET lock b"], &["GET lock"]),
        ],
    },
    Table {
        name: "Databases",
        about: "Database `n` is the table `dbn`, so its keys merge like all others. `FLUSHDB` removes only the data that it saw in its\nown database.",
        rows: &[
            row(&[], &["SELECT 1", "INCR n", "SELECT 0"], &["INCR db1:n"], &["GET db1:n", "GET n"]),
            row(
                &["MSET k v db1:k v"],
                &["SELECT 1", "FLUSHDB", "SELECT 0"],
                &["SET db1:l w"],
                &["GET k", "GET db1:k", "GET db1:l"],
            ),
        ],
    },
    Table {
        name: "merge = lww",
        about: "Last writer wins: for every type, the highest timestamp wins, element by element. An increment is an ordinary write of\nthe sum, so concurrent increments do not add up.",
        rows: &[
            row(&[], &["SET lww:k a"], &["SET lww:k b"], &["GET lww:k"]),
            row(&["SET lww:n 10"], &["INCRBY lww:n 5"], &["DECRBY lww:n 2"], &["GET lww:n"]),
            row(&["SET lww:n 10"], &["DEL lww:n"], &["INCR lww:n"], &["GET lww:n"]),
            row(&[], &["HINCRBY lww:h f 5"], &["HINCRBY lww:h f 2"], &["HGET lww:h f"]),
            row(&[], &["SADD lww:s a"], &["SADD lww:s b"], &["SMEMBERS lww:s"]),
        ],
    },
    Table {
        name: "merge = siblings",
        about: "All concurrent values are kept. `SIBLINGS` returns them with their context, and `GET` returns the value with the highest\ntimestamp. A `SET` replaces the value that `GET` returned. `RESOLVE` and a conditional `SET` replace the values that\nthey name.",
        rows: &[
            row(&[], &["SET siblings:k a"], &["SET siblings:k b"], &["GET siblings:k", "SIBLINGS siblings:k"]),
            row(&["SET siblings:k old"], &["SET siblings:k a"], &["DEL siblings:k"], &["SIBLINGS siblings:k"]),
            row(
                &["SET siblings:k one", "RESOLVE siblings:k - two"],
                &["RESOLVE siblings:k 1-1,1-2 both"],
                &["SET siblings:k three"],
                &["SIBLINGS siblings:k"],
            ),
            row(
                &["SET siblings:k one", "RESOLVE siblings:k - two"],
                &["RESOLVE siblings:k 1-1,1-2 a"],
                &["RESOLVE siblings:k 1-1,1-2 b"],
                &["SIBLINGS siblings:k"],
            ),
            row(
                &["SET siblings:k old"],
                &["SET siblings:k a IFDOT 1-1"],
                &["SET siblings:k b IFDOT 1-1"],
                &["SIBLINGS siblings:k"],
            ),
        ],
    },
    Table {
        name: "merge = max, merge = min",
        about: "The highest value wins under `max` and the lowest under `min`, regardless of region and time. Numbers compare by value\nand sort below all other values, which compare by their bytes. Writing a value that does not beat the current one has no\nvisible effect. `DEL` removes the values that it saw, so bidding can start again.",
        rows: &[
            row(&[], &["SET max:bid 9"], &["SET max:bid 10"], &["GET max:bid"]),
            row(&["SET max:bid 20"], &["SET max:bid 9"], &["SET max:bid 10"], &["GET max:bid"]),
            row(&["SET max:bid 5"], &["SET max:bid 10", "SET max:bid 7"], &["SET max:bid 9"], &["GET max:bid"]),
            row(&["SET max:bid 20"], &["DEL max:bid"], &["SET max:bid 9"], &["GET max:bid"]),
            row(&["SET max:bid 20"], &["DEL max:bid"], &["SET max:bid 30"], &["GET max:bid"]),
            row(&[], &["SET min:price 9"], &["SET min:price 10"], &["GET min:price"]),
        ],
    },
    Table {
        name: "merge = union, merge = json",
        about: "Values are JSON. Under `union` they are arrays, and a merge keeps every element. The table `cart` in these rows is a\nshopping cart, declared with `json(items: union by sku (qty: max))`. A write replaces the values that it saw, so\nelements can be removed.",
        rows: &[
            row(&[], &["SET union:tags [\"a\",\"b\"]"], &["SET union:tags [\"b\",\"c\"]"], &["GET union:tags"]),
            row(
                &["SET union:tags [\"a\",\"b\"]"],
                &["SET union:tags [\"a\"]"],
                &["SET union:tags [\"a\",\"b\",\"c\"]"],
                &["GET union:tags"],
            ),
            row(
                &[],
                &["SET cart:7 {\"items\":[{\"sku\":\"pen\",\"qty\":1},{\"sku\":\"ink\",\"qty\":5}]}"],
                &["SET cart:7 {\"items\":[{\"sku\":\"pen\",\"qty\":3}]}"],
                &["GET cart:7"],
            ),
        ],
    },
];
