//! `INFO`: the state of the node.

use crate::arguments::{Args, shown};
use crate::{Arity, Command, Error, Group, Host, KeySpec, Reply, Run, Session};

pub(crate) static COMMAND: Command = Command {
    name: "info",
    arity: Arity::AtLeast(0),
    group: Group::Server,
    keys: KeySpec::NONE,
    syntax: "[section [section ...]]",
    summary: "Returns information about the node, its peers and its data, in sections.",
    concurrent: "",
    run: Run::Session(run),
};

fn run(session: &mut Session, host: &dyn Host, args: Args<'_>) -> Result<Reply, Error> {
    let mut text = sections(host, args);
    if session.client_kind == crate::ClientKind::Cluster {
        text = text.replace("cluster_enabled:0", "cluster_enabled:1").replace("mode:standalone", "mode:cluster");
    }
    Ok(Reply::Text(text))
}

fn sections(host: &dyn Host, args: Args<'_>) -> String {
    let given: Vec<String> = args.iter().map(|arg| shown(arg).to_ascii_lowercase()).collect();
    let has = |name: &str| given.iter().any(|other| other == name);
    let mut names: Vec<&str> = match () {
        () if has("all") || has("everything") => vec!["default", "commandstats", "errorstats", "latencystats"],
        () if given.is_empty() || has("default") => vec!["default", "errorstats"],
        () => Vec::new(),
    };
    let has_default = !names.is_empty();
    for name in &given {
        if !names.contains(&name.as_str()) && (!has_default || name.ends_with("stats") && name != "stats") {
            names.push(name);
        }
    }
    let section = |name: &str| {
        let of_commands = host.monitoring().and_then(|monitoring| monitoring.statistics.section(name));
        of_commands.unwrap_or_else(|| host.info(Some(name)))
    };
    names.into_iter().map(section).filter(|text| !text.is_empty()).collect::<Vec<_>>().join("\r\n")
}

/// The names and values in a text of `INFO`.
pub(super) fn fields(info: &str) -> impl Iterator<Item = (&str, &str)> {
    info.lines().filter_map(|line| line.split_once(':'))
}

#[cfg(test)]
mod tests {
    use crate::Reply;
    use crate::testing::Replica;

    #[test]
    fn sections_are_asked_by_name() {
        let mut paris = Replica::new(1);
        let Reply::Text(all) = paris.reply(&[b"INFO"]) else { panic!("text") };
        assert!(all.starts_with("# Replica\r\n"));
        assert_eq!(paris.reply(&[b"INFO", b"replica", b"REPLICA"]), Reply::Text(all.clone()));
        assert_eq!(paris.reply(&[b"INFO", b"nothing", b"Everything"]), Reply::Text(all));
    }
}
