//! Computes the number of clients from the number of files and sockets that the system lets this process open.
//!
//! The journal, the record store and the links come first, then a part for the HTTP API, which operators need; Redis clients get the rest.

use super::config::Config;
use crate::Error;

/// The files and sockets for each purpose.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Shares {
    /// Files of the record store that stay open.
    tables: usize,
    /// Connections of the RESP listener.
    clients: usize,
    /// Connections of the HTTP listener.
    http: usize,
}

/// Raises the process's limit as far as possible, and lowers the bounds for connections to fit below it.
///
/// # Errors
/// The limit is too low for any node.
pub fn fit(config: &mut Config) -> Result<(), Error> {
    let open_files_max = lc_env::raise_open_files_max();
    let configured = config.sql.connections_max;
    if config.sql.sockets_max() as u64 > open_files_max / 8 {
        let connections_max = configured.min(open_files_max as usize / 16);
        tracing::warn!(
            open_files_max,
            connections_max,
            configured,
            "the open file limit allows few SQL clients; raise the hard limit"
        );
        config.sql.connections_max = connections_max;
    }
    // SQL clients come out of the share of the Redis clients.
    let sql = config.sql.sockets_max();
    let (clients_max, connections_max) = (config.resp.clients_max, config.http.connections_max);
    let shares = shares(open_files_max, clients_max + sql, connections_max).ok_or_else(|| {
        Error::Usage(format!(
            "the open file limit of this process is {open_files_max}, but a node needs at least \
             {OPEN_FILES_MIN}; raise the hard limit (`ulimit -Hn`, LimitNOFILE= in a systemd unit, or --ulimit \
             nofile= for a container)"
        ))
    })?;
    let shares = Shares { clients: shares.clients - sql, ..shares };
    config.node.table_files_max = shares.tables;
    (config.resp.clients_max, config.node.clients_max, config.http.connections_max) =
        (shares.clients, shares.clients, shares.http);
    if shares.clients < clients_max {
        tracing::warn!(
            open_files_max,
            clients_max = shares.clients,
            configured = clients_max,
            "the open file limit allows fewer Redis clients than resp.clients_max; raise the hard limit"
        );
    }
    Ok(())
}

fn shares(open_files_max: u64, clients: usize, http: usize) -> Option<Shares> {
    if open_files_max < OPEN_FILES_MIN {
        return None;
    }
    let all = usize::try_from(open_files_max).unwrap_or(usize::MAX);
    let tables = TABLES_MAX.min(all / 8);
    let left = all - tables - OWN;
    let clients = clients.min(left - http.min(left / 4));
    Some(Shares { tables, clients, http: http.min(left - clients) })
}

/// The minimum that still allows a few dozen clients.
const OPEN_FILES_MIN: u64 = 256;
/// For journals, sockets between nodes, compactions, and files that are open for a moment.
const OWN: usize = 128;
/// Enough for 16 GiB of records in tables of 64 MiB; with more tables, files are opened as they are read.
const TABLES_MAX: usize = 256;

#[cfg(test)]
mod tests {
    use super::{OWN, Shares, shares};

    #[test]
    fn with_a_high_limit_everybody_gets_what_is_configured() {
        let all = Shares { tables: 256, clients: 10_000, http: 10_000 };
        assert_eq!(shares(1 << 20, 10_000, 10_000), Some(all));
        assert_eq!(shares(u64::MAX, 10_000, 10_000), Some(all));
    }

    #[test]
    fn with_a_low_one_redis_clients_get_most_and_operators_always_come_in() {
        assert_eq!(shares(1024, 10_000, 10_000), Some(Shares { tables: 128, clients: 576, http: 192 }));
        assert_eq!(shares(1024, 100, 10_000), Some(Shares { tables: 128, clients: 100, http: 668 }));
        assert_eq!(shares(1024, 10_000, 8), Some(Shares { tables: 128, clients: 760, http: 8 }));
        assert_eq!(shares(255, 1, 1), None);
    }

    #[test]
    fn all_together_never_open_more_than_the_process_may() {
        for limit in (256..3_000).chain([20_000, 65_536]) {
            for (clients, http) in [(10_000, 10_000), (1, 1), (1_000_000, 20), (20, 1_000_000)] {
                let Shares { tables, clients, http } = shares(limit, clients, http).expect("enough for a node");
                assert!(tables + clients + http + OWN <= limit as usize && clients > 0 && http > 0, "{limit}");
            }
        }
    }
}
