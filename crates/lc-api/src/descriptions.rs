//! Generates `schemas.json` and the console's `bodies.ts` from the types of this crate, and checks that both are current.

mod json_schema;
mod route_map;
mod typescript;

use std::path::Path;

use self::json_schema::Schemas;
use self::route_map::{DnsRecord, DnsRecords, Latencies, RouteMap, Service, Services};
use crate::values::{Problem, Receipt, SentValue};
use crate::{
    alarms, audit, availability, backup_reads, backups, bundles, commands, conflicts, cost, dev_cluster, dns, drills,
    elements, erasures, failover, growth, health, invitations, keys, overview, plans, policy, proxies, quotas, records,
    regions, repairs, reports, residency, routing, sessions, shards, splits, sql, stamps, stranded,
    stranded_operations, table_sizes, tables, transactions, users, webhooks,
};

/// Adds each of the types with a method of [`Schemas`].
macro_rules! add {
    ($schemas:ident.$method:ident: $($body:ty),+ $(,)?) => { $($schemas.$method::<$body>();)+ };
}

/// The bodies that routes name. The types of their fields need no entry.
fn bodies() -> Schemas {
    let mut all = Schemas::new();
    add!(all.request:
        alarms::Silence, audit::AuditSettings, audit::Search, backup_reads::NewBackup, backups::BackupReport,
        bundles::NewExport, commands::CommandOrder, dev_cluster::Emulation, dev_cluster::WorldOrder,
        drills::DrillOrder, elements::Json, elements::NewField, elements::NewFields, elements::NewScore,
        erasures::NewErasure, failover::TakeOver, growth::GrowthSettings, growth::NewOperation, invitations::Join,
        invitations::NewInvitation, invitations::SigningRequest, keys::Rotation, plans::Plan, quotas::RateLimit,
        quotas::Reservation, quotas::Units, quotas::WriteOff, records::Expiry, records::Increment, records::NewValue,
        records::Resolution, regions::Loss, repairs::NewRepair, reports::NewReport, residency::NewJurisdictions,
        residency::NewRecordMove, routing::CertificateReport, routing::LatencyReport, routing::NewCanary,
        routing::RequestReport, routing::Weight, sessions::SessionWait, splits::NewSplit, sql::SqlQuery,
        stamps::RewriteStamps, stranded_operations::Replay, tables::NewTable, tables::TableChange,
        transactions::Transaction<SentValue>, users::SetRole, users::SetUser, DnsRecord, Latencies, Service,
    );
    add!(all.response:
        alarms::Alarms, alarms::Silenced, audit::Records, audit::Report, availability::Availability,
        backup_reads::Backup, backup_reads::BackupEnd, backup_reads::BackupOver, backups::LatestBackups,
        bundles::RemoteRegions, commands::CommandDone, conflicts::Conflicts, cost::Cost, dev_cluster::World,
        dev_cluster::WorldDone, elements::Added, elements::AddedCount, elements::Field, elements::Fields,
        elements::JsonResults, elements::Member, elements::Members, elements::Scores, erasures::ErasureList,
        failover::Rpo, health::Databases, health::Description, health::Health, health::Status,
        invitations::Invitation, invitations::Invitations, invitations::Joined, invitations::NodeCertificate,
        keys::BackupKey, keys::KeyStatus, overview::Figures, overview::Overview, plans::Forecast, policy::Presets,
        proxies::Proxies, quotas::Quota, quotas::QuotaCreated, quotas::RateVerdict, quotas::UnitsLeft,
        quotas::WrittenOff, records::Keys, records::Record, records::Removed, records::Resolved, records::Sum,
        records::Written, regions::ContinuedAlone, regions::LostRegion, regions::Regions, reports::Reports, routing::Canaries,
        routing::Explanation, sessions::NewSession, sessions::SessionWaited, sql::SqlDatabases, sql::SqlResults,
        sql::SqlStatements, stamps::Stamps, stranded::StrandedWrites, stranded_operations::UnreplicatedOperations,
        table_sizes::TableSizes, tables::History, tables::Tables, transactions::TransactionResult, users::Users,
        webhooks::WebhookTests, conflicts::CurrentValue, sql::SqlSessions, Problem, Receipt, RouteMap, Services,
    );
    add!(all.response_to_change:
        audit::AuditSettings, bundles::AcceptedClock, bundles::Exported, bundles::Imported, bundles::Transfer,
        conflicts::Conflict, dns::Challenge, drills::Drill, erasures::Erasure, erasures::Erasures,
        failover::TakenOver, growth::Growth, growth::Operation, invitations::KnownInvitation, regions::Region,
        regions::RemovedNode, regions::Renewed, repairs::Repairs, reports::Report, residency::RecordMove,
        residency::RegionJurisdictions, routing::CanaryStatus, routing::DrainStatus, routing::RegionWeight,
        sessions::SessionKey, shards::Shards, splits::SplitResult, stamps::RewrittenStamps,
        stranded_operations::Dropped, stranded_operations::Replayed, tables::Table, users::Deleted, users::Role,
        users::User, DnsRecords, Service,
    );
    add!(all.item_of_shard:
        availability::CountedNode, backups::NodeArchive, backups::RegionBackups, proxies::Edge, proxies::Gateway,
        proxies::SilentNode,
    );
    all
}

fn schemas_file() -> String {
    let mut schemas = bodies().for_openapi();
    // Some routes name these schemas, and send a shorter body or null.
    json_schema::widen::<conflicts::RestoredConflict>(&mut schemas["Conflict"]);
    json_schema::widen::<regions::RemovedRegion>(&mut schemas["Region"]);
    json_schema::widen::<tables::DroppedTable>(&mut schemas["Table"]);
    json_schema::widen::<()>(&mut schemas["Drill"]);
    json_schema::print(&schemas)
}

/// The schemas that the console imports. The types of their fields need no entry.
const CONSOLE: &str = "AggregateReport AuditReport Availability Canary CommandDone Conflict Cost CurrentValue Drain \
    Erasure Figures Forecast History Invitation LatestBackups Overview Preset Proxies Record Regions Replayed RouteMap \
    Rpo SqlDatabases SqlResults SqlSessions SqlStatement StreamEntry Table TableSizes Tables Users World \
    WritesOfLostHomes";

fn typescript_file() -> String {
    let mut all = bodies();
    all.response::<records::StreamEntry>();
    typescript::print(&all.as_sent(), CONSOLE.split(' '))
}

/// With `UPDATE=1`, writes the file instead.
fn assert_current(path: &str, generated: &str) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&file, generated).expect("written");
    }
    let committed = std::fs::read_to_string(&file).expect(path);
    assert!(committed == generated, "{path} is out of date: run this test with UPDATE=1");
}

#[test]
fn the_schemas_are_those_of_the_types() {
    assert_current("src/schemas.json", &schemas_file());
}

#[test]
fn the_types_of_the_console_are_those_of_the_server() {
    assert_current("../../console/src/api/bodies.ts", &typescript_file());
}

#[test]
fn no_two_types_have_the_same_schema_name() {
    // schemars tells them apart by a number.
    let numbered = |name: &&String| name.ends_with(|last: char| last.is_ascii_digit());
    assert_eq!(bodies().for_openapi().keys().find(numbered), None);
}

#[test]
fn the_copies_of_the_routing_types_keep_every_field_of_a_real_route_map() {
    let sent = include_str!("../tests/golden/current/route_map.json").trim_end();
    let map: RouteMap = serde_json::from_str(sent).expect("readable");
    assert!(!map.services.is_empty() && !map.records.is_empty() && !map.latencies.0.is_empty());
    assert_eq!(crate::to_json(&map).to_string(), sent);
}
