//! Responses that real nodes sent. `golden/current/` is the API as clients know it: a file there may gain fields, and
//! never loses one. Each other folder is named after a release, and never changes. The long lists in `figures` and
//! `forecast` are shortened.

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
fn record_and_element_bodies_are_written_as_nodes_sent_them() {
    assert_unchanged::<lc_api::records::Written>(&["written"]);
    assert_unchanged::<lc_api::records::Expiry>(&["expiry"]);
    assert_unchanged::<lc_api::records::Record>(&["record_string", "record_page", "record_stream", "record_siblings"]);
    assert_unchanged::<lc_api::records::Resolved>(&["resolved"]);
    assert_unchanged::<lc_api::records::Sum>(&["sum"]);
    assert_unchanged::<lc_api::records::Removed>(&["removed"]);
    assert_unchanged::<lc_api::records::Keys>(&["keys"]);
    assert_unchanged::<lc_api::elements::AddedCount>(&["added_count"]);
    assert_unchanged::<lc_api::elements::Fields>(&["fields"]);
    assert_unchanged::<lc_api::elements::Field>(&["field"]);
    assert_unchanged::<lc_api::elements::Added>(&["added"]);
    assert_unchanged::<lc_api::elements::Members>(&["members"]);
    assert_unchanged::<lc_api::elements::Member>(&["member"]);
    assert_unchanged::<lc_api::elements::Scores>(&["scores"]);
    assert_unchanged::<lc_api::elements::JsonResults>(&["json_results"]);
}

#[test]
fn quota_bodies_are_written_as_nodes_sent_them() {
    assert_unchanged::<lc_api::quotas::QuotaCreated>(&["quota_created"]);
    assert_unchanged::<lc_api::quotas::UnitsLeft>(&["units_left"]);
    assert_unchanged::<lc_api::quotas::Quota>(&["quota"]);
    assert_unchanged::<lc_api::quotas::WrittenOff>(&["written_off"]);
    assert_unchanged::<lc_api::quotas::RateVerdict>(&["rate_verdict"]);
}

#[test]
fn table_bodies_are_written_as_nodes_sent_them() {
    assert_unchanged::<lc_api::tables::Tables>(&["table_list"]);
    assert_unchanged::<lc_api::tables::Table>(&[
        "table",
        "table_created",
        "table_previewed",
        "table_changed",
        "table_change_previewed",
        "table_failed_over",
    ]);
    assert_unchanged::<lc_api::tables::DroppedTable>(&["table_dropped"]);
    assert_unchanged::<lc_api::tables::History>(&["history", "history_dropped"]);
    assert_unchanged::<lc_api::policy::Presets>(&["presets"]);
}

#[test]
fn region_and_invitation_bodies_are_written_as_nodes_sent_them() {
    assert_unchanged::<lc_api::regions::Regions>(&["regions", "regions_remote"]);
    assert_unchanged::<lc_api::regions::RemovedRegion>(&["region_removed"]);
    assert_unchanged::<lc_api::regions::RemovedNode>(&["node_removed"]);
    assert_unchanged::<lc_api::regions::Renewed>(&["renewed"]);
    assert_unchanged::<lc_api::regions::LostRegion>(&["lost_region"]);
    assert_unchanged::<lc_api::routing::RegionWeight>(&["region_weight"]);
    assert_unchanged::<lc_api::invitations::Invitation>(&["invitation"]);
    assert_unchanged::<lc_api::invitations::Invitations>(&["invitations"]);
    assert_unchanged::<lc_api::invitations::KnownInvitation>(&["invitation_revoked"]);
    assert_unchanged::<lc_api::invitations::Joined>(&["joined", "joined_spare", "joined_remote"]);
    assert_unchanged::<lc_api::invitations::NodeCertificate>(&["certificate"]);
    assert_unchanged::<lc_api::sessions::SessionKey>(&["session_key"]);
}

#[test]
fn failover_and_conflict_bodies_are_written_as_nodes_sent_them() {
    assert_unchanged::<lc_api::failover::TakenOver>(&["taken_over"]);
    assert_unchanged::<lc_api::failover::Rpo>(&["rpo"]);
    assert_unchanged::<lc_api::drills::Drill>(&["drill_planned", "drill_stopped"]);
    assert_unchanged::<lc_api::stranded_operations::UnreplicatedOperations>(&["unreplicated"]);
    assert_unchanged::<lc_api::stranded_operations::Replayed>(&["replayed", "replay_checked"]);
    assert_unchanged::<lc_api::stranded_operations::Dropped>(&["dropped"]);
    assert_unchanged::<lc_api::conflicts::Conflicts>(&["conflicts"]);
    assert_unchanged::<lc_api::conflicts::RestoredConflict>(&["conflict_restored"]);
}

#[test]
fn backup_and_repair_bodies_are_written_as_nodes_sent_them() {
    assert_unchanged::<lc_api::backup_reads::Backup>(&["backup", "backup_increment"]);
    assert_unchanged::<lc_api::backup_reads::BackupEnd>(&["backup_end"]);
    assert_unchanged::<lc_api::backup_reads::BackupOver>(&["backup_over"]);
    assert_unchanged::<lc_api::repairs::Repairs>(&["repairs", "repair_begun"]);
    assert_unchanged::<lc_api::stamps::Stamps>(&["stamps"]);
    assert_unchanged::<lc_api::stamps::RewrittenStamps>(&["rewritten_stamps"]);
}

#[test]
fn console_bodies_are_written_as_nodes_sent_them() {
    assert_unchanged::<lc_api::overview::Overview>(&["overview"]);
    assert_unchanged::<lc_api::overview::Figures>(&["figures"]);
    assert_unchanged::<lc_api::commands::CommandDone>(&["command", "command_relayed", "command_refused"]);
    assert_unchanged::<lc_api::plans::Forecast>(&["forecast"]);
    assert_unchanged::<lc_api::dev_cluster::World>(&["world"]);
    assert_unchanged::<lc_api::dev_cluster::WorldDone>(&["world_done"]);
    assert_unchanged::<lc_api::health::Health>(&["health"]);
    assert_unchanged::<lc_api::health::Databases>(&["databases"]);
}

#[test]
fn a_problem_has_its_fields_in_the_order_of_their_declaration() {
    let sent = golden("current", "problem");
    let problem: lc_api::values::Problem = serde_json::from_str(&sent).expect("readable");
    assert_eq!(serde_json::to_string(&problem).expect("written"), sent);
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

/// The type writes each response byte for byte, except for the `cluster` that the route adds after a change.
fn assert_unchanged<T: Serialize + DeserializeOwned>(names: &[&str]) {
    for name in names {
        let sent = golden("current", name);
        let mut written = to_json(&serde_json::from_str::<T>(&sent).expect(name));
        let parsed: Value = serde_json::from_str(&sent).expect(name);
        if let Some((fields, cluster)) = written.as_object_mut().zip(parsed.get("cluster")) {
            fields.entry("cluster").or_insert_with(|| cluster.clone());
        }
        assert_eq!(written.to_string(), sent, "{name}");
    }
}

fn golden(release: &str, name: &str) -> String {
    let path = format!("{}/tests/golden/{release}/{name}.json", env!("CARGO_MANIFEST_DIR"));
    std::fs::read_to_string(&path).expect(&path).trim_end().to_owned()
}

/// The earlier releases that have these routes.
const RELEASES: [&str; 1] = ["9eb22f9"];
