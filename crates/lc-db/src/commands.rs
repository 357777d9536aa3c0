//! The list of commands. `COMMAND`, help and the compatibility page are generated from it.

use crate::Error;
use crate::arguments::{Args, shown};
use crate::catalogue::Command;
use crate::databases::INTERNAL;

mod append;
mod auth;
mod blpop;
mod client;
mod cluster;
mod command;
mod config;
mod copy;
mod counted_keys;
mod dbsize;
mod decr;
mod del;
mod delex;
mod echo;
mod element_scan;
pub(crate) mod eval;
mod exists;
mod expire;
pub(crate) mod fcall;
mod flushall;
mod function;
mod get;
mod getdel;
mod getex;
mod getrange;
mod getset;
mod hdel;
mod hello;
mod hexists;
mod hget;
mod hgetall;
mod hincrby;
mod hincrbyfloat;
mod hkeys;
mod hlen;
mod hmget;
mod hrandfield;
mod hscan;
mod hset;
mod hsetnx;
mod hstrlen;
mod hvals;
mod incr;
mod incrby;
mod incrbyfloat;
mod info;
mod key_type;
mod keys;
mod lcs;
mod list_ranges;
mod lmove;
mod lmpop;
mod lpop;
mod lpos;
mod lpush;
mod lrange;
mod lset;
mod mget;
mod mset;
mod multi;
mod object;
mod persist;
mod picks;
mod ping;
mod publish;
mod quit;
mod randomkey;
mod readonly;
mod receipt;
pub(crate) mod rename;
mod reset;
mod resolve;
mod sadd;
mod scan;
mod scan_options;
mod scard;
mod score_algebra;
mod score_bounds;
mod score_range;
mod script;
mod sdiff;
mod select;
mod session;
mod set;
mod set_algebra;
mod setex;
mod setnx;
mod setrange;
mod siblings;
mod sinter;
mod sintercard;
mod sismember;
mod smembers;
mod smismember;
mod smove;
mod sort;
mod spop;
mod srandmember;
mod srem;
mod sscan;
mod strlen;
mod subcommand;
mod subscribe;
mod sunion;
mod time;
mod ttl;
pub(crate) mod with;
mod xack;
mod xadd;
mod xgroup;
mod xinfo;
mod xrange;
mod xread;
mod zadd;
mod zcard;
mod zcount;
mod zdiff;
mod zincrby;
mod zinter;
mod zintercard;
mod zlexcount;
mod zmpop;
mod zmscore;
mod zpopmin;
mod zrandmember;
mod zrange;
mod zrangebylex;
mod zrangebyscore;
mod zrangestore;
mod zrank;
mod zrem;
mod zremrangebylex;
mod zremrangebyrank;
mod zremrangebyscore;
mod zrevrange;
mod zscan;
mod zscore;
mod zunion;

pub(crate) use blpop::patience;
pub(crate) use command::key_positions;
pub(crate) use xread::with_last_ids;

/// Every command, by group.
pub static COMMANDS: &[&Command] = &[
    &append::COMMAND,
    &get::COMMAND,
    &getdel::COMMAND,
    &getex::COMMAND,
    &getrange::GETRANGE,
    &getset::COMMAND,
    &lcs::COMMAND,
    &mget::COMMAND,
    &mset::MSET,
    &mset::MSETNX,
    &setex::PSETEX,
    &set::COMMAND,
    &setex::SETEX,
    &setnx::COMMAND,
    &setrange::COMMAND,
    &strlen::COMMAND,
    &getrange::SUBSTR,
    &decr::DECR,
    &decr::DECRBY,
    &incr::COMMAND,
    &incrby::COMMAND,
    &incrbyfloat::COMMAND,
    &hdel::COMMAND,
    &hexists::COMMAND,
    &hget::COMMAND,
    &hgetall::COMMAND,
    &hincrby::COMMAND,
    &hincrbyfloat::COMMAND,
    &hkeys::COMMAND,
    &hlen::COMMAND,
    &hmget::COMMAND,
    &hset::HMSET,
    &hrandfield::COMMAND,
    &hscan::COMMAND,
    &hset::HSET,
    &hsetnx::COMMAND,
    &hstrlen::COMMAND,
    &hvals::COMMAND,
    &lrange::LINDEX,
    &lset::LINSERT,
    &lrange::LLEN,
    &lmove::LMOVE,
    &lmpop::COMMAND,
    &lpop::LPOP,
    &lpos::COMMAND,
    &lpush::LPUSH,
    &lpush::LPUSHX,
    &lrange::LRANGE,
    &lset::LREM,
    &lset::LSET,
    &lset::LTRIM,
    &lpop::RPOP,
    &lmove::RPOPLPUSH,
    &lpush::RPUSH,
    &lpush::RPUSHX,
    &sort::SORT,
    &sort::SORT_RO,
    &sadd::COMMAND,
    &scard::COMMAND,
    &sdiff::SDIFF,
    &sdiff::SDIFFSTORE,
    &sinter::SINTER,
    &sintercard::COMMAND,
    &sinter::SINTERSTORE,
    &sismember::COMMAND,
    &smembers::COMMAND,
    &smismember::COMMAND,
    &smove::COMMAND,
    &spop::COMMAND,
    &srandmember::COMMAND,
    &srem::COMMAND,
    &sscan::COMMAND,
    &sunion::SUNION,
    &sunion::SUNIONSTORE,
    &zadd::COMMAND,
    &zcard::COMMAND,
    &zcount::COMMAND,
    &zdiff::ZDIFF,
    &zdiff::ZDIFFSTORE,
    &zincrby::COMMAND,
    &zinter::ZINTER,
    &zintercard::COMMAND,
    &zinter::ZINTERSTORE,
    &zlexcount::COMMAND,
    &zmpop::COMMAND,
    &zmscore::COMMAND,
    &zpopmin::ZPOPMAX,
    &zpopmin::ZPOPMIN,
    &zrandmember::COMMAND,
    &zrange::COMMAND,
    &zrangebylex::ZRANGEBYLEX,
    &zrangebyscore::ZRANGEBYSCORE,
    &zrangestore::COMMAND,
    &zrank::ZRANK,
    &zrem::COMMAND,
    &zremrangebylex::COMMAND,
    &zremrangebyrank::COMMAND,
    &zremrangebyscore::COMMAND,
    &zrevrange::COMMAND,
    &zrangebylex::ZREVRANGEBYLEX,
    &zrangebyscore::ZREVRANGEBYSCORE,
    &zrank::ZREVRANK,
    &zscan::COMMAND,
    &zscore::COMMAND,
    &zunion::ZUNION,
    &zunion::ZUNIONSTORE,
    &xack::XACK,
    &xadd::XADD,
    &xack::XAUTOCLAIM,
    &xack::XCLAIM,
    &xadd::XDEL,
    &xgroup::COMMAND,
    &xinfo::COMMAND,
    &xadd::XLEN,
    &xack::XPENDING,
    &xrange::XRANGE,
    &xread::XREAD,
    &xread::XREADGROUP,
    &xrange::XREVRANGE,
    &xadd::XSETID,
    &xadd::XTRIM,
    &blpop::BLMOVE,
    &blpop::BLMPOP,
    &blpop::BLPOP,
    &blpop::BRPOP,
    &blpop::BRPOPLPUSH,
    &blpop::BZMPOP,
    &blpop::BZPOPMAX,
    &blpop::BZPOPMIN,
    &copy::COMMAND,
    &dbsize::COMMAND,
    &del::DEL,
    &exists::EXISTS,
    &expire::EXPIRE,
    &expire::EXPIREAT,
    &ttl::EXPIRETIME,
    &flushall::FLUSHALL,
    &flushall::FLUSHDB,
    &keys::COMMAND,
    &rename::MOVE,
    &object::COMMAND,
    &persist::COMMAND,
    &expire::PEXPIRE,
    &expire::PEXPIREAT,
    &ttl::PEXPIRETIME,
    &ttl::PTTL,
    &randomkey::COMMAND,
    &rename::RENAME,
    &rename::RENAMENX,
    &scan::COMMAND,
    &exists::TOUCH,
    &ttl::TTL,
    &key_type::COMMAND,
    &del::UNLINK,
    &auth::COMMAND,
    &client::COMMAND,
    &echo::COMMAND,
    &hello::COMMAND,
    &ping::COMMAND,
    &quit::COMMAND,
    &readonly::ASKING,
    &readonly::READONLY,
    &readonly::READWRITE,
    &reset::COMMAND,
    &select::COMMAND,
    &cluster::COMMAND,
    &command::COMMAND,
    &config::COMMAND,
    &info::COMMAND,
    &time::COMMAND,
    &multi::MULTI,
    &multi::EXEC,
    &multi::DISCARD,
    &multi::WATCH,
    &multi::UNWATCH,
    &eval::EVAL,
    &eval::EVALSHA,
    &eval::EVAL_RO,
    &eval::EVALSHA_RO,
    &fcall::FCALL,
    &fcall::FCALL_RO,
    &function::COMMAND,
    &script::COMMAND,
    &publish::PUBLISH,
    &publish::SPUBLISH,
    &publish::PUBSUB,
    &subscribe::SUBSCRIBE,
    &subscribe::UNSUBSCRIBE,
    &subscribe::PSUBSCRIBE,
    &subscribe::PUNSUBSCRIBE,
    &subscribe::SSUBSCRIBE,
    &subscribe::SUNSUBSCRIBE,
    &siblings::CONTEXT,
    &delex::COMMAND,
    &receipt::COMMAND,
    &resolve::COMMAND,
    &session::COMMAND,
    &siblings::SIBLINGS,
    &siblings::RECORD,
    &with::COMMAND,
];

/// The command of this name, in any case.
pub fn find(name: &[u8]) -> Option<&'static Command> {
    let mut lower = [0u8; NAME_BYTES_MAX];
    let lower = lower.get_mut(..name.len())?;
    lower.copy_from_slice(name);
    lower.make_ascii_lowercase();
    INDEX.get(&*lower).copied()
}

/// The command of this name, or the reason why it is not offered.
pub(crate) fn offered(name: &[u8], args: Args<'_>) -> Result<&'static Command, Error> {
    find(name).ok_or_else(|| refusal(name, args))
}

/// The keys among a command's arguments. If the number of keys is invalid, only those at fixed positions: the command
/// itself reports the error.
pub(crate) fn keys_of<'a>(command: &Command, args: &[&'a [u8]]) -> Vec<&'a [u8]> {
    let keys = command::keys_of(command, args).unwrap_or_else(|_| command.keys_in(args));
    match eval::database_of(command, args) {
        Some(database) => eval::named_keys(&keys, database),
        None => keys,
    }
}

/// Refuses an unknown subcommand, or one with too few or too many arguments, before anything is done.
pub(crate) fn check_subcommand(command: &Command, args: Args<'_>) -> Result<(), Error> {
    let subcommands = match command.name {
        "client" => &client::SUBCOMMANDS,
        "cluster" => &cluster::SUBCOMMANDS,
        "command" if !args.is_empty() => &command::SUBCOMMANDS,
        "config" => &config::SUBCOMMANDS,
        "object" => &object::SUBCOMMANDS,
        "pubsub" => &publish::SUBCOMMANDS,
        "function" => &function::SUBCOMMANDS,
        "script" => &script::SUBCOMMANDS,
        "xgroup" => &xgroup::SUBCOMMANDS,
        "xinfo" => &xinfo::SUBCOMMANDS,
        _ => return Ok(()),
    };
    subcommands.find(args).map(drop)
}

/// The error for a command outside the catalogue: either a Redis command that is not offered, or an unknown one.
fn refusal(name: &[u8], args: Args<'_>) -> Error {
    let lower = name.to_ascii_lowercase();
    match NOT_OFFERED.iter().find(|(names, _)| names.iter().any(|other| other.as_bytes() == lower)) {
        Some((_, why)) => Error::NotOffered(format!("command '{}' is not offered: {why}", shown(name))),
        None => unknown(name, args),
    }
}

/// The error for an unknown command.
fn unknown(name: &[u8], args: Args<'_>) -> Error {
    let listed: String = args.iter().take(8).map(|arg| format!("'{}' ", shown(arg))).collect();
    Error::NotOffered(format!("unknown command '{}', with args beginning with: {listed}", shown(name)))
}

/// Longest name in the catalogue, with some reserve.
const NAME_BYTES_MAX: usize = 24;

type Index = hashbrown::HashMap<&'static [u8], &'static Command, foldhash::fast::FixedState>;

static INDEX: std::sync::LazyLock<Index> = std::sync::LazyLock::new(|| {
    COMMANDS.iter().chain(INTERNAL).map(|&command| (command.name.as_bytes(), command)).collect()
});

/// Redis commands that are not offered, with the reason; also printed on the compatibility page.
pub static NOT_OFFERED: &[(&[&str], &str)] = &[
    (&["monitor"], "it would show every client's values to every other one; CLIENT LIST tells who does what"),
    (&["pfadd", "pfcount", "pfmerge"], "HyperLogLog is not built yet"),
    (
        &["geoadd", "geodist", "geohash", "geopos", "georadius", "geosearch", "geosearchstore", "georadiusbymember"],
        "geo commands are not built yet",
    ),
    (
        &["setbit", "getbit", "bitcount", "bitpos", "bitop", "bitfield", "bitfield_ro"],
        "bits have no merge rule yet: a bit set here and one set there would overwrite each other",
    ),
    (&["wait", "waitaof"], "a write says by itself how many regions it waits for: see `WITH ACK` and the dial `ack`"),
    (&["swapdb"], "a database is a table with dials of its own"),
    (
        &[
            "save",
            "bgsave",
            "bgrewriteaof",
            "lastsave",
            "replicaof",
            "slaveof",
            "replconf",
            "psync",
            "sync",
            "role",
            "failover",
            "shutdown",
            "module",
            "debug",
            "latency",
            "slowlog",
            "acl",
            "dump",
            "restore",
            "migrate",
            "memory",
            "lolwut",
        ],
        "the node has its own way for this: see `lightcone help` and the HTTP door",
    ),
];
