//! `MEMORY`: the size of a key, and the node's memory by purpose.

use super::info::fields;
use crate::arguments::{Args, int, is};
use crate::commands::subcommand::{Subcommands, help};
use crate::{Arity, Command, Error, Group, Host, KeySpec, Reply, Run, View};

pub(crate) static COMMAND: Command = Command {
    name: "memory",
    arity: Arity::AtLeast(1),
    group: Group::Server,
    keys: KeySpec { first: 2, last: 2, step: 1 },
    syntax: "USAGE key [SAMPLES count] | STATS | HELP",
    summary: "USAGE returns the bytes of a key's rows before compression, whether they are cached or not. STATS returns \
        the node's memory by purpose.",
    concurrent: "",
    run: Run::Read(run),
};

/// `MEMORY STATS`, which reads the node instead of records. See `databases.rs`.
pub(crate) static STATS: Command = Command {
    name: "memory:stats",
    arity: Arity::Exactly(0),
    keys: KeySpec::NONE,
    run: Run::Session(|_, host, _| Ok(stats(host))),
    ..COMMAND
};

pub(crate) static SUBCOMMANDS: Subcommands = Subcommands {
    of: "MEMORY",
    offered: &[("usage", Arity::AtLeast(1)), ("stats", Arity::Exactly(0)), ("help", Arity::Exactly(0))],
    left_out: &[(
        &["doctor", "malloc-stats", "purge"],
        "records are on disk, and each use of memory has a limit; MEMORY STATS shows them",
    )],
};

fn run(view: &View<'_>, args: Args<'_>) -> Result<Reply, Error> {
    let sub = SUBCOMMANDS.find(args)?;
    let Some((key, options)) = sub.args.split_first() else { return Ok(help(HELP)) };
    let mut samples = SAMPLES_DEFAULT;
    for option in options.chunks(2) {
        samples = match *option {
            [word, count] if is(word, "samples") => u64::try_from(int(count)?).map_err(|_| Error::Syntax)?,
            _ => return Err(Error::Syntax),
        };
    }
    let bytes = view.stored_bytes(key, if samples == 0 { u64::MAX } else { samples })?;
    Ok(bytes.map_or(Reply::Nil, |bytes| Reply::Int(bytes as i64)))
}

/// The numbers of `INFO memory`, under the names of Redis where it has them.
fn stats(host: &dyn Host) -> Reply {
    let info = host.info(Some("memory"));
    let numbers = fields(&info).filter_map(|(name, value)| {
        let name = match name {
            "used_memory_peak" => "peak.allocated",
            "used_memory" => "total.allocated",
            "mem_clients_normal" => "clients.normal",
            other => other,
        };
        Some((Reply::bulk(name), Reply::Int(value.parse().ok()?)))
    });
    Reply::Map(numbers.collect())
}

/// Smaller collections are measured exactly.
const SAMPLES_DEFAULT: u64 = 128;

const HELP: &[&str] = &[
    "MEMORY subcommand ...:",
    "USAGE key [SAMPLES count] -- the bytes of a key, estimated from 128 elements, or count, or all with 0",
    "STATS -- the node's memory by purpose, in bytes",
    "HELP -- this text",
];

#[cfg(test)]
mod tests {
    use crate::testing::Replica;

    #[test]
    fn usage_grows_with_the_data() {
        let mut paris = Replica::new(1);
        let elements: String = (100..400).map(|number| format!(" 1 {number}{}", "x".repeat(97))).collect();
        paris.run("SELECT 1");
        paris.run(&format!("ZADD z{elements}"));
        paris.run(&format!("SET s {}", "x".repeat(1000)));
        let mut usage = |words: &str| paris.run(&format!("MEMORY USAGE {words}")).parse::<u64>().expect("a number");
        assert!((1000..1100).contains(&usage("s")));
        // A member is in its row and in the index by score.
        assert!((60_000..90_000).contains(&usage("z SAMPLES 0")));
        assert_eq!(usage("z SAMPLES 5"), usage("z SAMPLES 0"));
        assert_eq!(
            ["none", "z SAMPLES -1"].map(|it| paris.run(&format!("MEMORY USAGE {it}"))),
            ["nil", "ERR syntax error"]
        );
    }
}
