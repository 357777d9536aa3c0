//! `CLUSTER`: this region as a Redis Cluster with one node for each shard, for clients in cluster mode.
//!
//! Such a client sends nothing before it has a map of slots and nodes, and then connects to the addresses in the map.
//! The node may have many names and ports, so the map has the address at which the asking client has reached it.

use lc_core::Slot;
use lc_policy::SlotSet;

use crate::arguments::Args;
use crate::commands::subcommand::{Subcommands, help};
use crate::{Arity, Command, Error, Group, Host, KeySpec, Ownership, Reply, Run, Session, SlotOwner};

pub(crate) static COMMAND: Command = Command {
    name: "cluster",
    arity: Arity::AtLeast(1),
    group: Group::Server,
    keys: KeySpec::NONE,
    syntax: "SLOTS | SHARDS | NODES | INFO | MYID | KEYSLOT key | HELP",
    summary: "Reports to clients in cluster mode which node of this region serves each slot. Without shards, this \
        node owns all 16,384. Requires the setting cluster-enabled, or the listener resp.cluster_listen.",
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
        (&["replicas", "slaves", "links", "count-failure-reports"], "a node reports one node for each shard"),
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
            "use `lightcone shard` to divide the slots, and `lightcone region` to add and remove nodes",
        ),
    ],
};

/// The node's id. An error in Redis' words if cluster support is disabled: some clients then go on without cluster mode.
pub(crate) fn node_id(session: &Session, host: &dyn Host) -> Result<String, Error> {
    let id = session.is_cluster_client(host).then(|| host.id_in_cluster());
    id.ok_or(Error::caller("This instance has cluster support disabled"))
}

fn run(session: &mut Session, host: &dyn Host, args: Args<'_>) -> Result<Reply, Error> {
    let sub = SUBCOMMANDS.find(args)?;
    let id = node_id(session, host)?;
    let owners = || owners(session, host, &id);
    match sub.lower().as_str() {
        "slots" => Ok(Reply::Array(owners()?.iter().flat_map(slots).collect())),
        "shards" => Ok(Reply::Array(owners()?.iter().map(shard).collect())),
        "nodes" => Ok(Reply::Text(owners()?.iter().map(|owner| line(owner, &id)).collect())),
        "info" => Ok(info(own_slots(host), &host.other_shards())),
        "myid" => Ok(Reply::bulk(&id)),
        "keyslot" => sub.exactly().map(|[key]| Reply::Int(i64::from(Slot::of(key).number()))),
        "help" => Ok(help(HELP)),
        _ => Err(sub.unknown()),
    }
}

fn own_slots(host: &dyn Host) -> Option<SlotSet> {
    match host.ownership() {
        Ownership::Unsharded => Some(SlotSet::all()),
        Ownership::Starting => None,
        Ownership::Shard(shard) => Some(shard.slots),
    }
}

/// This node and one node of each other shard, by slot.
fn owners(session: &Session, host: &dyn Host, id: &str) -> Result<Vec<SlotOwner>, Error> {
    let address = host.reached_at(session.id);
    let address = address.ok_or(Error::caller("this connection has no address that other clients could use"))?;
    let slots = own_slots(host).ok_or_else(|| Error::Raised("CLUSTERDOWN this shard is starting".to_owned()))?;
    // A listener on all IPv6 addresses reports IPv4 clients in a form that not every client can connect to.
    let (ip, port) = (address.ip().to_canonical().to_string(), address.port());
    // A TLS client checks the certificate against the host in the map.
    let name = session.server_name.as_deref().map_or(ip, str::to_owned);
    let mut owners = host.other_shards();
    let slots = owners.extract_if(.., |it| it.is_forwarded).fold(slots, |slots, it| slots.union(&it.slots));
    owners.push(SlotOwner { slots, id: id.to_owned(), host: name, port, is_up: true, is_forwarded: false });
    owners.sort_by_key(|owner| owner.slots.first());
    Ok(owners)
}

/// Each range of a shard, with its node.
fn slots(owner: &SlotOwner) -> Vec<Reply> {
    // The map is for further names of the node.
    let node = vec![Reply::bulk(&owner.host), int(owner.port), Reply::bulk(&owner.id), Reply::Map(Vec::new())];
    let ranges = owner.slots.ranges().iter();
    ranges.map(|it| Reply::Array(vec![int(it.first()), int(it.last()), Reply::Array(node.clone())])).collect()
}

fn shard(owner: &SlotOwner) -> Reply {
    let node = Reply::fields([
        ("id", Reply::bulk(&owner.id)),
        ("port", int(owner.port)),
        ("ip", Reply::bulk(&owner.host)),
        ("endpoint", Reply::bulk(&owner.host)),
        ("role", Reply::bulk("master")),
        ("replication-offset", Reply::Int(0)),
        ("health", Reply::bulk(if owner.is_up { "online" } else { "failed" })),
    ]);
    let slots = Reply::Array(owner.slots.ranges().iter().flat_map(|it| [int(it.first()), int(it.last())]).collect());
    Reply::fields([("slots", slots), ("nodes", Reply::Array(vec![node]))])
}

/// A node's line in the format of Redis. The port after `@` is that of Redis' own links between nodes, which do not
/// exist here.
fn line(owner: &SlotOwner, own_id: &str) -> String {
    let SlotOwner { slots, id, host, port, is_up, .. } = owner;
    let (flags, link) = match is_up {
        true if id == own_id => ("myself,master", "connected"),
        true => ("master", "connected"),
        false => ("master,fail", "disconnected"),
    };
    let slots: String = slots.ranges().iter().map(|range| format!(" {range}")).collect();
    format!("{id} {host}:{port}@0 {flags} - 0 0 1 {link}{slots}\n")
}

fn info(own: Option<SlotSet>, others: &[SlotOwner]) -> Reply {
    let count = |is_ok| {
        others
            .iter()
            .filter(|it| (it.is_up || it.is_forwarded) == is_ok)
            .map(|it| u32::from(it.slots.count()))
            .sum::<u32>()
    };
    let (ok, failed) = (count(true) + own.map_or(0, |slots| u32::from(slots.count())), count(false));
    // Clients refuse to start while the state is `fail`, although the other shards would serve them.
    let state = if ok + failed >= u32::from(Slot::COUNT) { "ok" } else { "fail" };
    let fields = [
        format!("cluster_state:{state}"),
        format!("cluster_slots_assigned:{}", ok + failed),
        format!("cluster_slots_ok:{ok}"),
        "cluster_slots_pfail:0".to_owned(),
        format!("cluster_slots_fail:{failed}"),
        format!("cluster_known_nodes:{}", others.len() + 1),
        format!("cluster_size:{}", others.len() + 1),
        "cluster_current_epoch:1".to_owned(),
        "cluster_my_epoch:1".to_owned(),
    ];
    Reply::Text(fields.map(|field| field + "\r\n").concat())
}

fn int(number: u16) -> Reply {
    Reply::Int(i64::from(number))
}

const HELP: &[&str] = &[
    "CLUSTER subcommand ...:",
    "SLOTS, SHARDS, NODES -- the slots and one node of each shard, in three formats",
    "INFO -- the number of shards and of their slots",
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
            "ERR command 'CLUSTER ADDSLOTS' is not supported: use `lightcone shard` to divide the slots, and `lightcone region` to add and remove nodes"
        );
        assert_eq!(paris.run("MULTI"), "OK");
        assert!(paris.run("CLUSTER SETSLOT 1 STABLE").contains("is not supported"));
        assert!(paris.run("EXEC").starts_with("EXECABORT"));
    }
}
