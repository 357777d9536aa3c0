//! A node's log on standard error, coloured only on a terminal; and the handling of panics.

use std::io::{self, IsTerminal};
use std::{panic, process};

use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

use crate::Error;
use crate::output::terminal;

mod own_lines;
mod slatedb;

pub use own_lines::tell_of_start;

/// Starts logging, once in a process. The environment variable `LIGHTCONE_LOG` overrides `filter`.
pub fn start(filter: &str) -> Result<(), Error> {
    let parsed = without_foreign_chatter(parse_filter(filter)?);
    let is_coloured = io::stderr().is_terminal() && terminal::is_styled(|name| std::env::var_os(name));
    let lines = fmt::layer().with_writer(io::stderr).with_ansi(is_coloured);
    slatedb::forward(&parsed);
    tracing_subscriber::registry().with(lines).with(parsed).init();
    Ok(())
}

/// Parses the filter that [`start`] would use.
pub fn parse_filter(filter: &str) -> Result<Targets, Error> {
    let filter = std::env::var("LIGHTCONE_LOG").unwrap_or_else(|_| filter.to_owned());
    filter.parse().map_err(|error| {
        Error::Usage(format!("log filter \"{filter}\": {error}; valid examples are \"info\" and \"info,lc_net=debug\""))
    })
}

/// Suppresses the libraries' own messages, unless the filter names them. The node itself logs what matters to its operator.
fn without_foreign_chatter(filter: Targets) -> Targets {
    let named: Vec<String> = filter.iter().map(|(target, _)| target.to_owned()).collect();
    let least = filter.default_level().unwrap_or(LevelFilter::OFF);
    let foreign = LIBRARIES.iter().filter(|library| !named.iter().any(|name| name.starts_with(**library)));
    let quiet = foreign.flat_map(|library| {
        let repeated = REPEATED.iter().filter(move |target| target.starts_with(library));
        let repeated = repeated.map(|target| (*target, least.min(LevelFilter::ERROR)));
        std::iter::once((*library, least.min(LevelFilter::WARN))).chain(repeated)
    });
    let is_named = named.iter().any(|name| name.starts_with("openraft"));
    filter.with_targets(quiet.chain(STOPPED_RAFT.into_iter().filter(|_| !is_named).map(|it| (it, LevelFilter::OFF))))
}

/// Libraries that log each of their steps.
const LIBRARIES: [&str; 8] = ["openraft", "reqwest", "quinn", "rustls", "hyper", "fjall", "lsm_tree", slatedb::TARGET];
/// These targets log an error for each request that an orderly stop interrupts. The node reports any other stop itself.
const STOPPED_RAFT: [&str; 2] = ["openraft::raft::raft_inner", "openraft::core::heartbeat::worker"];
/// These targets warn each second while a node is unreachable, which "link down" has reported already.
const REPEATED: [&str; 3] =
    ["openraft::core::heartbeat", "openraft::replication", "openraft::engine::handler::replication_handler"];

/// Makes a panic in any thread or task end the process at once, unless it concerns only one SQL session.
///
/// A panic means a broken invariant, so half-changed state in memory must not be served or shipped. The journal holds every acknowledged write, so a restart
/// loses nothing.
pub fn stop_on_panic() {
    let report = panic::take_hook();
    panic::set_hook(Box::new(move |what| {
        report(what);
        if lc_pg_server::is_panic_contained() {
            return tracing::error!(%what, "invariant violated; ending the SQL session");
        }
        tracing::error!(%what, "invariant violated; stopping the node");
        process::abort();
    }));
}

#[cfg(test)]
mod tests {
    use tracing::Level;
    use tracing_subscriber::filter::Targets;

    use super::without_foreign_chatter;

    #[test]
    fn a_library_speaks_up_for_trouble_or_when_it_is_asked() {
        let shows = |filter: &str, target: &str, level| {
            without_foreign_chatter(filter.parse::<Targets>().expect("a filter")).would_enable(target, &level)
        };
        assert!(shows("info", "lc_node::peers::links", Level::INFO) && !shows("info", "openraft::core", Level::INFO));
        assert!(shows("info", "openraft::core", Level::WARN) && !shows("error", "openraft::core", Level::WARN));
        assert!(!shows("info", "openraft::raft::raft_inner", Level::ERROR));
        let heartbeat = "openraft::core::heartbeat::worker";
        assert!(!shows("info", heartbeat, Level::ERROR) && !shows("info", "openraft::replication", Level::WARN));
        assert!(shows("info", "openraft::replication", Level::ERROR));
        assert!(shows("info,openraft=debug", heartbeat, Level::DEBUG));
        assert!(shows("info,openraft::core=debug", "openraft::core", Level::DEBUG));
        assert!(!shows("lc_node=debug", "openraft::core", Level::WARN));
    }
}
