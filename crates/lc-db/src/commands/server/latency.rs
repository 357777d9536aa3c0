//! `LATENCY`: latency spikes, and the distribution of each command's time.

use super::monitor::monitoring;
use crate::arguments::Args;
use crate::commands::subcommand::{Subcommands, help};
use crate::{Arity, Command, Error, Group, Host, KeySpec, Reply, Run};

pub(crate) static COMMAND: Command = Command {
    name: "latency",
    arity: Arity::AtLeast(1),
    group: Group::Server,
    keys: KeySpec::NONE,
    syntax: "LATEST | HISTORY event | RESET [event ...] | HISTOGRAM [name ...] | HELP",
    summary: "Reports commands and journal syncs that reached latency-monitor-threshold, and each command's histogram.",
    concurrent: "",
    run: Run::Session(|_, host, args| run(host, args)),
};

pub(crate) static SUBCOMMANDS: Subcommands = Subcommands {
    of: "LATENCY",
    offered: &[
        ("latest", Arity::Exactly(0)),
        ("history", Arity::Exactly(1)),
        ("reset", Arity::AtLeast(0)),
        ("histogram", Arity::AtLeast(0)),
        ("help", Arity::Exactly(0)),
    ],
    left_out: &[(&["doctor", "graph"], "`lightcone alarms` gives advice, and the web console has charts")],
};

fn run(host: &dyn Host, args: Args<'_>) -> Result<Reply, Error> {
    let (sub, monitoring) = (SUBCOMMANDS.find(args)?, monitoring(host)?);
    Ok(match sub.lower().as_str() {
        "latest" => monitoring.latency.latest(),
        "history" => monitoring.latency.history(sub.args[0]),
        "reset" => Reply::count(monitoring.latency.reset(sub.args)),
        "histogram" => monitoring.statistics.histograms(sub.args),
        _ => help(HELP),
    })
}

const HELP: &[&str] = &[
    "LATENCY subcommand ...:",
    "LATEST -- each event's latest spike and its longest one, in milliseconds",
    "HISTORY event -- the latest 160 spikes of the event command or aof-fsync-always",
    "RESET [event ...] -- forgets these events, or all",
    "HISTOGRAM [command ...] -- the number of calls up to each time, in microseconds",
    "HELP -- this text",
];
