//! The events of one command, under the names that Redis gives them.

use bytes::Bytes;
use lc_crdt::Op;
use lc_policy::KeyClass;

use super::{DEL, Event, Name};
use crate::Command;
use crate::arguments::{Args, is};
use crate::commands::keyspace::rename::MOVE_KEY;

/// The events of a command that has made these ops. `exists` tells whether a key exists afterwards. `None` if the ops
/// show the events by themselves.
pub(crate) fn events_of_command(
    (command, args): (&Command, Args<'_>),
    ops: &[Op],
    exists: &dyn Fn(&[u8]) -> bool,
) -> Option<Vec<Event>> {
    let Some(key) = ops.iter().filter_map(Op::key).find(|key| KeyClass::of(key).is_client_data()) else {
        return Some(Vec::new());
    };
    let event = |key: &[u8], name: Name| Some(Event::new(Bytes::copy_from_slice(key), name));
    let emptied = |key: &[u8]| event(key, DEL).filter(|_| !exists(key));
    let of_end = |at: usize, left, right| if args.get(at).is_some_and(|end| is(end, "left")) { left } else { right };
    let moved = |from, to| [event(args[0], (b'g', from)), event(args[1], (b'g', to)), None];
    let rotated = |pop, push| [event(args[1], (b'l', push)), event(args[0], (b'l', pop)), emptied(args[0])];
    let events = match command.name {
        "flushall" | "flushdb" | "db:flush" | "db:flushshares" => return Some(Vec::new()),
        "rename" | "renamenx" => moved("rename_from", "rename_to"),
        name if name == MOVE_KEY.name => moved("move_from", "move_to"),
        "lmove" | "blmove" => rotated(of_end(2, "lpop", "rpop"), of_end(3, "lpush", "rpush")),
        "rpoplpush" | "brpoplpush" => rotated("rpop", "lpush"),
        "smove" => [event(args[0], (b's', "srem")), emptied(args[0]), event(args[1], (b's', "sadd"))],
        _ => match (name_of_change(command, args), name_of_store(command)) {
            (Some(name), _) => [event(key, name), emptied(key), None],
            (_, Some(name)) => [emptied(key).or_else(|| event(key, name)), None, None],
            _ => return None,
        },
    };
    Some(events.into_iter().flatten().collect())
}

/// The event of a command that changes one key, unless its ops tell as much.
fn name_of_change(command: &Command, args: Args<'_>) -> Option<Name> {
    // The keys and the counts come before these words.
    let chosen = |one: &str, other: &str| {
        args.iter().rfind(|arg| is(arg, one) || is(arg, other)).is_some_and(|arg| is(arg, one))
    };
    let name = command.name;
    Some(match name {
        "append" | "setrange" | "incrbyfloat" => (b'$', name),
        "incr" | "decr" | "incrby" | "decrby" => (b'$', "incrby"),
        "set" if args.iter().skip(2).any(|arg| is(arg, "keepttl")) => (b'$', name),
        "setbit" | "bitfield" => (b'$', "setbit"),
        "pfadd" | "pfmerge" => (b'$', "pfadd"),
        "hincrby" | "hincrbyfloat" | "hdel" | "hpersist" => (b'h', name),
        "hgetdel" => (b'h', "hdel"),
        "hset" | "hmset" | "hsetnx" => (b'h', "hset"),
        "lpop" | "rpop" | "linsert" | "lrem" | "lset" | "ltrim" => (b'l', name),
        "blpop" | "brpop" => (b'l', &name[1..]),
        "lmpop" | "blmpop" => (b'l', if chosen("left", "right") { "lpop" } else { "rpop" }),
        "spop" | "srem" => (b's', name),
        "zincrby" => (b'z', "zincr"),
        "zrem" | "zpopmin" | "zpopmax" | "zremrangebyscore" | "zremrangebyrank" | "zremrangebylex" => (b'z', name),
        "bzpopmin" | "bzpopmax" => (b'z', &name[1..]),
        "zmpop" | "bzmpop" => (b'z', if chosen("min", "max") { "zpopmin" } else { "zpopmax" }),
        "json.forget" => (b'd', "json.del"),
        _ if command.group == crate::Group::Json && name != "json.mset" => (b'd', name),
        "xsetid" => (b't', name),
        "xgroup" => (b't', XGROUP_EVENTS.into_iter().find(|event| is(args[0], &event["xgroup-".len()..]))?),
        _ => return None,
    })
}

/// The event of a command that replaces a key. An empty result only deletes the key.
fn name_of_store(command: &Command) -> Option<Name> {
    let name = command.name;
    Some(match name {
        "sinterstore" | "sunionstore" | "sdiffstore" => (b's', name),
        "zinterstore" | "zunionstore" | "zdiffstore" | "zrangestore" | "geosearchstore" => (b'z', name),
        "georadius" | "georadiusbymember" => (b'z', "georadiusstore"),
        "sort" => (b'l', "sortstore"),
        "bitop" => (b'$', "set"),
        "copy" => (b'g', "copy_to"),
        "restore" => (b'g', name),
        _ => return None,
    })
}

const XGROUP_EVENTS: [&str; 4] = ["xgroup-create", "xgroup-setid", "xgroup-destroy", "xgroup-delconsumer"];
