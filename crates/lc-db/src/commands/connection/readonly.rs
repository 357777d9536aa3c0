//! `READONLY`, `READWRITE`, `ASKING`: clients in cluster mode say with them which reads and writes a node may answer.

use crate::commands::server::cluster::node_id;
use crate::{Arity, Command, Group, KeySpec, Reply, Run};

pub(crate) static READONLY: Command =
    command("readonly", "Accepted in cluster mode, and has no effect: every node answers reads and writes.");
pub(crate) static READWRITE: Command = command("readwrite", "Accepted in cluster mode, and has no effect.");
pub(crate) static ASKING: Command =
    command("asking", "Accepted in cluster mode, and has no effect: no slot moves to another node.");

const fn command(name: &'static str, summary: &'static str) -> Command {
    Command {
        name,
        arity: Arity::Exactly(0),
        group: Group::Connection,
        keys: KeySpec::NONE,
        syntax: "",
        summary,
        concurrent: "",
        run: Run::Session(|session, host, _| node_id(session, host).map(|_| Reply::OK)),
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    #[test]
    fn they_are_taken_in_cluster_mode_only() {
        let (mut plain, mut cluster) = (Replica::new(1), Replica::new(1).in_cluster_mode());
        for command in ["READONLY", "READWRITE", "ASKING"] {
            assert_eq!(plain.run(command), "ERR This instance has cluster support disabled");
            assert_eq!(cluster.run(command), "OK");
        }
    }
}
