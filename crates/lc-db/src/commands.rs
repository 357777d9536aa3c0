//! The list of commands. `COMMAND`, help and the compatibility page are generated from it.

use crate::Error;
use crate::arguments::{Args, shown};
use crate::command_spec::Command;
use crate::databases::INTERNAL;
use crate::session::FLUSH_SHARES;
use bitmaps::{bitcount, bitfield, bitop, setbit};
use blocking::blpop;
use connection::{auth, client, echo, hello, ping, quit, readonly, reset, select, wait};
use consistency::{delex, receipt, resolve, session, siblings, with};
use counters::{incr, incrbyfloat};
use geo::{geoadd, geopos, geosearch};
use hashes::{hdel, hexpire, hget, hgetall, hgetex, hincrby, hrandfield, hscan, hset};
use keyspace::{
    copy, dbsize, del, dump, exists, expire, flushall, key_type, keys, object, persist, randomkey, rename, restore,
    scan, ttl,
};
use lists::{lmove, lmpop, lpop, lpos, lpush, lrange, lset, sort};
use pubsub::{publish, subscribe};
use scripts::{eval, fcall, function, script};
use server::{acl, cluster, command, config, info, latency, memory, monitor, role, slowlog, time};
use sets::{sadd, sinter, smembers, smove, spop, srandmember, srem, sscan};
use sorted_sets::{zadd, zcount, zincrby, zinter, zmpop, zpopmin, zrandmember, zrange, zrank, zrem, zscan, zscore};
use streams::{xack, xadd, xdelex, xgroup, xinfo, xrange, xread};
use strings::{get, getex, getrange, getset, lcs, mget, mset, set, setex, setnx, setrange};
use transactions::multi;

pub(crate) mod bitmaps;
pub(crate) mod blocking;
pub(crate) mod connection;
pub(crate) mod consistency;
mod counted_keys;
pub(crate) mod counters;
mod element_scan;
pub(crate) mod geo;
pub(crate) mod hashes;
mod hyperloglog;
mod json;
pub(crate) mod keyspace;
pub(crate) mod lists;
mod picks;
pub(crate) mod pubsub;
mod quotas;
mod scan_options;
pub(crate) mod scripts;
pub(crate) mod server;
pub(crate) mod sets;
mod small_collections;
pub(crate) mod sorted_sets;
pub(crate) mod streams;
pub(crate) mod strings;
mod subcommand;
pub(crate) mod transactions;

pub(crate) use blocking::blpop::{block_timeout, can_wait, may_block};
pub(crate) use quotas::before_wait;
pub(crate) use server::command::key_positions;
pub(crate) use streams::xread::with_last_ids;

/// Every command, by group.
pub static COMMANDS: &[&Command] = &[
    &setrange::APPEND,
    &delex::DELIFEQ,
    &get::GET,
    &getset::GETDEL,
    &getex::COMMAND,
    &getrange::GETRANGE,
    &getset::GETSET,
    &lcs::COMMAND,
    &mget::COMMAND,
    &mset::MSET,
    &mset::MSETEX,
    &mset::MSETNX,
    &setex::PSETEX,
    &set::COMMAND,
    &setex::SETEX,
    &setnx::COMMAND,
    &setrange::SETRANGE,
    &get::STRLEN,
    &getrange::SUBSTR,
    &incr::DECR,
    &incr::DECRBY,
    &incr::INCR,
    &incr::INCRBY,
    &incrbyfloat::COMMAND,
    &hdel::COMMAND,
    &hget::HEXISTS,
    &hexpire::HEXPIRE,
    &hexpire::HEXPIREAT,
    &hexpire::HEXPIRETIME,
    &hget::HGET,
    &hgetall::HGETALL,
    &hgetex::HGETDEL,
    &hgetex::HGETEX,
    &hincrby::HINCRBY,
    &hincrby::HINCRBYFLOAT,
    &hgetall::HKEYS,
    &hgetall::HLEN,
    &hget::HMGET,
    &hset::HMSET,
    &hexpire::HPERSIST,
    &hexpire::HPEXPIRE,
    &hexpire::HPEXPIREAT,
    &hexpire::HPEXPIRETIME,
    &hexpire::HPTTL,
    &hrandfield::COMMAND,
    &hscan::COMMAND,
    &hset::HSET,
    &hgetex::HSETEX,
    &hset::HSETNX,
    &hget::HSTRLEN,
    &hexpire::HTTL,
    &hgetall::HVALS,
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
    &smembers::SCARD,
    &sinter::SDIFF,
    &sinter::SDIFFSTORE,
    &sinter::SINTER,
    &sinter::SINTERCARD,
    &sinter::SINTERSTORE,
    &smembers::SISMEMBER,
    &smembers::SMEMBERS,
    &smembers::SMISMEMBER,
    &smove::COMMAND,
    &spop::COMMAND,
    &srandmember::COMMAND,
    &srem::COMMAND,
    &sscan::COMMAND,
    &sinter::SUNION,
    &sinter::SUNIONSTORE,
    &zadd::COMMAND,
    &zcount::ZCARD,
    &zcount::ZCOUNT,
    &zinter::ZDIFF,
    &zinter::ZDIFFSTORE,
    &zincrby::COMMAND,
    &zinter::ZINTER,
    &zinter::ZINTERCARD,
    &zinter::ZINTERSTORE,
    &zcount::ZLEXCOUNT,
    &zmpop::COMMAND,
    &zscore::ZMSCORE,
    &zpopmin::ZPOPMAX,
    &zpopmin::ZPOPMIN,
    &zrandmember::COMMAND,
    &zrange::ZRANGE,
    &zrange::ZRANGEBYLEX,
    &zrange::ZRANGEBYSCORE,
    &zrange::ZRANGESTORE,
    &zrank::ZRANK,
    &zrem::ZREM,
    &zrem::ZREMRANGEBYLEX,
    &zrem::ZREMRANGEBYRANK,
    &zrem::ZREMRANGEBYSCORE,
    &zrange::ZREVRANGE,
    &zrange::ZREVRANGEBYLEX,
    &zrange::ZREVRANGEBYSCORE,
    &zrank::ZREVRANK,
    &zscan::COMMAND,
    &zscore::ZSCORE,
    &zinter::ZUNION,
    &zinter::ZUNIONSTORE,
    &xack::XACK,
    &xdelex::XACKDEL,
    &xadd::XADD,
    &xack::XAUTOCLAIM,
    &xack::XCLAIM,
    &xadd::XDEL,
    &xdelex::XDELEX,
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
    &bitcount::BITCOUNT,
    &bitfield::BITFIELD,
    &bitfield::BITFIELD_RO,
    &bitop::COMMAND,
    &bitcount::BITPOS,
    &setbit::GETBIT,
    &setbit::SETBIT,
    &hyperloglog::PFADD,
    &hyperloglog::PFCOUNT,
    &hyperloglog::PFMERGE,
    &geoadd::COMMAND,
    &geopos::GEODIST,
    &geopos::GEOHASH,
    &geopos::GEOPOS,
    &geosearch::GEORADIUS,
    &geosearch::GEORADIUS_RO,
    &geosearch::GEORADIUSBYMEMBER,
    &geosearch::GEORADIUSBYMEMBER_RO,
    &geosearch::GEOSEARCH,
    &geosearch::GEOSEARCHSTORE,
    &json::arrays::ARRAPPEND,
    &json::arrays::ARRINDEX,
    &json::arrays::ARRINSERT,
    &json::inspect::ARRLEN,
    &json::arrays::ARRPOP,
    &json::arrays::ARRTRIM,
    &json::set::CLEAR,
    &json::inspect::DEBUG,
    &json::set::DEL,
    &json::set::FORGET,
    &json::get::GET,
    &json::set::MERGE,
    &json::get::MGET,
    &json::set::MSET,
    &json::scalars::NUMINCRBY,
    &json::scalars::NUMMULTBY,
    &json::scalars::NUMPOWBY,
    &json::inspect::OBJKEYS,
    &json::inspect::OBJLEN,
    &json::get::RESP,
    &json::set::SET,
    &json::scalars::STRAPPEND,
    &json::inspect::STRLEN,
    &json::scalars::TOGGLE,
    &json::inspect::TYPE,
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
    &dump::DUMP,
    &dump::DUMP_PART,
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
    &restore::RESTORE,
    &restore::RESTORE_ASKING,
    &restore::RESTORE_PART,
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
    &wait::WAIT,
    &wait::WAITAOF,
    &acl::COMMAND,
    &cluster::COMMAND,
    &command::COMMAND,
    &config::COMMAND,
    &info::COMMAND,
    &role::LASTSAVE,
    &latency::COMMAND,
    &role::LOLWUT,
    &memory::COMMAND,
    &role::MODULE,
    &monitor::MONITOR,
    &role::ROLE,
    &slowlog::COMMAND,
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
    &quotas::ADD,
    &quotas::CREATE,
    &quotas::INFO,
    &quotas::RESERVE,
    &quotas::WRITE_OFF,
    &quotas::RATE_LIMIT,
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
    let is_it = |command: &&Command| command.name.as_bytes().eq_ignore_ascii_case(name);
    INDEX.find(name_hash(name), is_it).copied()
}

/// A hash that ignores case. Clients add no names to the index, so it need not resist chosen collisions.
fn name_hash(name: &[u8]) -> u64 {
    let sum = name.iter().take(NAME_BYTES_MAX).fold(0_u64, |sum, byte| sum.rotate_left(7) ^ u64::from(byte | 0x20));
    sum.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(32)
}

/// The command of this name, or the reason why it is not offered.
pub(crate) fn offered(name: &[u8], args: Args<'_>) -> Result<&'static Command, Error> {
    find(name).ok_or_else(|| refusal(name, args))
}

/// The keys whose tables determine where and how a command runs.
pub(crate) fn keys_of<'a>(command: &Command, args: &[&'a [u8]]) -> Vec<&'a [u8]> {
    if function::changes_libraries(command, args) {
        vec![lc_policy::FUNCTIONS_KEY]
    } else {
        argument_keys(command, args)
    }
}

/// The keys among a command's arguments. If the number of keys is invalid, only those at fixed positions: the command
/// itself reports the error.
pub(crate) fn argument_keys<'a>(command: &Command, args: &[&'a [u8]]) -> Vec<&'a [u8]> {
    let keys = command::keys_of(command, args).unwrap_or_else(|_| command.keys_in(args));
    match eval::database_of(command, args) {
        Some(database) => eval::named_keys(&keys, database),
        None => keys,
    }
}

/// Refuses an unknown subcommand, or one with too few or too many arguments, before anything is done.
pub(crate) fn check_subcommand(command: &Command, args: Args<'_>) -> Result<(), Error> {
    subcommands_of(command).filter(|_| !args.is_empty()).map_or(Ok(()), |subcommands| subcommands.find(args).map(drop))
}

/// The subcommands of a command that has any.
pub(crate) fn subcommands_of(command: &Command) -> Option<&'static subcommand::Subcommands> {
    Some(match command.name {
        "acl" => &acl::SUBCOMMANDS,
        "client" => &client::SUBCOMMANDS,
        "cluster" => &cluster::SUBCOMMANDS,
        "command" => &command::SUBCOMMANDS,
        "config" => &config::SUBCOMMANDS,
        "json.debug" => &json::inspect::DEBUG_SUBCOMMANDS,
        "latency" => &latency::SUBCOMMANDS,
        "memory" => &memory::SUBCOMMANDS,
        "module" => &role::MODULE_SUBCOMMANDS,
        "slowlog" => &slowlog::SUBCOMMANDS,
        "object" => &object::SUBCOMMANDS,
        "pubsub" => &publish::SUBCOMMANDS,
        "function" => &function::SUBCOMMANDS,
        "script" => &script::SUBCOMMANDS,
        "xgroup" => &xgroup::SUBCOMMANDS,
        "xinfo" => &xinfo::SUBCOMMANDS,
        _ => return None,
    })
}

/// The error for a command outside the catalogue: either a Redis command that is not offered, or an unknown one.
fn refusal(name: &[u8], args: Args<'_>) -> Error {
    let lower = name.to_ascii_lowercase();
    match NOT_OFFERED.iter().find(|(names, _)| names.iter().any(|other| other.as_bytes() == lower)) {
        Some((_, why)) => Error::NotOffered(format!("command '{}' is not supported: {why}", shown(name))),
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

static INDEX: std::sync::LazyLock<hashbrown::HashTable<&Command>> = std::sync::LazyLock::new(|| {
    let (mut index, hash) = (hashbrown::HashTable::new(), |command: &&Command| name_hash(command.name.as_bytes()));
    for command in COMMANDS.iter().chain(INTERNAL).chain(&[&FLUSH_SHARES]) {
        index.insert_unique(hash(command), *command, hash);
    }
    index
});

/// Redis commands that are not offered, with the reason; also printed on the compatibility page.
pub static NOT_OFFERED: &[(&[&str], &str)] = &[
    (&["pfdebug", "pfselftest"], "they test the internals of Redis; GET returns the registers of a HyperLogLog"),
    (&["swapdb"], "each database is a table with its own dials"),
    (
        &["save", "bgsave", "bgrewriteaof"],
        "every write is on disk before its reply; `lightcone backup` makes a backup, and `lightcone export` an RDB file",
    ),
    (
        &["replicaof", "slaveof", "replconf", "psync", "sync"],
        "nodes have their own replication protocol; use `lightcone import` and `lightcone export` to move data",
    ),
    (&["migrate"], "a node opens no connections to other servers; use `lightcone export`"),
    (&["failover"], "a primary belongs to a table, not to a node; use `lightcone home move`"),
    (&["shutdown"], "a client must not stop a node; send it SIGTERM"),
    (&["debug", "pfdebug", "pfselftest"], "it inspects the internals of Redis"),
];
