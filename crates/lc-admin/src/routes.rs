//! The list of all routes.

use lc_http::route::Api;
use lc_http::routes::{
    bdbs, changes, fields, health, json, members, quotas, records, route_map, scores, sessions, transactions,
};

mod actions;
mod backups;
mod bundles;
mod conflicts;
mod dns;
mod erasures;
mod growth;
mod homes;
mod keys;
mod operations;
mod regions;
mod repairs;
mod reports;
mod residency;
mod routing;
mod session_keys;
mod shards;
mod splits;
mod sql;
mod stamps;
mod tables;
mod traffic;
mod users;
mod watching;

/// The whole HTTP API.
pub static API: Api = Api {
    among_shards: |route, asked, node| Box::pin(crate::shards::among_shards(route, asked, node)),
    lists: &[
        records::ROUTES,
        transactions::ROUTES,
        fields::ROUTES,
        members::ROUTES,
        scores::ROUTES,
        json::ROUTES,
        quotas::ROUTES,
        sessions::ROUTES,
        session_keys::ROUTES,
        sql::ROUTES,
        tables::ROUTES,
        changes::ROUTES,
        residency::ROUTES,
        conflicts::ROUTES,
        stamps::ROUTES,
        regions::ROUTES,
        bundles::ROUTES,
        shards::ROUTES,
        homes::ROUTES,
        users::ROUTES,
        route_map::ROUTES,
        routing::ROUTES,
        dns::ROUTES,
        traffic::ROUTES,
        bdbs::ROUTES,
        backups::ROUTES,
        erasures::ROUTES,
        splits::ROUTES,
        growth::ROUTES,
        reports::ROUTES,
        keys::ROUTES,
        repairs::ROUTES,
        watching::ROUTES,
        health::ROUTES,
        operations::ROUTES,
    ],
};

#[cfg(test)]
mod tests {
    use lc_acl::Right;
    use lc_http::rights::Needs;
    use lc_http::route::Verb;

    use super::API;

    /// Paths whose `GET` shows keys or values of any table.
    const WITH_DATA: &[&str] = &["/v1/conflicts", "/v1/stranded", "/v1/stamps", "/v1/rpo", "/v1/backups"];

    #[test]
    fn only_an_admin_changes_the_cluster_or_lists_data_outside_commands() {
        for route in API.routes() {
            let shows_data = WITH_DATA.iter().any(|prefix| route.path.starts_with(prefix));
            let is_users = route.path.starts_with("/v1/users") || route.path.starts_with("/v1/roles");
            let is_get = route.verb == Verb::Get;
            let admin = if shows_data && is_get { Needs::AllData } else { Needs::Right(Right::Admin) };
            assert!(!(shows_data || is_users) || route.right == admin, "{}", route.path);
            let allows_monitor = matches!(
                route.right,
                Needs::Right(Right::Monitor) | Needs::Either(Right::Monitor, _) | Needs::Either(_, Right::Monitor)
            );
            assert!(is_get || !allows_monitor, "{}", route.path);
        }
    }
}
