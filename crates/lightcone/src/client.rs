//! HTTP clients: that of `lc-cli` for nodes, and one for other programs' servers.

pub(crate) mod receiver;
#[cfg(test)]
#[path = "../../lc-cli/src/client/test_endpoint.rs"]
pub(crate) mod test_endpoint;

pub(crate) use lc_cli::client::{endpoint, http, options};

#[cfg(test)]
mod tests {
    use lc_cli::client::long_requests as of_client;
    use lc_node::admin::long_requests as of_node;

    #[test]
    fn the_client_waits_as_long_as_the_node_works() {
        assert_eq!((of_client::LIMIT, of_client::PROBE_LIMIT), (of_node::LIMIT, of_node::PROBE_LIMIT));
        for route in lc_admin::API.routes() {
            for uri in [route.path.to_owned(), format!("{}?dry_run", route.path)] {
                assert_eq!(of_client::is_long(route.verb.name(), &uri), route.is_long(), "{uri}");
            }
        }
    }
}
