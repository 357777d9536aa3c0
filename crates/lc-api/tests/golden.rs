//! Responses that real nodes sent. `golden/current/` is the API as clients know it: a file there may gain fields, and
//! never loses one. Each other folder is named after a release, and never changes.

use lc_api::alarms::{Alarms, Silence, Silenced};
use lc_api::availability::Availability;
use lc_api::cost::Cost;
use lc_api::sessions::{NewSession, SessionWaited};
use lc_api::stranded::StrandedWrites;
use lc_api::table_sizes::TableSizes;
use lc_api::to_json;
use lc_api::webhooks::WebhookTests;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

#[test]
fn alarms_are_compatible() {
    assert_compatible::<Alarms>("alarms");
    assert_compatible::<Silenced>("silenced");
    assert_compatible::<Silenced>("unsilenced");
}

#[test]
fn availability_and_webhook_tests_are_compatible() {
    assert_compatible_since::<Availability>(&[], "availability");
    assert_compatible_since::<WebhookTests>(&[], "webhook_tests");
}

#[test]
fn key_status_is_compatible() {
    assert_compatible_since::<lc_api::keys::KeyStatus>(&[], "key_status");
}

#[test]
fn user_and_audit_bodies_are_compatible() {
    assert_compatible_since::<lc_api::users::Users>(&[], "users");
    assert_compatible_since::<lc_api::audit::AuditSettings>(&[], "audit_settings");
    assert_compatible_since::<lc_api::audit::Report>(&[], "audit_report");
}

#[test]
fn erasures_and_reports_are_compatible() {
    assert_compatible_since::<lc_api::erasures::Erasures>(&[], "erasures");
    assert_compatible_since::<lc_api::erasures::ErasureList>(&[], "erased_keys");
    assert_compatible_since::<lc_api::reports::Reports>(&[], "reports");
}

#[test]
fn sql_bodies_are_compatible() {
    assert_compatible_since::<lc_api::sql::SqlDatabases>(&[], "sql_databases");
    assert_compatible_since::<lc_api::sql::SqlResults>(&[], "sql_results");
    assert_compatible_since::<lc_api::sql::SqlStatements>(&[], "sql_statements");
}

#[test]
fn growth_is_compatible() {
    assert_compatible_since::<lc_api::growth::Growth>(&[], "growth");
}

#[test]
fn cost_is_compatible() {
    assert_compatible::<Cost>("cost");
}

#[test]
fn stranded_writes_are_compatible() {
    assert_compatible::<StrandedWrites>("stranded_writes");
}

#[test]
fn table_sizes_are_written_as_clients_know_them() {
    let current = golden("current", "table_sizes");
    assert_eq!(to_json(&serde_json::from_str::<TableSizes>(&current).expect("readable")).to_string(), current);
}

#[test]
fn routing_bodies_are_compatible() {
    assert_compatible_since::<lc_api::routing::Explanation>(&[], "explanation");
    assert_compatible_since::<lc_api::routing::DrainStatus>(&[], "drain");
    assert_compatible_since::<lc_api::routing::Canaries>(&[], "canaries");
    assert_compatible_since::<lc_api::proxies::Proxies>(&[], "proxies");
    assert_compatible_since::<lc_api::dns::Challenge>(&[], "dns_challenge");
}

#[test]
fn latest_backups_are_compatible() {
    assert_compatible_since::<lc_api::backups::LatestBackups>(&[], "latest_backups");
}

#[test]
fn session_bodies_are_compatible() {
    assert_compatible_since::<NewSession>(&[], "new_session");
    assert_compatible_since::<SessionWaited>(&[], "session_waited");
}

#[test]
fn an_alarm_of_a_new_kind_is_read() {
    let newer = golden("current", "alarms").replace("region-lost", "flood").replace("critical", "fatal");
    let alarm = serde_json::from_str::<Alarms>(&newer).expect("readable").alarms.remove(0);
    assert_eq!((alarm.kind.as_str(), alarm.severity.as_str()), ("flood", "fatal"));
}

#[test]
fn a_request_with_an_unknown_field_is_refused() {
    assert_eq!(to_json(&Silence { for_ms: 5 }), json!({ "for_ms": 5 }));
    assert!(serde_json::from_value::<Silence>(json!({ "for_ms": 5, "everywhere": true })).is_err());
}

/// The type writes the current body byte for byte, and reads the bodies of older and newer nodes.
fn assert_compatible<T: Serialize + DeserializeOwned>(name: &str) {
    assert_compatible_since::<T>(&RELEASES, name);
}

/// The same for a route that only these earlier releases have.
fn assert_compatible_since<T: Serialize + DeserializeOwned>(releases: &[&str], name: &str) {
    let rewritten = |text: &str| to_json(&serde_json::from_str::<T>(text).expect(name));
    let parsed = |text: &str| serde_json::from_str::<Value>(text).expect(name);
    let current = golden("current", name);
    assert_eq!(rewritten(&current).to_string(), current);
    for release in releases {
        let older = golden(release, name);
        let read = rewritten(&older);
        for (field, value) in parsed(&older).as_object().expect("an object") {
            assert_eq!(read[field], *value, "{field} of {release}/{name}");
        }
    }
    let newer = current.replace("{\"", "{\"added_later\":1,\"");
    assert_eq!(rewritten(&newer).to_string().replace("\"added_later\":1,", ""), current);
}

fn golden(release: &str, name: &str) -> String {
    let path = format!("{}/tests/golden/{release}/{name}.json", env!("CARGO_MANIFEST_DIR"));
    std::fs::read_to_string(&path).expect(&path).trim_end().to_owned()
}

/// The earlier releases that have these routes.
const RELEASES: [&str; 1] = ["9eb22f9"];
