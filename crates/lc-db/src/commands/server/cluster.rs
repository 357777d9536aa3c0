//! `CLUSTER`: the node as a Redis Cluster of one, for clients in cluster mode.
//!
//! Such a client sends nothing before it has a map of slots and nodes, and then connects to the addresses in the map.
//! The node may have many names and ports, so the map has the address at which the asking client has reached it.

use std::net::SocketAddr;

use lc_core::Slot;

use crate::arguments::Args;
use crate::commands::subcommand::{Subcommands, help};
use crate::{Arity, Command, Error, Group, Host, KeySpec, Reply, Run, Session};

pub(crate) static COMMAND: Command = Command {
    name: "cluster",
    arity: Arity::AtLeast(1),
    group: Group::Server,
    keys: KeySpec::NONE,
    syntax: "SLOTS | SHARDS | NODES | INFO | MYID | KEYSLOT key | HELP",
    summary: "Reports to clients in cluster mode that this node owns all 16,384 slots, at the address that they \
        connected to. Requires the setting cluster-enabled.",
    concurrent: "",
    run: Run::Session(run),
};

pub(crate) static SUBCOMMANDS: Subcommands = Subcommands {
    of: "CLUSTER",
    offered: &[
        ("slots", Arity::Exactly(0)),
        ("shards", Arity::Exactly(0)),
        ("nodes", Arity::Exactly(0)),
        ("info", Arity::Exactly(0)),
        ("myid", Arity::Exactly(0)),
        ("keyslot", Arity::Exactly(1)),
        ("help", Arity::Exactly(0)),
    ],
    left_out: &[
        (&["countkeysinslot", "getkeysinslot"], "keys are not stored by slot; use SCAN to list them"),
        (&["replicas", "slaves", "links", "count-failure-reports"], "a node reports only itself"),
        (
            &[
                "addslots",
                "addslotsrange",
                "bumpepoch",
                "delslots",
                "delslotsrange",
                "failover",
                "flushslots",
                "forget",
                "meet",
                "replicate",
                "reset",
                "saveconfig",
                "set-config-epoch",
                "setslot",
            ],
            "every node owns all slots; use `lightcone region` to add and remove nodes",
        ),
    ],
};

/// The node's id. An error in Redis' words if cluster support is disabled: some clients then go on without cluster mode.
pub(crate) fn node_id(host: &dyn Host) -> Result<String, Error> {
    host.cluster_node_id().ok_or(Error::caller("This instance has cluster support disabled"))
}

fn run(session: &mut Session, host: &dyn Host, args: Args<'_>) -> Result<Reply, Error> {
    let sub = SUBCOMMANDS.find(args)?;
    let id = node_id(host)?;
    let address = || {
        let address = host.reached_at(session.id);
        address.ok_or(Error::caller("this connection has no address that other clients could use"))
    };
    match sub.lower().as_str() {
        "slots" => Ok(slots(&id, address()?)),
        "shards" => Ok(shards(&id, address()?)),
        "nodes" => Ok(nodes(&id, address()?)),
        "info" => Ok(info()),
        "myid" => Ok(Reply::bulk(id)),
        "keyslot" => sub.exactly().map(|[key]| Reply::Int(i64::from(Slot::of(key).number()))),
        "help" => Ok(help(HELP)),
        _ => Err(sub.unknown()),
    }
}

/// One range of slots, and the node that has it.
fn slots(id: &str, address: SocketAddr) -> Reply {
    // The map is for further names of the node.
    let node = vec![ip(address), port(address), Reply::bulk(id), Reply::Map(Vec::new())];
    Reply::Array(vec![Reply::Array(vec![Reply::Int(0), LAST_SLOT, Reply::Array(node)])])
}

fn shards(id: &str, address: SocketAddr) -> Reply {
    let node = map([
        ("id", Reply::bulk(id)),
        ("port", port(address)),
        ("ip", ip(address)),
        ("endpoint", ip(address)),
        ("role", Reply::bulk("master")),
        ("replication-offset", Reply::Int(0)),
        ("health", Reply::bulk("online")),
    ]);
    let shard = map([("slots", Reply::Array(vec![Reply::Int(0), LAST_SLOT])), ("nodes", Reply::Array(vec![node]))]);
    Reply::Array(vec![shard])
}

/// The node's line in the format of Redis. The port after `@` is that of Redis' own links between nodes, which do not
/// exist here.
fn nodes(id: &str, address: SocketAddr) -> Reply {
    let (ip, port, last) = (address.ip().to_canonical(), address.port(), Slot::COUNT - 1);
    Reply::Text(format!("{id} {ip}:{port}@0 myself,master - 0 0 1 connected 0-{last}\n"))
}

fn info() -> Reply {
    let count = Slot::COUNT;
    let fields = [
        "cluster_state:ok".to_owned(),
        format!("cluster_slots_assigned:{count}"),
        format!("cluster_slots_ok:{count}"),
        "cluster_slots_pfail:0".to_owned(),
        "cluster_slots_fail:0".to_owned(),
        "cluster_known_nodes:1".to_owned(),
        "cluster_size:1".to_owned(),
        "cluster_current_epoch:1".to_owned(),
        "cluster_my_epoch:1".to_owned(),
    ];
    Reply::Text(fields.map(|field| field + "\r\n").concat())
}

fn ip(address: SocketAddr) -> Reply {
    // A door that listens on all IPv6 addresses reports IPv4 clients in a form that not every client can connect to.
    Reply::bulk(address.ip().to_canonical().to_string())
}

fn port(address: SocketAddr) -> Reply {
    Reply::Int(i64::from(address.port()))
}

fn map<const COUNT: usize>(fields: [(&str, Reply); COUNT]) -> Reply {
    Reply::Map(fields.into_iter().map(|(name, value)| (Reply::bulk(name), value)).collect())
}

const LAST_SLOT: Reply = Reply::Int(Slot::COUNT as i64 - 1);

const HELP: &[&str] = &[
    "CLUSTER subcommand ...:",
    "SLOTS, SHARDS, NODES -- this node, which has all slots, in three formats",
    "INFO -- the state of a cluster of one node",
    "MYID -- this node's id",
    "KEYSLOT key -- the slot of a key",
    "HELP -- this text",
];

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    const ID: &str = "0000000000000000000000000000000000000001";

    #[test]
    fn the_node_says_in_every_format_that_it_has_all_slots() {
        let mut paris = Replica::new(1).in_cluster_mode();
        assert_eq!(paris.run("CLUSTER SLOTS"), format!("[[0 16383 [192.0.2.1 7001 {ID} {{}}]]]"));
        assert_eq!(
            paris.run("CLUSTER SHARDS"),
            format!(
                "[{{nodes=[{{endpoint=192.0.2.1 health=online id={ID} ip=192.0.2.1 port=7001 replication-offset=0 role=master}}] slots=[0 16383]}}]"
            )
        );
        assert_eq!(
            paris.run("CLUSTER NODES"),
            format!("{ID} 192.0.2.1:7001@0 myself,master - 0 0 1 connected 0-16383\n")
        );
        assert!(paris.run("CLUSTER INFO").starts_with("cluster_state:ok\r\ncluster_slots_assigned:16384\r\n"));
        assert_eq!(paris.run("CLUSTER MYID"), ID);
        assert!(paris.run("HELLO").contains("mode=cluster"));
    }

    #[test]
    fn keys_with_one_tag_share_a_slot() {
        let mut paris = Replica::new(1).in_cluster_mode();
        assert_eq!(paris.run("CLUSTER KEYSLOT foo{hash_tag}"), "2515");
        assert_eq!(paris.run("CLUSTER KEYSLOT bar{hash_tag}"), "2515");
        assert_eq!(paris.run("CLUSTER KEYSLOT"), "ERR wrong number of arguments for 'cluster|keyslot' command");
    }

    #[test]
    fn a_client_without_cluster_mode_hears_what_redis_says_then() {
        let mut paris = Replica::new(1);
        for asked in ["SLOTS", "SHARDS", "NODES", "INFO", "MYID", "KEYSLOT a", "HELP"] {
            assert_eq!(paris.run(&format!("CLUSTER {asked}")), "ERR This instance has cluster support disabled");
        }
        assert_eq!(paris.run("CLUSTER FOO"), "ERR unknown subcommand 'FOO'. Try CLUSTER HELP.");
        assert!(paris.run("HELLO").contains("mode=standalone"));
    }

    #[test]
    fn slots_cannot_be_moved() {
        let mut paris = Replica::new(1).in_cluster_mode();
        assert_eq!(
            paris.run("CLUSTER ADDSLOTS 1"),
            "ERR command 'CLUSTER ADDSLOTS' is not supported: every node owns all slots; use `lightcone region` to add and remove nodes"
        );
        assert_eq!(paris.run("MULTI"), "OK");
        assert!(paris.run("CLUSTER SETSLOT 1 STABLE").contains("is not supported"));
        assert!(paris.run("EXEC").starts_with("EXECABORT"));
    }
}
