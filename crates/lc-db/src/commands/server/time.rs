//! `TIME`: the node's clock.

use crate::{Arity, Command, Group, KeySpec, Reply, Run};

pub(crate) static COMMAND: Command = Command {
    name: "time",
    arity: Arity::Exactly(0),
    group: Group::Server,
    keys: KeySpec::NONE,
    syntax: "",
    summary: "Returns the node's Unix time as seconds and microseconds, with millisecond precision.",
    concurrent: "",
    run: Run::Session(|_, host, _| Ok(reply(host.now_ms()))),
};

/// The answer at this moment, Unix ms.
pub(crate) fn reply(now_ms: u64) -> Reply {
    let part = |number: u64| Reply::bulk(number.to_string());
    Reply::Array(vec![part(now_ms / 1000), part(now_ms % 1000 * 1000)])
}

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    #[test]
    fn seconds_and_microseconds() {
        let mut paris = Replica::new(1);
        paris.now_ms += 234;
        assert_eq!(paris.run("TIME"), "[1000 234000]");
    }
}
